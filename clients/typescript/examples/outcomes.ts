import { Client, NotDoneError, RefusedError, UnknownError } from "shanraq";

const client = new Client();
const id = await client.newIdBeside(2n); // Store the id with the order before the first attempt.
try {
  await client.transfer({ id, debit_account_id: 2n, credit_account_id: 1n, amount: 999_900n });
  console.log("paid");
} catch (error) {
  if (error instanceof RefusedError)
    console.log("refused:", error.reason); // refused: exceeds_credits
  else if (error instanceof NotDoneError) console.log("not paid:", error.message);
  else if (error instanceof UnknownError) console.log("repeat the call later with", error.ids);
  else throw error;
}
