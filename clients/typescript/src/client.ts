// The operations of the client.

import { Batcher, createRequest } from "./batcher.js";
import { Call } from "./call.js";
import { difference, hasFlag, repeatedChains, type Item, type Records } from "./chains.js";
import { decimal, decode, encode, encodeTime } from "./codec.js";
import { checkDuration, resolveConfig, type ClientOptions, type Config } from "./config.js";
import { messageOf, RefusedError } from "./errors.js";
import { followEvents, type EventOptions } from "./events.js";
import { Ids } from "./ids.js";
import { stringify } from "./json.js";
import { Transport, withQuery, type Request } from "./transport.js";
import type * as api from "./types.js";

const LOOKUP_IDS_MAX = 8190;

export interface CallOptions {
  /** Replaces the client's `deadlineMs`. For an iterator, it applies to each page. */
  deadlineMs?: number;
}

type Kind = "accounts" | "transfers";
type Result = api.Schemas["AccountResult" | "TransferResult"];

function request<Name extends keyof api.Schemas>(reply: Name, path: string, body?: object): Request<api.Schemas[Name]> {
  return { method: body ? "POST" : "GET", path, body: body && stringify(body), read: (json) => decode(reply, json) };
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
  readonly #batcher: Batcher;
  readonly #ids: Ids;

  constructor(options: ClientOptions = {}) {
    this.#config = resolveConfig(options);
    this.#transport = new Transport(this.#config);
    this.#batcher = new Batcher(this.#transport, this.#config);
    this.#ids = new Ids(async () => (await this.#send(this.#call(), request("Placement", "/v1/placement"))).shards);
  }

  /** Makes an id for a new customer's first account, on a shard that is chosen by the weights. */
  async newId(options?: CallOptions): Promise<bigint> {
    return this.#ids.next(undefined, this.#call(options).remainingMs);
  }

  /** Makes an id on the shard of an account or transfer. A transfer belongs beside its debit account. */
  async newIdBeside(sibling: bigint, options?: CallOptions): Promise<bigint> {
    decimal(sibling, "sibling");
    return this.#ids.next(sibling, this.#call(options).remainingMs);
  }

  async createAccount(account: api.NewAccount, options?: CallOptions): Promise<api.AccountResult> {
    return orThrow((await this.createAccounts([account], options))[0]);
  }

  /** Returns one result for each account, in order. Check each `refusal`, because it is not thrown. */
  createAccounts(
    accounts: readonly api.NewAccount[],
    options?: CallOptions,
  ): Promise<api.BatchResult<api.AccountResult>[]> {
    return this.#createAll("accounts", accounts, options);
  }

  /** Books one transfer. Concurrent calls share requests, and may be booked in any order. */
  async transfer(transfer: api.NewTransfer, options?: CallOptions): Promise<api.TransferResult> {
    if (hasFlag(transfer, "linked", "imported")) return orThrow((await this.transfers([transfer], options))[0]);
    const call = this.#call(options);
    const { id, body } = await this.#prepare(call, "NewTransfer", "transfer", transfer, () => siblingOf(transfer));
    const json = stringify(body);
    return orThrow(toBatchResult(await call.run(() => this.#batcher.attempt(json, call.deadline)), id));
  }

  /** Sends up to 8,190 transfers in one request. Check each result's `refusal`, because it is not thrown. */
  transfers(
    transfers: readonly api.NewTransfer[],
    options?: CallOptions,
  ): Promise<api.BatchResult<api.TransferResult>[]> {
    return this.#createAll("transfers", transfers, options);
  }

  /** Reserves money until it is captured or voided, or until `timeout` seconds have passed. */
  hold(transfer: api.Schemas["NewTransfer"], options?: CallOptions): Promise<api.TransferResult> {
    return this.transfer({ ...transfer, flags: [...new Set(transfer.flags).add("pending")] }, options);
  }

  /** Books part or all of the hold `pending_id`, and releases the rest. */
  capture(capture: api.NewCapture, options?: CallOptions): Promise<api.TransferResult> {
    return this.transfer({ ...capture, flags: [...new Set(capture.flags).add("post_pending_transfer")] }, options);
  }

  /** Releases the hold `pending_id`. */
  void(release: api.NewVoid, options?: CallOptions): Promise<api.TransferResult> {
    return this.transfer({ ...release, flags: [...new Set(release.flags).add("void_pending_transfer")] }, options);
  }

  /** Returns part or all of the amount that the transfer `transfer_id` posted. */
  async refund({ transfer_id, ...refund }: api.NewRefund, options?: CallOptions): Promise<api.Booking> {
    const call = this.#call(options);
    const path = `/v1/transfers/${decimal(transfer_id, "refund.transfer_id")}/refunds`;
    const { body } = await this.#prepare(call, "CreateRefund", "refund", refund, () => transfer_id);
    return this.#send(call, request("Booking", path, body));
  }

  /** Applies all postings atomically. */
  async transaction(transaction: api.NewTransaction, options?: CallOptions): Promise<api.TransactionResult> {
    const call = this.#call(options);
    const sibling = () => transaction.postings.find(({ side }) => side === "debit")?.account_id ?? 0n;
    const { body } = await this.#prepare(call, "CreateTransaction", "transaction", transaction, sibling);
    const reply = await this.#send(call, request("TransactionResult", "/v1/transactions", body));
    if (reply.result === "committed" || reply.result === "already_committed") return reply;
    throw new RefusedError({ ...reply.transfers[reply.failed_transfer ?? 0], result: reply.result }, { ids: call.ids });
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
   * Follows the events, from the first iteration until `signal` is aborted or the loop is left. It outlasts outages,
   * and throws only if a retry cannot help, as with an unknown cursor or a revoked key.
   */
  events(options: EventOptions = {}): AsyncGenerator<api.LedgerEvent, void> {
    return followEvents(this.#transport, this.#config.attemptTimeoutMs, options);
  }

  #call({ deadlineMs = this.#config.deadlineMs }: CallOptions = {}): Call {
    return new Call(checkDuration("deadlineMs", deadlineMs));
  }

  #send<T>(call: Call, request: Request<T>): Promise<T> {
    return call.run(() => this.#transport.attempt(request, Math.min(this.#config.attemptTimeoutMs, call.remainingMs)));
  }

  /** Checks and encodes the input of a single write, and gives it and the call an id. */
  async #prepare(call: Call, schema: keyof api.Schemas, name: string, input: { id?: bigint }, sibling: () => bigint) {
    const body = encode(schema, input, name);
    const id = input.id ?? (await this.#ids.next(sibling(), call.remainingMs));
    call.ids = [id];
    return { id, body: { ...body, id: id.toString() } };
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
    options?: CallOptions,
  ): Promise<api.BatchResult<R & { id: bigint }>[]> {
    if (inputs.length === 0) return [];
    const call = this.#call(options);
    const schema = kind === "accounts" ? "NewAccount" : "NewTransfer";
    const bodies = inputs.map((input, index) => encode(schema, input, `${kind}[${index}]`));
    const items: Item[] = [];
    for (const input of inputs) {
      // All ids of a linked chain must be on one shard.
      const previous = items.at(-1);
      let sibling = kind === "transfers" ? siblingOf(input as api.NewTransfer) : undefined;
      if (previous && hasFlag(previous, "linked")) sibling = previous.id;
      items.push({ ...input, id: input.id ?? (await this.#ids.next(sibling, call.remainingMs)) });
    }
    call.ids = items.map(({ id }) => id);
    const texts = call.ids.map((id, index) => stringify({ ...bodies[index], id: id.toString() }));
    const results = await this.#send(call, createRequest<R>(kind, texts));
    await this.#resolveChains(call, kind, repeatedChains(items, results));
    return call.ids.map((id, index) => toBatchResult(results[index] as R, id));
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
      const page = await this.#send(new Call(call.remainingMs), request(reply, `/v1/${kind}/lookup`, body));
      for (const record of "accounts" in page ? page.accounts : page.transfers) records.set(record.id, record);
    }
    return records;
  }
}
