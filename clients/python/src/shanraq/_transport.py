"""Makes single attempts: chooses the node, reuses connections, and classifies what came back."""

import re
import ssl
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from http.client import HTTPException
from typing import Any

from shanraq._async_connection import AsyncConnection
from shanraq._config import Address, TokenSource
from shanraq._connection import Cancellation, Connection, Response
from shanraq._fork import ProcessLocal
from shanraq._retry import Failure, retry
from shanraq._runtime import Runtime
from shanraq._values import decode
from shanraq.models import Problem

IDEMPOTENCY_KEY_REUSED = "API-0015"
# Each request in flight needs a connection of its own, so further calls wait for their turn.
REQUESTS_MAX = 64
# By default, a node rejects a request with a longer timeout.
REQUEST_TIMEOUT_MAX_S = 300


@dataclass(frozen=True)
class Request[T]:
    method: str
    path: str
    parse: Callable[[Any], T]
    """Converts the JSON of a successful response, or raises `ValueError`."""
    body: bytes | None = None
    wait_s: float = 0
    """How long the node may hold the request on purpose."""
    idempotency_key: str | None = None
    is_idempotent: bool = True
    """Whether it may be repeated after an attempt that may have had an effect."""
    review: bool = False

    def __post_init__(self) -> None:
        key = self.idempotency_key
        if key is not None and not re.fullmatch(r"[!-~]([ -~]{0,253}[!-~])?", key):
            raise ValueError("idempotency_key must be 1 to 255 ASCII characters without surrounding spaces")


class Transport(ProcessLocal):
    def __init__(
        self,
        runtime: Runtime,
        addresses: list[Address],
        credentials: TokenSource | None,
        tls: ssl.SSLContext | None,
        attempt_timeout_s: float,
    ) -> None:
        self.runtime = runtime
        self._addresses = addresses
        self._credentials = credentials
        self._tls = tls
        self._attempt_timeout_s = attempt_timeout_s
        self._current = 0
        self._untrusted: set[Address] = set()
        super().__init__()

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._turns = self.runtime.semaphore(REQUESTS_MAX)
        self._idle: defaultdict[Address, list[Connection | AsyncConnection]] = defaultdict(list)

    def close(self) -> None:
        with self._lock:
            for connections in self._idle.values():
                while connections:
                    connections.pop().close()

    async def read[T](self, request: Request[T], deadline: float) -> T:
        return await retry(lambda: self._attempt_in_turn(request, deadline), deadline, self.runtime.sleep)

    async def write[T](self, request: Request[T], ids: Sequence[int], deadline: float) -> T:
        return await retry(
            lambda: self._attempt_in_turn(request, deadline),
            deadline,
            self.runtime.sleep,
            ids,
            is_idempotent=request.is_idempotent,
        )

    async def _attempt_in_turn[T](self, request: Request[T], deadline: float) -> T | Failure:
        # A token callback may use this client, so it runs first.
        if isinstance(token := await self.token(deadline), Failure):
            return token
        turns = self._turns
        if not await turns.acquire_by(deadline):
            return Failure("too many concurrent calls were ahead of this one", had_no_effect=True)
        try:
            return await self.attempt_with(token, request, deadline)
        finally:
            turns.release()

    async def token(self, deadline: float) -> str | Failure | None:
        """Returns the caller's bearer token, or None if the client has no credentials."""
        try:
            token = self._credentials() if self._credentials else None
            if token is None or isinstance(token, str):
                return token
            return await self.runtime.await_token(token, deadline)
        except (OSError, ValueError) as error:
            return Failure(f"cannot get credentials: {_describe(error)}", had_no_effect=True)

    async def attempt[T](
        self, request: Request[T], deadline: float, cancellation: Cancellation | None = None
    ) -> T | Failure:
        """Sends the request once, with the caller's token."""
        if isinstance(token := await self.token(deadline), Failure):
            return token
        return await self.attempt_with(token, request, deadline, cancellation)

    async def attempt_with[T](
        self,
        token: str | None,
        request: Request[T],
        deadline: float,
        cancellation: Cancellation | None = None,
    ) -> T | Failure:
        """Sends the request once. After a failure that a retry may fix, later attempts use the next node."""
        headers = {"Accept": "application/json", "User-Agent": "shanraq-python"}
        if request.body is not None:
            headers["Content-Type"] = "application/json"
        if token is not None:
            headers["Authorization"] = f"Bearer {token}"
        if request.idempotency_key is not None:
            headers["Idempotency-Key"] = request.idempotency_key
        if request.review:
            headers["Shanraq-Review"] = "true"
        index = self._current
        deadline = min(deadline, time.monotonic() + self._attempt_timeout_s + request.wait_s)
        outcome = await self._send(self._addresses[index], request, headers, deadline, cancellation)
        with self._lock:
            if isinstance(outcome, Failure) and outcome.is_retryable and self._current == index:
                self._current = (index + 1) % len(self._addresses)
        return outcome

    async def _send[T](
        self,
        address: Address,
        request: Request[T],
        headers: dict[str, str],
        deadline: float,
        cancellation: Cancellation | None,
    ) -> T | Failure:
        try:
            connection = self._take_idle(address) or await self.runtime.connect(address, self._tls, deadline)
        except OSError as error:
            if isinstance(error, ssl.SSLCertVerificationError):
                self._untrusted.add(address)
            is_retryable = not self._untrusted.issuperset(self._addresses)
            return Failure(f"cannot connect to {address}: {_describe(error)}", True, is_retryable)
        self._untrusted.discard(address)
        headers["Request-Timeout"] = _request_timeout(deadline - time.monotonic(), request.wait_s)
        # A proposal for a shared batch could later book transfers that were reported as not done.
        if not request.path.startswith("/v1/webhooks"):
            # A review by itself covers only payments.
            proposes = request.review and (
                request.path == "/v1/accounts" or request.path.endswith(("/overdraft", "/corrections"))
            )
            headers["Shanraq-Propose"] = "true" if proposes else "false"
        is_reusable = False
        try:
            with (
                cancellation.watching(connection)
                if cancellation and isinstance(connection, Connection)
                else nullcontext()
            ):
                response = await connection.exchange(
                    request.method, request.path, request.body, headers, deadline
                )
            is_reusable = not response.will_close and response.status < 300
        except (OSError, HTTPException, ValueError) as error:
            detail = _describe(error) if isinstance(error, OSError) else type(error).__name__
            return Failure(f"no complete response from {address}: {detail}", had_no_effect=False)
        finally:
            self._release(address, connection, is_reusable)
        if not 200 <= response.status < 300:
            return _classify(address, response)
        try:
            return request.parse(None if response.status == 204 else decode(response.body))
        except ValueError as error:
            return Failure(f"unreadable response from {address}: {error}", had_no_effect=False)

    def _take_idle(self, address: Address) -> Connection | AsyncConnection | None:
        while True:
            with self._lock:
                if not self._idle[address]:
                    return None
                connection = self._idle[address].pop()
            if not connection.is_stale():
                return connection
            connection.close()

    def _release(self, address: Address, connection: Connection | AsyncConnection, is_reusable: bool) -> None:
        with self._lock:
            if is_reusable and len(self._idle[address]) < REQUESTS_MAX:
                self._idle[address].append(connection)
            else:
                connection.close()


