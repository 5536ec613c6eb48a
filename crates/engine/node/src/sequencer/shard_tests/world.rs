//! Real sequencers and journals on one thread. A seed chooses which shard commits, receives or crashes next.

use crate::inbox::QueuedWrite;
use crate::recovery::{OpenJournal, apply_block};
use crate::reply::{PendingReply, ReplySender};
use crate::sequencer::Sequencer;
use crate::{NodeOptions, Reply, Request, RequestBody, Share, SubmitError};
use faulty_storage::FaultyStorage;
use journal::{Journal, Term};
use ledger::{ActorId, Height, NoArchive, TimestampNs};
use shards::{Command, Prefix, ShardId};
use state::State;
use std::sync::Arc;
use std::time::Instant;
use storage::Storage;

pub const SECOND_NS: u64 = 1_000_000_000;

fn prefix(number: usize) -> Prefix {
    Prefix::new(0xA0_0000_0000 + number as u64).unwrap()
}

pub fn id_on(shard: usize, number: u128) -> u128 {
    if shard == 0 {
        number
    } else {
        prefix(shard).id(number)
    }
}

struct Shard {
    sequencer: Sequencer<NoArchive>,
    options: NodeOptions,
    journal: Box<dyn Journal>,
    term: Term,
}

pub struct World {
    shards: Vec<Shard>,
    pub now: TimestampNs,
    /// The shard that does nothing, and that the others know to be unreachable.
    pub down: Option<usize>,
    random: u64,
}

fn recover(journal: &dyn Journal, options: &NodeOptions) -> Sequencer<NoArchive> {
    let (mut state, head) = (State::default(), journal.head().height);
    for height in 1..=head.0 {
        let block = journal.reader().read(Height(height)).unwrap();
        apply_block(&mut state, &NoArchive, &block, &mut Vec::new()).unwrap();
    }
    if let Some(shards) = state.shards() {
        assert_eq!(shards::Shards::decode(&shards.encode()).as_ref(), Ok(shards));
    }
    Sequencer::new(state, NoArchive, head, Default::default(), options)
}

impl World {
    pub fn new(count: usize, seed: u64) -> Self {
        let now = TimestampNs(1_000 * SECOND_NS);
        let start = |number| {
            let mut options = NodeOptions::new("/data");
            options.segment_bytes = 64 << 10;
            options.block_events_max = if seed.is_multiple_of(3) { 8 } else { 8_190 };
            let storage: Arc<dyn Storage> = Arc::new(FaultyStorage::new(1));
            let mut journal = OpenJournal::local(&storage, &options).unwrap().journal;
            // Only the journal of shard 0 creates its own keys.
            options.shard = number;
            let term = journal.begin_term(journal::WriterId(1), now).unwrap();
            Shard {
                sequencer: recover(&*journal, &options),
                options,
                journal,
                term,
            }
        };
        let mut world = Self {
            shards: (0..count as u32).map(start).collect(),
            now,
            down: None,
            random: seed,
        };
        let added = (1..count).flat_map(|it| {
            [
                Command::ReservePrefix(Some(prefix(it))),
                Command::AddShard(prefix(it)),
            ]
        });
        for step in (count > 1)
            .then(|| Command::Start(prefix(0)))
            .into_iter()
            .chain(added)
        {
            world.call(0, RequestBody::Shards(vec![step])).unwrap();
        }
        world
    }

