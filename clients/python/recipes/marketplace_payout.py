from shanraq import Client, CreateTransaction, Posting

client = Client()
owed = client.balance(2).available
postings = [
    Posting(account_number="seller", side="debit", amount=owed),
    Posting(account_number="bank", side="credit", amount=owed),
]
request = CreateTransaction(code=2, currency="EUR", postings=postings, pending=True)
payout = client.transaction(request, idempotency_key="payout-1").id
assert client.balance(2).available == 0

# The bank has confirmed the payment. After a rejection, call void_transaction instead.
client.capture_transaction(payout, idempotency_key="payout-1-confirmed")
assert [client.balance(id).balance for id in (2, 3, 4)] == [0, 7_00, 63_00]
