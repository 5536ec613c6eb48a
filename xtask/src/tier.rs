//! The test tiers, and how `cargo-nextest` runs them. `.config/nextest.toml` has their timeouts and
//! concurrency limits.
//!
//! A test that needs more than Rust is marked `#[ignore = "needs …"]`, so that plain `cargo test` passes on
//! any machine.

use crate::report::name_of;
use crate::setup;
use crate::targets::Targets;
use anyhow::{Context, Result};
use clap::ValueEnum;
use rustix::fs::{StatVfsMountFlags, statvfs};
use std::path::PathBuf;
use std::process::Command;
use tooling::binary;
use tooling::conda::NEWER_POSTGRES;
use tooling::process::{capture, run, target_folder, workspace_root};
use tooling::toolchains::{self, Toolchain};

/// What a test or a step needs from the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Tier {
    /// Needs only Rust.
    Fast,
    /// Needs the tools that `cargo xtask setup` installs, such as PostgreSQL, etcd and a browser.
    Integration,
    /// Needs root: starts clusters, creates network namespaces and mounts file systems.
    System,
}

/// The long tests of `cargo xtask clusters`, which the merge gate leaves out.
const LONG_TESTS: &str = "(test(/^(system::(tls_changes|first_administrator|cluster)|audit_trail::witness)::/) \
    or package(local-cluster) and test(/^(loopback|netns|alerts::situations)::/))";
const CLUSTER_TESTS: &str = "test(/^system::(encrypted_cluster|failover)::/)";
/// Their files stay on a disk, because a mapped file in memory would count against the budget.
const MEMORY_BUDGET_TESTS: &str = "(package(shanraq) and test(/^resources::/))";
const BANK_SEEDS: &str = "test(=bank::seeds_agree_with_the_model)";
/// The property tests that run more seeds if `SHANRAQ_LONG` is 1.
const PROPERTY_TESTS: &str = "package(shanraq-ledger) and test(/^random_histories::/) \
    or package(state) and test(/^compliance::/) or package(sql-projection) and test(/^histories::/) \
    or package(shanraq) and test(/^bank::hledger::/)";
const VAULT_TESTS: &str = "(package(shanraq) and test(/^command_line::.*_vault_/))";
/// Of the ignored tests, these need root.
const SYSTEM_TESTS: &str = "(test(/^system::|_by_root_/) or package(local-cluster))";
const POSTGRES_VERSION_TESTS: &str = "package(sql-projection) and test(/^postgres::/) \
    or package(journal-postgres) and test(/^(schema::|external::a_transaction_timeout)/) or package(postgres-failover) and kind(test) and test(/^fence::/)";

/// The tests that run the binary.
pub fn binary_tests() -> Targets {
    Targets {
        test: Some("main".to_owned()),
        ..Targets::all_tests(&["shanraq"])
    }
}

pub fn postgres_version_tests() -> Targets {
    Targets::all_tests(&["sql-projection", "journal-postgres", "postgres-failover"])
}

/// Runs the Rust tests of these tiers that no other step runs, or all of the gate's that match a nextest filterset.
pub fn test(tiers: &[Tier], targets: &Targets, filter: Option<&str>) -> Result<()> {
    let selection = match filter {
        Some(filter) => format!("({filter}) - {LONG_TESTS}"),
        None => format!("all() - {LONG_TESTS} - {CLUSTER_TESTS} - {VAULT_TESTS} - {BANK_SEEDS}"),
    };
    let run_tests = |name: &str, filterset: &str, run_ignored: &str| {
        // A crate may have no tests in a tier, but a filter that matches nothing is a mistake.
        let may_be_empty = filter.is_none() && !targets.is_workspace();
        run(nextest_command(name, targets, filterset, run_ignored)?
            .args(may_be_empty.then_some("--no-tests=warn")))
    };
    if Tier::value_variants().iter().all(|tier| tiers.contains(tier)) {
        if filter.is_some() || !targets.is_workspace() {
            return run_tests("test", &selection, "all");
        }
        let on_disk = run_tests("memory-budget", MEMORY_BUDGET_TESTS, "all");
        let filterset = format!("{selection} - {MEMORY_BUDGET_TESTS}");
        let mut command = nextest_command("test", targets, &filterset, "all")?;
        return on_disk.and(run(with_files_in_memory(&mut command)));
    }
    let mut result = Ok(());
    for tier in tiers {
        let name = name_of(tier);
        result = result.and(match tier {
            Tier::Fast => run_tests(&name, &selection, "default"),
            Tier::Integration => run_tests(&name, &format!("{selection} - {SYSTEM_TESTS}"), "only"),
            Tier::System => run_tests(&name, &format!("{selection} and {SYSTEM_TESTS}"), "only"),
        });
    }
    result
}

pub fn test_gate_clusters() -> Result<()> {
    run(&mut nextest_command(
        "cluster-tests",
        &binary_tests(),
        CLUSTER_TESTS,
        "all",
    )?)
}

/// Runs seeds of the whole-bank test.
pub fn test_bank(first: u64, count: u64) -> Result<()> {
    let mut command = nextest_command("bank", &binary_tests(), BANK_SEEDS, "all")?;
    command
        .env("BANK_FIRST_SEED", first.to_string())
        .env("BANK_SEEDS", count.to_string());
    run(with_files_in_memory(&mut command).arg("--no-capture"))
}

