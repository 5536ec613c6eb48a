"""Client library for the Shanraq ledger. Start with `Client` or `AsyncClient`.

All generated types are in `shanraq.models`.
"""

from shanraq._async_client import AsyncClient
from shanraq._client import Client
from shanraq._events import AsyncEventStream, EventStream
from shanraq._results import AccountReceipt, TransferReceipt
from shanraq._statement import Statement, StatementEntry
from shanraq._webhooks import verify_webhook
from shanraq.errors import Invalid, InvalidWebhook, NotDone, Refused, ShanraqError, Unknown, Waiting
from shanraq.models import (
    CreateTransaction,
    CreateWebhook,
    Event,
    NewAccount,
    NewTransfer,
    Party,
    Posting,
    QueryAccounts,
    QueryTransfers,
    ReplayWebhook,
    UpdateWebhook,
)

__all__ = [
    "AccountReceipt",
    "AsyncClient",
    "AsyncEventStream",
    "Client",
    "CreateTransaction",
    "CreateWebhook",
    "Event",
    "EventStream",
    "Invalid",
    "InvalidWebhook",
    "NewAccount",
    "NewTransfer",
    "NotDone",
    "Party",
    "Posting",
    "QueryAccounts",
    "QueryTransfers",
    "Refused",
    "ReplayWebhook",
    "ShanraqError",
    "Statement",
    "StatementEntry",
    "TransferReceipt",
    "Unknown",
    "UpdateWebhook",
    "Waiting",
    "verify_webhook",
]
