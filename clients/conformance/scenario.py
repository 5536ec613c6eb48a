"""What a case works with: a node, the proxy, a driver, new accounts, and a record of all reported outcomes."""

import itertools
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path

import checker
from driver import Driver
from faults import scripted
from nodes import HANG_GUARD_S, Json, Node, ScreeningNode, SecuredNode, ShardedNode, WebhookNode, require
from proxy import Proxy

LEDGER = 978
# Above 2^64, so that a library that rounds or truncates ids fails every case.
_ids = itertools.count(2**100 + 1)


@dataclass(frozen=True)
class Setup:
    """The cases of one setup share a node and a driver, and run one after the other."""

    node: type[Node]
    deadline_ms: int
    attempt_ms: int
    # Such a setup runs after the others, whose timing it would disturb.
    is_heavy: bool = False

    @property
    def hang_guard_s(self) -> int:
        return self.deadline_ms // 1000 + HANG_GUARD_S if self.is_heavy else HANG_GUARD_S


# No attempt times out, so every outcome is certain.
PATIENT = Setup(Node, deadline_ms=60_000, attempt_ms=40_000)
# Attempts time out, but every call has the time to succeed.
RETRYING = Setup(Node, deadline_ms=60_000, attempt_ms=1_000)
# Calls run into their deadline.
HURRIED = Setup(Node, deadline_ms=600, attempt_ms=400)
# The driver connects to the node directly.
SECURED = Setup(SecuredNode, deadline_ms=60_000, attempt_ms=40_000)
SCREENING = Setup(ScreeningNode, deadline_ms=60_000, attempt_ms=40_000)
SHARDED = Setup(ShardedNode, deadline_ms=60_000, attempt_ms=40_000)
WITH_WEBHOOKS = Setup(WebhookNode, deadline_ms=60_000, attempt_ms=40_000)
# Thousands of threads are slow on a busy machine.
CROWDED = Setup(Node, deadline_ms=180_000, attempt_ms=40_000, is_heavy=True)

Case = Callable[["Scenario"], None]
CASES: dict[Case, Setup] = {}


def case(setup: Setup) -> Callable[[Case], Case]:
    """Registers a case under the name of its function."""

    def register(function: Case) -> Case:
        CASES[function] = setup
        return function

    return register


def new_id() -> str:
    return str(next(_ids))


def expect(response: Json, outcome: str, context: str = "", /, **fields: object) -> None:
    wanted = {"outcome": outcome, **fields}
    matches = all(response.get(name) == value for name, value in wanted.items())
    require(matches, f"expected {str(wanted)[:400]}, got {str(response)[:400]} {context}")


@dataclass(frozen=True)
class Library:
    name: str
    program: Path

    @property
    def speaks_grpc(self) -> bool:
        return self.name == "rust"


class Bench:
    """A driver that is connected to a node. It is reused until a case fails."""

    def __init__(self, library: Library, setup: Setup, node: Node, cleanup: ExitStack) -> None:
        self.library = library
        self.setup = setup
        self.node = node
        self.proxy = cleanup.enter_context(closing(Proxy(node.address)))
        self.dead_address = cleanup.enter_context(closing(Proxy(node.address))).address
        self.environment = {
            "SHANRAQ_ADDRESS": self.proxy.address,
            "CONFORMANCE_DEADLINE_MS": str(setup.deadline_ms),
            "CONFORMANCE_ATTEMPT_MS": str(setup.attempt_ms),
        }
        # A library that used these could not connect.
        for name in ("http_proxy", "https_proxy", "all_proxy"):
            self.environment[name] = self.environment[name.upper()] = f"http://{self.dead_address}"
        if isinstance(node, SecuredNode):
            self.environment |= {
                "SHANRAQ_ADDRESS": f"https://{node.address}",
                "SHANRAQ_CA_FILE": str(node.ca_file),
                "SHANRAQ_KEY_FILE": str(node.key_file),
            }
        self.driver = cleanup.enter_context(
            closing(Driver(library.program, self.environment, setup.hang_guard_s))
        )


