from datetime import UTC, date, datetime, time
from functools import cache

from shanraq import Client, CreateTransaction, NewAccount, NewTransfer, Posting

BANK, SAVINGS, ACCRUED, EXPENSE = 1, 2, 3, 4
RATE_BASIS_POINTS = 3_50
client = Client()

# An imported history gives the example a past: 10,000.00 from 1 June 2025, and 5,000.00 more from 16 June.
JUNE_NS, DAY_NS = int(datetime(2025, 6, 1, tzinfo=UTC).timestamp()) * 10**9, 86_400 * 10**9
for id, code in {BANK: 1100, SAVINGS: 2000, ACCRUED: 2100, EXPENSE: 5000}.items():
    client.create_account(
        NewAccount(id=id, ledger=978, code=code, flags=["imported"], timestamp=JUNE_NS + id)
    )
deposit = NewTransfer(
    debit_account_id=BANK, credit_account_id=SAVINGS, amount=0, ledger=978, code=100, flags=["imported"]
)
for cents, timestamp in (10_000_00, JUNE_NS + 10), (5_000_00, JUNE_NS + 15 * DAY_NS):
    client.transfer(deposit.model_copy(update={"amount": cents, "timestamp": timestamp}))


@cache
def closing_balance(day: date) -> int:
    return max(0, client.balance(SAVINGS, at=datetime.combine(day, time.max, UTC)).balance)


def earned(month: date, days: int) -> int:
    """The interest for the first days of a month, by actual/365, rounded down."""
    cent_days = sum(closing_balance(month.replace(day=n + 1)) for n in range(days))
    return cent_days * RATE_BASIS_POINTS // (100_00 * 365)


def book(kind: str, day: date, debit: int, credit: int, cents: int) -> None:
    if cents > 0:
        postings = [
            Posting(account_id=debit, ledger=978, side="debit", amount=cents),
            Posting(account_id=credit, ledger=978, side="credit", amount=cents),
        ]
        entry = CreateTransaction(code=400, postings=postings, accounting_date=str(day))
        client.transaction(entry, idempotency_key=f"{kind}-{SAVINGS}-{day}")


june = [date(2025, 6, n + 1) for n in range(30)]
for day in june:
    book("accrual", day, EXPENSE, ACCRUED, earned(day, day.day) - earned(day, day.day - 1))
assert client.balance(ACCRUED).balance == 35_95

for _ in range(2):  # The second run books nothing.
    book("interest", june[-1], ACCRUED, SAVINGS, earned(june[-1], len(june)))
assert [client.balance(id).balance for id in (SAVINGS, ACCRUED, EXPENSE)] == [15_035_95, 0, -35_95]
