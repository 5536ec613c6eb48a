//! `shanraq node`: the commands that check and maintain a node.

use anyhow::Result;
use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub enum Action {
    Doctor(super::doctor::DoctorArgs),
    Health(super::health::HealthArgs),
    Config(super::config::ConfigArgs),
    CheckUpgrade(super::check_upgrade::CheckUpgradeArgs),
    ConfirmClock(super::confirm_clock::ConfirmClockArgs),
    Keys(super::keys::KeysArgs),
    Verify(super::verify::VerifyArgs),
    Inspect(super::inspect::InspectArgs),
    Drill(super::drill::DrillArgs),
    Migrate(super::migrate::MigrateArgs),
    Journal(super::journal::JournalArgs),
    Projection(super::projection::ProjectionArgs),
    Parquet(super::parquet::ParquetArgs),
}

/// Runs the command. Returns false if its result is negative.
pub fn run(action: &Action) -> Result<bool> {
    match action {
        Action::Doctor(args) => super::doctor::run(args),
        Action::Health(args) => super::health::run(args),
        Action::Config(args) => super::config::run(args).map(|()| true),
        Action::CheckUpgrade(args) => super::check_upgrade::run(args),
        Action::ConfirmClock(args) => super::confirm_clock::run(args).map(|()| true),
        Action::Keys(args) => super::keys::run(args),
        Action::Verify(args) => super::verify::run(args),
        Action::Inspect(args) => super::inspect::run(args),
        Action::Drill(args) => super::drill::run(args),
        Action::Migrate(args) => super::migrate::run(args).map(|()| true),
        Action::Journal(args) => super::journal::run(args),
        Action::Projection(args) => super::projection::run(args),
        Action::Parquet(args) => super::parquet::run(args),
    }
}
