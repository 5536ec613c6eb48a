import { Client } from "shanraq";

const client = new Client();
await client.createAccount({ id: 1n, ledger: 978, code: 1100 });
await client.createAccount({ id: 2n, ledger: 978, code: 2000, flags: ["debits_must_not_exceed_credits"] });
await client.transfer({ debit_account_id: 1n, credit_account_id: 2n, amount: 10_000n, ledger: 978, code: 100 });
console.log((await client.getBalance(2n)).balance); // 10000n
