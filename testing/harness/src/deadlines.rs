//! Waits for child processes in tests, with a deadline, so that a hung process fails its test instead of
//! blocking the whole run.

use std::io::{BufRead as _, BufReader, Read};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

/// Generous, because a whole cluster may have to start on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(600);

/// Pauses a polling loop for twice as long as its last attempt took, and for 0.1 to 5 seconds. On a busy
/// machine, a loop without this pause takes the CPU from the servers that it waits for.
pub fn back_off(attempt_started: Instant) {
    let pause = 2 * attempt_started.elapsed();
    thread::sleep(pause.clamp(Duration::from_millis(100), Duration::from_secs(5)));
}

/// The lines of a pipe, until it closes. Panics if the next line does not arrive within [`TIMEOUT`].
///
/// The pipe is drained even after this is dropped, so the process never blocks on it or finds it closed.
pub struct Lines(Mutex<Receiver<String>>, Duration);

/// Reads the lines of a pipe.
pub fn read_lines(pipe: impl Read + Send + 'static) -> Lines {
    let (sender, receiver) = channel();
    thread::spawn(move || {
        for line in BufReader::new(pipe).split(b'\n').map_while(Result::ok) {
            let _ = sender.send(String::from_utf8_lossy(&line).into_owned());
        }
    });
    Lines(Mutex::new(receiver), TIMEOUT)
}

impl Lines {
    /// Replaces [`TIMEOUT`].
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self(self.0, timeout)
    }
}

impl Iterator for Lines {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let receiver = self
            .0
            .get_mut()
            .expect("the mutex is never locked, so it cannot be poisoned");
        let line = receiver.recv_timeout(self.1);
        assert_ne!(
            line,
            Err(RecvTimeoutError::Timeout),
            "no line within {:?}",
            self.1
        );
        line.ok()
    }
}

/// Waits for a process to exit, and kills it after [`TIMEOUT`]. The status then shows the signal, so this is
/// safe in a `drop`.
pub fn wait_for_exit(child: &mut Child) -> ExitStatus {
    wait_for_exit_within(child, TIMEOUT)
}

fn wait_for_exit_within(child: &mut Child, timeout: Duration) -> ExitStatus {
    let started = Instant::now();
    loop {
        if let Some(status) = child.try_wait().expect("the process is our child") {
            return status;
        }
        if started.elapsed() > timeout {
            eprintln!(
                "process {} did not exit within {timeout:?}; killing it",
                child.id()
            );
            let _ = child.kill();
        }
        thread::sleep((started.elapsed() / 8).clamp(Duration::from_micros(200), Duration::from_millis(50)));
    }
}

/// [`Command::output`] with a deadline.
pub trait OutputWithTimeout {
    /// Runs the command without input, and kills it after [`TIMEOUT`].
    fn output_with_timeout(&mut self) -> Output;
}

impl OutputWithTimeout for Command {
    fn output_with_timeout(&mut self) -> Output {
        let piped = self
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = piped.spawn().unwrap_or_else(|error| panic!("{piped:?}: {error}"));
        let stdout = read_all_in_background(child.stdout.take().expect("stdout is piped"));
        let stderr = read_all_in_background(child.stderr.take().expect("stderr is piped"));
        let status = wait_for_exit(&mut child);
        // The process's own children may keep a pipe open.
        let [stdout, stderr] = [stdout, stderr].map(|bytes| bytes.recv_timeout(TIMEOUT).unwrap_or_default());
        Output {
            status,
            stdout,
            stderr,
        }
    }
}

fn read_all_in_background(mut pipe: impl Read + Send + 'static) -> Receiver<Vec<u8>> {
    let (sender, receiver) = channel();
    thread::spawn(move || {
        let mut bytes = Vec::new();
        let _ = pipe.read_to_end(&mut bytes);
        let _ = sender.send(bytes);
    });
    receiver
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::ExitStatusExt as _;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    #[test]
    fn silent_process_times_out_the_read_and_is_killed_by_the_wait() {
        let mut cat = Command::new("cat");
        let mut child = cat.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = read_lines(child.stdout.take().unwrap());
        lines.1 = Duration::ZERO;
        assert!(catch_unwind(AssertUnwindSafe(|| lines.next())).is_err());
        assert_eq!(wait_for_exit_within(&mut child, Duration::ZERO).signal(), Some(9));
    }
}