def _describe(error: Exception) -> str:
    """The timeouts of asyncio have no message."""
    return str(error) or type(error).__name__


def _request_timeout(remaining_s: float, wait_s: float) -> str:
    """Makes the node give up a little earlier, so that its answer about the outcome still arrives."""
    timeout_s = min(wait_s + (remaining_s - wait_s) * 0.9, REQUEST_TIMEOUT_MAX_S)
    return f"{max(1, int(timeout_s * 1000))}ms"


def _classify(address: Address, response: Response) -> Failure:
    is_retryable = response.status == 429 or response.status >= 500
    retry_after_s = _retry_after_s(response.headers.get("Retry-After", "").strip())
    try:
        problem = Problem.model_validate(decode(response.body))
    except ValueError:
        message = f"{address} answered HTTP {response.status} without a problem document"
        # A proxy that finds a body too large has not forwarded all of it.
        return Failure(message, response.status == 413, is_retryable, None, retry_after_s, response.status)
    if problem.code == IDEMPOTENCY_KEY_REUSED:
        problem = problem.model_copy(update={"result": "exists_with_different_request"})
    if problem.retry_after_ms is not None:
        retry_after_s = max(0, problem.retry_after_ms) / 1000
    message = f"{problem.detail} ({problem.code}, HTTP {response.status})"
    return Failure(
        message, problem.outcome == "nothing_done", is_retryable, problem, retry_after_s, response.status
    )


def _retry_after_s(header: str) -> float:
    if header.isdecimal():
        return float(header)
    with suppress(ValueError, OverflowError):
        return max(0, parsedate_to_datetime(header).timestamp() - time.time())
    return 0
