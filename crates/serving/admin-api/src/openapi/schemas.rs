//! OpenAPI schemas for the ledger's records and results, and the list of all schemas.
//!
//! Records read from the ledger are named `Stored…`, so that a generated constructor `NewX` never collides
//! with a schema `NewX`.

use super::derived::DerivedSchemas;
use crate::openapi::fields::{
    Field, any_object, array_of, code, flag_array, id, int32, int129, join_fields, reference,
    request_array_of, request_schema, response_schema, string_array, string_enum, text, uint32, uint64,
    uint128,
};
use crate::openapi::node_schemas::node_schemas;
use crate::openapi::request_schemas::{
    METADATA_DESCRIPTION, new_event_schemas, own_reference, posting_fields, posting_input_schema,
    query_schemas, user_data_fields,
};
use api_types::payments::PAYMENT_STATES;
use ledger::{CancelTransferResult, CreateAccountResult, CreateTransferResult, DescribeLedgerResult};
use serde_json::{Map, Value, json};
use wire::flags;

const APPLIED_AT_DESCRIPTION: &str = "When the event was applied, in nanoseconds since 1970.";

/// All schemas by name.
pub(super) fn all(derived: DerivedSchemas) -> Value {
    let hand_written = new_event_schemas()
        .into_iter()
        .chain(query_schemas())
        .chain(account_schemas())
        .chain(transfer_schemas())
        .chain(schedule_schemas())
        .chain(transaction_schemas())
        .chain(ledger_schemas())
        .chain(node_schemas());
    let mut all = Map::from_iter(hand_written.map(|(name, schema)| (name.to_owned(), schema)));
    all.extend(derived.finish());
    Value::Object(all)
}

/// The four running totals.
fn totals_fields() -> Vec<Field> {
    vec![
        (
            "debits_pending",
            uint128("The total of pending debits, in minor units."),
        ),
        (
            "debits_posted",
            uint128("The total of all posted debits, in minor units."),
        ),
        (
            "credits_pending",
            uint128("The total of pending credits, in minor units."),
        ),
        (
            "credits_posted",
            uint128("The total of all posted credits, in minor units."),
        ),
    ]
}

/// The four totals, and what they amount to.
fn balance_fields() -> Vec<Field> {
    let balance = "The posted total of the normal side minus that of the other side, in minor units. It can be negative.";
    let normal_side = "The side that increases the balance: `debit` if the account has the flag \
        `credits_must_not_exceed_debits`, and otherwise `credit`.";
    let net = vec![
        ("balance", int129(balance)),
        (
            "available",
            int129("The balance minus the holds that would reduce it."),
        ),
        ("normal_side", string_enum(&["credit", "debit"], normal_side)),
    ];
    join_fields(totals_fields(), net)
}

fn next_page_field() -> Vec<Field> {
    vec![(
        "next_page",
        text("Pass this as `page` to get the next page. Absent on the last page."),
    )]
}

fn scheduled_ids_field() -> Vec<Field> {
    let description = "In a lookup: the ids that are omitted because their transfers are still scheduled.";
    vec![("scheduled", string_array(description))]
}

fn restricted_field(description: &str) -> Vec<Field> {
    vec![(
        "restricted",
        json!({ "type": "boolean", "description": description }),
    )]
}

