//! The command line of the aging test in `testing/chaos`.

use anyhow::Result;
use std::process::Command;
use tooling::binary;

#[derive(clap::Args, Default)]
pub struct Options {
    /// Run only these comma-separated parts: recovery, compaction, pruning, takeover, memory or sizing.
    #[arg(long, value_name = "PARTS", conflicts_with = "large")]
    only: Option<String>,
    /// Run the gate's size with the debug binary, and check only counts and sizes.
    #[arg(long, conflicts_with = "large")]
    small: bool,
    /// Measure throughput, restart and restore of one large ledger with the default constants.
    #[arg(long)]
    large: bool,
    /// Instead, load one node for this many minutes, and check that its memory, open files and threads level off.
    #[arg(long, conflicts_with_all = ["only", "small", "large"], value_parser = clap::value_parser!(u64).range(1..=60))]
    soak_minutes: Option<u64>,
    /// Transfers of the large ledger. Default: 100 million.
    #[arg(long, requires = "large")]
    transfers: Option<u64>,
    /// Accounts of the large ledger. Default: 5 million.
    #[arg(long, requires = "large")]
    accounts: Option<u64>,
}

pub fn run_small() -> Result<()> {
    run(&Options {
        small: true,
        ..Options::default()
    })
}

pub fn run(options: &Options) -> Result<()> {
    let binary = crate::campaigns::shanraq(!options.small)?;
    let mut command = Command::new(binary::build_debug("checks")?);
    command.arg("aging").env("CARGO_BIN_EXE_shanraq", binary);
    command.args(options.small.then_some("--small"));
    command.args(options.large.then_some("--large"));
    command.args(options.only.as_ref().map(|parts| format!("--only={parts}")));
    command.args(options.transfers.map(|count| format!("--transfers={count}")));
    command.args(options.accounts.map(|count| format!("--accounts={count}")));
    command.args(
        options
            .soak_minutes
            .map(|minutes| format!("--soak-minutes={minutes}")),
    );
    tooling::process::run(&mut command)
}
