//! Keeps the users, controls, ledger settings, account labels and numbers of every shard equal to those of shard 0.
//!
//! Shard 0 sends each change that it has applied, and the other shards apply it with shard 0's timestamp. They never
//! make such a change themselves. What screening finds on them goes to shard 0, and comes back as a change.

use crate::{Command, State};
use access_state::{Access, ChangeResult};
use controls_state::Controls;
use controls_state::contract::Shards;
use ledger::{
    AccountId, ActorId, Archive, ArchiveFault, CommandBody, DescribeLedgerResult, EncryptedMetadata,
    LedgerDescription, Outcome, TimestampNs,
};
use records::{Collection, DOCUMENTS_PER_COMMAND_MAX, NumberEntry, PutDocument};
use shards::codec::{self, enum_codec};
use shards::{DecodeError, ShardId};

/// The payload of a message between shards. Each state machine's part is in that machine's own encoding.
enum Update {
    /// Completes the start of a new shard.
    Initial {
        access: EncryptedMetadata,
        controls: EncryptedMetadata,
    },
    Access {
        at: TimestampNs,
        command: EncryptedMetadata,
    },
    Controls {
        at: TimestampNs,
        command: EncryptedMetadata,
    },
    Ledger(LedgerDescription),
    /// Encrypted labels, by account id.
    Labels(Vec<(u128, EncryptedMetadata)>),
    /// To shard 0: the command that records findings.
    Findings(EncryptedMetadata),
    /// Encrypted account numbers, by account id and hash.
    Numbers(Vec<((u128, u128), EncryptedMetadata)>),
    /// Encrypted durability settings, by ledger.
    Durabilities(Vec<(u128, EncryptedMetadata)>),
    /// To and from shard 0: accounts of frozen customers, each with its owner.
    FrozenAccounts(Vec<(u128, u128)>),
    /// To a new shard: every version of the labels that were replaced, by time and account id.
    LabelVersions(Vec<((TimestampNs, u128), EncryptedMetadata)>),
}
enum_codec! {
    Update {
        1 => Initial { access, controls },
        2 => Access { at, command },
        3 => Controls { at, command },
        4 => Ledger(description),
        5 => Labels(labels),
        6 => Findings(command),
        7 => Numbers(numbers),
        8 => Durabilities(settings),
        9 => FrozenAccounts(accounts),
        10 => LabelVersions(versions),
    }
}

fn numbers_update(entries: &[NumberEntry]) -> Update {
    Update::Numbers(
        entries
            .iter()
            .map(|it| ((it.account.0, it.hash), it.number.clone()))
            .collect(),
    )
}

fn documents_in(collection: Collection, values: Vec<(u128, EncryptedMetadata)>) -> Vec<PutDocument> {
    let put = |(key, value)| PutDocument {
        collection,
        key,
        value,
        attachment: EncryptedMetadata::default(),
    };
    values.into_iter().map(put).collect()
}

fn invalid(what: &'static str) -> ArchiveFault {
    ArchiveFault(Box::new(DecodeError::Invalid(what)))
}

fn decode_controls_command(json: &[u8]) -> Result<controls_state::Command, ArchiveFault> {
    controls_state::Command::decode(json, &[]).ok_or_else(|| invalid("command of the controls"))
}

/// What an added shard learns from shard 0 about users and controls. Timestamps are those of shard 0.
#[derive(Debug)]
pub enum Replicated {
    /// The state with which the shard starts.
    Initial(Box<Access>, Box<Controls>),
    /// A change of access.
    Access(TimestampNs, Box<access_state::Command>),
    /// A change of the controls.
    Controls(TimestampNs, Box<controls_state::Command>),
}

impl Command {
    /// The users or controls that this command delivers from shard 0.
    #[must_use]
    pub fn replicated(&self) -> Option<Replicated> {
        let Self::Shard(step) = self else { return None };
        Some(match codec::decode(step.payload()?).ok()? {
            Update::Initial { access, controls } => Replicated::Initial(
                Box::new(Access::decode(&access).ok()?),
                Box::new(Controls::decode(&controls).ok()?),
            ),
            Update::Access { at, command } => {
                Replicated::Access(at, Box::new(access_state::Command::decode(&command)?))
            }
            Update::Controls { at, command } => {
                Replicated::Controls(at, Box::new(decode_controls_command(&command).ok()?))
            }
            _ => return None,
        })
    }

    /// The command with which shard 0 records the findings that this command delivers from another shard.
    #[must_use]
    pub fn reported_findings(&self) -> Option<controls_state::Command> {
        let Self::Shard(step) = self else { return None };
        match codec::decode(step.payload()?).ok()? {
            Update::Findings(json) => controls_state::Command::decode(&json, &[]),
            _ => None,
        }
    }

