//! Runs the rounds. Each injects a fault, waits for its alert, heals the cluster, and waits for all alerts to
//! clear.

use super::expected::{can_be_held_by_earlier_fault, expected_alerts};
use super::monitors::{Monitors, ObservedAlert};
use super::results::{ALERT_DEADLINE, Alert, Report, RoundResult};
use crate::faults::{Fault, HostRoles};
use crate::load::{Clients, IdSpace, Recorder};
use crate::test_cluster::{ClusterSpec, TestCluster};
use anyhow::{Context, Result};
use client::Client;
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::task::block_in_place;

/// A client's pause between requests, short enough that some request is always in flight.
const THINK_TIME: Range<Duration> = Duration::from_millis(200)..Duration::from_millis(600);
/// Wait beyond the deadline, to report how late an alert is.
const ALERT_WAIT_MAX: Duration = ALERT_DEADLINE.saturating_mul(2);
const HEALTHY_TIMEOUT: Duration = Duration::from_secs(240);
/// How long alerts may keep firing after the cluster is healthy.
const CLEAR_TIMEOUT: Duration = Duration::from_secs(120);
/// How long related alerts stay suppressed after an alert has cleared or the cluster has started.
pub(super) const SUPPRESSION_PERIOD: Duration = Duration::from_secs(100);
/// How long a new cluster's monitors suppress the notices about their own hosts.
const NEW_MONITOR_PERIOD: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// These alerts deliberately look back minutes or hours, so they keep firing after the fault is healed.
const LONG_WINDOW_ALERTS: [&str; 7] = [
    "RequestsFail",
    "RequestsFailNowAndThen",
    "RequestsAreSlow",
    "RequestsAreSlowNowAndThen",
    "JournalIsSlow",
    "ErrorLogged",
    "AlertsAreNotDelivered",
];

/// The faults to inject and the cluster to use.
pub struct Options {
    /// The `shanraq` binary.
    pub binary: PathBuf,
    /// The cluster's directory, which must be accessible to the user `postgres`.
    pub directory: PathBuf,
    /// Reuse a healthy cluster that is running in the directory, and leave it running.
    pub keep_cluster: bool,
    pub faults: Vec<Fault>,
    /// The rounds of an earlier run, whose faults are not injected again.
    pub passed: Vec<RoundResult>,
    /// The seed for the load and for choosing each fault's target.
    pub seed: u64,
}

/// Injects each fault once. `on_report` receives the report after every round.
///
/// # Errors
/// Fails if a cluster cannot be started.
pub async fn run(options: &Options, mut on_report: impl FnMut(&Report) -> Result<()>) -> Result<Report> {
    let mut report = Report {
        rounds: options.passed.clone(),
        aborted: Vec::new(),
    };
    let mut current = None;
    for (&fault, seed) in options.faults.iter().zip(options.seed..) {
        if options.passed.iter().any(|round| round.fault == fault) {
            println!("{fault} has already passed");
            continue;
        }
        let cluster = match current.take() {
            Some(cluster) => cluster,
            None => MonitoredCluster::new(options).await?,
        };
        let cluster = current.insert(cluster);
        println!("{fault}, seed {seed}");
        match cluster.run_round(fault, seed).await {
            Ok(result) => report.rounds.push(result),
            Err(error) => {
                println!("{fault}: ABORTED: {error:#}");
                report.aborted.push((fault, format!("{error:#}")));
                // The cluster is in an unknown state, so the next round gets a new one.
                if let Some(cluster) = current.take() {
                    cluster.shut_down(false).await?;
                }
            }
        }
        on_report(&report)?;
    }
    if let Some(cluster) = current {
        cluster.shut_down(options.keep_cluster).await?;
    }
    Ok(report)
}

/// A cluster under load, and its monitors.
struct MonitoredCluster {
    cluster: TestCluster,
    monitors: Monitors,
    recorder: Arc<Recorder>,
    clients: Clients,
    started_at: Instant,
}

