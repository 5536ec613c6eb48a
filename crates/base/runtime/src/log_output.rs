//! Writes the log to standard error. A line that cannot be written is dropped and counted.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A pipe that is ready takes this much without blocking.
const PIPE_WRITE_BYTES: usize = 4_096;

static WAS_LAST_LINE_DROPPED: AtomicBool = AtomicBool::new(false);

/// Takes one line per write, and never fails.
pub(crate) struct LogOutput;

fn write_line(line: &[u8]) -> io::Result<()> {
    let mut output = io::stderr().lock();
    // A reader that has stalled delays only the first line.
    let timeout = Timespec {
        tv_sec: (!WAS_LAST_LINE_DROPPED.load(Relaxed)).into(),
        tv_nsec: 0,
    };
    for piece in line.chunks(PIPE_WRITE_BYTES) {
        if rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(&output, PollFlags::OUT)], Some(&timeout)))?
            == 0
        {
            return Err(io::ErrorKind::TimedOut.into());
        }
        output.write_all(piece)?;
    }
    Ok(())
}

impl Write for LogOutput {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let is_dropped = write_line(line).is_err();
        WAS_LAST_LINE_DROPPED.store(is_dropped, Relaxed);
        if is_dropped {
            metrics::count_dropped_log_line();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