fn account_schemas() -> Vec<Field> {
    let result_names: Vec<&str> = CreateAccountResult::ALL.iter().map(|r| r.name()).collect();
    let account_fields = vec![
        ("id", uint128("The account's id.")),
        ("ledger", uint32("The account's ledger.")),
        ("code", code("The account's code in the chart of accounts.")),
        (
            "flags",
            flag_array(
                flags::account_names(),
                "Flags that control the account's behaviour.",
            ),
        ),
        (
            "timestamp",
            uint64("When the account was created, in nanoseconds since 1970."),
        ),
    ];
    let result_fields = vec![
        (
            "result",
            string_enum(
                &result_names,
                "The result code. `created` and `exists` both mean that the account exists as requested.",
            ),
        ),
        ("timestamp", uint64(APPLIED_AT_DESCRIPTION)),
    ];
    let derived_id = vec![("id", uint128("The id derived from the Idempotency-Key."))];
    vec![
        (
            "Totals",
            response_schema("An account's four running totals.", totals_fields(), vec![]),
        ),
        (
            "StoredAccount",
            response_schema(
                "The current state of an account.",
                join_fields(
                    join_fields(account_fields, balance_fields()),
                    user_data_fields(uint128),
                ),
                vec![
                    ("metadata", any_object(METADATA_DESCRIPTION)),
                    metadata_withheld(),
                    ("name", text("The account's name, if it has one.")),
                    ("aliases", string_array("Further search terms, if it has any.")),
                    ("account_number", text("The number that it was given, if any.")),
                    (
                        "overdraft_limit",
                        uint128(
                            "How far its debits and holds may exceed its posted credits. Absent if it has no overdraft.",
                        ),
                    ),
                    (
                        "available_with_overdraft",
                        int129(
                            "`available` plus `overdraft_limit`: what the account can still pay. Absent if it has no overdraft.",
                        ),
                    ),
                ],
            ),
        ),
        (
            "AccountPage",
            response_schema(
                "A page of accounts.",
                vec![("accounts", array_of("StoredAccount", "The accounts."))],
                join_fields(
                    next_page_field(),
                    vec![(
                        "has_more",
                        json!({ "type": "boolean", "description": "In a search: whether further accounts match." }),
                    )],
                ),
            ),
        ),
        (
            "AccountResults",
            response_schema(
                "The results of creating accounts.",
                vec![(
                    "results",
                    array_of("AccountResult", "One for each account, in order."),
                )],
                vec![],
            ),
        ),
        (
            "AccountResult",
            response_schema("The result of creating one account.", result_fields, derived_id),
        ),
        (
            "Balance",
            response_schema(
                "An account's totals at a point in time.",
                join_fields(
                    vec![
                        ("account_id", uint128("The account.")),
                        (
                            "timestamp",
                            uint64(
                                "The timestamp of the account's last entry up to that time, or 0 if there is none.",
                            ),
                        ),
                    ],
                    balance_fields(),
                ),
                vec![],
            ),
        ),
    ]
}

/// The totals of both accounts after a transfer.
fn account_totals_fields() -> Vec<Field> {
    vec![
        ("debit_account", reference("Totals")),
        ("credit_account", reference("Totals")),
    ]
}

fn transfer_schemas() -> Vec<Field> {
    let result_names: Vec<&str> = CreateTransferResult::ALL.iter().map(|r| r.name()).collect();
    let transfer_fields = vec![
        (
            "kind",
            string_enum(
                &["transfer", "expiry"],
                "`expiry` means that the hold `pending_id` timed out and was released; `id` is then 0.",
            ),
        ),
        ("id", uint128("The transfer's id.")),
        ("debit_account_id", uint128("The debited account.")),
        ("credit_account_id", uint128("The credited account.")),
        ("amount", uint128("The amount moved or held, in minor units.")),
        (
            "pending_id",
            uint128("The hold that this transfer posted or voided, or 0 for none."),
        ),
        ("timeout", uint32("Seconds until a hold expires, or 0 for never.")),
        ("ledger", uint32("The ledger of both accounts.")),
        ("code", code("The user-defined transfer category.")),
        (
            "flags",
            flag_array(flags::transfer_names(), "Flags that select the kind of transfer."),
        ),
        ("timestamp", uint64(APPLIED_AT_DESCRIPTION)),
    ];
    let result_fields = vec![
        (
            "result",
            string_enum(
                &result_names,
                "The result code. `created` and `exists` both mean that the transfer was applied exactly once.",
            ),
        ),
        ("timestamp", uint64(APPLIED_AT_DESCRIPTION)),
    ];
    let optional_result_fields = vec![
        (
            "id",
            uint128("The assigned id, if the client did not choose one."),
        ),
        (
            "reason",
            string_enum(
                &result_names,
                "With `id_already_failed`: the reason for the original failure, if known.",
            ),
        ),
        refused_by(),
    ];
    vec![
        (
            "StoredTransfer",
            response_schema(
                "An applied transfer, with the resulting totals of each account that you may read. Only `getTransfer` and payments add `hold` and `refunds`.",
                join_fields(transfer_fields, user_data_fields(uint128)),
                join_fields(
                    account_totals_fields(),
                    vec![
                        ("metadata", any_object(METADATA_DESCRIPTION)),
                        metadata_withheld(),
                        ("hold", reference("HoldStatus")),
                        ("refunds", reference("RefundStatus")),
                        ("refund_of", uint128("The transfer that this one refunds.")),
                        (
                            "renewal_of",
                            uint128(
                                "For a hold that continues another after a capture with `final: false` or an adjustment: the first hold.",
                            ),
                        ),
                        (
                            "transaction_id",
                            uint128(
                                "The transaction of which it is a leg. Absent if that was booked before rules version 9.",
                            ),
                        ),
                        (
                            "leg_ids",
                            string_array(
                                "Only from `getTransfer`: the transfers of its linked chain, if you may read several.",
                            ),
                        ),
                        (
                            "reference",
                            text("Its own reference, or that of its transaction, hold or refunded original."),
                        ),
                        (
                            "description",
                            text("The `remittance` or `description` of its own or its inherited metadata."),
                        ),
                        ("debtor", reference("Party")),
                        ("creditor", reference("Party")),
                        (
                            "inherited_metadata",
                            any_object(
                                "What the metadata of its transaction, hold and refunded original adds to its own.",
                            ),
                        ),
                        (
                            "incomplete",
                            json!({ "type": "boolean", "description": "True if what it inherits is missing, because another shard could not be reached." }),
                        ),
                        (
                            "accounting_date",
                            text("The day that it states for the financial reports, such as 2026-11-30."),
                        ),
                        (
                            "closing_entry",
                            json!({ "type": "boolean", "description": "True if it is marked as closing a year." }),
                        ),
                        (
                            "pooled",
                            json!({ "type": "boolean", "description": "True if its transaction debits several accounts and credits several. Its two accounts were paired by position, so `debtor` and `creditor` are only what the text states." }),
                        ),
                    ],
                ),
            ),
        ),
        (
            "TransferPage",
            response_schema(
                "A page of transfers.",
                vec![("transfers", array_of("StoredTransfer", "The transfers."))],
                [next_page_field(), scheduled_ids_field()].concat(),
            ),
        ),
        (
            "TransferResults",
            response_schema(
                "The results of creating transfers.",
                vec![(
                    "results",
                    array_of("TransferResult", "One for each transfer, in order."),
                )],
                vec![],
            ),
        ),
        (
            "TransferResult",
            response_schema(
                "The result of creating one transfer. `created` and `exists` include the totals of both accounts.",
                result_fields,
                join_fields(account_totals_fields(), optional_result_fields),
            ),
        ),
    ]
}

