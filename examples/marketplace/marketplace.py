"""A marketplace on Shanraq: a currency exchange, a held order with a fee, a partial refund, and webhooks."""

import sys
from collections import Counter
from dataclasses import dataclass

from receiver import Receiver

from shanraq import Client, CreateTransaction, NewAccount, NewTransfer, Posting

EURO, DOLLAR = 978, 840
CURRENCIES = {EURO: "EUR", DOLLAR: "USD"}
CLEARING_ACCOUNT, POSITION_ACCOUNT, CUSTOMER_ACCOUNT, INCOME_ACCOUNT = 1100, 1200, 2000, 4000
TOP_UP, SALE, EXCHANGE = 100, 200, 300
FEE_PERCENT = 10
EURO_CENTS_PER_DOLLAR = 80
HOLD_SECONDS = 7 * 24 * 3600


@dataclass(frozen=True)
class Account:
    id: int
    ledger: int

    def debit(self, cents: int) -> Posting:
        return Posting(account_id=self.id, ledger=self.ledger, side="debit", amount=cents)

    def credit(self, cents: int) -> Posting:
        return Posting(account_id=self.id, ledger=self.ledger, side="credit", amount=cents)


class Marketplace:
    """Every payment takes a key, so it can be repeated after a crash or an `Unknown` outcome."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.bank = self.open("bank", DOLLAR, CLEARING_ACCOUNT)
        self.fees = self.open("fees", EURO, INCOME_ACCOUNT)
        self.positions = {ledger: self.open("position", ledger, POSITION_ACCOUNT) for ledger in CURRENCIES}

    def open(self, name: str, ledger: int, code: int = CUSTOMER_ACCOUNT) -> Account:
        """The ledger never lets a customer's account be overdrawn."""
        account = NewAccount(
            ledger=ledger,
            code=code,
            flags=["debits_must_not_exceed_credits"] if code == CUSTOMER_ACCOUNT else [],
        )
        return Account(self._client.create_account(account, idempotency_key=f"{name} {ledger}").id, ledger)

    def top_up(self, key: str, dollars: Account, cents: int) -> None:
        transfer = NewTransfer(
            debit_account_id=self.bank.id,
            credit_account_id=dollars.id,
            amount=cents,
            ledger=DOLLAR,
            code=TOP_UP,
        )
        self._client.transfer(transfer, idempotency_key=key)

    def exchange(self, key: str, dollars: Account, euros: Account, sold: int) -> None:
        """Both currencies move, or neither. Each balances against the marketplace's position in it."""
        bought = sold * EURO_CENTS_PER_DOLLAR // 100
        postings = [
            dollars.debit(sold),
            self.positions[DOLLAR].credit(sold),
            self.positions[EURO].debit(bought),
            euros.credit(bought),
        ]
        self._client.transaction(CreateTransaction(code=EXCHANGE, postings=postings), idempotency_key=key)

    def order(self, number: str, buyer: Account, seller: Account, cents: int) -> CreateTransaction:
        """Describes a hold of the seller's share and the fee."""
        postings = [buyer.debit(cents), seller.credit(cents - fee(cents))]
        if fee(cents) > 0:
            postings.append(self.fees.credit(fee(cents)))
        return CreateTransaction(
            code=SALE, postings=postings, reference=number, pending=True, timeout=HOLD_SECONDS
        )


def fee(cents: int) -> int:
    return cents * FEE_PERCENT // 100


def money(cents: int, ledger: int = EURO) -> str:
    return f"{'-' if cents < 0 else ''}{abs(cents) // 100}.{abs(cents) % 100:02} {CURRENCIES[ledger]}"


def check(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        sys.exit(f"wrong {what}: expected {expected}, but got {actual}")


def trade(client: Client) -> None:
    market = Marketplace(client)
    dollars, euros = market.open("buyer", DOLLAR), market.open("buyer", EURO)
    seller = market.open("seller", EURO)

    def report(step: str) -> None:
        now = client.balance(euros.id)
        print(f"{step:<40}balance {money(now.balance):>10}, available {money(now.available):>10}")

    market.top_up("top-up 1", dollars, 150_00)
    for _ in range(2):  # The key makes the repeat harmless.
        market.exchange("exchange 1", dollars, euros, 125_00)
    report("Exchanged 125.00 of 150.00 USD")
    order = client.transaction(market.order("A-1", euros, seller, 60_00), idempotency_key="order A-1").id
    report("Held 60.00 EUR for order A-1")
    preview = client.preview_transaction(market.order("A-2", euros, seller, 50_00))
    check("preview", preview.result, "exceeds_credits")
    report(f"Previewed order A-2 ({preview.result})")
    client.capture_transaction(order, idempotency_key="shipment A-1")
    report("Shipped and captured order A-1")
    # The node divides the amount between the seller and the marketplace.
    client.refund_transaction(order, amount=20_00, idempotency_key="return A-1")
    [payment] = client.payments("A-1")
    check("state", payment.state, "partly_refunded")
    report(f"Refunded 20.00 EUR ({payment.state})")

    print("\nFinal balances:")
    for name, account, expected in [
        ("buyer", dollars, 25_00),
        ("buyer", euros, 60_00),
        ("seller", seller, 36_00),
        ("fees", market.fees, 4_00),
    ]:
        available = client.balance(account.id).available
        print(f"  {name:<8}{money(available, account.ledger):>10}")
        check(f"balance of the {name}", available, expected)


def check_events(receiver: Receiver) -> None:
    print("\nWebhook events with a valid signature:")
    expected = Counter({"transfer.booked": 5, "hold.placed": 2, "hold.posted": 2})
    events = receiver.wait_for(expected.total(), timeout=30)
    for event in events:
        if transfer := event.data.transfer:
            amount = money(transfer.amount, transfer.ledger)
            print(f"  {event.type:<16}{amount:>11} {transfer.reference or ''}".rstrip())
    check("events", Counter(event.type for event in events), expected)
    check("number of invalid deliveries", receiver.invalid_deliveries, 0)


if __name__ == "__main__":
    node, receiver_port = sys.argv[1:]
    with Client(node) as client, Receiver(client, int(receiver_port)) as receiver:
        trade(client)
        check_events(receiver)
