//! Payments as files give them (pure), whatever the format. Owns: the types between the readers and the import.

use crate::calendar::{Calendar, StatedTime};
use crate::ident::AccountRef;
use crate::money::Decimal;
use jiff::civil::Date;

/// A version of pain.001 that is read: 001.03 to 001.13, and the two German forms of 001.03.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pain001Version {
    number: u8,
    /// 1 for the standard's own, 2 and 3 for the German banks'.
    variant: u8,
}

impl Pain001Version {
    /// The oldest that is read.
    pub const FIRST: Self = Self {
        number: 3,
        variant: 1,
    };
    /// The newest that is read.
    pub const LAST: Self = Self {
        number: 13,
        variant: 1,
    };

    /// The version of the standard with that number, if it is read.
    #[must_use]
    pub fn new(number: u8) -> Option<Self> {
        let is_read = (Self::FIRST.number..=Self::LAST.number).contains(&number);
        is_read.then_some(Self { number, variant: 1 })
    }

    /// `pain.001.002.03` and `pain.001.003.03`: parts of 001.03 under names of their own.
    #[must_use]
    pub fn german(variant: u8) -> Option<Self> {
        matches!(variant, 2 | 3).then_some(Self { number: 3, variant })
    }

    /// All of the standard's that are read, the oldest first.
    pub fn all() -> impl Iterator<Item = Self> {
        (Self::FIRST.number..=Self::LAST.number).filter_map(Self::new)
    }

    /// Its number in the standard.
    #[must_use]
    pub fn number(self) -> u8 {
        self.number
    }

    /// The name of the message, `pain.001.001.09` for example.
    #[must_use]
    pub fn message_name(self) -> String {
        format!("pain.001.{:03}.{:02}", self.variant, self.number)
    }

    /// The number of the pain.002.001 version published in the same message set: the standard's own numbers
    /// part ways after version 8.
    #[must_use]
    pub fn status_report_number(self) -> u8 {
        match self.number {
            older @ ..=8 => older,
            9 => 10,
            10 => 11,
            11 => 12,
            12 => 14,
            _ => 15,
        }
    }
}

/// What kind of file a group of payments came in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// ISO 20022.
    Pain001(Pain001Version),
    /// Columns.
    Csv,
}

/// A file of payments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Initiation {
    /// What kind of file.
    pub source: Source,
    /// `MsgId`.
    pub message_id: String,
    /// `CreDtTm` as given.
    pub created: Option<String>,
    /// `InitgPty`.
    pub initiator: Party,
    /// What the header claims.
    pub declared: Declared,
    /// `PmtInf`, in order.
    pub batches: Vec<Batch>,
    /// What is wrong with the file as a whole: nothing of it is booked.
    pub issues: Vec<Issue>,
    /// What else its reader has to say: rows that were passed over, for example.
    pub notes: Vec<String>,
}

impl Initiation {
    /// The day at the bank on which the file was created, if it says so.
    pub(crate) fn creation_date(&self, calendar: &Calendar) -> Option<Date> {
        Some(calendar.due(StatedTime::parse(self.created.as_deref()?)?)?.date)
    }

    /// All of it but its batches.
    pub(crate) fn clone_head(&self) -> Self {
        Self {
            source: self.source,
            message_id: self.message_id.clone(),
            created: self.created.clone(),
            initiator: self.initiator.clone(),
            declared: self.declared,
            batches: Vec::new(),
            issues: self.issues.clone(),
            notes: self.notes.clone(),
        }
    }
}

/// Counts and sums that a header claims; each may be missing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Declared {
    /// `NbOfTxs`.
    pub count: Option<u64>,
    /// Where it stands; 0 without one.
    pub count_line: u64,
    /// `CtrlSum`.
    pub sum: Option<Decimal>,
    /// Where it stands; 0 without one.
    pub sum_line: u64,
}

/// A person or company.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Party {
    /// `Nm`.
    pub name: Option<String>,
    /// The first identification found.
    pub id: Option<String>,
}

/// A bank.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Agent {
    /// `BIC` or `BICFI`, in capitals, of the right form.
    pub bic: Option<String>,
    /// `ClrSysMmbId/MmbId`.
    pub member_id: Option<String>,
    /// `ClrSysMmbId/ClrSysId`: whose member that is, `GBDSC` for example.
    pub clearing_system: Option<String>,
}

