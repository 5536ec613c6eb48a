//! Builds requests for Elasticsearch's `_bulk` API and decides from the responses what to retry. Index names
//! and document ids are derived from the log line alone, so resending a line creates no duplicate. This
//! module sends nothing.

use crate::Record;
use aws_lc_rs::digest::{Context, SHA256};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt::Write;

/// The prefix of the index names, which end with the line's date.
pub const INDEX_PREFIX: &str = "shanraq-logs";

/// A log line prepared for the log store.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Document {
    index: String,
    id: String,
    source: String,
}

impl Document {
    /// `position` distinguishes lines with identical text: it is the offset in the file, or the time at which
    /// journald received the line.
    pub fn new(record: &Record, position: &str, line: &str) -> Self {
        let mut hash = Context::new(&SHA256);
        for part in [&record.host, &record.service, position, line] {
            hash.update(part.as_bytes());
            hash.update(&[0]);
        }
        Self {
            index: format!("{INDEX_PREFIX}-{}", record.timestamp.strftime("%Y.%m.%d")),
            id: HEXLOWER.encode(&hash.finish().as_ref()[..16]),
            source: record.to_json(),
        }
    }

    /// The document and the reason for its rejection, as one line of JSON.
    pub fn rejection_record(&self, reason: &str) -> String {
        json!({ "index": self.index, "id": self.id, "refused": reason, "line": self.source }).to_string()
    }
}

/// The request body for `documents`. It never overwrites an existing document.
pub fn request_body(documents: &[Document]) -> String {
    let mut body = String::new();
    for Document { index, id, source } in documents {
        let _ = writeln!(body, r#"{{"create":{{"_index":"{index}","_id":"{id}"}}}}"#);
        body += source;
        body.push('\n');
    }
    body
}

/// The outcome for one document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DocumentOutcome {
    /// The document is stored, by this request or an earlier one.
    Stored,
    /// The document was rejected permanently.
    Rejected(String),
    /// The document may be accepted on a retry.
    Retry(String),
}

/// The outcome of a whole `_bulk` request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BulkOutcome {
    /// One outcome per document, in order.
    PerDocument(Vec<DocumentOutcome>),
    /// The request is too large or contains an invalid document. Smaller batches will show which.
    Split(String),
    /// Nothing was stored, because the store is not ready or denied access.
    Retry(String),
}

#[derive(Deserialize)]
struct BulkResponse {
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    create: ItemResult,
}

#[derive(Deserialize)]
struct ItemResult {
    status: u16,
    #[serde(default)]
    error: Value,
}

/// Interprets the response to a request with `count` documents.
pub fn classify_response(status: u16, response: &[u8], count: usize) -> BulkOutcome {
    let describe = || {
        let text = String::from_utf8_lossy(&response[..response.len().min(500)]).into_owned();
        format!("the store responded with {status}: {}", text.trim())
    };
    match status {
        200 => match serde_json::from_slice::<BulkResponse>(response) {
            Ok(parsed) if parsed.items.len() == count => BulkOutcome::PerDocument(
                parsed
                    .items
                    .into_iter()
                    .map(|item| classify_item(item.create))
                    .collect(),
            ),
            _ => BulkOutcome::Retry(format!(
                "not a `_bulk` response for {count} documents: {}",
                describe()
            )),
        },
        400 | 413 => BulkOutcome::Split(describe()),
        _ => BulkOutcome::Retry(describe()),
    }
}

fn classify_item(ItemResult { status, error }: ItemResult) -> DocumentOutcome {
    let reason = || {
        let error_field = |name: &str| error[name].as_str().unwrap_or_default().to_owned();
        let cause = error["caused_by"]["reason"].as_str().unwrap_or_default();
        format!(
            "{status} {}: {} {cause}",
            error_field("type"),
            error_field("reason")
        )
        .trim_end()
        .to_owned()
    };
    match status {
        200 | 201 | 409 => DocumentOutcome::Stored,
        400 | 413 => DocumentOutcome::Rejected(reason()),
        // An administrator can fix a missing permission, a missing index or a full disk.
        _ => DocumentOutcome::Retry(reason()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LineParser;
    use jiff::Timestamp;

    fn document(position: &str, line: &str) -> Document {
        let record = LineParser::new("node", "h1").parse(line, Timestamp::UNIX_EPOCH);
        Document::new(&record, position, line)
    }

    #[test]
    fn only_the_same_line_at_the_same_position_gets_the_same_id() {
        let line = "2026-12-22T07:54:11Z INFO node: m";
        let first = document("7", line);
        assert_eq!(first, document("7", line));
        assert_eq!(first.index, "shanraq-logs-2026.12.22");
        assert_ne!(first.id, document("8", line).id);
        assert_ne!(first.id, document("7", &format!("{line} ")).id);
        let body = request_body(&[first.clone(), first]);
        assert_eq!(body.lines().count(), 4);
        for line in body.lines() {
            assert!(serde_json::from_str::<Value>(line).is_ok(), "{line}");
        }
    }

    #[test]
    fn only_permanently_rejected_documents_are_not_retried() {
        let response = br#"{"errors":true,"items":[{"create":{"status":201}},{"create":{"status":409,"error":{}}},
            {"create":{"status":400,"error":{"type":"mapper_parsing_exception","reason":"r"}}},{"create":{"status":429}}]}"#;
        let BulkOutcome::PerDocument(outcomes) = classify_response(200, response, 4) else {
            panic!("expected one outcome per document");
        };
        assert_eq!(outcomes[..2], [DocumentOutcome::Stored, DocumentOutcome::Stored]);
        assert_eq!(
            outcomes[2],
            DocumentOutcome::Rejected("400 mapper_parsing_exception: r".to_owned())
        );
        assert!(matches!(outcomes[3], DocumentOutcome::Retry(_)));
        assert!(matches!(
            classify_response(200, response, 5),
            BulkOutcome::Retry(_)
        ));
        for status in [401, 403, 429, 500, 502, 503] {
            assert!(
                matches!(classify_response(status, b"{}", 1), BulkOutcome::Retry(_)),
                "{status}"
            );
        }
        assert!(matches!(classify_response(413, b"", 1), BulkOutcome::Split(_)));
    }
}
