//! Writes status reports to disk. A report is written atomically and is never overwritten by a different one.
//! This module must not depend on how payments are booked.

use anyhow::{Context, Result};
use durable_file::{Creation, Mode, PendingFile};
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read};
use std::path::{Path, PathBuf};

/// The file name suffix of reports.
const SUFFIX: &str = ".pain002.xml";

/// Writes the report for the file `name` and returns its path. If a different report already has that path,
/// the new one gets the next number, because the earlier report may be the only record of its refusal
/// reasons.
pub fn save(
    directory: &Path,
    name: &str,
    write: impl FnOnce(BufWriter<PendingFile>) -> Result<BufWriter<PendingFile>>,
) -> Result<PathBuf> {
    let cannot_write_directory = || format!("cannot write to {}", directory.display());
    durable_file::create_directories(directory, 0o777).with_context(cannot_write_directory)?;
    let file = PendingFile::new_in(directory, Mode::Umask).with_context(cannot_write_directory)?;
    let output = write(BufWriter::new(file))?;
    let mut file = output
        .into_inner()
        .map_err(io::IntoInnerError::into_error)
        .with_context(cannot_write_directory)?;
    let mut number = 1;
    loop {
        let path = directory.join(numbered_file_name(name, number));
        let cannot_write = || format!("cannot write {}", path.display());
        match file.create_new(&path).with_context(cannot_write)? {
            Creation::Created => return Ok(path),
            Creation::NameTaken(pending) => file = pending,
        }
        if is_same_report(file.path(), &path).with_context(cannot_write)? {
            return Ok(path);
        }
        number += 1;
    }
}

fn numbered_file_name(name: &str, number: u32) -> String {
    match number {
        1 => format!("{name}{SUFFIX}"),
        _ => format!("{name}.{number}{SUFFIX}"),
    }
}

/// Whether two reports are identical except for their message id and creation time, each of which is on its
/// own line.
fn is_same_report(one: &Path, other: &Path) -> io::Result<bool> {
    let (mut one, mut other) = (comparable_lines(one)?, comparable_lines(other)?);
    loop {
        match (one.next().transpose()?, other.next().transpose()?) {
            (None, None) => return Ok(true),
            (one, other) if one == other => {}
            _ => return Ok(false),
        }
    }
}

fn comparable_lines(path: &Path) -> io::Result<impl Iterator<Item = io::Result<Vec<u8>>>> {
    let is_header_field = |line: &[u8]| {
        let line = line.trim_ascii_start();
        line.starts_with(b"<MsgId>") || line.starts_with(b"<CreDtTm>")
    };
    let lines = BufReader::new(File::open(path)?).split(b'\n');
    Ok(lines.filter(move |line| !line.as_ref().is_ok_and(|line| is_header_field(line))))
}

/// Whether a file is a status report from an earlier import, which a pattern such as `*.xml` also matches.
pub fn is_report(path: &Path, name: &str) -> Result<bool> {
    if !name.ends_with(SUFFIX) {
        return Ok(false);
    }
    let cannot_read = || format!("cannot read {}", path.display());
    let mut head = Vec::new();
    let file = File::open(path).with_context(cannot_read)?;
    file.take(512).read_to_end(&mut head).with_context(cannot_read)?;
    Ok(String::from_utf8_lossy(&head).contains("urn:iso:std:iso:20022:tech:xsd:pain.002.001."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::TimestampNs;
    use payments::{
        DeclaredTotals, ImportReport, Party, SourceFormat, StatusReportHeader, write_status_report,
    };

    fn report(message_id: &str) -> ImportReport {
        ImportReport {
            accounts_opened: 0,
            source: SourceFormat::Csv,
            message_id: message_id.to_owned(),
            created: None,
            initiator: Party::default(),
            declared_totals: DeclaredTotals::default(),
            issues: Vec::new(),
            confirmation_code: 0,
            totals: payments::OutcomeCounts::default(),
            batches: Vec::new(),
            notes: Vec::new(),
        }
    }

    fn header(number: u64) -> StatusReportHeader {
        StatusReportHeader {
            message_id: format!("S{number}"),
            created_at: TimestampNs(number * 1_000_000_000),
            agent_bic: None,
        }
    }

    #[test]
    fn a_report_is_never_overwritten_by_a_different_one() {
        let directory = tempfile::tempdir().expect("the temporary directory is created");
        let save_report = |message_id: &str, number| {
            let write = |out| Ok(write_status_report(&report(message_id), &header(number), out)?);
            let path = save(directory.path(), "a.xml", write).expect("the report is saved");
            path.file_name()
                .expect("the path has a file name")
                .to_str()
                .expect("the file name is UTF-8")
                .to_owned()
        };
        assert_eq!(save_report("M1", 1), "a.xml.pain002.xml");
        assert_eq!(save_report("M2", 2), "a.xml.2.pain002.xml");
        assert_eq!(save_report("M3", 3), "a.xml.3.pain002.xml");
        assert_eq!(
            save_report("M2", 4),
            "a.xml.2.pain002.xml",
            "an identical report is reused"
        );
        let first = std::fs::read_to_string(directory.path().join("a.xml.pain002.xml"))
            .expect("the first report exists");
        assert!(first.contains("<OrgnlMsgId>M1<") && first.contains("<MsgId>S1<"));
        let count = std::fs::read_dir(directory.path())
            .expect("the directory exists")
            .count();
        assert_eq!(count, 3, "no temporary file remains");
    }

    #[test]
    fn reports_are_recognized_by_name_and_content() {
        let directory = tempfile::tempdir().expect("the temporary directory is created");
        let is_report = |name: &str, bytes: &[u8]| {
            let path = directory.path().join(name);
            std::fs::write(&path, bytes).expect("the file is written");
            is_report(&path, name).expect("the file is readable")
        };
        let bytes =
            write_status_report(&report("M1"), &header(1), Vec::new()).expect("the report serializes");
        assert!(is_report("a.xml.pain002.xml", &bytes));
        assert!(!is_report("a.xml", &bytes));
        let payment_initiation = b"<Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:pain.001.001.09\">";
        assert!(!is_report("a.pain002.xml", payment_initiation));
    }
}
