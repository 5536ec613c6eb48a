//! Helps with common mistakes: an unknown option, a command without its group, and an amount in the wrong unit.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command, Error};
use cli_client::amount::AmountArg;
use std::io::IsTerminal as _;

/// Adds the subcommand's options to an unknown-argument error, unless clap has a better suggestion.
pub fn with_valid_options(
    mut error: Error,
    mut command: Command,
    args: impl Iterator<Item = String>,
) -> Error {
    if error.kind() != ErrorKind::UnknownArgument || error.get(ContextKind::SuggestedArg).is_some() {
        return error;
    }
    command.build();
    let mut subcommand = &command;
    for word in args.skip(1) {
        subcommand = subcommand.find_subcommand(&word).unwrap_or(subcommand);
    }
    let options = subcommand.get_arguments().filter(|it| !it.is_hide_set());
    let names: Vec<String> = options
        .filter_map(|it| it.get_long().map(|name| format!("--{name}")))
        .collect();
    let tip = format!("valid options: {}", names.join(", "));
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}

/// Names the groups that have an unknown command, instead of a command with a similar spelling.
pub fn with_group(mut error: Error, root: &Command) -> Error {
    let Some(ContextValue::String(name)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    let groups = root
        .get_subcommands()
        .filter(|it| it.find_subcommand(name).is_some());
    let lines = Vec::from_iter(groups.map(|group| format!("`shanraq {} {name}`", group.get_name())));
    if !lines.is_empty() {
        error.remove(ContextKind::SuggestedSubcommand);
        let tip = format!("did you mean {}?", lines.join(" or "));
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Tells a person at a terminal that an integer amount is in minor units. Scripts get no warning.
pub fn warn_about_minor_units(mut matches: &ArgMatches) {
    while let Some((_, inner)) = matches.subcommand() {
        matches = inner;
    }
    for id in matches.ids() {
        if let Ok(Some(&AmountArg::Minor(minor))) = matches.try_get_one::<AmountArg>(id.as_str())
            && minor > 0
            && std::io::stdout().is_terminal()
        {
            eprintln!(
                "warning: {minor} is in minor units, such as cents; for whole units, add the currency, as in {minor}EUR"
            );
        }
    }
}