pub(super) fn refused_by() -> Field {
    (
        "refused_by",
        text("`limit` or `compliance`, if such a control refused the transfer. The id is then used up."),
    )
}

fn schedule_schemas() -> Vec<Field> {
    let reasons: Vec<&str> = CreateTransferResult::ALL.iter().map(|r| r.name()).collect();
    let cancel_result_names: Vec<&str> = CancelTransferResult::ALL.iter().map(|r| r.name()).collect();
    let scheduled_fields = vec![
        ("id", uint128("The transfer's id.")),
        ("debit_account_id", uint128("The account to debit.")),
        ("credit_account_id", uint128("The account to credit.")),
        ("amount", uint128("In minor units.")),
        ("timeout", uint32("Seconds until a hold expires, or 0 for never.")),
        ("ledger", uint32("The ledger of both accounts.")),
        ("code", code("The user-defined transfer category.")),
        (
            "flags",
            flag_array(flags::transfer_names(), "Flags that select the kind of transfer."),
        ),
        (
            "not_before",
            uint64("The earliest time at which the transfer is applied, in nanoseconds since 1970."),
        ),
        (
            "accepted",
            uint64("When the transfer was accepted, in nanoseconds since 1970."),
        ),
    ];
    let state = string_enum(
        &["unused", "scheduled", "applied", "failed"],
        "The state of the transfer id.",
    );
    vec![
        (
            "CancelResults",
            response_schema(
                "The results of cancelling transfers.",
                vec![("results", array_of("CancelResult", "One for each id, in order."))],
                vec![],
            ),
        ),
        (
            "CancelResult",
            response_schema(
                "The result of cancelling one scheduled transfer.",
                vec![
                    ("id", uint128("The transfer's id.")),
                    (
                        "result",
                        string_enum(
                            &cancel_result_names,
                            "`cancelled`, `already_cancelled`, or the reason for the rejection.",
                        ),
                    ),
                ],
                vec![],
            ),
        ),
        (
            "TransferStates",
            response_schema(
                "The states of the requested transfer ids.",
                vec![("states", array_of("TransferState", "One for each id, in order."))],
                vec![],
            ),
        ),
        (
            "TransferState",
            response_schema(
                "The state of one transfer id.",
                vec![("id", uint128("The id.")), ("state", state)],
                vec![
                    (
                        "reason",
                        string_enum(&reasons, "With `failed`: the reason, if known."),
                    ),
                    refused_by(),
                    (
                        "not_before",
                        uint64("With `scheduled`: the due time, in nanoseconds since 1970."),
                    ),
                    (
                        "timestamp",
                        uint64("With `applied`: when the transfer was applied, in nanoseconds since 1970."),
                    ),
                ],
            ),
        ),
        (
            "ScheduledTransfer",
            response_schema(
                "A scheduled transfer.",
                join_fields(scheduled_fields, user_data_fields(uint128)),
                vec![
                    (
                        "author",
                        text("The user who scheduled it. Absent for an anonymous client."),
                    ),
                    own_reference(),
                    ("metadata", any_object(METADATA_DESCRIPTION)),
                    metadata_withheld(),
                ],
            ),
        ),
        (
            "ScheduledTransferPage",
            response_schema(
                "A page of scheduled transfers.",
                vec![("transfers", array_of("ScheduledTransfer", "The transfers."))],
                join_fields(
                    next_page_field(),
                    restricted_field("True if your policies can hide scheduled transfers from you."),
                ),
            ),
        ),
    ]
}

