//! The errors of this crate. Every message starts with a stable code.

use std::io;

/// Why a file was rejected. No part of a rejected file is used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ListError {
    /// The file is empty, or the list has no entries.
    #[error("SCR-0001: {0}")]
    Empty(String),
    /// The file is in no supported format.
    #[error("SCR-0002: {0}")]
    UnknownFormat(String),
    /// The file is not text in a supported encoding.
    #[error("SCR-0003: {0}")]
    Encoding(String),
    /// The file is truncated or malformed, or a record lacks a required value.
    #[error("SCR-0004: {0}")]
    Damaged(String),
    /// The file exceeds a size limit.
    #[error("SCR-0005: {0}")]
    TooLarge(String),
    /// The files that were given together do not form one list.
    #[error("SCR-0006: {0}")]
    FileSet(String),
    /// The bytes are not an output of [`List::encode`](crate::List::encode) that this version can read.
    #[error("SCR-0007: {0}")]
    Stored(String),
    /// The request ran out of memory or time.
    #[error("{code}: {0}", code = self.code())]
    Stopped(String),
}

impl ListError {
    /// The stable code, such as `SCR-0004`.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Empty(_) => "SCR-0001",
            Self::UnknownFormat(_) => "SCR-0002",
            Self::Encoding(_) => "SCR-0003",
            Self::Damaged(_) => "SCR-0004",
            Self::TooLarge(_) | Self::Stopped(_) => "SCR-0005",
            Self::FileSet(_) => "SCR-0006",
            Self::Stored(_) => "SCR-0007",
        }
    }

    /// Prefixes the message with the file or line that it is about.
    pub(crate) fn at(mut self, place: impl std::fmt::Display) -> Self {
        let (Self::Empty(message)
        | Self::UnknownFormat(message)
        | Self::Encoding(message)
        | Self::Damaged(message)
        | Self::TooLarge(message)
        | Self::FileSet(message)
        | Self::Stopped(message)
        | Self::Stored(message)) = &mut self;
        *message = format!("{place}: {message}");
        self
    }
}

impl From<budget::Refusal> for ListError {
    fn from(refusal: budget::Refusal) -> Self {
        Self::Stopped(refusal.to_string())
    }
}

/// Why [`check_names`](crate::check_names) or [`compare_pairs`](crate::compare_pairs) failed.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The file of names or pairs was rejected. Nothing was written.
    #[error(transparent)]
    Input(#[from] ListError),
    /// The results could not be written.
    #[error("SCR-0008: cannot write the results: {0}")]
    Output(#[from] io::Error),
}

impl OfflineError {
    /// The stable code, such as `SCR-0008`.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Input(error) => error.code(),
            Self::Output(_) => "SCR-0008",
        }
    }
}

/// Quotes the start of a value from a file for a message, with control characters escaped.
pub(crate) fn quoted(value: &str) -> String {
    format!("{:?}", value.chars().take(60).collect::<String>())
}
