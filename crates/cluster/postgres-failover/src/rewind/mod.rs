//! A `pg_rewind` wrapper that preserves the WAL that the rewound server needs and no other server still has.
//!
//! A rewound former primary replays from the start of the last checkpoint that it shares with the new
//! primary. `pg_rewind` (15.18) deletes every WAL segment that the new primary lacks, except those since that
//! checkpoint was *recorded*, and under load a checkpoint spans minutes and many segments. If the new primary
//! has recycled them, the server would wait for them forever. This module holds the segments open during the
//! rewind and writes back those that replay needs. `pg_rewind` also copies all of the new primary's WAL,
//! needed or not; [`source`] prevents that.
//!
//! A segment is preserved only if it lies entirely within the history that both servers share.

mod error;
mod source;

pub use error::RewindError;

use rustix::process::{
    Pid, PidfdFlags, Resource, Rlimit, Signal, getrlimit, pidfd_open, pidfd_send_signal, setrlimit,
};
use source::SourceProxy;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};

/// The file that `pg_rewind` leaves for the server's next start.
const BACKUP_LABEL_FILE: &str = "backup_label";

/// The progress message that `pg_rewind` prints just before it modifies the first file.
const COPY_STARTED_MARKER: &str = "need to copy ";

/// The message printed once the label is written and only the flush remains, which can take longer than
/// Patroni waits.
const SYNC_STARTED_MARKER: &str = "syncing target data directory";

/// Cancels a rewind that has not modified anything yet. Otherwise the rewind continues, because a partial one
/// is useless.
#[derive(Clone, Debug, Default)]
pub struct RewindCancellation(Arc<Mutex<StopState>>);

#[derive(Debug, Default)]
struct StopState {
    is_requested: bool,
    /// The `pg_rewind` process, until it modifies anything. A pidfd is used because its pid could be reused
    /// after it exits.
    interruptible_process: Option<OwnedFd>,
}

impl RewindCancellation {
    /// Requests cancellation. May be called from any thread.
    pub fn request(&self) {
        let mut state = self.lock();
        state.is_requested = true;
        state.terminate_if_interruptible();
    }

    fn on_spawned(&self, child: &Child) {
        let mut state = self.lock();
        state.interruptible_process = pidfd_open(Pid::from_child(child), PidfdFlags::empty()).ok();
        if state.is_requested {
            state.terminate_if_interruptible();
        }
    }

    fn on_first_change(&self) {
        self.lock().interruptible_process = None;
    }

    fn lock(&self) -> MutexGuard<'_, StopState> {
        self.0.lock().expect("the lock is not poisoned")
    }
}

impl StopState {
    fn terminate_if_interruptible(&self) {
        if let Some(process) = &self.interruptible_process {
            // The process may already have exited, which is fine.
            let _ = pidfd_send_signal(process, Signal::TERM);
        }
    }
}

/// Runs `pg_rewind` with the given arguments. Returns true if it succeeded or was cancelled before modifying
/// anything. `report` receives messages about the cancellation and the preserved segments.
///
/// # Errors
/// [`RewindError`]; the server may then be missing part of its WAL.
pub fn rewind(
    pg_rewind: &Path,
    arguments: &[OsString],
    stop: &RewindCancellation,
    report: &mut dyn FnMut(&str),
) -> Result<bool, RewindError> {
    let mut held_wal = target_data_dir(arguments)
        .map(HeldWal::hold)
        .transpose()?
        .unwrap_or_default();
    let Some(status) = run_pg_rewind(pg_rewind, arguments, &mut held_wal, stop, report)? else {
        report("stopped before anything was changed");
        return Ok(true);
    };
    Ok(status.success())
}

