//! The writer's thread in a cluster with regions: renews the permit, watches the partner's copy, validates a
//! failover, and hands over in a switchover.

use super::{CopyStatus, PatroniKeys, RecordStore, Region, StoreError, now};
use crate::MemberError;
use crate::member::is_new_error;
use crate::peer_client::new_event_loop;
use election::BootTime;
use futures::future::join_all;
use journal::Term;
use journal_postgres::{CopyWatch, PostgresOptions};
use ledger::Height;
use node::{Node, ReleaseGate, SystemClock};
use regions::{
    Failover, Pairing, Position, RENEWAL_INTERVAL, Record, RecordError, Validation, Writer, WriterAddress,
    copied_height,
};
use std::cell::RefCell;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// The head is observed at most this often, and at least every [`IDLE_INTERVAL`].
const BUSY_INTERVAL: Duration = Duration::from_millis(5);
const IDLE_INTERVAL: Duration = Duration::from_millis(100);
/// A writer whose append hangs for this long stops renewing, so that the partner can take over.
const APPEND_HANG: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long a switchover waits for the partner to copy the last blocks.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(8);

/// Reads the record before a term begins. If there is none, returns the one that this region would create.
pub(crate) fn read_record(region: &Region) -> Result<Record, MemberError> {
    new_event_loop()?.block_on(async {
        let options = &region.options;
        let store = RecordStore::new(&options.global_etcd, &options.tls, &options.ledger)?;
        if let Some((record, _)) = store.read().await? {
            return Ok(record);
        }
        let config = PatroniKeys::new(&options.local_etcd, &options.tls, &options.scope)?
            .config()
            .await?;
        let generation = config.and_then(|(config, _)| config.next_generation());
        Ok(Record::first(
            &options.own,
            generation.ok_or(StoreError::Missing)?,
        ))
    })
}

/// What the thread needs.
pub(crate) struct PermitTask {
    pub(crate) region: Arc<Region>,
    pub(crate) node: Node,
    pub(crate) postgres: PostgresOptions,
    pub(crate) address: WriterAddress,
    /// This shard's view of the record that allowed the term, with this term's primary.
    pub(crate) record: Record,
    pub(crate) stopping: Arc<AtomicBool>,
    pub(crate) requests_drained: Arc<AtomicBool>,
    /// Set when this writer can never get a permit again.
    pub(crate) has_ended: Arc<AtomicBool>,
}

/// The state that the thread's futures share.
struct Keeper<'a> {
    task: &'a PermitTask,
    gate: &'a ReleaseGate,
    store: RecordStore,
    writer: RefCell<Writer>,
    /// The height that each of the partner's servers holds.
    copies: RefCell<Vec<Option<Height>>>,
    validation: RefCell<Option<Validation>>,
}

impl PermitTask {
    /// Runs until the permit ends. The node must be the writer.
    pub(crate) fn run(self) {
        let result = new_event_loop().and_then(|runtime| Ok(runtime.block_on(self.keep_permit())?));
        if let Err(error) = result {
            tracing::warn!(code = "REG-0104", %error, "this node may no longer write");
        }
        self.node.release_gate().inspect(|gate| gate.close());
        self.has_ended.store(true, Ordering::Relaxed);
    }

    async fn keep_permit(&self) -> Result<(), StoreError> {
        let (options, head) = (&self.region.options, self.node.last_received_head());
        let partner = options.partner();
        let (address, position) = (self.address.clone(), position_of(&head));
        let keeper = Keeper {
            task: self,
            gate: self
                .node
                .release_gate()
                .expect("a member with regions has a gate"),
            store: RecordStore::new(&options.global_etcd, &options.tls, &options.ledger)?,
            writer: RefCell::new(Writer::new(
                &self.record,
                &partner.name,
                address,
                head.epoch,
                position,
                now(),
            )),
            copies: RefCell::new(vec![None; partner.postgres.len()]),
            validation: RefCell::default(),
        };
        let term = Term {
            epoch: head.epoch,
            writer: head.writer,
        };
        let (wanted, keeper) = (watch::Sender::new(head.height), &keeper);
        let watches = partner.postgres.iter().enumerate().map(async |(index, server)| {
            let copy_watch = CopyWatch {
                options: &self.postgres.connect,
                server,
                shard: self.postgres.shard,
                term,
                wanted: wanted.subscribe(),
                is_urgent: &|| keeper.gate.has_waiters(),
                report: &|height| keeper.note_copy(index, height),
            };
            copy_watch.run().await
        });
        tokio::select! {
            result = keeper.renew_until_handed_over() => result,
            never = keeper.follow_head(&wanted) => match never {},
            never = keeper.validate() => match never {},
            _ = join_all(watches) => unreachable!("a full region has a server, and its watch never ends"),
        }
    }
}

