//! The service that periodically maintains the journal's PostgreSQL database.

use anyhow::{Context, Result};
use journal_postgres::{ConnectOptions, Maintainer, MaintenanceReport, PostgresError};
use runtime::log_config::{LogConfig, LogFormat};
use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

/// The maximum delay before retrying after a failure.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);

/// Lets a node that runs as another user watch and stop this host's PostgreSQL.
pub struct PostmasterAccess {
    pub socket: PathBuf,
    pub data_directory: PathBuf,
    pub node_uid: u32,
}

/// The connection to a shard's database on the server of shard 0's. Creates an added shard's database if it is missing.
pub fn ensure_database(first: &ConnectOptions, shard: u8) -> Result<ConnectOptions, PostgresError> {
    let mut own = first.clone();
    if shard > 0 {
        own.database = topology::shard_database(shard);
        journal_postgres::create_shard_database(first, shard, &own.database)?;
    }
    Ok(own)
}

/// Maintains the databases of `shard_count` shards, until SIGTERM or SIGINT ends the process.
pub fn run(
    connect: &ConnectOptions,
    shard_count: u8,
    interval: Duration,
    preallocate_wal: bool,
    prune_age_min: Option<Duration>,
    log_format: LogFormat,
    postmaster: Option<PostmasterAccess>,
) -> Result<Infallible> {
    let log_config = LogConfig {
        format: Some(log_format),
        ..LogConfig::default()
    };
    runtime::log::start(&log_config, "maintenance")?;
    // As PID 1 in a container, the process ignores signals unless it handles them. Maintenance is safe to interrupt.
    let runtime = crate::build_runtime()?;
    runtime::signals::on_stop_signal(&runtime, || std::process::exit(0))?;
    let mut tasks = runtime::tasks::TaskRunner::default();
    crate::region_tasks::postgres::spawn(connect, &mut tasks)?;
    if let Some(PostmasterAccess {
        socket,
        data_directory,
        node_uid,
    }) = postmaster
    {
        let _context = runtime.enter();
        postgres_failover::watch::serve_postmaster_socket(&socket, data_directory, node_uid)
            .with_context(|| format!("cannot listen on {}", socket.display()))?;
    }
    for shard in 1..shard_count {
        let connect = connect.clone();
        std::thread::spawn(move || {
            maintain_forever(&connect, shard, interval, false, prune_age_min);
        });
    }
    maintain_forever(connect, 0, interval, preallocate_wal, prune_age_min)
}

/// Retries after a failure, and logs a repeated error only once.
fn maintain_forever(
    connect: &ConnectOptions,
    database_shard: u8,
    interval: Duration,
    preallocate_wal: bool,
    prune_age_min: Option<Duration>,
) -> ! {
    let mut last_error = String::new();
    loop {
        let run_once = |mut maintainer: Maintainer| {
            let shard = maintainer.longest_shard()?;
            if preallocate_wal {
                maintainer.preallocate_wal(shard)?;
            }
            if let Some(age) = prune_age_min {
                maintainer.allow_pruning(age)?;
            }
            maintainer.maintain(shard)
        };
        let maintainer = ensure_database(connect, database_shard).and_then(|own| Maintainer::open(&own));
        match maintainer.and_then(run_once) {
            Ok(report) => {
                last_error.clear();
                report.iter().for_each(log_result);
                std::thread::sleep(interval);
            }
            Err(error) => {
                if last_error != error.to_string() {
                    last_error = error.to_string();
                    tracing::warn!(code = error.code(), database_shard, %error, "journal maintenance failed; will retry");
                }
                std::thread::sleep(interval.min(RETRY_DELAY_MAX));
            }
        }
    }
}

fn log_result(report: &MaintenanceReport) {
    let (frozen, age) = (report.frozen_partitions, report.xid_age);
    if report.is_xid_age_high() {
        tracing::warn!(
            code = "PGJ-0101",
            age,
            "the transaction id age is high; find what is blocking vacuum before PostgreSQL stops all writes"
        );
    }
    tracing::info!(frozen, age, until = %report.partitions_until, "journal maintenance completed");
}
