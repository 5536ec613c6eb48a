//! Finds the server to connect to: which hosts are tried, how often, and which of several primaries wins.
//! This module must not configure sessions or write.

use crate::connection::{classify_error, drain_messages, fetch_scalar};
use crate::{ConnectOptions, PostgresError, Session, login};
use connect::postgres::{OpenError, TargetSession, open};
use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt as _};
use std::error::Error as _;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_postgres::types::FromSqlOwned;

/// By default, how long to wait for other servers that also claim to be the primary.
pub const OTHER_PRIMARIES_WAIT: Duration = Duration::from_millis(100);

/// How long each of several primaries may take to report its timeline.
const TIMELINE_TIMEOUT: Duration = Duration::from_millis(500);

/// How often a standby is polled for its promotion.
const STANDBY_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The delay before reconnecting to a server that failed. Each attempt costs the server a process.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// Connects to the primary if `needs_primary` is set, otherwise to any server.
pub(crate) async fn connect(options: &ConnectOptions, needs_primary: bool) -> Result<Session, PostgresError> {
    match needs_primary {
        true => connect_to_primary(options).await,
        false => connect_to_first(options).await,
    }
}

/// Connects to the first host, in configured order, that accepts.
async fn connect_to_first(options: &ConnectOptions) -> Result<Session, PostgresError> {
    let mut last_error = None;
    for host in &options.hosts {
        match connect_to(options, host, options.connect_timeout()).await {
            Ok(session) => return Ok(session),
            Err(error) => last_error = Some(error),
        }
    }
    Err(last_error.expect("there is at least one host"))
}

/// Connects to the primary, waiting up to `primary_within_ms` for one to appear.
async fn connect_to_primary(options: &ConnectOptions) -> Result<Session, PostgresError> {
    let deadline = Instant::now() + options.primary_within();
    let primary_found = watch::Sender::new(false);
    let attempts = options
        .hosts
        .iter()
        .map(|host| connect_when_primary(options, host, deadline, &primary_found));
    latest_primary(attempts, options.hears_all_out.then(|| options.connect_timeout()))
        .await
        .map_err(|last_error| {
            last_error.unwrap_or_else(|| PostgresError::ConnectionLost {
                action: "connect",
                reason: "several servers accept writes, but none reports its timeline".to_owned(),
            })
        })
}

/// Awaits connections to primaries and returns the one on the latest timeline. An old primary that has not
/// been demoted still accepts sessions, but its commits hang or are lost. After the first success, the others
/// get `wait_for_others`, or by default [`OTHER_PRIMARIES_WAIT`], to connect too.
///
/// # Errors
/// The last error if no server accepts writes; `None` if several do but none reports its timeline.
pub async fn latest_primary<E>(
    attempts: impl IntoIterator<Item = impl Future<Output = Result<Session, E>>>,
    wait_for_others: Option<Duration>,
) -> Result<Session, Option<E>> {
    let grace_period = wait_for_others.unwrap_or(OTHER_PRIMARIES_WAIT);
    let mut attempts: FuturesUnordered<_> = attempts.into_iter().collect();
    let (mut primaries, mut last_error) = (Vec::new(), None);
    while let Some(result) = match primaries.is_empty() {
        true => attempts.next().await,
        // An unresponsive host must not delay the use of one that has responded.
        false => timeout(grace_period, attempts.next()).await.unwrap_or(None),
    } {
        match result {
            Ok(session) => primaries.push(session),
            Err(error) => last_error = Some(error),
        }
    }
    if primaries.len() < 2 {
        return primaries.pop().ok_or(last_error);
    }
    let mut latest: Option<(String, Session)> = None;
    for mut session in primaries {
        let sql = format!("select {TIMELINE_SQL}");
        let Ok(Ok(timeline)) = timeout(TIMELINE_TIMEOUT, query_scalar::<String>(&mut session, &sql)).await
        else {
            continue;
        };
        if latest
            .as_ref()
            .is_none_or(|(latest_timeline, _)| *latest_timeline < timeline)
        {
            latest = Some((timeline, session));
        }
    }
    latest.map(|(_, session)| session).ok_or(None)
}

