//! Log sources: a host's files, its systemd journal, or the same command running on another host. Each source
//! has a thread that sends the backlog first and then new lines.

use super::LogFilter;
use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use logs::{JOURNAL_FIELDS, JournalParser, LogFile, Record, SERVICES, files_of_host};
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

/// How often files are polled for new lines.
const FILE_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often the journal is polled. Each poll spawns a process, which costs about 10 ms.
const JOURNAL_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many lines a source may buffer while the merge waits for older lines from another.
const BUFFERED_LINES_MAX: usize = 1_024;

/// A message from a source.
pub enum SourceItem {
    Line(Record),
    /// The backlog is complete, and new lines follow.
    CaughtUp,
    Failed(anyhow::Error),
}

/// Where a source reads its lines.
pub enum LogLocation {
    /// A host's log directory.
    Files(PathBuf),
    /// This machine's systemd journal.
    Journal,
    /// A command that prints another host's lines.
    Remote(Box<Command>),
}

/// The receiving end of a reader thread.
pub struct Source {
    pub host: String,
    pub items: Receiver<SourceItem>,
}

/// Starts a reader thread.
pub fn open_source(host: &str, location: LogLocation, filter: &LogFilter) -> Source {
    let (sender, items) = sync_channel(BUFFERED_LINES_MAX);
    let (host_name, filter) = (host.to_owned(), filter.clone());
    std::thread::spawn(move || {
        let reader = SourceReader { sender, filter };
        let result = match location {
            LogLocation::Files(directory) => reader.read_files(&directory, &host_name),
            LogLocation::Journal => reader.read_journal(&host_name),
            LogLocation::Remote(command) => reader.read_remote(*command),
        };
        if let Err(error) = result {
            let _ = reader.sender.send(SourceItem::Failed(error));
        }
    });
    Source {
        host: host.to_owned(),
        items,
    }
}

/// The consumer is gone, because the process is exiting.
#[derive(Debug, thiserror::Error)]
#[error("the log consumer has stopped")]
struct ConsumerGone;

struct SourceReader {
    sender: SyncSender<SourceItem>,
    filter: LogFilter,
}

impl SourceReader {
    fn send(&self, item: SourceItem) -> Result<()> {
        self.sender.send(item).map_err(|_| ConsumerGone.into())
    }

    fn send_if_matching(&self, record: Record) -> Result<()> {
        match self.filter.matches(&record) {
            true => self.send(SourceItem::Line(record)),
            false => Ok(()),
        }
    }

    /// Reads all of a host's files, merged by time.
    fn read_files(&self, directory: &Path, host: &str) -> Result<()> {
        let mut opened_paths = BTreeSet::new();
        let mut files = self.open_new_files(directory, host, &mut opened_paths)?;
        let mut heads: Vec<Option<Record>> = Vec::new();
        for file in &mut files {
            heads.push(self.next_matching(file)?);
        }
        while let Some(oldest) = oldest_index(&heads) {
            let next = self.next_matching(&mut files[oldest])?;
            if let Some(record) = std::mem::replace(&mut heads[oldest], next) {
                self.send(SourceItem::Line(record))?;
            }
        }
        if !self.filter.follow {
            return Ok(());
        }
        self.send(SourceItem::CaughtUp)?;
        loop {
            std::thread::sleep(FILE_POLL_INTERVAL);
            files.extend(self.open_new_files(directory, host, &mut opened_paths)?);
            let mut new_records = Vec::new();
            for file in &mut files {
                let path = file.path().to_owned();
                while let Some(record) = self.next_matching(file)? {
                    new_records.push(record);
                }
                file.follow()
                    .with_context(|| format!("cannot read {}", path.display()))?;
            }
            new_records.sort_by_key(|record| record.timestamp);
            for record in new_records {
                self.send(SourceItem::Line(record))?;
            }
        }
    }

    fn next_matching(&self, file: &mut LogFile) -> Result<Option<Record>> {
        loop {
            let next = file.next_record();
            let next = next.with_context(|| format!("cannot read {}", file.path().display()))?;
            if next
                .as_ref()
                .is_some_and(|record| self.filter.is_past_end(record))
            {
                // Files are in time order, so nothing later can match.
                return Ok(None);
            }
            if next.as_ref().is_none_or(|record| self.filter.matches(record)) {
                return Ok(next);
            }
        }
    }

