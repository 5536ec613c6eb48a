# Generated from openapi/shanraq.json by generate.sh. Do not edit.

from typing import Any, Literal

from pydantic import ConfigDict

from shanraq._values import U16, U32, U64, U128, Moment, RequestModel, ResponseModel, SignedAmount


class NewAccount(RequestModel):
    """
    An account to be created. It needs a `currency` or a `ledger`.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128 | None = None
    """
    Must not be 0 or 2^128 - 1. Default: derived from the Idempotency-Key. Without either, a retry opens another account.
    """
    currency: str | None = None
    """
    Selects the ledger with this currency, such as EUR. A currency of ISO 4217 gets its ledger on first use.
    """
    kind: Literal["customer", "asset", "liability", "equity", "income", "expense"] | None = None
    """
    Stands for a default code, and adds its flags: a customer cannot be overdrawn beyond the limit, and neither can an asset or an expense be negative. Default: `customer`, unless a `code` is given.
    """
    name: str | None = None
    """
    At most 140 characters. Stored encrypted.
    """
    aliases: list[str] | None = None
    """
    At most 8 further search terms of up to 70 characters.
    """
    account_number: str | None = None
    """
    A permanent IBAN, whose check digits are verified, or another number, optionally as `SCHEME:ID`.
    """
    customer: U128 | None = None
    """
    Your id of the account's owner. It is stored as `user_data_128`.
    """
    overdraft_limit: U128 | None = None
    """
    How far a customer may be overdrawn. It needs the permission `compliance`, and approval while that is on.
    """
    ledger: U32 | None = None
    """
    The account's ledger, instead of `currency`; must not be 0. Each ledger holds one currency or asset.
    """
    code: U16 | None = None
    """
    A user-defined chart of accounts code; must not be 0. Default: that of the `kind`.
    """
    flags: (
        list[
            Literal[
                "linked",
                "debits_must_not_exceed_credits",
                "credits_must_not_exceed_debits",
                "history",
                "imported",
                "closed",
            ]
        ]
        | None
    ) = None
    """
    Flags that control the account's behaviour.
    """
    debits_pending: U128 | None = None
    """
    Must be 0 or omitted, because a new account has no balance.
    """
    debits_posted: U128 | None = None
    """
    Must be 0 or omitted, because a new account has no balance.
    """
    credits_pending: U128 | None = None
    """
    Must be 0 or omitted, because a new account has no balance.
    """
    credits_posted: U128 | None = None
    """
    Must be 0 or omitted, because a new account has no balance.
    """
    timestamp: U64 | None = None
    """
    Only with the `imported` flag: the event's original time, in nanoseconds since 1970.
    """
    user_data_128: U128 | None = None
    """
    For your own reference, such as an order.
    """
    user_data_64: U64 | None = None
    """
    For your own reference, such as a time.
    """
    user_data_32: U32 | None = None
    """
    For your own reference, such as a place.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    """


class Party(ResponseModel):
    """
    Who pays or is paid. It may be a customer of another bank, for whom a clearing account stands. A response shows the party that the payment states, or else the holder of the account, if you may read that.
    """

    name: str | None = None
    """
    The name of the person or company, of at most 140 characters.
    """
    account_number: str | None = None
    """
    An IBAN or another account number, of at most 70 characters. One that has the shape of an IBAN must be valid.
    """
    bank: str | None = None
    """
    A BIC or a clearing system's member id. One that has the shape of a BIC must be valid.
    """
    bank_name: str | None = None
    """
    The bank's name, of at most 140 characters.
    """
    bank_address: str | None = None
    """
    The bank's address, of at most 500 characters. It may have several lines.
    """
    address: str | None = None
    """
    The street address, of at most 500 characters. It may have several lines.
    """
    post_code: str | None = None
    """
    The postcode of the address, of at most 16 characters.
    """
    town: str | None = None
    """
    The town of the address, of at most 70 characters.
    """
    country: str | None = None
    """
    The country of the address, usually a code of ISO 3166 such as DE.
    """
    country_of_residence: str | None = None
    """
    The country in which the person lives, or from which the company is directed.
    """


class QueryAccounts(RequestModel):
    """
    Filters that must all match. A filter that is 0 or omitted matches everything.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    user_data_128: U128 | None = None
    """
    For your own reference, such as an order.
    """
    user_data_64: U64 | None = None
    """
    For your own reference, such as a time.
    """
    user_data_32: U32 | None = None
    """
    For your own reference, such as a place.
    """
    ledger: U32 | None = None
    """
    The ledger.
    """
    code: U16 | None = None
    """
    The code.
    """
    timestamp_min: Moment | None = None
    """
    The earliest timestamp, inclusive. Nanoseconds since 1970, or RFC 3339.
    """
    timestamp_max: Moment | None = None
    """
    The latest timestamp, inclusive. Nanoseconds since 1970, or RFC 3339.
    """
    limit: U16 | None = None
    """
    The maximum number of results. Default: 100.
    """
    order: Literal["newest_first", "oldest_first"] | None = None
    """
    The sort order. Default: `newest_first`.
    """
    page: str | None = None
    """
    The `next_page` value of the previous page.
    """


