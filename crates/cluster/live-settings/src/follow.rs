//! Keeps a node in sync with the live settings: reads them from etcd, applies them, publishes the node's
//! state and maintains the local cache. It never applies an invalid document, never blocks the node on etcd,
//! and never rolls back on its own.
//!
//! A watch only signals that something changed; the current document is then read linearizably. A broken
//! watch or a compaction therefore loses nothing. Two changes in quick succession may be applied as one, but
//! an older version is never applied after a newer one.

use crate::exchange::{Exchange, ExchangeOptions};
use crate::keys::Keys;
use crate::store::parse_document;
use crate::{
    AppliedSettings, ConfigurationError, Document, NodeState, Origin, RejectedDocument, Revision, Settings,
    cache,
};
use etcd::Tls;
use etcd::proto::{KeyValue, TxnRequest};
use etcd::{Client, EtcdError, LeaseId, keep_alive, key_range, put};
use rand::RngExt as _;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How often the settings are polled without a watch event. This bounds the delay if a watch stalls.
const POLL_INTERVAL: Duration = Duration::from_millis(1_500);
/// The interval after a failure, and while a document waits for its approval.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The timeout for one etcd endpoint.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(500);
/// The TTL of the node's state key, which is how long the key can outlive the node.
const LEASE_TTL_S: u32 = 5;
/// The range of the random backoff after an etcd failure, in ms.
const BACKOFF_MS: std::ops::Range<u64> = 100..300;
/// How long a node that is shutting down waits for etcd.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(300);

/// The options for [`Follower::start`].
#[derive(Clone, Debug)]
pub struct FollowOptions {
    /// etcd's client addresses, `http://host:port`.
    pub etcd_endpoints: Vec<String>,
    /// TLS settings for etcd.
    pub tls: Tls,
    /// The ledger's name.
    pub ledger: String,
    /// The node's name, unique in the ledger.
    pub node_name: String,
    /// The file that caches the last valid document.
    pub cache_file: PathBuf,
    /// How the settings reach other regions; `None` without regions.
    pub exchange: Option<ExchangeOptions>,
}

/// A handle to the thread that follows the settings. Dropping it stops the thread.
#[derive(Debug)]
pub struct Follower {
    stop_sender: watch::Sender<bool>,
    thread: Option<JoinHandle<()>>,
}

impl Follower {
    /// Applies the cached document, if any, and then follows etcd on a dedicated thread with its own runtime.
    /// Does not wait for etcd. `on_change` is called with the settings to apply whenever the node's state
    /// changes, and once before this function returns.
    ///
    /// # Errors
    /// Fails if an option is invalid or the thread cannot be started.
    pub fn start(
        options: FollowOptions,
        on_change: impl FnMut(&NodeState, &Settings) + Send + 'static,
    ) -> Result<Self, ConfigurationError> {
        Self::start_with_approval(options, Box::new(|_| true), on_change)
    }