fn transaction_schemas() -> Vec<Field> {
    let result_names: Vec<&str> = ["committed", "already_committed"]
        .into_iter()
        .chain(CreateTransferResult::ALL.iter().map(|r| r.name()))
        .collect();
    let optional = vec![
        (
            "id",
            id(
                "Chosen by the client; must not be 0 or 2^128 - 1. Optional if the request has an Idempotency-Key.",
            ),
        ),
        ("metadata", any_object(METADATA_DESCRIPTION)),
        own_reference(),
        (
            "currency",
            text("The currency code for the postings that have neither `ledger` nor `currency`."),
        ),
        (
            "pending",
            json!({ "type": "boolean", "description": "Whether to hold the amounts until the transaction is captured or voided." }),
        ),
        (
            "timeout",
            uint32("With `pending`: seconds until the hold expires, or 0 for never."),
        ),
        (
            "accounting_date",
            text(
                "The day on which it counts in the financial reports, such as 2026-11-30. It must not be closed or \
                 in the future. It excludes `pending`, and occupies `user_data_64` and `user_data_32`.",
            ),
        ),
        (
            "closing_entry",
            json!({ "type": "boolean", "description": "Whether it moves a year's result to equity, so that fiscal statements leave it out. It needs `accounting_date` and the permission `close_books`." }),
        ),
    ];
    let result_fields = vec![
        (
            "result",
            string_enum(
                &result_names,
                "`committed`, `already_committed`, or the reason why no money moved.",
            ),
        ),
        ("id", uint128("The transaction's id.")),
        (
            "transfers",
            array_of(
                "TransferResult",
                "The transfers that the transaction was split into, in order.",
            ),
        ),
    ];
    let failed_transfer = json!({ "type": "integer", "format": "int32", "minimum": 0,
        "description": "The zero-based index of the transfer that made the transaction fail." });
    let stored_fields = vec![
        ("id", uint128("The transaction's id.")),
        ("timestamp", uint64(APPLIED_AT_DESCRIPTION)),
        ("code", code("The user-defined transaction category.")),
        (
            "postings",
            array_of(
                "Posting",
                "The debits and credits, summed by account and side. A capture omits what it only released or kept.",
            ),
        ),
        (
            "transfers",
            array_of(
                "StoredTransfer",
                "The transfers that the transaction was split into, in order.",
            ),
        ),
    ];
    let state = (
        "state",
        string_enum(
            &PAYMENT_STATES,
            "`held` while any transfer is reserved. `refunded` once all that was posted has been refunded.",
        ),
    );
    let totals = (
        "totals",
        array_of(
            "TransactionTotals",
            "What has become of its amounts, for each ledger.",
        ),
    );
    vec![
        (
            "Posting",
            request_schema(
                "One debit or credit of a transaction.",
                join_fields(vec![("account_id", id("The account."))], posting_fields()),
                vec![],
            ),
        ),
        ("PostingInput", posting_input_schema()),
        (
            "CreateTransaction",
            request_schema(
                "A transaction between any number of accounts. Debits must equal credits in every ledger.",
                vec![
                    (
                        "postings",
                        request_array_of("PostingInput", "The debits and credits."),
                    ),
                    (
                        "code",
                        code("A user-defined transaction category; must not be 0."),
                    ),
                ],
                join_fields(optional, user_data_fields(id)),
            ),
        ),
        (
            "TransactionResult",
            response_schema(
                "The result of creating a transaction.",
                result_fields,
                vec![
                    ("failed_transfer", failed_transfer),
                    (
                        "hold_state",
                        text(
                            "For a repeat of a held transaction: `open` if all of it is still held. Otherwise \
                             `partly_open`, `posted`, `voided`, `expired`, or `resolved` if you may not read which.",
                        ),
                    ),
                ],
            ),
        ),
        (
            "TransactionTotals",
            response_schema(
                "The sums of a transaction's transfers in one ledger, in minor units, as far as you may read its captures and refunds.",
                vec![
                    ("ledger", uint32("The ledger's number.")),
                    ("held", uint128("What is still reserved.")),
                    ("captured", uint128("What was posted, at once or by a capture.")),
                    ("refunded", uint128("How much of that was refunded.")),
                    ("refundable", uint128("How much of that can still be refunded.")),
                ],
                vec![],
            ),
        ),
        (
            "StoredTransaction",
            response_schema(
                "A committed transaction.",
                join_fields(stored_fields, user_data_fields(uint128)),
                vec![
                    state.clone(),
                    totals.clone(),
                    ("metadata", any_object(METADATA_DESCRIPTION)),
                    metadata_withheld(),
                ],
            ),
        ),
        (
            "TransactionUpdate",
            response_schema(
                "A transaction directly after a change.",
                vec![
                    (
                        "id",
                        uint128("The id of the transaction that was booked or held."),
                    ),
                    ("code", code("The user-defined transaction category.")),
                    state,
                    totals,
                    (
                        "postings",
                        array_of(
                            "Posting",
                            "The debits and credits, as they were first booked or held.",
                        ),
                    ),
                ],
                vec![own_reference(), ("metadata", any_object(METADATA_DESCRIPTION))],
            ),
        ),
    ]
}

