//! The faults of regions, as commands of the local cluster.

use super::cluster::RegionCluster;
use anyhow::Result;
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
            Self::Switchover | Self::WitnessKill | Self::PartnerAhead => "Paired",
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
            Self::NoMajority | Self::PartnerAhead | Self::Forced | Self::Switchover
        )
    }

    /// Injects the fault, or the first part of a forced failover.
    pub(super) fn inject(self, cluster: &RegionCluster, home: &str, partner: &str) -> Result<()> {
        let topology = cluster.local.topology();
        let others = topology
            .regions
            .iter()
            .map(|it| &it.name)
            .filter(|name| *name != home);
        let commands = match self {
            Self::Switchover => return cluster.follow_runbook("Move the home back", &[("REGION", partner)]),
            Self::HomeKill => vec![format!("kill {home}")],
            Self::HomeFreeze => vec![format!("freeze {home}")],
            Self::HomeCut => vec![format!("cut {home} all")],
            Self::HomeCutOutbound => vec![format!("cut {home} all --one-way")],
            Self::HomeCutInbound => others
                .map(|other| format!("cut {other} {home} --one-way"))
                .collect(),
            Self::LinkCut => vec![format!("cut {home} {partner}")],
            Self::LinkCutOneWay => vec![format!("cut {partner} {home} --one-way")],
            Self::PartnerKill | Self::Forced => vec![format!("kill {partner}")],
            Self::WitnessKill => vec!["kill witness".to_owned()],
            Self::NoMajority => vec!["kill witness".to_owned(), format!("kill {partner}")],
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

/// Ends every fault.
pub(super) fn heal(cluster: &RegionCluster) -> Result<()> {
    cluster.run("cluster heal")?;
    let mut regions = cluster.local.topology().regions.iter();
    regions.try_for_each(|region| cluster.run(&format!("cluster start {}", region.name)).map(drop))
}
