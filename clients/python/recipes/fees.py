from shanraq import Client, CreateTransaction, NewAccount, NewTransfer, Posting

BANK, SHOP, FEES, CUSTOMER = 1, 2, 3, 4
client = Client()
client.request("PUT", "/v1/ledgers/978", {"currency": "EUR"})
for id, code in {BANK: 1100, SHOP: 2000, FEES: 4000}.items():
    client.create_account(NewAccount(id=id, ledger=978, code=code))
client.create_account(
    NewAccount(id=CUSTOMER, ledger=978, code=2000, flags=["debits_must_not_exceed_credits"])
)
client.transfer(
    NewTransfer(debit_account_id=BANK, credit_account_id=CUSTOMER, amount=42_00, ledger=978, code=100)
)


def balances() -> list[int]:
    return [client.balance(id).balance for id in (CUSTOMER, SHOP, FEES)]


# The customer pays 0.25 plus 1.5 %, rounded half up, on top of the price.
price = 39_90
fee = 25 + (price * 150 + 5_000) // 10_000
postings = [
    Posting(account_id=CUSTOMER, side="debit", amount=price + fee),
    Posting(account_id=SHOP, side="credit", amount=price),
    Posting(account_id=FEES, side="credit", amount=fee),
]
sale = CreateTransaction(code=200, currency="EUR", postings=postings)
payment = client.transaction(sale, idempotency_key="payment-1").id
assert balances() == [1_25, 39_90, 85]

# Only the shop pays this refund, so the fee stays.
client.refund_transaction(payment, accounts={SHOP: 2_00}, idempotency_key="payment-1-refund-1")
assert balances() == [3_25, 37_90, 85]

# A monthly fee of 5.00 takes only what the account has.
monthly = NewTransfer(
    debit_account_id=CUSTOMER,
    credit_account_id=FEES,
    amount=5_00,
    ledger=978,
    code=500,
    flags=["balancing_debit"],
)
charge = client.transfer(monthly, idempotency_key=f"account-fee-{CUSTOMER}-2026-11")
assert client.get_transfer(charge.id).amount == 3_25
assert balances() == [0, 37_90, 4_10]