    /// Like [`Follower::start`], but applies a document from etcd only once `is_approved` accepts it.
    ///
    /// # Errors
    /// As [`Follower::start`].
    pub fn start_with_approval(
        options: FollowOptions,
        is_approved: ApprovalCheck,
        on_change: impl FnMut(&NodeState, &Settings) + Send + 'static,
    ) -> Result<Self, ConfigurationError> {
        let keys = Keys::new(&options.ledger)?;
        let (stop_sender, stop_receiver) = watch::channel(false);
        let (startup_sender, startup_receiver) = mpsc::channel();
        let system_error = |reason: String| ConfigurationError::System {
            action: "start the thread that follows the settings",
            reason,
        };
        let thread_main = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = match runtime {
                Ok(runtime) => runtime,
                Err(error) => {
                    let _ = startup_sender.send(Err(system_error(error.to_string())));
                    return;
                }
            };
            runtime.block_on(async move {
                let started = Exchange::new(&options).and_then(|exchange| {
                    Ok((
                        exchange,
                        Watcher::new(options, keys, is_approved, Box::new(on_change))?,
                    ))
                });
                match started {
                    Ok((exchange, watcher)) => {
                        let _ = startup_sender.send(Ok(()));
                        // The task ends with the runtime.
                        let _task = exchange.map(|exchange| tokio::spawn(exchange.run()));
                        watcher.run(stop_receiver).await;
                    }
                    Err(error) => {
                        let _ = startup_sender.send(Err(error));
                    }
                }
            });
        };
        let builder = std::thread::Builder::new().name("settings".into());
        let thread = builder
            .spawn(thread_main)
            .map_err(|error| system_error(error.to_string()))?;
        startup_receiver
            .recv()
            .map_err(|error| system_error(error.to_string()))??;
        Ok(Self {
            stop_sender,
            thread: Some(thread),
        })
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let _ = self.stop_sender.send(true);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Called whenever the node's state changes.
type ChangeCallback = Box<dyn FnMut(&NodeState, &Settings) + Send>;

/// Called for each new document, and again at every poll while it returns `false`.
pub type ApprovalCheck = Box<dyn FnMut(&Document) -> bool + Send>;

struct Watcher {
    is_approved: ApprovalCheck,
    options: FollowOptions,
    keys: Keys,
    etcd: Client,
    on_change: ChangeCallback,
    settings: Settings,
    state: NodeState,
    /// The revision last read: `None` before the first read, `Some(None)` if there was no document.
    last_seen_revision: Option<Option<Revision>>,
    lease: Option<LeaseId>,
    is_etcd_failing: bool,
}

impl Watcher {
    fn new(
        options: FollowOptions,
        keys: Keys,
        is_approved: ApprovalCheck,
        on_change: ChangeCallback,
    ) -> Result<Self, ConfigurationError> {
        let mut watcher = Self {
            etcd: Client::with_tls(&options.etcd_endpoints, ATTEMPT_TIMEOUT, &options.tls)?,
            options,
            keys,
            is_approved,
            on_change,
            settings: Settings::default(),
            state: NodeState::INITIAL,
            last_seen_revision: None,
            lease: None,
            is_etcd_failing: false,
        };
        match cache::read(&watcher.options.cache_file) {
            Ok(Some(document)) => {
                let version = document.version.0;
                tracing::info!(version, "using the cached settings until etcd responds");
                watcher.apply(document, Origin::Copy, None);
            }
            Ok(None) => {
                tracing::info!("no cached settings; using this node's configuration file until etcd responds")
            }
            Err(error) => {
                tracing::error!(code = error.code(), %error, "using this node's configuration file until etcd responds");
            }
        }
        watcher.notify();
        Ok(watcher)
    }

    async fn run(mut self, mut stop_receiver: watch::Receiver<bool>) {
        tokio::select! {
            never = self.follow() => match never {},
            // An error means that the `Follower` was dropped.
            _ = stop_receiver.changed() => {}
        }
        if let Some(lease) = self.lease {
            // If this fails, the lease expires on its own.
            let _ = timeout(SHUTDOWN_TIMEOUT, self.etcd.revoke(lease)).await;
        }
    }

    async fn follow(&mut self) -> Infallible {
        let mut endpoint_changes = self.etcd.endpoint_changes();
        loop {
            // Reset before creating the watch, so that an endpoint change during its creation is not missed.
            endpoint_changes.mark_unchanged();
            match self
                .etcd
                .watch("watch the settings", &key_range(&self.keys.current))
                .await
            {
                Ok(mut events) => loop {
                    self.sync_once().await;
                    let interval = match self.last_seen_revision.is_none() || self.is_etcd_failing {
                        true => RETRY_INTERVAL,
                        false => POLL_INTERVAL,
                    };
                    let is_watch_alive = tokio::select! {
                        event = events.message() => matches!(event, Ok(Some(event)) if !event.canceled),
                        _ = endpoint_changes.changed() => false,
                        () = sleep(interval) => true,
                    };
                    if !is_watch_alive {
                        break;
                    }
                },
                // The watch only reduces latency, so fall back to polling.
                Err(_) => self.sync_once().await,
            }
            let backoff_ms = rand::rng().random_range(BACKOFF_MS);
            sleep(Duration::from_millis(backoff_ms)).await;
        }
    }

