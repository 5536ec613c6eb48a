//! Checks that PostgreSQL's lock table fits the partitions that a retention window keeps.
//!
//! A query that cannot exclude partitions, such as a lookup by id, locks every partition and each of its indexes. The table is
//! shared, so once it is full, every other session fails too.

use crate::ProjectionError;
use crate::session::BlockingSession;
use std::time::Duration;

/// How many queries over all partitions must be able to run at once.
const CONCURRENT_QUERIES: u64 = 8;

const SQL: &str = "select (select partition_s from ledger.layout),
    (select count(*) from pg_inherits where inhparent = 'ledger.transfers'::regclass),
    (select 1 + count(*) from pg_index where indrelid = 'ledger.transfers'::regclass),
    current_setting('max_locks_per_transaction')::bigint, current_setting('max_connections')::bigint";

/// Fails if the partitions that exist do not fit. `staged` more are about to be attached.
///
/// The error names the setting for the full window, so that one restart of the server is enough.
pub(crate) fn check(
    session: &BlockingSession,
    window: Duration,
    staged: usize,
) -> Result<(), ProjectionError> {
    let row = session.run("read the size of the lock table", async |client| {
        client.query_one(SQL, &[]).await
    })?;
    let [
        partition_s,
        attached,
        locks_per_partition,
        configured,
        connections,
    ] = [0, 1, 2, 3, 4].map(|column| row.get::<_, i64>(column).unsigned_abs());
    let setting_for =
        |partitions: u64| (partitions * locks_per_partition * CONCURRENT_QUERIES).div_ceil(connections);
    // The newest partition is still being filled.
    let window_partitions = window.as_secs().div_ceil(partition_s) + 1;
    // Any further partitions have expired, and only a running projection drops them.
    let kept = window_partitions.min(attached + staged as u64);
    if configured >= setting_for(kept) {
        return Ok(());
    }
    Err(ProjectionError::InvalidOption {
        field: "retention_days",
        reason: format!(
            "keeps {kept} partitions, which do not fit PostgreSQL's lock table; raise max_locks_per_transaction \
             from {configured} to {}, which fits the window's {window_partitions}, and restart the server, or keep fewer days",
            setting_for(window_partitions)
        ),
    })
}
