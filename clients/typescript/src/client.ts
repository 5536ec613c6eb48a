// The operations of the client.

import { Batcher, createRequest } from "./batcher.js";
import { Call } from "./call.js";
import { difference, hasFlag, repeatedChains, type Item, type Records } from "./chains.js";
import { decimal, decode, encode, encodeTime } from "./codec.js";
import { checkDuration, resolveConfig, type ClientOptions, type Config } from "./config.js";
import { InvalidError, messageOf, RefusedError } from "./errors.js";
import { Events, type EventOptions } from "./events.js";
import { Ids } from "./ids.js";
import { stringify } from "./json.js";
import { statementRequest, type Statement, type StatementQuery } from "./statement.js";
import { Transport, withQuery, type Attempt, type Method, type Request } from "./transport.js";
import { Turns } from "./turns.js";
import type * as api from "./types.js";

const LOOKUP_IDS_MAX = 8190;

export interface CallOptions {
  /** Replaces the client's `deadlineMs`. For an iterator, it applies to each page. */
  deadlineMs?: number;
  /** Ends the call with a `NotDoneError`, or an `UnknownError` if a write was sent. Its `cause` is the reason. */
  signal?: AbortSignal;
}

export interface WriteOptions extends CallOptions {
  /** Identifies the request permanently, so that a repeat has no further effect. The library then makes no ids. */
  idempotencyKey?: string;
  /** Lets a payment with a sanctions hit wait, and reject with a `WaitingError`. The call shares no request. */
  review?: boolean;
}

export interface FollowUpOptions extends WriteOptions {
  /** Selects the transfer, if a capture, void, adjustment or refund also has the id `transfer_id`. */
  preferTransfer?: boolean;
}

export interface RequestOptions extends WriteOptions {
  /** Allows repeating a method other than GET after a lost response. */
  idempotent?: boolean;
}

type Encoded = { id?: string };
type Kind = "accounts" | "transfers";
type Result = api.Schemas["AccountResult" | "TransferResult"];

function request<Name extends keyof api.Schemas>(reply: Name, path: string, body?: object): Request<api.Schemas[Name]> {
  return { method: body ? "POST" : "GET", path, body: body && stringify(body), read: (json) => decode(reply, json) };
}

function webhookPath(id: bigint): string {
  return `/v1/webhooks/${decimal(id, "id")}`;
}

function followUpPath(transferId: string, action: string, options?: FollowUpOptions): string {
  return `/v1/transfers/${transferId}/${action}${options?.preferTransfer ? "?kind=transfer" : ""}`;
}

function toBatchResult<R extends Result>(result: R, id: bigint): R & { id: bigint; refusal?: RefusedError } {
  const isDone = result.result === "created" || result.result === "exists";
  return Object.assign(result, { id }, isDone ? {} : { refusal: new RefusedError(result, { ids: [id] }) });
}

function orThrow<R>(result: api.BatchResult<R> | undefined): R {
  if (result?.refusal) throw result.refusal;
  return result as R;
}

/** The id on whose shard a transfer belongs. */
function siblingOf(transfer: api.NewTransfer): bigint {
  return transfer.pending_id || transfer.debit_account_id || 0n;
}

/**
 * A client of one ledger. Share it within a process, so that concurrent transfers share requests. It connects on
 * demand and need not be closed.
 *
 * A call that returns is done, whether by this call or by an earlier one with the same id. Otherwise it rejects with a
 * `NotDoneError` or, only for a write, with an `UnknownError`. A missing `id` is made before the first attempt.
 */
export class Client {
  readonly #config: Config;
  readonly #transport: Transport;
  readonly #turns = new Turns();
  readonly #batcher: Batcher;
  readonly #ids: Ids;
  readonly #events: Events;

  constructor(options: ClientOptions = {}) {
    this.#config = resolveConfig(options);
    this.#transport = new Transport(this.#config);
    this.#ids = new Ids(async () => (await this.#send(this.#call(), request("Placement", "/v1/placement"))).shards);
    this.#batcher = new Batcher(this.#transport, this.#config, this.#ids);
    this.#events = new Events(this.#transport, this.#config.attemptTimeoutMs);
  }

