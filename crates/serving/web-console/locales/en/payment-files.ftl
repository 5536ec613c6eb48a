## Uploading

files = Payment files
files-upload = Upload a file
files-file = File
files-file-hint = ISO 20022 pain.001 or CSV, up to 8 MiB. You see the plan before anything is paid.
files-later = Payments that are not due yet
files-later-refuse = Refuse them
files-later-wait = Skip them for now
files-later-schedule = Schedule them for their due date
files-later-book = Pay them now
files-check = Check the file
files-encoding = Encoding
files-encoding-mapped = As in the account mapping
files-sample = Download a sample for the demo bank
files-retry-is-safe = Uploading the same file again is safe: nothing is paid twice.

## The plan

files-plan = Plan of the payment file
files-summary = Summary
files-plan-hint = Nothing has been paid yet. Funds and permissions are checked again when you pay.
files-nothing-to-pay = This file has nothing to pay.
files-pay = Pay this file
files-total = Total to pay
files-back = Back to payment files
files-suspected = Suspected duplicates
files-suspected-hint = These resemble earlier payments. They are refused unless you select them.
files-confirm = Pay line { $line } anyway
files-confirm-all = Pay all suspected duplicates, including those that are not shown
files-refused = Refused payments
files-payments = Payments
files-shown = { $shown } of { $total }
files-planned-paid = Will be paid
files-planned-scheduled = Will be scheduled
files-planned-refused = Will be refused

## Payments

files-line = Line
files-reference = Reference
files-parties = Payer and payee
files-amount = Amount
files-outcome = Outcome
files-outcome-paid = Paid
files-outcome-already_paid = Paid before
files-outcome-scheduled = Scheduled
files-outcome-already_scheduled = Scheduled before
files-outcome-not_due = Not due yet
files-outcome-refused = Refused
files-outcome-waiting = Waiting for approval
files-outcome-unknown = Unknown

## Receipts

files-receipts = Receipts
files-receipt = Receipt of a payment file
files-empty = There are no receipts yet.
files-empty-hint = Every upload leaves a receipt with the outcome of each payment.
files-started = Uploaded
files-uploader = Uploaded by
files-format = Format
files-status-running = Running
files-status-failed = Failed
files-status-interrupted = Interrupted
files-explain-running = The file is being paid. Reload this page to see the outcome.
files-explain-complete = The file was processed. Uploading it again pays nothing twice.
files-explain-failed = The upload failed, and nothing was paid.
files-explain-interrupted = The upload was interrupted. Upload the same file again to pay the rest.
files-show-refused = Show only refused payments
files-show-all = Show all payments
files-partly-hidden = Only the payments whose transfers you may read are shown.

## The mapping

files-mapping = Account mapping
files-mapping-hint = The mapping says which account numbers are the bank's own, and through which accounts payments to other banks settle.
files-mapping-create = Add the mapping
files-mapping-text = Mapping file (TOML)
files-mapping-save = Save the mapping
files-mapping-saved = The mapping was saved. It applies to the next upload.

## Failures

problem-API-0040 = The file is not valid. Nothing was done.
problem-API-0041 = No account mapping is stored yet.
problem-API-0042 = The upload was interrupted, and some payments may have been made.
problem-API-0043 = A complete statement cannot be produced.
problem-API-0044 = The statement is too large. Choose a shorter period.

## ISO 20022 reason codes

files-reason-AC01 = The account number is malformed.
files-reason-AC02 = The payer's account is invalid.
files-reason-AC03 = The payee's account is invalid.
files-reason-AC04 = The payer's account is closed.
files-reason-AC07 = The payee's account is closed.
files-reason-AC10 = The payer's account has another currency.
files-reason-AC11 = The payee's account has another currency.
files-reason-AG03 = This kind of payment is not supported.
files-reason-AM01 = The amount is zero.
files-reason-AM02 = The amount is not allowed.
files-reason-AM03 = The currency is not in the mapping.
files-reason-AM04 = Insufficient funds.
files-reason-AM05 = A duplicate payment.
files-reason-AM10 = The control sum is wrong.
files-reason-AM12 = The amount is invalid.
files-reason-AM18 = The number of payments is wrong.
files-reason-DT01 = The date is invalid or in the future.
files-reason-FF01 = The format is invalid.
files-reason-RC03 = The payer's bank is invalid.
files-reason-RC04 = The payee's bank is invalid or unreachable.
files-refused-by-line = A receipt stores no text from the file. To identify a refused payment, look up its line in your file, or check the file again.
