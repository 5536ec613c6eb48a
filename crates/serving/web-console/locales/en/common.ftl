## The frame

skip-to-content = Skip to content
menu = Menu
menu-reports = Financial reports
group-payments = Payments
group-accounting = Accounting
group-privacy = Privacy
group-security = Security
group-operations = Operations
group-developers = Developers
search-everything = Name, IBAN, reference or id
log-out = Log out
language = Language
theme = Theme
theme-system = System
theme-light = Light
theme-dark = Dark
footer-note = Times are in { $zone }. The Kazakh and Russian translations are model-made and unreviewed.
months = Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec
page-first = First page
page-next = Next page

## Failures

no-writer = The cluster has no writer right now. This page may be out of date, and its forms are disabled.
zone-unreadable = This node cannot read the bank's time zone. Dates and times here are in UTC.
refresh-failed = This page could not be refreshed, so it may be out of date.
title-forbidden = No access
title-not-found = Not found
title-failed = The request failed
try-again = Try again
go-home = Go to the first page
problem-other = The request could not be completed.
problem-API-0001 = The request contains an invalid value.
problem-API-0004 = The request is too large.
problem-API-0007 = This account does not exist, or you may not see it.
problem-API-0008 = The debits and credits do not form a valid transaction.
problem-API-0009 = The ledger is overloaded. Nothing was done; try again shortly.
problem-API-0010 = The ledger is unavailable. Nothing was done; try again shortly.
problem-API-0011 = Storage is full. Nothing was done.
problem-API-0012 = The request took too long. Nothing was done.
problem-API-0013 = No response arrived, so the outcome is unknown.
problem-API-0014 = The node had an internal error. Its log has the cause.
problem-API-0016 = This does not exist, or you may not see it.
problem-API-0017 = This feature has not been activated yet.
problem-API-0018 = Your session has ended. Log in again.
session-lost = Your session has ended
session-lost-hint = This form was not processed, but what you entered is kept here. Log in in a new tab, then send the form again.
session-lost-continue = Send the form again
problem-API-0019 = Your roles and policies do not permit this. An administrator can grant access.
problem-API-0021 = The access change was rejected.
problem-API-0022 = Too many requests were refused, so you are blocked for a while.
problem-API-0026 = This is a read-only view of the ledger.

## The ledger's result codes

refusal-other = The ledger refuses this request.
refusal-exceeds_credits = The paying account has insufficient funds.
refusal-exceeds_debits = The credited account would exceed its limit.
refusal-accounts_must_be_different = The two accounts must be different.
refusal-accounts_must_have_the_same_ledger = Both accounts must be in the same ledger and currency.
refusal-debit_account_not_found = The paying account does not exist.
refusal-credit_account_not_found = The receiving account does not exist.
refusal-debit_account_already_closed = The paying account is closed.
refusal-credit_account_already_closed = The receiving account is closed.
refusal-exceeds_pending_transfer_amount = The amount is more than what is held.
refusal-pending_transfer_not_found = The hold does not exist.
refusal-pending_transfer_not_pending = This transfer is not a hold.
refusal-pending_transfer_already_posted = The hold has already been captured.
refusal-pending_transfer_already_voided = The hold has already been released.
refusal-pending_transfer_expired = The hold has expired.
refusal-exceeds_refundable_amount = The amount is more than what remains to be refunded.
refusal-transfer_not_refundable = Only a transfer that has moved money can be refunded.
refusal-transfer_is_a_refund = A refund cannot be refunded.
refusal-id_already_failed = An earlier attempt with this form was refused. Submit it again.
refusal-exists_with_different = This form was already booked with other values. Nothing more was booked. Check the existing booking first.
refusal-overflows = The amount is too large for the account.
refusal-not_before_out_of_range = The due time is too far ahead.
refusal-scheduled_transfer_cancelled = The scheduled transfer was cancelled.
refusal-transfer_already_applied = The transfer has already been booked.
refusal-transfer_already_failed = The transfer has already failed.
