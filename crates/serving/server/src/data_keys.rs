//! Keeps a long-running process's data keys in step with its key file, and exports them as metrics.

use key_probe::ProbeStatus;
use metrics::{Collector, Exposition};
use node::Node;
use node::problems::KEY_PROVIDER_FAILING;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, TaskRunner};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::{FileSystem, KeyError, KeyRing};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause before a provider that failed is called again.
const PROVIDER_RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often a starting process repeats why it is waiting.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

/// Blocks while the key file's provider cannot be used. The process remembers the keys that it has unwrapped,
/// so it can read the file afterwards whatever happens to the provider. Any other problem is left for that
/// read to report.
pub(crate) fn wait_for_provider(key_file: &Path) {
    key_providers::install();
    let mut logged: Option<(String, Instant)> = None;
    while let Err(error @ KeyError::Provider { .. }) = KeyRing::read_file(&FileSystem, key_file) {
        let error = error.to_string();
        if (logged.as_ref()).is_none_or(|(last, at)| *last != error || at.elapsed() > REMINDER_INTERVAL) {
            tracing::error!(code = "KEY-0006", %error, "waiting for the key provider before starting");
            logged = Some((error, Instant::now()));
        }
        std::thread::sleep(PROVIDER_RETRY_DELAY);
    }
    if logged.is_some() {
        tracing::info!("no longer waiting for the key provider");
    }
}

/// Starts reloading `keys` whenever the key file changes and probing their provider, and returns their metrics.
pub(crate) fn follow_key_file(
    keys: &KeyRing,
    key_file: PathBuf,
    node: Option<&Node>,
    tasks: &mut TaskRunner,
) -> std::io::Result<Arc<dyn Collector>> {
    let probe = key_probe::start(key_file.clone(), node.map(|it| it.account_keys().clone()), tasks)?;
    tasks.spawn(ReloadTask {
        keys: keys.clone(),
        key_file,
        probe: probe.clone(),
        node: node.cloned(),
    })?;
    Ok(Arc::new(KeyMetrics {
        keys: keys.clone(),
        probe,
    }))
}

struct ReloadTask {
    keys: KeyRing,
    key_file: PathBuf,
    probe: Arc<ProbeStatus>,
    node: Option<Node>,
}

impl BackgroundTask for ReloadTask {
    const NAME: &'static str = "data-keys";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let last_error = self.keys.status().reload_error;
        let result = self.keys.reload(&FileSystem, &self.key_file);
        if let Some(node) = &self.node {
            let unwrapping = result
                .as_ref()
                .err()
                .filter(|it| matches!(it, KeyError::Provider { .. }));
            node.problems().set(
                &KEY_PROVIDER_FAILING,
                self.probe.error().or(unwrapping.map(ToString::to_string)),
            );
        }
        match &result {
            Ok(false) if last_error.is_none() => {}
            Ok(_) => {
                let (provider, current_key) = (self.keys.status().provider, self.keys.current().id().0);
                tracing::info!(provider, current_key, "loaded the key file");
            }
            Err(error) if last_error == Some(error.to_string()) => {}
            Err(error) => {
                tracing::error!(code = "KEY-0014", %error, "cannot load the key file; keeping the loaded keys");
            }
        }
        match result {
            Err(KeyError::Provider { .. }) => NextRun::Retry(PROVIDER_RETRY_DELAY),
            _ => NextRun::polling(POLL_INTERVAL, result.is_err()),
        }
    }
}

#[derive(Debug)]
struct KeyMetrics {
    keys: KeyRing,
    probe: Arc<ProbeStatus>,
}

impl Collector for KeyMetrics {
    fn write(&self, exposition: &mut Exposition) {
        // The revision is read first, so that it is never newer than the keys that are reported with it.
        let (revision, status) = (self.keys.revision(), self.keys.status());
        exposition
            .gauge("shanraq_data_key_file_info", "The key file that is loaded.")
            .labelled(&[("provider", &status.provider), ("revision", &revision)], 1);
        let mut keys = exposition.gauge("shanraq_data_key_info", "The data keys that are loaded.");
        for key in &status.keys {
            let (id, state) = (key.id.0.to_string(), key.state.as_str());
            keys.labelled(
                &[("id", &id), ("state", state), ("fingerprint", &key.fingerprint)],
                1,
            );
        }
        exposition
            .gauge(
                "shanraq_data_key_reload_failed",
                "1 while the key file cannot be loaded. The loaded keys stay in use.",
            )
            .value(u8::from(status.reload_error.is_some()));
        self.probe.write(exposition);
    }
}

/// Moves the account keys out of the default store once the configuration names another one.
pub(crate) fn leave_default_key_store(config: &crate::config::Config, node: &Node) -> anyhow::Result<()> {
    let in_use = node
        .controls()
        .privacy()
        .keys()
        .filter(|_| config.privacy.is_some() && config.shard_number() == 0);
    let (Some(in_use), Ok(named)) = (in_use, node.account_keys().store()) else {
        return Ok(());
    };
    let directory = backup::data_directory::absolute_path(&config.default_key_store());
    if named.describe() == directory.display().to_string() || crate::shard_copy::is_test_restore(config) {
        return Ok(());
    }
    let moved = account_keys::DirectoryStore::new(directory)
        .move_to(named, &account_keys::KeySet::object_prefix(in_use.id));
    moved.map_err(|reason| anyhow::anyhow!("privacy.key_store: cannot move the account keys there: {reason}"))
}

/// Loads the account keys before the first request. The node also starts without them, because money needs none.
pub(crate) fn load_account_keys(node: &Node) {
    let keys = node.account_keys();
    if let Ok(store) = keys.store() {
        tracing::info!(key_store = %store.describe(), "loading the account keys");
    }
    let loaded = match node.controls().privacy().keys() {
        Some(in_use) => keys.synchronize(in_use.id, &[], &[], false),
        None => keys.load_published(),
    };
    if let Err(error) = loaded {
        tracing::error!(code = "PRV-0002", %error, "the account keys cannot be loaded, so customer text is unavailable");
    }
}
