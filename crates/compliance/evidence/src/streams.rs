//! Finds where audit records may be missing. A stream holds the batches of one run of one process.

use crate::format_time;
use controls_state::AuditBatch;
use std::collections::BTreeMap;

struct Stream {
    node: String,
    sequence: u64,
    is_closed: bool,
    /// When another stream began under the same name, while this one was open.
    replaced_at: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Streams(BTreeMap<u64, Stream>);

impl Streams {
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Adds the notes that the batch causes, and removes the one that it disproves.
    pub(crate) fn add(&mut self, batch: &AuditBatch, is_closed: bool, notes: &mut Vec<String>) {
        let note =
            |gap: &str, at: u64| format!("The node {:?} {gap} before {}.", batch.node, format_time(at));
        let crash_note = |at: u64| {
            note(
                "did not shut down cleanly, and may have lost its last records",
                at,
            )
        };
        if let Some(stream) = self.0.get_mut(&batch.stream) {
            if stream.sequence.checked_add(1) != Some(batch.sequence) {
                notes.push(note("lost batches of records", batch.oldest_at));
            }
            (stream.sequence, stream.is_closed) = (batch.sequence, is_closed);
            // A process that outlives the start of another only shares its name.
            if let Some(at) = stream
                .replaced_at
                .take_if(|at| is_closed || *at < batch.oldest_at)
                && let Some(index) = notes.iter().position(|it| *it == crash_note(at))
            {
                notes.remove(index);
            }
            return;
        }
        for stream in self.0.values_mut() {
            if stream.node == batch.node && !stream.is_closed && stream.replaced_at.is_none() {
                stream.replaced_at = Some(batch.oldest_at);
                notes.push(crash_note(batch.oldest_at));
            }
        }
        let stream = Stream {
            node: batch.node.clone(),
            sequence: batch.sequence,
            is_closed,
            replaced_at: None,
        };
        self.0.insert(batch.stream, stream);
    }
}
