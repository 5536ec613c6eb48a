from decimal import Decimal

from shanraq import Client, CreateTransaction, NewTransfer, Posting, Refused

client = Client()
bank = client.open_account("Bank", "EUR", kind="asset")
position_eur, position_usd = (client.open_account("Position", it, kind="equity") for it in ("EUR", "USD"))
wallet_eur, wallet_usd = (client.open_account("Ada Lovelace", it) for it in ("EUR", "USD"))
client.transfer(NewTransfer(debit_account_id=bank, credit_account_id=wallet_eur, amount=150_00))


def exchange(quote: str, euro_cents: int, rate: Decimal) -> None:
    dollar_cents = int(euro_cents * rate)  # Rounds down.
    postings = [
        Posting(account_id=wallet_eur, currency="EUR", side="debit", amount=euro_cents),
        Posting(account_id=position_eur, currency="EUR", side="credit", amount=euro_cents),
        Posting(account_id=position_usd, currency="USD", side="debit", amount=dollar_cents),
        Posting(account_id=wallet_usd, currency="USD", side="credit", amount=dollar_cents),
    ]
    trade = CreateTransaction(postings=postings, metadata={"rate": str(rate)})
    client.transaction(trade, idempotency_key=quote)


exchange("quote-1", 100_00, Decimal("1.08567"))
try:
    exchange("quote-2", 100_00, Decimal("1.08571"))
except Refused as refusal:
    print("refused:", refusal.reason)
assert [client.balance(id).balance for id in (wallet_eur, wallet_usd)] == [50_00, 108_56]
assert [client.balance(id).balance for id in (position_eur, position_usd)] == [100_00, -108_56]
