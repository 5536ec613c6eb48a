//! The part of the replicated state that restricts what may happen. It follows from the entries of shard 0 without
//! replaying any transfer.

use access_state::{Access, Change, ChangeResult};
use anyhow::Result;
use controls_state::compliance::ComplianceAction;
use controls_state::contract::Restore;
use controls_state::{Action, Controls};
use data_encoding::BASE64;
use journal::{BlockReader, Command, Entry, Results};
use ledger::{Height, TimestampNs};
use records::Records;
use serde::{Deserialize, Serialize};

/// Users, controls and the documents that can be carried over. A clone shares its memory with the original.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(into = "Encoded", try_from = "Encoded")]
pub struct Governance {
    pub access: Access,
    pub controls: Controls,
    pub records: Records,
    pub added_shards: usize,
    /// The time of the last event.
    pub time: TimestampNs,
}

impl Governance {
    /// Reads a journal up to a height.
    pub fn read(journal: &dyn BlockReader, last: Height) -> Result<Self> {
        let mut governance = Self::default();
        for block in journal.scan(Height(1)).take(usize::try_from(last.0)?) {
            let block = block?;
            if block.height == Height(1) {
                governance.controls.begin_under(block.rules_version);
            }
            block.entries.iter().for_each(|entry| governance.add(entry));
        }
        Ok(governance)
    }

    /// The state of a running node.
    pub fn of_node(node: &node::Node) -> Self {
        Self {
            access: Access::clone(&node.access()),
            controls: Controls::clone(&node.controls()),
            records: Records::clone(&node.records()),
            added_shards: node.shard_count() as usize - 1,
            time: node.written_head().timestamp,
        }
    }

    /// The state in a snapshot of shard 0.
    pub fn of_snapshot(snapshot: &node::StagedSnapshot) -> Self {
        let state = &snapshot.state;
        Self {
            access: state.access().clone(),
            controls: state.controls().clone(),
            records: state.records().clone(),
            added_shards: state.placement().map_or(0, |it| it.shard_count() - 1),
            time: state.last_timestamp(),
        }
    }

    /// Takes the next entry into account. Entries before it may have been unreadable.
    pub fn add(&mut self, entry: &Entry) {
        if !matches!(entry.results, Results::Access(result) if result != ChangeResult::Done) {
            // Shard 0 records delivered findings at the last timestamp of their step.
            let is_step = matches!(entry.command, Command::Shard(_));
            self.apply(
                if is_step {
                    entry.last_event_timestamp()
                } else {
                    entry.timestamp
                },
                &entry.command,
            );
        }
        if crate::shard_set::added_prefix(entry).is_some() {
            self.added_shards += 1;
            self.controls.enable_shards();
        }
        self.time = entry.last_event_timestamp();
    }

    pub(super) fn apply(&mut self, at: TimestampNs, command: &Command) {
        match command {
            Command::Access(command) => {
                let before = self.access.clone();
                apply_what_is_valid(&mut self.access, at, command);
                self.controls
                    .record_access(&before, &self.access, at, command, ChangeResult::Done);
            }
            Command::Controls(command) if self.knows_subject_of(&command.action) => {
                self.controls.apply(&self.access, at, command)
            }
            Command::Documents(documents) => {
                if command
                    .kinds()
                    .iter()
                    .any(|kind| matches!(kind.contract().restore, Restore::Carried(_)))
                {
                    self.records.apply(at, documents);
                }
            }
            Command::Shard(_) => {
                if let Some(findings) = command.reported_findings() {
                    self.controls.apply(&self.access, at, &findings);
                }
            }
            Command::Controls(_)
            | Command::BeginEpoch
            | Command::Ledger(_)
            | Command::Refund(_)
            | Command::Replayed(_) => {}
        }
    }

    /// After unreadable blocks, a command can refer to a case or a proposal that is missing here.
    fn knows_subject_of(&self, action: &Action) -> bool {
        match action {
            Action::Compliance(ComplianceAction::UpdateCase { case, .. }) => {
                self.controls.compliance().case(*case).is_some()
            }
            Action::Approve { proposal, hash, .. } => self
                .controls
                .proposal(*proposal)
                .is_some_and(|it| it.request.hash == *hash),
            _ => true,
        }
    }
}

/// Applies an access command that succeeded when it was first made.
pub(super) fn apply_what_is_valid(access: &mut Access, at: TimestampNs, command: &access_state::Command) {
    if access.apply(at, command) == ChangeResult::Done {
        return;
    }
    // After a gap, or on another timeline, the author or part of the command may no longer be valid. The rest
    // is still applied.
    for mut change in command.changes.iter().cloned() {
        if let Change::ChangeActor { revision, .. } | Change::SetCredential { revision, .. } = &mut change {
            *revision = None;
        }
        let administrator = access
            .actors()
            .find(|user| user.is_administrator() && !user.is_disabled);
        let (actor, changes) = (administrator.map_or(0, |user| user.number), vec![change]);
        access.apply(at, &access_state::Command { actor, changes });
    }
}

/// The snapshots of the state machines, in Base64.
#[derive(Serialize, Deserialize)]
struct Encoded {
    access: String,
    controls: String,
    records: String,
    added_shards: usize,
    time: u64,
}

impl From<Governance> for Encoded {
    fn from(it: Governance) -> Self {
        Self {
            access: BASE64.encode(&it.access.encode()),
            controls: BASE64.encode(&it.controls.encode()),
            records: BASE64.encode(&it.records.encode()),
            added_shards: it.added_shards,
            time: it.time.0,
        }
    }
}

impl TryFrom<Encoded> for Governance {
    type Error = &'static str;

    fn try_from(it: Encoded) -> Result<Self, Self::Error> {
        let bytes = |text: &str| BASE64.decode(text.as_bytes()).or(Err("a snapshot is not Base64"));
        Ok(Self {
            access: Access::decode(&bytes(&it.access)?).or(Err("the access state is invalid"))?,
            controls: Controls::decode(&bytes(&it.controls)?).or(Err("the controls are invalid"))?,
            records: Records::decode(&bytes(&it.records)?).or(Err("the documents are invalid"))?,
            added_shards: it.added_shards,
            time: TimestampNs(it.time),
        })
    }
}
