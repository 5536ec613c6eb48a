// Makes single HTTP attempts, and reports for a failed one whether it can have had an effect.
//
// This module uses node:http instead of fetch, which neither takes a CA nor tells whether it ever connected.

import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import { decode } from "./codec.js";
import type { Config } from "./config.js";
import { messageOf } from "./errors.js";
import { parse } from "./json.js";
import type { Problem } from "./types.js";

const IDEMPOTENCY_KEY_REUSED = "API-0015";
const IDLE_TIMEOUT_MS = 30_000;
const REQUEST_TIMEOUT_MAX_MS = 300_000;

export type Method = "GET" | "POST" | "PUT" | "PATCH" | "DELETE";

export interface Request<T> {
  method: Method;
  path: string;
  body?: string;
  idempotencyKey?: string;
  review?: boolean;
  /** The `Authorization` header, or "" for none. By default, the attempt resolves it in its own async context. */
  authorization?: string;
  /** Converts the JSON of a successful response, and throws if it is malformed. */
  read: (json: unknown) => T;
}

export interface Failure {
  ok: false;
  message: string;
  /** Whether the ledger may have applied the request. */
  inDoubt: boolean;
  retryable: boolean;
  retryAfterMs?: number;
  status?: number;
  problem?: Problem;
  cause?: unknown;
}

export type Attempt<T> = { ok: true; value: T } | Failure;

/** Appends the parameters that are not undefined. */
export function withQuery(path: string, parameters: Record<string, unknown>): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined);
  const query = given.map(([name, value]) => `${encodeURIComponent(name)}=${encodeURIComponent(String(value))}`);
  return query.length > 0 ? `${path}?${query.join("&")}` : path;
}

/** Waits for a promise, but rejects with the signal's reason once that is aborted. */
export function abortable<T>(promise: T | Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => {
      reject(signal?.reason as Error);
    };
    if (signal?.aborted) abort();
    signal?.addEventListener("abort", abort);
    void Promise.resolve(promise)
      .then(resolve, reject)
      .finally(() => signal?.removeEventListener("abort", abort));
  });
}

function retryAfterMs(header = ""): number {
  const ms = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now();
  return ms > 0 ? ms : 0;
}

function responseFailure({ statusCode = 0, headers }: http.IncomingMessage, body: string): Failure {
  let problem: Problem | undefined;
  try {
    problem = decode("Problem", parse(body));
    if (problem.code === IDEMPOTENCY_KEY_REUSED) problem.result = "exists_with_different_request";
  } catch {
    // The response is not from the ledger, and so says nothing about the outcome.
  }
  return {
    ok: false,
    message: problem ? `${problem.code}: ${problem.detail}` : `HTTP ${statusCode} without a problem document`,
    status: statusCode,
    // A proxy that finds a body too large has not forwarded all of it.
    inDoubt: problem ? problem.outcome !== "nothing_done" : statusCode !== 413,
    retryable: statusCode >= 500 || statusCode === 429 || statusCode === 408,
    retryAfterMs: problem?.retry_after_ms ?? retryAfterMs(headers["retry-after"]),
    problem,
  };
}

export class Transport {
  readonly #config: Config;
  readonly #http: http.Agent;
  readonly #https: https.Agent;
  /** The index of the address in use. All calls stay with it until it fails. */
  #current = 0;

  constructor(config: Config) {
    this.#config = config;
    // Unlike the global agents, these ignore proxy variables. Their idle connections do not keep the process alive.
    const options = { keepAlive: true, timeout: IDLE_TIMEOUT_MS };
    this.#http = new http.Agent(options);
    this.#https = new https.Agent({ ...options, secureContext: config.secureContext });
  }

