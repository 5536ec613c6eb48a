//! The exported files, their columns, and the conversion of accounts and transfers to rows.
//!
//! A record holds only what its row shows. Its attributes come before its ids, so that its derived order
//! groups the rows that look alike.

use super::rounding::{TimeUnit, round_amount};
use super::{HistoryEntry, KeyedHash, Options};
use external_sort::Record;
use ledger::{Account, AccountFlags, LedgerDescription, TransferFlags};
use std::io::{self, Read, Write};

/// What an export does to a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    /// Replaced with a keyed hash.
    Replaced,
    /// Rounded down to [`Options::time_unit`].
    RoundedTime,
    /// Rounded to [`Options::amount_digits`].
    RoundedAmount,
    /// Copied.
    Kept,
}

/// A column of an exported file.
#[derive(Clone, Copy, Debug)]
pub struct Column {
    /// The name in the header row.
    pub name: &'static str,
    /// The gRPC field that it is derived from, as the classification table names it.
    pub source: &'static str,
    /// What is done to that field.
    pub treatment: Treatment,
    /// Its description in the export's README.
    pub meaning: &'static str,
}

/// An exported CSV file.
#[derive(Clone, Copy, Debug)]
pub struct File {
    /// The file's name.
    pub name: &'static str,
    /// The columns, in order.
    pub columns: &'static [Column],
}

const fn column(
    name: &'static str,
    source: &'static str,
    treatment: Treatment,
    meaning: &'static str,
) -> Column {
    Column {
        name,
        source,
        treatment,
        meaning,
    }
}

/// Every exported CSV file.
pub const FILES: [File; 3] = [ACCOUNTS, TRANSFERS, LEDGERS];

/// One row for each account. Balances and the `closed` flag are left out, because a node returns only their
/// current values, and exact balances would undo the rounding of amounts.
#[rustfmt::skip]
pub const ACCOUNTS: File = File {
    name: "accounts.csv",
    columns: &[
        column("id", "shanraq.v1.Account.id", Treatment::Replaced, "The account."),
        column("created", "shanraq.v1.Account.timestamp", Treatment::RoundedTime, "When it was created."),
        column("ledger", "shanraq.v1.Account.ledger", Treatment::Kept, "Its ledger."),
        column("code", "shanraq.v1.Account.code", Treatment::Kept, "Its code in the chart of accounts."),
        column("balance_limit", "shanraq.v1.Account.flags", Treatment::Kept,
            "`debits_must_not_exceed_credits`, `credits_must_not_exceed_debits`, or empty."),
    ],
};

/// One row for each transfer and expiry. A hold's timeout is left out, because together with the period of
/// its expiry it would narrow down its time.
#[rustfmt::skip]
pub const TRANSFERS: File = File {
    name: "transfers.csv",
    columns: &[
        column("id", "shanraq.v1.Transfer.id", Treatment::Replaced, "The transfer. Empty for an expiry."),
        column("time", "shanraq.v1.Transfer.timestamp", Treatment::RoundedTime, "When it was applied."),
        column("ledger", "shanraq.v1.Transfer.ledger", Treatment::Kept, "The ledger of both accounts."),
        column("code", "shanraq.v1.Transfer.code", Treatment::Kept, "Its category."),
        column("kind", "shanraq.v1.Transfer.flags", Treatment::Kept,
            "`transfer` and `post` move money. `pending` holds it. `void` and `expiry` release a hold."),
        column("amount", "shanraq.v1.Transfer.amount", Treatment::RoundedAmount, "In minor units."),
        column("debit_account_id", "shanraq.v1.Transfer.debit_account_id", Treatment::Replaced, "The debited account."),
        column("credit_account_id", "shanraq.v1.Transfer.credit_account_id", Treatment::Replaced, "The credited account."),
        column("pending_id", "shanraq.v1.Transfer.pending_id", Treatment::Replaced,
            "The hold that a `post`, `void` or `expiry` ends."),
    ],
};

