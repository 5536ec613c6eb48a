from shanraq import Client, NewTransfer

client = Client()
card = NewTransfer(debit_account_id=2, credit_account_id=1, amount=1250, timeout=3600)
hold = client.hold(card)
capture = client.capture(hold.id, 900)  # Releases the other 350. client.void(hold.id) would release all.
client.refund(capture.id, 400)
print(client.balance(2).available)