/// Connects to one host and waits until it accepts writes. After at least one attempt, gives up at `deadline`
/// or when another primary is found. A standby's session is kept through its promotion, because a login costs
/// a busy server a hundred times as much as a query.
async fn connect_when_primary(
    options: &ConnectOptions,
    host: &(String, u16),
    deadline: Instant,
    primary_found: &watch::Sender<bool>,
) -> Result<Session, PostgresError> {
    let mut standby_session = None;
    loop {
        let time_limit = (deadline - Instant::now()).max(options.connect_timeout());
        let attempt = timeout(time_limit, async {
            let mut session = match standby_session.take() {
                Some(session) => session,
                None => connect_to(options, host, time_limit).await?,
            };
            let read_only_setting: String =
                query_scalar(&mut session, "select current_setting('transaction_read_only')").await?;
            Ok((session, read_only_setting == "off"))
        });
        let cause = match attempt.await.unwrap_or_else(|_| Err(timeout_error(host))) {
            Ok((session, true)) => {
                primary_found.send_replace(true);
                return Ok(session);
            }
            Ok((session, false)) => {
                standby_session = Some(session);
                PostgresError::NotPrimary {
                    target: options.target(),
                }
            }
            Err(error) => error,
        };
        let pause = if standby_session.is_some() {
            STANDBY_POLL_INTERVAL
        } else {
            RECONNECT_DELAY
        };
        let mut found_receiver = primary_found.subscribe();
        if Instant::now() >= deadline
            || timeout(pause, found_receiver.wait_for(|is_found| *is_found))
                .await
                .is_ok()
        {
            return Err(cause);
        }
    }
}

async fn connect_to(
    options: &ConnectOptions,
    host: &(String, u16),
    time_limit: Duration,
) -> Result<Session, PostgresError> {
    match open(options, host, time_limit, TargetSession::Any).await {
        Ok(mut session) => {
            login::drain_notices(&mut session.1, &options.target()).await;
            Ok(session)
        }
        Err(OpenError::Refused(source)) => Err(PostgresError::Connect {
            target: options.target(),
            source,
        }),
        Err(OpenError::Silent(_)) => Err(timeout_error(host)),
    }
}

/// Whether every host accepts or refuses a session itself. No primary can then be hidden from this process alone.
pub(crate) fn is_every_host_answering(options: &ConnectOptions) -> bool {
    let is_refusal = |error: &tokio_postgres::Error| {
        let io_error = error.source().and_then(|it| it.downcast_ref::<io::Error>());
        error.as_db_error().is_some()
            || io_error.is_some_and(|it| it.kind() == io::ErrorKind::ConnectionRefused)
    };
    let attempts = options.hosts.iter().map(async |host| {
        match open(options, host, options.connect_timeout(), TargetSession::Any).await {
            Ok(_) => true,
            Err(OpenError::Refused(error)) => is_refusal(&error),
            Err(OpenError::Silent(_)) => false,
        }
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.is_ok_and(|it| !it.block_on(join_all(attempts)).contains(&false))
}

fn timeout_error((name, port): &(String, u16)) -> PostgresError {
    PostgresError::ConnectionLost {
        action: "connect",
        reason: format!("{name}:{port} is not responding"),
    }
}

/// An SQL expression for a primary's timeline, as eight hex digits.
pub(crate) const TIMELINE_SQL: &str = "left(pg_walfile_name(pg_current_wal_lsn()), 8)";

/// Queries a single value on a session that nothing else is polling yet.
async fn query_scalar<T: FromSqlOwned>((client, wire): &mut Session, sql: &str) -> Result<T, PostgresError> {
    let action = "check whether the server accepts writes";
    let mut query = pin!(fetch_scalar(client, sql));
    poll_fn(|cx| {
        let close_reason = drain_messages(wire, cx, |_| {});
        match (query.as_mut().poll(cx), close_reason) {
            (Poll::Ready(result), _) => Poll::Ready(result.map_err(|error| classify_error(action, error))),
            (Poll::Pending, None) => Poll::Pending,
            (Poll::Pending, Some(reason)) => {
                Poll::Ready(Err(PostgresError::ConnectionLost { action, reason }))
            }
        }
    })
    .await
}
