//! Reads a node's ledger through its API and checks it against the clients' history.

use crate::history::{Call, CallOutcome, check, ensure_none};
use crate::load::IdSpace;
use crate::state_reader::StateReader;
use anyhow::{Result, ensure};
use client::{Client, Query};
use ledger::{CreateTransferResult, TransferId};

/// The maximum number of ids in a lookup, and of rows in a page.
pub const PAGE_SIZE: usize = 8_190;

/// Whether the node acknowledged the transfer as applied.
pub fn is_acknowledged(call: &Call) -> bool {
    matches!(
        call.outcome.result(),
        Some(CreateTransferResult::Created | CreateTransferResult::Exists)
    )
}

/// Looks up every acknowledged transfer in `calls` and returns their number.
pub async fn look_up_acknowledged(client: &Client, calls: &[Call]) -> Result<usize> {
    let acknowledged: Vec<&Call> = calls.iter().filter(|call| is_acknowledged(call)).collect();
    for chunk in acknowledged.chunks(PAGE_SIZE) {
        let ids: Vec<TransferId> = chunk.iter().map(|call| call.transfer.id).collect();
        let found = client.lookup_transfers(&ids).await?;
        ensure!(
            found.len() == ids.len(),
            "{} of {} acknowledged transfers are missing",
            ids.len() - found.len(),
            ids.len()
        );
        for (call, record) in chunk.iter().zip(found) {
            let CallOutcome::Reply(reply) = call.outcome else {
                continue;
            };
            let matches_reply =
                record.transfer.id == call.transfer.id && record.transfer.timestamp == reply.timestamp;
            ensure!(
                matches_reply,
                "{:?} was acknowledged as {reply:?} but is stored as {record:?}",
                call.transfer
            );
        }
    }
    Ok(acknowledged.len())
}

/// Checks everything that the node holds against all calls, and returns the number of its rows.
pub async fn check_whole_ledger(client: &Client, calls: &[Call]) -> Result<u64> {
    let observed = StateReader(client.clone())
        .observe_query(Query::default(), IdSpace::default())
        .await?;
    ensure_none(&check(calls, &observed), calls)?;
    Ok(observed.rows.len() as u64)
}
