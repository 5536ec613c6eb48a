//! The objects of requests and answers (pure). Owns: their fields, which of them are required, and what each means.
//!
//! What is read from the ledger is called `Stored…`, so that no constructor `NewX` of a generated client meets a schema `NewX`.

use super::fields::{
    Field, answer, any_object, choice, choices, code, events, id, list, moment, narrow, page_token,
    reference, request, small, text, text_or_null, wide, wide_64,
};
use ledger::{
    CancelTransferResult, CreateAccountResult, CreateTransferResult, DescribeLedgerResult,
    EVENTS_PER_REQUEST_MAX,
};
use serde_json::{Map, Value, json};
use wire::flags;

const METADATA: &str = "Any JSON object of at most 4096 bytes, nested at most 32 deep. Stored encrypted.";
const STAMP: &str = "When it was applied: nanoseconds since 1970.";

/// All of them by name.
pub(super) fn all() -> Value {
    let named = new_events()
        .into_iter()
        .chain(questions())
        .chain(accounts())
        .chain(transfers())
        .chain(schedule())
        .chain(transactions())
        .chain(ledgers())
        .chain(node())
        .chain(super::access::all())
        .chain(super::login::all());
    Value::Object(Map::from_iter(
        named.map(|(name, schema)| (name.to_owned(), schema)),
    ))
}

/// User data: the client's own references.
fn user_data(widest: fn(&str) -> Value) -> Vec<Field> {
    vec![
        (
            "user_data_128",
            widest("For your own reference, such as an order."),
        ),
        ("user_data_64", wide_64("For your own reference, such as a time.")),
        ("user_data_32", narrow("For your own reference, such as a place.")),
    ]
}

fn new_events() -> Vec<Field> {
    let no_balance = || wide("Must be 0 or left out: a new account has no balance.");
    let stamp = || wide_64("Only with the flag `imported`: when it happened, in nanoseconds since 1970.");
    let mut account = vec![
        (
            "id",
            id("Of your choice, neither 0 nor 2^128 - 1. May be left out beside an Idempotency-Key."),
        ),
        ("debits_pending", no_balance()),
        ("debits_posted", no_balance()),
        ("credits_pending", no_balance()),
        ("credits_posted", no_balance()),
        (
            "flags",
            choices(flags::account_names(), "How the account behaves."),
        ),
        ("timestamp", stamp()),
        ("metadata", any_object(METADATA)),
    ];
    account.extend(user_data(id));
    let ledger_and_code = vec![
        (
            "ledger",
            narrow("Which ledger it belongs to, not 0: one currency or asset each."),
        ),
        (
            "code",
            code("Its place in the chart of accounts, of your choice, not 0."),
        ),
    ];
    vec![
        (
            "NewAccount",
            request("An account to be created.", ledger_and_code, account),
        ),
        ("NewTransfer", new_transfer(stamp())),
        (
            "CreateAccounts",
            request(
                "Accounts to be created, in order.",
                vec![("accounts", events("NewAccount", "The accounts."))],
                vec![],
            ),
        ),
        (
            "CreateTransfers",
            request(
                "Transfers to be created, in order.",
                vec![("transfers", events("NewTransfer", "The transfers."))],
                vec![],
            ),
        ),
    ]
}

