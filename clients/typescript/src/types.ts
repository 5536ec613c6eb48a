// The public names of the generated types. Fields have the same names as in the REST API.

import type { RefusedError } from "./errors.js";
import type { components } from "./generated.js";

export type Schemas = components["schemas"];

export type Account = Schemas["StoredAccount"];
export type Balance = Schemas["Balance"];
export type Booking = Schemas["Booking"];
export type Correction = Schemas["CorrectHolder"];
export type CurrencyTotal = Schemas["CurrencyTotal"];
export type LedgerEvent = Schemas["Event"];
export type Party = Schemas["Party"];
export type Payment = Schemas["Payment"];
export type Preview = Schemas["Preview"];
export type Posting = Schemas["Posting"];
export type Problem = Schemas["Problem"];
export type Transaction = Schemas["StoredTransaction"];
export type Webhook = Schemas["StoredWebhook"];
export type Transfer = Schemas["StoredTransfer"];

export type NewAccount = Schemas["NewAccount"];
/** The default `kind` is `customer`, whose account cannot be overdrawn beyond its limit. */
export type AccountOpening = Required<Pick<NewAccount, "name" | "currency">> &
  Pick<NewAccount, "id" | "kind" | "account_number" | "customer" | "overdraft_limit" | "metadata">;
/** A posting that may have an `account_number` in place of the id, and a `currency` in place of the ledger. */
export type PostingInput = Schemas["PostingInput"];
export type TransactionInput = Schemas["CreateTransaction"];
/** A `TransactionInput` whose postings all have an `account_id` and a `ledger`. */
export type NewTransaction = Omit<TransactionInput, "postings"> & { postings: Posting[] };
/** Only a transfer that posts or voids a hold may omit `amount`. */
export type NewTransfer = Schemas["NewTransfer"] | (Partial<Schemas["NewTransfer"]> & { pending_id: bigint });
/** Without an `amount`, the whole hold is captured. */
export type NewCapture = Partial<Schemas["NewTransfer"]> & { pending_id: bigint };
export type NewVoid = Omit<NewCapture, "amount">;
export type NewRefund = Omit<Schemas["CreateRefund"], "id"> & { id?: bigint; transfer_id: bigint };
export type NewReversal = Omit<Schemas["CreateReversal"], "id"> & { id?: bigint; transfer_id: bigint };
/** Voids or reverses the transaction `transaction_id`. */
export type TransactionFollowUp = Omit<Schemas["VoidTransaction"], "id"> & { id?: bigint; transaction_id: bigint };
export type TransactionReversal = TransactionFollowUp & Pick<Schemas["CreateReversal"], "accounting_date">;
/** Captures or refunds one `amount`, which the node divides, or amounts by account or leg, or else everything. */
export type TransactionAmounts = Schemas["RefundTransaction"] & { transaction_id: bigint };
export type TransactionCapture = Schemas["CaptureTransaction"] & { transaction_id: bigint };
export type TransactionAdjustment = Schemas["AdjustHold"] & { transaction_id: bigint };
/** In these three, `transfer_id` is the id of the first hold. */
export type TransferCapture = Schemas["CaptureTransaction"] & { transfer_id: bigint };
export type TransferVoid = Schemas["VoidTransaction"] & { transfer_id: bigint };
export type TransferAdjustment = Schemas["AdjustHold"] & { transfer_id: bigint };

/** `limit` is the size of a page, and does not end the iteration. */
export type AccountFilter = Schemas["QueryAccounts"];
/** `limit` is the size of a page, and does not end the iteration. */
export type TransferFilter = Schemas["QueryTransfers"];
/** `debits: false` or `credits: false` omits that side. */
export type AccountTransferFilter = TransferFilter & { debits?: boolean; credits?: boolean };

export type AccountResult = Schemas["AccountResult"] & { id: bigint };
export type TransferResult = Schemas["TransferResult"] & { id: bigint };
export type TransactionResult = Schemas["TransactionResult"];
/** The result of one item of a batch. The item is done unless `refusal` is set. */
export type BatchResult<Result> = Result & { refusal?: RefusedError };
