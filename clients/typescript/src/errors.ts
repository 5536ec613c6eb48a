// A call that does not return ends with a NotDoneError or an UnknownError.

import type { Problem } from "./types.js";

/** The results that use up a transfer's id. */
const ID_CONSUMED = new Set([
  "credit_account_already_closed",
  "credit_account_not_found",
  "debit_account_already_closed",
  "debit_account_not_found",
  "exceeds_credits",
  "exceeds_debits",
  "id_already_failed",
  "pending_transfer_not_found",
]);

interface Details {
  ids?: readonly bigint[];
  problem?: Problem;
  cause?: unknown;
}

export abstract class ShanraqError extends Error {
  /** The ids of what the call tried to write, in order, including those that the library made. */
  readonly ids: readonly bigint[];
  /** The problem document of the last response, if it had one. */
  readonly problem: Problem | undefined;

  constructor(message: string, { ids = [], problem, cause }: Details = {}) {
    super(message, cause === undefined ? {} : { cause });
    this.ids = ids;
    this.problem = problem;
  }
}

/** The write may or may not have been applied. Repeat it with the same `ids` to find out. */
export class UnknownError extends ShanraqError {
  override readonly name = "UnknownError";
}

/** The write waits for review, and the node may book it later. Never send it under other ids. */
export class WaitingError extends UnknownError {
  /** The number of the proposal that holds the request. */
  readonly proposal: string;

  constructor(proposal: string, details: Details) {
    super(`the request waits for review as proposal ${proposal}; never send it under other ids`, details);
    this.proposal = proposal;
  }
}

/** The call had no effect. */
export class NotDoneError extends ShanraqError {
  override readonly name: string = "NotDoneError";
}

/** The request is malformed or not permitted, or names a missing record. `problem` is set if a node said so. */
export class InvalidError extends NotDoneError {
  override readonly name = "InvalidError";
}

interface Refusal {
  result: string;
  reason?: string;
  refused_by?: string;
  new_id_required?: boolean;
}

/** The ledger evaluated the request and refused it. */
export class RefusedError extends NotDoneError {
  override readonly name = "RefusedError";
  /** The ledger's result code, such as `exceeds_credits`. */
  readonly result: string;
  /** The original failure if `result` is `id_already_failed`, and otherwise the same as `result`. */
  readonly reason: string;
  /** `limit` or `compliance`, if such a control refused the transfer. */
  readonly refusedBy: string | undefined;
  /** Whether the refusal used up the id, so that another attempt needs a new one. */
  readonly newIdRequired: boolean;
  /** Whether something different is already booked under the id. Look it up before you pay again. */
  readonly isConflict: boolean;

  constructor(refusal: Refusal, details: Details) {
    const reason = refusal.reason ?? refusal.result;
    const isConflict = refusal.result.startsWith("exists_with_different_");
    const advice = isConflict ? "; a different request has used this id or key, so look up what it did" : "";
    super(`the ledger refused the request: ${reason}${advice}`, details);
    this.isConflict = isConflict;
    this.result = refusal.result;
    this.reason = reason;
    this.refusedBy = refusal.refused_by;
    // Older nodes ask for a new id after a conflict, which would pay twice.
    this.newIdRequired = !isConflict && (refusal.new_id_required ?? ID_CONSUMED.has(refusal.result));
  }
}

export function messageOf(error: unknown): string {
  // A failed connection to a name with several addresses is an AggregateError without a message.
  if (error instanceof AggregateError) return error.errors.map(messageOf).join("; ");
  return error instanceof Error ? error.message : String(error);
}
