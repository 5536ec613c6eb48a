//! The chart of accounts and the financial reports.

use crate::values::{AccountName, Decimal, ShortText, SignedDecimal, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The values of [`ChartAccount::account_type`].
pub const ACCOUNT_TYPES: [&str; 5] = ["asset", "liability", "equity", "income", "expense"];
/// The section of the codes that the chart lacks.
pub const UNCLASSIFIED: &str = "unclassified";

named_enum! {
    /// A kind of financial report.
    ReportKind {
        BalanceSheet = "balance-sheet",
        IncomeStatement = "income-statement",
        TrialBalance = "trial-balance",
        Accounts = "accounts",
        GeneralLedger = "general-ledger",
    }
}

impl ReportKind {
    /// Whether it groups its lines by account type.
    #[must_use]
    pub fn is_statement(self) -> bool {
        matches!(self, Self::BalanceSheet | Self::IncomeStatement)
    }

    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }
}

/// The names and types of account codes, in all ledgers.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChartOfAccounts {
    /// At most 1,000, each with another code.
    pub accounts: Vec<ChartAccount>,
}

/// What an account code stands for.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChartAccount {
    /// From 1 to 65535.
    pub code: u32,
    /// A name for people. It is stored without encryption, so it must not name a customer.
    pub name: AccountName,
    /// `asset`, `liability`, `equity`, `income` or `expense`.
    pub account_type: String,
    /// For an asset or a liability: the code under which a fiscal balance sheet shows the accounts whose balance has the opposite
    /// sign, such as overdrafts. Its own code nets them. By default, they get a line on the other side.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub opposite_code: Option<u32>,
}

/// How the bank presents its books. A closed period keeps its settings.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AccountingSettings {
    /// The month in which the fiscal year starts, from 1 to 12.
    pub first_month: u32,
    /// The currency of the reports that cover all ledgers, such as `EUR`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reporting_currency: Option<ShortText>,
    /// The name that heads each report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bank_name: Option<AccountName>,
}

/// The price of one unit of a currency in the reporting currency, from a day on.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExchangeRate {
    /// Such as `USD`.
    pub currency: ShortText,
    /// Such as 2026-11-30.
    pub day: ShortText,
    /// A positive decimal of at most 18 digits, such as `0.9214`.
    pub rate: ShortText,
}

/// Exchange rates into the reporting currency.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExchangeRates {
    /// At most 1,000.
    pub rates: Vec<ExchangeRate>,
}

/// The figures of the period before that of a report.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PriorPeriod {
    /// Its first time, in nanoseconds since 1970.
    pub from: Uint64,
    /// Its last time.
    pub to: Uint64,
    /// The time zone of its days.
    pub time_zone: String,
    /// The lines, in groups.
    pub sections: Vec<ReportSection>,
    /// Like the report's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<SignedDecimal>,
}

named_enum! {
    /// Why a line of a fiscal report is not simply the sum of its code.
    LineRole {
        Opposite = "opposite",
        RetainedEarnings = "retained_earnings",
        YearResult = "year_result",
        TranslationDifference = "translation_difference",
    }
}

/// One page of a financial report. Amounts are posted ones, in minor units.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FinancialReport {
    /// The ledger's number, or 0 for all ledgers.
    pub ledger: u32,
    /// The ledger's currency, if it has one.
    pub currency: String,
    /// The number of decimal places.
    pub scale: u8,
    /// The period's first time, in nanoseconds since 1970.
    pub from: Uint64,
    /// The period's last time. Send it as `to` for further pages.
    pub to: Uint64,
    /// The zone of its days: the bank's, or that of the close.
    pub time_zone: String,
    /// Whether the whole period is closed, so that amounts and classification are final.
    pub closed: bool,
    /// Whether a policy may have hidden accounts or entries. The report then has no totals.
    pub restricted: bool,
    /// The lines, in groups.
    pub sections: Vec<ReportSection>,
    /// Liabilities, equity and earnings in a balance sheet, and net income in an income statement. Absent while a line is unclassified.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<SignedDecimal>,
    /// The entries of a general ledger: in booking order, or in the fiscal presentation by accounting date.
    pub entries: Vec<ReportEntry>,
    /// Continues the report, even after an empty page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_page: Option<String>,
    /// The bank's name, if the accounting settings have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bank_name: Option<String>,
    /// True if the period was closed, but lost history has left the books with other figures than were sealed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub differs_from_seal: bool,
    /// With `prior=true`: the balance sheet at the end of the previous fiscal year, or the income statement of the preceding period
    /// of the same length. Absent if there is no such period, or if it lacks an exchange rate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prior: Option<PriorPeriod>,
    /// In a report on all ledgers: the rates at its end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rates: Vec<ExchangeRate>,
}

/// A group of lines.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReportSection {
    /// An account type, `earnings`, `unclassified` or `all`.
    pub name: String,
    /// Lines without a balance or a movement are omitted.
    pub lines: Vec<ReportLine>,
    /// Absent in a restricted report, and in a list of single accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<ReportAmounts>,
}

/// An account code, or a single account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReportLine {
    /// The account code, or 0 for a derived line.
    pub code: u32,
    /// `opposite` for the accounts whose balance has the opposite sign. A derived line is `retained_earnings`, `year_result` or
    /// `translation_difference`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub role: Option<LineRole>,
    /// Present for a single account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_id: Option<Decimal>,
    /// The name of the code or the account. May be empty.
    pub name: String,
    /// Its figures.
    pub amounts: ReportAmounts,
}

/// The figures of a line or a section.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReportAmounts {
    /// Debits minus credits before the period.
    pub opening: SignedDecimal,
    /// The debits in the period.
    pub debits: SignedDecimal,
    /// The credits in the period.
    pub credits: SignedDecimal,
    /// Debits minus credits at the period's end.
    pub closing: SignedDecimal,
    /// The change in the period. Credits are positive for liabilities, equity, earnings and income, and debits otherwise.
    pub amount: SignedDecimal,
}

/// A posted transfer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReportEntry {
    /// The transfer's id.
    pub transfer_id: Decimal,
    /// When it was booked, in nanoseconds since 1970.
    pub timestamp: Uint64,
    /// When it counts in the reports.
    pub accounting_time: Uint64,
    /// The day of that time.
    #[serde(default)]
    pub accounting_date: String,
    /// The debited account.
    pub debit: ReportParty,
    /// The credited account.
    pub credit: ReportParty,
    /// In minor units.
    pub amount: Decimal,
    /// The text for people. May be empty.
    pub description: String,
    /// The payment's reference.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The transfer that it reverses or refunds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refund_of: Option<Decimal>,
    /// Whether it is marked as a closing entry.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closing_entry: bool,
    /// In the fiscal presentation of one account: its debits minus credits after this entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub balance: Option<SignedDecimal>,
    /// With `author=true`. Absent if they are unknown, as for imported, scheduled and replayed transfers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authors: Option<EntryAuthors>,
}

/// The users behind an entry.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct EntryAuthors {
    /// Who submitted it. Absent if authentication was off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maker: Option<String>,
    /// Who approved it. Approvals are recorded from rules version 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approver: Option<String>,
}

/// One side of an entry.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReportParty {
    /// The account's id.
    pub account_id: Decimal,
    /// Its code, if you may read the account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u32>,
    /// The name of the payer or payee, or in the fiscal presentation that of the account. May be empty.
    pub name: String,
}
