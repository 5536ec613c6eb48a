//! Carries over the freezes of accounts and customers, and the setting that makes owners customers.

use super::{Comparison, Outcome};
use controls_state::compliance::ComplianceSetting;
use controls_state::recovery::Restriction;
use controls_state::{Controls, Setting};

impl Comparison<'_> {
    pub(super) fn freezes(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::compliance);
        for (&account, freeze) in after.freezes() {
            let is_known = [before, current]
                .iter()
                .any(|it| it.freeze(account).is_some_and(|it| it.order == freeze.order));
            if let Some((ordered, reason)) = freeze.order.clone().filter(|_| !is_known) {
                out.carry(
                    format!("freeze:{account}"),
                    Restriction::Freeze {
                        account,
                        ordered,
                        reason,
                    },
                );
            }
        }
        for (account, _) in before.freezes().filter(|(id, _)| after.freeze(**id).is_none()) {
            out.undo_if(
                current.freeze(*account).is_some(),
                format!("unfreezing account {account}"),
            );
        }
    }

    pub(super) fn partial_freezes(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::compliance);
        for (&account, freeze) in after.freezes() {
            let known = [before, current].map(|it| it.freeze(account));
            for order in &freeze.partial {
                if known
                    .iter()
                    .flatten()
                    .all(|it| it.order_at(order.ordered.at).is_none())
                {
                    out.carry(
                        format!("freeze:{account}:{}", order.ordered.at),
                        Restriction::PartialFreeze {
                            account,
                            order: order.clone(),
                        },
                    );
                }
            }
            if let [Some(earlier), Some(_)] = known {
                let is_narrowed = earlier.order.is_some() && freeze.order.is_none()
                    || earlier.partial.iter().any(|it| !freeze.partial.contains(it));
                out.undo_if(is_narrowed, format!("narrowing the freeze of account {account}"));
            }
        }
    }

    pub(super) fn customer_freezes(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::compliance);
        for (&owner, freeze) in after.customer_freezes() {
            let mut known = [before, current]
                .into_iter()
                .filter_map(|it| it.customer_freeze(owner));
            if let Some((ordered, reason)) = freeze.order.clone()
                && known.all(|it| it.order != freeze.order)
            {
                out.carry(
                    format!("customer-freeze:{owner}"),
                    Restriction::CustomerFreeze {
                        owner,
                        ordered,
                        reason,
                    },
                );
            }
        }
        for (&owner, _) in before.customer_freezes() {
            out.undo_if(
                after.customer_freeze(owner).is_none() && current.customer_freeze(owner).is_some(),
                format!("unfreezing customer {owner}"),
            );
        }
    }

    pub(super) fn customer_setting(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::compliance);
        match after
            .customer_setting()
            .filter(|it| Some(*it) != before.customer_setting())
        {
            Some(true) if !current.owners_are_customers() => {
                let setting = ComplianceSetting::OwnersAreCustomers(true);
                self.carry_setting(out, "customers", Setting::Compliance(setting));
            }
            Some(false) => out.undo_if(
                current.owners_are_customers(),
                "no longer treating owners as customers",
            ),
            Some(true) | None => {}
        }
    }
}