/// Runs `pg_rewind` to completion and forwards its output, using a source that filters out unneeded WAL if
/// possible. Restores the held segments as soon as `pg_rewind` has finished modifying files. Returns `None`
/// if it was cancelled before modifying anything.
fn run_pg_rewind(
    pg_rewind: &Path,
    arguments: &[OsString],
    held_wal: &mut HeldWal,
    stop: &RewindCancellation,
    report: &mut dyn FnMut(&str),
) -> Result<Option<ExitStatus>, RewindError> {
    let io_error = |error| RewindError::io("run", pg_rewind, error);
    let mut command = Command::new(pg_rewind);
    let source_argument = source_server_argument(arguments);
    let source = match (source_argument, held_wal.segment_bytes()) {
        (Some((_, connection)), Some(bytes)) => SourceProxy::start(connection, bytes),
        _ => Ok(None),
    };
    match (&source, source_argument) {
        (Ok(Some(source)), Some((index, _))) => {
            command.args(&arguments[..index]);
            source.configure(&mut command);
            command.args(&arguments[index + 2..]);
        }
        (proxy_result, _) => {
            // Without the filter the rewind is slower, but the result is the same.
            if let Err(error) = proxy_result {
                report(&format!("copying all of the source's WAL: {error}"));
            }
            command.args(arguments);
        }
    }
    // Append the flag, because `--help` works only as the first argument. The output is parsed, so it must
    // not be translated.
    command.arg("--progress").env("LC_ALL", "C");
    let mut child = command.stderr(Stdio::piped()).spawn().map_err(io_error)?;
    stop.on_spawned(&child);
    let (mut has_changed, mut restore_result) = (false, Ok(()));
    let stderr = BufReader::new(child.stderr.take().expect("stderr is piped"));
    for line in stderr.split(b'\n') {
        let line = line.map_err(io_error)?;
        let line = String::from_utf8_lossy(&line);
        eprintln!("{line}");
        if let Ok(Some(source)) = &source {
            source.observe_output(&line);
        }
        if line.contains(COPY_STARTED_MARKER) {
            stop.on_first_change();
            has_changed = true;
        }
        if line.contains(SYNC_STARTED_MARKER) {
            restore_result = held_wal.restore(report);
        }
    }
    let status = child.wait().map_err(io_error)?;
    restore_result?;
    if status.success() {
        // In case the flush message never appeared. Segments that were already restored are no longer held.
        held_wal.restore(report)?;
    }
    let was_stopped = stop.lock().is_requested && !has_changed;
    Ok((!was_stopped).then_some(status))
}

/// The index and value of the `--source-server` argument.
fn source_server_argument(arguments: &[OsString]) -> Option<(usize, &str)> {
    let index = arguments
        .iter()
        .position(|argument| argument == "--source-server")?;
    Some((index, arguments.get(index + 1)?.to_str()?))
}

/// The data directory from the arguments of `pg_rewind`, or `None` for invocations such as `--help`.
fn target_data_dir(arguments: &[OsString]) -> Option<PathBuf> {
    let mut arguments = arguments.iter().filter_map(|argument| argument.to_str());
    while let Some(argument) = arguments.next() {
        if argument == "-D" || argument == "--target-pgdata" {
            return arguments.next().map(PathBuf::from);
        }
        let attached = argument.strip_prefix("--target-pgdata=");
        if let Some(directory) = attached.or_else(|| argument.strip_prefix("-D")) {
            return Some(PathBuf::from(directory));
        }
    }
    None
}

/// A WAL segment, as identified by its file name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Segment {
    timeline: u32,
    /// The two numbers after the timeline in the file name: the high 32 bits of the LSN, and the segment's
    /// index within that 4 GiB range.
    file_numbers: (u32, u32),
}

impl Segment {
    fn parse(name: &str) -> Option<Self> {
        let is_segment_name = name.len() == 24 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        let hex_at = |at: usize| u32::from_str_radix(name.get(at..at + 8)?, 16).ok();
        is_segment_name.then_some(())?;
        Some(Self {
            timeline: hex_at(0)?,
            file_numbers: (hex_at(8)?, hex_at(16)?),
        })
    }

    fn name(self) -> String {
        format!(
            "{:08X}{:08X}{:08X}",
            self.timeline, self.file_numbers.0, self.file_numbers.1
        )
    }

    /// The file name numbers of the segment that contains `position`.
    fn file_numbers_of(position: u64, segment_bytes: u64) -> (u32, u32) {
        let to_u32 = |part: u64| u32::try_from(part).expect("the value was reduced to 32 bits");
        (
            to_u32(position >> 32),
            to_u32((position & u64::from(u32::MAX)) / segment_bytes),
        )
    }

    /// The LSN of the segment's first byte.
    fn start_lsn(self, segment_bytes: u64) -> u64 {
        (u64::from(self.file_numbers.0) << 32) + u64::from(self.file_numbers.1) * segment_bytes
    }
}

struct HeldSegment {
    segment: Segment,
    file: File,
    size_bytes: u64,
}

/// A server's WAL segments from before the rewind. They are held open, so they stay readable after being
/// unlinked.
#[derive(Default)]
struct HeldWal {
    data_dir: PathBuf,
    segments: Vec<HeldSegment>,
}

