"""How a client waits: by blocking its thread, or on an asyncio event loop.

All logic is written once, as coroutines that wait only through a `Runtime`. With `Threads` they never
suspend, so `run_blocking` completes them without an event loop.
"""

import asyncio
import ssl
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, cast

from shanraq._async_connection import AsyncConnection
from shanraq._config import Address
from shanraq._connection import Connection

Work = Callable[[], Coroutine[Any, Any, None]]


def run_blocking[T](coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as finished:
        return cast(T, finished.value)
    raise AssertionError("a coroutine of the blocking client was suspended")


class ThreadSemaphore(threading.Semaphore):
    async def acquire_by(self, deadline: float) -> bool:
        return self.acquire(timeout=max(0, deadline - time.monotonic()))


class TaskSemaphore(asyncio.Semaphore):
    async def acquire_by(self, deadline: float) -> bool:
        try:
            async with asyncio.timeout(deadline - time.monotonic()):
                return await self.acquire()
        except TimeoutError:
            return False


class Threads:
    semaphore = ThreadSemaphore

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    async def connect(self, address: Address, tls: ssl.SSLContext | None, deadline: float) -> Connection:
        return Connection(address, tls, deadline)

    async def await_token(self, token: Awaitable[str], deadline: float) -> str:
        raise TypeError("an asynchronous token callback needs AsyncClient")

    def spawn(self, work: Work) -> bool:
        """Returns False if no thread can start, as during interpreter shutdown."""
        try:
            threading.Thread(target=lambda: run_blocking(work()), name="shanraq-batcher", daemon=True).start()
        except RuntimeError:
            return False
        return True


class Tasks:
    semaphore = TaskSemaphore

    def __init__(self) -> None:
        # The event loop keeps only weak references.
        self._running: set[asyncio.Task[None]] = set()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def connect(self, address: Address, tls: ssl.SSLContext | None, deadline: float) -> AsyncConnection:
        async with asyncio.timeout(deadline - time.monotonic()):
            streams = await asyncio.open_connection(
                address.host, address.port, ssl=tls if address.is_tls else None
            )
        return AsyncConnection(address, *streams)

    async def await_token(self, token: Awaitable[str], deadline: float) -> str:
        async with asyncio.timeout(deadline - time.monotonic()):
            return await token

    def spawn(self, work: Work) -> bool:
        # Unlike create_task, this never starts eagerly, inside the caller's lock.
        task = asyncio.Task(work(), name="shanraq-batcher")
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return True


Runtime = Threads | Tasks
Semaphore = ThreadSemaphore | TaskSemaphore