class QueryTransfers(RequestModel):
    """
    Filters that must all match. A filter that is 0 or omitted matches everything.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    user_data_128: U128 | None = None
    """
    For your own reference, such as an order.
    """
    user_data_64: U64 | None = None
    """
    For your own reference, such as a time.
    """
    user_data_32: U32 | None = None
    """
    For your own reference, such as a place.
    """
    ledger: U32 | None = None
    """
    The ledger.
    """
    code: U16 | None = None
    """
    The code.
    """
    timestamp_min: Moment | None = None
    """
    The earliest timestamp, inclusive. Nanoseconds since 1970, or RFC 3339.
    """
    timestamp_max: Moment | None = None
    """
    The latest timestamp, inclusive. Nanoseconds since 1970, or RFC 3339.
    """
    limit: U16 | None = None
    """
    The maximum number of results. Default: 100.
    """
    order: Literal["newest_first", "oldest_first"] | None = None
    """
    The sort order. Default: `newest_first`.
    """
    page: str | None = None
    """
    The `next_page` value of the previous page.
    """


class CreateRefund(RequestModel):
    """
    A partial or full refund.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    amount: U128
    """
    In minor units. Together, a transfer's refunds never exceed the amount that it posted.
    """
    id: U128 | None = None
    """
    The id of the refund, chosen by the client. A retry with the same id books nothing more. Omit it to derive it from the `Idempotency-Key`.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes. Stored encrypted.
    """
    debtor: Party | None = None
    creditor: Party | None = None
    remittance: str | None = None
    """
    Free text for the payee, of at most 1000 characters. It may have several lines.
    """
    end_to_end_id: str | None = None
    """
    The payer's id for the payment, which travels to the payee. It has at most 35 characters.
    """
    purpose: str | None = None
    """
    The purpose code of ISO 20022, such as SALA: four letters or digits.
    """


class CreateReversal(RequestModel):
    """
    A refund of all that has not been refunded yet.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128 | None = None
    """
    The id of the reversal, chosen by the client. A retry with the same id books nothing more. Omit it to derive it from the `Idempotency-Key`.
    """
    whole_transaction: bool | None = None
    """
    For a transfer: whether to also reverse all transfers that are linked with it. Default: false.
    """
    accounting_date: str | None = None
    """
    The day on which the reversal counts in the financial reports, such as 2026-11-30. Default: the day on which it is booked.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes. Stored encrypted.
    """
    debtor: Party | None = None
    creditor: Party | None = None
    remittance: str | None = None
    """
    Free text for the payee, of at most 1000 characters. It may have several lines.
    """
    end_to_end_id: str | None = None
    """
    The payer's id for the payment, which travels to the payee. It has at most 35 characters.
    """
    purpose: str | None = None
    """
    The purpose code of ISO 20022, such as SALA: four letters or digits.
    """


class AccountAmount(RequestModel):
    """
    How much to capture or add for one account that a transaction credits, or to refund from it.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    amount: U128
    """
    In minor units.
    """
    account_id: U128 | None = None
    """
    An account that the transaction credits.
    """
    account_number: str | None = None
    """
    Its IBAN or other number, in place of `account_id`.
    """


class TransferAmount(RequestModel):
    """
    How much of one transfer of a transaction to capture or refund.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    transfer_id: U128
    """
    The id of one of the transaction's transfers.
    """
    amount: U128
    """
    In minor units.
    """


class CaptureTransaction(RequestModel):
    """
    The capture of a held transaction or of one hold. Give at most one of `amount`, `accounts` and `transfers`, or none to capture all that is held.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128 | None = None
    """
    The id of the capture, which is a transaction of its own. A retry with the same id books nothing more. Omit it to derive it from the `Idempotency-Key`.
    """
    amount: U128 | None = None
    """
    In minor units. It is divided among the transfers in proportion to what they hold.
    """
    accounts: list[AccountAmount] | None = None
    """
    At least one amount must be above 0. A final capture must list every account for which something is held.
    """
    transfers: list[TransferAmount] | None = None
    """
    At least one amount must be above 0. A final capture must list every transfer that still holds something.
    """
    final: bool | None = None
    """
    With `false`, the rest stays held for further captures. Default: `true`, which releases it.
    """
    accounting_date: str | None = None
    """
    The day on which the capture counts in the financial reports, such as 2026-11-30. Default: the day on which it is booked.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes. Stored encrypted.
    """
    debtor: Party | None = None
    creditor: Party | None = None
    remittance: str | None = None
    """
    Free text for the payee, of at most 1000 characters. It may have several lines.
    """
    end_to_end_id: str | None = None
    """
    The payer's id for the payment, which travels to the payee. It has at most 35 characters.
    """
    purpose: str | None = None
    """
    The purpose code of ISO 20022, such as SALA: four letters or digits.
    """


class VoidTransaction(RequestModel):
    """
    The release of what a transaction or one hold still holds.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128 | None = None
    """
    The id of the void, which is a transaction of its own. A retry with the same id books nothing more. Omit it to derive it from the `Idempotency-Key`.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes. Stored encrypted.
    """
    debtor: Party | None = None
    creditor: Party | None = None
    remittance: str | None = None
    """
    Free text for the payee, of at most 1000 characters. It may have several lines.
    """
    end_to_end_id: str | None = None
    """
    The payer's id for the payment, which travels to the payee. It has at most 35 characters.
    """
    purpose: str | None = None
    """
    The purpose code of ISO 20022, such as SALA: four letters or digits.
    """


class AdjustHold(RequestModel):
    """
    An increase or an extension of a held transaction or of one hold. Give `add_amount` or `add_accounts`, a `timeout`, or both.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128 | None = None
    """
    The id of the adjustment, which is a transaction of its own. A retry with the same id changes nothing more. Omit it to derive it from the `Idempotency-Key`.
    """
    add_amount: U128 | None = None
    """
    How much more to hold, in minor units. It is divided among the transfers in proportion to what they hold.
    """
    add_accounts: list[AccountAmount] | None = None
    """
    How much more to hold for each listed account.
    """
    timeout: U32 | None = None
    """
    The seconds from now until it expires, or 0 for never. Default: the expiry stays.
    """


class CorrectHolder(RequestModel):
    """
    The right details of a holder. At least one is required, and an omitted one is kept. All are stored encrypted.
    """

    name: str | None = None
    """
    Replaces the name of each account. At most 140 characters.
    """
    address: str | None = None
    """
    The postal address on one line, ending in the country. At most 280 characters.
    """
    date_of_birth: str | None = None
    """
    As `YYYY-MM-DD`. While approval is on, changing it needs approval.
    """


