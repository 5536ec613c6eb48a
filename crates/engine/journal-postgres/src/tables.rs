//! All read queries on the journal table and on the server's state. This module must not write.
//!
//! Each query names one partition, so that its cost and its locks do not depend on their number.

use crate::PostgresError;
use crate::chunks::{ChunkRow, chunk_count, reassemble};
use crate::connection::Connection;
use crate::error::damaged_block_error;
use crate::finality::{Lsn, ReplicationStatus, Standby};
use crate::schema::{PARTITIONS_AHEAD, partition_heights, partition_name};
use futures::future::try_join_all;
use journal::{Block, BlockDecryptor, Damage, Head, ShardId, WriterId};
use ledger::Height;
use std::error::Error;
use std::ops::RangeInclusive;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{
    FromSql, IsNull, PgLsn, ToSql, Type, accepts, private::BytesMut, to_sql_checked,
};
use tokio_postgres::{Client, Row, Statement};

/// A writer's id as PostgreSQL's `uuid`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Uuid(pub(crate) WriterId);

impl ToSql for Uuid {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        out.extend_from_slice(&self.0.0.to_be_bytes());
        Ok(IsNull::No)
    }
    accepts!(UUID);
    to_sql_checked!();
}

impl<'a> FromSql<'a> for Uuid {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Box<dyn Error + Sync + Send>> {
        Ok(Self(WriterId(u128::from_be_bytes(raw.try_into()?))))
    }
    accepts!(UUID);
}

/// A block's height and the term that wrote it, from its chunk 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlockMarker {
    pub(crate) height: Height,
    pub(crate) epoch: u64,
    pub(crate) writer: WriterId,
}

impl BlockMarker {
    pub(crate) fn from_row(row: &Row) -> Result<Self, tokio_postgres::Error> {
        let Uuid(writer) = row.try_get(2)?;
        Ok(Self {
            height: Height(row.try_get::<_, i64>(0)? as u64),
            epoch: row.try_get::<_, i64>(1)? as u64,
            writer,
        })
    }

    pub(crate) fn from_head(head: &Head) -> Self {
        Self {
            height: head.height,
            epoch: head.epoch,
            writer: head.writer,
        }
    }

    fn has_same_term(&self, other: &Self) -> bool {
        (self.epoch, self.writer) == (other.epoch, other.writer)
    }
}

/// The number of block markers fetched at once. More are needed only after that many terms with just an epoch
/// block.
const MARKERS_PER_QUERY: i64 = 16;
/// The number of partitions queried at once for their highest block. Those ahead of the head are empty.
const PARTITIONS_PER_QUERY: usize = PARTITIONS_AHEAD as usize + 2;

/// The highest visible block, final or not.
pub(crate) fn highest_visible_marker(
    connection: &mut Connection,
    shard: ShardId,
) -> Result<Option<BlockMarker>, PostgresError> {
    let action = "find the head";
    let sql = format!(
        "select relname::text as partition from pg_class where relname > 'journal_0' and relname < $1::name \
         and relnamespace = 'shanraq'::regnamespace and relkind = 'r' and relispartition \
         order by relname desc limit {PARTITIONS_PER_QUERY}"
    );
    // A letter sorts after every digit.
    let mut below = "journal_a".to_owned();
    loop {
        let mut partitions: Vec<String> = connection.query(action, async |client| {
            let rows = client.query_typed(&sql, &[(&below, Type::TEXT)]).await?;
            rows.iter().map(|row| row.try_get(0)).collect()
        })?;
        // A block may be committed between two statements, which is equivalent to querying later.
        let markers = connection.query(action, async |client| {
            try_join_all(
                partitions
                    .iter()
                    .map(|partition| highest_in_partition(client, partition, shard)),
            )
            .await
        })?;
        // The highest partition comes first; within a pipeline the lower ones are queried later.
        let highest = markers.into_iter().flatten().next();
        match partitions.pop() {
            Some(lowest) if highest.is_none() => below = lowest,
            _ => return Ok(highest),
        }
    }
}

/// A partition that was pruned, or does not exist yet, has no rows.
fn empty_if_missing<T: Default>(
    result: Result<T, tokio_postgres::Error>,
) -> Result<T, tokio_postgres::Error> {
    match result {
        Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => Ok(T::default()),
        result => result,
    }
}

