//! Admits statements to a book: selects the bank account, recognizes repeated statements, and converts entries
//! to items in the ledger's units.
//!
//! Records store the digests of a statement, so the input of those digests must never change.

use super::record::{Digest, Item, MinorBalance, Notice, Source, StatementHeader, Terms, TransferId};
use super::{BreakKind, Counterparty, LedgerEntry, Options};
use crate::check::balance_problem;
use crate::memory::{self, Texts};
use crate::references::{BATCH_PREFIX, reference};
use crate::statement::join_words;
use crate::{Amount, Balance, Detail, Entry, Format, ReconcileError, Statement};
use aws_lc_rs::digest::{Context, SHA256};
use budget::{Refusal, checkpoint};
use jiff::civil::Date;
use jiff::tz::TimeZone;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

/// The length at which a stored description, id or reference is cut.
const TEXT_CHARS_MAX: usize = 200;

/// The form in which bank accounts are compared: without punctuation, an appended currency, or a bank code
/// before an IBAN.
pub(super) fn account_key(account: &str) -> String {
    let compact = |text: &str| -> String {
        let mut key: String = text.chars().filter(|c| c.is_alphanumeric()).collect();
        key.make_ascii_uppercase();
        let suffix_at = key.len().saturating_sub(3);
        let has_currency = key
            .get(suffix_at..)
            .and_then(payment_model::iso_currency)
            .is_some()
            && key[..suffix_at].ends_with(|c: char| c.is_ascii_digit());
        if has_currency {
            key.truncate(suffix_at);
        }
        key
    };
    let iban = account
        .split('/')
        .map(compact)
        .find(|part| payment_model::parse_iban(part).is_ok());
    iban.unwrap_or_else(|| compact(account))
}

/// The positions of the statements of the bank account that the options name, or of all. Those in other currencies are left out,
/// unless nothing would remain.
pub(super) fn select(statements: &[Statement], options: &Options) -> Vec<usize> {
    let wanted = options.bank_account.as_deref().map(account_key);
    let is_wanted = |at: &usize| {
        wanted
            .as_ref()
            .is_none_or(|key| *key == account_key(&statements[*at].account))
    };
    let has_currency = |at: &usize| {
        let currencies = statements[*at]
            .currencies()
            .next()
            .zip(options.currency.as_deref());
        currencies.is_none_or(|(found, wanted)| found.eq_ignore_ascii_case(wanted.trim()))
    };
    let (selected, others): (Vec<_>, Vec<_>) =
        (0..statements.len()).filter(is_wanted).partition(has_currency);
    if selected.is_empty() { others } else { selected }
}

/// Checks the selected statements against the options and the earlier imports, and returns the book's terms.
pub(super) fn agree_terms(
    earlier: Option<&Terms>,
    all: &[Statement],
    selected: &[usize],
    options: &Options,
) -> Result<Terms, ReconcileError> {
    let bank_account = match earlier {
        Some(terms) if all.is_empty() => terms.bank_account.clone(),
        _ => single_account(all, selected, options)?,
    };
    let given_currency = options
        .currency
        .as_ref()
        .map(|code| code.trim().to_ascii_uppercase());
    let mut terms = earlier.cloned().unwrap_or(Terms {
        bank_account: bank_account.clone(),
        currency: None,
        exponent: options.exponent,
        mirrored: options.mirrored,
    });
    if account_key(&terms.bank_account) != account_key(&bank_account) {
        return Err(ReconcileError::WrongBankAccount {
            found: bank_account,
            expected: terms.bank_account,
        });
    }
    let changed = |option, expected: &dyn Display| ReconcileError::ChangedOption {
        option,
        expected: expected.to_string(),
    };
    if terms.exponent != options.exponent {
        return Err(changed("exponent", &terms.exponent));
    }
    if terms.mirrored != options.mirrored {
        return Err(changed("mirrored", &terms.mirrored));
    }
    match (&terms.currency, given_currency) {
        (Some(known), Some(given)) if *known != given => {
            return Err(changed("currency", &known.escape_debug()));
        }
        (None, given) => terms.currency = given,
        _ => {}
    }
    for statement in selected.iter().map(|at| &all[*at]) {
        for found in statement.currencies() {
            let expected = terms.currency.get_or_insert_with(|| found.to_owned());
            if expected != found {
                return Err(ReconcileError::WrongCurrency {
                    id: shorten(&statement.id),
                    found: shorten(found),
                    expected: shorten(expected),
                });
            }
        }
    }
    Ok(terms)
}

