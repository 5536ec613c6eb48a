//! Alerts about sanctions screening, transaction monitoring, reconciliation, data protection and the integrity of the books.
//!
//! They name no compliance case, because those who receive alerts may not know of them.

use super::{Alert, alert};
use crate::Severity::{Page, Ticket};
use crate::Topology;

pub(super) fn alerts(topology: &Topology) -> Vec<Alert> {
    if !topology.nodes {
        return Vec::new();
    }
    vec![
        alert(
            "BooksAreInconsistent",
            Page,
            "0s",
            "shanraq_integrity_violated > 0",
            "The check {{ $labels.check }} has failed on {{ $labels.host }}. That node may report wrong balances.",
            "compliance",
        ),
        alert(
            "IntegrityCheckIsBehind",
            Ticket,
            "1h",
            "shanraq_integrity_lag_seconds > 86400",
            "The node on {{ $labels.host }} has not checked the last day's entries against its balances.",
            "compliance",
        ),
        alert(
            "TablesDiffer",
            Ticket,
            "0s",
            "max(shanraq_projection_differs) > 0",
            "The SQL tables differ from the ledger, so reports may be wrong.",
            "compliance",
        ),
        alert(
            "ScreeningIsBlocked",
            Page,
            "10m",
            "max(shanraq_screening_blocked) > 0",
            "A sanctions list cannot be loaded or a rescreen does not finish. Payments are waiting or being rejected.",
            "compliance",
        ),
        alert(
            "SanctionsListIsOld",
            Ticket,
            "0s",
            "max by (source) (shanraq_screening_list_age_seconds{source=~\"ofac|ofac-consolidated|un|eu|uk|us-csl\"}) > 30 * 86400",
            "The sanctions list {{ $labels.source }} was last known to be current more than 30 days ago.",
            "compliance",
        ),
        alert(
            "ReviewIsOverdue",
            Ticket,
            "0s",
            "max(shanraq_oldest_review_seconds) > 86400",
            "A payment has waited for review for more than a day. It expires after 7 days.",
            "compliance",
        ),
        alert(
            "ManyCasesAreOpen",
            Ticket,
            "0s",
            "max(shanraq_compliance_open_cases) >= 50000 or max(shanraq_open_reviews) >= 5000",
            "At least 50,000 compliance cases are open, or the payments in review have reached half of their cap.",
            "compliance",
        ),
        alert(
            "TransactionMonitoringIsIncomplete",
            Ticket,
            "10m",
            "max(increase(shanraq_aml_forgotten_payments_total[1h])) > 0 or max(increase(shanraq_aml_truncated_searches_total[1h])) > 0",
            "Transaction monitoring reached a memory or search limit, and may have missed a pattern.",
            "compliance",
        ),
        alert(
            "TransactionMonitoringIsBehind",
            Ticket,
            "10m",
            "max(shanraq_aml_lag_seconds) > 3600",
            "Transaction monitoring is more than an hour behind the ledger.",
            "compliance",
        ),
        alert(
            "BreakIsOld",
            Ticket,
            "0s",
            "max(shanraq_reconciliation_oldest_break_seconds) > 7 * 86400",
            "A difference between a bank statement and the ledger has been open for more than 7 days.",
            "compliance",
        ),
        alert(
            "BalanceIsUnexplained",
            Ticket,
            "10m",
            "max(shanraq_reconciliation_unexplained_accounts) > 0",
            "The balance of a clearing account differs from its bank statement, and no break or note explains it.",
            "compliance",
        ),
        alert(
            "KeyStoreIsFailing",
            Page,
            "10m",
            "shanraq_key_store_failing > 0",
            "The node on {{ $labels.host }} cannot use the key store. After a restart it cannot read or store customer text.",
            "compliance",
        ),
        alert(
            "ErasureIsOverdue",
            Ticket,
            "0s",
            "max(shanraq_erased_accounts{state=\"overdue\"}) > 0",
            "The key of an erased account should have been destroyed more than a day ago.",
            "compliance",
        ),
    ]
}
