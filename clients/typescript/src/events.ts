// Follows the ledger's events with long polls.

import { setTimeout as sleep } from "node:timers/promises";
import { backoffMs, notDone } from "./call.js";
import { decode, encodeTime } from "./codec.js";
import type { NotDoneError } from "./errors.js";
import { withQuery, type Transport } from "./transport.js";
import type { LedgerEvent } from "./types.js";

const WAIT_SECONDS = 20;
const DELAY_MAX_MS = 3_600_000;

export interface EventOptions {
  /** The `cursor` of the last event that you handled, or `"now"`. Default: the beginning. */
  cursor?: string;
  /** Starts at this time instead of at a cursor. */
  since?: Date;
  /** The types of events to return. Default: all. */
  types?: readonly LedgerEvent["type"][];
  /** The size of a page, from 1 to 1,000. */
  limit?: number;
  /** Ends the iteration, without an error. */
  signal?: AbortSignal;
  /** Is called for each failure that will be retried, so that you can log an outage. */
  onRetry?: (error: NotDoneError) => void;
}

export async function* followEvents(
  transport: Transport,
  attemptTimeoutMs: number,
  { cursor, since, types, limit, signal, onRetry }: EventOptions,
): AsyncGenerator<LedgerEvent, void> {
  const isCancelled = () => signal?.aborted === true;
  const read = (json: unknown) => decode("EventPage", json);
  // The first request does not wait. If a long poll from "now" were lost, its retry would skip the events in between.
  let position = { cursor, since: since && encodeTime(since, "since"), wait: 0 };
  let failures = 0;
  while (!isCancelled()) {
    const path = withQuery("/v1/events", { ...position, limit, types: types?.join() || undefined });
    const timeoutMs = attemptTimeoutMs + position.wait * 1000;
    const attempt = await transport.attempt({ method: "GET", path, read }, timeoutMs, signal);
    if (isCancelled()) return;
    if (!attempt.ok) {
      if (!attempt.retryable) throw notDone(attempt);
      onRetry?.(notDone(attempt));
      const delayMs = Math.min(backoffMs(failures++, attempt), DELAY_MAX_MS);
      await sleep(delayMs, undefined, { signal }).catch(() => undefined);
      continue;
    }
    for (const event of attempt.value.events) {
      yield event;
      if (isCancelled()) return;
    }
    position = { cursor: attempt.value.cursor, since: undefined, wait: WAIT_SECONDS };
    failures = 0;
  }
}
