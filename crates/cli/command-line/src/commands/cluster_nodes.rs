//! `shanraq cluster nodes`: lists the nodes that are registered in etcd.

use crate::commands::etcd_connection::{EtcdArgs, EtcdConnection};
use anyhow::Result;
use clap::Args;
use election::{LiveMember, Role};
use live_settings::{NodeReport, NodeState, Origin, Revision, Store};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// List the ledger's nodes with their role, address and settings. Reads etcd only and contacts no node.
#[derive(Debug, Args)]
pub struct NodesArgs {
    #[command(flatten)]
    place: EtcdArgs,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

/// A node's state in etcd.
#[derive(Default)]
pub struct NodeRow {
    /// The node's election entry; `None` if it has left the election.
    live_member: Option<LiveMember>,
    /// The node's settings report, if it has published one.
    settings_state: Option<Result<NodeState, String>>,
}

impl NodeRow {
    /// Whether the node has applied the settings of this revision.
    pub fn has_applied(&self, revision: Revision) -> bool {
        matches!(&self.settings_state, Some(Ok(state)) if state.has_applied(revision))
    }

    /// Describes which settings the node has applied or rejected.
    pub fn describe_settings(&self) -> String {
        let state = match &self.settings_state {
            Some(Ok(state)) => state,
            Some(Err(reason)) => return format!("cannot parse its settings report: {reason}"),
            None => return "no settings report".to_owned(),
        };
        let version = state
            .applied
            .version
            .map_or("none".to_owned(), |it| it.to_string());
        let applied = match state.applied.origin {
            Origin::Etcd => format!("settings version {version}"),
            Origin::Copy => format!("settings version {version} from its local copy"),
            Origin::File => "settings from its configuration file".to_owned(),
        };
        match &state.rejected {
            Some(rejected) => format!("{applied}; rejected the settings in etcd: {}", rejected.reason),
            None => applied,
        }
    }

    /// The row as printed by `--json`.
    pub fn to_json(&self, name: &str) -> Value {
        let member = self.live_member.as_ref().map(|it| &it.member);
        let (settings, problem) = match &self.settings_state {
            Some(Ok(state)) => (json!(state), None),
            Some(Err(reason)) => (Value::Null, Some(reason)),
            None => (Value::Null, None),
        };
        json!({
            "name": name,
            "role": self.role(),
            "grpc_address": member.map(|it| &it.grpc_address),
            "rest_address": member.map(|it| &it.rest_address),
            "may_write": member.map(|it| it.may_write),
            "settings": settings,
            "problem": problem,
        })
    }

    fn role(&self) -> Option<&'static str> {
        self.live_member.as_ref().map(|it| match it.role {
            Role::Writer => "writer",
            Role::Candidate => "follower",
            Role::Observer => "observer",
        })
    }
}

/// Returns all registered nodes by name, using two linearizable reads.
pub async fn list_nodes(connection: &EtcdConnection, store: &Store) -> Result<BTreeMap<String, NodeRow>> {
    let mut rows = BTreeMap::<String, NodeRow>::new();
    for live_member in election::list_members(&connection.etcd, &connection.key_prefix()).await? {
        let name = live_member.member.name.to_string();
        rows.entry(name).or_default().live_member = Some(live_member);
    }
    for NodeReport { name, state } in store.nodes().await? {
        rows.entry(name).or_default().settings_state = Some(state.map_err(|error| error.to_string()));
    }
    Ok(rows)
}

/// Runs the command.
pub fn run(args: &NodesArgs) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (connection, rows) = runtime.block_on(async {
        let connection = args.place.connect()?;
        let store = Store::new(connection.etcd.clone(), &connection.ledger)?;
        let rows = list_nodes(&connection, &store).await?;
        anyhow::Ok((connection, rows))
    })?;
    if args.json {
        let nodes: Vec<_> = rows.iter().map(|(name, row)| row.to_json(name)).collect();
        println!("{}", json!({ "ledger": connection.ledger, "nodes": nodes }));
        return Ok(());
    }
    if rows.is_empty() {
        println!("no node of ledger {} is running", connection.ledger);
    }
    for (name, row) in &rows {
        let role = row.role().unwrap_or("leaving");
        let address = row.live_member.as_ref().map_or("", |it| &it.member.grpc_address);
        println!("{name:<12} {role:<9} {address:<21} {}", row.describe_settings());
    }
    Ok(())
}
