//! `shanraq monitor incident`: handles incidents through a monitor.

mod text;

use super::monitor_api::{MonitorArgs, Monitors, print_json};
use crate::output::{items, text as text_of};
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand, ValueEnum};
use cli_client::admin_client::encode_path_segment;
use incidents::{MaintenanceRequest, OpenRequest, StepKind, StepRequest};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// Follow an incident from its alert to its review.
///
/// These commands ask a monitor directly, so they work while the nodes, PostgreSQL and etcd are down. Leave
/// customer data out of all texts, because they are never erased.
#[derive(Debug, Args)]
pub struct IncidentArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    monitor: MonitorArgs,
    /// Your name, for the timeline. It is not authenticated. Default: your login name.
    #[arg(long, global = true, value_name = "NAME")]
    by: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the incidents, newest first.
    List {
        /// List only the open ones.
        #[arg(long)]
        open: bool,
    },
    /// Show an incident and its timeline.
    Show {
        /// An incident's id, or `latest`.
        id: String,
    },
    /// Declare an incident that no alert has opened.
    Open {
        /// What is wrong. It is never published.
        title: String,
        /// What the incident threatens.
        #[arg(long, value_enum, default_value_t = Category::Availability)]
        category: Category,
    },
    /// Acknowledge an incident, which stops its escalation.
    Ack {
        /// An incident's id, or `latest`.
        id: String,
    },
    /// Add a note to the timeline.
    Note {
        /// An incident's id, or `latest`.
        id: String,
        /// What you found or did.
        text: String,
    },
    /// Put an update on the public status page, and send it to the receivers of updates.
    Publish {
        /// An incident's id, or `latest`.
        id: String,
        /// The text, which anyone can read.
        text: String,
    },
    /// Resolve an incident.
    Resolve {
        /// An incident's id, or `latest`.
        id: String,
        /// A closing note.
        text: Option<String>,
        /// Resolve it although one of its alerts is firing.
        #[arg(long)]
        force: bool,
    },
    /// Print the post-incident review in Markdown.
    Review {
        /// An incident's id, or `latest`.
        id: String,
        /// Record the cause, which finishes the review.
        #[arg(long, value_name = "TEXT")]
        cause: Option<String>,
    },
    /// Track the actions of reviews.
    #[command(subcommand, name = "action")]
    Actions(ActionCommand),
    /// Report MTBF, MTTR, the error budget spent and security incidents.
    Report {
        /// The length of the period, which ends now.
        #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..=3_660))]
        days: u16,
    },
    /// List what the cluster does by itself, and when it last did.
    Responses,
    /// Plan maintenance. The status page shows it, and failovers and lost hosts open no incident during it.
    #[command(subcommand)]
    Maintenance(MaintenanceCommand),
    /// Fetch the files of the public status page.
    StatusPage {
        /// The directory for index.html, status.json and feed.atom.
        #[arg(long)]
        out: PathBuf,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Category {
    Availability,
    Integrity,
    Security,
}

#[derive(Debug, Subcommand)]
enum ActionCommand {
    /// Add an action to an incident. It raises a ticket if it becomes overdue.
    Add {
        /// An incident's id, or `latest`.
        id: String,
        /// What is to be done.
        text: String,
        /// Who does it.
        #[arg(long)]
        owner: String,
        /// The last day on which it is on time, such as 2027-01-31.
        #[arg(long)]
        due: String,
    },
    /// Mark an action as done.
    Done {
        /// The action's id, as `action list` shows it.
        action: String,
    },
    /// List the actions that are not done.
    List,
}

#[derive(Debug, Subcommand)]
enum MaintenanceCommand {
    /// Announce a maintenance window.
    Add {
        /// The text for the public status page.
        title: String,
        /// A time with its offset, such as 2027-01-31T22:00Z. Default: now.
        #[arg(long)]
        start: Option<Timestamp>,
        /// Such as 90m, 2h or 1d.
        #[arg(long, value_parser = parse_duration)]
        duration: SignedDuration,
    },
    /// End a window early, or cancel it.
    End {
        /// The window's id, as `maintenance list` shows it.
        id: String,
    },
    /// List the windows that have not ended.
    List,
}

/// The monitors, and how to speak to them and to the user.
struct Session {
    monitors: Monitors,
    name: String,
    json: bool,
}

/// Runs the command.
pub fn run(args: &IncidentArgs) -> Result<()> {
    let login = ["SUDO_USER", "USER", "LOGNAME"]
        .into_iter()
        .find_map(|name| std::env::var(name).ok());
    let session = Session {
        monitors: args.monitor.open()?,
        name: args.by.clone().or(login).unwrap_or_else(|| "operator".to_owned()),
        json: args.monitor.json,
    };
    let take = |id: &str, request| {
        session
            .take_step(id, request)
            .map(|it| session.print(&it, text::status))
    };
    match &args.action {
        Action::List { open } => session.print(&session.list(*open)?, text::list),
        Action::Show { id } => session.print(&session.monitors.get(&incident_path(id)?)?, text::details),
        Action::Open { title, category } => {
            let request = OpenRequest {
                category: incidents::Category::ALL[*category as usize],
                title: title.clone(),
            };
            session.print(
                &session
                    .monitors
                    .change("/api/incidents", &session.name, request)?,
                text::status,
            );
        }
        Action::Ack { id } => take(id, step(StepKind::Acknowledge, None))?,
        Action::Note { id, text } => take(id, step(StepKind::Note, Some(text)))?,
        Action::Publish { id, text } => take(id, step(StepKind::Publish, Some(text)))?,
        Action::Resolve { id, text, force } => {
            let request = step(StepKind::Resolve, text.as_ref());
            take(
                id,
                StepRequest {
                    force: *force,
                    ..request
                },
            )?;
        }
        Action::Review { id, cause } => {
            let details = match cause {
                Some(_) => session.take_step(id, step(StepKind::FinishReview, cause.as_ref()))?,
                None => session.monitors.get(&incident_path(id)?)?,
            };
            session.print(&details, |it| {
                text_of(&it["review"]).lines().map(str::to_owned).collect()
            });
        }
        Action::Actions(command) => session.run_action(command)?,
        Action::Report { days } => session.print(&session.report(*days)?, text::report),
        Action::Responses => session.print(&session.report(1)?["responses"], text::responses),
        Action::Maintenance(command) => session.run_maintenance(command)?,
        Action::StatusPage { out } => session.fetch_status_page(out)?,
    }
    Ok(())
}

fn parse_duration(text: &str) -> Result<SignedDuration, &'static str> {
    let duration = text
        .parse()
        .and_then(|span: jiff::Span| span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()));
    duration.map_err(|_| "must be a duration such as 90m, 2h or 1d")
}

