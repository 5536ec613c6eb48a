import { Client } from "shanraq";

const client = new Client();
for await (const transfer of client.accountTransfers(2n, { order: "oldest_first" })) {
  console.log(transfer.id, transfer.amount, transfer.flags);
}
