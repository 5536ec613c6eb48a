//! Keeps a process's Vault credentials alive, and reports when its key provider would not let it start again.

use account_keys::{AccountKeys, CredentialState};
use metrics::{Collector, Exposition};
use runtime::tasks::{BackgroundTask, NextRun, OnShutdown, Shutdown, TaskRunner, lock};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};
use storage::{FileSystem, KeyFile};

const PROBE_INTERVAL: Duration = Duration::from_mins(1);
/// A key file that was modified is probed within this time.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The outcome of the last probe.
#[derive(Debug, Default)]
pub struct ProbeStatus {
    error: Mutex<Option<String>>,
    is_expiring: AtomicBool,
}

impl ProbeStatus {
    /// Why the last probe failed.
    pub fn error(&self) -> Option<String> {
        lock(&self.error).clone()
    }
}

/// Starts probing the provider of the key file at `path`, and the store of `account_keys`.
///
/// # Errors
/// The task's thread cannot be started.
pub fn start(
    path: PathBuf,
    account_keys: Option<Arc<AccountKeys>>,
    tasks: &mut TaskRunner,
) -> std::io::Result<Arc<ProbeStatus>> {
    let status = Arc::new(ProbeStatus::default());
    tasks.spawn(ProbeTask {
        path,
        file: None,
        modified: None,
        account_keys,
        due: Instant::now(),
        status: status.clone(),
    })?;
    Ok(status)
}

struct ProbeTask {
    path: PathBuf,
    /// The last key file that could be read. Its token is renewed even while the file is damaged.
    file: Option<KeyFile>,
    modified: Option<SystemTime>,
    account_keys: Option<Arc<AccountKeys>>,
    due: Instant,
    status: Arc<ProbeStatus>,
}

impl ProbeTask {
    fn probe(&mut self) {
        if let Ok(file) = KeyFile::read(&FileSystem, &self.path) {
            self.file = Some(file);
        }
        let mut results: Vec<Result<CredentialState, String>> = Vec::new();
        if let Some(file) = &self.file {
            results.push(key_providers::probe(file).map_err(|error| error.to_string()));
        }
        if let Some(store) = self.account_keys.as_ref().and_then(|keys| keys.store().ok()) {
            let renewed = store.renew_credential();
            results.push(renewed.map_err(|reason| format!("key store {}: {reason}", store.describe())));
        }
        for error in results.iter().filter_map(|result| result.as_ref().err()) {
            tracing::error!(code = "KEY-0016", %error, "this process could not load its keys after a restart");
        }
        *lock(&self.status.error) = results.iter().find_map(|it| it.as_ref().err().cloned());
        self.status
            .is_expiring
            .store(results.contains(&Ok(CredentialState::Expiring)), Relaxed);
    }
}

impl BackgroundTask for ProbeTask {
    const NAME: &'static str = "key-probe";
    // A PKCS#11 library may crash if the process exits during a call.
    const ON_SHUTDOWN: OnShutdown = OnShutdown::Wait;

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let modified = self.path.metadata().and_then(|it| it.modified()).ok();
        if modified != self.modified || Instant::now() >= self.due {
            self.probe();
            self.modified = modified;
            self.due = Instant::now() + PROBE_INTERVAL;
        }
        NextRun::polling(POLL_INTERVAL, self.status.error().is_some())
    }
}

impl Collector for ProbeStatus {
    fn write(&self, exposition: &mut Exposition) {
        exposition
            .gauge(
                "shanraq_key_provider_failing",
                "1 while the process could not load its keys after a restart.",
            )
            .value(u8::from(self.error().is_some()));
        exposition
            .gauge(
                "shanraq_vault_token_expiring",
                "1 while a Vault token is about to expire despite renewal.",
            )
            .value(u8::from(self.is_expiring.load(Relaxed)));
    }
}
