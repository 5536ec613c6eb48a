// The driver for clients/conformance: it answers one JSON request per line of stdin with one line on stdout.

import { createInterface } from "node:readline";
import {
  Client,
  InvalidError,
  parseJson,
  RefusedError,
  ShanraqError,
  UnknownError,
  verifyWebhook,
  WebhookError,
} from "shanraq";
import type { NewAccount, NewTransaction, Schemas } from "shanraq";

type NewTransfer = Schemas["NewTransfer"];
type Request =
  | { op: "create_accounts"; accounts: NewAccount[] }
  | { op: "transfers"; transfers: NewTransfer[] }
  | ({ op: "transaction" } & NewTransaction)
  | { op: "hold"; transfer: NewTransfer }
  | { op: "capture" | "void"; id: bigint; pending_id: bigint; amount?: bigint }
  | { op: "refund"; id: bigint; transfer_id: bigint; amount: bigint }
  | { op: "balance"; account_id: bigint }
  | { op: "list"; account_id: bigint; page_size: number }
  | { op: "new_ids"; count: number; beside?: bigint }
  | { op: "events"; cursor?: string; count: number }
  | { op: "verify_webhook"; secret: string; headers: Record<string, string>; body: string };

const milliseconds = (text?: string) => (text ? Number(text) : undefined);
const client = new Client({
  deadlineMs: milliseconds(process.env.CONFORMANCE_DEADLINE_MS),
  attemptTimeoutMs: milliseconds(process.env.CONFORMANCE_ATTEMPT_MS),
});

/** Converts ids and amounts to bigints. A fraction becomes a number, which the library has to refuse. */
function revive(value: unknown, key = ""): unknown {
  if (typeof value === "string" && /^(id|.*_id|amount|beside)$/.test(key)) {
    return /^-?\d+$/.test(value) ? BigInt(value) : Number(value);
  }
  if (value === null) return undefined;
  if (typeof value !== "object" || key === "metadata" || key === "headers") return value;
  if (Array.isArray(value)) return value.map((item) => revive(item));
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, revive(item, name)]));
}

async function outcome(call: Promise<object>): Promise<object> {
  try {
    return { outcome: "done", ...(await call) };
  } catch (error) {
    if (!(error instanceof ShanraqError)) throw error;
    return {
      outcome: error instanceof UnknownError ? "unknown" : "not_done",
      id: error.ids[0],
      result: error instanceof RefusedError ? error.result : undefined,
      conflict: error instanceof RefusedError ? error.isConflict : undefined,
      new_id_required: error instanceof RefusedError ? error.newIdRequired : undefined,
      status: error instanceof InvalidError ? error.problem?.status : undefined,
    };
  }
}

const write = (call: Promise<{ id: bigint }>) => outcome(call.then(({ id }) => ({ id })));

async function createAccounts(accounts: NewAccount[]): Promise<object> {
  for (const { refusal } of await client.createAccounts(accounts)) if (refusal) throw refusal;
  return {};
}

async function list(account: bigint, limit: number): Promise<object> {
  const transfers = [];
  for await (const transfer of client.accountTransfers(account, { limit, order: "oldest_first" })) {
    transfers.push(transfer);
  }
  return { ids: transfers.map(({ id }) => id), amounts: transfers.map(({ amount }) => amount) };
}

async function follow(start: string | undefined, count: number): Promise<object> {
  const events = [];
  for await (const { id, type, cursor, data } of client.events({ cursor: start })) {
    if (events.push({ id, type, cursor, transfer_id: data.transfer?.id }) >= count) break;
  }
  return { events };
}

async function answer(request: Request): Promise<object> {
  switch (request.op) {
    case "create_accounts":
      return outcome(createAccounts(request.accounts));
    case "transfers":
      return { outcomes: await Promise.all(request.transfers.map((transfer) => write(client.transfer(transfer)))) };
    case "transaction":
      return write(client.transaction({ id: request.id, code: request.code, postings: request.postings }));
    case "hold":
      return write(client.hold(request.transfer));
    case "capture":
      return write(client.capture({ id: request.id, pending_id: request.pending_id, amount: request.amount }));
    case "void":
      return write(client.void({ id: request.id, pending_id: request.pending_id }));
    case "refund":
      return write(client.refund({ id: request.id, transfer_id: request.transfer_id, amount: request.amount }));
    case "balance":
      return outcome(client.getBalance(request.account_id).then(({ balance }) => ({ balance })));
    case "list":
      return outcome(list(request.account_id, request.page_size));
    case "new_ids": {
      const { count, beside } = request;
      const ids = [];
      while (ids.length < count) ids.push(await (beside === undefined ? client.newId() : client.newIdBeside(beside)));
      return { ids };
    }
    case "events":
      return outcome(follow(request.cursor, request.count));
    case "verify_webhook":
      try {
        return { valid: true, ids: verifyWebhook(request.secret, request.headers, request.body).map(({ id }) => id) };
      } catch (error) {
        if (error instanceof WebhookError) return { valid: false };
        throw error;
      }
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  const response = await answer(revive(parseJson(line)) as Request);
  console.log(JSON.stringify(response, (_, value: unknown) => (typeof value === "bigint" ? String(value) : value)));
}
