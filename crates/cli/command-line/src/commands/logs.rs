//! `shanraq monitor logs`: argument parsing and output for the merged logs of a cluster's services.

use crate::commands::logs_prepare::{self, PrepareArgs};
use crate::commands::logs_serve::{self, ServeArgs};
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use jiff::Timestamp;
use local_cluster::LocalCluster;
use logs::{Level, Record, SERVICES, escape_for_terminal};
use monitor::log_delivery::{self, DeliverArgs};
use monitor::log_view::{LocalLogs, LogFilter, LogLocation, MergeEvent, Source, merge, open_source};
use std::path::{Path, PathBuf};
use topology::{Host, Topology};

/// Show the logs of all hosts and services in a cluster, merged by time.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct LogsArgs {
    #[command(subcommand)]
    action: Option<Action>,
    /// The directory of a local cluster started with `cluster up`.
    #[arg(long, default_value = "/var/lib/shanraq/cluster")]
    dir: PathBuf,
    /// The `cluster.toml` of a cluster on dedicated hosts, instead of --dir. Connects to each host over `ssh`
    /// as root.
    #[arg(long, conflicts_with = "dir")]
    topology: Option<PathBuf>,
    /// Show only lines with this trace id, from every node that handled the request.
    #[arg(long, value_parser = logs::parse_trace_id)]
    trace: Option<String>,
    /// Start time, relative (`30s`, `10m`, `2h`, `1d`) or absolute (`2026-12-22T07:54:00Z`). Default: 10m, or
    /// 1d with `--trace`.
    #[arg(long)]
    since: Option<String>,
    /// Minimum severity: `fatal`, `error`, `warn`, `info`, `debug` or `trace`.
    #[arg(long, default_value = "info")]
    level: Level,
    /// Show only this service. May be repeated.
    #[arg(long, value_parser = SERVICES)]
    service: Vec<String>,
    /// Show only this host. May be repeated.
    #[arg(long)]
    host: Vec<String>,
    /// Keep printing new lines as they are written.
    #[arg(long, short)]
    follow: bool,
    /// Print each line as a JSON object with the fields of the Elastic Common Schema.
    #[arg(long)]
    json: bool,
    /// Read only this machine's logs from `--log-directory`, under this host name. Used on the remote side of
    /// `ssh`.
    #[arg(long, hide = true, requires = "log_directory")]
    here: Option<String>,
    #[arg(long, hide = true)]
    log_directory: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Action {
    Prepare(PrepareArgs),
    Serve(ServeArgs),
    #[command(hide = true)]
    Deliver(DeliverArgs),
}

/// Runs the command.
pub fn run(args: &LogsArgs) -> Result<bool> {
    match &args.action {
        Some(Action::Deliver(args)) => log_delivery::run(args).map(|()| true),
        Some(Action::Prepare(args)) => logs_prepare::run(args).map(|()| true),
        Some(Action::Serve(args)) => logs_serve::run(args).map(|()| true),
        None => show_logs(args),
    }
}

fn show_logs(args: &LogsArgs) -> Result<bool> {
    let since = args.since.as_deref().unwrap_or(match args.trace {
        Some(_) => "1d",
        None => "10m",
    });
    let filter = LogFilter {
        since: logs::parse_since(since, Timestamp::now())
            .map_err(|problem| anyhow::anyhow!("--since: {problem}"))?,
        until: None,
        level: args.level,
        trace_id: args.trace.clone(),
        services: args.service.clone(),
        follow: args.follow,
    };
    let sources = match (&args.here, &args.log_directory, &args.topology) {
        (Some(name), Some(directory), _) => local_sources(name, directory, &filter),
        (.., Some(path)) => {
            let topology = Topology::read(path)?;
            let hosts = select_hosts(&topology, &args.host)?;
            hosts
                .into_iter()
                .flat_map(|host| host_sources(&topology, host, &filter))
                .collect()
        }
        _ => {
            let cluster = LocalCluster::open(&args.dir)?;
            let hosts = select_hosts(cluster.topology(), &args.host)?;
            let log_files = |host: &Host| LogLocation::Files(host.directories.log.clone());
            hosts
                .into_iter()
                .map(|host| open_source(&host.name.0, log_files(host), &filter))
                .collect()
        }
    };
    let mut printer = Printer {
        json: args.json,
        marks_end_of_backlog: args.here.is_some() && args.follow,
        buffer: String::new(),
    };
    let mut failed_hosts = Vec::new();
    merge(sources, |event| {
        match event {
            MergeEvent::Line(record) => printer.print(record),
            MergeEvent::Idle => printer.flush(),
            MergeEvent::Failed { host, error } => {
                eprintln!("shanraq: {host}: {error:#}");
                failed_hosts.push(host.to_owned());
            }
        }
        Ok(())
    })?;
    ensure!(
        failed_hosts.is_empty(),
        "cannot read the logs of: {}",
        failed_hosts.join(", ")
    );
    Ok(true)
}

