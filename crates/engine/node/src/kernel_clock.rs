//! What the kernel knows about its clocks.

/// The kernel's estimate of its error stays at this limit without a time service. Unlike the status flag, it is also right
/// under chrony without `rtcsync`.
const UNSYNCHRONIZED_ERROR_US: libc::c_long = 16_000_000;

/// The Unix time in seconds, if a time service keeps the clock synchronized.
#[allow(unsafe_code, reason = "no dependency offers adjtimex(2) safely")]
pub(crate) fn synchronized_time_s() -> Option<u64> {
    // SAFETY: `timex` holds only integers, so zeros are a valid value. With `modes` 0, the call changes nothing and writes
    // one `timex` through the pointer, which refers to a live value.
    let (state, timex) = unsafe {
        let mut timex: libc::timex = std::mem::zeroed();
        (libc::adjtimex(&raw mut timex), timex)
    };
    (state >= 0 && timex.maxerror < UNSYNCHRONIZED_ERROR_US).then(|| timex.time.tv_sec.try_into().ok())?
}

/// How long the machine has been suspended since it booted.
pub(crate) fn suspended_ns() -> i128 {
    (seconds(libc::CLOCK_BOOTTIME) - seconds(libc::CLOCK_MONOTONIC)) * 1_000_000_000
}

#[allow(
    unsafe_code,
    reason = "rustix finds the vDSO in a way that crashes under Valgrind"
)]
fn seconds(clock: libc::clockid_t) -> i128 {
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: The call writes one `timespec` through the pointer, which refers to a live value.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
    time.tv_sec.into()
}
