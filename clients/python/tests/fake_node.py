"""A scripted HTTP server on loopback that stands in for a node."""

import json
import ssl
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from shanraq import NewTransfer


@dataclass
class Received:
    path: str
    headers: Message
    body: bytes

    @property
    def ids(self) -> list[int]:
        return [int(transfer["id"]) for transfer in json.loads(self.body)["transfers"]]


Reply = bytes | Callable[[Received], bytes]
DROP = b""


def response(status: int, body: object, header: str = "X: y") -> bytes:
    data = body if isinstance(body, bytes) else json.dumps(body).encode()
    head = f"HTTP/1.1 {status} X\r\n{header}\r\nConnection: close\r\nContent-Length: {len(data)}\r\n\r\n"
    return head.encode() + data


def problem(status: int, outcome: str = "nothing_done", **fields: object) -> bytes:
    document = {"type": "urn:test", "title": "Test", "status": status, "code": "API-0000", "detail": "test"}
    return response(status, {**document, "outcome": outcome, **fields})


def results(*codes: str, **fields: object) -> bytes:
    return response(200, {"results": [{"result": code, "timestamp": "1", **fields} for code in codes]})


def create_all(request: Received) -> bytes:
    return results(*["created"] * len(request.ids))


def payment(id: int | None = None, **fields: Any) -> NewTransfer:
    defaults = {"debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 1, "code": 1}
    return NewTransfer.model_validate({"id": id, **defaults, **fields})


def stored_transfer(id: int, **fields: object) -> dict[str, object]:
    zeros = dict.fromkeys(["pending_id", "user_data_128", "user_data_64"], "0")
    others = {"kind": "transfer", "timeout": 0, "flags": [], "timestamp": "7", "user_data_32": 0}
    return {**payment(id).model_dump(exclude_none=True), **zeros, **others, **fields}


def event(number: int, **fields: object) -> dict[str, object]:
    return {
        "id": f"evt_{number}",
        "type": "transfer.booked",
        "timestamp": "2026-01-01T00:00:00Z",
        "cursor": f"c{number}",
        "data": {"transfer": stored_transfer(number)},
        **fields,
    }


class Gate:
    """A reply that is held back until the test opens the gate."""

    def __init__(self, reply: Callable[[Received], bytes] = create_all) -> None:
        self.arrivals, self.opened, self._reply = threading.Semaphore(0), threading.Event(), reply

    def __call__(self, request: Received) -> bytes:
        self.arrivals.release()
        self.opened.wait(30)
        return self._reply(request)

    def wait_for_arrival(self) -> None:
        assert self.arrivals.acquire(timeout=30)


class FakeNode(ThreadingHTTPServer):
    """Gives the scripted replies in order, and repeats the last one."""

    def __init__(self, *replies: Reply, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.address = f"{'https://' if tls else ''}127.0.0.1:{self.server_port}"
        self.replies = deque(replies)
        self.requests: list[Received] = []
        self.connections = 0
        self.closed_connections = threading.Semaphore(0)
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def shutdown_request(self, request: Any) -> None:
        super().shutdown_request(request)
        self.closed_connections.release()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: FakeNode

    def setup(self) -> None:
        super().setup()
        self.server.connections += 1

    def do_GET(self) -> None:
        request = Received(self.path, self.headers, self.rfile.read(int(self.headers["Content-Length"] or 0)))
        self.server.requests.append(request)
        replies = self.server.replies
        reply = replies.popleft() if len(replies) > 1 else replies[0]
        data = reply(request) if callable(reply) else reply
        self.close_connection = b"Connection: keep-alive" not in data
        with suppress(ConnectionError):
            self.wfile.write(data)

    do_POST = do_GET