  /** Makes an id for a new customer's first account, on a shard that is chosen by the weights. */
  async newId(options?: CallOptions): Promise<bigint> {
    return this.#newId(this.#call(options), undefined);
  }

  /** Makes an id on the shard of an account or transfer. A transfer belongs beside its debit account. */
  async newIdBeside(sibling: bigint, options?: CallOptions): Promise<bigint> {
    decimal(sibling, "sibling");
    return this.#newId(this.#call(options), sibling);
  }

  /**
   * Opens an account with all its parts, and returns its id. A second call opens another account, unless it has the
   * same `id` or key. A part that needs approval rejects with an `InvalidError`, or with a `WaitingError` if `review`
   * is set. `createAccount` takes every other field.
   */
  async openAccount(account: api.AccountOpening, options?: WriteOptions): Promise<bigint> {
    return (await this.createAccount({ ...account, kind: account.kind ?? "customer" }, options)).id;
  }

  async createAccount(account: api.NewAccount, options?: WriteOptions): Promise<api.AccountResult> {
    return orThrow((await this.createAccounts([account], options))[0]);
  }

  /** Returns one result for each account, in order. Check each `refusal`, because it is not thrown. */
  createAccounts(
    accounts: readonly api.NewAccount[],
    options?: WriteOptions,
  ): Promise<api.BatchResult<api.AccountResult>[]> {
    return this.#createAll("accounts", accounts, options);
  }

  /**
   * Sets how far an account's debits and holds may exceed its posted credits. 0 removes the limit. A raise that needs
   * approval rejects with an `InvalidError`, or with a `WaitingError` if `review` is set.
   */
  async setOverdraft(
    id: bigint,
    limit: bigint,
    options?: Omit<WriteOptions, "idempotencyKey">,
  ): Promise<api.Schemas["AccountOverdraft"]> {
    const path = `/v1/accounts/${decimal(id, "id")}/overdraft`;
    const change = request("AccountOverdraft", path, { limit: decimal(limit, "limit") });
    return this.#change({ ...change, method: "PUT" }, { ...options, idempotent: true });
  }

