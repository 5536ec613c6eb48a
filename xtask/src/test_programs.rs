//! The workspace's tests. Owns: which programs they are, and that several run side by side: half of them wait for servers to start,
//! to fail and to recover.

use crate::process::{apt_install, cargo, find, run, run_quietly, side_by_side};
use crate::{binary, conda, python};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;

/// What a program asks of the machine. One of each kind runs at a time, with threads for all cores; short ones fill the places of kinds that
/// are done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A cluster whose every health check is a handshake. Two of them at once leave neither the time to pass its own checks.
    Encrypted,
    /// A minute or more, mostly a whole cluster.
    Long,
    Short,
}

const ENCRYPTED: &[&str] = &[
    "shanraq/encrypted_cluster",
    "shanraq/tls_changes",
    "shanraq/first_administrator",
];
const LONG: &[&str] = &[
    "shanraq/cluster",
    "shanraq/on_postgres",
    "laboratory/loopback",
    "laboratory/netns",
    "shanraq/failover",
];

/// A program with tests.
#[derive(Debug, PartialEq, Eq)]
struct Program {
    /// Of its package and itself.
    name: String,
    file: PathBuf,
    package: PathBuf,
}

/// Runs every test, those in documentation too.
pub fn all() -> Result<()> {
    let programs = build()?;
    install_tools()?;
    // Behind everything else: the environment has a `python3` of its own.
    let path = std::env::var_os("PATH").context("there is no PATH")?;
    let store = match conda::OBJECT_STORE.programs()? {
        Some(programs) => programs,
        None => python::OBJECT_STORE.folder()?.join("bin"),
    };
    let path = std::env::join_paths(std::env::split_paths(&path).chain([store]))?;
    let ran = run_all(&programs, Some(&path));
    let documented = run(&mut cargo(&[
        "test",
        "--workspace",
        "--locked",
        "--doc",
        "--quiet",
    ]));
    ran.and(documented)
}

/// What tests start as it is. It is installed before they run: two of them at once would be in each other's way.
fn install_tools() -> Result<()> {
    let tools = [
        ("chromium-headless-shell", "chromium-headless-shell"),
        ("curl", "curl"),
        ("etcd", "etcd-server"),
        ("lego", "lego"),
        ("node", "nodejs"),
        ("npm", "npm"),
        ("openssl", "openssl"),
        ("pebble", "pebble"),
        ("pgbackrest", "pgbackrest"),
    ];
    let missing = tools.iter().filter(|(program, _)| find(program).is_none());
    let missing: Vec<&str> = missing.map(|(_, package)| *package).collect();
    match missing.is_empty() {
        true => Ok(()),
        false => apt_install(&missing),
    }
}

/// Runs the programs of these names, with that path to look for others on.
pub fn named(names: &[&str], path: &OsStr) -> Result<()> {
    let mut programs = build()?;
    let is_named = |program: &Program| {
        let name = program.name.rsplit('/').next();
        name.is_some_and(|name| names.contains(&name))
    };
    programs.retain(is_named);
    ensure!(
        !programs.is_empty(),
        "no test program is named {}",
        names.join(" or ")
    );
    run_all(&programs, Some(path))
}

fn build() -> Result<Vec<Program>> {
    let mut command = cargo(&["test", "--workspace", "--locked", "--no-run"]);
    let programs = programs(&binary::messages(&mut command)?)?;
    ensure!(!programs.is_empty(), "cargo built no tests");
    Ok(programs)
}

/// As they were built.
fn programs(said: &str) -> Result<Vec<Program>> {
    let mut programs = Vec::new();
    for line in said.lines() {
        let message: Value = serde_json::from_str(line).with_context(|| format!("cargo said {line}"))?;
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let (Some(file), Some(manifest), Some(name)) = (
            text(&message["executable"]),
            text(&message["manifest_path"]),
            text(&message["target"]["name"]),
        ) else {
            continue;
        };
        if message["profile"]["test"] == true {
            let manifest = PathBuf::from(manifest);
            let package = manifest.parent().context("a manifest lies in a folder")?;
            let folder = package.file_name().unwrap_or_default().to_string_lossy();
            programs.push(Program {
                name: format!("{folder}/{name}"),
                file: file.into(),
                package: package.to_owned(),
            });
        }
    }
    Ok(programs)
}

