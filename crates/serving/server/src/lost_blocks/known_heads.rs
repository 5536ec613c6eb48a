//! Remembers the journal's head outside the journal, and collects what the disk, etcd and the archive remember.
//!
//! No commit waits for any of this, and a source that cannot be read is ignored.

use crate::config::{ClusterConfig, Config};
use anyhow::Result;
use backup::lost_history::archived_continuation;
use backup::settings::BackupSettings;
use etcd::proto::TxnRequest;
use journal::{BlockHash, BlockReader, Head};
use ledger::Height;
use node::Node;
use runtime::tasks::{BackgroundTask, NextRun, OnShutdown, Shutdown};
use serde::{Deserialize, Serialize};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use storage::KeyRing;

/// The file in the data directory. It is overwritten in place, within one disk sector.
const FILE_NAME: &str = "journal-head";
const FILE_BYTES: usize = 512;
const FILE_INTERVAL: Duration = Duration::from_millis(100);
const ETCD_INTERVAL: Duration = Duration::from_secs(1);
/// After a start, a node waits at most this long for etcd and the archive.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// A block that was final. Its JSON form is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownHead {
    pub ledger: String,
    height: u64,
    hash: [u8; 32],
    pub epoch: u64,
    /// In nanoseconds since the epoch.
    pub time: u64,
    /// Who knows it, for messages.
    #[serde(skip)]
    pub source: String,
}

impl KnownHead {
    pub fn new(ledger: &str, head: Head, source: &str) -> Self {
        Self {
            ledger: ledger.to_owned(),
            height: head.height.0,
            hash: head.hash.0,
            epoch: head.epoch,
            time: head.timestamp.0,
            source: source.to_owned(),
        }
    }

    fn parse(json: &[u8], source: String) -> Option<Self> {
        Some(Self {
            source,
            ..serde_json::from_slice(json).ok()?
        })
    }

    pub fn is_in_future(&self) -> bool {
        self.time > node::SystemClock::wall_clock_now().0
    }

    pub fn height(&self) -> Height {
        Height(self.height)
    }

    pub fn hash(&self) -> BlockHash {
        BlockHash(self.hash)
    }
}

#[derive(Default)]
struct Knowledge {
    newest: Option<KnownHead>,
    has_read_etcd: bool,
    open_lookups: usize,
    lookups_end_at: Option<Instant>,
}

struct Shared {
    file: PathBuf,
    ledger: OnceLock<String>,
    knowledge: Mutex<Knowledge>,
    lookup_ended: Condvar,
}

/// The newest head that any source knows.
#[derive(Clone)]
pub(crate) struct KnownHeads(Arc<Shared>);

impl KnownHeads {
    /// Reads the file, and starts to ask etcd.
    pub fn load(config: &Config) -> Result<Self> {
        let file = config.node.directory.join(FILE_NAME);
        let newest = std::fs::read(&file)
            .ok()
            .and_then(|json| KnownHead::parse(&json, file.display().to_string()));
        let knowledge = Mutex::new(Knowledge {
            newest,
            ..Knowledge::default()
        });
        let heads = Self(Arc::new(Shared {
            file,
            ledger: OnceLock::new(),
            knowledge,
            lookup_ended: Condvar::new(),
        }));
        if let Some(cluster) = &config.cluster {
            heads.ask_etcd_once(cluster)?;
        }
        Ok(heads)
    }

    /// Starts to ask etcd, unless it has answered since this process started.
    pub fn ask_etcd_once(&self, cluster: &ClusterConfig) -> Result<()> {
        if self.lock().has_read_etcd {
            return Ok(());
        }
        let key = EtcdKey::new(cluster)?;
        let heads = self.clone();
        self.look_up("etcd", move || heads.read_etcd(&key).map(|()| None));
        Ok(())
    }

    fn read_etcd(&self, key: &EtcdKey) -> Result<()> {
        self.add(key.read()?);
        self.lock().has_read_etcd = true;
        Ok(())
    }

    /// Starts to ask the archive whether the journal's timeline continues there.
    pub fn ask_archive(
        &self,
        backup: &BackupSettings,
        keys: &KeyRing,
        open_journal: impl FnOnce() -> Result<Arc<dyn BlockReader>> + Send + 'static,
    ) {
        let (backup, keys) = (backup.clone(), keys.clone());
        self.look_up("the archive", move || {
            let journal = open_journal()?;
            let found =
                archived_continuation(Arc::new(backup.open_store()?), &keys, &*journal, journal.head())?;
            Ok(found.and_then(|(chain, _)| {
                Some(KnownHead::new(
                    &chain.timeline().ledger,
                    chain.extent().last_readable?,
                    "the archive",
                ))
            }))
        });
    }

    fn look_up(
        &self,
        source: &'static str,
        find: impl FnOnce() -> Result<Option<KnownHead>> + Send + 'static,
    ) {
        let mut knowledge = self.lock();
        knowledge.open_lookups += 1;
        knowledge.lookups_end_at = Some(Instant::now() + LOOKUP_TIMEOUT);
        let heads = self.clone();
        std::thread::spawn(move || {
            match find() {
                Ok(head) => heads.add(head),
                Err(error) => {
                    tracing::info!(%error, source, "cannot compare the journal with its last known head")
                }
            }
            heads.lock().open_lookups -= 1;
            heads.0.lookup_ended.notify_all();
        });
    }

