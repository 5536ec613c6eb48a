//! Converts a clearing account's transfers to the entries that a book matches.

use crate::AccountingCalendar;
use jiff::tz::TimeZone;
use ledger::AccountId;
use node::TransferView;
use payment_view::{Ancestry, Role};
use reconciliation::{Counterparty, LedgerEntry, Options, Side, references_from_metadata};
use serde_json::Value;

/// The metadata by which a bank may name a payment, besides its references.
const ALIAS_KEYS: [&str; 3] = ["cheque_number", "instruction_id", "message_id"];

/// An entry without any text.
pub(super) fn bare(account: AccountId, zone: &TimeZone, view: &TransferView) -> LedgerEntry {
    let transfer = &view.row.transfer;
    let time = jiff::Timestamp::from_nanosecond(transfer.timestamp.0.into()).expect("64 bits are in range");
    LedgerEntry {
        transfer_id: transfer.id.0,
        amount: transfer.amount.0,
        side: if transfer.debit_account_id == account {
            Side::Debit
        } else {
            Side::Credit
        },
        date: zone.to_datetime(time).date(),
        backdated_days: 0,
        references: Vec::new(),
        aliases: Vec::new(),
        counterparty: Counterparty::default(),
        transaction: view.transaction_id,
    }
}

pub(super) fn described(
    account: AccountId,
    options: &Options,
    calendar: &AccountingCalendar,
    view: &TransferView,
    ancestry: &Ancestry,
) -> LedgerEntry {
    let mut entry = bare(account, &options.zone, view);
    if let Some(day) = calendar.stated_day(&view.row.dated()) {
        entry.backdated_days = (entry.date - day).get_days().clamp(0, u16::MAX.into()) as u16;
    }
    let metadata_of = |view: &TransferView| view.metadata.clone().map(wire::metadata::repaired);
    for source in ancestry.lineage(view) {
        entry.aliases.extend(source.reference.clone());
        let Some(json) = metadata_of(source) else { continue };
        entry.references.extend(references_from_metadata(&json));
        let fields: Value = serde_json::from_slice(&json).unwrap_or_default();
        entry
            .aliases
            .extend(ALIAS_KEYS.iter().filter_map(|key| match fields.get(*key)? {
                Value::Number(number) => Some(number.to_string()),
                value => value.as_str().map(str::to_owned),
            }));
    }
    // The accounts' holders are left out, because the party behind a clearing account is not its holder.
    let facts = ancestry.facts(
        view.into(),
        metadata_of(view).as_deref(),
        view.withheld.is_some(),
        Default::default(),
    );
    let is_incoming = (entry.side == Side::Debit) == options.mirrored;
    let role = if is_incoming { Role::Debtor } else { Role::Creditor };
    let party = facts.details.party(role);
    entry.counterparty = Counterparty::new(party.name.as_deref(), party.account_number.as_deref());
    entry
}
