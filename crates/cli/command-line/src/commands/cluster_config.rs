//! `shanraq cluster config`: argument parsing and output for runtime settings. Validation and storage are in
//! the `configuration` crate.

use crate::commands::cluster_nodes::{NodeRow, list_nodes};
use crate::commands::etcd_connection::{EtcdArgs, EtcdConnection};
use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use live_settings::{
    ActiveDocument, Change, Document, Revision, SETTINGS, Setting, Settings, Store, ValidationError, Version,
};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

/// How often to check which nodes have applied a change.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// View and change the runtime settings of all nodes. Settings are validated and versioned in etcd.
///
/// Unset values fall back to each node's configuration file. No setting affects ledger rules, durability or
/// the choice of writer.
#[derive(Debug, Args)]
pub struct ClusterConfigArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the current settings and which nodes have applied them.
    Show {
        #[command(flatten)]
        place: EtcdArgs,
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
    },
    /// Change settings in a new version and wait for all nodes to apply it. Exits with 2 if any node does not
    /// in time.
    Set(SetArgs),
    /// List the retained versions, newest first.
    History {
        #[command(flatten)]
        place: EtcdArgs,
        /// Maximum number of versions.
        #[arg(long, default_value_t = 20)]
        limit: usize,
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
    },
    /// Restore an earlier version's settings as a new version. Exit codes are the same as for `set`.
    Rollback {
        /// The version to restore.
        version: u64,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Validate a TOML settings file as `set --file` would, without changing anything. Exits with 2 if it is
    /// invalid.
    Check {
        /// The settings file.
        file: PathBuf,
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
    },
}

#[derive(Debug, Args)]
struct SetArgs {
    /// NAME=VALUE, such as `log.level=debug`; `show` lists the names.
    #[arg(value_name = "NAME=VALUE")]
    values: Vec<String>,
    /// Revert a setting to the value in each node's configuration file. May be repeated.
    #[arg(long, value_name = "NAME")]
    unset: Vec<String>,
    /// Start from the settings in this file instead of the current ones (TOML, with the same sections as a
    /// node's configuration).
    #[arg(long)]
    file: Option<PathBuf>,
    /// Fail unless this is the current version. Use 0 if nothing has been set yet.
    #[arg(long, value_name = "VERSION")]
    expect: Option<u64>,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(Debug, Args)]
struct ChangeArgs {
    #[command(flatten)]
    place: EtcdArgs,
    /// Reason for the change, recorded in the history.
    #[arg(long)]
    reason: String,
    /// Apply the change without two-person approval. While approval is on, this opens a case.
    #[arg(long)]
    emergency: bool,
    /// Author of the change, recorded in the history as given. Default: user@host.
    #[arg(long)]
    author: Option<String>,
    /// Seconds to wait for all nodes to apply the change.
    #[arg(long, default_value_t = 5)]
    wait_seconds: u64,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

/// Runs the command. Returns false if a file is invalid or a node did not apply the change in time.
pub fn run(args: &ClusterConfigArgs) -> Result<bool> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        match &args.action {
            Action::Show { place, json } => show(&SettingsClient::new(place)?, *json).await.map(|()| true),
            Action::Set(args) => set(args).await,
            Action::History { place, limit, json } => history(&SettingsClient::new(place)?, *limit, *json)
                .await
                .map(|()| true),
            Action::Rollback { version, change } => rollback(Version(*version), change).await,
            Action::Check { file, json } => check(file, *json),
        }
    })
}

/// Returns the current settings in the format of `set --file`, or `None` if nothing was ever set.
pub fn export_settings_toml(etcd: &EtcdArgs) -> Result<Option<String>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let current = runtime
        .block_on(async { Ok::<_, anyhow::Error>(SettingsClient::new(etcd)?.store.current().await?) })?;
    let document = current.map(|it| it.document).transpose()?;
    let text = document.map(|document| toml::to_string(&document.settings.to_sections()));
    Ok(text.transpose()?)
}

/// A ledger's settings in etcd.
struct SettingsClient {
    connection: EtcdConnection,
    store: Store,
}

impl SettingsClient {
    fn new(etcd: &EtcdArgs) -> Result<Self> {
        let connection = etcd.connect()?;
        let store = Store::new(connection.etcd.clone(), &connection.ledger)?;
        Ok(Self { connection, store })
    }
}

