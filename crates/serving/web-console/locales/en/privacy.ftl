problem-API-0069 = The account keys are unavailable. Nothing was done; try again shortly.
problem-API-0070 = The text holds a card number. Nothing was done; remove the number.
refusal-nobody_named = Enter an owner, account ids, or both.
refusal-hold_scope = Either name an owner or accounts, or choose the whole ledger.
refusal-export_too_large = No file was created, because the export exceeds the console's limit. Export fewer accounts at a time, or read all pages of GET /v1/persons/export.
refusal-export_changed = No file was created, because the person's accounts changed during the export. Try again.
refusal-export_stale = No file was created, because the cluster has no writer and this node's copy may be incomplete. Try again shortly.
refusal-export_keys_unavailable = No file was created, because some text cannot be decrypted at the moment. Check the key store and try again.
privacy-owner = Owner
privacy-person = Customer
privacy-owner-hint = Instead of a name: the customer id that the person's accounts share.
privacy-account-ids = Account ids
privacy-account-ids-hint = Separated by commas, instead of an owner or in addition.

## Withheld text

metadata-erased = Text erased
metadata-key_unavailable = Text unavailable
metadata-erased-hint = The metadata is withheld, because a person's data was erased.
metadata-key_unavailable-hint = The metadata cannot be shown, because its key is unavailable. Ask an operator to check the key store.
case-name-withheld = Name withheld
case-evidence-withheld = The name, the matching entries and the notes of this case are withheld: they were erased, or their key is unavailable.

## Data subject requests

data-requests = Data subject requests
person-find = Find a person
person-title = A person's data
person-status-readable = Readable
person-status-pending = Withheld
person-status-suppressed = Suppressed
person-status-destroyed = Destroyed
person-has-balance = Its balance is not zero.
person-transfers = Transfers with text
person-transfers-hint = An erasure covers their metadata. Amounts, times and ids remain.
person-shared = Shared transfers
person-shared-hint = An erasure makes their text unreadable for the counterparties too.
person-suppressed = Texts that can only be suppressed
person-suppressed-hint = They were stored before privacy was enabled. An erasure withholds them from readers, but they remain in the journal and its backups.
person-cases = Compliance cases
person-cases-hint = An erasure covers their evidence and notes.
person-remains = What an erasure leaves
person-export = Export
person-export-hint = One JSON file with the accounts and their transfers. Above { $transfers } transfers or { $mebibytes } MiB, the console creates no file. Review it for other people's data before you hand it over.
person-export-download = Download the export
person-erase = Erase
person-privacy-off = Nothing can be erased until privacy is enabled.
person-obstacles = Nothing can be erased while an account has an obstacle. Resolve the obstacles above, or search for the other accounts by their ids.
erasures = Erasures
erasures-none = No erasures
erasures-view-open = Key still exists
erasures-hint = Text from before privacy was enabled is only suppressed, even when the key is gone. Choose an account to see whether it has any.
erasure-reference = Reference of the request
erasure-ordered = Erasure ordered
erasure-key = Key
erasure-key-due = Kept until
erasure-key-destroying = Destroying the key
erasure-key-destroyed = Key destroyed
erasure-immediately = Destroy the keys now, without a grace period
erasure-review = Review the erasure
erasure-question = Erase the text of these accounts?
erasure-consequence = The names and metadata of exactly these accounts, and the metadata of their transfers, will be withheld from everybody, including counterparties.
erasure-timing-now = The keys will be destroyed without a grace period. This cannot be undone.
erasure-timing-days = The keys will be destroyed after the grace period (days: { $days }). Until then, you can cancel the erasure.
erasure-timing-grace = The keys will be destroyed after the grace period, if there is one. After that, the erasure cannot be undone.
erasure-confirm = Erase these accounts' text
erasure-cancel = Cancel the erasure
erasure-cancel-hint = This makes the text readable again for the accounts whose key is still kept.

## The state of privacy

privacy = Legal holds and retention
privacy-state = Privacy
privacy-on-hint = New customer text is encrypted with the keys of its accounts. Older text can only be suppressed.
privacy-off-hint = Nothing can be erased while privacy is off. Text that is stored now can later only be suppressed.
privacy-key-store = Key store
privacy-no-key-store = The writer has no key store, which privacy needs. Ask an operator to configure one.
privacy-store-failed = The key store cannot be used.
privacy-keys-missing = The writer has not loaded the account keys, so it can neither read nor store customer text.
privacy-restored = This ledger is a restored copy, so it destroys no key. If it replaces the original, run: shanraq privacy adopt
privacy-overdue = Erased accounts whose key is more than a day overdue for destruction: { $count }
privacy-pending = Keys awaiting destruction
privacy-completed = Keys destroyed
privacy-enable = Enable privacy
privacy-enable-question = Enable privacy?
privacy-enable-consequence = All new customer text will be encrypted with keys from the key store. If the key store is lost, so is that text. Privacy cannot be turned off again.
card-numbers = Card numbers
card-numbers-hint = Text with a card number is refused. Exempt a field only if its values merely look like card numbers, because it is stored forever. Separate fields with commas, as in “reference, metadata.order”.
card-numbers-counted = Counted
card-numbers-refused = Refused
card-numbers-exempt = Exempt fields
card-numbers-change = Change the exemptions

## Legal holds

legal-holds = Legal holds
legal-holds-none = No legal hold is in force
legal-holds-hint = A legal hold stops the erasure and the expiry of what it covers.
legal-hold = Legal hold
legal-hold-covers = Covers
legal-hold-unmatched = The owner has no accounts
legal-hold-everything = The whole ledger
legal-hold-everything-choice = Cover the whole ledger instead, and stop the expiry of base backups
legal-hold-name-hint = A name for the matter, of letters, digits and _.
legal-hold-place = Place a legal hold
legal-hold-release = Release
legal-hold-release-question = Release the legal hold { $name }?
legal-hold-release-consequence = What it covers can be erased again. Erasures and expiries that it has held back may proceed at once.

## Retention

retention = Retention periods
retention-hint = Data cannot be erased during its period. After it, a daily job erases the data. Without a period, data never expires and may be erased at any time.
retention-unlimited = no period
retention-customer_text_days = Customer text, in days
retention-customer_text_days-hint = From the closing of the account. Empty for no period. It needs privacy.
retention-closed_cases_days = Closed cases, in days
retention-closed_cases_days-hint = From the closing of the compliance case. Empty for no period.
retention-grace_days = Grace period, in days
retention-grace_days-hint = How long an erasure can be cancelled: from 0 to 30.
retention-change = Change the periods
retention-question = Change the retention periods?
retention-consequence = The job then runs at once. It orders the erasure of text, and removes closed cases for good, if their period has ended.
retention-last-run = Last run of the job
retention-not-run = The job has not run with the current periods and holds.
retention-erased = Erasures ordered
retention-removed = Cases removed
retention-kept = Due, but kept
