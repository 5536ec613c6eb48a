//! All SQL on the projection's tables, including a step's transaction. It must know nothing of a block but
//! its height and hash.

use crate::check::CheckedRow;
use crate::replica::{Replica, StoredState};
use crate::rows::{ACCOUNT_COLUMNS, PENDING_COLUMNS, TRANSFER_COLUMNS, TableChanges};
use crate::schema::{check_version, has_day_columns, supports_staging};
use crate::session::BlockingSession;
use crate::values::{CopyBuffer, Numeric, Uuid};
use crate::{ConnectOptions, ProjectionError};
use futures::SinkExt;
use journal::{BlockHash, ShardId};
use ledger::{
    Account, AccountFlags, AccountId, Amount, Balances, Code, Height, LedgerDescription, LedgerId,
    TimestampNs, Transfer, TransferFlags, TransferId,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Error, Row, Statement};

use futures::TryStreamExt;

const IS_PUBLISHED: &str = "select exists (select from pg_publication where puballtables) \
    or exists (select from pg_publication_rel where prrelid = 'ledger.transfers'::regclass) \
    or exists (select from pg_publication_namespace where pnnspid = 'ledger'::regnamespace)";

const APPLICATION_NAME: &str = "shanraq projection";

/// The position of the tables in the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The journal's shard.
    pub shard: ShardId,
    /// The last applied block; 0 before the first.
    pub height: Height,
    /// Its hash; zeros before the first.
    pub hash: BlockHash,
    /// The timestamp of its last event; 0 before the first block.
    pub timestamp: TimestampNs,
    /// Rows of `transfers`, including those that retention has removed.
    pub transfers: u64,
    /// Rows of `accounts`.
    pub accounts: u64,
}

/// Reads the position of a database's tables. A read-only login is sufficient.
///
/// # Errors
/// [`ProjectionError`].
pub fn position(options: &ConnectOptions) -> Result<Position, ProjectionError> {
    let session = BlockingSession::open(options, APPLICATION_NAME)?;
    check_version(&session)?;
    session.run("read the position of the tables", read_position)
}

/// Empties the tables, so that they are projected again from the first block. A running projector detects the
/// change and reloads them.
///
/// # Errors
/// [`ProjectionError`]; the tables are then unchanged.
pub fn reset(options: &ConnectOptions) -> Result<(), ProjectionError> {
    let session = BlockingSession::open(options, APPLICATION_NAME)?;
    check_version(&session)?;
    session.execute_batch("empty the tables", "select ledger.reset()")
}

/// The advisory lock held by the active projector, among those configured to wait for it.
const PROJECTOR_LOCK: i64 = 7_236_284_021_843_210;

/// The first key of the shared advisory locks that show which regions use a database. The second is a hash of the region.
const REGION_LOCKS: i32 = 723_628_402;

/// A session that is not yet updating the tables.
pub(crate) struct CandidateSession(BlockingSession);

impl CandidateSession {
    pub(crate) fn open(options: &ConnectOptions, region: Option<&str>) -> Result<Self, ProjectionError> {
        let session = BlockingSession::open(options, APPLICATION_NAME)?;
        check_version(&session)?;
        if !has_day_columns(&session)? {
            return Err(ProjectionError::MissingColumns);
        }
        if let Some(region) = region {
            claim_for_region(&session, region)?;
        }
        Ok(Self(session))
    }

    /// Tries to take the projector lock, which lasts as long as the session. Callers poll instead of blocking
    /// on the server, so that a frozen server cannot make them wait forever.
    pub(crate) fn try_lock(&self) -> Result<bool, ProjectionError> {
        self.0.run("take the projector lock", async |client| {
            client
                .query_one_scalar("select pg_try_advisory_lock($1)", &[&PROJECTOR_LOCK])
                .await
        })
    }
}

