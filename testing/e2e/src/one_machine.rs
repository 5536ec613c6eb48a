//! Repeats the host failures on a single-machine cluster, as a baseline for the pauses measured in the other
//! end-to-end tests.

use crate::steady::{Endpoint, SteadyLoad, Workload};
use crate::suite::{
    RECOVERY_PERIOD, SETTLE_PERIOD, TestBinaries, WRITE_CLIENTS, recreate_directory,
    writer_shares_host_with_primary,
};
use anyhow::{Context, Result};
use std::process::Command;
use std::time::Duration;
use tooling::cluster::{Cluster, StopOnDrop};
use tooling::process::target_folder;

const TIMEOUT: Duration = Duration::from_secs(300);

/// Kills each role's host on a local cluster, and prints how the write pauses in `pauses` (in ms) compare
/// with the local ones. Nothing else should be running.
pub fn compare_pauses(binaries: &TestBinaries, pauses: &[(&str, u64)]) -> Result<()> {
    let (shanraq, checks) = (&binaries.shanraq, &binaries.checks);
    let directory = &target_folder().join("one-machine");
    recreate_directory(directory)?;
    let cluster = Cluster::new(shanraq, directory);
    let (apis, _stop) = (cluster.up("--tls")?, StopOnDrop(&cluster));
    let ca_file = directory.join("secrets/pki/issued/client/operator/authorities.pem");
    for (role, pause) in pauses {
        if writer_shares_host_with_primary(&cluster.wait_until_healthy(TIMEOUT)?) {
            cluster.run("handover")?;
        }
        let status = cluster.wait_until_healthy(TIMEOUT)?;
        let host = status[role].as_str().context("no host has that role")?;
        // There is no virtual IP, so clients connect to a host that stays up.
        let other = apis.iter().find(|(name, _)| !name.starts_with(host));
        let (_, address) = other.context("found no other host with an API address")?;
        let endpoint = Endpoint {
            address,
            ca_file: &ca_file,
            key_file: Some(&cluster.key_file()),
        };
        let mut clients = SteadyLoad::start(Command::new(checks), WRITE_CLIENTS, Workload::Write, &endpoint)?;
        clients.report("baseline on one machine", SETTLE_PERIOD)?;
        cluster.run(&format!("kill {host}"))?;
        let label = format!("on one machine the {role}'s host {host} is lost");
        let ratio = *pause as f64 / clients.report(&label, RECOVERY_PERIOD)? as f64;
        println!("loss of the {role}: {pause} ms, {ratio:.2} times the single-machine pause");
        cluster.run(&format!("start {host}"))?;
        cluster.wait_until_healthy(TIMEOUT)?;
        clients.finish()?;
    }
    Ok(())
}
