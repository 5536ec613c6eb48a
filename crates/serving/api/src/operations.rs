//! The operation table: one row per API operation, with its name, routes, required node and documentation.
//!
//! Routing, the choice of the serving node, permissions, metric labels and the paths in `/openapi.json` all
//! derive from this table, so an operation without a row does not exist. A new operation needs a row, a
//! handler, its messages and a test.

mod row;

pub(crate) use row::{Operation, RequiredNode, RequiredShard, ResponseKind, RestBinding};

use auth::action::{
    self, ACCOUNTS, ACCOUNTS_AND_TRANSFERS, Action, LEDGERS_AND_ACCOUNTS, Permission, SpecialCredential,
    TRANSFERS,
};
use axum::http::Method;

use Permission::{
    CloseBooks, Compliance, ManageAccess, ManageAccounts, ManageWebhooks, Nothing, Operate, OwnAccess, Post,
    Privacy, ReadAccess, ReadAudit, ReadBooks, ReadControls, Replay, Review, Watch,
};
use RequiredNode::{AnyNode, Reader, Writer};
use RequiredShard::{Any, Named, OwnerOfTransfer};
use ResponseKind::{AnyObject, File, Metrics, Page, Redirect, Schema};

/// Far more than a query filter or a ledger description needs.
const SMALL_BODY_BYTES_MAX: usize = 64 << 10;

const MAPPING_BODY_BYTES_MAX: usize = 1 << 20;

const BOOKED: (u16, &str) = (201, "This request booked or held the money.");
const SCHEDULED: (u16, &str) = (202, "This request scheduled the transfer.");

/// The filter and paging parameters of a list operation.
const LIST_PARAMETERS: &[&str] = &[
    "AccountId",
    "Debits",
    "Credits",
    "UserData128Filter",
    "UserData64Filter",
    "UserData32Filter",
    "LedgerFilter",
    "CodeFilter",
    "TimestampMin",
    "TimestampMax",
    "Limit",
    "Order",
    "Page",
];