/// Marks the database as used by a region for as long as the session lasts. Two regions must not share one: a deposed region
/// could keep the projector lock, and each would take the other's rows for lost history.
fn claim_for_region(session: &BlockingSession, region: &str) -> Result<(), ProjectionError> {
    let is_shared = session.run("look for another region's projection", async |client| {
        let keys: [&(dyn ToSql + Sync); 2] = [&REGION_LOCKS, &region];
        client
            .execute("select pg_advisory_lock_shared($1, hashtext($2))", &keys)
            .await?;
        let sql = "select exists (select from pg_locks l join pg_database d on d.oid = l.database \
             where d.datname = current_database() and locktype = 'advisory' and objsubid = 2 \
             and classid = $1::int4::oid and objid <> hashtext($2)::oid)";
        client.query_one_scalar(sql, &keys).await
    })?;
    match is_shared {
        true => Err(ProjectionError::InvalidOption {
            field: "target.hosts",
            reason: format!(
                "names a database that another region is using; give {region} a server of its own"
            ),
        }),
        false => Ok(()),
    }
}

/// A session that updates the tables.
pub(crate) struct TableWriter {
    pub(crate) session: BlockingSession,
    statements: Statements,
    partition_ns: u64,
    /// The partitions known to exist, by number.
    partitions: BTreeSet<u64>,
    /// Whether a step fills each new partition before it builds its indexes.
    stages_partitions: bool,
    /// The partitions that the current step has created but not attached, each with the statement that fills it.
    staged: BTreeMap<u64, Statement>,
    is_in_step: bool,
    retention: Option<Duration>,
}

struct Statements {
    lock_position: Statement,
    advance_position: Statement,
    ensure_partition: Statement,
    copy_transfers: Statement,
    copy_accounts: Statement,
    copy_pendings: Statement,
    update_accounts: Statement,
    close_pendings: Statement,
    upsert_description: Statement,
}

impl TableWriter {
    /// Prepares the statements. Only a separate server stages partitions, because building their indexes cannot be throttled.
    pub(crate) fn open(
        CandidateSession(session): CandidateSession,
        is_separate: bool,
        retention: Option<Duration>,
    ) -> Result<Self, ProjectionError> {
        let stages_partitions = is_separate && supports_staging(&session)?;
        if is_separate && !stages_partitions {
            tracing::warn!(
                "the schema cannot load whole partitions yet; run `shanraq node projection migrate`"
            );
        }
        let (partition_s, statements) = session.run("prepare the steps", async |client| {
            // Always look accounts up by index: the number in a step says nothing about the table's size.
            client
                .batch_execute(
                    "set enable_seqscan = off; set enable_hashjoin = off; set enable_mergejoin = off; \
                     set plan_cache_mode = force_generic_plan",
                )
                .await?;
            let sql = "select partition_s from ledger.layout";
            let partition_s: i64 = client.query_one_scalar(sql, &[]).await?;
            Ok((partition_s, Statements::prepare(client).await?))
        })?;
        Ok(Self {
            session,
            statements,
            partition_ns: partition_s as u64 * 1_000_000_000,
            partitions: BTreeSet::new(),
            stages_partitions,
            staged: BTreeMap::new(),
            is_in_step: false,
            retention,
        })
    }

    /// Fails if the retained partitions, with those of the current step, are too many for the server.
    pub(crate) fn check_lock_table(&self) -> Result<(), ProjectionError> {
        self.retention.map_or(Ok(()), |window| {
            crate::lock_table::check(&self.session, window, self.staged.len())
        })
    }

    pub(crate) fn stages_partitions(&self) -> bool {
        self.stages_partitions
    }

    /// How many partitions the current step has staged.
    pub(crate) fn staged_count(&self) -> usize {
        self.staged.len()
    }

    /// Nanoseconds that a partition spans.
    pub(crate) fn partition_ns(&self) -> u64 {
        self.partition_ns
    }

    /// Abandons the current step, if there is one, and empties the tables.
    pub(crate) fn reset(self) -> Result<(), ProjectionError> {
        self.session.execute_batch("empty the tables", "rollback")?;
        self.session
            .execute_batch("empty the tables", "select ledger.reset()")
    }

    /// Loads the position of the tables and the state that they hold.
    pub(crate) fn load(&self) -> Result<(Position, Replica), ProjectionError> {
        let (position, state) = self.session.run("read the tables", load_state)?;
        if position.accounts != state.accounts.len() as u64 {
            let reason = format!(
                "found {} accounts, expected {}",
                state.accounts.len(),
                position.accounts
            );
            return Err(ProjectionError::InconsistentTables(reason));
        }
        Ok((position, Replica::restore(&state)?))
    }

