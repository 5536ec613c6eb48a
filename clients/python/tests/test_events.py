from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from urllib.parse import parse_qsl, urlsplit

import pytest

from fake_node import DROP, FakeNode, Gate, event, problem, response
from shanraq import Client, Invalid


def page(cursor: str, *numbers: int) -> bytes:
    return response(200, {"events": [event(it) for it in numbers], "cursor": cursor, "has_more": False})


def queries(node: FakeNode) -> list[dict[str, str]]:
    return [dict(parse_qsl(urlsplit(request.path).query)) for request in node.requests]


def test_the_stream_outlasts_the_deadline_and_ends_on_a_final_error() -> None:
    with FakeNode(page("a", 1, 2), DROP, problem(503), page("b"), page("c", 3), problem(400)) as node:
        events = Client(node.address, deadline=0.001).events(since="2026-01-01T00:00:00Z", types=["x", "y"])
        assert [it.id for it in islice(events, 3)] == ["evt_1", "evt_2", "evt_3"]
        with pytest.raises(Invalid):
            next(events)
    assert [query.get("cursor") for query in queries(node)] == [None, "a", "a", "a", "b", "c"]
    assert ["since" in query for query in queries(node)] == [True] + [False] * 5
    assert {query["types"] for query in queries(node)} == {"x,y"}


def test_now_is_the_time_of_the_call() -> None:
    with FakeNode(page("a"), DROP, page("b", 1)) as node:
        events = Client(node.address).events("now")
        assert [(query["cursor"], query["wait"]) for query in queries(node)] == [("now", "0")]
        assert next(events).id == "evt_1"
    assert [query["cursor"] for query in queries(node)] == ["now", "a", "a"]


@pytest.mark.parametrize("is_backing_off", [False, True])
def test_closing_ends_a_waiting_stream(is_backing_off: bool) -> None:
    gate = Gate(lambda _: problem(503, retry_after_ms=60_000))
    with FakeNode(gate) as node, ThreadPoolExecutor() as pool:
        with Client(node.address).events(wait=60) as events:
            followed = pool.submit(list, events)
            gate.wait_for_arrival()
            if is_backing_off:
                gate.opened.set()
                assert node.closed_connections.acquire(timeout=30)
        assert followed.result(20) == []
        gate.opened.set()
