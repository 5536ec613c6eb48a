//! Tests that the commands in the runbooks exist: each either parses as a `shanraq` command line, or names a
//! program and a unit that a host has.

use std::path::{Path, PathBuf};

/// Programs on a Debian host that runbooks may use.
const PROGRAMS: &[&str] = &[
    "curl",
    "date",
    "df",
    "journalctl",
    "ping",
    "runuser",
    "systemctl",
    "timedatectl",
];
/// Ports that the rendered configuration listens on.
const PORTS: &[&str] = &["2379", "5000", "7400", "7410", "7411", "7480", "8008"];

fn repository_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// Returns every line of every shell block, with the name of its page.
fn runbook_commands() -> Vec<(String, String)> {
    let mut commands = Vec::new();
    for page in std::fs::read_dir(repository_root().join("docs/runbooks")).unwrap() {
        let page = page.unwrap().path();
        let text = std::fs::read_to_string(&page).unwrap();
        let name = page.file_name().unwrap().to_string_lossy().into_owned();
        let blocks = text.split("```sh\n").skip(1);
        let lines = blocks.flat_map(|block| block.split("```").next().unwrap().lines());
        commands.extend(lines.map(|line| (name.clone(), line.to_owned())));
    }
    commands
}

fn split_words(line: &str) -> Vec<String> {
    shlex::split(line).unwrap_or_else(|| panic!("`{line}` ends within a quotation or an escape"))
}

#[test]
fn every_shanraq_command_in_the_runbooks_parses() {
    let shanraq_commands: Vec<(String, String)> = runbook_commands()
        .into_iter()
        .filter(|(_, line)| line.starts_with("shanraq "))
        .collect();
    assert!(
        shanraq_commands.len() > 20,
        "too few commands found: {}",
        shanraq_commands.len()
    );
    let mut definition = crate::command_line();
    for (page, line) in shanraq_commands {
        if let Err(error) = crate::try_parse(&mut definition, split_words(&line)) {
            panic!("{page}: `{line}`: {error}");
        }
    }
}

#[test]
fn other_commands_name_existing_programs_units_and_ports() {
    let units = repository_root().join("crates/deployment/topology/tests/golden/three/h1/systemd");
    for (page, line) in runbook_commands() {
        let words = split_words(&line);
        let program = words[0].as_str();
        assert!(
            program == "shanraq" || PROGRAMS.contains(&program),
            "{page}: `{line}`"
        );
        for word in words
            .iter()
            .filter(|word| program != "shanraq" && word.starts_with("shanraq-"))
        {
            let unit = format!("{}.service", word.trim_end_matches(".service"));
            assert!(units.join(&unit).exists(), "{page}: no unit {unit}");
        }
        for url in words.iter().filter(|word| word.starts_with("http://")) {
            let port = url.split(':').nth(2).and_then(|rest| rest.split('/').next());
            assert!(port.is_some_and(|port| PORTS.contains(&port)), "{page}: `{line}`");
        }
    }
}

#[test]
fn every_fault_of_the_campaign_is_in_the_index() {
    let index = std::fs::read_to_string(repository_root().join("docs/runbooks/README.md")).unwrap();
    let faults =
        std::fs::read_to_string(repository_root().join("testing/chaos/src/faults/fault.rs")).unwrap();
    let names = faults.lines().filter_map(|line| {
        let (_, rest) = line.strip_prefix("    ")?.split_once(" \"")?;
        let (name, rest) = rest.split_once("\" ")?;
        rest.ends_with("\";").then(|| name.to_owned())
    });
    let names: Vec<String> = names.collect();
    assert!(names.len() > 40, "too few faults found: {names:?}");
    for name in names {
        assert!(index.contains(&format!("`{name}`")), "no page for {name}");
    }
}
