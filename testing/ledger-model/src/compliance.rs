//! The reference model's limits, freezes and closed periods, and a generator of changes to them.
//!
//! The model keeps no counters. It lists every transfer that counted, and sums the list for each decision.

use crate::Model;
use controls_state::compliance::{Caps, ComplianceAction, ComplianceSetting, LimitSubject};
use controls_state::{Action, Setting};
use ledger::{ActorId, Control, Stage, TimestampNs, Transfer, TransferFlags, TransferId};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};

const HOUR_NS: u64 = 3_600_000_000_000;
const DAY_NS: u64 = 24 * HOUR_NS;

/// A transfer that counted in one window.
#[derive(Clone, Debug)]
struct Entry {
    /// `None` if the transfer can give nothing back.
    id: Option<TransferId>,
    /// Entries with the same number count once.
    payment: u64,
    amount: u128,
}

/// An hour or a day of one subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Window {
    ledger: u32,
    subject: LimitSubject,
    length_ns: u64,
    start_ns: u64,
}

fn sum_of(entries: &[Entry]) -> Option<u128> {
    entries
        .iter()
        .try_fold(0u128, |sum, it| sum.checked_add(it.amount))
}

/// The controls in force, and what has counted against the limits.
#[derive(Clone, Debug, Default)]
pub struct ModelControls {
    limits: BTreeMap<(u32, LimitSubject), Caps>,
    frozen: BTreeSet<u128>,
    pub(crate) closed_before: TimestampNs,
    counted: BTreeMap<Window, Vec<Entry>>,
    /// Whether the limits follow rules version 9.
    pub counts_payments: bool,
    /// The number of the payment that is being applied.
    pub(crate) payment: u64,
    /// Whether a transfer that was not imported has been booked under rules version 9.
    is_live: bool,
}

impl ModelControls {
    /// Applies a change that [`ControlGenerator`] produced.
    ///
    /// # Panics
    /// On any other action.
    pub fn apply(&mut self, action: &Action) {
        match action {
            Action::Compliance(ComplianceAction::Freeze { account, .. }) => {
                self.frozen.insert(*account);
            }
            Action::Set(Setting::Compliance(setting)) => match setting {
                ComplianceSetting::Unfreeze { account, .. } => _ = self.frozen.remove(account),
                ComplianceSetting::ClosePeriod { cutoff, .. } => self.closed_before = TimestampNs(*cutoff),
                ComplianceSetting::Limit {
                    ledger,
                    subject,
                    caps,
                    calendar: None,
                } => {
                    self.limits.remove(&(*ledger, *subject));
                    self.limits.extend(caps.map(|caps| ((*ledger, *subject), caps)));
                }
                other => panic!("the model does not cover {other:?}"),
            },
            other => panic!("the model does not cover {other:?}"),
        }
    }

    /// Notes a transfer that was booked.
    pub(crate) fn record(&mut self, transfer: &Transfer) {
        self.is_live |= self.counts_payments && !transfer.flags.contains(TransferFlags::IMPORTED);
        if !transfer.flags.contains(TransferFlags::PENDING) {
            self.settle(transfer.id, transfer.amount.0);
        }
    }

    /// Lets a transfer that has ended count only with the amount that it moved.
    pub(crate) fn settle(&mut self, id: TransferId, moved: u128) {
        for entries in self.counted.values_mut() {
            if let Some(index) = entries.iter().position(|it| it.id == Some(id))
                && sum_of(entries).is_some_and(|sum| sum < u128::MAX)
            {
                entries[index].amount = moved;
            }
        }
    }

