//! `shanraq monitor`: the commands that watch a running ledger.

use anyhow::Result;
use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub enum Action {
    Activity(super::activity::ActivityArgs),
    Logs(super::logs::LogsArgs),
    Incident(super::incident::IncidentArgs),
    Slo(super::slo::SloArgs),
    Capacity(super::capacity::CapacityArgs),
    Autoscale(super::autoscale::AutoscaleArgs),
    Probe(super::probe::ProbeArgs),
    Profile(super::profile::ProfileArgs),
}

/// Runs the command. Returns false if its result is negative.
pub fn run(action: &Action) -> Result<bool> {
    match action {
        Action::Activity(args) => super::activity::run(args).map(|()| true),
        Action::Logs(args) => super::logs::run(args),
        Action::Incident(args) => super::incident::run(args).map(|()| true),
        Action::Slo(args) => super::slo::run(args),
        Action::Capacity(args) => super::capacity::run(args),
        Action::Autoscale(args) => super::autoscale::run(args).map(|()| true),
        Action::Probe(args) => super::probe::run(args).map(|()| true),
        Action::Profile(args) => super::profile::run(args).map(|()| true),
    }
}