#[rustfmt::skip]
pub(crate) static OPERATIONS: [Operation; 177] = [
    Operation::from_action(Writer, action::CREATE_ACCOUNTS, "Create accounts, in order; one result per account.")
        .on_shard(Any).changes_state()
        .rest(RestBinding::new("POST", "/v1/accounts", Schema("AccountResults"))
            .request_body("CreateAccounts").parameters(&["IdempotencyKey"]).error_statuses(&[422]))
        .grpc("CreateAccounts"),
    Operation::from_action(Writer, action::CREATE_TRANSFERS, "Create transfers, in order; one result per transfer.")
        .on_shard(Any).changes_state()
        .rest(RestBinding::new("POST", "/v1/transfers", Schema("TransferResults"))
            .request_body("CreateTransfers").parameters(&["IdempotencyKey"]).error_statuses(&[422]))
        .grpc("CreateTransfers"),
    Operation::new(Writer, Post, "cancelTransfers", "Cancel scheduled transfers, in order; one result per id.")
        .on_shard(Any).with_targets(TRANSFERS).changes_state()
        .rest(RestBinding::new("POST", "/v1/transfers/cancel", Schema("CancelResults"))
            .request_body("Lookup"))
        .grpc("CancelTransfers"),
    Operation::new(Writer, Post, "lockImports", "Acquire, renew or release the locks that prevent two imports from making the same payments.")
        .with_targets(TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
        .grpc("LockImports"),
    Operation::from_action(Writer, action::PUT_TRANSFER, "Book, hold or schedule one transfer. The status says whether it was accepted.")
        .on_shard(Any).changes_state()
        .rest(RestBinding::new("PUT", "/v1/transfers/{id}", Schema("Booking"))
            .request_body("NewTransfer").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["NewTransferId"]).books(&[BOOKED, SCHEDULED])),
    Operation::new(Writer, Post, "refundTransfer", "Refund part of a transfer. Its refunds never exceed the amount that it posted.")
        .on_shard(Any).with_targets(TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
        .rest(RestBinding::new("POST", "/v1/transfers/{id}/refunds", Schema("Booking"))
            .request_body("CreateRefund").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["TransferId"]).books(&[BOOKED])),
    Operation::new(Writer, Post, "reverseTransfer", "Refund all of a transfer that has not been refunded yet.")
        .on_shard(Any).with_targets(TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
        .rest(RestBinding::new("POST", "/v1/transfers/{id}/reversal", Schema("Booking"))
            .request_body("CreateReversal").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["TransferId"]).books(&[BOOKED])),
    Operation::new(Writer, Post, "reverseTransaction", "Atomically refund all of a transaction that has not been refunded yet.")
        .on_shard(Any).with_targets(TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
        .rest(RestBinding::new("POST", "/v1/transactions/{id}/reversal", Schema("Booking"))
            .request_body("CreateReversal").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["TransactionId"]).books(&[BOOKED])),
    Operation::new(Reader, ReadBooks, "previewTransfer", "Evaluate a transfer without booking it. You must also be allowed to book it.")
        .on_shard(Any).with_targets(ACCOUNTS)
        .rest(RestBinding::new("POST", "/v1/transfers/preview", Schema("Preview"))
            .request_body("NewTransfer").max_body_bytes(SMALL_BODY_BYTES_MAX)),
    Operation::new(Reader, ReadBooks, "previewTransaction", "Evaluate a transaction without booking it. You must also be allowed to book it.")
        .on_shard(Any).with_targets(ACCOUNTS)
        .rest(RestBinding::new("POST", "/v1/transactions/preview", Schema("Preview"))
            .request_body("CreateTransaction").error_statuses(&[422])),
    Operation::new(Writer, ManageAccounts, "describeAccount", "Replace an account's name and aliases.")
        .with_targets(ACCOUNTS).equivalent_to(&action::CREATE_ACCOUNTS).changes_state()
        .rest(RestBinding::new("PUT", "/v1/accounts/{id}/label", Schema("AccountsDescribed"))
            .request_body("DescribeAccount").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422])),
    Operation::new(Writer, ManageAccounts, "describeAccounts", "Replace the names and aliases of up to 1,000 accounts.")
        .with_targets(ACCOUNTS).equivalent_to(&action::CREATE_ACCOUNTS).changes_state()
        .rest(RestBinding::new("POST", "/v1/accounts/labels", Schema("AccountsDescribed"))
            .request_body("DescribeAccounts").error_statuses(&[404, 422])),
    Operation::new(Reader, ReadBooks, "searchAccounts", "Find accounts by id, IBAN, name or alias, best match first.")
        .with_targets(ACCOUNTS).equivalent_to(&action::QUERY_ACCOUNTS)
        .rest(RestBinding::new("POST", "/v1/accounts/search", Schema("AccountPage"))
            .request_body("SearchAccounts").max_body_bytes(SMALL_BODY_BYTES_MAX)),
    Operation::new(Reader, ReadBooks, "getBalanceSeries", "Get an account's balance at evenly spaced times.")
        .on_shard(Any).with_targets(ACCOUNTS).equivalent_to(&action::GET_ACCOUNT_BALANCE)
        .rest(RestBinding::new("GET", "/v1/accounts/{id}/balances", Schema("BalanceSeries"))
            .parameters(&["AccountId", "SeriesFrom", "SeriesTo", "SeriesPoints"]).error_statuses(&[404])),
    Operation::new(Reader, ReadBooks, "listHolds", "List the open holds of an account, newest first.")
        .on_shard(Any).with_targets(ACCOUNTS_AND_TRANSFERS).equivalent_to(&action::GET_ACCOUNT_TRANSFERS)
        .rest(RestBinding::new("GET", "/v1/accounts/{id}/holds", Schema("TransferPage"))
            .parameters(&["AccountId", "Limit", "Page"]).error_statuses(&[404])),
    Operation::new(Reader, ReadBooks, "getStatement", "Download an account's statement, of up to 32 MiB. It is complete, or the request fails.")
        .on_shard(Any).with_targets(ACCOUNTS_AND_TRANSFERS).equivalent_to(&action::GET_ACCOUNT_TRANSFERS).long_running()
        .rest(RestBinding::new("GET", "/v1/accounts/{id}/statement", File)
            .parameters(&["AccountId", "StatementFrom", "StatementTo", "StatementFormat", "StatementTimeZone", "StatementPending"]).error_statuses(&[404, 422])),
    Operation::new(Reader, ReadBooks, "getPaymentMapping", "Get the mapping with which uploaded payment files are imported.")
        .with_targets(ACCOUNTS).equivalent_to(&action::LOOKUP_ACCOUNTS)
        .rest(RestBinding::new("GET", "/v1/payment-mapping", Schema("PaymentMapping")).error_statuses(&[404])),
    Operation::new(Writer, ManageAccounts, "setPaymentMapping", "Validate a mapping and replace the stored one with it.")
        .with_targets(ACCOUNTS).equivalent_to(&action::CREATE_ACCOUNTS).changes_state()
        .rest(RestBinding::new("PUT", "/v1/payment-mapping", Schema("PaymentMapping"))
            .request_body("SetPaymentMapping").max_body_bytes(MAPPING_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Reader, ReadBooks, "planPaymentFile", "Get the outcome that each payment of a file would have, without booking anything.")
        .with_targets(TRANSFERS).long_running()
        .rest(RestBinding::new("POST", "/v1/payment-files/plan", Schema("PaymentFileOutcome"))
            .file_body().parameters(&["Later", "Confirm"]).error_statuses(&[422])),
    Operation::new(Writer, Post, "uploadPaymentFile", "Pay a pain.001 or CSV file, and store a receipt. Uploading it again pays nothing twice.")
        .with_targets(TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state().long_running()
        .rest(RestBinding::new("POST", "/v1/payment-files", Schema("PaymentFileOutcome"))
            .file_body().parameters(&["Later", "Confirm", "WithStatusReport"]).error_statuses(&[422])),
    Operation::new(Reader, ReadBooks, "listPaymentFiles", "List the receipts of uploaded payment files, newest first.")
        .with_targets(TRANSFERS).equivalent_to(&action::LOOKUP_TRANSFERS)
        .rest(RestBinding::new("GET", "/v1/payment-files", Schema("ReceiptList"))
            .parameters(&["ReceiptLimit", "ReceiptPageToken"])),
    Operation::new(Reader, ReadBooks, "getPaymentFile", "Get the receipt of an upload, with the outcome of each payment.")
        .with_targets(TRANSFERS).equivalent_to(&action::LOOKUP_TRANSFERS)
        .rest(RestBinding::new("GET", "/v1/payment-files/{id}", Schema("ReceiptPage"))
            .parameters(&["ReceiptId", "OnlyRefused", "ReceiptLimit", "ReceiptPageToken"]).error_statuses(&[404])),
    Operation::from_action(Writer, action::CREATE_TRANSACTION, "Move money between any number of accounts atomically.")
        .on_shard(Any).changes_state()
        .rest(RestBinding::new("POST", "/v1/transactions", Schema("TransactionResult"))
            .request_body("CreateTransaction").parameters(&["IdempotencyKey"]).error_statuses(&[422]))
        .grpc("CreateTransaction"),
    // A stream may also create accounts and describe ledgers. Each request in it needs the same permission as
    // the standalone operation.
    Operation::from_action(Writer, action::SUBMIT, "Create accounts and transfers, with any number of requests in flight.")
        .on_shard(Any).changes_state()
        .grpc("Submit"),
    Operation::from_action(Reader, action::LOOKUP_ACCOUNTS, "Look up accounts by id, in request order; missing accounts are omitted.")
        .on_shard(Any)
        .rest(RestBinding::new("POST", "/v1/accounts/lookup", Schema("AccountPage"))
            .request_body("Lookup"))
        .grpc("LookupAccounts"),
    Operation::from_action(Reader, action::LOOKUP_TRANSFERS, "Look up transfers by id, in request order; missing transfers are omitted.")
        .on_shard(Any)
        .rest(RestBinding::new("POST", "/v1/transfers/lookup", Schema("TransferPage"))
            .request_body("Lookup"))
        .grpc("LookupTransfers"),
    Operation::from_action(Reader, action::QUERY_ACCOUNTS, "List the accounts that match all filters.")
        .rest(RestBinding::new("POST", "/v1/accounts/query", Schema("AccountPage"))
            .request_body("QueryAccounts").max_body_bytes(SMALL_BODY_BYTES_MAX))
        .grpc("QueryAccounts"),
    Operation::new(Reader, ReadBooks, "queryTransfers", "List the transfers and expiries that match all filters.")
        .with_targets(ACCOUNTS_AND_TRANSFERS)
        .rest(RestBinding::new("POST", "/v1/transfers/query", Schema("TransferPage"))
            .request_body("QueryTransfers").max_body_bytes(SMALL_BODY_BYTES_MAX))
        .grpc("QueryTransfers"),
    Operation::new(Reader, ReadBooks, "getAccount", "Get the current state of an account.")
        .on_shard(Any).with_targets(ACCOUNTS)
        .rest(RestBinding::new("GET", "/v1/accounts/{id}", Schema("StoredAccount"))
            .parameters(&["AccountId"]).error_statuses(&[404])),
    Operation::from_action(Reader, action::GET_ACCOUNT_TRANSFERS, "List the transfers and expiries of an account.")
        .on_shard(Any)
        .rest(RestBinding::new("GET", "/v1/accounts/{id}/transfers", Schema("TransferPage"))
            .parameters(LIST_PARAMETERS).error_statuses(&[404])),
    Operation::from_action(Reader, action::GET_ACCOUNT_BALANCE, "Get an account's balances, now or at a point in time.")
        .on_shard(Any)
        .rest(RestBinding::new("GET", "/v1/accounts/{id}/balance", Schema("Balance"))
            .parameters(&["AccountId", "At"]).error_statuses(&[404]))
        .grpc("AccountBalance"),
    Operation::new(Reader, ReadBooks, "getTransfer", "Get an applied transfer, with its refunds or what became of the hold.")
        .on_shard(Any).with_targets(TRANSFERS)
        .rest(RestBinding::new("GET", "/v1/transfers/{id}", Schema("StoredTransfer"))
            .parameters(&["TransferId"]).error_statuses(&[404])),
    Operation::new(Reader, ReadBooks, "transferStates", "Look up transfer states by id: scheduled, applied, or failed with a reason.")
        .on_shard(Any).with_targets(TRANSFERS)
        .rest(RestBinding::new("POST", "/v1/transfers/states", Schema("TransferStates"))
            .request_body("Lookup"))
        .grpc("TransferStates"),
    Operation::from_action(Reader, action::SCHEDULED_TRANSFERS, "List scheduled transfers, earliest due first.")
        .rest(RestBinding::new("GET", "/v1/transfers/scheduled", Schema("ScheduledTransferPage"))
            .parameters(&["OfAccount", "Limit", "SchedulePage"]))
        .grpc("ScheduledTransfers"),
    Operation::new(Reader, ReadBooks, "getTransaction", "Get a committed transaction.")
        .on_shard(Any).with_targets(TRANSFERS)
        .rest(RestBinding::new("GET", "/v1/transactions/{id}", Schema("StoredTransaction"))
            .parameters(&["TransactionId"]).error_statuses(&[404])),
    Operation::new(Reader, ReadBooks, "listLedgers", "List every ledger that has a description or an account.")
        .with_targets(LEDGERS_AND_ACCOUNTS)
        .rest(RestBinding::new("GET", "/v1/ledgers", Schema("LedgerList")))
        .grpc("ListLedgers"),
    Operation::from_action(Writer, action::DESCRIBE_LEDGER, "Set a ledger's name, currency and scale.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/ledgers/{ledger}", Schema("DescribeLedgerResult"))
            .request_body("DescribeLedger").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["LedgerId"]))
        .grpc("DescribeLedger"),
    Operation::new(Reader, ReadBooks, "trialBalance", "Get the totals of a ledger at one consistent height.")
        .with_targets(LEDGERS_AND_ACCOUNTS)
        .rest(RestBinding::new("GET", "/v1/ledgers/{ledger}/trial-balance", Schema("TrialBalance"))
            .parameters(&["LedgerId"]))
        .grpc("TrialBalance"),
    Operation::from_action(AnyNode, action::FEED, "Stream all final blocks from a given height, then follow new ones.")
        .on_shard(Named)
        .grpc("Feed"),
    Operation::from_action(AnyNode, action::LIST_EVENTS, "List the events after a cursor, oldest first, or wait for the next one.")
        .on_shard(Named).long_running()
        .rest(RestBinding::new("GET", "/v1/events", Schema("EventPage"))
            .parameters(&["EventCursor", "EventsSince", "EventTypes", "EventLimit", "EventWait"])),
    Operation::new(Writer, ManageWebhooks, "createWebhook", "Register an endpoint for the events that you may read.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/webhooks", Schema("StoredWebhook"))
            .request_body("CreateWebhook").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, ManageWebhooks, "listWebhooks", "List your webhooks, or everybody's as an operator.")
        .rest(RestBinding::new("GET", "/v1/webhooks", Schema("WebhookList"))),
    Operation::new(Writer, ManageWebhooks, "getWebhook", "Get a webhook with its recent deliveries.")
        .rest(RestBinding::new("GET", "/v1/webhooks/{id}", Schema("StoredWebhook")).parameters(&["WebhookId"]).error_statuses(&[404])),
    Operation::new(Writer, ManageWebhooks, "testWebhook", "Send a test event, and get the outcome.")
        .changes_state().long_running()
        .rest(RestBinding::new("POST", "/v1/webhooks/{id}/test", Schema("WebhookAttempt")).parameters(&["WebhookId"]).error_statuses(&[404])),
    Operation::new(Writer, ManageWebhooks, "replayWebhook", "Continue a webhook's delivery from an earlier or a later point.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/webhooks/{id}/replay", Schema("StoredWebhook"))
            .request_body("ReplayWebhook").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["WebhookId"]).error_statuses(&[404])),
    Operation::new(Writer, ManageWebhooks, "rotateWebhookSecret", "Replace a webhook's signing secret.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/webhooks/{id}/rotate", Schema("StoredWebhook"))
            .request_body("RotateWebhookSecret").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["WebhookId"]).error_statuses(&[404])),
    Operation::new(Writer, ManageWebhooks, "removeWebhook", "Stop a webhook's delivery, and remove it.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/webhooks/{id}/remove", Schema("StoredWebhook")).parameters(&["WebhookId"]).error_statuses(&[404])),
    Operation::new(AnyNode, Nothing, "health", "Check that the process is responding.")
        .on_shard(Any)
        .rest(RestBinding::new("GET", "/healthz", Schema("Health"))),
    Operation::new(AnyNode, Watch, "deepHealth", "Run the deep health checks: disk, clock, chain tip, keys and lag.")
        .on_shard(Any)
        .rest(RestBinding::new("GET", "/healthz/deep", Schema("Health")).error_statuses(&[503])),
    Operation::new(AnyNode, Nothing, "ready", "Check that this node accepts requests. With role=writer, check that it is the writer; with \
            role=reader, that it serves reads from its own state.")
        .on_shard(Any)
        .rest(RestBinding::new("GET", "/readyz", Schema("Ready")).parameters(&["Role"]).error_statuses(&[400, 404, 503])),
    Operation::new(AnyNode, Watch, "status", "Get the node's status and the writer that it knows of.")
        .on_shard(Any)
        .rest(RestBinding::new("GET", "/status", Schema("NodeStatus")))
        .grpc("Status"),
    Operation::new(Writer, Operate, "handover", "The writer finishes its pending requests and steps down. Its process then restarts.")
        .on_shard(Any).changes_state()
        .rest(RestBinding::new("POST", "/cluster/handover", Schema("NodeStatus"))
            .parameters(&["To"]).error_statuses(&[400, 404, 503, 504])),
    Operation::new(Writer, Operate, "activateRules", "Activate a newer rules version. Every service that reads the journal must support it.")
        .on_shard(Any).changes_state()
        .rest(RestBinding::new("POST", "/cluster/activate", Schema("NodeStatus"))
            .parameters(&["RulesVersion"]).error_statuses(&[400, 503, 504])),
    Operation::new(Writer, Watch, "getActivity", "Get the writer's throughput, refusals and latency over the last hour.")
        .on_shard(Named)
        .rest(RestBinding::new("GET", "/v1/activity", Schema("Activity"))),
    Operation::new(AnyNode, Watch, "getClusterMap", "List the nodes and PostgreSQL servers with their roles and state.")
        .on_shard(Named)
        .rest(RestBinding::new("GET", "/cluster/map", Schema("ClusterMap")).error_statuses(&[400])),
    Operation::new(AnyNode, Watch, "getRegionMap", "List the regions with their roles, the replication lag, and the failovers with their gaps.")
        .rest(RestBinding::new("GET", "/cluster/regions", Schema("RegionMap")).error_statuses(&[400])),
    Operation::new(Reader, Nothing, "getPlacement", "Get the shards' id prefixes and weights, from which clients issue ids.")
        .on_shard(Any)
        .rest(RestBinding::new("GET", "/v1/placement", Schema("Placement")))
        .grpc("Placement"),
    Operation::new(Reader, Nothing, "issueIds", "Get random ids, spread over the shards by their weights or on the shard of another id. Nothing is stored.")
        .on_shard(Any)
        .rest(RestBinding::new("POST", "/v1/ids", Schema("IssuedIds"))
            .request_body("IssueIds").max_body_bytes(SMALL_BODY_BYTES_MAX)),
    Operation::new(Writer, Watch, "listShards", "List the shards with their weights, their nodes and the transfers in doubt.")
        .rest(RestBinding::new("GET", "/v1/shards", Schema("ShardList"))),
    Operation::new(Writer, Operate, "addShard", "Add the shard with the next number. Repeating the request completes an interrupted one.")
        .changes_state().long_running()
        .rest(RestBinding::new("PUT", "/v1/shards/{shard}", Schema("ShardList"))
            .request_body("SetShardWeight").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["ShardNumber"]).error_statuses(&[422])),
    Operation::new(Writer, Operate, "setShardWeight", "Set a shard's share of new customers. Existing accounts never move.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/shards/{shard}/weight", Schema("ShardList"))
            .request_body("SetShardWeight").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["ShardNumber"]).error_statuses(&[422])),
    Operation::new(Reader, Watch, "listDurability", "List the ledgers whose durability across regions has been set.")
        .rest(RestBinding::new("GET", "/v1/durability", Schema("DurabilityList"))),
    Operation::new(Writer, Operate, "setDurability", "Choose whether a ledger's writes wait for the partner region.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/ledgers/{ledger}/durability", Schema("DurabilityInForce"))
            .request_body("SetDurability").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["LedgerId"]).error_statuses(&[422])),
    Operation::new(AnyNode, Watch, "getSettingsHistory", "List the versions of the live settings, newest first.")
        .rest(RestBinding::new("GET", "/cluster/settings", Schema("SettingsHistory")).error_statuses(&[400, 503])),
    Operation::new(AnyNode, Watch, "listAlerts", "List the alerts of the last day.")
        .rest(RestBinding::new("GET", "/cluster/alerts", Schema("AlertList"))
            .parameters(&["OnlyFiring"]).error_statuses(&[400, 404, 503])),
    Operation::new(AnyNode, Watch, "getAlert", "Get an alert's likely cause, and the events and log lines around its start.")
        .rest(RestBinding::new("GET", "/cluster/alerts/{name}", Schema("AlertContext"))
            .parameters(&["AlertName", "AlertTime", "HostFilter"]).error_statuses(&[400, 404, 503])),
    Operation::new(AnyNode, Watch, "listLogLines", "List the newest 500 matching log lines of all hosts and services.")
        .rest(RestBinding::new("GET", "/cluster/logs", Schema("LogLines"))
            .parameters(&["LogsSince", "LogsUntil", "LogLevel", "HostFilter", "ServiceFilter", "TraceFilter", "OnlyRequests"])
            .error_statuses(&[400, 404, 503])),
    Operation::new(AnyNode, Watch, "getLogVolume", "Count the log lines of all hosts by level over a period.")
        .rest(RestBinding::new("GET", "/cluster/logs/volume", Schema("LogVolume"))
            .parameters(&["LogsSince", "LogsUntil"]).error_statuses(&[400, 404, 503])),
    Operation::new(AnyNode, Watch, "listIncidents", "List the incidents, newest first.")
        .rest(RestBinding::new("GET", "/cluster/incidents", Schema("IncidentList"))
            .parameters(&["OnlyOpenIncidents", "IncidentsBefore"]).error_statuses(&[400, 404, 503])),
    Operation::new(AnyNode, Watch, "getIncident", "Get an incident with its timeline and its review.")
        .rest(RestBinding::new("GET", "/cluster/incidents/{id}", Schema("IncidentDetails"))
            .parameters(&["IncidentId"]).error_statuses(&[400, 404, 503])),
    Operation::new(AnyNode, Operate, "openIncident", "Declare an incident that no alert has opened.")
        .changes_state()
        .rest(RestBinding::new("POST", "/cluster/incidents", Schema("IncidentDetails"))
            .request_body("OpenIncident").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[400, 404, 503, 504])),
    Operation::new(AnyNode, Operate, "takeIncidentStep", "Acknowledge, annotate, publish, resolve or review an incident.")
        .changes_state()
        .rest(RestBinding::new("POST", "/cluster/incidents/{id}/steps", Schema("IncidentDetails"))
            .request_body("TakeIncidentStep").max_body_bytes(SMALL_BODY_BYTES_MAX)
            .parameters(&["IncidentId"]).error_statuses(&[400, 404, 422, 503, 504])),
    Operation::new(AnyNode, Watch, "getIncidentReport", "Get MTBF, MTTR, security incidents, open actions and automatic responses.")
        .rest(RestBinding::new("GET", "/cluster/incident-report", Schema("IncidentReport"))
            .parameters(&["ReportDays"]).error_statuses(&[400, 404, 503])),
    Operation::new(AnyNode, Watch, "getAutoscaling", "Get the read load, its forecast, the readers and the last 100 scaling decisions.")
        .rest(RestBinding::new("GET", "/cluster/autoscale", Schema("Autoscaling")).error_statuses(&[400, 404, 503])),
    Operation::new(Writer, Watch, "getBackups", "Get the archive's lag, the base backups and the results of restore drills.")
        .on_shard(Named)
        .rest(RestBinding::new("GET", "/v1/backups", Schema("Backups"))),
    Operation::new(Writer, Operate, "startDrill", "Start a restore drill on the writer's host, unless one is running.")
        .on_shard(Named).changes_state()
        .rest(RestBinding::new("POST", "/v1/backups/drills", Schema("Backups")).error_statuses(&[422])),
    // The writer generates the reports, so it has the newest.
    Operation::new(Writer, Watch, "reports", "List the reports on writer changes, newest first.")
        .on_shard(Any)
        .rest(RestBinding::new("GET", "/cluster/reports", Schema("ReportList")).error_statuses(&[400, 404, 503])),
    Operation::new(Writer, Watch, "latestReport", "Get the report on the latest writer change.")
        .on_shard(Any)
        .rest(RestBinding::new("GET", "/cluster/reports/latest", Schema("Report"))
            .error_statuses(&[400, 404, 503])),
    Operation::new(Writer, Nothing, "openAccess", "Create the first administrator and enable authentication.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/open", Schema("GivenKey"))
            .request_body("OpenAccess").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, Nothing, "recoverAccess", "Issue a new administrator key to the holder of the ledger's key file.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/recover", Schema("GivenKey"))
            .request_body("RecoverAccess").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(AnyNode, Nothing, "me", "Get your identity and the operations that you may call.")
        .on_shard(Any).identifies_caller()
        .rest(RestBinding::new("GET", "/v1/access/me", Schema("Me"))),
    Operation::new(Writer, ReadAccess, "listActors", "List users and service accounts with their roles.")
        .rest(RestBinding::new("GET", "/v1/access/actors", Schema("ActorList"))),
    Operation::new(Writer, ManageAccess, "createActor", "Create a user or service account.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/actors", Schema("AccessChanged"))
            .request_body("CreateActor").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, ManageAccess, "changeActor", "Change a user's roles, attributes or links to identity providers, or disable them.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/access/actors/{name}", Schema("AccessChanged"))
            .request_body("ChangeActor").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["ActorName"]).error_statuses(&[422])),
    Operation::new(Writer, ReadAccess, "listKeys", "List active keys and sessions, without their secrets.")
        .rest(RestBinding::new("GET", "/v1/access/keys", Schema("KeyList"))),
    Operation::new(Writer, ManageAccess, "createKey", "Create a key. Its secret is shown only once.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/keys", Schema("GivenKey"))
            .request_body("CreateKey").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, ManageAccess, "endKey", "Revoke a key or session, immediately or at a given time.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/keys/{id}/end", Schema("AccessChanged"))
            .request_body("EndKey").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["KeyId"]).error_statuses(&[422])),
    Operation::new(Writer, ReadAccess, "getPolicies", "Get the active policies.")
        .open_to(SpecialCredential::RecoveredKey)
        .rest(RestBinding::new("GET", "/v1/access/policies", Schema("PoliciesInForce"))),
    Operation::new(Writer, ManageAccess, "setPolicies", "Validate policies and replace the active ones with them.")
        .open_to(SpecialCredential::RecoveredKey).changes_state()
        .rest(RestBinding::new("PUT", "/v1/access/policies", Schema("AccessChanged"))
            .request_body("SetPolicies").error_statuses(&[422])),
    Operation::new(Reader, ReadAccess, "explainPolicy", "Show whether a user may make a request, and which policies decide it. A draft can replace the active policies.")
        .rest(RestBinding::new("POST", "/v1/access/policies/explain", Schema("PolicyExplanation"))
            .request_body("ExplainPolicy")),
    Operation::new(Writer, ManageAccess, "inviteActor", "Create an invitation code with which a user sets a first password or resets a lost one.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/actors/{name}/invitation", Schema("GivenInvitation"))
            .parameters(&["ActorName"]).error_statuses(&[422])),
    Operation::new(Writer, Nothing, "login", "Log in with a password and an authenticator app code.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/login", Schema("GivenSession"))
            .request_body("Login").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["SessionPlace"]).error_statuses(&[401, 422])),
    Operation::new(Writer, OwnAccess, "beginOwnFactor", "Get a secret for your authenticator app. It takes effect once you confirm it with a code.")
        .open_to(SpecialCredential::Invitation)
        .rest(RestBinding::new("GET", "/v1/access/me/factor", Schema("BegunFactor")).error_statuses(&[422])),
    Operation::new(Writer, OwnAccess, "setOwnLogin", "Set a new password or second factor, and revoke your other sessions.")
        .open_to(SpecialCredential::Invitation).changes_state()
        .rest(RestBinding::new("POST", "/v1/access/me/login", Schema("GivenSession"))
            .request_body("SetOwnLogin").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["SessionPlace"]).error_statuses(&[422])),
    Operation::new(Writer, OwnAccess, "listOwnKeys", "List your keys and sessions.")
        .rest(RestBinding::new("GET", "/v1/access/me/keys", Schema("KeyList"))),
    Operation::new(Writer, OwnAccess, "endOwnKey", "Revoke one of your keys or sessions, immediately or at a given time.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/me/keys/{id}/end", Schema("AccessChanged"))
            .request_body("EndKey").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["KeyId"]).error_statuses(&[404, 422])),
    Operation::new(Writer, OwnAccess, "listOwnPasskeys", "List your passkeys.")
        .rest(RestBinding::new("GET", "/v1/access/me/passkeys", Schema("PasskeyList")).error_statuses(&[422])),
    Operation::new(Writer, OwnAccess, "beginOwnPasskey", "Get the WebAuthn options for registering a passkey.")
        .open_to(SpecialCredential::Invitation)
        .rest(RestBinding::new("GET", "/v1/access/me/passkeys/begin", Schema("PasskeyQuestion")).error_statuses(&[422])),
    Operation::new(Writer, OwnAccess, "createOwnPasskey", "Register a passkey. The response contains a new session.")
        .open_to(SpecialCredential::Invitation).changes_state()
        .rest(RestBinding::new("POST", "/v1/access/me/passkeys", Schema("GivenSession"))
            .request_body("CreateOwnPasskey").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["SessionPlace"]).error_statuses(&[422])),
    Operation::new(Writer, OwnAccess, "endOwnPasskey", "Remove one of your passkeys, and revoke your other sessions.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/me/passkeys/{id}/end", Schema("AccessChanged"))
            .parameters(&["PasskeyId"]).error_statuses(&[404, 422])),
    Operation::new(Reader, Nothing, "beginPasskeyLogin", "Get the WebAuthn options for logging in with a passkey, alone or as a second factor.")
        .rest(RestBinding::new("POST", "/v1/access/login/passkey/begin", Schema("PasskeyQuestion"))
            .request_body("BeginPasskeyLogin").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, Nothing, "loginWithPasskey", "Log in with a passkey and no password.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/login/passkey", Schema("GivenSession"))
            .request_body("LoginWithPasskey").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["SessionPlace"]).error_statuses(&[401, 422])),
    Operation::new(Writer, OwnAccess, "logOut", "Revoke the current session.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/me/logout", Schema("AccessChanged"))
            .parameters(&["SessionPlace"]).error_statuses(&[422])),
    Operation::new(AnyNode, Nothing, "loginPage", "Get the web page where users log in and manage their passkeys.")
        .rest(RestBinding::new("GET", "/login", Page).parameters(&["NextPage"]).error_statuses(&[400])),
    Operation::new(AnyNode, Nothing, "beginSignOn", "Start single sign-on in a browser. A command-line client adds its port and a challenge.")
        .rest(RestBinding::new("GET", "/login/{name}", Redirect).parameters(&["IssuerName", "Port", "Challenge", "ToPage"]).error_statuses(&[400, 404, 503])),
    Operation::new(Writer, Nothing, "finishSignOn", "Finish single sign-on. The identity provider redirects the browser here.")
        .changes_state()
        .rest(RestBinding::new("GET", "/login/{name}/back", Schema("GivenSession")).parameters(&["IssuerName"])
            .error_statuses(&[401, 404, 422, 503])),
    Operation::new(Writer, Nothing, "redeemTicket", "Exchange a single sign-on ticket for a command-line session.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/login/ticket", Schema("GivenSession"))
            .request_body("RedeemTicket").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[401, 422])),
    Operation::new(Writer, ReadAccess, "listIssuers", "List the trusted identity providers.")
        .rest(RestBinding::new("GET", "/v1/access/issuers", Schema("IssuerList"))),
    Operation::new(Writer, ManageAccess, "setIssuer", "Trust an identity provider, or replace its settings.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/access/issuers/{name}", Schema("AccessChanged"))
            .request_body("SetIssuer").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["IssuerName"]).error_statuses(&[422])),
    Operation::new(Writer, ManageAccess, "endIssuer", "Stop trusting an identity provider, and revoke the sessions created through it.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/access/issuers/{name}/end", Schema("AccessChanged"))
            .parameters(&["IssuerName"]).error_statuses(&[404, 422])),
    Operation::new(Writer, ReadAccess, "reviewAccess", "List every user's rights, credentials and last activity, with conflicts of duties.")
        .rest(RestBinding::new("GET", "/v1/access/review", Schema("AccessReview"))),
    Operation::new(Writer, ReadAccess, "getDataKeys", "List the data keys that the writer has loaded, and their provider.")
        .on_shard(Named)
        .rest(RestBinding::new("GET", "/v1/data-keys", Schema("DataKeys"))),
    Operation::from_action(Writer, action::GET_APPROVAL_RULES, "Get the rules of two-person approval.")
        .rest(RestBinding::new("GET", "/v1/approval-rules", Schema("ApprovalRulesInForce"))),
    Operation::new(Writer, ManageAccess, "setApprovalRules", "Turn approval on or off, and replace its rules. While it is on, this needs approval.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/approval-rules", Schema("ApprovalRulesInForce"))
            .request_body("SetApprovalRules").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, OwnAccess, "listProposals", "List your proposals, or everybody's if you may review them, newest first.")
        .rest(RestBinding::new("GET", "/v1/proposals", Schema("ProposalList")).parameters(&["OnlyPending"])),
    Operation::new(Writer, Operate, "proposeChange", "Propose the live settings or the data key that wait for approval.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/proposals", Schema("StoredProposal"))
            .request_body("ProposeChange").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, OwnAccess, "getProposal", "Get a proposal with its changes or a page of its transfers.")
        .rest(RestBinding::new("GET", "/v1/proposals/{id}", Schema("StoredProposal"))
            .parameters(&["ProposalId", "TransferOffset"]).error_statuses(&[404])),
    Operation::from_action(Writer, action::APPROVE_PROPOSAL, "Approve another person's proposal. You must have presented a second factor in the last 5 minutes.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/proposals/{id}/approval", Schema("StoredProposal"))
            .request_body("ApproveProposal").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["ProposalId"]).error_statuses(&[404, 422])),
    Operation::new(Writer, OwnAccess, "rejectProposal", "Reject a proposal as an approver, or withdraw your own.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/proposals/{id}/rejection", Schema("StoredProposal"))
            .request_body("RejectProposal").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["ProposalId"]).error_statuses(&[404, 422])),
    Operation::new(Writer, Review, "listCases", "List the exceptions to the controls and the suspected intrusions, newest first.")
        .rest(RestBinding::new("GET", "/v1/cases", Schema("CaseList")).parameters(&["OnlyOpen"])),
    Operation::new(Writer, Review, "closeCase", "Close a case with a note.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/cases/{id}/closure", Schema("StoredCase"))
            .request_body("CloseCase").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["CaseId"]).error_statuses(&[404, 422])),
    Operation::new(Writer, ReadAudit, "getAudit", "Get the audit trail's settings, the log's public keys and the state of its witnesses.")
        .on_shard(Named)
        .rest(RestBinding::new("GET", "/v1/audit", Schema("AuditStatus"))),
    Operation::new(Writer, ManageAccess, "setAudit", "Turn the audit trail on or off, or replace its witnesses.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/audit", Schema("AuditStatus"))
            .request_body("SetAudit").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, ReadAudit, "searchAudit", "List the audit records that match all filters, newest first.")
        .rest(RestBinding::new("GET", "/v1/audit/records", Schema("AuditPage"))
            .parameters(&["AuditFrom", "AuditTo", "AuditUser", "AuditOperation", "AuditCredential", "AuditRefused", "AuditNetwork",
                "AuditTrace", "AuditAccount", "AuditTransfer", "AuditLimit", "AuditPageToken"]).error_statuses(&[422])),
    Operation::new(Writer, ReadAudit, "getCheckpoint", "Get a signed and cosigned checkpoint that covers every block so far.")
        .on_shard(Named)
        .rest(RestBinding::new("GET", "/v1/audit/log/checkpoint", File).error_statuses(&[422])),
    Operation::new(Writer, ReadAudit, "getTile", "Get a tile or an entry bundle of the log, as C2SP tlog-tiles defines them.")
        .on_shard(Named)
        .rest(RestBinding::new("GET", "/v1/audit/log/tile/{*path}", File).parameters(&["TilePath"]).error_statuses(&[404, 422])),
    Operation::new(Writer, ReadAudit, "getInclusionProof", "Prove that a block's hash is in the log.")
        .on_shard(Named)
        .rest(RestBinding::new("GET", "/v1/audit/log/inclusion", Schema("LogProof")).parameters(&["LogIndex", "LogSize"]).error_statuses(&[422])),
    Operation::new(Writer, ReadAudit, "getConsistencyProof", "Prove that the log at one size extends the log at a smaller size.")
        .on_shard(Named)
        .rest(RestBinding::new("GET", "/v1/audit/log/consistency", Schema("LogProof")).parameters(&["OldLogSize", "LogSize"]).error_statuses(&[422])),
    Operation::new(Writer, ReadAudit, "exportBlocks", "Download the next blocks of an export. You must be allowed to read all books.")
        .on_shard(Named)
        .rest(RestBinding::new("GET", "/v1/audit/blocks", File).parameters(&["FirstBlock", "LastBlock"]).error_statuses(&[422])),
    Operation::new(Writer, ReadAudit, "proveTransfer", "Download the proof of a transfer. You must be allowed to read all books.")
        .on_shard(OwnerOfTransfer)
        .rest(RestBinding::new("GET", "/v1/transfers/{id}/proof", File).parameters(&["TransferId", "ProofSize"]).error_statuses(&[404, 422])),
    Operation::new(Writer, ReadBooks, "issueStatement", "Get an account's statement with a receipt, which proves that the ledger issued it.")
        .with_targets(ACCOUNTS_AND_TRANSFERS).equivalent_to(&action::GET_ACCOUNT_TRANSFERS).changes_state().long_running()
        .rest(RestBinding::new("POST", "/v1/accounts/{id}/statement/receipt", Schema("IssuedStatement"))
            .parameters(&["AccountId", "StatementFrom", "StatementTo", "StatementFormat", "StatementTimeZone", "StatementPending"]).error_statuses(&[404, 422])),
    Operation::new(Writer, Compliance, "getScreening", "Get the sanctions lists in force, and the settings of screening.")
        .rest(RestBinding::new("GET", "/v1/screening", Schema("ScreeningStatus"))),
    Operation::new(Writer, Compliance, "setScreening", "Change the threshold or the screened fields, and rescreen.")
        .changes_state().long_running()
        .rest(RestBinding::new("PUT", "/v1/screening", Schema("ScreeningStatus"))
            .request_body("SetScreening").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, Compliance, "importSanctionsList", "Put a sanctions list into force, and rescreen account holders and waiting payments.")
        .changes_state().long_running()
        .rest(RestBinding::new("POST", "/v1/screening/lists", Schema("ScreeningStatus"))
            .file_body().parameters(&["ForceList"]).error_statuses(&[422])),
    Operation::new(Writer, Compliance, "removeSanctionsList", "Remove a sanctions list. Without any list, screening is off.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/screening/lists/{source}/end", Schema("ScreeningStatus"))
            .parameters(&["ListSource"]).error_statuses(&[404, 422])),
    Operation::new(Reader, Compliance, "screenName", "Screen one name against the lists in force. It opens no case.")
        .rest(RestBinding::new("POST", "/v1/screening/check", Schema("ScreenedName"))
            .request_body("ScreenName").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, Compliance, "listLimits", "List the limits, or those that apply to one account or user.")
        .rest(RestBinding::new("GET", "/v1/limits", Schema("LimitList"))
            .parameters(&["LimitAccount", "LimitUser", "ItemOffset"]).error_statuses(&[404])),
    Operation::new(Writer, Compliance, "setLimit", "Set or replace a limit. The response has the limit that now applies.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/limits", Schema("LimitList"))
            .request_body("SetLimit").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422])),
    Operation::new(Writer, Compliance, "removeLimit", "Remove a limit. The response has the limit that applies instead, if any.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/limits/end", Schema("LimitList"))
            .request_body("LimitOwner").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422])),
    Operation::new(Writer, Compliance, "listFreezes", "List the frozen accounts.")
        .rest(RestBinding::new("GET", "/v1/freezes", Schema("FreezeList")).parameters(&["ItemOffset"])),
    Operation::new(Writer, Compliance, "freezeAccount", "Refuse all transfers from and to an account.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/accounts/{id}/freeze", Schema("AccountFreeze"))
            .request_body("ChangeFreeze").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422])),
    Operation::new(Writer, Compliance, "unfreezeAccount", "End an account's freeze, unless an open case causes it.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/accounts/{id}/unfreeze", Schema("AccountFreeze"))
            .request_body("ChangeFreeze").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422])),
    Operation::new(Writer, Compliance, "getMonitoringRules", "Get the rules of transaction monitoring.")
        .rest(RestBinding::new("GET", "/v1/aml/rules", Schema("MonitoringStatus"))),
    Operation::new(Writer, Compliance, "setMonitoringRules", "Turn transaction monitoring on or off, and replace its rules.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/aml/rules", Schema("MonitoringStatus"))
            .request_body("SetMonitoring").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Reader, Compliance, "runBacktest", "Run monitoring rules over history, and report what they would flag.")
        .long_running()
        .rest(RestBinding::new("POST", "/v1/aml/backtest", AnyObject("The counts, flagged accounts and alerts of each rule."))
            .request_body("RunBacktest").max_body_bytes(SMALL_BODY_BYTES_MAX)),
    Operation::new(Writer, Compliance, "listComplianceCases", "List the sanctions hits and suspicious patterns, newest first.")
        .rest(RestBinding::new("GET", "/v1/compliance/cases", Schema("ComplianceCaseList"))
            .parameters(&["OnlyOpen", "CaseAssignee", "CasesBefore", "CaseLimit"]).error_statuses(&[404])),
    Operation::new(Writer, Compliance, "getComplianceCase", "Get a compliance case with its evidence and history.")
        .rest(RestBinding::new("GET", "/v1/compliance/cases/{id}", Schema("CaseDetails")).parameters(&["CaseId"]).error_statuses(&[404])),
    Operation::new(Writer, Compliance, "updateComplianceCase", "Assign, comment on, escalate, clear or confirm a compliance case.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/compliance/cases/{id}/steps", Schema("CaseDetails"))
            .request_body("TakeCaseStep").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["CaseId"]).error_statuses(&[404, 422])),
    Operation::new(Writer, Compliance, "exportComplianceCase", "Get a compliance case together with its accounts and booked transfers.")
        .rest(RestBinding::new("GET", "/v1/compliance/cases/{id}/evidence", AnyObject("The fields `case`, `accounts`, `transfers`, `exported` and `exported_by`."))
            .parameters(&["CaseId"]).error_statuses(&[404])),
    Operation::new(Writer, ReadControls, "getControlsReport", "Check the controls that support PCI DSS, SOX, GDPR and AML requirements.")
        .rest(RestBinding::new("GET", "/v1/compliance/report", Schema("ControlsReport"))),
    Operation::new(Writer, ReadBooks, "listReconciliations", "List the reconciled clearing accounts. You must be allowed to read all books.")
        .with_targets(ACCOUNTS_AND_TRANSFERS)
        .rest(RestBinding::new("GET", "/v1/reconciliations", Schema("ReconciliationList"))),
    Operation::new(Writer, ReadBooks, "getReconciliation", "Get a clearing account's open breaks. You must be allowed to read all books.")
        .with_targets(ACCOUNTS_AND_TRANSFERS)
        .rest(RestBinding::new("GET", "/v1/reconciliations/{id}", Schema("Reconciliation"))
            .parameters(&["AccountId", "ItemOffset"]).error_statuses(&[404])),
    Operation::new(Writer, CloseBooks, "reconcileStatements", "Match a camt.053 or MT940 file with a clearing account. A repeat changes nothing.")
        .changes_state().long_running()
        .rest(RestBinding::new("POST", "/v1/reconciliations/{id}/statements", Schema("ReconciliationReport")).file_body()
            .parameters(&["AccountId", "BankAccount", "WindowDays", "SameSide", "BookingZone", "DryRun"]).error_statuses(&[404, 422])),
    Operation::new(Writer, CloseBooks, "resolveBreak", "Close a break with a note, or match it with another.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/reconciliations/{id}/resolutions", Schema("Reconciliation"))
            .request_body("ResolveBreak").max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422])),
    Operation::new(Writer, CloseBooks, "resetReconciliation", "Discard a clearing account's statements, matches and breaks, to start again.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/reconciliations/{id}/reset", Schema("Reconciliation"))
            .parameters(&["AccountId"]).error_statuses(&[404, 422])),
    Operation::new(Writer, ReadBooks, "listPeriods", "List the closed periods. You must be allowed to read all books.")
        .with_targets(LEDGERS_AND_ACCOUNTS)
        .rest(RestBinding::new("GET", "/v1/periods", Schema("PeriodList"))),
    Operation::new(Writer, ReadBooks, "getPeriod", "Get a closed period's trial balance. You must be allowed to read all books.")
        .with_targets(LEDGERS_AND_ACCOUNTS)
        .rest(RestBinding::new("GET", "/v1/periods/{cutoff}", Schema("ClosedPeriod")).parameters(&["PeriodCutoff"]).error_statuses(&[404])),
    Operation::new(Writer, CloseBooks, "closePeriod", "Fix a cut-off and its trial balance. Nothing can be backdated before it any more.")
        .changes_state().long_running()
        .rest(RestBinding::new("POST", "/v1/periods", Schema("ClosedPeriod"))
            .request_body("ClosePeriod").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, Replay, "getRecovery", "Get the gaps in the ledger's history, and what waits for a replay.")
        .rest(RestBinding::new("GET", "/v1/recovery", Schema("RecoveryStatus"))),
    Operation::new(Writer, Replay, "beginReplay", "Begin to replay a list of lost history.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/recovery/replay", Schema("RecoveryStatus"))
            .request_body("BeginReplay").error_statuses(&[422])),
    Operation::new(Writer, Replay, "replayBatch", "Replay a batch of that list, in the names of its makers.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/recovery/replay/batch", Schema("ReplayResults"))
            .request_body("ReplayBatch").error_statuses(&[422])),
    Operation::new(Writer, Replay, "endReplay", "End your replay, or the wait of some of its transfers.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/recovery/replay/end", Schema("RecoveryStatus"))
            .request_body("EndReplay").error_statuses(&[422])),
    Operation::new(Writer, Replay, "waiveReplay", "Give up the replay, so that nothing waits for it any more.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/recovery/waiver", Schema("RecoveryStatus")).error_statuses(&[422])),
    Operation::new(Writer, Privacy, "getPrivacy", "Get the state of account keys, erasures, retention and legal holds.")
        .rest(RestBinding::new("GET", "/v1/privacy", Schema("PrivacyStatus"))),
    Operation::new(Writer, Privacy, "enablePrivacy", "Encrypt all new customer text with the keys of its accounts, so that it can be erased.")
        .changes_state().long_running()
        .rest(RestBinding::new("POST", "/v1/privacy/enable", Schema("PrivacyStatus"))
            .request_body("EnablePrivacy").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, Privacy, "adoptAccountKeys", "Let a restored ledger destroy the keys that it inherited.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/privacy/adopt", Schema("PrivacyStatus"))
            .error_statuses(&[422])),
    Operation::new(Writer, Privacy, "setRetention", "Replace the retention periods.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/privacy/retention", Schema("PrivacyStatus"))
            .request_body("RetentionPeriods").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, Privacy, "setCardNumberRule", "Refuse text with a card number, or only count it.")
        .changes_state()
        .rest(RestBinding::new("PUT", "/v1/privacy/card-numbers", Schema("PrivacyStatus"))
            .request_body("SetCardNumberRule").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422])),
    Operation::new(Writer, Privacy, "placeLegalHold", "Stop the erasure and the expiry of some accounts, or of everything.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/legal-holds", Schema("PrivacyStatus"))
            .request_body("PlaceLegalHold").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422])),
    Operation::new(Writer, Privacy, "releaseLegalHold", "End a legal hold.")
        .changes_state()
        .rest(RestBinding::new("POST", "/v1/legal-holds/end", Schema("PrivacyStatus"))
            .request_body("ReleaseLegalHold").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422])),
    Operation::new(Writer, Privacy, "getPerson", "Get a person's accounts, what an erasure covers, and how far it has come.")
        .long_running()
        .rest(RestBinding::new("GET", "/v1/persons", Schema("PersonStatus"))
            .parameters(&["PersonOwner", "PersonAccounts"]).error_statuses(&[404, 422])),
    Operation::new(Writer, Privacy, "exportPerson", "Get a person's accounts, and a page of their booked transfers.")
        .long_running()
        .rest(RestBinding::new("GET", "/v1/persons/export", AnyObject("The fields `exported`, `accounts`, `transfers` and, unless this is the last page, `next_page`."))
            .parameters(&["PersonOwner", "PersonAccounts", "ExportPage"]).error_statuses(&[404, 422])),
    Operation::new(Writer, Privacy, "erasePerson", "Withhold the text of a person's closed accounts, and have their keys destroyed.")
        .changes_state().long_running()
        .rest(RestBinding::new("POST", "/v1/persons/erase", Schema("PersonStatus"))
            .request_body("ErasePerson").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422])),
    Operation::new(Writer, Privacy, "cancelErasure", "Make a person's text readable again, as long as its keys exist.")
        .changes_state().long_running()
        .rest(RestBinding::new("POST", "/v1/persons/cancel", Schema("PersonStatus"))
            .request_body("CancelErasure").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422])),
    Operation::new(Writer, Privacy, "listErasures", "List the erased accounts.")
        .rest(RestBinding::new("GET", "/v1/erasures", Schema("ErasureList"))
            .parameters(&["OnlyOpen", "ItemOffset"])),
    Operation::new(AnyNode, Watch, "metrics", "Get metrics in the Prometheus text format.")
        .on_shard(Any).open_to(SpecialCredential::Monitor)
        .rest(RestBinding::new("GET", "/metrics", Metrics)),
    Operation::new(AnyNode, Nothing, "openapi", "Get this document.")
        .on_shard(Any)
        .rest(RestBinding::new("GET", "/openapi.json", AnyObject("An OpenAPI document."))),
];

