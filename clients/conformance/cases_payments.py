"""Cases for previews, held transactions, reversals, references, idempotency keys and the other routes."""

import time

from cases_operations import expect_totals, postings
from faults import DROP, FORBIDDEN, RESET, UNAVAILABLE, Fault, scripted
from nodes import HANG_GUARD_S, Json, ScreeningNode, WebhookNode, require
from scenario import SCREENING, WITH_WEBHOOKS, Scenario, case, expect, new_id


def after_a_lost_response(s: Scenario, op: str, **fields: object) -> Json:
    s.proxy.follow(scripted(DROP))
    return s.call(op, **fields)


class Order:
    """A held transaction of 90 for a seller and a fee of 10."""

    def __init__(self, s: Scenario) -> None:
        self.s, self.id, self.buyer = s, new_id(), s.unchecked_account()
        self.seller, self.fees = s.unchecked_account(), s.unchecked_account()
        split = postings(self.buyer, {self.seller: 90, self.fees: 10})
        expect(
            after_a_lost_response(s, "transaction", id=self.id, code=1, postings=split, pending=True), "done"
        )
        self.legs = [leg["id"] for leg in s.node.call(f"/v1/transactions/{self.id}")["transfers"]]

    def follow_up(self, verb: str, amounts: list[int] | None = None) -> Json:
        fields: Json = {"id": new_id(), "transaction_id": self.id}
        if amounts is not None:
            pairs = zip(self.legs, amounts, strict=False)
            fields["transfers"] = [{"transfer_id": leg, "amount": str(amount)} for leg, amount in pairs]
        return self.s.call(f"{verb}_transaction", **fields)

    def advance(self, verb: str, amounts: list[int] | None, state: str, paid: int) -> None:
        self.s.proxy.follow(scripted(DROP))
        expect(self.follow_up(verb, amounts), "done")
        expect(self.s.call("transaction_state", id=self.id), "done", state=state)
        expect_totals(self.s, self.buyer, balance=str(-paid), debits_pending="0")


@case(WITH_WEBHOOKS)
def a_held_transaction_is_captured_refunded_and_reversed_once(s: Scenario) -> None:
    order = Order(s)
    order.advance("capture", [45, 5], "booked", paid=50)
    order.advance("refund", [9, 1], "partly_refunded", paid=40)
    order.advance("reverse", None, "refunded", paid=0)


@case(WITH_WEBHOOKS)
def a_key_and_one_amount_suffice_to_capture_and_refund_an_order(s: Scenario) -> None:
    order = Order(s)
    steps: list[tuple[str, Json]] = [
        ("capture", {"amount": "50"}),
        ("refund", {"amount": "20"}),
        ("refund", {"accounts": [{"account_id": order.seller, "amount": "7"}]}),
    ]
    for verb, portion in steps:
        fields = {"transaction_id": order.id, "idempotency_key": new_id(), **portion}
        first = after_a_lost_response(s, f"{verb}_transaction", **fields)
        expect(first, "done")
        expect(s.call(f"{verb}_transaction", **fields), "done", id=first["id"])
        require(s.node.find(f"/v1/transactions/{first['id']}"), f"{first} names no transaction")
    expect_totals(s, order.seller, balance="20")
    expect_totals(s, order.fees, balance="3")


@case(WITH_WEBHOOKS)
def a_refund_that_a_delayed_attempt_could_still_book_is_unknown(s: Scenario) -> None:
    order = Order(s)
    expect(order.follow_up("reverse"), "not_done", result="transfer_not_refundable")
    s.proxy.follow(scripted(RESET))
    expect(order.follow_up("reverse"), "unknown")


@case(WITH_WEBHOOKS)
def concurrent_calls_that_share_no_request_queue_for_connections(s: Scenario) -> None:
    s.proxy.follow(scripted(then=Fault("slow response", delay_s=0.2)))
    for outcome in s.transfers([s.payment(idempotency_key=new_id()) for _ in range(400)]):
        expect(outcome, "done")
    # A pool may open a connection just before another becomes idle.
    require(s.proxy.accepted <= 2 * 64, f"400 calls opened {s.proxy.accepted} connections")


