"""Every signature here is made by the reference implementation of Standard Webhooks."""

import base64
import json
from datetime import UTC, datetime

import pytest
from standardwebhooks import Webhook

from fake_node import event
from shanraq import InvalidWebhook, verify_webhook

SECRET, OTHER_SECRET = (f"whsec_{base64.b64encode(bytes(range(size))).decode()}" for size in (32, 24))
NOW = 1_800_000_000
BODY = json.dumps(event(1, note="Müller"), ensure_ascii=False)


def sign(body: str = BODY, secret: str = SECRET) -> dict[str, str]:
    signature = Webhook(secret).sign("msg_1", datetime.fromtimestamp(NOW, UTC), body)
    return {"Webhook-Id": "msg_1", "WEBHOOK-TIMESTAMP": str(NOW), "webhook-signature": signature}


@pytest.mark.parametrize("body", [BODY, BODY.encode()])
@pytest.mark.parametrize("age", [-300, 0, 300])
def test_an_authentic_delivery_returns_its_event(body: str | bytes, age: int) -> None:
    [received] = verify_webhook(SECRET, sign(), body, now=NOW + age)
    assert received.data.transfer is not None
    assert (received.id, received.data.transfer.amount) == ("evt_1", 5)


def test_a_batch_returns_its_events_even_of_unknown_types() -> None:
    body = json.dumps({"type": "events.batch", "data": {"events": [event(1), event(2, type="new", data={})]}})
    assert [it.type for it in verify_webhook(SECRET, sign(body), body, now=NOW)] == ["transfer.booked", "new"]


def test_any_secret_may_match_any_signature() -> None:
    signatures = (
        f"v1a,AAAA v1,!! {sign(secret=OTHER_SECRET)['webhook-signature']} {sign()['webhook-signature']}"
    )
    assert verify_webhook(SECRET, sign() | {"webhook-signature": signatures}, BODY, now=NOW)
    assert verify_webhook([OTHER_SECRET, SECRET], sign(), BODY, now=NOW)


@pytest.mark.parametrize(
    ("headers", "body", "age"),
    [
        (sign(), BODY + " ", 0),
        (sign(), BODY, 301),
        (sign(), BODY, -301),
        (sign(secret=OTHER_SECRET), BODY, 0),
        (sign() | {"Webhook-Id": "msg_2"}, BODY, 0),
        (sign() | {"WEBHOOK-TIMESTAMP": str(NOW + 1)}, BODY, 0),
        (sign() | {"WEBHOOK-TIMESTAMP": "nan"}, BODY, 0),
        (sign() | {"webhook-signature": sign()["webhook-signature"].replace("v1,", "v2,")}, BODY, 0),
        (sign() | {"webhook-signature": "v1,ü"}, BODY, 0),
        ({}, BODY, 0),
        (sign("[]"), "[]", 0),
        (sign("text"), "text", 0),
    ],
)
def test_anything_else_is_invalid(headers: dict[str, str], body: str, age: int) -> None:
    with pytest.raises(InvalidWebhook):
        verify_webhook(SECRET, headers, body, now=NOW + age)


@pytest.mark.parametrize("secret", ["", "whsec_", "whsec_not base64"])
def test_a_malformed_secret_is_the_receivers_error(secret: str) -> None:
    with pytest.raises(ValueError, match="secret") as caught:
        verify_webhook(secret, sign(), BODY, now=NOW)
    assert not isinstance(caught.value, InvalidWebhook)
