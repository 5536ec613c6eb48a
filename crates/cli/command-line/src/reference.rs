//! Generates the manual's command line reference, and checks that the committed page is current.

use clap::{Arg, Command};
use std::fmt::Write as _;

const PAGE_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/cli.md");

fn render_page() -> String {
    let mut root = crate::command_line();
    let about = root.get_long_about().unwrap().to_string();
    let mut page = format!(
        "# Command line reference\n\nThis page is generated from the binary. `shanraq COMMAND --help` prints the same text.\n\n{}\n\n| task | commands |\n| --- | --- |\n",
        about.split_once("\n\n").unwrap().1
    );
    for (title, names) in crate::help::SECTIONS {
        let links: Vec<String> = names
            .iter()
            .map(|name| format!("[`{name}`](#shanraq-{name})"))
            .collect();
        writeln!(page, "| {title} | {} |", links.join(", ")).unwrap();
    }
    for name in crate::help::SECTIONS.iter().flat_map(|(_, names)| *names) {
        write_section(
            &mut page,
            root.find_subcommand_mut(name).unwrap(),
            &format!("shanraq {name}"),
        );
    }
    page
}

/// Describes a command and then its subcommands. An option that they share is listed once, at the parent.
fn write_section(page: &mut String, command: &Command, path: &str) {
    let level = if path.matches(' ').count() == 1 {
        "##"
    } else {
        "###"
    };
    let about = command.get_long_about().or(command.get_about());
    writeln!(page, "\n{level} {path}\n\n{}", as_sentence(about, path)).unwrap();
    let arguments: Vec<&Arg> = command
        .get_arguments()
        .filter(|argument| !argument.is_hide_set())
        .collect();
    if !arguments.is_empty() {
        page.push_str("\n| argument | description |\n| --- | --- |\n");
    }
    for argument in arguments {
        writeln!(
            page,
            "| `{}` | {} |",
            syntax(argument),
            description(argument, path)
        )
        .unwrap();
    }
    for subcommand in command
        .get_subcommands()
        .filter(|subcommand| !subcommand.is_hide_set())
    {
        write_section(page, subcommand, &format!("{path} {}", subcommand.get_name()));
    }
}

fn syntax(argument: &Arg) -> String {
    let value = argument
        .get_value_names()
        .map(|names| names[0].to_string())
        .unwrap_or_default();
    match argument.get_long() {
        Some(long) if argument.get_action().takes_values() => format!("--{long} {value}"),
        Some(long) => format!("--{long}"),
        None => value,
    }
}

fn description(argument: &Arg, path: &str) -> String {
    let help = argument.get_long_help().or(argument.get_help());
    let mut text = as_sentence(help, &format!("{path} {}", syntax(argument)));
    if argument.is_required_set() {
        text.push_str(" Required.");
    }
    if argument.get_action().takes_values() {
        let values: Vec<String> = argument
            .get_possible_values()
            .iter()
            .map(|value| format!("`{}`", value.get_name()))
            .collect();
        if !values.is_empty() {
            write!(text, " Values: {}.", values.join(", ")).unwrap();
        }
        if let Some(default) = argument
            .get_default_values()
            .first()
            .filter(|default| !default.is_empty())
        {
            write!(text, " Default: `{}`.", default.display()).unwrap();
        }
    }
    if let Some(variable) = argument.get_env() {
        write!(text, " Environment: `{}`.", variable.display()).unwrap();
    }
    text.replace('\n', " ").replace('|', "\\|")
}

/// Returns help text with a final full stop, which clap drops from a single sentence.
fn as_sentence(help: Option<&clap::builder::StyledStr>, subject: &str) -> String {
    let help = help.unwrap_or_else(|| panic!("`{subject}` has no help text"));
    format!("{}.", help.to_string().trim_end_matches('.'))
}

#[test]
fn the_reference_page_is_current() {
    if std::env::var_os("SHANRAQ_GOLDEN").is_some() {
        std::fs::write(PAGE_PATH, render_page()).unwrap();
    }
    assert!(
        std::fs::read_to_string(PAGE_PATH).unwrap() == render_page(),
        "regenerate {PAGE_PATH} with SHANRAQ_GOLDEN=write"
    );
}
