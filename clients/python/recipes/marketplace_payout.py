from shanraq import Client, CreateTransaction, NewTransfer, Posting

client = Client()
bank = client.open_account("Bank", "EUR", kind="asset")
seller = client.open_account("Alder Supplies", "EUR")
fees = client.open_account("Fees", "EUR", kind="income")
postings = [
    Posting(account_id=bank, side="debit", amount=100_00),
    Posting(account_id=seller, side="credit", amount=90_00),
    Posting(account_id=fees, side="credit", amount=10_00),
]
sale = CreateTransaction(currency="EUR", postings=postings, pending=True, remittance="Order 7")
order = client.transaction(sale, idempotency_key="order-7").id
client.capture_transaction(order, amount=60_00, final=False, idempotency_key="order-7-parcel-1")
client.capture_transaction(order, amount=30_00, idempotency_key="order-7-parcel-2")
client.refund_transaction(order, amount=20_00, idempotency_key="order-7-return-1")
owed = NewTransfer(debit_account_id=seller, credit_account_id=bank, amount=client.balance(seller).available)
payout = client.hold(owed, idempotency_key="payout-1").id
client.capture(payout, idempotency_key="payout-1-confirmed")  # The bank has confirmed the payment.
assert [client.balance(id).balance for id in (bank, seller, fees)] == [7_00, 0, 7_00]