impl HeldWal {
    /// Opens every segment.
    fn hold(data_dir: PathBuf) -> Result<Self, RewindError> {
        let limit = getrlimit(Resource::Nofile);
        let raised_limit = Rlimit {
            current: limit.maximum,
            ..limit
        };
        // If this fails and there are too many segments, the open below reports the file.
        let _ = setrlimit(Resource::Nofile, raised_limit);
        let wal_dir = data_dir.join("pg_wal");
        let io_error = |error| RewindError::io("read", &wal_dir, error);
        let mut segments = Vec::new();
        for entry in fs::read_dir(&wal_dir).map_err(io_error)? {
            let entry = entry.map_err(io_error)?;
            let Some(segment) = entry.file_name().to_str().and_then(Segment::parse) else {
                continue;
            };
            let path = entry.path();
            let opened = File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file)));
            let (size_bytes, file) = opened.map_err(|error| RewindError::io("open", &path, error))?;
            segments.push(HeldSegment {
                segment,
                file,
                size_bytes,
            });
        }
        Ok(Self { data_dir, segments })
    }

    fn segment_bytes(&self) -> Option<u64> {
        self.segments.first().map(|held| held.size_bytes)
    }

    /// Restores the segments that the server's next start needs.
    fn restore(&mut self, report: &mut dyn FnMut(&str)) -> Result<(), RewindError> {
        // If there was nothing to rewind, `pg_rewind` leaves no label and has removed nothing.
        if self.segments.is_empty() || !self.data_dir.join(BACKUP_LABEL_FILE).exists() {
            return Ok(());
        }
        let wal_dir = self.data_dir.join("pg_wal");
        let replay_start_lsn = replay_start(&self.data_dir)?;
        let history = read_timeline_history(&wal_dir)?;
        for HeldSegment {
            segment,
            file,
            size_bytes,
        } in self.segments.drain(..)
        {
            let path = wal_dir.join(segment.name());
            if !is_needed(segment, size_bytes, replay_start_lsn, &history) || path.exists() {
                continue;
            }
            write_segment(file, &wal_dir, &path).map_err(|error| RewindError::io("restore", &path, error))?;
            report(&format!("kept {}", segment.name()));
        }
        let synced = File::open(&wal_dir).and_then(|directory| directory.sync_all());
        synced.map_err(|error| RewindError::io("sync", &wal_dir, error))
    }
}

/// Whether replay starting at `replay_start_lsn` reads the segment, and the segment was complete before the timelines
/// diverged. The segment containing the divergence has records from the old timeline only, and the new
/// timeline has its own version.
fn is_needed(segment: Segment, segment_bytes: u64, replay_start_lsn: u64, history: &[Ancestor]) -> bool {
    let (start, end) = (
        segment.start_lsn(segment_bytes),
        segment.start_lsn(segment_bytes) + segment_bytes,
    );
    let ancestor = history.iter().find(|it| it.timeline == segment.timeline);
    ancestor.is_some_and(|it| {
        end > replay_start_lsn && end <= it.end_lsn && start >= it.start_lsn.saturating_sub(segment_bytes)
    })
}

/// Writes to a temporary name first, so that a partial segment never appears under its real name.
fn write_segment(mut file: File, wal_dir: &Path, path: &Path) -> io::Result<()> {
    let temp_path = wal_dir.join("xlogtemp.rewind");
    let mut copy = File::create(&temp_path)?;
    copy.set_permissions(file.metadata()?.permissions())?;
    io::copy(&mut file, &mut copy)?;
    copy.sync_all()?;
    fs::rename(&temp_path, path)
}

/// The LSN at which replay starts: the `START WAL LOCATION` in the label that `pg_rewind` leaves.
fn replay_start(data_dir: &Path) -> Result<u64, RewindError> {
    let path = data_dir.join(BACKUP_LABEL_FILE);
    let text = read_file(&path)?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("START WAL LOCATION: "));
    let position = line.and_then(|rest| parse_lsn(rest.split_whitespace().next()?));
    position.ok_or_else(|| RewindError::damaged(&path, "START WAL LOCATION is missing"))
}

/// An ancestor timeline, and the LSN range over which it is part of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ancestor {
    timeline: u32,
    start_lsn: u64,
    end_lsn: u64,
}

/// Reads the newest timeline history file. After a rewind, only the new primary's history files remain.
fn read_timeline_history(wal_dir: &Path) -> Result<Vec<Ancestor>, RewindError> {
    let io_error = |error| RewindError::io("read", wal_dir, error);
    let mut newest: Option<PathBuf> = None;
    for entry in fs::read_dir(wal_dir).map_err(io_error)? {
        let path = entry.map_err(io_error)?.path();
        if path.extension().is_some_and(|it| it == "history") && newest.as_ref().is_none_or(|it| *it < path) {
            newest = Some(path);
        }
    }
    // Without a history file, the new primary is on the first timeline and has no ancestors.
    let Some(path) = newest else {
        return Ok(Vec::new());
    };
    parse_ancestors(&read_file(&path)?)
        .ok_or_else(|| RewindError::damaged(&path, "a line is not a timeline followed by an LSN"))
}

