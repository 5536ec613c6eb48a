// Combines the attempts of concurrent single transfers into shared requests.
//
// Each caller retries by itself, and so keeps its own deadline and its own doubt. Nothing waits for a timer: a batch is
// whatever was queued in one turn of the event loop, or while the earlier requests were in flight.

import { decode } from "./codec.js";
import type { Attempt, Failure, Request, Transport } from "./transport.js";
import type { Schemas } from "./types.js";

const TRANSFERS_MAX = 8190;
const BYTES_MAX = 4 * 1024 * 1024;
const REQUESTS_MAX = 4;

type Result = Schemas["TransferResult"];

interface Entry {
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
  readonly #attemptTimeoutMs: number;
  readonly #queue = new Set<Entry>();
  /** The parts of rejected batches. They are sent first, and never merged. */
  readonly #parts: Entry[][] = [];
  #workers = 0;

  constructor(transport: Transport, attemptTimeoutMs: number) {
    this.#transport = transport;
    this.#attemptTimeoutMs = attemptTimeoutMs;
  }

  /** Makes one attempt at a transfer, which ends at the latest at `deadline`. */
  attempt(json: string, deadline: number): Promise<Attempt<Result>> {
    return new Promise((resolve) => {
      const settle = (attempt: Attempt<Result>) => {
        clearTimeout(timer);
        entry.state = "settled";
        this.#queue.delete(entry);
        resolve(attempt);
      };
      const entry: Entry = { json, deadline, state: "queued", settle };
      const timer = setTimeout(() => {
        settle({ ok: false, message: "the deadline passed", inDoubt: entry.state === "sent", retryable: false });
      }, deadline - performance.now());
      this.#queue.add(entry);
      this.#startWorker();
    });
  }

  #startWorker(): void {
    if (this.#workers === REQUESTS_MAX) return;
    this.#workers++;
    setImmediate(() => void this.#work());
  }

  async #work(): Promise<void> {
    while (this.#parts.length > 0 || this.#queue.size > 0) {
      const batch = (this.#parts.pop() ?? this.#take()).filter((entry) => entry.state === "queued");
      if (batch.length > 0) await this.#send(batch);
    }
    this.#workers--;
  }

  #take(): Entry[] {
    const batch: Entry[] = [];
    let bytes = 0;
    for (const entry of this.#queue) {
      bytes += Buffer.byteLength(entry.json) + 1;
      if (batch.length === TRANSFERS_MAX || (bytes > BYTES_MAX && batch.length > 0)) break;
      batch.push(entry);
      this.#queue.delete(entry);
    }
    return batch;
  }

  async #send(batch: Entry[]): Promise<void> {
    for (const entry of batch) entry.state = "sent";
    const remainingMs = Math.max(...batch.map((entry) => entry.deadline)) - performance.now();
    const items = batch.map((entry) => entry.json);
    const timeoutMs = Math.min(this.#attemptTimeoutMs, remainingMs);
    const attempt = await this.#transport.attempt(createRequest("transfers", items), timeoutMs);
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
