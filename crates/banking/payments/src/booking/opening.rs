//! Books opening balances from CSV with the columns `account`, `currency`, `amount` and optionally `name`.
//!
//! An account has one opening balance per currency, permanently. An amount of 0 only opens the account, a
//! negative one debits it, and `clearing:NAME` names a clearing account.

use crate::booking::accounts::{AccountCache, AccountOpener};
use crate::booking::import::describe_ledgers;
use crate::planning::directory_reader::DirectoryReader;
use crate::planning::resolve::look_up_transfers;
use crate::readers::csv_reader;
use crate::readers::csv_reader::{AmountFormat, Schema, SkippedRows, Table};
use ledger::{AccountId, Amount, CreateTransferResult, Transfer, TransferId};
use payment_model::directory::Directory;
use payment_model::outcome::rejected_outcome;
use payment_model::port::{NAME_CHARS_MAX, check_result_count, split_requests};
use payment_model::{
    AccountNumber, AccountRef, AmountError, Currency, LedgerPort, LocatedError, MappedAccount, Mapping,
    NewTransfer, Outcome, PaymentsError, Progress, Reason, Stage, UnmappedReason, ids,
};
use std::collections::{BTreeSet, HashMap};

const COLUMNS: &[&str] = &["account", "currency", "amount", "name"];
const REQUIRED_COLUMN_COUNT: usize = 3;
const ALIAS_CHARS_MAX: usize = 70;

/// The first name of an account. It must not replace a label that the account already has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialLabel {
    pub account: AccountId,
    pub name: String,
    /// The account's IBAN or number. The bank's internal accounts have none.
    pub alias: Option<String>,
}

/// One opening balance and its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpeningReport {
    /// The line in the file.
    pub line: u64,
    /// The account as written in the file.
    pub account: String,
    /// The currency code of the row.
    pub currency: String,
    pub outcome: Outcome,
    /// Set if the row has a name and was not refused. The caller stores it.
    pub label: Option<InitialLabel>,
}

struct PlannedOpening {
    report_index: usize,
    account: MappedAccount,
    equity_account: MappedAccount,
    new_transfer: NewTransfer,
}

impl PlannedOpening {
    fn debit(&self) -> &MappedAccount {
        self.account_with_id(self.new_transfer.transfer.debit_account_id)
    }

    fn credit(&self) -> &MappedAccount {
        self.account_with_id(self.new_transfer.transfer.credit_account_id)
    }

    fn account_with_id(&self, id: AccountId) -> &MappedAccount {
        if self.account.id() == id {
            &self.account
        } else {
            &self.equity_account
        }
    }
}

/// Books opening balances. The import is idempotent, and a changed amount is rejected. Skipped rows are added
/// to `notes`.
///
/// # Errors
/// Fails if the file as a whole is invalid, a total does not match, or a ledger request fails.
pub fn import_opening_balances(
    bytes: &[u8],
    mapping: &Mapping,
    port: &mut dyn LedgerPort,
    progress: &mut dyn FnMut(Progress),
    notes: &mut Vec<String>,
) -> Result<Vec<OpeningReport>, PaymentsError> {
    import_dated_opening_balances(bytes, mapping, None, port, progress, notes)
}

/// An accounting date, as transfers store it.
#[derive(Clone, Copy, Debug)]
pub struct OpeningDate {
    pub user_data_64: u64,
    pub user_data_32: u32,
    /// Whether its period is closed, so that no new balance can have it.
    pub is_closed: bool,
}

