//! Carries overdraft limits: a lowered limit stays, and a raised one is undone without stopping the replay of its debits.

use super::{Comparison, Outcome};
use controls_state::Controls;
use controls_state::compliance::Overdraft;
use controls_state::recovery::Restriction;

impl Comparison<'_> {
    pub(super) fn overdrafts(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::compliance);
        for (&account, later) in after.overdrafts() {
            let (in_force, earlier) = (current.overdraft(account), before.overdraft(account));
            let overdraft = Overdraft {
                limit: match later.limit < earlier.limit {
                    true => in_force.limit.min(later.limit),
                    false => in_force.limit,
                },
                highest: in_force.highest.max(later.highest),
            };
            out.undo_if(
                later.limit > earlier.limit.max(overdraft.limit),
                format!("raising the overdraft limit of account {account}"),
            );
            if overdraft != in_force {
                out.carry(
                    format!("overdraft:{account}"),
                    Restriction::Overdraft { account, overdraft },
                );
            }
        }
    }
}
