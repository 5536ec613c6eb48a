"""Cases for captures in parts, adjustments, overdrafts, postings by name, and many concurrent transactions."""

import json

from cases_operations import expect_totals, postings
from cases_payments import Order, after_a_lost_response
from faults import DROP, RESET, problem, scripted
from nodes import Json, require
from scenario import CROWDED, LEDGER, SHARDED, WITH_WEBHOOKS, Scenario, case, expect, new_id


def apply_once(s: Scenario, op: str, **fields: object) -> None:
    """Loses the first response, and then repeats the whole call."""
    first = after_a_lost_response(s, op, **fields)
    expect(first, "done", op)
    expect(s.call(op, **fields), "done", op, id=first["id"])


def expect_held(s: Scenario, payer: str, held: int, paid: int) -> None:
    expect_totals(s, payer, debits_pending=str(held), debits_posted=str(paid))


@case(WITH_WEBHOOKS)
def an_order_is_increased_and_captured_in_parts_once(s: Scenario) -> None:
    order = Order(s)
    seller = [{"account_id": order.seller, "amount": "10"}]
    steps: list[tuple[str, Json, int, int]] = [
        ("adjust", {"id": new_id(), "add_amount": "100"}, 200, 0),
        ("capture", {"id": new_id(), "amount": "50", "final": False}, 150, 50),
        ("adjust", {"idempotency_key": new_id(), "add_accounts": seller, "timeout": 3600}, 160, 50),
        ("capture", {"idempotency_key": new_id(), "accounts": seller, "final": False}, 150, 60),
        (
            "capture",
            {"id": new_id(), "transfers": [{"transfer_id": order.legs[1], "amount": "5"}], "final": False},
            145,
            65,
        ),
    ]
    for verb, fields, held, paid in steps:
        apply_once(s, f"{verb}_transaction", transaction_id=order.id, **fields)
        expect_held(s, order.buyer, held, paid)
    expect(s.call("transaction_totals", id=order.id), "done", state="held", held="145", refundable="65")
    apply_once(s, "capture_transaction", id=new_id(), transaction_id=order.id, amount="15")
    expect(s.call("transaction_totals", id=order.id), "done", state="booked", held="0", refundable="80")


@case(SHARDED)
def one_hold_is_increased_captured_in_parts_and_voided_once(s: Scenario) -> None:
    payer = s.unchecked_account()
    hold = s.payment(debit_account_id=payer, credit_account_id=s.unchecked_account())
    expect(s.call("hold", transfer=hold), "done")
    steps: list[tuple[str, Json, int, int]] = [
        ("adjust", {"id": new_id(), "add_amount": "5"}, 15, 0),
        ("capture", {"id": new_id(), "amount": "4", "final": False}, 11, 4),
        ("capture", {"idempotency_key": new_id(), "amount": "4", "final": False}, 7, 8),
        ("void", {"idempotency_key": new_id()}, 0, 8),
    ]
    for verb, fields, held, paid in steps:
        apply_once(s, f"{verb}_transfer", transfer_id=hold["id"], **fields)
        expect_held(s, payer, held, paid)


@case(WITH_WEBHOOKS)
def an_adjustment_tells_a_timeout_of_zero_from_none(s: Scenario) -> None:
    order = Order(s)
    for fields, timeout in (({"timeout": 3600}, 3600), ({"timeout": 0}, 0), ({"add_amount": "1"}, None)):
        expect(
            after_a_lost_response(s, "adjust_transaction", transaction_id=order.id, id=new_id(), **fields),
            "done",
        )
        sent = json.loads(s.proxy.requests[-1].body)
        require(sent.get("timeout") == timeout, f"{fields} was sent as {sent}")


@case(WITH_WEBHOOKS)
def a_capture_that_an_increase_could_still_admit_is_unknown(s: Scenario) -> None:
    order = Order(s)
    capture = {"id": new_id(), "transaction_id": order.id, "amount": "150"}
    expect(s.call("capture_transaction", **capture), "not_done", result="exceeds_pending_transfer_amount")
    s.proxy.follow(scripted(RESET))
    expect(s.call("capture_transaction", **capture), "unknown")
    apply_once(s, "adjust_transaction", id=new_id(), transaction_id=order.id, add_amount="50")
    expect(s.call("capture_transaction", **capture), "done")


