//! The format-independent payment model that the readers pass to the import.

use crate::calendar::Calendar;
use crate::{AccountRef, Decimal, StatedTime};
use jiff::civil::Date;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A supported pain.001 version: 001.03 to 001.13, or one of the two German variants of 001.03.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pain001Version {
    number: u8,
    /// 1 for the ISO standard; 2 and 3 for the German variants.
    variant: u8,
}

impl Pain001Version {
    /// The oldest supported version.
    pub const OLDEST: Self = Self {
        number: 3,
        variant: 1,
    };
    /// The newest supported version.
    pub const NEWEST: Self = Self {
        number: 13,
        variant: 1,
    };

    /// Returns the ISO version with this number, if it is supported.
    #[must_use]
    pub fn new(number: u8) -> Option<Self> {
        let is_supported = (Self::OLDEST.number..=Self::NEWEST.number).contains(&number);
        is_supported.then_some(Self { number, variant: 1 })
    }

    /// `pain.001.002.03` and `pain.001.003.03`, which are subsets of 001.03 with their own names.
    #[must_use]
    pub fn german_variant(variant: u8) -> Option<Self> {
        matches!(variant, 2 | 3).then_some(Self { number: 3, variant })
    }

    /// All supported ISO versions, oldest first.
    pub fn all() -> impl Iterator<Item = Self> {
        (Self::OLDEST.number..=Self::NEWEST.number).filter_map(Self::new)
    }

    /// The ISO version number.
    #[must_use]
    pub fn number(self) -> u8 {
        self.number
    }

    /// The name of the message, `pain.001.001.09` for example.
    #[must_use]
    pub fn message_name(self) -> String {
        format!("pain.001.{:03}.{:02}", self.variant, self.number)
    }

    /// The pain.002.001 version that was published in the same message set. The numbers diverge after version
    /// 8.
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

/// The format of a payment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceFormat {
    /// ISO 20022.
    Pain001(Pain001Version),
    Csv,
}

/// A file of payments. ISO 20022 calls it a credit transfer initiation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Initiation {
    /// The file format.
    pub source: SourceFormat,
    /// `MsgId`.
    pub message_id: String,
    /// `CreDtTm` as given.
    pub created: Option<String>,
    /// `InitgPty`.
    pub initiator: Party,
    /// The count and control sum declared in the group header.
    pub declared_totals: DeclaredTotals,
    /// `PmtInf`, in order.
    pub batches: Vec<Batch>,
    /// File-level issues. If there are any, nothing is booked.
    pub issues: Vec<Issue>,
    /// Informational notes from the reader, for example about skipped rows.
    pub notes: Vec<String>,
}

impl Initiation {
    /// The file's creation date in the bank's time zone, if stated.
    pub fn creation_date(&self, calendar: &Calendar) -> Option<Date> {
        Some(
            calendar
                .due_time(StatedTime::parse(self.created.as_deref()?)?)?
                .date,
        )
    }

    /// The file's creation time, if it has a UTC offset. Only then does its date depend on the bank's time zone.
    pub fn creation_instant(&self) -> Option<jiff::Timestamp> {
        let stated = StatedTime::parse(self.created.as_deref()?)?;
        stated
            .offset?
            .to_timestamp(stated.date.to_datetime(stated.time?))
            .ok()
    }

    /// Clones everything except the batches.
    pub(crate) fn clone_without_batches(&self) -> Self {
        Self {
            source: self.source,
            message_id: self.message_id.clone(),
            created: self.created.clone(),
            initiator: self.initiator.clone(),
            declared_totals: self.declared_totals,
            batches: Vec::new(),
            issues: self.issues.clone(),
            notes: self.notes.clone(),
        }
    }
}

/// The count and control sum declared in a header. Both are optional.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeclaredTotals {
    /// `NbOfTxs`.
    pub count: Option<u64>,
    /// The line of `NbOfTxs`; 0 if absent.
    pub count_line: u64,
    /// `CtrlSum`.
    pub sum: Option<Decimal>,
    /// The line of `CtrlSum`; 0 if absent.
    pub sum_line: u64,
}