/// One row for each ledger.
#[rustfmt::skip]
pub const LEDGERS: File = File {
    name: "ledgers.csv",
    columns: &[
        column("ledger", "shanraq.v1.LedgerDescription.ledger", Treatment::Kept, "The ledger's number."),
        column("currency", "shanraq.v1.LedgerDescription.currency", Treatment::Kept, "Its currency, if it has one."),
        column("scale", "shanraq.v1.LedgerDescription.scale", Treatment::Kept, "Its decimal places: 2 if 1250 means 12.50."),
    ],
};

/// The letters that separate the two id spaces, in the hash's input and in the files.
const ACCOUNT_PREFIX: u8 = b'a';
const TRANSFER_PREFIX: u8 = b't';

/// A replaced id, or 0 for none.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pseudonym(u128);

impl Pseudonym {
    /// The prefix also keeps a spreadsheet from reading the id as a number.
    fn cell(self, prefix: u8) -> String {
        match self.0 {
            0 => String::new(),
            hash => format!("{}{hash:032x}", char::from(prefix)),
        }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AccountRecord {
    period_start_s: u64,
    ledger: u32,
    code: u16,
    limit_flags: u16,
    id: Pseudonym,
}

impl AccountRecord {
    pub fn attributes(&self) -> (u64, u32, u16, u16) {
        (self.period_start_s, self.ledger, self.code, self.limit_flags)
    }

    pub fn cells(&self, unit: TimeUnit) -> [String; ACCOUNTS.columns.len()] {
        let limit = AccountFlags::from_bits_retain(self.limit_flags)
            .iter_names()
            .next();
        [
            self.id.cell(ACCOUNT_PREFIX),
            unit.format(self.period_start_s),
            self.ledger.to_string(),
            self.code.to_string(),
            limit
                .map(|(name, _)| name.to_ascii_lowercase())
                .unwrap_or_default(),
        ]
    }
}

/// The kinds of transfer, named as in the SQL projection. A record holds an index into this list.
const KINDS: [&str; 5] = ["transfer", "pending", "post", "void", "expiry"];

fn kind_index(entry: &HistoryEntry) -> u8 {
    match entry.transfer.flags {
        _ if entry.expired => 4,
        flags if flags.contains(TransferFlags::VOID_PENDING_TRANSFER) => 3,
        flags if flags.contains(TransferFlags::POST_PENDING_TRANSFER) => 2,
        flags if flags.contains(TransferFlags::PENDING) => 1,
        _ => 0,
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TransferRecord {
    period_start_s: u64,
    ledger: u32,
    code: u16,
    kind: u8,
    amount: u128,
    id: Pseudonym,
    pending_id: Pseudonym,
    pub debit_account: Pseudonym,
    pub credit_account: Pseudonym,
}

impl TransferRecord {
    pub fn attributes(&self) -> (u64, u32, u16, u8, u128) {
        (
            self.period_start_s,
            self.ledger,
            self.code,
            self.kind,
            self.amount,
        )
    }

    pub fn cells(&self, unit: TimeUnit) -> [String; TRANSFERS.columns.len()] {
        [
            self.id.cell(TRANSFER_PREFIX),
            unit.format(self.period_start_s),
            self.ledger.to_string(),
            self.code.to_string(),
            KINDS[usize::from(self.kind)].to_owned(),
            self.amount.to_string(),
            self.debit_account.cell(ACCOUNT_PREFIX),
            self.credit_account.cell(ACCOUNT_PREFIX),
            self.pending_id.cell(TRANSFER_PREFIX),
        ]
    }
}

pub(super) fn ledger_cells(ledger: &LedgerDescription) -> [String; LEDGERS.columns.len()] {
    // A currency is free text, and a spreadsheet would run it as a formula.
    let is_formula = ledger.currency.trim_start().starts_with(['=', '+', '-', '@']);
    let currency = format!("{}{}", if is_formula { "'" } else { "" }, ledger.currency);
    [ledger.ledger.to_string(), currency, ledger.scale.to_string()]
}

pub(super) struct Anonymizer<'a> {
    pub keyed_hash: KeyedHash<'a>,
    pub options: Options,
}

impl Anonymizer<'_> {
    pub fn account(&self, account: &Account) -> AccountRecord {
        let limits =
            AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS | AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS;
        AccountRecord {
            period_start_s: self.options.time_unit.period_start_s(account.timestamp),
            ledger: account.ledger.0,
            code: account.code.0,
            limit_flags: (account.flags & limits).bits(),
            id: self.pseudonym(ACCOUNT_PREFIX, account.id.0),
        }
    }

    pub fn transfer(&self, entry: &HistoryEntry) -> TransferRecord {
        let transfer = &entry.transfer;
        let amount = transfer.amount.0;
        TransferRecord {
            period_start_s: self.options.time_unit.period_start_s(transfer.timestamp),
            ledger: transfer.ledger.0,
            code: transfer.code.0,
            kind: kind_index(entry),
            amount: self
                .options
                .amount_digits
                .map_or(amount, |digits| round_amount(amount, digits)),
            id: self.pseudonym(TRANSFER_PREFIX, transfer.id.0),
            pending_id: self.pseudonym(TRANSFER_PREFIX, transfer.pending_id.0),
            debit_account: self.pseudonym(ACCOUNT_PREFIX, transfer.debit_account_id.0),
            credit_account: self.pseudonym(ACCOUNT_PREFIX, transfer.credit_account_id.0),
        }
    }

    fn pseudonym(&self, prefix: u8, id: u128) -> Pseudonym {
        if id == 0 {
            return Pseudonym(0);
        }
        let mut message = [prefix; 17];
        message[1..].copy_from_slice(&id.to_be_bytes());
        Pseudonym(u128::from_be_bytes((self.keyed_hash)(&message)))
    }
}

fn read_bytes<const N: usize>(input: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    input.read_exact(&mut bytes)?;
    Ok(bytes)
}

impl Record for Pseudonym {
    fn write(&self, output: &mut impl Write) -> io::Result<()> {
        output.write_all(&self.0.to_le_bytes())
    }

    fn read(input: &mut impl Read) -> io::Result<Self> {
        Ok(Self(u128::from_le_bytes(read_bytes(input)?)))
    }
}

impl Record for AccountRecord {
    fn write(&self, output: &mut impl Write) -> io::Result<()> {
        output.write_all(&self.period_start_s.to_le_bytes())?;
        output.write_all(&self.ledger.to_le_bytes())?;
        output.write_all(&self.code.to_le_bytes())?;
        output.write_all(&self.limit_flags.to_le_bytes())?;
        self.id.write(output)
    }

    fn read(input: &mut impl Read) -> io::Result<Self> {
        Ok(Self {
            period_start_s: u64::from_le_bytes(read_bytes(input)?),
            ledger: u32::from_le_bytes(read_bytes(input)?),
            code: u16::from_le_bytes(read_bytes(input)?),
            limit_flags: u16::from_le_bytes(read_bytes(input)?),
            id: Pseudonym::read(input)?,
        })
    }
}

impl Record for TransferRecord {
    fn write(&self, output: &mut impl Write) -> io::Result<()> {
        output.write_all(&self.period_start_s.to_le_bytes())?;
        output.write_all(&self.ledger.to_le_bytes())?;
        output.write_all(&self.code.to_le_bytes())?;
        output.write_all(&self.kind.to_le_bytes())?;
        output.write_all(&self.amount.to_le_bytes())?;
        let ids = [self.id, self.pending_id, self.debit_account, self.credit_account];
        ids.iter().try_for_each(|id| id.write(output))
    }

    fn read(input: &mut impl Read) -> io::Result<Self> {
        Ok(Self {
            period_start_s: u64::from_le_bytes(read_bytes(input)?),
            ledger: u32::from_le_bytes(read_bytes(input)?),
            code: u16::from_le_bytes(read_bytes(input)?),
            kind: u8::from_le_bytes(read_bytes(input)?),
            amount: u128::from_le_bytes(read_bytes(input)?),
            id: Pseudonym::read(input)?,
            pending_id: Pseudonym::read(input)?,
            debit_account: Pseudonym::read(input)?,
            credit_account: Pseudonym::read(input)?,
        })
    }
}
