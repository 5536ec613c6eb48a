//! Block sources for the projection, and the finality rule for a process other than the writer. A source must
//! never return a block that may still vanish.

use crate::session::BlockingSession;
use crate::{ConnectOptions, ProjectionError};
use journal::{Block, BlockHash, BlockReader, JournalError, PrunedBlocks, ShardId};
use journal_postgres::{Durability, PostgresError, PostgresReader};
use ledger::Height;
use std::sync::Arc;
use storage::KeyRing;
use tokio_postgres::Statement;
use tokio_postgres::types::PgLsn;

/// A journal whose final blocks are read.
pub trait BlockSource: Send {
    /// Polls for the last final block and returns its height. [`BlockSource::reader`] can then read up to it.
    ///
    /// # Errors
    /// [`ProjectionError`].
    fn refresh(&mut self) -> Result<Height, ProjectionError>;

    /// The final blocks.
    fn reader(&self) -> &dyn BlockReader;

    /// Returns, in order, the blocks above `known_height` that are final but that no later block proves final
    /// yet. Called when the reader has nothing above `known_height`.
    ///
    /// # Errors
    /// [`ProjectionError`].
    fn newest_final_blocks(&mut self, known_height: Height) -> Result<Vec<Block>, ProjectionError>;

    /// The replication status of the journal's WAL; `None` if commits do not wait for another server.
    ///
    /// # Errors
    /// [`ProjectionError`].
    fn wal_status(&mut self) -> Result<Option<WalStatus>, ProjectionError> {
        Ok(None)
    }

    /// Asks the primary to flush its WAL, and thus to send it to the standbys, without waiting for its timer.
    fn flush_wal(&mut self) {}

    /// Whether the journal is known to end below a block that was once final, as after a restore.
    fn has_lost(&self, _height: Height, _hash: BlockHash) -> bool {
        false
    }
}

/// Positions in the WAL of the journal's primary, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalStatus {
    /// The insert position.
    pub inserted: u64,
    /// The flush position on the primary. Later WAL is only in memory and is not being sent yet.
    pub flushed: u64,
    /// The position flushed by as many standbys as a commit waits for; 0 while fewer are connected.
    pub replicated: u64,
    /// The number of checkpoints started.
    pub checkpoints: u64,
}

/// A source whose reader already knows what is final: that of a local journal, or of a writer in this
/// process.
pub struct ReaderSource(pub Arc<dyn BlockReader>);

impl BlockSource for ReaderSource {
    fn refresh(&mut self) -> Result<Height, ProjectionError> {
        Ok(self.0.head())
    }

    fn reader(&self) -> &dyn BlockReader {
        &*self.0
    }

    fn newest_final_blocks(&mut self, _: Height) -> Result<Vec<Block>, ProjectionError> {
        Ok(Vec::new())
    }
}

/// A journal in PostgreSQL, read by a process other than its writer. A block is final if a later block of its
/// term follows it. The last block has no successor on an idle ledger; it is final once the primary shows it
/// and enough standbys have flushed past it, which is also what its writer waited for.
pub struct PostgresSource {
    reader: PostgresReader,
    servers: ServerGroup,
    partner: Option<ServerGroup>,
    shard: ShardId,
    primary: Option<PrimaryConnection>,
    newest_seen: Option<SeenBlock>,
}

/// The journal's servers in one region.
struct ServerGroup {
    connect_options: ConnectOptions,
    durability: Durability,
}

/// A block seen on the primary, and a WAL position after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SeenBlock {
    height: i64,
    epoch: i64,
    writer: crate::values::Uuid,
    wal_position: u64,
}

const PAGE_BYTES: u64 = 8_192;
const PAGE_HEADER_BYTES: u64 = 24;
/// The header size of a segment's first page.
const SEGMENT_HEADER_BYTES: u64 = 40;

/// The end of the last WAL record, given the insert position and its offset in the segment. After a record
/// that ends on a page boundary, the insert position is past the next page's header, which is not flushed
/// until another record follows.
fn end_of_wal(insert_position: u64, segment_offset: u64) -> u64 {
    let header_bytes = match segment_offset {
        SEGMENT_HEADER_BYTES => SEGMENT_HEADER_BYTES,
        at if at % PAGE_BYTES == PAGE_HEADER_BYTES => PAGE_HEADER_BYTES,
        _ => 0,
    };
    insert_position - header_bytes
}

/// The lower bound lets PostgreSQL skip old partitions.
const NEWEST_BLOCK_SQL: &str = "select height, epoch, writer from shanraq.journal where shard = $1 and chunk = 0 \
     and height > $2 order by height desc limit 1";
const INSERT_POSITION_SQL: &str =
    "select at, (pg_walfile_name_offset(at)).file_offset from pg_current_wal_insert_lsn() as at";
/// The smallest transaction whose commit flushes the WAL. One that logs nothing does not.
const FLUSH_SQL: &str = "select pg_logical_emit_message(true, 'shanraq', ''::text)";

