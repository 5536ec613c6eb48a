"""Cases for retries, and for the three outcomes: done, not done and unknown."""

from collections.abc import Callable
from contextlib import closing
from itertools import pairwise

import faults
from faults import Answer, Fault, problem, scripted, seeded
from nodes import CheckError, Json, require
from proxy import Proxy
from scenario import HURRIED, PATIENT, RETRYING, Scenario, case, expect

# Longer than the deadline of HURRIED.
UNAVAILABLE_PAST_DEADLINE = problem(503, "API-0010", retry_after_ms=700)
# A busy machine can use up a short deadline before the fault strikes. Such a try proves nothing, and is repeated.
TRIES = 8


def transfer_in_doubt(s: Scenario, first: Fault, then: Fault) -> None:
    """Checks that a transfer ends as unknown."""
    for _ in range(TRIES):
        s.settle()
        s.proxy.follow(scripted(first, then=then))
        payment = s.payment()
        outcome = s.transfer(payment)
        # A late attempt of an earlier call may have taken the first fault.
        if s.proxy.requests and (s.bench.library.speaks_grpc or s.proxy.requests[0].carries(payment)):
            expect(outcome, "unknown", f"after {first.name}, then {then.name}", id=payment["id"])
            return
    raise CheckError("no request reached the proxy")


def transfer_without_effect(s: Scenario, inject: Callable[[], None]) -> None:
    """Checks that a transfer ends as not done. It may end as unknown if the deadline interrupts an attempt."""
    outcome: Json = {}
    for _ in range(TRIES):
        s.settle()
        inject()
        if (outcome := s.transfer())["outcome"] != "unknown":
            break
    expect(outcome, "not_done", result=None)
    s.settle()


@case(RETRYING)
def every_fault_is_retried_with_the_identical_body(s: Scenario) -> None:
    for fault in (*faults.TRANSIENT, faults.STALL):
        s.proxy.follow(scripted(fault))
        expect(s.transfer(), "done", f"after {fault.name}")
        require(
            len(s.proxy.requests) > 1, f"the transfer was reported as done without a retry after {fault.name}"
        )
        bodies = {(request.path, request.body) for request in s.proxy.requests}
        require(len(bodies) == 1, f"the retry after {fault.name} differs: {bodies}")


@case(RETRYING)
def a_missing_id_is_made_once(s: Scenario) -> None:
    s.proxy.follow(scripted(faults.DROP, faults.BARE_503_APPLIED))
    expect(s.transfer(s.payment(id=None)), "done")


@case(RETRYING)
def concurrent_transfers_are_booked_exactly_once(s: Scenario) -> None:
    s.proxy.follow(seeded(s.seed, first=[faults.DROP, faults.STALL]))
    for _ in range(3):
        for outcome in s.transfers(s.payments(150) + s.payments(150, id=None)):
            expect(outcome, "done")


@case(RETRYING)
def a_refusal_ends_the_doubt(s: Scenario) -> None:
    empty = s.account(flags=["debits_must_not_exceed_credits"])
    s.proxy.follow(scripted(faults.DROP))
    outcome = s.transfer(s.payment(debit_account_id=empty))
    expect(outcome, "not_done")
    require(
        outcome.get("result") in ("exceeds_credits", "id_already_failed"),
        f"{outcome} lacks the ledger's result",
    )


@case(PATIENT)
def unknown_stays_unknown_after_a_401_or_403(s: Scenario) -> None:
    for first in (*faults.HIDING, faults.RESET, faults.BARE_503):
        transfer_in_doubt(s, first, then=faults.UNAUTHENTICATED)
    transfer_in_doubt(s, faults.DROP, then=faults.FORBIDDEN)


@case(HURRIED)
def unknown_stays_unknown_after_a_503(s: Scenario) -> None:
    transfer_in_doubt(s, faults.DROP, then=UNAVAILABLE_PAST_DEADLINE)


@case(HURRIED)
def unknown_stays_unknown_after_refused_connections(s: Scenario) -> None:
    transfer_in_doubt(s, faults.CRASH, then=faults.CRASH)


@case(HURRIED)
def a_stall_ends_as_unknown(s: Scenario) -> None:
    transfer_in_doubt(s, faults.STALL, then=faults.STALL)


@case(HURRIED)
def bare_503s_end_as_unknown_and_are_retried_with_backoff(s: Scenario) -> None:
    transfer_in_doubt(s, faults.BARE_503, then=faults.BARE_503)
    require(
        len(s.proxy.requests) < 30,
        f"{len(s.proxy.requests)} attempts in {HURRIED.deadline_ms} ms are no backoff",
    )