/// Every operation, as authorization sees it.
#[must_use]
pub fn actions() -> Vec<&'static Action> {
    OPERATIONS.iter().map(|row| &row.action).collect()
}

/// The operation with this id, for a handler that acts through other operations.
pub(crate) fn action_named(name: &str) -> &'static Action {
    let row = OPERATIONS.iter().find(|row| row.action.name == name);
    &row.expect("handlers name only operations of the table").action
}

/// Every operation, as policies see it.
#[must_use]
pub fn policy_actions() -> Vec<policy::Action> {
    OPERATIONS
        .iter()
        .map(|row| row.action.to_policy_action())
        .collect()
}

const LEDGER_SERVICE_PREFIX: &str = "/shanraq.v1.Ledger/";

/// Finds the operation of a request; `path_template` is the router's path template. Returns `None` for unknown
/// operations and for internal services.
pub(crate) fn find(method: &Method, path_template: &str, path: &str) -> Option<&'static Operation> {
    if let Some(grpc_method) = path.strip_prefix(LEDGER_SERVICE_PREFIX) {
        return OPERATIONS.iter().find(|row| row.grpc_method == Some(grpc_method));
    }
    let method = match *method {
        Method::HEAD => "GET",
        _ => method.as_str(),
    };
    let is_match = |rest: &RestBinding| rest.method == method && rest.path == path_template;
    OPERATIONS
        .iter()
        .find(|row| row.rest.as_ref().is_some_and(is_match))
}