    pub fn below(&mut self, end: usize) -> usize {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) as usize % end
    }

    /// An unsharded ledger stands for every shard.
    pub fn state(&self, shard: usize) -> &State {
        &self.shards[shard % self.shards.len()].sequencer.state
    }

    fn sequencer(&mut self, shard: usize) -> &mut Sequencer<NoArchive> {
        let count = self.shards.len();
        let sequencer = &mut self.shards[shard % count].sequencer;
        sequencer.outages.unreachable = Vec::from_iter(self.down.map(|it| ShardId(it as u32)));
        sequencer
    }

    pub fn submit(&mut self, shard: usize, body: RequestBody) -> PendingReply {
        let (reply, pending) = ReplySender::new(Instant::now());
        let write = QueuedWrite {
            share: Share::default(),
            events: body.events(),
            request: Request {
                actor: ActorId(0),
                body,
                deadline: None,
            },
            preconditions: None,
            reply,
        };
        let now = self.now;
        self.sequencer(shard)
            .apply_write(now, Instant::now(), write)
            .unwrap();
        pending
    }

    pub fn call(&mut self, shard: usize, body: RequestBody) -> Result<Reply, SubmitError> {
        let mut reply = self.submit(shard, body);
        self.settle();
        reply.try_recv().expect("the request is answered")
    }

    /// Returns whether there was a block.
    pub fn commit(&mut self, shard: usize) -> bool {
        self.now.0 += 10_000;
        let now = self.now;
        let sequencer = self.sequencer(shard);
        sequencer.expire_holds(now).unwrap();
        sequencer.apply_scheduled(now).unwrap();
        sequencer.resume_waiting_writes(now, Instant::now()).unwrap();
        let Some(mut batch) = sequencer.seal(now, None).unwrap() else {
            return false;
        };
        let shard = &mut self.shards[shard];
        shard.journal.append(shard.term, &mut batch.draft).unwrap();
        shard.sequencer.mark_durable(batch.height);
        batch.send_replies();
        true
    }

    /// Delivers up to `limit` final messages, and returns whether there were any.
    pub fn deliver(&mut self, from: usize, to: usize, limit: usize) -> bool {
        let sender = &self.shards[from].sequencer;
        let final_through = match sender.open_block_has_entries() {
            true => TimestampNs(sender.open_block.first_timestamp.0 - 1),
            false => sender.state.last_timestamp(),
        };
        let received = self
            .state(to)
            .shards()
            .map_or(0, |it| it.receipt(ShardId(from as u32)).position.number);
        let messages = sender
            .state
            .shards()
            .into_iter()
            .flat_map(|it| it.outgoing(ShardId(to as u32), received, final_through));
        let steps: Vec<_> = messages.take(limit).map(Command::Deliver).collect();
        if steps.is_empty() {
            return false;
        }
        drop(self.submit(to, RequestBody::Shards(steps)));
        true
    }

    /// Loses the open block and all waiting requests.
    pub fn crash(&mut self, shard: usize) {
        let shard = &mut self.shards[shard];
        shard.sequencer = recover(&*shard.journal, &shard.options);
    }

    pub fn tick(&mut self, shard: usize) {
        drop(self.submit(shard, RequestBody::Shards(vec![Command::Tick])));
    }

    pub fn random_step(&mut self, never_crashes: Option<usize>) {
        let (shard, other) = (self.below(self.shards.len()), self.below(self.shards.len()));
        match self.below(100) {
            0..2 if never_crashes != Some(shard) => self.crash(shard),
            2..4 => {
                self.now.0 += shards::VOTE_TIMEOUT_NS;
                self.tick(shard);
            }
            0..40 => _ = self.commit(shard),
            limit => _ = self.deliver(other, shard, 1 + limit % 4),
        }
    }

    /// Runs the shards that are up until nothing happens.
    pub fn settle(&mut self) {
        let running: Vec<_> = (0..self.shards.len())
            .filter(|it| self.down != Some(*it))
            .collect();
        for _ in 0..2_000 {
            let mut is_busy = false;
            for &shard in &running {
                is_busy |= self.commit(shard);
                for &peer in &running {
                    is_busy |= self.deliver(shard, peer, usize::MAX);
                }
            }
            if !is_busy {
                return;
            }
        }
        panic!("the shards never come to rest");
    }

    /// Requires that nothing is in progress, and that each journal replays to the same state.
    pub fn assert_at_rest(&self) {
        for shard in &self.shards {
            let (work, shards) = (&shard.sequencer.cross_shard, shard.sequencer.shards());
            assert!(work.order.is_empty() && work.waiting.is_empty() && work.jobs.is_empty());
            assert_eq!(
                [
                    work.held_events,
                    shards.open_attempts(),
                    shards.in_doubt().count(),
                    shards.granted_pins().count()
                ],
                [0; 4]
            );
            assert_eq!(recover(&*shard.journal, &shard.options).shards(), shards);
        }
    }
}