@case(PATIENT)
def an_unknown_outcome_carries_the_id_for_a_later_retry(s: Scenario) -> None:
    s.proxy.follow(scripted(faults.DROP, then=faults.UNAUTHENTICATED))
    payment = s.payment(id=None)
    outcome = s.transfer(payment)
    expect(outcome, "unknown")
    s.proxy.follow(scripted())
    expect(s.transfer(payment | {"id": outcome.get("id")}), "done")


@case(HURRIED)
def nothing_done_ends_as_not_done(s: Scenario) -> None:
    transfer_without_effect(s, lambda: s.proxy.follow(scripted(then=UNAVAILABLE_PAST_DEADLINE)))


@case(HURRIED)
def refused_connections_end_as_not_done(s: Scenario) -> None:
    # A connection that was open before would put the first attempt in doubt.
    s.use_new_driver(SHANRAQ_ADDRESS=s.bench.dead_address)
    require(any(s.transfer()["outcome"] == "not_done" for _ in range(TRIES)), "no transfer ended as not done")


@case(PATIENT)
def a_401_is_invalid_and_is_not_retried(s: Scenario) -> None:
    s.proxy.follow(scripted(faults.UNAVAILABLE, faults.UNAUTHENTICATED))
    expect(s.transfer(), "not_done", **s.status(401))


@case(HURRIED)
def a_failed_read_ends_as_not_done(s: Scenario) -> None:
    for fault in (faults.DROP, faults.STALL):
        s.proxy.follow(scripted(then=fault))
        expect(s.call("balance", account_id=s.payee), "not_done", f"after {fault.name}")


def expect_waits(s: Scenario, fault: Fault, delay_s: float) -> None:
    s.proxy.follow(scripted(fault))
    expect(s.transfer(), "done")
    waited_s = max(later.received_at - earlier.received_at for earlier, later in pairwise(s.proxy.requests))
    # Timers may round to a millisecond or two.
    require(waited_s > delay_s - 0.005, f"the retry came after {waited_s:.3f} s instead of {delay_s} s")


@case(PATIENT)
def retry_after_ms_is_honoured(s: Scenario) -> None:
    expect_waits(s, problem(429, "API-0009", retry_after_ms=400), 0.4)


@case(PATIENT)
def the_retry_after_header_is_honoured(s: Scenario) -> None:
    expect_waits(s, Fault("bare 429", forwards=False, answer=Answer(429, headers={"Retry-After": "1"})), 1)


@case(PATIENT)
def a_retry_delay_past_the_deadline_ends_the_call_at_once(s: Scenario) -> None:
    # A library that waited for this deadline would run into the hang guard.
    s.use_new_driver(CONFORMANCE_DEADLINE_MS="250000")
    s.proxy.follow(scripted(problem(503, "API-0010", retry_after_ms=3_600_000)))
    expect(s.transfer(), "not_done")


@case(PATIENT)
def requests_carry_their_timeout(s: Scenario) -> None:
    expect(s.transfer(), "done")
    expect(s.call("balance", account_id=s.payee), "done")
    for request in s.proxy.requests:
        text = request.headers.get("request-timeout", "0")
        timeout_ms = (
            float(text.removesuffix("ms")) if text.endswith("ms") else float(text.removesuffix("s")) * 1000
        )
        require(0 < timeout_ms <= PATIENT.deadline_ms, f"{request.path} has the Request-Timeout {text}")


@case(HURRIED)
def redirects_are_not_followed(s: Scenario) -> None:
    elsewhere = s.cleanup.enter_context(closing(Proxy(s.node.address)))
    elsewhere.follow(scripted())
    location = {"Location": f"http://{elsewhere.address}/v1/transfers"}
    s.proxy.follow(scripted(then=Fault("redirect", forwards=False, answer=Answer(307, headers=location))))
    require(s.transfer()["outcome"] != "done", "a redirected transfer was reported as done")
    require(not elsewhere.requests, "the redirect was followed")


@case(RETRYING)
def calls_fail_over_to_the_next_address(s: Scenario) -> None:
    failing = s.cleanup.enter_context(closing(Proxy(s.node.address)))
    failing.follow(scripted(then=faults.BARE_503_APPLIED))
    s.use_new_driver(SHANRAQ_ADDRESS=f"{s.bench.dead_address},http://{failing.address},{s.proxy.address}")
    for outcome in s.transfers(s.payments(20)):
        expect(outcome, "done")
    failing.follow(scripted())
    s.proxy.go_offline()
    expect(s.transfer(), "done")
    expect(s.call("balance", account_id=s.payee), "done")
