//! `shanraq case`: lists and closes exceptions to the controls and suspected intrusions.

use crate::output;
use anyhow::Result;
use clap::{Args, Subcommand};
use remote::admin_client::AdminClient;
use remote::grpc::RemoteArgs;
use serde_json::json;

/// Review exceptions to the controls and suspected intrusions.
#[derive(Debug, Args)]
pub struct CaseArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the open cases, newest first.
    List {
        /// Include closed cases.
        #[arg(long)]
        all: bool,
    },
    /// Close a case.
    Close {
        /// The case's number.
        id: u64,
        /// What you found. It stays in the journal, so leave out personal data.
        #[arg(long)]
        note: String,
    },
}

/// Runs the command.
pub fn run(args: &CaseArgs) -> Result<()> {
    let client = AdminClient::new(&args.remote)?;
    let cases = match &args.action {
        Action::List { all } => client.get(&format!("/v1/cases?open={}", !all))?["cases"].take(),
        Action::Close { id, note } => {
            json!([client.post(&format!("/v1/cases/{id}/closure"), &json!({ "note": note }))?])
        }
    };
    if cases == json!([]) && !args.remote.json {
        eprintln!("no cases");
    }
    output::print_with_times(&cases, &["opened", "closed"], args.remote.json)
}
