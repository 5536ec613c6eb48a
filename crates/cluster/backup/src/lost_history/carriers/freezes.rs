//! Carries over the freezes of accounts and customers, and the setting that makes owners customers.

use super::{Comparison, Outcome};
use controls_state::compliance::{ComplianceSetting, Freeze, Stamp};
use controls_state::recovery::Restriction;
use controls_state::{Controls, Setting};

/// An order to freeze all transfers that only lost history has.
struct LostOrder {
    ordered: Stamp,
    reason: String,
    /// Whether there are other orders. A lone one does not make the restore activate newer rules.
    is_added: bool,
}

impl LostOrder {
    fn name(&self, subject: String) -> String {
        match self.is_added {
            true => format!("{subject}:{}", self.ordered.at),
            false => subject,
        }
    }
}

/// The orders of `after` that the freeze lacks both before the lost history and now.
fn lost_orders(after: &Freeze, [before, current]: [Option<&Freeze>; 2]) -> Vec<LostOrder> {
    let is_added = after.total.len() > 1 || current.is_some_and(|it| !it.total.is_empty());
    let is_known = |order| {
        [before, current]
            .iter()
            .flatten()
            .any(|it| it.total.contains(order))
    };
    let lost = after.total.iter().filter(|order| !is_known(*order)).cloned();
    lost.map(|(ordered, reason)| LostOrder {
        ordered,
        reason,
        is_added,
    })
    .collect()
}

fn has_lifted_order(earlier: &Freeze, later: &Freeze) -> bool {
    earlier.total.iter().any(|it| !later.total.contains(it))
}

impl Comparison<'_> {
    pub(super) fn freezes(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::compliance);
        for (&account, freeze) in after.freezes() {
            let known = [before.freeze(account), current.freeze(account)];
            for order in lost_orders(freeze, known) {
                let name = order.name(format!("freeze:{account}"));
                let LostOrder {
                    ordered,
                    reason,
                    is_added,
                } = order;
                out.carry(
                    name,
                    Restriction::Freeze {
                        account,
                        ordered,
                        reason,
                        is_added,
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
                let is_narrowed = has_lifted_order(earlier, freeze)
                    || earlier.partial.iter().any(|it| !freeze.partial.contains(it));
                out.undo_if(is_narrowed, format!("narrowing the freeze of account {account}"));
            }
        }
    }

    pub(super) fn customer_freezes(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::compliance);
        for (&owner, freeze) in after.customer_freezes() {
            let known = [before.customer_freeze(owner), current.customer_freeze(owner)];
            for order in lost_orders(freeze, known) {
                let name = order.name(format!("customer-freeze:{owner}"));
                let LostOrder {
                    ordered,
                    reason,
                    is_added,
                } = order;
                out.carry(
                    name,
                    Restriction::CustomerFreeze {
                        owner,
                        ordered,
                        reason,
                        is_added,
                    },
                );
            }
            if let [Some(earlier), Some(_)] = known {
                out.undo_if(
                    has_lifted_order(earlier, freeze),
                    format!("lifting an order of customer {owner}"),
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
