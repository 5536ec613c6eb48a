//! Why a file is not readable. Callers add their own error code.

use crate::csv::{ROW_BYTES_MAX, ROW_CELLS_MAX};
use std::io;

/// Why a file is not readable as text or as CSV. Lines count from 1.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    #[error("the file is larger than {} MiB", .max_bytes >> 20)]
    TooLarge { max_bytes: usize },
    #[error("the gzip file expands to more than {} MiB", .max_bytes >> 20)]
    ExpandsTooFar { max_bytes: usize },
    #[error("the gzip file is truncated or damaged ({0}); download or compress it again")]
    DamagedGzip(String),
    #[error("the file is {0}")]
    OtherFormat(&'static str),
    #[error(
        "the file has zero bytes, so it is damaged or in UTF-16 without a byte order mark; save it as UTF-8"
    )]
    ZeroBytes,
    #[error("line {line}: {reason}")]
    Encoding { line: u64, reason: EncodingProblem },
    #[error("line {line}: {reason}")]
    Row { line: u64, reason: RowProblem },
    /// The source of a stream has failed.
    #[error("{0}")]
    Unreadable(String),
    #[error(transparent)]
    Stopped(#[from] budget::Refusal),
}

/// Why a line cannot be decoded. Each variant has the name of the encoding.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodingProblem {
    #[error(
        "the text looks like UTF-8, which {0} would garble; open the file in a program that shows its names correctly, and save it as UTF-8. Then set `encoding` to utf-8, or correct the declaration of an XML file"
    )]
    IsUtf8(&'static str),
    #[error(
        "the text is not valid {0}; save the file as UTF-8, or set `encoding` to the one that it has, such as windows-1250"
    )]
    Malformed(&'static str),
    #[error("the declared encoding {0:?} is not known; set `encoding` to the one that the file has")]
    UnknownLabel(String),
}

/// Why a row cannot be split into cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RowProblem {
    #[error("the row is longer than {} MiB; check for a missing closing quote", ROW_BYTES_MAX >> 20)]
    TooLong,
    #[error("the row has more than {ROW_CELLS_MAX} cells")]
    TooWide,
    #[error("this is a second header with other columns; import each table as a file of its own")]
    OtherHeader,
    /// `column` counts from 0.
    #[error("cell {} lacks its closing quote, or a quote within it is not doubled", .column + 1)]
    UnclosedQuote { column: usize },
}

impl TextError {
    /// Recovers the error of a [`TextReader`](crate::TextReader) that was used as an [`io::BufRead`].
    pub fn from_io(error: &io::Error) -> Self {
        let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Self>());
        inner
            .cloned()
            .unwrap_or_else(|| Self::Unreadable(error.to_string()))
    }
}
