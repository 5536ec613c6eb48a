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
  WaitingError,
  WebhookError,
} from "shanraq";
import type {
  AccountOpening,
  Correction,
  NewAccount,
  Schemas,
  StatementQuery,
  TransactionAmounts,
  TransactionInput,
  TransferCapture,
} from "shanraq";

type NewTransfer = Schemas["NewTransfer"];
type Keyed = { idempotency_key?: string; review?: boolean; prefer_transfer?: boolean };
type Request =
  | { op: "create_accounts"; accounts: NewAccount[] }
  | ({ op: "open_account" } & AccountOpening)
  | ({ op: "correct_customer"; customer: bigint } & Correction)
  | ({ op: "correct_account"; account_id: bigint } & Correction)
  | { op: "customer_totals"; customer: bigint }
  | { op: "create_transfers"; transfers: NewTransfer[] }
  | ({ op: "statement"; account_id: bigint } & StatementQuery)
  | { op: "transfers"; transfers: (NewTransfer & Keyed)[] }
  | ({ op: "transaction" | "preview_transaction" } & TransactionInput)
  | { op: "transactions"; transactions: TransactionInput[] }
  | ({ op: `${"capture" | "void" | "adjust"}_transfer` } & TransferCapture)
  | { op: "set_overdraft"; account_id: bigint; amount: bigint }
  | ({ op: `${"capture" | "void" | "adjust" | "refund" | "reverse"}_transaction` } & TransactionAmounts)
  | { op: "reverse"; id: bigint; transfer_id: bigint }
  | { op: "cancel"; ids: string[] }
  | { op: "payments"; reference: string }
  | { op: "transaction_state" | "transaction_totals"; id: bigint }
  | { op: "request"; method: "GET" | "POST"; path: string; body?: object }
  | { op: "manage_webhook"; url: string }
  | { op: "hold" | "preview"; transfer: NewTransfer }
  | { op: "capture" | "void"; id: bigint; pending_id: bigint; amount?: bigint }
  | { op: "refund"; id: bigint; transfer_id: bigint; amount: bigint }
  | { op: "balance"; account_id: bigint }
  | { op: "list"; account_id: bigint; page_size: number }
  | { op: "new_ids"; count: number; beside?: bigint }
  | { op: "events"; cursor?: string; types?: string[]; count: number; transfer?: NewTransfer }
  | { op: "verify_webhook"; secret: string; headers: Record<string, string>; body: string };

const milliseconds = (text?: string) => (text ? Number(text) : undefined);
const client = new Client({
  deadlineMs: milliseconds(process.env.CONFORMANCE_DEADLINE_MS),
  attemptTimeoutMs: milliseconds(process.env.CONFORMANCE_ATTEMPT_MS),
});

/** Converts ids and amounts to bigints. A fraction becomes a number, which the library has to refuse. */
function revive(value: unknown, key = ""): unknown {
  if (
    typeof value === "string" &&
    /^(id|(?!end_to_end).*_id|amount|add_amount|beside|customer|overdraft_limit|user_data_64)$/.test(key)
  ) {
    return /^-?\d+$/.test(value) ? BigInt(value) : Number(value);
  }
  if (value === null) return undefined;
  if (typeof value !== "object" || ["metadata", "headers", "body"].includes(key)) return value;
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
      proposal: error instanceof WaitingError ? error.proposal : undefined,
      result: error instanceof RefusedError ? error.result : undefined,
      conflict: error instanceof RefusedError ? error.isConflict : undefined,
      new_id_required: error instanceof RefusedError ? error.newIdRequired : undefined,
      status: error instanceof InvalidError ? error.problem?.status : undefined,
    };
  }
}

const write = (call: Promise<{ id: bigint }>) => outcome(call.then(({ id }) => ({ id })));

async function throwRefusal(results: Promise<{ refusal?: RefusedError }[]>): Promise<object> {
  for (const { refusal } of await results) if (refusal) throw refusal;
  return {};
}

async function statement(account: bigint, query: StatementQuery): Promise<object> {
  const to = typeof query.to === "string" && query.to.includes("T") ? new Date(query.to) : query.to;
  const { owner, closing_balance, from, entries } = await client.statement(account, { ...query, to });
  const rows = entries.map((it) => [
    it.transfer_id,
    it.status,
    it.direction,
    it.amount,
    it.remittance,
    it.end_to_end_id,
  ]);
  return { owner, closing_balance, from_s: Date.parse(from) / 1000, entries: rows };
}

async function list(account: bigint, limit: number): Promise<object> {
  const transfers = [];
  for await (const transfer of client.accountTransfers(account, { limit, order: "oldest_first" })) {
    transfers.push(transfer);
  }
  return { ids: transfers.map(({ id }) => id), amounts: transfers.map(({ amount }) => amount) };
}

async function follow(
  start: string | undefined,
  count: number,
  transfer?: NewTransfer,
  types?: string[],
): Promise<object> {
  const stream = client.events({ cursor: start, types });
  if (transfer) await client.transfer(transfer);
  const events = [];
  for await (const { id, type, cursor, data } of stream) {
    if (events.push({ id, type, cursor, transfer_id: data.transfer?.id, state: data.transaction?.state }) >= count)
      break;
  }
  return { events };
}

