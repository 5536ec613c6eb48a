//! Whether tables were built from a journal, or from history that the same ledger has lost since. It must not know SQL.

use crate::{BlockSource, Position, ProjectionError, Replica};
use ledger::Height;
use storage::hex;

/// Compares the tables' last block with the journal's at that height. Returns false if the journal cannot tell yet.
///
/// # Errors
/// [`ProjectionError::JournalMismatch`] if the journal has another block there, or is known to end below it.
pub fn check_lineage(source: &mut dyn BlockSource, position: &Position) -> Result<bool, ProjectionError> {
    let (height, head) = (position.height, source.reader().head());
    if height == Height(0) {
        return Ok(true);
    }
    let lost = || journal_mismatch(position, "no such block".to_owned());
    let found = if height <= head {
        source.reader().read(height)?.hash
    } else {
        let newest = source.newest_final_blocks(head)?;
        match newest.iter().find(|block| block.height == height) {
            Some(block) => block.hash,
            None if !newest.is_empty() || source.has_lost(height, position.hash) => return Err(lost()),
            None => return Ok(false),
        }
    };
    match found == position.hash {
        true => Ok(true),
        false => Err(journal_mismatch(position, hex(&found.0))),
    }
}

/// Whether the journal opened the tables' first account first, at the same nanosecond. Tables without an account fit any ledger.
pub(crate) fn is_same_ledger(
    source: &dyn BlockSource,
    position: &Position,
    tables: &Replica,
) -> Result<bool, ProjectionError> {
    let first_account = |replica: &Replica| {
        (replica.account_count() > 0).then(|| (replica.account(0).id, replica.account(0).timestamp))
    };
    let Some(expected) = first_account(tables) else {
        return Ok(true);
    };
    let mut replayed = Replica::default();
    for block in source.reader().scan(Height(1)) {
        let block = block?;
        replayed.apply(&block, |_| {})?;
        if let Some(found) = first_account(&replayed) {
            return Ok(found == expected && block.shard == position.shard);
        }
    }
    Ok(false)
}

pub(crate) fn journal_mismatch(position: &Position, found: String) -> ProjectionError {
    ProjectionError::JournalMismatch {
        height: position.height,
        projected_hash: hex(&position.hash.0),
        found,
    }
}
