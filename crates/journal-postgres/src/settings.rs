//! Settings that durability rests on, where somebody changed them by `ALTER SYSTEM`. Owns: taking them back, and looking at them while
//! nobody writes. Must not: touch what the cluster's own files say.

use crate::finality::{Lsn, Observation, check_settings};
use crate::link::{AbortHandle, Link, Purpose};
use crate::{Durability, PostgresError, PostgresOptions};
use std::io;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};
use tokio_postgres::types::Type;

/// How long a session is given to hear of settings that were read anew, and how often it is asked.
const RELOADED_WITHIN: Duration = Duration::from_secs(1);
const RELOAD_POLL: Duration = Duration::from_millis(10);

/// Undoes what `ALTER SYSTEM` made of a setting: how many copies a commit has is for the cluster's own files to say. False where
/// the value comes from elsewhere, where this role may not, and where the server does not take its files in.
pub(crate) fn take_back(link: &mut Link, name: &'static str, value: &str) -> Result<bool, PostgresError> {
    if !is_changed(link, name)? {
        return Ok(false);
    }
    let action = "take a setting back";
    // Each by itself: ALTER SYSTEM does not run in a transaction.
    link.batch(action, &format!("alter system reset {name}"))?;
    link.batch(action, "select pg_reload_conf()")?;
    let asked = Instant::now();
    while is_changed(link, name)? {
        if asked.elapsed() >= RELOADED_WITHIN {
            return Ok(false);
        }
        link.pause(action, RELOAD_POLL)?;
    }
    tracing::warn!(
        name,
        value,
        "a setting that durability rests on was changed by ALTER SYSTEM, and taken back"
    );
    Ok(true)
}

/// Whether a setting is as `ALTER SYSTEM` made it and this role may undo that. Who may not read where settings come from sees none.
fn is_changed(link: &mut Link, name: &'static str) -> Result<bool, PostgresError> {
    link.ask("look where a setting comes from", async |client| {
        let sql = "select exists (select from pg_settings where name = $1 and sourcefile like '%/postgresql.auto.conf' \
            and has_parameter_privilege(name, 'alter system') and has_function_privilege('pg_reload_conf()', 'execute'))";
        client.query_typed_one(sql, &[(&name, Type::TEXT)]).await?.try_get(0)
    })
}

/// Looks after the settings of a writer that has nothing to write: with every block they are asked for anyway, but an idle ledger would
/// leave them as they are until its next transfer, and whatever else writes there would have no copy. Ends when it is dropped.
#[derive(Debug)]
pub struct SettingsWatch {
    abort: AbortHandle,
    _ends: Sender<()>,
}

impl SettingsWatch {
    /// Looks now and so often from now on, on a thread and a session of its own.
    ///
    /// # Errors
    /// The system gives no thread.
    pub fn start(options: PostgresOptions, every: Duration) -> io::Result<Self> {
        let (ends, ended) = channel::<()>();
        let abort = AbortHandle::default();
        let ours = abort.clone();
        let look = move || {
            let mut link = None;
            loop {
                // After a failure nothing is known of the session; the next look has another one.
                if let Err(error) = look(&mut link, &options, &ours) {
                    tracing::debug!(code = error.code(), %error, "the journal's settings cannot be looked at now");
                    link = None;
                }
                if ended.recv_timeout(every) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
        };
        std::thread::Builder::new()
            .name("settings".to_owned())
            .spawn(look)?;
        Ok(Self { abort, _ends: ends })
    }
}

impl Drop for SettingsWatch {
    fn drop(&mut self) {
        self.abort.abort();
    }
}

/// One look, and what follows from it.
fn look(
    link: &mut Option<Link>,
    options: &PostgresOptions,
    abort: &AbortHandle,
) -> Result<(), PostgresError> {
    let link = match link {
        Some(link) => link,
        None => {
            let mut connect = options.connect.clone();
            connect.application_name.push_str(" settings");
            link.insert(Link::open(&connect, Purpose::Append, abort.clone())?)
        }
    };
    match require_settings(link, &options.durability) {
        // The next append reports it.
        Err(PostgresError::Setting { .. }) => Ok(()),
        looked => looked,
    }
}

/// Refuses settings under which a commit would not wait for the right disks, after taking back those that it may.
pub(crate) fn require_settings(link: &mut Link, durability: &Durability) -> Result<(), PostgresError> {
    // Once for each of the two settings.
    for _ in 0..2 {
        match check_settings(durability, &settings(link)?) {
            Err(PostgresError::Setting { name, ref value, .. }) if take_back(link, name, value)? => {}
            checked => return checked,
        }
    }
    check_settings(durability, &settings(link)?)
}

/// The setting under which a commit would not wait for whom it must now, if there is one. Nothing is changed.
///
/// # Errors
/// [`PostgresError`]: the server that takes writes cannot be asked.
pub fn loosened_setting(options: &PostgresOptions) -> Result<Option<PostgresError>, PostgresError> {
    let mut link = Link::open(&options.connect, Purpose::ReadAtPrimary, AbortHandle::default())?;
    Ok(check_settings(&options.durability, &settings(&mut link)?).err())
}

/// Those that say for whom a commit waits.
fn settings(link: &mut Link) -> Result<Observation, PostgresError> {
    link.ask("look at the settings", async |client| {
        let sql =
            "select current_setting('synchronous_standby_names'), current_setting('synchronous_commit')";
        let row = client.query_typed_one(sql, &[]).await?;
        Ok(Observation {
            position: Lsn(0),
            synchronous_standby_names: row.try_get(0)?,
            synchronous_commit: row.try_get(1)?,
            standbys: Vec::new(),
        })
    })
}
