//! `shanraq webhook`: manages the endpoints that receive events.

use crate::output::{self, items, print_line, text};
use crate::time_arg::{DayBound, expand_date};
use anyhow::Result;
use clap::{ArgGroup, Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use serde_json::{Value, json};

const PATH: &str = "/v1/webhooks";

/// Send the ledger's events to an application.
#[derive(Debug, Args)]
pub struct WebhookArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Register an endpoint for the events that you may read, from now on. Its signing secret is shown only once.
    Add {
        /// Where to send events. Its origin must be in the node's `webhooks.allow`.
        url: String,
        /// Send only events of these types, such as hold.expired. Default: all but transaction.updated and those about accounts.
        #[arg(long = "type", value_name = "TYPE", value_delimiter = ',')]
        types: Vec<String>,
        /// Send up to this many events in one request, at most 500.
        #[arg(long, default_value_t = 1, value_name = "COUNT")]
        batch_max: u32,
    },
    /// Change a webhook, keeping its secret and position. A new URL or further types need approval like a new webhook.
    #[command(group(ArgGroup::new("change").required(true).multiple(true)))]
    Edit {
        /// The webhook's number.
        id: u64,
        /// Where to send events. Its origin must be in the node's `webhooks.allow`.
        #[arg(long, group = "change")]
        url: Option<String>,
        /// Send only events of these types.
        #[arg(long = "type", group = "change", value_name = "TYPE", value_delimiter = ',')]
        types: Vec<String>,
        /// Send events of all types but transaction.updated and those about accounts.
        #[arg(long, group = "change", conflicts_with = "types")]
        all_types: bool,
        /// Send up to this many events in one request, at most 500.
        #[arg(long, group = "change", value_name = "COUNT")]
        batch_max: Option<u32>,
    },
    /// List your webhooks, or everybody's as an operator. Exits with 2 if one is failing or disabled.
    List,
    /// Show a webhook's recent deliveries, newest first.
    Log {
        /// The webhook's number.
        id: u64,
    },
    /// Send a test event. Exits with 2 if the endpoint does not accept it. A success ends a backoff.
    Test {
        /// The webhook's number.
        id: u64,
    },
    /// Continue delivery from an earlier or a later point. This also enables a disabled webhook.
    #[command(group(ArgGroup::new("start").required(true)))]
    Replay {
        /// The webhook's number.
        id: u64,
        /// Send all events from this date or time (RFC 3339) on.
        #[arg(long, group = "start", value_name = "TIME")]
        since: Option<String>,
        /// Send all events after this cursor. `now` skips the undelivered ones.
        #[arg(long, group = "start")]
        cursor: Option<String>,
        /// Accept a time in the future, which skips all events until then.
        #[arg(long)]
        allow_future: bool,
    },
    /// Replace the signing secret, and show the new one.
    Rotate {
        /// The webhook's number.
        id: u64,
        /// For how long the old secret signs as well. Use 0 if it has leaked.
        #[arg(long, default_value_t = 24, value_name = "HOURS")]
        overlap_hours: u32,
    },
    /// Stop delivery and remove a webhook. Its events stay available from `GET /v1/events`.
    Remove {
        /// The webhook's number.
        id: u64,
    },
}

/// Runs the command. Returns false if a webhook or a test is failing.
pub fn run(args: &WebhookArgs) -> Result<bool> {
    let (client, json) = (AdminClient::new(&args.remote)?.for_long_work(), args.remote.json);
    let post = |id: &u64, action, body| client.post(&format!("{PATH}/{id}/{action}"), &body);
    let webhook = match &args.action {
        Action::Add {
            url,
            types,
            batch_max,
        } => client.post(
            PATH,
            &json!({ "url": url, "types": types, "batch_max": batch_max }),
        )?,
        Action::Edit {
            id,
            url,
            types,
            all_types,
            batch_max,
        } => {
            let types = (*all_types || !types.is_empty()).then_some(types);
            let changes = json!({ "url": url, "types": types, "batch_max": batch_max });
            post(id, "update", output::without_nulls(changes))?
        }
        Action::List => {
            let list = client.get(PATH)?;
            let webhooks = items(&list["webhooks"]);
            output::print_with_times(&list["webhooks"], &["created", "failing_since"], json)?;
            if webhooks.is_empty() && !json {
                println!("no webhooks");
            }
            return Ok(webhooks.iter().all(|it| it["state"] == "active"));
        }
        Action::Log { id } => {
            print_attempts(items(&client.get(&format!("{PATH}/{id}"))?["deliveries"]), json)?;
            return Ok(true);
        }
        Action::Test { id } => {
            let attempt = post(id, "test", json!({}))?;
            print_attempts(std::slice::from_ref(&attempt), json)?;
            return Ok(attempt["error"].is_null());
        }
        Action::Replay {
            id,
            since,
            cursor,
            allow_future,
        } => {
            let since = expand_date(since.as_deref(), DayBound::Start, &args.remote)?;
            let body =
                json!({ "since": since, "cursor": cursor, "allow_future": allow_future.then_some(true) });
            post(id, "replay", output::without_nulls(body))?
        }
        Action::Rotate { id, overlap_hours } => {
            post(id, "rotate", json!({ "overlap_hours": overlap_hours }))?
        }
        Action::Remove { id } => post(id, "remove", json!({}))?,
    };
    output::print_with_times(&json!([webhook]), &["created", "failing_since"], json)?;
    Ok(true)
}

fn print_attempts(attempts: &[Value], json: bool) -> Result<()> {
    if json {
        return output::print(attempts, true);
    }
    if attempts.is_empty() {
        println!("the current writer has sent nothing yet");
    }
    for attempt in attempts {
        let outcome = match attempt["error"].as_str() {
            Some(error) => format!("FAILED: {error}"),
            None => format!("delivered ({})", attempt["status"]),
        };
        let (time, kind) = (output::time_text(&attempt["started"]), text(&attempt["type"]));
        let (id, duration_ms) = (text(&attempt["message_id"]), &attempt["duration_ms"]);
        print_line(&format!("{time}  {id}  {kind}  {duration_ms} ms  {outcome}"));
    }
    Ok(())
}