fn single_account(
    all: &[Statement],
    selected: &[usize],
    options: &Options,
) -> Result<String, ReconcileError> {
    const ACCOUNTS_LISTED_MAX: usize = 20;
    let mut keys = BTreeSet::new();
    for at in selected {
        checkpoint()?;
        keys.insert(account_key(&all[*at].account));
    }
    let reason = match (selected.first(), &options.bank_account) {
        (Some(_), _) if keys.contains("") => "a statement names no bank account".to_owned(),
        (Some(first), _) if keys.len() == 1 => return Ok(all[*first].account.clone()),
        (Some(_), _) => "the file has several bank accounts, so name the one to import".to_owned(),
        (None, Some(wanted)) => format!("the file has no statement of bank account {wanted:?}"),
        (None, None) => "there is no statement to import".to_owned(),
    };
    let accounts: BTreeSet<&str> = all.iter().map(|statement| statement.account.as_str()).collect();
    let accounts = accounts
        .into_iter()
        .take(ACCOUNTS_LISTED_MAX)
        .map(shorten)
        .collect();
    Err(ReconcileError::BankAccountNotSelected { reason, accounts })
}

struct Hasher(Context);

impl std::io::Write for Hasher {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Hasher {
    fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    fn value(&mut self, value: Option<impl Display>) {
        self.0.update(
            value
                .map(|value| value.to_string())
                .unwrap_or_default()
                .as_bytes(),
        );
        self.0.update(b"\n");
    }

    /// Adds only ASCII letters and digits, which survive a change of encoding or line ends.
    fn text(&mut self, text: Option<&str>) {
        self.value(text.map(|text| {
            text.chars()
                .filter(char::is_ascii_alphanumeric)
                .collect::<String>()
        }));
    }

    fn amount(&mut self, amount: Option<Amount>) {
        self.value(amount.map(|amount| amount.to_text(0)));
    }

    fn finish(self) -> Digest {
        data_encoding::HEXLOWER.encode(&self.0.finish().as_ref()[..16])
    }
}

/// Hashes what the bank calls this statement. Banks restart their numbers every year, and MT940 ids and
/// numbers are often constant, so the date is a part of it.
pub(super) fn identity(statement: &Statement) -> Digest {
    let mut hasher = Hasher::new();
    let last_day = statement.period().map(|(_, last)| last);
    hasher.text(Some(&statement.id));
    hasher.value(statement.sequence);
    hasher.value(Some(statement.page.unwrap_or(1)));
    match statement.format {
        Format::Camt053 { .. } => hasher.value(last_day.map(Date::year)),
        Format::Mt940 => hasher.value(last_day),
    }
    // Pages without numbers differ only in the balance that they carry forward.
    let carried = statement
        .opening
        .as_ref()
        .filter(|balance| balance.is_intermediate && statement.page <= Some(1));
    hasher.amount(carried.map(|balance| balance.amount));
    hasher.finish()
}

/// Hashes the balances and the booked entries. The id is left out, because some banks assign a new one to every
/// download, unless the balances did not move and so cannot prove that two statements are the same.
pub(super) fn content(statement: &Statement) -> Result<Digest, Refusal> {
    let mut hasher = Hasher::new();
    let has_moved =
        matches!((&statement.opening, &statement.closing), (Some(a), Some(b)) if a.amount != b.amount);
    hasher.value((!has_moved).then(|| identity(statement)));
    hasher.value(Some(statement.page.unwrap_or(1)));
    for balance in [&statement.opening, &statement.closing] {
        hasher.amount(balance.as_ref().map(|balance| balance.amount));
        hasher.value(balance.as_ref().and_then(|balance| balance.date));
    }
    for entry in statement.booked_entries() {
        checkpoint()?;
        hasher.amount(Some(entry.amount));
        hasher.value(entry.date());
        hasher.text(entry.bank_reference.as_deref());
        hasher.text(entry.batch_id.as_deref());
        hasher.text(Some(&entry.description));
        hasher.value(Some(entry.details.len()));
        for detail in &entry.details {
            checkpoint()?;
            hasher.amount(detail.amount);
            for reference in [&detail.end_to_end_id, &detail.uetr, &detail.owner_reference] {
                hasher.text(reference.as_deref());
            }
            hasher.text(Some(&detail.description));
        }
    }
    Ok(hasher.finish())
}

/// Hashes the counterparties' accounts and the cheque numbers, which [`content`] does not cover.
pub(super) fn parties(statement: &Statement) -> Result<Digest, Refusal> {
    let mut hasher = Hasher::new();
    for detail in statement.booked_entries().flat_map(|entry| &entry.details) {
        checkpoint()?;
        hasher.text(detail.counterparty_account.as_deref());
        hasher.text(detail.cheque_number.as_deref());
    }
    Ok(hasher.finish())
}

/// A new statement.
pub(super) struct Admitted<'a> {
    pub(super) statement: &'a Statement,
    pub(super) terms: &'a Terms,
    pub(super) period: (Date, Date),
}

