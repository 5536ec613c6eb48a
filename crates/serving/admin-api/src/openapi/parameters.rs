//! The parameters that operations refer to by name.

use super::fields::{id, into_members, parameter, schedule_page_token, string_enum, timestamp, uint32};
use super::{compliance_parameters, control_parameters, event_parameters, examples, fields};
use crate::{payment_files, statements};
use serde_json::{Value, json};

/// No parameter may share its name with a schema, because some generators create a type for each.
#[rustfmt::skip]
pub(super) fn all() -> Value {
    let with_example = |name: &str, schema: Value, example: Value| {
        let mut parameter = parameter("path", name, schema);
        parameter["example"] = example;
        parameter
    };
    let boolean = |text: &str| json!({ "type": "boolean", "description": text });
    let idempotency_key = json!({ "type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[!-~]([ -~]*[!-~])?$",
        "description": "Identifies this request, so that a retry has no additional effect. Ids of events that have none are derived from it." });
    let timeout = json!({ "type": "string",
        "pattern": "^(([1-9][0-9]?|[12][0-9]{2}|300)s?|([1-9][0-9]{0,4}|[12][0-9]{5}|300000)ms)$",
        "description": "How long the client will wait: seconds (5 or 5s) or milliseconds (250ms)." });
    let successor = json!({ "type": "string", "pattern": "^[a-z0-9-]{1,63}$", "description": "The member that should become the writer. Default: any member." });
    let mut parameters = into_members(json!({
        "AccountId": with_example("id", id("An account's id."), examples::WALLET_ACCOUNT_ID.into()),
        "TransferId": with_example("id", id("A transfer's id, or else a transaction's."), examples::HOLD_TRANSFER_ID.into()),
        "IdKind": parameter("query", "kind",
            string_enum(&["transfer"], "Chooses the transfer if a capture, void, adjustment or refund has the same id. Without it, such an id is refused.")),
        "NewTransferId": parameter("path", "id", id("The transfer's id, chosen by the client; must not be 0 or 2^128 - 1.")),
        "SeriesFrom": parameter("query", "from", timestamp("The time of the first point. Default: 30 days before `to`.")),
        "SeriesTo": parameter("query", "to", timestamp("The time of the last point. Default: now.")),
        "SeriesPoints": parameter("query", "points", fields::int32(2, 200, "The number of points. Default: 31.")),
        "TransactionId": with_example("id", id("A transaction's id, or else that of one of its transfers."), examples::TRANSACTION_ID.into()),
        "LedgerId": with_example("ledger", uint32("A ledger's number."), examples::LEDGER_ID.into()),
        "ShardNumber": parameter("path", "shard", fields::int32(0, 255, "A shard's number.")),
        "ActorName": parameter("path", "name", fields::text("The name of a user or service account.")),
        "IssuerName": parameter("path", "name", fields::text("The name of an identity provider.")),
        "Port": parameter("query", "port", uint32("The port on which the command-line client listens, on the browser's machine.")),
        "Challenge": parameter("query", "challenge", fields::text("The base64url SHA-256 hash of the verifier that the command-line client will present.")),
        "NextPage": parameter("query", "next", fields::text("A path under /console/ that the browser opens after the login.")),
        "ToPage": parameter("query", "page", boolean("Whether the browser continues to /login, with its session in a cookie.")),
        "SessionPlace": parameter("header", "Shanraq-Session",
            string_enum(&["cookie"], "Delivers the session to a page of this ledger in an HttpOnly cookie; `key` is then empty.")),
        "PasskeyId": parameter("path", "id", fields::text("A passkey's id.")),
        "KeyId": parameter("path", "id", fields::text("The public part of a key or session.")),
        "At": parameter("query", "at", timestamp("Includes everything with a timestamp at or before this time. Default: now.")),
        "Role": parameter("query", "role",
            string_enum(&["writer", "reader"], "The role to check: accepting writes, or serving reads from this node's own state.")),
        "To": parameter("query", "to", successor),
        "Debits": parameter("query", "debits", boolean("Whether to include transfers that debit the account. Default: true.")),
        "Credits": parameter("query", "credits", boolean("Whether to include transfers that credit the account. Default: true.")),
        "IdempotencyKey": parameter("header", "Idempotency-Key", idempotency_key),
        "WithAuthor": parameter("query", "author", json!({ "type": "boolean", "description": "Whether to look up `booked_by` in the journal." })),
        "OfAccount": parameter("query", "account_id", id("Only transfers that debit or credit this account. Default: all accounts.")),
        "RulesVersion": parameter("query", "version", uint32("The rules version to activate. Default: the latest that the writer supports.")),
        "SchedulePage": parameter("query", "page", schedule_page_token()),
        "RequestTimeout": parameter("header", "Request-Timeout", timeout),
    }));
    parameters.extend(control_parameters::all());
    parameters.extend(compliance_parameters::all());
    parameters.extend(event_parameters::all());
    parameters.extend(into_members(file_parameters()));
    parameters.extend(into_members(diagnostics_parameters()));
    for (name, schema) in super::derived::filter_fields() {
        let name = name.as_str();
        let component = match name {
            "user_data_128" => "UserData128Filter",
            "user_data_64" => "UserData64Filter",
            "user_data_32" => "UserData32Filter",
            "ledger" => "LedgerFilter",
            "code" => "CodeFilter",
            "timestamp_min" => "TimestampMin",
            "timestamp_max" => "TimestampMax",
            "limit" => "Limit",
            "order" => "Order",
            _ => "Page",
        };
        parameters.insert(component.to_owned(), parameter("query", name, schema));
    }
    Value::Object(parameters)
}

