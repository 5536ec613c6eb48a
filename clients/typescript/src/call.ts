// Retries the attempts of one call, and decides how it ends.
//
// Invariant: once a write is in doubt, only the ledger's verdict on its id can end it with a NotDoneError.

import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { InvalidError, NotDoneError, RefusedError, UnknownError, WaitingError, type ShanraqError } from "./errors.js";
import { abortable, type Attempt, type Failure } from "./transport.js";

const APPROVAL_REQUIRED = "API-0060";
const IDEMPOTENCY_KEY = /^[!-~]([ -~]{0,253}[!-~])?$/;
const BACKOFF_FIRST_MS = 20;
const BACKOFF_MAX_MS = 1000;
const LAST_ATTEMPT_MIN_MS = 200;

/** The delay after a failure, where `failures` counts the ones before it. */
export function backoffMs(failures: number, { retryAfterMs = 0 }: Failure): number {
  const ceiling = Math.min(BACKOFF_FIRST_MS * 2 ** failures, BACKOFF_MAX_MS);
  return Math.max(retryAfterMs, ceiling / 2) + (Math.random() * ceiling) / 2;
}

/** The error for a failure that left nothing in doubt. */
export function notDone({ message, problem, retryable, cause }: Failure, ids?: readonly bigint[]): NotDoneError {
  return new (problem && !retryable ? InvalidError : NotDoneError)(message, { ids, problem, cause });
}

/** Whether a refusal leaves the id free although its cause can pass, so that a delayed attempt can still succeed. */
function isProvisional(result: string): boolean {
  return (
    ["exceeds_pending_transfer_amount", "transfer_not_refundable"].includes(result) || result.startsWith("overflows_")
  );
}

export class Call {
  /** The ids that the call writes. It is undefined for a read, which is never in doubt. */
  ids: readonly bigint[] | undefined;
  /** Whether the call may be repeated after an attempt that may have had an effect. */
  isIdempotent = true;
  inDoubt = false;
  /** The time of `performance.now()` at which the call ends. */
  readonly deadline: number;
  /** A retry with less time than this would probably time out, and turn a definite outcome into an unknown one. */
  readonly #attemptMinMs: number;

  constructor(
    deadlineMs: number,
    readonly signal?: AbortSignal,
    readonly idempotencyKey?: string,
    readonly review = false,
  ) {
    if (idempotencyKey !== undefined && !IDEMPOTENCY_KEY.test(idempotencyKey)) {
      throw new InvalidError("idempotencyKey must be 1 to 255 ASCII characters without surrounding spaces");
    }
    // Many concurrent calls may share a signal.
    if (signal) setMaxListeners(0, signal);
    this.deadline = performance.now() + deadlineMs;
    this.#attemptMinMs = Math.min(LAST_ATTEMPT_MIN_MS, deadlineMs / 10);
  }

  get remainingMs(): number {
    return Math.max(0, this.deadline - performance.now());
  }

  async run<T>(attempt: () => Promise<Attempt<T>>): Promise<T> {
    for (let failures = 0; ; failures++) {
      this.#checkSignal();
      const outcome = await attempt();
      if (outcome.ok) return outcome.value;
      // This precedes the check of the signal, which would report a waiting request as not done.
      const { problem } = outcome;
      if (this.review && problem?.code === APPROVAL_REQUIRED && problem.proposal) {
        throw new WaitingError(problem.proposal, { ids: this.ids, problem });
      }
      this.inDoubt ||= outcome.inDoubt && this.ids !== undefined;
      this.#checkSignal();
      if (this.inDoubt && !this.isIdempotent) throw this.#error(outcome);
      const delayMs = backoffMs(failures, outcome);
      if (!outcome.retryable || delayMs + this.#attemptMinMs >= this.remainingMs) throw this.#error(outcome);
      await sleep(Math.ceil(delayMs), undefined, { signal: this.signal }).catch(() => undefined);
    }
  }

  /** Waits for work that has no effect on the ledger, unless the call is aborted first. */
  waitFor<T>(work: Promise<T>): Promise<T> {
    return abortable(work, this.signal).catch((error: unknown) => {
      this.#checkSignal();
      throw error;
    });
  }

  #checkSignal(): void {
    if (!this.signal?.aborted) return;
    throw this.#error({
      ok: false,
      message: "the call was aborted",
      inDoubt: false,
      retryable: false,
      cause: this.signal.reason,
    });
  }

  unknown(message: string, details: Pick<Failure, "problem" | "cause"> = {}): UnknownError {
    const { problem, cause } = details;
    const advice = this.isIdempotent
      ? "repeat the call with the same ids or key"
      : "check it before you repeat the call";
    return new UnknownError(`the outcome is unknown; ${advice} (${message})`, { ids: this.ids, problem, cause });
  }

  #error(failure: Failure): ShanraqError {
    const { problem } = failure;
    const result = problem?.outcome === "nothing_done" ? problem.result : undefined;
    if (result !== undefined && !(this.inDoubt && isProvisional(result))) {
      return new RefusedError({ ...problem, result }, { ids: this.ids, problem });
    }
    return this.inDoubt ? this.unknown(failure.message, failure) : notDone(failure, this.ids);
  }
}
