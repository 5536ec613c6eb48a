"""The ledger's operations."""

import copy
import json
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from typing import Any, Self, TypeVar
from urllib.parse import urlencode

from shanraq._batcher import BATCH_TRANSFERS_MAX, Batcher
from shanraq._chains import FULL_AMOUNT, Item, Record, assign_ids, resolve_replays
from shanraq._config import FilePath, resolve_addresses, resolve_credentials, resolve_tls
from shanraq._events import EventStream
from shanraq._ids import IdIssuer
from shanraq._results import AccountReceipt, Receipt, TransferReceipt, create_request, refusal
from shanraq._retry import retry
from shanraq._transport import Request, Transport
from shanraq._values import RequestModel, encode, exact_integer, moment_text
from shanraq.errors import NotDone, Unknown
from shanraq.models import (
    AccountPage,
    Balance,
    Booking,
    CreateRefund,
    CreateTransaction,
    NewAccount,
    NewTransfer,
    QueryAccounts,
    QueryTransfers,
    StoredAccount,
    StoredTransfer,
    TransactionResult,
    TransferPage,
)

T = TypeVar("T")
Page = TypeVar("Page", AccountPage, TransferPage)


class Client:
    """A thread-safe client. Create one and share it, so that concurrent transfers share requests.

    A write that returns is done exactly once. Otherwise it raises `NotDone` or `Unknown`. A read raises
    only `NotDone`. An invalid argument raises `ValueError` before the request is sent.

    An omitted option is read from the environment variable of its name, such as `SHANRAQ_KEY_FILE`.
    `token` is called on the caller's thread before each attempt, and only transfers with equal tokens share
    a request. `deadline` limits a call with all its retries, and `attempt_timeout` limits one attempt; both
    are in seconds. These three options have no variable.
    """

    def __init__(
        self,
        address: str | Sequence[str] | None = None,
        *,
        key: str | None = None,
        key_file: FilePath | None = None,
        token: Callable[[], str] | None = None,
        ca_file: FilePath | None = None,
        certificate: FilePath | None = None,
        certificate_key: FilePath | None = None,
        deadline: float = 10.0,
        attempt_timeout: float = 3.0,
    ) -> None:
        addresses = resolve_addresses(address)
        uses_tls = any(address.is_tls for address in addresses)
        self._deadline_s = _duration(deadline, "deadline")
        self._transport = Transport(
            addresses,
            resolve_credentials(key, key_file, token),
            resolve_tls(ca_file, certificate, certificate_key) if uses_tls else None,
            _duration(attempt_timeout, "attempt_timeout"),
        )
        self._batcher = Batcher(self._transport)
        self._ids = IdIssuer(self._transport)

    def with_deadline(self, seconds: float) -> Self:
        """Returns a client with another deadline that shares this one's connections and batches."""
        client = copy.copy(self)
        client._deadline_s = _duration(seconds, "deadline")
        return client

    def close(self) -> None:
        """Closes the idle connections."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def new_id(self, *, beside: int | None = None) -> int:
        """Issues a time-ordered id on the shard of `beside`, or else on a shard that is chosen by weight.

        A transfer belongs beside its debit account, and a capture, void or refund beside its transfer.
        """
        return self._ids.new_id(None if beside is None else _id(beside, "beside"), self._deadline())

    def create_account(self, account: NewAccount) -> AccountReceipt:
        """Creates one account, or raises `Refused`."""
        [receipt] = self.create_accounts([account])
        if not receipt.done:
            raise refusal(receipt.id, receipt.result)
        return receipt

    def create_accounts(self, accounts: Iterable[NewAccount]) -> list[AccountReceipt]:
        """Creates up to 8,190 accounts. A refusal raises nothing, so check `done` in each receipt."""
        return self._create("accounts", AccountReceipt, list(accounts))

    def transfer(self, transfer: NewTransfer) -> TransferReceipt:
        """Creates one transfer, or raises `Refused`. Concurrent calls share requests."""
        if {"linked", "imported"}.intersection(transfer.flags or ()):
            [receipt] = self.create_transfers([transfer])
        else:
            deadline = self._deadline()
            [id] = assign_ids([transfer], lambda beside: self._ids.new_id(beside, deadline))
            encoded = _encode_with_id(transfer, id)
            receipt = retry(lambda: self._batcher.attempt(id, encoded, deadline), deadline, [id])
        if not receipt.done:
            raise refusal(receipt.id, receipt.result, receipt)
        return receipt

    def create_transfers(self, transfers: Iterable[NewTransfer]) -> list[TransferReceipt]:
        """Creates up to 8,190 transfers in order. A refusal raises nothing, so check each `done`."""
        return self._create("transfers", TransferReceipt, list(transfers))

    def transaction(self, transaction: CreateTransaction) -> TransactionResult:
        """Applies all postings atomically, or raises `Refused`."""
        deadline, id = self._deadline(), transaction.id
        if id is None:
            debited = (posting.account_id for posting in transaction.postings if posting.side == "debit")
            id = self._ids.new_id(next(debited, 0), deadline)
        body = _encode_with_id(transaction, id)
        request = Request("POST", "/v1/transactions", TransactionResult.model_validate, body)
        reply = self._write(request, [id], deadline)
        if reply.result not in ("committed", "already_committed"):
            failed = (it for index, it in enumerate(reply.transfers) if index == reply.failed_transfer)
            raise refusal(id, reply.result, next(failed, None))
        return reply

    def hold(self, transfer: NewTransfer) -> TransferReceipt:
        """Reserves the amount until it is captured or voided, or until `timeout` seconds have passed."""
        flags = list(dict.fromkeys([*(transfer.flags or ()), "pending"]))
        return self.transfer(transfer.model_copy(update={"flags": flags}))

    def capture(
        self,
        pending_id: int,
        amount: int | None = None,
        *,
        id: int | None = None,
        metadata: dict[str, Any] | None = None,
    ) -> TransferReceipt:
        """Posts `amount` of a hold, by default all of it, and releases the rest."""
        amount = FULL_AMOUNT if amount is None else amount
        return self.transfer(
            NewTransfer(
                id=id,
                pending_id=pending_id,
                amount=amount,
                flags=["post_pending_transfer"],
                metadata=metadata,
            )
        )

    def void(
        self, pending_id: int, *, id: int | None = None, metadata: dict[str, Any] | None = None
    ) -> TransferReceipt:
        """Releases a hold."""
        return self.transfer(
            NewTransfer(
                id=id, pending_id=pending_id, amount=0, flags=["void_pending_transfer"], metadata=metadata
            )
        )

    def refund(
        self, transfer_id: int, amount: int, *, id: int | None = None, metadata: dict[str, Any] | None = None
    ) -> Booking:
        """Returns `amount` of a posted transfer. Its refunds together never exceed what it posted."""
        deadline, transfer_id = self._deadline(), _id(transfer_id, "transfer_id")
        id = self._ids.new_id(transfer_id, deadline) if id is None else id
        refund = CreateRefund(id=id, amount=amount, metadata=metadata)
        request = Request(
            "POST", f"/v1/transfers/{transfer_id}/refunds", Booking.model_validate, encode(refund)
        )
        return self._write(request, [refund.id], deadline)

    def get_account(self, id: int) -> StoredAccount:
        """Returns an account. If there is none, raises `Invalid` with the status 404."""
        return self._get(f"/v1/accounts/{_id(id, 'id')}", StoredAccount.model_validate)

    def balance(self, account_id: int, *, at: int | datetime | str | None = None) -> Balance:
        """Returns an account's balance and totals, now or `at` an earlier time."""
        query = "" if at is None else "?" + urlencode({"at": moment_text(at, "at")})
        return self._get(
            f"/v1/accounts/{_id(account_id, 'account_id')}/balance{query}", Balance.model_validate
        )

    def get_transfer(self, id: int) -> StoredTransfer:
        """Returns an applied transfer. If there is none, raises `Invalid` with the status 404."""
        return self._get(f"/v1/transfers/{_id(id, 'id')}", StoredTransfer.model_validate)

    def account_transfers(
        self,
        account_id: int,
        query: QueryTransfers | None = None,
        *,
        debits: bool = True,
        credits: bool = True,
    ) -> Iterator[StoredTransfer]:
        """Iterates over an account's transfers and expiries. `query.limit` is the size of a page."""
        path = f"/v1/accounts/{_id(account_id, 'account_id')}/transfers?"
        sides = {"debits": json.dumps(debits), "credits": json.dumps(credits)}

        def request(query: RequestModel) -> Request[TransferPage]:
            parameters = query.model_dump(exclude_none=True) | sides
            return Request("GET", path + urlencode(parameters), TransferPage.model_validate)

        return (it for page in self._pages(request, query or QueryTransfers()) for it in page.transfers)

    def query_transfers(self, query: QueryTransfers) -> Iterator[StoredTransfer]:
        """Iterates over all matching transfers. `query.limit` is the size of a page."""
        path, parse = "/v1/transfers/query", TransferPage.model_validate
        for page in self._pages(lambda query: Request("POST", path, parse, encode(query)), query):
            yield from page.transfers

    def query_accounts(self, query: QueryAccounts) -> Iterator[StoredAccount]:
        """Iterates over all matching accounts. `query.limit` is the size of a page."""
        path, parse = "/v1/accounts/query", AccountPage.model_validate
        for page in self._pages(lambda query: Request("POST", path, parse, encode(query)), query):
            yield from page.accounts

    def events(
        self,
        cursor: str | None = None,
        *,
        since: datetime | str | None = None,
        types: Iterable[str] = (),
        page_size: int = 1000,
        wait: int = 10,
    ) -> EventStream:
        """Follows the events after `cursor`, from the time `since`, or else from the beginning.

        The cursor `"now"` means the time of this call. The stream retries through outages without a
        deadline, and raises `NotDone` only if a retry cannot help. Each request waits up to `wait` seconds.
        """
        if not 1 <= exact_integer(wait, 16, name="wait") <= 60:
            raise ValueError("wait must be from 1 to 60 seconds")
        query = {"limit": str(exact_integer(page_size, 16, name="page_size"))}
        if cursor is not None:
            query["cursor"] = cursor
        if since is not None:
            query["since"] = moment_text(since, "since")
        if names := types if isinstance(types, str) else ",".join(types):
            query["types"] = names
        return EventStream(self._transport, query, wait, self._deadline())

    def _deadline(self) -> float:
        return time.monotonic() + self._deadline_s

    def _get(self, path: str, parse: Callable[[Any], T]) -> T:
        return self._transport.read(Request("GET", path, parse), self._deadline())

    def _write(self, request: Request[T], ids: Sequence[int], deadline: float) -> T:
        return retry(lambda: self._transport.attempt(request, deadline), deadline, ids)

    def _pages(self, request: Callable[[RequestModel], Request[Page]], query: RequestModel) -> Iterator[Page]:
        while True:
            page = self._transport.read(request(query), self._deadline())
            yield page
            if not page.next_page:
                return
            query = query.model_copy(update={"page": page.next_page})

    def _create(self, collection: str, receipt_type: type[Receipt], items: Sequence[Item]) -> list[Receipt]:
        if not items:
            return []
        deadline = self._deadline()
        ids = assign_ids(items, lambda beside: self._ids.new_id(beside, deadline))
        encoded = [_encode_with_id(item, id) for item, id in zip(items, ids, strict=True)]
        receipts = self._write(create_request(collection, receipt_type, ids, encoded), ids, deadline)
        try:
            resolve_replays(items, receipts, lambda ids: self._lookup(collection, ids, deadline))
        except NotDone as error:
            message = f"cannot check whether a linked chain was already applied: {error}"
            raise Unknown(message, ids, error.problem) from error
        return receipts

    def _lookup(self, collection: str, ids: list[int], deadline: float) -> dict[int, Record]:
        def parse(document: Any) -> Sequence[Record]:
            if collection == "accounts":
                return AccountPage.model_validate(document).accounts
            return TransferPage.model_validate(document).transfers

        records: list[Record] = []
        for start in range(0, len(ids), BATCH_TRANSFERS_MAX):
            body = json.dumps({"ids": [str(id) for id in ids[start : start + BATCH_TRANSFERS_MAX]]}).encode()
            records += self._transport.read(
                Request("POST", f"/v1/{collection}/lookup", parse, body), deadline
            )
        return {record.id: record for record in records}


def _id(value: int, name: str) -> int:
    return exact_integer(value, 128, name=name)


def _encode_with_id(model: RequestModel, id: int) -> bytes:
    return encode(model.model_copy(update={"id": id}))


def _duration(seconds: float, name: str) -> float:
    if not 0 < seconds < threading.TIMEOUT_MAX:
        raise ValueError(f"{name} must be a positive, finite number of seconds")
    return seconds
