from shanraq import Client, NewAccount, NewTransfer

client = Client()
client.create_account(NewAccount(id=1, ledger=978, code=1100))
client.create_account(NewAccount(id=2, ledger=978, code=2000, flags=["debits_must_not_exceed_credits"]))
client.transfer(NewTransfer(debit_account_id=1, credit_account_id=2, amount=10_000, ledger=978, code=100))
print(client.balance(2).balance)
