"""Cases for accounts that open in one call, for the details of payments, and for statements."""

from datetime import datetime

from cases_holds import apply_once
from cases_operations import postings
from cases_payments import after_a_lost_response
from faults import DROP, FORBIDDEN, problem, scripted
from nodes import Json, require
from scenario import SHARDED, WITH_WEBHOOKS, Scenario, case, expect, new_id

LINKED = {"flags": ["linked"]}


def expect_stored(s: Scenario, path: str, fields: Json) -> None:
    stored = s.node.call(path)
    require(all(stored.get(name) == value for name, value in fields.items()), f"{stored} lacks {fields}")


@case(SHARDED)
def an_account_opens_once_with_all_its_parts(s: Scenario) -> None:
    customer = new_id()
    parts = {"name": "Ada Wren", "account_number": "ada-1", "overdraft_limit": "500", "metadata": {"a": 1}}
    opening = {"currency": "KZT", "customer": customer, **parts}
    s.proxy.follow(scripted(DROP, FORBIDDEN))
    # The Rust client never chooses an id.
    own_id = {"id": new_id()} if s.bench.library.speaks_grpc else {}
    lost = s.call("open_account", **opening, **own_id)
    expect(lost, "unknown")
    expect(after_a_lost_response(s, "open_account", id=lost["id"], **opening), "done", id=lost["id"])
    expect_stored(s, f"/v1/accounts/{lost['id']}", {**parts, "user_data_128": customer, "ledger": 398})
    renamed = s.call("open_account", id=lost["id"], name="Ada Finch", currency="KZT", customer=customer)
    expect(renamed, "not_done", conflict=True)

    cash = {"name": "Cash", "currency": "KZT", "kind": "asset", "idempotency_key": new_id()}
    apply_once(s, "open_account", **cash)
    expect_stored(s, f"/v1/accounts/{s.call('open_account', **cash)['id']}", {"normal_side": "debit"})


@case(WITH_WEBHOOKS)
def an_opening_waits_for_approval_only_after_an_opt_in(s: Scenario) -> None:
    opening = {"id": new_id(), "name": "Ada Wren", "currency": "KZT", "overdraft_limit": "500"}
    s.proxy.follow(scripted(problem(403, "API-0060"), problem(403, "API-0060", proposal="7")))
    expect(s.call("open_account", **opening), "not_done", status=403)
    expect(s.call("open_account", **opening, review=True), "unknown", proposal="7", id=opening["id"])
    headers = [it.headers.get("shanraq-propose") for it in s.proxy.requests]
    require(headers == ["false", "true"], f"the requests have Shanraq-Propose: {headers}")
    expect(s.call("open_account", **opening, review=True), "done")


@case(WITH_WEBHOOKS)
def a_repeated_chain_of_openings_is_done_unless_a_part_differs(s: Scenario) -> None:
    iban = "de89 3704 0044 0532 0130 00"
    members: list[Json] = [
        {"name": "Cash", "kind": "asset", **LINKED},
        {"name": " Ada Wren ", "account_number": iban, "overdraft_limit": "5", **LINKED},
        {"customer": new_id(), **LINKED},
        {"name": "Fees", "kind": "income"},
    ]
    chain = [{"id": new_id(), "currency": "KZT", **it} for it in members]
    expect(after_a_lost_response(s, "create_accounts", accounts=chain), "done")
    for part, value in ("name", "Ada Finch"), ("account_number", "ada-2"), ("overdraft_limit", "6"):
        changed = s.call("create_accounts", accounts=[chain[0], chain[1] | {part: value}, *chain[2:]])
        expect(changed, "not_done", result=f"exists_with_different_{part}")


@case(WITH_WEBHOOKS)
def every_kind_of_payment_states_its_details(s: Scenario) -> None:
    payer, payee = s.unchecked_account(), s.unchecked_account()

    def details() -> Json:
        creditor = {"name": "Alder Supplies", "account_number": "DE89370400440532013000", "town": "Köln"}
        texts = {"remittance": "Invoice 17", "end_to_end_id": f"e{new_id()[-4:]}", "purpose": "SUPP"}
        return {"debtor": {"name": "Ada Wren", "bank": "COBADEFFXXX"}, "creditor": creditor, **texts}

    def book(op: str, **fields: object) -> str:
        id, stated = new_id(), details()
        if op == "hold":
            transfer = s.payment(id=id, debit_account_id=payer, credit_account_id=payee, **stated)
            expect(after_a_lost_response(s, op, transfer=transfer), "done", op)
        else:
            expect(after_a_lost_response(s, op, id=id, **fields, **stated), "done", op)
        # A void shows the parties of its hold, which are the same.
        transfer = s.node.find(f"/v1/transactions/{id}") or {"transfers": [{"id": id}]}
        expect_stored(s, f"/v1/transfers/{transfer['transfers'][0]['id']}", stated)
        return id

    captured = book("capture", pending_id=book("hold"))
    book("refund", transfer_id=captured, amount="1")
    book("void", pending_id=book("hold"))
    book("capture_transfer", transfer_id=book("hold"))
    order = book("transaction", code=1, postings=postings(payer, {payee: 5}), pending=True)
    book("capture_transaction", transaction_id=order)
    book("refund_transaction", transaction_id=order, amount="1")
    book("reverse_transaction", transaction_id=order)


