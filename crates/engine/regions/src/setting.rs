//! The durability that a ledger asks for.

use crate::{Durability, Need};
use serde::{Deserialize, Serialize};

/// A ledger's setting. Its JSON form is stored in the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerDurability {
    pub durability: Durability,
    /// Whether a `region` ledger continues as `local` while the partner region is gone.
    pub may_degrade: bool,
}

impl LedgerDurability {
    /// That of a ledger without a setting.
    pub const DEFAULT: Self = Self {
        durability: Durability::Region,
        may_degrade: true,
    };

    /// Whether this setting loses fewer writes than the other one. `None` is the default.
    #[must_use]
    pub fn is_stronger_than(self, other: Option<Self>) -> bool {
        self.need() > other.unwrap_or(Self::DEFAULT).need()
    }

    /// The setting as an approver sees it.
    #[must_use]
    pub fn describe(self) -> &'static str {
        match self.need() {
            Need::Local => "local",
            Need::RegionIfPaired => "region, or local while the partner is gone",
            Need::Region | Need::RegionAlways => "region",
        }
    }

    /// What a write in the ledger waits for.
    #[must_use]
    pub fn need(self) -> Need {
        match (self.durability, self.may_degrade) {
            (Durability::Local, _) => Need::Local,
            (Durability::Region, true) => Need::RegionIfPaired,
            (Durability::Region, false) => Need::Region,
        }
    }
}
