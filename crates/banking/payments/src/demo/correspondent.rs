//! The statement that the demo bank receives from its New York correspondent. It agrees with the bank's history,
//! except for a fee that the bank has not booked.

use super::Activity;
use ledger::{AccountId, TimestampNs};
use payment_model::{Mapping, format_minor};

const DAY_NS: u64 = 86_400 * 1_000_000_000;
const FEE_CENTS: i128 = 2_500;

struct Entry {
    /// As `YYMMDD`.
    day: String,
    /// Positive if money arrives.
    cents: i128,
}

/// A statement of the demo's history in US dollars.
pub struct CorrespondentStatement {
    /// The clearing account that mirrors the statement.
    pub account: AccountId,
    /// A time after the opening balances and before the first entry.
    pub opens_at: TimestampNs,
    /// Oldest first, and never empty.
    entries: Vec<Entry>,
}

impl CorrespondentStatement {
    /// Returns `None` unless `mapping` is the demo's.
    #[must_use]
    pub fn new(mapping: &Mapping, activity: &Activity) -> Option<Self> {
        let account = mapping
            .clearing_by_name("NEW-YORK", mapping.currency("USD")?)
            .ok()?
            .id();
        let mut entries = Vec::new();
        for transfer in activity.history.iter().map(|new| &new.transfer) {
            let is_incoming = transfer.debit_account_id == account;
            if is_incoming || transfer.credit_account_id == account {
                let time = jiff::Timestamp::from_nanosecond(transfer.timestamp.0.into()).ok()?;
                let cents = i128::try_from(transfer.amount.0).ok()?;
                entries.push(Entry {
                    day: time.strftime("%y%m%d").to_string(),
                    cents: if is_incoming { cents } else { -cents },
                });
            }
        }
        // The last day may be today, whose payment files the statement does not cover.
        let last_day = entries.last()?.day.clone();
        entries.retain(|entry| entry.day != last_day);
        (!entries.is_empty()).then_some(Self {
            account,
            opens_at: TimestampNs(activity.opened_at.0 + DAY_NS / 2),
            entries,
        })
    }

    /// The statement as MT940, given the account's debit balance at `opens_at`.
    #[must_use]
    pub fn to_mt940(&self, opening_cents: i128) -> String {
        let mark = |cents: i128| if cents < 0 { 'D' } else { 'C' };
        let amount = |cents: i128| format_minor(cents.unsigned_abs(), 2).replace('.', ",");
        let first_day = &self.entries[0].day;
        let last_day = &self.entries[self.entries.len() - 1].day;
        let mut lines = vec![
            ":20:NY-STATEMENT-1\n:25:4400123456\n:28C:1".to_owned(),
            format!(
                ":60F:{}{first_day}USD{}",
                mark(opening_cents),
                amount(opening_cents)
            ),
        ];
        let mut closing_cents = opening_cents - FEE_CENTS;
        for entry in &self.entries {
            closing_cents += entry.cents;
            lines.push(format!(
                ":61:{}{}{}NTRFNONREF",
                entry.day,
                mark(entry.cents),
                amount(entry.cents)
            ));
        }
        lines.extend([
            format!(":61:{last_day}D{}NCHGNONREF", amount(FEE_CENTS)),
            ":86:Account maintenance fee".to_owned(),
            format!(
                ":62F:{}{last_day}USD{}",
                mark(closing_cents),
                amount(closing_cents)
            ),
            "-\n".to_owned(),
        ]);
        lines.join("\n")
    }
}
