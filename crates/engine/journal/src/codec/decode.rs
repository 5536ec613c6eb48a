//! Decodes a block body into entries, rejecting anything that the encoder would not have written.
//!
//! The decoder must not panic on any input, or allocate more than the input's size justifies.

use super::{
    BODY_VERSION_ACCESS, BODY_VERSION_FIRST, BODY_VERSION_RECORDS, BODY_VERSION_SCHEDULED, EVENTS_PER_GROUP,
    account, kind, transfer,
};
use crate::Entry;
use crate::merkle::LeafBoundaries;
use access_state::ChangeResult;
use ledger::{
    Account, AccountFlags, AccountId, ActorId, Amount, Balances, CancelTransferResult, Code, CommandBody,
    CreateAccountResult, CreateTransferResult, DescribeLedgerResult, EVENTS_PER_REQUEST_MAX,
    EncryptedMetadata, EventMetadata, Events, LedgerDescription, LedgerId, TimestampNs, Transfer,
    TransferFlags, TransferId,
};
use records::{Collection, DOCUMENTS_PER_COMMAND_MAX, PutDocument};
use state::{Command, Results};

/// The body is not a canonical encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at byte {offset} of the body: {kind}")]
pub struct DecodeError {
    /// The byte offset in the decrypted body.
    pub offset: usize,
    /// The kind of error.
    pub kind: DecodeErrorKind,
}

/// The reason why a body could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeErrorKind {
    /// The body is truncated.
    #[error("unexpected end of data")]
    UnexpectedEnd,
    /// Bytes follow the last entry.
    #[error("bytes follow the last entry")]
    TrailingBytes,
    /// A number is longer than it needs to be, or too large for its field.
    #[error("a number is not in its shortest form or too large")]
    InvalidNumber,
    /// A field is marked as present but is zero.
    #[error("a field is marked as present but is zero")]
    ExplicitZero,
    /// This version does not support the entry kind.
    #[error("entry kind {0} is not supported by this version")]
    UnknownKind(u8),
    /// This version does not support some of the fields.
    #[error("fields {0:#06x} are not supported by this version")]
    UnknownFields(u16),
    /// This version does not support the result code.
    #[error("result code {0} is not supported by this version")]
    UnknownResult(u16),
    /// A count is zero, or larger than a request allows.
    #[error("a count is out of range")]
    InvalidCount,
    /// A run of equal results is not maximal, or is longer than its group.
    #[error("a run of results is not canonical")]
    InvalidRun,
    /// Entry timestamps are not increasing.
    #[error("an entry's timestamp is not after that of the previous entry")]
    TimestampOutOfOrder,
    /// A string is not UTF-8.
    #[error("text is not UTF-8")]
    InvalidUtf8,
    /// An access command is malformed or not canonical.
    #[error("an access command is not in canonical form")]
    InvalidAccessCommand,
    /// A command of the controls is malformed or not canonical.
    #[error("a command of the controls is not in canonical form")]
    InvalidControlsCommand,
    /// A step of the cross-shard protocol is malformed.
    #[error("a step of the cross-shard protocol is malformed")]
    InvalidShardCommand,
    /// The origin of a replayed entry is malformed, or precedes no ledger command.
    #[error("the origin of a replayed entry is malformed")]
    InvalidReplay,
    /// This version does not support the kind of document.
    #[error("document collection {0} is not supported by this version")]
    UnknownCollection(u8),
    /// The header's event count does not match the body.
    #[error("the header declares {header} events, but the body holds {body}")]
    EventCountMismatch {
        /// The count in the header.
        header: u32,
        /// The number of events in the body.
        body: u32,
    },
}

