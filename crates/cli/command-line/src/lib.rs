//! The commands of the `shanraq` binary: parses their arguments, calls the other crates, prints the results and maps
//! them to exit codes.
//!
//! It must not know the commit at compile time, or every commit would rebuild it.
//!
//! # File map
//!
//! - Each command has a file in `commands/`, and joins a group in `groups.rs`.
//! - Help: `help.rs`. Hints for mistakes: `usage.rs`. Output formats: `output.rs`. Prompts: `terminal.rs`.
//! - Time arguments: `time_arg.rs`. Former names of environment variables: `aliases.rs`.

#[macro_use]
extern crate logs;

mod aliases;
mod commands;
mod groups;
mod help;
mod output;
mod paths;
mod progress;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod runbooks;
mod terminal;
mod time_arg;
mod usage;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use std::ffi::OsString;
use std::process::ExitCode;

/// A double-entry ledger that a bank can run its money on.
///
/// Exit codes: 0 success; 1 the command failed (see standard error); 2 the result is negative (the ledger
/// rejected the request, or a balance check or verification failed), or the command line is invalid.
#[derive(Debug, Parser)]
#[command(name = "shanraq", version = metrics::RELEASE, max_term_width = 110)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Up(commands::up::UpArgs),
    Serve(commands::serve::ServeArgs),
    Status(commands::status::StatusArgs),
    Account(commands::account::AccountArgs),
    Transfer(commands::transfer::TransferArgs),
    Ledger(commands::ledger::LedgerArgs),
    Import(commands::import::ImportArgs),
    PaymentFile(commands::payment_file::PaymentFileArgs),
    Statement(commands::statement::StatementArgs),
    Report(commands::report::ReportArgs),
    TrialBalance(commands::trial_balance::TrialBalanceArgs),
    Export(commands::export::ExportArgs),
    Logs(commands::logs::LogsArgs),
    Slo(commands::slo::SloArgs),
    Capacity(commands::capacity::CapacityArgs),
    Incident(commands::incident::IncidentArgs),
    Autoscale(commands::autoscale::AutoscaleArgs),
    Probe(commands::probe::ProbeArgs),
    Activity(commands::activity::ActivityArgs),
    Health(commands::health::HealthArgs),
    CheckUpgrade(commands::check_upgrade::CheckUpgradeArgs),
    ConfirmClock(commands::confirm_clock::ConfirmClockArgs),
    Doctor(commands::doctor::DoctorArgs),
    Verify(commands::verify::VerifyArgs),
    Inspect(commands::inspect::InspectArgs),
    Journal(commands::journal::JournalArgs),
    Migrate(commands::migrate::MigrateArgs),
    Backup(commands::backup::BackupArgs),
    Restore(Box<commands::restore::RestoreArgs>),
    Drill(commands::drill::DrillArgs),
    Projection(commands::projection::ProjectionArgs),
    Parquet(commands::parquet::ParquetArgs),
    Profile(commands::profile::ProfileArgs),
    Bench(bench::BenchArgs),
    Config(commands::config::ConfigArgs),
    Completion(commands::completion::CompletionArgs),
    Man(commands::man::ManArgs),
    Cluster(commands::cluster::ClusterArgs),
    Region(commands::region::RegionArgs),
    Access(commands::access::AccessArgs),
    User(commands::user::UserArgs),
    Role(commands::user::RoleArgs),
    Key(commands::key::KeyArgs),
    Keys(commands::keys::KeysArgs),
    Login(commands::login::LoginArgs),
    Logout(commands::logout::LogoutArgs),
    Session(commands::session::SessionArgs),
    Issuer(commands::issuer::IssuerArgs),
    Audit(commands::audit::AuditArgs),
    Approval(commands::approval::ApprovalArgs),
    Case(commands::case::CaseArgs),
    Compliance(commands::compliance::ComplianceArgs),
    Screening(commands::screening::ScreeningArgs),
    Customer(commands::customer::CustomerArgs),
    Limit(commands::limit::LimitArgs),
    Shard(commands::shard::ShardArgs),
    Webhook(commands::webhook::WebhookArgs),
    Aml(commands::aml::AmlArgs),
    Reconcile(commands::reconcile::ReconcileArgs),
    Period(commands::period::PeriodArgs),
    TimeZone(commands::time_zone::TimeZoneArgs),
    Privacy(commands::privacy::PrivacyArgs),
    Person(commands::person::PersonArgs),
    #[command(subcommand)]
    Cards(card_vault::Command),
    Policy(commands::policy::PolicyArgs),
    Fence(commands::fence::FenceArgs),
    Rewind(commands::rewind::RewindArgs),
    Pki(commands::pki::PkiArgs),
}

