"""An account's statement. The OpenAPI specification describes it only as a file, so it is not generated."""

from datetime import datetime
from decimal import Decimal

from pydantic import Field

from shanraq._values import U128, ResponseModel


class CreditorReference(ResponseModel):
    """A structured reference, such as one of the type `SCOR`."""

    reference: str
    type: str | None = None
    issuer: str | None = None


class StatementEntry(ResponseModel):
    """One transfer or open hold."""

    timestamp: datetime
    status: str
    """`booked` or `pending`."""
    direction: str
    """`credit` for money that came into the account, or `debit`."""
    amount: Decimal
    transfer_id: U128
    code: int
    end_to_end_id: str | None = None
    other_name: str | None = None
    other_account: str | None = None
    remittance: str | None = None
    remittance_omitted: int | None = None
    """How many lines of `remittance` were cut off, or None if that is unknown."""
    references: list[CreditorReference]
    purpose: str | None = None


class Statement(ResponseModel):
    """Amounts are in major units, such as `Decimal("12.50")`, and a balance is credits minus debits."""

    account_id: U128
    account: str | None = None
    """The IBAN or other number."""
    owner: str | None = None
    currency: str
    scale: int
    start: datetime = Field(alias="from")
    end: datetime = Field(alias="to")
    created: datetime
    opening_balance: Decimal
    closing_balance: Decimal
    total_credits: Decimal
    total_debits: Decimal
    entries: list[StatementEntry]
