//! The maintenance process's tasks in a cluster with regions: it sets its server's data aside for a rejoin, and expires
//! the replication slots of absent regions. It needs no data key, and no access to Patroni's processes.

use super::{FailureLog, entries_of, new_runtime};
use anyhow::{Context, Result, ensure};
use connect::Tls;
use journal_postgres::{ConnectOptions, LocalServer};
use member::PatroniKeys;
use postgres_failover::fence::FenceOptions;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, TaskRunner};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use storage::{FileSystem, Storage as _};
use tokio::runtime::Runtime;
use topology::processes::{DATA_VARIABLE, DEPOSED_DIRECTORY, FENCE_VARIABLE};

/// The same as for an absent standby within a region.
const SLOT_IDLE_MAX: Duration = Duration::from_hours(24);
const SLOT_INTERVAL: Duration = Duration::from_secs(60);

/// Starts the tasks if the service's environment asks for them.
pub(crate) fn spawn(connect: &ConnectOptions, tasks: &mut TaskRunner) -> Result<()> {
    let (Some(fence_file), Some(data)) = (std::env::var_os(FENCE_VARIABLE), std::env::var_os(DATA_VARIABLE))
    else {
        return Ok(());
    };
    tasks.spawn(SlotTask {
        connect: connect.clone(),
        idle_since: BTreeMap::new(),
    })?;
    Ok(tasks.spawn(EmptyingTask {
        connect: connect.clone(),
        fence_file: fence_file.into(),
        data: data.into(),
        session: None,
        runtime: new_runtime()?,
        failures: FailureLog::default(),
    })?)
}

struct EmptyingTask {
    connect: ConnectOptions,
    fence_file: PathBuf,
    data: PathBuf,
    /// Dropped after a failure, since the certificates or etcd's members may have changed.
    session: Option<Session>,
    runtime: Runtime,
    failures: FailureLog,
}

struct Session {
    patroni: PatroniKeys,
    server_name: String,
}

impl EmptyingTask {
    fn open_session(&self) -> Result<Session> {
        let options = FenceOptions::read(&self.fence_file)?;
        let tls = match &options.tls {
            Some(table) => Tls::On(table.read()?),
            None => Tls::Off,
        };
        let _context = self.runtime.enter();
        Ok(Session {
            patroni: PatroniKeys::new(&options.etcd, &tls, &options.scope)?,
            server_name: options.name.to_string(),
        })
    }

    fn step(&mut self) -> Result<()> {
        let session = self.session.take().map_or_else(|| self.open_session(), Ok)?;
        // The directory is read first. An order cannot end while it has data, so a late answer cannot hit the new copy.
        if !entries_of(&self.data)?.is_empty()
            && self.runtime.block_on(session.patroni.emptying_order())?.is_active
        {
            let report = self
                .runtime
                .block_on(session.patroni.server_report(&session.server_name))?;
            match LocalServer::open(&self.connect) {
                Ok(server) if report.pause => {
                    require_space(&self.data)?;
                    let result = server.stop();
                    tracing::info!(?result, "stopping PostgreSQL for the region's rejoin");
                }
                Err(_) if report.stays_stopped() => set_aside(&self.data)?,
                _ => {}
            }
        }
        self.session = Some(session);
        Ok(())
    }
}

impl BackgroundTask for EmptyingTask {
    const NAME: &'static str = "rejoin";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let result = self.step();
        self.failures.note(result)
    }
}

fn bytes_below(path: &Path) -> Result<u64> {
    let metadata = path.symlink_metadata()?;
    match metadata.is_dir() {
        true => entries_of(path)?.iter().map(|entry| bytes_below(entry)).sum(),
        false => Ok(metadata.len()),
    }
}

/// The old data and its replacement must both fit.
fn require_space(data: &Path) -> Result<()> {
    let aside = data.with_file_name(DEPOSED_DIRECTORY);
    let free_bytes = FileSystem
        .available_bytes(&aside)
        .with_context(|| format!("cannot use {}", aside.display()))?;
    let needed_bytes = bytes_below(data)? / 10 * 11;
    ensure!(
        free_bytes > needed_bytes,
        "{} needs {} MiB of free space",
        aside.display(),
        needed_bytes >> 20
    );
    Ok(())
}

/// Moves the content of a stopped server's data directory, which may be a mount point. Nothing is deleted.
pub(super) fn set_aside(data: &Path) -> Result<()> {
    require_space(data)?;
    let seconds = std::time::UNIX_EPOCH.elapsed()?.as_secs();
    let aside = data.with_file_name(DEPOSED_DIRECTORY).join(seconds.to_string());
    std::fs::create_dir(&aside)?;
    if let Ok(wal) = std::fs::read_link(data.join("pg_wal")) {
        let moved_wal = wal.with_extension(format!("deposed-{seconds}"));
        if wal.try_exists()? {
            std::fs::rename(&wal, &moved_wal)?;
            std::os::unix::fs::symlink(&moved_wal, aside.join("pg_wal"))?;
        }
        // The old data must not refer to the WAL of its replacement.
        std::fs::remove_file(data.join("pg_wal"))?;
    }
    // Without these two, a Patroni that starts would report the directory as empty.
    let mut entries = entries_of(data)?;
    entries.sort_by_key(|path| path.ends_with("global") || path.ends_with("PG_VERSION"));
    // Unlike a rename, `mv` crosses file systems.
    let output = Command::new("/bin/mv")
        .arg("-t")
        .arg(&aside)
        .args(entries)
        .output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    std::fs::File::open(&aside)?.sync_all()?;
    std::fs::File::open(data)?.sync_all()?;
    tracing::warn!(code = "REG-0131", directory = %aside.display(), "this region is rejoining; PostgreSQL's data was set aside");
    Ok(())
}

/// PostgreSQL before version 17 does not record since when a slot is idle.
struct SlotTask {
    connect: ConnectOptions,
    idle_since: BTreeMap<String, Instant>,
}

impl SlotTask {
    fn expire(&mut self) -> Result<()> {
        let mut server = LocalServer::open(&self.connect)?;
        let idle = server.idle_region_slots()?;
        self.idle_since.retain(|slot, _| idle.contains(slot));
        for slot in idle {
            let since = self.idle_since.entry(slot.clone()).or_insert_with(Instant::now);
            if since.elapsed() > SLOT_IDLE_MAX {
                server.drop_slot(&slot)?;
                *since = Instant::now();
                tracing::warn!(code = "REG-0132", %slot, "the replication slot of an absent region has expired");
            }
        }
        Ok(())
    }
}

impl BackgroundTask for SlotTask {
    const NAME: &'static str = "region-slots";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let result = self
            .expire()
            .inspect_err(|error| tracing::info!(%error, "cannot check the replication slots"));
        NextRun::polling(SLOT_INTERVAL, result.is_err())
    }
}
