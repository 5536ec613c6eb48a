import json
from typing import Any

import pytest

from fake_node import FakeNode, response, results
from shanraq import Client, NewTransfer, Party

TEXTS: dict[str, Any] = {"remittance": "Invoice 17", "end_to_end_id": "E-17", "purpose": "SUPP"}
DETAILS = {"creditor": Party(name="Alder"), "debtor": Party(account_number="7"), **TEXTS}
SENT = {"creditor": {"name": "Alder"}, "debtor": {"account_number": "7"}, **TEXTS}


def test_a_transfer_needs_no_ledger_and_no_code() -> None:
    transfer = NewTransfer(id=3, debit_account_id=1, credit_account_id=2, amount=5, currency="EUR", **DETAILS)
    with FakeNode(results("created")) as node:
        Client(node.address).transfer(transfer)
    fields = {"id": "3", "debit_account_id": "1", "credit_account_id": "2", "amount": "5", "currency": "EUR"}
    assert json.loads(node.requests[0].body) == {"transfers": [fields | SENT]}


@pytest.mark.parametrize("method", ["capture", "void"])
def test_the_end_of_a_hold_takes_details_and_a_currency(method: str) -> None:
    with FakeNode(results("created")) as node:
        getattr(Client(node.address), method)(1, id=2, currency="EUR", **DETAILS)
    [sent] = json.loads(node.requests[0].body)["transfers"]
    assert sent == {**sent, **SENT, "currency": "EUR"}


@pytest.mark.parametrize(
    "method",
    [
        "capture_transfer",
        "void_transfer",
        "refund",
        "reverse",
        "capture_transaction",
        "void_transaction",
        "refund_transaction",
        "reverse_transaction",
    ],
)
def test_every_later_step_takes_details(method: str) -> None:
    amount = {"amount": "5"} if method == "refund" else {}
    booking = {"id": "2", "status": "booked", "timestamp": "1", "repeated": False}
    with FakeNode(response(200, booking)) as node:
        call = getattr(Client(node.address), method)
        call(1, id=2, **amount, **DETAILS)
        with pytest.raises(ValueError, match="remitance"):
            call(1, id=2, **amount, remitance="Invoice 17")
    assert [json.loads(it.body) for it in node.requests] == [{"id": "2", **amount, **SENT}]