async function payments(reference: string): Promise<object> {
  const found = [];
  for await (const payment of client.payments(reference)) found.push(payment);
  return { states: found.map(({ state }) => state), ids: found.map(({ legs }) => legs[0]?.id) };
}

async function manageWebhook(url: string): Promise<object> {
  const { id, secret } = await client.createWebhook({ url, types: ["hold.placed"] });
  await client.updateWebhook(id, { types: [], batch_max: 7 });
  await client.replayWebhook(id, { cursor: "now" });
  return {
    secrets: [secret, (await client.rotateWebhookSecret(id, { overlap_hours: 0 })).secret],
    test_error: (await client.testWebhook(id)).error,
    types: (await client.getWebhook(id)).types,
    batch_maxes: (await client.listWebhooks()).map((webhook) => webhook.batch_max),
    state: (await client.removeWebhook(id)).state,
  };
}

const fields = <T>(request: T): T => ({
  ...request,
  op: undefined,
  idempotency_key: undefined,
  review: undefined,
  prefer_transfer: undefined,
});
const optionsOf = ({ idempotency_key, review, prefer_transfer }: Keyed) => ({
  idempotencyKey: idempotency_key,
  review,
  preferTransfer: prefer_transfer,
});
const correctionOf = ({ name, address, date_of_birth }: Correction) => ({ name, address, date_of_birth });

async function answer(request: Request & Keyed): Promise<object> {
  switch (request.op) {
    case "create_accounts":
      return outcome(throwRefusal(client.createAccounts(request.accounts)));
    case "create_transfers":
      return outcome(throwRefusal(client.transfers(request.transfers)));
    case "correct_customer": {
      const ids = client.correctCustomer(request.customer, correctionOf(request), optionsOf(request));
      return outcome(ids.then((account_ids) => ({ account_ids })));
    }
    case "correct_account":
      return outcome(client.correctAccount(request.account_id, correctionOf(request)).then(() => ({})));
    case "customer_totals": {
      const sums = client.customerTotals(request.customer);
      return outcome(sums.then((all) => ({ totals: all.map((it) => [it.currency, it.balance, it.available]) })));
    }
    case "open_account":
      return outcome(client.openAccount(fields(request), optionsOf(request)).then((id) => ({ id })));
    case "statement":
      return outcome(statement(request.account_id, request));
    case "transfers":
      return {
        outcomes: await Promise.all(request.transfers.map((it) => write(client.transfer(fields(it), optionsOf(it))))),
      };
    case "transaction":
      return write(client.transaction(fields(request), optionsOf(request)));
    case "capture":
      return write(client.capture(fields(request), optionsOf(request)));
    case "void":
      return write(client.void(fields(request), optionsOf(request)));
    case "refund":
      return write(client.refund(fields(request), optionsOf(request)));
    case "reverse":
      return write(client.reverse(fields(request), optionsOf(request)));
    case "capture_transaction":
      return write(client.captureTransaction(fields(request), optionsOf(request)));
    case "void_transaction":
      return write(client.voidTransaction(fields(request), optionsOf(request)));
    case "refund_transaction":
      return write(client.refundTransaction(fields(request), optionsOf(request)));
    case "reverse_transaction":
      return write(client.reverseTransaction(fields(request), optionsOf(request)));
    case "adjust_transaction":
      return write(client.adjustTransaction(fields(request), optionsOf(request)));
    case "capture_transfer":
      return write(client.captureTransfer(fields(request), optionsOf(request)));
    case "void_transfer":
      return write(client.voidTransfer(fields(request), optionsOf(request)));
    case "adjust_transfer":
      return write(client.adjustTransfer(fields(request), optionsOf(request)));
    case "transactions":
      return { outcomes: await Promise.all(request.transactions.map((it) => write(client.transaction(it)))) };
    case "transaction_totals":
      return outcome(client.getTransaction(request.id).then(({ state, totals }) => ({ state, ...totals?.[0] })));
    case "set_overdraft": {
      const change = client.setOverdraft(request.account_id, request.amount, optionsOf(request));
      return outcome(change.then((it) => client.getAccount(it.account_id)));
    }
    case "hold":
      return write(client.hold(request.transfer));
    case "preview":
      return outcome(client.preview(request.transfer));
    case "preview_transaction":
      return outcome(client.previewTransaction(fields(request)));
    case "cancel":
      return outcome(
        client.cancelTransfers(request.ids.map(BigInt)).then((all) => ({ results: all.map((it) => it.result) })),
      );
    case "payments":
      return outcome(payments(request.reference));
    case "transaction_state":
      return outcome(client.getTransaction(request.id).then((it) => client.getPayment(it.transfers[0]?.id ?? 0n)));
    case "request": {
      const options = { ...optionsOf(request), idempotent: "idempotency_key" in request };
      return outcome(client.request(request.method, request.path, request.body, options).then((body) => ({ body })));
    }
    case "manage_webhook":
      return outcome(manageWebhook(request.url));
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
      return outcome(follow(request.cursor, request.count, request.transfer, request.types));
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
