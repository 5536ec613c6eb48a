"""Repeats attempts until a call has an outcome.

Invariant: once an attempt of a write may have had an effect, only the ledger's own answer for its ids can
end the call as anything but `Unknown`.
"""

import logging
import random
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from shanraq.errors import Invalid, NotDone, Refused, ShanraqError, Unknown
from shanraq.models import Problem

BACKOFF_FIRST_S = 0.025
BACKOFF_MAX_S = 1.0
ATTEMPT_MIN_S = 0.1
PROVISIONAL_RESULTS = {"exceeds_pending_transfer_amount", "transfer_not_refundable"}

_log = logging.getLogger("shanraq")


@dataclass(frozen=True)
class Failure:
    """An attempt that did not return the expected response."""

    message: str
    had_no_effect: bool
    is_retryable: bool = True
    problem: Problem | None = None
    retry_after_s: float = 0.0
    status: int = 0

    @property
    def is_unauthenticated(self) -> bool:
        return self.had_no_effect and self.problem is not None and self.problem.status == 401


async def retry[T](
    attempt: Callable[[], Awaitable[T | Failure]],
    deadline: float,
    sleep: Callable[[float], Awaitable[None]],
    written_ids: Sequence[int] | None = None,
    *,
    is_idempotent: bool = True,
) -> T:
    """Runs a call that ends at `deadline` on the monotonic clock. For a read, `written_ids` is None."""
    # An attempt without time to finish would only turn "not done" into "unknown".
    last_start = deadline - min(ATTEMPT_MIN_S, (deadline - time.monotonic()) / 4)
    backoff_s, is_in_doubt = BACKOFF_FIRST_S, False
    while isinstance(outcome := await attempt(), Failure):
        is_in_doubt |= written_ids is not None and not outcome.had_no_effect
        if is_in_doubt and not is_idempotent:
            message = f"the outcome is unknown; check it before you repeat the call: {outcome.message}"
            raise Unknown(message, (), outcome.problem)
        delay_s = outcome.retry_after_s + random.uniform(backoff_s / 2, backoff_s)
        if not outcome.is_retryable or time.monotonic() + delay_s >= last_start:
            raise _final_error(outcome, written_ids or (), is_in_doubt)
        _log.info("retrying in %.3f s: %s", delay_s, outcome.message)
        await sleep(delay_s)
        backoff_s = min(backoff_s * 2, BACKOFF_MAX_S)
    return outcome


def _is_provisional(result: str) -> bool:
    """Whether a refusal leaves the id free although its cause can pass, so a delayed attempt can succeed."""
    return result in PROVISIONAL_RESULTS or result.startswith("overflows_")


def _final_error(failure: Failure, ids: Sequence[int], is_in_doubt: bool) -> ShanraqError:
    problem = failure.problem
    result = problem.result if problem and failure.had_no_effect else None
    if problem and result and not (is_in_doubt and _is_provisional(result)):
        return Refused(
            ids,
            result,
            refused_by=problem.refused_by,
            new_id_required=bool(problem.new_id_required),
            problem=problem,
        )
    if is_in_doubt:
        return Unknown(
            f"the outcome is unknown; retry with the same ids or key: {failure.message}", ids, problem
        )
    error_type = Invalid if problem and not failure.is_retryable else NotDone
    return error_type(failure.message, ids, problem)
