"""Cases for accounting dates, and for follow-ups of an id that names two payments."""

from cases_accounts import LINKED, expect_stored
from cases_operations import expect_totals, postings
from cases_payments import Order, after_a_lost_response
from nodes import Json
from scenario import WITH_WEBHOOKS, Scenario, case, expect, new_id

DATED = {"accounting_date": "2020-03-10"}
# The same day in the form of rules version 10.
MARKED: Json = {"user_data_64": str(int.from_bytes(b"\xffACCDATE")), "user_data_32": 1_583_884_799}


def own_accounts(s: Scenario) -> Json:
    return {"debit_account_id": s.unchecked_account(), "credit_account_id": s.unchecked_account()}


@case(WITH_WEBHOOKS)
def payments_captures_and_reversals_have_accounting_dates(s: Scenario) -> None:
    accounts = own_accounts(s)
    transfer = s.payment(**accounts, **DATED)
    expect(after_a_lost_response(s, "transfers", transfers=[transfer])["outcomes"][0], "done")
    expect_stored(s, f"/v1/transfers/{transfer['id']}", DATED)

    def book(op: str, **fields: object) -> str:
        id = new_id()
        if op == "hold":
            expect(after_a_lost_response(s, op, transfer=s.payment(id=id, **accounts, **DATED)), "done", op)
        else:
            expect(after_a_lost_response(s, op, id=id, **fields, **DATED), "done", op)
        expect_stored(s, f"/v1/transfers/{id}", DATED)
        return id

    book("reverse", transfer_id=book("capture", pending_id=book("hold")))
    book("capture_transfer", transfer_id=book("hold"))
    sale = postings(accounts["debit_account_id"], {accounts["credit_account_id"]: 5})
    book("reverse_transaction", transaction_id=book("transaction", code=1, postings=sale))
    book("capture_transaction", transaction_id=Order(s).id)


@case(WITH_WEBHOOKS)
def a_repeated_chain_of_transfers_is_done_unless_a_date_differs(s: Scenario) -> None:
    accounts = own_accounts(s)
    members: list[Json] = [LINKED, LINKED | DATED, LINKED | MARKED, {}]
    chain = [s.payment(**accounts, **it) for it in members]
    expect(after_a_lost_response(s, "create_transfers", transfers=chain), "done")

    def repeat(index: int, stated: Json) -> Json:
        changed = s.payment(id=chain[index]["id"], flags=chain[index].get("flags"), **accounts, **stated)
        # The members before a difference may report only that the chain failed.
        return s.call("create_transfers", transfers=[chain[0], changed, *chain[index + 1 :]])

    expect(repeat(1, {"accounting_date": "2020-3-10"}), "done")
    expect(repeat(2, DATED), "done")
    later = {"accounting_date": "2020-03-11"}
    for index, stated, bits in (1, later, 32), (2, later, 32), (1, {}, 64), (2, {}, 64), (3, DATED, 64):
        result = f"exists_with_different_user_data_{bits}"
        expect(repeat(index, stated), "not_done", f"{index}, {stated}", result=result)


@case(WITH_WEBHOOKS)
def a_follow_up_can_prefer_the_transfer_of_an_ambiguous_id(s: Scenario) -> None:
    accounts = own_accounts(s)

    def follow_up(op: str, original: str, **fields: object) -> None:
        request = {"id": new_id(), "transfer_id": original, **fields}
        expect(s.call(op, **request), "not_done", op, status=400)
        expect(after_a_lost_response(s, op, **request, prefer_transfer=True), "done", op)

    hold, paid = s.payment(**accounts, flags=["pending"]), s.payment(**accounts)
    s.node.create("transfers", [hold, paid])
    for shared in hold, paid:
        expect(s.call("capture_transaction", id=shared["id"], transaction_id=Order(s).id), "done")
    follow_up("adjust_transfer", hold["id"], add_amount="5")
    follow_up("capture_transfer", hold["id"], amount="4", final=False)
    follow_up("void_transfer", hold["id"])
    follow_up("refund", paid["id"], amount="3")
    follow_up("reverse", paid["id"])
    expect_totals(
        s, accounts["debit_account_id"], debits_pending="0", debits_posted="14", credits_posted="10"
    )