fn parse_ancestors(text: &str) -> Option<Vec<Ancestor>> {
    let mut ancestors: Vec<Ancestor> = Vec::new();
    for line in text.lines().map(str::trim) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut fields = line.split_whitespace();
        ancestors.push(Ancestor {
            timeline: fields.next()?.parse().ok()?,
            start_lsn: ancestors.last().map_or(0, |previous| previous.end_lsn),
            end_lsn: parse_lsn(fields.next()?)?,
        });
    }
    Some(ancestors)
}

/// Parses an LSN in PostgreSQL's format, such as `16/B374D848`.
fn parse_lsn(text: &str) -> Option<u64> {
    let (high, low) = text.split_once('/')?;
    let number = |part: &str| u32::from_str_radix(part, 16).ok();
    Some(u64::from(number(high)?) << 32 | u64::from(number(low)?))
}

fn read_file(path: &Path) -> Result<String, RewindError> {
    fs::read_to_string(path).map_err(|error| RewindError::io("read", path, error))
}

#[cfg(test)]
mod tests {
    use super::{Ancestor, Segment, is_needed, parse_ancestors, parse_lsn, target_data_dir};
    use std::path::PathBuf;

    const SEGMENT_BYTES: u64 = 64 << 20;

    fn segment(name: &str) -> Segment {
        Segment::parse(name).expect("a valid segment name")
    }

    #[test]
    fn the_data_directory_is_found_however_it_is_given() {
        let data_dir_of = |arguments: &[&str]| {
            let arguments: Vec<_> = arguments.iter().map(Into::into).collect();
            target_data_dir(&arguments)
        };
        let expected = Some(PathBuf::from("/d"));
        assert_eq!(
            data_dir_of(&["-D", "/d", "--source-server", "host=-Dx"]),
            expected
        );
        assert_eq!(data_dir_of(&["--source-server", "x", "-D/d"]), expected);
        assert_eq!(data_dir_of(&["--target-pgdata=/d"]), expected);
        assert_eq!(data_dir_of(&["--target-pgdata", "/d"]), expected);
        assert_eq!(data_dir_of(&["--help"]), None);
    }

    #[test]
    fn only_segment_file_names_parse_as_segments() {
        let one = segment("00000005000000020000000A");
        assert_eq!(one.name(), "00000005000000020000000A");
        assert_eq!(one.start_lsn(SEGMENT_BYTES), (2 << 32) + 10 * SEGMENT_BYTES);
        for other in [
            "00000005.history",
            "00000005000000020000000A.partial",
            "xlogtemp.12",
            "+0000005000000020000000A",
        ] {
            assert_eq!(Segment::parse(other), None, "{other}");
        }
    }

    #[test]
    fn only_shared_segments_that_replay_reads_are_preserved() {
        let history = parse_ancestors("1\t0/8000000\tno recovery target\n\n2\t0/15000000\tsame\n")
            .expect("a valid history");
        let ancestor = |timeline, start_lsn, end_lsn| Ancestor {
            timeline,
            start_lsn,
            end_lsn,
        };
        assert_eq!(
            history,
            [ancestor(1, 0, 0x0800_0000), ancestor(2, 0x0800_0000, 0x1500_0000)]
        );
        let replay_start_lsn = parse_lsn("0/8000028").expect("a valid LSN");
        let is_kept = |name| is_needed(segment(name), SEGMENT_BYTES, replay_start_lsn, &history);
        assert!(
            is_kept("000000020000000000000002"),
            "replay starts in this segment"
        );
        assert!(
            is_kept("000000020000000000000004"),
            "the last complete segment before the divergence"
        );
        assert!(!is_kept("000000020000000000000005"), "contains the divergence");
        assert!(!is_kept("000000020000000000000006"), "only in the old history");
        assert!(!is_kept("000000010000000000000001"), "before the start of replay");
        assert!(
            !is_kept("000000010000000000000003"),
            "its timeline had already ended"
        );
        assert!(
            !is_kept("000000030000000000000003"),
            "its timeline is not in the history"
        );
    }

    #[test]
    fn a_malformed_history_is_rejected() {
        assert_eq!(parse_ancestors("1\tsomewhere\n"), None);
        assert_eq!(parse_ancestors("one\t0/1\n"), None);
    }
}
