from shanraq import Client, NewTransfer

client = Client()
client.open_account("Cash", "EUR", kind="asset", id=1)
client.open_account("Ada Lovelace", "EUR", id=2)
client.transfer(NewTransfer(debit_account_id=1, credit_account_id=2, amount=10_000, remittance="Deposit"))
print(client.balance(2).balance)
