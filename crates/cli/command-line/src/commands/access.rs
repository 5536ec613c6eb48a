//! `shanraq access`: creates the first administrator, recovers lost access, and shows the caller's identity.

use crate::output;
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use cli_client::key_file;
use ledger::TimestampNs;
use serde_json::json;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};
use storage::{FileSystem, KeyRing};

/// Enable authentication, and manage users, API keys, single sign-on and policies.
#[derive(Debug, Args)]
pub struct AccessArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create the first administrator and enable authentication. All later requests need a key.
    Init(InitArgs),
    /// Issue a new key to an administrator who lost theirs, or create another administrator.
    Recover(RecoverArgs),
    /// Show your identity and permissions.
    Show,
    /// List every user's roles, permissions, credentials and last activity, with conflicts of duties.
    Review,
    User(super::user::UserArgs),
    Role(super::user::RoleArgs),
    Key(super::key::KeyArgs),
    Session(super::session::SessionArgs),
    Issuer(super::issuer::IssuerArgs),
    Policy(super::policy::PolicyArgs),
}

#[derive(Debug, Args)]
struct InitArgs {
    /// The ledger's key file, as proof of ownership: `keys` in its data directory, or a cluster's
    /// `secrets/ledger-keys`.
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// The administrator's user name.
    #[arg(long, default_value = "admin")]
    name: String,
    /// Print the key once instead of saving it for the CLI.
    #[arg(long)]
    print: bool,
}

#[derive(Debug, Args)]
struct RecoverArgs {
    /// The ledger's key file, as proof of ownership: `keys` in its data directory, or a cluster's
    /// `secrets/ledger-keys`.
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// The administrator who gets the new key. Created if no user has this name.
    #[arg(long, default_value = "admin")]
    name: String,
    /// Immediately revoke all of the user's other keys and sessions.
    #[arg(long)]
    revoke_others: bool,
    /// Also turn two-person approval off, because no approver can log in any more.
    #[arg(long)]
    disable_approval: bool,
    /// Print the key once instead of saving it for the CLI.
    #[arg(long)]
    print: bool,
}

/// Runs the command.
pub fn run(args: &AccessArgs) -> Result<bool> {
    match &args.action {
        Action::User(args) => super::user::run(args),
        Action::Role(args) => super::user::run_roles(args),
        Action::Key(args) => super::key::run(args),
        Action::Session(args) => super::session::run(args),
        Action::Issuer(args) => super::issuer::run(args),
        Action::Policy(args) => super::policy::run(args),
        Action::Init(init) => enable_authentication(&connect_for_proof(&args.remote)?, init, &args.remote),
        Action::Recover(options) => recover(&connect_for_proof(&args.remote)?, options, &args.remote),
        Action::Review => {
            let review = AdminClient::new(&args.remote)?.get("/v1/access/review")?;
            if review["tracks_activity"] == false {
                eprintln!("warning: the audit trail is off, so activity is not being recorded");
            }
            output::print_with_times(&review["users"], &["last_active"], args.remote.json)?;
            Ok(true)
        }
        Action::Show => {
            let client = AdminClient::new(&args.remote)?;
            output::print(&[client.get("/v1/access/me")?], args.remote.json)?;
            Ok(true)
        }
    }
}

/// Requires a private connection, because an eavesdropper could submit the proof first.
fn connect_for_proof(remote: &RemoteArgs) -> Result<AdminClient> {
    let client = AdminClient::unauthenticated(remote)?;
    ensure!(
        client.is_private_connection(remote),
        "--address: refusing to send the proof or receive a key in plaintext at {}; use https:// with --ca-file",
        remote.address
    );
    Ok(client)
}

fn enable_authentication(client: &AdminClient, init: &InitArgs, remote: &RemoteArgs) -> Result<bool> {
    let keys = KeyRing::read_file(&FileSystem, &init.key_file).context("--key-file")?;
    let time_s = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let proofs = storage::first_administrator_proofs(&keys, &gateway::bootstrap_message(&init.name, time_s));
    let request = json!({ "name": init.name, "time": time_s.to_string(), "proof": proofs[0] });
    let response = client.post("/v1/access/open", &request)?;
    if !remote.json {
        eprintln!(
            "{} is the first administrator; authentication is now required",
            init.name
        );
        eprintln!(
            "to use the console, run `shanraq access user invite {}` and enter the code at /login",
            init.name
        );
    }
    print_or_save_key(&response, init.print, remote)
}

fn recover(client: &AdminClient, options: &RecoverArgs, remote: &RemoteArgs) -> Result<bool> {
    let keys = KeyRing::read_file(&FileSystem, &options.key_file).context("--key-file")?;
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH)?;
    let time = TimestampNs(u64::try_from(since_1970.as_nanos())?);
    let message = gateway::recovery_message(&options.name, time, options.revoke_others);
    let message = if options.disable_approval {
        gateway::without_approval(&message)
    } else {
        message
    };
    let proofs = storage::recovery_proofs(&keys, &message);
    let mut request = json!({ "name": options.name, "time": time.to_string(), "proof": proofs[0], "ends_others": options.revoke_others });
    if options.disable_approval {
        request["disables_approval"] = true.into();
    }
    let response = client.post("/v1/access/recover", &request)?;
    if !remote.json {
        let other_keys_state = if options.revoke_others {
            "have been revoked"
        } else {
            "remain valid"
        };
        eprintln!(
            "{} has a new key; their other keys {other_keys_state}",
            options.name
        );
    }
    print_or_save_key(&response, options.print, remote)
}

/// Prints a new key, or saves it for the CLI. A key that waits for approval is always printed, and gives `false`.
pub fn print_or_save_key(
    response: &serde_json::Value,
    should_print: bool,
    remote: &RemoteArgs,
) -> Result<bool> {
    let key = response["key"].as_str().context("the node returned no key")?;
    let proposal = response["proposal"].as_str();
    if let Some(id) = proposal {
        eprintln!("this works only after a second person has approved proposal {id}");
    }
    if response["partial"] == true {
        eprintln!(
            "this is only the first part; its owner must append the 32 characters that the approver receives"
        );
    }
    match (should_print || proposal.is_some(), remote.json) {
        (true, true) => println!("{response}"),
        (true, false) => println!("{key}"),
        (false, _) => {
            let file = key_file::save(key, &remote.address)?;
            match remote.json {
                true => println!("{}", json!({ "id": response["id"], "file": file })),
                false => eprintln!(
                    "saved the key to {}; the CLI will use it automatically",
                    file.display()
                ),
            }
        }
    }
    Ok(proposal.is_none())
}
