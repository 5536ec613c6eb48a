//! `shanraq node confirm-clock`.

use anyhow::{Context, Result};
use clap::Args;
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use serde_json::json;

/// Confirm that a node's system clock is right, after a long stop or a large step.
///
/// First compare the time that `shanraq status` shows with a clock that you trust. The ledger's time jumps to it on every
/// shard: holds expire, and scheduled transfers run. Only a restore can undo that.
#[derive(Debug, Args)]
pub struct ConfirmClockArgs {
    #[command(flatten)]
    remote: RemoteArgs,
}

/// Runs the command.
pub fn run(args: &ConfirmClockArgs) -> Result<()> {
    let client = AdminClient::new(&args.remote)?;
    let added = super::status::added_shards(&client)?;
    for (shard, client) in [&client].into_iter().chain(&added).enumerate() {
        client
            .post("/cluster/confirm-clock", &json!({}))
            .with_context(|| format!("shard {shard}"))?;
    }
    crate::output::print(&[json!({ "confirmed": true })], args.remote.json)
}