class QueryPayments(RequestModel):
    """
    Selects payments. One of a payment's transfers must meet all conditions on ledger, time and amount. Bounds are inclusive.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    reference: str | None = None
    """
    The whole reference, exactly as it was booked.
    """
    text: str | None = None
    """
    Part of the reference, or of a party's name or account number that the payment states. Case, accents, spaces and punctuation are ignored. It has no index.
    """
    ledger: U32 | None = None
    """
    The ledger's number.
    """
    timestamp_min: U64 | None = None
    """
    The earliest time, in nanoseconds since 1970.
    """
    timestamp_max: U64 | None = None
    """
    The latest time, in nanoseconds since 1970.
    """
    amount_min: U128 | None = None
    """
    The smallest amount, in minor units.
    """
    amount_max: U128 | None = None
    """
    The largest amount, in minor units.
    """
    state: Literal["held", "booked", "voided", "expired", "partly_refunded", "refunded"] | None = None
    """
    The current state. Unless it is `booked`, the other conditions apply to the hold or to the refunded transfer.
    """
    limit: U32 | None = None
    """
    The most payments to return, from 1 to 100. The default is 20.
    """
    page: str | None = None
    """
    The `next_page` of the previous page.
    """


class CreateWebhook(RequestModel):
    """
    A new webhook. It receives the events from now on.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    url: str
    """
    Where to send events. Its origin must be on the operator's allow-list.
    """
    types: list[str] | None = None
    """
    The event types to send. Default: all but `transaction.updated` and those about accounts.
    """
    batch_max: U32 | None = None
    """
    The most events in one request, up to 500. Above 1, every body is an `events.batch`. Default: 1.
    """


class UpdateWebhook(RequestModel):
    """
    Changes to a webhook. It keeps its secret, its position, and every field that is omitted.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    url: str | None = None
    """
    Where to send events. A new URL needs the same approval as a new webhook.
    """
    types: list[str] | None = None
    """
    The event types to send, or an empty list for the default ones. Further types need the same approval as a new webhook.
    """
    batch_max: U32 | None = None
    """
    The most events in one request, up to 500. Above 1, every body is an `events.batch`.
    """


class ReplayWebhook(RequestModel):
    """
    Where delivery continues. Give either `cursor` or `since`.
    """

    cursor: str | None = None
    """
    Continue after this cursor. `now` skips all earlier events.
    """
    since: str | None = None
    """
    Continue with the first event from this time on, in RFC 3339 or nanoseconds since 1970.
    """
    allow_future: bool | None = None
    """
    Confirms a start in the future, which skips all events until then. Default: false.
    """


class RotateWebhookSecret(RequestModel):
    """
    The replacement of a signing secret.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    overlap_hours: U32 | None = None
    """
    For how many hours the old secret signs as well, up to 720. 0 ends all earlier secrets. Default: 24.
    """


class SetOverdraft(RequestModel):
    """
    A new overdraft limit.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    limit: U128
    """
    How far the account's debits and holds may exceed its posted credits, in minor units. 0 removes the limit.
    """


class AccountResult(ResponseModel):
    """
    The result of creating one account.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    result: str
    """
    The result code. `created` and `exists` both mean that the account exists as requested.
    """
    timestamp: U64
    """
    When the event was applied, in nanoseconds since 1970.
    """
    id: U128 | None = None
    """
    The id, unless the request chose it.
    """


class Totals(ResponseModel):
    """
    An account's four running totals.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    debits_pending: U128
    """
    The total of pending debits, in minor units.
    """
    debits_posted: U128
    """
    The total of all posted debits, in minor units.
    """
    credits_pending: U128
    """
    The total of pending credits, in minor units.
    """
    credits_posted: U128
    """
    The total of all posted credits, in minor units.
    """


class StoredAccount(ResponseModel):
    """
    The current state of an account.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128
    """
    The account's id.
    """
    debits_pending: U128
    """
    The total of pending debits, in minor units.
    """
    debits_posted: U128
    """
    The total of all posted debits, in minor units.
    """
    credits_pending: U128
    """
    The total of pending credits, in minor units.
    """
    credits_posted: U128
    """
    The total of all posted credits, in minor units.
    """
    balance: SignedAmount
    """
    The posted total of the account's normal side minus that of the other side, in minor units. It can be negative.
    """
    available: SignedAmount
    """
    The balance minus the holds that would reduce it.
    """
    normal_side: str
    """
    The side that increases the balance: `debit` if the account has the flag `credits_must_not_exceed_debits`, and otherwise `credit`.
    """
    user_data_128: U128
    """
    For your own reference, such as an order.
    """
    user_data_64: U64
    """
    For your own reference, such as a time.
    """
    user_data_32: int
    """
    For your own reference, such as a place.
    """
    ledger: int
    """
    The account's ledger.
    """
    code: int
    """
    The account's code in the chart of accounts.
    """
    flags: list[str]
    """
    Flags that control the account's behaviour.
    """
    timestamp: U64
    """
    When the account was created, in nanoseconds since 1970.
    """
    overdraft_limit: U128 | None = None
    """
    How far its debits and holds may exceed its posted credits. Absent if it has no overdraft.
    """
    available_with_overdraft: SignedAmount | None = None
    """
    `available` plus `overdraft_limit`: what the account can still pay. Absent if it has no overdraft.
    """
    name: str | None = None
    """
    The account's name, if it has one.
    """
    aliases: list[str] | None = None
    """
    Further search terms, if it has any.
    """
    address: str | None = None
    """
    The holder's address, if it was corrected.
    """
    date_of_birth: str | None = None
    """
    The holder's date of birth, if it was corrected.
    """
    account_number: str | None = None
    """
    The number that it was given, if any.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    """
    metadata_withheld: str | None = None
    """
    Why stored metadata is missing: `erased`, or `key_unavailable` if the key store cannot be read.
    """


