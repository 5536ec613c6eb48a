//! Reads a journal in PostgreSQL that has no writer, up to its very end.

use journal::{Block, BlockReader, BlockScan, JournalError};
use journal_postgres::PostgresReader;
use ledger::Height;
use std::sync::Arc;

/// The final blocks of a server, and those that no later block proves final. These may have been acknowledged too.
pub struct VisibleBlocks {
    reader: Arc<PostgresReader>,
    last_final: Height,
    tentative: Vec<Block>,
}

impl VisibleBlocks {
    pub fn new(reader: Arc<PostgresReader>) -> anyhow::Result<Self> {
        reader.refresh()?;
        let tentative = reader.tentative_blocks()?;
        let last_final = tentative
            .first()
            .map_or(reader.head(), |it| Height(it.height.0 - 1));
        Ok(Self {
            reader,
            last_final,
            tentative,
        })
    }
}

impl BlockReader for VisibleBlocks {
    fn head(&self) -> Height {
        self.tentative.last().map_or(self.last_final, |it| it.height)
    }

    fn read(&self, height: Height) -> Result<Block, JournalError> {
        let tentative = self.tentative.iter().find(|it| it.height == height);
        tentative.cloned().map_or_else(|| self.reader.read(height), Ok)
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        let count = (self.last_final.0 + 1).saturating_sub(from.0) as usize;
        let tentative = self.tentative.iter().filter(move |it| it.height >= from);
        Box::new(
            self.reader
                .scan(from)
                .take(count)
                .chain(tentative.cloned().map(Ok)),
        )
    }
}

/// The last block for which a condition holds, or 0. It must hold for a prefix of the journal.
///
/// The search widens from the end, because a failover must not depend on the archives that hold pruned blocks.
pub fn last_block_where(
    journal: &dyn BlockReader,
    holds: impl Fn(&Block) -> bool,
) -> Result<Height, JournalError> {
    let (mut low, mut high) = (0, journal.head().0);
    let mut reach = 0;
    while low < high {
        let middle = high - ((high - low) / 2).min(reach);
        reach = high.min(2 * reach + 1);
        match holds(&journal.read(Height(middle))?) {
            true => low = middle,
            false => high = middle - 1,
        }
    }
    Ok(Height(low))
}
