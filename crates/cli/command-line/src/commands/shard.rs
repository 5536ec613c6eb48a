//! `shanraq cluster shard`: adds shards, lists them, sets their weights and moves their writers.

use crate::output::{self, items, print_line, text};
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use cli_client::admin_client::{AdminClient, encode_path_segment};
use cli_client::grpc::RemoteArgs;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const PATH: &str = "/v1/shards";
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(60);

/// Spread writes over several shards, each with its own writer.
#[derive(Debug, Args)]
pub struct ShardArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Add a shard while the ledger runs. A shard can never be removed.
    ///
    /// A standalone node runs the shard itself. Otherwise start the shard's nodes first. Repeat the command to complete
    /// it after an interruption.
    Add {
        /// The new shard's number: 1 for the first one that you add, and so on.
        #[arg(value_parser = clap::value_parser!(u8).range(1..))]
        shard: u8,
        /// Its share of new customers, relative to the other shards' weights. Shard 0 starts with 1.
        #[arg(long, default_value_t = 1)]
        weight: u32,
    },
    /// List the shards and their transfers in doubt. Exits with 2 if a shard is unavailable or impaired, a channel has stopped or a process is refused.
    List,
    /// Set a shard's share of new customers. Existing accounts never move.
    Weight {
        /// The shard's number.
        shard: u8,
        /// Relative to the other shards' weights. With 0, the shard gets no new customers.
        weight: u32,
    },
    /// Move a shard's writer to another of its nodes. Clients see a pause. Accounts never move.
    Move {
        /// The shard's number.
        shard: u8,
        /// The node that should become the writer. Default: the winner of the election.
        #[arg(long, value_name = "NODE")]
        to: Option<String>,
    },
    /// Issue random ids for new accounts, spread over the shards by their weights.
    Ids {
        /// How many, up to 1,000.
        #[arg(long, default_value_t = 1)]
        count: u32,
        /// Issue them on the shard of this id, such as a transfer's debit account.
        #[arg(long, value_name = "ID", value_parser = cli_client::id::parse)]
        beside: Option<u128>,
    },
}

/// Asks the shard's writer to step down, and returns the list of all shards once another node has taken over.
fn move_writer(remote: &RemoteArgs, shard: u8, to: Option<&str>) -> Result<Value> {
    let client = AdminClient::new(remote)?;
    let writer_in = |list: &Value| {
        list["shards"][usize::from(shard)]["writer"]
            .as_str()
            .map(str::to_owned)
    };
    let list = client.get(PATH)?;
    let nodes = list["shards"][usize::from(shard)]
        .get("nodes")
        .with_context(|| format!("there is no shard {shard}"))?;
    ensure!(
        items(nodes).len() > 1,
        "shard {shard} has no other running node to move to"
    );
    let previous = writer_in(&list);
    if to.is_some() && previous.as_deref() == to {
        return Ok(list);
    }
    let query = to.map_or_else(String::new, |to| format!("?to={}", encode_path_segment(to)));
    AdminClient::new(remote)?
        .on_shard(Some(shard))
        .post(&format!("/cluster/handover{query}"), &json!({}))?;
    let started = Instant::now();
    loop {
        if let Ok(list) = client.get(PATH)
            && let Some(writer) = writer_in(&list).filter(|it| Some(it) != previous.as_ref())
        {
            ensure!(
                to.is_none_or(|to| to == writer),
                "{writer} has become the writer instead"
            );
            return Ok(list);
        }
        ensure!(
            started.elapsed() < TAKEOVER_TIMEOUT,
            "the writer stepped down, but no other node has taken over"
        );
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Adds a shard, and returns the list of all shards.
fn add(client: AdminClient, shard: u8, weight: u32) -> Result<Value> {
    (client.for_long_work()).put(&format!("{PATH}/{shard}"), &json!({ "weight": weight }))
}

/// Adds shards with equal weights until the ledger has `count` of them.
pub fn grow_to(client: impl Fn() -> Result<AdminClient>, count: u16) -> Result<()> {
    let existing = items(&client()?.get(PATH)?["shards"]).len();
    for shard in existing..count.into() {
        add(client()?, u8::try_from(shard)?, 1)?;
    }
    Ok(())
}

/// Runs the command. Returns false if a listed shard needs attention.
pub fn run(args: &ShardArgs) -> Result<bool> {
    let client = AdminClient::new(&args.remote)?;
    let list = match args.action {
        Action::Add { shard, weight } => {
            let list = add(client, shard, weight)?;
            eprintln!(
                "note: a gRPC feed covers only shard 0, unless its consumer sends `shanraq-shard: all`"
            );
            list
        }
        Action::List => client.get(PATH)?,
        Action::Move { shard, ref to } => move_writer(&args.remote, shard, to.as_deref())?,
        Action::Ids { count, beside } => {
            let mut body = json!({ "count": count });
            beside.inspect(|id| body["beside"] = id.to_string().into());
            let issued = client.query("/v1/ids", &body)?;
            match args.remote.json {
                true => println!("{}", issued["ids"]),
                false => items(&issued["ids"]).iter().for_each(|id| print_line(text(id))),
            }
            return Ok(true);
        }
        Action::Weight { shard, weight } => {
            client.put(&format!("{PATH}/{shard}/weight"), &json!({ "weight": weight }))?
        }
    };
    let shards = items(&list["shards"]);
    if args.remote.json {
        output::print(shards, true)?;
    } else {
        shards.iter().for_each(|shard| print_line(&describe(shard)));
        for shard in items(&list["waiting"]) {
            println!("shard {shard} is running, and waits for `shanraq cluster shard add {shard}`");
        }
    }
    let is_healthy = |shard: &Value| {
        shard["progress"]["faults"].as_array().is_some_and(Vec::is_empty)
            && items(&shard["refused"]).is_empty()
            && items(&shard["problems"]).is_empty()
    };
    Ok(!matches!(args.action, Action::List) || shards.iter().all(is_healthy))
}

fn describe(shard: &Value) -> String {
    let ids = match shard["prefix"].as_str() {
        Some(prefix) => format!("prefix {prefix}"),
        None => "all other ids".to_owned(),
    };
    let mut parts = vec![
        format!("shard {}", shard["shard"]),
        format!("{ids:17}"),
        format!("weight {}", shard["weight"]),
    ];
    parts.extend(shard["writer"].as_str().map(|writer| format!("writer {writer}")));
    parts.extend(
        items(&shard["refused"])
            .iter()
            .map(|it| format!("REFUSED {}", text(it))),
    );
    parts.extend(
        items(&shard["problems"])
            .iter()
            .map(|it| format!("IMPAIRED: {}", text(it))),
    );
    let progress = &shard["progress"];
    if progress.is_null() {
        parts.push("UNAVAILABLE: no writer answers".to_owned());
        return parts.join("  ");
    }
    parts.push(format!("height {}", text(&progress["height"])));
    parts.push(match &progress["in_doubt_since"] {
        Value::Null => "none in doubt".to_owned(),
        since => format!(
            "{} in doubt since {}",
            text(&progress["in_doubt"]),
            output::time_text(since)
        ),
    });
    parts.extend(
        items(&progress["faults"])
            .iter()
            .map(|fault| format!("STOPPED: {}", text(fault))),
    );
    parts.join("  ")
}