/// A person or company that takes part in a payment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Party {
    /// `Nm`.
    pub name: Option<String>,
    /// The first identifier found.
    pub id: Option<String>,
    /// `AnyBIC` or `BICOrBEI`.
    pub bic: Option<String>,
    /// The parts of `PstlAdr` that can name a party.
    pub address_lines: Vec<String>,
    /// Every part of `PstlAdr` in the file's order, each with its key in the metadata.
    pub postal_address: Vec<(String, String)>,
    /// `CtryOfRes`. A valid file has at most one.
    pub countries_of_residence: Vec<String>,
    /// What the party's other elements state, such as `CtctDtls`.
    pub related: Vec<RelatedDetails>,
}

/// What one element that plays no part in booking says about people and places. Only sanctions screening reads it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RelatedDetails {
    /// Every `Nm`.
    pub names: Vec<String>,
    /// Every BIC.
    pub bics: Vec<String>,
    /// The parts of all addresses, in the form of [`Party::postal_address`].
    pub postal_address: Vec<(String, String)>,
    /// Free text, in the file's order.
    pub descriptions: Vec<String>,
}

/// The addresses of banks and their branches in the form of [`Party::postal_address`], by a role such as `creditor_agent`.
pub type AgentAddresses = BTreeMap<String, Vec<(String, String)>>;

/// A bank, which ISO 20022 calls an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agent {
    /// `BIC` or `BICFI`, validated and in upper case.
    pub bic: Option<String>,
    /// `ClrSysMmbId/MmbId`.
    pub member_id: Option<String>,
    /// `ClrSysMmbId/ClrSysId`: the clearing system, for example `GBDSC`.
    pub clearing_system: Option<String>,
}

/// An account as given in a payment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatedAccount {
    /// `None` if missing or invalid. An invalid account also produces an issue.
    pub account: Option<AccountRef>,
    /// `Ccy`.
    pub currency: Option<String>,
    /// `Prxy`: an alias, such as a phone number, that the account's bank can resolve.
    pub proxy: Option<Proxy>,
}

/// An alias for an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proxy {
    /// `Tp`: `TELE`, `EMAL` and the like.
    pub kind: Option<String>,
    /// `Id`.
    pub id: String,
}

/// `CdtrRefInf`: the creditor's reference, used to match invoices automatically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreditorReference {
    /// `Tp/CdOrPrtry`: `SCOR`, `QRR` and the like.
    pub kind: Option<String>,
    /// `Tp/Issr`.
    pub issuer: Option<String>,
    /// `Ref`.
    pub reference: String,
}

/// `Strd` with `RfrdDocInf` or `RfrdDocAmt`: a document that the payment settles, such as an invoice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettledDocument {
    /// `RfrdDocInf/Nb`; several are joined by commas.
    pub number: Option<String>,
    /// `RfrdDocAmt/RmtdAmt`, else `DuePyblAmt`, as given.
    pub amount: Option<String>,
    /// The currency of `amount`.
    pub currency: Option<String>,
}

/// `PmtInf`: payments of one debtor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The line on which the batch starts.
    pub line: u64,
    /// `PmtInfId`.
    pub id: String,
    /// The declared count and control sum.
    pub declared_totals: DeclaredTotals,
    /// `ReqdExctnDt`.
    pub execution_date: Option<StatedTime>,
    /// `CtgyPurp`, which selects the transfer code.
    pub category_purpose: Option<String>,
    /// `Dbtr`.
    pub debtor: Party,
    /// `DbtrAcct`.
    pub debtor_account: StatedAccount,
    /// `DbtrAgt`.
    pub debtor_agent: Agent,
    /// `UltmtDbtr`: the default for payments that do not have their own.
    pub ultimate_debtor: Party,
    /// The name of the debtor's account.
    pub other_names: Vec<String>,
    /// The names of the debtor's bank, and of the banks that forward the file or bear its charges.
    pub bank_names: Vec<String>,
    /// The BICs of the latter, and the account of the debtor's bank.
    pub other_agents: Vec<String>,
    /// The addresses of these banks.
    pub agent_addresses: AgentAddresses,
    /// What the batch's other elements state, such as `InstrForDbtrAgt`.
    pub related: Vec<RelatedDetails>,
    /// `BtchBookg`: whether the debtor wants a single statement entry for the batch.
    pub batch_booking: bool,
    /// The payments, in file order.
    pub payments: Vec<Payment>,
    /// Batch-level issues. If there are any, none of its payments is booked.
    pub issues: Vec<Issue>,
}

