//! Reports the primary's status, for operators and for clock checks. It must not be used to decide finality,
//! which every append checks itself.

use crate::connection::{AbortHandle, Connection, ConnectionPurpose};
use crate::{ConnectOptions, PostgresError};
use ledger::TimestampNs;

/// The primary and its replication clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrimaryView {
    /// `host:port`, as the server reports it.
    pub address: String,
    /// The server's start time as text, so that a restarted server counts as a different primary.
    pub started_at: String,
    pub clock: TimestampNs,
    /// The primary's replication clients.
    pub standbys: Vec<StandbyView>,
}

/// A replication client of the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StandbyView {
    /// Its `application_name`.
    pub name: String,
    /// Whether it has caught up and is streaming.
    pub is_streaming: bool,
    /// Whether commits count it.
    pub is_synchronous: bool,
    /// The WAL bytes that it has not flushed, if it reports a position.
    pub lag_bytes: Option<u64>,
}

const STATUS_SQL: &str = "select concat_ws(':', host(inet_server_addr()), inet_server_port()), \
     pg_postmaster_start_time()::text, (extract(epoch from clock_timestamp()) * 1000000)::bigint, \
     application_name, coalesce(state = 'streaming', false), coalesce(sync_state in ('sync', 'quorum'), false), \
     pg_wal_lsn_diff(pg_current_wal_lsn(), flush_lsn)::bigint \
     from (select) as always left join pg_stat_replication on true";

/// Queries the primary's status.
///
/// # Errors
/// [`PostgresError`] if there is currently no primary.
pub fn primary_status(options: &ConnectOptions) -> Result<PrimaryView, PostgresError> {
    let mut connection = Connection::open(options, ConnectionPurpose::ReadAtPrimary, AbortHandle::default())?;
    connection.query("query the primary's status", async |client| {
        let rows = client.query(STATUS_SQL, &[]).await?;
        let first_row = rows.first().expect("a left join of one row gives at least one");
        let mut view = PrimaryView {
            address: first_row.try_get(0)?,
            started_at: first_row.try_get(1)?,
            clock: TimestampNs(u64::try_from(first_row.try_get::<_, i64>(2)?).unwrap_or(0) * 1_000),
            standbys: Vec::new(),
        };
        for row in &rows {
            let Some(name) = row.try_get(3)? else {
                continue;
            };
            let lag_bytes: Option<i64> = row.try_get(6)?;
            view.standbys.push(StandbyView {
                name,
                is_streaming: row.try_get(4)?,
                is_synchronous: row.try_get(5)?,
                // The lag is negative if the standby flushed more after the WAL position was read.
                lag_bytes: lag_bytes.map(|bytes| u64::try_from(bytes).unwrap_or(0)),
            });
        }
        Ok(view)
    })
}
