"""Widens the OpenAPI specification to everything that the API accepts.

The specification is written for client generators: ids and amounts are strings, and a field is required if the ledger would reject
the request without it. The API also parses numbers, nulls and requests that omit those fields, so Schemathesis must not treat them as
invalid.
"""

import gc

import schemathesis

# Generating requests allocates many short-lived objects, so the default threshold collects far too often.
gc.set_threshold(100_000)

REQUESTS = ["CreateTransaction", "Lookup", "NewAccount", "NewTransfer", "Posting", "QueryAccounts", "QueryTransfers"]
REQUESTS += ["AccountDescription", "CreateRefund", "CreateReversal"]
REQUESTS += ["AccountAmount", "CaptureTransaction", "RefundTransaction", "TransferAmount", "VoidTransaction"]
REQUESTS += ["AdjustHold", "PostingInput", "SetOverdraft"]
# In these, a field that is null counts as absent, even if it is unknown.
NULLABLE = ["CreateRefund", "CreateReversal", "CreateTransaction", "DescribeAccount", "NewTransfer", "SearchAccounts"]
NULLABLE += ["DescribeAccounts", "ExplainPolicy", "SetPaymentMapping"]
NULLABLE += ["AccountAmount", "AdjustHold", "CaptureTransaction", "PostingInput", "RefundTransaction", "VoidTransaction"]
# In these, an empty query parameter counts as absent, as a form sends it.
FORM_PATHS = ("/v1/events", "/v1/accounts/{id}/statement", "/v1/payment-files")
DIGITS = "[0-9]"


def or_number(schema):
    """Also allows an integer wherever the schema expects a string of digits."""
    if schema.get("type") == "string" and DIGITS in schema.get("pattern", ""):
        return {"anyOf": [schema, {"type": "integer", "minimum": 0}]}
    return schema


def or_empty(raw_schema, reference):
    """Also allows a query parameter to be empty."""
    parameter = raw_schema["components"]["parameters"][reference["$ref"].rsplit("/", 1)[1]]
    if parameter["in"] != "query":
        return reference
    return {**parameter, "schema": {"anyOf": [parameter["schema"], {"type": "string", "maxLength": 0}]}}


@schemathesis.hook
def before_load_schema(context, raw_schema):
    schemas = raw_schema["components"]["schemas"]
    for name in REQUESTS:
        fields = schemas[name]["properties"]
        for field in fields:
            if field != "page":
                fields[field] = or_number(fields[field])
    schemas["Uint128"] = or_number(schemas["Uint128"])
    # A transfer that posts or voids a hold needs no amount. A missing ledger or code yields a result code, not an error.
    for name, required in [("NewAccount", []), ("NewTransfer", []), ("CreateTransaction", ["postings"])]:
        schemas[name]["required"] = required
    for name in NULLABLE:
        schemas[name]["additionalProperties"] = {"type": "null"}
        fields = schemas[name]["properties"]
        for field in fields.keys() - set(schemas[name]["required"]):
            fields[field] = {"anyOf": [fields[field], {"type": "null"}]}
    for path, methods in raw_schema["paths"].items():
        if path.startswith(FORM_PATHS):
            for operation in methods.values():
                operation["parameters"] = [or_empty(raw_schema, reference) for reference in operation["parameters"]]


@schemathesis.hook
def before_call(context, case, kwargs):
    """A valid wait for events would take up to a minute."""
    if case.path == "/v1/events" and str((case.query or {}).get("wait")) in map(str, range(1, 61)):
        case.query["wait"] = 0
