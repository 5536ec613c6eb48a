from decimal import Decimal
from typing import Any

import pytest

from fake_node import FakeNode, payment, problem, response, results, stored_transfer
from shanraq import Client, NewAccount, Unknown

REPLAYED = results("exists", "linked_event_failed")
FIRST = stored_transfer(1, flags=["linked"])
HOLD = stored_transfer(7, flags=["pending"], amount="9", user_data_64="3")
CAPTURE = {"flags": ["post_pending_transfer"], "pending_id": 7}
DETAILS = {"creditor": {"account_number": "7", "bank_name": "Alder"}, "purpose": "SALA"}
STORED_DETAILS = {"creditor_account": "7", "creditor_agent_name": "Alder", "purpose": "SALA"}
DATED = {"accounting_date": "2020-03-10"}
MARKED = {"user_data_64": int.from_bytes(b"\xffACCDATE"), "user_data_32": 1_583_884_799}


@pytest.mark.parametrize(
    ("requested", "stored", "result"),
    [
        ({}, {}, "exists"),
        ({}, None, "linked_event_failed"),
        ({}, {"amount": "4"}, "exists_with_different_amount"),
        ({}, {"flags": ["pending"]}, "exists_with_different_flags"),
        ({}, {"metadata": {"a": 1}}, "exists_with_different_metadata"),
        ({"metadata": {"a": 0.1, "b": Decimal(2)}}, {"metadata": {"b": 2, "a": 0.1}}, "exists"),
        ({"ledger": None, "code": None}, {"ledger": 978}, "exists"),
        ({"code": None}, {"code": 2}, "exists_with_different_code"),
        (DATED, DATED | MARKED, "exists"),
        (MARKED, DATED | MARKED, "exists"),
        ({}, DATED | MARKED, "exists_with_different_user_data_64"),
        ({"accounting_date": "2020-03-11"}, DATED | MARKED, "exists_with_different_user_data_32"),
        (DETAILS, {"metadata": STORED_DETAILS}, "exists"),
        (
            DETAILS,
            {"metadata": {**STORED_DETAILS, "creditor_account": "8"}},
            "exists_with_different_metadata",
        ),
        ({"flags": ["balancing_debit"]}, {"flags": ["balancing_debit"], "amount": "4"}, "exists"),
        ({**CAPTURE, "amount": 2**128 - 1, "code": 0}, {**CAPTURE, "amount": 9, "user_data_64": 3}, "exists"),
        ({**CAPTURE, "amount": 2**128 - 1}, {**CAPTURE, "user_data_64": 3}, "exists_with_different_amount"),
    ],
)
def test_a_replayed_chain_is_compared_with_the_stored_one(
    requested: dict[str, Any], stored: dict[str, Any] | None, result: str
) -> None:
    records = [FIRST, HOLD] if stored is None else [FIRST, HOLD, stored_transfer(2, **stored)]
    with FakeNode(REPLAYED, response(200, {"transfers": records})) as node:
        receipts = Client(node.address).create_transfers(
            [payment(1, flags=["linked"]), payment(2, **requested)]
        )
    assert [receipt.result for receipt in receipts] == ["exists", result]


@pytest.mark.parametrize(
    "lookup", [problem(403), response(200, {"accounts": []})], ids=["forbidden", "hidden"]
)
def test_a_replayed_chain_that_cannot_be_read_is_unknown(lookup: bytes) -> None:
    chain = [NewAccount(id=1, ledger=1, code=1, flags=["linked"]), NewAccount(id=2, ledger=1, code=1)]
    with FakeNode(REPLAYED, lookup) as node, pytest.raises(Unknown) as caught:
        Client(node.address).create_accounts(chain)
    assert caught.value.ids == (1, 2)


@pytest.mark.parametrize(("code", "result"), [(65502, "exists"), (65503, "exists_with_different_code")])
def test_a_replayed_account_is_compared_with_the_defaults_of_its_kind(code: int, result: str) -> None:
    totals = ["debits_pending", "debits_posted", "credits_pending", "credits_posted", "balance", "available"]
    stored = {
        **dict.fromkeys([*totals, "user_data_64", "user_data_32", "timestamp"], "0"),
        **{"ledger": 978, "code": code, "user_data_128": "17", "normal_side": "credit"},
        "flags": ["debits_must_not_exceed_credits"],
    }
    chain = [
        NewAccount(id=1, currency="EUR", flags=["linked"]),
        NewAccount(id=2, currency="EUR", customer=17),
    ]
    with FakeNode(REPLAYED, response(200, {"accounts": [{**stored, "id": id} for id in "12"]})) as node:
        assert Client(node.address).create_accounts(chain)[1].result == result
