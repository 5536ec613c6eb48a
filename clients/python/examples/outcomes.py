from shanraq import Client, NewTransfer, NotDone, Refused, Unknown

client = Client()
id = client.new_id(beside=2)  # Store the id with the order before the first attempt.
payment = NewTransfer(id=id, debit_account_id=2, credit_account_id=1, amount=10**9)
try:
    client.transfer(payment)
    print("paid")
except Refused as refusal:
    print("refused:", refusal.reason)
except NotDone as error:
    raise SystemExit(f"not paid: {error}") from None
except Unknown as error:
    raise SystemExit(f"possibly paid; send transfer {error.ids[0]} again later") from None
