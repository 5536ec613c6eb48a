"""A loopback proxy in front of one node. It records requests and injects faults, in HTTP/1.1 and cleartext HTTP/2."""

import http.client
import json
import socket
import threading
import time
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qsl, urlencode

import http2
from faults import Answer, Delivery, Fault, Plan, Request, scripted

HOP_BY_HOP = {
    "connection",
    "content-length",
    "expect",
    "http2-settings",
    "keep-alive",
    "transfer-encoding",
    "upgrade",
}
# Small pages make a client cross many page boundaries, whatever limit it asks for.
EVENTS_PER_PAGE = 5


def shut_down(connection: socket.socket) -> None:
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


class Proxy:
    """Refuses connections until `follow` is called."""

    def __init__(self, node_address: str) -> None:
        self.node_address = node_address
        # The requests since the last `follow`, except those for the placement.
        self.requests: list[Request] = []
        # The number of connections since the last `follow`.
        self.accepted = 0
        self._plan = scripted()
        self._changed = threading.Condition()
        self._listener: socket.socket | None = None
        self._connections: set[socket.socket] = set()
        self._stalled: set[socket.socket] = set()
        # This socket never listens. It keeps other programs off the port while the proxy is offline.
        self._reservation = socket.socket()
        self._reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        self._reservation.bind(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._reservation.getsockname()[1]}"

    def follow(self, plan: Plan) -> None:
        """Goes online with a new plan, forgets the recorded requests, and closes stalled connections."""
        with self._changed:
            self._plan, self.requests, self.accepted = plan, [], 0
            while self._stalled:
                shut_down(self._stalled.pop())
            if not self._listener:
                self._listener = socket.create_server(
                    self._reservation.getsockname(), backlog=1024, reuse_port=True
                )
                threading.Thread(target=self._accept, args=[self._listener], daemon=True).start()

    def go_offline(self) -> None:
        with self._changed:
            if self._listener:
                shut_down(self._listener)
                self._listener = None
            for connection in self._connections:
                shut_down(connection)

    def close(self) -> None:
        self.go_offline()
        self._reservation.close()

    def wait_for_request(self, timeout_s: float) -> bool:
        with self._changed:
            return self._changed.wait_for(lambda: bool(self.requests), timeout_s)

    def choose_fault(self, request: Request) -> Fault:
        with self._changed:
            if not request.is_placement:
                self.requests.append(request)
                self._changed.notify_all()
            return self._plan(request)

    def spoil(self, client: socket.socket, delivery: Delivery, response: bytes) -> None:
        """Delivers a response in any way but whole. The caller must send nothing more."""
        if delivery is Delivery.STALLED:
            with self._changed:
                self._stalled.add(client)
            return
        if delivery is Delivery.TRUNCATED:
            client.sendall(response[:-5])
        elif delivery is Delivery.OFFLINE:
            self.go_offline()
        client.shutdown(socket.SHUT_WR)

    def _accept(self, listener: socket.socket) -> None:
        with listener, suppress(OSError):
            while True:
                client, _ = listener.accept()
                with self._changed:
                    if self._listener is not listener:
                        client.close()
                        return
                    self._connections.add(client)
                    self.accepted += 1
                threading.Thread(target=self._serve, args=[client], daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with suppress(OSError, http.client.HTTPException):
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if client.recv(3, socket.MSG_PEEK | socket.MSG_WAITALL) == b"PRI":
                http2.Relay(client, self.node_address, self.choose_fault, self.spoil).run()
            else:
                Http1Relay(client, self)
        with self._changed:
            self._connections.discard(client)
            client.close()


class Http1Relay(BaseHTTPRequestHandler):
    """Serves one connection until it ends."""

    protocol_version = "HTTP/1.1"

    def __init__(self, client: socket.socket, proxy: Proxy) -> None:
        self.proxy = proxy
        super().__init__(client, ("127.0.0.1", 0), None)  # type: ignore[arg-type]  # The handler never uses its server.

    def do_GET(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        request = Request(self.path, headers, self._read_body())
        fault = self.proxy.choose_fault(request)
        response = self._forward(request, fault) if fault.forwards else b""
        if fault.answer:
            response = encode_answer(fault.answer)
        time.sleep(fault.delay_s)
        if fault.delivery is Delivery.WHOLE:
            self.wfile.write(response)
        else:
            self.proxy.spoil(self.connection, fault.delivery, response)
            self.rfile.read()
            self.close_connection = True

    def do_POST(self) -> None:
        self.do_GET()

    def do_PUT(self) -> None:
        self.do_GET()

    def _read_body(self) -> bytes:
        if "Transfer-Encoding" not in self.headers:
            return self._read_exactly(int(self.headers.get("Content-Length", 0)))
        body = b""
        while chunk := self._read_exactly(int(self.rfile.readline() or b"0", 16) + 2)[:-2]:
            body += chunk
        return body

    def _read_exactly(self, size: int) -> bytes:
        data = self.rfile.read(size)
        if len(data) < size:
            raise ConnectionAbortedError
        return data

    def _forward(self, request: Request, fault: Fault) -> bytes:
        path, _, query = request.path.partition("?")
        if path == "/v1/events":
            query = urlencode(dict(parse_qsl(query)) | {"limit": EVENTS_PER_PAGE})
        headers = {name: value for name, value in request.headers.items() if name not in HOP_BY_HOP}
        headers["accept-encoding"] = "identity"
        with closing(http.client.HTTPConnection(self.proxy.node_address)) as node:
            node.request(self.command, f"{path}?{query}" if query else path, request.body or None, headers)
            response = node.getresponse()
            body = response.read()
        if fault.rewrite:
            document = json.loads(body)
            fault.rewrite(document)
            body = json.dumps(document).encode()
        kept = {name: value for name, value in response.getheaders() if name.lower() not in HOP_BY_HOP}
        return encode_response(response.status, kept, body)


def encode_answer(answer: Answer) -> bytes:
    if answer.problem:
        content_type, body = "application/problem+json", json.dumps(answer.problem)
    else:
        content_type, body = "text/html", "<html><body>No server is available.</body></html>"
    return encode_response(answer.status, {"Content-Type": content_type} | answer.headers, body.encode())


def encode_response(status: int, headers: dict[str, str], body: bytes) -> bytes:
    lines = [f"HTTP/1.1 {status} {http.HTTPStatus(status).phrase}", f"Content-Length: {len(body)}"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    return "\r\n".join([*lines, "", ""]).encode("latin-1") + body
