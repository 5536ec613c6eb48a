//! The list of what a restore discarded: one JSON object per line, in journal order.
//!
//! Ids are preserved, so sending a line again books nothing twice. The list also records the ledger's
//! automatic actions, so that a replay can reproduce or compare them.

use anyhow::{Context, Result};
use controls_state::privacy::Privacy;
use jiff::Timestamp;
use ledger::envelope::Envelope;
use ledger::{Account, AccountId, AccountingDay, CreateTransferResult, DatedTransfer, Events, Transfer};
use node::replay::Effect;
use node::{MetadataCipher, Withheld};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use std::fmt::Display;
use wire::{convert, flags, v1 as proto};

/// The effects of one journal entry.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DiscardedEntry {
    /// When it was booked.
    pub booked: Timestamp,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ledgers: Vec<LedgerLine>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<AccountLine>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub transfers: Vec<TransferLine>,
    /// Transfers that count against the refund cap of the transfer in their `user_data_128`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub refunds: Vec<TransferLine>,
    /// Rejected transfers whose ids can no longer be used.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<String>,
    /// Scheduled transfers that were cancelled.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cancelled: Vec<String>,
    /// Scheduled transfers that became due.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub executed: Vec<ScheduledExecution>,
    /// Holds that expired.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub expired: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub labels: Vec<LabelLine>,
    /// Accounts that were given a number. Only the proofs hold the numbers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub numbered: Vec<String>,
    /// One [`node::replay::Proof`] for each chain and for each other item of the line.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub proofs: Vec<String>,
}

/// The name and aliases that an account was given.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LabelLine {
    pub account_id: String,
    /// Absent if it is erased, or needs the key store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<Box<RawValue>>,
}

/// The result of a scheduled transfer when it became due.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduledExecution {
    pub id: String,
    /// `created`, or the reason why it failed.
    pub result: String,
}

