import { Client } from "shanraq";

const client = new Client();
for await (const transfer of client.accountTransfers(2n, { order: "oldest_first" })) {
  console.log(transfer.id, transfer.amount, transfer.flags);
}
const statement = await client.statement(2n, { from: "2026-01-01" });
console.log(statement.entries[0]?.remittance, statement.closing_balance); // Deposit 95.00
