//! The faults of regions, as commands of the local cluster.

use super::cluster::RegionCluster;
use anyhow::{Context, Result};
use clap::ValueEnum;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Fault {
    /// The home moves as planned.
    Switchover,
    /// Every process of the home is killed.
    HomeKill,
    /// The home is suspended, and resumes after its partner has taken over.
    HomeFreeze,
    /// The home keeps running, but is cut off from all other sites.
    HomeCut,
    /// No packet from the home arrives at another site.
    HomeCutOutbound,
    /// No packet from another site arrives at the home.
    HomeCutInbound,
    /// The two regions cannot reach each other, but both reach the witness.
    LinkCut,
    /// No packet from the partner arrives at the home.
    LinkCutOneWay,
    /// Every process of the partner is killed.
    PartnerKill,
    /// The witness is killed.
    WitnessKill,
    /// The witness and the partner are killed.
    NoMajority,
    /// The primary is cut off from its own region, so the partner receives WAL that the next primary lacks.
    PartnerAhead,
    /// The home is lost while it is alone, and an operator promotes the partner.
    Forced,
    /// The home is cut off, so that it loses writes, and then killed. It rejoins without a command.
    AutomaticRejoin,
    /// The witness loses its disk, and its member of the global etcd is replaced.
    GlobalEtcdReplace,
    /// The home loses the primary's zone, which holds one host of each shard.
    ZoneKill,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("no fault is hidden").get_name())
    }
}

impl Fault {
    /// The row of the runbook's table that the fault leads to.
    pub(super) fn state(self) -> &'static str {
        match self {
            Self::Switchover
            | Self::WitnessKill
            | Self::PartnerAhead
            | Self::GlobalEtcdReplace
            | Self::ZoneKill => "Paired",
            Self::LinkCut | Self::LinkCutOneWay | Self::PartnerKill => "Alone",
            Self::NoMajority => "No majority",
            _ => "Failed over",
        }
    }

    pub(super) fn moves_home(self) -> bool {
        self == Self::Switchover || self.state() == "Failed over"
    }

    pub(super) fn allows_local_failover(self) -> bool {
        !matches!(
            self,
            Self::NoMajority
                | Self::PartnerAhead
                | Self::Forced
                | Self::Switchover
                | Self::GlobalEtcdReplace
                | Self::ZoneKill
        )
    }

    /// Injects the fault, or the first part of a forced failover.
    pub(super) fn inject(self, cluster: &RegionCluster, home: &str, partner: &str) -> Result<()> {
        let topology = cluster.local().topology();
        let others = topology
            .regions
            .iter()
            .map(|it| &it.name)
            .filter(|name| *name != home);
        let commands = match self {
            Self::Switchover => return cluster.follow_runbook("Move the home back", &[("REGION", partner)]),
            Self::HomeKill => vec![format!("kill {home}")],
            Self::HomeFreeze => vec![format!("freeze {home}")],
            Self::GlobalEtcdReplace => return replace_witness(cluster, partner),
            Self::HomeCut | Self::AutomaticRejoin => vec![format!("cut {home} all")],
            Self::HomeCutOutbound => vec![format!("cut {home} all --one-way")],
            Self::HomeCutInbound => others
                .map(|other| format!("cut {other} {home} --one-way"))
                .collect(),
            Self::LinkCut => vec![format!("cut {home} {partner}")],
            Self::LinkCutOneWay => vec![format!("cut {partner} {home} --one-way")],
            Self::PartnerKill | Self::Forced => vec![format!("kill {partner}")],
            Self::WitnessKill => vec!["kill witness".to_owned()],
            Self::NoMajority => vec!["kill witness".to_owned(), format!("kill {partner}")],
            Self::ZoneKill => {
                let primary = cluster.postgres_leader(home)?;
                let hosts_of = |shard: u8| topology.hosts_in(home).filter(move |host| host.shard == shard);
                let zone = hosts_of(0)
                    .position(|host| host.name.0 == primary)
                    .context("the primary is not a host of shard 0")?;
                (0..topology.shard_count() as u8)
                    .filter_map(|shard| hosts_of(shard).nth(zone))
                    .map(|host| format!("kill {}", host.name))
                    .collect()
            }
            Self::PartnerAhead => {
                let primary = cluster.postgres_leader(home)?;
                let neighbours = topology.hosts_in(home).filter(|host| host.name.0 != primary);
                neighbours
                    .map(|host| format!("cut {primary} {}", host.name))
                    .collect()
            }
        };
        commands
            .iter()
            .try_for_each(|command| cluster.run(&format!("cluster {command}")).map(drop))
    }
}

/// Takes the steps of `cluster install --replace`. The partner's member is then killed, so that the quorum needs the new one.
fn replace_witness(cluster: &RegionCluster, partner: &str) -> Result<()> {
    let topology = cluster.local().topology();
    let member_in = |region: &str| {
        let mut members = topology.hosts_with(topology::Role::GlobalEtcd);
        members
            .find(|host| host.region.as_deref() == Some(region))
            .context("the region has no member of the global etcd")
    };
    let witness = member_in("witness")?;
    cluster.run("cluster kill witness")?;
    std::fs::remove_dir_all(witness.directories.global_etcd().join("member"))?;
    // etcd refuses changes of membership for some seconds after an election.
    let started = std::time::Instant::now();
    let start = || cluster.run("cluster start witness").map(drop);
    while let Err(error) = rollout::rejoin(topology, &cluster.local().secrets_dir(), witness, start) {
        if started.elapsed().as_secs() > 60 {
            return Err(error);
        }
        std::thread::sleep(std::time::Duration::from_secs(1));
    }
    // The supervisor restarts a killed process at once, unless it was told to stop it.
    let member = format!("{}/global-etcd", member_in(partner)?.name);
    cluster.run(&format!("cluster stop {member}"))?;
    cluster.run(&format!("cluster kill {member}")).map(drop)
}

/// Ends every fault.
pub(super) fn heal(cluster: &RegionCluster) -> Result<()> {
    cluster.run("cluster heal")?;
    let mut regions = cluster.local().topology().regions.iter();
    regions.try_for_each(|region| cluster.run(&format!("cluster start {}", region.name)).map(drop))
}