/// Decodes the entries of a block whose first timestamp is `block_timestamp`, and finds the Merkle leaf boundaries.
pub(crate) fn decode(
    body: &[u8],
    version: u16,
    entry_count: u32,
    event_count: u32,
    block_timestamp: TimestampNs,
) -> Result<(Vec<Entry>, LeafBoundaries), DecodeError> {
    let mut reader = Reader::new(body, version);
    let entries = reader
        .read_entries(entry_count, block_timestamp)
        .map_err(|problem| DecodeError {
            offset: reader.position,
            kind: problem,
        })?;
    let problem = if reader.position != body.len() {
        DecodeErrorKind::TrailingBytes
    } else if reader.event_count != event_count {
        DecodeErrorKind::EventCountMismatch {
            header: event_count,
            body: reader.event_count,
        }
    } else {
        return Ok((entries, reader.leaves));
    };
    Err(DecodeError {
        offset: reader.position,
        kind: problem,
    })
}

/// Decodes the transfer at `index` of the entry that `entry` begins with. `later_group` holds that transfer's group
/// if it is not the entry's first.
pub(crate) fn decode_transfer_at(
    header: &crate::Header,
    entry: &[u8],
    later_group: &[u8],
    index: usize,
) -> Result<crate::BookedTransfer, DecodeErrorKind> {
    let mut reader = Reader::new(entry, header.body_version);
    reader.read_replay_prefix()?;
    let (kind, actor, timestamp) = reader.read_entry_head(header.timestamp)?;
    if ![kind::CREATE_TRANSFERS, kind::APPLY_SCHEDULED, kind::REFUND].contains(&kind) {
        return Err(DecodeErrorKind::UnknownKind(kind));
    }
    let count = reader.varint(EVENTS_PER_REQUEST_MAX as u64)? as usize;
    if index >= count {
        return Err(DecodeErrorKind::InvalidCount);
    }
    if index >= EVENTS_PER_GROUP {
        (reader.bytes, reader.position) = (later_group, 0);
    }
    let offset = index % EVENTS_PER_GROUP;
    let group_len = (count - (index - offset)).min(EVENTS_PER_GROUP);
    let transfers: Result<Vec<_>, _> = (0..group_len).map(|_| reader.read_transfer()).collect();
    let (transfers, mut results) = (transfers?, Vec::new());
    reader.read_results(group_len, &CreateTransferResult::from_code, &mut results)?;
    Ok(crate::BookedTransfer {
        actor: ActorId(actor),
        timestamp: TimestampNs(timestamp.0.saturating_add(index as u64)),
        is_due: kind == kind::APPLY_SCHEDULED,
        transfer: transfers[offset].0,
        result: results[offset],
    })
}

/// Finds the ordinary request that has a transfer stamped `at`. It decodes neither that request's transfers nor later entries.
pub(crate) fn find_request(
    body: &[u8],
    version: u16,
    block_timestamp: TimestampNs,
    at: TimestampNs,
) -> Result<Option<crate::TransferRequest>, DecodeErrorKind> {
    let mut reader = Reader::new(body, version);
    while reader.position < body.len() {
        let start = reader.position;
        let is_replayed = reader.read_replay_prefix()?.is_some();
        let (kind, actor, first) = reader.read_entry_head(block_timestamp)?;
        if first > at {
            break;
        }
        if kind == kind::CREATE_TRANSFERS && !is_replayed {
            let count = reader.varint(EVENTS_PER_REQUEST_MAX as u64)?;
            if at.0 - first.0 < count {
                return Ok(Some(crate::TransferRequest {
                    actor: ActorId(actor),
                    first,
                    last: TimestampNs(first.0.saturating_add(count - 1)),
                }));
            }
        }
        reader.position = start;
        reader.read_entry(block_timestamp)?;
    }
    Ok(None)
}

struct Reader<'a> {
    body_version: u16,
    bytes: &'a [u8],
    position: usize,
    leaves: LeafBoundaries,
    event_count: u32,
}

/// The minimum sizes of an entry (kind, time) and an event (bitmap). They limit how much memory an untrusted
/// count can reserve.
const ENTRY_BYTES_MIN: usize = 2;
const EVENT_BYTES_MIN: usize = 2;

impl<'a> Reader<'a> {
    fn new(bytes: &'a [u8], body_version: u16) -> Self {
        Self {
            body_version,
            bytes,
            position: 0,
            leaves: LeafBoundaries::default(),
            event_count: 0,
        }
    }

