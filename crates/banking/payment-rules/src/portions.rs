//! How much of each leg a capture or a refund takes.
//!
//! A request names legs, accounts or one amount. Each becomes a [`Share`]: an amount for a set of legs, which is divided in
//! proportion to what remains of them.

use crate::Refusal;
use ledger::{AccountId, Amount, Transfer, TransferId};
use std::collections::{HashMap, HashSet};

/// The part of a transaction that a request captures or refunds.
#[derive(Clone, Debug)]
pub enum Portion {
    /// All that remains.
    All,
    /// An amount for each listed leg. A post can also be named by the id of its hold.
    Legs(Vec<(TransferId, Amount)>),
    /// An amount for each listed account that the transaction credits.
    Accounts(Vec<(NamedAccount, Amount)>),
    /// One amount for the whole transaction.
    Total(Amount),
}

/// An account that a request names.
#[derive(Clone, Debug)]
pub enum NamedAccount {
    Id(AccountId),
    /// The accounts that a number names, one in each currency. They need not exist.
    Number(Vec<AccountId>),
}

impl NamedAccount {
    fn candidates(&self) -> &[AccountId] {
        match self {
            Self::Id(id) => std::slice::from_ref(id),
            Self::Number(ids) => ids,
        }
    }
}

/// An amount that some legs take together.
#[derive(Clone, Debug)]
pub(crate) struct Share {
    /// Never empty.
    pub positions: Vec<usize>,
    pub amount: u128,
}

impl Portion {
    /// The shares of these legs, or `None` for all that remains. A list can also name each leg by its item of `first_holds`.
    pub(crate) fn shares(
        &self,
        legs: &[Transfer],
        first_holds: &[TransferId],
    ) -> Result<Option<Vec<Share>>, Refusal> {
        let mut positions = HashMap::<u128, Vec<usize>>::new();
        let shares = match self {
            Self::All => return Ok(None),
            Self::Total(amount) => vec![total_share(legs, *amount)?],
            Self::Legs(listed) => {
                for (position, (leg, hold)) in legs.iter().zip(first_holds).enumerate() {
                    for id in HashSet::from([leg.id.0, hold.0]) {
                        positions.entry(id).or_default().push(position);
                    }
                }
                positions.remove(&0);
                let listed = listed
                    .iter()
                    .map(|(id, amount)| (LEG_LIST.key, vec![id.0], *amount));
                listed_shares(&LEG_LIST, listed, &positions)?
            }
            Self::Accounts(listed) => {
                for (position, leg) in legs.iter().enumerate() {
                    let credited = leg.credit_account_id.0;
                    positions.entry(credited).or_default().push(position);
                }
                let listed = listed.iter().map(|(account, amount)| {
                    let key = match account {
                        NamedAccount::Id(_) => ACCOUNT_LIST.key,
                        NamedAccount::Number(_) => "account_number",
                    };
                    (key, account.candidates().iter().map(|it| it.0).collect(), *amount)
                });
                listed_shares(&ACCOUNT_LIST, listed, &positions)?
            }
        };
        Ok(Some(shares))
    }

    /// One transfer for each amount, and at least one, with only the fields that the request states.
    #[must_use]
    pub fn as_transfers(&self) -> Vec<Transfer> {
        let of_amount = |amount: &Amount| Transfer {
            amount: *amount,
            ..Transfer::default()
        };
        let of_leg = |(id, amount): &(TransferId, Amount)| Transfer {
            pending_id: *id,
            ..of_amount(amount)
        };
        let of_account = |(account, amount): &(NamedAccount, Amount)| Transfer {
            credit_account_id: account.candidates().first().copied().unwrap_or_default(),
            ..of_amount(amount)
        };
        match self {
            Self::Legs(listed) if !listed.is_empty() => listed.iter().map(of_leg).collect(),
            Self::Accounts(listed) if !listed.is_empty() => listed.iter().map(of_account).collect(),
            Self::Total(amount) => vec![of_amount(amount)],
            _ => vec![Transfer::default()],
        }
    }

    /// The error for a capture that omits this hold, which it would release by mistake.
    pub(crate) fn omission_of(&self, hold: &Transfer) -> Refusal {
        let (list, name) = match self {
            Self::Accounts(_) => (ACCOUNT_LIST, format!("account {}", hold.credit_account_id)),
            _ => (LEG_LIST, format!("transfer {}", hold.id)),
        };
        let detail = format!("must also list {name}; an amount of 0 releases it");
        Refusal::invalid_field(list.pointer, detail)
    }
}

/// How errors refer to a list of the request.
struct ListField {
    pointer: &'static str,
    key: &'static str,
    if_unknown: &'static str,
}

const LEG_LIST: ListField = ListField {
    pointer: "/transfers",
    key: "transfer_id",
    if_unknown: "is not a transfer of this transaction",
};

const ACCOUNT_LIST: ListField = ListField {
    pointer: "/accounts",
    key: "account_id",
    if_unknown: "is not an account that this transaction credits",
};

