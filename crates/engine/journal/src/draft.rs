//! Builds the body of the next block by encoding commands as they are applied.
//!
//! A draft must not depend on the hash chain, keys or files.

use crate::codec::{
    BODY_VERSION, BODY_VERSION_ACCESS, BODY_VERSION_CONTROLS, BODY_VERSION_FIRST, BODY_VERSION_RECORDS,
    BODY_VERSION_SCHEDULED, ByteSink, EVENTS_PER_GROUP, EventBuffer, kind, put_account, put_result_codes,
    put_transfer,
};
use crate::merkle::LeafBoundaries;
use crate::{Block, BlockHash, Entry, Header, Results};
use ledger::{
    ACCESS_SINCE, Account, AccountReply, ActorId, CONTROLS_SINCE, CancelTransferResult, CommandBody,
    EVENTS_PER_REQUEST_MAX, EncryptedMetadata, EventMetadata, Events, LedgerDescription, Outcome,
    RECORDS_SINCE, RULES_VERSION, RULES_VERSION_FIRST, TimestampNs, Transfer, TransferId, TransferReply,
};
use state::Command;

/// The encoded entries of a block that is not yet written. Its buffers are reused from block to block.
#[derive(Debug)]
pub struct Draft {
    rules_version: u32,
    body: Vec<u8>,
    leaves: LeafBoundaries,
    entry_count: u32,
    event_count: u32,
    first_timestamp: TimestampNs,
    last_timestamp: TimestampNs,
    /// The authenticated header of a body that was copied without decoding. Such a draft has no `leaves`.
    original: Option<Box<Header>>,
}

impl Default for Draft {
    fn default() -> Self {
        Self {
            rules_version: RULES_VERSION,
            body: Vec::new(),
            leaves: LeafBoundaries::default(),
            entry_count: 0,
            event_count: 0,
            first_timestamp: TimestampNs(0),
            last_timestamp: TimestampNs(0),
            original: None,
        }
    }
}

impl Draft {
    /// Creates an empty draft under the latest rules version.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a draft with the block's rules version from `entries`, which are the block's entries or a
    /// prefix of them.
    #[must_use]
    pub fn from_block(block: &Block, entries: &[Entry]) -> Self {
        let mut draft = Self::new();
        draft.set_rules_version(block.rules_version);
        for entry in entries {
            draft.push_entry(entry);
        }
        draft
    }

    /// Wraps the authenticated body of a stored block. Only the timestamp of its first entry is known.
    pub(crate) fn from_stored(header: &Header, body: Vec<u8>) -> Self {
        Self {
            rules_version: header.rules_version,
            body,
            leaves: LeafBoundaries::default(),
            entry_count: header.entry_count,
            event_count: header.event_count,
            first_timestamp: header.timestamp,
            last_timestamp: header.timestamp,
            original: Some(Box::new(header.clone())),
        }
    }

    /// The hash of the block with this header. A stored body has one only in its original place, and zeros elsewhere.
    pub(crate) fn block_hash(&self, header: &Header) -> BlockHash {
        let Some(original) = &self.original else {
            return header.block_hash(&self.merkle_root());
        };
        let is_in_place = header.previous_hash == original.previous_hash
            && header.shard == original.shard
            && header.epoch == original.epoch
            && header.writer == original.writer;
        if is_in_place {
            original.hash
        } else {
            BlockHash::default()
        }
    }

    /// Sets the rules version under which the commands are applied. [`Draft::clear`] does not reset it.
    ///
    /// # Panics
    /// If the draft is not empty, because a block has a single rules version.
    pub fn set_rules_version(&mut self, version: u32) {
        assert!(
            self.is_empty(),
            "all commands in a block must use the same rules version"
        );
        self.rules_version = version;
    }

    /// The rules version under which the commands are applied.
    #[must_use]
    pub fn rules_version(&self) -> u32 {
        self.rules_version
    }

