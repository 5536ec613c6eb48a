//! The ids that a request's chain can use. They show what its earlier attempts did.

use ledger::{CreateTransferResult, TimestampNs, Transfer, TransferId};

/// What the ledger has under an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdUsage {
    Unused,
    /// A transfer that is applied or scheduled.
    Stored(Transfer),
    /// A refusal has used up the id, for this reason if that is known.
    Failed(Option<CreateTransferResult>),
}

/// One of a request's ids. A chain takes them in order, from the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnId {
    pub id: TransferId,
    pub usage: IdUsage,
}

impl OwnId {
    #[must_use]
    pub fn unused(id: TransferId) -> Self {
        Self {
            id,
            usage: IdUsage::Unused,
        }
    }

    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.usage == IdUsage::Unused
    }

    pub(crate) fn transfer(&self) -> Option<Transfer> {
        match self.usage {
            IdUsage::Stored(transfer) => Some(transfer),
            IdUsage::Unused | IdUsage::Failed(_) => None,
        }
    }
}

/// When an earlier attempt was booked, if one was.
#[must_use]
pub fn booked_at(ids: &[OwnId]) -> Option<TimestampNs> {
    Some(ids.first()?.transfer()?.timestamp)
}

/// The ids that a new chain of this length leaves unused. They must still be unused when it is applied, because another
/// attempt may have built a longer chain, whose refusal this one would escape.
#[must_use]
pub fn spare_ids(ids: &[OwnId], chain_length: usize) -> Vec<TransferId> {
    let spare = ids.iter().skip(chain_length);
    let spare = spare.filter(|it| ids[0].is_unused() && it.is_unused());
    spare.map(|it| it.id).collect()
}
