//! The controls, the requirements that each supports, and the duties that no control covers.

use crate::Facts;
use crate::checks::{self, Verdict};
use Framework::{Aml, Gdpr, PciDss, Sox};

/// A standard or a law.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framework {
    /// PCI DSS 4.0.1.
    PciDss,
    /// The Sarbanes-Oxley Act.
    Sox,
    /// The General Data Protection Regulation.
    Gdpr,
    /// The FATF Recommendations, which national AML laws implement.
    Aml,
}

impl Framework {
    /// The name in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            PciDss => "PCI DSS",
            Sox => "SOX",
            Gdpr => "GDPR",
            Aml => "AML",
        }
    }
}

/// One row of [`CONTROLS`].
pub struct Control {
    /// The name in the API and in metrics. It never changes.
    pub id: &'static str,
    /// What holds when the control passes.
    pub title: &'static str,
    /// The requirements that it supports.
    pub requirements: &'static [(Framework, &'static str)],
    pub(crate) check: fn(&Facts) -> Verdict,
}

/// Every control, in the order of the report.
pub const CONTROLS: &[Control] = &[
    Control {
        id: "authentication",
        title: "Every request is authenticated",
        requirements: &[(PciDss, "8.3.1"), (Sox, "404"), (Gdpr, "Art. 32(1)(b)")],
        check: checks::authentication,
    },
    Control {
        id: "second_factors",
        title: "People need a second factor",
        requirements: &[(PciDss, "8.4.1"), (PciDss, "8.4.2")],
        check: checks::second_factors,
    },
    Control {
        id: "conflicting_roles",
        title: "No user has conflicting roles",
        requirements: &[(PciDss, "7.2.2"), (Sox, "404")],
        check: checks::conflicting_roles,
    },
    Control {
        id: "two_person_approval",
        title: "Sensitive changes need a second person",
        requirements: &[(PciDss, "7.2.3"), (Sox, "404")],
        check: checks::two_person_approval,
    },
    Control {
        id: "encryption_in_transit",
        title: "Traffic is encrypted",
        requirements: &[(PciDss, "4.2.1"), (Gdpr, "Art. 32(1)(a)")],
        check: checks::encryption_in_transit,
    },
    Control {
        id: "data_keys",
        title: "A key provider wraps the data keys",
        requirements: &[(PciDss, "3.6.1.2"), (Gdpr, "Art. 32(1)(a)")],
        check: checks::data_keys,
    },
    Control {
        id: "card_numbers",
        title: "Card numbers are refused",
        requirements: &[(PciDss, "3.2.1"), (PciDss, "3.5.1")],
        check: checks::card_numbers,
    },
    Control {
        id: "audit_trail",
        title: "Requests are recorded in a signed log",
        requirements: &[(PciDss, "10.2.1"), (Sox, "404")],
        check: checks::audit_trail,
    },
    Control {
        id: "witnesses",
        title: "Witnesses cosign the log",
        requirements: &[(PciDss, "10.3.2"), (Sox, "404")],
        check: checks::witnesses,
    },
    Control {
        id: "exception_cases",
        title: "Every bypass of a control is reviewed",
        requirements: &[(PciDss, "10.4.3"), (Sox, "302"), (Sox, "404")],
        check: checks::exception_cases,
    },
    Control {
        id: "intrusion_cases",
        title: "Every suspected intrusion is reviewed",
        requirements: &[(PciDss, "10.4.1.1"), (PciDss, "10.4.3"), (Gdpr, "Art. 32(1)(b)")],
        check: checks::intrusion_cases,
    },
    Control {
        id: "books_integrity",
        title: "The books are consistent",
        requirements: &[(Sox, "302"), (Sox, "404")],
        check: checks::books_integrity,
    },
    Control {
        id: "reconciliation",
        title: "Reconciliation breaks are resolved",
        requirements: &[(Sox, "404")],
        check: checks::reconciliation,
    },
    Control {
        id: "period_close",
        title: "Accounting periods are closed",
        requirements: &[(Sox, "302"), (Sox, "404")],
        check: checks::period_close,
    },
    Control {
        id: "archive",
        title: "The journal is archived",
        requirements: &[(Gdpr, "Art. 32(1)(c)"), (Aml, "FATF R.11")],
        check: checks::archive,
    },
    Control {
        id: "recovery_drills",
        title: "Restores are tested",
        requirements: &[(Gdpr, "Art. 32(1)(c)"), (Gdpr, "Art. 32(1)(d)")],
        check: checks::recovery_drills,
    },
    Control {
        id: "erasure",
        title: "Erasures are completed on time",
        requirements: &[(Gdpr, "Art. 17")],
        check: checks::erasure,
    },
    Control {
        id: "retention",
        title: "Data expires after its retention period",
        requirements: &[(Gdpr, "Art. 5(1)(e)")],
        check: checks::retention,
    },
    Control {
        id: "sanctions_screening",
        title: "Names are screened against current sanctions lists",
        requirements: &[(Aml, "FATF R.6"), (Aml, "FATF R.7")],
        check: checks::sanctions_screening,
    },
    Control {
        id: "transaction_monitoring",
        title: "Transfers are monitored for suspicious patterns",
        requirements: &[(Aml, "FATF R.10"), (Aml, "FATF R.20")],
        check: checks::transaction_monitoring,
    },
    Control {
        id: "compliance_cases",
        title: "Sanctions and monitoring cases are decided promptly",
        requirements: &[(Aml, "FATF R.20")],
        check: checks::compliance_cases,
    },
];

/// What the ledger cannot do or check.
#[rustfmt::skip]
pub(crate) const DUTIES: &[(Framework, &str)] = &[
    (PciDss, "Segment the network, and harden, patch and scan the hosts. Run penetration tests."),
    (PciDss, "Set the retention of the log store to at least 12 months, and review the logs daily."),
    (PciDss, "Encrypt the volumes of the SQL databases, and require TLS on the connections to PostgreSQL, etcd and \
        the archive. This report checks only the writer's listeners and its connections to other nodes."),
    (PciDss, "Require a second factor at your identity provider, and review all access at least every six months."),
    (PciDss, "Appoint key custodians, protect the key provider and the recovery bundles, and rotate the data keys."),
    (PciDss, "Keep card data out of the ledger. The check for card numbers is a safety net, and does not search text \
        that is already stored."),
    (Sox, "Assess and certify internal control over financial reporting, and have it audited. Review your own \
        roles and policies, the approval limits and the administrators."),
    (Sox, "Have independent parties run the witnesses, and approve and test each change to the deployment."),
    (Gdpr, "Establish a lawful basis and the retention periods, verify who makes a request, and answer it in time."),
    (Gdpr, "Make the backups of the key store expire. An erased key can be recovered for as long as a backup holds \
        it."),
    (Gdpr, "Justify keeping audit records, amounts and ids for the life of the ledger. They cannot be erased, so \
        keep personal data out of ids, user data, references and reasons."),
    (Gdpr, "Erase the copies outside the ledger, such as exports, statements and the data of feed consumers."),
    (Gdpr, "Notify the supervisory authority of a personal data breach within 72 hours."),
    (Aml, "Identify customers and their beneficial owners, and assess their risk."),
    (Aml, "Choose the sanctions lists that apply, import each update without delay, and tune the monitoring \
        rules."),
    (Aml, "Report suspicious transactions and frozen assets to the authorities. The ledger files no report."),
    (Aml, "Keep records for at least five years, and set the retention periods accordingly."),
];
