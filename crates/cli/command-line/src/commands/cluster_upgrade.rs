//! `shanraq cluster upgrade`: argument parsing and output for a rolling upgrade. The work is done in the
//! `rollout` crate.

use super::cluster_apply::{ClusterSelection, print_preview};
use anyhow::{Context, Result, ensure};
use clap::Args;
use rollout::{ActiveRules, PostgresUpgrade, PostgresUpgradeGoal, Upgrade, preview};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Upgrade a running cluster to a new shanraq binary, host by host, with a short pause in writes.
///
/// Run it with the new binary, whose command lines the services get first. Each host is then upgraded once the
/// cluster is healthy. The writer's host goes last, after a switchover. If the cluster is unhealthy afterwards,
/// or requests fail or slow down, all hosts are rolled back. Finally the new binary's rules version is
/// activated, which cannot be undone.
#[derive(Debug, Args)]
pub struct UpgradeArgs {
    /// The new shanraq binary.
    #[arg(long, required_unless_present_any = ["packages", "postgres"])]
    program: Option<PathBuf>,
    /// Restart the services that `apt-get upgrade` updated (PostgreSQL, etcd, HAProxy and others) one at a
    /// time, the primary last. Runs before --program if both are given.
    #[arg(long)]
    packages: bool,
    #[command(flatten)]
    postgres: PostgresArgs,
    #[command(flatten)]
    cluster: ClusterSelection,
    /// Seconds to observe requests before the upgrade and after each upgraded host.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    watch: u64,
    /// Seconds within which the cluster must be healthy again after a restart.
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    within_seconds: u64,
    /// Keep the current rules version. Run `cluster activate` later to activate the new one.
    #[arg(long)]
    keep_rules: bool,
    /// Upgrade although `node check-upgrade` finds that clients would be locked out or payments refused.
    #[arg(long)]
    accept_changes: bool,
    /// Print what would change and restart, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

/// The options of a PostgreSQL major upgrade.
// Clap waives `requires` if the required option conflicts with a given one, so the whole group needs the conflicts.
#[derive(Debug, Args)]
#[group(conflicts_with_all = ["program", "packages", "keep_rules", "dir"])]
struct PostgresArgs {
    /// Move to the PostgreSQL major version in the topology's `programs.postgres_directory`. The journal is copied to
    /// staging servers while the nodes write; the ledger then pauses for the switch. Run it again to resume.
    #[arg(long, requires = "topology")]
    postgres: bool,
    /// With --postgres: only bring the staging servers up to date, and leave them running.
    #[arg(long, requires = "postgres", conflicts_with = "dry_run")]
    copy_only: bool,
    /// With --postgres: remove the staging servers and their data.
    #[arg(long, requires = "postgres", conflicts_with_all = ["copy_only", "dry_run"])]
    discard: bool,
    /// With --postgres: the port of the staging servers. Default: the port after PostgreSQL's.
    #[arg(long, requires = "postgres", value_parser = clap::value_parser!(u16).range(1024..))]
    staging_port: Option<u16>,
}

fn upgrade_postgres(args: &UpgradeArgs) -> Result<()> {
    let (topology, secrets, manager) = args.cluster.open()?;
    let upgrade = PostgresUpgrade {
        topology: &topology,
        secrets_dir: &secrets,
        host_manager: &*manager,
        staging_port: args.postgres.staging_port,
        health_timeout: Duration::from_secs(args.within_seconds),
    };
    let goal = match (args.dry_run, args.postgres.copy_only, args.postgres.discard) {
        (true, ..) => PostgresUpgradeGoal::Preview,
        (_, true, _) => PostgresUpgradeGoal::Copy,
        (.., true) => PostgresUpgradeGoal::Discard,
        _ => PostgresUpgradeGoal::Switch,
    };
    if topology.has_regions() {
        let control = args.cluster.open_regions()?;
        return disaster_recovery::region::postgres_upgrade::run(&control, &upgrade, goal, &mut |step| {
            println!("{step}")
        });
    }
    Ok(upgrade.run(goal, &mut |step| println!("{step}"))?)
}

/// Runs the command.
pub fn run(args: &UpgradeArgs) -> Result<()> {
    if args.postgres.postgres {
        return upgrade_postgres(args);
    }
    let resolved = args.program.as_ref().map(|program| {
        let resolved = std::fs::canonicalize(program);
        resolved.with_context(|| format!("--program: cannot find {}", program.display()))
    });
    let program = resolved.transpose()?;
    let ((topology, secrets, manager), cluster_option) = (args.cluster.open()?, args.cluster.as_option());
    topology.require_no_pods()?;
    if program.is_some() {
        let activation = "run `shanraq cluster activate` with that release";
        ActiveRules::observe(&topology, &secrets)?.require_floor(ledger::RULES_FLOOR, activation)?;
        let is_accepted = args.accept_changes || args.dry_run;
        rollout::upgrade_check::require_accepted(
            &topology,
            &secrets,
            is_accepted,
            "pass --accept-changes",
            &mut |line| println!("{line}"),
        )?;
    }
    if args.dry_run {
        let mut lines = Vec::new();
        for topology in topology.shards().into_iter().rev() {
            if args.packages {
                let primary = rollout::observe_remote(&topology, &secrets)?.primary;
                lines.extend(preview::package_restarts(&topology, primary.as_ref(), &*manager)?);
            }
            if let Some(program) = &program {
                lines.extend(preview::upgrade(&topology, &secrets, &*manager, program)?);
            }
        }
        let activates = program.is_some() && !args.keep_rules;
        lines.extend(
            activates.then(|| "the new binary's rules would be activated, which cannot be undone".to_owned()),
        );
        print_preview(&lines);
        return Ok(());
    }
    if let Some(directory) = args.cluster.local_directory().filter(|_| program.is_some()) {
        super::cluster_up::take_over_supervision(directory, Duration::from_secs(args.within_seconds))?;
    }
    // Shard 0 goes last, so that a failure leaves the original ledger as it was.
    for topology in topology.shards().into_iter().rev() {
        if args.packages
            && !rollout::restart_replaced_services(&topology, &secrets, &*manager, &mut |step| {
                println!("{step}")
            })?
        {
            println!("no service needs a restart: all run their installed package versions");
        }
        if let Some(program) = &program {
            let upgrade = Upgrade {
                topology: &topology,
                secrets_dir: &secrets,
                host_manager: &*manager,
                new_binary: program,
                watch_duration: Duration::from_secs(args.watch),
                health_timeout: Duration::from_secs(args.within_seconds),
            };
            upgrade.run(&mut |step| println!("{step}"))?;
        }
    }
    match program {
        Some(program) if !args.keep_rules => activate_rules(&program, cluster_option),
        _ => Ok(()),
    }
}

/// Runs the new binary, because this one may not know the new rules.
fn activate_rules(program: &Path, cluster_option: (&str, &PathBuf)) -> Result<()> {
    let mut command = Command::new(program);
    command
        .args(["cluster", "activate", cluster_option.0])
        .arg(cluster_option.1);
    let status = command.status().context("cannot run the new binary")?;
    ensure!(
        status.success(),
        "all hosts are upgraded, but the new rules version is not active; run `cluster activate` for details"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn postgres_options_are_never_ignored_or_applied_to_a_local_cluster() {
        let is_accepted = |line: &str| {
            UpgradeArgs::augment_args(clap::Command::new("upgrade").no_binary_name(true))
                .try_get_matches_from(line.split(' '))
                .is_ok()
        };
        assert!(is_accepted("--postgres --copy-only --topology t") && is_accepted("--program p --dir d"));
        for line in [
            "--postgres --dir d",
            "--program p --copy-only",
            "--packages --discard",
        ] {
            assert!(!is_accepted(line), "{line}");
        }
    }
}
