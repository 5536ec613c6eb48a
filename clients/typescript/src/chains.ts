// Recognizes a linked chain that was already applied.
//
// A repeated chain returns `exists` for its first item and `linked_event_failed` for the rest. So does a different
// chain that starts with the same item, and only a comparison with the stored records tells the two apart.

import { isDeepStrictEqual } from "node:util";
import { type Metadata, parse, stringify } from "./json.js";
import type { Account, NewAccount, NewTransfer, Transfer } from "./types.js";

const AMOUNT_MAX = 2n ** 128n - 1n;
/** The upper half of a `user_data_64` which says that `user_data_32` is an accounting date. */
const DATE_MARKER_PREFIX = 0xff414343n;
const USER_FIELDS = ["user_data_128", "user_data_64", "user_data_32", "ledger", "code"] as const;
const TRANSFER_FIELDS = ["pending_id", "timeout", "debit_account_id", "credit_account_id", ...USER_FIELDS] as const;
const DEFAULTS_BY_KIND = {
  asset: { code: 65501, flags: ["credits_must_not_exceed_debits"] },
  customer: { code: 65502, flags: ["debits_must_not_exceed_credits"] },
  liability: { code: 65503, flags: [] },
  equity: { code: 65504, flags: [] },
  income: { code: 65505, flags: [] },
  expense: { code: 65506, flags: ["credits_must_not_exceed_debits"] },
} as const;

export type Item = (NewAccount | NewTransfer) & { id: bigint };
export type Records = Map<bigint, Account | Transfer>;

export function hasFlag({ flags }: { flags?: readonly string[] }, ...names: string[]): boolean {
  return names.some((name) => flags?.includes(name));
}

/** Returns the results of each chain that looks repeated, with their items. */
export function repeatedChains<R extends { result: string }>(items: Item[], results: R[]): [Item, R][][] {
  const chains: [Item, R][][] = [[]];
  items.forEach((item, index) => {
    chains.at(-1)?.push([item, results[index] as R]);
    if (!hasFlag(item, "linked")) chains.push([]);
  });
  const looksRepeated = (chain: [Item, R][]) =>
    chain.length > 1 && chain.every(([, { result }], index) => result === (index ? "linked_event_failed" : "exists"));
  return chains.filter(looksRepeated);
}

function amountMatches(item: NewTransfer, stored: Transfer, hold: Transfer | undefined): boolean {
  const { amount } = item;
  if (hasFlag(item, "balancing_debit", "balancing_credit")) return (amount ?? 0n) >= stored.amount;
  if (hasFlag(item, "void_pending_transfer") && !amount) return true;
  const postsAll = hasFlag(item, "post_pending_transfer") && (amount ?? AMOUNT_MAX) === AMOUNT_MAX;
  return stored.amount === (postsAll ? hold?.amount : amount);
}

/** Fills in what the node did. Only the node knows the ledger of a currency or of an account. */
function withDefaults(item: Item, stored: Account | Transfer): Item {
  const ledger = item.ledger ?? stored.ledger;
  if ("amount" in stored) {
    const transfer = item as NewTransfer & Item;
    const code = transfer.code ?? (transfer.pending_id ? 0 : 1);
    return { ...withMarkedDate(transfer, stored), ledger, code, metadata: storedMetadataOf(transfer) };
  }
  const account = { ...(item as NewAccount), id: item.id, ledger };
  if (account.customer) account.user_data_128 = account.customer;
  if (account.code && !account.kind) return account;
  const { code, flags } = DEFAULTS_BY_KIND[account.kind ?? "customer"];
  return { ...account, code: account.code ?? code, flags: [...(account.flags ?? []), ...flags] };
}

