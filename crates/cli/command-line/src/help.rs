//! Lays out the help: commands by task, and connection options apart from a command's own.

use backup::archive_store::StoreArgs;
use clap::{Arg, Args as _, Command, Id};
use std::fmt::Write as _;

#[rustfmt::skip]
pub const SECTIONS: &[(&str, &[&str])] = &[
    ("Get started", &["up", "serve", "status", "login", "logout"]),
    ("Accounts and payments", &["account", "transfer", "payment-file", "report", "ledger", "webhook"]),
    ("Access and controls", &["access", "approval", "audit", "compliance", "privacy", "cards"]),
    ("Operations", &["node", "backup", "cluster", "monitor", "tools"]),
];

/// The variables identify these options, because `--address` and `--certificate` also have other uses.
const CONNECTION_VARIABLES: [&str; 4] = [
    "SHANRAQ_ADDRESS",
    "SHANRAQ_CA_FILE",
    "SHANRAQ_CERTIFICATE",
    "SHANRAQ_CERTIFICATE_KEY",
];
/// After a command's own options, and before `--help`.
const JSON_ORDER: usize = 900;

/// Lists the options for reaching a node or an object store under their own headings, in all subcommands.
pub fn with_option_headings(command: Command) -> Command {
    let store_options: Vec<Id> = command
        .get_groups()
        .filter(|group| Some(group.get_id()) == StoreArgs::group_id().as_ref())
        .flat_map(|group| group.get_args().cloned())
        .collect();
    let place = |option: Arg| {
        let variable = option.get_env().and_then(|name| name.to_str());
        if variable.is_some_and(|name| CONNECTION_VARIABLES.contains(&name)) {
            option.help_heading("Connection options")
        } else if store_options.contains(option.get_id()) {
            option.help_heading("Object store options")
        } else if option.get_long() == Some("json") {
            option.display_order(JSON_ORDER)
        } else {
            option
        }
    };
    command.mut_args(place).mut_subcommands(with_option_headings)
}

/// Replaces the list of commands in the top-level help.
pub fn with_sections(command: Command) -> Command {
    let (header, literal) = (
        *command.get_styles().get_header(),
        *command.get_styles().get_literal(),
    );
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (title, names) in SECTIONS {
        let _ = writeln!(template, "{header}{title}:{header:#}");
        for name in *names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            let _ = writeln!(
                template,
                "  {literal}{name:<14}{literal:#} {}",
                about.cloned().unwrap_or_default()
            );
        }
        template.push('\n');
    }
    let _ = write!(
        template,
        "{header}Options:{header:#}\n{{options}}\n\nRun `shanraq COMMAND --help` for the options of a command."
    );
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_help_lists_every_command_once_with_a_description() {
        let mut command = crate::command_line();
        let help = command.render_help().to_string();
        let mut listed: Vec<&str> = super::SECTIONS
            .iter()
            .flat_map(|(_, names)| *names)
            .copied()
            .collect();
        let mut defined: Vec<&str> = command
            .get_subcommands()
            .filter(|it| !it.is_hide_set())
            .map(|it| it.get_name())
            .filter(|name| *name != "help")
            .collect();
        listed.sort_unstable();
        defined.sort_unstable();
        assert_eq!(listed, defined);
        for name in listed {
            let row = help.lines().find(|line| line.starts_with(&format!("  {name} ")));
            assert!(
                row.is_some_and(|row| row.split_whitespace().count() > 2),
                "{name}: {help}"
            );
        }
    }
}
