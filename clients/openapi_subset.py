#!/usr/bin/env python3
"""Prints the part of the OpenAPI specification from which the client libraries generate their types."""

import json
import re
from pathlib import Path
from typing import Any

OPERATIONS = {
    "adjustTransaction",
    "adjustTransfer",
    "cancelTransfers",
    "captureTransaction",
    "captureTransfer",
    "correctAccount",
    "correctCustomer",
    "createAccounts",
    "createTransaction",
    "createTransfers",
    "createWebhook",
    "getAccount",
    "getAccountBalance",
    "getAccountTransfers",
    "getCustomerTotals",
    "getPayment",
    "getPlacement",
    "getTransaction",
    "getTransfer",
    "getWebhook",
    "listEvents",
    "listWebhooks",
    "previewTransaction",
    "previewTransfer",
    "putTransfer",
    "queryAccounts",
    "queryPayments",
    "queryTransfers",
    "refundTransaction",
    "refundTransfer",
    "removeWebhook",
    "replayWebhook",
    "reverseTransaction",
    "reverseTransfer",
    "rotateWebhookSecret",
    "setOverdraft",
    "testWebhook",
    "updateWebhook",
    "voidTransaction",
    "voidTransfer",
}


def subset(specification: dict[str, Any]) -> dict[str, Any]:
    """Keeps the listed operations, and the components that they refer to."""
    paths: dict[str, dict[str, Any]] = {}
    for path, methods in specification["paths"].items():
        for method, operation in methods.items():
            if operation["operationId"] in OPERATIONS:
                paths.setdefault(path, {})[method] = operation
    # The libraries take a plain list of ids.
    del paths["/v1/transfers/cancel"]["post"]["requestBody"]
    components = specification["components"]
    used = {("securitySchemes", name) for name in components["securitySchemes"]}
    unvisited: list[Any] = [paths]
    while unvisited:
        references = re.findall(r'"#/components/(\w+)/(\w+)"', json.dumps(unvisited.pop()))
        for kind, name in set(references) - used:
            used.add((kind, name))
            unvisited.append(components[kind][name])
    kept = {
        kind: {name: item for name, item in items.items() if (kind, name) in used}
        for kind, items in components.items()
    }
    return {**specification, "paths": paths, "components": kept}


if __name__ == "__main__":
    source = Path(__file__).resolve().parent.parent / "openapi" / "shanraq.json"
    print(json.dumps(subset(json.loads(source.read_text(encoding="utf-8"))), indent=2))
