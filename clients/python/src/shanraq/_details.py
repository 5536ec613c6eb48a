"""A payment's parties and texts."""

from collections.abc import Mapping
from typing import Any, TypedDict

from shanraq.models import Party


class Details(TypedDict, total=False):
    """What a capture, void or refund states itself. It inherits the rest from its payment."""

    creditor: Party | None
    debtor: Party | None
    remittance: str | None
    end_to_end_id: str | None
    purpose: str | None


def stored_metadata(request: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the metadata of a request's JSON together with its details, as a node stores them."""
    metadata = dict(request.get("metadata", {}))
    for name in Details.__optional_keys__ & request.keys():
        if isinstance(request[name], str):
            metadata[name] = request[name]
            continue
        for part, text in request[name].items():
            metadata[f"{name}_{part.removesuffix('_number').replace('bank', 'agent')}"] = text
    return metadata
