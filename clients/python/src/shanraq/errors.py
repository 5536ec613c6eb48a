"""How a call can fail. A call that returns is done; otherwise it raises `NotDone` or `Unknown`."""

from collections.abc import Sequence
from typing import Any

from shanraq.models import Problem


class ShanraqError(Exception):
    """The base of `NotDone` and `Unknown`."""

    def __init__(self, message: str, ids: Sequence[int] = (), problem: Problem | None = None) -> None:
        super().__init__(message)
        self.ids = tuple(ids)
        """The ids of what the call tried to create, in order, even those that the library made."""
        self.problem = problem
        """The problem document of the last attempt, if it received one."""

    def __reduce__(self) -> tuple[Any, ...]:
        # Task queues and process pools pickle exceptions. The default passes only the message to __init__.
        return Exception.__new__, (type(self), *self.args), self.__dict__


class Unknown(ShanraqError):
    """The write may have been applied. Repeat it with the same `ids` until it is done or refused."""


class Waiting(Unknown):
    """The write waits for review, and the node may book it later. Never send it under other ids."""

    def __init__(self, proposal: str, ids: Sequence[int] = (), problem: Problem | None = None) -> None:
        message = f"the request waits for review as proposal {proposal}; never send it under other ids"
        super().__init__(message, ids, problem)
        self.proposal = proposal
        """The number of the proposal that holds the request."""


class NotDone(ShanraqError):
    """The call had no effect."""


class Invalid(NotDone):
    """The node rejected the request as malformed, unauthenticated, forbidden or not found."""

    problem: Problem


class Refused(NotDone):
    """The ledger's rules refused the account, transfer or transaction."""

    def __init__(
        self,
        ids: Sequence[int],
        result: str,
        *,
        reason: str | None = None,
        refused_by: str | None = None,
        new_id_required: bool = False,
        problem: Problem | None = None,
    ) -> None:
        self.result = result
        """The ledger's result code. After a retry it can be `id_already_failed`."""
        self.reason = reason or result
        """The original failure behind `id_already_failed`, and otherwise the same as `result`."""
        self.refused_by = refused_by
        """`limit` or `compliance`, if such a control refused the transfer."""
        self.is_conflict = result.startswith("exists_with_different_")
        """Whether something different is already booked under the id. Look it up before you pay again."""
        # Older nodes ask for a new id after a conflict, which would pay twice.
        self.new_id_required = new_id_required and not self.is_conflict
        """Whether the id is used up, so that another attempt needs a new one."""
        advice = "; another attempt needs a new id" if new_id_required else ""
        if result == "exists_with_different_request":
            advice = "; a different request has used this idempotency key, so look up what it did"
        elif self.is_conflict:
            advice = "; something different is already booked under this id, so look it up"
        subject = f"id {ids[0]}" if ids else "the request"
        super().__init__(f"the ledger refused {subject}: {refused_by or self.reason}{advice}", ids, problem)


class InvalidWebhook(ValueError):
    """A webhook delivery is not authentic, not recent or not readable."""