  /** Never rejects. After a retryable failure, further attempts go to the next address. */
  async attempt<T>(request: Request<T>, timeoutMs: number, signal?: AbortSignal): Promise<Attempt<T>> {
    const controller = new AbortController();
    const abort = () => {
      controller.abort(new Error(`no response within ${Math.ceil(timeoutMs)} ms`));
    };
    const timer = setTimeout(abort, timeoutMs);
    if (signal?.aborted) abort();
    signal?.addEventListener("abort", abort);
    const { addresses } = this.#config;
    const index = this.#current;
    const address = addresses[index] as string;
    const attempt = await this.#exchange(address, request, timeoutMs, controller.signal);
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
    if (attempt.ok || !attempt.retryable || signal?.aborted) return attempt;
    if (this.#current === index) this.#current = (index + 1) % addresses.length;
    return { ...attempt, message: `${address}: ${attempt.message}` };
  }

  /** Resolves the `authorization` of a request that will be sent from another async context. Never rejects. */
  authorize(timeoutMs: number, signal?: AbortSignal): Promise<Attempt<string>> {
    return new Promise((resolve) => {
      const fail = (cause: unknown) => {
        clearTimeout(timer);
        resolve({ ok: false, message: messageOf(cause), inDoubt: false, retryable: true, cause });
      };
      const timer = setTimeout(() => {
        fail(new Error(`no token within ${Math.ceil(timeoutMs)} ms`));
      }, timeoutMs);
      abortable(this.#authorization(), signal).then((value) => {
        clearTimeout(timer);
        resolve({ ok: true, value });
      }, fail);
    });
  }

  async #exchange<T>(address: string, request: Request<T>, ms: number, signal: AbortSignal): Promise<Attempt<T>> {
    let connected = false;
    try {
      const headers = await abortable(this.#headers(request, ms), signal);
      const isTls = address.startsWith("https:");
      const options = { method: request.method, headers, signal, agent: isTls ? this.#https : this.#http };
      const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
        const outgoing = (isTls ? https : http).request(address + request.path, options, resolve);
        outgoing.on("error", reject).on("socket", (socket) => {
          if (outgoing.reusedSocket) connected = true;
          else socket.once(isTls ? "secureConnect" : "connect", () => (connected = true));
        });
        outgoing.end(request.body);
      });
      const body = await text(response);
      const status = response.statusCode ?? 0;
      return status >= 200 && status < 300
        ? { ok: true, value: request.read(status === 204 ? null : parse(body)) }
        : responseFailure(response, body);
    } catch (error) {
      const cause: unknown = signal.aborted ? signal.reason : error;
      return { ok: false, message: messageOf(cause), inDoubt: connected, retryable: true, cause };
    }
  }

  async #headers(request: Request<unknown>, timeoutMs: number): Promise<http.OutgoingHttpHeaders> {
    // The node gives up slightly earlier than the client, so that its verdict still arrives.
    const nodeMs = Math.ceil(Math.max(1, timeoutMs * 0.9, timeoutMs - 100));
    const headers: http.OutgoingHttpHeaders = { "Request-Timeout": `${Math.min(nodeMs, REQUEST_TIMEOUT_MAX_MS)}ms` };
    // A proposal for a shared batch could later book transfers that were reported as not done.
    if (!request.path.startsWith("/v1/webhooks")) {
      // A review by itself covers only payments.
      const changesAccount = request.path === "/v1/accounts" || /\/(overdraft|corrections)$/.test(request.path);
      headers["Shanraq-Propose"] = request.review && changesAccount ? "true" : "false";
    }
    if (request.review) headers["Shanraq-Review"] = "true";
    if (request.idempotencyKey !== undefined) headers["Idempotency-Key"] = request.idempotencyKey;
    if (request.body !== undefined) headers["Content-Type"] = "application/json";
    const authorization = request.authorization ?? (await this.#authorization());
    if (authorization !== "") headers.Authorization = authorization;
    return headers;
  }

  async #authorization(): Promise<string> {
    // `trim` also removes a byte order mark.
    const token = (await this.#config.token())?.trim();
    if (token === "") throw new Error("the API key or token is empty");
    return token === undefined ? "" : `Bearer ${token}`;
  }
}