/// The node that a request needs. Unknown operations go to the writer, which may run a newer version.
pub(crate) fn required_node(operation: Option<&Operation>, path: &str) -> RequiredNode {
    match operation {
        Some(operation) => operation.required_node,
        None if path.starts_with("/v1/") || path.starts_with(LEDGER_SERVICE_PREFIX) => Writer,
        None => AnyNode,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(method: &Method, path_template: &str, path: &str) -> (Option<&'static str>, RequiredNode) {
        let operation = find(method, path_template, path);
        (
            operation.map(|row| row.action.name),
            required_node(operation, path),
        )
    }

    #[test]
    fn method_and_path_select_the_operation() {
        for (method, path_template, expected) in [
            (Method::POST, "/v1/transfers", (Some("createTransfers"), Writer)),
            (
                Method::POST,
                "/v1/transfers/query",
                (Some("queryTransfers"), Reader),
            ),
            (Method::GET, "/v1/accounts/{id}", (Some("getAccount"), Reader)),
            (Method::HEAD, "/readyz", (Some("ready"), AnyNode)),
            (Method::POST, "/cluster/handover", (Some("handover"), Writer)),
            (Method::DELETE, "/v1/accounts/{id}", (None, Writer)),
            (Method::GET, "/v1/what-comes-later", (None, Writer)),
            (Method::GET, "", (None, AnyNode)),
        ] {
            assert_eq!(
                resolve(&method, path_template, path_template),
                expected,
                "{method} {path_template}"
            );
        }
        let resolve_grpc = |grpc_method: &str| {
            resolve(
                &Method::POST,
                "/shanraq.v1.Ledger/{method}",
                &format!("{LEDGER_SERVICE_PREFIX}{grpc_method}"),
            )
        };
        assert_eq!(resolve_grpc("Submit"), (Some("submit"), Writer));
        assert_eq!(resolve_grpc("LookupAccounts"), (Some("lookupAccounts"), Reader));
        assert_eq!(resolve_grpc("Feed"), (Some("feed"), AnyNode));
        assert_eq!(resolve_grpc("WhatComesLater"), (None, Writer));
        let members_path = "/shanraq.members.v1.Members/Blocks";
        assert_eq!(
            resolve(&Method::POST, members_path, members_path),
            (None, AnyNode)
        );
    }

    #[test]
    fn state_changing_operations_run_on_the_writer_and_need_a_write_permission() {
        for row in &OPERATIONS {
            let Action { name, permission, .. } = row.action;
            let is_write = matches!(
                permission,
                Post | ManageAccounts | ManageAccess | Operate | CloseBooks
            );
            assert!(row.changes_state || !is_write, "{name} has a write permission");
            // Incidents are stored on the monitors, and must be handled while there is no writer.
            assert!(
                row.required_node == Writer || !row.changes_state || name.contains("Incident"),
                "{name} changes state"
            );
            // Users need no permission to log in or to change their own credentials.
            let is_read = row.rest.as_ref().is_some_and(|rest| rest.method == "GET");
            assert!(
                row.changes_state || row.required_node != Writer || is_read,
                "{name}"
            );
            let is_ledger_permission = matches!(permission, ReadBooks | Post | ManageAccounts);
            assert_eq!(
                row.is_ledger_operation(),
                is_ledger_permission,
                "{name} must declare which records it targets"
            );
        }
    }

    #[test]
    fn every_method_of_the_service_has_a_row_and_every_row_a_method() {
        let source = include_str!("../../../shanraq-wire/proto/shanraq/v1/ledger.proto");
        let methods = source
            .lines()
            .filter_map(|line| line.trim().strip_prefix("rpc ")?.split('(').next());
        let mut methods: Vec<&str> = methods.collect();
        let mut rows: Vec<&str> = OPERATIONS.iter().filter_map(|row| row.grpc_method).collect();
        methods.sort_unstable();
        rows.sort_unstable();
        assert_eq!(rows, methods);
    }
}
