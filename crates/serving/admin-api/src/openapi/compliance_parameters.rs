//! The OpenAPI parameters of the compliance operations.

use crate::compliance::reconciliation::WINDOW_DAYS;
use crate::openapi::fields::{id, int32, into_members, parameter, string_enum, text, uint32, uint64};
use api_types::reports::ReportKind;
use serde_json::{Map, Value, json};

pub(super) fn all() -> Map<String, Value> {
    let boolean = |text: &str| json!({ "type": "boolean", "description": text });
    let query = |name: &str, schema: Value| parameter("query", name, schema);
    let mut through = query(
        "through",
        text("The period's last month (`2026-11`), day or time (RFC 3339), or `now`."),
    );
    through["required"] = true.into();
    into_members(json!({
        "ListSource": parameter("path", "source", text("The source of a sanctions list, such as `un`.")),
        "ListName": query("name", text("The name of your own list: up to 32 letters, digits, `-` and `_`. Default: `custom`.")),
        "ForceList": query("force", boolean("Whether the list may be older or much shorter than the one in force.")),
        "ItemOffset": query("offset", int32(0, i32::MAX as u32, "How many items to skip. A page has 1,000. Default: 0.")),
        "LimitAccount": query("account_id", id("Show only the limit that applies to this account, with its use.")),
        "LimitUser": query("user", text("Show only the limits that apply to this user, with their use.")),
        "ConcernedAccount": query("account_id", id("List only what concerns this account.")),
        "CaseAssignee": query("assignee", text("List only the cases that are assigned to this user.")),
        "CasesBefore": query("before", uint64("List only the cases with a lower number.")),
        "CaseLimit": query("limit", int32(1, 1_000, "The page size. Default: 100.")),
        "BankAccount": query("bank_account", text("The bank account to import, if the file has several.")),
        "WindowDays": query("window_days", int32(WINDOW_DAYS[0], WINDOW_DAYS[2], "How many days apart entries may be to match by amount. Default: 3.")),
        "SameSide": query("same_side", boolean("Whether a credit on the statement is a credit of the clearing account. By default it is a debit.")),
        "BookingZone": query("time_zone", text("The zone of the booking days. Default: the bank's time zone.")),
        "MatchedTransfer": query("transfer_id", id("List only the match of this transfer.")),
        "Encoding": query("encoding", text("The encoding of a file without a byte order mark, such as `windows-1250`. Default: UTF-8, or for payments in CSV the mapping's `csv.encoding`.")),
        "DryRun": query("dry_run", boolean("Whether to report the outcome without storing it.")),
        "CustomerOwner": parameter("path", "id", id("The `user_data_128` of the customer's accounts.")),
        "VersionOffset": query("offset", int32(0, i32::MAX as u32, "How many versions to skip. A page has 20. Default: 0.")),
        "PersonOwner": query("owner", id("The `user_data_128` of the person's accounts.")),
        "PersonAccounts": query("account_ids", text("Further accounts of the person, separated by commas.")),
        "ExportPage": query("page", text("The `next_page` of the previous response.")),
        "FinancialKind": parameter("path", "kind", string_enum(ReportKind::NAMES, "The report. A balance sheet takes no `from`.")),
        "FinancialLedger": query("ledger", uint32("The ledger's number. Required unless the report is consolidated.")),
        "FinancialPresentation": query("presentation", string_enum(&["cumulative", "fiscal"], "`fiscal` derives retained earnings and the year's result, leaves closing entries out of the statements, and nets no balances of opposite sign. Default: `cumulative`.")),
        "FinancialPrior": query("prior", boolean("Whether to add the prior period to a balance sheet or an income statement.")),
        "FinancialConsolidated": query("consolidated", boolean("Whether the balance sheet or income statement covers all ledgers, in the reporting currency. It is then fiscal.")),
        "FinancialAuthor": query("author", boolean("Whether to look up who made and who approved each entry of a general ledger.")),
        "JournalPreviewed": query("previewed", text("The `digest` of the preview. The file is refused if it now means anything else.")),
        "RateDay": query("day", text("Such as 2026-11-30. Default: the latest.")),
        "CloseThrough": through,
        "FinancialCode": query("code", int32(1, 65_535, "For `accounts`: only this account code.")),
        "FinancialAccount": query("account_id", id("For `accounts` and `general-ledger`: only this account.")),
        "PeriodCutoff": parameter("path", "cutoff", uint64("A period's cut-off, in nanoseconds since 1970.")),
    }))
}