/// Like [`import_opening_balances`], with an accounting date. A balance that has another date is rejected.
///
/// # Errors
/// Like [`import_opening_balances`].
pub fn import_dated_opening_balances(
    bytes: &[u8],
    mapping: &Mapping,
    date: Option<OpeningDate>,
    port: &mut dyn LedgerPort,
    progress: &mut dyn FnMut(Progress),
    notes: &mut Vec<String>,
) -> Result<Vec<OpeningReport>, PaymentsError> {
    let mapping = &mapping.with_directory(read_directory(bytes, mapping, port)?);
    let mut table = open_table(bytes, mapping)?;
    let mut reports = Vec::new();
    let mut planned = Vec::new();
    let mut line_by_id: HashMap<TransferId, u64> = HashMap::new();
    let mut skipped_rows = SkippedRows::default();
    while let Some(row) = table.next()? {
        if skipped_rows.should_skip(&row, mapping) {
            continue;
        }
        let cell = |column| row.get(column).unwrap_or("").to_owned();
        let (line, account, currency) = (
            row.line,
            cell("account"),
            csv_reader::row_currency(&row, mapping).unwrap_or_default(),
        );
        let plan = match &row.error {
            Some(error) => Err((Reason::FileFormat, "", error.clone())),
            None => plan_opening(
                mapping,
                &account,
                &currency,
                &cell("amount"),
                row.amounts,
                reports.len(),
            ),
        };
        let mut label = None;
        let plan = plan.and_then(|plan| {
            label = initial_label(plan.account.id(), &account, &cell("name"))?;
            Ok(plan)
        });
        let plan = plan.and_then(
            |plan| match line_by_id.insert(plan.new_transfer.transfer.id, line) {
                None => Ok(plan),
                Some(first_line) => Err((
                    Reason::Duplicate,
                    "account",
                    format!("this account already has an opening balance at line {first_line}"),
                )),
            },
        );
        let outcome = match plan {
            Ok(plan) => {
                planned.push(plan);
                Outcome::Pending
            }
            Err((reason, column, text)) => Outcome::Refused(vec![row.issue(column, reason, text)]),
        };
        reports.push(OpeningReport {
            label: label.filter(|_| outcome == Outcome::Pending),
            line,
            account,
            currency,
            outcome,
        });
    }
    let (skipped_notes, total_mismatch) = skipped_rows.finish();
    if let Some(issue) = total_mismatch {
        return Err(PaymentsError::Csv(LocatedError::new(
            issue.line, issue.path, issue.text,
        )));
    }
    notes.extend(skipped_notes);
    // This takes no lock. It notifies the node that the following lookups belong to an import.
    port.lock(&[])
        .or_else(|error| if error.is_denied { Ok(()) } else { Err(error) })?;
    book_openings(mapping, planned, date, &mut reports, port, progress)?;
    Ok(reports)
}

fn read_directory(
    bytes: &[u8],
    mapping: &Mapping,
    port: &mut dyn LedgerPort,
) -> Result<Directory, PaymentsError> {
    let mut table = open_table(bytes, mapping)?;
    let mut reader = DirectoryReader::new(port);
    while let Some(row) = table.next()? {
        if let Ok(account) = AccountRef::parse(row.get("account").unwrap_or(""))
            && let Some(currency) =
                csv_reader::row_currency(&row, mapping).and_then(|it| mapping.currency(&it))
            && mapping.is_own(&account)
        {
            reader.add(AccountNumber::new(&account, &currency.code))?;
        }
    }
    reader.finish()
}

type RowError = (Reason, &'static str, String);

/// A mapping may tell imports to ignore the `name` column.
fn open_table<'a>(bytes: &'a [u8], mapping: &Mapping) -> Result<Table<'a>, PaymentsError> {
    let options = mapping.csv_options();
    let columns = match options.is_ignored("name") {
        true => &COLUMNS[..REQUIRED_COLUMN_COUNT],
        false => COLUMNS,
    };
    let schema = Schema {
        options,
        columns,
        required_count: REQUIRED_COLUMN_COUNT,
    };
    Table::from_bytes(bytes, mapping.csv_encoding()?, schema, |row| {
        let currency = csv_reader::row_currency(row, mapping).and_then(|it| mapping.currency(&it));
        currency.is_some_and(|it| map_account(mapping, row.get("account").unwrap_or(""), it).is_ok())
    })
}

