from shanraq import Client, CreateTransaction, Posting

client = Client()
postings = [
    Posting(account_number="cards", side="debit", amount=100_00),
    Posting(account_number="seller", side="credit", amount=90_00),
    Posting(account_number="fees", side="credit", amount=10_00),
]
sale = CreateTransaction(code=1, currency="EUR", postings=postings, pending=True)
order = client.transaction(sale, idempotency_key="order-7").id
client.capture_transaction(order, amount=60_00, final=False, idempotency_key="order-7-parcel-1")
client.capture_transaction(order, amount=30_00, idempotency_key="order-7-parcel-2")
client.refund_transaction(order, amount=20_00, idempotency_key="order-7-return-1")

assert client.get_transaction(order).state == "partly_refunded"
assert [client.balance(id).available for id in (1, 2, 3)] == [-70_00, 63_00, 7_00]