    /// Writes the rows of `transfers` that the changes have collected so far. The first call begins the step's transaction, from
    /// the position `from`. Before each batch, `throttle` is asked how many rows it may write, and may block.
    ///
    /// # Errors
    /// [`ProjectionError::ConcurrentChange`] if the tables are at another position.
    pub(crate) fn write_transfers(
        &mut self,
        from: &Position,
        changes: &mut TableChanges,
        throttle: &mut BatchThrottle<'_>,
    ) -> Result<(), ProjectionError> {
        if !self.is_in_step {
            self.begin(from)?;
        }
        for (partition, rows) in &changes.partitions {
            if !self.partitions.contains(partition) {
                self.create_partition(*partition)?;
            }
            let statement = self
                .staged
                .get(partition)
                .unwrap_or(&self.statements.copy_transfers);
            self.copy_range(statement, &changes.transfers, rows.clone(), throttle)?;
        }
        changes.forget_written();
        Ok(())
    }

    fn begin(&mut self, from: &Position) -> Result<(), ProjectionError> {
        self.is_in_step = self.session.run("update the tables", async |client| {
            client.batch_execute("begin").await?;
            let expected: [&(dyn ToSql + Sync); 2] = [&(from.height.0 as i64), &&from.hash.0[..]];
            let is_there = client
                .query_opt(&self.statements.lock_position, &expected)
                .await?
                .is_some();
            if !is_there {
                client.batch_execute("rollback").await?;
            }
            Ok(is_there)
        })?;
        self.is_in_step
            .then_some(())
            .ok_or(ProjectionError::ConcurrentChange { height: from.height })
    }

    fn start_of(&self, partition: u64) -> i64 {
        (partition * self.partition_ns).max(1) as i64
    }

    fn create_partition(&mut self, partition: u64) -> Result<(), ProjectionError> {
        let start_ns = self.start_of(partition);
        let staged = self.session.run("create a partition", async |client| {
            // Logical replication omits the rows that a table has when it is attached.
            if !self.stages_partitions || client.query_one_scalar::<bool, _>(IS_PUBLISHED, &[]).await? {
                return client
                    .query(&self.statements.ensure_partition, &[&start_ns])
                    .await
                    .map(|_| None);
            }
            match client
                .query_one_scalar::<Option<String>, _>("select ledger.stage_partition($1)", &[&start_ns])
                .await?
            {
                Some(table) => prepare_copy(client, &table, TRANSFER_COLUMNS).await.map(Some),
                None => Ok(None),
            }
        })?;
        self.staged.extend(staged.map(|statement| (partition, statement)));
        self.partitions.insert(partition);
        // The step is not committed yet, so no reader has seen the partition.
        self.check_lock_table()
    }

    /// Builds the indexes of the staged partitions. Readers see them once the step commits.
    pub(crate) fn attach_staged(&mut self) -> Result<(), ProjectionError> {
        for partition in std::mem::take(&mut self.staged).into_keys() {
            let start_ns = self.start_of(partition);
            self.session
                .run("build the indexes of a partition", async |client| {
                    client
                        .execute("select ledger.attach_partition($1)", &[&start_ns])
                        .await
                })?;
        }
        Ok(())
    }

    /// Writes the rest of the changes and the new position, and commits. The transfers must be written and attached.
    ///
    /// # Errors
    /// The transaction may still have committed, for example if the connection was lost, so reload the tables.
    pub(crate) fn commit(
        &mut self,
        from: &Position,
        changes: &TableChanges,
        replica: &Replica,
        throttle: &mut BatchThrottle<'_>,
    ) -> Result<Position, ProjectionError> {
        let to = Position {
            shard: changes.shard,
            height: changes.height,
            hash: changes.hash,
            timestamp: changes.timestamp,
            transfers: from.transfers + changes.transfer_count(),
            accounts: from.accounts + changes.new_accounts.row_count(),
        };
        let action = "update the tables";
        let updated_count = self.write_state(changes, replica, throttle)?;
        if updated_count != changes.updated_accounts.ids.len() as u64 {
            self.session.execute_batch(action, "rollback")?;
            return Err(ProjectionError::InconsistentTables(format!(
                "found only {updated_count} of the {} changed accounts",
                changes.updated_accounts.ids.len()
            )));
        }
        self.session.run(action, async |client| {
            self.statements.advance_position(client, &to).await?;
            client.batch_execute("commit").await
        })?;
        self.is_in_step = false;
        Ok(to)
    }

