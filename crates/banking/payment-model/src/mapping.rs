//! The mapping file, which defines the bank's own accounts, the clearing accounts for other banks, and the
//! currencies.
//!
//! Validation errors name the file, line and field. This module must not depend on payments.

mod csv;
mod file;
mod prefixes;
mod rule_index;

use crate::ids::{self};
use crate::{AccountKind, AccountRef, Agent, NewAccount, PaymentsError};
pub use csv::CSV_COLUMNS;
pub use csv::{CsvOptions, ThousandsSeparator};
use file::{Bank, ClearingRule, MappingFile, OwnAccountRule};
use jiff::tz::TimeZone;
use ledger::{Account, AccountFlags, AccountId, Code, LedgerDescription, LedgerId};
use prefixes::matches_prefix;
use rule_index::RuleIndex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use text_input::NamedEncoding;

/// A currency that payments may use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Currency {
    /// The code used in payment files.
    pub code: String,
    pub ledger: LedgerId,
    /// The number of decimals in amounts.
    pub scale: u8,
    /// The ledger's name, if the mapping states one.
    pub name: Option<String>,
}

impl Currency {
    /// The description to store in the ledger. Unless the mapping states a name, a ledger that is among `stored` keeps its own, and
    /// any other is named after the currency.
    #[must_use]
    pub fn description(&self, stored: &[LedgerDescription]) -> LedgerDescription {
        let current = stored.iter().find(|it| it.ledger == self.ledger);
        let name = self.name.as_ref().or(current.map(|it| &it.name));
        LedgerDescription {
            ledger: self.ledger,
            name: name.unwrap_or(&self.code).clone(),
            currency: self.code.clone(),
            scale: self.scale,
        }
    }
}

/// Why an account identifier does not map to a ledger account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnmappedReason {
    /// Neither one of the bank's own nor reachable through a clearing account.
    NoRule,
    /// The account belongs to the bank, but is not held in that currency.
    CurrencyNotHeld,
    /// The account's stated currency differs from the payment's.
    CurrencyMismatch,
}

/// A validated mapping file. Its clones share the rules.
#[derive(Clone, Debug)]
pub struct Mapping {
    file: Arc<MappingFile>,
    index: Arc<RuleIndex>,
    currencies: Arc<BTreeMap<String, Currency>>,
    overdraft_accounts: Arc<BTreeSet<AccountRef>>,
    time_zone: Option<String>,
    /// The encoding that the user has named for one import. It overrides `csv.encoding`.
    pub encoding: Option<NamedEncoding>,
    /// Empty, except during an import.
    pub directory: crate::directory::Directory,
    /// Enabled only during an import, so that no number outlives it.
    pub ids: ids::IdCache,
}

/// The ledger account that an identifier maps to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MappedAccount {
    pub kind: AccountKind,
    /// The account to create if it is missing.
    pub definition: NewAccount,
    /// Whether a payment may create the account.
    pub opened_by_payments: bool,
    pub number_state: crate::NumberState,
    /// The name that the account gets if it is opened.
    pub holder_name: Option<String>,
}

/// Which bank holds an account, according to the agent given with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BankMatch {
    /// This bank.
    ThisBank,
    OtherBank,
    /// No bank is given, or the mapping cannot recognize its identifier.
    Unknown,
}

impl MappedAccount {
    #[must_use]
    pub fn id(&self) -> AccountId {
        self.definition.account.id
    }
}

impl Mapping {
    /// Reads and checks a mapping file.
    ///
    /// # Errors
    /// [`PaymentsError::Mapping`] with file, line and field.
    pub fn read(path: &Path) -> Result<Self, PaymentsError> {
        let file = path.display().to_string();
        let text = toml_file::read_to_string(path).map_err(|error| PaymentsError::Mapping {
            file: file.clone(),
            location: crate::LocatedError::new(0, "", format!("cannot be read: {error}")),
        })?;
        Self::parse(&text, &file)
    }