@case(WITH_WEBHOOKS)
def a_voided_transaction_cannot_be_captured(s: Scenario) -> None:
    order = Order(s)
    order.advance("void", None, "voided", paid=0)
    expect(order.follow_up("capture"), "not_done", result="pending_transfer_already_voided", conflict=False)


@case(WITH_WEBHOOKS)
def an_empty_list_of_legs_never_means_all(s: Scenario) -> None:
    order = Order(s)
    expect(order.follow_up("capture", []), "not_done")
    order.advance("capture", None, "booked", paid=100)
    expect(order.follow_up("refund", []), "not_done")


@case(WITH_WEBHOOKS)
def previews_book_nothing(s: Scenario) -> None:
    expect(after_a_lost_response(s, "preview", transfer=s.payment()), "done", accepted=True, result="created")
    split = postings(s.account(flags=["debits_must_not_exceed_credits"]), {s.payee: 5})
    preview = s.call("preview_transaction", id=new_id(), code=1, postings=split)
    expect(preview, "done", accepted=False, result="exceeds_credits")


@case(WITH_WEBHOOKS)
def payments_are_found_by_reference_across_pages(s: Scenario) -> None:
    reference = f"order #{new_id()} ü"
    *earlier, last = s.payments(21, reference=reference)
    s.book_directly(earlier)
    expect(s.transfer(last), "done")
    s.proxy.follow(scripted(DROP))
    expect(s.write("reverse", id=new_id(), transfer_id=last["id"]), "done")
    ids = [payment["id"] for payment in (last, *reversed(earlier))]
    expect(s.call("payments", reference=reference), "done", ids=ids, states=["refunded"] + ["booked"] * 20)


@case(WITH_WEBHOOKS)
def a_scheduled_transfer_is_cancelled(s: Scenario) -> None:
    payment = s.payment(not_before=str(time.time_ns() + 86_400 * 10**9))
    s.book_directly([payment])
    expect(
        s.call("cancel", ids=[payment["id"], new_id()]), "done", results=["cancelled", "transfer_not_found"]
    )


@case(WITH_WEBHOOKS)
def concurrent_transfers_keep_their_own_idempotency_keys(s: Scenario) -> None:
    keyed = [s.payment(idempotency_key=f"order {new_id()}") for _ in range(5)]
    for outcome in s.transfers(keyed + s.payments(5)) + s.transfers(keyed):
        expect(outcome, "done")
    for outcome in s.transfers([payment | {"id": new_id()} for payment in keyed]):
        expect(outcome, "not_done", conflict=True, new_id_required=False)
    refund = {"transfer_id": keyed[0]["id"], "amount": "1", "idempotency_key": new_id()}
    expect(s.write("refund", id=new_id(), **refund), "done")
    expect(s.write("refund", id=new_id(), **refund), "not_done", conflict=True)


@case(WITH_WEBHOOKS)
def an_idempotency_key_resolves_an_unknown_outcome(s: Scenario) -> None:
    payer, payee = s.unchecked_account(), s.unchecked_account()
    # The Rust client's types always have an id. For the others, the node derives it.
    needs_id = s.bench.library.speaks_grpc
    accounts = {"debit_account_id": payer, "credit_account_id": payee}
    payment = s.payment(id=new_id() if needs_id else None, idempotency_key=new_id(), **accounts)
    s.proxy.follow(scripted(DROP, FORBIDDEN))
    lost, repeated = (s.call("transfers", transfers=[payment])["outcomes"][0] for _ in range(2))
    expect(lost, "unknown")
    expect(repeated, "done", id=s.node.history(payer)[0]["id"])
    sale = {"code": 1, "postings": postings(payer, {payee: 5}), "idempotency_key": new_id()}
    if needs_id:
        sale["id"] = new_id()
    expect(s.call("transaction", **sale), "done", id=s.call("transaction", **sale)["id"])
    expect_totals(s, payee, credits_posted="15")


