//! Failures that a later check cannot find again. Each fails its control until a person closes its case.

/// A kind of failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Failure {
    /// The subject of its cases. It is stored, and must not change.
    pub name: &'static str,
    /// The id of the control that it fails.
    pub control: &'static str,
    /// What happened, in a sentence.
    pub description: &'static str,
}

#[allow(missing_docs, reason = "each constant has a description")]
impl Failure {
    pub const CARD_NUMBER_STORED: Self = Self {
        name: "card_number_stored",
        control: "card_numbers",
        description: "Text with a card number was accepted.",
    };
    pub const AUDIT_RECORDS_LOST: Self = Self {
        name: "audit_records_lost",
        control: "audit_trail",
        description: "Audit records were lost.",
    };
    pub const BOOKS_INCONSISTENT: Self = Self {
        name: "books_inconsistent",
        control: "books_integrity",
        description: "The books were inconsistent.",
    };
    pub const DRILL_FAILED: Self = Self {
        name: "drill_failed",
        control: "recovery_drills",
        description: "A recovery drill failed.",
    };
    pub const KEY_STORE_ROLLED_BACK: Self = Self {
        name: "key_store_rolled_back",
        control: "erasure",
        description: "A destroyed key reappeared in the key store.",
    };
    /// Only a case that an earlier release has opened is of this kind.
    pub const ALERTS_DROPPED: Self = Self {
        name: "alerts_dropped",
        control: "transaction_monitoring",
        description: "Monitoring alerts opened no case.",
    };
    pub const PAYMENTS_FORGOTTEN: Self = Self {
        name: "payments_forgotten",
        control: "transaction_monitoring",
        description: "The monitor forgot payments for lack of memory.",
    };

    /// Every kind.
    pub const ALL: [Self; 7] = [
        Self::CARD_NUMBER_STORED,
        Self::AUDIT_RECORDS_LOST,
        Self::BOOKS_INCONSISTENT,
        Self::DRILL_FAILED,
        Self::KEY_STORE_ROLLED_BACK,
        Self::ALERTS_DROPPED,
        Self::PAYMENTS_FORGOTTEN,
    ];

    /// Looks up a kind.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name == name)
    }
}