class HoldStatus(ResponseModel):
    """
    What became of a hold.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    state: str
    """
    `open` while the amount is reserved.
    """
    expires_at: U128 | None = None
    """
    When the hold times out, or would have, in nanoseconds since 1970. Absent if it has no timeout.
    """
    resolved_at: U128 | None = None
    """
    When the hold was posted, voided or expired, in nanoseconds since 1970.
    """
    resolved_by: U128 | None = None
    """
    The id of the transfer that posted or voided the hold.
    """
    posted_amount: U128 | None = None
    """
    The part of the hold that was posted, in minor units. The rest was released, unless the hold was renewed.
    """
    renewed_by: U128 | None = None
    """
    The hold that continues this one after a capture with `final: false` or an adjustment.
    """


class RefundStatus(ResponseModel):
    """
    The refunds of a transfer, as far as you may read them.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    refunded: U128
    """
    The sum of the refunds, in minor units.
    """
    refundable: U128
    """
    How much more can be refunded, in minor units.
    """
    ids: list[U128]
    """
    The ids of up to 1,000 refunds, oldest first.
    """


class Balance(ResponseModel):
    """
    An account's totals at a point in time.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    account_id: U128
    """
    The account.
    """
    timestamp: U64
    """
    The timestamp of the account's last entry up to that time, or 0 if there is none.
    """
    debits_pending: U128
    """
    The total of pending debits, in minor units.
    """
    debits_posted: U128
    """
    The total of all posted debits, in minor units.
    """
    credits_pending: U128
    """
    The total of pending credits, in minor units.
    """
    credits_posted: U128
    """
    The total of all posted credits, in minor units.
    """
    balance: SignedAmount
    """
    The posted total of the account's normal side minus that of the other side, in minor units. It can be negative.
    """
    available: SignedAmount
    """
    The balance minus the holds that would reduce it.
    """
    normal_side: str
    """
    The side that increases the balance: `debit` if the account has the flag `credits_must_not_exceed_debits`, and otherwise `credit`.
    """


class Posting(RequestModel):
    """
    One debit or credit of a new transaction. It needs `account_id` or `account_number`. A number also needs a `ledger` or a `currency`, which may be that of the transaction.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    side: Literal["debit", "credit"]
    """
    Whether the posting debits or credits the account.
    """
    amount: U128
    """
    In minor units; must be greater than 0.
    """
    account_id: U128 | None = None
    """
    The account.
    """
    account_number: str | None = None
    """
    The account's IBAN or other number, in place of `account_id`.
    """
    ledger: U32 | None = None
    """
    Default: the account's ledger.
    """
    currency: str | None = None
    """
    The code of the ledger's currency, such as EUR, in place of `ledger`.
    """


class TransactionTotals(ResponseModel):
    """
    The sums of a transaction's transfers in one ledger, in minor units, as far as you may read its captures and refunds.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    ledger: int
    """
    The ledger's number.
    """
    held: U128
    """
    What is still reserved.
    """
    captured: U128
    """
    What was posted, at once or by a capture.
    """
    refunded: U128
    """
    How much of that was refunded.
    """
    refundable: U128
    """
    How much of that can still be refunded.
    """


class Booking(ResponseModel):
    """
    A transfer that the ledger has accepted.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128
    """
    The id of the transfer, or of the transaction that captures, voids, adjusts or refunds another.
    """
    status: str
    """
    What the transfer did when it was accepted, or `scheduled` until it is due. `released` is a voided hold.
    """
    timestamp: U128
    """
    When the transfer was applied or scheduled, in nanoseconds since 1970.
    """
    repeated: bool
    """
    Whether an earlier request had already done this.
    """
    amount: U128 | None = None
    """
    For a refund or the reversal of a transfer: the amount refunded, in minor units.
    """
    hold_state: str | None = None
    """
    For a repeat of a hold: `open` if the money is still held. Otherwise `posted`, `voided`, `expired`, or `resolved` if you may not read which.
    """


class PreviewedAccount(ResponseModel):
    """
    An account's balance after a previewed request.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    account_id: U128
    """
    The account.
    """
    balance: SignedAmount
    """
    The posted total of the account's normal side minus that of the other side, in minor units. It can be negative.
    """
    available: SignedAmount
    """
    The balance minus the holds that would reduce it.
    """


class HolderCorrected(ResponseModel):
    """
    The correction was stored.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    account_ids: list[U128]
    """
    The accounts that have it.
    """


class CurrencyTotal(ResponseModel):
    """
    The sum of a customer's accounts in one ledger. The normal side is always the credit side, so a loan or an overdraft reduces it.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    ledger: int
    """
    The ledger's number.
    """
    currency: str
    """
    The currency, such as EUR. Empty if the ledger has no description.
    """
    scale: int
    """
    The number of decimal places to display: 2 if 1250 means 12.50.
    """
    account_count: U64
    """
    The number of accounts that were added up.
    """
    balance: SignedAmount
    """
    The posted total of the account's normal side minus that of the other side, in minor units. It can be negative.
    """
    available: SignedAmount
    """
    The balance minus the holds that would reduce it.
    """


class CancelResult(ResponseModel):
    """
    The result of cancelling one scheduled transfer.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128
    """
    The transfer's id.
    """
    result: str
    """
    `cancelled`, `already_cancelled`, or the reason for the rejection.
    """


class HistoryGap(ResponseModel):
    """
    A period whose history is lost. Times are in nanoseconds since 1970.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    cause: str
    """
    `restore`, `failover`, `forced_failover`, `shortened_journal` or `salvage`.
    """
    after: U64
    """
    The time of the last entry that survived.
    """
    known_until: U64
    """
    The time of the last lost entry that any copy held.
    """
    recorded: U64
    """
    When the ledger recorded the gap.
    """
    timelines: list[str]
    """
    The timelines whose replay lists the ledger accepts.
    """


class WebhookAttempt(ResponseModel):
    """
    One request to an endpoint.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    started: U64
    """
    When it began, in nanoseconds since 1970.
    """
    message_id: str
    """
    Its `webhook-id` header.
    """
    type: str
    """
    The type of its event, or `events.batch`.
    """
    event_count: int
    """
    The number of its events.
    """
    duration_ms: int
    """
    How long it took, in milliseconds.
    """
    status: int | None = None
    """
    The HTTP status, if there was a response.
    """
    error: str | None = None
    """
    Why it failed. Absent if the endpoint accepted it.
    """


