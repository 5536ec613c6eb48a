from shanraq import Client, CreateTransaction, NewTransfer, Posting

client = Client()
bank = client.open_account("Bank", "EUR", kind="asset")
fees = client.open_account("Fees", "EUR", kind="income")
shop = client.open_account("Alder Supplies", "EUR")
customer = client.open_account("Ada Lovelace", "EUR")
client.transfer(NewTransfer(debit_account_id=bank, credit_account_id=customer, amount=42_00))


def balances() -> list[int]:
    return [client.balance(id).balance for id in (customer, shop, fees)]


# The customer pays 0.25 plus 1.5 %, rounded half up, on top of the price.
price = 39_90
fee = 25 + (price * 150 + 5_000) // 10_000
postings = [
    Posting(account_id=customer, side="debit", amount=price + fee),
    Posting(account_id=shop, side="credit", amount=price),
    Posting(account_id=fees, side="credit", amount=fee),
]
sale = CreateTransaction(currency="EUR", postings=postings)
payment = client.transaction(sale, idempotency_key="payment-1").id
assert balances() == [1_25, 39_90, 85]

# Only the shop pays this refund, so the fee stays.
client.refund_transaction(payment, accounts={shop: 2_00}, idempotency_key="payment-1-refund-1")
assert balances() == [3_25, 37_90, 85]

# A monthly fee of 5.00 takes only what the account has.
monthly = NewTransfer(
    debit_account_id=customer, credit_account_id=fees, amount=5_00, flags=["balancing_debit"]
)
charge = client.transfer(monthly, idempotency_key=f"account-fee-{customer}-2026-11")
assert client.get_transfer(charge.id).amount == 3_25
assert balances() == [0, 37_90, 4_10]
