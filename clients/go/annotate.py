"""Adds Go types to the OpenAPI specification on standard input, for oapi-codegen."""

import json
import sys
from typing import Any

# The first fragment that occurs in a string's pattern decides its type.
PATTERNS = {"^-?": "Int", "{0,38}": "Uint128", "^(0|[1-9][0-9]{0,19})": "Uint64", "TZtz": "time.Time"}
MAXIMUMS = {2**16 - 1: "uint16", 2**32 - 1: "uint32"}
# Enumerations that several schemas repeat become one type, which is named after one of its values.
ENUMS = {"history": "AccountFlag", "balancing_debit": "TransferFlag", "debit": "Side",
         "oldest_first": "Order", "exists": "ResultCode"}  # fmt: skip
# records.go fills the field Raw of these.
RECORDS = ["Balance", "Event", "Problem", "StoredAccount", "StoredTransfer"]
UNUSED = ["AccountResult", "AccountResults", "CreateAccounts", "CreateTransfers"]

specification = json.load(sys.stdin)
schemas = specification["components"]["schemas"]
enums: dict[str, set[str]] = {}


def annotate(schema: dict[str, Any]) -> None:
    for name, field in schema.get("properties", {}).items():
        if name == "metadata":
            field["x-go-type"] = "json.RawMessage"
        annotate(field)
    if "items" in schema:
        annotate(schema["items"])
    types = [name for fragment, name in PATTERNS.items() if fragment in schema.get("pattern", "")]
    if schema.get("type") == "integer":
        types = [MAXIMUMS.get(schema.get("maximum", 0), "int")]
    for value, name in ENUMS.items():
        if value in schema.get("enum", []):
            enums.setdefault(name, set()).update(schema.pop("enum"))
            types = [name]
    if types:
        schema["x-go-type"] = types[0]
    if "$ref" in schema:
        schema["x-go-type-skip-optional-pointer"] = False


history: dict[str, Any] = {}
for reference in specification["paths"]["/v1/accounts/{id}/transfers"]["get"]["parameters"]:
    parameter = specification["components"]["parameters"][reference["$ref"].split("/")[-1]]
    if parameter["in"] == "query":
        history[parameter["name"]] = {**parameter["schema"], "description": parameter["description"]}
        if parameter["schema"]["type"] == "boolean":
            history[parameter["name"]]["x-go-type-skip-optional-pointer"] = False
schemas["QueryAccountTransfers"] = {"description": "Filters an account's transfers.", "properties": history}

# One struct serves requests and responses, because an omitted field is the zero value.
schemas["Posting"] = schemas.pop("PostingInput")
schemas["Posting"]["description"] = (
    "One debit or credit. A request needs AccountID or AccountNumber, and Ledger or Currency unless the "
    "transaction has a Currency. A response has AccountID and Ledger."
)
schemas["CreateTransaction"]["properties"]["postings"]["items"] = {"$ref": "#/components/schemas/Posting"}

for name in UNUSED:
    del schemas[name]
for schema in schemas.values():
    annotate(schema)
schemas["Event"]["properties"]["timestamp"]["format"] = "date-time"
# The API tells an omitted amount from 0, but a Go struct cannot.
schemas["NewTransfer"]["properties"]["amount"]["description"] = (
    "In minor units: 1250 for 12.50. With `post_pending_transfer` it is the part of the hold to post, and "
    "the rest is released; [FullAmount] posts the whole hold, and the library rejects 0 or an omitted "
    "amount. With `void_pending_transfer` it must be 0 or omitted."
)
for name in ("AccountAmount", "TransferAmount"):
    schemas[name]["properties"]["amount"] |= {
        "description": "In minor units. It must not be nil.",
        "x-go-type": "*Uint128",
    }
# For these fields, 0 or an empty list means something other than omitting them.
schemas["RotateWebhookSecret"]["properties"]["overlap_hours"]["x-go-type-skip-optional-pointer"] = False
schemas["CaptureTransaction"]["properties"]["final"]["x-go-type-skip-optional-pointer"] = False
schemas["AdjustHold"]["properties"]["timeout"]["x-go-type-skip-optional-pointer"] = False
KEEPS_EMPTY_LIST = {"x-omitempty": False, "x-omitzero": True}
schemas["UpdateWebhook"]["properties"]["types"] |= KEEPS_EMPTY_LIST
for name in ("CaptureTransaction", "RefundTransaction"):
    schemas[name]["properties"]["amount"]["x-go-type-skip-optional-pointer"] = False
    schemas[name]["properties"]["accounts"] |= KEEPS_EMPTY_LIST
    schemas[name]["properties"]["transfers"] |= KEEPS_EMPTY_LIST
schemas["RefundTransaction"]["description"] = "A refund of a transaction. Give one of Amount, Accounts and Transfers."
for name in RECORDS:
    schemas[name]["properties"]["raw"] = {
        "description": "The JSON as it was received, including fields that this library does not know.",
        "x-go-type": "json.RawMessage",
        "x-go-json-ignore": True,
    }
schemas.update({name: {"type": "string", "enum": sorted(values)} for name, values in enums.items()})
json.dump({**specification, "paths": {}, "components": {"schemas": schemas}}, sys.stdout)
