//! Polls one PostgreSQL server and changes its replication source. This module makes no decisions.

use super::options::{FenceOptions, FenceServer};
use super::verdict::{ServerState, WalPosition};
use crate::SentinelError;
use connect::postgres::{ConnectOptions, OpenError, TargetSession, open};
use connect::{Secret, Tls};
use std::process::Stdio;
use std::time::Duration;
use tokio::time::timeout;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Row};

/// The timeout of a connection or a query, after which the server counts as unresponsive. It doubles whenever it expires.
/// Otherwise an overloaded server would never respond in time, and each new attempt would add to its load.
const FIRST_TIMEOUT: Duration = Duration::from_secs(1);
const TIMEOUT_MAX: Duration = Duration::from_secs(8);

/// `pg_last_wal_receive_lsn` is null until a standby has replayed its local WAL and requests more; until then
/// its position is unknown. Otherwise its position is the greater of the received and replayed LSNs. For the
/// candidate ($1) that value is always used, because a position that is too low can only delay a promotion,
/// never allow one. The timeline is the WAL receiver's; see [`query_timeline`] for a server without one.
const STATE_QUERY: &str = "select pg_is_in_recovery(),
 case when $1 or pg_last_wal_receive_lsn() is not null
   then (greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0')::bigint end,
 r.sender_host, r.sender_port, r.received_tli
from (select 1) one left join pg_stat_wal_receiver r on true";

/// Returns a standby's `primary_conninfo`, or an empty string if the role may not read it.
const CONNINFO_QUERY: &str =
    "select coalesce((select setting from pg_settings where name = 'primary_conninfo'), '')";

/// Terminates the sessions that block the candidate's replay, which would delay the promotion by up to
/// `max_standby_streaming_delay`. It terminates every session in a transaction, because the next record may
/// conflict with a different one; this role cannot terminate superusers. From PostgreSQL 19 on, the wait for
/// a pinned page is `BufferCleanup`; other waits of that type are brief.
const UNBLOCK_PROMOTION: &str = "select count(pg_terminate_backend(a.pid))
from pg_stat_activity a join pg_roles r on r.oid = a.usesysid
where a.xact_start is not null and a.pid <> pg_backend_pid() and not r.rolsuper
 and exists (select from pg_stat_activity s where s.backend_type = 'startup'
  and (s.wait_event like 'RecoveryConflict%' or s.wait_event in ('BufferPin', 'BufferCleanup') or s.wait_event_type = 'Lock'))";

/// Terminates the sessions that block another standby's replay, because a standby switches its source only
/// after replaying the WAL it has. It terminates only sessions that can block the next record: those with a
/// snapshot older than a new one, or holding the requested lock. The holder of a page pin cannot be
/// identified. PostgreSQL may take a second to notice that the conflict is gone.
const UNBLOCK_FOLLOWING: &str = "select count(pg_terminate_backend(a.pid))
from pg_stat_activity s, pg_stat_activity a join pg_roles r on r.oid = a.usesysid
where s.backend_type = 'startup' and a.xact_start is not null and a.pid <> pg_backend_pid() and not r.rolsuper
 and case
  when s.wait_event = 'RecoveryConflictSnapshot'
   then age(a.backend_xmin) > age(pg_snapshot_xmin(pg_current_snapshot())::xid)
  when s.wait_event_type = 'Lock' then exists (
   select from pg_locks wanted join pg_locks had using (locktype, database, relation)
   where wanted.pid = s.pid and not wanted.granted and had.pid = a.pid and had.granted)
  else s.wait_event like 'RecoveryConflict%' or s.wait_event in ('BufferPin', 'BufferCleanup') end";

/// Why the fence is waiting for a standby's replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplayWait {
    /// The standby is about to be promoted.
    Promotion,
    /// The standby must start following the candidate.
    Following,
}

/// A server and the connection to it.
pub(super) struct ServerConnection<'a> {
    options: &'a FenceOptions,
    connect_options: ConnectOptions,
    target: &'a FenceServer,
    client: Option<Client>,
    timeout: Duration,
    /// The cached timeline at an LSN where the server had no WAL receiver. It stays valid until more WAL
    /// arrives.
    cached_timeline: Option<(i64, u32)>,
}

impl<'a> ServerConnection<'a> {
    pub(super) fn new(
        options: &'a FenceOptions,
        password: &Secret,
        tls: &Tls,
        target: &'a FenceServer,
    ) -> Self {
        Self {
            options,
            connect_options: ConnectOptions {
                database: "postgres".to_owned(),
                password: Some(password.clone()),
                tls: tls.clone(),
                application_name: "shanraq fence".to_owned(),
                ..ConnectOptions::new(target.host.to_string(), target.port, &options.user)
            },
            target,
            client: None,
            timeout: FIRST_TIMEOUT,
            cached_timeline: None,
        }
    }

    /// Polls the server once. A failed connection is reopened on the next poll.
    pub(super) async fn poll(&mut self) -> ServerState {
        let state = match self.query_state().await {
            Ok(row) => self.parse_state(&row).await,
            Err(reason) => Err(reason),
        };
        state.unwrap_or_else(ServerState::Unknown)
    }

    async fn parse_state(&mut self, row: &Row) -> Result<ServerState, String> {
        let is_standby: bool = row.get(0);
        if !is_standby {
            return Ok(ServerState::Primary);
        }
        let (host, port): (Option<String>, Option<i32>) = (row.get(2), row.get(3));
        let candidate = self.options.own_server();
        let position = match row.get::<_, Option<i64>>(1) {
            None => None,
            Some(lsn) => Some(WalPosition {
                timeline: match row.get::<_, Option<i32>>(4) {
                    Some(timeline) => timeline.unsigned_abs(),
                    None => self.timeline_at(lsn).await?,
                },
                lsn: lsn.unsigned_abs(),
            }),
        };
        Ok(ServerState::Standby {
            position,
            follows_candidate: host == Some(candidate.host.to_string())
                && port == Some(candidate.port.into()),
        })
    }

