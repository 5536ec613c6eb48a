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
    (select 1 + count(*) from pg_index where indrelid = 'ledger.transfers'::regclass),
    current_setting('max_locks_per_transaction')::bigint, current_setting('max_connections')::bigint";

/// Fails with the setting that the window needs, if the server has less.
pub(crate) fn check(session: &BlockingSession, window: Duration) -> Result<(), ProjectionError> {
    let row = session.run("read the size of the lock table", async |client| {
        client.query_one(SQL, &[]).await
    })?;
    let [partition_s, locks_per_partition, configured, connections] =
        [0, 1, 2, 3].map(|column| row.get::<_, i64>(column).unsigned_abs());
    // The newest partition is still being filled.
    let partitions = window.as_secs().div_ceil(partition_s) + 1;
    let needed = (partitions * locks_per_partition * CONCURRENT_QUERIES).div_ceil(connections);
    if configured >= needed {
        return Ok(());
    }
    Err(ProjectionError::InvalidOption {
        field: "retention_days",
        reason: format!(
            "keeps {partitions} partitions, which do not fit PostgreSQL's lock table; raise max_locks_per_transaction \
             from {configured} to {needed} or more and restart the server, or keep fewer days"
        ),
    })
}