    /// Writes the step's accounts, holds and ledgers, and returns how many of the changed accounts were found.
    fn write_state(
        &self,
        changes: &TableChanges,
        replica: &Replica,
        throttle: &mut BatchThrottle<'_>,
    ) -> Result<u64, ProjectionError> {
        let statements = &self.statements;
        self.copy_rows(&statements.copy_accounts, &changes.new_accounts, throttle)?;
        self.copy_rows(&statements.copy_pendings, &changes.new_pendings, throttle)?;
        for_each_batch(changes.closed_pendings.len(), throttle, |range| {
            self.session.run("close pending transfers", async |client| {
                client
                    .execute(&statements.close_pendings, &[&&changes.closed_pendings[range]])
                    .await
            })
        })?;
        if changes.has_new_descriptions {
            self.session.run("describe ledgers", async |client| {
                statements.write_descriptions(client, replica).await
            })?;
        }
        let updated = &changes.updated_accounts;
        for_each_batch(updated.ids.len(), throttle, |range| {
            self.session.run("update accounts", async |client| {
                let columns: [&(dyn ToSql + Sync); 6] = [
                    &&updated.ids[range.clone()],
                    &&updated.flags[range.clone()],
                    &&updated.debits_pending[range.clone()],
                    &&updated.debits_posted[range.clone()],
                    &&updated.credits_pending[range.clone()],
                    &&updated.credits_posted[range],
                ];
                client.execute(&statements.update_accounts, &columns).await
            })
        })
    }

    fn copy_rows(
        &self,
        statement: &Statement,
        rows: &CopyBuffer,
        throttle: &mut BatchThrottle<'_>,
    ) -> Result<u64, ProjectionError> {
        self.copy_range(statement, rows, 0..rows.row_count() as usize, throttle)
    }

    fn copy_range(
        &self,
        statement: &Statement,
        rows: &CopyBuffer,
        selected: Range<usize>,
        throttle: &mut BatchThrottle<'_>,
    ) -> Result<u64, ProjectionError> {
        for_each_batch(selected.len(), throttle, |range| {
            let Some(mut bytes) = rows.batch(selected.start + range.start, range.len()) else {
                return Ok(0);
            };
            self.session.run("copy rows", async |client| {
                let mut sink = pin!(client.copy_in(statement).await?);
                while !bytes.is_empty() {
                    let chunk = bytes.split_to(bytes.len().min(COPY_CHUNK_BYTES));
                    sink.send(chunk).await?;
                }
                sink.finish().await
            })
        })
    }
}

/// The number of bytes handed to the socket at once.
const COPY_CHUNK_BYTES: usize = 1 << 20;

/// Given the remaining rows, returns how many the next batch may write. Blocks while too much WAL is in
/// flight.
pub(crate) type BatchThrottle<'a> = dyn FnMut(usize) -> Result<usize, ProjectionError> + 'a;

/// Calls `write` for `rows` rows in batches and returns the sum of its results.
fn for_each_batch(
    rows: usize,
    throttle: &mut BatchThrottle<'_>,
    mut write: impl FnMut(Range<usize>) -> Result<u64, ProjectionError>,
) -> Result<u64, ProjectionError> {
    let (mut written_rows, mut sum) = (0, 0);
    while written_rows < rows {
        let end = rows.min(written_rows + throttle(rows - written_rows)?.max(1));
        sum += write(written_rows..end)?;
        written_rows = end;
    }
    Ok(sum)
}

async fn prepare_copy(client: &Client, table: &str, columns: &str) -> Result<Statement, Error> {
    client
        .prepare(&format!(
            "copy ledger.{table} ({columns}) from stdin (format binary)"
        ))
        .await
}

