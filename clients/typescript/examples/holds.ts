import { Client } from "shanraq";

const client = new Client();
const payment = { debit_account_id: 2n, credit_account_id: 1n, creditor: { name: "Alder Supplies" } };
const hold = await client.hold({ ...payment, amount: 1250n, timeout: 86_400 });
const capture = await client.capture({ pending_id: hold.id, amount: 900n });
await client.refund({ transfer_id: capture.id, amount: 400n, remittance: "Returned lamp" });

const cancelled = await client.hold({ ...payment, amount: 5000n });
await client.void({ pending_id: cancelled.id });
console.log((await client.getBalance(2n)).available); // 9500n
