"""Iterates over the records of a paged query."""

from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from typing import Self

from shanraq._values import RequestModel
from shanraq.models import AccountPage, PaymentPage, TransferPage


class Records[Page: AccountPage | PaymentPage | TransferPage, T]:
    """Unlike an async generator, this never registers with an event loop, so `Client` can use it too."""

    def __init__(
        self,
        query: RequestModel,
        fetch: Callable[[RequestModel], Awaitable[Page]],
        records_of: Callable[[Page], Iterable[T]],
    ) -> None:
        self._query: RequestModel | None = query
        self._fetch, self._records_of = fetch, records_of
        self._records: deque[T] = deque()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        while not self._records:
            if self._query is None:
                raise StopAsyncIteration
            page = await self._fetch(self._query)
            self._records.extend(self._records_of(page))
            self._query = self._query.model_copy(update={"page": page.next_page}) if page.next_page else None
        return self._records.popleft()