    /// The ledger description that this command delivers from shard 0.
    #[must_use]
    pub fn replicated_description(&self) -> Option<LedgerDescription> {
        let Self::Shard(step) = self else { return None };
        match codec::decode(step.payload()?).ok()? {
            Update::Ledger(description) => Some(description),
            _ => None,
        }
    }
}

impl State {
    fn send(&mut self, peers: impl IntoIterator<Item = ShardId>, update: &Update) {
        let payload: EncryptedMetadata = codec::encode(update).into();
        let shards = self.shards.as_mut().expect("there are peers");
        for peer in peers {
            shards.send_payload(&self.ledger, peer, payload.clone());
        }
    }

    /// On shard 0, sends an update to all other shards.
    fn replicate(&mut self, update: impl FnOnce() -> Update) {
        if let Some(placement) = self.placement().filter(|_| !self.is_added_shard()) {
            self.send(placement.shards().skip(1), &update());
        }
    }

    pub(crate) fn replicate_controls(&mut self, at: TimestampNs, command: &controls_state::Command) {
        if command.is_replicated() {
            self.replicate(|| Update::Controls {
                at,
                command: command.encode().into(),
            });
        }
    }

    /// Sends what other shards must know of a command that was just applied, other than one of the controls.
    pub(crate) fn inform_other_shards(&mut self, command: &Command, outcome: &Outcome) {
        let Some(shards) = &mut self.shards else {
            return;
        };
        shards.record_local(&self.ledger, outcome);
        match (command, command.ledger_body()) {
            (Command::Access(command), _) if outcome.elsewhere == Some(ChangeResult::Done.code()) => {
                self.replicate(|| Update::Access {
                    at: outcome.timestamp,
                    command: command.encode().into(),
                });
            }
            (Command::Documents(command), _) => {
                let numbers: Vec<_> = command
                    .documents
                    .iter()
                    .filter_map(NumberEntry::from_document)
                    .collect();
                if !numbers.is_empty() {
                    self.replicate(|| numbers_update(&numbers));
                }
                if command
                    .documents
                    .iter()
                    .any(|it| it.collection == Collection::LedgerDurability)
                {
                    for update in self.durability_updates() {
                        self.replicate(|| update);
                    }
                }
                let labels = command
                    .documents
                    .iter()
                    .filter(|it| {
                        !matches!(
                            it.collection,
                            Collection::AccountNumbers | Collection::LedgerDurability
                        )
                    })
                    .filter(|it| crate::document_kind(it.collection).contract().shards == Shards::Replicated);
                let labels = labels.inspect(|it| {
                    assert_eq!(it.collection, Collection::AccountLabels, "no other update exists")
                });
                let labels: Vec<_> = labels.map(|it| (it.key, it.value.clone())).collect();
                if !labels.is_empty() {
                    self.replicate(|| Update::Labels(labels));
                }
            }
            (_, Some(CommandBody::DescribeLedger(description)))
                if outcome.described == Some(DescribeLedgerResult::Described) =>
            {
                self.replicate(|| Update::Ledger(description.clone()));
            }
            _ => {}
        }
    }

    /// The settings of all ledgers, which includes those that were made under earlier rules.
    fn durability_updates(&self) -> Vec<Update> {
        if self.rules_version() < records::SHARED_DURABILITY_SINCE {
            return Vec::new();
        }
        let settings = self
            .records
            .documents_after(Collection::LedgerDurability, TimestampNs(0));
        let settings: Vec<_> = settings.map(|(ledger, it)| (ledger, it.value.clone())).collect();
        settings
            .chunks(DOCUMENTS_PER_COMMAND_MAX)
            .map(|it| Update::Durabilities(it.to_vec()))
            .collect()
    }

    /// Past payments show an account's name at their time, also on a shard that is added later.
    fn label_history_updates(&self) -> Vec<Update> {
        let mut versions = Vec::new();
        for (id, label) in self
            .records
            .documents_after(Collection::AccountLabels, TimestampNs(0))
        {
            let mut earlier = self
                .records
                .earlier_versions(Collection::AccountLabels, id)
                .peekable();
            if earlier.peek().is_some() {
                versions.push(((label.timestamp, id), label.value.clone()));
                versions.extend(earlier.map(|it| ((it.written_at, id), it.value.into())));
            }
        }
        versions.sort_unstable_by_key(|(key, _)| *key);
        versions
            .chunks(DOCUMENTS_PER_COMMAND_MAX)
            .map(|it| Update::LabelVersions(it.to_vec()))
            .collect()
    }

