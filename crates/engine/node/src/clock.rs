//! The node's time source, and the only place where the node reads the system's clocks.
//!
//! A forward jump of the wall clock would expire holds irreversibly. The node's time therefore advances with
//! the monotonic clock and slews towards the wall clock by at most [`SLEW_PER_MILLE`]. A jump is reported,
//! not followed.
//!
//! After a large step, or a long gap between the journal and a start, the wall clock is *in doubt*. The node's time then
//! ignores it, until it is plausible again or the kernel, the peers or an operator confirm it.

use crate::kernel_clock;
use ledger::TimestampNs;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The maximum slew rate towards the wall clock, in thousandths of the elapsed time.
pub const SLEW_PER_MILLE: i128 = 5;

/// A difference between the wall clock and node time above this threshold is reported as a jump.
pub const JUMP_THRESHOLD: Duration = Duration::from_millis(500);

/// The default for the longest gap that needs no confirmation.
pub const CLOCK_GAP_MAX: Duration = Duration::from_hours(35 * 24);

/// A larger step of the wall clock puts it in doubt.
const STEP_MAX_NS: u128 = 600_000_000_000;

/// The sequencer's time source.
pub trait Clock: Send + Sync + 'static {
    /// Nanoseconds since the Unix epoch. The value never decreases.
    fn now(&self) -> TimestampNs;

    /// The monotonic time that request deadlines are compared with.
    fn instant(&self) -> Instant {
        Instant::now()
    }
}

/// The system clock, with jumps smoothed by slewing.
#[derive(Debug)]
pub struct SystemClock {
    state: Mutex<ClockReading>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Doubt {
    /// `step_ns` is the part of the gap that an earlier process saw as a step. The rest may really have passed.
    Gap {
        step_ns: u64,
    },
    Step,
}

#[derive(Clone, Copy, Debug)]
struct ClockReading {
    instant: Instant,
    time_ns: u64,
    /// The last wall-clock time.
    wall_ns: u64,
    /// The last known value of [`kernel_clock::suspended_ns`].
    suspended_ns: i128,
    /// After a confirmed step back, the node's time stands still here.
    floor_ns: u64,
    doubt: Option<Doubt>,
    /// Set unless peers check the clock.
    gap_max_ns: Option<u64>,
    is_disputed: bool,
    steps: u64,
}

impl ClockReading {
    fn advance(&mut self, elapsed_ns: u64, wall_ns: u64, suspended_ns: impl Fn() -> i128) {
        let mut step_ns = i128::from(wall_ns) - i128::from(self.wall_ns) - i128::from(elapsed_ns);
        if step_ns.unsigned_abs() > JUMP_THRESHOLD.as_nanos() {
            let before = std::mem::replace(&mut self.suspended_ns, suspended_ns());
            step_ns -= self.suspended_ns - before;
        }
        if step_ns.unsigned_abs() > STEP_MAX_NS {
            self.doubt.get_or_insert(Doubt::Step);
        }
        self.wall_ns = wall_ns;
        self.time_ns = match self.doubt {
            None => slew(self.time_ns, elapsed_ns, wall_ns),
            Some(_) => self.time_ns + elapsed_ns,
        };
        let offset_ns = self.time_ns.abs_diff(wall_ns);
        match self.doubt {
            // A start with this clock would have adopted it.
            Some(Doubt::Gap { .. }) if Some(offset_ns) <= self.gap_max_ns => self.follow_wall_clock(),
            Some(Doubt::Step) if u128::from(offset_ns) <= STEP_MAX_NS => self.doubt = None,
            _ => {}
        }
    }

    fn follow_wall_clock(&mut self) {
        self.floor_ns = self.floor_ns.max(self.time_ns);
        self.time_ns = self.wall_ns;
        self.doubt = None;
        self.steps += 1;
    }

    fn latest_possible_ns(&self) -> u64 {
        match self.doubt {
            None => self.wall_ns,
            Some(Doubt::Step) => self.time_ns,
            Some(Doubt::Gap { step_ns }) => self.time_ns.max(self.wall_ns.saturating_sub(step_ns)),
        }
    }

    fn offset(&self) -> Duration {
        Duration::from_nanos(self.time_ns.abs_diff(self.wall_ns))
    }

