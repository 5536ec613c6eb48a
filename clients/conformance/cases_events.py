"""Cases for following events, and for verifying webhooks."""

import base64
import hashlib
import hmac
import json
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

import faults
from cases_operations import add_unknown_members
from faults import Fault, Request, scripted, seeded
from nodes import HANG_GUARD_S, Json, require
from scenario import HURRIED, PATIENT, Scenario, case, expect

SECRET, OLD_SECRET = ("whsec_" + base64.b64encode(bytes([byte]) * 32).decode() for byte in (0xFB, 0x01))


def present_cursor(s: Scenario) -> str:
    return str(s.node.call("/v1/events?cursor=now")["cursor"])


def expect_events(s: Scenario, response: Json, cursor: str | None, count: int) -> None:
    """Compares the events that a driver reported with those that the node returns from the same cursor."""
    expect(response, "done")
    query = urlencode({"limit": count} | ({"cursor": cursor} if cursor else {}))
    stored = s.node.call(f"/v1/events?{query}")["events"]
    wanted = [(event["id"], event["type"], event["data"]["transfer"]["id"]) for event in stored]
    reported = [(event["id"], event["type"], event.get("transfer_id")) for event in response["events"]]
    require(len(wanted) == count and reported == wanted, f"expected the events {wanted}, got {reported}")


@case(PATIENT)
def events_arrive_once_and_in_order_across_faults(s: Scenario) -> None:
    cursor = present_cursor(s)
    s.book_directly([*s.payments(22), s.payment(flags=["pending"])])
    s.proxy.follow(seeded(s.seed))
    expect_events(s, s.call("events", cursor=cursor, count=23), cursor, 23)


@case(PATIENT)
def events_start_at_the_beginning_and_resume_after_any_event(s: Scenario) -> None:
    s.book_directly(s.payments(8))
    first = s.call("events", count=3)
    expect_events(s, first, None, 3)
    rest = s.call("events", cursor=first["events"][-1]["cursor"], count=4)
    expect(rest, "done")
    expect_events(s, rest | {"events": first["events"] + rest["events"]}, None, 7)


@case(HURRIED)
def events_survive_an_outage_longer_than_the_deadline(s: Scenario) -> None:
    cursor = present_cursor(s)
    s.book_directly(s.payments(3))

    def plan(request: Request) -> Fault:
        elapsed_ms = (request.received_at - s.proxy.requests[0].received_at) * 1000 if s.proxy.requests else 0
        return faults.BARE_503 if elapsed_ms < 1.5 * HURRIED.deadline_ms else faults.PASS

    s.proxy.follow(plan)
    expect_events(s, s.call("events", cursor=cursor, count=3), cursor, 3)


@case(PATIENT)
def events_wait_for_news(s: Scenario) -> None:
    cursor = present_cursor(s)
    with ThreadPoolExecutor(1) as background:
        response = background.submit(s.call, "events", cursor=cursor, count=2)
        require(s.proxy.wait_for_request(HANG_GUARD_S), "the library did not ask for events")
        for payment in s.payments(2):
            s.book_directly([payment])
        expect_events(s, response.result(), cursor, 2)
    require(
        any("wait=" in request.path for request in s.proxy.requests), "the library polls instead of waiting"
    )


@case(PATIENT)
def events_end_on_an_unknown_cursor(s: Scenario) -> None:
    expect(s.call("events", cursor="no-such-cursor", count=1), "not_done", status=400)


@case(PATIENT)
def events_of_an_unknown_type_stay_readable(s: Scenario) -> None:
    def rewrite(page: Json) -> None:
        for event in page["events"]:
            event["type"] = "type.from_the_future"
        add_unknown_members(page)

    cursor, payment = present_cursor(s), s.payment()
    s.book_directly([payment])
    s.proxy.follow(scripted(then=Fault("unknown event type", rewrite=rewrite)))
    response = s.call("events", cursor=cursor, count=1)
    expect(response, "done")
    reported = [(event["type"], event.get("transfer_id")) for event in response["events"]]
    require(reported == [("type.from_the_future", payment["id"])], f"the event was reported as {reported}")


