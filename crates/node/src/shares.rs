//! How callers share a node that is asked for more than it can do. Owns: whose writes wait, whose turn it is, and who is refused
//! when the queue is full. Must not: know a key; the edge makes a number of it.
//!
//! Work is counted in events: whoever sends many waits longer, and whoever sends few goes between. While there is room nobody is
//! held back. Two callers may fall on one number by chance; then these two share as one.

use crate::inbox::Write;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};

/// How many shares there are; the first is the node's own.
const SHARES: usize = 1_024;
/// What an empty queue of one share may keep of its memory, in writes.
const SPARE_WRITES: usize = 1_024;
/// Events that one share may still have applied while all others wait for the index, each time that it falls behind. A flood has had
/// them at once; whoever sends hundreds a second notices nothing for many seconds.
const LIGHT_EVENTS_MAX: usize = 4_096;
/// The same for all shares together: so much further the index may fall behind.
const LIGHT_EVENTS_OF_ALL: usize = 65_536;

/// On whose account a write waits. Default: the node's own, which goes before the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Share(u16);

impl Share {
    /// That of a caller, from an even hash of what they are known by.
    #[must_use]
    pub fn of(hash: u64) -> Self {
        let number = 1 + hash % (SHARES as u64 - 1);
        Self(u16::try_from(number).expect("there are fewer shares"))
    }

    fn index(self) -> usize {
        self.0.into()
    }
}

/// Requests and events that wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    pub requests: usize,
    pub events: usize,
}

/// How much waits on whose account, for the door of the queue. Every write is counted in and out, without a lock.
pub struct Loads {
    shares: Box<[[AtomicUsize; 2]]>,
    /// Of all of them.
    all: [AtomicUsize; 2],
    /// How many of them have anything waiting.
    busy: AtomicUsize,
}

impl Default for Loads {
    fn default() -> Self {
        Self {
            shares: (0..SHARES).map(|_| Default::default()).collect(),
            all: Default::default(),
            busy: AtomicUsize::new(0),
        }
    }
}

