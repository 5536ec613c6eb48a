//! Makes room in a full window by forgetting the payments that the rules need least.
//!
//! Every payment gets a rank, and the highest ranks go first. The evidence of a pattern in progress ranks lowest. Any
//! other payment ranks by how many later ones its quieter party has, so a busy account displaces only its own.

use super::{Account, Sequence, Slot, Window};
use crate::Rule;
use crate::settings::Settings;

const REPEATED_NEAR_THRESHOLD: u16 = 0;
const NEAR_THRESHOLD: u16 = 1;
/// Each halving of the amount adds one to this rank, so that small payments cannot displace large ones.
const PART_OF_LARGE_SUM: u16 = 2;
const OTHER_EVIDENCE: u16 = PART_OF_LARGE_SUM + u128::BITS as u16;
/// A sum is large from this fraction of its threshold on.
const LARGE_SUM_DIVISOR: u128 = 20;

/// The new sequence numbers after an eviction.
pub(in crate::monitor) struct Renumbering {
    first: Sequence,
    /// For each former payment, and for the end, how many earlier payments remain.
    kept_before: Vec<u32>,
}

impl Renumbering {
    /// Updates a number and returns whether its payment remains. If not, it becomes the number of the next that does.
    pub fn apply(&self, sequence: &mut Sequence) -> bool {
        let Some(index) = sequence.checked_sub(self.first) else {
            return false;
        };
        let before = self.kept_before[index as usize];
        *sequence = self.first + u64::from(before);
        self.kept_before
            .get(index as usize + 1)
            .is_some_and(|&next| next > before)
    }
}

impl Window {
    /// Forgets a quarter of the payments, but never the newest. `starts` has the first payment of each rule's window.
    pub fn evict(&mut self, settings: &Settings, starts: &[Sequence]) -> Renumbering {
        let mut ranks = self.ranks(settings, starts);
        ranks.pop();
        let count = ranks.len().div_ceil(4);
        let cutoff = *ranks.clone().select_nth_unstable(ranks.len() - count).1;
        let mut ties = count - ranks.iter().filter(|&&rank| rank > cutoff).count();

        let (mut ranks, mut kept, mut kept_before) = (ranks.into_iter(), 0, vec![0]);
        let mut latest = vec![0; self.accounts.len()];
        self.entries.retain(|entry| {
            let rank = ranks.next();
            let loses_tie = rank == Some(cutoff) && ties > 0;
            ties -= usize::from(loses_tie);
            let is_kept = rank <= Some(cutoff) && !loses_tie;
            if is_kept {
                latest[entry.payer as usize] = self.first + u64::from(kept);
                latest[entry.payee as usize] = self.first + u64::from(kept);
                kept += 1;
            }
            kept_before.push(kept);
            is_kept
        });
        let renumbering = Renumbering {
            first: self.first,
            kept_before,
        };
        for (slot, (account, latest)) in self.accounts.iter_mut().zip(latest).enumerate() {
            if latest != 0 {
                account.latest = latest;
                account.renumber(&renumbering);
            } else if account.latest != 0 {
                self.slots.remove(&(account.ledger, account.id));
                *account = Account::default();
                self.free_slots.push(slot as Slot);
            }
        }
        renumbering
    }

    fn ranks(&self, settings: &Settings, starts: &[Sequence]) -> Vec<u16> {
        let mut ranks = vec![u16::MAX; self.entries.len()];
        let mut lower = |sequence: Sequence, start: Sequence, rank: u16| {
            if sequence >= start.max(self.first) {
                let current = &mut ranks[(sequence - self.first) as usize];
                *current = rank.min(*current);
            }
        };
        let start = |rule: Rule| starts[rule as usize];
        for account in &self.accounts {
            for (flow, fan) in [
                (&account.incoming, Rule::FanIn),
                (&account.outgoing, Rule::FanOut),
            ] {
                // One customer can name any number of outside parties.
                if !account.is_outside {
                    for (link, rank) in flow.links.iter().rev().zip(OTHER_EVIDENCE + 1..u16::MAX) {
                        lower(link.sequence, 0, rank);
                    }
                }
                if flow.spokes.0.len() > 1 && !account.is_reported(fan, start(fan)) {
                    for spoke in &flow.spokes.0 {
                        lower(spoke.latest, start(fan), OTHER_EVIDENCE);
                    }
                }
                let threshold = settings.sum.thresholds.get(&account.ledger);
                if let Some(threshold) = threshold.filter(|it| flow.sum.total >= **it / LARGE_SUM_DIVISOR) {
                    for (sequence, amount) in flow.sum.latest() {
                        let halvings = amount.leading_zeros() - threshold.leading_zeros();
                        lower(sequence, start(Rule::Sum), PART_OF_LARGE_SUM + halvings as u16);
                    }
                }
                let rank = match flow.near_threshold.len() {
                    1 => NEAR_THRESHOLD,
                    _ => REPEATED_NEAR_THRESHOLD,
                };
                for &sequence in flow.near_threshold.iter() {
                    lower(sequence, start(Rule::Structuring), rank);
                }
            }
            if !account.is_reported(Rule::PassThrough, start(Rule::PassThrough)) {
                for &sequence in account.forwarding.completed.as_flattened() {
                    lower(sequence, start(Rule::PassThrough), OTHER_EVIDENCE);
                }
            }
        }
        ranks
    }
}

impl Account {
    fn renumber(&mut self, renumbering: &Renumbering) {
        for flow in [&mut self.incoming, &mut self.outgoing] {
            flow.links
                .retain_mut(|link| renumbering.apply(&mut link.sequence));
            super::release_spare(&mut flow.links);
            flow.spokes.renumber(renumbering);
            if let Some(latest) = flow.near_threshold.get_mut() {
                latest.retain_mut(|sequence| renumbering.apply(sequence));
            }
            if let Some(sum) = flow.sum.get_mut() {
                sum.renumber(renumbering);
            }
        }
        if let Some(forwarding) = self.forwarding.get_mut() {
            forwarding.renumber(renumbering);
        }
        for sequence in self.reported.get_mut().into_iter().flatten() {
            renumbering.apply(sequence);
        }
    }
}
