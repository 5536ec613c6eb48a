## Accounts

accounts = Accounts
account = Account
account-number = IBAN or alias
account-unnamed = Account { $id }
account-hidden = Hidden account
account-closed = Closed
accounts-empty = There are no accounts to show.
accounts-empty-hint = Accounts that you may read appear here once they are opened.
open-account = Open an account
newest-first = Newest first
balance = Balance
available = Available
units-of-ledger = units (ledger { $ledger })
search-results = Search results
search-empty = Nothing matches.
search-hint = Search by an account's name, alias, IBAN or id, or by the id of a transfer.
search-has-more = More accounts match. Add a word to narrow the search.
search-also-transfer = A transfer also has this id.
