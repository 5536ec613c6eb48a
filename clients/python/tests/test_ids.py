import os

import pytest

from fake_node import FakeNode, create_all, payment, response
from shanraq import Client
from shanraq._ids import SuffixSequence

PREFIX = 0x80_0000_0001
ON_SHARD_1 = PREFIX << 88 | 5
PLACEMENT = response(200, {"shards": [{"weight": 0}, {"weight": 1, "prefix": f"{PREFIX:x}"}]})
NOW_MS = 1_800_000_000_000


def test_ids_increase_within_a_millisecond_and_when_the_clock_steps_back() -> None:
    sequence = SuffixSequence()
    ids = [sequence.next(NOW_MS + step) for step in (0, 0, 1, -5000, -5000, 1, 2)]
    assert ids == sorted(set(ids))
    assert ids[-1] >> 46 == NOW_MS + 2


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_issues_other_ids_than_its_parent() -> None:
    sequence = SuffixSequence()
    parents_next = sequence.next(NOW_MS) + 1
    if (child := os.fork()) == 0:
        os._exit(sequence.next(NOW_MS) == parents_next)
    assert os.waitpid(child, 0)[1] == 0


def test_ids_follow_the_weights_or_their_sibling() -> None:
    with FakeNode(PLACEMENT) as node:
        client = Client(node.address)
        assert client.new_id() >> 88 == PREFIX
        assert {client.new_id(beside=ON_SHARD_1) >> 88 for _ in range(100)} == {PREFIX}
        ids = [client.new_id(beside=1) for _ in range(1000)]
        assert len(node.requests) == 1
        ids.append(client.new_id(beside=2**128 - 2))
    assert ids == sorted(set(ids))
    assert ids[-1] < 2**127


def test_a_chain_gets_its_ids_on_one_shard() -> None:
    transfers = [payment(debit_account_id=ON_SHARD_1, flags=["linked"]), payment(), payment()]
    with FakeNode(PLACEMENT, create_all) as node:
        receipts = Client(node.address).create_transfers(transfers)
    assert [receipt.id >> 88 == PREFIX for receipt in receipts] == [True, True, False]
