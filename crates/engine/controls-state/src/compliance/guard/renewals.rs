//! How the controls treat a hold that continues another.
//!
//! Hits and freezes stop every renewal. For limits, a kept rest takes over the previous hold's charges, and an increase counts
//! as a new hold that replaces the previous one.

use super::{Caps, Charge, ChargeKey, CommandGuard, Counter, Owner, Usage};
use ledger::{Candidate, Control, Guard, RenewedHold, Transfer, TransferId};

impl CommandGuard<'_> {
    #[cold]
    pub(super) fn renew(&mut self, candidate: Candidate<'_>, renewed: RenewedHold) -> Result<(), Control> {
        if self.usage.first_booked_at.is_none() {
            // The case blocks the previous hold's id, so a renewal would escape it.
            let is_blocked = self.compliance.blocked.contains_key(&renewed.id.0);
            if self.sides.sender && (is_blocked || self.is_hit(candidate)) {
                return Err(Control::Compliance);
            }
            self.account_caps(candidate)?;
        }
        let charges = [false, true].map(|is_user| self.usage.charge_of_renewed(renewed.id, is_user));
        if renewed.is_increased {
            return self.admit(candidate);
        }
        for charge in charges.into_iter().flatten() {
            self.usage.keep_rest(&charge, candidate.transfer);
        }
        Ok(())
    }
}

impl Usage {
    /// A ledger command has just settled the charge. The cross-shard protocol does that later.
    fn charge_of_renewed(&mut self, hold: TransferId, is_user: bool) -> Option<Charge> {
        let key = ChargeKey {
            transfer: hold.0,
            is_user,
        };
        if let Some(charge) = self.counters.charges.get(&key).copied() {
            self.unsettled.push(charge);
            return Some(charge);
        }
        let mut just_settled = self.charge_undo_log.iter().rev().take(2);
        just_settled.find(|(it, _)| *it == key)?.1
    }

    fn keep_rest(&mut self, charge: &Charge, renewal: &Transfer) {
        let kept = charge.kept(renewal.amount.0);
        let counter = self.counters.get_mut(kept.owner);
        self.undo_log.push((kept.owner, *counter));
        *counter = counter.with_amounts(kept.added);
        let key = kept.key(renewal.id.0);
        self.counters.charges.insert_mut(key, kept);
        self.charge_undo_log.push((key, None));
    }

    /// The caps, raised by what the counter will get back when the current chain is booked.
    #[cold]
    pub(super) fn caps_before_settling(&self, owner: Owner, counter: Counter, caps: Caps) -> Caps {
        let charges = self.unsettled.iter().filter(|it| it.owner == owner);
        let settled = charges.fold(counter, |rest, it| rest.without(it.unused(0)));
        let raised = |cap: Option<u128>, by| cap.map(|cap| cap.saturating_add(by));
        Caps {
            hourly_amount: raised(caps.hourly_amount, counter.hourly_amount - settled.hourly_amount),
            daily_amount: raised(caps.daily_amount, counter.daily_amount - settled.daily_amount),
            ..caps
        }
    }
}
