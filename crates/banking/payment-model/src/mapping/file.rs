//! The TOML schema of the mapping file, and its validation. Unknown keys are rejected.

use super::csv::CsvOptions;
use super::rule_index::RuleIndex;
use super::{Currency, bank_key};
use crate::{AccountRef, LocatedError, identifiers, iso4217};
use ledger::{AccountFlags, LedgerId};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use toml::Spanned;

/// The whole file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MappingFile {
    pub(super) bank: Bank,
    #[serde(default)]
    pub(super) opening: OpeningSettings,
    #[serde(default)]
    pub(super) transfer_codes: TransferCodes,
    #[serde(default)]
    pub(super) csv: CsvOptions,
    #[serde(default)]
    pub(super) payments: PaymentRules,
    /// Own accounts that may be overdrawn although their rule forbids it.
    #[serde(default)]
    overdraft: Vec<Spanned<String>>,
    currency: Vec<Spanned<CurrencyRule>>,
    pub(super) own: Vec<Spanned<OwnAccountRule>>,
    #[serde(default)]
    pub(super) clearing: Vec<Spanned<ClearingRule>>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Bank {
    pub(super) name: String,
    /// 8 or 11 characters each. An 8-character BIC, or one that ends in `XXX`, covers all branches.
    #[serde(default)]
    pub(super) bics: Vec<String>,
    /// The bank's clearing system member ids (`MmbId`), such as routing numbers or sort codes.
    #[serde(default)]
    pub(super) member_ids: Vec<String>,
    #[serde(default)]
    pub(super) accept_foreign_debtors: bool,
    #[serde(default)]
    pub(super) unique_account_numbers: bool,
    /// The IANA time zone that determines the bank's business day, for execution dates and statements.
    pub(super) time_zone: Option<Spanned<String>>,
}

/// Settings for duplicate detection.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct PaymentRules {
    /// Ignored. Stored mappings have it.
    #[serde(rename = "repeated")]
    _repeated: serde::de::IgnoredAny,
    pub(super) undated_window_days: u8,
}

