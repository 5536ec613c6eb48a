//! Lists the writes that a deposed region holds beyond the last block that survived.

use anyhow::Result;
use backup::copying::Cut;
use backup::lost_history::{ListWriter, Loss, VisibleBlocks, salvage};
use controls_state::recovery::GapCause;
use journal::{BlockReader, PrunedBlocks, ShardId};
use journal_postgres::{ConnectOptions, PostgresReader};
use ledger::Height;
use node::MetadataCipher;
use serde::{Deserialize, Serialize};
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use storage::{FileSystem, KeyRing};

/// The PostgreSQL server on this host, and what to read from it.
pub struct SalvageOptions<'a> {
    pub connect: ConnectOptions,
    pub key_file: &'a Path,
    /// Where the blocks of dropped partitions are read from.
    pub archives: Option<Arc<dyn PrunedBlocks>>,
    /// Called only if blocks were lost.
    pub open_cipher: &'a dyn Fn(KeyRing) -> Result<MetadataCipher>,
    /// The last block that survived.
    pub after_height: u64,
    /// The names of the restrictions not to carry over.
    pub leave_out: &'a [String],
}

/// The last line of the output. The lines before it are in the format of `shanraq transfer replay`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Summary {
    /// The epoch of the last block. Of several servers, the one with the greatest summary is the most complete.
    pub epoch: u64,
    pub blocks: u64,
    pub transfers: u64,
    /// The encrypted restrictions, for the writer. Empty if no block was lost.
    #[serde(default)]
    pub request: String,
}

/// Writes the replay list and its summary, which a rejoin reads from each of the region's servers.
pub fn write_tail(options: &SalvageOptions<'_>, output: &mut impl Write) -> Result<()> {
    let keys = KeyRing::read_file(&FileSystem, options.key_file)?;
    let reader = PostgresReader::open(options.connect.clone(), ShardId(0), keys.clone())?;
    let blocks = VisibleBlocks::new(reader.with_archives(options.archives.clone()).into())?;
    let mut summary = Summary::default();
    let surviving = Height(options.after_height.max(1));
    if blocks.head() > surviving {
        let last = blocks.read(blocks.head())?;
        let loss = Loss {
            cause: GapCause::Salvage,
            tails: vec![salvage::read_tail(&blocks, surviving)?],
            leave_out: options.leave_out.to_vec(),
            has_list: true,
        };
        let list = ListWriter {
            loss: &loss,
            plan: &loss.plan(loss.surviving(), &keys)?,
            keys: &keys,
            cipher: &(options.open_cipher)(keys.clone())?,
        };
        summary = Summary {
            epoch: last.epoch,
            blocks: last.height.0 - surviving.0,
            transfers: list.write(&[(&blocks, Cut::after_block(&blocks.read(surviving)?))], output)?,
            request: salvage::seal(&loss, &keys)?,
        };
    }
    writeln!(output, "{}", serde_json::to_string(&summary)?)?;
    Ok(output.flush()?)
}