fn new_transfer(stamp: Value) -> Value {
    let amount = "In minor units: 1250 for 12.50. Every transfer needs it but those that end a hold. With `post_pending_transfer` it is \
        what is taken of the hold, and the rest is released; 340282366920938463463374607431768211455 (2^128 - 1), or no amount at \
        all, takes everything. With `void_pending_transfer` it is 0 or left out.";
    let mut optional = vec![
        (
            "id",
            id("Of your choice, neither 0 nor 2^128 - 1. May be left out beside an Idempotency-Key."),
        ),
        (
            "debit_account_id",
            id("Whose debits grow. May be left out when a hold is taken or released."),
        ),
        (
            "credit_account_id",
            id("Whose credits grow. May be left out when a hold is taken or released."),
        ),
        (
            "pending_id",
            id("The transfer with the flag `pending` that is taken or released."),
        ),
        (
            "timeout",
            narrow("With the flag `pending`: seconds until it is released by itself; 0 for never."),
        ),
        (
            "ledger",
            narrow("That of both accounts. May be left out when a hold is taken or released."),
        ),
        (
            "code",
            code(
                "Kind of business, of your choice, not 0. May be left out when a hold is taken or released.",
            ),
        ),
        (
            "flags",
            choices(flags::transfer_names(), "What kind of transfer it is."),
        ),
        ("timestamp", stamp),
        (
            "not_before",
            moment(
                "The moment before which it is not applied; sets the flag `scheduled`. Until then nothing is reserved.",
            ),
        ),
        ("metadata", any_object(METADATA)),
    ];
    optional.extend(user_data(id));
    request(
        "A transfer to be created: money moves from the debit account to the credit account.",
        vec![("amount", wide(amount))],
        optional,
    )
}

fn side() -> Field {
    (
        "side",
        choice(&["debit", "credit"], "On which side of the account it stands."),
    )
}

fn posting() -> Vec<Field> {
    vec![
        ("ledger", narrow("That of the account.")),
        side(),
        ("amount", wide("In minor units, above 0.")),
    ]
}

fn questions() -> Vec<Field> {
    // By the name that earlier descriptions gave it.
    let ids = events("Uint128", "The ids.");
    let query = |kind: &str| {
        request(
            "Conditions that must all hold; one that is 0 or left out always does.",
            vec![],
            conditions(page_token(kind)),
        )
    };
    vec![
        ("Uint128", id("An id.")),
        (
            "Lookup",
            request("What is looked up.", vec![("ids", ids)], vec![]),
        ),
        ("QueryAccounts", query("a[12]")),
        ("QueryTransfers", query("t[12]")),
    ]
}

/// Of a query, in a body or as parameters.
pub(super) fn conditions(page: Value) -> Vec<Field> {
    let mut conditions = user_data(id);
    conditions.extend([
        ("ledger", narrow("The ledger.")),
        ("code", code("The code.")),
        ("timestamp_min", moment("The earliest, inclusive.")),
        ("timestamp_max", moment("The latest, inclusive.")),
        (
            "limit",
            small(
                1,
                EVENTS_PER_REQUEST_MAX as u32,
                "How many at most; 100 when left out.",
            ),
        ),
        (
            "order",
            choice(
                &["newest_first", "oldest_first"],
                "Which come first; the newest when left out.",
            ),
        ),
        ("page", page),
    ]);
    conditions
}

/// The four running totals.
fn totals() -> Vec<Field> {
    vec![
        ("debits_pending", wide("Held on the debit side, in minor units.")),
        (
            "debits_posted",
            wide("All that was ever debited, in minor units."),
        ),
        (
            "credits_pending",
            wide("Held on the credit side, in minor units."),
        ),
        (
            "credits_posted",
            wide("All that was ever credited, in minor units."),
        ),
    ]
}

fn with(mut first: Vec<Field>, more: Vec<Field>) -> Vec<Field> {
    first.extend(more);
    first
}

fn next_page() -> Vec<Field> {
    vec![(
        "next_page",
        text("Give this as `page` for what follows. Left out when there is no more."),
    )]
}

fn scheduled_ids() -> Vec<Field> {
    let description = "In a lookup: the ids that are left out because they are still on the schedule.";
    vec![(
        "scheduled",
        json!({ "type": "array", "items": { "type": "string" }, "description": description }),
    )]
}

fn restricted(meaning: &str) -> Vec<Field> {
    vec![("restricted", super::access::yes_or_no(meaning))]
}