/// The parameters of statements and payment files.
#[rustfmt::skip]
fn file_parameters() -> Value {
    let query = |name: &str, schema: Value| parameter("query", name, schema);
    let flag = |name: &str, text: &str| query(name, json!({ "type": "boolean", "description": format!("{text} Default: false.") }));
    json!({
        "StatementFrom": query("from", timestamp("The start of the period, inclusive. Default: the beginning. A date such as 2026-12-01 is also accepted.")),
        "StatementTo": query("to", timestamp("The end of the period, inclusive. Default and maximum: now. A date means the end of that day.")),
        "StatementFormat": query("format", string_enum(&statements::FORMATS.map(|(name, _)| name), "The file format. Default: `camt053`.")),
        "StatementTimeZone": query("time_zone",
            fields::text("The time zone of dates, such as Asia/Almaty or +05:00. Default: the bank's, then the offset in `from` or `to`, then UTC.")),
        "StatementPending": flag("pending", "Whether to list the period's open holds too. camt.053 cannot hold them, so it becomes camt.052."),
        "Later": query("later", string_enum(&payment_files::FUTURE_PAYMENTS.map(|(name, _)| name), "How to handle payments that are not due yet. Default: `refuse`.")),
        "Confirm": query("confirm", fields::text("The suspected duplicates to pay: `3,5-9@CODE` or `all@CODE`, with the numbers and the `confirmation_code` of the plan.")),
        "WithStatusReport": flag("status_report", "Whether the response includes the status report (pain.002)."),
        "ReceiptId": parameter("path", "id", id("A receipt's id.")),
        "OnlyRefused": flag("refused", "Whether to list only the refused payments."),
        "ReceiptLimit": query("limit", fields::int32(1, 1_000, "The maximum number of results. Default: 100.")),
        "ReceiptPageToken": query("page", fields::text("The `next_page` value of the previous page.")),
    })
}

/// The parameters of alerts, logs and incidents.
#[rustfmt::skip]
fn diagnostics_parameters() -> Value {
    use crate::diagnostics::{NAME_PATTERN, TRACE_ID_PATTERN};
    let query = |name: &str, schema: Value| parameter("query", name, schema);
    let flag = |name: &str, text: &str| query(name, json!({ "type": "boolean", "description": format!("{text} Default: false.") }));
    let name = |text: &str| fields::string_matching(NAME_PATTERN, text);
    json!({
        "OnlyFiring": flag("firing", "Whether to list only the alerts that are firing now."),
        "AlertName": parameter("path", "name", name("The name of an alerting rule.")),
        "AlertTime": query("at", timestamp("Selects the occurrence at this time, or the last one in the day before. Default: now.")),
        "HostFilter": query("host", name("Only this host. Default: all hosts.")),
        "ServiceFilter": query("service", name("Only this service, such as `node` or `postgres`. Default: all services.")),
        "LogsSince": query("since", timestamp("The start of the period, which lasts at most 24 hours. Default: one hour before `until`.")),
        "LogsUntil": query("until", timestamp("The end of the period. Default: now.")),
        "LogLevel": query("level", string_enum(&api_types::diagnostics::LOG_LEVELS, "The lowest severity. Default: `info`.")),
        "TraceFilter": query("trace_id", fields::string_matching(TRACE_ID_PATTERN, "Only the lines of this request.")),
        "OnlyOpenIncidents": flag("open", "Whether to list only the incidents that are open."),
        "IncidentsBefore": query("before", timestamp("List only the incidents that opened before this time.")),
        "IncidentId": parameter("path", "id", name("An incident's id, or `latest`.")),
        "ReportDays": query("days", fields::int32(1, crate::incidents::REPORT_DAYS_MAX, "The length of the period, which ends now. Default: 365.")),
        "OnlyRequests": flag("requests", "Whether to list only the lines that report a slow or failed request."),
    })
}
