//! `shanraq logout`: revokes the command line's session.

use crate::commands::user::print_done;
use anyhow::{Result, ensure};
use clap::Args;
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use cli_client::key_file;
use serde_json::json;

/// Log out: revoke the session that `shanraq login` stored, and remove its file.
///
/// An API key is left alone.
#[derive(Debug, Args)]
pub struct LogoutArgs {
    #[command(flatten)]
    remote: RemoteArgs,
}

/// Runs the command.
pub fn run(args: &LogoutArgs) -> Result<bool> {
    ensure!(
        key_file::is_saved_for(&args.remote.address)?,
        "--address: no session is saved for {}",
        args.remote.address
    );
    let client = AdminClient::new(&args.remote)?;
    match client.post("/v1/access/me/logout", &json!({})) {
        // The session has expired or was revoked, so only its file is left.
        Err(error) if AdminClient::is_unauthenticated(&error) && key_file::holds_session()? => {}
        other => drop(other?),
    }
    key_file::remove()?;
    print_done(args.remote.json, "you are logged out");
    Ok(true)
}