fn accounts() -> Vec<Field> {
    let results: Vec<&str> = CreateAccountResult::ALL.iter().map(|r| r.name()).collect();
    let account = vec![
        ("id", wide("Its id.")),
        ("ledger", narrow("Which ledger it belongs to.")),
        ("code", code("Its place in the chart of accounts.")),
        (
            "flags",
            choices(flags::account_names(), "How the account behaves."),
        ),
        (
            "timestamp",
            wide_64("When it was created: nanoseconds since 1970."),
        ),
    ];
    let result = vec![
        (
            "result",
            choice(
                &results,
                "What became of it. `created` and `exists`: it is there, as asked.",
            ),
        ),
        ("timestamp", wide_64(STAMP)),
    ];
    let made = vec![("id", wide("The id that the Idempotency-Key made."))];
    vec![
        (
            "Totals",
            answer("An account's four running totals.", totals(), vec![]),
        ),
        (
            "StoredAccount",
            answer(
                "An account as it stands.",
                with(with(account, totals()), user_data(wide)),
                vec![("metadata", any_object(METADATA))],
            ),
        ),
        (
            "AccountPage",
            answer(
                "Accounts, and the way to more.",
                vec![("accounts", list("StoredAccount", "The accounts."))],
                next_page(),
            ),
        ),
        (
            "AccountResults",
            answer(
                "What became of each account.",
                vec![(
                    "results",
                    list("AccountResult", "One for each account, in order."),
                )],
                vec![],
            ),
        ),
        (
            "AccountResult",
            answer("What became of an account.", result, made),
        ),
        (
            "Balance",
            answer(
                "An account's totals at a moment.",
                with(
                    vec![
                        ("account_id", wide("The account.")),
                        (
                            "timestamp",
                            wide_64("Of its last entry until then; 0 when it had none."),
                        ),
                    ],
                    totals(),
                ),
                vec![],
            ),
        ),
    ]
}

/// Both accounts after a transfer.
fn both_accounts() -> Vec<Field> {
    vec![
        ("debit_account", reference("Totals")),
        ("credit_account", reference("Totals")),
    ]
}

fn transfers() -> Vec<Field> {
    let results: Vec<&str> = CreateTransferResult::ALL.iter().map(|r| r.name()).collect();
    let transfer = vec![
        (
            "kind",
            choice(
                &["transfer", "expiry"],
                "`expiry`: the hold `pending_id` was released since its time was over; `id` is 0.",
            ),
        ),
        ("id", wide("Its id.")),
        ("debit_account_id", wide("Whose debits changed.")),
        ("credit_account_id", wide("Whose credits changed.")),
        ("amount", wide("What moved or was held, in minor units.")),
        (
            "pending_id",
            wide("The hold that it took or released; 0 for none."),
        ),
        ("timeout", narrow("Seconds after which a hold ends; 0 for never.")),
        ("ledger", narrow("That of both accounts.")),
        ("code", code("Kind of business.")),
        (
            "flags",
            choices(flags::transfer_names(), "What kind of transfer it is."),
        ),
        ("timestamp", wide_64(STAMP)),
    ];
    let result = vec![
        (
            "result",
            choice(
                &results,
                "What became of it. `created` and `exists`: the money moved, once.",
            ),
        ),
        ("timestamp", wide_64(STAMP)),
    ];
    let made = vec![
        ("id", wide("Where you did not choose it: the id that it got.")),
        (
            "reason",
            choice(
                &results,
                "With `id_already_failed`: why the id failed first, where that is known.",
            ),
        ),
    ];
    vec![
        (
            "StoredTransfer",
            answer(
                "A transfer as it was applied, and the totals after it of each account that you may read.",
                with(transfer, user_data(wide)),
                with(both_accounts(), vec![("metadata", any_object(METADATA))]),
            ),
        ),
        (
            "TransferPage",
            answer(
                "Transfers, and the way to more.",
                vec![("transfers", list("StoredTransfer", "The transfers."))],
                [next_page(), scheduled_ids()].concat(),
            ),
        ),
        (
            "TransferResults",
            answer(
                "What became of each transfer.",
                vec![(
                    "results",
                    list("TransferResult", "One for each transfer, in order."),
                )],
                vec![],
            ),
        ),
        (
            "TransferResult",
            answer(
                "What became of a transfer. `created` and `exists` come with both accounts.",
                result,
                with(both_accounts(), made),
            ),
        ),
    ]
}