  /**
   * Corrects the holder of all of a customer's accounts, and returns their ids. An omitted field is kept. A correction
   * that needs approval rejects with an `InvalidError`, or with a `WaitingError` if `review` is set.
   */
  async correctCustomer(
    customer: bigint,
    correction: api.Correction,
    options?: Omit<WriteOptions, "idempotencyKey">,
  ): Promise<bigint[]> {
    const change = request("HolderCorrected", `/v1/customers/${decimal(customer, "customer")}/corrections`, correction);
    return (await this.#change(change, { ...options, idempotent: true })).account_ids;
  }

  /** `correctCustomer` for one account. */
  async correctAccount(
    id: bigint,
    correction: api.Correction,
    options?: Omit<WriteOptions, "idempotencyKey">,
  ): Promise<void> {
    const change = request("HolderCorrected", `/v1/accounts/${decimal(id, "id")}/corrections`, correction);
    await this.#change(change, { ...options, idempotent: true });
  }

  /** Books one transfer. Concurrent calls share requests, and may be booked in any order. */
  async transfer(transfer: api.NewTransfer, options?: WriteOptions): Promise<api.TransferResult> {
    const isAlone = options?.review || options?.idempotencyKey !== undefined || hasFlag(transfer, "linked", "imported");
    if (isAlone) return orThrow((await this.transfers([transfer], options))[0]);
    const call = this.#call(options);
    const body = encode("NewTransfer", transfer, "transfer");
    const id = transfer.id ?? (await this.#newId(call, siblingOf(transfer)));
    call.ids = [id];
    const json = stringify({ ...body, id: id.toString() });
    const namedIds = [id, transfer.debit_account_id, transfer.credit_account_id, transfer.pending_id].flatMap(
      (it) => it || [],
    );
    return orThrow(toBatchResult(await this.#run(call, () => this.#batcher.attempt({ json, namedIds }, call)), id));
  }

  /** Sends up to 8,190 transfers in one request. Check each result's `refusal`, because it is not thrown. */
  transfers(
    transfers: readonly api.NewTransfer[],
    options?: WriteOptions,
  ): Promise<api.BatchResult<api.TransferResult>[]> {
    return this.#createAll("transfers", transfers, options);
  }

  /** Reserves money until it is captured or voided, or until `timeout` seconds have passed. */
  hold(transfer: api.Schemas["NewTransfer"], options?: WriteOptions): Promise<api.TransferResult> {
    return this.transfer({ ...transfer, flags: [...new Set(transfer.flags).add("pending")] }, options);
  }

  /** Books part or all of the hold `pending_id`, and releases the rest. */
  capture(capture: api.NewCapture, options?: WriteOptions): Promise<api.TransferResult> {
    return this.transfer({ ...capture, flags: [...new Set(capture.flags).add("post_pending_transfer")] }, options);
  }

  /** Releases the hold `pending_id`. */
  void(release: api.NewVoid, options?: WriteOptions): Promise<api.TransferResult> {
    return this.transfer({ ...release, flags: [...new Set(release.flags).add("void_pending_transfer")] }, options);
  }

  /** `captureTransaction` for one hold. Unlike `capture`, it also works after an earlier capture or an adjustment. */
  async captureTransfer(
    { transfer_id, ...capture }: api.TransferCapture,
    options?: FollowUpOptions,
  ): Promise<api.Booking> {
    const path = followUpPath(decimal(transfer_id, "capture.transfer_id"), "capture", options);
    return this.#followUp(path, transfer_id, encode("CaptureTransaction", capture, "capture"), options);
  }

  /** Releases what remains of a hold. Unlike `void`, it also works after a capture or an adjustment. */
  async voidTransfer({ transfer_id, ...release }: api.TransferVoid, options?: FollowUpOptions): Promise<api.Booking> {
    const path = followUpPath(decimal(transfer_id, "release.transfer_id"), "void", options);
    return this.#followUp(path, transfer_id, encode("VoidTransaction", release, "release"), options);
  }

  /** Increases or extends a hold. */
  async adjustTransfer(
    { transfer_id, ...adjustment }: api.TransferAdjustment,
    options?: FollowUpOptions,
  ): Promise<api.Booking> {
    const path = followUpPath(decimal(transfer_id, "adjustment.transfer_id"), "adjust", options);
    return this.#followUp(path, transfer_id, encode("AdjustHold", adjustment, "adjustment"), options);
  }

  /** Returns part or all of the amount that the transfer `transfer_id` posted. */
  async refund({ transfer_id, ...refund }: api.NewRefund, options?: FollowUpOptions): Promise<api.Booking> {
    const path = followUpPath(decimal(transfer_id, "refund.transfer_id"), "refunds", options);
    return this.#followUp(path, transfer_id, encode("CreateRefund", refund, "refund"), options);
  }

  /** Refunds all that remains of a transfer. */
  async reverse({ transfer_id, ...reversal }: api.NewReversal, options?: FollowUpOptions): Promise<api.Booking> {
    const path = followUpPath(decimal(transfer_id, "reversal.transfer_id"), "reversal", options);
    return this.#followUp(path, transfer_id, encode("CreateReversal", reversal, "reversal"), options);
  }

  /** Applies all postings atomically. */
  async transaction(transaction: api.TransactionInput, options?: WriteOptions): Promise<api.TransactionResult> {
    const call = this.#call(options);
    const body = encode("CreateTransaction", transaction, "transaction");
    await this.#identify(call, body, transaction.postings.find(({ side }) => side === "debit")?.account_id ?? 0n);
    const reply = await this.#send(call, request("TransactionResult", "/v1/transactions", body));
    if (reply.result === "committed" || reply.result === "already_committed") return reply;
    throw new RefusedError(
      { ...reply.transfers[reply.failed_transfer ?? 0], result: reply.result },
      { ids: [reply.id] },
    );
  }

  /**
   * Posts a held transaction in full, or else one `amount`, or amounts for `accounts` or `transfers`. With
   * `final: false`, the rest stays held.
   */
  async captureTransaction(
    { transaction_id, ...capture }: api.TransactionCapture,
    options?: WriteOptions,
  ): Promise<api.Booking> {
    const path = `/v1/transactions/${decimal(transaction_id, "capture.transaction_id")}/capture`;
    return this.#followUp(path, transaction_id, encode("CaptureTransaction", capture, "capture"), options);
  }

  /** Releases a held transaction. */
  async voidTransaction(
    { transaction_id, ...release }: api.TransactionFollowUp,
    options?: WriteOptions,
  ): Promise<api.Booking> {
    const path = `/v1/transactions/${decimal(transaction_id, "release.transaction_id")}/void`;
    return this.#followUp(path, transaction_id, encode("VoidTransaction", release, "release"), options);
  }

  /** Increases or extends a held transaction. */
  async adjustTransaction(
    { transaction_id, ...adjustment }: api.TransactionAdjustment,
    options?: WriteOptions,
  ): Promise<api.Booking> {
    const path = `/v1/transactions/${decimal(transaction_id, "adjustment.transaction_id")}/adjust`;
    return this.#followUp(path, transaction_id, encode("AdjustHold", adjustment, "adjustment"), options);
  }

  /** Atomically refunds one `amount`, or amounts of `accounts` or `transfers`, or else all that remains. */
  async refundTransaction(
    { transaction_id, ...refund }: api.TransactionAmounts,
    options?: WriteOptions,
  ): Promise<api.Booking> {
    const path = `/v1/transactions/${decimal(transaction_id, "refund.transaction_id")}/refunds`;
    return this.#followUp(path, transaction_id, encode("RefundTransaction", refund, "refund"), options);
  }

  /** Refunds all that remains of a transaction. */
  async reverseTransaction(
    { transaction_id, ...reversal }: api.TransactionReversal,
    options?: WriteOptions,
  ): Promise<api.Booking> {
    const path = `/v1/transactions/${decimal(transaction_id, "reversal.transaction_id")}/reversal`;
    return this.#followUp(path, transaction_id, encode("CreateReversal", reversal, "reversal"), options);
  }

  /** Cancels scheduled transfers. Only the results `cancelled` and `already_cancelled` mean success. */
  async cancelTransfers(ids: readonly bigint[], options?: CallOptions): Promise<api.Schemas["CancelResult"][]> {
    if (ids.length === 0) return [];
    const call = this.#call(options);
    call.ids = ids;
    const body = { ids: ids.map((id, index) => decimal(id, `ids[${index}]`)) };
    return (await this.#send(call, request("CancelResults", "/v1/transfers/cancel", body))).results;
  }

  /** Returns what the ledger would answer now, and books nothing. */
  async preview(transfer: api.NewTransfer, options?: CallOptions): Promise<api.Preview> {
    const body = encode("NewTransfer", transfer, "transfer");
    return this.#send(this.#call(options), request("Preview", "/v1/transfers/preview", body));
  }

  async previewTransaction(transaction: api.TransactionInput, options?: CallOptions): Promise<api.Preview> {
    const body = encode("CreateTransaction", transaction, "transaction");
    return this.#send(this.#call(options), request("Preview", "/v1/transactions/preview", body));
  }

  async getTransaction(id: bigint, options?: CallOptions): Promise<api.Transaction> {
    return this.#send(this.#call(options), request("StoredTransaction", `/v1/transactions/${decimal(id, "id")}`));
  }

  /** Returns the payment that the transfer `id` belongs to, with its state, captures and refunds. */
  async getPayment(id: bigint, options?: CallOptions): Promise<api.Payment> {
    return this.#send(this.#call(options), request("Payment", `/v1/transfers/${decimal(id, "id")}/payment`));
  }

  /** Iterates over the payments with exactly this reference, newest first. */
  async *payments(reference: string, options?: CallOptions): AsyncGenerator<api.Payment, void> {
    const toRequest = (query: object) => request("PaymentPage", "/v1/payments/query", query);
    for await (const page of this.#pages({ reference }, toRequest, options)) yield* page.payments;
  }

  async getAccount(id: bigint, options?: CallOptions): Promise<api.Account> {
    return this.#send(this.#call(options), request("StoredAccount", `/v1/accounts/${decimal(id, "id")}`));
  }

  /** Returns the current balance, or the one at a time. A bigint `at` is in nanoseconds since 1970. */
  async getBalance(id: bigint, options: CallOptions & { at?: bigint | Date } = {}): Promise<api.Balance> {
    const at = options.at === undefined ? undefined : encodeTime(options.at, "at");
    const path = withQuery(`/v1/accounts/${decimal(id, "id")}/balance`, { at });
    return this.#send(this.#call(options), request("Balance", path));
  }

  /** Adds up the accounts of a customer that you may read, for each currency. */
  async customerTotals(customer: bigint, options?: CallOptions): Promise<api.CurrencyTotal[]> {
    const path = `/v1/customers/${decimal(customer, "customer")}/totals`;
    return (await this.#send(this.#call(options), request("CustomerTotals", path))).totals;
  }

  /** Returns an account's entries and balances for a period. */
  async statement(id: bigint, query: StatementQuery = {}, options?: CallOptions): Promise<Statement> {
    return this.#send(this.#call(options), statementRequest(id, query));
  }

  async getTransfer(id: bigint, options?: CallOptions): Promise<api.Transfer> {
    return this.#send(this.#call(options), request("StoredTransfer", `/v1/transfers/${decimal(id, "id")}`));
  }

  /** Iterates over an account's transfers and expiries, by default newest first. */
  async *accountTransfers(
    id: bigint,
    filter: api.AccountTransferFilter = {},
    options?: CallOptions,
  ): AsyncGenerator<api.Transfer, void> {
    const path = `/v1/accounts/${decimal(id, "id")}/transfers`;
    const toRequest = (query: Record<string, unknown>) => request("TransferPage", withQuery(path, query));
    for await (const page of this.#pages(filter, toRequest, options)) yield* page.transfers;
  }

  async *queryAccounts(filter: api.AccountFilter = {}, options?: CallOptions): AsyncGenerator<api.Account, void> {
    const toRequest = (query: object) => request("AccountPage", "/v1/accounts/query", query);
    for await (const page of this.#pages(filter, toRequest, options)) yield* page.accounts;
  }

  async *queryTransfers(filter: api.TransferFilter = {}, options?: CallOptions): AsyncGenerator<api.Transfer, void> {
    const toRequest = (query: object) => request("TransferPage", "/v1/transfers/query", query);
    for await (const page of this.#pages(filter, toRequest, options)) yield* page.transfers;
  }

  /**
   * Follows the events until `signal` is aborted or the loop is left. It outlasts outages,
   * and throws only if a retry cannot help, as with an unknown cursor or a revoked key.
   *
   * The cursor `"now"` is resolved from this call on, and later writes of this client wait for that.
   */
  events(options: EventOptions = {}): AsyncGenerator<api.LedgerEvent, void> {
    return this.#events.follow(options);
  }

  /** Registers an endpoint, and returns it with its `secret`. After an `UnknownError`, check `listWebhooks`. */
  async createWebhook(webhook: api.Schemas["CreateWebhook"], options?: CallOptions): Promise<api.Webhook> {
    return this.#change(request("StoredWebhook", "/v1/webhooks", webhook), options);
  }

  async listWebhooks(options?: CallOptions): Promise<api.Webhook[]> {
    return (await this.#send(this.#call(options), request("WebhookList", "/v1/webhooks"))).webhooks;
  }

  /** Returns a webhook with its recent deliveries. */
  async getWebhook(id: bigint, options?: CallOptions): Promise<api.Webhook> {
    return this.#send(this.#call(options), request("StoredWebhook", webhookPath(id)));
  }

  /** Changes the fields that are set, and keeps the secret and the position. */
  async updateWebhook(id: bigint, changes: api.Schemas["UpdateWebhook"], options?: CallOptions): Promise<api.Webhook> {
    const path = `${webhookPath(id)}/update`;
    return this.#change(request("StoredWebhook", path, changes), { ...options, idempotent: true });
  }

  /** Sends a test event, and returns how the endpoint answered. */
  async testWebhook(id: bigint, options?: CallOptions): Promise<api.Schemas["WebhookAttempt"]> {
    const path = `${webhookPath(id)}/test`;
    return this.#change(request("WebhookAttempt", path, {}), options);
  }

  /** Continues the delivery from another position. */
  async replayWebhook(id: bigint, start: api.Schemas["ReplayWebhook"], options?: CallOptions): Promise<api.Webhook> {
    const path = `${webhookPath(id)}/replay`;
    return this.#change(request("StoredWebhook", path, start), options);
  }

  /** Returns the webhook with a new `secret`. */
  async rotateWebhookSecret(
    id: bigint,
    rotation: api.Schemas["RotateWebhookSecret"] = {},
    options?: CallOptions,
  ): Promise<api.Webhook> {
    const path = `${webhookPath(id)}/rotate`;
    return this.#change(request("StoredWebhook", path, rotation), options);
  }

  /** Ends the delivery permanently. */
  async removeWebhook(id: bigint, options?: CallOptions): Promise<api.Webhook> {
    const path = `${webhookPath(id)}/remove`;
    return this.#change(request("StoredWebhook", path, {}), { ...options, idempotent: true });
  }

  /** Calls any JSON route, and returns its response uninterpreted. Ids and amounts are strings. */
  async request(method: Method, path: string, body?: object, options?: RequestOptions): Promise<unknown> {
    if (!/^\/[!-~]*$/.test(path)) throw new InvalidError("path must start with / and be URL-encoded");
    const raw = { method, path, body: body && stringify(body), read: (json: unknown) => json };
    return method === "GET" ? this.#send(this.#call(options), raw) : this.#change(raw, options);
  }

  #call({ deadlineMs = this.#config.deadlineMs, signal, idempotencyKey, review }: WriteOptions = {}): Call {
    return new Call(checkDuration("deadlineMs", deadlineMs), signal, idempotencyKey, review);
  }

  async #run<T>(call: Call, attempt: () => Promise<Attempt<T>>): Promise<T> {
    if (call.ids) await call.waitFor(this.#events.started(call.remainingMs));
    return call.run(attempt);
  }

  #send<T>(call: Call, request: Request<T>): Promise<T> {
    return this.#run(call, async () => {
      if (!(await this.#turns.acquire(call.remainingMs, call.signal))) {
        const message = "too many concurrent calls were ahead of this one";
        return { ok: false, message, inDoubt: false, retryable: true };
      }
      const timeoutMs = Math.min(this.#config.attemptTimeoutMs, call.remainingMs);
      const { idempotencyKey, review } = call;
      const attempt = await this.#transport.attempt({ ...request, idempotencyKey, review }, timeoutMs, call.signal);
      this.#turns.release();
      return attempt;
    });
  }

  /** Sends a write that has no ids. */
  #change<T>(request: Request<T>, options: RequestOptions = {}): Promise<T> {
    const call = this.#call(options);
    call.ids = [];
    call.isIdempotent = options.idempotent ?? false;
    return this.#send(call, request);
  }

  #newId(call: Call, sibling: bigint | undefined): Promise<bigint> {
    return call.waitFor(this.#ids.next(sibling, call.remainingMs));
  }

  /** Gives an encoded write and its call an id. With a key, a new id would make a repeat a different request. */
  async #identify(call: Call, body: Encoded, sibling: bigint): Promise<void> {
    if (call.idempotencyKey === undefined) body.id ??= String(await this.#newId(call, sibling));
    call.ids = body.id === undefined ? [] : [BigInt(body.id)];
  }

  async #followUp(path: string, original: bigint, body: Encoded, options?: WriteOptions): Promise<api.Booking> {
    const call = this.#call(options);
    await this.#identify(call, body, original);
    return this.#send(call, request("Booking", path, body));
  }

  async *#pages<Page extends { next_page?: string }>(
    filter: object,
    toRequest: (query: Record<string, unknown>) => Request<Page>,
    options?: CallOptions,
  ): AsyncGenerator<Page, void> {
    // All filters have the same numeric fields.
    const query = encode("QueryTransfers", filter, "filter");
    do {
      const page = await this.#send(this.#call(options), toRequest(query));
      query.page = page.next_page;
      yield page;
    } while (query.page);
  }

  async #createAll<R extends Result>(
    kind: Kind,
    inputs: readonly (api.NewAccount | api.NewTransfer)[],
    options?: WriteOptions,
  ): Promise<api.BatchResult<R & { id: bigint }>[]> {
    if (inputs.length === 0) return [];
    const call = this.#call(options);
    const schema = kind === "accounts" ? "NewAccount" : "NewTransfer";
    const bodies = inputs.map((input, index) => encode(schema, input, `${kind}[${index}]`));
    // With a key, the node derives the missing ids.
    const sent =
      call.idempotencyKey === undefined
        ? await this.#assignIds(call, kind, inputs)
        : inputs.map((input) => ({ ...input }));
    call.ids = sent.flatMap(({ id }) => id ?? []);
    const texts = sent.map(({ id }, index) => stringify({ ...bodies[index], id: id?.toString() }));
    const results = await this.#send(call, createRequest<R>(kind, texts));
    const items = sent.map((item, index) => {
      const id = item.id ?? results[index]?.id;
      if (id === undefined) throw call.unknown("the response lacks a derived id");
      return { ...item, id };
    });
    await this.#resolveChains(call, kind, repeatedChains(items, results));
    return items.map(({ id }, index) => toBatchResult(results[index] as R, id));
  }

  async #assignIds(call: Call, kind: Kind, inputs: readonly (api.NewAccount | api.NewTransfer)[]): Promise<Item[]> {
    const items: Item[] = [];
    for (const input of inputs) {
      // All ids of a linked chain must be on one shard.
      const previous = items.at(-1);
      let sibling = kind === "transfers" ? siblingOf(input as api.NewTransfer) : undefined;
      if (previous && hasFlag(previous, "linked")) sibling = previous.id;
      items.push({ ...input, id: input.id ?? (await this.#newId(call, sibling)) });
    }
    return items;
  }

  /** Rewrites the results of each chain that is stored as requested to `exists`, or names the first difference. */
  async #resolveChains(call: Call, kind: Kind, chains: [Item, Result][][]): Promise<void> {
    const ids = chains.flat().flatMap(([item]) => [item.id, ("pending_id" in item && item.pending_id) || item.id]);
    const records = await this.#lookup(call, kind, [...new Set(ids)]).catch((cause: unknown) => {
      throw call.unknown(`a repeated linked chain could not be looked up: ${messageOf(cause)}`, { cause });
    });
    for (const chain of chains) {
      const isApplied = chain.every(([item, result], index) => {
        const stored = records.get(item.id);
        // A policy can hide a record. The first one certainly exists, and after a lost response the others may.
        if (!stored && (index === 0 || call.inDoubt)) throw call.unknown(`${item.id} cannot be read`);
        const field = stored && difference(item, stored, records);
        if (field) result.result = `exists_with_different_${field}`;
        return stored && !field;
      });
      if (!isApplied) continue;
      for (const [{ id }, result] of chain) {
        Object.assign(result, { result: "exists", timestamp: records.get(id)?.timestamp });
      }
    }
  }

  async #lookup(call: Call, kind: Kind, ids: bigint[]): Promise<Records> {
    const records: Records = new Map();
    for (let start = 0; start < ids.length; start += LOOKUP_IDS_MAX) {
      const body = { ids: ids.slice(start, start + LOOKUP_IDS_MAX).map(String) };
      const reply = kind === "accounts" ? "AccountPage" : "TransferPage";
      const page = await this.#send(
        new Call(call.remainingMs, call.signal),
        request(reply, `/v1/${kind}/lookup`, body),
      );
      for (const record of "accounts" in page ? page.accounts : page.transfers) records.set(record.id, record);
    }
    return records;
  }
}