class ShardPlacement(ResponseModel):
    """
    One shard's ids.
    """

    weight: int
    """
    Its share of new customers, relative to the other shards' weights.
    """
    prefix: str | None = None
    """
    The first 40 bits of the ids that it owns, as 10 hexadecimal digits. Shard 0 owns all other ids.
    """


class AccountOverdraft(ResponseModel):
    """
    An account's overdraft limit.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    account_id: U128
    """
    The account.
    """
    overdraft_limit: U128
    """
    In minor units.
    """


class Problem(ResponseModel):
    """
    An error response (RFC 9457).
    """

    type: str
    """
    A URN that names the kind of problem.
    """
    title: str
    """
    A human-readable summary of the kind of problem.
    """
    status: int
    """
    The HTTP status.
    """
    code: str
    """
    A stable error code. Clients should match on this field.
    """
    detail: str
    """
    A human-readable explanation of this error.
    """
    outcome: str
    """
    `unknown` means that the request may have been applied. Retry it with the same ids or the same Idempotency-Key.
    """
    pointer: str | None = None
    """
    A JSON pointer to the invalid field (RFC 6901).
    """
    parameter: str | None = None
    """
    The invalid parameter.
    """
    header: str | None = None
    """
    The invalid header.
    """
    line: int | None = None
    """
    The 1-based line of the JSON syntax error.
    """
    column: int | None = None
    """
    The 1-based column of the JSON syntax error.
    """
    retry_after_ms: int | None = None
    """
    How many milliseconds to wait before retrying.
    """
    state: str | None = None
    """
    The transfer exists but is still scheduled.
    """
    not_before: str | None = None
    """
    The due time of that transfer, in nanoseconds since 1970.
    """
    result: str | None = None
    """
    For a refused or conflicting transfer: the result code, such as `exceeds_credits`.
    """
    refused_by: str | None = None
    """
    `limit` or `compliance`, if such a control refused the transfer. The id is then used up.
    """
    new_id_required: bool | None = None
    """
    Whether the transfer's id is used up, so that another attempt needs a new one.
    """
    failed_transfer: int | None = None
    """
    The zero-based index of the transfer that made a transaction fail.
    """
    proposal: str | None = None
    """
    The number of the pending proposal that holds the request.
    """
    forbidden: list[int] | None = None
    """
    The transfers of a batch that the policies deny. Absent if that could reveal a hidden record.
    """


class StoredPosting(ResponseModel):
    """
    One debit or credit of a transaction.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    account_id: U128
    """
    The account.
    """
    ledger: int
    """
    The account's ledger.
    """
    side: str
    """
    Whether the posting debits or credits the account.
    """
    amount: U128
    """
    In minor units; must be greater than 0.
    """


class CreateAccounts(RequestModel):
    """
    Accounts to be created, in order.
    """

    accounts: list[NewAccount]
    """
    The accounts.
    """


