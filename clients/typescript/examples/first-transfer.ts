import { Client } from "shanraq";

const client = new Client();
await client.openAccount({ id: 1n, name: "Cash", currency: "EUR", kind: "asset" });
await client.openAccount({ id: 2n, name: "Ada Lovelace", currency: "EUR" });
await client.transfer({ debit_account_id: 1n, credit_account_id: 2n, amount: 10_000n, remittance: "Deposit" });
console.log((await client.getBalance(2n)).balance); // 10000n