    fn read_entries(
        &mut self,
        count: u32,
        block_timestamp: TimestampNs,
    ) -> Result<Vec<Entry>, DecodeErrorKind> {
        if count == 0 {
            return Err(DecodeErrorKind::InvalidCount);
        }
        let mut entries = Vec::with_capacity((count as usize).min(self.bytes.len() / ENTRY_BYTES_MIN));
        let mut previous_timestamp = None;
        for _ in 0..count {
            let entry = self.read_entry(block_timestamp)?;
            // The first entry's timestamp must equal the block's.
            let is_ordered =
                previous_timestamp.map_or(entry.timestamp == block_timestamp, |last| entry.timestamp > last);
            if !is_ordered {
                return Err(DecodeErrorKind::TimestampOutOfOrder);
            }
            previous_timestamp = Some(entry.timestamp);
            entries.push(entry);
        }
        Ok(entries)
    }

    /// Reads an entry's kind, actor and timestamp.
    fn read_entry_head(
        &mut self,
        block_timestamp: TimestampNs,
    ) -> Result<(u8, u128, TimestampNs), DecodeErrorKind> {
        let [kind_byte] = self.read_array()?;
        let kind = kind_byte & !kind::HAS_ACTOR;
        let actor = if kind_byte & kind::HAS_ACTOR == 0 {
            0
        } else {
            self.nonzero_128()?
        };
        let delta = self.varint(u64::MAX)?;
        let timestamp = TimestampNs(
            block_timestamp
                .0
                .checked_add(delta)
                .ok_or(DecodeErrorKind::TimestampOutOfOrder)?,
        );
        Ok((kind, actor, timestamp))
    }

    fn read_replay_prefix(&mut self) -> Result<Option<(shards::Origin, state::Verdict)>, DecodeErrorKind> {
        if self.body_version <= super::BODY_VERSION_CONTROLS
            || self.bytes.get(self.position) != Some(&kind::REPLAYED)
        {
            return Ok(None);
        }
        self.position += 1;
        shards::codec::decode(self.length_prefixed()?)
            .map(Some)
            .or(Err(DecodeErrorKind::InvalidReplay))
    }

    fn read_entry(&mut self, block_timestamp: TimestampNs) -> Result<Entry, DecodeErrorKind> {
        let start = self.position;
        let prefix = self.read_replay_prefix()?;
        let mut entry = self.read_unprefixed_entry(start, block_timestamp)?;
        if let Some((origin, verdict)) = prefix {
            entry
                .command
                .ledger_command()
                .ok_or(DecodeErrorKind::InvalidReplay)?;
            entry.command = entry.command.replayed(Some(origin), verdict);
        }
        Ok(entry)
    }

