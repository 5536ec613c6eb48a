"""Verifies deliveries that are signed according to the Standard Webhooks specification."""

import base64
import hmac
import re
import time
from collections.abc import Iterable
from typing import Protocol

from shanraq._values import decode
from shanraq.errors import InvalidWebhook
from shanraq.models import Event

TOLERANCE_S = 300


class Headers(Protocol):
    """A `dict`, or the headers of any common web framework."""

    def items(self) -> Iterable[tuple[str, str]]: ...


def verify_webhook(
    secrets: str | Iterable[str], headers: Headers, body: bytes | str, *, now: float | None = None
) -> list[Event]:
    """Returns the events of an authentic delivery, or raises `InvalidWebhook`.

    `body` must be exactly as it was received. During a rotation, pass both secrets. `now` replaces the
    clock, in seconds since 1970. A malformed secret is not the sender's fault, and raises `ValueError`.
    """
    keys = [_key(secret) for secret in ([secrets] if isinstance(secrets, str) else secrets)]
    values = {name.lower(): value for name, value in headers.items()}
    for name in ("webhook-id", "webhook-timestamp", "webhook-signature"):
        if not values.get(name) or not values[name].isascii():
            raise InvalidWebhook(f"the header {name} is missing or not ASCII")
    timestamp = values["webhook-timestamp"]
    if not re.fullmatch(r"[0-9]{1,19}", timestamp):
        raise InvalidWebhook("the header webhook-timestamp is not a number of seconds")
    if abs((time.time() if now is None else now) - int(timestamp)) > TOLERANCE_S:
        raise InvalidWebhook(
            f"the delivery's time differs from this clock by more than {TOLERANCE_S} seconds"
        )

    raw = body.encode(errors="surrogatepass") if isinstance(body, str) else body
    signed = f"{values['webhook-id']}.{timestamp}.".encode() + raw
    expected = [b"v1," + base64.b64encode(hmac.digest(key, signed, "sha256")) for key in keys]
    received = values["webhook-signature"].encode().split()
    if not any(hmac.compare_digest(ours, theirs) for ours in expected for theirs in received):
        raise InvalidWebhook("no signature matches; check the secret, and pass the body unchanged")

    try:
        match decode(raw):
            case {"type": "events.batch", "data": {"events": list(events)}}:
                return [Event.model_validate(event) for event in events]
            case event:
                return [Event.model_validate(event)]
    except ValueError as error:
        raise InvalidWebhook("the body is neither an event nor a batch of events") from error


def _key(secret: str) -> bytes:
    text = secret.strip().removeprefix("whsec_").rstrip("=")
    if not re.fullmatch(r"[A-Za-z0-9+/]+", text) or len(text) % 4 == 1:
        raise ValueError("a webhook secret must be whsec_ followed by base64")
    return base64.b64decode(text + "==")