async fn show(client: &SettingsClient, as_json: bool) -> Result<()> {
    let current = client.store.current().await?;
    let nodes = list_nodes(&client.connection, &client.store).await?;
    let is_sentinel_off = client.connection.sentinel_is_off().await?;
    if as_json {
        println!(
            "{}",
            show_json(&current, &nodes, &client.connection.scope, is_sentinel_off)
        );
        return Ok(());
    }
    let no_settings = Settings::default();
    let settings = match current.as_ref().map(|it| &it.document) {
        Some(Ok(document)) => {
            println!("{}", version_headline(document));
            &document.settings
        }
        Some(Err(error)) => {
            println!("{error}; nodes keep their previous settings");
            &no_settings
        }
        None => {
            println!("nothing has been set; each node uses its configuration file");
            &no_settings
        }
    };
    for setting in &SETTINGS {
        let value = setting.get(settings).map_or("-".to_owned(), |it| unquoted(&it));
        let (name, range, default) = (setting.name, setting.range(), unquoted(&setting.default_value()));
        println!(
            "  {name:<27} {value:<10} {} ({range}; default {default})",
            setting.description
        );
    }
    match &current {
        Some(current) => print_applied_by(&nodes, current.revision),
        None => nodes
            .iter()
            .for_each(|(name, row)| println!("  {name}: {}", row.describe_settings())),
    }
    let sentinel_state = if is_sentinel_off {
        "disabled"
    } else {
        "not disabled"
    };
    println!(
        "sentinel of {}: {sentinel_state} in etcd",
        client.connection.scope
    );
    Ok(())
}

fn show_json(
    current: &Option<ActiveDocument>,
    nodes: &BTreeMap<String, NodeRow>,
    scope: &str,
    is_sentinel_off: bool,
) -> Value {
    let document = current.as_ref().map(|it| &it.document);
    let has_applied = |row: &NodeRow| current.as_ref().is_some_and(|it| row.has_applied(it.revision));
    json!({
        "revision": current.as_ref().map(|it| it.revision.0),
        "document": document.and_then(|it| it.as_ref().ok()).map(Document::to_json),
        "problem": document.and_then(|it| it.as_ref().err()).map(ToString::to_string),
        "applied_by": nodes.values().filter(|row| has_applied(row)).count(),
        "nodes": nodes.iter().map(|(name, row)| row.to_json(name)).collect::<Vec<_>>(),
        "sentinel": { "scope": scope, "off": is_sentinel_off },
    })
}

async fn set(args: &SetArgs) -> Result<bool> {
    ensure!(
        args.file.is_some() || !args.values.is_empty() || !args.unset.is_empty(),
        "nothing to change: give NAME=VALUE, --unset NAME or --file FILE"
    );
    let client = SettingsClient::new(&args.change.place)?;
    let current = client.store.current().await?;
    if let Some(expected) = args.expect {
        let current_version = current
            .as_ref()
            .map(|it| it.document.as_ref().map_or(0, |it| it.version.0));
        let current_version = current_version.unwrap_or(0);
        ensure!(
            current_version == expected,
            "--expect: the current version is {current_version}, not {expected}"
        );
    }
    let mut settings = match (&args.file, current.as_ref().map(|it| &it.document)) {
        (Some(file), _) => {
            read_settings_file(file)?.with_context(|| format!("{} is invalid", file.display()))?
        }
        (None, None) => Settings::default(),
        (None, Some(Ok(document))) => document.settings.clone(),
        (None, Some(Err(error))) => bail!("{error}; replace it with `rollback` or `set --file`"),
    };
    change_values(&mut settings, &args.values, &args.unset)?;
    commit_version(&client, current, settings, None, &args.change).await
}

/// Applies the command line's assignments and `--unset` options.
fn change_values(settings: &mut Settings, values: &[String], unset: &[String]) -> Result<()> {
    for text in values {
        let (name, value) = text
            .split_once('=')
            .with_context(|| format!("{text:?} is not of the form NAME=VALUE"))?;
        let setting = Setting::by_name(name)?;
        setting.set(settings, Some(&setting.parse_value(value)))?;
    }
    for name in unset {
        Setting::by_name(name)?.set(settings, None)?;
    }
    settings.check()?;
    Ok(())
}

async fn rollback(version: Version, change: &ChangeArgs) -> Result<bool> {
    let client = SettingsClient::new(&change.place)?;
    let current = client.store.current().await?;
    let target_version = client.store.version(version).await?;
    commit_version(&client, current, target_version.settings, Some(version), change).await
}