@case(WITH_WEBHOOKS)
def an_empty_idempotency_key_is_not_ignored(s: Scenario) -> None:
    expect(s.transfer(s.payment(idempotency_key="")), "not_done")


@case(WITH_WEBHOOKS)
def a_generic_request_is_repeated_only_if_that_is_safe(s: Scenario) -> None:
    path = f"/v1/accounts/{s.payer}"
    expect(after_a_lost_response(s, "request", method="GET", path=path), "done", body=s.node.call(path))
    accounts = [{"id": new_id(), "ledger": 1, "code": 1}]
    change = {"method": "POST", "path": "/v1/accounts", "body": {"accounts": accounts}}
    s.proxy.follow(scripted(UNAVAILABLE, DROP))
    expect(s.call("request", **change), "unknown")
    expect(after_a_lost_response(s, "request", **change, idempotency_key=new_id()), "done")


@case(WITH_WEBHOOKS)
def events_from_now_include_the_next_transfer(s: Scenario) -> None:
    s.proxy.follow(scripted(UNAVAILABLE))
    payment = s.payment(debit_account_id=s.unchecked_account(), credit_account_id=s.unchecked_account())
    [event] = s.call("events", cursor="now", count=1, transfer=payment)["events"]
    require(event["transfer_id"] == payment["id"], f"the first event is {event}")


@case(WITH_WEBHOOKS)
def a_reversal_never_becomes_a_proposal(s: Scenario) -> None:
    s.call("reverse", id=new_id(), transfer_id=new_id())
    headers = [it.headers.get("shanraq-propose") for it in s.proxy.requests if it.path.endswith("/reversal")]
    require(headers == ["false"], f"a later approval could book the refused reversal: {headers}")


@case(SCREENING)
def a_hit_waits_for_review_only_after_an_opt_in(s: Scenario) -> None:
    metadata = {"payee": ScreeningNode.LISTED_NAME}
    hit = s.payment(metadata=metadata, review=True)
    *others, waiting = s.transfers([*s.payments(10), *s.payments(3, review=True), hit])
    for outcome in others:
        expect(outcome, "done")
    expect(waiting, "unknown", id=hit["id"])
    require(waiting.get("proposal"), f"{waiting} names no proposal")
    sizes = [len(it.transfers) for it in s.proxy.requests if "shanraq-review" in it.headers]
    require(set(sizes) == {1}, f"the requests that opted in have {sizes} transfers")
    s.proxy.follow(scripted(DROP))
    expect(s.transfer(hit), "unknown", proposal=waiting["proposal"])

    [opened] = s.node.call(f"/v1/compliance/cases?open=true&account_id={s.payee}")["cases"]
    refused = s.payment(metadata=metadata, debit_account_id=s.account(), credit_account_id=s.account())
    expect(s.transfer(refused), "not_done", new_id_required=True)

    s.node.call(f"/v1/compliance/cases/{opened['id']}/steps", {"step": "clear", "note": "a namesake"})
    give_up_at = time.monotonic() + HANG_GUARD_S
    while not s.node.find(f"/v1/transfers/{hit['id']}"):
        require(time.monotonic() < give_up_at, "the cleared payment was not booked")
        time.sleep(0.05)
    expect(s.transfer(hit), "done")


@case(WITH_WEBHOOKS)
def webhooks_are_managed_and_never_created_twice(s: Scenario) -> None:
    assert isinstance(s.node, WebhookNode)
    managed = s.call("manage_webhook", url=s.node.endpoint)
    expect(managed, "done", types=[], batch_maxes=[7], state="removed")
    require(len(set(filter(None, managed["secrets"]))) == 2, "the secret was not rotated")
    require(managed["test_error"], "a test of a closed port has no error")
    declined = [it.path for it in s.proxy.requests if it.headers.get("shanraq-propose") == "false"]
    require(not declined, f"{declined} could never be approved")
    expect(after_a_lost_response(s, "manage_webhook", url=s.node.endpoint), "unknown")
    require(len(s.proxy.requests) == 1, "the creation was repeated")
