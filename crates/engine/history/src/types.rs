//! The index's options, positions and query results.

use ledger::{AccountNumber, EncryptedMetadata, Height, Row, RowNumber};
use rand::TryRng;
use rand::rngs::SysRng;

/// Tuning options. None of them affects query results.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The number of rows buffered in memory before they are flushed as a run. An index that was flushed more often
    /// than this buffers more. Default: 131,072.
    pub flush_rows: u32,
    /// The amount of buffered metadata that triggers an early flush. Default: 32 MiB.
    pub flush_metadata_bytes: u64,
    /// How many runs of one tier are merged into one run of the next. At least 2; default: 8.
    pub merge_fan_in: u32,
    /// The size at which a new store file is started. Default: 1 GiB.
    pub store_file_bytes: u64,
    /// The source of salts, nonces and the hash seed: the system's generator, except in simulations.
    pub entropy: fn() -> [u8; 16],
}

impl Default for Options {
    fn default() -> Self {
        Self {
            flush_rows: 131_072,
            flush_metadata_bytes: 32 << 20,
            merge_fan_in: 8,
            store_file_bytes: 1 << 30,
            entropy: system_entropy,
        }
    }
}

fn system_entropy() -> [u8; 16] {
    let mut bytes = [0; 16];
    SysRng
        .try_fill_bytes(&mut bytes)
        .expect("the system's random generator works");
    bytes
}

/// How much of the journal the index contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The height of the last indexed block, or 0 if there is none.
    pub height: Height,
    /// The hash of that block, or zeros if there is none.
    pub hash: [u8; 32],
    /// The number that the next row will have.
    pub next_row: RowNumber,
    /// The number that the next account will have.
    pub next_account: AccountNumber,
}

/// A row with its number and metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRow {
    pub number: RowNumber,
    pub row: Row,
    /// The row's encrypted metadata, if any.
    pub metadata: Option<EncryptedMetadata>,
}

/// One page of results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Matches<T> {
    /// The matches in the requested order, up to the filter's limit.
    pub items: Vec<T>,
    /// Whether more matches follow.
    pub has_more: bool,
}