impl Admitted<'_> {
    pub(super) fn header(
        &self,
        content: Digest,
        parties: Digest,
        zone: &TimeZone,
    ) -> Result<StatementHeader, ReconcileError> {
        let convert = |balance: &Option<Balance>| {
            balance
                .as_ref()
                .map(|balance| self.to_minor(balance.amount).map(MinorBalance))
                .transpose()
        };
        Ok(StatementHeader {
            id: shorten(&self.statement.id),
            identity: identity(self.statement),
            content,
            parties: Some(parties),
            created: self.statement.created,
            sequence: self.statement.sequence,
            page: self.statement.page,
            first_day: self.period.0,
            last_day: self.period.1,
            opening: convert(&self.statement.opening)?,
            closing: convert(&self.statement.closing)?,
            bounds: Some(super::proof::day_bounds(self.period, zone)),
        })
    }

    /// The break of a statement that does not add up or lacks a balance. `index` is its position in the book.
    pub(super) fn balance_break(&self, index: usize) -> Result<Option<(BreakKind, Item)>, ReconcileError> {
        let Some(description) = balance_problem(self.statement, self.terms.exponent) else {
            return Ok(None);
        };
        let difference = self.statement.difference();
        let kind = difference.map_or(BreakKind::MissingBalance, |_| BreakKind::DoesNotAddUp);
        let item = self.item(
            Source::Statement(index),
            difference.unwrap_or_default(),
            self.period.1,
        )?;
        Ok(Some((
            kind,
            Item {
                description: description.into(),
                ..item
            },
        )))
    }

    /// Passes on the payments of a booked entry. An amount of zero moves no money and needs no match.
    pub(super) fn payments(
        &self,
        source: Source,
        entry: &Entry,
        mut add: impl FnMut(Item) -> Result<(), Refusal>,
    ) -> Result<(), ReconcileError> {
        self.split_entry(source, entry, |item| match item.amount {
            0 => checkpoint(),
            _ => add(item),
        })
    }

    /// The booked entries of a notification. An entry that another notification repeats has the same digest there.
    pub(super) fn notices(&self) -> Result<Vec<(Digest, Arc<Notice>)>, ReconcileError> {
        let (source, mut notices) = (Source::Entry(0, 0), Vec::new());
        let notification = identity(self.statement);
        let mut occurrences: BTreeMap<Digest, usize> = BTreeMap::new();
        for entry in self.statement.booked_entries() {
            let mut payments = Vec::new();
            self.payments(source, entry, |item| memory::push(&mut payments, item))?;
            let entry = Item {
                bank_reference: entry.bank_reference.as_deref().map(|it| shorten(it).into()),
                members: batch_of(entry),
                ..self.item(source, entry.amount, entry.date().unwrap_or(self.period.1))?
            };
            let mut hasher = Hasher::new();
            serde_json::to_writer(&mut hasher, &(&entry, &payments)).expect("items serialize to JSON");
            hasher.0.update(b"\n");
            let digest = hasher.finish();
            let occurrence = occurrences.entry(digest.clone()).or_default();
            *occurrence += 1;
            let notice = Notice {
                entry,
                payments: payments.into(),
                notification: notification.clone(),
                created: self.statement.created,
            };
            memory::push(&mut notices, (format!("{digest}{occurrence}"), Arc::new(notice)))?;
        }
        Ok(notices)
    }

    fn split_entry(
        &self,
        source: Source,
        entry: &Entry,
        mut add: impl FnMut(Item) -> Result<(), Refusal>,
    ) -> Result<(), ReconcileError> {
        let date = entry.date().unwrap_or(self.period.1);
        let entry_text = shorten(&entry.description);
        let payment = |amount, detail: Option<&Detail>| {
            let detail_text = detail.map_or("", |detail| &detail.description);
            Ok::<_, ReconcileError>(Item {
                references: detail.map(references_of).unwrap_or_default(),
                is_reference_weak: detail
                    .is_some_and(|detail| detail.end_to_end_id.is_none() && detail.uetr.is_none()),
                description: shorten(&join_words([detail_text, &entry_text])).into(),
                counterparty: detail.map(counterparty_of).unwrap_or_default(),
                bank_reference: entry.bank_reference.as_deref().map(|it| shorten(it).into()),
                ..self.item(source, amount, date)?
            })
        };
        let batch = batch_of(entry);
        let amounts: Option<Vec<Amount>> = entry.details.iter().map(|detail| detail.amount).collect();
        match (&entry.details[..], amounts) {
            ([] | [_], _) => add(Item {
                members: batch,
                ..payment(entry.amount, entry.details.first())?
            })?,
            (details, Some(amounts)) => {
                for (detail, amount) in details.iter().zip(&amounts) {
                    add(payment(*amount, Some(detail))?)?;
                }
                let rest = self.item(source, entry.amount - amounts.into_iter().sum(), date)?;
                let description =
                    "The details of a batch entry do not explain this part of its amount.".into();
                add(Item { description, ..rest })?;
            }
            (details, None) => {
                let members: Option<Texts> = details
                    .iter()
                    .map(|detail| references_of(detail).first().map(str::to_owned))
                    .collect();
                add(Item {
                    members: members.unwrap_or(batch),
                    ..payment(entry.amount, None)?
                })?;
            }
        }
        Ok(())
    }

    fn item(&self, source: Source, amount: Amount, date: Date) -> Result<Item, ReconcileError> {
        let minor = self.to_minor(amount)?;
        Ok(Item::new(
            source,
            self.terms.side_of(minor),
            minor.unsigned_abs(),
            date,
        ))
    }

    fn to_minor(&self, amount: Amount) -> Result<i128, ReconcileError> {
        amount
            .to_minor(self.terms.exponent)
            .ok_or_else(|| ReconcileError::InexactAmount {
                id: shorten(&self.statement.id),
                amount: amount.to_string(),
                exponent: self.terms.exponent,
            })
    }
}

