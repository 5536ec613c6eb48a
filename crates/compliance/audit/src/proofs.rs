//! Answers from the log: proofs, receipts, tiles and exported blocks.

use crate::store::{LEVELS, TILE_WIDTH};
use crate::{AuditError, Trail, random_bytes};
use evidence::proof::{Salt, statement_digest, statement_excerpt, transfer_excerpt};
use journal::{Block, PlainBlock};
use ledger::{CommandBody, CreateTransferResult, Height, TimestampNs, Transfer, TransferFlags};
use state::Results;
use std::sync::Arc;
use transparency::tree::Tree as _;
use transparency::{Hash, ProofFile};

/// A page of an export ends at the first block that takes it beyond this size.
const EXPORT_PAGE_BYTES: usize = 4 << 20;

/// A block, the index of an entry in it, and the index of a transfer in that entry.
type Position = (Arc<Block>, usize, usize);

fn require_range(name: &'static str, value: u64, low: u64, high: u64) -> Result<(), AuditError> {
    let detail = format!("must be from {low} to {high}");
    (low..=high)
        .contains(&value)
        .then_some(())
        .ok_or(AuditError::Parameter { name, detail })
}

/// The transfers that a block applied, each with its entry, its index and its stored timestamp.
fn applied_transfers(block: &Block) -> impl Iterator<Item = (usize, usize, &Transfer, TimestampNs)> {
    block.entries.iter().enumerate().flat_map(|(entry_index, entry)| {
        let (transfers, results, are_due) = match (entry.command.ledger_body(), &entry.results) {
            (Some(CommandBody::CreateTransfers(it)), Results::Transfers(results)) => {
                (&it.events[..], &results[..], false)
            }
            (Some(CommandBody::ApplyScheduled(it)), Results::Transfers(results)) => {
                (&it.events[..], &results[..], true)
            }
            _ => (&[][..], &[][..], false),
        };
        transfers
            .iter()
            .zip(results)
            .enumerate()
            .filter_map(move |(index, (transfer, result))| {
                let is_applied = *result == CreateTransferResult::Created
                    && (are_due || !transfer.flags.contains(TransferFlags::SCHEDULED));
                let timestamp = match transfer.flags.contains(TransferFlags::IMPORTED) {
                    true => transfer.timestamp,
                    false => TimestampNs(entry.timestamp.0 + index as u64),
                };
                is_applied.then_some((entry_index, index, transfer, timestamp))
            })
    })
}

impl Trail {
    fn enabled_size(&self) -> Result<u64, AuditError> {
        match self.is_enabled() {
            true => self.extend_log(),
            false => Err(AuditError::Disabled),
        }
    }

    /// Finds the entry that applied a stored transfer.
    pub(crate) fn locate(&self, stored: &Transfer) -> Result<Position, AuditError> {
        let mut high = self.extend_log()?;
        let mut low = self.with_store(|store| store.height_at(stored.timestamp))?.max(1);
        // An imported transfer carries an earlier time than its block. Stored timestamps still increase from block
        // to block, so the block can be bisected for.
        let mut probe = low;
        while low <= high {
            let mut found = None;
            for height in probe..=high {
                let block = self.block(height)?;
                let wanted = applied_transfers(&block).find(|(_, _, transfer, _)| transfer.id == stored.id);
                if let Some((entry, index, ..)) = wanted {
                    return Ok((block, entry, index));
                }
                found = applied_transfers(&block)
                    .next()
                    .map(|(.., timestamp)| (height, timestamp));
                if found.is_some() {
                    break;
                }
            }
            match found {
                Some((height, timestamp)) if timestamp < stored.timestamp => low = height + 1,
                _ => high = probe - 1,
            }
            probe = low + high.saturating_sub(low) / 2;
        }
        Err(AuditError::NotReady)
    }

    /// Proves that a stored transfer is in the log: at `size` if given, or else at a recent checkpoint.
    ///
    /// # Errors
    /// [`AuditError`].
    pub fn prove_transfer(&self, stored: &Transfer, size: Option<u64>) -> Result<ProofFile, AuditError> {
        self.enabled_size()?;
        let (block, entry, index) = self.locate(stored)?;
        self.proof_file(
            block.height,
            transfer_excerpt(&PlainBlock::from_block(&block), entry, index),
            size,
        )
    }

    /// Returns a random salt, and the digest of a statement that the caller must commit.
    #[must_use]
    pub fn salt_statement(statement: &[u8]) -> (Salt, String) {
        let salt = random_bytes();
        (salt, statement_digest(&salt, statement))
    }

    /// The receipt for the statement whose digest is in the block at `height`.
    ///
    /// # Errors
    /// [`AuditError`].
    pub fn statement_receipt(&self, height: Height, salt: &Salt) -> Result<ProofFile, AuditError> {
        let block = PlainBlock::from_block(&*self.block(height.0)?);
        self.proof_file(height, statement_excerpt(&block, salt), None)
    }

