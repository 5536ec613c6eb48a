//! Compares transactions by their postings, whichever way those were paired into transfers.

use ledger::{AccountId, Amount, LedgerId, Side, TimestampNs, Transfer, TransferFlags, TransferId};
use std::collections::HashMap;

/// What the legs debit from each account, and what they credit to it.
#[must_use]
pub fn posting_totals(legs: &[Transfer]) -> HashMap<(LedgerId, AccountId, Side), u128> {
    let mut totals = HashMap::new();
    for leg in legs {
        for (account, side) in [
            (leg.debit_account_id, Side::Debit),
            (leg.credit_account_id, Side::Credit),
        ] {
            let total: &mut u128 = totals.entry((leg.ledger, account, side)).or_default();
            *total = total.saturating_add(leg.amount.0);
        }
    }
    totals
}

/// A stored transaction's transfers as they were submitted, if they differ from `legs` only in how the postings were paired.
/// `applied` has the transfers under the transaction's ids, in order.
#[must_use]
pub fn other_split(legs: &[Transfer], applied: impl IntoIterator<Item = Transfer>) -> Option<Vec<Transfer>> {
    let mut stored = Vec::new();
    for mut leg in applied {
        leg.timestamp = TimestampNs(0);
        if shared_fields(&leg) != shared_fields(legs.first()?) {
            return None;
        }
        stored.push(leg);
        if !leg.flags.contains(TransferFlags::LINKED) {
            let is_other_split = stored.as_slice() != legs && posting_totals(&stored) == posting_totals(legs);
            return is_other_split.then_some(stored);
        }
    }
    None
}

/// A leg without the fields that the split decides.
fn shared_fields(leg: &Transfer) -> Transfer {
    Transfer {
        id: TransferId(0),
        debit_account_id: AccountId(0),
        credit_account_id: AccountId(0),
        amount: Amount(0),
        ledger: LedgerId(0),
        flags: leg.flags - TransferFlags::LINKED,
        ..*leg
    }
}