fn initial_label(account: AccountId, reference: &str, name: &str) -> Result<Option<InitialLabel>, RowError> {
    let name = name.trim();
    if name.chars().count() > NAME_CHARS_MAX || name.contains(char::is_control) {
        let text = format!("a name must be one line of at most {NAME_CHARS_MAX} characters");
        return Err((Reason::FileFormat, "name", text));
    }
    if card_numbers::contains(name) {
        return Err((
            Reason::Narrative,
            "name",
            "the name holds a card number".to_owned(),
        ));
    }
    let alias = AccountRef::parse(reference).ok().map(|parsed| parsed.to_string());
    let is_alias =
        |alias: &String| !reference.starts_with("clearing:") && alias.chars().count() <= ALIAS_CHARS_MAX;
    Ok((!name.is_empty()).then(|| InitialLabel {
        account,
        name: name.to_owned(),
        alias: alias.filter(is_alias),
    }))
}

fn plan_opening(
    mapping: &Mapping,
    account_name: &str,
    currency_code: &str,
    amount: &str,
    format: AmountFormat,
    report_index: usize,
) -> Result<PlannedOpening, RowError> {
    let unknown_currency = || {
        (
            Reason::UnknownCurrency,
            "currency",
            format!("currency {currency_code:?} is not defined in the mapping"),
        )
    };
    let currency = mapping.currency(currency_code).ok_or_else(unknown_currency)?;
    let account = map_account(mapping, account_name, currency)?;
    let parsed = format
        .parse_signed(amount, currency_code)
        .and_then(|signed| Ok((signed.is_negative, signed.amount.to_minor(currency.scale)?)));
    let (is_negative, minor_units) = parsed.map_err(|error| {
        let text = match error {
            AmountError::NotADecimal => {
                format!("{amount:?} is not an amount in {currency_code}; write 1250.50 or -1250.50")
            }
            error => format!("{amount:?} {error}"),
        };
        (Reason::InvalidAmount, "amount", text)
    })?;
    let equity_account = mapping.opening_account(currency);
    let (debit, credit) = if is_negative {
        (account.id(), equity_account.id())
    } else {
        (equity_account.id(), account.id())
    };
    let transfer = Transfer {
        id: ids::opening_id(account.id()),
        debit_account_id: debit,
        credit_account_id: credit,
        amount: minor_units,
        ledger: currency.ledger,
        code: mapping.opening_code(),
        ..Transfer::default()
    };
    let metadata = Some("{\"remittance\":\"opening balance\"}".to_owned());
    Ok(PlannedOpening {
        report_index,
        account,
        equity_account,
        new_transfer: NewTransfer { transfer, metadata },
    })
}

fn map_account(mapping: &Mapping, name: &str, currency: &Currency) -> Result<MappedAccount, RowError> {
    let invalid = |text: String| (Reason::IncorrectAccountNumber, "account", text);
    let mapped = match name.strip_prefix("clearing:") {
        Some(clearing) => mapping.clearing_by_name(clearing, currency),
        None => {
            let account = AccountRef::parse(name).map_err(|error| invalid(format!("{name:?} {error}")))?;
            mapping.own_account(&account, None, currency)
        }
    };
    mapped.map_err(|error| match error {
        UnmappedReason::NoRule => invalid(format!("{name:?} is not an account of this bank")),
        UnmappedReason::CurrencyNotHeld | UnmappedReason::CurrencyMismatch => {
            invalid(format!("{name:?} is not held in {}", currency.code))
        }
    })
}

