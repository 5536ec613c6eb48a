//! A simple model of orders, written from the manual. It knows amounts only, and no transfers.

use serde_json::{Value, json};

/// How much a request takes or adds.
#[derive(Clone, Debug)]
pub enum Part {
    All,
    Amount(u64),
    /// By the position of the payee.
    Accounts(Vec<(usize, u64)>),
}

#[derive(Clone, Debug)]
pub enum Change {
    Capture { part: Part, is_final: bool },
    Void,
    Add(Part),
    Extend,
    Refund(Part),
}

#[derive(Clone, Debug, Default)]
pub struct Leg {
    pub payee: u128,
    /// `None` once nothing is held.
    pub held: Option<u64>,
    /// The amount of each capture, and how much of it was refunded.
    pub captures: Vec<[u64; 2]>,
}

#[derive(Clone, Debug)]
pub struct Order {
    pub id: u128,
    pub payer: u128,
    pub legs: Vec<Leg>,
}

/// Divides an amount in proportion. Each running sum is rounded half up.
fn divide(amount: u64, weights: &[u64]) -> Vec<u64> {
    let total = weights.iter().sum::<u64>().max(1);
    let due = |count: usize| (2 * amount * weights[..count].iter().sum::<u64>() + total) / (2 * total);
    (0..weights.len())
        .map(|index| due(index + 1) - due(index))
        .collect()
}

impl Part {
    /// The part of each item, or `None` if the items cannot give it. An item is the position of its leg, and what remains of it.
    fn of(&self, items: &[(usize, u64)], may_exceed: bool) -> Option<Vec<u64>> {
        let shares = match self {
            Self::All => return Some(items.iter().map(|it| it.1).collect()),
            Self::Amount(amount) => vec![(None, *amount)],
            Self::Accounts(listed) => listed.iter().map(|(leg, amount)| (Some(*leg), *amount)).collect(),
        };
        let mut parts = vec![0; items.len()];
        for (leg, amount) in shares {
            let weights = Vec::from_iter(items.iter().map(|it| {
                if leg.is_none_or(|leg| leg == it.0) {
                    it.1
                } else {
                    0
                }
            }));
            let total: u64 = weights.iter().sum();
            if amount > total && (total == 0 || !may_exceed) {
                return None;
            }
            parts
                .iter_mut()
                .zip(divide(amount, &weights))
                .for_each(|(sum, part)| *sum += part);
        }
        Some(parts)
    }
}

impl Order {
    /// What is held, captured and refunded.
    pub fn totals(legs: &[Leg]) -> [u64; 3] {
        let sum = |column: usize| legs.iter().flat_map(|it| &it.captures).map(|it| it[column]).sum();
        [legs.iter().filter_map(|it| it.held).sum(), sum(0), sum(1)]
    }

    /// The state and the totals, as the API shows them.
    pub fn view(&self) -> Value {
        let [held, captured, refunded] = Self::totals(&self.legs);
        let state = match () {
            () if held > 0 => "held",
            () if captured == 0 => "voided",
            () if refunded == 0 => "booked",
            () if refunded == captured => "refunded",
            () => "partly_refunded",
        };
        let [held, captured, refunded, refundable] =
            [held, captured, refunded, captured - refunded].map(|it| it.to_string());
        json!([state, [{ "ledger": 1, "held": held, "captured": captured, "refunded": refunded, "refundable": refundable }]])
    }

    /// The order after a change, or `None` if the change must be refused. The payer can still reserve `funds`.
    pub fn after(&self, change: &Change, funds: u64) -> Option<Self> {
        let mut next = self.clone();
        let holds = Vec::from_iter(self.legs.iter().map(|it| it.held.unwrap_or(0)).enumerate());
        match change {
            Change::Refund(part) => {
                let legs = self.legs.iter().enumerate();
                let rests = Vec::from_iter(
                    legs.flat_map(|(leg, it)| it.captures.iter().map(move |it| (leg, it[0] - it[1]))),
                );
                let parts = part.of(&rests, false).filter(|it| it.iter().sum::<u64>() > 0)?;
                let captures = next.legs.iter_mut().flat_map(|it| &mut it.captures);
                captures.zip(parts).for_each(|(capture, part)| capture[1] += part);
            }
            _ if self.legs.iter().all(|it| it.held.is_none()) => return None,
            Change::Capture { part, is_final } => {
                for (leg, part) in next.legs.iter_mut().zip(part.of(&holds, false)?) {
                    leg.captures.extend((part > 0).then_some([part, 0]));
                    leg.held = leg
                        .held
                        .map(|held| held - part)
                        .filter(|rest| *rest > 0 && !is_final);
                }
            }
            Change::Void => next.legs.iter_mut().for_each(|it| it.held = None),
            Change::Add(part) => {
                let parts = part
                    .of(&holds, true)
                    .filter(|it| it.iter().sum::<u64>() <= funds)?;
                next.legs
                    .iter_mut()
                    .zip(parts)
                    .for_each(|(leg, part)| leg.held = leg.held.map(|held| held + part));
            }
            Change::Extend => {}
        }
        Some(next)
    }
}
