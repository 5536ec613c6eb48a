//! `shanraq monitor activity`: the writer's recent throughput and latency.

use crate::output;
use anyhow::{Context, Result};
use clap::Args;
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;

/// Show the writer's transfers, refusals and write latency in steps of 5 seconds, oldest first.
#[derive(Debug, Args)]
pub struct ActivityArgs {
    /// The number of steps. The writer keeps one hour.
    #[arg(long, default_value_t = 12)]
    steps: usize,
    #[command(flatten)]
    remote: RemoteArgs,
}

/// Runs the command.
pub fn run(args: &ActivityArgs) -> Result<()> {
    let activity = AdminClient::new(&args.remote)?.get("/v1/activity")?;
    let steps = activity["steps"].as_array().context("the node sent no list")?;
    output::print(&steps[steps.len().saturating_sub(args.steps)..], args.remote.json)
}
