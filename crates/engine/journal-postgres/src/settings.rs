//! Reverts `ALTER SYSTEM` changes to the settings that durability depends on, and watches them while the
//! writer is idle. It must not change the cluster's own configuration files.

use crate::connection::{AbortHandle, Connection, ConnectionPurpose};
use crate::finality::{Lsn, ReplicationStatus, check_settings};
use crate::{Durability, PostgresError, PostgresOptions};
use std::io;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};
use tokio_postgres::types::Type;

/// How long to wait for a session to see reloaded settings, and how often to poll it.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(1);
const RELOAD_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Reverts an `ALTER SYSTEM` change, because the cluster's own configuration decides how commits are
/// replicated. Returns false if the value has another source, the role lacks permission, or the server does
/// not reload in time.
pub(crate) fn revert_setting(
    connection: &mut Connection,
    name: &'static str,
    value: &str,
) -> Result<bool, PostgresError> {
    if !is_revertible_override(connection, name)? {
        return Ok(false);
    }
    let action = "revert a setting";
    // Send these separately: ALTER SYSTEM cannot run in a transaction.
    connection.execute_batch(action, &format!("alter system reset {name}"))?;
    connection.execute_batch(action, "select pg_reload_conf()")?;
    let requested_at = Instant::now();
    while is_revertible_override(connection, name)? {
        if requested_at.elapsed() >= RELOAD_TIMEOUT {
            return Ok(false);
        }
        connection.pause(action, RELOAD_POLL_INTERVAL)?;
    }
    tracing::warn!(
        name,
        value,
        "reverted an ALTER SYSTEM change to a setting that durability depends on"
    );
    Ok(true)
}

/// Whether a setting comes from `ALTER SYSTEM` and this role may revert it. False if the role may not read
/// setting sources.
fn is_revertible_override(connection: &mut Connection, name: &'static str) -> Result<bool, PostgresError> {
    connection.query("read the source of a setting", async |client| {
        let sql = "select exists (select from pg_settings where name = $1 and sourcefile like '%/postgresql.auto.conf' \
            and has_parameter_privilege(name, 'alter system') and has_function_privilege('pg_reload_conf()', 'execute'))";
        client.query_typed_one(sql, &[(&name, Type::TEXT)]).await?.try_get(0)
    })
}

/// Watches the durability settings while the writer is idle. Every append checks them, but an idle ledger
/// would leave a bad value in place until its next transfer, and other writes to that server would not be
/// replicated. Stops when dropped.
#[derive(Debug)]
pub struct SettingsWatch {
    abort: AbortHandle,
    _stop: Sender<()>,
}

impl SettingsWatch {
    /// Checks now and then at the given interval, on its own thread and connection.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub fn start(options: PostgresOptions, interval: Duration) -> io::Result<Self> {
        let (stop, stop_signal) = channel::<()>();
        let abort = AbortHandle::default();
        let thread_abort = abort.clone();
        let watch = move || {
            let mut connection = None;
            loop {
                // After a failure the session's state is unknown, so the next check reconnects.
                if let Err(error) = check_once(&mut connection, &options, &thread_abort) {
                    tracing::debug!(code = error.code(), %error, "cannot check the journal's settings right now");
                    connection = None;
                }
                if stop_signal.recv_timeout(interval) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
        };
        std::thread::Builder::new()
            .name("settings".to_owned())
            .spawn(watch)?;
        Ok(Self { abort, _stop: stop })
    }
}

impl Drop for SettingsWatch {
    fn drop(&mut self) {
        self.abort.abort();
    }
}

/// Checks the settings once and reverts them if necessary.
fn check_once(
    connection: &mut Option<Connection>,
    options: &PostgresOptions,
    abort: &AbortHandle,
) -> Result<(), PostgresError> {
    let connection = match connection {
        Some(connection) => connection,
        None => {
            let mut connect = options.connect.clone();
            connect.application_name.push_str(" settings");
            connection.insert(Connection::open(
                &connect,
                ConnectionPurpose::Append,
                abort.clone(),
            )?)
        }
    };
    match require_settings(connection, &options.durability) {
        // The next append reports it.
        Err(PostgresError::UnsafeSetting { .. }) => Ok(()),
        result => result,
    }
}

/// Reverts unsafe durability settings where possible, and fails if any remain.
pub(crate) fn require_settings(
    connection: &mut Connection,
    durability: &Durability,
) -> Result<(), PostgresError> {
    // Once for each of the two settings.
    for _ in 0..2 {
        match check_settings(durability, &read_commit_settings(connection)?) {
            Err(PostgresError::UnsafeSetting { name, ref value, .. })
                if revert_setting(connection, name, value)? => {}
            result => return result,
        }
    }
    check_settings(durability, &read_commit_settings(connection)?)
}

/// The setting that currently makes commits unsafe, if any. Changes nothing.
///
/// # Errors
/// [`PostgresError`] if the primary cannot be queried.
pub fn unsafe_setting(options: &PostgresOptions) -> Result<Option<PostgresError>, PostgresError> {
    let mut connection = Connection::open(
        &options.connect,
        ConnectionPurpose::ReadAtPrimary,
        AbortHandle::default(),
    )?;
    Ok(check_settings(&options.durability, &read_commit_settings(&mut connection)?).err())
}

/// Reads the settings that determine what a commit waits for.
fn read_commit_settings(connection: &mut Connection) -> Result<ReplicationStatus, PostgresError> {
    connection.query("read the settings", async |client| {
        let sql =
            "select current_setting('synchronous_standby_names'), current_setting('synchronous_commit')";
        let row = client.query_typed_one(sql, &[]).await?;
        Ok(ReplicationStatus {
            flush_position: Lsn(0),
            synchronous_standby_names: row.try_get(0)?,
            synchronous_commit: row.try_get(1)?,
            standbys: Vec::new(),
        })
    })
}