/// An account as a payment names it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedAccount {
    /// `None` when missing, or when it was given but is invalid: then there is an issue.
    pub account: Option<AccountRef>,
    /// `Ccy`.
    pub currency: Option<String>,
    /// `Prxy`: a telephone number, for example, by which the account's bank finds it.
    pub proxy: Option<Proxy>,
}

/// What stands for an account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proxy {
    /// `Tp`: `TELE`, `EMAL` and the like.
    pub kind: Option<String>,
    /// `Id`.
    pub id: String,
}

/// `CdtrRefInf`: the creditor's own reference, by which programs match invoices.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CreditorReference {
    /// `Tp/CdOrPrtry`: `SCOR`, `QRR` and the like.
    pub kind: Option<String>,
    /// `Tp/Issr`.
    pub issuer: Option<String>,
    /// `Ref`.
    pub reference: String,
}

/// `Strd` with `RfrdDocInf` or `RfrdDocAmt`: what a payment settles, an invoice for example.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettledDocument {
    /// `RfrdDocInf/Nb`; several are joined by commas.
    pub number: Option<String>,
    /// `RfrdDocAmt/RmtdAmt`, else `DuePyblAmt`, as given.
    pub amount: Option<String>,
    /// Of the amount.
    pub currency: Option<String>,
}

/// `PmtInf`: payments of one debtor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// Where it begins.
    pub line: u64,
    /// `PmtInfId`.
    pub id: String,
    /// What it claims.
    pub declared: Declared,
    /// `ReqdExctnDt`.
    pub execution_date: Option<StatedTime>,
    /// `CtgyPurp`, for the code of the transfers.
    pub category_purpose: Option<String>,
    /// `Dbtr`.
    pub debtor: Party,
    /// `DbtrAcct`.
    pub debtor_account: NamedAccount,
    /// `DbtrAgt`.
    pub debtor_agent: Agent,
    /// `UltmtDbtr`, for payments that name none of their own.
    pub ultimate_debtor: Party,
    /// `BtchBookg`: whether the debtor wants one entry for all of them.
    pub batch_booking: bool,
    /// In order.
    pub payments: Vec<Payment>,
    /// What is wrong with all of it: none of its payments is booked.
    pub issues: Vec<Issue>,
}

impl Batch {
    /// All of it but its payments.
    pub(crate) fn clone_head(&self) -> Self {
        Self {
            line: self.line,
            id: self.id.clone(),
            declared: self.declared,
            execution_date: self.execution_date,
            category_purpose: self.category_purpose.clone(),
            debtor: self.debtor.clone(),
            debtor_account: self.debtor_account.clone(),
            debtor_agent: self.debtor_agent.clone(),
            ultimate_debtor: self.ultimate_debtor.clone(),
            batch_booking: self.batch_booking,
            payments: Vec::new(),
            issues: self.issues.clone(),
        }
    }
}

/// `CdtTrfTxInf`: one payment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Payment {
    /// Where it begins.
    pub line: u64,
    /// `InstrId`.
    pub instruction_id: Option<String>,
    /// `EndToEndId`.
    pub end_to_end_id: Option<String>,
    /// `UETR`.
    pub uetr: Option<String>,
    /// `InstdAmt`, not yet in minor units.
    pub amount: Option<Decimal>,
    /// Of `InstdAmt`.
    pub currency: Option<String>,
    /// `Cdtr`.
    pub creditor: Party,
    /// `CdtrAcct`.
    pub creditor_account: NamedAccount,
    /// `CdtrAgt`.
    pub creditor_agent: Agent,
    /// `Purp` or `CtgyPurp`.
    pub purpose: Option<String>,
    /// `UltmtDbtr`.
    pub ultimate_debtor: Party,
    /// `UltmtCdtr`.
    pub ultimate_creditor: Party,
    /// `RmtInf`: lines and references, as text.
    pub remittance: Vec<String>,
    /// `RmtInf/Strd/CdtrRefInf`; each stands among the lines as well.
    pub references: Vec<CreditorReference>,
    /// What it settles, by document; the numbers stand among the lines as well.
    pub documents: Vec<SettledDocument>,
    /// What is wrong with it: it is not booked.
    pub issues: Vec<Issue>,
}