    async fn sync_once(&mut self) {
        let result = self.refresh_and_publish().await;
        let was_failing = std::mem::replace(&mut self.is_etcd_failing, result.is_err());
        match result {
            Err(error) if !was_failing => {
                let version = self.state.applied.version;
                tracing::warn!(code = "CFG-0005", %error, version, "cannot sync settings with etcd; keeping the current settings");
            }
            Ok(()) if was_failing => tracing::info!("settings are in sync with etcd again"),
            _ => {}
        }
    }

    async fn refresh_and_publish(&mut self) -> Result<(), EtcdError> {
        let response = self
            .etcd
            .range("read the settings", &key_range(&self.keys.current))
            .await?;
        self.handle_document(response.kvs.first());
        self.publish().await
    }

    /// Applies or rejects the document read from etcd, if it has changed.
    fn handle_document(&mut self, row: Option<&KeyValue>) {
        let revision = row.map(|row| Revision(row.mod_revision));
        if self.last_seen_revision == Some(revision) {
            return;
        }
        self.last_seen_revision = Some(revision);
        match row.map(parse_document) {
            Some(Ok(document)) if !(self.is_approved)(&document) => {
                self.last_seen_revision = None;
                if self
                    .state
                    .rejected
                    .as_ref()
                    .is_none_or(|rejected| rejected.revision != revision)
                {
                    self.reject(&ConfigurationError::NotApproved(document.version.0), revision);
                }
            }
            Some(Ok(document)) => {
                self.apply(document.clone(), Origin::Etcd, revision);
                self.notify();
                // Write the cache after applying, so that a slow disk does not delay the change.
                if let Err(error) = cache::write(&self.options.cache_file, &document) {
                    tracing::warn!(code = error.code(), %error, "cannot cache the settings; a start without etcd would not use them");
                }
            }
            Some(Err(error)) => self.reject(&error, revision),
            None if self.state.applied.origin == Origin::File => {
                self.state.rejected = None;
                self.notify();
            }
            None => {
                let key = self.keys.current.clone();
                self.reject(&ConfigurationError::DocumentMissing { key }, None);
            }
        }
    }

    fn apply(&mut self, document: Document, origin: Origin, revision: Option<Revision>) {
        let differences = self.settings.differences(&document.settings);
        let changed: Vec<_> = differences.iter().map(|(name, _, _)| *name).collect();
        let version = document.version.0;
        tracing::info!(version, ?origin, ?changed, "settings applied");
        self.settings = document.settings;
        self.state = NodeState {
            applied: AppliedSettings {
                origin,
                version: Some(version),
                revision,
            },
            rejected: None,
        };
    }

    fn reject(&mut self, error: &ConfigurationError, revision: Option<Revision>) {
        let kept = self.state.applied.version;
        tracing::error!(code = error.code(), %error, kept, "settings rejected; keeping the current settings");
        self.state.rejected = Some(RejectedDocument {
            code: error.code().to_owned(),
            reason: error.to_string(),
            revision,
        });
        self.notify();
    }

    fn notify(&mut self) {
        (self.on_change)(&self.state, &self.settings);
    }

    /// Publishes this node's state under its key, renewing or replacing the lease as needed.
    async fn publish(&mut self) -> Result<(), EtcdError> {
        let (key, value) = (self.keys.node(&self.options.node_name), self.state.encode());
        if let Some(lease) = self.lease {
            let renewed = self
                .etcd
                .call("renew a lease", |it| keep_alive(it, lease))
                .await?;
            if renewed.ttl <= 0 {
                self.lease = None;
            }
        }
        let lease = match self.lease {
            Some(lease) => lease,
            None => self.etcd.grant(LEASE_TTL_S).await?.0,
        };
        self.lease = Some(lease);
        let response = self.etcd.range("read this node's key", &key_range(&key)).await?;
        let is_published = |row: &KeyValue| row.value == value && row.lease == lease.0;
        if response.kvs.first().is_some_and(is_published) {
            return Ok(());
        }
        let request = TxnRequest {
            compare: Vec::new(),
            success: vec![put(&key, value, Some(lease))],
        };
        self.etcd.txn("publish the applied settings", request).await?;
        Ok(())
    }
}
