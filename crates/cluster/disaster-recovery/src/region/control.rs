//! An operator's connection to the regions of a cluster, and the steps that move its home.

use anyhow::{Context, Result, bail, ensure};
use backup::notice::Notice;
use connect::Tls;
use local_cluster::{LocalCluster, SupervisedHosts};
use member::{PatroniKeys, RecordStore, StoreError};
use node::SystemClock;
use regions::{Drill, FAILOVER_WAIT, Failover, Pairing, Record, RecordError, Standby};
use rollout::{HostManager, Systemd};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use topology::{RegionKind, Role, Secrets, Topology};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Longer than the slowest way in which a move completes, which is a failover during a switchover.
const MOVE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a switchover waits for the regions to pair after it has a writer.
const PAIRING_TIMEOUT: Duration = Duration::from_secs(60);
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);

/// A cluster with regions.
pub struct RegionControl {
    pub(super) topology: Topology,
    pub(super) secrets_dir: PathBuf,
    pub(super) hosts: Box<dyn HostManager>,
    pub(super) tls: Tls,
    pub(super) store: RecordStore,
    pub(super) runtime: Runtime,
    notify: Box<dyn Fn(Notice)>,
}

/// The result of moving the home.
pub struct Move {
    /// `None` if the region was the home already.
    pub failover: Option<Failover>,
    pub home: String,
    /// From the request until the new writer had a permit.
    pub duration: Duration,
}

impl RegionControl {
    /// Opens the cluster of `topology_file`, or else the local cluster in `directory`.
    pub fn open(
        directory: &Path,
        topology_file: Option<&Path>,
        runtime: Runtime,
        notify: Box<dyn Fn(Notice)>,
    ) -> Result<Self> {
        let (topology, secrets_dir, hosts): (_, _, Box<dyn HostManager>) = match topology_file {
            Some(file) => (
                Topology::read(file)?,
                Secrets::directory_for(file),
                Box::new(Systemd),
            ),
            None => {
                let cluster = LocalCluster::open(directory)
                    .context("no local cluster found; use --dir or --topology")?;
                let hosts = SupervisedHosts(cluster.directory().to_owned());
                (cluster.topology().clone(), cluster.secrets_dir(), Box::new(hosts))
            }
        };
        let global_etcd = topology
            .global_etcd()
            .context("this cluster has no [[regions]]")?;
        let tls = rollout::operator_credentials(&secrets_dir, &topology)?.map_or(Tls::Off, Tls::On);
        let store =
            runtime.block_on(async { RecordStore::new(&global_etcd.etcd_urls(), &tls, topology::LEDGER) })?;
        Ok(Self {
            topology,
            secrets_dir,
            hosts,
            tls,
            store,
            runtime,
            notify,
        })
    }

    pub(super) fn notify(&self, notice: Notice) {
        (self.notify)(notice);
    }

    fn read(&self) -> Result<(Record, i64), StoreError> {
        self.runtime
            .block_on(self.store.read())?
            .ok_or(StoreError::Missing)
    }

    pub(super) fn record(&self) -> Result<Record> {
        Ok(self.read()?.0)
    }

    /// Applies an idempotent change to the record.
    pub(super) fn change(&self, change: impl Fn(&mut Record) -> Result<(), RecordError>) -> Result<Record> {
        Ok(self.runtime.block_on(self.store.change(change))?)
    }

    /// The full region that is not `name`.
    fn other_full_region(&self, name: &str) -> String {
        let other = self.topology.full_regions().find(|region| region.name != name);
        other.expect("a valid topology has two full regions").name.clone()
    }