fn step(step: StepKind, text: Option<&String>) -> StepRequest {
    StepRequest {
        step,
        text: text.cloned(),
        ..StepRequest::default()
    }
}

fn incident_path(id: &str) -> Result<String> {
    ensure!(!id.trim().is_empty(), "ID: must be an incident's id, or `latest`");
    Ok(format!("/api/incidents/{}", encode_path_segment(id.trim())))
}

impl Session {
    fn print(&self, value: &Value, lines: impl FnOnce(&Value) -> Vec<String>) {
        match self.json {
            true => print_json(value),
            false => lines(value)
                .iter()
                .for_each(|line| crate::output::print_line(line)),
        }
    }

    fn take_step(&self, id: &str, request: StepRequest) -> Result<Value> {
        self.monitors.change(&incident_path(id)?, &self.name, request)
    }

    fn report(&self, days: u16) -> Result<Value> {
        self.monitors.get(&format!("/api/incident-report?days={days}"))
    }

    /// Reads every page.
    fn list(&self, only_open: bool) -> Result<Value> {
        let (mut incidents, mut before) = (Vec::new(), Timestamp::MAX);
        loop {
            let page = self
                .monitors
                .get(&format!("/api/incidents?open={only_open}&before={before}"))?;
            incidents.extend_from_slice(items(&page["incidents"]));
            match incidents.last().filter(|_| page["truncated"] == true) {
                Some(last) => before = Timestamp::from_nanosecond(text_of(&last["opened"]).parse()?)?,
                None => return Ok(incidents.into()),
            }
        }
    }

    fn run_action(&self, command: &ActionCommand) -> Result<()> {
        let details = match command {
            ActionCommand::List => {
                self.print(&self.report(1)?["open_actions"], text::actions);
                return Ok(());
            }
            ActionCommand::Add { id, text, owner, due } => {
                let (owner, due) = (Some(owner.clone()), Some(due.clone()));
                self.take_step(
                    id,
                    StepRequest {
                        owner,
                        due,
                        ..step(StepKind::AddAction, Some(text))
                    },
                )?
            }
            ActionCommand::Done { action } => {
                let report = self.report(1)?;
                let is_named = |it: &&Value| text_of(&it["id"]).eq_ignore_ascii_case(action.trim());
                let found = items(&report["open_actions"]).iter().find(is_named);
                let incident = text_of(&found.context("ACTION: no open action has this id")?["incident"]);
                let action = Some(action.clone());
                self.take_step(
                    incident,
                    StepRequest {
                        action,
                        ..step(StepKind::CompleteAction, None)
                    },
                )?
            }
        };
        self.print(&details["actions"], text::actions);
        Ok(())
    }

    fn run_maintenance(&self, command: &MaintenanceCommand) -> Result<()> {
        let windows = match command {
            MaintenanceCommand::List => self.report(1)?["maintenance"].take(),
            MaintenanceCommand::Add {
                title,
                start,
                duration,
            } => {
                let request = MaintenanceRequest {
                    title: title.clone(),
                    start: *start,
                    duration: *duration,
                    is_rollout: false,
                };
                json!([self.monitors.change("/api/maintenance", &self.name, request)?])
            }
            MaintenanceCommand::End { id } => {
                let path = format!(
                    "/api/maintenance/{}",
                    encode_path_segment(&id.trim().to_lowercase())
                );
                json!([self.monitors.change(&path, &self.name, json!({}))?])
            }
        };
        self.print(&windows, text::maintenance);
        Ok(())
    }

    /// Replaces each file atomically, because a web server may be reading it.
    fn fetch_status_page(&self, directory: &Path) -> Result<()> {
        let (files, mut paths) = (self.monitors.get("/api/status-page")?, Vec::new());
        for name in ["index.html", "status.json", "feed.atom"] {
            let text = files[name]
                .as_str()
                .with_context(|| format!("the monitor did not return {name}"))?;
            let path = directory.join(name);
            std::fs::create_dir_all(directory)
                .and_then(|()| durable_file::replace(&path, durable_file::Mode::Umask, text))
                .with_context(|| format!("--out: cannot write {}", path.display()))?;
            paths.push(path.display().to_string());
        }
        self.print(&json!(paths), |_| paths.clone());
        Ok(())
    }
}