fn ledger_schemas() -> Vec<Field> {
    let describe_result_names: Vec<&str> = DescribeLedgerResult::ALL.iter().map(|r| r.name()).collect();
    let scale = |description: &str| int32(0, u32::from(u8::MAX), description);
    let ledger_fields = || {
        vec![
            ("ledger", uint32("The ledger's number.")),
            (
                "name",
                text("The display name. Empty if the ledger has no description."),
            ),
            (
                "currency",
                text("The currency, such as EUR. Empty if the ledger has no description."),
            ),
            (
                "scale",
                scale("The number of decimal places to display: 2 if 1250 means 12.50."),
            ),
        ]
    };
    let line_fields = vec![
        ("code", code("The accounts' code.")),
        ("accounts", uint64("The number of accounts with this code.")),
    ];
    let trial_balance_fields = vec![
        (
            "height",
            uint64("The block height at which all values were read."),
        ),
        (
            "timestamp",
            uint64("The timestamp of the last event up to that height, in nanoseconds since 1970."),
        ),
        ("accounts", uint64("The number of accounts in the ledger.")),
        ("totals", reference("Totals")),
        (
            "by_code",
            array_of("TrialBalanceLine", "Totals per account code, in ascending order."),
        ),
    ];
    vec![
        (
            "DescribeLedger",
            request_schema(
                "A ledger's display name and amount format. Omitted fields are unchanged.",
                vec![],
                vec![
                    ("name", text("At most 128 bytes.")),
                    (
                        "currency",
                        text("At most 16 bytes, such as EUR. Cannot be changed once set."),
                    ),
                    (
                        "scale",
                        scale(
                            "The number of decimal places, 0 to 18. Cannot be changed once set. Default: the currency's ISO 4217 value.",
                        ),
                    ),
                ],
            ),
        ),
        (
            "DescribeLedgerResult",
            response_schema(
                "The result of describing a ledger.",
                vec![(
                    "result",
                    string_enum(
                        &describe_result_names,
                        "`described`, `unchanged`, or the reason for the rejection.",
                    ),
                )],
                vec![],
            ),
        ),
        (
            "Ledger",
            response_schema("A ledger and its description.", ledger_fields(), vec![]),
        ),
        (
            "LedgerList",
            response_schema(
                "All ledgers.",
                vec![("ledgers", array_of("Ledger", "Sorted by number."))],
                vec![],
            ),
        ),
        (
            "TrialBalance",
            response_schema(
                "A ledger's totals at one height.",
                join_fields(ledger_fields(), trial_balance_fields),
                restricted_field(
                    "True if your policies can hide accounts of this ledger. Only the readable ones are counted, so the sums need not balance.",
                ),
            ),
        ),
        (
            "TrialBalanceLine",
            response_schema(
                "The totals of all accounts with one code.",
                join_fields(line_fields, totals_fields()),
                vec![],
            ),
        ),
    ]
}

fn metadata_withheld() -> Field {
    let description =
        "Why stored metadata is missing: `erased`, or `key_unavailable` if the key store cannot be read.";
    ("metadata_withheld", text(description))
}