@case(WITH_WEBHOOKS)
def an_overdraft_limit_is_set_and_removed(s: Scenario) -> None:
    wallet = s.account(flags=["debits_must_not_exceed_credits"])
    raised = after_a_lost_response(s, "set_overdraft", account_id=wallet, amount="25")
    expect(raised, "done", available_with_overdraft="25")
    expect(s.transfer(s.payment(debit_account_id=wallet)), "done")
    expect(s.call("set_overdraft", account_id=wallet, amount="4"), "done", available_with_overdraft="-6")
    expect(s.call("set_overdraft", account_id=wallet, amount="0"), "done", available_with_overdraft=None)


@case(WITH_WEBHOOKS)
def an_overdraft_waits_for_approval_only_after_an_opt_in(s: Scenario) -> None:
    s.proxy.follow(scripted(problem(403, "API-0060"), problem(403, "API-0060", proposal="7")))
    expect(s.call("set_overdraft", account_id=s.payer, amount="5"), "not_done", status=403)
    expect(s.call("set_overdraft", account_id=s.payer, amount="5", review=True), "unknown", proposal="7")
    headers = [it.headers.get("shanraq-propose") for it in s.proxy.requests]
    require(headers == ["false", "true"], f"the requests have Shanraq-Propose: {headers}")


@case(SHARDED)
def account_numbers_and_currencies_stand_for_ids_and_ledgers(s: Scenario) -> None:
    buyer, seller = s.unchecked_account(), s.unchecked_account()
    s.node.call(f"/v1/ledgers/{LEDGER}", {"currency": "EUR"}, method="PUT")
    for account, number in ((buyer, "buyer-1"), (seller, "seller-1")):
        s.node.call(f"/v1/accounts/{account}/number", {"account_number": number}, method="PUT")
    named = [
        {"account_number": "buyer-1", "side": "debit", "amount": "10"},
        {"account_number": "seller-1", "currency": "EUR", "side": "credit", "amount": "10"},
    ]
    sale: Json = {"code": 1, "currency": "EUR", "postings": named}
    if s.bench.library.speaks_grpc:
        sale["id"] = new_id()
    s.proxy.follow(scripted(DROP))
    booked = s.call("transaction", **sale)
    expect(booked, "done")
    refund = [{"account_number": "seller-1", "amount": "3"}]
    apply_once(
        s, "refund_transaction", idempotency_key=new_id(), transaction_id=booked["id"], accounts=refund
    )
    expect_totals(s, seller, balance="7")


@case(WITH_WEBHOOKS)
def a_subscriber_gets_the_state_of_the_whole_order(s: Scenario) -> None:
    cursor = s.node.call("/v1/events?cursor=now")["cursor"]
    Order(s).advance("capture", None, "booked", paid=100)
    events = s.call("events", cursor=cursor, types=["transaction.updated"], count=2)["events"]
    require([it.get("state") for it in events] == ["held", "booked"], f"the events are {events}")


@case(CROWDED)
def five_thousand_concurrent_transactions_all_succeed(s: Scenario) -> None:
    # The proxy would be the bottleneck.
    s.use_new_driver(SHANRAQ_ADDRESS=s.node.address)
    # A reference makes the Rust client use REST instead of gRPC.
    variants: list[Json] = [{}, {"reference": "sale"}] if s.bench.library.speaks_grpc else [{}]
    for variant in variants:
        buyer = s.unchecked_account()
        split = postings(buyer, {s.unchecked_account(): 9, s.unchecked_account(): 1})
        sales = [{"id": new_id(), "code": 1, "postings": split, **variant} for _ in range(5000)]
        for outcome in s.call("transactions", transactions=sales)["outcomes"]:
            expect(outcome, "done")
        expect_totals(s, buyer, debits_posted="50000")