/// Runs them all, however many fail.
fn run_all(programs: &[Program], path: Option<&OsStr>) -> Result<()> {
    let kinds = [Kind::Encrypted, Kind::Long, Kind::Short];
    let of = |kind| programs.iter().filter(move |program| program.kind() == kind);
    let waiting = Mutex::new(kinds.map(of));
    let next = |kind: Kind| {
        let mut waiting = waiting.lock().expect("no program panics with it");
        let own = waiting[kind as usize].next();
        own.or_else(|| waiting[Kind::Short as usize].next())
    };
    let done = side_by_side(kinds.len(), &kinds, |kind| {
        let run = |program: &'_ Program| {
            let result = program.run(path);
            if let Err(error) = &result {
                println!("{error:#}");
            }
            (program.name.clone(), result.is_ok())
        };
        std::iter::from_fn(|| next(*kind)).map(run).collect::<Vec<_>>()
    });
    let failed = done.iter().flatten().filter(|(_, passed)| !passed);
    let failed: Vec<&str> = failed.map(|(name, _)| name.as_str()).collect();
    ensure!(
        failed.is_empty(),
        "{} of {} test programs failed: {}",
        failed.len(),
        programs.len(),
        failed.join(", ")
    );
    Ok(())
}

impl Program {
    fn kind(&self) -> Kind {
        match self.name.as_str() {
            name if ENCRYPTED.contains(&name) => Kind::Encrypted,
            name if LONG.contains(&name) => Kind::Long,
            _ => Kind::Short,
        }
    }

    /// As cargo would run it.
    fn run(&self, path: Option<&OsStr>) -> Result<()> {
        let mut command = Command::new(&self.file);
        command
            .current_dir(&self.package)
            .env("CARGO_MANIFEST_DIR", &self.package);
        if let Some(path) = path {
            command.env("PATH", path);
        }
        run_quietly(&self.name, &mut command)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_programs_are_found_with_their_kinds_and_nothing_else() {
        let said = r#"{"reason":"compiler-artifact","manifest_path":"/w/ledger/Cargo.toml","target":{"name":"rules"},"profile":{"test":true},"executable":"/t/rules-1"}
{"reason":"compiler-artifact","manifest_path":"/w/ledger/Cargo.toml","target":{"name":"ledger"},"profile":{"test":false},"executable":null}
{"reason":"compiler-artifact","manifest_path":"/w/bank/Cargo.toml","target":{"name":"bank"},"profile":{"test":false},"executable":"/t/bank"}
{"reason":"build-script-executed"}
{"reason":"compiler-artifact","manifest_path":"/w/shanraq/Cargo.toml","target":{"name":"cluster"},"profile":{"test":true},"executable":"/t/cluster-2"}
{"reason":"build-finished","success":true}"#;
        let found = programs(said).unwrap();
        let names: Vec<_> = found.iter().map(|it| (it.name.as_str(), it.kind())).collect();
        assert_eq!(
            names,
            [("ledger/rules", Kind::Short), ("shanraq/cluster", Kind::Long)]
        );
        assert_eq!(found[1].package, PathBuf::from("/w/shanraq"));
        assert!(programs("no JSON").is_err());
    }

    #[test]
    fn a_program_that_fails_is_named_and_the_others_run_all_the_same() {
        let program = |name: &str, file: &str| Program {
            name: name.to_owned(),
            file: file.into(),
            package: std::env::temp_dir(),
        };
        let good = program("bank/good", "/bin/true");
        assert!(run_all(&[good], None).is_ok());
        let mixed = [
            program("bank/bad", "/bin/false"),
            program("bank/good", "/bin/true"),
            program("bank/none", "/nothing/there"),
        ];
        let error = run_all(&mixed, None).unwrap_err().to_string();
        assert!(error.starts_with("2 of 3 test programs failed"), "{error}");
        assert!(
            error.contains("bank/bad") && error.contains("bank/none"),
            "{error}"
        );
    }
}
