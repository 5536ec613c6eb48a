//! `shanraq cluster region salvage`: prints the writes that a deposed region holds beyond the last block that survived.

use anyhow::{Context, Result};
use backup::lost_history::LeaveOutArgs;
use clap::Args;
use disaster_recovery::region::salvage::{self, SalvageOptions};
use journal_postgres::ConnectOptions;
use server::config::Config;
use std::io::BufWriter;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct SalvageArgs {
    /// The directory of PostgreSQL's Unix socket.
    #[arg(long)]
    socket: String,
    #[arg(long)]
    port: u16,
    #[arg(long)]
    key_file: PathBuf,
    /// A node's configuration file, whose archives hold the pruned blocks.
    #[arg(long)]
    node_config: Option<PathBuf>,
    /// Log in at this address with the node's credentials, instead of as the superuser through the socket.
    #[arg(long, requires = "node_config")]
    server: Option<String>,
    #[command(flatten)]
    key_store: super::key_store::KeyStoreArgs,
    /// The last block that survived.
    #[arg(long)]
    after_height: u64,
    #[command(flatten)]
    leave_out: LeaveOutArgs,
}

pub fn run(args: &SalvageArgs) -> Result<()> {
    let config = args.node_config.as_deref().map(Config::read).transpose()?;
    let connect = match args.server.as_ref().zip(config.as_ref()) {
        Some((address, config)) => {
            let postgres = config
                .postgres_options()?
                .context("--node-config: has no [journal.postgres]")?;
            ConnectOptions {
                hosts: vec![(address.clone(), args.port)],
                ..postgres.connect
            }
        }
        None => ConnectOptions::new(args.socket.as_str(), args.port, "postgres"),
    };
    let options = SalvageOptions {
        connect,
        key_file: &args.key_file,
        archives: config.and_then(|it| it.archive).map(|it| it.pruned_blocks()),
        open_cipher: &|keys| args.key_store.or_beside(&args.key_file).cipher(keys),
        after_height: args.after_height,
        leave_out: &args.leave_out.leave_out,
    };
    salvage::write_tail(&options, &mut BufWriter::new(std::io::stdout().lock()))
}
