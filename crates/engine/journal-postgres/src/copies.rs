//! Watches how much of the journal a server in another region holds.
//!
//! A standby shows a block only after it has flushed it. Blocks are compared by height and term, because WAL
//! positions are ambiguous across timelines. Unlike the rest of this crate, this module is asynchronous.

use crate::ConnectOptions;
use connect::postgres::{TargetSession, open};
use futures::stream::{FuturesOrdered, StreamExt as _};
use journal::{ShardId, Term};
use ledger::Height;
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_postgres::Client;

/// Queries are pipelined at this interval while a response waits for the copy. A query that is sent with a block
/// arrives with it, so the wait is one round trip.
const URGENT_INTERVAL: Duration = Duration::from_millis(20);
/// The interval while there are blocks to copy but nobody waits.
const RELAXED_INTERVAL: Duration = Duration::from_millis(50);
/// The interval while the server holds every block.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// For a login, which takes about eight round trips, and for each query.
const TIMEOUT: Duration = Duration::from_secs(4);
const RECONNECT_DELAY: Duration = Duration::from_millis(200);
/// How far above the wanted height a query looks. Bounds let PostgreSQL skip partitions.
const LOOKAHEAD: u64 = 4_096;

const HIGHEST_BLOCK_SQL: &str = "select height, epoch, writer from shanraq.journal \
    where shard = $1 and chunk = 0 and height between $2 and $3 order by height desc limit 1";

/// Watches one server.
pub struct CopyWatch<'a> {
    pub options: &'a ConnectOptions,
    pub server: &'a (String, u16),
    pub shard: ShardId,
    /// Only this term's blocks count. They imply all earlier ones.
    pub term: Term,
    /// The last durable block.
    pub wanted: watch::Receiver<Height>,
    /// Whether a response is waiting for the copy.
    pub is_urgent: &'a dyn Fn() -> bool,
    /// Receives the height that the server holds, or `None` when the connection is lost. The server may then come
    /// back with less.
    pub report: &'a dyn Fn(Option<Height>),
}

impl CopyWatch<'_> {
    /// Runs until it is cancelled.
    pub async fn run(mut self) -> Infallible {
        // The watch starts with its term, so no lower block counts.
        let lowest = self.wanted.borrow().0.saturating_sub(LOOKAHEAD);
        loop {
            if let Ok((client, wire)) = open(self.options, self.server, TIMEOUT, TargetSession::Any).await {
                tokio::select! {
                    _ = wire => {}
                    _ = self.poll(&client, lowest) => {}
                }
                (self.report)(None);
            }
            sleep(RECONNECT_DELAY).await;
        }
    }

    /// Returns when a query fails.
    async fn poll(&mut self, client: &Client, lowest: u64) -> Option<Infallible> {
        let statement = timeout(TIMEOUT, client.prepare(HIGHEST_BLOCK_SQL))
            .await
            .ok()?
            .ok()?;
        let (shard, statement) = (self.shard.0 as i32, &statement);
        let query = |from: u64, to: u64| async move {
            let (from, to) = (from as i64, to as i64);
            let row = timeout(TIMEOUT, client.query_opt(statement, &[&shard, &from, &to])).await;
            row.ok()?.ok()
        };
        let (mut in_flight, mut held) = (FuturesOrdered::new(), Height(0));
        let mut sent_at = Instant::now() - IDLE_INTERVAL;
        loop {
            let wanted = *self.wanted.borrow_and_update();
            let interval = match held < wanted {
                true if (self.is_urgent)() => URGENT_INTERVAL,
                true => RELAXED_INTERVAL,
                false => IDLE_INTERVAL,
            };
            if sent_at.elapsed() >= interval {
                in_flight.push_back(query(held.0.max(lowest), wanted.0 + LOOKAHEAD));
                sent_at = Instant::now();
            }
            let wake_at = match held < wanted {
                true => (sent_at + interval).min(Instant::now() + URGENT_INTERVAL),
                false => sent_at + interval,
            };
            tokio::select! {
                Some(result) = in_flight.next() => {
                    let marker = result?.map(|row| crate::tables::BlockMarker::from_row(&row)).transpose().ok()?;
                    if let Some(marker) = marker.filter(|it| (it.epoch, it.writer) == (self.term.epoch, self.term.writer)) {
                        held = held.max(marker.height);
                    }
                    (self.report)(Some(held));
                }
                Ok(()) = self.wanted.changed(), if held >= wanted => {}
                () = sleep_until(wake_at) => {}
            }
        }
    }
}

/// Whether a server responds and holds a block at this height or above.
pub async fn holds_height(
    options: &ConnectOptions,
    server: &(String, u16),
    shard: ShardId,
    height: Height,
) -> bool {
    let Ok((client, wire)) = open(options, server, TIMEOUT, TargetSession::Any).await else {
        return false;
    };
    let (shard, from, to) = (shard.0 as i32, height.0 as i64, i64::MAX);
    let query = async { client.query_opt(HIGHEST_BLOCK_SQL, &[&shard, &from, &to]).await };
    tokio::select! {
        _ = wire => false,
        row = timeout(TIMEOUT, query) => matches!(row, Ok(Ok(Some(_)))),
    }
}
