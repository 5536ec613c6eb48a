//! Limits the `bulk` events that wait for the link to about what it carries in a second.
//!
//! The lag alone reacts too late: before it shows, a fast writer has queued minutes of work for a slow link, and
//! every `region` write waits behind that.

use crate::{LAG_MAX, ReleaseState};
use std::collections::VecDeque;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(1);
/// The window of an idle link.
const EVENTS_MIN: usize = 1_000;
/// A write is assumed to be durable this long after its admission.
const COMMIT_TIME: Duration = Duration::from_millis(100);

/// The `bulk` writes of one writer.
#[derive(Debug, Default)]
pub struct BulkWindow {
    uncopied: EventQueue,
    recently_copied: EventQueue,
}

#[derive(Debug, Default)]
struct EventQueue {
    entries: VecDeque<Entry>,
    events: usize,
}

#[derive(Debug)]
struct Entry {
    until: Duration,
    events: usize,
}

impl EventQueue {
    fn push(&mut self, events: usize, until: Duration) {
        if events > 0 {
            self.events += events;
            self.entries.push_back(Entry { until, events });
        }
    }

    /// Returns the number of events that were removed.
    fn expire(&mut self, time: Duration) -> usize {
        let before = self.events;
        while let Some(entry) = self.entries.pop_front_if(|it| it.until < time) {
            self.events -= entry.events;
        }
        before - self.events
    }
}

impl BulkWindow {
    /// Notes the copy's progress. Call it with every new state.
    pub fn observe(&mut self, state: &ReleaseState, now: Duration) {
        let copied = self.uncopied.expire(state.local_until.saturating_sub(LAG_MAX));
        self.recently_copied.push(copied, now + PERIOD);
        self.recently_copied.expire(now);
    }

    /// Returns whether the write fits, and counts it if so. One write may exceed the window.
    pub fn admit(&mut self, state: &ReleaseState, events: usize, now: Duration) -> bool {
        if state.is_alone {
            return true;
        }
        let fits = self.uncopied.events < self.recently_copied.events.max(EVENTS_MIN);
        if fits {
            self.uncopied.push(events, now + COMMIT_TIME);
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unlimited_demand_uses_the_link_and_keeps_its_queue_short() {
        const STEP: Duration = Duration::from_millis(10);
        const STEPS: u32 = 3_000;
        for steps_per_write in [1, 20, 150] {
            let mut window = BulkWindow::default();
            let mut link = VecDeque::new();
            let mut carried = 0;
            for step in 0..STEPS {
                let now = STEP * step;
                if step.is_multiple_of(steps_per_write) && link.pop_front().is_some() {
                    carried += 1;
                }
                let oldest = link.front().copied().unwrap_or(now);
                assert!(now - oldest < 3 * PERIOD, "{steps_per_write}: {now:?}");
                let state = ReleaseState {
                    local_until: oldest + LAG_MAX,
                    ..ReleaseState::default()
                };
                window.observe(&state, now);
                while window.admit(&state, EVENTS_MIN, now) {
                    link.push_back(now);
                }
            }
            assert!(
                carried > STEPS / steps_per_write / 2,
                "{steps_per_write}: {carried}"
            );
        }
    }
}
