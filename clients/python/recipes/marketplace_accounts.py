from shanraq import Client, NewAccount

client = Client()
client.request("PUT", "/v1/ledgers/978", {"currency": "EUR"})
client.create_accounts(NewAccount(id=id, ledger=978, code=1100) for id in (1, 3, 4))
client.create_account(NewAccount(id=2, ledger=978, code=2000, flags=["debits_must_not_exceed_credits"]))
for id, number in {1: "cards", 2: "seller", 3: "fees", 4: "bank"}.items():
    client.request("PUT", f"/v1/accounts/{id}/number", {"account_number": number})
