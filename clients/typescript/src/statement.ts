// An account's statement. The OpenAPI specification describes it only as a file, so its types are not generated.

import { decimal, encodeTime } from "./codec.js";
import { isObject } from "./json.js";
import { withQuery, type Request } from "./transport.js";

/** A day such as `"2026-12-01"`, a time as RFC 3339 text or as a `Date`, or nanoseconds since 1970. */
export type StatementBound = string | Date | bigint;

/** By default, a statement has everything that was booked until now. Both ends are inclusive. */
export interface StatementQuery {
  from?: StatementBound;
  to?: StatementBound;
  /** Such as `Asia/Almaty` or `+05:00`. The default is the bank's. */
  time_zone?: string;
  /** Adds the open holds. */
  pending?: boolean;
}

/** A structured reference, such as one of the type `SCOR`. */
export interface CreditorReference {
  reference: string;
  type: string | null;
  issuer: string | null;
}

/** One transfer or open hold. */
export interface StatementEntry {
  timestamp: string;
  status: "booked" | "pending";
  /** `credit` for money that came into the account. */
  direction: "credit" | "debit";
  amount: string;
  transfer_id: bigint;
  code: number;
  end_to_end_id: string | null;
  other_name: string | null;
  other_account: string | null;
  remittance: string | null;
  /** How many lines of `remittance` were cut off, or null if that is unknown. */
  remittance_omitted: number | null;
  references: CreditorReference[];
  purpose: string | null;
}

/** Amounts are exact text in major units, such as `"12.50"`, and times follow RFC 3339. A balance is credits minus debits. */
export interface Statement {
  account_id: bigint;
  /** The IBAN or other number. */
  account: string | null;
  owner: string | null;
  currency: string;
  scale: number;
  from: string;
  to: string;
  created: string;
  opening_balance: string;
  closing_balance: string;
  total_credits: string;
  total_debits: string;
  entries: StatementEntry[];
}

export function statementRequest(id: bigint, { from, to, time_zone, pending }: StatementQuery): Request<Statement> {
  const query = { format: "json", from: encodeBound(from, "from"), to: encodeBound(to, "to"), time_zone, pending };
  return { method: "GET", path: withQuery(`/v1/accounts/${decimal(id, "id")}/statement`, query), read };
}

function encodeBound(bound: StatementBound | undefined, name: string): string | undefined {
  return bound === undefined || typeof bound === "string" ? bound : encodeTime(bound, name);
}

function read(json: unknown): Statement {
  if (!isObject(json) || !Array.isArray(json.entries)) throw new TypeError("the statement has no entries");
  const statement = json as unknown as Statement;
  statement.account_id = BigInt(json.account_id as string);
  for (const entry of json.entries as Record<string, unknown>[])
    entry.transfer_id = BigInt(entry.transfer_id as string);
  return statement;
}
