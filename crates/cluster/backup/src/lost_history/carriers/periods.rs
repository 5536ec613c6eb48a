//! Carries closed periods over, each with its chart, settings, rates and stored figures.

use super::{Carried, Comparison, Outcome, recovery_command};
use controls_state::Controls;
use controls_state::compliance::ExchangeRate;
use controls_state::recovery::{RecoveryAction, Restriction};
use journal::Command;

impl Comparison<'_> {
    pub(super) fn periods(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::compliance);
        let (mut chart, mut settings) = (current.chart(), current.accounting());
        let mut last_day = None;
        for (&cutoff, period) in after.periods_from(before.closed_before()) {
            if current.period(cutoff).is_some() {
                continue;
            }
            // A ledger that has continued may have accepted entries into the period.
            let fits =
                !self.has_continued && (current.closed_before() + 1..=self.current.time.0).contains(&cutoff);
            let Some(mut carried) = after.period_to_carry(cutoff, current).filter(|_| fits) else {
                out.undone.push(format!("closing the period {:?}", period.name));
                continue;
            };
            // The clock may have been ahead at the close.
            carried.period.closed.at = period.closed.at.min(self.current.time.0);
            let figures = self.tail.trial_balances.get(&cutoff);
            let restriction = Restriction::Period(Box::new(carried));
            out.carried.push(Carried {
                name: format!(
                    "period:{}",
                    if period.name.is_empty() {
                        cutoff.to_string()
                    } else {
                        period.name.clone()
                    }
                ),
                command: Command::Controls(controls_state::Command {
                    attachment: figures.map_or(&[][..], String::as_bytes).into(),
                    ..recovery_command(RecoveryAction::Carry(Box::new(restriction)))
                }),
            });
            (chart, settings) = (after.chart_at(cutoff - 1), after.accounting_at(cutoff - 1));
            last_day = period.days.as_ref().map(|it| &it.last_day);
        }
        out.undo_if(
            ![before.chart(), chart].contains(&after.chart()),
            "changing the chart of accounts",
        );
        out.undo_if(
            ![before.accounting(), settings].contains(&after.accounting()),
            "changing the accounting settings",
        );
        let is_lost =
            |it: ExchangeRate| Some(&it.day) > last_day && !current.has_rate(&it) && !before.has_rate(&it);
        out.undo_if(after.rates().any(is_lost), "storing exchange rates");
    }
}