    /// Polls the record until `check` returns a value. A read that fails is repeated.
    pub(super) fn wait_for<T>(
        &self,
        goal: &str,
        timeout: Duration,
        mut check: impl FnMut(Record, i64) -> Result<Option<T>>,
    ) -> Result<T> {
        let started = Instant::now();
        let mut reported_at = started;
        self.notify(Notice::Progress(format!("waiting for {goal}")));
        loop {
            if let Ok((record, revision)) = self.read()
                && let Some(value) = check(record, revision)?
            {
                return Ok(value);
            }
            let seconds = started.elapsed().as_secs();
            ensure!(
                started.elapsed() < timeout,
                "timed out after {seconds} s waiting for {goal}; see `shanraq cluster region status`"
            );
            if reported_at.elapsed().as_secs() >= 15 {
                reported_at = Instant::now();
                self.notify(Notice::Progress(format!(
                    "still waiting for {goal} after {seconds} s"
                )));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits until every shard's writer has seen the last change.
    fn wait_for_renewal(&self) -> Result<()> {
        let (_, changed) = self.read()?;
        self.wait_for(
            "the writer to apply the change",
            RENEWAL_TIMEOUT,
            |record, revision| {
                let is_known = record
                    .shards
                    .values()
                    .all(|it| it.is_degrading_allowed == record.is_degrading_allowed);
                Ok((revision > changed && is_known).then_some(()))
            },
        )
    }

    /// Lets `region` ledgers write without the partner, or stops them again. Returns once the writer knows.
    pub fn allow_degrading(&self, is_allowed: bool) -> Result<()> {
        self.change(|record| record.allow_degrading(is_allowed))?;
        self.wait_for_renewal()
    }

    /// Turns automatic failover off, or on again.
    pub fn set_paused(&self, is_paused: bool) -> Result<()> {
        self.change(|record| {
            record.is_paused = is_paused;
            Ok(())
        })?;
        Ok(())
    }

    /// Records what was done about a failover's lost writes. The first note stays.
    pub fn close_gap(&self, generation: u64, note: &str) -> Result<()> {
        let note = note.trim();
        ensure!(
            (1..=500).contains(&note.chars().count()),
            "--note: must have 1 to 500 characters"
        );
        self.change(|record| {
            record
                .gap_mut(generation)?
                .closed_because
                .get_or_insert_with(|| note.to_owned());
            Ok(())
        })?;
        Ok(())
    }

    /// Schedules regular drills from `at`, or removes the schedule.
    pub fn schedule_drill(&self, at: Option<jiff::Timestamp>, every_days: u16) -> Result<()> {
        let drill = |at: jiff::Timestamp| {
            let days_ahead = at.duration_since(jiff::Timestamp::now()).as_secs_f64() / 86_400.0;
            ensure!(
                (0.0..=366.0).contains(&days_ahead),
                "--at: {at} is not within the next 366 days"
            );
            Ok(Drill {
                due_ns: at.as_nanosecond() as u64,
                every_days,
                started_in: None,
                has_failed: false,
            })
        };
        let drill = at.map(drill).transpose()?;
        self.change(|record| {
            record.drill = drill;
            Ok(())
        })?;
        Ok(())
    }

    /// Switches over to the partner and back.
    pub fn drill(&self) -> Result<[Move; 2]> {
        let mut problems = self.runtime.block_on(self.store.store_problems())?;
        problems.extend(self.topology.stores_lost_with_a_region());
        ensure!(
            problems.is_empty(),
            "the archive and the key store must outlive either region: {}",
            problems.join("; ")
        );
        let home = self.record()?.home;
        Ok([
            self.switch_over(&self.other_full_region(&home))?,
            self.switch_over(&home)?,
        ])
    }

    fn require_full(&self, name: &str) -> Result<()> {
        let kind = self.topology.region(name)?.kind;
        ensure!(
            kind == RegionKind::Full,
            "--to: {name} has the kind {}, so it cannot be the home",
            kind.as_str()
        );
        Ok(())
    }

    pub fn switch_over(&self, to: &str) -> Result<Move> {
        self.require_full(to)?;
        let (before, started) = (self.record()?, Instant::now());
        if before.lets_write(to) {
            return Ok(Move::none(to));
        }
        self.change(|record| match record.generation == before.generation {
            true => record.request_switchover(to),
            false => Ok(()),
        })?;
        let completed = self.wait_for_writer(to, before.generation, started)?;
        let is_paired = |record: Record, _| Ok((record.pairing == Pairing::Paired).then_some(()));
        self.wait_for("the regions to pair", PAIRING_TIMEOUT, is_paired)
            .with_context(|| format!("{to} is the home, but its partner does not replicate"))?;
        Ok(completed)
    }

    pub fn fail_over(&self, to: &str, accepts_loss: bool) -> Result<Move> {
        self.require_full(to)?;
        let (before, revision) = self.read()?;
        let is_bounded =
            before.pairing == Pairing::Handed || before.pairing == Pairing::Paired && before.home != to;
        if before.home == to && !accepts_loss && !is_bounded {
            return Ok(Move::none(to));
        }
        ensure!(
            is_bounded || accepts_loss,
            "the regions are not paired, so {to} may lack acknowledged writes of any age; add --accept-loss to promote it all the same"
        );
        let (mut standby, started) = (Standby::default(), Instant::now());
        standby.observe(revision, Duration::ZERO);
        self.wait_for("the writer's permit to end", MOVE_TIMEOUT, |mut record, current| {
            if record.generation > before.generation {
                return Ok(Some(()));
            }
            ensure!(
                current == revision,
                "the writer in {} is still running; use `shanraq cluster region switchover`, or stop its nodes first",
                before.home
            );
            if standby.unchanged_for(started.elapsed()) < FAILOVER_WAIT {
                return Ok(None);
            }
            if !is_bounded {
                self.runtime.block_on(self.require_data(to))?;
            }
            record.fail_over(to, &self.other_full_region(to), SystemClock::wall_clock_now().0);
            // The next read shows whether it was stored.
            let _ = self.runtime.block_on(self.store.swap(revision, &record));
            Ok(None)
        })?;
        self.wait_for_writer(to, before.generation, started)
    }

    /// Fails if a rejoin is emptying the region, or has left it without a copy.
    async fn require_data(&self, name: &str) -> Result<()> {
        const REMEDY: &str = "bring the home back, or restore from the archive";
        let site = self.topology.site(self.topology.region(name)?);
        let patroni = PatroniKeys::new(&site.etcd_urls(), &self.tls, &site.name)?;
        let mut has_data = false;
        for host in site.hosts_with(Role::Postgres) {
            has_data |= patroni.server_report(&host.name.0).await?.has_data();
        }
        ensure!(
            !patroni.emptying_order().await?.is_active,
            "{name} is setting its data aside for a rejoin; {REMEDY}"
        );
        ensure!(
            has_data,
            "no PostgreSQL server of {name} reports a copy of the ledger; start one, {REMEDY}"
        );
        Ok(())
    }

    /// Waits until a generation after `generation` has a writer in `to`, and that writer has validated it.
    fn wait_for_writer(&self, to: &str, generation: u64, started: Instant) -> Result<Move> {
        let mut duration = None;
        self.wait_for(&format!("a writer in {to}"), MOVE_TIMEOUT, |record, _| {
            if record.generation == generation {
                ensure!(
                    record.switchover_to.is_some(),
                    "the switchover was abandoned, because {to} stopped replicating"
                );
                return Ok(None);
            }
            if record.home != to {
                bail!("{} has become the home instead", record.home);
            }
            let duration = record
                .has_all_writers()
                .then(|| *duration.get_or_insert_with(|| started.elapsed()));
            Ok(duration
                .filter(|_| record.unvalidated_failover().is_none())
                .map(|duration| Move {
                    failover: record.failovers.last().cloned(),
                    home: record.home,
                    duration,
                }))
        })
    }
}

impl Move {
    /// Whether the move passed its validation, within the time limit if there is one.
    pub fn has_passed(&self, within_seconds: Option<u64>) -> bool {
        let validation = self
            .failover
            .as_ref()
            .and_then(|failover| failover.validation.as_ref());
        validation.is_none_or(|it| it.has_passed())
            && within_seconds.is_none_or(|limit| self.duration.as_secs() < limit)
    }

    fn none(home: &str) -> Self {
        Self {
            failover: None,
            home: home.to_owned(),
            duration: Duration::ZERO,
        }
    }
}