    fn read_unprefixed_entry(
        &mut self,
        start: usize,
        block_timestamp: TimestampNs,
    ) -> Result<Entry, DecodeErrorKind> {
        let (kind, actor, timestamp) = self.read_entry_head(block_timestamp)?;
        let (body, results) = match kind {
            kind::BEGIN_EPOCH if actor == 0 => {
                self.leaves.add_group(start, 0);
                return Ok(Entry {
                    timestamp,
                    command: Command::BeginEpoch,
                    results: Results::None,
                });
            }
            kind::ACCESS if self.body_version > BODY_VERSION_SCHEDULED => {
                let (command, result) = self.read_access_command(start, actor)?;
                return Ok(Entry {
                    timestamp,
                    command: Command::Access(command),
                    results: Results::Access(result),
                });
            }
            kind::PUT_DOCUMENTS if self.body_version > BODY_VERSION_ACCESS => {
                let (actor, documents) = (ActorId(actor), self.read_documents(start)?);
                return Ok(Entry {
                    timestamp,
                    results: Results::Documents(documents.len()),
                    command: Command::Documents(records::Command { actor, documents }),
                });
            }
            kind::CONTROLS if self.body_version > BODY_VERSION_RECORDS => {
                let (json, attachment) = (self.length_prefixed()?.to_vec(), self.length_prefixed()?);
                let command = controls_state::Command::decode(&json, attachment)
                    .filter(|it| u128::from(it.actor) == actor);
                self.leaves.add_group(start, EVENTS_PER_GROUP);
                return Ok(Entry {
                    timestamp,
                    command: Command::Controls(command.ok_or(DecodeErrorKind::InvalidControlsCommand)?),
                    results: Results::None,
                });
            }
            kind::SHARD if self.body_version > BODY_VERSION_RECORDS => {
                let step = shards::Command::decode(self.length_prefixed()?).ok();
                let command = step.map(Command::from).filter(|it| it.actor() == ActorId(actor));
                let record = shards::codec::decode(self.length_prefixed()?).map(Box::new);
                self.event_count += 1;
                self.leaves.add_group(start, EVENTS_PER_GROUP);
                return Ok(Entry {
                    timestamp,
                    command: command.ok_or(DecodeErrorKind::InvalidShardCommand)?,
                    results: Results::Shard(record.or(Err(DecodeErrorKind::InvalidShardCommand))?),
                });
            }
            kind::REFUND if self.body_version <= BODY_VERSION_ACCESS => {
                return Err(DecodeErrorKind::UnknownKind(kind));
            }
            kind::CREATE_ACCOUNTS => {
                let (events, results) =
                    self.read_event_groups(start, Self::read_account, CreateAccountResult::from_code)?;
                (CommandBody::CreateAccounts(events), Results::Accounts(results))
            }
            kind::CREATE_TRANSFERS | kind::REFUND => {
                let (events, results) =
                    self.read_event_groups(start, Self::read_transfer, CreateTransferResult::from_code)?;
                (CommandBody::CreateTransfers(events), Results::Transfers(results))
            }
            kind::EXPIRE_PENDING => self.read_expire_pending(start)?,
            kind::DESCRIBE_LEDGER => self.read_describe_ledger(start)?,
            kind::APPLY_SCHEDULED if self.body_version > BODY_VERSION_FIRST => {
                let (events, results) =
                    self.read_event_groups(start, Self::read_transfer, CreateTransferResult::from_code)?;
                (CommandBody::ApplyScheduled(events), Results::Transfers(results))
            }
            kind::CANCEL_SCHEDULED if self.body_version > BODY_VERSION_FIRST => {
                let read_id =
                    |reader: &mut Self| Ok((TransferId(u128::from_le_bytes(reader.read_array()?)), None));
                let (ids, results) =
                    self.read_event_groups(start, read_id, CancelTransferResult::from_code)?;
                (
                    CommandBody::CancelScheduled(ids.events),
                    Results::Cancelled(results),
                )
            }
            _ => return Err(DecodeErrorKind::UnknownKind(kind)),
        };
        let command = ledger::Command {
            actor: ActorId(actor),
            body,
        };
        let command = match kind {
            kind::REFUND => Command::Refund(command),
            _ => Command::Ledger(command),
        };
        Ok(Entry {
            timestamp,
            command,
            results,
        })
    }

    fn read_event_groups<E, R: Copy>(
        &mut self,
        mut start: usize,
        read_event: impl Fn(&mut Self) -> Result<(E, Option<EncryptedMetadata>), DecodeErrorKind>,
        from_code: impl Fn(u16) -> Option<R>,
    ) -> Result<(Events<E>, Vec<R>), DecodeErrorKind> {
        let count = self
            .varint(EVENTS_PER_REQUEST_MAX as u64)
            .or(Err(DecodeErrorKind::InvalidCount))? as usize;
        if count == 0 {
            return Err(DecodeErrorKind::InvalidCount);
        }
        let capacity = count.min(self.remaining() / EVENT_BYTES_MIN);
        let mut events = Vec::with_capacity(capacity);
        let mut metadata = Vec::new();
        let mut results = Vec::with_capacity(capacity);
        while events.len() < count {
            let group_len = (count - events.len()).min(EVENTS_PER_GROUP);
            for _ in 0..group_len {
                let index = events.len() as u32;
                let (event, sealed) = read_event(self)?;
                events.push(event);
                metadata.extend(sealed.map(|sealed| EventMetadata { index, sealed }));
            }
            self.read_results(group_len, &from_code, &mut results)?;
            self.leaves.add_group(start, group_len);
            start = self.position;
        }
        self.add_events(count)?;
        Ok((Events { events, metadata }, results))
    }

