//! Keeps removed webhooks removed in a restored ledger, and rotated secrets rotated.

use anyhow::{Context, Result};
use journal::{Command, Draft, Entry, Import, Results, Term};
use ledger::{ActorId, TimestampNs};
use records::{Collection, PutDocument};
use std::collections::BTreeMap;

/// The newest definition of each webhook, still encrypted.
#[derive(Clone, Default)]
pub(crate) struct WebhookHistory(BTreeMap<u128, PutDocument>);

fn definitions(entry: &Entry) -> impl Iterator<Item = &PutDocument> {
    let documents = match &entry.command {
        Command::Documents(command) => &command.documents[..],
        _ => &[],
    };
    documents
        .iter()
        .filter(|it| it.collection == Collection::Webhooks)
}

impl WebhookHistory {
    pub(crate) fn needs(entry: &Entry) -> bool {
        definitions(entry).next().is_some()
    }

    pub(crate) fn add(&mut self, entry: &Entry) {
        self.0.extend(definitions(entry).map(|it| (it.key, it.clone())));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Appends the later changes to the webhooks of `restored`. Like a grant, a webhook that was added later is undone.
    pub(crate) fn append_changes(&self, restored: &Self, journal: &mut dyn Import, term: Term) -> Result<()> {
        for (id, latest) in &self.0 {
            match restored.0.get(id) {
                None => eprintln!("warning: webhook {id} was added after the target, so it is absent"),
                Some(earlier) if earlier == latest => {}
                Some(_) => {
                    eprintln!("note: webhook {id} keeps its later removal, secret or replay");
                    append(latest.clone(), journal, term)?;
                }
            }
        }
        Ok(())
    }
}

fn append(document: PutDocument, journal: &mut dyn Import, term: Term) -> Result<()> {
    let last_block = journal.reader().read(journal.head().height)?;
    let mut draft = Draft::new();
    draft.set_rules_version(last_block.rules_version);
    draft.push_entry(&Entry {
        timestamp: TimestampNs(last_block.last_event_timestamp().0 + 1),
        command: Command::Documents(records::Command {
            actor: ActorId(0),
            documents: vec![document],
        }),
        results: Results::Documents(1),
    });
    journal.append(term, &mut draft).map(drop).context("--to")
}
