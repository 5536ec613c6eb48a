//! `shanraq node check-upgrade`.

use anyhow::Result;
use clap::Args;
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use connect::{Secret, Token};
use rollout::http::Endpoint;
use rollout::upgrade_check::Report;
use server::config::Config;
use std::path::{Path, PathBuf};

/// List the upgrade steps that apply to a ledger that an earlier release is serving. It changes nothing.
///
/// Run it with the new binary. It exits with 2 if the upgrade would lock clients out or refuse payments.
#[derive(Debug, Args)]
pub struct CheckUpgradeArgs {
    /// Check the local node with this configuration file, using its key file instead of an API key. An API key that may read
    /// transfers also finds the fields that hold card numbers.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    remote: RemoteArgs,
}

/// Runs the command. Returns false if a step stops the upgrade.
pub fn run(args: &CheckUpgradeArgs) -> Result<bool> {
    let (address, options) = match &args.config {
        Some(file) => super::health::target_from_config(file)?,
        None => AdminClient::new(&args.remote)?.into_parts(),
    };
    let report = Report::of_nodes(&[Endpoint {
        address,
        tls: options.tls,
        token: args.config.as_deref().map_or(Ok(options.token), member_token)?,
    }])?;
    match args.remote.json {
        true => println!("{}", serde_json::to_string(&report)?),
        false if report.steps.is_empty() => println!("the ledger is upgraded already"),
        false => print!("{report}"),
    }
    Ok(!report.stops_upgrade())
}

fn member_token(config_file: &Path) -> Result<Token> {
    let key_file = node::DataLayout::new(&Config::read(config_file)?.node_options()).key_file;
    let keys = storage::KeyRing::read_file(&storage::FileSystem, &key_file)?;
    Ok(Token::Member(Secret::new(
        storage::member_proofs(&keys).swap_remove(0),
    )))
}
