"""Gives `AsyncClient` the interface of `Client`, so that one driver tests both."""

import asyncio
import threading
from collections.abc import AsyncIterator, Coroutine, Iterator
from contextlib import nullcontext
from typing import Any

from shanraq import AsyncClient, AsyncEventStream, CreateTransaction


class OnLoop:
    def __init__(self, **options: Any) -> None:
        self._client = AsyncClient(**options)
        self._loop = asyncio.new_event_loop()
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def __getattr__(self, name: str) -> Any:
        return lambda *args, **kwargs: self._resolve(getattr(self._client, name)(*args, **kwargs))

    def with_review(self) -> OnLoop:
        other = object.__new__(OnLoop)
        other._loop = self._loop
        other._client = self._client.with_review()
        return other

    def new_ids(self, count: int, beside: int | None) -> Any:
        """Stays on the loop, because thousands of switches between threads are slow."""

        async def issue() -> list[str]:
            return [str(await self._client.new_id(beside=beside)) for _ in range(count)]

        return self._resolve(issue())

    def transactions(self, sales: list[CreateTransaction]) -> Any:
        """Runs all calls as concurrent tasks, and returns the finished tasks."""

        async def run() -> Any:
            tasks = [asyncio.create_task(self._client.transaction(it)) for it in sales]
            await asyncio.wait(tasks)
            return tasks

        return self._resolve(run())

    def _resolve(self, value: Any) -> Any:
        if isinstance(value, Coroutine):
            value = asyncio.run_coroutine_threadsafe(value, self._loop).result()
        if isinstance(value, AsyncEventStream):
            return nullcontext(self._iterate(value))
        return self._iterate(value) if isinstance(value, AsyncIterator) else value

    def _iterate(self, records: AsyncIterator[Any]) -> Iterator[Any]:
        async def fetch() -> Any:
            return await anext(records, None)

        return iter(lambda: self._resolve(fetch()), None)