pub(super) fn transfer_item(entry: &LedgerEntry) -> Item {
    Item {
        backdated_days: entry.backdated_days,
        references: entry
            .references
            .iter()
            .filter_map(|text| reference(&shorten(text)))
            .collect(),
        aliases: entry
            .aliases
            .iter()
            .filter_map(|text| reference(&shorten(text)))
            .collect(),
        counterparty: entry.counterparty.clone(),
        transaction: entry.transaction.map(Box::new),
        ..Item::new(
            Source::Transfer(TransferId(entry.transfer_id)),
            entry.side,
            entry.amount,
            entry.date,
        )
    }
}

fn batch_of(entry: &Entry) -> Texts {
    entry
        .batch_id
        .iter()
        .map(|id| format!("{BATCH_PREFIX}{}", shorten(id)))
        .collect()
}

fn counterparty_of(detail: &Detail) -> Counterparty {
    Counterparty::new(
        detail.counterparty_name.as_deref(),
        detail.counterparty_account.as_deref(),
    )
}

fn references_of(detail: &Detail) -> Texts {
    let mut references: Vec<&String> = detail.end_to_end_id.iter().chain(&detail.uetr).collect();
    if references.is_empty() {
        references.extend(&detail.cheque_number);
        references.extend(&detail.owner_reference);
    }
    references
        .into_iter()
        .map(|reference| shorten(reference))
        .collect()
}

pub(super) fn shorten(text: &str) -> String {
    let end = text.char_indices().nth(TEXT_CHARS_MAX);
    end.map_or(text, |(at, _)| &text[..at]).to_owned()
}
