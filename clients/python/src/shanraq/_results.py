"""The results of creating accounts and transfers, each with the id that it belongs to."""

from collections.abc import Sequence
from typing import Any

from shanraq._transport import Request
from shanraq._values import U128
from shanraq.errors import Refused
from shanraq.models import AccountResult, TransferResult

_RESULTS_THAT_USE_UP_THE_ID = {
    "credit_account_already_closed",
    "credit_account_not_found",
    "debit_account_already_closed",
    "debit_account_not_found",
    "exceeds_credits",
    "exceeds_debits",
    "id_already_failed",
    "pending_transfer_not_found",
}


class AccountReceipt(AccountResult):
    """The result of creating one account."""

    id: U128

    @property
    def done(self) -> bool:
        """Whether the account exists as requested."""
        return self.result in ("created", "exists")


class TransferReceipt(TransferResult):
    """The result of creating one transfer."""

    id: U128

    @property
    def done(self) -> bool:
        """Whether the ledger has accepted the transfer, in this call or an earlier one."""
        return self.result in ("created", "exists")

    @property
    def new_id_required(self) -> bool:
        """Whether the transfer was refused, and that failure has used up its id."""
        return self.result in _RESULTS_THAT_USE_UP_THE_ID

    @property
    def is_conflict(self) -> bool:
        """Whether a different transfer is already booked under the id. Look it up before you pay again."""
        return self.result.startswith("exists_with_different_")


def create_request[Receipt: (AccountReceipt, TransferReceipt)](
    collection: str,
    receipt_type: type[Receipt],
    ids: Sequence[int | None],
    items: Sequence[bytes],
    idempotency_key: str | None = None,
) -> Request[list[Receipt]]:
    """Builds the request that creates encoded `items` in the collection `accounts` or `transfers`."""

    def parse(document: Any) -> list[Receipt]:
        match document:
            case {"results": list(results)} if all(isinstance(result, dict) for result in results):
                pairs = zip(results, ids, strict=True)
                return [receipt_type.model_validate({"id": id, **result}) for result, id in pairs]
        raise ValueError("it has no list of results")

    body = b'{"%b":[%b]}' % (collection.encode(), b",".join(items))
    return Request("POST", f"/v1/{collection}", parse, body, idempotency_key=idempotency_key)


def refusal(id: int, result: str, transfer: TransferResult | None = None) -> Refused:
    return Refused(
        [id],
        result,
        reason=transfer.reason if transfer else None,
        refused_by=transfer.refused_by if transfer else None,
        new_id_required=result in _RESULTS_THAT_USE_UP_THE_ID,
    )
