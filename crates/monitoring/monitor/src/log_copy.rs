//! Runs a container's service, and copies its output to a file, from which the pod's log shipper reads.
//!
//! The caller is the container's first process, so it forwards the stop signal and reaps orphans. A file that cannot be
//! written never stops the service or its ordinary output.

use anyhow::Result;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, wait};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

/// A file of this size becomes `NAME.log.1`, which replaces its predecessor.
const FILE_BYTES_MAX: u64 = 32 << 20;
/// A longer line is copied in pieces.
const LINE_BYTES_MAX: u64 = 1 << 20;
/// How long the last lines may take. A process that the service left behind can keep the pipe open forever.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the service's exit code, or 128 plus the signal that ended it.
pub fn supervise(mut command: Command, path: &Path) -> Result<i32> {
    let (reader, writer) = io::pipe()?;
    let service = Pid::from_child(&command.stdout(writer.try_clone()?).stderr(writer).spawn()?);
    // It still holds the pipe's writing end.
    drop(command);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    runtime::signals::on_stop_signal(&runtime, move || {
        let _ = kill_process(service, Signal::TERM);
    })?;
    let mut file = RotatingFile::new(path, FILE_BYTES_MAX);
    let (done_sender, done) = mpsc::channel();
    std::thread::spawn(move || done_sender.send(copy_lines(reader, io::stdout(), &mut file)));
    let status = loop {
        match wait(WaitOptions::empty()) {
            Ok(Some((process, status))) if process == service => break status,
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    };
    let _ = done.recv_timeout(DRAIN_TIMEOUT);
    Ok(status
        .exit_status()
        .unwrap_or_else(|| 128 + status.terminating_signal().unwrap_or(0)))
}

fn copy_lines(input: impl Read, mut output: impl Write, file: &mut RotatingFile) -> io::Result<()> {
    let mut input = BufReader::new(input);
    let mut line = Vec::new();
    let mut is_failing = false;
    while input.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
        let _ = output.write_all(&line).and_then(|()| output.flush());
        let result = file.append(&line);
        if let (Err(error), false) = (&result, is_failing) {
            let _ = writeln!(
                output,
                "shanraq: lines are not shipped while {} cannot be written: {error}",
                file.path.display()
            );
        }
        is_failing = result.is_err();
        line.clear();
    }
    Ok(())
}

struct RotatingFile {
    path: PathBuf,
    bytes_max: u64,
    /// The file and its size. `None` until the first line, and after an error.
    open: Option<(File, u64)>,
}

impl RotatingFile {
    fn new(path: &Path, bytes_max: u64) -> Self {
        Self {
            path: path.to_owned(),
            bytes_max,
            open: None,
        }
    }

    fn append(&mut self, line: &[u8]) -> io::Result<()> {
        let (mut file, mut bytes) = self.open.take().map_or_else(|| self.reopen(), Ok)?;
        if bytes >= self.bytes_max {
            fs::rename(&self.path, self.path.with_extension("log.1"))?;
            (file, bytes) = self.reopen()?;
        }
        file.write_all(line)?;
        self.open = Some((file, bytes + line.len() as u64));
        Ok(())
    }

    fn reopen(&self) -> io::Result<(File, u64)> {
        let file = File::options().create(true).append(true).open(&self.path)?;
        let bytes = file.metadata()?.len();
        Ok((file, bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_rotated_between_lines_and_continued_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.log");
        for lines in ["first\nsecond\n", "third\nfourth\n"] {
            copy_lines(lines.as_bytes(), io::sink(), &mut RotatingFile::new(&path, 15)).unwrap();
        }
        assert_eq!(
            fs::read_to_string(path.with_extension("log.1")).unwrap(),
            "first\nsecond\nthird\n"
        );
        assert_eq!(fs::read_to_string(path).unwrap(), "fourth\n");
    }

    #[test]
    fn full_disk_is_reported_once_and_the_output_continues() {
        let mut output = Vec::new();
        copy_lines(
            &b"a\nb\n"[..],
            &mut output,
            &mut RotatingFile::new("/dev/full".as_ref(), 15),
        )
        .unwrap();
        let output = String::from_utf8(output).unwrap();
        assert!(
            output.starts_with("a\nshanraq: lines are not shipped") && output.ends_with("\nb\n"),
            "{output}"
        );
    }
}