/// Builds the WAL status query. Standby names must be passed in lower case, because PostgreSQL ignores their
/// case.
fn wal_status_sql(server_version: i32) -> String {
    // PostgreSQL 17 moved the checkpoint counters.
    let checkpoints = match server_version {
        ..170_000 => "checkpoints_timed + checkpoints_req from pg_stat_bgwriter",
        _ => "num_timed + num_requested from pg_stat_checkpointer",
    };
    format!(
        "select pg_current_wal_insert_lsn(), pg_current_wal_flush_lsn(), coalesce((select max(flush_lsn) from pg_stat_replication \
         where exists (select from unnest($1::text[]) as name where lower(application_name) = name \
         or right(name, 1) = '*' and starts_with(lower(application_name), left(name, -1))) \
         and sync_state in ('sync', 'quorum') group by lower(application_name) \
         order by 1 desc nulls last offset $2 limit 1), '0/0'), (select {checkpoints})"
    )
}

/// A session with the primary.
struct PrimaryConnection {
    session: BlockingSession,
    /// The query built by [`wal_status_sql`] for this server's version.
    wal_status_query: Statement,
    durability: Durability,
    is_partner: bool,
    can_flush: bool,
}

impl PrimaryConnection {
    fn open(servers: &ServerGroup) -> Result<Self, ProjectionError> {
        let session = BlockingSession::open(&servers.connect_options, "shanraq projection source")?;
        session.execute_batch(
            "configure the session",
            "set enable_seqscan = off; set synchronous_commit = local",
        )?;
        let wal_status_query = session.run("prepare the WAL status query", async |client| {
            let sql = "select current_setting('server_version_num')::int4";
            let version: i32 = client.query_one_scalar(sql, &[]).await?;
            client.prepare(&wal_status_sql(version)).await
        })?;
        Ok(Self {
            session,
            wal_status_query,
            durability: servers.durability.clone(),
            is_partner: false,
            can_flush: true,
        })
    }

    /// The primary's WAL status; `None` if commits do not wait for a standby.
    fn wal_status(&self) -> Result<Option<WalStatus>, ProjectionError> {
        let Durability::Standbys {
            names,
            flushed: required_count,
        } = &self.durability
        else {
            return Ok(None);
        };
        let rank_offset = i64::from(required_count.get()) - 1;
        let names: Vec<String> = names.iter().map(|name| name.to_lowercase()).collect();
        let wal = self
            .session
            .run("query the standbys' positions", async |client| {
                let row = client
                    .query_one(&self.wal_status_query, &[&names, &rank_offset])
                    .await?;
                let read_lsn = |at| row.try_get::<_, PgLsn>(at).map(u64::from);
                Ok(WalStatus {
                    inserted: read_lsn(0)?,
                    flushed: read_lsn(1)?,
                    replicated: read_lsn(2)?,
                    checkpoints: row.try_get::<_, i64>(3)? as u64,
                })
            })?;
        Ok(Some(wal))
    }
}

impl PostgresSource {
    /// Connects. Blocks are read from any server; a separate session polls the primary.
    ///
    /// # Errors
    /// [`ProjectionError`].
    pub fn open(
        connect_options: ConnectOptions,
        durability: Durability,
        shard: ShardId,
        keys: KeyRing,
    ) -> Result<Self, ProjectionError> {
        durability.check().map_err(PostgresError::from)?;
        Ok(Self {
            reader: PostgresReader::open(connect_options.clone(), shard, keys)?,
            servers: ServerGroup {
                connect_options,
                durability,
            },
            partner: None,
            shard,
            primary: None,
            newest_seen: None,
        })
    }

    /// Sets where the blocks that have left PostgreSQL are read from.
    #[must_use]
    pub fn with_archives(mut self, archives: Option<Arc<dyn PrunedBlocks>>) -> Self {
        self.reader = self.reader.with_archives(archives);
        self
    }

    /// Sets the other region's servers. While this region has no primary, theirs confirms the last block. Blocks are never
    /// read from them.
    ///
    /// # Errors
    /// [`ProjectionError`] if the durability is invalid.
    pub fn with_partner(
        mut self,
        connect_options: ConnectOptions,
        durability: Durability,
    ) -> Result<Self, ProjectionError> {
        durability.check().map_err(PostgresError::from)?;
        self.partner = Some(ServerGroup {
            connect_options,
            durability,
        });
        Ok(self)
    }

    /// Takes the session with the primary, or opens one. That discards saved positions, which may be from
    /// another server.
    fn take_primary(&mut self) -> Result<PrimaryConnection, ProjectionError> {
        if let Some(primary) = self.primary.take() {
            return Ok(primary);
        }
        self.newest_seen = None;
        match (PrimaryConnection::open(&self.servers), &self.partner) {
            (Err(_), Some(partner)) => Ok(PrimaryConnection {
                is_partner: true,
                ..PrimaryConnection::open(partner)?
            }),
            (own, _) => own,
        }
    }

