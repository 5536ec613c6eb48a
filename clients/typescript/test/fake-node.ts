// A loopback server that answers as a test tells it to, and records the requests.

import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { Client, type ClientOptions } from "../src/index.js";

export interface Received {
  url: string;
  headers: IncomingHttpHeaders;
  body: string;
}
export type Reply = (response: ServerResponse, request: Received) => void;

export const PAYMENT = { debit_account_id: 1n, credit_account_id: 2n, amount: 5n, ledger: 1, code: 1 };

export function raw(status: number, body: string, headers = {}): Reply {
  return (response) => response.writeHead(status, headers).end(body);
}

export function ok(body: object): Reply {
  return raw(200, JSON.stringify(body));
}

export function problem(status: number, fields = {}, headers = {}): Reply {
  const document = { type: "t", title: "t", status, code: "API-0000", detail: "d", outcome: "nothing_done", ...fields };
  return raw(status, JSON.stringify(document), headers);
}

export function results(...codes: string[]): Reply {
  return ok({ results: codes.map((result) => ({ result, timestamp: "1" })) });
}

export function sentIds({ body }: Received): string[] {
  return (JSON.parse(body) as { transfers: { id: string }[] }).transfers.map(({ id }) => id);
}

export function stored(id: number, fields = {}): object {
  const unset = { pending_id: "0", timeout: 0, user_data_128: "0", user_data_64: "0", user_data_32: 0, flags: [] };
  const payment = { debit_account_id: "1", credit_account_id: "2", amount: "5", ledger: 1, code: 1 };
  return { kind: "transfer", id: String(id), timestamp: "7", ...unset, ...payment, ...fields };
}

export const createAll: Reply = (response, request) => {
  results(...sentIds(request).map(() => "created"))(response, request);
};
export const reset: Reply = (response) => response.destroy();
export const stall: Reply = () => undefined;

/** Gives the replies in order, and then repeats the last one. */
export async function fakeNode(t: TestContext, replies: Reply[], options: ClientOptions = {}) {
  const requests: Received[] = [];
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      const received = { url: request.url ?? "", headers: request.headers, body };
      const reply = replies[requests.length] ?? replies.at(-1);
      requests.push(received);
      reply?.(response, received);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const stop = () => {
    server.close().closeAllConnections();
  };
  t.after(stop);
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { client: new Client({ address, ...options }), address, requests, stop };
}
