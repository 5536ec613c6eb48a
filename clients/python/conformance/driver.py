"""Connects the library to the conformance suite: one JSON request per line in, one response per line out."""

import json
import os
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from typing import Any

import shanraq
from shanraq import CreateTransaction, NewAccount, NewTransfer, QueryTransfers

Json = dict[str, Any]

ledger = shanraq.Client(
    deadline=int(os.environ.get("CONFORMANCE_DEADLINE_MS", 10_000)) / 1000,
    attempt_timeout=int(os.environ.get("CONFORMANCE_ATTEMPT_MS", 3000)) / 1000,
)


def outcome(call: Callable[[Json], Json], request: Json) -> Json:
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
        if isinstance(error, shanraq.Invalid):
            response["status"] = error.problem.status
        return response


def number(request: Json, name: str) -> int | None:
    return int(request[name]) if name in request else None


def transfer(fields: Json) -> Json:
    return {"id": str(ledger.transfer(NewTransfer(**fields)).id)}


def operate(request: Json) -> Json:
    id = number(request, "id")
    match request["op"]:
        case "create_accounts":
            receipts = ledger.create_accounts(NewAccount(**it) for it in request["accounts"])
            return next(({"outcome": "not_done", "result": it.result} for it in receipts if not it.done), {})
        case "transaction":
            transaction = CreateTransaction(id=id, code=request["code"], postings=request["postings"])
            return {"id": str(ledger.transaction(transaction).id)}
        case "hold":
            return {"id": str(ledger.hold(NewTransfer(**request["transfer"])).id)}
        case "capture":
            return {
                "id": str(ledger.capture(int(request["pending_id"]), number(request, "amount"), id=id).id)
            }
        case "void":
            return {"id": str(ledger.void(int(request["pending_id"]), id=id).id)}
        case "refund":
            return {"id": str(ledger.refund(int(request["transfer_id"]), int(request["amount"]), id=id).id)}
        case "balance":
            return {"balance": str(ledger.balance(int(request["account_id"])).balance)}
        case "list":
            query = QueryTransfers(limit=request["page_size"], order="oldest_first")
            found = list(ledger.account_transfers(int(request["account_id"]), query))
            return {"ids": [str(it.id) for it in found], "amounts": [str(it.amount) for it in found]}
        case "events":
            with ledger.events(request.get("cursor")) as events:
                return {"events": [describe(event) for event in islice(events, request["count"])]}
    sys.exit(f"unknown operation {request['op']}")


def describe(event: shanraq.Event) -> Json:
    transfer_id = {"transfer_id": str(event.data.transfer.id)} if event.data.transfer else {}
    return {"id": event.id, "type": event.type, "cursor": event.cursor, **transfer_id}


def respond(request: Json) -> Json:
    match request["op"]:
        case "transfers":
            with ThreadPoolExecutor(max(1, len(request["transfers"]))) as pool:
                return {"outcomes": list(pool.map(lambda it: outcome(transfer, it), request["transfers"]))}
        case "new_ids":
            beside = number(request, "beside")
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
