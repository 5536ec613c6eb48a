"""Connects the library to the conformance suite: one JSON request per line in, one response per line out."""

import json
import os
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import date, datetime
from itertools import islice
from typing import Any

from on_loop import OnLoop

import shanraq
from shanraq import CreateTransaction, NewAccount, NewTransfer, QueryTransfers
from shanraq.models import TransactionResult

Json = dict[str, Any]
DETAILS = ("debtor", "creditor", "remittance", "end_to_end_id", "purpose")

client_type: Any = OnLoop if "--asyncio" in sys.argv else shanraq.Client
ledger: shanraq.Client = client_type(
    deadline=int(os.environ.get("CONFORMANCE_DEADLINE_MS", 10_000)) / 1000,
    attempt_timeout=int(os.environ.get("CONFORMANCE_ATTEMPT_MS", 3000)) / 1000,
)


def outcome[T](call: Callable[[T], Json], request: T) -> Json:
    try:
        return {"outcome": "done", **call(request)}
    except ValueError:
        return {"outcome": "not_done"}
    except shanraq.ShanraqError as error:
        response: Json = {"outcome": "unknown" if isinstance(error, shanraq.Unknown) else "not_done"}
        if error.ids:
            response["id"] = str(error.ids[0])
        if isinstance(error, shanraq.Refused):
            response["result"] = error.result
            response["conflict"] = error.is_conflict
            response["new_id_required"] = error.new_id_required
        if isinstance(error, shanraq.Waiting):
            response["proposal"] = error.proposal
        if isinstance(error, shanraq.Invalid):
            response["status"] = error.problem.status
        return response


def number(request: Json, name: str) -> int | None:
    return int(request[name]) if name in request else None


def transfer(fields: Json) -> Json:
    key = fields.pop("idempotency_key", None)
    client = ledger.with_review() if fields.pop("review", False) else ledger
    return {"id": str(client.transfer(NewTransfer(**fields), idempotency_key=key).id)}


def transactions(requests: list[Json]) -> list[Json]:
    sales = [CreateTransaction(**it) for it in requests]
    results = ledger.transactions(sales) if isinstance(ledger, OnLoop) else on_threads(sales)
    return [outcome(lambda future: {"id": str(future.result().id)}, it) for it in results]


def on_threads(sales: list[CreateTransaction]) -> list[Future[TransactionResult]]:
    # All threads exist before the first call. A barrier would make them all compete for the GIL at once.
    gate = threading.Lock()

    def run(sale: CreateTransaction) -> TransactionResult:
        with gate:
            pass
        return ledger.transaction(sale)

    with ThreadPoolExecutor(len(sales)) as pool, gate:
        return [pool.submit(run, it) for it in sales]


def by_account(amounts: list[Json]) -> dict[int | str, int]:
    return {it.get("account_number") or int(it["account_id"]): int(it["amount"]) for it in amounts}


def book(op: str, request: Json) -> int:
    key = request.pop("idempotency_key", None)
    own: Json = {"id": number(request, "id"), "idempotency_key": key}
    own |= {name: request[name] for name in (*DETAILS, "prefer_transfer") if name in request}
    if "accounting_date" in request:
        own["accounting_date"] = date.fromisoformat(request["accounting_date"])
    original = int(
        request.get("pending_id") or request.get("transfer_id") or request.get("transaction_id", 0)
    )
    legs = request.get("transfers")
    amounts = None if legs is None else {int(it["transfer_id"]): int(it["amount"]) for it in legs}
    portion: Json = {"amount": number(request, "amount")}
    if "accounts" in request:
        portion["accounts"] = by_account(request["accounts"])
    final = request.get("final", True)
    adjustment: Json = {"add_amount": number(request, "add_amount"), "timeout": number(request, "timeout")}
    if "add_accounts" in request:
        adjustment["add_accounts"] = by_account(request["add_accounts"])
    match op:
        case "transaction":
            return ledger.transaction(CreateTransaction(**request), idempotency_key=key).id
        case "hold":
            return ledger.hold(NewTransfer(**request["transfer"])).id
        case "capture":
            return ledger.capture(original, number(request, "amount"), **own).id
        case "void":
            return ledger.void(original, **own).id
        case "refund":
            return ledger.refund(original, int(request["amount"]), **own).id
        case "reverse":
            return ledger.reverse(original, **own).id
        case "capture_transaction":
            return ledger.capture_transaction(original, amounts, final=final, **portion, **own).id
        case "capture_transfer":
            return ledger.capture_transfer(original, final=final, **portion, **own).id
        case "void_transfer":
            return ledger.void_transfer(original, **own).id
        case "adjust_transfer":
            return ledger.adjust_transfer(original, **adjustment, **own).id
        case "adjust_transaction":
            return ledger.adjust_transaction(original, **adjustment, **own).id
        case "void_transaction":
            return ledger.void_transaction(original, **own).id
        case "refund_transaction":
            return ledger.refund_transaction(original, amounts, **portion, **own).id
        case "reverse_transaction":
            return ledger.reverse_transaction(original, **own).id
    sys.exit(f"unknown operation {op}")