    fn open_new_files(
        &self,
        directory: &Path,
        host: &str,
        opened_paths: &mut BTreeSet<PathBuf>,
    ) -> Result<Vec<LogFile>> {
        let host_files = files_of_host(directory);
        let host_files = host_files.with_context(|| format!("cannot read {}", directory.display()))?;
        let mut files = Vec::new();
        let is_following = !opened_paths.is_empty();
        for (service, path) in host_files {
            // A file rotated while following has already been read under its previous name.
            let is_rotated = is_following && path.extension().is_some_and(|extension| extension == "1");
            if !self.filter.includes_service(service) || is_rotated || opened_paths.contains(&path) {
                continue;
            }
            let file = LogFile::open(&path, service, host, self.filter.since);
            let file = file.with_context(|| format!("cannot read {}", path.display()))?;
            if let Some(file) = file {
                opened_paths.insert(path);
                files.push(file.containing(self.filter.trace_id.clone()));
            }
        }
        Ok(files)
    }

    /// Reads the backlog, then follows from the last entry.
    fn read_journal(&self, host: &str) -> Result<()> {
        if !SERVICES
            .iter()
            .any(|name| *name != "postgres" && self.filter.includes_service(name))
        {
            // PostgreSQL logs to its own files.
            return Ok(());
        }
        let since_arg = format!("--since=@{}", self.filter.since.as_second());
        let since_now_arg = format!("--since=@{}", Timestamp::now().as_second());
        let until_arg = self
            .filter
            .until
            .map(|until| format!("--until=@{}", until.as_second() + 1));
        let mut parser = JournalParser::default();
        let bounds: Vec<&str> = [&since_arg]
            .into_iter()
            .chain(&until_arg)
            .map(String::as_str)
            .collect();
        let last_cursor = self.entries(&bounds, &mut parser, host)?;
        if !self.filter.follow {
            return Ok(());
        }
        self.send(SourceItem::CaughtUp)?;
        let mut position_arg = last_cursor.map_or(since_now_arg, |cursor| format!("--after-cursor={cursor}"));
        loop {
            std::thread::sleep(JOURNAL_POLL_INTERVAL);
            if let Some(cursor) = self.entries(&[&position_arg], &mut parser, host)? {
                position_arg = format!("--after-cursor={cursor}");
            }
        }
    }

    fn entries(&self, range_args: &[&str], parser: &mut JournalParser, host: &str) -> Result<Option<String>> {
        let mut command = Command::new("journalctl");
        command
            .args(["--quiet", "--no-pager", "--output=json"])
            // List units by name, because journalctl rejects a pattern that matches nothing yet.
            .args(
                SERVICES
                    .iter()
                    .filter(|name| self.filter.includes_service(name))
                    .map(|name| format!("--unit=shanraq-{name}.service")),
            )
            .arg(format!("--output-fields={JOURNAL_FIELDS}"))
            .args(range_args);
        let mut last_line = None;
        for_each_output_line(&mut command, |line| {
            let trace_id = self.filter.trace_id.as_ref();
            if trace_id.is_none_or(|trace_id| line.contains(trace_id))
                && let Some(record) = parser.parse(line, host)
            {
                self.send_if_matching(record)?;
            }
            last_line = Some(line.to_owned());
            Ok(())
        })?;
        let last_entry: Option<serde_json::Value> =
            last_line.and_then(|line| serde_json::from_str(&line).ok());
        Ok(last_entry.and_then(|entry| Some(entry["__CURSOR"].as_str()?.to_owned())))
    }

    /// Reads a remote host's lines. An empty line marks the end of its backlog.
    fn read_remote(&self, mut command: Command) -> Result<()> {
        for_each_output_line(&mut command, |line| match Record::from_json(line) {
            Some(record) => self.send_if_matching(record),
            None => {
                ensure!(line.is_empty(), "unexpected output: {line}");
                self.send(SourceItem::CaughtUp)
            }
        })
    }
}

/// Returns the index of the oldest record.
pub fn oldest_index(heads: &[Option<Record>]) -> Option<usize> {
    let timestamps = heads.iter().enumerate();
    let timestamps = timestamps.filter_map(|(index, head)| Some((head.as_ref()?.timestamp, index)));
    timestamps.min().map(|(_, index)| index)
}

/// A child process that is killed on drop.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Passes each line of a command's stdout to `on_line`. Its stderr is inherited.
fn for_each_output_line(command: &mut Command, mut on_line: impl FnMut(&str) -> Result<()>) -> Result<()> {
    let program = command.get_program().to_string_lossy().into_owned();
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
    let mut child = KillOnDrop(child.with_context(|| format!("cannot run {program}"))?);
    let output = child.0.stdout.take().expect("stdout is piped");
    for line in BufReader::new(output).split(b'\n') {
        on_line(&String::from_utf8_lossy(&line?))?;
    }
    let status = child.0.wait()?;
    ensure!(status.success(), "{program} failed ({status})");
    Ok(())
}