impl Loads {
    pub fn add(&self, share: Share, events: usize) {
        let [requests_of_all, events_of_all] = &self.all;
        requests_of_all.fetch_add(1, Ordering::Relaxed);
        events_of_all.fetch_add(events, Ordering::Relaxed);
        let [requests_of, events_of] = &self.shares[share.index()];
        events_of.fetch_add(events, Ordering::Relaxed);
        if requests_of.fetch_add(1, Ordering::Relaxed) == 0 {
            self.busy.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The whole queue first: so a flood never seems to have room left that others would then miss.
    pub fn remove(&self, share: Share, events: usize) {
        let [requests_of_all, events_of_all] = &self.all;
        requests_of_all.fetch_sub(1, Ordering::Relaxed);
        events_of_all.fetch_sub(events, Ordering::Relaxed);
        let [requests_of, events_of] = &self.shares[share.index()];
        events_of.fetch_sub(events, Ordering::Relaxed);
        if requests_of.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.busy.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// What waits on all accounts.
    pub fn all(&self) -> Load {
        load(&self.all)
    }

    /// What waits on one account, and how many accounts share the queue, this one included.
    pub fn of(&self, share: Share) -> (Load, usize) {
        let load = load(&self.shares[share.index()]);
        let busy = self.busy.load(Ordering::Relaxed) + usize::from(load.requests == 0);
        // Writes are counted out meanwhile.
        (load, busy.max(1))
    }
}

fn load([requests, events]: &[AtomicUsize; 2]) -> Load {
    Load {
        requests: requests.load(Ordering::Relaxed),
        events: events.load(Ordering::Relaxed),
    }
}

/// Writes that wait for the sequencer. Those of one share leave in the order in which they came; among the shares goes first who
/// had least (self-clocked fair queueing).
pub struct FairQueue {
    shares: Box<[VecDeque<(u64, Write)>]>,
    /// Of each share that has anything: when its first write is done, in events of everybody's work.
    turns: BinaryHeap<Reverse<(u64, Share)>>,
    /// As far as the work has come, by the same measure.
    done: u64,
    light: Light,
}

/// What was taken up since the index fell behind.
#[derive(Default)]
struct Light {
    /// Turns of shares that have had what they may have.
    held: Vec<Reverse<(u64, Share)>>,
    events: HashMap<Share, usize>,
    events_of_all: usize,
}

impl Default for FairQueue {
    fn default() -> Self {
        Self {
            shares: (0..SHARES).map(|_| VecDeque::new()).collect(),
            turns: BinaryHeap::new(),
            done: 0,
            light: Light::default(),
        }
    }
}

impl FairQueue {
    pub fn push(&mut self, write: Write) {
        let share = write.share;
        let queue = &mut self.shares[share.index()];
        let begins = queue.back().map_or(self.done, |(ends, _)| *ends);
        // The node's own work takes no time by this measure: so it is always the next.
        let ends = begins
            + if share == Share::default() {
                0
            } else {
                write.events as u64
            };
        if queue.is_empty() {
            self.turns.push(Reverse((ends, share)));
        }
        queue.push_back((ends, write));
    }

    pub fn pop(&mut self) -> Option<Write> {
        if self.light.events_of_all > 0 || !self.light.held.is_empty() {
            let light = std::mem::take(&mut self.light);
            self.turns.extend(light.held);
        }
        let turn = self.turns.pop()?;
        Some(self.take(turn))
    }

    /// The next write of somebody who sends little: for while the others wait for the index.
    pub fn pop_light(&mut self) -> Option<Write> {
        while let Some(turn) = self.turns.pop() {
            let Reverse((_, share)) = turn;
            let (_, first) = self.shares[share.index()]
                .front()
                .expect("whoever has a turn has a write");
            let events = self.light.events.entry(share).or_default();
            let (of_share, of_all) = (*events + first.events, self.light.events_of_all + first.events);
            if of_share <= LIGHT_EVENTS_MAX && of_all <= LIGHT_EVENTS_OF_ALL {
                (*events, self.light.events_of_all) = (of_share, of_all);
                return Some(self.take(turn));
            }
            self.light.held.push(turn);
        }
        None
    }

    fn take(&mut self, Reverse((ends, share)): Reverse<(u64, Share)>) -> Write {
        self.done = self.done.max(ends);
        let queue = &mut self.shares[share.index()];
        let (_, write) = queue.pop_front().expect("whoever has a turn has a write");
        match queue.front() {
            Some((ends, _)) => self.turns.push(Reverse((*ends, share))),
            None => queue.shrink_to(SPARE_WRITES),
        }
        write
    }

    pub fn is_empty(&self) -> bool {
        !self.has_light() && self.light.held.is_empty()
    }

    /// Whether [`Self::pop_light`] may have more, once it has been asked.
    pub fn has_light(&self) -> bool {
        !self.turns.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answer::ReplySender;
    use crate::bounds::LiveBounds;
    use crate::inbox::Inbox;
    use crate::{Bounds, Request, RequestBody};
    use ledger::{ActorId, TransferId};
    use std::sync::Arc;
    use std::time::Instant;

    /// A write of so many events, told by its number.
    fn write(share: Share, number: u128, events: usize) -> Write {
        Write {
            share,
            events,
            request: Request {
                actor: ActorId(number),
                body: RequestBody::CancelScheduled(vec![TransferId(1); events]),
                deadline: None,
            },
            preconditions: None,
            reply: ReplySender::new(Instant::now()).0,
        }
    }

    fn order(queue: &mut FairQueue) -> Vec<u128> {
        std::iter::from_fn(|| queue.pop())
            .map(|write| write.request.actor.0)
            .collect()
    }

    #[test]
    fn whoever_sends_little_goes_between_the_writes_of_a_flood() {
        let (flood, light) = (Share::of(1), Share::of(2));
        let mut queue = FairQueue::default();
        (0..4).for_each(|number| queue.push(write(flood, number, 100)));
        (10..13).for_each(|number| queue.push(write(light, number, 40)));
        queue.push(write(Share::default(), 20, 8_000));
        assert_eq!(order(&mut queue), [20, 10, 11, 0, 12, 1, 2, 3]);
        assert!(queue.is_empty());
    }

    #[test]
    fn nobody_saves_up_turns_and_each_callers_writes_keep_their_order() {
        let (one, other) = (Share::of(1), Share::of(2));
        let mut queue = FairQueue::default();
        (0..50).for_each(|number| queue.push(write(one, number, 10)));
        assert_eq!(order(&mut queue), (0..50).collect::<Vec<_>>());
        (0..3).for_each(|number| queue.push(write(one, number, 10)));
        (10..13).for_each(|number| queue.push(write(other, number, 10)));
        assert_eq!(order(&mut queue), [0, 10, 1, 11, 2, 12]);
    }

    #[test]
    fn while_the_index_is_behind_a_flood_waits_and_others_go_on_within_bounds() {
        let (flood, light) = (Share::of(1), Share::of(2));
        let mut queue = FairQueue::default();
        (0..20).for_each(|number| queue.push(write(flood, number, 1_000)));
        (100..110).for_each(|number| queue.push(write(light, number, 1)));
        let mut taken: Vec<u128> = std::iter::from_fn(|| queue.pop_light())
            .map(|write| write.request.actor.0)
            .collect();
        taken.sort_unstable();
        assert_eq!(
            taken,
            [0, 1, 2, 3, 100, 101, 102, 103, 104, 105, 106, 107, 108, 109]
        );
        assert!(!queue.has_light() && !queue.is_empty());
        queue.push(write(flood, 20, 1));
        queue.push(write(light, 110, 1));
        assert_eq!(queue.pop_light().map(|write| write.request.actor.0), Some(110));
        assert!(queue.pop_light().is_none());
        // Many together have a bound as well.
        (3..103).for_each(|share| queue.push(write(Share::of(share), 200, 1_000)));
        assert_eq!(std::iter::from_fn(|| queue.pop_light()).count(), 61);
        // It has caught up: all go on in their order, and then have as much again.
        assert_eq!(order(&mut queue).len(), 17 + 39);
        assert!(queue.is_empty());
        queue.push(write(flood, 21, 1_000));
        assert!(queue.pop_light().is_some());
    }

    #[test]
    fn what_waits_is_counted_by_share() {
        let (one, other) = (Share::of(1), Share::of(2));
        let loads = Loads::default();
        loads.add(one, 5);
        loads.add(one, 7);
        let waiting = Load {
            requests: 2,
            events: 12,
        };
        assert_eq!(loads.of(one), (waiting, 1));
        assert_eq!(loads.of(other), (Load::default(), 2), "it would be the second");
        loads.remove(one, 5);
        loads.remove(one, 7);
        assert_eq!(loads.of(other), (Load::default(), 1));
    }

    #[test]
    fn a_flood_is_refused_before_others_are() {
        let bounds = Bounds {
            queue_requests_max: 1_000,
            queue_events_max: 100,
            overload_retry_ms: 1,
            index_lag_rows_max: 1,
            slow_block_ms: 100,
        };
        // Nobody takes anything out of it.
        let inbox = Inbox::<()>::new(Arc::new(LiveBounds::new(&bounds)));
        let ask = |share, events| {
            let request = write(share, 1, events).request;
            inbox.submit_for(share, request, None).is_ok()
        };
        let (flood, light, third) = (Share::of(1), Share::of(2), Share::of(3));
        assert_eq!(
            (0..20).filter(|_| ask(flood, 10)).count(),
            10,
            "alone it has it all"
        );
        assert_eq!((0..20).filter(|_| ask(light, 10)).count(), 5, "half of it");
        assert!(!ask(flood, 1));
        assert_eq!((0..20).filter(|_| ask(third, 10)).count(), 3, "a third");
        assert_eq!(inbox.queued(), (18, 180));
        // What the sequencer takes up of the flood makes room for others, not for twice the flood.
        (0..10).for_each(|_| inbox.taken_up(&write(flood, 1, 10)));
        assert_eq!(inbox.queued(), (8, 80));
        while ask(flood, 10) {}
        assert!(ask(Share::of(4), 10), "whoever comes with little");
    }
}