impl Keeper<'_> {
    /// Brings the writer's state up to date, and passes it to the gate.
    fn publish(&self) {
        let (node, now, copies) = (&self.task.node, now(), self.copies.borrow());
        let mut writer = self.writer.borrow_mut();
        writer.observe_head(position_of(&node.written_head()), now);
        let heights = copies.iter().flatten().map(|height| height.0);
        writer.observe_copied(copied_height(heights, self.task.region.options.copies), now);
        let state = writer.release_state(now);
        self.gate.update(state);
        if now < state.permit_until {
            node.allow_publishing(Height(writer.publishable_height()));
            self.task.region.freshness.record(BootTime::now());
        }
        self.task.region.status().copy = Some(CopyStatus {
            lag: writer.lag(now),
            lag_blocks: writer.head().height.saturating_sub(state.copied_height),
            responding_servers: copies.iter().flatten().count(),
        });
    }

    fn note_copy(&self, server: usize, height: Option<Height>) {
        if std::mem::replace(&mut self.copies.borrow_mut()[server], height) != height {
            self.publish();
        }
    }

    async fn follow_head(&self, wanted: &watch::Sender<Height>) -> Infallible {
        let mut durable = self.task.node.watch_height();
        loop {
            let height = *durable.borrow_and_update();
            self.publish();
            wanted.send_if_modified(|current| std::mem::replace(current, height) != height);
            sleep(BUSY_INTERVAL).await;
            let _ = timeout(IDLE_INTERVAL, durable.changed()).await;
        }
    }

    async fn renew_until_handed_over(&self) -> Result<(), StoreError> {
        let (mut known, mut last_error) = (None, String::new());
        loop {
            let started = Instant::now();
            let is_hanging = self
                .task
                .node
                .append_in_flight_for()
                .is_some_and(|time| time >= APPEND_HANG);
            // A writer that has stepped down still releases its last responses, under the permit that it has.
            if is_hanging || self.task.requests_drained.load(Ordering::Relaxed) {
                sleep(RETRY_DELAY).await;
                continue;
            }
            match self.renew(known.take()).await {
                Ok(Some((record, _))) if record.switchover_to.is_some() => return self.hand_over().await,
                Ok(Some(stored)) => {
                    self.wait_for_next_renewal(started + stored.0.renewal_interval())
                        .await;
                    // Another shard's writer has changed the record by now.
                    known = Some(stored).filter(|(record, _)| !record.has_added_shards());
                }
                Ok(None) => {}
                Err(error @ StoreError::Refused(_)) => return Err(error),
                Err(error) => {
                    if is_new_error(&mut last_error, &error) {
                        tracing::warn!(code = "REG-0105", %error, "cannot renew the permit to write");
                    }
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Returns early when the writer should change between paired and alone, or hand over. Writes between shards
    /// pause from the first shard's handover, so the others must not wait for their turn to renew.
    async fn wait_for_next_renewal(&self, due_at: Instant) {
        while Instant::now() < due_at && !self.writer.borrow().wants_renewal(now()) {
            sleep_until(due_at.min(Instant::now() + IDLE_INTERVAL)).await;
            if self.task.region.is_switching_over() {
                return;
            }
        }
    }

    /// The current record. Only the writer that is to create it may find none.
    async fn read(&self) -> Result<(Record, i64), StoreError> {
        match self.store.read().await? {
            Some(stored) => Ok(stored),
            None if self.task.record.epoch == 0 && self.task.region.shard == 0 => {
                Ok((self.task.record.clone(), 0))
            }
            None => Err(RecordError::Superseded.into()),
        }
    }

    /// The record to store. Shard 0's writer also decides which shards have a part in it.
    fn merge(&self, current: &Record, view: &Record) -> Record {
        let shard = self.task.region.shard;
        let mut merged = current.merged(shard, view);
        if shard == 0 {
            merged.drop_abandoned_shards(self.task.node.shard_count());
        }
        merged
    }

    /// Returns the stored record, or `None` if another change came first.
    async fn renew(&self, known: Option<(Record, i64)>) -> Result<Option<(Record, i64)>, StoreError> {
        let (current, revision) = match known {
            Some(known) => known,
            None => self.read().await?,
        };
        self.publish();
        let shard = self.task.region.shard;
        current.check_shard(shard)?;
        let mut renewal = self.writer.borrow_mut().renew(&current.for_shard(shard), now())?;
        self.publish();
        renewal.record.primary.clone_from(&self.task.record.primary);
        if let Some(validation) = &*self.validation.borrow() {
            renewal.record.set_validation(current.generation, validation);
        }
        let merged = self.merge(&current, &renewal.record);
        let Some(revision) = self.store.swap(revision, &merged).await? else {
            return Ok(None);
        };
        self.writer.borrow_mut().confirm(&renewal);
        self.publish();
        match (current.pairing, merged.pairing) {
            (Pairing::Paired, Pairing::Alone) => {
                tracing::error!(
                    code = "REG-0106",
                    "the partner region receives no blocks; continuing alone"
                );
            }
            (Pairing::Alone, Pairing::Paired) => tracing::info!("the regions are paired"),
            _ => {}
        }
        Ok(Some((merged, revision)))
    }

    /// Stops writing, and records that the partner may take over. If that fails, another node of this region
    /// becomes the writer.
    async fn hand_over(&self) -> Result<(), StoreError> {
        tracing::info!("handing over to the partner region");
        self.task.stopping.store(true, Ordering::Relaxed);
        let node = self.task.node.clone();
        // A panic there has already terminated the process.
        let _ = tokio::task::spawn_blocking(move || node.drain_requests()).await;
        let shard = self.task.region.shard;
        let attempts = async {
            loop {
                let (current, revision) = self.read().await?;
                self.publish();
                let handed = self
                    .writer
                    .borrow_mut()
                    .hand_over(&current.for_shard(shard), now())?;
                match handed {
                    Some(record) => {
                        self.gate.close();
                        if self
                            .store
                            .swap(revision, &self.merge(&current, &record))
                            .await?
                            .is_some()
                        {
                            tracing::info!("the partner region holds every block of this shard");
                            return Ok(());
                        }
                    }
                    None => sleep(BUSY_INTERVAL).await,
                }
            }
        };
        let result = timeout(HANDOVER_TIMEOUT, attempts).await;
        self.task.requests_drained.store(true, Ordering::Relaxed);
        result.unwrap_or(Err(RecordError::NotPaired.into()))
    }

    /// Checks the ledger if this generation's failover has no validation yet.
    async fn validate(&self) -> Infallible {
        while let Some(failover) = self.task.record.unvalidated_failover().cloned() {
            let node = self.task.node.clone();
            if let Ok(Some(validation)) =
                tokio::task::spawn_blocking(move || validate(&node, &failover)).await
            {
                if !validation.has_passed() {
                    tracing::error!(
                        code = "REG-0107",
                        ?validation,
                        "the region failover failed its validation"
                    );
                }
                *self.validation.borrow_mut() = Some(validation);
                break;
            }
            sleep(RENEWAL_INTERVAL).await;
        }
        std::future::pending().await
    }
}

/// Finds the last block of the previous generations, and checks the balances. Returns `None` if the journal cannot
/// be read now. Blocking.
fn validate(node: &Node, failover: &Failover) -> Option<Validation> {
    let (journal, mut surviving) = (node.journal_reader(), Position::default());
    // Epochs never decrease along the journal, so this is a binary search.
    let mut first_new_height = node.last_received_height().0;
    while surviving.height + 1 < first_new_height {
        let block = journal
            .read(Height(surviving.height.midpoint(first_new_height)))
            .ok()?;
        match block.epoch <= failover.previous_epoch {
            true => surviving = position_of(&journal::Head::from_block(&block)),
            false => first_new_height = block.height.0,
        }
    }
    Some(Validation {
        is_balanced: node.check_balances().ok()?.unbalanced.is_empty(),
        has_copied_blocks: surviving.height >= failover.copied_height,
        finished_ns: SystemClock::wall_clock_now().0,
        surviving,
    })
}

fn position_of(head: &journal::Head) -> Position {
    Position {
        height: head.height.0,
        time_ns: head.timestamp.0,
    }
}