impl Statements {
    async fn prepare(client: &Client) -> Result<Self, Error> {
        Ok(Self {
            lock_position: client
                .prepare("select 1 from ledger.position where height = $1 and hash = $2 for update")
                .await?,
            advance_position: client
                .prepare(
                    "update ledger.position set height = $1, hash = $2, timestamp_ns = $3, transfers = $4, \
                     accounts = $5, shard = $6, projected_at = statement_timestamp()",
                )
                .await?,
            ensure_partition: client.prepare("select ledger.ensure_partition($1)").await?,
            copy_transfers: prepare_copy(client, "transfers", TRANSFER_COLUMNS).await?,
            copy_accounts: prepare_copy(client, "accounts", ACCOUNT_COLUMNS).await?,
            copy_pendings: prepare_copy(client, "open_pendings", PENDING_COLUMNS).await?,
            update_accounts: client
                .prepare(
                    "update ledger.accounts as a set flags = t.flags, debits_pending = t.debits_pending, \
                     debits_posted = t.debits_posted, credits_pending = t.credits_pending, \
                     credits_posted = t.credits_posted \
                     from unnest($1::uuid[], $2::int[], $3::numeric[], $4::numeric[], $5::numeric[], $6::numeric[]) \
                     as t (id, flags, debits_pending, debits_posted, credits_pending, credits_posted) \
                     where a.id = t.id",
                )
                .await?,
            close_pendings: client
                .prepare("delete from ledger.open_pendings as p using unnest($1::uuid[]) as t (id) where p.id = t.id")
                .await?,
            upsert_description: client
                .prepare(
                    "insert into ledger.ledgers (ledger, name, currency, scale) values ($1, $2, $3, $4) \
                     on conflict (ledger) do update set name = excluded.name, currency = excluded.currency, \
                     scale = excluded.scale",
                )
                .await?,
        })
    }

    async fn advance_position(&self, client: &Client, to: &Position) -> Result<u64, Error> {
        let (height, hash, timestamp) = (to.height.0 as i64, &to.hash.0[..], to.timestamp.0 as i64);
        let (transfers, accounts, shard) = (to.transfers as i64, to.accounts as i64, to.shard.0 as i32);
        let parameters: [&(dyn ToSql + Sync); 6] =
            [&height, &hash, &timestamp, &transfers, &accounts, &shard];
        client.execute(&self.advance_position, &parameters).await
    }

    async fn write_descriptions(&self, client: &Client, replica: &Replica) -> Result<(), Error> {
        for description in replica.descriptions() {
            let (ledger, scale) = (i64::from(description.ledger.0), i16::from(description.scale));
            let parameters: [&(dyn ToSql + Sync); 4] =
                [&ledger, &description.name, &description.currency, &scale];
            client.execute(&self.upsert_description, &parameters).await?;
        }
        Ok(())
    }
}

impl TableWriter {
    /// The position and state that the tables hold, unchecked.
    pub(crate) fn stored_state(&self) -> Result<(Position, StoredState), ProjectionError> {
        self.session.run("read the tables", load_state)
    }

    /// The first rows of `ledger.transfers` after one time and up to another.
    pub(crate) fn transfers_between(
        &self,
        after_ns: i64,
        last: TimestampNs,
        limit: usize,
    ) -> Result<Vec<CheckedRow>, ProjectionError> {
        let sql = format!(
            "select timestamp_ns, debit_account_id, credit_account_id, amount, flags from ledger.transfers \
             where timestamp_ns > {after_ns} and timestamp_ns <= {last} order by timestamp_ns limit {limit}"
        );
        let parse = |row: &Row| {
            Ok(CheckedRow {
                timestamp_ns: row.try_get(0)?,
                accounts: [
                    AccountId(row.try_get::<_, Uuid>(1)?.0),
                    AccountId(row.try_get::<_, Uuid>(2)?.0),
                ],
                amount: row.try_get::<_, Numeric>(3)?.0,
                flags: TransferFlags::from_bits_retain(row.try_get::<_, i32>(4)? as u16),
            })
        };
        self.session.run("check the tables", async |client| {
            query_rows(client, &sql, parse).await
        })
    }
}

async fn read_position(client: &Client) -> Result<Position, Error> {
    let sql = "select shard, height, hash, timestamp_ns, transfers, accounts from ledger.position";
    let row = client.query_one(sql, &[]).await?;
    let mut hash = BlockHash::default();
    let bytes: &[u8] = row.try_get(2)?;
    // A table constraint guarantees the length.
    hash.0.copy_from_slice(bytes);
    Ok(Position {
        shard: ShardId(row.try_get::<_, i32>(0)? as u32),
        height: Height(row.try_get::<_, i64>(1)? as u64),
        hash,
        timestamp: TimestampNs(row.try_get::<_, i64>(3)? as u64),
        transfers: row.try_get::<_, i64>(4)? as u64,
        accounts: row.try_get::<_, i64>(5)? as u64,
    })
}

