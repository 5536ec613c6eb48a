from decimal import Decimal

from shanraq import Client, CreateTransaction, NewAccount, NewTransfer, Posting, Refused

BANK_EUR, POSITION_EUR, WALLET_EUR, POSITION_USD, WALLET_USD = 1, 2, 3, 4, 5
client = Client()
currencies = [(978, "EUR", POSITION_EUR, WALLET_EUR), (840, "USD", POSITION_USD, WALLET_USD)]
for ledger, currency, position, wallet in currencies:
    client.request("PUT", f"/v1/ledgers/{ledger}", {"currency": currency})
    client.create_account(NewAccount(id=position, ledger=ledger, code=1500))
    client.create_account(
        NewAccount(id=wallet, ledger=ledger, code=2000, flags=["debits_must_not_exceed_credits"])
    )
client.create_account(NewAccount(id=BANK_EUR, ledger=978, code=1100))
client.transfer(
    NewTransfer(debit_account_id=BANK_EUR, credit_account_id=WALLET_EUR, amount=150_00, ledger=978, code=100)
)


def exchange(quote: str, euro_cents: int, rate: Decimal) -> None:
    dollar_cents = int(euro_cents * rate)  # Rounds down.
    postings = [
        Posting(account_id=WALLET_EUR, currency="EUR", side="debit", amount=euro_cents),
        Posting(account_id=POSITION_EUR, currency="EUR", side="credit", amount=euro_cents),
        Posting(account_id=POSITION_USD, currency="USD", side="debit", amount=dollar_cents),
        Posting(account_id=WALLET_USD, currency="USD", side="credit", amount=dollar_cents),
    ]
    trade = CreateTransaction(code=300, postings=postings, metadata={"rate": str(rate)})
    client.transaction(trade, idempotency_key=quote)


exchange("quote-1", 100_00, Decimal("1.08567"))
try:
    exchange("quote-2", 100_00, Decimal("1.08571"))
except Refused as refusal:
    print("refused:", refusal.reason)
assert [client.balance(id).balance for id in (WALLET_EUR, WALLET_USD)] == [50_00, 108_56]
assert [client.balance(id).balance for id in (POSITION_EUR, POSITION_USD)] == [100_00, -108_56]