class NewTransfer(RequestModel):
    """
    A transfer to be created: money moves from the debit account to the credit account.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    amount: U128
    """
    In minor units: 1250 for 12.50. Required unless the transfer posts or voids a hold. With `post_pending_transfer` it is the part of the hold to post, and the rest is released; 340282366920938463463374607431768211455 (2^128 - 1), or an omitted amount, posts the whole hold. With `void_pending_transfer` it must be 0 or omitted.
    """
    id: U128 | None = None
    """
    Chosen by the client; must not be 0 or 2^128 - 1. Optional if the request has an Idempotency-Key.
    """
    debit_account_id: U128 | None = None
    """
    The account to debit. Optional when posting or voiding a hold.
    """
    credit_account_id: U128 | None = None
    """
    The account to credit. Optional when posting or voiding a hold.
    """
    pending_id: U128 | None = None
    """
    The `pending` transfer (hold) to post or void.
    """
    timeout: U32 | None = None
    """
    With the `pending` flag: seconds until the hold expires, or 0 for never.
    """
    ledger: U32 | None = None
    """
    The ledger of both accounts. If it is omitted, it is taken from them.
    """
    currency: str | None = None
    """
    The code of the accounts' currency, such as EUR. The transfer is refused if they have another.
    """
    code: U16 | None = None
    """
    A user-defined transfer category; must not be 0. Default: 1, or the hold's when posting or voiding one.
    """
    flags: (
        list[
            Literal[
                "linked",
                "pending",
                "post_pending_transfer",
                "void_pending_transfer",
                "balancing_debit",
                "balancing_credit",
                "closing_debit",
                "closing_credit",
                "imported",
                "scheduled",
            ]
        ]
        | None
    ) = None
    """
    Flags that select the kind of transfer.
    """
    timestamp: U64 | None = None
    """
    Only with the `imported` flag: the event's original time, in nanoseconds since 1970.
    """
    not_before: Moment | None = None
    """
    The earliest time at which to apply the transfer; sets the `scheduled` flag. No funds are reserved until then. Nanoseconds since 1970, or RFC 3339.
    """
    accounting_date: str | None = None
    """
    The day on which it counts in the financial reports, such as 2026-11-30. It must not be closed or in the future. A hold only shows it. A void, and a scheduled or imported transfer, cannot have one.
    """
    user_data_128: U128 | None = None
    """
    For your own reference, such as an order.
    """
    user_data_64: U64 | None = None
    """
    For your own reference, such as a time.
    """
    user_data_32: U32 | None = None
    """
    For your own reference, such as a place.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    """
    reference: str | None = None
    """
    Searchable text of 1 to 140 characters, such as an order number. It need not be unique. Stored encrypted.
    """
    debtor: Party | None = None
    creditor: Party | None = None
    remittance: str | None = None
    """
    Free text for the payee, of at most 1000 characters. It may have several lines.
    """
    end_to_end_id: str | None = None
    """
    The payer's id for the payment, which travels to the payee. It has at most 35 characters.
    """
    purpose: str | None = None
    """
    The purpose code of ISO 20022, such as SALA: four letters or digits.
    """


class CreateTransaction(RequestModel):
    """
    A transaction between any number of accounts. Debits must equal credits in every ledger.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    postings: list[Posting]
    """
    The debits and credits.
    """
    id: U128 | None = None
    """
    Chosen by the client; must not be 0 or 2^128 - 1. Optional if the request has an Idempotency-Key.
    """
    code: U16 | None = None
    """
    A user-defined transaction category; must not be 0. Default: 1.
    """
    currency: str | None = None
    """
    The currency code for the postings that have neither `ledger` nor `currency`.
    """
    user_data_128: U128 | None = None
    """
    For your own reference, such as an order.
    """
    user_data_64: U64 | None = None
    """
    For your own reference, such as a time.
    """
    user_data_32: U32 | None = None
    """
    For your own reference, such as a place.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    """
    reference: str | None = None
    """
    Searchable text of 1 to 140 characters, such as an order number. It need not be unique. Stored encrypted.
    """
    debtor: Party | None = None
    creditor: Party | None = None
    remittance: str | None = None
    """
    Free text for the payee, of at most 1000 characters. It may have several lines.
    """
    end_to_end_id: str | None = None
    """
    The payer's id for the payment, which travels to the payee. It has at most 35 characters.
    """
    purpose: str | None = None
    """
    The purpose code of ISO 20022, such as SALA: four letters or digits.
    """
    pending: bool | None = None
    """
    Whether to hold the amounts until the transaction is captured or voided.
    """
    timeout: U32 | None = None
    """
    With `pending`: seconds until the hold expires, or 0 for never.
    """
    accounting_date: str | None = None
    """
    The day on which it counts in the financial reports, such as 2026-11-30. It must not be closed or in the future. A hold only shows it: each capture has a date of its own.
    """
    closing_entry: bool | None = None
    """
    Whether it moves a year's result to equity, so that fiscal statements leave it out. It needs `accounting_date` and the permission `close_books`.
    """


class RefundTransaction(RequestModel):
    """
    A refund of a transaction. Give at most one of `amount`, `accounts` and `transfers`, or none to refund all that remains.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128 | None = None
    """
    The id of the refund, which is a transaction of its own. A retry with the same id books nothing more. Omit it to derive it from the `Idempotency-Key`.
    """
    amount: U128 | None = None
    """
    In minor units. It is divided among the transfers in proportion to what remains of them.
    """
    accounts: list[AccountAmount] | None = None
    """
    Only the listed accounts pay back.
    """
    transfers: list[TransferAmount] | None = None
    """
    Only the listed transfers are refunded.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes. Stored encrypted.
    """
    debtor: Party | None = None
    creditor: Party | None = None
    remittance: str | None = None
    """
    Free text for the payee, of at most 1000 characters. It may have several lines.
    """
    end_to_end_id: str | None = None
    """
    The payer's id for the payment, which travels to the payee. It has at most 35 characters.
    """
    purpose: str | None = None
    """
    The purpose code of ISO 20022, such as SALA: four letters or digits.
    """


class AccountResults(ResponseModel):
    """
    The results of creating accounts.
    """

    results: list[AccountResult]
    """
    One for each account, in order.
    """


class TransferResult(ResponseModel):
    """
    The result of creating one transfer. `created` and `exists` include the totals of both accounts.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    result: str
    """
    The result code. `created` and `exists` both mean that the transfer was applied exactly once.
    """
    timestamp: U64
    """
    When the event was applied, in nanoseconds since 1970.
    """
    id: U128 | None = None
    """
    The assigned id, if the client did not choose one.
    """
    debit_account: Totals | None = None
    """
    The debit account's totals afterwards, unless a policy hides them.
    """
    credit_account: Totals | None = None
    """
    The credit account's totals afterwards, unless a policy hides them.
    """
    reason: str | None = None
    """
    With `id_already_failed`: the reason for the original failure, if known.
    """
    refused_by: str | None = None
    """
    `limit` or `compliance`, if such a control refused the transfer, which uses up its id. `card_number` and `invalid_party` leave the id unused.
    """
    refused_field: str | None = None
    """
    With `card_number` or `invalid_party`: the field to correct, such as `metadata.description` or `creditor.account_number`.
    """