    fn read_results<R: Copy>(
        &mut self,
        group_len: usize,
        from_code: &impl Fn(u16) -> Option<R>,
        results: &mut Vec<R>,
    ) -> Result<(), DecodeErrorKind> {
        let mut remaining = group_len;
        let mut previous_code = None;
        while remaining > 0 {
            let run_length = self
                .varint(remaining as u64)
                .or(Err(DecodeErrorKind::InvalidRun))? as usize;
            let code = self.varint(u16::MAX.into())? as u16;
            if run_length == 0 || previous_code == Some(code) {
                return Err(DecodeErrorKind::InvalidRun);
            }
            let result = from_code(code).ok_or(DecodeErrorKind::UnknownResult(code))?;
            results.resize(results.len() + run_length, result);
            previous_code = Some(code);
            remaining -= run_length;
        }
        Ok(())
    }

    fn read_expire_pending(&mut self, mut start: usize) -> Result<(CommandBody, Results), DecodeErrorKind> {
        let limit = self.varint(u32::MAX.into())? as u32;
        let count = self.varint(limit.into()).or(Err(DecodeErrorKind::InvalidCount))? as usize;
        if count > self.remaining() / 16 {
            return Err(DecodeErrorKind::UnexpectedEnd);
        }
        let mut ids = Vec::with_capacity(count);
        if count == 0 {
            self.leaves.add_group(start, 0);
        }
        while ids.len() < count {
            let group_len = (count - ids.len()).min(EVENTS_PER_GROUP);
            for _ in 0..group_len {
                ids.push(TransferId(u128::from_le_bytes(self.read_array()?)));
            }
            self.leaves.add_group(start, group_len);
            start = self.position;
        }
        self.add_events(count)?;
        Ok((CommandBody::ExpirePending { limit }, Results::Expired(ids)))
    }

    /// The actor is encoded twice, in the entry prefix and in the JSON command, and the two must match.
    fn read_access_command(
        &mut self,
        start: usize,
        actor: u128,
    ) -> Result<(access_state::Command, ChangeResult), DecodeErrorKind> {
        let command = access_state::Command::decode(self.length_prefixed()?)
            .ok_or(DecodeErrorKind::InvalidAccessCommand)?;
        if u128::from(command.actor) != actor {
            return Err(DecodeErrorKind::InvalidAccessCommand);
        }
        let code = self.varint(u16::MAX.into())? as u16;
        let result = ChangeResult::from_code(code).ok_or(DecodeErrorKind::UnknownResult(code))?;
        self.leaves.add_group(start, 1);
        self.add_events(1)?;
        Ok((command, result))
    }

    fn read_documents(&mut self, mut start: usize) -> Result<Vec<PutDocument>, DecodeErrorKind> {
        let count = match self.varint(DOCUMENTS_PER_COMMAND_MAX as u64) {
            Ok(count @ 1..) => count as usize,
            _ => return Err(DecodeErrorKind::InvalidCount),
        };
        let mut documents = Vec::new();
        while documents.len() < count {
            let group_len = (count - documents.len()).min(EVENTS_PER_GROUP);
            for _ in 0..group_len {
                let [code] = self.read_array()?;
                documents.push(PutDocument {
                    collection: Collection::from_code(code)
                        .ok_or(DecodeErrorKind::UnknownCollection(code))?,
                    key: u128::from_le_bytes(self.read_array()?),
                    value: self.length_prefixed()?.into(),
                    attachment: self.length_prefixed()?.into(),
                });
            }
            self.leaves.add_group(start, group_len);
            start = self.position;
        }
        self.add_events(count)?;
        Ok(documents)
    }