/// Returns the named hosts, or all hosts if none is named.
fn select_hosts<'a>(topology: &'a Topology, names: &[String]) -> Result<Vec<&'a Host>> {
    if names.is_empty() {
        return Ok(topology.hosts.iter().collect());
    }
    let find = |name: &String| topology.host(&topology::HostName(name.clone()));
    let hosts: Result<_, _> = names.iter().map(find).collect();
    hosts.context("--host")
}

fn local_sources(host_name: &str, directory: &Path, filter: &LogFilter) -> Vec<Source> {
    let local_logs = LocalLogs {
        host: host_name.to_owned(),
        directory: directory.to_owned(),
        reads_journal: true,
    };
    local_logs.sources(filter)
}

fn host_sources(topology: &Topology, host: &Host, filter: &LogFilter) -> Vec<Source> {
    let (name, directory) = (&host.name.0, &host.directories.log);
    if rollout::is_this_machine(host) {
        return local_sources(name, directory, filter);
    }
    let program = topology.programs.shanraq.display().to_string();
    let mut argv = vec![program, "logs".to_owned(), "--json".to_owned()];
    let mut push_flag = |name: &str, value: String| argv.extend([format!("--{name}"), value]);
    push_flag("here", name.clone());
    push_flag("log-directory", directory.display().to_string());
    push_flag("since", filter.since.to_string());
    push_flag("level", filter.level.as_str().to_owned());
    filter
        .trace_id
        .iter()
        .for_each(|trace| push_flag("trace", trace.clone()));
    filter
        .services
        .iter()
        .for_each(|service| push_flag("service", service.clone()));
    if filter.follow {
        argv.push("--follow".to_owned());
    }
    let command = rollout::ssh_command(host, &argv);
    vec![open_source(name, LogLocation::Remote(Box::new(command)), filter)]
}

/// Buffers output lines.
struct Printer {
    json: bool,
    /// Whether to print an empty line after the backlog, so that the reader on the other side of `ssh` knows
    /// it has caught up.
    marks_end_of_backlog: bool,
    buffer: String,
}

impl Printer {
    fn print(&mut self, record: &Record) {
        self.buffer += &match self.json {
            true => escape_for_terminal(&record.to_json()),
            false => record.to_text(),
        };
        self.buffer.push('\n');
        if self.buffer.len() > 1 << 16 {
            self.write_buffer();
        }
    }

    fn flush(&mut self) {
        if std::mem::take(&mut self.marks_end_of_backlog) {
            self.buffer.push('\n');
        }
        self.write_buffer();
    }

    fn write_buffer(&mut self) {
        if !self.buffer.is_empty() {
            print!("{}", self.buffer);
            let _ = std::io::Write::flush(&mut std::io::stdout());
            self.buffer.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_service_with_a_log_can_be_selected() {
        let kinds = topology::ProcessKind::ALL.map(topology::ProcessKind::as_str);
        for kind in kinds.iter().filter(|kind| **kind != "postmaster") {
            assert!(SERVICES.contains(kind), "{kind}");
        }
        assert!(logs::parse_trace_id("0af7651916cd43dd8448eb211c80319c").is_ok());
        assert!(logs::parse_trace_id("; rm").is_err());
    }
}