class TransactionResult(ResponseModel):
    """
    The result of creating a transaction.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    result: str
    """
    `committed`, `already_committed`, or the reason why no money moved.
    """
    id: U128
    """
    The transaction's id.
    """
    transfers: list[TransferResult]
    """
    The transfers that the transaction was split into, in order.
    """
    failed_transfer: int | None = None
    """
    The zero-based index of the transfer that made the transaction fail.
    """
    hold_state: str | None = None
    """
    For a repeat of a held transaction: `open` if all of it is still held. Otherwise `partly_open`, `posted`, `voided`, `expired`, or `resolved` if you may not read which.
    """


class AccountPage(ResponseModel):
    """
    A page of accounts.
    """

    accounts: list[StoredAccount]
    """
    The accounts.
    """
    has_more: bool | None = None
    """
    In a search: whether further accounts match.
    """
    next_page: str | None = None
    """
    Pass this as `page` to get the next page. Absent on the last page.
    """


class StoredTransfer(ResponseModel):
    """
    An applied transfer, with the resulting totals of each account that you may read. Only `getTransfer` and payments add `hold` and `refunds`.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    kind: str
    """
    `expiry` means that the hold `pending_id` timed out and was released; `id` is then 0.
    """
    id: U128
    """
    The transfer's id.
    """
    debit_account_id: U128
    """
    The debited account.
    """
    credit_account_id: U128
    """
    The credited account.
    """
    amount: U128
    """
    The amount moved or held, in minor units.
    """
    pending_id: U128
    """
    The hold that this transfer posted or voided, or 0 for none.
    """
    user_data_128: U128
    """
    For your own reference, such as an order.
    """
    user_data_64: U64
    """
    For your own reference, such as a time.
    """
    user_data_32: int
    """
    For your own reference, such as a place.
    """
    timeout: int
    """
    Seconds until a hold expires, or 0 for never.
    """
    ledger: int
    """
    The ledger of both accounts.
    """
    code: int
    """
    The user-defined transfer category.
    """
    flags: list[str]
    """
    Flags that select the kind of transfer.
    """
    timestamp: U64
    """
    When the event was applied, in nanoseconds since 1970.
    """
    debit_account: Totals | None = None
    """
    The debit account's totals afterwards, unless a policy hides them.
    """
    credit_account: Totals | None = None
    """
    The credit account's totals afterwards, unless a policy hides them.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    """
    metadata_withheld: str | None = None
    """
    Why stored metadata is missing: `erased`, or `key_unavailable` if the key store cannot be read.
    """
    hold: HoldStatus | None = None
    refunds: RefundStatus | None = None
    leg_ids: list[str] | None = None
    """
    Only from `getTransfer`: the transfers of its linked chain, if you may read several.
    """
    transaction_id: U128 | None = None
    """
    The transaction of which it is a leg. Absent if that was booked before rules version 9.
    """
    refund_of: U128 | None = None
    """
    The transfer that this one refunds.
    """
    renewal_of: U128 | None = None
    """
    For a hold that continues another after a capture with `final: false` or an adjustment: the first hold.
    """
    reference: str | None = None
    """
    Its own reference, or that of its transaction, hold or refunded original.
    """
    description: str | None = None
    """
    Its `remittance`, or else the `description` of its own or its inherited metadata.
    """
    debtor: Party | None = None
    creditor: Party | None = None
    remittance: str | None = None
    """
    Free text for the payee, of at most 1000 characters. It may have several lines.
    """
    end_to_end_id: str | None = None
    """
    The payer's id for the payment, which travels to the payee. It has at most 35 characters.
    """
    purpose: str | None = None
    """
    The purpose code of ISO 20022, such as SALA: four letters or digits.
    """
    inherited_metadata: dict[str, Any] | None = None
    """
    What the metadata of its transaction, hold and refunded original adds to its own.
    """
    incomplete: bool | None = None
    """
    True if what it inherits is missing, because another shard could not be reached.
    """
    pooled: bool | None = None
    """
    True if its transaction debits several accounts and credits several. Its two accounts were paired by position, so `debtor` and `creditor` are only what the text states.
    """
    accounting_date: str | None = None
    """
    The day that it states for the financial reports, such as 2026-11-30.
    """
    closing_entry: bool | None = None
    """
    True if it is marked as closing a year.
    """


class StoredTransaction(ResponseModel):
    """
    A committed transaction.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128
    """
    The transaction's id.
    """
    timestamp: U64
    """
    When the event was applied, in nanoseconds since 1970.
    """
    code: int
    """
    The user-defined transaction category.
    """
    user_data_128: U128
    """
    For your own reference, such as an order.
    """
    user_data_64: U64
    """
    For your own reference, such as a time.
    """
    user_data_32: int
    """
    For your own reference, such as a place.
    """
    postings: list[StoredPosting]
    """
    The debits and credits, summed by account and side. A capture omits what it only released or kept.
    """
    transfers: list[StoredTransfer]
    """
    The transfers that the transaction was split into, in order.
    """
    state: str | None = None
    """
    `held` while any transfer is reserved. `refunded` once all that was posted has been refunded.
    """
    totals: list[TransactionTotals] | None = None
    """
    What has become of its amounts, for each ledger.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    """
    metadata_withheld: str | None = None
    """
    Why stored metadata is missing: `erased`, or `key_unavailable` if the key store cannot be read.
    """


class Preview(ResponseModel):
    """
    What the ledger would answer now. Nothing was booked or reserved, so a later request may get another result.
    """

    accepted: bool
    """
    Whether the request would be accepted, or already was.
    """
    result: str
    """
    The result code, as in a batch: `created`, `exists`, or the reason for the refusal.
    """
    accounts: list[PreviewedAccount]
    """
    If the result is `created`: each account's balance afterwards. A scheduled transfer changes none.
    """
    refused_by: str | None = None
    """
    With `id_already_failed`: `limit` or `compliance`, if such a control would refuse it. Names are not screened.
    """
    failed_transfer: int | None = None
    """
    For a refused transaction: the position of the transfer that would fail, from 0.
    """


class CustomerTotals(ResponseModel):
    """
    What a customer has with the bank.
    """

    totals: list[CurrencyTotal]
    """
    One for each ledger in which you may read an account of the customer, by ascending number.
    """


class Payment(ResponseModel):
    """
    A payment with everything that has happened to it, as far as you may read its transfers.
    """

    state: str
    """
    `held` while any leg is reserved. `refunded` once all that was posted has been refunded.
    """
    legs: list[StoredTransfer]
    """
    The transfer or hold with which it began, or the legs of that transaction in order.
    """
    follow_ups: list[StoredTransfer]
    """
    Its captures, voids, renewals, expiries and refunds, oldest first, with up to 1,000 refunds of each leg.
    """
    booked_by: str | None = None
    """
    With `author=true`: the user who submitted the requested transfer, if that is known.
    """


class PaymentPage(ResponseModel):
    """
    A page of payments.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    payments: list[Payment]
    """
    Newest first, by the first transfer of each that matches.
    """
    searched_back_to: U64 | None = None
    """
    Present if the search reached its work limit before the page was full: the time back to which it looked, in nanoseconds since 1970. The page may then be empty, and `next_page` continues the search.
    """
    next_page: str | None = None
    """
    Pass it as `page` to continue. Absent on the last page.
    """


