"""Lets the attempts of concurrent transfers share requests.

The batcher never retries. Each caller runs its own retry loop, with its own deadline and its own doubt.
"""

import threading
import time
from collections import deque
from concurrent.futures import Future
from dataclasses import dataclass, field

from shanraq._fork import ProcessLocal
from shanraq._results import TransferReceipt, create_request
from shanraq._retry import Failure
from shanraq._transport import Transport

BATCH_TRANSFERS_MAX = 8190
BATCH_BYTES_MAX = 4 * 2**20
SENDERS_MAX = 2


@dataclass
class _Entry:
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
        self._queue: deque[_Entry] = deque()
        self._senders = 0

    def attempt(self, id: int, transfer: bytes, deadline: float) -> TransferReceipt | Failure:
        entry = _Entry(id, transfer, deadline)
        try:
            self._enqueue(entry)
            outcome = entry.outcome.result(deadline - time.monotonic())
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
            if self._senders < SENDERS_MAX:
                threading.Thread(target=self._drain, name="shanraq-batcher", daemon=True).start()
                self._senders += 1
            self._queue.append(entry)

    def _drain(self) -> None:
        while batch := self._take_batch():
            try:
                outcome = self._send(batch)
            except Exception as error:
                outcome = Failure(f"the request failed with {type(error).__name__}", had_no_effect=False)
            for index, entry in enumerate(batch):
                if not isinstance(outcome, Failure):
                    entry.outcome.set_result(outcome[index])
                elif len(batch) > 1 and outcome.had_no_effect and not outcome.is_retryable:
                    # One invalid or forbidden transfer makes the node reject the whole request.
                    entry.outcome.set_result(None)
                else:
                    entry.outcome.set_result(outcome)

    def _take_batch(self) -> list[_Entry]:
        """Returns the next batch. If there is none, the calling sender must exit."""
        batch: list[_Entry] = []
        size = 0
        with self._lock:
            while self._queue and len(batch) < BATCH_TRANSFERS_MAX:
                if batch and size + len(self._queue[0].transfer) > BATCH_BYTES_MAX:
                    break
                entry = self._queue.popleft()
                if entry.outcome.set_running_or_notify_cancel():
                    batch.append(entry)
                    size += len(entry.transfer) + 1
            if not batch:
                self._senders -= 1
        return batch

    def _send(self, batch: list[_Entry]) -> list[TransferReceipt] | Failure:
        ids, transfers = [entry.id for entry in batch], [entry.transfer for entry in batch]
        request = create_request("transfers", TransferReceipt, ids, transfers)
        return self._transport.attempt(request, max(entry.deadline for entry in batch))
