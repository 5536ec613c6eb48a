//! Replaces the damaged and missing segments of a local journal from its archives.

use crate::archiving::ArchiveConfig;
use anyhow::{Result, anyhow};
use archive::{ArchiveLocation, Chain, Store};
use journal::LocalReader;
use ledger::Height;
use std::ops::Range;
use std::sync::Arc;
use storage::KeyRing;

pub struct JournalRepair {
    pub journal: LocalReader,
    pub archive: Option<ArchiveConfig>,
    pub keys: KeyRing,
    pub shard: u32,
}

/// The result of one pass.
#[derive(Default)]
pub struct RepairOutcome {
    pub repaired_segments: u64,
    /// Describes the newest damage that remains.
    pub damage: Option<String>,
    /// Whether a start would meet it, and there is no archive.
    pub prevents_start: bool,
}

impl JournalRepair {
    pub fn run(&self) -> RepairOutcome {
        let mut outcome = RepairOutcome::default();
        for (heights, error) in self.journal.damaged_segments() {
            let mut result = Err(anyhow!("the node has no archive"));
            for location in self.archive.iter().flat_map(ArchiveConfig::locations) {
                result = result.or_else(|_| self.replace_from(location, &heights));
            }
            match result {
                Ok(()) => {
                    tracing::warn!(code = "NOD-0051", %error, "repaired a damaged segment of the journal from the archive; check the disk");
                    outcome.repaired_segments += 1;
                }
                Err(obstacle) => {
                    outcome.prevents_start |=
                        self.archive.is_none() && self.journal.is_read_at_startup(heights.start);
                    outcome
                        .damage
                        .get_or_insert(format!("{error}; it was not repaired: {obstacle}"));
                }
            }
        }
        outcome
    }

    /// Tries every timeline, because the damage may hide the blocks that tell which one is the journal's.
    fn replace_from(&self, location: &ArchiveLocation, heights: &Range<Height>) -> Result<()> {
        let store = Arc::new(Store::open_shard(location, self.shard)?);
        let mut obstacle = anyhow!("the segment is still open, or the archive lacks its blocks");
        for ledger in store.ledgers()? {
            for timeline in store
                .timelines(&ledger)?
                .iter()
                .rev()
                .filter(|it| it.first_height < heights.end)
            {
                let chain =
                    Chain::open(store.clone(), self.keys.clone(), timeline).map_err(anyhow::Error::from);
                match chain.and_then(|chain| Ok(self.journal.replace_segment(heights, &chain)?)) {
                    Ok(true) => return Ok(()),
                    Ok(false) => {}
                    Err(error) => obstacle = error,
                }
            }
        }
        Err(obstacle)
    }
}
