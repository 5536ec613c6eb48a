"""The ledger's operations."""

import copy
import json
import re
import threading
import time
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import date, datetime
from functools import partial
from typing import Any, Literal, Self, Unpack
from urllib.parse import urlencode

from shanraq._batcher import BATCH_TRANSFERS_MAX, Batcher, EncodedTransfer
from shanraq._chains import FULL_AMOUNT, Item, Record, assign_ids, resolve_replays
from shanraq._config import FilePath, TokenSource, resolve_addresses, resolve_credentials, resolve_tls
from shanraq._details import Details
from shanraq._events import AsyncEventStream
from shanraq._ids import IdIssuer
from shanraq._pages import Records
from shanraq._results import AccountReceipt, TransferReceipt, create_request, refusal
from shanraq._retry import retry
from shanraq._runtime import Runtime, Tasks
from shanraq._statement import Statement
from shanraq._transport import Request, Transport
from shanraq._values import RequestModel, ResponseModel, encode, encode_json, exact_integer, moment_text
from shanraq.errors import NotDone, Unknown, Waiting
from shanraq.models import (
    AccountOverdraft,
    AccountPage,
    AdjustHold,
    Balance,
    Booking,
    CancelResult,
    CancelResults,
    CaptureTransaction,
    CorrectHolder,
    CreateRefund,
    CreateReversal,
    CreateTransaction,
    CreateWebhook,
    CurrencyTotal,
    CustomerTotals,
    HolderCorrected,
    NewAccount,
    NewTransfer,
    Payment,
    PaymentPage,
    Preview,
    QueryAccounts,
    QueryPayments,
    QueryTransfers,
    RefundTransaction,
    ReplayWebhook,
    RotateWebhookSecret,
    SetOverdraft,
    StoredAccount,
    StoredTransaction,
    StoredTransfer,
    StoredWebhook,
    TransactionResult,
    TransferPage,
    UpdateWebhook,
    VoidTransaction,
    WebhookAttempt,
    WebhookList,
)

Metadata = dict[str, Any]
AccountKind = Literal["customer", "asset", "liability", "equity", "income", "expense"]
AccountAmounts = Mapping[int, int] | Mapping[str, int] | Mapping[int | str, int]
"""Amounts by account. An `int` key is an id, and a `str` key is an account number."""

APPROVAL_REQUIRED = "API-0060"