class Scenario:
    """One run of one case."""

    def __init__(self, bench: Bench, seed: int, cleanup: ExitStack) -> None:
        self.bench = bench
        self.node = bench.node
        self.proxy = bench.proxy
        self.seed = seed
        self.cleanup = cleanup
        self._driver = bench.driver
        self._accounts: list[str] = []
        self._reports: list[checker.Report] = []
        self._own_ids: set[str] = set()
        self.payer, self.payee = self.account(), self.account()

    def account(self, account_id: str | None = None, **fields: object) -> str:
        """Creates an account directly. The checker examines all of its transfers."""
        account_id = account_id or new_id()
        self.node.create("accounts", [{"id": account_id, "ledger": LEDGER, "code": 1, **fields}])
        self._accounts.append(account_id)
        return account_id

    def unchecked_account(self) -> str:
        """Creates an account that the checker ignores, for a case that checks the totals itself."""
        self.account()
        return self._accounts.pop()

    def payment(self, **fields: object) -> Json:
        """A new transfer from the payer to the payee. A field that is None is left out."""
        accounts = {"debit_account_id": self.payer, "credit_account_id": self.payee}
        transfer = {"id": new_id(), **accounts, "amount": "10", "ledger": LEDGER, "code": 1, **fields}
        return {name: value for name, value in transfer.items() if value is not None}

    def payments(self, count: int, **fields: object) -> list[Json]:
        """New transfers with different amounts, so that results that reach the wrong caller are found."""
        return [self.payment(amount=str(amount + 1), **fields) for amount in range(count)]

    def book_directly(self, transfers: list[Json]) -> None:
        self._own_ids |= {transfer["id"] for transfer in transfers}
        self.node.create("transfers", transfers)

    def use_new_driver(self, **changes: str | None) -> None:
        """Continues with a new process in a changed environment. None removes a variable."""
        merged: dict[str, str | None] = {**self.bench.environment, **changes}
        environment = {name: value for name, value in merged.items() if value is not None}
        driver = Driver(self.bench.library.program, environment, self.bench.setup.hang_guard_s)
        self._driver = self.cleanup.enter_context(closing(driver))

    def call(self, op: str, **fields: object) -> Json:
        return self._driver.call({"op": op, **fields})

    def write(self, op: str, **fields: object) -> Json:
        """Sends a transaction, capture, void or refund, and records the outcome."""
        outcome = self.call(op, **fields)
        self._reports.append(checker.Report(fields, outcome))
        return outcome

    def hold(self, transfer: Json) -> Json:
        outcome = self.call("hold", transfer=transfer)
        self._reports.append(checker.Report(transfer, outcome))
        return outcome

    def transfers(self, transfers: list[Json]) -> list[Json]:
        outcomes: list[Json] = self.call("transfers", transfers=transfers)["outcomes"]
        self._reports += [checker.Report(*pair) for pair in zip(transfers, outcomes, strict=True)]
        return outcomes

    def transfer(self, transfer: Json | None = None) -> Json:
        return self.transfers([transfer or self.payment()])[0]

    def new_ids(self, count: int, **fields: object) -> list[int]:
        ids = [int(text) for text in self.call("new_ids", count=count, **fields)["ids"]]
        require(len(set(ids)) == count, f"{len(set(ids))} of {count} ids are distinct")
        return ids

    def status(self, status: int) -> Json:
        """The fields that an Invalid error adds to an outcome. gRPC has no HTTP status."""
        return {} if self.bench.library.speaks_grpc else {"status": status}

    def settle(self) -> None:
        """Books transfers without faults until one is done.

        The client is then warmed up, has left any backoff, and holds an open connection. Some HTTP libraries silently
        repeat a request when such a connection breaks.
        """
        self.proxy.follow(scripted())
        give_up_at = time.monotonic() + HANG_GUARD_S
        while (outcome := self.transfer())["outcome"] != "done":
            may_pass = self.bench.setup is HURRIED and time.monotonic() < give_up_at
            require(may_pass, f"a transfer without any fault ended as {outcome}")
        self.proxy.follow(scripted())

    def check(self) -> None:
        checker.check(self.node, self._accounts, self._reports, self._own_ids)