fn schedule() -> Vec<Field> {
    let reasons: Vec<&str> = CreateTransferResult::ALL.iter().map(|r| r.name()).collect();
    let cancelled: Vec<&str> = CancelTransferResult::ALL.iter().map(|r| r.name()).collect();
    let waiting = vec![
        ("id", wide("Its id.")),
        ("debit_account_id", wide("Whose debits will change.")),
        ("credit_account_id", wide("Whose credits will change.")),
        ("amount", wide("In minor units.")),
        ("timeout", narrow("Seconds after which a hold ends; 0 for never.")),
        ("ledger", narrow("That of both accounts.")),
        ("code", code("Kind of business.")),
        (
            "flags",
            choices(flags::transfer_names(), "What kind of transfer it is."),
        ),
        (
            "not_before",
            wide_64("The moment before which it is not applied: nanoseconds since 1970."),
        ),
        (
            "accepted",
            wide_64("When it was taken in: nanoseconds since 1970."),
        ),
    ];
    let state = choice(
        &["unused", "scheduled", "applied", "failed"],
        "What became of it.",
    );
    vec![
        (
            "CancelResults",
            answer(
                "What became of each id.",
                vec![("results", list("CancelResult", "One for each id, in order."))],
                vec![],
            ),
        ),
        (
            "CancelResult",
            answer(
                "What became of a scheduled transfer.",
                vec![
                    ("id", wide("Its id.")),
                    (
                        "result",
                        choice(&cancelled, "`cancelled`, `already_cancelled`, or why not."),
                    ),
                ],
                vec![],
            ),
        ),
        (
            "TransferStates",
            answer(
                "What became of each id.",
                vec![("states", list("TransferState", "One for each id, in order."))],
                vec![],
            ),
        ),
        (
            "TransferState",
            answer(
                "What became of an id.",
                vec![("id", wide("The id.")), ("state", state)],
                vec![
                    (
                        "reason",
                        choice(&reasons, "With `failed`: why, where that is known."),
                    ),
                    (
                        "not_before",
                        wide_64("With `scheduled`: its moment, nanoseconds since 1970."),
                    ),
                    (
                        "timestamp",
                        wide_64("With `applied`: when, nanoseconds since 1970."),
                    ),
                ],
            ),
        ),
        (
            "ScheduledTransfer",
            answer(
                "A transfer on the schedule.",
                with(waiting, user_data(wide)),
                vec![
                    (
                        "author",
                        text("The user who scheduled it. Absent for an anonymous client."),
                    ),
                    ("metadata", any_object(METADATA)),
                ],
            ),
        ),
        (
            "ScheduledTransferPage",
            answer(
                "Transfers on the schedule, and the way to more.",
                vec![("transfers", list("ScheduledTransfer", "The transfers."))],
                with(
                    next_page(),
                    restricted("True if your policies can hide scheduled transfers from you."),
                ),
            ),
        ),
    ]
}

