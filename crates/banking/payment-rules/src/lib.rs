//! The rules for changing a payment: which transfers a capture, a void, an adjustment or a refund books.
//!
//! The caller loads the payment, and submits the linked chain that it gets here. A chain can be outdated by the time that it
//! is applied. The ledger or the refund cap then refuses it, and the caller plans again. Once an attempt is booked, every
//! later one with the same ids gets the same chain, whatever has happened to the payment since.
//!
//! This crate must not perform I/O, read a clock or authorize.
//!
//! # File map
//!
//! - Captures, voids and adjustments: [`plan`] in `holds.rs`. What they need to know of a hold: `leg.rs`.
//! - Refunds and reversals: [`RefundPlan`] in `refunds.rs`. What they can return: `originals.rs`.
//! - Dividing an amount among legs: `portions.rs`. Comparing two splits of a transaction: `postings.rs`.
//! - What earlier attempts did with a request's ids: `own_ids.rs`.

mod holds;
mod leg;
mod originals;
mod own_ids;
mod portions;
mod postings;
mod refunds;
#[cfg(test)]
mod tests;

pub use holds::{Chain, HoldChange, HoldRequest, plan};
pub use leg::{Ending, Leg};
pub use originals::{Originals, Post, PostedLeg};
pub use own_ids::{IdUsage, OwnId, booked_at, spare_ids};
pub use portions::{NamedAccount, Portion, has_one_total};
pub use postings::{other_split, posting_totals};
pub use refunds::{RefundPlan, refund_outcome};

const SECOND_NS: u64 = 1_000_000_000;

/// Why a request has no chain. It has used up no id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// A field of the request does not fit the payment. `pointer` is a JSON pointer, and `detail` continues a sentence that
    /// begins with the field.
    Invalid { pointer: String, detail: String },
    /// The payment has posted nothing.
    NotRefundable,
}

impl Refusal {
    fn invalid_field(pointer: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::Invalid {
            pointer: pointer.into(),
            detail: detail.into(),
        }
    }
}