    /// Moves to this region's primary if it has one by now. After a takeover, the partner's may still run, but confirms nothing.
    fn prefer_own_primary(&mut self) {
        if self.primary.as_ref().is_some_and(|it| it.is_partner)
            && let Ok(own) = PrimaryConnection::open(&self.servers)
        {
            (self.primary, self.newest_seen) = (Some(own), None);
        }
    }

    /// The primary's newest block, if enough standbys have it. One session is used throughout, so all values
    /// are from one server.
    fn confirmed_newest_block(&mut self, known_height: Height) -> Result<Option<SeenBlock>, ProjectionError> {
        let primary = self.take_primary()?;
        let (shard, previously_seen) = (self.shard.0 as i32, self.newest_seen);
        let newest = primary.session.run("query the newest block", async |client| {
            let known = known_height.0 as i64;
            let Some(row) = client.query_opt(NEWEST_BLOCK_SQL, &[&shard, &known]).await? else {
                return Ok(None);
            };
            let (height, epoch, writer): (i64, _, _) = (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
            if previously_seen
                .is_some_and(|seen| (seen.height, seen.epoch, seen.writer) == (height, epoch, writer))
            {
                return Ok(previously_seen);
            }
            let position_row = client.query_one(INSERT_POSITION_SQL, &[]).await?;
            let (insert_position, segment_offset): (PgLsn, i32) =
                (position_row.try_get(0)?, position_row.try_get(1)?);
            Ok(Some(SeenBlock {
                height,
                epoch,
                writer,
                wal_position: end_of_wal(insert_position.into(), segment_offset as u64),
            }))
        })?;
        self.newest_seen = newest;
        let is_flushed = match newest {
            None => false,
            Some(seen) => primary
                .wal_status()?
                .is_none_or(|wal| wal.replicated >= seen.wal_position),
        };
        self.primary = Some(primary);
        Ok(newest.filter(|_| is_flushed))
    }

    /// The blocks above `known_height`, up to the primary's newest, if that one is confirmed.
    fn confirmed_blocks(&mut self, known_height: Height) -> Result<Vec<Block>, ProjectionError> {
        let Some(newest) = self.confirmed_newest_block(known_height)? else {
            return Ok(Vec::new());
        };
        let mut blocks = self.reader.tentative_blocks()?;
        blocks.retain(|block| block.height > known_height && block.height.0 as i64 <= newest.height);
        // The blocks may have been read from another server, so they must end with exactly the confirmed
        // block.
        let ends_with_confirmed = blocks.last().is_some_and(|block| {
            (block.height.0 as i64, block.epoch as i64, block.writer.0)
                == (newest.height, newest.epoch, newest.writer.0)
        });
        Ok(if ends_with_confirmed { blocks } else { Vec::new() })
    }
}

impl BlockSource for PostgresSource {
    fn refresh(&mut self) -> Result<Height, ProjectionError> {
        Ok(self.reader.refresh()?)
    }

    fn reader(&self) -> &dyn BlockReader {
        &self.reader
    }

    fn newest_final_blocks(&mut self, known_height: Height) -> Result<Vec<Block>, ProjectionError> {
        let blocks = self.confirmed_blocks(known_height)?;
        if blocks.is_empty() && self.partner.is_some() && self.reader.visible_height()? > known_height {
            self.prefer_own_primary();
        }
        Ok(blocks)
    }

    fn wal_status(&mut self) -> Result<Option<WalStatus>, ProjectionError> {
        let primary = self.take_primary()?;
        let wal = primary.wal_status()?;
        self.primary = Some(primary);
        Ok(wal)
    }

    fn flush_wal(&mut self) {
        // A server may forbid the function; its timer then flushes. The next query reports a lost connection.
        if let Some(primary) = self.primary.as_mut().filter(|it| it.can_flush) {
            primary.can_flush = primary.session.execute_batch("flush the WAL", FLUSH_SQL).is_ok();
        }
    }

    fn has_lost(&self, height: Height, hash: BlockHash) -> bool {
        matches!(
            self.reader.contains_final_block(height, hash),
            Err(JournalError::NoBlock { .. })
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_only_page_is_not_waited_for() {
        const SEGMENT: u64 = 16 << 20;
        let end = |segment_offset| end_of_wal(5 * SEGMENT + segment_offset, segment_offset) - 5 * SEGMENT;
        assert_eq!(end(40), 0, "a segment's first page");
        assert_eq!(end(3 * PAGE_BYTES + 24), 3 * PAGE_BYTES);
        assert_eq!(
            end(3 * PAGE_BYTES + 40),
            3 * PAGE_BYTES + 40,
            "16 bytes of a record"
        );
        assert_eq!(end(3 * PAGE_BYTES + 4_096), 3 * PAGE_BYTES + 4_096);
    }

    #[test]
    fn checkpoint_counters_come_from_the_right_view_for_the_version() {
        assert!(wal_status_sql(150_018).contains("pg_stat_bgwriter"));
        assert!(wal_status_sql(169_999).contains("pg_stat_bgwriter"));
        assert!(wal_status_sql(170_000).contains("pg_stat_checkpointer"));
        assert!(wal_status_sql(190_001).contains("pg_stat_checkpointer"));
    }
}