fn transactions() -> Vec<Field> {
    let results: Vec<&str> = ["committed", "already_committed"]
        .into_iter()
        .chain(CreateTransferResult::ALL.iter().map(|r| r.name()))
        .collect();
    let optional = vec![
        (
            "id",
            id("Of your choice, neither 0 nor 2^128 - 1. May be left out beside an Idempotency-Key."),
        ),
        ("metadata", any_object(METADATA)),
    ];
    let result = vec![
        (
            "result",
            choice(
                &results,
                "`committed`, `already_committed`, or why nothing moved.",
            ),
        ),
        ("id", wide("The transaction's id.")),
        (
            "transfers",
            list(
                "TransferResult",
                "The transfers that it was split into, in order.",
            ),
        ),
    ];
    let failed = json!({ "type": "integer", "format": "int32", "minimum": 0,
        "description": "The transfer that broke it, counted from 0." });
    let stored = vec![
        ("id", wide("The transaction's id.")),
        ("timestamp", wide_64(STAMP)),
        ("code", code("Kind of business.")),
        (
            "postings",
            list(
                "Posting",
                "What was debited and credited, added up by account and side.",
            ),
        ),
        (
            "transfers",
            list(
                "StoredTransfer",
                "The transfers that it was split into, in order.",
            ),
        ),
    ];
    vec![
        (
            "Posting",
            request(
                "One line of a transaction.",
                with(vec![("account_id", id("The account."))], posting()),
                vec![],
            ),
        ),
        (
            "CreateTransaction",
            request(
                "A transaction between any number of accounts. In every ledger debits equal credits.",
                vec![
                    ("postings", events("Posting", "Its lines.")),
                    ("code", code("Kind of business, of your choice, not 0.")),
                ],
                with(optional, user_data(id)),
            ),
        ),
        (
            "TransactionResult",
            answer(
                "What became of a transaction.",
                result,
                vec![("failed_transfer", failed)],
            ),
        ),
        (
            "StoredTransaction",
            answer(
                "A transaction as it was committed.",
                with(stored, user_data(wide)),
                vec![("metadata", any_object(METADATA))],
            ),
        ),
    ]
}

fn ledgers() -> Vec<Field> {
    let described: Vec<&str> = DescribeLedgerResult::ALL.iter().map(|r| r.name()).collect();
    let scale = |what: &str| small(0, u32::from(u8::MAX), what);
    let ledger = || {
        vec![
            ("ledger", narrow("Its number.")),
            ("name", text("For people; empty when it was not described.")),
            ("currency", text("Such as EUR; empty when it was not described.")),
            ("scale", scale("Decimals for people: 2 where 1250 means 12.50.")),
        ]
    };
    let line = vec![
        ("code", code("The accounts' code.")),
        ("accounts", wide_64("How many accounts have it.")),
    ];
    let trial = vec![
        ("height", wide_64("The block after which all of it stands.")),
        (
            "timestamp",
            wide_64("Of the last event until then: nanoseconds since 1970."),
        ),
        ("accounts", wide_64("How many accounts the ledger has.")),
        ("totals", reference("Totals")),
        (
            "by_code",
            list("TrialBalanceLine", "Sums by code, by rising code."),
        ),
    ];
    vec![
        (
            "DescribeLedger",
            request(
                "How people call a ledger, and how they write its amounts. What is left out stays as it is.",
                vec![],
                vec![
                    ("name", text("At most 128 bytes.")),
                    (
                        "currency",
                        text("At most 16 bytes, such as EUR. It never changes."),
                    ),
                    (
                        "scale",
                        scale(
                            "Decimals for people, 0 to 18. It never changes. Left out: that of the currency in ISO 4217.",
                        ),
                    ),
                ],
            ),
        ),
        (
            "DescribeLedgerResult",
            answer(
                "What became of the description.",
                vec![(
                    "result",
                    choice(&described, "`described`, `unchanged`, or why not."),
                )],
                vec![],
            ),
        ),
        ("Ledger", answer("What is known of a ledger.", ledger(), vec![])),
        (
            "LedgerList",
            answer(
                "All ledgers.",
                vec![("ledgers", list("Ledger", "By rising number."))],
                vec![],
            ),
        ),
        (
            "TrialBalance",
            answer(
                "A ledger's totals at one height.",
                with(ledger(), trial),
                restricted(
                    "True if your policies can hide accounts of this ledger. Only the readable ones are counted, so the sums need not balance.",
                ),
            ),
        ),
        (
            "TrialBalanceLine",
            answer(
                "The totals of all accounts with one code.",
                with(line, totals()),
                vec![],
            ),
        ),
    ]
}

