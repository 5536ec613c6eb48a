import json
from datetime import UTC, date, datetime
from decimal import Decimal
from urllib.parse import parse_qsl, urlsplit

import pytest

from fake_node import DROP, FakeNode, response, results
from shanraq import Client, Refused

PLACEMENT = response(200, {"shards": [{"weight": 1}]})


def test_a_retry_opens_the_same_account() -> None:
    with FakeNode(PLACEMENT, DROP, results("exists")) as node:
        id = Client(node.address).open_account("Ada", "EUR", customer=7, overdraft_limit=500)
    parts = {"name": "Ada", "currency": "EUR", "kind": "customer", "customer": "7", "overdraft_limit": "500"}
    assert [json.loads(it.body) for it in node.requests[1:]] == [{"accounts": [{"id": str(id), **parts}]}] * 2


def test_a_key_leaves_the_id_of_an_account_to_the_node() -> None:
    with FakeNode(results("created", id="9")) as node:
        assert Client(node.address).open_account("Cash", "EUR", kind="asset", idempotency_key="cash") == 9
    [request] = node.requests
    assert request.headers["Idempotency-Key"] == "cash"
    assert json.loads(request.body) == {"accounts": [{"name": "Cash", "currency": "EUR", "kind": "asset"}]}


def test_an_account_with_another_name_is_a_conflict() -> None:
    with FakeNode(results("exists_with_different_name")) as node, pytest.raises(Refused) as caught:
        Client(node.address).open_account("Ada", "EUR", id=1)
    assert caught.value.is_conflict


def test_a_statement_has_exact_amounts_and_takes_days_or_times() -> None:
    time, amount = "2026-12-01T10:00:00.123456789+05:00", f"{2**100}.05"
    entry = {
        "timestamp": time,
        "status": "booked",
        "direction": "debit",
        "amount": amount,
        "transfer_id": "7",
        "code": 1,
        "other_name": None,
        "remittance": "Invoice 17",
        "references": [],
    }
    document = {
        **{"account_id": "1", "currency": "EUR", "scale": 2, "from": time, "to": time, "created": time},
        **{"opening_balance": "0.00", "closing_balance": f"-{amount}", "entries": [entry]},
        **{"total_credits": "0.00", "total_debits": amount},
    }
    with FakeNode(response(200, document)) as node:
        client = Client(node.address)
        statement = client.statement(
            1, start=date(2026, 12, 1), end=datetime(2026, 12, 2, tzinfo=UTC), time_zone="+05:00"
        )
        with pytest.raises(ValueError, match="end must have a time zone"):
            client.statement(1, end=datetime(2026, 12, 2))
    assert statement.closing_balance == Decimal(f"-{amount}")
    assert statement.start == datetime(2026, 12, 1, 5, 0, 0, 123456, UTC)
    assert [(it.transfer_id, it.amount) for it in statement.entries] == [(7, Decimal(amount))]
    url = urlsplit(node.requests[0].path)
    assert url.path == "/v1/accounts/1/statement"
    assert dict(parse_qsl(url.query)) == {
        "format": "json",
        "pending": "false",
        "from": "2026-12-01",
        "to": "2026-12-02T00:00:00+00:00",
        "time_zone": "+05:00",
    }