class CancelResults(ResponseModel):
    """
    The results of cancelling transfers.
    """

    results: list[CancelResult]
    """
    One for each id, in order.
    """


class StoredWebhook(ResponseModel):
    """
    An endpoint that receives events.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128
    """
    The webhook's number.
    """
    url: str
    """
    Where events are sent. An auditor sees only the origin of another user's webhook.
    """
    types: list[str]
    """
    The event types that it receives. Empty means the default ones.
    """
    batch_max: int
    """
    The most events in one request.
    """
    created: U64
    """
    In nanoseconds since 1970.
    """
    state: str
    """
    `active`, `failing`, `disabled` after a 410 response, or `removed`.
    """
    cursor: str
    """
    The last stored position of the delivery. `GET /v1/events` and a replay accept it.
    """
    owner: str | None = None
    """
    The user whose rights filter the events. Absent if authentication was disabled.
    """
    problem: str | None = None
    """
    Why delivery is stuck.
    """
    failing_since: U64 | None = None
    """
    Since when this writer has seen it stuck, in nanoseconds since 1970.
    """
    secret: str | None = None
    """
    The signing secret. It is shown only when it is new.
    """
    deliveries: list[WebhookAttempt] | None = None
    """
    The current writer's last 100 requests, newest first. Only `getWebhook` returns them.
    """


class WebhookList(ResponseModel):
    """
    Webhooks, without their secrets and deliveries.
    """

    webhooks: list[StoredWebhook]
    """
    Your own, or everybody's for an operator or auditor.
    """


class Placement(ResponseModel):
    """
    Which shard owns which ids.
    """

    shards: list[ShardPlacement]
    """
    Ordered by number. A ledger without added shards has shard 0.
    """


class TransactionUpdate(ResponseModel):
    """
    A transaction directly after a change.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    id: U128
    """
    The id of the transaction that was booked or held.
    """
    code: int
    """
    The user-defined transaction category.
    """
    state: str
    """
    `held` while any transfer is reserved. `refunded` once all that was posted has been refunded.
    """
    totals: list[TransactionTotals]
    """
    What has become of its amounts, for each ledger.
    """
    postings: list[StoredPosting]
    """
    The debits and credits, as they were first booked or held.
    """
    reference: str | None = None
    """
    Searchable text of 1 to 140 characters, such as an order number. It need not be unique. Stored encrypted.
    """
    metadata: dict[str, Any] | None = None
    """
    Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    """


class CreateTransfers(RequestModel):
    """
    Transfers to be created, in order.
    """

    transfers: list[NewTransfer]
    """
    The transfers.
    """


class TransferResults(ResponseModel):
    """
    The results of creating transfers.
    """

    results: list[TransferResult]
    """
    One for each transfer, in order.
    """


class TransferPage(ResponseModel):
    """
    A page of transfers.
    """

    transfers: list[StoredTransfer]
    """
    The transfers.
    """
    scheduled: list[str] | None = None
    """
    In a lookup: the ids that are omitted because their transfers are still scheduled.
    """
    next_page: str | None = None
    """
    Pass this as `page` to get the next page. Absent on the last page.
    """


class EventData(ResponseModel):
    """
    The subject of an event. Its type determines the fields.
    """

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
    )
    transfer: StoredTransfer | None = None
    """
    The transfer or expiry, with the totals of its accounts after it.
    """
    transaction: TransactionUpdate | None = None
    """
    The whole transaction after the change.
    """
    account_ids: list[U128] | None = None
    """
    The accounts that were opened, renamed, closed or frozen.
    """
    customers: list[U128] | None = None
    """
    The customers who were frozen with all of their accounts.
    """
    transfer_id: U128 | None = None
    """
    The scheduled transfer that failed, or the hold that closed the accounts.
    """
    debit_account_id: U128 | None = None
    """
    The account that the failed transfer would have debited.
    """
    credit_account_id: U128 | None = None
    """
    The account that it would have credited.
    """
    amount: U128 | None = None
    """
    Its amount, in minor units.
    """
    ledger: int | None = None
    """
    Its ledger.
    """
    reference: str | None = None
    """
    Its reference.
    """
    result: str | None = None
    """
    Why it failed, such as `exceeds_credits`.
    """
    proposal_id: U128 | None = None
    """
    The proposal's number. In `proposal.created`, it is absent once 1,000 later proposals have finished.
    """
    import_id: U128 | None = None
    """
    The id of the upload's receipt.
    """
    status: str | None = None
    """
    How the upload ended: `complete`, `failed` or `interrupted`.
    """
    counts: dict[str, int] | None = None
    """
    The number of its payments with each outcome, such as `paid` or `refused`.
    """
    gap: HistoryGap | None = None
    """
    The period whose history is lost.
    """


class Event(ResponseModel):
    """
    Something that has happened in the ledger.
    """

    id: str
    """
    The same whenever the event is read or delivered. Use it to recognize a repeat.
    """
    type: str
    """
    Such as `transfer.booked` or `hold.expired`. Later versions may add types.
    """
    timestamp: str
    """
    When it happened, in RFC 3339 with nanoseconds.
    """
    cursor: str
    """
    The `cursor` that continues after this event. A test event has an empty one.
    """
    data: EventData
    """
    What it is about.
    """


class EventPage(ResponseModel):
    """
    A page of events.
    """

    events: list[Event]
    """
    Oldest first. The page may be empty.
    """
    cursor: str
    """
    The `cursor` for the next request.
    """
    has_more: bool
    """
    Whether the next request may have events without waiting.
    """