impl MonitoredCluster {
    async fn new(options: &Options) -> Result<Self> {
        println!("setting up a cluster in {}", options.directory.display());
        let fills_disk = |fault: &Fault| matches!(fault, Fault::DataFull | Fault::WalFull);
        let spec = ClusterSpec {
            small_disks: options.faults.iter().any(fills_disk),
            sentinel: true,
            // Two monitors, because one may be lost with its host.
            monitors: 2,
        };
        let cluster = block_in_place(|| {
            TestCluster::up(&options.directory, &options.binary, options.keep_cluster, spec)
        })?;
        let started = Self::start_load_and_monitors(&cluster, options.seed).await;
        match started {
            Ok((monitors, recorder, clients)) => Ok(Self {
                cluster,
                monitors,
                recorder,
                clients,
                started_at: Instant::now(),
            }),
            Err(error) => {
                block_in_place(|| cluster.down())?;
                Err(error)
            }
        }
    }

    async fn start_load_and_monitors(
        cluster: &TestCluster,
        seed: u64,
    ) -> Result<(Monitors, Arc<Recorder>, Clients)> {
        // Derive the id from the time, so that no earlier run on any cluster has used it.
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        let (id_space, recorder) = (
            IdSpace(u32::try_from(now.as_secs())?),
            Arc::new(Recorder::default()),
        );
        let addresses = cluster.addresses();
        let client = Client::connect_with(
            &format!("http://{}", addresses[0]),
            crate::test_cluster::client_options(),
        )
        .await?;
        let client = client.with_timeout(Duration::from_secs(30));
        // On a busy machine, the first writer may be lost before it has served a request.
        let started_at = Instant::now();
        while let Err(error) = client.submit_accounts(id_space.accounts()).await {
            anyhow::ensure!(
                started_at.elapsed() < HEALTHY_TIMEOUT,
                "cannot create the accounts: {error}"
            );
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let clients = Clients::start(&recorder, &addresses, id_space, seed, THINK_TIME).await?;
        Ok((Monitors::watch(cluster.nemesis().local())?, recorder, clients))
    }

    async fn shut_down(self, keep_cluster: bool) -> Result<()> {
        self.recorder.stop();
        let clients_result = self.clients.join().await;
        if !keep_cluster {
            block_in_place(|| self.cluster.down())?;
        }
        clients_result
    }

    async fn run_round(&mut self, fault: Fault, seed: u64) -> Result<RoundResult> {
        let nemesis = self.cluster.nemesis();
        if let Some(reason) = nemesis.unavailable_reason(fault) {
            anyhow::bail!("the fault cannot be injected here: {reason}");
        }
        self.clients.ensure_running()?;
        block_in_place(|| self.cluster.wait_until_healthy(HEALTHY_TIMEOUT)).context("before the fault")?;
        if fault.can_move_the_primary() {
            self.cluster.end_sentinel_cooldown().await?;
        }
        let age = self.started_at.elapsed();
        let suppressed_for = match can_be_held_by_earlier_fault(fault) {
            true => SUPPRESSION_PERIOD.max(NEW_MONITOR_PERIOD.saturating_sub(age)),
            false => SUPPRESSION_PERIOD.saturating_sub(age),
        };
        tokio::time::sleep(suppressed_for).await;
        let preexisting = self.wait_for_expected_alerts_to_clear(fault).await;
        let status = block_in_place(|| nemesis.status())?;
        let roles = HostRoles::from_status(nemesis.local(), &status)?;
        block_in_place(|| nemesis.prepare(fault, &roles))?;
        self.monitors.forget_cleared();

        let started_at = Instant::now();
        let injection = block_in_place(|| nemesis.inject(fault, &roles, &mut StdRng::seed_from_u64(seed)));
        while injection.is_ok()
            && started_at.elapsed() < ALERT_WAIT_MAX
            && !self.has_fired(fault, started_at, &preexisting)
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        // Heal even if the injection failed, so that no part of the fault remains.
        block_in_place(|| nemesis.heal())?;
        let healed_at = Instant::now();
        let injection = injection?;
        block_in_place(|| self.cluster.wait_until_healthy(HEALTHY_TIMEOUT)).context("after healing")?;
        let still_firing = self
            .wait_for_new_alerts_to_clear(Instant::now(), &preexisting)
            .await;
        let mut observed = self.monitors.observed_alerts();
        observed
            .retain(|fingerprint, alert| !preexisting.contains_key(fingerprint) && !has_long_window(alert));
        let mut alerts: Vec<Alert> = observed
            .iter()
            .filter_map(|(fingerprint, alert)| {
                Some(Alert {
                    name: alert.name.clone(),
                    severity: alert.severity.clone(),
                    subject: alert.subject.clone(),
                    fired_after: alert.active_since?.saturating_duration_since(started_at),
                    cleared_after: (!still_firing.contains_key(fingerprint))
                        .then(|| alert.last_seen.saturating_duration_since(healed_at)),
                })
            })
            .collect();
        alerts.sort_by_key(|alert| alert.fired_after);
        let result = RoundResult {
            fault,
            injection,
            alerts,
        };
        print_round(&result);
        Ok(result)
    }

    fn has_fired(&self, fault: Fault, since: Instant, preexisting: &BTreeMap<String, ObservedAlert>) -> bool {
        let names = expected_alerts(fault);
        let mut observed = self.monitors.observed_alerts().into_iter();
        observed.any(|(fingerprint, alert)| {
            let is_new =
                !preexisting.contains_key(&fingerprint) && alert.active_since.is_some_and(|at| at >= since);
            is_new && names.contains(&alert.name.as_str())
        })
    }

    /// Waits until none of the fault's expected alerts is firing. Returns the other current alerts, which
    /// must not be attributed to this fault.
    async fn wait_for_expected_alerts_to_clear(&self, fault: Fault) -> BTreeMap<String, ObservedAlert> {
        let (since, names) = (Instant::now(), expected_alerts(fault));
        loop {
            let listed = self.monitors.listed_since(since);
            let have_cleared = |listed: &BTreeMap<String, ObservedAlert>| {
                listed.values().all(|alert| !names.contains(&alert.name.as_str()))
            };
            if listed.as_ref().is_some_and(have_cleared) || since.elapsed() > CLEAR_TIMEOUT {
                return listed.unwrap_or_default();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the monitors list only the `preexisting` alerts. Returns any others that remain at the
    /// deadline.
    async fn wait_for_new_alerts_to_clear(
        &self,
        since: Instant,
        preexisting: &BTreeMap<String, ObservedAlert>,
    ) -> BTreeMap<String, ObservedAlert> {
        loop {
            let listed = self.monitors.listed_since(since);
            let mut still_firing = listed.clone().unwrap_or_default();
            still_firing.retain(|fingerprint, alert| {
                !preexisting.contains_key(fingerprint) && !has_long_window(alert)
            });
            if listed.is_some() && still_firing.is_empty() || since.elapsed() > CLEAR_TIMEOUT {
                return still_firing;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn has_long_window(alert: &ObservedAlert) -> bool {
    LONG_WINDOW_ALERTS.contains(&alert.name.as_str())
}

/// Prints the result of a round.
fn print_round(result: &RoundResult) {
    println!("  {}", result.injection);
    for alert in &result.alerts {
        let (fired, cleared) = (alert.fired_after.as_secs_f64(), alert.cleared_after);
        let cleared = cleared.map_or("still firing".to_owned(), |after| {
            format!("cleared {:.1} s after healing", after.as_secs_f64())
        });
        println!(
            "  {fired:>5.1} s {} ({}) {}, {cleared}",
            alert.name, alert.severity, alert.subject
        );
    }
    for problem in result.problems() {
        println!("  FAILED: {problem}");
    }
}
