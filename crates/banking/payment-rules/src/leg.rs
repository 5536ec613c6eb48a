//! What has become of one leg of a payment.
//!
//! The ledger resolves a hold once. To keep a rest, or to increase or extend a hold, one chain resolves it and places a new
//! hold, its renewal, which continues the same leg.

use crate::SECOND_NS;
use ledger::{Amount, Transfer, TransferFlags};

/// How a hold ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    Posted(Amount),
    Voided,
    Expired,
}

/// A leg's first and latest hold, and the totals of those in between.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leg {
    pub first: Transfer,
    /// The last renewal, or else the first hold.
    pub latest: Transfer,
    /// `None` while the latest hold is open.
    pub ending: Option<Ending>,
    pub renewal_count: usize,
    /// What the holds before the latest one have posted.
    pub captured_earlier: Amount,
}

impl Leg {
    /// A leg of which nothing has been resolved. A transfer that is no hold stays in this state.
    #[must_use]
    pub fn new(first: Transfer) -> Self {
        Self {
            first,
            latest: first,
            ending: None,
            renewal_count: 0,
            captured_earlier: Amount(0),
        }
    }

    /// Ends the latest hold with its post, its void or the row of its expiry.
    pub fn resolve(&mut self, resolution: &Transfer) {
        assert_eq!(
            resolution.pending_id, self.latest.id,
            "only the latest hold of a leg can be resolved"
        );
        self.ending = Some(match resolution.flags {
            flags if flags.contains(TransferFlags::POST_PENDING_TRANSFER) => {
                Ending::Posted(resolution.amount)
            }
            flags if flags.contains(TransferFlags::VOID_PENDING_TRANSFER) => Ending::Voided,
            _ => Ending::Expired,
        });
    }

    /// Continues the leg with the hold that directly follows a resolution.
    pub fn renew(&mut self, renewal: Transfer) {
        assert!(!self.is_open(), "an open hold has no renewal");
        self.captured_earlier = self.captured();
        self.latest = renewal;
        self.ending = None;
        self.renewal_count += 1;
    }

    #[must_use]
    pub fn is_open(&self) -> bool {
        self.ending.is_none()
    }

    /// What all of its holds have posted.
    pub(crate) fn captured(&self) -> Amount {
        match self.ending {
            Some(Ending::Posted(amount)) => Amount(self.captured_earlier.0.saturating_add(amount.0)),
            _ => self.captured_earlier,
        }
    }

    /// When the latest hold times out, or would have, in nanoseconds. `u64::MAX` for never.
    pub(crate) fn expires_at(&self) -> u64 {
        match self.latest {
            Transfer { timeout: 0, .. } => u64::MAX,
            hold => hold.timestamp.0 + u64::from(hold.timeout) * SECOND_NS,
        }
    }
}
