//! CPU and I/O scheduling priorities of the process's threads.
//!
//! With more busy threads than cores, a waking thread waits for the running thread's time slice, which adds
//! milliseconds to a request. Threads on the request path therefore ask for short slices (Linux 6.12 and
//! later schedule these first; older kernels ignore the request). If permitted, they also take the highest
//! weight, so that system work does not preempt them mid-request (P99 of `open-100k` fell by a quarter to a
//! third).
//!
//! Indexing and queries run at a lower priority and background work at the lowest. `SCHED_IDLE` is unsuitable: a starved
//! background thread may hold a file system lock that a commit needs (P99 rose from 1.6 to 5 ms or more). So
//! is `SCHED_FIFO` for the request path, because other work is not moved to another core for it (P99 rose to
//! 7 ms).

use std::io;

/// The scheduling class of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// On the request path: short slices, and nice -20 with `CAP_SYS_NICE` (or `RLIMIT_NICE`).
    Critical,
    /// Queries wait for this thread, but replies to writes do not.
    Indexing,
    /// Runs lists, totals and searches, which must not delay a commit.
    Query,
    /// No request waits for this thread.
    Background,
}

/// The shortest slice that the kernel grants.
const SHORT_SLICE_NS: u64 = 100_000;

impl Priority {
    /// Calls `start`, whose new threads inherit this priority. The calling thread keeps its own.
    pub fn start_threads<T: Send>(self, start: impl FnOnce() -> T + Send) -> T {
        std::thread::scope(|scope| {
            let parent = scope.spawn(move || {
                self.apply();
                start()
            });
            parent
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Applies this priority to the calling thread as far as permitted. A failure affects only performance.
    pub fn apply(self) {
        let result = match self {
            Self::Critical => {
                set_cpu_scheduling(-20, SHORT_SLICE_NS).or_else(|_| set_cpu_scheduling(0, SHORT_SLICE_NS))
            }
            Self::Indexing => set_cpu_scheduling(5, SHORT_SLICE_NS),
            Self::Query => set_cpu_scheduling(5, 0),
            Self::Background => set_cpu_scheduling(19, 0),
        };
        if let Err(error) = result {
            tracing::warn!(%error, priority = ?self, "cannot set the thread priority; keeping the default");
        }
    }
}

/// Gives the calling thread, and everything it spawns, the lowest CPU and I/O priority. Meant for batch
/// processes. A failure is only logged.
pub fn run_at_low_priority() {
    let result = set_cpu_scheduling(19, 0).and_then(|()| set_idle_io_priority());
    if let Err(error) = result {
        tracing::warn!(%error, "cannot lower the process priority; keeping the default");
    }
}

/// `struct sched_attr` of `sched_setattr(2)`, in its first version of 48 bytes.
#[repr(C)]
struct SchedulingAttributes {
    size: u32,
    policy: u32,
    flags: u64,
    nice: i32,
    priority: u32,
    runtime: u64,
    deadline: u64,
    period: u64,
}

#[allow(unsafe_code, reason = "no library offers sched_setattr(2) safely")]
fn set_cpu_scheduling(nice: i32, slice_ns: u64) -> io::Result<()> {
    let attributes = SchedulingAttributes {
        size: size_of::<SchedulingAttributes>() as u32,
        policy: libc::SCHED_OTHER as u32,
        flags: 0,
        nice,
        priority: 0,
        runtime: slice_ns,
        deadline: 0,
        period: 0,
    };
    // SAFETY: sched_setattr(pid = 0: the calling thread, attr, flags = 0) reads `attr.size` bytes at `attr`
    // and writes nothing. Those bytes are one live value with the layout of the kernel's struct (repr(C),
    // checked by the test below).
    let result = unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) };
    if result == 0 {
        Ok(())
    } else {
        Err(io::Error::last_os_error())
    }
}

/// The `which` argument of `ioprio_set(2)` that selects a single thread.
const IOPRIO_WHO_PROCESS: libc::c_int = 1;
/// The idle I/O scheduling class, shifted into the class bits.
const IOPRIO_CLASS_IDLE: libc::c_int = 3 << 13;

#[allow(unsafe_code, reason = "no library offers ioprio_set(2) safely")]
fn set_idle_io_priority() -> io::Result<()> {
    // SAFETY: ioprio_set(which, who = 0: the calling thread, ioprio) takes three integers and accesses no
    // memory of this process.
    let result = unsafe { libc::syscall(libc::SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, IOPRIO_CLASS_IDLE) };
    if result == 0 {
        Ok(())
    } else {
        Err(io::Error::last_os_error())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attribute_layout_matches_the_kernel() {
        assert_eq!(size_of::<SchedulingAttributes>(), 48);
        assert_eq!(std::mem::offset_of!(SchedulingAttributes, nice), 16);
        assert_eq!(std::mem::offset_of!(SchedulingAttributes, runtime), 24);
    }

    #[test]
    fn kernel_accepts_every_priority() {
        let current_nice_and_policy = || {
            let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
            let after_name = stat.rsplit_once(')').unwrap().1.to_owned();
            let fields: Vec<&str> = after_name.split_whitespace().collect();
            (fields[16].to_owned(), fields[38].to_owned())
        };
        let run = |nice, slice| {
            std::thread::spawn(move || set_cpu_scheduling(nice, slice).map(|()| current_nice_and_policy()))
                .join()
                .unwrap()
                .unwrap()
        };
        assert_eq!(run(0, SHORT_SLICE_NS).1, "0");
        assert_eq!(run(5, SHORT_SLICE_NS).0, "5");
        assert_eq!(run(19, 0).0, "19");
    }

    #[test]
    fn kernel_accepts_the_lowest_cpu_and_io_priority() {
        let thread = std::thread::spawn(|| set_cpu_scheduling(19, 0).and_then(|()| set_idle_io_priority()));
        thread.join().unwrap().unwrap();
    }
}
