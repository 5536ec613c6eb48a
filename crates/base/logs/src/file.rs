//! Reads a service's log file from a given time and then follows it as it grows. It finds the start by binary
//! search, and detects rotation and truncation.

use crate::Record;
use crate::formats::{LineParser, timestamp_of};
use jiff::{SignedDuration, Timestamp};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

/// The maximum amount by which concurrent threads write lines out of order.
const REORDER_MAX: SignedDuration = SignedDuration::from_secs(5);
/// Longer lines are read in parts.
const LINE_BYTES_MAX: u64 = 1 << 20;
/// The services that have a log. Each has a file with its name, except PostgreSQL, which has a directory.
pub const SERVICES: [&str; 22] = [
    "alertmanager",
    "etcd",
    "etcd-snapshots",
    "haproxy",
    "keepalived",
    "log-reader",
    "maintenance",
    "node",
    "node-exporter",
    "patroni",
    "pgbouncer",
    "pgbouncer-exporter",
    "postgres",
    "postgres-exporter",
    "probe",
    "projection",
    "prometheus",
    "prometheus-history",
    "shipper",
    "global-etcd",
    "dns",
    "link-cap",
];

/// Lists the log files in a host's log directory, each with its service. Rotated files come before current
/// ones.
///
/// # Errors
/// Fails if the directory cannot be read.
pub fn files_of_host(directory: &Path) -> io::Result<Vec<(&'static str, PathBuf)>> {
    let mut files = Vec::new();
    for service in SERVICES {
        let names = [format!("{service}.log.1"), format!("{service}.log")];
        files.extend(names.map(|name| (service, directory.join(name))));
    }
    files.retain(|(_, path)| path.exists());
    match fs::read_dir(directory.join("postgresql")) {
        Ok(entries) => {
            for entry in entries {
                let path = entry?.path();
                if path.extension().is_some_and(|extension| extension == "json") {
                    files.push(("postgres", path));
                }
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // Not every host runs PostgreSQL, but the log directory itself must exist.
            fs::read_dir(directory)?;
        }
        Err(error) => return Err(error),
    }
    Ok(files)
}

/// An open log file.
#[derive(Debug)]
pub struct LogFile {
    path: PathBuf,
    service: String,
    file: BufReader<File>,
    inode: u64,
    /// The offset of the next line.
    offset: u64,
    parser: LineParser,
    since: Timestamp,
    /// Lines that lack this text are skipped without being parsed.
    required_text: Option<String>,
    /// The file's modification time, used for lines without a timestamp.
    modified_at: Timestamp,
}

impl LogFile {
    /// Opens a file at the first line that is not older than `since`. Returns `None` if the whole file is
    /// older.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn open(path: &Path, service: &str, host: &str, since: Timestamp) -> io::Result<Option<Self>> {
        let file = File::open(path)?;
        let metadata = file.metadata()?;
        let modified = metadata
            .modified()?
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        let modified =
            Timestamp::from_nanosecond(modified.as_nanos().cast_signed()).unwrap_or(Timestamp::MAX);
        if modified < since - REORDER_MAX {
            return Ok(None);
        }
        let mut opened = Self {
            path: path.to_owned(),
            service: service.to_owned(),
            file: BufReader::new(file),
            inode: metadata.ino(),
            offset: 0,
            parser: LineParser::new(service, host),
            since,
            required_text: None,
            modified_at: modified,
        };
        opened.offset = opened.find_start_offset(metadata.len(), since - REORDER_MAX)?;
        opened.file.seek(SeekFrom::Start(opened.offset))?;
        Ok(Some(opened))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns only lines that contain `text`, which is much faster than parsing every line.
    #[must_use]
    pub fn containing(self, text: Option<String>) -> Self {
        Self {
            required_text: text,
            ..self
        }
    }

    /// Returns the next complete line, or `None` if there is none yet.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn next_record(&mut self) -> io::Result<Option<Record>> {
        while let Some(line) = self.read_line()? {
            let text = String::from_utf8_lossy(&line);
            if self
                .required_text
                .as_ref()
                .is_some_and(|needle| !text.contains(needle))
            {
                continue;
            }
            let record = self.parser.parse(&text, self.modified_at);
            if record.timestamp >= self.since && !text.trim().is_empty() {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    /// Switches to the new file after a rotation, or restarts from the beginning after a truncation. Call it
    /// once the current file has been read to the end.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn follow(&mut self) -> io::Result<()> {
        let metadata = match fs::metadata(&self.path) {
            Ok(metadata) => metadata,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        if metadata.ino() != self.inode {
            self.file = BufReader::new(File::open(&self.path)?);
            self.inode = self.file.get_ref().metadata()?.ino();
            self.offset = 0;
        } else if metadata.len() < self.offset {
            self.file.seek(SeekFrom::Start(0))?;
            self.offset = 0;
        }
        Ok(())
    }

    /// Reads one line. An incomplete line is left for a later call.
    fn read_line(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        let bytes_read = self
            .file
            .by_ref()
            .take(LINE_BYTES_MAX)
            .read_until(b'\n', &mut line)? as u64;
        if line.ends_with(b"\n") || bytes_read == LINE_BYTES_MAX {
            self.offset += bytes_read;
            return Ok(Some(line));
        }
        self.file.seek(SeekFrom::Start(self.offset))?;
        Ok(None)
    }

    /// Binary-searches for the offset of a line shortly before the first one at or after `since`.
    fn find_start_offset(&mut self, length: u64, since: Timestamp) -> io::Result<u64> {
        let (mut low, mut high) = (0, length);
        while high - low > 64 << 10 {
            let middle = low + (high - low) / 2;
            match self.timestamp_after(middle, high)? {
                Some((_, timestamp)) if timestamp < since => low = middle,
                // If no line in between has a timestamp, search the lower half so that nothing is skipped.
                _ => high = middle,
            }
        }
        match low {
            0 => Ok(0),
            _ => Ok(self
                .timestamp_after(low, length)?
                .map_or(low, |(line_offset, _)| line_offset)),
        }
    }

    /// The offset and timestamp of the first timestamped line after `offset`.
    fn timestamp_after(&mut self, offset: u64, end: u64) -> io::Result<Option<(u64, Timestamp)>> {
        self.file.seek(SeekFrom::Start(offset))?;
        let mut line = Vec::new();
        // Skip the rest of the line that contains the offset.
        let mut line_offset = offset + self.file.read_until(b'\n', &mut line)? as u64;
        while line_offset < end {
            line.clear();
            let bytes_read = self
                .file
                .by_ref()
                .take(LINE_BYTES_MAX)
                .read_until(b'\n', &mut line)? as u64;
            if bytes_read == 0 {
                break;
            }
            if let Some(timestamp) = timestamp_of(&self.service, &String::from_utf8_lossy(&line)) {
                return Ok(Some((line_offset, timestamp)));
            }
            line_offset += bytes_read;
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    fn line(second: u32) -> String {
        format!(
            "2026-12-22T{:02}:{:02}:{:02}.000000Z  INFO node: {second}\n",
            second / 3_600,
            second / 60 % 60,
            second % 60
        )
    }

    fn messages(file: &mut LogFile) -> Vec<String> {
        std::iter::from_fn(|| file.next_record().unwrap())
            .map(|record| record.message)
            .collect()
    }

    #[test]
    fn a_large_file_is_read_from_the_requested_time_and_not_from_its_beginning() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.log");
        let contents: String = (0..80_000)
            .map(|second| match second % 1_000 {
                // Some lines have no timestamp.
                7 => "  at a place of a stack trace\n".to_owned(),
                _ => line(second),
            })
            .collect();
        fs::write(&path, &contents).unwrap();
        for first_second in [0, 1, 40_050, 79_998] {
            let since = timestamp_of("node", &line(first_second)).unwrap();
            let mut file = LogFile::open(&path, "node", "h1", since).unwrap().unwrap();
            assert!(
                file.offset + (80_000 - u64::from(first_second)) * 60 + (200 << 10) > contents.len() as u64
            );
            let found = messages(&mut file);
            assert_eq!(found.len() as u32, 80_000 - first_second, "{first_second}");
            assert_eq!(found.last().unwrap(), "node: 79999");
        }
    }

    #[test]
    fn appended_lines_are_read_whole_and_rotation_and_truncation_are_followed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.log");
        fs::write(&path, line(1)).unwrap();
        let mut file = LogFile::open(&path, "node", "h1", Timestamp::UNIX_EPOCH)
            .unwrap()
            .unwrap();
        assert_eq!(messages(&mut file), ["node: 1"]);
        let mut writer = File::options().append(true).open(&path).unwrap();
        let (first_part, rest) = (&line(2)[..20], &line(2)[20..]);
        writer.write_all(first_part.as_bytes()).unwrap();
        assert!(messages(&mut file).is_empty());
        writer.write_all(rest.as_bytes()).unwrap();
        assert_eq!(messages(&mut file), ["node: 2"]);
        fs::rename(&path, directory.path().join("node.log.1")).unwrap();
        file.follow().unwrap();
        fs::write(&path, line(3)).unwrap();
        file.follow().unwrap();
        assert_eq!(messages(&mut file), ["node: 3"]);
        writer = File::create(&path).unwrap();
        file.follow().unwrap();
        writer.write_all(line(4).as_bytes()).unwrap();
        assert_eq!(messages(&mut file), ["node: 4"]);
    }

    #[test]
    fn a_hosts_log_files_are_found_and_other_files_are_ignored() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("postgresql")).unwrap();
        for name in [
            "node.log",
            "node.log.1",
            "passwords.log",
            "postgresql/postgresql-Mon.json",
        ] {
            fs::write(directory.path().join(name), "").unwrap();
        }
        let found = files_of_host(directory.path()).unwrap();
        let services: Vec<&str> = found.iter().map(|(service, _)| *service).collect();
        assert_eq!(services, ["node", "node", "postgres"]);
        assert!(files_of_host(&directory.path().join("nowhere")).is_err());
    }
}