/// Loads the position and state from one consistent snapshot.
async fn load_state(client: &Client) -> Result<(Position, StoredState), Error> {
    client
        .batch_execute("begin isolation level repeatable read read only")
        .await?;
    let position = read_position(client).await?;
    let last_row_timestamp: i64 = client
        .query_one_scalar("select coalesce(max(timestamp_ns), 0) from ledger.transfers", &[])
        .await?;
    let accounts_sql = format!("select {ACCOUNT_COLUMNS} from ledger.accounts order by timestamp_ns");
    let pendings_sql = format!("select {PENDING_COLUMNS} from ledger.open_pendings order by timestamp_ns");
    let descriptions_sql = "select ledger, name, currency, scale from ledger.ledgers order by ledger";
    let state = StoredState {
        accounts: query_rows(client, &accounts_sql, parse_account).await?,
        open_pendings: query_rows(client, &pendings_sql, parse_pending).await?,
        descriptions: query_rows(client, descriptions_sql, parse_description).await?,
        last_timestamp: position.timestamp,
        last_row_timestamp: TimestampNs(last_row_timestamp as u64),
        transfer_rows: position.transfers,
    };
    client.batch_execute("commit").await?;
    Ok((position, state))
}

pub(crate) async fn query_rows<T>(
    client: &Client,
    sql: &str,
    parse_row: impl Fn(&Row) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    let no_parameters: [&(dyn ToSql + Sync); 0] = [];
    let mut stream = pin!(client.query_raw(sql, no_parameters).await?);
    let mut items = Vec::new();
    while let Some(row) = stream.try_next().await? {
        items.push(parse_row(&row)?);
    }
    Ok(items)
}

fn parse_account(row: &Row) -> Result<Account, Error> {
    let amount = |at: usize| row.try_get::<_, Numeric>(at).map(|Numeric(value)| Amount(value));
    Ok(Account {
        id: AccountId(row.try_get::<_, Uuid>(0)?.0),
        ledger: LedgerId(row.try_get::<_, i64>(1)? as u32),
        code: Code(row.try_get::<_, i32>(2)? as u16),
        flags: AccountFlags::from_bits_retain(row.try_get::<_, i32>(3)? as u16),
        balances: Balances {
            debits_pending: amount(4)?,
            debits_posted: amount(5)?,
            credits_pending: amount(6)?,
            credits_posted: amount(7)?,
        },
        user_data_128: row.try_get::<_, Option<Uuid>>(8)?.map_or(0, |it| it.0),
        user_data_64: row.try_get::<_, Option<Numeric>>(9)?.map_or(0, |it| it.0 as u64),
        user_data_32: row.try_get::<_, Option<i64>>(10)?.unwrap_or_default() as u32,
        timestamp: TimestampNs(row.try_get::<_, i64>(11)? as u64),
    })
}

fn parse_pending(row: &Row) -> Result<Transfer, Error> {
    Ok(Transfer {
        id: TransferId(row.try_get::<_, Uuid>(0)?.0),
        timestamp: TimestampNs(row.try_get::<_, i64>(1)? as u64),
        debit_account_id: AccountId(row.try_get::<_, Uuid>(2)?.0),
        credit_account_id: AccountId(row.try_get::<_, Uuid>(3)?.0),
        amount: Amount(row.try_get::<_, Numeric>(4)?.0),
        ledger: LedgerId(row.try_get::<_, i64>(5)? as u32),
        code: Code(row.try_get::<_, i32>(6)? as u16),
        flags: TransferFlags::from_bits_retain(row.try_get::<_, i32>(7)? as u16),
        timeout: row.try_get::<_, Option<i64>>(8)?.unwrap_or_default() as u32,
        user_data_128: row.try_get::<_, Option<Uuid>>(9)?.map_or(0, |it| it.0),
        user_data_64: row.try_get::<_, Option<Numeric>>(10)?.map_or(0, |it| it.0 as u64),
        user_data_32: row.try_get::<_, Option<i64>>(11)?.unwrap_or_default() as u32,
        pending_id: TransferId(0),
    })
}

fn parse_description(row: &Row) -> Result<LedgerDescription, Error> {
    Ok(LedgerDescription {
        ledger: LedgerId(row.try_get::<_, i64>(0)? as u32),
        name: row.try_get(1)?,
        currency: row.try_get(2)?,
        scale: row.try_get::<_, i16>(3)? as u8,
    })
}
