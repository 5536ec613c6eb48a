//! `shanraq region salvage`: prints the writes that a deposed region holds beyond the last block that survived.

use anyhow::Result;
use backup::copying::Cut;
use backup::lost_history::{Governance, LeaveOutArgs, ListWriter, Loss, Tail, VisibleBlocks, salvage};
use clap::Args;
use controls::recovery::GapCause;
use journal::{BlockReader, ShardId};
use journal_postgres::{ConnectOptions, PostgresReader};
use ledger::Height;
use serde::{Deserialize, Serialize};
use std::io::Write;
use std::path::PathBuf;
use storage::{FileSystem, KeyRing};

#[derive(Debug, Args)]
pub struct SalvageArgs {
    /// The directory of PostgreSQL's Unix socket.
    #[arg(long)]
    socket: String,
    #[arg(long)]
    port: u16,
    #[arg(long)]
    key_file: PathBuf,
    #[command(flatten)]
    key_store: super::key_store::KeyStoreArgs,
    /// The last block that survived.
    #[arg(long)]
    after_height: u64,
    #[command(flatten)]
    leave_out: LeaveOutArgs,
}

/// The last line of the output. The lines before it are in the format of `shanraq transfer replay`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Summary {
    /// The epoch of the last block. Of several servers, the one with the greatest summary is the most complete.
    pub epoch: u64,
    pub blocks: u64,
    pub transfers: u64,
    /// The encrypted restrictions, for the writer. Empty if no block was lost.
    #[serde(default)]
    pub request: String,
}

pub fn run(args: &SalvageArgs) -> Result<()> {
    let keys = KeyRing::read_file(&FileSystem, &args.key_file)?;
    let connect = ConnectOptions::new(&args.socket, args.port, "postgres");
    let blocks = VisibleBlocks::new(PostgresReader::open(connect, ShardId(0), keys.clone())?.into())?;
    let mut output = std::io::BufWriter::new(std::io::stdout().lock());
    let mut summary = Summary::default();
    let surviving = Height(args.after_height.max(1));
    if blocks.head() > surviving {
        let last = blocks.read(blocks.head())?;
        let timeline = format!(
            "{}/salvage-{}",
            archive::ledger_name(&blocks)?,
            storage::hex(&last.hash.0[..8])
        );
        let mut tail = Tail::new(timeline, 0, Governance::read(&blocks, surviving)?);
        for block in blocks.scan(Height(surviving.0 + 1)) {
            block?.entries.iter().for_each(|entry| tail.add(entry));
        }
        let loss = Loss {
            cause: GapCause::Salvage,
            tails: vec![tail],
            leave_out: args.leave_out.leave_out.clone(),
            has_list: true,
        };
        let list = ListWriter {
            loss: &loss,
            plan: &loss.plan(loss.surviving(), &keys)?,
            keys: &keys,
            cipher: &args.key_store.cipher(keys.clone())?,
        };
        summary = Summary {
            epoch: last.epoch,
            blocks: last.height.0 - surviving.0,
            transfers: list.write(
                &[(&blocks, Cut::after_block(&blocks.read(surviving)?))],
                &mut output,
            )?,
            request: salvage::seal(&loss, &keys)?,
        };
    }
    writeln!(output, "{}", serde_json::to_string(&summary)?)?;
    Ok(output.flush()?)
}