    fn proof_file(&self, height: Height, extra: Vec<u8>, size: Option<u64>) -> Result<ProofFile, AuditError> {
        let checkpoint = match size {
            None => self.checkpoint_covering(height.0)?,
            Some(size) => {
                require_range("size", size, height.0, self.enabled_size()?)?;
                self.signer()?
                    .sign(size, self.with_store(|store| store.root(0..size))?)
            }
        };
        let index = height.0 - 1;
        Ok(ProofFile {
            path: self.with_store(|store| store.inclusion_proof(index, checkpoint.checkpoint.size))?,
            extra,
            index,
            checkpoint,
        })
    }

    /// The log's entry at `index`, and the proof that it is in the tree at `size`.
    ///
    /// # Errors
    /// [`AuditError`].
    pub fn inclusion_proof(&self, index: u64, size: u64) -> Result<(Hash, Vec<Hash>), AuditError> {
        require_range("size", size, 1, self.enabled_size()?)?;
        require_range("index", index, 0, size - 1)?;
        self.with_store(|store| {
            Ok((
                store.blocks(index..index + 1)?[0].hash.0,
                store.inclusion_proof(index, size)?,
            ))
        })
    }

    /// The proof that the tree at `old_size` is a prefix of the tree at `size`.
    ///
    /// # Errors
    /// [`AuditError`].
    pub fn consistency_proof(&self, old_size: u64, size: u64) -> Result<Vec<Hash>, AuditError> {
        require_range("size", size, 1, self.enabled_size()?)?;
        require_range("old_size", old_size, 0, size)?;
        self.with_store(|store| store.consistency_proof(old_size, size))
    }

    /// The C2SP tile or entry bundle at a path such as `0/x001/234.p/5`. `None` if there is none.
    ///
    /// # Errors
    /// [`AuditError`].
    pub fn tile(&self, path: &str) -> Result<Option<Vec<u8>>, AuditError> {
        self.enabled_size()?;
        let Some((level, first, width)) = parse_tile_path(path) else {
            return Ok(None);
        };
        self.with_store(|store| {
            Ok(match level {
                _ if first.saturating_add(width) > store.hash_count(level.unwrap_or(0)) => None,
                Some(level) => Some(store.hashes(level, first..first + width)?.concat()),
                None => {
                    let blocks = store.blocks(first..first + width)?;
                    Some(
                        blocks
                            .iter()
                            .flat_map(|it| [&32_u16.to_be_bytes()[..], &it.hash.0].concat())
                            .collect(),
                    )
                }
            })
        })
    }

    /// The blocks from `first` on in the export format: at least one, and at most those up to `last`.
    ///
    /// # Errors
    /// [`AuditError`].
    pub fn export_blocks(&self, first: u64, last: u64) -> Result<Vec<u8>, AuditError> {
        require_range("last", last, 1, self.enabled_size()?)?;
        require_range("first", first, 1, last)?;
        let (journal, mut page) = (self.node.journal_reader(), Vec::new());
        for block in journal
            .scan(Height(first))
            .take((last + 1 - first) as usize)
            .map_while(Result::ok)
        {
            evidence::export::write_block(&PlainBlock::from_block(&block), &mut page);
            if page.len() >= EXPORT_PAGE_BYTES {
                break;
            }
        }
        if page.is_empty() {
            // This finds a block that the journal does not show yet, and reports one that is damaged.
            evidence::export::write_block(&PlainBlock::from_block(&*self.block(first)?), &mut page);
        }
        Ok(page)
    }
}

/// Returns the level (`None` for entries), the index of the first hash, and the number of hashes.
fn parse_tile_path(path: &str) -> Option<(Option<usize>, u64, u64)> {
    let (level, rest) = path.split_once('/')?;
    let level = match level {
        "entries" => None,
        number => Some((0..LEVELS).find(|level| level.to_string() == number)?),
    };
    let (digits, width) = match rest.split_once(".p/") {
        Some((digits, width)) => (
            digits,
            (1..TILE_WIDTH).find(|number| number.to_string() == width)?,
        ),
        None => (rest, TILE_WIDTH),
    };
    let index: u64 = digits.replace(['x', '/'], "").parse().ok()?;
    let (mut canonical, mut higher) = (format!("{:03}", index % 1_000), index / 1_000);
    while higher > 0 {
        canonical = format!("x{:03}/{canonical}", higher % 1_000);
        higher /= 1_000;
    }
    (canonical == digits).then_some((level, index.checked_mul(TILE_WIDTH)?, width))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_tile_paths_are_accepted() {
        assert_eq!(
            parse_tile_path("0/x001/x234/067"),
            Some((Some(0), 1_234_067 * 256, 256))
        );
        assert_eq!(parse_tile_path("entries/000.p/5"), Some((None, 0, 5)));
        for path in [
            "",
            "0/1",
            "00/000",
            "9/000",
            "0/x000/001",
            "0/000.p/0",
            "0/000.p/256",
            "0/+01",
            "0/../000",
        ] {
            assert_eq!(parse_tile_path(path), None, "{path}");
        }
    }
}