impl Batch {
    /// Clones everything except the payments.
    pub(crate) fn clone_without_payments(&self) -> Self {
        Self {
            line: self.line,
            id: self.id.clone(),
            declared_totals: self.declared_totals,
            execution_date: self.execution_date,
            category_purpose: self.category_purpose.clone(),
            debtor: self.debtor.clone(),
            debtor_account: self.debtor_account.clone(),
            debtor_agent: self.debtor_agent.clone(),
            ultimate_debtor: self.ultimate_debtor.clone(),
            other_names: self.other_names.clone(),
            bank_names: self.bank_names.clone(),
            other_agents: self.other_agents.clone(),
            agent_addresses: self.agent_addresses.clone(),
            related: self.related.clone(),
            batch_booking: self.batch_booking,
            payments: Vec::new(),
            issues: self.issues.clone(),
        }
    }
}

/// `CdtTrfTxInf`: one payment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payment {
    /// The line on which the payment starts.
    pub line: u64,
    /// `InstrId`.
    pub instruction_id: Option<String>,
    /// `EndToEndId`.
    pub end_to_end_id: Option<String>,
    /// `UETR`.
    pub uetr: Option<String>,
    /// `InstdAmt`, not yet in minor units.
    pub amount: Option<Decimal>,
    /// The currency of `InstdAmt`.
    pub currency: Option<String>,
    /// `Cdtr`.
    pub creditor: Party,
    /// `CdtrAcct`.
    pub creditor_account: StatedAccount,
    /// `CdtrAgt`.
    pub creditor_agent: Agent,
    /// `Purp` or `CtgyPurp`.
    pub purpose: Option<String>,
    /// `UltmtDbtr`.
    pub ultimate_debtor: Party,
    /// `UltmtCdtr`.
    pub ultimate_creditor: Party,
    /// The name of the creditor's account.
    pub other_names: Vec<String>,
    /// The names of the creditor's bank and of intermediary banks.
    pub bank_names: Vec<String>,
    /// The BICs and account numbers of intermediary banks.
    pub other_agents: Vec<String>,
    /// The addresses of the creditor's bank and of intermediary banks.
    pub agent_addresses: AgentAddresses,
    /// What the payment's other elements state, such as `RgltryRptg` or `RmtInf/Strd/Invcr`.
    pub related: Vec<RelatedDetails>,
    /// `RmtInf`: lines and references, as text.
    pub remittance: Vec<String>,
    /// `RmtInf/Strd/CdtrRefInf`. Each reference also appears in `remittance`.
    pub references: Vec<CreditorReference>,
    /// The settled documents. Their numbers also appear in `remittance`.
    pub documents: Vec<SettledDocument>,
    /// If there are any issues, the payment is not booked.
    pub issues: Vec<Issue>,
}

/// A problem that prevents a payment, batch or file from being booked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issue {
    /// The line number, from 1; 0 if no specific line applies.
    pub line: u64,
    /// Path of the element or name of the column.
    pub path: String,
    /// The reason code for the status report.
    pub reason: Reason,
    /// The human-readable message.
    pub text: String,
}

impl Issue {
    /// The message for a place that does not show the path. A text such as "is empty" gets its field as the subject.
    pub fn sentence(&self) -> String {
        match self.path.rsplit('/').next() {
            Some(field) if !field.is_empty() && self.text.starts_with("is ") => {
                format!("{field} {}", self.text)
            }
            _ => self.text.clone(),
        }
    }
}

/// Why a payment is rejected, as an ISO 20022 external status reason code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Reason {
    /// AC01: the account number is malformed.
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
    /// AM01: the amount is zero.
    ZeroAmount,
    /// AM02: the amount cannot be booked.
    NotAllowedAmount,
    /// AM03: the currency is not in the mapping.
    UnknownCurrency,
    /// AM04: not enough funds.
    InsufficientFunds,
    /// AM05: the payment is a duplicate.
    Duplicate,
    /// AM10: the control sum is not the sum of the amounts.
    ControlSum,
    /// AM12: the amount is invalid for its currency.
    InvalidAmount,
    /// AM18: the number of payments differs from the declared count.
    PaymentCount,
    /// DT01: the date is invalid.
    InvalidDate,
    /// FF01: the file format is invalid.
    FileFormat,
    /// RC03: the debtor's bank identifier is invalid.
    DebtorAgent,
    /// RC04: the creditor's bank identifier is invalid, or there is no clearing route to that bank.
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

    /// The four-character ISO 20022 code.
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