/// The highest visible block in a partition.
async fn highest_in_partition(
    client: &Client,
    partition: &str,
    shard: ShardId,
) -> Result<Option<BlockMarker>, tokio_postgres::Error> {
    let sql = format!(
        "select height, epoch, writer from shanraq.{partition} where shard = $1 and chunk = 0 order by height desc limit 1"
    );
    let found = client
        .query_typed_opt(&sql, &[(&(shard.0 as i32), Type::INT4)])
        .await;
    empty_if_missing(found)?
        .as_ref()
        .map(BlockMarker::from_row)
        .transpose()
}

/// The highest block that the table proves final. A writer sends a block only when the previous one is final,
/// so a block is final if the next block is from the same term. Returns `None` if no block from
/// `known_final_height` on qualifies.
pub(crate) fn last_final_marker(
    connection: &mut Connection,
    shard: ShardId,
    highest_height: Height,
    known_final_height: Height,
) -> Result<Option<BlockMarker>, PostgresError> {
    let mut successor: Option<BlockMarker> = None;
    let mut search_top = highest_height;
    while search_top > known_final_height {
        let markers = read_markers(connection, shard, search_top, known_final_height)?;
        let Some(lowest) = markers.last() else {
            return Err(damaged_block_error("shanraq.journal", search_top, Damage::Hole));
        };
        search_top = Height(lowest.height.0 - 1);
        for marker in markers {
            if let Some(successor) = successor {
                if successor.height.0 != marker.height.0 + 1 {
                    return Err(damaged_block_error(
                        "shanraq.journal",
                        Height(successor.height.0 - 1),
                        Damage::Hole,
                    ));
                }
                if successor.has_same_term(&marker) {
                    return Ok(Some(marker));
                }
            }
            successor = Some(marker);
        }
    }
    Ok(None)
}

/// The marker of the visible block at `height`.
pub(crate) fn read_marker(
    connection: &mut Connection,
    shard: ShardId,
    height: Height,
) -> Result<Option<BlockMarker>, PostgresError> {
    Ok(read_markers(connection, shard, height, height)?.pop())
}

/// Block markers from `top` down to `bottom`, at most [`MARKERS_PER_QUERY`], and only from the partition of `top`.
fn read_markers(
    connection: &mut Connection,
    shard: ShardId,
    top: Height,
    bottom: Height,
) -> Result<Vec<BlockMarker>, PostgresError> {
    let partition = partition_name(top, partition_heights(connection)?);
    let sql = format!(
        "select height, epoch, writer from {partition} \
         where shard = $1 and height between $2 and $3 and chunk = 0 order by height desc limit $4"
    );
    let from = top
        .0
        .saturating_sub(MARKERS_PER_QUERY as u64 - 1)
        .max(bottom.0)
        .max(1);
    let (shard, from, to) = (shard.0 as i32, from as i64, top.0 as i64);
    connection.query("read the terms of blocks", async |client| {
        let parameters: [(&(dyn ToSql + Sync), Type); 4] = [
            (&shard, Type::INT4),
            (&from, Type::INT8),
            (&to, Type::INT8),
            (&MARKERS_PER_QUERY, Type::INT8),
        ];
        let rows = empty_if_missing(client.query_typed(&sql, &parameters).await)?;
        rows.iter().map(BlockMarker::from_row).collect()
    })
}

/// At most `limit` rows in a range of heights, in order, and only from the partition of `from`.
pub(crate) fn read_rows(
    connection: &mut Connection,
    shard: ShardId,
    from: Height,
    to: Height,
    limit: i64,
) -> Result<Vec<ChunkRow>, PostgresError> {
    let partition = partition_name(from, partition_heights(connection)?);
    read_rows_of(connection, &partition, shard, from..=to, limit)
}

pub(crate) fn read_rows_of(
    connection: &mut Connection,
    table: &str,
    shard: ShardId,
    heights: RangeInclusive<Height>,
    limit: i64,
) -> Result<Vec<ChunkRow>, PostgresError> {
    let sql = format!(
        "select height, chunk, epoch, writer, bytes from {table} \
         where shard = $1 and height between $2 and $3 order by height, chunk limit $4"
    );
    let (shard, from, to) = (shard.0 as i32, heights.start().0 as i64, heights.end().0 as i64);
    connection.query("read blocks", async |client| {
        let parameters: [(&(dyn ToSql + Sync), Type); 4] = [
            (&shard, Type::INT4),
            (&from, Type::INT8),
            (&to, Type::INT8),
            (&limit, Type::INT8),
        ];
        let rows = empty_if_missing(client.query_typed(&sql, &parameters).await)?;
        rows.iter()
            .map(|row| {
                let Uuid(writer) = row.try_get(3)?;
                Ok(ChunkRow {
                    height: Height(row.try_get::<_, i64>(0)? as u64),
                    chunk: row.try_get(1)?,
                    epoch: row.try_get::<_, i64>(2)? as u64,
                    writer,
                    bytes: row.try_get(4)?,
                })
            })
            .collect()
    })
}