fn book_openings(
    mapping: &Mapping,
    planned: Vec<PlannedOpening>,
    date: Option<OpeningDate>,
    reports: &mut [OpeningReport],
    port: &mut dyn LedgerPort,
    progress: &mut dyn FnMut(Progress),
) -> Result<(), PaymentsError> {
    let ledgers: BTreeSet<_> = planned
        .iter()
        .map(|plan| plan.new_transfer.transfer.ledger)
        .collect();
    describe_ledgers(mapping, port, ledgers)?;
    let mut accounts = AccountCache::default();
    let used_accounts = planned
        .iter()
        .flat_map(|plan| [&plan.account, &plan.equity_account]);
    accounts.load_and_open(port, used_accounts, AccountOpener::Bank)?;
    accounts.load_overdrafts(
        port,
        planned
            .iter()
            .map(|plan| (plan.debit().id(), plan.new_transfer.transfer.amount)),
    )?;
    // Existing transfers are not resent: the journal would permanently store even a request that changes
    // nothing.
    let stored = look_up_transfers(port, planned.iter().map(|plan| plan.new_transfer.transfer.id))?;
    let total = planned.len() as u64;
    let mut to_send = Vec::new();
    for mut plan in planned {
        if let Some(date) = date {
            let transfer = &mut plan.new_transfer.transfer;
            (transfer.user_data_64, transfer.user_data_32) = (date.user_data_64, date.user_data_32);
        }
        let report = &mut reports[plan.report_index];
        let unusable_reason = accounts
            .unusable_reason(&plan.account)
            .or_else(|| accounts.unusable_reason(&plan.equity_account));
        match (unusable_reason, stored.get(&plan.new_transfer.transfer.id)) {
            (Some(text), _) => report.refuse(Reason::Narrative, text.to_owned()),
            (None, Some(booked))
                if date.is_some_and(|it| it.user_data_32 != booked.transfer.user_data_32) =>
            {
                let text =
                    "the account already has an opening balance with another date, which cannot be changed";
                report.refuse(Reason::Duplicate, text.to_owned());
            }
            (None, Some(booked))
                if has_same_accounts_and_amount(&booked.transfer, &plan.new_transfer.transfer) =>
            {
                report.outcome = Outcome::AlreadySettled;
            }
            (None, Some(_)) => {
                let text = "the account already has a different opening balance, which cannot be changed; book \
                            the difference as a payment";
                report.refuse(Reason::Duplicate, text.to_owned());
            }
            // A zero balance only opens the account, which has already been done.
            (None, None) if plan.new_transfer.transfer.amount == Amount(0) => {
                report.outcome = Outcome::Settled
            }
            (None, None) if date.is_some_and(|it| it.is_closed) => {
                report.refuse(
                    Reason::Narrative,
                    "the opening date is in a closed period".to_owned(),
                );
            }
            // A rejection by the ledger could never be corrected, so transfers that it would reject are not
            // sent.
            (None, None) => {
                match accounts.reserve(plan.debit(), plan.credit(), plan.new_transfer.transfer.amount) {
                    Ok(()) => to_send.push(plan),
                    Err((reason, text)) => report.refuse(reason, text),
                }
            }
        }
    }
    let mut done = total - to_send.len() as u64;
    for request in split_requests(&to_send, |plan| plan.new_transfer.metadata.as_deref()) {
        let transfers: Vec<NewTransfer> = request.iter().map(|plan| plan.new_transfer.clone()).collect();
        let replies = port.create_transfers(&transfers)?;
        check_result_count("transfers", transfers.len(), replies.len())?;
        for (plan, reply) in request.iter().zip(&replies) {
            let report = &mut reports[plan.report_index];
            match payment_model::outcome::rejection_reason(reply.result) {
                None if reply.result == CreateTransferResult::Exists => {
                    report.outcome = Outcome::AlreadySettled
                }
                None => report.outcome = Outcome::Settled,
                Some((reason, text)) => report.refuse(reason, text),
            }
        }
        done += request.len() as u64;
        progress(Progress {
            stage: Stage::Booking,
            done,
            total,
        });
    }
    Ok(())
}

fn has_same_accounts_and_amount(stored: &Transfer, planned: &Transfer) -> bool {
    let key = |transfer: &Transfer| {
        (
            transfer.debit_account_id,
            transfer.credit_account_id,
            transfer.amount,
        )
    };
    key(stored) == key(planned)
}

impl OpeningReport {
    fn refuse(&mut self, reason: Reason, text: String) {
        self.outcome = rejected_outcome(self.line, "", reason, text);
        self.label = None;
    }
}