    /// Bounds the memory that [`Mapping::parse`] takes. It has no checkpoint, because a payment may need the stored mapping.
    #[must_use]
    pub fn parse_bytes_max(text: &str) -> usize {
        const BYTES_PER_TABLE: usize = 1_200;
        const BYTES_PER_LETTER: usize = 128;
        text.matches(['.', '{', '[']).count() * BYTES_PER_TABLE + text.len() * BYTES_PER_LETTER
    }

    /// Parses and validates the text of a mapping file. `name` is used in error messages.
    ///
    /// # Errors
    /// See [`Mapping::read`].
    pub fn parse(text: &str, name: &str) -> Result<Self, PaymentsError> {
        let file::ParsedMapping {
            file,
            index,
            currencies,
            overdraft_accounts,
        } = file::parse(text).map_err(|location| PaymentsError::Mapping {
            file: name.to_owned(),
            location,
        })?;
        Ok(Self {
            time_zone: file.bank.time_zone.as_ref().map(|it| it.get_ref().clone()),
            file: Arc::new(file),
            index: Arc::new(index),
            currencies: Arc::new(currencies),
            overdraft_accounts: Arc::new(overdraft_accounts),
            encoding: None,
            directory: Default::default(),
            ids: Default::default(),
        })
    }

    /// Returns the currency with this code, if the mapping defines it.
    #[must_use]
    pub fn currency(&self, code: &str) -> Option<&Currency> {
        self.currencies.get(code)
    }

    /// Returns the currency of a ledger.
    #[must_use]
    pub fn currency_of_ledger(&self, ledger: LedgerId) -> Option<&Currency> {
        self.currencies
            .values()
            .find(|currency| currency.ledger == ledger)
    }

    /// All currencies, by code.
    pub fn currencies(&self) -> impl Iterator<Item = &Currency> + Clone {
        self.currencies.values()
    }

    #[must_use]
    pub fn bank_name(&self) -> &str {
        &self.file.bank.name
    }

    /// The bank's first BIC, for statements and reports.
    #[must_use]
    pub fn bank_bic(&self) -> Option<&str> {
        self.file.bank.bics.first().map(String::as_str)
    }

    /// Identifies the bank by its BIC, or else by its clearing system member id.
    #[must_use]
    pub fn match_bank(&self, agent: &Agent) -> BankMatch {
        let Bank { bics, member_ids, .. } = &self.file.bank;
        let to_match = |is_ours: bool| {
            if is_ours {
                BankMatch::ThisBank
            } else {
                BankMatch::OtherBank
            }
        };
        match (&agent.bic, &agent.member_id) {
            (Some(bic), _) if !bics.is_empty() => to_match(self.index.has_bic(bic)),
            (_, Some(id)) if !member_ids.is_empty() => to_match(self.index.has_member_id(id)),
            _ => BankMatch::Unknown,
        }
    }

    /// The name of the time zone that determines the bank's business day. `None` means UTC.
    #[must_use]
    pub fn time_zone_name(&self) -> Option<&str> {
        self.time_zone.as_deref()
    }

    /// Replaces the mapping's own zone with the ledger's.
    ///
    /// # Errors
    /// Fails if this machine does not know the zone.
    pub fn set_time_zone(&mut self, name: &str) -> Result<(), jiff::Error> {
        TimeZone::get(name)?;
        self.time_zone = Some(name.to_owned());
        Ok(())
    }

    /// The bank's time zone.
    #[must_use]
    pub fn zone(&self) -> TimeZone {
        // The name was validated when the mapping was read.
        self.time_zone_name()
            .and_then(|name| TimeZone::get(name).ok())
            .unwrap_or(TimeZone::UTC)
    }

    /// How many days apart two equal payments may be and still match, if one of them has no execution date.
    #[must_use]
    pub fn undated_window_days(&self) -> u8 {
        self.file.payments.undated_window_days
    }