def manage_webhook(url: str) -> Json:
    created = ledger.create_webhook(shanraq.CreateWebhook(url=url, types=["hold.placed"]))
    ledger.update_webhook(created.id, shanraq.UpdateWebhook(types=[], batch_max=7))
    ledger.replay_webhook(created.id, shanraq.ReplayWebhook(cursor="now"))
    return {
        "secrets": [created.secret, ledger.rotate_webhook_secret(created.id, overlap_hours=0).secret],
        "test_error": ledger.test_webhook(created.id).error,
        "types": ledger.get_webhook(created.id).types,
        "batch_maxes": [it.batch_max for it in ledger.list_webhooks()],
        "state": ledger.remove_webhook(created.id).state,
    }


def bound(text: str | None) -> date | None:
    return None if text is None else (datetime if "T" in text else date).fromisoformat(text)


def statement(request: Json) -> Json:
    account, start, end = request.pop("account_id"), request.pop("from", None), request.pop("to", None)
    found = ledger.statement(int(account), start=bound(start), end=bound(end), **request)
    return {
        "owner": found.owner,
        "closing_balance": str(found.closing_balance),
        "from_s": found.start.timestamp(),
        "entries": [
            [str(it.transfer_id), it.status, it.direction, str(it.amount), it.remittance, it.end_to_end_id]
            for it in found.entries
        ],
    }


def operate(request: Json) -> Json:
    match op := request.pop("op"):
        case "create_accounts":
            receipts = ledger.create_accounts(NewAccount(**it) for it in request["accounts"])
            return next(({"outcome": "not_done", "result": it.result} for it in receipts if not it.done), {})
        case "open_account":
            client = ledger.with_review() if request.pop("review", False) else ledger
            return {"id": str(client.open_account(**request))}
        case "correct_customer":
            client = ledger.with_review() if request.pop("review", False) else ledger
            corrected = client.correct_customer(int(request.pop("customer")), **request)
            return {"account_ids": [str(id) for id in corrected]}
        case "correct_account":
            ledger.correct_account(int(request.pop("account_id")), **request)
            return {}
        case "customer_totals":
            sums = ledger.customer_totals(int(request["customer"]))
            return {"totals": [[it.currency, str(it.balance), str(it.available)] for it in sums]}
        case "create_transfers":
            booked = ledger.create_transfers(NewTransfer(**it) for it in request["transfers"])
            return next(({"outcome": "not_done", "result": it.result} for it in booked if not it.done), {})
        case "statement":
            return statement(request)
        case "preview":
            return ledger.preview(NewTransfer(**request["transfer"])).model_dump()
        case "preview_transaction":
            return ledger.preview_transaction(CreateTransaction(**request)).model_dump()
        case "cancel":
            return {"results": [it.result for it in ledger.cancel_transfers(map(int, request["ids"]))]}
        case "payments":
            payments = list(ledger.payments(request["reference"]))
            return {"states": [it.state for it in payments], "ids": [str(it.legs[0].id) for it in payments]}
        case "transaction_state":
            legs = ledger.get_transaction(int(request["id"])).transfers
            return {"state": ledger.get_payment(legs[0].id).state}
        case "transaction_totals":
            stored = ledger.get_transaction(int(request["id"]))
            [totals] = stored.totals or []
            return {"state": stored.state, **totals.model_dump()}
        case "set_overdraft":
            client = ledger.with_review() if request.get("review") else ledger
            changed = client.set_overdraft(int(request["account_id"]), int(request["amount"]))
            return ledger.get_account(changed.account_id).model_dump(include={"available_with_overdraft"})
        case "request":
            return {"body": ledger.request(**request, idempotent="idempotency_key" in request)}
        case "manage_webhook":
            return manage_webhook(request["url"])
        case "balance":
            return {"balance": str(ledger.balance(int(request["account_id"])).balance)}
        case "list":
            query = QueryTransfers(limit=request["page_size"], order="oldest_first")
            found = list(ledger.account_transfers(int(request["account_id"]), query))
            return {"ids": [str(it.id) for it in found], "amounts": [str(it.amount) for it in found]}
        case "events":
            with ledger.events(request.get("cursor"), types=request.get("types", ())) as events:
                if "transfer" in request:
                    transfer(request["transfer"])
                return {"events": [describe(event) for event in islice(events, request["count"])]}
    return {"id": str(book(op, request))}


def describe(event: shanraq.Event) -> Json:
    transfer_id = {"transfer_id": str(event.data.transfer.id)} if event.data.transfer else {}
    state = {"state": event.data.transaction.state} if event.data.transaction else {}
    return {"id": event.id, "type": event.type, "cursor": event.cursor, **transfer_id, **state}


def respond(request: Json) -> Json:
    match request["op"]:
        case "transfers":
            with ThreadPoolExecutor(max(1, len(request["transfers"]))) as pool:
                return {"outcomes": list(pool.map(lambda it: outcome(transfer, it), request["transfers"]))}
        case "transactions":
            return {"outcomes": transactions(request["transactions"])}
        case "new_ids":
            beside = number(request, "beside")
            if isinstance(ledger, OnLoop):
                return {"ids": ledger.new_ids(request["count"], beside)}
            return {"ids": [str(ledger.new_id(beside=beside)) for _ in range(request["count"])]}
        case "verify_webhook":
            try:
                events = shanraq.verify_webhook(request["secret"], request["headers"], request["body"])
            except ValueError:
                return {"valid": False}
            return {"valid": True, "ids": [event.id for event in events]}
    return outcome(operate, request)


for line in sys.stdin.buffer:
    print(json.dumps(respond(json.loads(line))), flush=True)
