from shanraq import Client, NewTransfer, Refused

client = Client()
bank = client.open_account("Bank", "EUR", kind="asset")
scheme = client.open_account("Card scheme", "EUR", kind="liability")
cardholder = client.open_account("Ada Lovelace", "EUR", overdraft_limit=100_00)


def payment(payer: int, payee: int, cents: int, timeout: int = 0) -> NewTransfer:
    return NewTransfer(debit_account_id=payer, credit_account_id=payee, amount=cents, timeout=timeout)


client.transfer(payment(bank, cardholder, 200_00), idempotency_key="salary")

# A hotel holds 150.00 for a week, and then 100.00 more for a longer stay.
WEEK = 7 * 86_400
stay = client.hold(payment(cardholder, scheme, 150_00, timeout=WEEK), idempotency_key="auth-1").id
client.adjust_transfer(stay, add_amount=100_00, timeout=2 * WEEK, idempotency_key="auth-1-increase-1")
account = client.get_account(cardholder)
assert (account.balance, account.available, account.available_with_overdraft) == (200_00, -50_00, 50_00)

# An increase beyond the overdraft is declined, and the hold stays as it was.
try:
    client.adjust_transfer(stay, add_amount=60_00, idempotency_key="auth-1-increase-2")
except Refused as decline:
    print("declined:", decline.reason)
assert client.balance(cardholder).debits_pending == 250_00

# The first clearing keeps the rest. The last one releases the unused 20.00.
client.capture_transfer(stay, 140_00, final=False, idempotency_key="clearing-1")
client.capture_transfer(stay, 90_00, idempotency_key="clearing-2")
account = client.get_account(cardholder)
assert (account.balance, account.debits_pending, account.available_with_overdraft) == (-30_00, 0, 70_00)
assert client.balance(scheme).balance == 230_00
