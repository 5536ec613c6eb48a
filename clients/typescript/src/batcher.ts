// Combines the attempts of concurrent single transfers into shared requests.
//
// Each caller retries by itself, and so keeps its own deadline and its own doubt. Nothing waits for a timer: a batch is
// whatever was queued in one turn of the event loop, or while the earlier requests were in flight.
//
// Invariant: all transfers of a batch have the same credentials. A worker inherits the async context of whichever
// caller started it, so it never runs the token callback.

import { decode } from "./codec.js";
import type { Config } from "./config.js";
import type { Attempt, Failure, Request, Transport } from "./transport.js";
import type { Schemas } from "./types.js";

const TRANSFERS_MAX = 8190;
const BYTES_MAX = 4 * 1024 * 1024;
/** Each further token that waits allows one more worker, because its transfers cannot join the others. */
const WORKERS_FOR_ONE_TOKEN = 4;
const WORKERS_MAX = 64;

type Result = Schemas["TransferResult"];
type Authorization = Request<unknown>["authorization"];

interface Entry {
  authorization: Authorization;
  json: string;
  deadline: number;
  state: "queued" | "sent" | "settled";
  settle: (attempt: Attempt<Result>) => void;
}

/** The request that creates accounts or transfers from their JSON texts. */
export function createRequest<R = Result>(kind: "accounts" | "transfers", items: string[]): Request<R[]> {
  const read = (json: unknown) => {
    const { results } = decode(kind === "accounts" ? "AccountResults" : "TransferResults", json);
    if (results.length !== items.length) throw new TypeError(`expected ${items.length} results`);
    return results as R[];
  };
  return { method: "POST", path: `/v1/${kind}`, body: `{"${kind}":[${items.join()}]}`, read };
}

/** Whether a single transfer can be the cause of a request's rejection. */
function mayHaveOneCause({ problem, inDoubt, retryable }: Failure): boolean {
  return !inDoubt && !retryable && problem?.status !== 401;
}

export class Batcher {
  readonly #transport: Transport;
  readonly #config: Config;
  /** The queues in the order in which they are served. None is empty. */
  readonly #queues = new Map<Authorization, Set<Entry>>();
  /** The parts of rejected batches. They are sent first, and never merged. */
  readonly #parts: Entry[][] = [];
  #workers = 0;

  constructor(transport: Transport, config: Config) {
    this.#transport = transport;
    this.#config = config;
  }

  /** Makes one attempt at a transfer, which ends at the latest at `deadline`. */
  async attempt(json: string, deadline: number): Promise<Attempt<Result>> {
    if (!this.#config.isTokenPerCaller) return this.#enqueue(undefined, json, deadline);
    const authorization = await this.#transport.authorize(this.#timeoutMs(deadline));
    if (!authorization.ok) return authorization;
    const attempt = await this.#enqueue(authorization.value, json, deadline);
    if (attempt.ok || attempt.inDoubt || attempt.problem?.status !== 401) return attempt;
    // The token may have expired while the transfer was queued.
    const renewed = await this.#transport.authorize(this.#timeoutMs(deadline));
    if (!renewed.ok) return renewed;
    return renewed.value === authorization.value ? attempt : this.#enqueue(renewed.value, json, deadline);
  }

  #timeoutMs(deadline: number): number {
    return Math.min(this.#config.attemptTimeoutMs, deadline - performance.now());
  }

  #enqueue(authorization: Authorization, json: string, deadline: number): Promise<Attempt<Result>> {
    const queue = this.#queues.get(authorization) ?? new Set();
    this.#queues.set(authorization, queue);
    return new Promise((resolve) => {
      const settle = (attempt: Attempt<Result>) => {
        clearTimeout(timer);
        entry.state = "settled";
        if (queue.delete(entry) && queue.size === 0) this.#queues.delete(authorization);
        resolve(attempt);
      };
      const entry: Entry = { authorization, json, deadline, state: "queued", settle };
      const timer = setTimeout(() => {
        settle({ ok: false, message: "the deadline passed", inDoubt: entry.state === "sent", retryable: false });
      }, deadline - performance.now());
      queue.add(entry);
      this.#startWorker();
    });
  }

  #startWorker(): void {
    const furtherTokens = Math.max(0, this.#queues.size - 1);
    if (this.#workers >= Math.min(WORKERS_FOR_ONE_TOKEN + furtherTokens, WORKERS_MAX)) return;
    this.#workers++;
    setImmediate(() => void this.#work());
  }

  async #work(): Promise<void> {
    while (this.#parts.length > 0 || this.#queues.size > 0) {
      const batch = (this.#parts.pop() ?? this.#take()).filter((entry) => entry.state === "queued");
      if (batch[0]) await this.#send(batch[0].authorization, batch);
    }
    this.#workers--;
  }

  #take(): Entry[] {
    const [next] = this.#queues;
    if (!next) return [];
    const [authorization, queue] = next;
    const batch: Entry[] = [];
    let bytes = 0;
    for (const entry of queue) {
      bytes += Buffer.byteLength(entry.json) + 1;
      if (batch.length === TRANSFERS_MAX || (bytes > BYTES_MAX && batch.length > 0)) break;
      batch.push(entry);
      queue.delete(entry);
    }
    this.#queues.delete(authorization);
    if (queue.size > 0) this.#queues.set(authorization, queue);
    return batch;
  }

  async #send(authorization: Authorization, batch: Entry[]): Promise<void> {
    for (const entry of batch) entry.state = "sent";
    const items = batch.map((entry) => entry.json);
    const timeoutMs = this.#timeoutMs(Math.max(...batch.map((entry) => entry.deadline)));
    const attempt = await this.#transport.attempt({ ...createRequest("transfers", items), authorization }, timeoutMs);
    if (!attempt.ok && batch.length > 1 && mayHaveOneCause(attempt)) {
      this.#split(batch, attempt);
      return;
    }
    batch.forEach((entry, index) => {
      entry.settle(attempt.ok ? { ok: true, value: attempt.value[index] as Result } : attempt);
    });
  }

  /** Halving finds the cause in few requests. If the batch became a proposal, every half would become another. */
  #split(batch: Entry[], { problem }: Failure): void {
    for (const entry of batch) if (entry.state === "sent") entry.state = "queued";
    const size = problem?.proposal === undefined ? Math.ceil(batch.length / 2) : 1;
    for (let end = batch.length; end > 0; end -= size) {
      this.#parts.push(batch.slice(Math.max(0, end - size), end));
      this.#startWorker();
    }
  }
}
