//! `shanraq monitor logs deliver`: ships lines from rsyslog's queue to the log store, speaking rsyslog's `omprog`
//! protocol. A line is acknowledged only once the store has accepted or permanently rejected it.
//!
//! rsyslog discards the batch that it is retrying when it is stopped. So each batch is also kept in a file until the store has
//! it, and the next process sends that file with its first batch.

use crate::log_store::{LogStore, LogStoreArgs};
use anyhow::{Context, Result, bail};
use clap::Args;
use connect::http::HttpRequest;
use jiff::Timestamp;
use logs::bulk::{BulkOutcome, Document, DocumentOutcome, classify_response, request_body};
use logs::{JournalParser, LineParser};
use runtime::log_config::{LogConfig, LogFormat};
use serde::Deserialize;
use serde_json::json;
use std::collections::{BTreeMap, HashSet};
use std::fs::{self, File};
use std::io::{BufRead, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The bulk endpoint, with the response filtered to the fields that are used.
const BULK_PATH: &str = "/_bulk?filter_path=items.*.status,items.*.error.type,items.*.error.reason,items.*.error.caused_by.reason";

/// The reply that makes rsyslog send the transaction again, which it does at once.
const RETRY: &str = "LATER";
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Ship log lines from rsyslog to the log store. Started by rsyslog.
#[derive(Debug, Args)]
pub struct DeliverArgs {
    /// The host that the lines come from.
    #[arg(long)]
    host: String,
    #[command(flatten)]
    store: LogStoreArgs,
    /// The dead-letter file for lines that the store rejects permanently.
    #[arg(long, value_name = "FILE")]
    refused: PathBuf,
}

/// A log line in the format of the rendered rsyslog template.
#[derive(Deserialize)]
struct RsyslogLine {
    #[serde(default)]
    file: String,
    #[serde(default)]
    offset: String,
    #[serde(default)]
    unit: String,
    moment: String,
    #[serde(default)]
    priority: String,
    line: String,
}

/// Runs the command.
pub fn run(args: &DeliverArgs) -> Result<()> {
    let log_config = LogConfig {
        format: Some(LogFormat::Ecs),
        ..LogConfig::default()
    };
    runtime::log::start(&log_config, "shipper")?;
    let mut delivery = Delivery::new(args);
    let mut input = std::io::stdin().lock();
    let mut output = std::io::stdout().lock();
    let mut bytes = Vec::new();
    let mut reply = "OK".to_owned();
    loop {
        writeln!(output, "{reply}")?;
        output.flush()?;
        bytes.clear();
        if input.read_until(b'\n', &mut bytes)? == 0 {
            return Ok(());
        }
        reply = delivery.handle_line(String::from_utf8_lossy(&bytes).trim_end());
        if reply == RETRY {
            std::thread::sleep(RETRY_PAUSE);
        }
    }
}

/// Distinguishes identical lines. journald gives lines that arrive together one timestamp, and some have the
/// same text, as in a stack trace.
#[derive(Clone, Default)]
struct DuplicateCounter {
    timestamp: String,
    seen: BTreeMap<(String, String), u32>,
}

impl DuplicateCounter {
    /// Returns a position made of the line's timestamp and its ordinal among the unit's identical lines at
    /// that timestamp.
    fn position(&mut self, line: &RsyslogLine) -> String {
        if self.timestamp != line.moment {
            self.timestamp.clone_from(&line.moment);
            self.seen.clear();
        }
        let count = self
            .seen
            .entry((line.unit.clone(), line.line.clone()))
            .or_default();
        *count += 1;
        format!("{} {count}", line.moment)
    }
}

/// The documents that the store has not confirmed, and their copy on disk.
struct UnconfirmedBatch {
    path: PathBuf,
    documents: Vec<Document>,
}

impl UnconfirmedBatch {
    fn load(path: PathBuf) -> Self {
        let saved = fs::read_to_string(&path).unwrap_or_default();
        // Only a line that was cut short fails to parse, and rsyslog still has that one.
        let documents = saved.lines().flat_map(serde_json::from_str).collect();
        Self { path, documents }
    }

    /// Adds the documents that it lacks. A full disk does not stop the delivery.
    fn extend(&mut self, mut documents: Vec<Document>) {
        let known: HashSet<_> = self.documents.iter().collect();
        documents.retain(|document| !known.contains(document));
        let lines: String = documents.iter().map(|it| format!("\n{}", json!(it))).collect();
        let _ = append(&self.path, &lines);
        self.documents.extend(documents);
    }

    fn clear(&mut self) {
        self.documents.clear();
        let _ = fs::remove_file(&self.path);
    }
}

fn append(path: &Path, text: &str) -> Result<()> {
    let file = File::options().create(true).append(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .with_context(|| format!("cannot write {}", path.display()))
}

struct Delivery<'a> {
    args: &'a DeliverArgs,
    unconfirmed: UnconfirmedBatch,
    store: Option<LogStore>,
    file_parsers: BTreeMap<String, LineParser>,
    journal_parser: JournalParser,
    /// The documents of the current transaction.
    documents: Vec<Document>,
    duplicates: DuplicateCounter,
    /// The counter as of the last commit, so that a retried transaction gets the same positions.
    committed_duplicates: DuplicateCounter,
    /// Whether the last delivery failed.
    is_failing: bool,
}

impl<'a> Delivery<'a> {
    fn new(args: &'a DeliverArgs) -> Self {
        Self {
            args,
            unconfirmed: UnconfirmedBatch::load(args.refused.with_file_name("unconfirmed-batch")),
            store: None,
            file_parsers: BTreeMap::new(),
            journal_parser: JournalParser::default(),
            documents: Vec::new(),
            duplicates: DuplicateCounter::default(),
            committed_duplicates: DuplicateCounter::default(),
            is_failing: false,
        }
    }

    /// Handles one line from rsyslog and returns the reply. Any reply other than `OK` or `DEFER_COMMIT` makes
    /// rsyslog retry the whole transaction.
    fn handle_line(&mut self, input: &str) -> String {
        match input {
            "BEGIN TRANSACTION" => {
                self.documents.clear();
                self.duplicates.clone_from(&self.committed_duplicates);
                "OK".to_owned()
            }
            "COMMIT TRANSACTION" => self.commit(),
            line => {
                let document = self.parse_document(line);
                self.documents.push(document);
                "DEFER_COMMIT".to_owned()
            }
        }
    }

    fn commit(&mut self) -> String {
        self.unconfirmed.extend(std::mem::take(&mut self.documents));
        match self.deliver() {
            Ok(()) => {
                self.unconfirmed.clear();
                self.committed_duplicates.clone_from(&self.duplicates);
                if std::mem::take(&mut self.is_failing) {
                    tracing::info!("the log store accepts lines again");
                }
                "OK".to_owned()
            }
            Err(error) => {
                // Reopen the store next time, in case its credential files have been fixed.
                self.store = None;
                let error = format!("{error:#}");
                if !std::mem::replace(&mut self.is_failing, true) {
                    tracing::warn!(
                        code = "LOG-0001",
                        error,
                        "the log store is not accepting lines; they stay queued"
                    );
                }
                RETRY.to_owned()
            }
        }
    }

    /// Never fails: a line that cannot be parsed becomes the message verbatim.
    fn parse_document(&mut self, text: &str) -> Document {
        let line: RsyslogLine = serde_json::from_str(text).unwrap_or_else(|_| RsyslogLine {
            file: String::new(),
            offset: String::new(),
            unit: String::new(),
            moment: String::new(),
            priority: String::new(),
            line: text.to_owned(),
        });
        let timestamp: Timestamp = line.moment.parse().unwrap_or_else(|_| Timestamp::now());
        if !line.unit.is_empty() {
            let entry = json!({
                "__REALTIME_TIMESTAMP": timestamp.as_microsecond().to_string(),
                "_SYSTEMD_UNIT": line.unit,
                "PRIORITY": line.priority,
                "MESSAGE": line.line,
            });
            if let Some(record) = self.journal_parser.parse(&entry.to_string(), &self.args.host) {
                return Document::new(&record, &self.duplicates.position(&line), &line.line);
            }
        }
        let host = &self.args.host;
        let parser = self.file_parsers.entry(line.file.clone());
        let parser = parser.or_insert_with(|| LineParser::new(service_name(Path::new(&line.file)), host));
        let record = parser.parse(&line.line, timestamp);
        Document::new(&record, &line.offset, &line.line)
    }

    /// Delivers the unconfirmed documents. An error means that the batch must be retried.
    fn deliver(&mut self) -> Result<()> {
        let documents = &self.unconfirmed.documents;
        if documents.is_empty() {
            return Ok(());
        }
        let store = match self.store.take() {
            Some(store) => store,
            None => LogStore::open(&self.args.store)?,
        };
        let result = self.send(&store, documents);
        self.store = Some(store);
        result
    }

    fn send(&self, store: &LogStore, documents: &[Document]) -> Result<()> {
        let response = store.request(BULK_PATH, HttpRequest::Post(&request_body(documents)))?;
        match classify_response(response.status, &response.body, documents.len()) {
            BulkOutcome::PerDocument(outcomes) => {
                let (mut retry_reason, mut rejected) = (None, Vec::new());
                for (document, outcome) in documents.iter().zip(outcomes) {
                    match outcome {
                        DocumentOutcome::Stored => {}
                        DocumentOutcome::Rejected(reason) => rejected.push((document, reason)),
                        DocumentOutcome::Retry(reason) => retry_reason = Some(reason),
                    }
                }
                // If any document must be retried, the whole batch is, and the rejected ones will be rejected
                // again.
                match retry_reason {
                    Some(reason) => bail!("{reason}"),
                    None => self.dead_letter(&rejected),
                }
            }
            BulkOutcome::Split(_) if documents.len() > 1 => {
                let (first_half, second_half) = documents.split_at(documents.len() / 2);
                self.send(store, first_half)?;
                self.send(store, second_half)
            }
            BulkOutcome::Split(reason) => self.dead_letter(&[(&documents[0], reason)]),
            BulkOutcome::Retry(reason) => bail!("{reason}"),
        }
    }

    /// Appends rejected documents to the dead-letter file, and only then logs the error.
    fn dead_letter(&self, documents: &[(&Document, String)]) -> Result<()> {
        let Some((_, reason)) = documents.first() else {
            return Ok(());
        };
        let lines: String = documents
            .iter()
            .map(|(document, reason)| document.rejection_record(reason) + "\n")
            .collect();
        append(&self.args.refused, &lines)?;
        let lines = documents.len();
        tracing::error!(
            code = "LOG-0002",
            error = reason,
            lines,
            "the log store permanently rejected lines; they were saved to refused.log"
        );
        Ok(())
    }
}

/// Derives the service name from the path of its log file.
fn service_name(file: &Path) -> &str {
    let is_postgres_log = file
        .parent()
        .is_some_and(|directory| directory.ends_with("postgresql"));
    match file.file_stem().and_then(|name| name.to_str()) {
        _ if is_postgres_log => "postgres",
        Some(name) => name,
        None => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identical_lines_get_distinct_ids_that_are_stable_across_retries() {
        let args = DeliverArgs {
            host: "h1".to_owned(),
            store: LogStoreArgs::default(),
            refused: PathBuf::new(),
        };
        let mut delivery = Delivery::new(&args);
        let line = r#"{"unit":"shanraq-node.service","moment":"2026-12-22T07:54:11.5+00:00","priority":"6","line":"at"}"#;
        let mut send_transaction = || {
            for input in ["BEGIN TRANSACTION", line, line] {
                delivery.handle_line(input);
            }
            delivery.documents.clone()
        };
        let first = send_transaction();
        assert_ne!(first[0], first[1]);
        assert_eq!(send_transaction(), first);
    }

    #[test]
    fn batch_that_the_store_has_not_confirmed_outlives_the_process() {
        let directory = tempfile::tempdir().unwrap();
        // A store without an address accepts nothing.
        let args = DeliverArgs {
            host: "h1".to_owned(),
            store: LogStoreArgs::default(),
            refused: directory.path().join("refused.log"),
        };
        for (text, expected) in [("a", 1), ("a", 1), ("b", 2)] {
            let mut delivery = Delivery::new(&args);
            let line = json!({ "file": "node.log", "moment": "2026-12-22T07:54:11Z", "line": text });
            delivery.handle_line(&line.to_string());
            assert_eq!(delivery.handle_line("COMMIT TRANSACTION"), RETRY);
            assert_eq!(Delivery::new(&args).unconfirmed.documents.len(), expected);
        }
    }
}