/// Fields use the REST API's names. Zero values are omitted.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LedgerLine {
    ledger: u32,
    name: String,
    currency: String,
    scale: u32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AccountLine {
    id: String,
    ledger: u32,
    code: u32,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    flags: Vec<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    user_data_128: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    user_data_64: String,
    #[serde(skip_serializing_if = "is_zero")]
    user_data_32: u32,
    /// Set only for an imported account.
    #[serde(skip_serializing_if = "String::is_empty")]
    timestamp: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Box<RawValue>>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TransferLine {
    id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    debit_account_id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    credit_account_id: String,
    amount: String,
    ledger: u32,
    code: u32,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    flags: Vec<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pending_id: String,
    #[serde(skip_serializing_if = "is_zero")]
    timeout: u32,
    #[serde(skip_serializing_if = "String::is_empty")]
    user_data_128: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    user_data_64: String,
    #[serde(skip_serializing_if = "is_zero")]
    user_data_32: u32,
    /// Set only for an imported transfer.
    #[serde(skip_serializing_if = "String::is_empty")]
    timestamp: String,
    /// Set only for a scheduled transfer.
    #[serde(skip_serializing_if = "String::is_empty")]
    not_before: String,
    /// Set only for a hold that continues another.
    #[serde(skip_serializing_if = "String::is_empty")]
    renewal_of: String,
    /// The last second of an accounting date that the user data cannot state.
    #[serde(skip_serializing_if = "is_zero")]
    accounting_day_end_s: u32,
    /// Whether a transfer with that second closes a year.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    closing_entry: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Box<RawValue>>,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde requires a reference")]
fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// Formats a number, or returns an empty string for 0.
fn nonzero_text(number: impl Display + Into<u128> + Copy) -> String {
    match number.into() {
        0 => String::new(),
        _ => number.to_string(),
    }
}

fn parse_u128(field: &str, text: &str) -> Result<u128> {
    let text = if text.is_empty() { "0" } else { text };
    text.parse()
        .with_context(|| format!("{field}: {text:?} is not a number"))
}

fn parse_u64(field: &str, text: &str) -> Result<u64> {
    u64::try_from(parse_u128(field, text)?).with_context(|| format!("{field}: {text} is too large"))
}

fn flag_names(bits: u16, known_flags: impl Iterator<Item = (&'static str, u16)> + Clone) -> Vec<String> {
    flags::names_of(bits, known_flags).map(str::to_owned).collect()
}

fn flag_bits(
    names: &[String],
    known_flags: impl Iterator<Item = (&'static str, u16)> + Clone,
) -> Result<u32> {
    names.iter().try_fold(0, |bits, name| {
        let found = known_flags.clone().find(|(known_name, _)| known_name == name);
        let (_, flag) = found.with_context(|| format!("flags: {name:?} is not a known flag"))?;
        Ok(bits | u32::from(flag))
    })
}

impl DiscardedEntry {
    /// What the list shows of one step.
    pub(crate) fn from_effect(effect: &Effect, text: &TextReader<'_>) -> Result<Self> {
        let mut shown = Self::default();
        match effect {
            Effect::Described(ledger) => shown.ledgers.push(LedgerLine {
                ledger: ledger.ledger.0,
                name: ledger.name.clone(),
                currency: ledger.currency.clone(),
                scale: ledger.scale.into(),
            }),
            Effect::Accounts(chain) => {
                for (account, metadata) in with_metadata(chain) {
                    shown.accounts.push(AccountLine::from_account(
                        account,
                        text.read([account.id; 2], metadata)?,
                    )?);
                }
            }
            Effect::Transfers { chain, is_refund } => {
                let lines = if *is_refund {
                    &mut shown.refunds
                } else {
                    &mut shown.transfers
                };
                for (transfer, metadata) in with_metadata(chain) {
                    let accounts = [transfer.debit_account_id, transfer.credit_account_id];
                    let envelope = metadata.map(Envelope::parse).unwrap_or_default();
                    // An ordinary request can repeat a marker.
                    let dated = DatedTransfer::new(*transfer, envelope.accounting_day).with_marker();
                    lines.push(TransferLine {
                        renewal_of: nonzero_text(envelope.renewal.map_or(0, |it| it.original.0)),
                        accounting_day_end_s: dated.day_attribute.map_or(0, AccountingDay::last_second),
                        closing_entry: dated.day_attribute.is_some_and(AccountingDay::is_closing),
                        ..TransferLine::from_transfer(&dated, text.read(accounts, metadata)?)?
                    });
                }
            }
            Effect::Failed(transfer, _) => shown.failed.push(transfer.id.0.to_string()),
            Effect::Stopped(id, CreateTransferResult::ScheduledTransferCancelled) => {
                shown.cancelled.push(id.0.to_string())
            }
            Effect::Stopped(id, result) => shown.executed.push(ScheduledExecution {
                id: id.0.to_string(),
                result: result.name().to_owned(),
            }),
            Effect::Executed(Transfer { id, .. }) => shown.executed.push(ScheduledExecution {
                id: id.0.to_string(),
                result: CreateTransferResult::Created.name().to_owned(),
            }),
            Effect::Expired(id) => shown.expired.push(id.0.to_string()),
            Effect::Numbered { account, .. } => shown.numbered.push(account.0.to_string()),
            Effect::Labeled(account, label) => shown.labels.push(LabelLine {
                account_id: account.0.to_string(),
                label: text.read([*account; 2], Some(label))?,
            }),
        }
        Ok(shown)
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.ledgers.extend(other.ledgers);
        self.accounts.extend(other.accounts);
        self.transfers.extend(other.transfers);
        self.refunds.extend(other.refunds);
        self.failed.extend(other.failed);
        self.cancelled.extend(other.cancelled);
        self.executed.extend(other.executed);
        self.expired.extend(other.expired);
        self.numbered.extend(other.numbered);
        self.labels.extend(other.labels);
    }

    /// Divides the line into what [`Self::from_effect`] would show of each step.
    pub(crate) fn into_items(self) -> Vec<Self> {
        let mut items = Vec::new();
        items.extend(self.ledgers.into_iter().map(|it| Self {
            ledgers: vec![it],
            ..Self::default()
        }));
        items.extend(chains(self.accounts, |it| &it.flags).map(|accounts| Self {
            accounts,
            ..Self::default()
        }));
        items.extend(chains(self.transfers, |it| &it.flags).map(|transfers| Self {
            transfers,
            ..Self::default()
        }));
        items.extend(chains(self.refunds, |it| &it.flags).map(|refunds| Self {
            refunds,
            ..Self::default()
        }));
        items.extend(self.failed.into_iter().map(|it| Self {
            failed: vec![it],
            ..Self::default()
        }));
        items.extend(self.cancelled.into_iter().map(|it| Self {
            cancelled: vec![it],
            ..Self::default()
        }));
        items.extend(self.executed.into_iter().map(|it| Self {
            executed: vec![it],
            ..Self::default()
        }));
        items.extend(self.expired.into_iter().map(|it| Self {
            expired: vec![it],
            ..Self::default()
        }));
        items.extend(self.numbered.into_iter().map(|it| Self {
            numbered: vec![it],
            ..Self::default()
        }));
        items.extend(self.labels.into_iter().map(|it| Self {
            labels: vec![it],
            ..Self::default()
        }));
        items
    }

    /// A hash that survives a JSON tool's changes to spacing, escapes, the order of keys and the form of numbers.
    pub(crate) fn sha256(&self) -> Vec<u8> {
        fn normalize_numbers(value: &mut Value) {
            match value {
                Value::Number(number) => *value = number.as_f64().into(),
                Value::Array(items) => items.iter_mut().for_each(normalize_numbers),
                Value::Object(fields) => fields.values_mut().for_each(normalize_numbers),
                _ => {}
            }
        }
        let mut json = serde_json::to_string(self).expect("a line serializes to JSON");
        // Metadata that no value can hold, such as half of a surrogate pair, counts as it is written.
        if let Ok(mut value) = serde_json::from_str::<Value>(&json) {
            normalize_numbers(&mut value);
            value.sort_all_objects();
            json = value.to_string();
        }
        aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, json.as_bytes())
            .as_ref()
            .to_vec()
    }
}

fn chains<L>(lines: Vec<L>, flags: fn(&L) -> &Vec<String>) -> impl Iterator<Item = Vec<L>> {
    let mut lines = lines.into_iter();
    std::iter::from_fn(move || {
        let last = lines
            .as_slice()
            .iter()
            .position(|line| flags(line).iter().all(|flag| flag != "linked"));
        let chain: Vec<L> = lines
            .by_ref()
            .take(last.map_or(usize::MAX, |last| last + 1))
            .collect();
        Some(chain).filter(|it| !it.is_empty())
    })
}

fn with_metadata<E>(chain: &Events<E>) -> impl Iterator<Item = (&E, Option<&[u8]>)> {
    let mut metadata = chain.metadata.iter().peekable();
    (0..).zip(&chain.events).map(move |(index, event)| {
        (
            event,
            metadata.next_if(|it| it.index == index).map(|it| &*it.sealed),
        )
    })
}

/// Decrypts text for the list, unless one of its owners is erased or about to be.
pub(crate) struct TextReader<'a> {
    pub cipher: &'a MetadataCipher,
    pub privacy: &'a Privacy,
    /// False if the list is only counted.
    pub shows_text: bool,
}

impl TextReader<'_> {
    fn read(&self, accounts: [AccountId; 2], encrypted: Option<&[u8]>) -> Result<Option<Box<RawValue>>> {
        if !self.shows_text {
            return Ok(None);
        }
        let is_erased = |id: AccountId| self.cipher.is_destroyed(id) || self.privacy.erasure(id.0).is_some();
        let Some(encrypted) =
            encrypted.filter(|it| !MetadataCipher::owners(it).chain(accounts).any(is_erased))
        else {
            return Ok(None);
        };
        match self.cipher.decrypt_text(encrypted).context("metadata")? {
            Ok(text) => match text.metadata {
                Some(json) => Ok(Some(serde_json::from_slice(&wire::metadata::repaired(json))?)),
                None => Ok(None),
            },
            Err(Withheld::KeyUnavailable) => {
                static WARNING: std::sync::Once = std::sync::Once::new();
                WARNING.call_once(|| {
                    eprintln!(
                        "warning: the list does not show the text that needs the key store; see --key-store"
                    )
                });
                Ok(None)
            }
            Err(Withheld::Erased) => Ok(None),
        }
    }
}

impl AccountLine {
    fn from_account(account: &Account, metadata: Option<Box<RawValue>>) -> Result<Self> {
        Ok(Self {
            id: account.id.0.to_string(),
            ledger: account.ledger.0,
            code: account.code.0.into(),
            flags: flag_names(account.flags.bits(), flags::account_names()),
            user_data_128: nonzero_text(account.user_data_128),
            user_data_64: nonzero_text(account.user_data_64),
            user_data_32: account.user_data_32,
            timestamp: nonzero_text(account.timestamp.0),
            metadata,
        })
    }

    /// Converts to the request form.
    pub fn to_wire(&self) -> Result<proto::Account> {
        let account = Account {
            id: ledger::AccountId(parse_u128("id", &self.id)?),
            user_data_128: parse_u128("user_data_128", &self.user_data_128)?,
            user_data_64: parse_u64("user_data_64", &self.user_data_64)?,
            user_data_32: self.user_data_32,
            ledger: ledger::LedgerId(self.ledger),
            timestamp: ledger::TimestampNs(parse_u64("timestamp", &self.timestamp)?),
            ..Account::default()
        };
        Ok(proto::Account {
            code: self.code,
            flags: flag_bits(&self.flags, flags::account_names())?,
            metadata_json: metadata_json(self.metadata.as_deref()),
            ..convert::account_to_wire(&account)
        })
    }
}

impl TransferLine {
    /// The id and the reason, if an ordinary request would lose a part of the transfer.
    pub(crate) fn need_of_proof(&self) -> Option<(u128, &'static str)> {
        let reason = if !self.renewal_of.is_empty() {
            "a partial capture or an adjustment needs its proof; repeat it with its /capture or /adjust route"
        } else if self.accounting_day_end_s != 0 {
            "an accounting date on a hold, on a capture or beside user data needs its proof; \
             repeat the request in REST, or remove `accounting_day_end_s` to book it without the date"
        } else {
            return None;
        };
        Some((parse_u128("id", &self.id).ok()?, reason))
    }

    /// The id, if the transfer is scheduled.
    pub(crate) fn scheduled_id(&self) -> Option<String> {
        self.flags
            .iter()
            .any(|flag| flag == "scheduled")
            .then(|| self.id.clone())
    }

    fn from_transfer(transfer: &Transfer, metadata: Option<Box<RawValue>>) -> Result<Self> {
        let wire = convert::event_to_wire(transfer);
        Ok(Self {
            id: transfer.id.0.to_string(),
            debit_account_id: nonzero_text(transfer.debit_account_id.0),
            credit_account_id: nonzero_text(transfer.credit_account_id.0),
            amount: transfer.amount.0.to_string(),
            ledger: transfer.ledger.0,
            code: transfer.code.0.into(),
            flags: flag_names(transfer.flags.bits(), flags::transfer_names()),
            pending_id: nonzero_text(transfer.pending_id.0),
            timeout: transfer.timeout,
            user_data_128: nonzero_text(transfer.user_data_128),
            user_data_64: nonzero_text(transfer.user_data_64),
            user_data_32: transfer.user_data_32,
            timestamp: nonzero_text(wire.timestamp),
            not_before: nonzero_text(wire.not_before),
            metadata,
            ..Self::default()
        })
    }

    /// Converts to the request form.
    pub fn to_wire(&self) -> Result<proto::Transfer> {
        let transfer = Transfer {
            id: ledger::TransferId(parse_u128("id", &self.id)?),
            debit_account_id: ledger::AccountId(parse_u128("debit_account_id", &self.debit_account_id)?),
            credit_account_id: ledger::AccountId(parse_u128("credit_account_id", &self.credit_account_id)?),
            amount: ledger::Amount(parse_u128("amount", &self.amount)?),
            pending_id: ledger::TransferId(parse_u128("pending_id", &self.pending_id)?),
            user_data_128: parse_u128("user_data_128", &self.user_data_128)?,
            user_data_64: parse_u64("user_data_64", &self.user_data_64)?,
            user_data_32: self.user_data_32,
            timeout: self.timeout,
            ledger: ledger::LedgerId(self.ledger),
            ..Transfer::default()
        };
        Ok(proto::Transfer {
            code: self.code,
            flags: flag_bits(&self.flags, flags::transfer_names())?,
            timestamp: parse_u64("timestamp", &self.timestamp)?,
            not_before: parse_u64("not_before", &self.not_before)?,
            metadata_json: metadata_json(self.metadata.as_deref()),
            ..convert::transfer_to_wire(&transfer)
        })
    }
}

impl LedgerLine {
    /// Converts to the request form.
    pub fn to_wire(&self) -> proto::LedgerDescription {
        proto::LedgerDescription {
            ledger: self.ledger,
            name: self.name.clone(),
            currency: self.currency.clone(),
            scale: self.scale,
        }
    }
}

fn metadata_json(metadata: Option<&RawValue>) -> String {
    let json = wire::metadata::repaired(metadata.map_or("", RawValue::get).into());
    String::from_utf8_lossy(&json).into_owned()
}
