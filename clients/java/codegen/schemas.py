#!/usr/bin/env python3
"""Prints the ledger's schemas in the form from which the Maven build generates the model classes."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

# The specification describes numbers above 32 bits as strings, whose patterns limit the digits.
MAXIMUM_BY_DIGITS = {"[0-9]{0,38}": 2**128 - 1, "[0-9]{0,19}": 2**64 - 1}


def adapt(schema: dict[str, Any]) -> None:
    """Maps decimal strings to BigInteger, and enumerations to strings so that unknown values stay readable."""
    schema.pop("enum", None)
    for digits, maximum in MAXIMUM_BY_DIGITS.items():
        if digits in schema.get("pattern", "") and schema["pattern"].startswith(("^(", "^-?(")):
            schema.update({"type": "integer", "format": "big", "x-big": True})
            if not schema.pop("pattern").startswith("^-?"):
                schema["x-range"] = {"min": "0", "max": str(maximum)}
    if "maximum" in schema:
        schema["x-range"] = {"min": str(schema.get("minimum", 0)), "max": str(schema["maximum"])}
    if schema.get("type") == "string":
        schema.pop("format", None)
    if "items" in schema:
        adapt(schema["items"])
        schema["x-big"] = "x-big" in schema["items"]
    if "properties" in schema:
        is_request = schema.pop("additionalProperties", None) is False
        for field in schema["properties"].values():
            adapt(field)
            field["x-request"] = is_request


if __name__ == "__main__":
    subset = Path(__file__).resolve().parents[2] / "openapi_subset.py"
    specification = json.loads(subprocess.check_output([sys.executable, subset]))
    schemas = specification["components"]["schemas"]
    # One class serves requests and responses, because every field can be null.
    schemas["Posting"] = schemas.pop("PostingInput")
    schemas["Posting"]["description"] = (
        "One debit or credit. A request needs an account id or number, and a ledger or currency unless the "
        "transaction has a currency. A response has the id and the ledger."
    )
    schemas["CreateTransaction"]["properties"]["postings"]["items"] = {"$ref": "#/components/schemas/Posting"}
    for model in schemas.values():
        adapt(model)
    document = {"openapi": "3.0.3", "info": {"title": "Shanraq", "version": "1"}, "paths": {}}
    print(json.dumps({**document, "components": {"schemas": schemas}}))