    fn is_synchronized(&self) -> bool {
        kernel_clock::synchronized_time_s().is_some_and(|it| it.abs_diff(self.wall_ns / 1_000_000_000) <= 1)
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        let wall_ns = wall_clock_ns();
        Self {
            state: Mutex::new(ClockReading {
                instant: Instant::now(),
                time_ns: wall_ns,
                wall_ns,
                suspended_ns: kernel_clock::suspended_ns(),
                floor_ns: 0,
                doubt: None,
                gap_max_ns: None,
                is_disputed: false,
                steps: 0,
            }),
        }
    }
}

impl SystemClock {
    /// The machine's raw wall-clock time.
    #[must_use]
    pub fn wall_clock_now() -> TimestampNs {
        TimestampNs(wall_clock_ns())
    }

    /// The clock of a command that continues a journal whose last entry has this time.
    #[must_use]
    pub fn after(head: TimestampNs) -> Self {
        let clock = Self::default();
        clock.compare_with_journal(head, CLOCK_GAP_MAX, Duration::ZERO);
        clock
    }

    fn read(&self) -> MutexGuard<'_, ClockReading> {
        let mut reading = self.state.lock().expect("the clock lock is not poisoned");
        let instant = Instant::now();
        let elapsed = instant - std::mem::replace(&mut reading.instant, instant);
        reading.advance(
            saturating_nanos(elapsed),
            wall_clock_ns(),
            kernel_clock::suspended_ns,
        );
        reading
    }

    /// Continues from the journal's head if the wall clock is further than `gap_max` from it. Of several journals, the
    /// first raises the doubt and the newest sets the time.
    pub(crate) fn compare_with_journal(&self, head: TimestampNs, gap_max: Duration, known_step: Duration) {
        let (mut reading, gap_max_ns) = (self.read(), saturating_nanos(gap_max));
        let is_first = reading.gap_max_ns.is_none();
        reading.gap_max_ns.get_or_insert(gap_max_ns);
        if matches!(reading.doubt, Some(Doubt::Gap { .. })) {
            reading.time_ns = reading.time_ns.max(head.0);
        } else if is_first
            && head.0 > 0
            && head.0.abs_diff(reading.wall_ns) > gap_max_ns
            && !reading.is_synchronized()
        {
            reading.time_ns = head.0;
            reading.doubt = Some(Doubt::Gap {
                step_ns: saturating_nanos(known_step),
            });
        }
    }

    /// The absolute difference between this clock and the wall clock.
    #[must_use]
    pub fn wall_clock_offset(&self) -> Duration {
        self.read().offset()
    }

    /// Whether the wall clock awaits a confirmation. Nothing may then be destroyed because of its age.
    #[must_use]
    pub fn is_in_doubt(&self) -> bool {
        self.read().doubt.is_some()
    }

    /// How far a step has put the wall clock ahead, unless peers check it.
    pub(crate) fn doubted_lead(&self) -> Option<Duration> {
        let reading = self.read();
        let lead_ns = reading.wall_ns.saturating_sub(reading.latest_possible_ns());
        (lead_ns > 0 && reading.gap_max_ns.is_some()).then(|| Duration::from_nanos(lead_ns))
    }

    /// The time by which a credential's expiry is judged. It ignores a doubted step, but counts a gap that may be real.
    #[must_use]
    pub fn latest_possible_now(&self) -> TimestampNs {
        TimestampNs(self.read().latest_possible_ns())
    }

    /// The wall-clock time, or this clock's while that is in doubt.
    #[must_use]
    pub fn trusted_now(&self) -> TimestampNs {
        let reading = self.read();
        TimestampNs(if reading.doubt.is_some() {
            reading.time_ns
        } else {
            reading.wall_ns
        })
    }

    /// Follows the wall clock at once. Returns false, and changes nothing, while the peers dispute it.
    pub fn confirm(&self) -> bool {
        let mut reading = self.read();
        if !reading.is_disputed && reading.offset() > JUMP_THRESHOLD {
            reading.follow_wall_clock();
        }
        !reading.is_disputed
    }

    /// Records whether the wall clock is ahead of those of a majority.
    pub fn set_disputed(&self, is_disputed: bool) {
        self.read().is_disputed = is_disputed;
    }