    /// The encoding version. An epoch block always uses the first one, so that a binary that does not support
    /// the new rules can still read the block and report which rules version it needs.
    pub(crate) fn body_version(&self) -> u16 {
        if let Some(original) = &self.original {
            return original.body_version;
        }
        let is_epoch = self.entry_count == 1 && self.body[0] == kind::BEGIN_EPOCH;
        if is_epoch || self.rules_version == RULES_VERSION_FIRST {
            BODY_VERSION_FIRST
        } else if self.rules_version < ACCESS_SINCE {
            BODY_VERSION_SCHEDULED
        } else if self.rules_version < RECORDS_SINCE {
            BODY_VERSION_ACCESS
        } else if self.rules_version < CONTROLS_SINCE {
            BODY_VERSION_RECORDS
        } else if self.rules_version < ledger::RECOVERY_SINCE {
            BODY_VERSION_CONTROLS
        } else {
            BODY_VERSION
        }
    }

    /// Adds an applied command and its results. `timestamp` is that of its first event
    /// ([`Outcome::timestamp`]) and must be later than that of the previous command.
    ///
    /// # Panics
    /// If the outcome does not belong to the command or the timestamp does not increase, because the block
    /// would then be wrong.
    pub fn push(&mut self, timestamp: TimestampNs, command: &Command, outcome: &Outcome) {
        let start = self.begin_entry(timestamp, command);
        let command = match command {
            Command::BeginEpoch => return self.leaves.add_group(start, 0),
            Command::Access(command) => {
                let code = outcome.elsewhere.expect("an access command has a result");
                return self.put_access_command(start, command, code);
            }
            Command::Documents(command) => return self.put_documents(start, command),
            Command::Controls(command) => return self.put_controls_command(start, command),
            Command::Shard(step) => {
                return self.put_shard_command(start, step, &shards::StepRecord::new(step, outcome));
            }
            Command::Ledger(command) | Command::Refund(command) => command,
            Command::Replayed(replayed) => &replayed.command,
        };
        match &command.body {
            CommandBody::CreateAccounts(events) => {
                self.put_accounts(start, events, &outcome.accounts, |reply: &AccountReply| {
                    reply.result.code()
                });
            }
            CommandBody::CreateTransfers(events) | CommandBody::ApplyScheduled(events) => {
                self.put_transfers(start, events, &outcome.transfers, |reply: &TransferReply| {
                    reply.result.code()
                });
            }
            CommandBody::ExpirePending { limit } => self.put_expiries(start, *limit, &outcome.expired),
            CommandBody::DescribeLedger(description) => {
                let result = outcome.described.expect("a description has a result");
                self.put_description(start, description, result.code());
            }
            CommandBody::CancelScheduled(ids) => self.put_cancellations(start, ids, &outcome.cancelled),
        }
    }

    /// Adds an entry that was read from a block. Used by tools that copy blocks.
    ///
    /// # Panics
    /// Same as [`Draft::push`].
    pub fn push_entry(&mut self, entry: &Entry) {
        let start = self.begin_entry(entry.timestamp, &entry.command);
        match (entry.command.ledger_body(), &entry.results) {
            (None, Results::None) if entry.command == Command::BeginEpoch => self.leaves.add_group(start, 0),
            (None, results) => match (&entry.command, results) {
                (Command::Access(command), Results::Access(result)) => {
                    self.put_access_command(start, command, result.code());
                }
                (Command::Documents(command), Results::Documents(_)) => self.put_documents(start, command),
                (Command::Controls(command), Results::None) => self.put_controls_command(start, command),
                (Command::Shard(step), Results::Shard(record)) => self.put_shard_command(start, step, record),
                _ => panic!("the results do not belong to the entry's command"),
            },
            (Some(CommandBody::CreateAccounts(events)), Results::Accounts(results)) => {
                self.put_accounts(start, events, results, |result| result.code());
            }
            (
                Some(CommandBody::CreateTransfers(events) | CommandBody::ApplyScheduled(events)),
                Results::Transfers(results),
            ) => {
                self.put_transfers(start, events, results, |result| result.code());
            }
            (Some(CommandBody::ExpirePending { limit }), Results::Expired(ids)) => {
                self.put_expiries(start, *limit, ids);
            }
            (Some(CommandBody::DescribeLedger(description)), Results::Described(result)) => {
                self.put_description(start, description, result.code());
            }
            (Some(CommandBody::CancelScheduled(ids)), Results::Cancelled(results)) => {
                self.put_cancellations(start, ids, results);
            }
            _ => panic!("the results do not belong to the entry's command"),
        }
    }

