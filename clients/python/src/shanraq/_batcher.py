"""Lets the attempts of concurrent transfers share requests.

Each caller runs its own retry loop, with its own deadline and its own doubt.

Invariant: all transfers of a batch have the same token, which each caller got on its own thread.
"""

import threading
import time
from collections import OrderedDict, deque
from concurrent.futures import Future
from dataclasses import dataclass, field

from shanraq._fork import ProcessLocal
from shanraq._results import TransferReceipt, create_request
from shanraq._retry import Failure
from shanraq._transport import Transport

BATCH_TRANSFERS_MAX = 8190
BATCH_BYTES_MAX = 4 * 2**20
# Each further token that waits allows one more sender, because its transfers cannot join the others.
SENDERS_FOR_ONE_TOKEN = 2
SENDERS_MAX = 64


@dataclass
class _Entry:
    token: str | None = field(repr=False)
    id: int
    transfer: bytes
    deadline: float
    # None tells the caller to send its transfer alone.
    outcome: Future[TransferReceipt | Failure | None] = field(default_factory=Future)


class Batcher(ProcessLocal):
    """Sends at once while a sender is free. Transfers that arrive in the meantime form the next batch."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        super().__init__()

    def _reset(self) -> None:
        self._lock = threading.Lock()
        # One queue for each token, in the order in which they are served.
        self._queues: OrderedDict[str | None, deque[_Entry]] = OrderedDict()
        self._senders = 0

    def attempt(self, id: int, transfer: bytes, deadline: float) -> TransferReceipt | Failure:
        if isinstance(token := self._transport.token(), Failure):
            return token
        outcome = self._share(_Entry(token, id, transfer, deadline))
        if not isinstance(outcome, Failure) or not outcome.is_unauthenticated:
            return outcome
        # The token may have expired while the transfer was queued.
        if isinstance(renewed := self._transport.token(), Failure):
            return renewed
        return outcome if renewed == token else self._share(_Entry(renewed, id, transfer, deadline))

    def _share(self, entry: _Entry) -> TransferReceipt | Failure:
        if time.monotonic() >= entry.deadline:
            return Failure("the deadline passed before the request was sent", had_no_effect=True)
        try:
            self._enqueue(entry)
            outcome = entry.outcome.result(entry.deadline - time.monotonic())
        except TimeoutError:
            was_never_sent = entry.outcome.cancel()
            return Failure("the deadline passed without a response", had_no_effect=was_never_sent)
        finally:
            entry.outcome.cancel()
        if outcome is not None:
            return outcome
        alone = self._send([entry])
        return alone if isinstance(alone, Failure) else alone[0]

    def _enqueue(self, entry: _Entry) -> None:
        with self._lock:
            other_tokens = len(self._queues) - (entry.token in self._queues)
            if self._senders < min(SENDERS_FOR_ONE_TOKEN + other_tokens, SENDERS_MAX):
                threading.Thread(target=self._drain, name="shanraq-batcher", daemon=True).start()
                self._senders += 1
            self._queues.setdefault(entry.token, deque()).append(entry)

    def _drain(self) -> None:
        while batch := self._take_batch():
            try:
                outcome = self._send(batch)
            except Exception as error:
                outcome = Failure(f"the request failed with {type(error).__name__}", had_no_effect=False)
            for index, entry in enumerate(batch):
                if not isinstance(outcome, Failure):
                    entry.outcome.set_result(outcome[index])
                elif len(batch) > 1 and _may_have_one_cause(outcome):
                    entry.outcome.set_result(None)
                else:
                    entry.outcome.set_result(outcome)

    def _take_batch(self) -> list[_Entry]:
        """Returns the next batch. If there is none, the calling sender must exit."""
        batch: list[_Entry] = []
        with self._lock:
            while self._queues and not batch:
                token, queue = self._queues.popitem(last=False)
                batch = _take_from(queue)
                if queue:
                    self._queues[token] = queue
            if not batch:
                self._senders -= 1
        return batch

    def _send(self, batch: list[_Entry]) -> list[TransferReceipt] | Failure:
        ids, transfers = [entry.id for entry in batch], [entry.transfer for entry in batch]
        request = create_request("transfers", TransferReceipt, ids, transfers)
        return self._transport.attempt_with(batch[0].token, request, max(entry.deadline for entry in batch))


def _may_have_one_cause(failure: Failure) -> bool:
    """One invalid or forbidden transfer makes the node reject the whole request."""
    return failure.had_no_effect and not failure.is_retryable and not failure.is_unauthenticated


def _take_from(queue: deque[_Entry]) -> list[_Entry]:
    batch: list[_Entry] = []
    size = 0
    while queue and len(batch) < BATCH_TRANSFERS_MAX:
        if batch and size + len(queue[0].transfer) > BATCH_BYTES_MAX:
            break
        entry = queue.popleft()
        if entry.outcome.set_running_or_notify_cancel():
            batch.append(entry)
            size += len(entry.transfer) + 1
    return batch