    fn read_describe_ledger(&mut self, start: usize) -> Result<(CommandBody, Results), DecodeErrorKind> {
        let description = LedgerDescription {
            ledger: LedgerId(self.varint(u32::MAX.into())? as u32),
            name: self.read_string()?,
            currency: self.read_string()?,
            scale: self.read_array::<1>()?[0],
        };
        let code = self.varint(u16::MAX.into())? as u16;
        let result = DescribeLedgerResult::from_code(code).ok_or(DecodeErrorKind::UnknownResult(code))?;
        self.leaves.add_group(start, 1);
        self.add_events(1)?;
        Ok((
            CommandBody::DescribeLedger(description),
            Results::Described(result),
        ))
    }

    fn read_transfer(&mut self) -> Result<(Transfer, Option<EncryptedMetadata>), DecodeErrorKind> {
        let fields = self.read_presence_bits(transfer::KNOWN_FIELDS)?;
        let has = |bit| fields & bit != 0;
        let value = Transfer {
            id: TransferId(self.optional_u128(has(transfer::ID))?),
            debit_account_id: AccountId(self.optional_u128(has(transfer::DEBIT))?),
            credit_account_id: AccountId(self.optional_u128(has(transfer::CREDIT))?),
            amount: self.optional_amount(has(transfer::AMOUNT))?,
            pending_id: TransferId(self.optional_u128(has(transfer::PENDING_ID))?),
            user_data_128: self.optional_u128(has(transfer::USER_DATA_128))?,
            user_data_64: self.optional_varint(has(transfer::USER_DATA_64), u64::MAX)?,
            user_data_32: self.optional_u32(has(transfer::USER_DATA_32))?,
            timeout: self.optional_u32(has(transfer::TIMEOUT))?,
            ledger: LedgerId(self.optional_u32(has(transfer::LEDGER))?),
            code: Code(self.optional_u16(has(transfer::CODE))?),
            flags: TransferFlags::from_bits_retain(self.optional_u16(has(transfer::FLAGS))?),
            timestamp: self.optional_timestamp(has(transfer::TIMESTAMP))?,
        };
        Ok((value, self.optional_metadata(has(transfer::METADATA))?))
    }

    fn read_account(&mut self) -> Result<(Account, Option<EncryptedMetadata>), DecodeErrorKind> {
        let fields = self.read_presence_bits(account::KNOWN_FIELDS)?;
        let has = |bit| fields & bit != 0;
        let value = Account {
            id: AccountId(self.optional_u128(has(account::ID))?),
            balances: Balances {
                debits_pending: self.optional_amount(has(account::DEBITS_PENDING))?,
                debits_posted: self.optional_amount(has(account::DEBITS_POSTED))?,
                credits_pending: self.optional_amount(has(account::CREDITS_PENDING))?,
                credits_posted: self.optional_amount(has(account::CREDITS_POSTED))?,
            },
            user_data_128: self.optional_u128(has(account::USER_DATA_128))?,
            user_data_64: self.optional_varint(has(account::USER_DATA_64), u64::MAX)?,
            user_data_32: self.optional_u32(has(account::USER_DATA_32))?,
            ledger: LedgerId(self.optional_u32(has(account::LEDGER))?),
            code: Code(self.optional_u16(has(account::CODE))?),
            flags: AccountFlags::from_bits_retain(self.optional_u16(has(account::FLAGS))?),
            timestamp: self.optional_timestamp(has(account::TIMESTAMP))?,
        };
        Ok((value, self.optional_metadata(has(account::METADATA))?))
    }

    fn add_events(&mut self, events: usize) -> Result<(), DecodeErrorKind> {
        let events = u32::try_from(events).or(Err(DecodeErrorKind::InvalidCount))?;
        self.event_count = self
            .event_count
            .checked_add(events)
            .ok_or(DecodeErrorKind::InvalidCount)?;
        Ok(())
    }

    fn read_presence_bits(&mut self, known: u16) -> Result<u16, DecodeErrorKind> {
        let fields = u16::from_le_bytes(self.read_array()?);
        if fields & !known != 0 {
            return Err(DecodeErrorKind::UnknownFields(fields & !known));
        }
        Ok(fields)
    }

