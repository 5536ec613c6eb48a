//! Remembers who approved payments, after their proposals have left the state. The transfers stay in the journal.

use crate::proposals::LIFETIME_NS;
use crate::{Controls, Proposal};
use ledger::TimestampNs;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use spill::SpillMap;

/// The approval of a proposal that has transfers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PaymentApproval {
    /// An actor number.
    pub approver: u64,
    /// The proposal's number.
    pub proposal: u64,
    /// When the proposal was journaled.
    pub proposed_at: TimestampNs,
}

/// By maker and time of approval.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ApprovalLog(SpillMap<16>);

fn key(maker: u64, at: u64) -> [u8; 16] {
    ((u128::from(maker) << 64) | u128::from(at)).to_be_bytes()
}

fn numbers<const N: usize>(bytes: &[u8]) -> [u64; N] {
    std::array::from_fn(|index| u64::from_be_bytes(bytes.as_chunks().0[index]))
}

impl ApprovalLog {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.size() == 0
    }

    pub(crate) fn add(&mut self, proposal: &Proposal, approver: u64, now: TimestampNs) {
        if proposal.transfer_count > 0 {
            self.insert(
                [proposal.maker, now.0],
                [approver, proposal.id, proposal.created_at],
            );
        }
    }

    fn insert(&mut self, [maker, at]: [u64; 2], value: [u64; 3]) {
        self.0
            .insert(key(maker, at), value.map(u64::to_be_bytes).as_flattened());
    }
}

impl Serialize for ApprovalLog {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(
            self.0
                .iter()
                .map(|(key, value)| (numbers::<2>(&key), numbers::<3>(&value))),
        )
    }
}

impl<'de> Deserialize<'de> for ApprovalLog {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut log = Self::default();
        for (key, value) in Vec::deserialize(deserializer)? {
            log.insert(key, value);
        }
        Ok(log)
    }
}

impl Controls {
    /// The approvals under which a maker could have booked at this time, newest first.
    #[must_use]
    pub fn approvals_in_force(&self, maker: u64, at: TimestampNs) -> Vec<PaymentApproval> {
        let approvals = self
            .approval_log
            .0
            .range(key(maker, at.0.saturating_sub(LIFETIME_NS)), key(maker, at.0))
            .rev()
            .map(|(_, value)| {
                let [approver, proposal, proposed_at] = numbers(&value);
                PaymentApproval {
                    approver,
                    proposal,
                    proposed_at: TimestampNs(proposed_at),
                }
            });
        approvals.collect()
    }
}
