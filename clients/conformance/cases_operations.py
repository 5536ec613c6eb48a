"""Cases for the operations, exact numbers, paging, and responses from a newer node."""

from typing import Any

from faults import DROP, Fault, scripted, seeded
from nodes import Json, require
from scenario import LEDGER, PATIENT, RETRYING, Scenario, case, expect, new_id


def expect_totals(s: Scenario, account_id: str, **totals: str) -> None:
    account = s.node.call(f"/v1/accounts/{account_id}")
    require(totals.items() <= account.items(), f"expected the totals {totals}, but the ledger has {account}")


def postings(debit_account_id: str, credits: dict[str, int]) -> list[Json]:
    sides = [(debit_account_id, "debit", sum(credits.values()))]
    sides += [(account_id, "credit", amount) for account_id, amount in credits.items()]
    return [
        {"account_id": id_, "ledger": LEDGER, "side": side, "amount": str(amount)}
        for id_, side, amount in sides
    ]


@case(RETRYING)
def accounts_are_created_once(s: Scenario) -> None:
    s.proxy.follow(seeded(s.seed))
    flags = ["debits_must_not_exceed_credits"]
    accounts: list[Json] = [
        {"id": new_id(), "ledger": LEDGER, "code": 7},
        {"id": new_id(), "ledger": 2**32 - 1, "code": 2**16 - 1, "flags": flags},
    ]
    for _ in range(2):
        expect(s.call("create_accounts", accounts=accounts), "done")
    for account in accounts:
        stored = s.node.call(f"/v1/accounts/{account['id']}")
        require(account.items() <= stored.items(), f"{account} was stored as {stored}")
    changed = accounts[0] | {"code": 8}
    expect(s.call("create_accounts", accounts=[changed]), "not_done", result="exists_with_different_code")


@case(PATIENT)
def a_repeated_transfer_is_done_and_a_changed_one_is_refused(s: Scenario) -> None:
    payment = s.payment()
    for _ in range(2):
        expect(s.transfer(payment), "done", id=payment["id"])
    changed = s.transfer(payment | {"amount": "11"})
    expect(changed, "not_done", result="exists_with_different_amount", conflict=True, new_id_required=False)


@case(PATIENT)
def a_refusal_names_the_result_and_is_not_retried(s: Scenario) -> None:
    empty = s.account(flags=["debits_must_not_exceed_credits"])
    payment = s.payment(debit_account_id=empty)
    expect(s.transfer(payment), "not_done", id=payment["id"], result="exceeds_credits")
    require(len(s.proxy.requests) == 1, f"a refused transfer took {len(s.proxy.requests)} requests")
    expect(s.hold(s.payment(debit_account_id=empty)), "not_done", result="exceeds_credits")
    refused = s.write("transaction", id=new_id(), code=1, postings=postings(empty, {s.payer: 1, s.payee: 2}))
    expect(refused, "not_done", result="exceeds_credits")


@case(RETRYING)
def holds_are_captured_and_voided_once(s: Scenario) -> None:
    s.proxy.follow(seeded(s.seed))
    payee = s.account()
    partial, full, voided = holds = [s.payment(credit_account_id=payee, amount="100") for _ in range(3)]
    for hold in holds:
        expect(s.hold(hold), "done")
    expect_totals(s, payee, credits_pending="300", credits_posted="0")
    expect(s.write("capture", id=new_id(), pending_id=partial["id"], amount="30"), "done")
    expect(s.write("capture", id=new_id(), pending_id=full["id"]), "done")
    expect(s.write("void", id=new_id(), pending_id=voided["id"]), "done")
    expect_totals(s, payee, credits_pending="0", credits_posted="130")
    late = s.write("capture", id=new_id(), pending_id=voided["id"])
    expect(late, "not_done", result="pending_transfer_already_voided")


@case(RETRYING)
def refunds_are_booked_once(s: Scenario) -> None:
    payment = s.payment(amount="100")
    s.book_directly([payment])
    s.proxy.follow(seeded(s.seed))
    for amount in ("30", "40"):
        expect(s.write("refund", id=new_id(), transfer_id=payment["id"], amount=amount), "done")
    expect_totals(s, s.payer, credits_posted="70")
    excessive = s.write("refund", id=new_id(), transfer_id=payment["id"], amount="31")
    expect(excessive, "not_done", result="exceeds_refundable_amount")


@case(RETRYING)
def transactions_are_committed_once(s: Scenario) -> None:
    fees = s.account()
    s.proxy.follow(seeded(s.seed))
    first = new_id()
    for transaction_id in (first, new_id(), first):
        split = postings(s.payer, {s.payee: 2**70, fees: 3})
        expect(s.write("transaction", id=transaction_id, code=1, postings=split), "done")
    expect_totals(s, fees, credits_posted="6")