/// The exit code that a shell reports for a process killed by SIGPIPE.
const BROKEN_PIPE_EXIT_CODE: i32 = 141;

/// Exits silently on a broken pipe: a reader such as `head` closing early is not an error.
fn exit_quietly_on_broken_pipe() {
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let message = panic.payload_as_str().unwrap_or_default();
        if message.starts_with("failed printing to std") && message.contains("Broken pipe") {
            std::process::exit(BROKEN_PIPE_EXIT_CODE);
        }
        default_hook(panic);
    }));
}

/// The command-line definition, with the settings that apply to all commands.
fn command_line() -> clap::Command {
    let command = help::with_option_headings(paths::with_path_expansion(Cli::command()));
    help::with_sections(groups::with_groups(aliases::with_legacy_variables(command)))
}

fn try_parse(
    definition: &mut clap::Command,
    words: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> Result<Command, clap::Error> {
    let matches = definition.try_get_matches_from_mut(words)?;
    usage::warn_about_minor_units(&matches);
    Cli::from_arg_matches(groups::without_group(&matches)).map(|cli| cli.command)
}

/// Parses the command line, and exits the process if it is invalid.
fn parse_command(version: &'static str) -> Command {
    let parsed = try_parse(&mut command_line().version(version), std::env::args_os());
    match parsed {
        Ok(command) => command,
        Err(error) => usage::with_valid_options(error, command_line(), std::env::args()).exit(),
    }
}

/// Some systems keep `/tmp` in memory, and a container may have only its working directory.
fn keep_temporary_files_on_disk() {
    let is_writable = |it: &&str| rustix::fs::access(*it, rustix::fs::Access::WRITE_OK).is_ok();
    if std::env::var_os("TMPDIR").is_none()
        && let Some(directory) = ["/var/tmp", "/tmp", "."].into_iter().find(is_writable)
    {
        let _ = tempfile::env::override_temp_dir(std::path::Path::new(directory));
    }
}

/// Runs the command that this process was started with. `--version` prints `commit`.
pub fn run(commit: &str) -> ExitCode {
    // Packaging reads the release number as the second word of `--version`.
    let version: &str = format!("{} (commit {commit})", metrics::RELEASE).leak();
    exit_quietly_on_broken_pipe();
    keep_temporary_files_on_disk();
    allocator::connect_to_budget();
    key_providers::install();
    let result = match parse_command(version) {
        Command::Up(args) => commands::up::run(&args),
        Command::Serve(args) => commands::serve::run(&args).map(|()| true),
        Command::Status(args) => commands::status::run(&args),
        Command::Account(args) => commands::account::run(&args),
        Command::Transfer(args) => commands::transfer::run(&args),
        Command::Ledger(args) => commands::ledger::run(&args),
        Command::Import(args) => commands::import::run(&args),
        Command::PaymentFile(args) => commands::payment_file::run(&args),
        Command::Statement(args) => commands::statement::run(&args).map(|()| true),
        Command::Report(args) => commands::report::run(&args),
        Command::TrialBalance(args) => commands::trial_balance::run(&args),
        Command::Export(args) => commands::export::run(&args).map(|()| true),
        Command::Logs(args) => commands::logs::run(&args),
        Command::Slo(args) => commands::slo::run(&args),
        Command::Capacity(args) => commands::capacity::run(&args),
        Command::Incident(args) => commands::incident::run(&args).map(|()| true),
        Command::Autoscale(args) => commands::autoscale::run(&args).map(|()| true),
        Command::Probe(args) => commands::probe::run(&args).map(|()| true),
        Command::Activity(args) => commands::activity::run(&args).map(|()| true),
        Command::Health(args) => commands::health::run(&args),
        Command::CheckUpgrade(args) => commands::check_upgrade::run(&args),
        Command::ConfirmClock(args) => commands::confirm_clock::run(&args).map(|()| true),
        Command::Doctor(args) => commands::doctor::run(&args),
        Command::Verify(args) => commands::verify::run(&args),
        Command::Inspect(args) => commands::inspect::run(&args),
        Command::Journal(args) => commands::journal::run(&args),
        Command::Migrate(args) => commands::migrate::run(&args).map(|()| true),
        Command::Backup(args) => commands::backup::run(&args),
        Command::Restore(args) => commands::restore::run(&args).map(|()| true),
        Command::Drill(args) => commands::drill::run(&args),
        Command::Parquet(args) => commands::parquet::run(&args),
        Command::Projection(args) => commands::projection::run(&args),
        Command::Profile(args) => commands::profile::run(&args).map(|()| true),
        Command::Bench(args) => commands::bench::run(args),
        Command::Config(args) => commands::config::run(&args).map(|()| true),
        Command::Completion(args) => {
            commands::completion::run(&args, &command_line());
            Ok(true)
        }
        Command::Man(args) => commands::man::run(&args, command_line().version(version)).map(|()| true),
        Command::Cluster(args) => commands::cluster::run(&args),
        Command::Region(args) => commands::region::run(&args),
        Command::Access(args) => commands::access::run(&args),
        Command::User(args) => commands::user::run(&args),
        Command::Role(args) => commands::user::run_roles(&args),
        Command::Key(args) => commands::key::run(&args),
        Command::Keys(args) => commands::keys::run(&args),
        Command::Login(args) => commands::login::run(&args),
        Command::Logout(args) => commands::logout::run(&args),
        Command::Session(args) => commands::session::run(&args),
        Command::Audit(args) => commands::audit::run(&args),
        Command::Approval(args) => commands::approval::run(&args),
        Command::Case(args) => commands::case::run(&args).map(|()| true),
        Command::Compliance(args) => commands::compliance::run(&args),
        Command::Screening(args) => commands::screening::run(&args),
        Command::Shard(args) => commands::shard::run(&args),
        Command::Webhook(args) => commands::webhook::run(&args),
        Command::Customer(args) => commands::customer::run(&args).map(|()| true),
        Command::Limit(args) => commands::limit::run(&args).map(|()| true),
        Command::Aml(args) => commands::aml::run(&args).map(|()| true),
        Command::Reconcile(args) => commands::reconcile::run(&args),
        Command::Period(args) => commands::period::run(&args),
        Command::TimeZone(args) => commands::time_zone::run(&args).map(|()| true),
        Command::Privacy(args) => commands::privacy::run(&args),
        Command::Person(args) => commands::person::run(&args),
        Command::Cards(command) => card_vault::run(command).map(|()| true),
        Command::Issuer(args) => commands::issuer::run(&args),
        Command::Policy(args) => commands::policy::run(&args),
        Command::Fence(args) => commands::fence::run(&args).map(|()| true),
        Command::Rewind(args) => commands::rewind::run(&args),
        Command::Pki(args) => commands::pki::run(&args),
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(2),
        Err(error) => {
            eprintln!("shanraq: {}", runtime::causes::format_chain(&error));
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_definition_is_consistent() {
        command_line().debug_assert();
    }

    #[test]
    fn address_and_json_flags_work_before_and_after_the_subcommand() {
        for line in [
            "shanraq account --address 10.0.0.1:7410 --json get 7",
            "shanraq account get 7 --address 10.0.0.1:7410 --json",
        ] {
            let Command::Account(args) = Cli::parse_from(line.split(' ')).command else {
                panic!("not an account command: {line}");
            };
            let parsed = format!("{args:?}");
            assert!(parsed.contains("\"10.0.0.1:7410\", json: true"), "{parsed}");
        }
    }
}
