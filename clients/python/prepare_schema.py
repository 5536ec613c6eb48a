"""Adapts the OpenAPI specification on stdin for the model generator.

Decimal strings become exact integers. Requests are checked strictly, and responses accept values that a later
version of the ledger may add.
"""

import json
import sys
from typing import Any

TYPES_BY_PATTERN = {
    "^(0|[1-9][0-9]{0,19})$": "U64",
    "^(0|[1-9][0-9]{0,38})$": "U128",
    "^-?(0|[1-9][0-9]{0,38})$": "SignedAmount",
    "^[0-9][-+0-9TZtz:. ]*$": "Moment",
}
ID_PATTERN_START = "^((0|[1-9][0-9]{0,38})|"
CONSTRAINTS = {"pattern", "format", "minimum", "maximum", "minItems", "maxItems", "minLength", "maxLength"}


def adapt(field: dict[str, Any], *, is_request: bool) -> dict[str, Any]:
    pattern = field.get("pattern", "")
    exact_type = "U128" if pattern.startswith(ID_PATTERN_START) else TYPES_BY_PATTERN.get(pattern)
    if is_request and field.get("type") == "integer":
        exact_type = "U16" if field["maximum"] < 2**16 else "U32"
    dropped = CONSTRAINTS if is_request else CONSTRAINTS | {"enum"}
    adapted = {key: value for key, value in field.items() if key not in dropped}
    if exact_type:
        adapted["customTypePath"] = f"shanraq._values.{exact_type}"
    for key in ("items", "additionalProperties"):
        if isinstance(field.get(key), dict):
            adapted[key] = adapt(field[key], is_request=is_request)
    return adapted


specification = json.load(sys.stdin)
schemas = specification["components"]["schemas"]
# The class `Posting` is the one for requests.
schemas["StoredPosting"] = {**schemas["Posting"], "additionalProperties": True}
schemas["Posting"] = schemas.pop("PostingInput")
for owner in ("CreateTransaction", "StoredTransaction", "TransactionUpdate"):
    posting = "Posting" if owner == "CreateTransaction" else "StoredPosting"
    schemas[owner]["properties"]["postings"]["items"] = {"$ref": f"#/components/schemas/{posting}"}
for schema in schemas.values():
    is_request = schema.pop("additionalProperties", True) is False
    schema["customBasePath"] = f"shanraq._values.{'RequestModel' if is_request else 'ResponseModel'}"
    schema["properties"] = {
        name: adapt(field, is_request=is_request) for name, field in schema["properties"].items()
    }
json.dump(specification, sys.stdout)