fn listed_shares(
    list: &ListField,
    listed: impl Iterator<Item = (&'static str, Vec<u128>, Amount)>,
    positions: &HashMap<u128, Vec<usize>>,
) -> Result<Vec<Share>, Refusal> {
    let (mut shares, mut taken) = (Vec::new(), HashSet::new());
    for (index, (key, ids, Amount(amount))) in listed.enumerate() {
        let invalid =
            |detail: &str| Refusal::invalid_field(format!("{}/{index}/{key}", list.pointer), detail);
        let mut named = ids.iter().filter_map(|id| positions.get(id));
        let positions = named.next().ok_or_else(|| invalid(list.if_unknown))?;
        if named.any(|other| other != positions) {
            return Err(invalid(
                "names credited accounts in several currencies; give `account_id` instead",
            ));
        }
        if !positions.iter().all(|it| taken.insert(*it)) {
            return Err(invalid("is given twice"));
        }
        shares.push(Share {
            positions: positions.clone(),
            amount,
        });
    }
    match shares.iter().any(|it| it.amount > 0) {
        true => Ok(shares),
        false => Err(Refusal::invalid_field(
            list.pointer,
            "must have at least one amount above 0",
        )),
    }
}

/// Whether the sum of the legs is what the payers pay. Only then does one amount have a clear meaning.
#[must_use]
pub fn has_one_total(legs: &[Transfer]) -> bool {
    why_indivisible(legs).is_none()
}

fn why_indivisible(legs: &[Transfer]) -> Option<&'static str> {
    let debited: HashSet<AccountId> = legs.iter().map(|it| it.debit_account_id).collect();
    if legs.iter().any(|it| it.ledger != legs[0].ledger) {
        Some("cannot be divided among several ledgers; list `accounts` instead")
    } else if legs.iter().any(|it| debited.contains(&it.credit_account_id)) {
        Some(
            "cannot be divided, because the transaction debits and credits the same account; list `accounts` instead",
        )
    } else {
        None
    }
}

fn total_share(legs: &[Transfer], Amount(amount): Amount) -> Result<Share, Refusal> {
    let fault = match amount {
        0 => Some("must be above 0"),
        _ => why_indivisible(legs),
    };
    match fault {
        Some(detail) => Err(Refusal::invalid_field("/amount", detail)),
        None => Ok(Share {
            positions: (0..legs.len()).collect(),
            amount,
        }),
    }
}

/// The amount of each leg, or `None` if no share covers it. `remaining` is `None` for a leg that can take nothing.
///
/// No leg gets more than remains of it, unless its share exceeds what remains of all its legs. The excess then goes to one
/// leg, so that the ledger refuses it.
pub(crate) fn divide(shares: &[Share], remaining: &[Option<u128>]) -> Vec<Option<u128>> {
    apportion(shares, remaining, u128::min)
}

/// Like [`divide`], for amounts that are added to the legs and may therefore exceed them.
pub(crate) fn spread(shares: &[Share], remaining: &[Option<u128>]) -> Vec<Option<u128>> {
    apportion(shares, remaining, |amount, _| amount)
}

/// `divisible` says how much of an amount is divided in proportion, given the sum of its legs.
fn apportion(
    shares: &[Share],
    remaining: &[Option<u128>],
    divisible: fn(u128, u128) -> u128,
) -> Vec<Option<u128>> {
    let mut amounts = vec![None; remaining.len()];
    for Share { positions, amount } in shares {
        let add_leg = |sum: u128, position: &usize| sum.saturating_add(remaining[*position].unwrap_or(0));
        let total = positions.iter().fold(0, add_leg);
        // Rounding the running sum keeps every leg within one unit of its exact part.
        let (mut running_sum, mut assigned) = (0, 0);
        for position in positions {
            running_sum = add_leg(running_sum, position);
            let due = scale(running_sum, divisible(*amount, total), total);
            amounts[*position] = Some(due - assigned);
            assigned = due;
        }
        let largest = positions.iter().max_by_key(|it| remaining[**it]);
        if let Some(part) = largest.and_then(|it| amounts[*it].as_mut()) {
            *part += amount - assigned;
        }
    }
    amounts
}

/// `amount × part ÷ whole`, rounded half up and without overflow. `amount` must not exceed `whole`.
fn scale(amount: u128, part: u128, whole: u128) -> u128 {
    if whole == 0 {
        return 0;
    }
    let add = |(quotient, remainder): (u128, u128), term: u128| match remainder.checked_sub(whole - term) {
        Some(rest) => (quotient + 1, rest),
        None => (quotient, remainder + term),
    };
    let mut product = (0, 0);
    for bit in (0..u128::BITS - part.leading_zeros()).rev() {
        product = add((2 * product.0, product.1), product.1);
        if part >> bit & 1 == 1 {
            product = add(product, amount);
        }
    }
    add(product, product.1).0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn divided(amount: u128, remaining: &[u128]) -> Vec<u128> {
        let positions = (0..remaining.len()).collect();
        let remaining = Vec::from_iter(remaining.iter().copied().map(Some));
        let parts = divide(&[Share { positions, amount }], &remaining);
        parts.into_iter().flatten().collect()
    }

    #[test]
    fn parts_add_up_and_stay_within_their_legs_and_one_unit_of_the_exact_part() {
        for number in 0..9 * 9 * 9 {
            let legs = [number % 9, number / 9 % 9, number / 81];
            let total: u128 = legs.iter().sum();
            for amount in 1..=total {
                let parts = divided(amount, &legs);
                assert_eq!(parts.iter().sum::<u128>(), amount);
                for (part, leg) in parts.iter().zip(legs) {
                    assert!(*part <= leg && (part * total).abs_diff(amount * leg) < total);
                }
            }
        }
    }

    #[test]
    fn the_largest_amounts_do_not_overflow_and_an_excess_is_kept() {
        let third = u128::MAX / 3;
        assert_eq!(divided(third * 3 - 3, &[third; 3]), [third - 1; 3]);
        assert_eq!(divided(101, &[90, 10]), [91, 10]);
        assert_eq!(divided(5, &[0]), [5]);
    }

    #[test]
    fn an_increase_is_spread_in_proportion_even_if_it_exceeds_the_legs() {
        let share = Share {
            positions: vec![0, 1, 2],
            amount: 1_000,
        };
        assert_eq!(
            spread(&[share], &[Some(9), None, Some(1)]),
            [Some(900), Some(0), Some(100)]
        );
    }
}