    /// Counts a transfer, or returns the control that refuses it.
    pub(crate) fn admit(
        &mut self,
        stage: Stage,
        transfer: &Transfer,
        actor: ActorId,
        now: TimestampNs,
    ) -> Result<(), Control> {
        let (ledger, debit) = (transfer.ledger.0, transfer.debit_account_id.0);
        if self.frozen.contains(&debit) || self.frozen.contains(&transfer.credit_account_id.0) {
            return Err(Control::Compliance);
        }
        let user = (LimitSubject::User(actor.0 as u64), LimitSubject::EveryUser);
        let account = (LimitSubject::Account(debit), LimitSubject::EveryAccount);
        let subjects = match stage {
            Stage::Immediate => vec![user, account],
            Stage::Scheduling => vec![user],
            Stage::Due => vec![account],
            Stage::Posting => vec![],
        };
        self.payment += u64::from(!self.counts_payments || stage == Stage::Due);
        let mut counted = self.counted.clone();
        for (subject, everybody) in subjects {
            let own = self.limits.get(&(ledger, subject));
            let Some(caps) = own.or(self.limits.get(&(ledger, everybody))) else {
                continue;
            };
            let is_later = |it: &Window| {
                (it.ledger, it.subject) == (ledger, subject) && it.start_ns > transfer.timestamp.0
            };
            let is_history = self.counts_payments
                && !self.is_live
                && transfer.flags.contains(TransferFlags::IMPORTED)
                && !counted.keys().any(is_later);
            let time = if is_history { transfer.timestamp } else { now };
            for (length_ns, count_cap, amount_cap) in [
                (HOUR_NS, caps.hourly_count, caps.hourly_amount),
                (DAY_NS, caps.daily_count, caps.daily_amount),
            ] {
                let window = Window {
                    ledger,
                    subject,
                    length_ns,
                    start_ns: time.0 - time.0 % length_ns,
                };
                let entries = counted.entry(window).or_default();
                entries.push(Entry {
                    id: self.counts_payments.then_some(transfer.id),
                    payment: self.payment,
                    amount: transfer.amount.0,
                });
                let count = entries.chunk_by(|one, next| one.payment == next.payment).count();
                let sum = sum_of(entries);
                if count_cap.is_some_and(|cap| count > cap as usize)
                    || amount_cap.is_some_and(|cap| sum.is_none_or(|sum| sum > cap))
                {
                    return Err(Control::Limit);
                }
            }
        }
        self.counted = counted;
        Ok(())
    }
}

/// An endless source of changes to limits, freezes and periods.
pub struct ControlGenerator {
    random: StdRng,
}

impl ControlGenerator {
    /// Creates a generator with the given seed.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
        }
    }

    /// Returns a change that is valid in the model's state about once in eight calls.
    pub fn next_change(&mut self, model: &Model) -> Option<Action> {
        let controls = &model.controls;
        let (account, reason) = (self.random.random_range(1..=12), "a test".to_owned());
        let setting = match self.random.random_range(0..128) {
            0..2 => {
                return Some(Action::Compliance(ComplianceAction::Freeze {
                    account,
                    reason,
                    is_added: false,
                }));
            }
            2..6 => ComplianceSetting::Unfreeze {
                account: *controls.frozen.first()?,
                reason,
            },
            6..13 => {
                let subjects = [
                    LimitSubject::Account(account),
                    LimitSubject::Account(account),
                    LimitSubject::EveryAccount,
                    LimitSubject::User(account as u64 % 3),
                    LimitSubject::EveryUser,
                ];
                ComplianceSetting::Limit {
                    ledger: if self.random.random_ratio(1, 8) { 2 } else { 1 },
                    subject: subjects[self.random.random_range(0..subjects.len())],
                    caps: Some(Caps {
                        hourly_count: self.cap(12).map(|cap| cap as u32),
                        hourly_amount: self.cap(600),
                        daily_count: self.cap(30).map(|cap| cap as u32),
                        daily_amount: self.cap(2_000),
                        has_local_days: false,
                    }),
                    calendar: None,
                }
            }
            13..15 => {
                let index = self.random.random_range(0..controls.limits.len().max(1));
                let (ledger, subject) = *controls.limits.keys().nth(index)?;
                ComplianceSetting::Limit {
                    ledger,
                    subject,
                    caps: None,
                    calendar: None,
                }
            }
            15 if model.last_timestamp > controls.closed_before => ComplianceSetting::ClosePeriod {
                figures: None,
                cutoff: model.last_timestamp.0,
                name: String::new(),
                days: None,
            },
            _ => return None,
        };
        Some(Action::Set(Setting::Compliance(setting)))
    }

    fn cap(&mut self, max: u128) -> Option<u128> {
        self.random
            .random_ratio(1, 3)
            .then(|| self.random.random_range(0..=max))
    }
}
