//! The errors of this crate. Each has a stable code. Text from a file is quoted with its control characters
//! escaped.

use payment_model::{LocatedError, PaymentsError};
use text_input::TextError;

/// Why a file cannot be read. No statement of such a file is returned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StatementError {
    /// The file is not camt.053, camt.054 or MT940.
    #[error("RCN-0001: {0}; export the statement as camt.053, camt.054 or MT940")]
    UnknownFormat(String),
    /// The archive is encrypted, nested or split, or uses an unsupported compression method.
    #[error("RCN-0001: {0}; unpack the archive and import its files")]
    UnsupportedArchive(String),
    /// The file is truncated, or a part of it is invalid.
    #[error("RCN-0002: the file is truncated or damaged: {0}")]
    Damaged(LocatedError),
    /// The file is not text in its encoding.
    #[error("RCN-0002: {0}")]
    Encoding(LocatedError),
    /// The file exceeds a limit.
    #[error("RCN-0003: the file has more than {max} {unit}; export a shorter period")]
    TooLarge {
        /// The limit.
        max: usize,
        /// What the limit counts.
        unit: &'static str,
    },
    /// The request ran out of time or memory.
    #[error("RCN-0018: the work was stopped because {0}")]
    Stopped(#[from] budget::Refusal),
}

impl From<std::io::Error> for StatementError {
    fn from(error: std::io::Error) -> Self {
        Self::damaged(0, "", &format!("reading or decompressing it failed: {error}"))
    }
}

impl From<TextError> for StatementError {
    fn from(error: TextError) -> Self {
        match error {
            TextError::Unreadable(text) => std::io::Error::other(text).into(),
            error => Self::from_payments(error.into()),
        }
    }
}

impl StatementError {
    /// The stable code, with which the message starts.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::UnknownFormat(_) | Self::UnsupportedArchive(_) => "RCN-0001",
            Self::Damaged(_) | Self::Encoding(_) => "RCN-0002",
            Self::TooLarge { .. } => "RCN-0003",
            Self::Stopped(_) => "RCN-0018",
        }
    }

    pub(crate) fn damaged(line: u64, path: &str, text: &str) -> Self {
        Self::Damaged(LocatedError::new(
            line,
            escape_controls(path),
            escape_controls(text),
        ))
    }

    /// Names the member of a ZIP archive in which the error occurred.
    pub(crate) fn in_member(mut self, name: &str) -> Self {
        match &mut self {
            Self::UnknownFormat(text)
            | Self::UnsupportedArchive(text)
            | Self::Damaged(LocatedError { text, .. })
            | Self::Encoding(LocatedError { text, .. }) => {
                let name: String = name.chars().take(255).collect();
                *text = format!("{text} (ZIP member {name:?})");
            }
            Self::TooLarge { .. } | Self::Stopped(_) => {}
        }
        self
    }

    /// Converts an error of the XML cursor or the text decoder.
    pub(crate) fn from_payments(error: PaymentsError) -> Self {
        match error {
            PaymentsError::Encoding(at) => Self::Encoding(at),
            PaymentsError::Xml(at) | PaymentsError::Content(at) => Self::damaged(at.line, &at.path, &at.text),
            other => Self::damaged(0, "", &other.to_string()),
        }
    }
}

