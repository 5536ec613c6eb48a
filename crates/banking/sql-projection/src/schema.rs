//! Schema migrations. A released migration must never change.

use crate::session::BlockingSession;
use crate::{ConnectOptions, ProjectionError};
use std::num::NonZeroU64;

/// The schema version that this binary reads and writes.
pub const SCHEMA_VERSION: i32 = MIGRATIONS.len() as i32;

/// The default time span of a `transfers` partition in seconds: 30 days. A partition should hold ten to fifty
/// million transfers; one per minute would make every query slow.
pub const PARTITION_S_DEFAULT: NonZeroU64 = NonZeroU64::new(30 * 86_400).expect("the value is not 0");

const MIGRATIONS: [&str; 3] = [
    include_str!("schema/0001.sql"),
    include_str!("schema/0002.sql"),
    include_str!("schema/0003.sql"),
];
/// An advisory lock that serializes migrations, which would otherwise both see the same version.
const MIGRATION_LOCK: i64 = 7_236_284_021_843_208;

/// Migrates a database to [`SCHEMA_VERSION`] in one transaction, and adds the parts without a version. Returns
/// the previous version. The user must be allowed to create roles and schemas. `partition_s` applies only to
/// a new schema.
///
/// # Errors
/// [`ProjectionError::SchemaVersion`] if the schema is newer than this binary; `Connect`, `Database`.
pub fn migrate(options: &ConnectOptions, partition_s: Option<NonZeroU64>) -> Result<i32, ProjectionError> {
    let session = BlockingSession::open(options, "shanraq projection migration")?;
    let action = "migrate the projection's schema";
    session.execute_batch(
        action,
        &format!("begin; select pg_advisory_xact_lock({MIGRATION_LOCK})"),
    )?;
    let current_version = read_schema_version(&session)?;
    if current_version > SCHEMA_VERSION {
        let known = SCHEMA_VERSION;
        return Err(ProjectionError::SchemaVersion {
            found: current_version,
            known,
        });
    }
    for (number, migration) in (1..).zip(MIGRATIONS).skip(current_version as usize) {
        session.execute_batch(action, migration)?;
        let record_version_sql =
            format!("insert into ledger.schema_version (version) values ({number}); reset role");
        session.execute_batch(action, &record_version_sql)?;
    }
    if current_version == 0 {
        let partition_s = partition_s.unwrap_or(PARTITION_S_DEFAULT);
        let layout_sql = format!("insert into ledger.layout (partition_s) values ({partition_s})");
        session.execute_batch(action, &layout_sql)?;
    }
    if !crate::retention::is_installed(&session)? {
        session.execute_batch(action, include_str!("schema/retention.sql"))?;
    }
    // Even a change that does nothing would wait for every running report.
    if !has_day_columns(&session)? {
        session.execute_batch(action, include_str!("schema/accounting_day_columns.sql"))?;
    }
    session.execute_batch(action, include_str!("schema/accounting_date.sql"))?;
    session.execute_batch(action, include_str!("schema/staging.sql"))?;
    session.execute_batch(action, "commit")?;
    Ok(current_version)
}

/// Whether the schema is this binary's, with all parts that have no version.
///
/// # Errors
/// `Connect`, `Database`.
pub fn is_migrated(options: &ConnectOptions) -> Result<bool, ProjectionError> {
    let session = BlockingSession::open(options, "shanraq projection migration")?;
    Ok(read_schema_version(&session)? >= SCHEMA_VERSION
        && supports_staging(&session)?
        && has_day_columns(&session)?
        && reads_day_columns(&session)?)
}

/// After a rollback, the previous release's migration restores its own `ledger.accounting_date`, but leaves the columns.
fn reads_day_columns(session: &BlockingSession) -> Result<bool, ProjectionError> {
    session.run("look for the function of the accounting date", async |client| {
        let sql = "select exists (select from pg_catalog.pg_proc where pronamespace = to_regnamespace('ledger') \
                   and proname = 'accounting_date' and prosrc like '%accounting_day_end_s%')";
        client.query_one_scalar(sql, &[]).await
    })
}

pub(crate) fn has_day_columns(session: &BlockingSession) -> Result<bool, ProjectionError> {
    session.run("look for the columns of the accounting date", async |client| {
        let sql = "select exists (select from pg_catalog.pg_attribute \
                   where attrelid = to_regclass('ledger.transfers') and attname = 'accounting_day_end_s')";
        client.query_one_scalar(sql, &[]).await
    })
}

pub(crate) fn supports_staging(session: &BlockingSession) -> Result<bool, ProjectionError> {
    session.run("look for the staging functions", async |client| {
        let sql = "select to_regprocedure('ledger.attach_partition(bigint)') is not null";
        client.query_one_scalar(sql, &[]).await
    })
}

/// Rejects any schema version other than this binary's.
pub(crate) fn check_version(session: &BlockingSession) -> Result<(), ProjectionError> {
    match read_schema_version(session)? {
        SCHEMA_VERSION => Ok(()),
        found => Err(ProjectionError::SchemaVersion {
            found,
            known: SCHEMA_VERSION,
        }),
    }
}

/// The schema's version; 0 when there is none.
fn read_schema_version(session: &BlockingSession) -> Result<i32, ProjectionError> {
    session.run("read the schema's version", async |client| {
        let exists: bool = client
            .query_one_scalar("select to_regclass('ledger.schema_version') is not null", &[])
            .await?;
        if !exists {
            return Ok(0);
        }
        let sql = "select coalesce(max(version), 0) from ledger.schema_version";
        client.query_one_scalar(sql, &[]).await
    })
}