    /// Whether an account number means the same account at every branch.
    #[must_use]
    pub fn has_unique_account_numbers(&self) -> bool {
        self.file.bank.unique_account_numbers
    }

    /// Whether payments from accounts at other banks are accepted and booked through clearing.
    #[must_use]
    pub fn accepts_foreign_debtors(&self) -> bool {
        self.file.bank.accept_foreign_debtors
    }

    /// Whether the account is one of the bank's own.
    #[must_use]
    pub fn is_own(&self, account: &AccountRef) -> bool {
        self.own_rule(account).is_some()
    }

    /// The transfer code for a payment with the given purpose.
    #[must_use]
    pub fn payment_code(&self, purpose: Option<&str>) -> Code {
        let codes = &self.file.transfer_codes;
        Code(
            purpose
                .and_then(|purpose| codes.purpose.get(purpose).copied())
                .unwrap_or(codes.payment),
        )
    }

    /// The transfer code for opening balances.
    #[must_use]
    pub fn opening_code(&self) -> Code {
        Code(self.file.transfer_codes.opening)
    }

    /// Maps one of the bank's own account identifiers to a ledger account.
    ///
    /// # Errors
    /// Fails if the account does not belong to the bank, or is not held in that currency.
    pub fn own_account(
        &self,
        account: &AccountRef,
        stated_currency: Option<&str>,
        currency: &Currency,
    ) -> Result<MappedAccount, UnmappedReason> {
        let rule = self.own_rule(account).ok_or(UnmappedReason::NoRule)?;
        if stated_currency.is_some_and(|named| named != currency.code) {
            return Err(UnmappedReason::CurrencyMismatch);
        }
        if !rule.currencies.is_empty() && !rule.currencies.contains(&currency.code) {
            return Err(UnmappedReason::CurrencyNotHeld);
        }
        let mut flags = account_flags(&rule.flags);
        if self.overdraft_accounts.contains(account) {
            flags -= AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS;
        }
        Ok(self.apply_directory(MappedAccount {
            opened_by_payments: rule.opened_by_payments,
            ..new_mapped_account(&self.ids, AccountKind::Own, account, currency, rule.code, flags)
        }))
    }

    /// Returns the clearing account for an account at another bank. The most specific rule wins: the longest
    /// agent prefix, then the longest IBAN prefix, then a rule that names the currency.
    ///
    /// # Errors
    /// Fails if no rule matches.
    pub fn clearing_account(
        &self,
        agent: &Agent,
        account: Option<&AccountRef>,
        currency: &Currency,
    ) -> Result<MappedAccount, UnmappedReason> {
        let iban = account
            .filter(|account| matches!(account, AccountRef::Iban(_)))
            .map(AccountRef::id);
        let bank_keys = [&agent.bic, &agent.member_id].map(|id| id.as_deref().map(bank_key));
        let applies = |rule: &ClearingRule| {
            bank_keys
                .iter()
                .any(|key| matches_optional_prefix(&rule.agent, key.as_deref()))
                && matches_optional_prefix(&rule.iban_prefix, iban)
                && rule.currency.as_ref().is_none_or(|code| *code == currency.code)
        };
        let mut best = None;
        self.index
            .for_each_clearing_candidate(&bank_keys, iban, |position| {
                let rule = self.file.clearing[position].get_ref();
                best = best.max(applies(rule).then(|| (specificity(rule), position)));
            });
        let (_, position) = best.ok_or(UnmappedReason::NoRule)?;
        Ok(self.clearing_account_for_rule(self.file.clearing[position].get_ref(), currency))
    }

