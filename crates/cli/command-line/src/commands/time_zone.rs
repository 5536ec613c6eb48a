//! `shanraq ledger time-zone`: shows and sets the bank's time zone, and finds it for other commands.

use crate::output::print_line;
use anyhow::{Result, ensure};
use api_types::time_zone::{BankTimeZone, SetTimeZone};
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::TimeZone;
use payments::Mapping;
use serde_json::Value;

const PATH: &str = "/v1/time-zone";

/// Show or set the time zone that defines the bank's day.
#[derive(Debug, Args)]
pub struct TimeZoneArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the time zone.
    Show,
    /// Set the zone of pages, statements, due dates, period closes and new daily limits.
    Set {
        /// UTC, or a name such as Asia/Almaty.
        zone: String,
    },
}

/// Runs the command.
pub fn run(args: &TimeZoneArgs) -> Result<()> {
    if let Action::Set { zone } = &args.action {
        let body = SetTimeZone {
            time_zone: zone.clone(),
        };
        let bank = AdminClient::new(&args.remote)?.put_as::<BankTimeZone>(PATH, &body)?;
        return print(args, &bank);
    }
    print(args, &in_force(&args.remote)?)
}

pub(super) fn in_force(remote: &RemoteArgs) -> Result<BankTimeZone> {
    Ok(fetch(remote)?.unwrap_or_else(utc))
}

fn print(args: &TimeZoneArgs, bank: &BankTimeZone) -> Result<()> {
    match (args.remote.json, bank.is_set) {
        (true, _) => println!("{}", serde_json::to_string_pretty(bank)?),
        (false, true) => print_line(&bank.time_zone),
        (false, false) => print_line(&format!("{} (default)", bank.time_zone)),
    }
    Ok(())
}

/// `None` if the bank has no zone, so that UTC applies.
fn fetch(remote: &RemoteArgs) -> Result<Option<BankTimeZone>> {
    zone_in(&AdminClient::new(remote)?.get("/v1/access/me")?)
}

fn zone_in(me: &Value) -> Result<Option<BankTimeZone>> {
    ensure!(
        me["closed"] == false || me["name"].is_string(),
        "log in to read the bank's time zone"
    );
    ensure!(
        me["time_zone_unreadable"] != true,
        "the node cannot read the bank's time zone; check its time zone database and its data keys"
    );
    Ok(serde_json::from_value(me["bank"].clone())?)
}

fn utc() -> BankTimeZone {
    BankTimeZone {
        time_zone: "UTC".to_owned(),
        is_set: false,
    }
}

/// The bank's zone. Unlike [`resolve`], it never falls back to another one.
pub fn of_bank(remote: &RemoteArgs) -> Result<TimeZone> {
    let bank = fetch(remote)?.unwrap_or_else(utc);
    Ok(DateTimeParser::new().parse_time_zone(&bank.time_zone)?)
}

/// The zone of a command: the setting, or else that of its own mapping file, or else that of the stored mapping.
pub fn resolve(remote: &RemoteArgs, mapping: Option<&Mapping>) -> Option<String> {
    let own = mapping.and_then(Mapping::time_zone_name);
    match fetch(remote) {
        Ok(Some(bank)) if bank.is_set || own.is_none() => return Some(bank.time_zone),
        Ok(_) => {}
        // The command must still work through a proxy that passes only gRPC.
        Err(error) => eprintln!("the bank's time zone cannot be read, and is ignored: {error:#}"),
    }
    own.map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::zone_in;
    use serde_json::json;

    #[test]
    fn a_withheld_or_unreadable_zone_is_not_utc() {
        assert!(zone_in(&json!({ "closed": false })).unwrap().is_none());
        assert!(zone_in(&json!({ "closed": true })).is_err());
        assert!(zone_in(&json!({ "closed": false, "time_zone_unreadable": true })).is_err());
    }
}