/// Groups rows into blocks. An incomplete last block is dropped, unless it is the only one.
pub(crate) fn group_into_blocks(mut rows: Vec<ChunkRow>, is_truncated: bool) -> Vec<Vec<ChunkRow>> {
    let mut blocks: Vec<Vec<ChunkRow>> = Vec::new();
    for row in rows.drain(..) {
        match blocks.last_mut() {
            Some(block) if block[0].height == row.height => block.push(row),
            _ => blocks.push(vec![row]),
        }
    }
    let is_incomplete = |block: &Vec<ChunkRow>| chunk_count(&block[0]).is_ok_and(|count| block.len() < count);
    if is_truncated && blocks.len() > 1 && blocks.last().is_some_and(is_incomplete) {
        blocks.pop();
    }
    blocks
}

/// Reads and validates the visible block at `height`, without checking its link to the previous block.
pub(crate) fn read_block(
    connection: &mut Connection,
    decryptor: &mut BlockDecryptor,
    shard: ShardId,
    height: Height,
) -> Result<Block, PostgresError> {
    let rows = read_rows(connection, shard, height, height, i64::MAX)?;
    decode_block(decryptor, shard, height, &rows)
}

/// Decrypts, decodes and checks a block from all of its rows.
pub(crate) fn decode_block(
    decryptor: &mut BlockDecryptor,
    shard: ShardId,
    height: Height,
    rows: &[ChunkRow],
) -> Result<Block, PostgresError> {
    reassemble(shard, height, rows)
        .and_then(|(header, mut ciphertext)| decryptor.decrypt(&header, &mut ciphertext))
        .map_err(|damage| damaged_block_error("shanraq.journal", height, damage))
}

/// Queries the state of the primary and its standbys; see [`ReplicationStatus`]. The position is taken when
/// this statement runs, so after the preceding commit. It is `pg_stat_replication` without the cost of
/// inspecting every other session.
///
/// It uses the flush position, not the write position. The latter may include other sessions' WAL that only
/// the next commit flushes, which on a slow link would make each block wait twice.
pub(crate) const REPLICATION_STATUS_SQL: &str = "select pg_current_wal_flush_lsn(), current_setting('synchronous_standby_names'), \
     current_setting('synchronous_commit'), session.application_name, sender.flush_lsn, \
     coalesce(sender.sync_state in ('sync', 'quorum'), false), \
     extract(epoch from sender.flush_lag)::float8 \
     from (select) as always left join (pg_stat_get_wal_senders() as sender \
     cross join lateral pg_stat_get_activity(sender.pid) as session) on true";

/// The cheaper variant for a server without required standbys.
pub(crate) const STANDALONE_STATUS_SQL: &str = "select pg_current_wal_flush_lsn(), \
     current_setting('synchronous_standby_names'), current_setting('synchronous_commit'), \
     null::text, null::pg_lsn, false, null::float8";

/// Runs one of the two status statements.
pub(crate) async fn query_replication_status(
    client: &Client,
    statement: &Statement,
) -> Result<ReplicationStatus, tokio_postgres::Error> {
    let rows = client.query(statement, &[]).await?;
    let mut status = None;
    for row in &rows {
        let replication = status.get_or_insert(ReplicationStatus {
            flush_position: Lsn(row.try_get::<_, PgLsn>(0)?.into()),
            synchronous_standby_names: row.try_get(1)?,
            synchronous_commit: row.try_get(2)?,
            standbys: Vec::new(),
        });
        if let Some(name) = row.try_get(3)? {
            replication.standbys.push(Standby {
                name,
                flush_position: row.try_get::<_, Option<PgLsn>>(4)?.map(|lsn| Lsn(lsn.into())),
                is_synchronous: row.try_get(5)?,
                flush_lag_s: row.try_get(6)?,
            });
        }
    }
    Ok(status.expect("a left join of one row gives at least one"))
}