/// Writes the next version and waits for the nodes to apply it.
async fn commit_version(
    client: &SettingsClient,
    current: Option<ActiveDocument>,
    settings: Settings,
    restored_version: Option<Version>,
    args: &ChangeArgs,
) -> Result<bool> {
    if let Some(Ok(document)) = current.as_ref().map(|it| &it.document)
        && document.settings == settings
    {
        match args.json {
            true => println!("{}", json!({ "changed": false, "document": document.to_json() })),
            false => println!(
                "nothing to change: version {} has the same settings",
                document.version
            ),
        }
        return Ok(true);
    }
    let change = Change {
        author: args.author.clone().unwrap_or_else(whoami),
        timestamp_ms: now_ms()?,
        reason: match args.emergency {
            true => format!("{}{}", live_settings::EMERGENCY_PREFIX, args.reason),
            false => args.reason.clone(),
        },
    };
    let (document, revision) = client
        .store
        .create_version(current.as_ref(), settings, restored_version, change)
        .await?;
    let previous_settings = match current.map(|it| it.document) {
        Some(Ok(previous)) => previous.settings,
        _ => Settings::default(),
    };
    if !args.json {
        println!("{}", version_headline(&document));
        for (name, before, after) in previous_settings.differences(&document.settings) {
            let display = |value: Option<Value>| value.map_or("-".to_owned(), |it| unquoted(&it));
            println!("  {name}: {} instead of {}", display(after), display(before));
        }
    }
    let polled = wait_until_applied(client, revision, Duration::from_secs(args.wait_seconds)).await;
    Ok(report_outcome(&document, revision, polled, args.json))
}

/// Reports a committed change and returns true if all nodes have applied it. A failure to query the nodes
/// must not look like a failed change.
fn report_outcome(
    document: &Document,
    revision: Revision,
    polled: Result<BTreeMap<String, NodeRow>>,
    as_json: bool,
) -> bool {
    let problem = polled.as_ref().err();
    let problem = problem.map(|error| format!("cannot determine which nodes applied the change: {error:#}"));
    let nodes = polled.ok();
    if as_json {
        let count_applied =
            |nodes: &BTreeMap<_, NodeRow>| nodes.values().filter(|row| row.has_applied(revision)).count();
        let rows_json = |nodes: &BTreeMap<String, NodeRow>| -> Value {
            nodes.iter().map(|(name, row)| row.to_json(name)).collect()
        };
        let report = json!({
            "changed": true,
            "revision": revision.0,
            "document": document.to_json(),
            "applied_by": nodes.as_ref().map(count_applied),
            "nodes": nodes.as_ref().map(rows_json),
            "problem": problem,
        });
        println!("{report}");
    } else if let Some(nodes) = &nodes {
        print_applied_by(nodes, revision);
    } else if let Some(problem) = &problem {
        println!("{problem}");
    }
    nodes.is_some_and(|nodes| nodes.values().all(|row| row.has_applied(revision)))
}

