//! `shanraq access key`: manages API keys, and lists and revokes sessions.

use crate::commands::access::print_or_save_key;
use crate::commands::user::print_done;
use crate::output;
use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use cli_client::admin_client::{AdminClient, encode_path_segment};
use cli_client::grpc::RemoteArgs;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The longest key lifetime: a hundred years, because timestamps end in 2262.
const DAYS_MAX: i64 = 36_500;

/// Manage API keys, which service accounts present with every request.
#[derive(Debug, Args)]
pub struct KeyArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List active keys and sessions, without their secrets.
    List,
    /// Create a key and print it. It cannot be shown again.
    Add(AddKeyArgs),
    /// Replace a key with a new one. The old key stays valid for an overlap period.
    Rotate(RotateKeyArgs),
    /// Revoke a key or a session.
    Revoke {
        /// The key's id: the part between its two `_` characters.
        id: String,
        /// Revoke after this many hours instead of immediately.
        #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=24 * DAYS_MAX))]
        after_hours: u32,
    },
}

#[derive(Debug, Args)]
struct AddKeyArgs {
    /// The user or service account that owns the key.
    name: String,
    /// Days until the key expires. Default: never.
    #[arg(long, value_parser = clap::value_parser!(u32).range(..=DAYS_MAX))]
    days: Option<u32>,
    /// Restrict the key to this permission or operation. Default: all of its owner's permissions.
    #[arg(long = "scope", value_name = "PERMISSION")]
    scope: Vec<String>,
    /// A note on the key's purpose.
    #[arg(long)]
    note: Option<String>,
    /// Save the key for the CLI instead of printing it.
    #[arg(long)]
    save: bool,
}

#[derive(Debug, Args)]
struct RotateKeyArgs {
    /// The old key's id.
    id: String,
    /// Days until the new key expires. Default: the same lifetime as the old key.
    #[arg(long, value_parser = clap::value_parser!(u32).range(..=DAYS_MAX))]
    days: Option<u32>,
    /// Hours for which the old key stays valid.
    #[arg(long, default_value_t = 24, value_parser = clap::value_parser!(u32).range(..=24 * DAYS_MAX))]
    overlap_hours: u32,
    /// Save the new key for the CLI instead of printing it.
    #[arg(long)]
    save: bool,
}

fn timestamp_after(delay: Duration) -> Result<String> {
    Ok((SystemTime::now() + delay)
        .duration_since(UNIX_EPOCH)?
        .as_nanos()
        .to_string())
}

fn hours(hours: u64) -> Duration {
    Duration::from_secs(3_600 * hours)
}

/// Runs the command.
pub fn run(args: &KeyArgs) -> Result<bool> {
    let (client, json) = (AdminClient::new(&args.remote)?, args.remote.json);
    match &args.action {
        Action::List => {
            output::print(&list_keys(&client)?, json)?;
            Ok(true)
        }
        Action::Add(add) => {
            let mut request = json!({ "name": add.name });
            if let Some(days) = add.days {
                request["ends"] = timestamp_after(hours(24 * u64::from(days)))?.into();
            }
            if !add.scope.is_empty() {
                request["scope"] = json!(add.scope);
            }
            if let Some(note) = &add.note {
                request["note"] = json!(note);
            }
            print_or_save_key(
                &client.post("/v1/access/keys", &request)?,
                !add.save,
                &args.remote,
            )
        }
        Action::Rotate(rotate) => {
            let old_key = list_keys(&client)?
                .into_iter()
                .find(|key| key["id"] == rotate.id.as_str());
            let old_key = old_key.with_context(|| format!("there is no key {}", rotate.id))?;
            let mut request = json!({ "name": old_key["name"] });
            for field in ["scope", "note"] {
                if !old_key[field].is_null() && old_key[field] != "" {
                    request[field] = old_key[field].clone();
                }
            }
            let validity = rotate
                .days
                .map(|days| hours(24 * u64::from(days)))
                .or(lifetime(&old_key));
            if let Some(validity) = validity {
                request["ends"] = timestamp_after(validity)?.into();
                eprintln!(
                    "the new key expires in {} days",
                    validity.as_secs().div_ceil(86_400)
                );
            }
            let response = client.post("/v1/access/keys", &request)?;
            // Deliver the new key first, because it cannot be retrieved later.
            if !print_or_save_key(&response, !rotate.save, &args.remote)? {
                eprintln!(
                    "the old key stays valid; after the approval, run `shanraq access key revoke {}`",
                    rotate.id
                );
                return Ok(false);
            }
            revoke(&client, &rotate.id, hours(rotate.overlap_hours.into()))?;
            Ok(true)
        }
        Action::Revoke { id, after_hours } => {
            revoke(&client, id, hours((*after_hours).into()))?;
            print_done(json, &format!("revocation of {id} recorded"));
            Ok(true)
        }
    }
}

/// Returns a key's total lifetime, or `None` if it never expires.
fn lifetime(key: &Value) -> Option<Duration> {
    let timestamp = |field: &str| key[field].as_str()?.parse::<u64>().ok();
    let nanoseconds = timestamp("ends")?.saturating_sub(timestamp("made")?);
    Some(Duration::from_nanos(nanoseconds))
}

fn list_keys(client: &AdminClient) -> Result<Vec<Value>> {
    let response = client.get("/v1/access/keys")?;
    Ok(response["keys"]
        .as_array()
        .context("the response has no list of keys")?
        .clone())
}

fn revoke(client: &AdminClient, id: &str, delay: Duration) -> Result<Value> {
    let request = match delay.is_zero() {
        true => json!({}),
        false => json!({ "ends": timestamp_after(delay)? }),
    };
    client.post(
        &format!("/v1/access/keys/{}/end", encode_path_segment(id)),
        &request,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rotated_key_inherits_the_lifetime_of_the_old_one() {
        let key = json!({ "made": "1767225600000000000", "ends": "1767225660000000000" });
        assert_eq!(lifetime(&key), Some(Duration::from_secs(60)));
        assert_eq!(lifetime(&json!({ "made": "1767225600000000000" })), None);
    }
}