    /// Whether the draft has no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entry_count == 0
    }

    /// The number of commands in the draft.
    #[must_use]
    pub fn entry_count(&self) -> u32 {
        self.entry_count
    }

    /// The number of events in the draft: accounts, transfers, expiries and descriptions.
    #[must_use]
    pub fn event_count(&self) -> u32 {
        self.event_count
    }

    /// The size of the encoded body. A draft larger than [`crate::BODY_BYTES_MAX`] cannot be appended.
    #[must_use]
    pub fn body_bytes(&self) -> usize {
        self.body.len()
    }

    /// Removes all entries but keeps the buffers.
    pub fn clear(&mut self) {
        self.body.clear();
        self.leaves.clear();
        self.original = None;
        self.entry_count = 0;
        self.event_count = 0;
        self.first_timestamp = TimestampNs(0);
        self.last_timestamp = TimestampNs(0);
    }

    /// Timestamp of the first entry.
    #[must_use]
    pub fn first_timestamp(&self) -> TimestampNs {
        self.first_timestamp
    }

    /// Timestamp of the last entry.
    #[must_use]
    pub fn last_timestamp(&self) -> TimestampNs {
        self.last_timestamp
    }

    /// The encoded body so far.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    pub(crate) fn merkle_root(&self) -> [u8; 32] {
        self.leaves.root(&self.body)
    }

    /// The body and the offsets at which its Merkle leaves end.
    pub(crate) fn into_leaves(self) -> (Vec<u8>, Vec<usize>) {
        let ends = self.leaves.into_ends(self.body.len());
        (self.body, ends)
    }

    /// Starts an entry and returns its offset in the body.
    fn begin_entry(&mut self, timestamp: TimestampNs, command: &Command) -> usize {
        if self.entry_count == 0 {
            self.first_timestamp = timestamp;
        }
        assert!(
            timestamp > self.last_timestamp,
            "an entry at {timestamp} ns follows one at {} ns",
            self.last_timestamp
        );
        self.last_timestamp = timestamp;
        self.entry_count += 1;
        let start = self.body.len();
        if let Command::Replayed(replayed) = command {
            self.body.push(kind::REPLAYED);
            self.body
                .put_bytes(&shards::codec::encode(&(replayed.origin, replayed.verdict)));
        }
        let kind = match command.ledger_body() {
            None if *command == Command::BeginEpoch => kind::BEGIN_EPOCH,
            None if matches!(command, Command::Documents(_)) => kind::PUT_DOCUMENTS,
            None if matches!(command, Command::Controls(_)) => kind::CONTROLS,
            None if matches!(command, Command::Shard(_)) => kind::SHARD,
            None => kind::ACCESS,
            Some(_) if command.is_refund() => kind::REFUND,
            Some(CommandBody::CreateAccounts(_)) => kind::CREATE_ACCOUNTS,
            Some(CommandBody::CreateTransfers(_)) => kind::CREATE_TRANSFERS,
            Some(CommandBody::ExpirePending { .. }) => kind::EXPIRE_PENDING,
            Some(CommandBody::DescribeLedger(_)) => kind::DESCRIBE_LEDGER,
            Some(CommandBody::ApplyScheduled(_)) => kind::APPLY_SCHEDULED,
            Some(CommandBody::CancelScheduled(_)) => kind::CANCEL_SCHEDULED,
        };
        let actor = command.actor();
        if actor == ActorId(0) {
            self.body.push(kind);
        } else {
            self.body.push(kind | kind::HAS_ACTOR);
            self.body.put(&actor.0.to_le_bytes());
        }
        self.body
            .put_varint((timestamp.0 - self.first_timestamp.0).into());
        start
    }

    fn put_accounts<R>(
        &mut self,
        start: usize,
        events: &Events<Account>,
        results: &[R],
        code_of: fn(&R) -> u16,
    ) {
        self.put_groups(start, events, results, code_of, put_account);
    }

    fn put_transfers<R>(
        &mut self,
        start: usize,
        events: &Events<Transfer>,
        results: &[R],
        code_of: fn(&R) -> u16,
    ) {
        self.put_groups(start, events, results, code_of, put_transfer);
    }

    fn put_groups<E, R>(
        &mut self,
        mut start: usize,
        events: &Events<E>,
        results: &[R],
        code_of: impl Fn(&R) -> u16,
        put_event: impl Fn(&mut EventBuffer, &E, Option<&EncryptedMetadata>, &mut Vec<u8>),
    ) {
        let count = events.events.len();
        assert!(
            count == results.len(),
            "{count} events have {} results",
            results.len()
        );
        assert!(
            (1..=EVENTS_PER_REQUEST_MAX).contains(&count),
            "a request of {count} events was applied"
        );
        self.body.put_varint(count as u128);
        self.event_count += count as u32;
        let mut scratch = EventBuffer::default();
        let mut metadata = events.metadata.iter().peekable();
        let mut index = 0;
        let groups = events.events.chunks(EVENTS_PER_GROUP);
        for (group, results) in groups.zip(results.chunks(EVENTS_PER_GROUP)) {
            for event in group {
                let event_metadata = metadata.next_if(|next: &&EventMetadata| next.index == index);
                put_event(
                    &mut scratch,
                    event,
                    event_metadata.map(|it| &it.sealed),
                    &mut self.body,
                );
                index += 1;
            }
            put_result_codes(results.iter().map(&code_of), &mut self.body);
            self.leaves.add_group(start, group.len());
            start = self.body.len();
        }
        assert!(
            metadata.next().is_none(),
            "metadata indexes must be ascending and refer to events of the request"
        );
    }

    fn put_cancellations(&mut self, start: usize, ids: &[TransferId], results: &[CancelTransferResult]) {
        let events = Events {
            events: ids.to_vec(),
            metadata: Vec::new(),
        };
        let put_id =
            |_: &mut EventBuffer, id: &TransferId, _: Option<&EncryptedMetadata>, out: &mut Vec<u8>| {
                out.put(&id.0.to_le_bytes());
            };
        self.put_groups(start, &events, results, |result| result.code(), put_id);
    }

    fn put_expiries(&mut self, mut start: usize, limit: u32, ids: &[TransferId]) {
        assert!(
            ids.len() <= limit as usize,
            "{} transfers expired, but the limit was {limit}",
            ids.len()
        );
        self.body.put_varint(limit.into());
        self.body.put_varint(ids.len() as u128);
        self.event_count += ids.len() as u32;
        if ids.is_empty() {
            self.leaves.add_group(start, 0);
        }
        for group in ids.chunks(EVENTS_PER_GROUP) {
            for id in group {
                self.body.put(&id.0.to_le_bytes());
            }
            self.leaves.add_group(start, group.len());
            start = self.body.len();
        }
    }

    fn put_access_command(&mut self, start: usize, command: &access_state::Command, code: u16) {
        self.body.put_bytes(&command.encode());
        self.body.put_varint(code.into());
        self.event_count += 1;
        self.leaves.add_group(start, 1);
    }

    /// The entry fills a leaf, so that no proof of a transfer contains it.
    fn put_controls_command(&mut self, start: usize, command: &controls_state::Command) {
        self.body.put_bytes(&command.encode());
        self.body.put_bytes(&command.attachment);
        self.leaves.add_group(start, EVENTS_PER_GROUP);
    }

    /// Like a command of the controls, the entry fills a leaf.
    fn put_shard_command(&mut self, start: usize, step: &shards::Command, record: &shards::StepRecord) {
        self.body.put_bytes(&step.encode());
        self.body.put_bytes(&shards::codec::encode(record));
        self.event_count += 1;
        self.leaves.add_group(start, EVENTS_PER_GROUP);
    }

    fn put_documents(&mut self, mut start: usize, command: &records::Command) {
        self.body.put_varint(command.documents.len() as u128);
        self.event_count += command.documents.len() as u32;
        for group in command.documents.chunks(EVENTS_PER_GROUP) {
            for document in group {
                self.body.push(document.collection as u8);
                self.body.put(&document.key.to_le_bytes());
                self.body.put_bytes(&document.value);
                self.body.put_bytes(&document.attachment);
            }
            self.leaves.add_group(start, group.len());
            start = self.body.len();
        }
    }

    fn put_description(&mut self, start: usize, description: &LedgerDescription, code: u16) {
        self.body.put_varint(description.ledger.0.into());
        self.body.put_bytes(description.name.as_bytes());
        self.body.put_bytes(description.currency.as_bytes());
        self.body.push(description.scale);
        self.body.put_varint(code.into());
        self.event_count += 1;
        self.leaves.add_group(start, 1);
    }
}