    /// Sends the current state to the shard that was just added.
    pub(crate) fn initialize_newest_shard(&mut self) {
        self.controls.enable_shards();
        let newest = self.placement().and_then(|it| it.shards().last());
        let mut updates: Vec<_> = self.ledger.descriptions().cloned().map(Update::Ledger).collect();
        updates.extend(self.label_history_updates());
        let labels = self
            .records
            .documents_after(Collection::AccountLabels, TimestampNs(0));
        let labels: Vec<_> = labels.map(|(id, it)| (id, it.value.clone())).collect();
        updates.extend(
            labels
                .chunks(DOCUMENTS_PER_COMMAND_MAX)
                .map(|it| Update::Labels(it.to_vec())),
        );
        let numbers: Vec<_> = self.records.numbers().collect();
        updates.extend(numbers.chunks(DOCUMENTS_PER_COMMAND_MAX).map(numbers_update));
        updates.extend(self.durability_updates());
        updates.push(Update::Initial {
            access: self.access.encode().into(),
            controls: self.controls.for_new_shard().encode().into(),
        });
        for update in &updates {
            self.send(newest, update);
        }
    }

    /// On an added shard, enforces findings at once and sends them to shard 0, which opens their cases.
    pub(crate) fn report_findings(&mut self, now: TimestampNs, command: &controls_state::Command) {
        self.usage.refuse_next(command.findings());
        self.controls.await_cases(now, command.findings());
        self.send([ShardId::FIRST], &Update::Findings(command.encode().into()));
    }

    pub(crate) fn announce_frozen_accounts(&mut self, accounts: Vec<(u128, u128)>) {
        let update = Update::FrozenAccounts(accounts);
        match self.is_added_shard() {
            true => self.send([ShardId::FIRST], &update),
            false => self.replicate(|| update),
        }
    }

    fn apply_replicated_documents(&mut self, now: TimestampNs, documents: Vec<PutDocument>) {
        let actor = ActorId(0);
        self.records.apply_under(
            self.ledger.rules_version(),
            TimestampNs(now.0 + 1),
            &records::Command { actor, documents },
        );
        self.ledger.pass(self.records.changed_at());
    }

    pub(crate) fn apply_update<A: Archive>(
        &mut self,
        archive: &A,
        payload: &[u8],
    ) -> Result<(), ArchiveFault> {
        let now = self.last_timestamp();
        match codec::decode(payload).map_err(|error| ArchiveFault(Box::new(error)))? {
            Update::Initial { access, controls } => {
                self.access = Access::decode(&access).map_err(|_| invalid("access state"))?;
                self.controls = Controls::decode(&controls).map_err(|_| invalid("state of the controls"))?;
                self.rebuild_timers();
            }
            Update::Access { at, command } => {
                let command =
                    access_state::Command::decode(&command).ok_or_else(|| invalid("access command"))?;
                let before = self.access.clone();
                let result = self.access.apply(at, &command);
                self.controls
                    .record_access(&before, &self.access, at, &command, result);
            }
            Update::Controls { at, command } => {
                let command = decode_controls_command(&command)?;
                let before = self.controls.recovery().clone();
                self.controls.apply_replicated(&self.access, at, &command);
                self.follow_recovery(&before, &command.action);
            }
            Update::Ledger(description) => {
                let (actor, body) = (ActorId(0), CommandBody::DescribeLedger(description));
                self.ledger.apply(
                    archive,
                    now,
                    &ledger::Command { actor, body },
                    &mut Outcome::default(),
                )?;
            }
            Update::Labels(labels) => {
                self.apply_replicated_documents(now, documents_in(Collection::AccountLabels, labels));
            }
            Update::LabelVersions(versions) => {
                for ((at, id), label) in versions {
                    let documents = documents_in(Collection::AccountLabels, vec![(id, label)]);
                    let command = records::Command {
                        actor: ActorId(0),
                        documents,
                    };
                    self.records.apply_under(ledger::PARTIES_SINCE, at, &command);
                }
            }
            Update::Durabilities(settings) => {
                self.apply_replicated_documents(now, documents_in(Collection::LedgerDurability, settings));
            }
            Update::Numbers(numbers) => {
                let documents = numbers.into_iter().map(|((id, hash), number)| {
                    let account = AccountId(id);
                    NumberEntry {
                        account,
                        hash,
                        number,
                    }
                    .into_document()
                });
                self.apply_replicated_documents(now, documents.collect());
            }
            Update::FrozenAccounts(accounts) => {
                self.controls.freeze_with_customers(now, &accounts);
                self.replicate(|| Update::FrozenAccounts(accounts));
            }
            Update::Findings(command) => {
                let command = decode_controls_command(&command)?;
                self.controls.apply(&self.access, now, &command);
                self.replicate_controls(now, &command);
            }
        }
        Ok(())
    }
}
