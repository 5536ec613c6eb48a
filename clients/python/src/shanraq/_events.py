"""Follows the ledger's events from a cursor."""

import math
from collections import deque
from typing import Self
from urllib.parse import urlencode

from shanraq._connection import Cancellation, Cancelled
from shanraq._retry import retry
from shanraq._transport import Request, Transport
from shanraq.models import Event, EventPage


class EventStream:
    """An endless iterator over events, for one thread. Any thread can end it with `close`."""

    def __init__(self, transport: Transport, query: dict[str, str], wait_s: int, deadline: float) -> None:
        self._transport = transport
        self._query = query
        self._wait_s = wait_s
        self._cancellation = Cancellation()
        self._events: deque[Event] = deque()
        if query.get("cursor") == "now":
            # Sent later or in a retry, "now" would skip the events in between.
            self._accept(transport.read(self._request(0), deadline))

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Event:
        try:
            self._cancellation.check()
            while not self._events:
                self._fetch()
        except Cancelled:
            raise StopIteration from None
        return self._events.popleft()

    def close(self) -> None:
        """Ends the iteration, even while it is waiting for news."""
        self._cancellation.cancel()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _fetch(self) -> None:
        request = self._request(self._wait_s)
        page: EventPage = retry(
            lambda: self._transport.attempt(request, math.inf, self._cancellation),
            math.inf,
            sleep=self._cancellation.sleep,
        )
        self._accept(page)

    def _request(self, wait_s: int) -> Request[EventPage]:
        path = "/v1/events?" + urlencode({**self._query, "wait": wait_s})
        return Request("GET", path, EventPage.model_validate, wait_s=wait_s)

    def _accept(self, page: EventPage) -> None:
        self._events.extend(page.events)
        self._query.pop("since", None)
        self._query["cursor"] = page.cursor