/// Polls the nodes until all have applied `revision` or the timeout expires, and returns their last state.
async fn wait_until_applied(
    client: &SettingsClient,
    revision: Revision,
    timeout: Duration,
) -> Result<BTreeMap<String, NodeRow>> {
    let deadline = Instant::now() + timeout;
    loop {
        let polled = list_nodes(&client.connection, &client.store).await;
        let is_done = |nodes: &BTreeMap<String, NodeRow>| nodes.values().all(|row| row.has_applied(revision));
        if polled.as_ref().is_ok_and(is_done) || Instant::now() >= deadline {
            return polled;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn print_applied_by(nodes: &BTreeMap<String, NodeRow>, revision: Revision) {
    let applied_count = nodes.values().filter(|row| row.has_applied(revision)).count();
    match nodes.len() {
        0 => println!("no node is running to apply the settings"),
        total => println!("applied by {applied_count} of {total}"),
    }
    for (name, row) in nodes.iter().filter(|(_, row)| !row.has_applied(revision)) {
        println!("  {name}: {}", row.describe_settings());
    }
}

async fn history(client: &SettingsClient, limit: usize, as_json: bool) -> Result<()> {
    let versions = client.store.history().await?;
    let newest = versions.iter().rev().take(limit);
    if as_json {
        let entries = newest.map(|(version, document)| match document {
            Ok(document) => document.to_json(),
            Err(error) => json!({ "version": version.0, "problem": error.to_string() }),
        });
        println!("{}", json!({ "versions": entries.collect::<Vec<_>>() }));
        return Ok(());
    }
    for (version, document) in newest {
        match document {
            Ok(document) => {
                println!("{}", version_headline(document));
                for setting in &SETTINGS {
                    if let Some(value) = setting.get(&document.settings) {
                        println!("  {} = {}", setting.name, unquoted(&value));
                    }
                }
            }
            Err(error) => println!("version {version}: {error}"),
        }
    }
    Ok(())
}

fn check(file: &Path, as_json: bool) -> Result<bool> {
    let parsed = read_settings_file(file)?;
    match (&parsed, as_json) {
        (Ok(settings), true) => {
            println!(
                "{}",
                json!({ "accepted": true, "settings": settings.to_sections() })
            );
        }
        (Ok(settings), false) => {
            println!(
                "{} is valid: {}",
                file.display(),
                Value::Object(settings.to_sections())
            );
        }
        (Err(error), true) => {
            let (field, reason) = (&error.field, &error.reason);
            println!(
                "{}",
                json!({ "accepted": false, "field": field, "reason": reason })
            );
        }
        (Err(error), false) => println!("{} is invalid: {error}", file.display()),
    }
    Ok(parsed.is_ok())
}

/// Parses a settings file. The outer error means unreadable or malformed TOML; the inner one means invalid
/// settings.
fn read_settings_file(file: &Path) -> Result<Result<Settings, ValidationError>> {
    let text = toml_file::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
    let sections: Map<String, Value> =
        toml::from_str(&text).with_context(|| format!("{} is invalid", file.display()))?;
    Ok(Settings::parse(&sections))
}

fn version_headline(document: &Document) -> String {
    let Change {
        author: who,
        timestamp_ms: when_ms,
        reason: why,
    } = &document.change;
    let when = i64::try_from(*when_ms)
        .ok()
        .map(jiff::Timestamp::from_millisecond);
    let when = match when {
        Some(Ok(when)) => when.to_string(),
        _ => format!("{when_ms} ms after 1970"),
    };
    let rollback_note = document
        .restored_version
        .map_or(String::new(), |it| format!(" (rollback to version {it})"));
    format!(
        "version {}{rollback_note}, {when} by {who}: {why}",
        document.version
    )
}

/// Formats a value without JSON quotes.
fn unquoted(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn whoami() -> String {
    let user = ["USER", "LOGNAME"]
        .iter()
        .find_map(|name| std::env::var(name).ok());
    let user = user.unwrap_or_else(|| match rustix::process::getuid() {
        id if id.is_root() => "root".to_owned(),
        id => format!("uid {}", id.as_raw()),
    });
    format!("{user}@{}", rustix::system::uname().nodename().to_string_lossy())
}

fn now_ms() -> Result<u64> {
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let since_epoch = since_epoch.context("this machine's clock is before 1970")?;
    Ok(u64::try_from(since_epoch.as_millis())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_arguments_are_rejected_with_the_setting_name() {
        let error_for = |values: &[&str], unset: &[&str]| {
            let to_strings = |texts: &[&str]| texts.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>();
            change_values(&mut Settings::default(), &to_strings(values), &to_strings(unset))
                .unwrap_err()
                .to_string()
        };
        assert!(error_for(&["log.level"], &[]).contains("log.level"));
        assert!(error_for(&["log.level=loud"], &[]).starts_with("log.level: "));
        assert!(error_for(&["node.queue_requests_max=0"], &[]).starts_with("node.queue_requests_max: "));
        assert!(error_for(&["cluster.lease_s=5"], &[]).starts_with("cluster.lease_s: "));
        assert!(error_for(&[], &["journal.durability"]).starts_with("journal.durability: "));
        let conflicting = ["server.default_timeout_ms=5000", "server.timeout_max_ms=4000"];
        assert!(error_for(&conflicting, &[]).starts_with("server.default_timeout_ms: "));
    }

    #[test]
    fn a_settings_file_is_parsed_by_section_and_errors_name_the_field() {
        let directory = tempfile::tempdir().unwrap();
        let read = |text: &str| {
            let path = directory.path().join("settings.toml");
            std::fs::write(&path, text).unwrap();
            read_settings_file(&path).unwrap()
        };
        let settings = read("[log]\nlevel = \"debug\"\n[node]\noverload_retry_ms = 50\n").unwrap();
        assert_eq!(settings.overload_retry_ms, Some(50));
        assert_eq!(
            read("[node]\noverload_retry_ms = -1\n").unwrap_err().field,
            "node.overload_retry_ms"
        );
        assert_eq!(
            read("[node]\nsnapshot_rows = 9\n").unwrap_err().field,
            "node.snapshot_rows"
        );
    }
}
