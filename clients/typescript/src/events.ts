// Follows the ledger's events with long polls.

import { setTimeout as sleep } from "node:timers/promises";
import { backoffMs, notDone } from "./call.js";
import { decode, encodeTime } from "./codec.js";
import type { NotDoneError } from "./errors.js";
import { withQuery, type Transport } from "./transport.js";
import type { LedgerEvent, Schemas } from "./types.js";

const WAIT_SECONDS = 20;
const DELAY_MAX_MS = 3_600_000;

export interface EventOptions {
  /** The `cursor` of the last event that you handled, or `"now"`. Default: the beginning. */
  cursor?: string;
  /** Starts at this time instead of at a cursor. */
  since?: Date;
  /** The types of events to return. Default: all but `transaction.updated`. */
  types?: readonly LedgerEvent["type"][];
  /** The size of a page, from 1 to 1,000. */
  limit?: number;
  /** Ends the iteration, without an error. */
  signal?: AbortSignal;
  /** Is called for each failure that will be retried, so that you can log an outage. */
  onRetry?: (error: NotDoneError) => void;
}

type Page = Schemas["EventPage"];

interface Position {
  cursor?: string;
  since?: string;
  wait: number;
}

/** The event streams of one client. */
export class Events {
  readonly #transport: Transport;
  readonly #attemptTimeoutMs: number;
  /** The requests that are turning "now" into a position. */
  readonly #starting = new Set<Promise<unknown>>();

  constructor(transport: Transport, attemptTimeoutMs: number) {
    this.#transport = transport;
    this.#attemptTimeoutMs = attemptTimeoutMs;
  }

  follow(options: EventOptions): AsyncGenerator<LedgerEvent, void> {
    if (options.cursor !== "now") return this.#iterate(options);
    const first = this.#firstPage(options);
    // The iteration reports a failure.
    const starting: Promise<unknown> = first.catch(() => undefined).then(() => this.#starting.delete(starting));
    this.#starting.add(starting);
    return this.#iterate(options, first);
  }

  /** Delays a write until earlier streams have their position, so that they see it. It keeps half of its time. */
  async started(remainingMs: number): Promise<void> {
    if (this.#starting.size === 0) return;
    const awaited = [...this.#starting];
    await Promise.race([Promise.all(awaited), sleep(remainingMs / 2, undefined, { ref: false })]);
    // An outage of the events must not slow down every later write.
    for (const starting of awaited) this.#starting.delete(starting);
  }

  async *#iterate(options: EventOptions, first?: Promise<Page | undefined>): AsyncGenerator<LedgerEvent, void> {
    let page = await (first ?? this.#firstPage(options));
    while (page) {
      for (const event of page.events) {
        if (options.signal?.aborted) return;
        yield event;
      }
      page = await this.#page({ cursor: page.cursor, wait: WAIT_SECONDS }, options);
    }
  }

  /** It does not wait. If a long poll from "now" were lost, its retry would skip the events in between. */
  async #firstPage(options: EventOptions): Promise<Page | undefined> {
    const since = options.since && encodeTime(options.since, "since");
    return this.#page({ cursor: options.cursor, since, wait: 0 }, options);
  }

  /** Retries until there is a page, or the signal is aborted. */
  async #page(position: Position, { types, limit, signal, onRetry }: EventOptions): Promise<Page | undefined> {
    const isCancelled = () => signal?.aborted === true;
    const read = (json: unknown) => decode("EventPage", json);
    const path = withQuery("/v1/events", { ...position, limit, types: types?.join() || undefined });
    const timeoutMs = this.#attemptTimeoutMs + position.wait * 1000;
    for (let failures = 0; !isCancelled(); failures++) {
      const attempt = await this.#transport.attempt({ method: "GET", path, read }, timeoutMs, signal);
      if (isCancelled()) break;
      if (attempt.ok) return attempt.value;
      if (!attempt.retryable) throw notDone(attempt);
      onRetry?.(notDone(attempt));
      await sleep(Math.min(backoffMs(failures, attempt), DELAY_MAX_MS), undefined, { signal }).catch(() => undefined);
    }
    return undefined;
  }
}
