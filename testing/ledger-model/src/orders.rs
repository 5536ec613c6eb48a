//! A naive model of a held order: a few sums for each leg, and what each operation may do to them.
//!
//! It is written from `docs/reference/api.md`, and knows neither chains nor ids. It does not say how an amount is rounded.

use crate::model::expires_at;
use ledger::{TimestampNs, Transfer};

const SECOND_NS: u64 = 1_000_000_000;
/// The transfers of one request are booked within this time.
const REQUEST_NS: u64 = 1_000_000;
/// The payer can always afford an increase up to this amount.
const AFFORDABLE: u128 = 1_000;

/// The amounts that a request states.
#[derive(Clone, Debug)]
pub(crate) enum Amounts {
    All,
    Total(u128),
    /// By leg. `None` is a seller that the request does not list.
    BySeller(Vec<Option<u128>>),
}

#[derive(Clone, Debug)]
pub(crate) enum Operation {
    Capture {
        amounts: Amounts,
        is_final: bool,
    },
    Void,
    Adjust {
        added: Option<Amounts>,
        timeout: Option<u32>,
    },
    Refund(Amounts),
}

/// What the transfers of one request did to one leg.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Effect {
    pub posted: u128,
    pub refunded: u128,
    pub is_resolved: bool,
    pub renewal: Option<Transfer>,
    /// What the renewal's mark says was added, and what it says that the payer then pays.
    pub added: u128,
    pub stated_total: u128,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ModelLeg {
    ordered: u128,
    added: u128,
    pub held: u128,
    pub captured: u128,
    released: u128,
    pub refunded: u128,
    expires_at: Option<TimestampNs>,
    has_expired: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct ModelOrder {
    pub legs: Vec<ModelLeg>,
}

pub(crate) fn require(condition: bool, problem: &str) -> Result<(), String> {
    condition.then_some(()).ok_or_else(|| problem.to_owned())
}

fn sum(amounts: &[u128]) -> u128 {
    amounts.iter().sum()
}

impl Amounts {
    fn fit(&self, limits: &[u128]) -> bool {
        match self {
            Self::All => sum(limits) > 0,
            Self::Total(total) => (1..=sum(limits)).contains(total),
            Self::BySeller(listed) => {
                listed.iter().flatten().any(|it| *it > 0)
                    && listed
                        .iter()
                        .zip(limits)
                        .all(|(it, limit)| it.unwrap_or(0) <= *limit)
            }
        }
    }

    /// Whether the legs took what was stated. `all` is what remained of each.
    fn are(&self, parts: &[u128], all: &[u128]) -> bool {
        match self {
            Self::All => parts == all,
            Self::Total(total) => sum(parts) == *total,
            Self::BySeller(listed) => listed
                .iter()
                .zip(parts)
                .all(|(it, part)| it.unwrap_or(0) == *part),
        }
    }

    /// Whether each part of a total is within one unit of its exact share.
    fn are_proportional(&self, parts: &[u128], weights: &[u128]) -> bool {
        let Self::Total(total) = *self else {
            return true;
        };
        let whole = sum(weights);
        let mut pairs = parts.iter().zip(weights);
        pairs.all(|(part, weight)| (part * whole).abs_diff(total * weight) < whole)
    }
}

impl Operation {
    fn is_final(&self) -> bool {
        match self {
            Self::Capture { amounts, is_final } => *is_final || matches!(amounts, Amounts::All),
            Self::Void => true,
            Self::Adjust { .. } | Self::Refund(_) => false,
        }
    }
}

impl ModelLeg {
    /// Whether a renewal has the timeout that the request states, or else keeps the leg's expiry.
    fn allows_timeout(&self, operation: &Operation, timeout: u32, planned_at: TimestampNs) -> bool {
        match (operation, self.expires_at) {
            (
                Operation::Adjust {
                    timeout: Some(stated),
                    ..
                },
                _,
            ) => timeout == *stated,
            (_, None) => timeout == 0,
            (_, Some(due)) => {
                timeout > 0 && (planned_at.0 + u64::from(timeout) * SECOND_NS).abs_diff(due.0) <= SECOND_NS
            }
        }
    }

    fn book(
        &mut self,
        operation: &Operation,
        effect: &Effect,
        planned_at: TimestampNs,
    ) -> Result<(), String> {
        require(effect.posted <= self.held, "more was captured than was held")?;
        if operation.is_final() {
            self.released += self.held - effect.posted;
        }
        if let Some(renewal) = &effect.renewal {
            require(
                self.allows_timeout(operation, renewal.timeout, planned_at),
                "a renewal has the wrong timeout",
            )?;
            self.expires_at = expires_at(renewal);
        } else if matches!(operation, Operation::Adjust { .. }) {
            require(self.held == 0, "an adjustment has skipped an open leg")?;
        }
        if effect.is_resolved {
            self.held = effect.renewal.map_or(0, |it| it.amount.0);
        }
        self.added += effect.added;
        self.captured += effect.posted;
        self.refunded += effect.refunded;
        require(
            self.refunded <= self.captured,
            "more was refunded than was posted",
        )?;
        require(
            self.captured + self.released + self.held == self.ordered + self.added,
            "what is captured, released and held differs from what was ordered and added",
        )
    }

    pub fn expire(&mut self, amount: u128, at: TimestampNs) -> Result<(), String> {
        let is_due = self.expires_at.is_some_and(|due| due <= at);
        require(
            is_due && amount == self.held,
            "an expiry has the wrong time or amount",
        )?;
        self.released += std::mem::take(&mut self.held);
        self.has_expired = true;
        Ok(())
    }
}

impl ModelOrder {
    pub fn new(holds: &[Transfer]) -> Self {
        let legs = holds.iter().map(|hold| ModelLeg {
            ordered: hold.amount.0,
            held: hold.amount.0,
            expires_at: expires_at(hold),
            ..ModelLeg::default()
        });
        Self { legs: legs.collect() }
    }

    pub fn held(&self) -> Vec<u128> {
        self.legs.iter().map(|it| it.held).collect()
    }

    pub fn refundable(&self) -> Vec<u128> {
        self.legs.iter().map(|it| it.captured - it.refunded).collect()
    }

    /// Whether the operation must succeed at this time. Once a leg is due, a change of the holds may fail.
    pub fn must_book(&self, operation: &Operation, at: TimestampNs) -> bool {
        let held = self.held();
        let is_due =
            |leg: &ModelLeg| leg.held > 0 && leg.expires_at.is_some_and(|due| due.0 <= at.0 + REQUEST_NS);
        match operation {
            Operation::Refund(amounts) => amounts.fit(&self.refundable()),
            _ if self.legs.iter().any(|it| it.has_expired || is_due(it)) => false,
            Operation::Capture {
                amounts: Amounts::BySeller(listed),
                is_final: true,
            } if listed
                .iter()
                .zip(&held)
                .any(|(it, held)| it.is_none() && *held > 0) =>
            {
                false
            }
            Operation::Capture { amounts, .. } => amounts.fit(&held),
            Operation::Void | Operation::Adjust { added: None, .. } => sum(&held) > 0,
            Operation::Adjust {
                added: Some(amounts), ..
            } => amounts.fit(&Vec::from_iter(
                held.iter().map(|it| if *it > 0 { AFFORDABLE } else { 0 }),
            )),
        }
    }

    /// Checks the effects of a booked operation, and applies them. `is_current` says that the order has not changed since
    /// the operation was planned. Otherwise its amounts may have been divided by what remained then.
    pub fn book(
        &mut self,
        operation: &Operation,
        effects: &[Effect],
        planned_at: TimestampNs,
        is_current: bool,
    ) -> Result<(), String> {
        require(
            self.is_as_stated(operation, effects, is_current),
            "the amounts differ from the request",
        )?;
        for (leg, effect) in self.legs.iter_mut().zip(effects) {
            leg.book(operation, effect, planned_at)?;
        }
        let total: u128 = self.legs.iter().map(|it| it.captured + it.held).sum();
        require(
            effects.iter().all(|it| it.added == 0 || it.stated_total == total),
            "an increase states the wrong total",
        )
    }

    fn is_as_stated(&self, operation: &Operation, effects: &[Effect], is_current: bool) -> bool {
        let posted = Vec::from_iter(effects.iter().map(|it| it.posted));
        let added = Vec::from_iter(effects.iter().map(|it| it.added));
        let refunded = Vec::from_iter(effects.iter().map(|it| it.refunded));
        let held = self.held();
        let has_exact_weights = is_current && !self.legs.iter().any(|it| it.has_expired);
        let is_divided = |amounts: &Amounts, parts: &[u128]| {
            amounts.are(parts, &held) && (!has_exact_weights || amounts.are_proportional(parts, &held))
        };
        match operation {
            Operation::Capture { amounts, .. } => {
                is_divided(amounts, &posted) && sum(&added) + sum(&refunded) == 0
            }
            Operation::Void | Operation::Adjust { added: None, .. } => {
                sum(&posted) + sum(&added) + sum(&refunded) == 0
            }
            Operation::Adjust {
                added: Some(amounts), ..
            } => is_divided(amounts, &added) && sum(&posted) + sum(&refunded) == 0,
            Operation::Refund(amounts) => {
                // A reversal leaves alone a capture that has overtaken it.
                let is_overtaken = !is_current && matches!(amounts, Amounts::All);
                (is_overtaken || amounts.are(&refunded, &self.refundable()))
                    && effects.iter().all(|it| !it.is_resolved)
            }
        }
    }
}
