//! Preallocates WAL segments for PostgreSQL to recycle, once, before the first real commit. Creating a
//! segment during a commit takes ten times as long as the commit itself.

use crate::LocalCluster;
use rollout::ClusterError;
use std::fs;
use std::time::{Duration, Instant};
use topology::{HostName, Role};

const REPLAY_TIMEOUT: Duration = Duration::from_secs(120);

/// The result of preallocating WAL segments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreallocatedWal {
    /// The number of WAL segments on each server afterwards.
    pub segments: Vec<(HostName, u64)>,
}

/// Preallocates segments in a healthy cluster. Returns `None` if that was already done, or is not worth it. `progress` receives
/// the completed and total counts.
///
/// # Errors
/// A server does not respond, or a standby does not catch up within two minutes.
pub fn preallocate_wal(
    cluster: &LocalCluster,
    primary: &HostName,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Option<PreallocatedWal>, ClusterError> {
    let marker = cluster
        .directory()
        .join("run")
        .join(match cluster.topology().own_shard() {
            0 => "primed".to_owned(),
            shard => format!("primed-{shard}"),
        });
    // With regions, every empty segment would cross the link.
    if marker.exists() || cluster.topology().has_regions() {
        return Ok(None);
    }
    let topology = cluster.topology();
    let primary_host = topology.host(primary)?;
    // Convert both settings to bytes, whatever their units.
    let sql = "select pg_size_bytes(current_setting('min_wal_size')) / pg_size_bytes(current_setting('wal_segment_size'))";
    let response = cluster.query(primary_host, sql)?;
    let segment_count: u64 = response.parse().map_err(|_| {
        let problem = format!("PostgreSQL returned {response:?} instead of a number");
        ClusterError::damaged(&primary_host.directories.run, problem)
    })?;
    for done in 0..segment_count {
        progress(done, segment_count);
        cluster.query(
            primary_host,
            "select pg_logical_emit_message(false, 'shanraq', ''), pg_switch_wal()",
        )?;
    }
    cluster.query(primary_host, "checkpoint")?;
    let end_lsn = cluster.query(primary_host, "select pg_current_wal_lsn()")?;
    let mut segments = Vec::new();
    for host in topology.hosts_with(Role::Postgres) {
        if host.name != *primary {
            let has_replayed_sql =
                format!("select coalesce(pg_last_wal_replay_lsn() >= '{end_lsn}'::pg_lsn, false)");
            let deadline = Instant::now() + REPLAY_TIMEOUT;
            while cluster.query(host, &has_replayed_sql)? != "t" {
                if Instant::now() >= deadline {
                    let problem = format!(
                        "WAL was not replayed up to {end_lsn} within {} s",
                        REPLAY_TIMEOUT.as_secs()
                    );
                    let endpoint = format!("PostgreSQL on {}", host.name);
                    return Err(ClusterError::Endpoint { endpoint, problem });
                }
                std::thread::sleep(Duration::from_millis(100));
            }
            cluster.query(host, "checkpoint")?;
        }
        let count = cluster.query(
            host,
            "select count(*) from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$'",
        )?;
        segments.push((host.name.clone(), count.parse().unwrap_or(0)));
    }
    progress(segment_count, segment_count);
    fs::write(&marker, "").map_err(|e| ClusterError::io("write", &marker, e))?;
    Ok(Some(PreallocatedWal { segments }))
}