@case(PATIENT)
def a_transaction_is_done_after_a_lost_response(s: Scenario) -> None:
    s.proxy.follow(scripted(DROP))
    split = postings(s.payer, {s.payee: 5, s.account(): 3})
    expect(s.write("transaction", id=new_id(), code=1, postings=split), "done")


@case(PATIENT)
def large_amounts_and_ids_are_exact(s: Scenario) -> None:
    debtor, creditor = s.account(str(2**128 - 2)), s.account()
    amounts = [str(amount) for amount in (0, 2**53 + 1, 2**63, 2**64 + 1, 2**127 + 1)]
    payments = [
        s.payment(debit_account_id=debtor, credit_account_id=creditor, amount=amount) for amount in amounts
    ]
    payments[0]["id"] = str(2**128 - 2)
    for payment in payments:
        expect(s.transfer(payment), "done", id=payment["id"])
    expect(s.call("list", account_id=debtor, page_size=100), "done", amounts=amounts)
    total = sum(map(int, amounts))
    expect(s.call("balance", account_id=creditor), "done", balance=str(total))
    expect(s.call("balance", account_id=debtor), "done", balance=str(-total))


@case(PATIENT)
def metadata_is_exact(s: Scenario) -> None:
    metadata = {
        "odd": 2**53 + 1,
        "large": 2**64 - 1,
        "rate": 0.1,
        "nested": [{"text": 'Müller "Ш" 💶\n'}, None, True],
    }
    expect(s.transfer(s.payment(metadata=metadata)), "done")


@case(PATIENT)
def an_amount_out_of_range_is_never_sent(s: Scenario) -> None:
    for amount in (-1, 2**128):
        expect(s.transfer(s.payment(amount=str(amount))), "not_done")
    require(not s.proxy.requests, "an amount out of range was sent")


@case(PATIENT)
def a_missing_account_is_invalid(s: Scenario) -> None:
    expect(s.call("balance", account_id=new_id()), "not_done", **s.status(404))
    require(len(s.proxy.requests) == 1, f"a 404 took {len(s.proxy.requests)} requests")


@case(RETRYING)
def paging_returns_every_transfer_once(s: Scenario) -> None:
    payee = s.account()
    expect(s.call("list", account_id=payee, page_size=5), "done", ids=[])
    payments = s.payments(21, credit_account_id=payee)
    s.book_directly(payments)
    ids, amounts = [payment["id"] for payment in payments], [payment["amount"] for payment in payments]
    for page_size, plan in ((7, scripted()), (5, seeded(s.seed))):
        s.proxy.follow(plan)
        expect(s.call("list", account_id=payee, page_size=page_size), "done", ids=ids, amounts=amounts)
        require(len(s.proxy.requests) >= len(ids) / page_size, f"the page size {page_size} was ignored")


def add_unknown_members(value: Any) -> None:  # noqa: ANN401 - any JSON value
    """Adds a field to every object, and a flag to every list of flags."""
    if isinstance(value, dict | list):
        for member in value.values() if isinstance(value, dict) else value:
            add_unknown_members(member)
    if isinstance(value, dict):
        value.get("flags", []).append("flag_from_the_future")
        value["field_from_the_future"] = {"values": [1.5, None, 2**70]}


@case(PATIENT)
def unknown_fields_and_flags_are_tolerated(s: Scenario) -> None:
    payee = s.account()
    s.proxy.follow(lambda _: Fault("unknown fields", rewrite=add_unknown_members))
    payment = s.payment(credit_account_id=payee)
    expect(s.call("create_accounts", accounts=[{"id": new_id(), "ledger": LEDGER, "code": 1}]), "done")
    expect(s.transfer(payment), "done")
    expect(s.call("balance", account_id=payee), "done", balance="10")
    expect(s.call("list", account_id=payee, page_size=10), "done", ids=[payment["id"]])
    expect(s.call("balance", account_id=new_id()), "not_done", status=404)
    expect(s.write("refund", id=new_id(), transfer_id=payment["id"], amount="1"), "done")
    expect(s.write("transaction", id=new_id(), code=1, postings=postings(s.payer, {payee: 1})), "done")


@case(PATIENT)
def an_unknown_result_code_is_a_readable_refusal(s: Scenario) -> None:
    def rename_result(document: Json) -> None:
        for item in document.get("results", [document]):
            item["result"] = "result_from_the_future"

    s.proxy.follow(scripted(Fault("unknown result", rewrite=rename_result)))
    expect(s.transfer(s.payment(credit_account_id=new_id())), "not_done", result="result_from_the_future")
