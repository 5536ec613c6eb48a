//! What the kernel knows about its clocks.

use rustix::time::{ClockId, clock_gettime};

/// The Unix time in seconds, if a time service keeps the clock synchronized.
#[allow(unsafe_code, reason = "no dependency offers adjtimex(2) safely")]
pub(crate) fn synchronized_time_s() -> Option<u64> {
    // SAFETY: `timex` holds only integers, so zeros are a valid value. With `modes` 0, the call changes nothing and writes
    // one `timex` through the pointer, which refers to a live value.
    let (state, timex) = unsafe {
        let mut timex: libc::timex = std::mem::zeroed();
        (libc::adjtimex(&raw mut timex), timex)
    };
    (0..libc::TIME_ERROR)
        .contains(&state)
        .then(|| timex.time.tv_sec.try_into().ok())?
}

/// How long the machine has been suspended since it booted.
pub(crate) fn suspended_ns() -> i128 {
    i128::from(clock_gettime(ClockId::Boottime).tv_sec - clock_gettime(ClockId::Monotonic).tv_sec)
        * 1_000_000_000
}