/// Something that bars a payment, a batch or a file from being booked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issue {
    /// Where it was seen, from 1; 0 when it concerns all of it.
    pub line: u64,
    /// Path of the element or name of the column.
    pub path: String,
    /// For the status report.
    pub reason: Reason,
    /// For people.
    pub text: String,
}

/// Why a payment is refused, by the code that the status report carries (ISO 20022 external code set of status reasons).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Reason {
    /// AC01: the account number is not of a valid form.
    IncorrectAccountNumber,
    /// AC02: the debtor's account is missing, invalid or not ours.
    InvalidDebtorAccount,
    /// AC03: the creditor's account is missing or invalid.
    InvalidCreditorAccount,
    /// AC04: the debtor's account is closed.
    ClosedAccount,
    /// AC07: the creditor's account is closed.
    ClosedCreditorAccount,
    /// AC10: the debtor's account is held in another currency.
    DebtorAccountCurrency,
    /// AC11: the creditor's account is held in another currency.
    CreditorAccountCurrency,
    /// AG03: this kind of payment is not supported.
    NotSupported,
    /// AM01: nothing to pay.
    ZeroAmount,
    /// AM02: the amount cannot be booked.
    NotAllowedAmount,
    /// AM03: the currency is not known here.
    UnknownCurrency,
    /// AM04: not enough funds.
    InsufficientFunds,
    /// AM05: the identification was used before.
    Duplicate,
    /// AM10: the control sum is not the sum of the amounts.
    ControlSum,
    /// AM12: the amount is not a valid one for its currency.
    InvalidAmount,
    /// AM18: the number of payments is not the one claimed.
    PaymentCount,
    /// DT01: the date is invalid.
    InvalidDate,
    /// FF01: the file's form is wrong.
    FileFormat,
    /// RC03: the debtor's bank is not identified validly.
    DebtorAgent,
    /// RC04: the creditor's bank is not identified validly, or there is no way to it.
    CreditorAgent,
    /// NARR: see the text.
    Narrative,
}

impl Reason {
    /// Every reason, for tables and tests.
    pub const ALL: &'static [Self] = &[
        Self::IncorrectAccountNumber,
        Self::InvalidDebtorAccount,
        Self::InvalidCreditorAccount,
        Self::ClosedAccount,
        Self::ClosedCreditorAccount,
        Self::DebtorAccountCurrency,
        Self::CreditorAccountCurrency,
        Self::NotSupported,
        Self::ZeroAmount,
        Self::NotAllowedAmount,
        Self::UnknownCurrency,
        Self::InsufficientFunds,
        Self::Duplicate,
        Self::ControlSum,
        Self::InvalidAmount,
        Self::PaymentCount,
        Self::InvalidDate,
        Self::FileFormat,
        Self::DebtorAgent,
        Self::CreditorAgent,
        Self::Narrative,
    ];

    /// The four letters of the code set.
    #[must_use]
    pub const fn code(self) -> &'static str {
        match self {
            Self::IncorrectAccountNumber => "AC01",
            Self::InvalidDebtorAccount => "AC02",
            Self::InvalidCreditorAccount => "AC03",
            Self::ClosedAccount => "AC04",
            Self::ClosedCreditorAccount => "AC07",
            Self::DebtorAccountCurrency => "AC10",
            Self::CreditorAccountCurrency => "AC11",
            Self::NotSupported => "AG03",
            Self::ZeroAmount => "AM01",
            Self::NotAllowedAmount => "AM02",
            Self::UnknownCurrency => "AM03",
            Self::InsufficientFunds => "AM04",
            Self::Duplicate => "AM05",
            Self::ControlSum => "AM10",
            Self::InvalidAmount => "AM12",
            Self::PaymentCount => "AM18",
            Self::InvalidDate => "DT01",
            Self::FileFormat => "FF01",
            Self::DebtorAgent => "RC03",
            Self::CreditorAgent => "RC04",
            Self::Narrative => "NARR",
        }
    }
}
