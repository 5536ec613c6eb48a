//! Maps each fault to the alerts that it must raise.

use crate::faults::Fault;

/// One of these alerts must fire during the fault. A service that comes back soon raises an alert of severity
/// `notice`; one that stays down raises one of severity `ticket`.
#[must_use]
pub fn expected_alerts(fault: Fault) -> &'static [&'static str] {
    use Fault::*;
    match fault {
        WriterKill | WriterFreeze => &["WriterChanged", "ProcessInterrupted", "ProcessDown"],
        FollowerKill
        | FollowerFreeze
        | EtcdLeaderKill
        | EtcdLeaderFreeze
        | HaproxyKill
        | HaproxyFreeze
        | PgbouncerKill
        | ProjectionKill
        | VirtualIpHaproxyKill
        | VirtualIpHaproxyFreeze => &["ProcessInterrupted", "ProcessDown"],
        PatroniKill | PatroniFreeze | DoubleFreeze => {
            &["ProcessInterrupted", "ProcessDown", "PrimaryChanged"]
        }
        ReplicaKill | ReplicaFreeze => &["PostgresInterrupted", "PostgresDown", "ProcessDown"],
        PostmasterFreeze | PartitionNewOnly => &["PrimaryRefusesSessions"],
        HostRefusing | HostSilent | HostEtcdRefusing | HostEtcdSilent | HostAllRefusing | HostAllSilent
        | HostFreeze | HostAllFreeze | PartitionSymmetric | PartitionOneWay | PartitionRing => &["HostLost"],
        PartitionPrimaryFromReplicas | Switchover => &["PrimaryChanged"],
        RollingRestart => &["PrimaryChanged", "HostInterrupted"],
        // The server may be back before another takes over, and a frozen one reports no state.
        PrimaryKill | PrimaryFreeze | PostmasterKill | FastShutdown | BackendCrash | DataDamaged => {
            &["PostgresInterrupted", "PrimaryChanged"]
        }
        PartitionWriterFromEtcd
        | PartitionWriterFromPostgres
        | BackendCancel
        | BackendTerminate
        | SyncEmptied
        | SyncLoosened
        | CommitLocal
        | Handover
        | RollingNodes => &["WriterChanged"],
        PacketLoss => &["NetworkLosesPackets"],
        PacketDelay | CpuLoadAndLatency => &["NetworkIsSlow"],
        EtcdQuorum => &["EtcdWithoutLeader"],
        DataFull | WalFull => &["DiskFillsUp"],
        ClockAhead | ClockBehind => &["ClockIsFarOff"],
        // This covers any two randomly chosen faults.
        TwoAtOnce => &[
            "ProcessInterrupted",
            "PostgresInterrupted",
            "WriterChanged",
            "PrimaryChanged",
            "ProcessDown",
        ],
    }
}

/// The rendered alert rules, which a test in `topology` keeps up to date.
const RULES: &str = include_str!("../../../../deploy/prometheus/alerts.yml");

/// Whether a rule of the fault's alerts looks at other alerts, or at what was down earlier.
pub(super) fn can_be_held_by_earlier_fault(fault: Fault) -> bool {
    expected_alerts(fault).iter().any(|name| {
        let rule = RULES
            .split("- alert: ")
            .find(|rule| rule.lines().next() == Some(name));
        rule.is_none_or(|rule| rule.contains("ALERTS{alertname=~") || rule.contains(" offset "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fault_whose_alerts_have_holds_waits_for_the_previous_one() {
        let faults = [
            Fault::WriterKill,
            Fault::EtcdQuorum,
            Fault::HostSilent,
            Fault::ClockAhead,
        ];
        assert_eq!(
            faults.map(can_be_held_by_earlier_fault),
            [true, true, false, false]
        );
    }

    #[test]
    fn every_expected_alert_exists_and_waits_at_most_a_minute() {
        for &fault in Fault::ALL {
            for name in expected_alerts(fault) {
                let rule = RULES.split_once(&format!("- alert: {name}\n"));
                let (_, rule) = rule.unwrap_or_else(|| panic!("{fault}: there is no alert {name}"));
                let for_duration = rule.lines().find_map(|line| line.trim().strip_prefix("for: "));
                assert!(
                    matches!(for_duration, Some("0s" | "10s" | "15s" | "1m")),
                    "{name}: {for_duration:?}"
                );
            }
        }
    }
}
