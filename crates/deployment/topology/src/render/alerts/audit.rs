//! Alerts about cases, the audit trail and data keys.

use super::{Alert, alert};
use crate::Severity::{Page, Ticket};
use crate::Topology;

/// The kinds of case in which one person may have bypassed the controls or rewritten history.
const CRITICAL_KINDS: &str = "fork|recovery|audit_disabled|unapproved_data_key";

pub(super) fn alerts(topology: &Topology) -> Vec<Alert> {
    if !topology.nodes {
        return Vec::new();
    }
    // Every node reports the same cases.
    let open_cases =
        |matcher| format!("max by (kind) (shanraq_open_cases{{kind{matcher}\"{CRITICAL_KINDS}\"}}) > 0");
    vec![
        alert(
            "CriticalCaseIsOpen",
            Page,
            "0s",
            open_cases("=~"),
            "A case of the kind {{ $labels.kind }} is open. Somebody may have bypassed the controls or changed the ledger's history.",
            "audit",
        ),
        alert(
            "CaseIsOpen",
            Ticket,
            "0s",
            open_cases("!~"),
            "A case of the kind {{ $labels.kind }} is open and needs a review.",
            "audit",
        ),
        alert(
            "TransfersAwaitReplay",
            Page,
            "0s",
            "max(shanraq_transfers_awaiting_replay) > 0",
            "Holds and scheduled transfers wait until lost history is replayed, or the replay is waived.",
            "audit",
        ),
        alert(
            "WitnessFails",
            Ticket,
            "10m",
            // Only the writer asks the witnesses. Without a host, the alert continues across a failover.
            "max(shanraq_audit_failing_witnesses) > 0",
            "A witness is not cosigning checkpoints, so it does not protect the newest blocks.",
            "audit",
        ),
        alert(
            "AuditRecordsWait",
            Ticket,
            "1m",
            "shanraq_audit_backlog_seconds > 120",
            "The node on {{ $labels.host }} cannot commit its audit records. It rejects reads once 1 GiB of them is waiting.",
            "audit",
        ),
        alert(
            "AuditRecordsAreMissing",
            Page,
            "0s",
            "increase(shanraq_audit_lost_records_total[1h]) > 0",
            "The node on {{ $labels.host }} has lost audit records, so the audit trail has a gap.",
            "audit",
        ),
        alert(
            "KeyFileWasRejected",
            Ticket,
            "5m",
            "shanraq_data_key_reload_failed > 0",
            "Service {{ $labels.job }} on {{ $labels.host }} cannot load its key file. It is running with the previous keys and may be unable to restart.",
            "audit",
        ),
        alert(
            "KeyProviderIsFailing",
            Page,
            "5m",
            "shanraq_key_provider_failing > 0",
            "Service {{ $labels.job }} on {{ $labels.host }} cannot use Vault or its HSM. It keeps running, but could not load its keys after a restart.",
            "audit",
        ),
        alert(
            "VaultTokenIsExpiring",
            Ticket,
            "30m",
            "shanraq_vault_token_expiring > 0",
            "Service {{ $labels.job }} on {{ $labels.host }} has a Vault token that expires soon and cannot be extended.",
            "audit",
        ),
    ]
}
