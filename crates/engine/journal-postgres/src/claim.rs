//! The claim: the row of `shanraq.term_claim` that names who may append.
//!
//! An import claims the journal under an id with a fixed prefix and keeps that claim until it has finished.
//! The prefix marks an incomplete journal without a schema change, which earlier releases would reject.

use crate::PostgresError;
use crate::connection::Connection;
use crate::tables::Uuid;
use journal::{ShardId, WriterId};
use tokio_postgres::types::{ToSql, Type};

/// The upper half of every importer's id. Other ids are random, so one in 2^64 would be mistaken for an
/// importer's.
const IMPORT_PREFIX: u64 = u64::from_be_bytes(*b"SHQIMPRT");

/// The id under which an import claims the journal. It keeps the lower half of `random`.
pub(crate) fn importer_id(random: WriterId) -> WriterId {
    WriterId(u128::from(IMPORT_PREFIX) << 64 | u128::from(random.0 as u64))
}

pub(crate) fn is_importer(claimant: WriterId) -> bool {
    (claimant.0 >> 64) as u64 == IMPORT_PREFIX
}

/// Which claim a new one may replace.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReplaceableClaim {
    /// Any claim but that of an import.
    AnyWriter,
    /// Only the claim of this id, or only the absence of a claim.
    Only(Option<WriterId>),
}

/// Claims the next term above `above_epoch`, and returns its epoch.
pub(crate) fn claim_next_term(
    connection: &mut Connection,
    shard: ShardId,
    above_epoch: u64,
    claimant: WriterId,
    replaceable: ReplaceableClaim,
) -> Result<u64, PostgresError> {
    let current_claimant_sql = "(select writer from shanraq.term_claim where shard = $1)";
    let (condition, operand, rejection) = match replaceable {
        ReplaceableClaim::AnyWriter => (
            format!("left({current_claimant_sql}::text, 18) is distinct from left($4::text, 18)"),
            Some(importer_id(WriterId(0))),
            PostgresError::ImportIncomplete,
        ),
        ReplaceableClaim::Only(expected) => (
            format!("{current_claimant_sql} is not distinct from $4"),
            expected,
            PostgresError::Superseded("a later term was claimed"),
        ),
    };
    let sql = format!("select shanraq.claim_term($1, $2, $3) where {condition}");
    let epoch: Option<i64> = connection.execute("claim the next term", async |client| {
        let parameters: [(&(dyn ToSql + Sync), Type); 4] = [
            (&(shard.0 as i32), Type::INT4),
            (&(above_epoch as i64), Type::INT8),
            (&Uuid(claimant), Type::UUID),
            (&operand.map(Uuid), Type::UUID),
        ];
        let row = client.query_typed_opt(&sql, &parameters).await?;
        row.map(|row| row.try_get(0)).transpose()
    })?;
    epoch.map(|epoch| epoch as u64).ok_or(rejection)
}

/// The id that holds the claim, if the journal was ever claimed.
pub(crate) fn read_claimant(
    connection: &mut Connection,
    shard: ShardId,
) -> Result<Option<WriterId>, PostgresError> {
    let shard = shard.0 as i32;
    let found = connection.query("read the claim", async |client| {
        let sql = "select writer from shanraq.term_claim where shard = $1";
        let row = client.query_typed_opt(sql, &[(&shard, Type::INT4)]).await?;
        row.map(|row| row.try_get::<_, Uuid>(0)).transpose()
    })?;
    Ok(found.map(|Uuid(writer)| writer))
}

/// Rejects a journal whose import has not finished. A claim that is corrupt on this server is not an error
/// here.
pub(crate) fn require_complete(connection: &mut Connection, shard: ShardId) -> Result<(), PostgresError> {
    match read_claimant(connection, shard) {
        Ok(Some(claimant)) if is_importer(claimant) => Err(PostgresError::ImportIncomplete),
        // Nodes must still start in that case: they serve reads, and their failed claims trigger a failover.
        Err(error) if error.is_damage() => Ok(()),
        found => found.map(drop),
    }
}
