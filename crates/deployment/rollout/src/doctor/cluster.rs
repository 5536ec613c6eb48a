//! Runs the checks on every shard, region and host of a cluster.

use super::host::{self, Shell};
use super::samples::Samples;
use super::{
    Check, Finding, REQUEST_TIMEOUT, check_alert_delivery, concurrently, fail, node, pass, pass_if, patroni,
    software, unknown, unobserved,
};
use crate::health_check::HealthChecker;
use crate::{ClusterError, HostManager, check_firewalls, observe_remote};
use connect::Tls;
use std::collections::BTreeSet;
use std::path::Path;
use topology::{Host, ProcessKind, Role, TlsMode, Topology};

pub struct ClusterDoctor<'a> {
    pub topology: &'a Topology,
    pub secrets_dir: &'a Path,
    pub host_manager: &'a dyn HostManager,
    pub sends_test_page: bool,
    /// The current month, as `YYYY-MM`.
    pub month: &'a str,
}

impl ClusterDoctor<'_> {
    /// # Errors
    /// The certificates in the secrets directory cannot be used.
    pub fn run(&self) -> Result<Vec<Finding>, ClusterError> {
        let topology = self.topology;
        let (checker, tls) = HealthChecker::open(topology, self.secrets_dir)?;
        let mut findings = self.check_health()?;
        if topology.tls != Some(TlsMode::On) {
            let remedy = "See \"Move a cluster to TLS\" in docs/how-to/rotate-secrets.md.";
            findings.push(Check::Certificates.finding(
                &topology.name,
                fail("the topology does not set tls = \"on\"", remedy),
            ));
        }
        findings.extend(super::external_postgres::check(topology, self.secrets_dir));
        findings.extend(self.check_nodes(&checker, &tls));
        findings.extend(concurrently(&topology.hosts, |host: &Host| {
            self.check_host(&checker, &tls, host)
        }));
        let mut sites: Vec<Topology> = topology.sites().iter().flat_map(Topology::shards).collect();
        // In pods, shard 0's monitors serve all shards.
        sites.retain(|site| site.kubernetes.is_none() || site.own_shard() == 0);
        // A witness region needs no monitor.
        sites.retain(|site| {
            site.hosts
                .iter()
                .any(|host| host.may_write() || host.has(Role::Monitor))
        });
        findings.extend(concurrently(&sites, |site: &Topology| {
            let subject = match (site.own_region(), site.own_shard()) {
                (Some(region), 0) => region.name.clone(),
                (Some(region), shard) => format!("{}, shard {shard}", region.name),
                (None, shard) => format!("shard {shard}"),
            };
            vec![
                Check::AlertDelivery
                    .finding(&subject, check_alert_delivery(site, &tls, self.sends_test_page)),
            ]
        }));
        Ok(findings)
    }

    fn check_health(&self) -> Result<Vec<Finding>, ClusterError> {
        let mut status = observe_remote(self.topology, self.secrets_dir)?;
        if self.host_manager.manages_firewall() {
            check_firewalls(self.topology, &mut status);
        }
        let problems = status
            .problems
            .iter()
            .map(|it| fail(it, "Find the symptom in docs/runbooks/README.md."));
        let warnings = status
            .warnings
            .iter()
            .map(|it| unknown(it, "Check that `ssh` reaches the host as root."));
        let active = crate::node_problems(self.topology, self.secrets_dir);
        status.healthy &= active.is_empty();
        let outcomes = problems
            .chain(
                active
                    .iter()
                    .map(|(host, it)| fail(format!("{host}: {}", it.describe()), &it.remedy)),
            )
            .chain(warnings)
            .chain(status.healthy.then(|| pass("the cluster is healthy")));
        Ok(outcomes
            .map(|it| Check::Health.finding(&status.name, it))
            .collect())
    }

    /// Asks one node at a time, because a delayed response blurs the comparison of clocks.
    fn check_nodes(&self, checker: &HealthChecker<'_>, tls: &Tls) -> Vec<Finding> {
        let topology = self.topology;
        let mut findings = Vec::new();
        let mut builds: BTreeSet<String> = BTreeSet::new();
        let mut shards_without_writer: BTreeSet<u8> = topology.hosts.iter().map(|host| host.shard).collect();
        for host in &topology.hosts {
            if !topology.processes(host).contains(&ProcessKind::Node) || is_scaled_down(checker, tls, host) {
                continue;
            }
            let subject = format!("{}/node", host.name);
            let samples = Samples::scrape(&checker.endpoint(host, topology.ports.node, tls));
            findings.extend(node::check_node(&subject, &samples));
            if checker.is_writer(host, tls) {
                shards_without_writer.remove(&host.shard);
                findings.extend(node::check_writer(&subject, &samples));
            }
            match build(&samples) {
                Ok(name) => {
                    builds.insert(name);
                }
                Err(error) => findings.push(Check::Versions.finding(&subject, unobserved(error))),
            }
        }
        for shard in shards_without_writer {
            let outcome = fail(
                "no writer responded, so flush latency and the archive were not checked",
                "See docs/runbooks/writer-lost.md.",
            );
            findings.push(Check::Health.finding(&format!("shard {shard}"), outcome));
        }
        if !builds.is_empty() {
            let builds = Vec::from_iter(builds);
            let detail = format!("the nodes run Shanraq {}", builds.join(" and "));
            let outcome = pass_if(builds.len() == 1, detail, "Finish `shanraq cluster upgrade`.");
            findings.push(Check::Versions.finding(&topology.name, outcome));
        }
        findings
    }

    fn check_host(&self, checker: &HealthChecker<'_>, tls: &Tls, host: &Host) -> Vec<Finding> {
        if is_scaled_down(checker, tls, host) {
            return Vec::new();
        }
        let topology = self.topology;
        let subject = host.name.0.as_str();
        let shell: Shell<'_> = &|script, args| match topology.is_pod(host) {
            true => Err("a pod's host and files are not checked".to_owned()),
            false => self
                .host_manager
                .run(host, script, args, &[])
                .map_err(|error| error.to_string()),
        };
        let mut findings = software::check_services(checker, tls, host, self.month, REQUEST_TIMEOUT);
        findings.extend(host::check_system(subject, shell, self.month));
        if topology.tls == Some(TlsMode::On) {
            findings.push(
                Check::Certificates.finding(subject, host::certificates(shell, &host.directories.config)),
            );
        }
        if host.has(Role::Postgres) {
            let outcome = patroni::settings(
                topology,
                host,
                &checker.endpoint(host, topology.ports.patroni, tls),
            );
            findings.push(Check::PatroniSettings.finding(subject, outcome.unwrap_or_else(unobserved)));
            if topology.holds_projection_tables() {
                findings.extend(host::check_volumes(subject, shell, &host.directories.postgres()));
            }
        }
        findings
    }
}

fn is_scaled_down(checker: &HealthChecker<'_>, tls: &Tls, host: &Host) -> bool {
    checker.topology.is_autoscaled(host)
        && !checker.responds_ok(host, checker.topology.ports.node, "/healthz", tls)
}

fn build(samples: &Samples) -> Result<String, String> {
    let label = |name: &str| samples.label("shanraq_build_info", name);
    Ok(format!(
        "{} (rules version {})",
        label("version")?,
        label("rules_known")?
    ))
}
