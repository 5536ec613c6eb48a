"""Makes single attempts: chooses the node, reuses connections, and classifies what came back."""

import ssl
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from http.client import HTTPException, HTTPResponse
from typing import Any, Generic, TypeVar

from shanraq._config import Address, TokenSource
from shanraq._connection import Cancellation, Connection
from shanraq._fork import ProcessLocal
from shanraq._retry import Failure, retry
from shanraq._values import decode
from shanraq.models import Problem

T = TypeVar("T")

IDLE_CONNECTIONS_MAX = 16
# By default, a node rejects a request with a longer timeout.
REQUEST_TIMEOUT_MAX_S = 300


@dataclass(frozen=True)
class Request(Generic[T]):
    method: str
    path: str
    parse: Callable[[Any], T]
    """Converts the JSON of a successful response, or raises `ValueError`."""
    body: bytes | None = None
    wait_s: float = 0
    """How long the node may hold the request on purpose."""


class Transport(ProcessLocal):
    def __init__(
        self,
        addresses: list[Address],
        credentials: TokenSource | None,
        tls: ssl.SSLContext | None,
        attempt_timeout_s: float,
    ) -> None:
        self._addresses = addresses
        self._credentials = credentials
        self._tls = tls
        self._attempt_timeout_s = attempt_timeout_s
        self._current = 0
        self._untrusted: set[Address] = set()
        super().__init__()

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._idle: defaultdict[Address, list[Connection]] = defaultdict(list)

    def close(self) -> None:
        with self._lock:
            for connections in self._idle.values():
                while connections:
                    connections.pop().close()

    def read(self, request: Request[T], deadline: float) -> T:
        return retry(lambda: self.attempt(request, deadline), deadline)

    def token(self) -> str | Failure | None:
        """Returns the calling thread's bearer token, or None if the client has no credentials."""
        try:
            return self._credentials() if self._credentials else None
        except (OSError, ValueError) as error:
            return Failure(f"cannot get credentials: {error}", had_no_effect=True)

    def attempt(
        self, request: Request[T], deadline: float, cancellation: Cancellation | None = None
    ) -> T | Failure:
        """Sends the request once, with the calling thread's token."""
        if isinstance(token := self.token(), Failure):
            return token
        return self.attempt_with(token, request, deadline, cancellation)

    def attempt_with(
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
        index = self._current
        deadline = min(deadline, time.monotonic() + self._attempt_timeout_s + request.wait_s)
        outcome = self._send(self._addresses[index], request, headers, deadline, cancellation)
        with self._lock:
            if isinstance(outcome, Failure) and outcome.is_retryable and self._current == index:
                self._current = (index + 1) % len(self._addresses)
        return outcome

    def _send(
        self,
        address: Address,
        request: Request[T],
        headers: dict[str, str],
        deadline: float,
        cancellation: Cancellation | None,
    ) -> T | Failure:
        try:
            connection = self._take_idle(address) or Connection(address, self._tls, deadline)
        except OSError as error:
            if isinstance(error, ssl.SSLCertVerificationError):
                self._untrusted.add(address)
            is_retryable = not self._untrusted.issuperset(self._addresses)
            return Failure(f"cannot connect to {address}: {error}", True, is_retryable)
        self._untrusted.discard(address)
        headers["Request-Timeout"] = _request_timeout(deadline - time.monotonic(), request.wait_s)
        # A proposal for a shared batch could later book transfers that were reported as not done.
        headers["Shanraq-Propose"] = "false"
        is_reusable = False
        try:
            with cancellation.watching(connection) if cancellation else nullcontext():
                response, body = connection.exchange(
                    request.method, request.path, request.body, headers, deadline
                )
            is_reusable = not response.will_close and response.status < 300
        except (OSError, HTTPException, ValueError) as error:
            detail = error if isinstance(error, OSError) else type(error).__name__
            return Failure(f"no complete response from {address}: {detail}", had_no_effect=False)
        finally:
            self._release(address, connection, is_reusable)
        if not 200 <= response.status < 300:
            return _classify(address, response, body)
        try:
            return request.parse(decode(body))
        except ValueError as error:
            return Failure(f"unreadable response from {address}: {error}", had_no_effect=False)

    def _take_idle(self, address: Address) -> Connection | None:
        while True:
            with self._lock:
                if not self._idle[address]:
                    return None
                connection = self._idle[address].pop()
            if not connection.is_stale():
                return connection
            connection.close()

    def _release(self, address: Address, connection: Connection, is_reusable: bool) -> None:
        with self._lock:
            if is_reusable and len(self._idle[address]) < IDLE_CONNECTIONS_MAX:
                self._idle[address].append(connection)
            else:
                connection.close()


def _request_timeout(remaining_s: float, wait_s: float) -> str:
    """Makes the node give up a little earlier, so that its answer about the outcome still arrives."""
    timeout_s = min(wait_s + (remaining_s - wait_s) * 0.9, REQUEST_TIMEOUT_MAX_S)
    return f"{max(1, int(timeout_s * 1000))}ms"


def _classify(address: Address, response: HTTPResponse, body: bytes) -> Failure:
    is_retryable = response.status == 429 or response.status >= 500
    retry_after_s = _retry_after_s(response.getheader("Retry-After", "").strip())
    try:
        problem = Problem.model_validate(decode(body))
    except ValueError:
        message = f"{address} answered HTTP {response.status} without a problem document"
        return Failure(message, False, is_retryable, None, retry_after_s)
    if problem.retry_after_ms is not None:
        retry_after_s = max(0, problem.retry_after_ms) / 1000
    message = f"{problem.detail} ({problem.code}, HTTP {response.status})"
    return Failure(message, problem.outcome == "nothing_done", is_retryable, problem, retry_after_s)


def _retry_after_s(header: str) -> float:
    if header.isdecimal():
        return float(header)
    with suppress(ValueError, OverflowError):
        return max(0, parsedate_to_datetime(header).timestamp() - time.time())
    return 0
