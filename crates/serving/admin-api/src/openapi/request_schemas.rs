//! OpenAPI schemas for new accounts, transfers and transactions, and for queries.

use crate::openapi::fields::{
    Field, any_object, code, flag_array, id, int32, page_token, request_array_of, request_schema,
    string_enum, text, timestamp, uint32, uint64, uint128,
};
use api::service::page::Kind;
use ledger::EVENTS_PER_REQUEST_MAX;
use serde_json::Value;
use wire::flags;

pub(super) const METADATA_DESCRIPTION: &str =
    "Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.";

pub(super) fn own_reference() -> Field {
    let description = "Searchable text of 1 to 140 characters, such as an order number. It need not be unique. Stored encrypted.";
    ("reference", text(description))
}

/// User data: the client's own references.
pub(super) fn user_data_fields(user_data_128_schema: fn(&str) -> Value) -> Vec<Field> {
    vec![
        (
            "user_data_128",
            user_data_128_schema("For your own reference, such as an order."),
        ),
        ("user_data_64", uint64("For your own reference, such as a time.")),
        ("user_data_32", uint32("For your own reference, such as a place.")),
    ]
}

pub(super) fn new_event_schemas() -> Vec<Field> {
    let no_balance = || uint128("Must be 0 or omitted, because a new account has no balance.");
    let import_timestamp =
        || uint64("Only with the `imported` flag: the event's original time, in nanoseconds since 1970.");
    let mut optional_fields = vec![
        (
            "id",
            id(
                "Chosen by the client; must not be 0 or 2^128 - 1. Optional if the request has an Idempotency-Key.",
            ),
        ),
        ("debits_pending", no_balance()),
        ("debits_posted", no_balance()),
        ("credits_pending", no_balance()),
        ("credits_posted", no_balance()),
        (
            "flags",
            flag_array(
                flags::account_names(),
                "Flags that control the account's behaviour.",
            ),
        ),
        ("timestamp", import_timestamp()),
        ("metadata", any_object(METADATA_DESCRIPTION)),
    ];
    optional_fields.extend(user_data_fields(id));
    let ledger_and_code = vec![
        (
            "ledger",
            uint32("The account's ledger; must not be 0. Each ledger holds one currency or asset."),
        ),
        (
            "code",
            code("A user-defined chart of accounts code; must not be 0."),
        ),
    ];
    vec![
        (
            "NewAccount",
            request_schema("An account to be created.", ledger_and_code, optional_fields),
        ),
        ("NewTransfer", new_transfer_schema(import_timestamp())),
        (
            "CreateAccounts",
            request_schema(
                "Accounts to be created, in order.",
                vec![("accounts", request_array_of("NewAccount", "The accounts."))],
                vec![],
            ),
        ),
        (
            "CreateTransfers",
            request_schema(
                "Transfers to be created, in order.",
                vec![("transfers", request_array_of("NewTransfer", "The transfers."))],
                vec![],
            ),
        ),
    ]
}

fn new_transfer_schema(import_timestamp: Value) -> Value {
    let amount_description = "In minor units: 1250 for 12.50. Required unless the transfer posts or voids a hold. With `post_pending_transfer` it is \
        the part of the hold to post, and the rest is released; 340282366920938463463374607431768211455 (2^128 - 1), or an omitted \
        amount, posts the whole hold. With `void_pending_transfer` it must be 0 or omitted.";
    let mut optional = vec![
        (
            "id",
            id(
                "Chosen by the client; must not be 0 or 2^128 - 1. Optional if the request has an Idempotency-Key.",
            ),
        ),
        (
            "debit_account_id",
            id("The account to debit. Optional when posting or voiding a hold."),
        ),
        (
            "credit_account_id",
            id("The account to credit. Optional when posting or voiding a hold."),
        ),
        ("pending_id", id("The `pending` transfer (hold) to post or void.")),
        (
            "timeout",
            uint32("With the `pending` flag: seconds until the hold expires, or 0 for never."),
        ),
        (
            "ledger",
            uint32("The ledger of both accounts. Optional when posting or voiding a hold."),
        ),
        (
            "code",
            code("A user-defined transfer category; must not be 0. Optional when posting or voiding a hold."),
        ),
        (
            "flags",
            flag_array(flags::transfer_names(), "Flags that select the kind of transfer."),
        ),
        ("timestamp", import_timestamp),
        (
            "not_before",
            timestamp(
                "The earliest time at which to apply the transfer; sets the `scheduled` flag. No funds are reserved until then.",
            ),
        ),
        own_reference(),
        ("metadata", any_object(METADATA_DESCRIPTION)),
    ];
    optional.extend(user_data_fields(id));
    request_schema(
        "A transfer to be created: money moves from the debit account to the credit account.",
        vec![("amount", uint128(amount_description))],
        optional,
    )
}

fn side_field() -> Field {
    (
        "side",
        string_enum(
            &["debit", "credit"],
            "Whether the posting debits or credits the account.",
        ),
    )
}

pub(super) fn posting_fields() -> Vec<Field> {
    vec![
        ("ledger", uint32("The account's ledger.")),
        side_field(),
        ("amount", uint128("In minor units; must be greater than 0.")),
    ]
}

pub(super) fn posting_input_schema() -> Value {
    let mut required = posting_fields();
    let optional = vec![
        ("account_id", id("The account.")),
        (
            "account_number",
            text("The account's IBAN or other number, in place of `account_id`."),
        ),
        required.remove(0),
        (
            "currency",
            text("The code of the ledger's currency, such as EUR, in place of `ledger`."),
        ),
    ];
    let description = "One debit or credit of a new transaction. It needs `account_id` or `account_number`. It needs `ledger` \
        or `currency`, unless the transaction has a `currency`.";
    request_schema(description, required, optional)
}

pub(super) fn query_schemas() -> Vec<Field> {
    // The schema name `Uint128` is kept for compatibility with generated clients.
    let ids = request_array_of("Uint128", "The ids.");
    let query = |kind: Kind| {
        request_schema(
            "Filters that must all match. A filter that is 0 or omitted matches everything.",
            vec![],
            filter_fields(page_token(kind)),
        )
    };
    vec![
        ("Uint128", id("An id.")),
        (
            "Lookup",
            request_schema("The ids to look up.", vec![("ids", ids)], vec![]),
        ),
        ("QueryAccounts", query(Kind::Accounts)),
        ("QueryTransfers", query(Kind::Transfers)),
    ]
}

/// The filters of a query, used both in bodies and as parameters.
pub(super) fn filter_fields(page_token_schema: Value) -> Vec<Field> {
    let mut filters = user_data_fields(id);
    filters.extend([
        ("ledger", uint32("The ledger.")),
        ("code", code("The code.")),
        ("timestamp_min", timestamp("The earliest timestamp, inclusive.")),
        ("timestamp_max", timestamp("The latest timestamp, inclusive.")),
        (
            "limit",
            int32(
                1,
                EVENTS_PER_REQUEST_MAX as u32,
                "The maximum number of results. Default: 100.",
            ),
        ),
        (
            "order",
            string_enum(
                &["newest_first", "oldest_first"],
                "The sort order. Default: `newest_first`.",
            ),
        ),
        ("page", page_token_schema),
    ]);
    filters
}