fn heights() -> Vec<Field> {
    vec![
        ("height", wide_64("The last block that is applied here.")),
        ("indexed", wide_64("The last block that history holds.")),
        ("epoch", wide_64("The writer's term.")),
    ]
}

fn node() -> Vec<Field> {
    let mut version = wide_64("Of the settings in etcd; null without.");
    version["type"] = json!(["string", "null"]);
    let mut settings = answer(
        "The settings that it applies; null when it follows none.",
        vec![
            ("version", version),
            (
                "origin",
                choice(&["etcd", "copy", "file"], "Where they are from."),
            ),
            (
                "problem",
                text_or_null("What is wrong with newer ones; null when nothing is."),
            ),
        ],
        vec![],
    );
    settings["type"] = json!(["object", "null"]);
    let status = vec![
        (
            "name",
            text_or_null("This member's name; null outside a cluster."),
        ),
        ("role", choice(&["writer", "follower"], "What it does now.")),
        (
            "writer",
            text_or_null("Who writes, as far as it knows; null when nobody does, or outside a cluster."),
        ),
        ("reason", text("Why it takes no writes; empty when it does.")),
        (
            "process_id",
            json!({ "type": "integer", "format": "int64", "description": "Of its process." }),
        ),
        ("settings", settings),
    ];
    let ready = json!({ "type": "boolean", "description": "Whether it writes." });
    let rules = vec![
        ("rules_version", narrow("The version of the rules in force.")),
        (
            "rules_known",
            narrow("The latest version of the rules that this program knows."),
        ),
    ];
    vec![
        (
            "Health",
            answer(
                "That the process answers.",
                vec![("status", choice(&["ok"], "Always the same."))],
                vec![],
            ),
        ),
        (
            "Ready",
            answer(
                "How far the node is.",
                with(vec![("ready", ready)], heights()),
                vec![],
            ),
        ),
        (
            "NodeStatus",
            answer("How the node is.", with(status, heights()), rules),
        ),
        ("Report", any_object("What a change of the writer came to.")),
        (
            "ReportList",
            answer(
                "Reports of changes of the writer.",
                vec![("reports", list("Report", "The newest first."))],
                vec![],
            ),
        ),
        ("Problem", problem()),
    ]
}

fn problem() -> Value {
    let number = |what: &str| json!({ "type": "integer", "format": "int32", "description": what });
    let code = json!({ "type": "string", "pattern": "^API-[0-9]{4}$", "description": "Stable: decide by this one." });
    answer(
        "Why there is no answer (RFC 9457).",
        vec![
            ("type", text("A URN that names the kind of problem.")),
            ("title", text("The kind of problem, for people.")),
            ("status", number("The HTTP status.")),
            ("code", code),
            ("detail", text("What is wrong, for people.")),
            (
                "outcome",
                choice(
                    &["nothing_done", "unknown"],
                    "`unknown`: it may have been applied. Repeat it with the same ids or the same Idempotency-Key.",
                ),
            ),
        ],
        vec![
            ("pointer", text("The field at fault (RFC 6901).")),
            ("parameter", text("The parameter at fault.")),
            ("header", text("The header at fault.")),
            (
                "state",
                choice(&["scheduled"], "The transfer exists, and waits on the schedule."),
            ),
            (
                "not_before",
                text("The due time of that transfer, in nanoseconds since 1970."),
            ),
            ("line", number("Where the body is no JSON, from 1.")),
            ("column", number("Where the body is no JSON, from 1.")),
            (
                "retry_after_ms",
                json!({ "type": "integer", "format": "int64", "description": "Try again after so many milliseconds." }),
            ),
        ],
    )
}
