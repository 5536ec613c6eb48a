//! The commands of the `shanraq` binary: parses their arguments, calls the other crates, prints the results and maps
//! them to exit codes.
//!
//! It must not know the commit at compile time, or every commit would rebuild it.
//!
//! # File map
//!
//! - Each command has a file in `commands/`, and is a variant of its group's `Action` there.
//! - Help: `help.rs`. Hints for mistakes: `usage.rs`. Output formats: `output.rs`. Prompts: `terminal.rs`.
//! - Time arguments: `time_arg.rs`.

#[macro_use]
extern crate logs;

mod commands;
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
    PaymentFile(commands::payment_file::PaymentFileArgs),
    Report(commands::report::ReportArgs),
    Backup(commands::backup::BackupArgs),
    Cluster(commands::cluster::ClusterArgs),
    Access(commands::access::AccessArgs),
    Login(commands::login::LoginArgs),
    Logout(commands::logout::LogoutArgs),
    Audit(commands::audit::AuditArgs),
    Approval(commands::approval::ApprovalArgs),
    Compliance(commands::compliance::ComplianceArgs),
    Webhook(commands::webhook::WebhookArgs),
    Privacy(commands::privacy::PrivacyArgs),
    #[command(subcommand)]
    Cards(card_vault::Command),
    /// Check and maintain a node: its configuration, data keys, journal and SQL tables.
    #[command(subcommand)]
    Node(commands::node::Action),
    /// Show activity, logs, incidents, service levels and capacity.
    #[command(subcommand)]
    Monitor(commands::monitor::Action),
    /// Run benchmarks, and generate shell completions and manual pages.
    #[command(subcommand)]
    Tools(commands::tools::Action),
    // Only Patroni runs these two.
    #[command(hide = true)]
    Fence(commands::fence::FenceArgs),
    #[command(hide = true)]
    Rewind(commands::rewind::RewindArgs),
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
    help::with_sections(command)
}

fn try_parse(
    definition: &mut clap::Command,
    words: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> Result<Command, clap::Error> {
    let matches = definition.try_get_matches_from_mut(words)?;
    usage::warn_about_minor_units(&matches);
    Cli::from_arg_matches(&matches).map(|cli| cli.command)
}

/// Parses the command line, and exits the process if it is invalid.
fn parse_command(version: &'static str) -> Command {
    let parsed = try_parse(&mut command_line().version(version), std::env::args_os());
    match parsed {
        Ok(command) => command,
        Err(error) => {
            let error = usage::with_group(error, &command_line());
            usage::with_valid_options(error, command_line(), std::env::args()).exit()
        }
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
        Command::PaymentFile(args) => commands::payment_file::run(&args),
        Command::Report(args) => commands::report::run(&args),
        Command::Backup(args) => commands::backup::run(&args),
        Command::Cluster(args) => commands::cluster::run(&args),
        Command::Access(args) => commands::access::run(&args),
        Command::Login(args) => commands::login::run(&args),
        Command::Logout(args) => commands::logout::run(&args),
        Command::Audit(args) => commands::audit::run(&args),
        Command::Approval(args) => commands::approval::run(&args),
        Command::Compliance(args) => commands::compliance::run(&args),
        Command::Webhook(args) => commands::webhook::run(&args),
        Command::Privacy(args) => commands::privacy::run(&args),
        Command::Cards(command) => card_vault::run(command).map(|()| true),
        Command::Node(action) => commands::node::run(&action),
        Command::Monitor(action) => commands::monitor::run(&action),
        Command::Tools(action) => commands::tools::run(action, || command_line().version(version)),
        Command::Fence(args) => commands::fence::run(&args).map(|()| true),
        Command::Rewind(args) => commands::rewind::run(&args),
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
    fn the_options_of_a_group_reach_its_commands() {
        let parse = |line: &str| format!("{:?}", Cli::parse_from(line.split(' ')).command);
        for (group, options, command) in [
            ("access", "--address A --json", "user list"),
            ("account", "--currency EUR --address A", "statement 1"),
            (
                "backup",
                "--json --region R",
                "restore --from A --to D --key-file K",
            ),
        ] {
            assert_eq!(
                parse(&format!("shanraq {group} {options} {command}")),
                parse(&format!("shanraq {group} {command} {options}"))
            );
        }
    }

    #[test]
    fn a_command_without_its_group_gets_a_hint() {
        let error = try_parse(&mut command_line(), ["shanraq", "user", "list"]).unwrap_err();
        let message = usage::with_group(error, &command_line()).to_string();
        assert!(message.contains("`shanraq access user`"), "{message}");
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
