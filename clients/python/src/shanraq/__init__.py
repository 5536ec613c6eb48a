"""Client library for the Shanraq ledger. Start with `Client`. All generated types are in `shanraq.models`."""

from shanraq._client import Client
from shanraq._events import EventStream
from shanraq._results import AccountReceipt, TransferReceipt
from shanraq._webhooks import verify_webhook
from shanraq.errors import Invalid, InvalidWebhook, NotDone, Refused, ShanraqError, Unknown
from shanraq.models import (
    CreateTransaction,
    Event,
    NewAccount,
    NewTransfer,
    Posting,
    QueryAccounts,
    QueryTransfers,
)

__all__ = [
    "AccountReceipt",
    "Client",
    "CreateTransaction",
    "Event",
    "EventStream",
    "Invalid",
    "InvalidWebhook",
    "NewAccount",
    "NewTransfer",
    "NotDone",
    "Posting",
    "QueryAccounts",
    "QueryTransfers",
    "Refused",
    "ShanraqError",
    "TransferReceipt",
    "Unknown",
    "verify_webhook",
]