impl Default for PaymentRules {
    fn default() -> Self {
        Self {
            _repeated: serde::de::IgnoredAny,
            undated_window_days: 7,
        }
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct OpeningSettings {
    pub(super) account: String,
    pub(super) code: u16,
}

impl Default for OpeningSettings {
    fn default() -> Self {
        Self {
            account: "OPENING-EQUITY".to_owned(),
            code: 3_900,
        }
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct TransferCodes {
    pub(super) payment: u16,
    pub(super) opening: u16,
    /// By `Purp` or `CtgyPurp`.
    pub(super) purpose: BTreeMap<String, u16>,
}

impl Default for TransferCodes {
    fn default() -> Self {
        Self {
            payment: 1,
            opening: 2,
            purpose: BTreeMap::new(),
        }
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct CurrencyRule {
    code: String,
    /// Default: the numeric code of ISO 4217.
    ledger: Option<u32>,
    /// Default: the minor units of ISO 4217.
    scale: Option<u8>,
    name: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OwnAccountRule {
    /// `?` matches any character.
    pub(super) iban_prefix: Option<String>,
    /// For identifiers other than IBANs.
    pub(super) scheme: Option<String>,
    /// `?` matches any character. An empty prefix matches the whole scheme.
    pub(super) id_prefix: Option<String>,
    pub(super) code: u16,
    #[serde(default)]
    pub(super) flags: Vec<FlagName>,
    /// An empty list allows all currencies.
    #[serde(default)]
    pub(super) currencies: Vec<String>,
    /// Stored mappings can have it. It is ignored, because every identifier may have one account per currency.
    #[serde(default, rename = "per_currency")]
    _per_currency: bool,
    /// Whether a payment opens a missing account instead of being rejected.
    #[serde(default)]
    pub(super) opened_by_payments: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ClearingRule {
    pub(super) agent: Option<String>,
    pub(super) iban_prefix: Option<String>,
    pub(super) currency: Option<String>,
    pub(super) account: String,
    pub(super) code: u16,
    #[serde(default)]
    pub(super) flags: Vec<FlagName>,
}

/// The flags that are allowed on accounts created on first use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FlagName {
    DebitsMustNotExceedCredits,
    CreditsMustNotExceedDebits,
    History,
}

impl FlagName {
    pub(super) fn flag(self) -> AccountFlags {
        match self {
            Self::DebitsMustNotExceedCredits => AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS,
            Self::CreditsMustNotExceedDebits => AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS,
            Self::History => AccountFlags::HISTORY,
        }
    }
}

/// A mapping file, with its currencies and overdraft accounts parsed.
pub(super) struct ParsedMapping {
    pub(super) file: MappingFile,
    pub(super) index: RuleIndex,
    pub(super) currencies: BTreeMap<String, Currency>,
    pub(super) overdraft_accounts: BTreeSet<AccountRef>,
}

pub(super) fn parse(text: &str) -> Result<ParsedMapping, LocatedError> {
    let mut file: MappingFile = toml::from_str(text).map_err(|error| {
        let line = error.span().map_or(0, |span| line_at(text, span.start));
        let field = error.span().map_or("", |span| key_at(text, span.start));
        LocatedError::new(
            line,
            field,
            error.message().lines().collect::<Vec<_>>().join("; "),
        )
    })?;
    let currencies = parse_currencies(text, &file)?;
    check_bank(text, &mut file)?;
    for (index, rule) in file.own.iter().enumerate() {
        let line = || line_at(text, rule.span().start);
        check_own_account_rule(rule.get_ref(), &currencies).map_err(|(field, message)| {
            LocatedError::new(line(), format!("own[{index}].{field}"), message)
        })?;
    }
    for (index, rule) in file.clearing.iter().enumerate() {
        let line = || line_at(text, rule.span().start);
        check_clearing_rule(rule.get_ref(), &currencies).map_err(|(field, message)| {
            LocatedError::new(line(), format!("clearing[{index}].{field}"), message)
        })?;
    }
    let index = RuleIndex::new(&file);
    let overdraft_accounts = parse_overdraft_accounts(text, &file, &index)?;
    Ok(ParsedMapping {
        file,
        index,
        currencies,
        overdraft_accounts,
    })
}

/// Parses the accounts that may be overdrawn. An entry that matches no rule could never apply, so it is an
/// error.
fn parse_overdraft_accounts(
    text: &str,
    file: &MappingFile,
    rules: &RuleIndex,
) -> Result<BTreeSet<AccountRef>, LocatedError> {
    let mut accounts = BTreeSet::new();
    for (index, spanned) in file.overdraft.iter().enumerate() {
        let given = spanned.get_ref();
        let invalid = |message: String| {
            let line = line_at(text, spanned.span().start);
            LocatedError::new(
                line,
                format!("overdraft[{index}]"),
                format!("{given:?} {message}"),
            )
        };
        let account = AccountRef::parse(given).map_err(|error| invalid(error.to_string()))?;
        if rules.own_rule(&account).is_none() {
            return Err(invalid(
                "does not match any [[own]] rule; write it as an IBAN or SCHEME:ID".to_owned(),
            ));
        }
        accounts.insert(account);
    }
    Ok(accounts)
}

fn line_at(text: &str, offset: usize) -> u64 {
    let before = text.as_bytes().get(..offset).unwrap_or(text.as_bytes());
    1 + before.iter().filter(|byte| **byte == b'\n').count() as u64
}

/// Returns the key on the line that contains the offset, if there is one.
fn key_at(text: &str, offset: usize) -> &str {
    let start = text
        .get(..offset)
        .and_then(|before| before.rfind('\n'))
        .map_or(0, |newline| newline + 1);
    let line = text
        .get(start..)
        .and_then(|rest| rest.lines().next())
        .unwrap_or("");
    line.split_once('=').map_or(line, |(key, _)| key).trim()
}

fn parse_currencies(text: &str, file: &MappingFile) -> Result<BTreeMap<String, Currency>, LocatedError> {
    let mut currencies: BTreeMap<String, Currency> = BTreeMap::new();
    let mut ledgers = BTreeSet::new();
    for (index, spanned) in file.currency.iter().enumerate() {
        let invalid = |field: &str, message: String| {
            Err(LocatedError::new(
                line_at(text, spanned.span().start),
                format!("currency[{index}].{field}"),
                message,
            ))
        };
        let rule = spanned.get_ref();
        let iso = iso4217::iso_currency(&rule.code);
        if rule.code.is_empty() || rule.code.len() > 16 {
            return invalid("code", "must have 1 to 16 bytes".to_owned());
        }
        let Some(ledger) = rule
            .ledger
            .or(iso.map(|iso| u32::from(iso.number)))
            .filter(|ledger| *ledger > 0)
        else {
            return invalid(
                "ledger",
                format!(
                    "{} is not in ISO 4217, so a ledger (not 0) must be given",
                    rule.code
                ),
            );
        };
        let Some(scale) = rule
            .scale
            .or(iso.map(|iso| iso.minor_units))
            .filter(|scale| *scale <= 18)
        else {
            return invalid("scale", format!("{} needs a scale from 0 to 18", rule.code));
        };
        let name = rule.name.clone();
        if name.as_ref().is_some_and(|it| it.len() > 128) {
            return invalid("name", "must have at most 128 bytes".to_owned());
        }
        if !ledgers.insert(ledger) {
            return invalid("ledger", format!("ledger {ledger} already has a currency"));
        }
        let currency = Currency {
            code: rule.code.clone(),
            ledger: LedgerId(ledger),
            scale,
            name,
        };
        if currencies.insert(rule.code.clone(), currency).is_some() {
            return invalid("code", format!("{} is defined twice", rule.code));
        }
    }
    Ok(currencies)
}

/// Validates the bank settings and normalizes bank identifiers, so that case and a trailing `XXX` do not
/// matter.
fn check_bank(text: &str, file: &mut MappingFile) -> Result<(), LocatedError> {
    for bic in &mut file.bank.bics {
        let Ok(valid) = identifiers::parse_stored_bic(bic) else {
            return Err(LocatedError::new(0, "bank.bics", format!("{bic:?} is not a BIC")));
        };
        *bic = valid;
    }
    for rule in &mut file.clearing {
        let rule = rule.get_mut();
        rule.agent = rule.agent.as_deref().map(|agent| bank_key(agent.trim()));
    }
    if let Some(zone) = &file.bank.time_zone
        && let Err(error) = jiff::tz::TimeZone::get(zone.get_ref())
    {
        let line = line_at(text, zone.span().start);
        return Err(LocatedError::new(line, "bank.time_zone", error.to_string()));
    }
    for (field, code) in [
        ("opening.code", file.opening.code),
        ("transfer_codes.payment", file.transfer_codes.payment),
        ("transfer_codes.opening", file.transfer_codes.opening),
    ] {
        if code == 0 {
            return Err(LocatedError::new(0, field, "must not be 0"));
        }
    }
    if let Some((purpose, _)) = file.transfer_codes.purpose.iter().find(|(_, code)| **code == 0) {
        return Err(LocatedError::new(
            0,
            format!("transfer_codes.purpose.{purpose}"),
            "must not be 0",
        ));
    }
    Ok(())
}

type FieldError = (&'static str, String);

fn check_own_account_rule(
    rule: &OwnAccountRule,
    currencies: &BTreeMap<String, Currency>,
) -> Result<(), FieldError> {
    match (&rule.iban_prefix, &rule.id_prefix) {
        (Some(prefix), None) => {
            let is_allowed = |c: char| c == '?' || c.is_ascii_uppercase() || c.is_ascii_digit();
            if prefix.len() < 5 || !prefix.chars().all(is_allowed) {
                let message =
                    "needs country, check digits (??) and bank code, in upper case, for example KZ??998";
                return Err(("iban_prefix", message.to_owned()));
            }
        }
        (None, Some(_)) => {}
        _ => {
            return Err((
                "iban_prefix",
                "exactly one of iban_prefix and id_prefix must be given".to_owned(),
            ));
        }
    }
    if rule.scheme.is_some() && rule.id_prefix.is_none() {
        return Err(("scheme", "requires id_prefix".to_owned()));
    }
    check_code_and_flags(rule.code, &rule.flags)?;
    match rule
        .currencies
        .iter()
        .find(|code| !currencies.contains_key(*code))
    {
        Some(code) => Err(("currencies", format!("{code:?} is not defined in [[currency]]"))),
        None => Ok(()),
    }
}

fn check_clearing_rule(
    rule: &ClearingRule,
    currencies: &BTreeMap<String, Currency>,
) -> Result<(), FieldError> {
    if rule.account.is_empty() || rule.account.len() > 70 {
        return Err(("account", "must have 1 to 70 bytes".to_owned()));
    }
    check_code_and_flags(rule.code, &rule.flags)?;
    match rule
        .currency
        .as_ref()
        .filter(|code| !currencies.contains_key(*code))
    {
        Some(code) => Err(("currency", format!("{code:?} is not defined in [[currency]]"))),
        None => Ok(()),
    }
}

fn check_code_and_flags(code: u16, flags: &[FlagName]) -> Result<(), FieldError> {
    if code == 0 {
        return Err(("code", "must not be 0".to_owned()));
    }
    let exclusive_flags = [
        FlagName::DebitsMustNotExceedCredits,
        FlagName::CreditsMustNotExceedDebits,
    ];
    if exclusive_flags.iter().all(|flag| flags.contains(flag)) {
        return Err((
            "flags",
            "debits_must_not_exceed_credits and credits_must_not_exceed_debits are mutually exclusive"
                .to_owned(),
        ));
    }
    Ok(())
}