    pub(crate) fn confirm_if_synchronized(&self) {
        let mut reading = self.read();
        if reading.gap_max_ns.is_some() && reading.doubt.is_some() && reading.is_synchronized() {
            reading.follow_wall_clock();
        }
    }

    /// How often this clock has been stepped.
    pub(crate) fn steps(&self) -> u64 {
        self.read().steps
    }

    /// Resets the clock to the wall clock, or to `upper_bound` if that is earlier, and slews from there. Call
    /// this just before a term starts.
    pub fn reset(&self, upper_bound: Option<TimestampNs>) {
        let mut reading = self.read();
        reading.time_ns = upper_bound.map_or(reading.wall_ns, |it| it.0.min(reading.wall_ns));
        reading.floor_ns = 0;
        reading.doubt = None;
    }
}

impl Clock for SystemClock {
    fn now(&self) -> TimestampNs {
        let reading = self.read();
        TimestampNs(reading.time_ns.max(reading.floor_ns))
    }
}

/// Returns the node's next time after `elapsed_ns` of monotonic time.
fn slew(previous_ns: u64, elapsed_ns: u64, wall_ns: u64) -> u64 {
    let free_running = i128::from(previous_ns) + i128::from(elapsed_ns);
    let difference = i128::from(wall_ns) - free_running;
    let max_step = i128::from(elapsed_ns) * SLEW_PER_MILLE / 1_000;
    let slewed = free_running + difference.clamp(-max_step, max_step);
    u64::try_from(slewed).unwrap_or(u64::MAX >> 1)
}

fn wall_clock_ns() -> u64 {
    saturating_nanos(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn saturating_nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX >> 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_step_is_ignored_until_it_is_undone_or_confirmed() {
        let (second, day) = (1_000_000_000, 86_400_000_000_000_i64);
        for (step, suspended, is_doubted) in [
            (day, 0, true),
            (-day, 0, true),
            (day, day, false),
            (day / 1_000, 0, false),
        ] {
            let mut reading = *SystemClock::default().read();
            let (start, before) = (reading.time_ns, reading.suspended_ns);
            reading.advance(second, start.saturating_add_signed(step), || {
                before + i128::from(suspended)
            });
            assert_eq!(reading.doubt.is_some(), is_doubted, "{step}");
            assert_eq!(reading.time_ns == start + second, is_doubted, "{step}");
            let mut confirmed = reading;
            confirmed.follow_wall_clock();
            assert_eq!(
                confirmed.time_ns.max(confirmed.floor_ns),
                reading.time_ns.max(reading.wall_ns)
            );
            reading.advance(second, start + 2 * second, || before);
            assert_eq!(reading.doubt, None);
        }
    }

    #[test]
    fn a_forward_jump_of_the_wall_clock_is_followed_slowly() {
        let hour = 3_600_000_000_000;
        let now = slew(hour, 1_000_000, 2 * hour);
        assert_eq!(now, hour + 1_000_000 + 5_000);
    }

    #[test]
    fn time_advances_when_the_wall_clock_goes_back() {
        let now = slew(1_000_000_000_000, 1_000_000, 0);
        assert_eq!(now, 1_000_000_000_000 + 1_000_000 - 5_000);
    }

    #[test]
    fn a_term_starts_at_the_bound_if_the_wall_clock_is_later() {
        let (clock, minute) = (SystemClock::default(), 60_000_000_000);
        assert!(clock.wall_clock_offset() < JUMP_THRESHOLD);
        let bound = TimestampNs(wall_clock_ns() - 60 * minute);
        clock.reset(Some(bound));
        assert!(
            clock.wall_clock_offset() > JUMP_THRESHOLD,
            "the clock is an hour behind"
        );
        let now = clock.now();
        assert!(bound <= now && now.0 < bound.0 + minute, "{now:?}");
        clock.reset(Some(TimestampNs(wall_clock_ns() + minute)));
        assert!(
            clock.now().0 < wall_clock_ns() + minute / 2,
            "a bound in the future has no effect"
        );
    }

    #[test]
    fn a_small_difference_is_corrected_at_once() {
        let now = slew(10_000_000_000, 1_000_000_000, 11_000_001_000);
        assert_eq!(now, 11_000_001_000);
    }
}