    /// A clearing account by its name, for opening balances.
    ///
    /// # Errors
    /// Fails if no rule has that name.
    pub fn clearing_by_name(&self, name: &str, currency: &Currency) -> Result<MappedAccount, UnmappedReason> {
        let rules = || {
            self.file
                .clearing
                .iter()
                .map(toml::Spanned::get_ref)
                .filter(|rule| rule.account == name)
        };
        if rules().next().is_none() {
            return Err(UnmappedReason::NoRule);
        }
        let rule = rules().find(|rule| rule.currency.as_ref().is_none_or(|code| *code == currency.code));
        rule.map(|rule| self.clearing_account_for_rule(rule, currency))
            .ok_or(UnmappedReason::CurrencyNotHeld)
    }

    /// The account against which opening balances are booked.
    #[must_use]
    pub fn opening_account(&self, currency: &Currency) -> MappedAccount {
        let opening = &self.file.opening;
        let account = AccountRef::Other {
            scheme: String::new(),
            id: opening.account.clone(),
        };
        new_mapped_account(
            &self.ids,
            AccountKind::Opening,
            &account,
            currency,
            opening.code,
            AccountFlags::empty(),
        )
    }

    /// The ids that the clearing accounts have in any of the currencies.
    #[must_use]
    pub fn clearing_account_ids(&self) -> Vec<AccountId> {
        let mut accounts = Vec::new();
        for rule in &self.file.clearing {
            for currency in self.currencies() {
                accounts.push(self.clearing_account_for_rule(rule.get_ref(), currency).id());
            }
        }
        accounts
    }

    fn clearing_account_for_rule(&self, rule: &ClearingRule, currency: &Currency) -> MappedAccount {
        let account = AccountRef::Other {
            scheme: String::new(),
            id: rule.account.clone(),
        };
        new_mapped_account(
            &self.ids,
            AccountKind::Clearing,
            &account,
            currency,
            rule.code,
            account_flags(&rule.flags),
        )
    }

    fn own_rule(&self, account: &AccountRef) -> Option<&OwnAccountRule> {
        Some(self.file.own[self.index.own_rule(account)?].get_ref())
    }
}

fn matches_optional_prefix(pattern: &Option<String>, given: Option<&str>) -> bool {
    pattern
        .as_ref()
        .is_none_or(|pattern| given.is_some_and(|given| matches_prefix(pattern, given)))
}

/// Normalizes a bank identifier: upper case, without the optional `XXX` suffix of a head office.
fn bank_key(id: &str) -> String {
    let id = id.to_ascii_uppercase();
    match id.strip_suffix("XXX") {
        Some(office) if id.len() == 11 => office.to_owned(),
        _ => id,
    }
}

fn specificity(rule: &ClearingRule) -> (usize, usize, bool) {
    let length = |pattern: &Option<String>| pattern.as_ref().map_or(0, String::len);
    (
        length(&rule.agent),
        length(&rule.iban_prefix),
        rule.currency.is_some(),
    )
}

fn account_flags(names: &[file::FlagName]) -> AccountFlags {
    names.iter().map(|name| name.flag()).collect()
}

fn new_mapped_account(
    ids: &ids::IdCache,
    kind: AccountKind,
    account: &AccountRef,
    currency: &Currency,
    code: u16,
    flags: AccountFlags,
) -> MappedAccount {
    let metadata_key = kind.metadata_key();
    let json_string = |text: &str| serde_json::to_string(text).expect("a string serializes");
    let metadata = format!(
        "{{\"{metadata_key}\":{},\"currency\":{}}}",
        json_string(&account.to_string()),
        json_string(&currency.code)
    );
    let ledger_account = Account {
        id: ids.account_id(kind, account, &currency.code),
        user_data_128: ids.account_reference(kind, account),
        user_data_32: kind as u32,
        ledger: currency.ledger,
        code: Code(code),
        flags,
        ..Account::default()
    };
    MappedAccount {
        kind,
        definition: NewAccount {
            account: ledger_account,
            metadata: Some(metadata),
        },
        opened_by_payments: true,
        number_state: crate::NumberState::Derived,
        holder_name: None,
    }
}