/// Creating and syncing files takes half of the CPU time of a node's start. These tests only kill processes, which loses no
/// unsynced write on a disk either. A container's `/dev/shm` is usually too small, or forbids the tests' scripts.
fn with_files_in_memory(command: &mut Command) -> &mut Command {
    const FOLDER: &str = "/dev/shm";
    const FREE_BYTES_MIN: u64 = 8 << 30;
    let is_usable = statvfs(FOLDER).is_ok_and(|it| {
        it.f_bavail * it.f_frsize >= FREE_BYTES_MIN && !it.f_flag.contains(StatVfsMountFlags::NOEXEC)
    });
    command.envs(is_usable.then_some(("TMPDIR", FOLDER)))
}

/// Runs the full size of the test whose small size the merge gate runs.
pub fn test_resources() -> Result<()> {
    let mut command = nextest_command(
        "resources",
        &binary_tests(),
        "test(/^resources::.*::manual_/)",
        "all",
    )?;
    command.env(binary::OVERRIDE_VARIABLE, binary::candidate()?);
    run(command.args(["--profile", "long", "--ignore-default-filter", "--no-capture"]))
}

/// Runs all seeds of the property tests whose first seeds the merge gate runs.
pub fn test_properties() -> Result<()> {
    setup::install()?;
    let targets = Targets::all_tests(&["shanraq-ledger", "state", "sql-projection", "shanraq"]);
    let mut command = nextest_command("properties", &targets, PROPERTY_TESTS, "all")?;
    run(command.args(["--profile", "long"]).env("SHANRAQ_LONG", "1"))
}

pub fn test_with_vault() -> Result<()> {
    let mut command = nextest_command("vault", &binary_tests(), VAULT_TESTS, "all")?;
    run(with_files_in_memory(&mut command))
}

/// Runs the cluster tests that do not fit into the merge gate's time.
pub fn test_clusters(filter: Option<&str>) -> Result<()> {
    setup::install()?;
    tooling::go::WITNESS.install()?;
    run(&mut nextest_command(
        "clusters",
        &Targets::all_tests(&["shanraq", "local-cluster"]),
        &format!("{LONG_TESTS} and ({})", filter.unwrap_or("all()")),
        "all",
    )?)
}

/// Repeats the tests whose queries depend on the PostgreSQL version with a newer server than Debian's.
pub fn test_newer_postgres() -> Result<()> {
    let bin_directory = NEWER_POSTGRES
        .bin_directory()?
        .context("micromamba is required to install a newer PostgreSQL")?;
    let version = capture(Command::new(bin_directory.join("postgres")).arg("--version"))?;
    println!("with {}", version.trim());
    // The tests ask `pg_config` where PostgreSQL is.
    let path = std::env::join_paths([bin_directory].into_iter().chain(path_entries()?))?;
    let targets = postgres_version_tests();
    let mut command = nextest_command("newer-postgres", &targets, POSTGRES_VERSION_TESTS, "all")?;
    run(with_files_in_memory(&mut command).env("PATH", path))
}

/// The setting that makes nextest write each test's time to `test-times/NAME.xml` in the target directory.
fn report_setting(name: &str) -> Result<String> {
    let folder = std::path::absolute(target_folder().join("test-times"))?;
    std::fs::create_dir_all(&folder)?;
    let (settings, report) = (
        folder.join(format!(".{name}.toml")),
        folder.join(format!("{name}.xml")),
    );
    std::fs::write(
        &settings,
        format!("profile.default.junit.path = {}", toml::Value::try_from(report)?),
    )?;
    Ok(format!("--tool-config-file=xtask:{}", settings.display()))
}

fn nextest_command(name: &str, targets: &Targets, filterset: &str, run_ignored: &str) -> Result<Command> {
    let mut command = Command::new(setup::install_nextest()?);
    command
        .args(["nextest", "run", "--locked", &report_setting(name)?])
        .args(targets.test_arguments());
    command.envs(binary::supplied().map(|path| (binary::OVERRIDE_VARIABLE, path)));
    command.args(["--filterset", filterset, "--run-ignored", run_ignored]);
    if run_ignored != "default" {
        // The object store's directory goes last, because its environment may have its own `python3`.
        let path = toolchains::search_path_for(&[Toolchain::NodeJs])?;
        let path = std::env::split_paths(&path).chain([setup::install_object_store()?]);
        command.env("PATH", std::env::join_paths(path)?);
    }
    binary::with_clippy(&mut command).current_dir(workspace_root());
    Ok(command)
}

fn path_entries() -> Result<Vec<PathBuf>> {
    let path = std::env::var_os("PATH").context("PATH is not set")?;
    Ok(std::env::split_paths(&path).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs git"]
    fn no_ordinary_test_has_a_name_that_the_gate_leaves_out() {
        let mut grep = Command::new("git");
        grep.args([
            "grep",
            "-hE",
            "-B1",
            "^ *(async )?fn (manual|subprocess)_",
            "--",
            "*.rs",
        ]);
        let found = capture(grep.current_dir(workspace_root())).unwrap();
        let ordinary: Vec<_> = found.split("--\n").filter(|it| it.contains("test]")).collect();
        assert!(
            ordinary.is_empty(),
            "rename these tests, or mark them as ignored: {ordinary:?}"
        );
    }
}
