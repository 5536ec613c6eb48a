//! The node's time source, and the only place where the node reads the system's clocks.
//!
//! A forward jump of the wall clock would expire holds irreversibly. The node's time therefore advances with
//! the monotonic clock and slews towards the wall clock by at most [`SLEW_PER_MILLE`]. A jump is reported,
//! not followed.

use ledger::TimestampNs;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The maximum slew rate towards the wall clock, in thousandths of the elapsed time.
pub const SLEW_PER_MILLE: i128 = 5;

/// A difference between the wall clock and node time above this threshold is reported as a jump.
pub const JUMP_THRESHOLD: Duration = Duration::from_millis(500);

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

#[derive(Clone, Copy, Debug)]
struct ClockReading {
    instant: Instant,
    time_ns: u64,
    wall_clock_jumped: bool,
}

impl Default for SystemClock {
    fn default() -> Self {
        Self {
            state: Mutex::new(ClockReading {
                instant: Instant::now(),
                time_ns: wall_clock_ns(),
                wall_clock_jumped: false,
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

    /// The absolute difference between this clock and the wall clock.
    #[must_use]
    pub fn wall_clock_offset(&self) -> Duration {
        let reading = *self.state.lock().expect("the clock lock is not poisoned");
        let wall_ns = wall_clock_ns();
        let (now, _) = slew(
            reading.time_ns,
            saturating_nanos(reading.instant.elapsed()),
            wall_ns,
        );
        Duration::from_nanos(now.abs_diff(wall_ns))
    }

    /// Resets the clock to the wall clock, or to `upper_bound` if that is earlier, and slews from there. Call
    /// this just before a term starts.
    pub fn reset(&self, upper_bound: Option<TimestampNs>) {
        let wall_ns = wall_clock_ns();
        let time_ns = upper_bound.map_or(wall_ns, |upper_bound| upper_bound.0.min(wall_ns));
        *self.state.lock().expect("the clock lock is not poisoned") = ClockReading {
            instant: Instant::now(),
            time_ns,
            // The caller that supplied the bound reports this difference.
            wall_clock_jumped: wall_ns - time_ns > saturating_nanos(JUMP_THRESHOLD),
        };
    }
}

impl Clock for SystemClock {
    fn now(&self) -> TimestampNs {
        let mut reading = self.state.lock().expect("the clock lock is not poisoned");
        let instant = Instant::now();
        let elapsed_ns = saturating_nanos(instant - reading.instant);
        let (slewed, jumped) = slew(reading.time_ns, elapsed_ns, wall_clock_ns());
        if jumped && !reading.wall_clock_jumped {
            tracing::error!(code = "NOD-0010", "the system clock jumped; following it slowly");
        }
        *reading = ClockReading {
            instant,
            time_ns: slewed,
            wall_clock_jumped: jumped,
        };
        TimestampNs(slewed)
    }
}

/// Returns the node's next time after `elapsed_ns` of monotonic time, and whether the wall clock has jumped.
fn slew(previous_ns: u64, elapsed_ns: u64, wall_ns: u64) -> (u64, bool) {
    let free_running = i128::from(previous_ns) + i128::from(elapsed_ns);
    let difference = i128::from(wall_ns) - free_running;
    let max_step = i128::from(elapsed_ns) * SLEW_PER_MILLE / 1_000;
    let slewed = free_running + difference.clamp(-max_step, max_step);
    let jumped = difference.unsigned_abs() > JUMP_THRESHOLD.as_nanos();
    (u64::try_from(slewed).unwrap_or(u64::MAX >> 1), jumped)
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
    fn a_forward_jump_of_the_wall_clock_is_followed_slowly_and_reported() {
        let hour = 3_600_000_000_000;
        let (now, jumped) = slew(hour, 1_000_000, 2 * hour);
        assert_eq!(now, hour + 1_000_000 + 5_000);
        assert!(jumped);
    }

    #[test]
    fn time_advances_when_the_wall_clock_goes_back() {
        let (now, jumped) = slew(1_000_000_000_000, 1_000_000, 0);
        assert_eq!(now, 1_000_000_000_000 + 1_000_000 - 5_000);
        assert!(jumped);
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
    fn a_small_difference_is_corrected_and_is_not_a_jump() {
        let (now, jumped) = slew(10_000_000_000, 1_000_000_000, 11_000_001_000);
        assert_eq!((now, jumped), (11_000_001_000, false));
    }
}
