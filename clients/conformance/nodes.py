"""Starts real nodes, and talks to them directly: never through the proxy or a library."""

import http.client
import json
import os
import socket
import ssl
import subprocess
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# No step of a healthy run comes near this. It only keeps a broken run from hanging.
HANG_GUARD_S = 90
# The secured node's policy forbids transfers with this code.
FORBIDDEN_CODE = 403

POLICY = f"""@id("forbidden-code")
forbid (principal == User::"shop", action in Action::"post", resource) when {{ context.code == {FORBIDDEN_CODE} }};
"""
TLS_CONFIGURATION = """[tls]
ca_file = "tls/authorities.pem"
certificate = "tls/certificate.pem"
key = "tls/key.pem"
"""


class CheckError(Exception):
    """A library broke a rule, or the suite could not set a case up."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise CheckError(message)


def clean_environment() -> dict[str, str]:
    """This process's environment without the user's own Shanraq and proxy settings."""
    return {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("SHANRAQ_") and not name.upper().endswith("_PROXY")
    }


class Node:
    """A standalone node without TLS or authentication, in an empty directory."""

    scheme = "http"

    def __init__(self, binary: Path, directory: Path) -> None:
        self.binary = binary
        self.directory = directory
        self.address = ""
        self.key = ""
        self._environment = clean_environment() | {"HOME": str(directory), "XDG_CONFIG_HOME": str(directory)}
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        self._serve()

    def stop(self) -> None:
        if self._process:
            self._process.kill()
            self._process.communicate()

    def _serve(self, *options: str) -> None:
        log = self.directory / "node.log"
        with log.open("wb") as errors:
            self._process = subprocess.Popen(
                [self.binary, "serve", "--json", "--listen", "127.0.0.1:0", "--dir", "data", *options],
                cwd=self.directory,
                env=self._environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=errors,
            )
        assert self._process.stdout
        line = self._process.stdout.readline()
        require(line, f"the node did not start: {log.read_text()}")
        self.address = json.loads(line)["address"]
        self._environment["SHANRAQ_ADDRESS"] = f"{self.scheme}://{self.address}"

    def _run(self, command: str) -> str:
        finished = subprocess.run(
            [self.binary, *command.split()],
            cwd=self.directory,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=HANG_GUARD_S,
            check=False,
        )
        require(finished.returncode == 0, f"`shanraq {command}` failed: {finished.stderr}")
        return finished.stdout

    def _connect(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(self.address, timeout=HANG_GUARD_S)

    def find(self, path: str, body: Json | None = None, method: str = "POST") -> Json | None:
        """Sends a GET, or `method` if there is a body. Returns None for 404."""
        headers = {"Content-Type": "application/json"} | (
            {"Authorization": f"Bearer {self.key}"} if self.key else {}
        )
        connection = self._connect()
        try:
            connection.request(method if body else "GET", path, json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            document: Json = json.load(response)
        finally:
            connection.close()
        require(response.status in (200, 404), f"the node answered {path} with {document}")
        return document if response.status == 200 else None

    def call(self, path: str, body: Json | None = None, method: str = "POST") -> Json:
        document = self.find(path, body, method)
        if document is None:
            raise CheckError(f"the node answered {path} with 404")
        return document

    def create(self, kind: str, records: list[Json]) -> None:
        """Creates "accounts" or "transfers"."""
        results = {item["result"] for item in self.call(f"/v1/{kind}", {kind: records})["results"]}
        require(results == {"created"}, f"the node refused the suite's own {kind}: {results}")

    def history(self, account_id: str) -> list[Json]:
        """All transfers of an account, oldest first."""
        path = f"/v1/accounts/{account_id}/transfers?order=oldest_first&limit=8190"
        page = self.call(path)
        transfers: list[Json] = page["transfers"]
        while "next_page" in page:
            page = self.call(f"{path}&page={page['next_page']}")
            transfers += page["transfers"]
        return transfers


class SecuredNode(Node):
    """Requires TLS and credentials. The service account `shop` has an API key and a client certificate."""

    scheme = "https"

    @property
    def ca_file(self) -> Path:
        return self.directory / "tls/authorities.pem"

    def start(self) -> None:
        self._run("cluster pki init")
        self._run("cluster pki issue bank --role node --address 127.0.0.1 --out tls")
        self._run("cluster pki issue shop --out shop-tls")
        self._run("cluster pki init --dir other-pki")
        self._run("cluster pki issue shop --dir other-pki --out other-tls")
        (self.directory / "node.toml").write_text(TLS_CONFIGURATION)
        (self.directory / "policies.cedar").write_text(POLICY)
        self._serve("--config", "node.toml")
        self._environment |= {"SHANRAQ_CA_FILE": str(self.ca_file), "SHANRAQ_KEY_FILE": "administrator.key"}
        self._run("access init --key-file data/keys")
        self._run("access user add shop --service-account --role accountant")
        self._run("access policy apply policies.cedar")
        self.key = self._run("access key add shop").strip()
        self.write_key_file(self.key)

    @property
    def key_file(self) -> Path:
        return self.directory / "shop.key"

    def write_key_file(self, text: str) -> None:
        self.key_file.touch(mode=0o600)
        self.key_file.write_text(text, encoding="utf-8")

    def _connect(self) -> http.client.HTTPConnection:
        context = ssl.create_default_context(cafile=self.ca_file)
        return http.client.HTTPSConnection(self.address, timeout=HANG_GUARD_S, context=context)


class ShardedNode(Node):
    """Runs an added shard, which gets three quarters of the new customers."""

    def start(self) -> None:
        self._serve()
        self._run("cluster shard add 1 --weight 3")


class ScreeningNode(Node):
    """Screens payments against a sanctions list of one name."""

    LISTED_NAME = "Zoltar Quexworth"

    def start(self) -> None:
        self._serve()
        (self.directory / "list.csv").write_text(f"name\n{self.LISTED_NAME}\n")
        self._run("compliance screening import list.csv")


class WebhookNode(Node):
    """Allows webhooks to `endpoint`, which is a reserved port that refuses connections."""

    def start(self) -> None:
        self._reservation = socket.socket()
        self._reservation.bind(("127.0.0.1", 0))
        self.endpoint = f"http://127.0.0.1:{self._reservation.getsockname()[1]}"
        (self.directory / "node.toml").write_text(f'[webhooks]\nallow = ["{self.endpoint}"]\n')
        self._serve("--config", "node.toml")

    def stop(self) -> None:
        super().stop()
        self._reservation.close()
