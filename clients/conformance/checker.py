"""Compares what a library reported with what the ledger holds."""

from collections import defaultdict
from dataclasses import dataclass

from nodes import Json, Node, require

COMPARED_FIELDS = (
    "debit_account_id",
    "credit_account_id",
    "amount",
    "pending_id",
    "ledger",
    "code",
    "metadata",
)


@dataclass(frozen=True)
class Report:
    """One write that a library was asked for, and the outcome that it reported."""

    request: Json
    outcome: Json


def check(node: Node, accounts: list[str], reports: list[Report], own_ids: set[str]) -> None:
    """Checks every transfer of the accounts, except `own_ids`, which the suite booked itself.

    A write that was reported as done is stored as requested. One that was only ever reported as not done is not stored.
    Nothing else is stored, so a retry under a new id is found.
    """
    stored = {transfer["id"]: transfer for account in accounts for transfer in node.history(account)}
    by_id: defaultdict[str, list[Report]] = defaultdict(list)
    for report in reports:
        request, outcome = report.request, report.outcome
        require(outcome["outcome"] in ("done", "not_done", "unknown"), f"{outcome} is not an outcome")
        if "id" in request:
            require(
                outcome.get("id", request["id"]) == request["id"],
                f"{request['id']} was reported as {outcome}",
            )
        if outcome["outcome"] != "not_done":
            require("id" in request or "id" in outcome, f"{outcome} lacks the id that the library made")
            by_id[request.get("id") or outcome["id"]].append(report)

    explained = set(own_ids)
    for write_id, attempts in by_id.items():
        made_ids = sum("id" not in attempt.request for attempt in attempts)
        require(made_ids <= 1, f"the library gave the id {write_id} to {made_ids} transfers")
        done = [attempt.request for attempt in attempts if attempt.outcome["outcome"] == "done"]
        if "postings" in attempts[0].request:
            explained |= check_transaction(node, write_id, done)
            continue
        explained.add(write_id)
        for request in done:
            require(write_id in stored, f"transfer {write_id} was reported as done, but the ledger lacks it")
            for name in COMPARED_FIELDS:
                sent, found = request.get(name), stored[write_id].get(name)
                require(
                    sent in (None, found), f"transfer {write_id} has the {name} {found} instead of {sent}"
                )

    unexplained = sorted(stored.keys() - explained)
    require(
        not unexplained,
        f"the ledger holds {len(unexplained)} transfers that were reported as not done, or never: {unexplained[:3]}",
    )


def check_transaction(node: Node, transaction_id: str, done: list[Json]) -> set[str]:
    """Returns the ids of the transaction's transfers."""

    def summary(postings: list[Json]) -> list[tuple[str, str, str]]:
        return sorted((posting["account_id"], posting["side"], posting["amount"]) for posting in postings)

    stored = node.find(f"/v1/transactions/{transaction_id}")
    if stored is None:
        require(not done, f"transaction {transaction_id} was reported as done, but the ledger lacks it")
        return set()
    for request in done:
        sent, found = summary(request["postings"]), summary(stored["postings"])
        require(sent == found, f"transaction {transaction_id} has the postings {found} instead of {sent}")
    return {transfer["id"] for transfer in stored["transfers"]}
