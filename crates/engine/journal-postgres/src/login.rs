//! Logs the warnings that a server sends at login, once per distinct text, so that they are not attributed to
//! a statement.
//!
//! PostgreSQL warns at login about a changed collation version, MD5 passwords and passwords that expire soon.
//! `tokio-postgres` buffers such notices and delivers them with the first query, to which they are unrelated.

use crate::connection::{drain_messages, is_warning};
use connect::postgres::Wire;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Mutex;
use std::task::Poll;
use tokio_postgres::error::DbError;

/// The most distinct texts that one process logs. Sessions are reopened often, and a text may contain a date.
const LOGGED_WARNINGS_MAX: usize = 64;

/// Consumes the notices sent at login. No query has been sent yet, so nothing else can have arrived.
pub(crate) async fn drain_notices(wire: &mut Wire, target: &str) {
    poll_fn(|cx| {
        // If the connection has ended, the first query will report it.
        let _ = drain_messages(wire, cx, |notice| log_once(notice, target));
        Poll::Ready(())
    })
    .await;
}

fn log_once(notice: &DbError, target: &str) {
    static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let (code, text) = (notice.code().code(), notice.message());
    if !is_warning(notice) {
        return;
    }
    let mut logged = LOGGED.lock().expect("the mutex is not poisoned");
    if logged.len() < LOGGED_WARNINGS_MAX && logged.insert(text.to_owned()) {
        tracing::warn!(target, code, text, "PostgreSQL sent a warning at login");
    }
}