    async fn timeline_at(&mut self, lsn: i64) -> Result<u32, String> {
        match self.cached_timeline {
            Some((cached_lsn, timeline)) if cached_lsn == lsn => Ok(timeline),
            _ => {
                let result = query_timeline(self.options, self.target, 4 * self.timeout).await;
                let timeline = result.map_err(|error| error.to_string())?;
                self.cached_timeline = Some((lsn, timeline));
                Ok(timeline)
            }
        }
    }

    /// Terminates reporting queries that block replay. A failure here does not affect safety.
    pub(super) async fn unblock_replay(&mut self, wait_reason: ReplayWait) {
        let sql = match wait_reason {
            ReplayWait::Promotion => UNBLOCK_PROMOTION,
            ReplayWait::Following => UNBLOCK_FOLLOWING,
        };
        drop(self.query(sql, &[]).await);
    }

    /// Whether the standby is already configured to stream from `source`. Its receiver may be about to
    /// connect.
    pub(super) async fn is_configured_to_follow(&mut self, source: &FenceServer) -> bool {
        let (host, port) = (format!("host={}", source.host), format!("port={}", source.port));
        let conninfo = self
            .query(CONNINFO_QUERY, &[])
            .await
            .map(|row| row.get::<_, String>(0));
        conninfo.is_ok_and(|conninfo| {
            [host, port]
                .iter()
                .all(|part| conninfo.split(' ').any(|word| word == part))
        })
    }

    /// Makes a standby stream from `source`. Patroni removes these settings as soon as it wants different
    /// ones.
    pub(super) async fn stream_from(&mut self, source: &FenceServer) -> Result<(), String> {
        let conninfo = format!(
            "host={} port={} user={} passfile={} application_name={} {}",
            source.host,
            source.port,
            self.options.replication_user,
            self.target.passfile.display(),
            self.target.name,
            self.options.libpq_tls_parameters()
        );
        // Escape for an SQL string literal.
        let conninfo = conninfo.replace('\'', "''");
        // Separate statements, because ALTER SYSTEM cannot run in a transaction. The slot may not exist on
        // the new source.
        self.execute(&format!("alter system set primary_conninfo = '{conninfo}'"))
            .await?;
        self.execute("alter system set primary_slot_name = ''").await?;
        self.execute("select pg_reload_conf()").await
    }

    async fn execute(&mut self, sql: &str) -> Result<(), String> {
        let result = timeout(self.timeout, self.client().await?.batch_execute(sql)).await;
        self.disconnect_on_error(result)
    }

    async fn query_state(&mut self) -> Result<Row, String> {
        let is_candidate = self.target.name == self.options.name;
        self.query(STATE_QUERY, &[&is_candidate]).await
    }

    async fn query(&mut self, sql: &str, parameters: &[&(dyn ToSql + Sync)]) -> Result<Row, String> {
        let result = timeout(self.timeout, self.client().await?.query_one(sql, parameters)).await;
        self.disconnect_on_error(result)
    }

    fn disconnect_on_error<T>(
        &mut self,
        result: Result<Result<T, tokio_postgres::Error>, tokio::time::error::Elapsed>,
    ) -> Result<T, String> {
        let reason = match result {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => format_error(&error),
            Err(_) => self.note_timeout(),
        };
        self.client = None;
        Err(reason)
    }

    /// Gives the next attempt more time, and describes the failure.
    fn note_timeout(&mut self) -> String {
        let expired = self.timeout;
        self.timeout = TIMEOUT_MAX.min(2 * expired);
        format!("no response within {expired:?}")
    }

    async fn client(&mut self) -> Result<&Client, String> {
        if self.client.is_none() {
            let host = &self.connect_options.hosts[0];
            let opened = open(&self.connect_options, host, self.timeout, TargetSession::Any).await;
            let (client, connection) = opened.map_err(|error| match error {
                OpenError::Refused(error) => format_error(&error),
                OpenError::Silent(_) => self.note_timeout(),
            })?;
            tokio::spawn(async move { drop(connection.await) });
            self.client = Some(client);
        }
        Ok(self.client.as_ref().expect("the client was connected above"))
    }
}

/// Gets the timeline that a standby is replaying, through the replication protocol. No SQL function returns
/// it, and the control file is only as recent as the last restart point, which can be minutes old and make a
/// server that is ahead look behind.
async fn query_timeline(
    options: &FenceOptions,
    server: &FenceServer,
    time_limit: Duration,
) -> Result<u32, SentinelError> {
    let conninfo = format!(
        "host={} port={} user={} passfile={} replication=true {}",
        server.host,
        server.port,
        options.replication_user,
        options.own_server().passfile.display(),
        options.libpq_tls_parameters()
    );
    let mut command = tokio::process::Command::new(&options.psql);
    command
        .args(["-X", "-w", "-A", "-t", "-c", "IDENTIFY_SYSTEM", "-d", &conninfo])
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let candidate_error = |reason: String| SentinelError::CandidateNotReady(reason);
    let output = timeout(time_limit, command.output()).await;
    let output = output.map_err(|_| candidate_error("psql timed out".into()))?;
    let output = output.map_err(|source| SentinelError::System {
        action: "run psql",
        source,
    })?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let timeline = stdout.split('|').nth(1).and_then(|text| text.parse().ok());
    timeline.ok_or_else(|| candidate_error(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}

/// Formats the error together with its source.
fn format_error(error: &tokio_postgres::Error) -> String {
    match std::error::Error::source(error) {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    }
}