class AsyncClient:
    """The asyncio form of `Client`, with the same options, methods and outcomes. Use it on one event loop.

    `token` runs in the caller's task, and may be a coroutine function. Cancelling a write does not undo a
    request that was sent, so treat the outcome as unknown.
    """

    _runtime: type[Runtime] = Tasks

    def __init__(
        self,
        address: str | Sequence[str] | None = None,
        *,
        key: str | None = None,
        key_file: FilePath | None = None,
        token: TokenSource | None = None,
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
            self._runtime(),
            addresses,
            resolve_credentials(key, key_file, token),
            resolve_tls(ca_file, certificate, certificate_key) if uses_tls else None,
            _duration(attempt_timeout, "attempt_timeout"),
        )
        self._ids = IdIssuer(self._transport)
        self._batcher = Batcher(self._transport, self._ids)
        self._review = False

    def with_deadline(self, seconds: float) -> Self:
        """Returns a client with another deadline that shares this one's connections and batches."""
        client = copy.copy(self)
        client._deadline_s = _duration(seconds, "deadline")
        return client

    def with_review(self) -> Self:
        """Returns a client whose payments raise `Waiting` after a sanctions hit, and share no requests."""
        client = copy.copy(self)
        client._review = True
        return client

    async def close(self) -> None:
        """Closes the idle connections."""
        self._transport.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def new_id(self, *, beside: int | None = None) -> int:
        """Issues a time-ordered id on the shard of `beside`, or else on a shard that is chosen by weight.

        A transfer belongs beside its debit account, and a capture, void or refund beside its transfer.
        """
        return await self._ids.new_id(None if beside is None else _id(beside, "beside"), self._deadline())

    async def open_account(
        self,
        name: str,
        currency: str,
        *,
        kind: AccountKind = "customer",
        account_number: str | None = None,
        customer: int | None = None,
        overdraft_limit: int | None = None,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
    ) -> int:
        """Opens an account with all its parts and returns its id, or raises `Refused`.

        A second call opens another account, unless it has the same `id` or key. After `Unknown`, repeat the
        call with its key, or else with the id in `error.ids`. `create_account` takes every other field.

        A part that needs approval raises `Invalid`, or `Waiting` after `with_review`.
        """
        account = NewAccount(
            id=id,
            name=name,
            currency=currency,
            kind=kind,
            account_number=account_number,
            customer=customer,
            overdraft_limit=overdraft_limit,
            metadata=metadata,
        )
        return (await self.create_account(account, idempotency_key=idempotency_key)).id

    async def create_account(
        self, account: NewAccount, *, idempotency_key: str | None = None
    ) -> AccountReceipt:
        """Creates one account, or raises `Refused`."""
        [receipt] = await self.create_accounts([account], idempotency_key=idempotency_key)
        if not receipt.done:
            raise refusal(receipt.id, receipt.result)
        return receipt

    async def create_accounts(
        self, accounts: Iterable[NewAccount], *, idempotency_key: str | None = None
    ) -> list[AccountReceipt]:
        """Creates up to 8,190 accounts. A refusal raises nothing, so check `done` in each receipt."""
        return await self._create("accounts", AccountReceipt, list(accounts), idempotency_key)

    async def set_overdraft(self, account_id: int, limit: int) -> AccountOverdraft:
        """Sets how far an account's debits and holds may exceed its posted credits. 0 removes the limit.

        A raise that needs approval raises `Invalid`, or `Waiting` after `with_review`.
        """
        path = f"/v1/accounts/{_id(account_id, 'account_id')}/overdraft"
        request = Request("PUT", path, AccountOverdraft.model_validate, encode(SetOverdraft(limit=limit)))
        return await self._write(request, [], self._deadline())

    async def correct_customer(
        self,
        customer: int,
        *,
        name: str | None = None,
        address: str | None = None,
        date_of_birth: date | str | None = None,
    ) -> list[int]:
        """Corrects the holder of all of a customer's accounts, and returns their ids. The rest is kept.

        A correction that needs approval raises `Invalid`, or `Waiting` after `with_review`.
        """
        path = f"/v1/customers/{_id(customer, 'customer')}/corrections"
        correction = CorrectHolder(name=name, address=address, date_of_birth=_day(date_of_birth))
        return (await self._change(path, HolderCorrected, correction, is_idempotent=True)).account_ids

    async def correct_account(
        self,
        account_id: int,
        *,
        name: str | None = None,
        address: str | None = None,
        date_of_birth: date | str | None = None,
    ) -> None:
        """Like `correct_customer`, for one account."""
        path = f"/v1/accounts/{_id(account_id, 'account_id')}/corrections"
        correction = CorrectHolder(name=name, address=address, date_of_birth=_day(date_of_birth))
        await self._change(path, HolderCorrected, correction, is_idempotent=True)

    async def transfer(self, transfer: NewTransfer, *, idempotency_key: str | None = None) -> TransferReceipt:
        """Creates one transfer, or raises `Refused`. Concurrent calls share requests."""
        is_alone = self._review or idempotency_key is not None
        if is_alone or {"linked", "imported"}.intersection(transfer.flags or ()):
            [receipt] = await self.create_transfers([transfer], idempotency_key=idempotency_key)
        else:
            deadline = self._deadline()
            [id] = await assign_ids([transfer], lambda beside: self._ids.new_id(beside, deadline))
            encoded = EncodedTransfer(transfer, id)
            receipt = await retry(
                lambda: self._batcher.attempt(encoded, deadline),
                deadline,
                self._transport.runtime.sleep,
                [id],
            )
        if not receipt.done:
            raise refusal(receipt.id, receipt.result, receipt)
        return receipt

    async def create_transfers(
        self, transfers: Iterable[NewTransfer], *, idempotency_key: str | None = None
    ) -> list[TransferReceipt]:
        """Creates up to 8,190 transfers in order. A refusal raises nothing, so check each `done`."""
        return await self._create("transfers", TransferReceipt, list(transfers), idempotency_key)

    async def transaction(
        self, transaction: CreateTransaction, *, idempotency_key: str | None = None
    ) -> TransactionResult:
        """Applies all postings atomically, or raises `Refused`."""
        deadline, id = self._deadline(), transaction.id
        if id is None and idempotency_key is None:
            debited = (posting.account_id for posting in transaction.postings if posting.side == "debit")
            id = await self._ids.new_id(next(filter(None, debited), 0), deadline)
        body = _encode_with_id(transaction, id)
        request = Request(
            "POST",
            "/v1/transactions",
            TransactionResult.model_validate,
            body,
            idempotency_key=idempotency_key,
        )
        reply = await self._write(request, [id] if id else [], deadline)
        if reply.result not in ("committed", "already_committed"):
            failed = (it for index, it in enumerate(reply.transfers) if index == reply.failed_transfer)
            raise refusal(reply.id, reply.result, next(failed, None))
        return reply

    async def hold(self, transfer: NewTransfer, *, idempotency_key: str | None = None) -> TransferReceipt:
        """Reserves the amount until it is captured or voided, or until `timeout` seconds have passed."""
        flags = list(dict.fromkeys([*(transfer.flags or ()), "pending"]))
        return await self.transfer(
            transfer.model_copy(update={"flags": flags}), idempotency_key=idempotency_key
        )

    async def capture(
        self,
        pending_id: int,
        amount: int | None = None,
        *,
        accounting_date: date | str | None = None,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
        currency: str | None = None,
        **details: Unpack[Details],
    ) -> TransferReceipt:
        """Posts `amount` of a hold, by default all of it, and releases the rest."""
        amount = FULL_AMOUNT if amount is None else amount
        return await self.transfer(
            NewTransfer(
                id=id,
                pending_id=pending_id,
                amount=amount,
                flags=["post_pending_transfer"],
                accounting_date=_day(accounting_date),
                metadata=metadata,
                currency=currency,
                **details,
            ),
            idempotency_key=idempotency_key,
        )

    async def void(
        self,
        pending_id: int,
        *,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
        currency: str | None = None,
        **details: Unpack[Details],
    ) -> TransferReceipt:
        """Releases a hold."""
        return await self.transfer(
            NewTransfer(
                id=id,
                pending_id=pending_id,
                amount=0,
                flags=["void_pending_transfer"],
                metadata=metadata,
                currency=currency,
                **details,
            ),
            idempotency_key=idempotency_key,
        )

    async def capture_transfer(
        self,
        hold_id: int,
        amount: int | None = None,
        *,
        final: bool = True,
        accounting_date: date | str | None = None,
        prefer_transfer: bool = False,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
        **details: Unpack[Details],
    ) -> Booking:
        """Posts `amount` of what remains of a hold, by default all. With `final=False`, the rest stays held.

        Unlike `capture`, it also works after an earlier capture or an adjustment. It books a transaction.

        If a transfer shares its id with a capture, void, adjustment or refund, `prefer_transfer` selects the
        transfer. The other calls that follow up on a transfer take it too.
        """
        fields = {
            "id": id,
            "amount": amount,
            "final": _final(final),
            "accounting_date": _day(accounting_date),
            "metadata": metadata,
            **details,
        }
        return await self._follow_up(
            _transfer_route("capture", prefer_transfer), hold_id, CaptureTransaction, fields, idempotency_key
        )

    async def void_transfer(
        self,
        hold_id: int,
        *,
        prefer_transfer: bool = False,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
        **details: Unpack[Details],
    ) -> Booking:
        """Releases what remains of a hold. Unlike `void`, it also works after a capture or an adjustment."""
        fields = {"id": id, "metadata": metadata, **details}
        return await self._follow_up(
            _transfer_route("void", prefer_transfer), hold_id, VoidTransaction, fields, idempotency_key
        )

    async def adjust_transfer(
        self,
        hold_id: int,
        *,
        add_amount: int | None = None,
        timeout: int | None = None,
        prefer_transfer: bool = False,
        id: int | None = None,
        idempotency_key: str | None = None,
    ) -> Booking:
        """Holds `add_amount` more, or moves the expiry to `timeout` seconds from now, where 0 is never."""
        fields = {"id": id, "add_amount": add_amount, "timeout": timeout}
        return await self._follow_up(
            _transfer_route("adjust", prefer_transfer), hold_id, AdjustHold, fields, idempotency_key
        )

    async def refund(
        self,
        transfer_id: int,
        amount: int,
        *,
        prefer_transfer: bool = False,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
        **details: Unpack[Details],
    ) -> Booking:
        """Returns `amount` of a posted transfer. Its refunds together never exceed what it posted."""
        fields = {"id": id, "amount": amount, "metadata": metadata, **details}
        return await self._follow_up(
            _transfer_route("refunds", prefer_transfer), transfer_id, CreateRefund, fields, idempotency_key
        )

    async def reverse(
        self,
        transfer_id: int,
        *,
        whole_transaction: bool | None = None,
        accounting_date: date | str | None = None,
        prefer_transfer: bool = False,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
        **details: Unpack[Details],
    ) -> Booking:
        """Refunds all that remains of a transfer."""
        fields = {
            "id": id,
            "whole_transaction": whole_transaction,
            "accounting_date": _day(accounting_date),
            "metadata": metadata,
            **details,
        }
        return await self._follow_up(
            _transfer_route("reversal", prefer_transfer), transfer_id, CreateReversal, fields, idempotency_key
        )

    async def capture_transaction(
        self,
        transaction_id: int,
        amounts: Mapping[int, int] | None = None,
        *,
        amount: int | None = None,
        accounts: AccountAmounts | None = None,
        final: bool = True,
        accounting_date: date | str | None = None,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
        **details: Unpack[Details],
    ) -> Booking:
        """Posts a held transaction, by default in full. With `final=False`, the rest stays held.

        The node divides `amount` among the legs. Alternatively, give an amount for every credited account in
        `accounts`, or for every leg in `amounts`.
        """
        fields = {
            "id": id,
            "final": _final(final),
            "accounting_date": _day(accounting_date),
            "metadata": metadata,
            **details,
            **_portion(amount, accounts, amounts),
        }
        return await self._follow_up(
            "/v1/transactions/{}/capture", transaction_id, CaptureTransaction, fields, idempotency_key
        )

    async def void_transaction(
        self,
        transaction_id: int,
        *,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
        **details: Unpack[Details],
    ) -> Booking:
        """Releases a held transaction."""
        fields = {"id": id, "metadata": metadata, **details}
        return await self._follow_up(
            "/v1/transactions/{}/void", transaction_id, VoidTransaction, fields, idempotency_key
        )

    async def adjust_transaction(
        self,
        transaction_id: int,
        *,
        add_amount: int | None = None,
        add_accounts: AccountAmounts | None = None,
        timeout: int | None = None,
        id: int | None = None,
        idempotency_key: str | None = None,
    ) -> Booking:
        """Increases a held transaction, or moves its expiry to `timeout` seconds from now, where 0 is never.

        The node divides `add_amount` among the legs. `add_accounts` has amounts for credited accounts.
        """
        fields = {
            "id": id,
            "add_amount": add_amount,
            "add_accounts": _by_account(add_accounts),
            "timeout": timeout,
        }
        return await self._follow_up(
            "/v1/transactions/{}/adjust", transaction_id, AdjustHold, fields, idempotency_key
        )

    async def refund_transaction(
        self,
        transaction_id: int,
        amounts: Mapping[int, int] | None = None,
        *,
        amount: int | None = None,
        accounts: AccountAmounts | None = None,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
        **details: Unpack[Details],
    ) -> Booking:
        """Atomically refunds a transaction. By default, it refunds all that remains.

        The node divides `amount` among the legs. Alternatively, give amounts for credited accounts in
        `accounts`, or for legs in `amounts`.
        """
        fields = {"id": id, "metadata": metadata, **details, **_portion(amount, accounts, amounts)}
        return await self._follow_up(
            "/v1/transactions/{}/refunds", transaction_id, RefundTransaction, fields, idempotency_key
        )

    async def reverse_transaction(
        self,
        transaction_id: int,
        *,
        accounting_date: date | str | None = None,
        id: int | None = None,
        metadata: Metadata | None = None,
        idempotency_key: str | None = None,
        **details: Unpack[Details],
    ) -> Booking:
        """Refunds all that remains of a transaction."""
        fields = {"id": id, "accounting_date": _day(accounting_date), "metadata": metadata, **details}
        return await self._follow_up(
            "/v1/transactions/{}/reversal", transaction_id, CreateReversal, fields, idempotency_key
        )

    async def cancel_transfers(self, ids: Iterable[int]) -> list[CancelResult]:
        """Cancels scheduled transfers. Only the results `cancelled` and `already_cancelled` mean success."""
        if not (ids := [_id(id, "id") for id in ids]):
            return []
        body = encode_json({"ids": [str(id) for id in ids]})
        request = Request("POST", "/v1/transfers/cancel", CancelResults.model_validate, body)
        return (await self._write(request, ids, self._deadline())).results

    async def preview(self, transfer: NewTransfer) -> Preview:
        """Returns what the ledger would answer now, and books nothing."""
        return await self._read("/v1/transfers/preview", Preview, transfer)

    async def preview_transaction(self, transaction: CreateTransaction) -> Preview:
        """Returns what the ledger would answer now, and books nothing."""
        return await self._read("/v1/transactions/preview", Preview, transaction)

    async def get_transaction(self, id: int) -> StoredTransaction:
        """Returns a transaction with its state, totals and legs, or raises `Invalid` with the status 404."""
        return await self._read(f"/v1/transactions/{_id(id, 'id')}", StoredTransaction)

    async def get_payment(self, transfer_id: int) -> Payment:
        """Returns the payment of a transfer or transaction, with its state, captures and refunds."""
        return await self._read(f"/v1/transfers/{_id(transfer_id, 'transfer_id')}/payment", Payment)

    def payments(self, reference: str) -> AsyncIterator[Payment]:
        """Iterates over the payments with exactly this reference, newest first."""
        fetch = partial(self._read, "/v1/payments/query", PaymentPage)
        return Records(QueryPayments(reference=reference), fetch, lambda page: page.payments)

    async def get_account(self, id: int) -> StoredAccount:
        """Returns an account. If there is none, raises `Invalid` with the status 404."""
        return await self._read(f"/v1/accounts/{_id(id, 'id')}", StoredAccount)

    async def balance(self, account_id: int, *, at: int | datetime | str | None = None) -> Balance:
        """Returns an account's balance and totals, now or `at` an earlier time."""
        query = "" if at is None else "?" + urlencode({"at": moment_text(at, "at")})
        return await self._read(f"/v1/accounts/{_id(account_id, 'account_id')}/balance{query}", Balance)

    async def customer_totals(self, customer: int) -> list[CurrencyTotal]:
        """Adds up the accounts of a customer that you may read, for each currency."""
        return (await self._read(f"/v1/customers/{_id(customer, 'customer')}/totals", CustomerTotals)).totals

    async def statement(
        self,
        account_id: int,
        *,
        start: date | int | str | None = None,
        end: date | int | str | None = None,
        time_zone: str | None = None,
        pending: bool = False,
    ) -> Statement:
        """Returns an account's statement, by default from the beginning until now. Both ends are inclusive.

        A `date` is a whole day in `time_zone`, by default the bank's. `pending` adds the open holds.
        """
        query = {"format": "json", "pending": json.dumps(pending)}
        for key, name, bound in ("from", "start", start), ("to", "end", end):
            if bound is not None:
                is_day = isinstance(bound, date) and not isinstance(bound, datetime)
                query[key] = str(bound) if is_day else moment_text(bound, name)
        if time_zone is not None:
            query["time_zone"] = time_zone
        path = f"/v1/accounts/{_id(account_id, 'account_id')}/statement?{urlencode(query)}"
        return await self._read(path, Statement)

    async def get_transfer(self, id: int) -> StoredTransfer:
        """Returns an applied transfer. If there is none, raises `Invalid` with the status 404."""
        return await self._read(f"/v1/transfers/{_id(id, 'id')}", StoredTransfer)

    def account_transfers(
        self,
        account_id: int,
        query: QueryTransfers | None = None,
        *,
        debits: bool = True,
        credits: bool = True,
    ) -> AsyncIterator[StoredTransfer]:
        """Iterates over an account's transfers and expiries. `query.limit` is the size of a page."""
        path = f"/v1/accounts/{_id(account_id, 'account_id')}/transfers?"
        sides = {"debits": json.dumps(debits), "credits": json.dumps(credits)}

        async def fetch(query: RequestModel) -> TransferPage:
            return await self._read(
                path + urlencode(query.model_dump(exclude_none=True) | sides), TransferPage
            )

        return Records(query or QueryTransfers(), fetch, lambda page: page.transfers)

    def query_transfers(self, query: QueryTransfers) -> AsyncIterator[StoredTransfer]:
        """Iterates over all matching transfers. `query.limit` is the size of a page."""
        fetch = partial(self._read, "/v1/transfers/query", TransferPage)
        return Records(query, fetch, lambda page: page.transfers)

    def query_accounts(self, query: QueryAccounts) -> AsyncIterator[StoredAccount]:
        """Iterates over all matching accounts. `query.limit` is the size of a page."""
        fetch = partial(self._read, "/v1/accounts/query", AccountPage)
        return Records(query, fetch, lambda page: page.accounts)

    async def events(
        self,
        cursor: str | None = None,
        *,
        since: datetime | str | None = None,
        types: Iterable[str] = (),
        page_size: int = 1000,
        wait: int = 10,
    ) -> AsyncEventStream:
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
        return await AsyncEventStream(self._transport, query, wait)._start(self._deadline())

    async def create_webhook(self, webhook: CreateWebhook) -> StoredWebhook:
        """Registers an endpoint, and returns it with its `secret`. After `Unknown`, check `list_webhooks`."""
        return await self._change("/v1/webhooks", StoredWebhook, webhook)

    async def list_webhooks(self) -> list[StoredWebhook]:
        """Returns your webhooks, or everybody's for an operator or auditor."""
        return (await self._read("/v1/webhooks", WebhookList)).webhooks

    async def get_webhook(self, id: int) -> StoredWebhook:
        """Returns a webhook with its recent deliveries."""
        return await self._read(_webhook(id), StoredWebhook)

    async def update_webhook(self, id: int, changes: UpdateWebhook) -> StoredWebhook:
        """Changes the fields that are set, and keeps the secret and the position."""
        return await self._change(f"{_webhook(id)}/update", StoredWebhook, changes, is_idempotent=True)

    async def test_webhook(self, id: int) -> WebhookAttempt:
        """Sends a test event, and returns how the endpoint answered."""
        return await self._change(f"{_webhook(id)}/test", WebhookAttempt)

    async def replay_webhook(self, id: int, start: ReplayWebhook) -> StoredWebhook:
        """Continues the delivery from another position."""
        return await self._change(f"{_webhook(id)}/replay", StoredWebhook, start)

    async def rotate_webhook_secret(self, id: int, *, overlap_hours: int | None = None) -> StoredWebhook:
        """Returns the webhook with a new `secret`. By default, the old one also signs for 24 hours."""
        rotation = RotateWebhookSecret(overlap_hours=overlap_hours)
        return await self._change(f"{_webhook(id)}/rotate", StoredWebhook, rotation)

    async def remove_webhook(self, id: int) -> StoredWebhook:
        """Ends the delivery permanently."""
        return await self._change(f"{_webhook(id)}/remove", StoredWebhook, is_idempotent=True)

    async def request(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        idempotent: bool = False,
        idempotency_key: str | None = None,
    ) -> Any:
        """Calls any JSON route, and returns its response uninterpreted. Ids and amounts are strings.

        After a lost response, a method other than GET is repeated only if you declare it `idempotent`.
        """
        if method not in ("GET", "POST", "PUT", "PATCH", "DELETE") or not re.fullmatch(r"/[!-~]*", path):
            raise ValueError("expected a method such as GET, and a URL-encoded path that starts with /")
        encoded = None if body is None else encode_json(body)
        request = Request(
            method, path, lambda it: it, encoded, idempotency_key=idempotency_key, is_idempotent=idempotent
        )
        if method == "GET":
            return await self._transport.read(request, self._deadline())
        return await self._write(request, [], self._deadline())

    def _deadline(self) -> float:
        return time.monotonic() + self._deadline_s

    async def _read[Reply: ResponseModel](
        self, path: str, reply: type[Reply], body: RequestModel | None = None
    ) -> Reply:
        request = Request(
            "POST" if body else "GET", path, reply.model_validate, encode(body) if body else None
        )
        return await self._transport.read(request, self._deadline())

    async def _write[T](self, request: Request[T], ids: Sequence[int], deadline: float) -> T:
        try:
            return await self._transport.write(replace(request, review=self._review), ids, deadline)
        except (NotDone, Unknown) as error:
            problem = error.problem
            if self._review and problem and problem.code == APPROVAL_REQUIRED and problem.proposal:
                raise Waiting(problem.proposal, ids, problem) from None
            raise

    async def _change[Reply: ResponseModel](
        self, path: str, reply: type[Reply], body: RequestModel | None = None, *, is_idempotent: bool = False
    ) -> Reply:
        encoded = encode(body) if body else None
        request = Request("POST", path, reply.model_validate, encoded, is_idempotent=is_idempotent)
        return await self._write(request, [], self._deadline())

    async def _follow_up(
        self, route: str, original: int, model: type[RequestModel], fields: Mapping[str, Any], key: str | None
    ) -> Booking:
        deadline, original = self._deadline(), _id(original, "the original's id")
        if (id := fields["id"]) is None and key is None:
            id = await self._ids.new_id(original, deadline)
        body = encode(model.model_validate({**fields, "id": id}))
        request = Request("POST", route.format(original), Booking.model_validate, body, idempotency_key=key)
        return await self._write(request, [] if id is None else [int(id)], deadline)

    async def _create[Receipt: (AccountReceipt, TransferReceipt)](
        self, collection: str, receipt_type: type[Receipt], items: Sequence[Item], key: str | None
    ) -> list[Receipt]:
        if not items:
            return []
        deadline = self._deadline()
        # With a key, the node derives the missing ids. New ones would make a repeat a different request.
        ids: Sequence[int | None] = [item.id for item in items]
        if key is None:
            ids = await assign_ids(items, lambda beside: self._ids.new_id(beside, deadline))
        encoded = [_encode_with_id(item, id) for item, id in zip(items, ids, strict=True)]
        request = create_request(collection, receipt_type, ids, encoded, key)
        known_ids = [id for id in ids if id is not None]
        receipts = await self._write(request, known_ids, deadline)
        try:
            await resolve_replays(items, receipts, lambda ids: self._lookup(collection, ids, deadline))
        except NotDone as error:
            message = f"cannot check whether a linked chain was already applied: {error}"
            raise Unknown(message, known_ids, error.problem) from error
        return receipts

    async def _lookup(self, collection: str, ids: list[int], deadline: float) -> dict[int, Record]:
        def parse(document: Any) -> Sequence[Record]:
            if collection == "accounts":
                return AccountPage.model_validate(document).accounts
            return TransferPage.model_validate(document).transfers

        records: list[Record] = []
        for start in range(0, len(ids), BATCH_TRANSFERS_MAX):
            body = json.dumps({"ids": [str(id) for id in ids[start : start + BATCH_TRANSFERS_MAX]]}).encode()
            records += await self._transport.read(
                Request("POST", f"/v1/{collection}/lookup", parse, body), deadline
            )
        return {record.id: record for record in records}


