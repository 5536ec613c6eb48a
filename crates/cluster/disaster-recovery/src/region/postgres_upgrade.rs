//! The major PostgreSQL upgrade of a cluster with regions. WAL does not replicate between major versions, so the home is
//! upgraded alone, and the other regions copy it again. They are deposed meanwhile, and so cannot take over.

use super::{RegionControl, rejoin};
use anyhow::{Context, Result, ensure};
use regions::{Pairing, RecordError, Salvage};
use rollout::{PostgresUpgrade, PostgresUpgradeGoal};
use std::time::Duration;
use topology::{Region, RegionKind};

const COPY_TIMEOUT: Duration = Duration::from_hours(24);

/// Performs or resumes the upgrade. `upgrade` has the whole topology.
pub fn run(
    control: &RegionControl,
    upgrade: &PostgresUpgrade<'_>,
    goal: PostgresUpgradeGoal,
    progress: &mut dyn FnMut(&str),
) -> Result<()> {
    let topology = upgrade.topology;
    let before = control.record()?;
    let home_site = topology.site(topology.region(&before.home)?);
    let home = PostgresUpgrade {
        topology: &home_site,
        ..*upgrade
    };
    if goal != PostgresUpgradeGoal::Switch {
        home.run(goal, progress)?;
        if goal != PostgresUpgradeGoal::Discard {
            progress("the switch leaves the home alone until the other regions have copied it again");
        }
        return Ok(());
    }
    let others: Vec<&Region> = topology
        .regions
        .iter()
        .filter(|it| it.name != before.home && it.kind != RegionKind::Witness)
        .collect();
    let mut outdated = Vec::new();
    for region in &others {
        let name = &region.name;
        let is_deposed = before.deposed.contains(name);
        let has_lost_writes = before
            .unsalvaged_failover(name)
            .is_some_and(|it| is_deposed || it.open_gap().is_some());
        ensure!(
            !has_lost_writes,
            "{name} may hold lost writes; rejoin it and close its gap first"
        );
        if upgrade.has_old_data(&topology.site(region))? || is_deposed {
            outdated.push(*region);
        }
    }
    if outdated.iter().any(|it| !before.deposed.contains(&it.name)) {
        // The long part runs while the regions are still paired.
        home.run(PostgresUpgradeGoal::Copy, progress)?;
        control.change(|record| {
            if record.generation != before.generation || record.switchover_to.is_some() {
                return Err(RecordError::Superseded);
            }
            // A region that rejoined without a salvage has nothing left to save, which a resumed upgrade must know.
            for region in &outdated {
                record.readmit(
                    &region.name,
                    Some(Salvage {
                        blocks: 0,
                        transfers: 0,
                    }),
                );
            }
            record.deposed.extend(outdated.iter().map(|it| it.name.clone()));
            Ok(())
        })?;
    }
    if outdated.iter().any(|it| it.kind == RegionKind::Full) {
        control.wait_for(
            "the home to continue alone",
            upgrade.health_timeout,
            |record, _| Ok((record.pairing == Pairing::Alone).then_some(())),
        )?;
    }
    home.run(goal, progress)
        .context("the other regions stay deposed until this command has succeeded")?;
    for region in outdated {
        let site = topology.site(region);
        upgrade.use_new_programs(&site)?;
        rejoin::replace_data(control, &site, &region.name)?;
    }
    others
        .into_iter()
        .try_for_each(|region| rejoin::wait_for_copy(control, region, COPY_TIMEOUT))
}