/// Why a change to a book is refused. The book is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReconcileError {
    /// A statement has the id of another statement, but not its content.
    #[error("RCN-0004: statement {id:?} has the id of an earlier statement, but different content")]
    ConflictingStatement {
        /// The statement's id.
        id: String,
    },
    /// A notification contradicts one that the bank created later.
    #[error(
        "RCN-0017: notification {id:?} contradicts one that the bank created later, so it is outdated; import only the later one"
    )]
    ConflictingNotification {
        /// The notification's id.
        id: String,
    },
    /// A statement, or a part of it, is in another currency than the account.
    #[error("RCN-0005: statement {id:?} has amounts in {found:?}, but the account is in {expected:?}")]
    WrongCurrency {
        /// The statement's id.
        id: String,
        /// The statement's currency.
        found: String,
        /// The account's currency.
        expected: String,
    },
    /// The statements belong to another bank account than the earlier ones.
    #[error(
        "RCN-0006: the statements are for bank account {found:?}, but earlier ones were for {expected:?}"
    )]
    WrongBankAccount {
        /// The file's bank account.
        found: String,
        /// The book's bank account.
        expected: String,
    },
    /// The options and the file do not select exactly one bank account.
    #[error("RCN-0007: {reason}; the bank accounts in the file are {accounts:?}")]
    BankAccountNotSelected {
        /// What is missing.
        reason: String,
        /// The first bank accounts of the file.
        accounts: Vec<String>,
    },
    /// An amount cannot be expressed in the ledger's minor units.
    #[error(
        "RCN-0008: statement {id:?} has the amount {amount}, which does not fit a ledger with {exponent} decimal places"
    )]
    InexactAmount {
        /// The statement's id.
        id: String,
        /// The amount as a decimal.
        amount: String,
        /// The ledger's decimal places.
        exponent: u8,
    },
    /// An option differs from the first import's.
    #[error("RCN-0009: `{option}` must be {expected}, as in the earlier imports")]
    ChangedOption {
        /// The option's name.
        option: &'static str,
        /// The value of the earlier imports.
        expected: String,
    },
    /// No open break has this id.
    #[error("RCN-0010: break {0} does not exist or is already closed")]
    BreakNotOpen(u64),
    /// The two breaks cannot be the same payment.
    #[error("RCN-0011: a match needs a statement entry and a ledger entry in the same direction, but {0}")]
    InvalidMatch(String),
    /// A required note is blank, or a note is too long.
    #[error(
        "RCN-0012: explain the decision in a note of 1 to {} characters",
        crate::NOTE_CHARS_MAX
    )]
    InvalidNote,
    /// No match has this id.
    #[error("RCN-0013: match {0} does not exist or is already undone")]
    UnknownMatch(u64),
    /// An explanation exceeds the opening difference, or has the other sign.
    #[error("RCN-0014: `amount` must be a part of the opening difference, which is {0}")]
    InvalidOpening(String),
    /// An import would leave more open breaks than a book may have.
    #[error(
        "RCN-0016: the import would leave {count} open breaks, but the limit is {max}; check the account and the direction with a dry run"
    )]
    TooManyBreaks {
        /// The open breaks after the import.
        count: usize,
        /// The limit.
        max: usize,
    },
    /// A change would make the books keep more in memory than the node allows.
    #[error("RCN-0019: the open breaks, notifications and statements of all clearing accounts would take more than {} MiB; clear breaks, reset a reconciliation, or give the node more memory", .max_bytes >> 20)]
    BooksTooLarge {
        /// The limit.
        max_bytes: usize,
    },
    /// The request ran out of time or memory.
    #[error("RCN-0018: the work was stopped because {0}")]
    Stopped(#[from] budget::Refusal),
}

impl ReconcileError {
    /// The stable code, with which the message starts.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::ConflictingStatement { .. } => "RCN-0004",
            Self::ConflictingNotification { .. } => "RCN-0017",
            Self::WrongCurrency { .. } => "RCN-0005",
            Self::WrongBankAccount { .. } => "RCN-0006",
            Self::BankAccountNotSelected { .. } => "RCN-0007",
            Self::InexactAmount { .. } => "RCN-0008",
            Self::ChangedOption { .. } => "RCN-0009",
            Self::BreakNotOpen(_) => "RCN-0010",
            Self::InvalidMatch(_) => "RCN-0011",
            Self::InvalidNote => "RCN-0012",
            Self::UnknownMatch(_) => "RCN-0013",
            Self::InvalidOpening(_) => "RCN-0014",
            Self::TooManyBreaks { .. } => "RCN-0016",
            Self::Stopped(_) => "RCN-0018",
            Self::BooksTooLarge { .. } => "RCN-0019",
        }
    }
}

/// Escapes the characters that could control a terminal or reverse the direction of its text.
#[must_use]
pub fn escape_controls(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Quotes the start of a value for a message.
pub(crate) fn quote(text: &str) -> String {
    format!("{:?}", text.chars().take(60).collect::<String>())
}