    #[inline]
    fn optional_u128(&mut self, present: bool) -> Result<u128, DecodeErrorKind> {
        if present { self.nonzero_128() } else { Ok(0) }
    }

    #[inline]
    fn nonzero_128(&mut self) -> Result<u128, DecodeErrorKind> {
        match u128::from_le_bytes(self.read_array()?) {
            0 => Err(DecodeErrorKind::ExplicitZero),
            value => Ok(value),
        }
    }

    #[inline]
    fn optional_varint(&mut self, present: bool, max: u64) -> Result<u64, DecodeErrorKind> {
        if !present {
            return Ok(0);
        }
        match self.varint(max)? {
            0 => Err(DecodeErrorKind::ExplicitZero),
            value => Ok(value),
        }
    }

    fn optional_u32(&mut self, present: bool) -> Result<u32, DecodeErrorKind> {
        Ok(self.optional_varint(present, u32::MAX.into())? as u32)
    }

    fn optional_u16(&mut self, present: bool) -> Result<u16, DecodeErrorKind> {
        Ok(self.optional_varint(present, u16::MAX.into())? as u16)
    }

    fn optional_amount(&mut self, present: bool) -> Result<Amount, DecodeErrorKind> {
        if !present {
            return Ok(Amount(0));
        }
        match self.varint_128()? {
            0 => Err(DecodeErrorKind::ExplicitZero),
            value => Ok(Amount(value)),
        }
    }

    fn optional_timestamp(&mut self, present: bool) -> Result<TimestampNs, DecodeErrorKind> {
        if !present {
            return Ok(TimestampNs(0));
        }
        match u64::from_le_bytes(self.read_array()?) {
            0 => Err(DecodeErrorKind::ExplicitZero),
            value => Ok(TimestampNs(value)),
        }
    }

    fn optional_metadata(&mut self, present: bool) -> Result<Option<EncryptedMetadata>, DecodeErrorKind> {
        if !present {
            return Ok(None);
        }
        Ok(Some(self.length_prefixed()?.into()))
    }

    fn read_string(&mut self) -> Result<String, DecodeErrorKind> {
        let bytes = self.length_prefixed()?;
        Ok(std::str::from_utf8(bytes)
            .or(Err(DecodeErrorKind::InvalidUtf8))?
            .to_owned())
    }

    fn length_prefixed(&mut self) -> Result<&[u8], DecodeErrorKind> {
        let length = self.varint(u64::MAX)?;
        if length > self.remaining() as u64 {
            return Err(DecodeErrorKind::UnexpectedEnd);
        }
        let start = self.position;
        self.position += length as usize;
        Ok(&self.bytes[start..self.position])
    }

    #[inline]
    fn varint(&mut self, max: u64) -> Result<u64, DecodeErrorKind> {
        // One byte is by far the most common.
        if let Some(&byte) = self.bytes.get(self.position)
            && byte < 0x80
            && u64::from(byte) <= max
        {
            self.position += 1;
            return Ok(byte.into());
        }
        let value = self.varint_128()?;
        u64::try_from(value)
            .ok()
            .filter(|&value| value <= max)
            .ok_or(DecodeErrorKind::InvalidNumber)
    }

    fn varint_128(&mut self) -> Result<u128, DecodeErrorKind> {
        let mut value = 0_u128;
        for shift in (0..u128::BITS).step_by(7) {
            let [byte] = self.read_array()?;
            let bits = u128::from(byte & 0x7f);
            // Reject overflow, and a trailing zero byte, which would not be the shortest form.
            if bits << shift >> shift != bits || (byte == 0 && shift > 0) {
                return Err(DecodeErrorKind::InvalidNumber);
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(DecodeErrorKind::InvalidNumber)
    }

    #[inline]
    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], DecodeErrorKind> {
        let bytes = self.bytes[self.position..]
            .first_chunk()
            .ok_or(DecodeErrorKind::UnexpectedEnd)?;
        self.position += N;
        Ok(*bytes)
    }

    fn remaining(&self) -> usize {
        self.bytes.len() - self.position
    }
}
