//! `shanraq access session`: lists and revokes the caller's own sessions.

use crate::commands::user::print_done;
use crate::output;
use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use cli_client::admin_client::{AdminClient, encode_path_segment};
use cli_client::grpc::RemoteArgs;
use serde_json::{Value, json};

/// Manage your own sessions and keys. For other users', see `shanraq access key list`.
#[derive(Debug, Args)]
pub struct SessionArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List your sessions and keys.
    List,
    /// Revoke one of your sessions or keys.
    Revoke {
        /// The id shown by `list`.
        id: String,
    },
}

/// Runs the command.
pub fn run(args: &SessionArgs) -> Result<bool> {
    let client = AdminClient::new(&args.remote)?;
    match &args.action {
        Action::List => {
            let response = client.get("/v1/access/me/keys")?;
            let keys: &Vec<Value> = response["keys"]
                .as_array()
                .context("the response has no list of keys")?;
            output::print(keys, args.remote.json)?;
        }
        Action::Revoke { id } => {
            client.post(
                &format!("/v1/access/me/keys/{}/end", encode_path_segment(id)),
                &json!({}),
            )?;
            print_done(args.remote.json, &format!("{id} is revoked"));
        }
    }
    Ok(true)
}
