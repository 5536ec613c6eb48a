//! The OpenAPI parameters of the operations for approval, cases and the audit trail.

use crate::approvals::OFFSET_MAX;
use crate::audit::PAGE_RECORDS_MAX;
use crate::openapi::fields::{id, int32, into_members, parameter, text, timestamp, uint64};
use serde_json::{Map, Value, json};

pub(super) fn all() -> Map<String, Value> {
    let boolean = |text: &str| json!({ "type": "boolean", "description": text });
    let query = |name: &str, schema: Value| parameter("query", name, schema);
    let required = |name: &str, description: &str| {
        let mut parameter = query(name, uint64(description));
        parameter["required"] = true.into();
        parameter
    };
    into_members(json!({
        "ProposalId": parameter("path", "id", uint64("A proposal's number.")),
        "CaseId": parameter("path", "id", uint64("A case's number.")),
        "OnlyPending": query("pending", boolean("Whether to list only the proposals that wait for a decision.")),
        "OnlyOpen": query("open", boolean("Whether to list only the cases that are open.")),
        "TransferOffset": query("offset", int32(0, OFFSET_MAX, "How many transfers to skip. A page has 100. Default: 0.")),
        "AuditFrom": query("from", timestamp("The earliest time.")),
        "AuditTo": query("to", timestamp("Only records before this time.")),
        "AuditUser": query("user", text("The name of the caller, or of the user whom the request was about.")),
        "AuditOperation": query("operation", text("An operation id.")),
        "AuditCredential": query("credential", text("The public id of a key or session.")),
        "AuditRefused": query("refused", boolean("Whether to list only requests that did not succeed.")),
        "AuditNetwork": query("network", text("The client's address, or a network in CIDR notation.")),
        "AuditTrace": query("trace_id", text("A trace id of 32 hexadecimal digits.")),
        "AuditAccount": query("account", id("An account that the request named or returned.")),
        "AuditTransfer": query("transfer", id("A transfer that the request named or returned.")),
        "AuditLimit": query("limit", int32(1, PAGE_RECORDS_MAX, "The page size. Default: 100.")),
        "AuditPageToken": query("page", text("The `next` value of the previous page.")),
        "TilePath": parameter("path", "path", text("The level and the index, such as `0/x001/234.p/5` or `entries/000`.")),
        "LogIndex": required("index", "The entry's position, which is the block's height minus 1."),
        "LogSize": required("size", "The number of entries in the tree."),
        "OldLogSize": required("old_size", "The number of entries in the earlier tree."),
        "ProofSize": query("size", uint64("The size of the checkpoint that the proof must lead to. Default: a recent one.")),
        "FirstBlock": required("first", "The height of the first block."),
        "LastBlock": required("last", "The height of the last block. The response may end earlier."),
    }))
}