/** Before rules version 11, a node stores a date in the user data, where a program may also put it. */
function withMarkedDate(sent: NewTransfer & Item, stored: Transfer): NewTransfer & Item {
  if (stored.user_data_64 >> 32n !== DATE_MARKER_PREFIX) return sent;
  if (!sent.accounting_date) return { ...sent, accounting_date: stored.accounting_date };
  return {
    ...sent,
    user_data_64: sent.user_data_64 || stored.user_data_64,
    user_data_32: sent.user_data_32 || stored.user_data_32,
  };
}

/** A node also accepts a date without leading zeros. */
function dayOf(record: object): string | undefined {
  return (record as { accounting_date?: string }).accounting_date?.replace(/\b0+/g, "");
}

/** A node stores a transfer's details in its metadata. */
function storedMetadataOf(transfer: NewTransfer): Metadata {
  const metadata = { ...transfer.metadata };
  for (const name of ["remittance", "end_to_end_id", "purpose"] as const) {
    if (transfer[name]) metadata[name] = transfer[name];
  }
  for (const role of ["debtor", "creditor"] as const) {
    for (const [part, text] of Object.entries(transfer[role] ?? {})) {
      if (text) metadata[`${role}_${part.replace("_number", "").replace("bank", "agent")}`] = text;
    }
  }
  return metadata;
}

/** Names a field in which an item differs from its record. `records` includes the hold that it posts or voids. */
export function difference(sent: Item, stored: Account | Transfer, records: Records): string | undefined {
  const item = withDefaults(sent, stored);
  // An account can be closed after it was created.
  const flags = stored.flags.filter((flag) => flag !== "closed" || hasFlag(item, "closed"));
  if (!isDeepStrictEqual(new Set(flags), new Set(item.flags))) return "flags";
  const requested: Partial<Record<(typeof TRANSFER_FIELDS)[number], bigint | number>> = item;
  const actual: typeof requested = stored;
  const hold = "pending_id" in stored ? (records.get(stored.pending_id) as Transfer | undefined) : undefined;
  for (const field of TRANSFER_FIELDS) {
    // A post or void inherits the fields that it omits, except for the timeout.
    const inherited = field === "timeout" ? undefined : hold?.[field];
    if (BigInt(requested[field] || inherited || 0) !== BigInt(actual[field] ?? 0)) return field;
  }
  if ("amount" in stored && !amountMatches(item as NewTransfer, stored, hold)) return "amount";
  if (dayOf(item) !== dayOf(stored)) return dayOf(item) && dayOf(stored) ? "user_data_32" : "user_data_64";
  const { reference } = item as NewTransfer;
  if (reference && !stored.metadata_withheld && reference !== (stored as Transfer).reference) return "metadata";
  const metadata = parse(withoutLoneSurrogates(stringify(item.metadata ?? {})));
  const storedMetadata = parse(withoutLoneSurrogates(stringify(stored.metadata ?? {})));
  if (stored.metadata_withheld === undefined && !isDeepStrictEqual(metadata, storedMetadata)) return "metadata";
  return "amount" in stored ? undefined : differentPart(item as NewAccount, stored);
}

/** An omitted part is not compared, and neither is a text that the node does not show. */
function differentPart({ name, account_number, overdraft_limit }: NewAccount, stored: Account): string | undefined {
  // A node trims names, and stores an IBAN in capitals without spaces.
  const compact = (text: string) => text.replace(/\s/g, "").toUpperCase();
  if (name && stored.name && name.trim() !== stored.name) return "name";
  if (account_number && stored.account_number && compact(account_number) !== compact(stored.account_number)) {
    return "account_number";
  }
  return overdraft_limit && overdraft_limit !== stored.overdraft_limit ? "overdraft_limit" : undefined;
}

/** A node returns U+FFFD for a stored unpaired surrogate. `JSON.stringify` escapes only the unpaired ones. */
function withoutLoneSurrogates(json: string): string {
  return json.replace(/\\(?:ud[89a-f]..|.)/g, (sequence) => (sequence.length > 2 ? "\ufffd" : sequence));
}