    fn lock(&self) -> MutexGuard<'_, Knowledge> {
        self.0.knowledge.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn add(&self, head: Option<KnownHead>) {
        let newest = &mut self.lock().newest;
        if head.as_ref().map(|it| it.time) > newest.as_ref().map(|it| it.time) {
            *newest = head;
        }
    }

    /// Adds the last block that the node has written or received, and returns it.
    pub fn observe(&self, node: &Node) -> Option<KnownHead> {
        let head = Some(node.written_head()).filter(|it| it.height > Height(0))?;
        if self.0.ledger.get().is_none() {
            let _ = self
                .0
                .ledger
                .set(archive::ledger_name(&*node.journal_reader()).ok()?);
        }
        let head = KnownHead::new(self.0.ledger.get()?, head, "this node");
        // A writer has passed the check, and may have discarded a head that lay in the future.
        let is_writer = !node.status().is_follower;
        if let Some(newest) = self
            .lock()
            .newest
            .as_mut()
            .filter(|it| is_writer && it.is_in_future())
        {
            newest.clone_from(&head);
        }
        self.add(Some(head.clone()));
        Some(head)
    }

    /// Waits for the lookups, if they have only just begun.
    pub fn newest(&self) -> Option<KnownHead> {
        let knowledge = self.lock();
        let timeout = knowledge
            .lookups_end_at
            .map_or(Duration::ZERO, |at| at.saturating_duration_since(Instant::now()));
        let waited = self
            .0
            .lookup_ended
            .wait_timeout_while(knowledge, timeout, |it| it.open_lookups > 0);
        waited.unwrap_or_else(PoisonError::into_inner).0.newest.clone()
    }

    /// The task that shares the head with the other members.
    pub fn etcd_task(&self, cluster: &ClusterConfig, node: &Node) -> Result<impl BackgroundTask + use<>> {
        Ok(EtcdTask {
            heads: self.clone(),
            node: node.clone(),
            key: EtcdKey::new(cluster)?,
            stored: None,
        })
    }
}

/// Keeps the file current. It never replaces a head with an older one.
pub(crate) struct HeadFileTask {
    heads: KnownHeads,
    node: Node,
    stored: Option<KnownHead>,
}

impl HeadFileTask {
    pub fn new(heads: &KnownHeads, node: &Node) -> Self {
        Self {
            heads: heads.clone(),
            node: node.clone(),
            stored: None,
        }
    }

    fn store(&mut self) {
        self.heads.observe(&self.node);
        let newest = self.heads.lock().newest.clone();
        if newest != self.stored {
            let json = format!("{:FILE_BYTES$}", serde_json::json!(newest).to_string());
            let file = std::fs::File::options()
                .write(true)
                .create(true)
                .truncate(false)
                .mode(0o600)
                .open(&self.heads.0.file);
            self.stored = newest.filter(|_| {
                file.and_then(|file| file.write_all_at(json.as_bytes(), 0))
                    .is_ok()
            });
        }
    }
}

impl BackgroundTask for HeadFileTask {
    const NAME: &'static str = "head-file";
    const ON_SHUTDOWN: OnShutdown = OnShutdown::Wait;

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        self.store();
        NextRun::polling(
            FILE_INTERVAL,
            self.stored.is_none() && self.heads.lock().newest.is_some(),
        )
    }

    fn finish(&mut self) {
        self.store();
    }
}

struct EtcdKey {
    client: etcd::Client,
    key: String,
    runtime: tokio::runtime::Runtime,
}

impl EtcdKey {
    fn new(cluster: &ClusterConfig) -> Result<Self> {
        let options = cluster.election_options()?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let client = runtime
            .block_on(async { etcd::Client::with_tls(&options.endpoints, ETCD_INTERVAL, &options.tls) })?;
        Ok(Self {
            client,
            key: format!("{}journal-head", options.key_prefix),
            runtime,
        })
    }

    fn read(&self) -> Result<Option<KnownHead>> {
        let response = self.runtime.block_on(
            self.client
                .range("read the journal's head", &etcd::key_range(&self.key)),
        )?;
        Ok(response
            .kvs
            .first()
            .and_then(|row| KnownHead::parse(&row.value, format!("the etcd key {}", self.key))))
    }

    fn write(&self, head: &KnownHead) -> Result<()> {
        let request = TxnRequest {
            compare: Vec::new(),
            success: vec![etcd::put(&self.key, serde_json::to_vec(head)?, None)],
        };
        Ok(self
            .runtime
            .block_on(self.client.txn("store the journal's head", request))
            .map(drop)?)
    }
}

/// The writer stores its head, and the others read it, so that a takeover needs no further request to etcd.
struct EtcdTask {
    heads: KnownHeads,
    node: Node,
    key: EtcdKey,
    stored: Option<KnownHead>,
}

impl BackgroundTask for EtcdTask {
    const NAME: &'static str = "head-etcd";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        if self.node.status().is_follower {
            let _ = self.heads.read_etcd(&self.key);
        } else if let Some(head) = self
            .heads
            .observe(&self.node)
            .filter(|it| self.stored.as_ref() != Some(it))
        {
            self.stored = self.key.write(&head).ok().map(|()| head);
            return NextRun::polling(ETCD_INTERVAL, self.stored.is_none());
        }
        NextRun::After(ETCD_INTERVAL)
    }
}