@case(WITH_WEBHOOKS)
def a_statement_has_exact_amounts_and_takes_days_or_times(s: Scenario) -> None:
    bank, ada = new_id(), new_id()
    accounts = [{"id": bank, "name": "Cash", "kind": "asset"}, {"id": ada, "name": "Ada Wren"}]
    s.node.create("accounts", [{"currency": "KZT", **it} for it in accounts])
    deposit = {"id": new_id(), "debit_account_id": bank, "credit_account_id": ada, "amount": f"{2**70}05"}
    hold = {"id": new_id(), "debit_account_id": ada, "credit_account_id": bank, "amount": "50"}
    deposit |= {"remittance": "Salary", "end_to_end_id": "e-1"}
    s.node.create("transfers", [deposit, {**hold, "flags": ["pending"]}])
    total = f"{2**70}.05"
    booked = [deposit["id"], "booked", "credit", total, "Salary", "e-1"]
    whole = after_a_lost_response(s, "statement", account_id=ada)
    expect(whole, "done", owner="Ada Wren", closing_balance=total, entries=[booked])

    period = {"from": "2020-01-01", "to": "2200-01-01T00:00:00Z", "time_zone": "+05:00"}
    with_holds = s.call("statement", account_id=ada, pending=True, **period)
    if "from" in with_holds:
        with_holds["from_s"] = datetime.fromisoformat(with_holds["from"]).timestamp()
    expect(with_holds, "done", from_s=1_577_818_800)
    held = [hold["id"], "pending", "debit", "0.50"]
    require([it[:4] for it in with_holds["entries"]] == [booked[:4], held], f"the statement is {with_holds}")
    expect(s.call("statement", account_id=ada, to="2020-01-01"), "done", closing_balance="0.00", entries=[])
    expect(s.call("statement", account_id=new_id()), "not_done", status=404)


@case(SHARDED)
def a_customer_is_corrected_and_added_up(s: Scenario) -> None:
    customer, bank, wallet, savings = new_id(), new_id(), new_id(), new_id()
    own = {"name": "Ada Wren", "customer": customer, "overdraft_limit": str(2**71)}
    accounts = [{"id": bank, "kind": "liability"}, {"id": wallet, **own}, {"id": savings, **own}]
    s.node.create("accounts", [{"currency": "KZT", **it} for it in accounts])
    debit = {"debit_account_id": wallet, "credit_account_id": bank}
    hold = {"id": new_id(), **debit, "amount": "5", "flags": ["pending"]}
    s.node.create("transfers", [{"id": new_id(), **debit, "amount": str(2**70)}, hold])
    totals = [["KZT", str(-(2**70)), str(-(2**70) - 5)]]
    expect(after_a_lost_response(s, "customer_totals", customer=customer), "done", totals=totals)

    holder = {"name": "Ada Finch", "address": "Abay 5, Almaty, KZ", "date_of_birth": "1990-02-03"}
    corrected = after_a_lost_response(s, "correct_customer", customer=customer, **holder)
    expect(corrected, "done")
    require(sorted(corrected["account_ids"]) == [wallet, savings], f"the response is {corrected}")
    expect(after_a_lost_response(s, "correct_account", account_id=savings, name="Ada Lark"), "done")
    expect_stored(s, f"/v1/accounts/{wallet}", holder)
    expect_stored(s, f"/v1/accounts/{savings}", holder | {"name": "Ada Lark"})
    expect(s.call("correct_customer", customer=new_id(), name="Ada Lark"), "not_done", status=404)
    expect(s.call("correct_account", account_id=wallet, date_of_birth="1899-01-01"), "not_done", status=400)

    s.proxy.follow(scripted(problem(403, "API-0060"), problem(403, "API-0060", proposal="7")))
    expect(s.call("correct_customer", customer=customer, **holder), "not_done", status=403)
    expect(s.call("correct_customer", customer=customer, **holder, review=True), "unknown", proposal="7")
    headers = [it.headers.get("shanraq-propose") for it in s.proxy.requests]
    require(headers == ["false", "true"], f"the requests have Shanraq-Propose: {headers}")
