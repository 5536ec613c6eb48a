//! The choices that stay constant during one import.

use jiff::Timestamp;
use payment_model::calendar::Calendar;
use payment_model::{Confirmation, Mapping};

/// How a file is imported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportOptions {
    pub now: Timestamp,
    /// How to handle payments that are not due yet.
    pub future_payments: FuturePaymentPolicy,
    /// Whether to pay what release `790cf8f` rejected. That version told users to resend those payments under a
    /// new reference.
    pub retry_legacy_rejections: bool,
    /// Suspected duplicates that an operator wants paid.
    pub confirmations: Vec<Confirmation>,
}

impl ImportOptions {
    /// Returns the default options for an import at `now`.
    #[must_use]
    pub fn new(now: Timestamp) -> Self {
        Self {
            now,
            future_payments: FuturePaymentPolicy::Refuse,
            retry_legacy_rejections: false,
            confirmations: Vec::new(),
        }
    }
}

/// How to handle a payment that is not due yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FuturePaymentPolicy {
    /// Reject it (DT01). Importing the same file when it is due pays it.
    #[default]
    Refuse,
    /// Report it as pending. Importing the same file when it is due pays it.
    Wait,
    /// Schedule it in the ledger, which checks the funds when it is due.
    Schedule,
    /// Book it now.
    Book,
}

/// The settings that are constant during one import.
pub(crate) struct ImportContext<'a> {
    pub(crate) mapping: &'a Mapping,
    pub(crate) options: &'a ImportOptions,
    pub(crate) calendar: Calendar,
}