def _id(value: int, name: str) -> int:
    return exact_integer(value, 128, name=name)


def _webhook(id: int) -> str:
    return f"/v1/webhooks/{_id(id, 'id')}"


def _transfer_route(action: str, prefer_transfer: bool) -> str:
    return "/v1/transfers/{}/" + action + ("?kind=transfer" if prefer_transfer else "")


def _day(day: date | str | None) -> str | None:
    return day.isoformat() if isinstance(day, date) else day


def _portion(
    amount: int | None, accounts: AccountAmounts | None, legs: Mapping[int, int] | None
) -> dict[str, Any]:
    transfers = None if legs is None else [{"transfer_id": id, "amount": it} for id, it in legs.items()]
    return {"amount": amount, "accounts": _by_account(accounts), "transfers": transfers}


def _by_account(amounts: AccountAmounts | None) -> list[dict[str, Any]] | None:
    if amounts is None:
        return None
    return [
        {"account_number" if isinstance(account, str) else "account_id": account, "amount": amount}
        for account, amount in amounts.items()
    ]


def _final(final: bool) -> bool | None:
    """Omits the default, so that a capture stays the same request for its key, and for older nodes."""
    return None if final is True else final


def _encode_with_id(model: RequestModel, id: int | None) -> bytes:
    return encode(model.model_copy(update={"id": id}))


def _duration(seconds: float, name: str) -> float:
    if not 0 < seconds < threading.TIMEOUT_MAX:
        raise ValueError(f"{name} must be a positive, finite number of seconds")
    return seconds
