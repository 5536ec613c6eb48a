//! Drops the oldest partitions, and reads the blocks that are kept of them.
//!
//! Invariants: a partition is dropped in the transaction that stores its kept blocks. The pruned heights are a
//! prefix of the journal. The next kept block after a pruned one belongs to the same term.

use crate::chunks::{ChunkRow, PREFIX_BYTES};
use crate::connection::{AbortHandle, Connection, ConnectionPurpose};
use crate::error::damaged_block_error;
use crate::schema::MIGRATION_LOCK;
use crate::tables::read_rows_of;
use crate::{PostgresError, PostgresOptions};
use journal::{BlockHash, HEADER_BYTES, Header, PrunedRange, ShardId};
use ledger::{Height, TimestampNs};
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio_postgres::types::{ToSql, Type};

const KEPT_BLOCKS: &str = "shanraq.kept_blocks";

/// Prunes a journal as a member of `shanraq_writer`, within the bound that the schema's owner has set.
pub struct Pruner {
    connection: Connection,
    shard: ShardId,
}

impl Pruner {
    /// Connects to the primary.
    ///
    /// # Errors
    /// [`PostgresError::PruningNotAllowed`], or any connection error.
    pub fn open(options: &PostgresOptions) -> Result<Self, PostgresError> {
        let mut connection = Connection::open(
            &options.connect,
            ConnectionPurpose::Migrate,
            AbortHandle::default(),
        )?;
        if !is_installed(&mut connection)? {
            return Err(PostgresError::PruningNotAllowed);
        }
        // A failover may undo a drop without harm, so its lock is not held while standbys respond.
        connection.execute_batch("configure the session", "set synchronous_commit = local")?;
        Ok(Self {
            connection,
            shard: options.shard,
        })
    }

    /// The heights of the oldest partition, if it may be dropped and its blocks are older than `age`.
    ///
    /// # Errors
    /// [`PostgresError::Rejected`] if several shards share the database, or any connection error.
    pub fn next_partition(&mut self, age: Duration) -> Result<Option<RangeInclusive<Height>>, PostgresError> {
        let sql = format!(
            "select * from shanraq.prunable_partition({}, {})",
            self.shard.0,
            age.as_secs()
        );
        query_heights(&mut self.connection, "find a partition to prune", &sql)
    }

    /// Drops the oldest partition, which must end with `last_hash`, except for the blocks at `kept_heights`. The
    /// caller must have read its blocks back from the archives.
    ///
    /// # Errors
    /// [`PostgresError`]. The partition is then either whole or dropped.
    pub fn drop_partition(
        &mut self,
        last_hash: BlockHash,
        kept_heights: &[Height],
    ) -> Result<(), PostgresError> {
        let (shard, hash) = (self.shard.0 as i32, last_hash.0.to_vec());
        let kept: Vec<i64> = kept_heights.iter().map(|height| height.0 as i64).collect();
        self.connection.execute("prune a partition", async |client| {
            let parameters: [(&(dyn ToSql + Sync), Type); 3] = [
                (&shard, Type::INT4),
                (&hash, Type::BYTEA),
                (&kept, Type::INT8_ARRAY),
            ];
            let sql = "select shanraq.prune_partition($1, $2, $3)::text";
            client.query_typed(sql, &parameters).await.map(drop)
        })
    }
}

pub(crate) fn allow(connection: &mut Connection, age_min: Duration) -> Result<(), PostgresError> {
    let action = "allow pruning";
    let begin_sql =
        format!("begin; select pg_advisory_xact_lock({MIGRATION_LOCK}); set local role shanraq_owner");
    connection.execute_batch(action, &begin_sql)?;
    if !is_installed(connection)? {
        connection.execute_batch(action, include_str!("schema/pruning.sql"))?;
    }
    let policy_sql = format!(
        "insert into shanraq.pruning_policy (age_min_s) values ({}) \
         on conflict (only_row) do update set age_min_s = excluded.age_min_s; commit",
        age_min.as_secs()
    );
    connection.execute_batch(action, &policy_sql)
}

fn is_installed(connection: &mut Connection) -> Result<bool, PostgresError> {
    let sql = format!("select to_regclass('{KEPT_BLOCKS}') is not null");
    connection.query_scalar("check whether pruning is allowed", &sql)
}

/// Where a block of a dropped partition is.
pub(crate) enum Remains {
    Kept(Vec<ChunkRow>),
    Archived(Box<PrunedRange>),
}

/// Locates the blocks from `from` up to at most `to`. Returns `None` if `from` was not pruned.
pub(crate) fn locate(
    connection: &mut Connection,
    shard: ShardId,
    from: Height,
    to: Height,
) -> Result<Option<Remains>, PostgresError> {
    if from == Height(0) || !is_installed(connection)? {
        return Ok(None);
    }
    let Some(anchor) = next_kept_header(connection, shard, from)? else {
        return Ok(None);
    };
    if anchor.height <= from {
        let rows = read_rows_of(connection, KEPT_BLOCKS, shard, from..=from, i64::MAX)?;
        return Ok((!rows.is_empty()).then_some(Remains::Kept(rows)));
    }
    Ok(next_kept_header(connection, shard, Height(1))?.map(|first| {
        Remains::Archived(Box::new(PrunedRange {
            first_hash: first.hash,
            from,
            until: to.min(Height(anchor.height.0 - 1)),
            anchor,
        }))
    }))
}

fn next_kept_header(
    connection: &mut Connection,
    shard: ShardId,
    from: Height,
) -> Result<Option<Header>, PostgresError> {
    let sql = format!(
        "select (select substring(bytes from {PREFIX_BYTES} + 1 for {HEADER_BYTES}) from {KEPT_BLOCKS} \
         where shard = {} and height >= {} order by height, chunk limit 1)",
        shard.0, from.0
    );
    let bytes: Option<Vec<u8>> = connection.query_scalar("find a kept block", &sql)?;
    let header = bytes.as_deref().map(Header::decode).transpose();
    header.map_err(|damage| damaged_block_error(KEPT_BLOCKS, from, damage))
}

/// See [`journal::BlockReader::search_bounds`].
pub(crate) fn search_bounds(
    connection: &mut Connection,
    shard: ShardId,
    at: TimestampNs,
) -> Result<Option<RangeInclusive<Height>>, PostgresError> {
    if !is_installed(connection)? {
        return Ok(None);
    }
    let at = i64::try_from(at.0).unwrap_or(i64::MAX);
    let kept = format!("select height from {KEPT_BLOCKS} where shard = {}", shard.0);
    let sql = format!(
        "select coalesce(({kept} and timestamp_ns <= {at} order by timestamp_ns desc limit 1), 1), \
         coalesce(({kept} and timestamp_ns > {at} order by timestamp_ns limit 1) - 1, {})",
        i64::MAX
    );
    query_heights(connection, "search the kept blocks", &sql)
}

/// Runs a query for at most one row with a first and a last height.
fn query_heights(
    connection: &mut Connection,
    action: &'static str,
    sql: &str,
) -> Result<Option<RangeInclusive<Height>>, PostgresError> {
    connection.query(action, async |client| {
        let Some(row) = client.query_typed_opt(sql, &[]).await? else {
            return Ok(None);
        };
        let height = |column: usize| row.try_get::<_, i64>(column).map(|it| Height(it as u64));
        Ok(Some(height(0)?..=height(1)?))
    })
}
