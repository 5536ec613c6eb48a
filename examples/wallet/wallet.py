"""A wallet on Shanraq: a top-up, a card payment with a hold, a refund, and notifications by webhook."""

import sys

from receiver import Receiver

from shanraq import Client, NewAccount, NewTransfer, Refused

EURO = 978
CLEARING_ACCOUNT, CUSTOMER_ACCOUNT = 1100, 2000
TOP_UP, CARD_PAYMENT = 100, 200
HOLD_SECONDS = 7 * 24 * 3600


class Wallet:
    """A customer's account, which the ledger never lets be overdrawn.

    A real application also stores an id from `client.new_id` with each order and passes it to the write,
    so that it can repeat the write after a crash or an `Unknown` outcome.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        account = NewAccount(ledger=EURO, code=CUSTOMER_ACCOUNT, flags=["debits_must_not_exceed_credits"])
        self.id = client.create_account(account).id

    def top_up(self, bank: int, cents: int) -> int:
        transfer = NewTransfer(
            debit_account_id=bank, credit_account_id=self.id, amount=cents, ledger=EURO, code=TOP_UP
        )
        return self._client.transfer(transfer).id

    def authorize(self, shop: int, cents: int) -> int:
        transfer = NewTransfer(
            debit_account_id=self.id,
            credit_account_id=shop,
            amount=cents,
            ledger=EURO,
            code=CARD_PAYMENT,
            timeout=HOLD_SECONDS,
        )
        return self._client.hold(transfer).id

    def report(self, step: str) -> None:
        now = self._client.balance(self.id)
        print(f"{step:<44}balance {euros(now.balance):>10}, available {euros(now.available):>10}")


def euros(cents: int) -> str:
    return f"{'-' if cents < 0 else ''}{abs(cents) // 100}.{abs(cents) % 100:02} EUR"


def check(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        sys.exit(f"wrong {what}: expected {expected}, but got {actual}")


def run(client: Client, receiver: Receiver) -> None:
    bank = client.create_account(NewAccount(ledger=EURO, code=CLEARING_ACCOUNT)).id
    shop = client.create_account(NewAccount(ledger=EURO, code=CUSTOMER_ACCOUNT)).id
    wallet = Wallet(client)

    top_up = wallet.top_up(bank, 100_00)
    wallet.report("Topped up 100.00 EUR")
    hold = wallet.authorize(shop, 60_00)
    wallet.report("Held 60.00 EUR for a card payment")
    try:
        wallet.authorize(shop, 50_00)
        sys.exit("the wallet was overdrawn")
    except Refused as refusal:
        check("refusal", refusal.reason, "exceeds_credits")
        wallet.report(f"Declined 50.00 EUR more ({refusal.reason})")
    capture = client.capture(hold, 45_00).id
    wallet.report("Captured 45.00 EUR and released the rest")
    refund = client.refund(capture, 15_00).id
    wallet.report("Refunded 15.00 EUR")

    print("\nWebhook events with a valid signature:")
    expected_events = [
        ("transfer.booked", top_up, 100_00),
        ("hold.placed", hold, 60_00),
        ("hold.posted", capture, 45_00),
        ("transfer.booked", refund, 15_00),
    ]
    received = []
    for event in receiver.wait_for(len(expected_events), timeout=30):
        if (transfer := event.data.transfer) is None:
            sys.exit(f"wrong event: {event.type} has no transfer")
        print(f"  {event.type:<16}{euros(transfer.amount):>11}")
        received.append((event.type, transfer.id, transfer.amount))
    check("events", received, expected_events)
    check("number of invalid deliveries", receiver.invalid_deliveries, 0)

    print("\nFinal balances:")
    for name, account, expected in [
        ("wallet", wallet.id, 70_00),
        ("shop", shop, 30_00),
        ("bank", bank, -100_00),
    ]:
        final = client.balance(account)
        print(f"  {name:<16}{euros(final.balance):>11}")
        check(
            f"balance and available amount of the {name}", (final.balance, final.available), (expected,) * 2
        )


if __name__ == "__main__":
    node, receiver_port = sys.argv[1:]
    with Client(node) as client, Receiver(node, int(receiver_port)) as receiver:
        run(client, receiver)
