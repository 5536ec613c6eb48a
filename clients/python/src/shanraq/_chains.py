"""Linked chains: their ids, and their results after a retry.

An already applied chain returns `exists` for its first member and `linked_event_failed` for the others.
So does a different chain with the same first member, and only the stored records tell the two apart.
"""

import re
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence

from shanraq._details import stored_metadata
from shanraq._results import AccountReceipt, TransferReceipt
from shanraq._values import decode, encode
from shanraq.errors import NotDone
from shanraq.models import NewAccount, NewTransfer, StoredAccount, StoredTransfer

Item = NewAccount | NewTransfer
Record = StoredAccount | StoredTransfer

FULL_AMOUNT = 2**128 - 1

# The upper half of a `user_data_64` which says that `user_data_32` is an accounting date.
_DATE_MARKER_PREFIX = 0xFF414343
_USER_DATA = ("user_data_128", "user_data_64", "user_data_32")
_ACCOUNT_FIELDS = (*_USER_DATA, "ledger", "code")
_TRANSFER_FIELDS = (
    "pending_id",
    "timeout",
    "debit_account_id",
    "credit_account_id",
    "amount",
    *_ACCOUNT_FIELDS,
)
_CODE_AND_FLAGS_BY_KIND: dict[str, tuple[int, list[str]]] = {
    "asset": (65501, ["credits_must_not_exceed_debits"]),
    "customer": (65502, ["debits_must_not_exceed_credits"]),
    "liability": (65503, []),
    "equity": (65504, []),
    "income": (65505, []),
    "expense": (65506, ["credits_must_not_exceed_debits"]),
}


def _chains(items: Sequence[Item]) -> Iterator[range]:
    """Yields the indexes of each chain. An item that is not linked is a chain of one."""
    start = 0
    for index, item in enumerate(items):
        if "linked" not in (item.flags or ()) or index == len(items) - 1:
            yield range(start, index + 1)
            start = index + 1


async def assign_ids(items: Sequence[Item], new_id: Callable[[int | None], Awaitable[int]]) -> list[int]:
    """Returns each item's id. Missing ones are issued so that every chain stays on one shard."""
    ids: list[int] = []
    for chain in _chains(items):
        members = items[chain.start : chain.stop]
        transfers = [it for it in members if isinstance(it, NewTransfer)]
        siblings = [it.id for it in members]
        siblings += [it.pending_id for it in transfers] + [it.debit_account_id for it in transfers]
        beside = next(filter(None, siblings), 0 if transfers else None)
        for member in members:
            ids.append(await new_id(beside) if member.id is None else member.id)
            beside = ids[-1] if beside is None else beside
    return ids


async def resolve_replays[Receipt: (AccountReceipt, TransferReceipt)](
    items: Sequence[Item],
    receipts: list[Receipt],
    lookup: Callable[[list[int]], Awaitable[Mapping[int, Record]]],
) -> None:
    """Corrects `receipts` to `exists` for chains that are stored as requested, or names the difference."""
    replays = [
        chain
        for chain in _chains(items)
        if len(chain) > 1
        and receipts[chain.start].result == "exists"
        and all(receipts[index].result == "linked_event_failed" for index in chain[1:])
    ]
    ids = {receipts[index].id for chain in replays for index in chain}
    ids |= {getattr(items[index], "pending_id", None) or 0 for chain in replays for index in chain}
    stored = await lookup(sorted(ids - {0})) if replays else {}
    for chain in replays:
        if receipts[chain.start].id not in stored:
            raise NotDone("a policy hides the chain's records")
        if any(receipts[index].id not in stored for index in chain):
            continue
        corrected = {}
        for index in chain[1:]:
            record = stored[receipts[index].id]
            if field := _first_difference(_with_defaults(items[index], record), record, stored):
                corrected = {
                    index: {"result": f"exists_with_different_{field}", "timestamp": record.timestamp}
                }
                break
            corrected[index] = {"result": "exists", "timestamp": record.timestamp}
        for index, update in corrected.items():
            receipts[index] = receipts[index].model_copy(update=update)


def _with_defaults(item: Item, record: Record) -> Item:
    """Fills in what the node did. Only the node knows the ledger of a currency or of an account."""
    defaults: dict[str, object] = {"ledger": item.ledger or record.ledger}
    if isinstance(item, NewTransfer):
        defaults["code"] = item.code or (0 if item.pending_id else 1)
        # Before rules version 11, a node stores a date in the user data, where a program may also put it.
        if record.user_data_64 >> 32 == _DATE_MARKER_PREFIX:
            implied = ("user_data_64", "user_data_32") if item.accounting_date else ("accounting_date",)
            defaults |= {field: getattr(item, field) or getattr(record, field) for field in implied}
    else:
        defaults["user_data_128"] = item.customer or item.user_data_128
        if item.kind or not item.code:
            code, flags = _CODE_AND_FLAGS_BY_KIND[item.kind or "customer"]
            defaults |= {"code": item.code or code, "flags": [*(item.flags or ()), *flags]}
    return item.model_copy(update=defaults)


def _first_difference(item: Item, record: Record, stored: Mapping[int, Record]) -> str | None:
    """Applies the ledger's rules for when a retry counts as the same account or transfer."""
    flags = set[str](item.flags or ())
    # An account may have been closed since it was created.
    if flags not in (set(record.flags), set(record.flags) - {"closed"}):
        return "flags"
    fields = _TRANSFER_FIELDS if isinstance(item, NewTransfer) else _ACCOUNT_FIELDS
    requested = {field: getattr(item, field) or 0 for field in fields}
    if flags & {"post_pending_transfer", "void_pending_transfer"}:
        hold = stored.get(requested["pending_id"], record)
        if requested["amount"] == (FULL_AMOUNT if "post_pending_transfer" in flags else 0):
            requested["amount"] = getattr(hold, "amount", 0)
        for field in ("debit_account_id", "credit_account_id", *_ACCOUNT_FIELDS):
            requested[field] = requested[field] or getattr(hold, field)
    if flags & {"balancing_debit", "balancing_credit"}:
        requested["amount"] = min(requested["amount"], getattr(record, "amount", 0))
    for field in fields:
        if requested[field] != getattr(record, field):
            return field
    day, stored_day = _day(item), _day(record)
    if day != stored_day:
        return "user_data_32" if day and stored_day else "user_data_64"
    is_same_metadata = stored_metadata(decode(encode(item))) == (record.metadata or {})
    is_same_metadata &= getattr(item, "reference", None) in (None, getattr(record, "reference", None))
    if not is_same_metadata and not record.metadata_withheld:
        return "metadata"
    if isinstance(item, NewAccount) and isinstance(record, StoredAccount):
        return _different_part(item, record)
    return None


def _day(it: Item | Record) -> str:
    """A node also accepts a date without leading zeros."""
    return re.sub(r"\b0+", "", getattr(it, "accounting_date", None) or "")


def _different_part(item: NewAccount, record: StoredAccount) -> str | None:
    """An omitted part is not compared, and neither is a text that the node does not show."""
    # A node trims names, and stores an IBAN in capitals without spaces.
    if item.name and record.name and item.name.strip() != record.name:
        return "name"
    numbers = {"".join(it.split()).upper() for it in (item.account_number, record.account_number) if it}
    if len(numbers) > 1:
        return "account_number"
    return None if item.overdraft_limit in (None, 0, record.overdraft_limit) else "overdraft_limit"