def event(event_id: str, kind: str = "webhook.test") -> Json:
    return {
        "id": event_id,
        "type": kind,
        "timestamp": "2026-01-31T12:00:00.000000001Z",
        "cursor": "c",
        "data": {},
    }


def signed(body: str, secret: str = SECRET, age_s: int = 0) -> dict[str, str]:
    """The headers of the Standard Webhooks specification."""
    timestamp = str(int(time.time()) - age_s)
    key = base64.b64decode(secret.removeprefix("whsec_"))
    signature = base64.b64encode(
        hmac.digest(key, f"msg_1.{timestamp}.{body}".encode(), hashlib.sha256)
    ).decode()
    return {"webhook-id": "msg_1", "webhook-timestamp": timestamp, "webhook-signature": f"v1,{signature}"}


@case(PATIENT)
def webhooks_with_a_valid_signature_are_accepted(s: Scenario) -> None:
    single = json.dumps(event("evt_1"))
    events = [event("evt_1"), event("evt_2", "type.from_the_future")]
    batch = json.dumps(
        {"type": "events.batch", "timestamp": events[0]["timestamp"], "data": {"events": events}}
    )
    # Only the raw bytes verify. Parsing and encoding this body again would change it.
    unusual = json.dumps(event("evt_1") | {"note": "Müller 💶"}, ensure_ascii=False, indent=3) + "\n"
    headers = signed(single)
    current, old = headers["webhook-signature"], signed(single, OLD_SECRET)["webhook-signature"]
    deliveries = {
        "one event": (headers, single),
        "a batch": (signed(batch), batch),
        "unusual formatting": (signed(unusual), unusual),
        "capitalized header names": ({name.title(): value for name, value in headers.items()}, single),
        "a rotation with our signature first": (headers | {"webhook-signature": f"{current} {old}"}, single),
        "a rotation with our signature last": (headers | {"webhook-signature": f"{old} {current}"}, single),
        "another scheme beside ours": (headers | {"webhook-signature": f"v1a,AAAA {current}"}, single),
        "an age of three minutes": (signed(single, age_s=180), single),
        "a clock that is three minutes ahead": (signed(single, age_s=-180), single),
    }
    for name, (sent_headers, body) in deliveries.items():
        response = s.call("verify_webhook", secret=SECRET, headers=sent_headers, body=body)
        ids = ["evt_1", "evt_2"] if body is batch else ["evt_1"]
        require(response["valid"] and response.get("ids") == ids, f"a webhook with {name} gave {response}")


@case(PATIENT)
def webhooks_that_are_forged_or_old_are_rejected(s: Scenario) -> None:
    body = json.dumps(event("evt_1"))
    headers = signed(body)
    signature, timestamp = headers["webhook-signature"], int(headers["webhook-timestamp"])
    deliveries = {
        "a changed body": signed(body.replace("evt_1", "evt_2")),
        "a changed id": headers | {"webhook-id": "msg_2"},
        "a changed timestamp": headers | {"webhook-timestamp": str(timestamp - 1)},
        "a timestamp that is no number": headers | {"webhook-timestamp": "yesterday"},
        "another secret": signed(body, OLD_SECRET),
        "an age of seven minutes": signed(body, age_s=420),
        "a timestamp seven minutes ahead": signed(body, age_s=-420),
        "another version": headers | {"webhook-signature": signature.replace("v1,", "v2,")},
        "a shortened signature": headers | {"webhook-signature": signature[:23]},
        "an empty signature": headers | {"webhook-signature": "v1,"},
        "a signature that is not Base64": headers | {"webhook-signature": "v1,%%% v1"},
    }
    for missing in headers:
        deliveries[f"no {missing}"] = {name: value for name, value in headers.items() if name != missing}
    for name, sent_headers in deliveries.items():
        response = s.call("verify_webhook", secret=SECRET, headers=sent_headers, body=body)
        require(response["valid"] is False, f"a webhook with {name} gave {response}")
