import json
from datetime import datetime
from decimal import Decimal

import pytest

from fake_node import FakeNode, create_all, payment, response, stored_transfer
from shanraq import Client, QueryTransfers


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("amount", 12.0),
        ("amount", Decimal("12.5")),
        ("amount", True),
        ("amount", -1),
        ("amount", 2**128),
        ("user_data_64", 2**64),
        ("ledger", 1.0),
        ("code", 2**16),
        ("not_before", datetime(2030, 1, 1)),
        ("ammount", 1),
    ],
)
def test_an_inexact_value_is_refused_by_name(field: str, value: object) -> None:
    with pytest.raises(ValueError, match=field):
        payment(1, **{field: value})


@pytest.mark.parametrize("value", [float("nan"), Decimal("Infinity"), {1: 2}, object()])
def test_metadata_must_be_json(refusing_address: str, value: object) -> None:
    with pytest.raises(ValueError, match=r"metadata\.price"):
        Client(refusing_address).transfer(payment(1, metadata={"price": value}))


def test_numbers_are_sent_exactly() -> None:
    metadata = {
        "rate": Decimal("0.12345678901234567890123456789010"),
        "big": 2**200,
        "none": None,
        "ok": True,
    }
    with FakeNode(create_all) as node:
        Client(node.address).transfer(payment(1, amount=2**128 - 1, metadata=metadata))
    [sent] = json.loads(node.requests[0].body, parse_float=Decimal)["transfers"]
    assert (sent["amount"], sent["metadata"]) == (str(2**128 - 1), metadata)


def test_responses_are_exact_and_may_come_from_a_later_version() -> None:
    stored = stored_transfer(
        1, amount=str(2**128 - 1), kind="new", flags=["new"], new=1, metadata={"rate": "?"}
    )
    body = json.dumps(stored).replace('"?"', "0.12345678901234567890123456789010").encode()
    with FakeNode(response(200, body)) as node:
        transfer = Client(node.address).get_transfer(1)
    assert transfer.amount == 2**128 - 1
    assert transfer.metadata == {"rate": Decimal("0.12345678901234567890123456789010")}
    assert (transfer.kind, transfer.flags, transfer.model_extra) == ("new", ["new"], {"new": 1})


def test_paging_continues_past_an_empty_page_and_keeps_the_filter() -> None:
    pages = [
        {"transfers": [stored_transfer(1)], "next_page": "t1.1"},
        {"transfers": [], "next_page": "t1.2"},
        {"transfers": [stored_transfer(2)]},
    ]
    with FakeNode(*(response(200, page) for page in pages)) as node:
        transfers = Client(node.address).account_transfers(1, QueryTransfers(code=7), credits=False)
        assert [transfer.id for transfer in transfers] == [1, 2]
    assert node.requests[-1].path == "/v1/accounts/1/transfers?code=7&page=t1.2&debits=true&credits=false"
