"""The blocking client. It runs the operations of `AsyncClient` on the calling thread."""

import copy
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Sequence
from functools import wraps
from typing import Any, Concatenate, Self

from shanraq._async_client import AsyncClient
from shanraq._config import FilePath
from shanraq._events import AsyncEventStream, EventStream
from shanraq._runtime import Threads, run_blocking


class _Operations(AsyncClient):
    _runtime = Threads


def _adapt[**P, T, R](
    method: Callable[Concatenate[AsyncClient, P], T], convert: Callable[[T], R]
) -> Callable[Concatenate[Client, P], R]:
    @wraps(method)
    def adapted(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return convert(method(self._operations, *args, **kwargs))

    return adapted


def _blocking[**P, T](
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Client, P], T]:
    return _adapt(method, run_blocking)


def _iterating[**P, T](
    method: Callable[Concatenate[AsyncClient, P], AsyncIterator[T]],
) -> Callable[Concatenate[Client, P], Iterator[T]]:
    async def next_of(records: AsyncIterator[T]) -> T | None:
        return await anext(records, None)

    def iterate(records: AsyncIterator[T]) -> Iterator[T]:
        while (record := run_blocking(next_of(records))) is not None:
            yield record

    return _adapt(method, iterate)


def _follow(events: Coroutine[Any, Any, AsyncEventStream]) -> EventStream:
    return EventStream(run_blocking(events))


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
        self._operations = _Operations(
            address,
            key=key,
            key_file=key_file,
            token=token,
            ca_file=ca_file,
            certificate=certificate,
            certificate_key=certificate_key,
            deadline=deadline,
            attempt_timeout=attempt_timeout,
        )

    def with_deadline(self, seconds: float) -> Self:
        """Returns a client with another deadline that shares this one's connections and batches."""
        client = copy.copy(self)
        client._operations = self._operations.with_deadline(seconds)
        return client

    def with_review(self) -> Self:
        """Returns a client whose payments raise `Waiting` after a sanctions hit, and share no requests."""
        client = copy.copy(self)
        client._operations = self._operations.with_review()
        return client

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    close = _blocking(AsyncClient.close)
    new_id = _blocking(AsyncClient.new_id)
    open_account = _blocking(AsyncClient.open_account)
    create_account = _blocking(AsyncClient.create_account)
    create_accounts = _blocking(AsyncClient.create_accounts)
    set_overdraft = _blocking(AsyncClient.set_overdraft)
    correct_customer = _blocking(AsyncClient.correct_customer)
    correct_account = _blocking(AsyncClient.correct_account)
    transfer = _blocking(AsyncClient.transfer)
    create_transfers = _blocking(AsyncClient.create_transfers)
    transaction = _blocking(AsyncClient.transaction)
    hold = _blocking(AsyncClient.hold)
    capture = _blocking(AsyncClient.capture)
    void = _blocking(AsyncClient.void)
    capture_transfer = _blocking(AsyncClient.capture_transfer)
    void_transfer = _blocking(AsyncClient.void_transfer)
    adjust_transfer = _blocking(AsyncClient.adjust_transfer)
    refund = _blocking(AsyncClient.refund)
    reverse = _blocking(AsyncClient.reverse)
    capture_transaction = _blocking(AsyncClient.capture_transaction)
    void_transaction = _blocking(AsyncClient.void_transaction)
    adjust_transaction = _blocking(AsyncClient.adjust_transaction)
    refund_transaction = _blocking(AsyncClient.refund_transaction)
    reverse_transaction = _blocking(AsyncClient.reverse_transaction)
    cancel_transfers = _blocking(AsyncClient.cancel_transfers)
    preview = _blocking(AsyncClient.preview)
    preview_transaction = _blocking(AsyncClient.preview_transaction)
    get_transaction = _blocking(AsyncClient.get_transaction)
    get_payment = _blocking(AsyncClient.get_payment)
    get_account = _blocking(AsyncClient.get_account)
    balance = _blocking(AsyncClient.balance)
    customer_totals = _blocking(AsyncClient.customer_totals)
    statement = _blocking(AsyncClient.statement)
    get_transfer = _blocking(AsyncClient.get_transfer)
    create_webhook = _blocking(AsyncClient.create_webhook)
    list_webhooks = _blocking(AsyncClient.list_webhooks)
    get_webhook = _blocking(AsyncClient.get_webhook)
    update_webhook = _blocking(AsyncClient.update_webhook)
    test_webhook = _blocking(AsyncClient.test_webhook)
    replay_webhook = _blocking(AsyncClient.replay_webhook)
    rotate_webhook_secret = _blocking(AsyncClient.rotate_webhook_secret)
    remove_webhook = _blocking(AsyncClient.remove_webhook)
    request = _blocking(AsyncClient.request)
    payments = _iterating(AsyncClient.payments)
    account_transfers = _iterating(AsyncClient.account_transfers)
    query_transfers = _iterating(AsyncClient.query_transfers)
    query_accounts = _iterating(AsyncClient.query_accounts)
    events = _adapt(AsyncClient.events, _follow)
