//! Encodes and decodes snapshots of the complete ledger state.
//!
//! Equal states encode to equal bytes. This module must not perform I/O: the caller encrypts, writes and
//! verifies the bytes. Taking a snapshot copies no accounts; the ledger copies a shared chunk when it next
//! writes to it.
//!
//! The format is little-endian: magic, version, last timestamp, last row timestamp and row count, then
//! count-prefixed lists of accounts, open pending transfers (by timestamp) and descriptions (by ledger id).
//! Format version 2, used from rules version 2, appends the scheduled transfers in acceptance order. The ids
//! of other rows are not stored: after a restore, the archive serves every row below [`Snapshot::next_row`].

use crate::accounts::{MetadataTag, SharedAccounts};
use crate::cow::SharedChunks;
use crate::hash::IdHasher;
use crate::pending::OpenPending;
use crate::recent::RecentRows;
use crate::{
    Account, AccountFlags, AccountId, AccountNumber, Amount, Balances, Code, EncryptedMetadata, Ledger,
    LedgerDescription, LedgerId, RowNumber, ScheduledTransfer, TimestampNs, Transfer, TransferFlags,
    TransferId,
};
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::sync::Arc;

const MAGIC: [u8; 4] = *b"SHLG";
/// The format for rules version 1, which has no scheduled transfers.
const FORMAT_VERSION_FIRST: u32 = 1;
/// The format that includes scheduled transfers.
const FORMAT_VERSION: u32 = 2;

/// The first rules version whose snapshots include scheduled transfers.
const SCHEDULE_RULES_VERSION: u32 = 2;

/// A point-in-time view of the ledger state. Cheap to clone, and can be sent to another thread.
#[derive(Clone, Debug)]
pub struct Snapshot {
    accounts: SharedAccounts,
    pendings: SharedChunks<OpenPending>,
    scheduled: SharedChunks<ScheduledTransfer>,
    descriptions: Arc<BTreeMap<LedgerId, LedgerDescription>>,
    last_timestamp: TimestampNs,
    last_row_timestamp: TimestampNs,
    next_row: RowNumber,
    rules_version: u32,
}

/// Why bytes could not be decoded as a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The magic bytes are wrong.
    #[error("LGR-0020: the data is not a ledger snapshot")]
    Magic,
    /// This build does not support the snapshot's format version.
    #[error("LGR-0021: snapshot format version {0} is not supported")]
    Version(u32),
    /// The data is truncated or has trailing bytes.
    #[error("LGR-0022: the snapshot is truncated or has trailing bytes")]
    Length,
    /// The contents are inconsistent.
    #[error("LGR-0023: the snapshot is inconsistent: {0}")]
    Contradiction(&'static str),
}

impl Ledger {
    /// Captures the current state, in time proportional to the number of chunks (64 accounts each).
    #[must_use]
    pub fn snapshot(&mut self) -> Snapshot {
        Snapshot {
            accounts: self.accounts.share(),
            pendings: self.pendings.share(),
            scheduled: self.scheduled.share(),
            descriptions: Arc::clone(&self.descriptions),
            last_timestamp: self.last_timestamp,
            last_row_timestamp: self.last_row_timestamp,
            next_row: self.rows(),
            rules_version: self.rules_version,
        }
    }

    /// Restores a ledger from an encoded snapshot. If clients choose the ids, use
    /// [`Ledger::restore_with_hash_seed`].
    ///
    /// # Errors
    /// [`RestoreError`] if the bytes are not valid output of [`Snapshot::encode`].
    pub fn restore(bytes: &[u8]) -> Result<Self, RestoreError> {
        Self::restore_with_hash_seed(bytes, 0)
    }

    /// Like [`Ledger::restore`], with a secret seed for the hash tables; see [`Ledger::with_hash_seed`].
    ///
    /// # Errors
    /// Same as [`Ledger::restore`].
    pub fn restore_with_hash_seed(mut bytes: &[u8], seed: u64) -> Result<Self, RestoreError> {
        Self::restore_from(&mut bytes, seed)
    }

    /// Like [`Ledger::restore_with_hash_seed`], from a stream that ends with the snapshot.
    ///
    /// # Errors
    /// Same as [`Ledger::restore`]. A failed read is [`RestoreError::Length`].
    pub fn restore_from(stream: &mut dyn Read, seed: u64) -> Result<Self, RestoreError> {
        let mut input = SnapshotReader(BufReader::new(stream));
        if input.array::<4>()? != MAGIC {
            return Err(RestoreError::Magic);
        }
        let mut ledger = Self::with_hash_seed(seed);
        let version = input.u32()?;
        match version {
            FORMAT_VERSION_FIRST => {}
            FORMAT_VERSION => ledger.rules_version = SCHEDULE_RULES_VERSION,
            other => return Err(RestoreError::Version(other)),
        }
        ledger.last_timestamp = TimestampNs(input.u64()?);
        ledger.last_row_timestamp = TimestampNs(input.u64()?);
        ledger.recent_rows = RecentRows::starting_at(RowNumber(input.u64()?), IdHasher::new(seed));
        for _ in 0..input.u32()? {
            restore_account(&mut ledger, &mut input)?;
        }
        for _ in 0..input.u64()? {
            restore_pending(&mut ledger, &mut input)?;
        }
        for _ in 0..input.u32()? {
            restore_description(&mut ledger, &mut input)?;
        }
        if version == FORMAT_VERSION {
            for _ in 0..input.u64()? {
                restore_scheduled(&mut ledger, &mut input)?;
            }
        }
        if !input.0.fill_buf().is_ok_and(|rest| rest.is_empty()) {
            return Err(RestoreError::Length);
        }
        let latest_event_time = ledger.accounts.last_timestamp().max(ledger.last_row_timestamp);
        inconsistent_if(
            latest_event_time > ledger.last_timestamp,
            "an event is later than the ledger's last timestamp",
        )?;
        Ok(ledger)
    }
}

fn inconsistent_if(condition: bool, reason: &'static str) -> Result<(), RestoreError> {
    if condition {
        Err(RestoreError::Contradiction(reason))
    } else {
        Ok(())
    }
}

impl Snapshot {
    /// Serializes the snapshot in the format that [`Ledger::restore`] reads.
    ///
    /// # Errors
    /// Any error from `out`. Writing to a `Vec<u8>` never fails.
    pub fn encode(&self, out: &mut impl Write) -> io::Result<()> {
        out.write_all(&MAGIC)?;
        let version = if self.rules_version < SCHEDULE_RULES_VERSION {
            FORMAT_VERSION_FIRST
        } else {
            FORMAT_VERSION
        };
        out.write_all(&version.to_le_bytes())?;
        out.write_all(&self.last_timestamp.0.to_le_bytes())?;
        out.write_all(&self.last_row_timestamp.0.to_le_bytes())?;
        out.write_all(&self.next_row.0.to_le_bytes())?;
        out.write_all(&self.accounts.len().to_le_bytes())?;
        for (account, created_closed, tag) in self.accounts.iter_with_extras() {
            write_account(out, account)?;
            out.write_all(&[u8::from(created_closed), tag.map_or(0, |tag| tag.len + 1)])?;
            if let Some(tag) = tag {
                out.write_all(&tag.bytes[..usize::from(tag.len)])?;
            }
        }
        // Slot order depends on earlier operations, so sort by timestamp to get a canonical encoding.
        let mut open_pendings: Vec<&OpenPending> = self
            .pendings
            .iter()
            .filter(|open| open.transfer.id.0 != 0)
            .collect();
        open_pendings.sort_unstable_by_key(|open| open.transfer.timestamp);
        out.write_all(&(open_pendings.len() as u64).to_le_bytes())?;
        for pending in open_pendings {
            write_transfer(out, &pending.transfer)?;
            out.write_all(&pending.debit.0.to_le_bytes())?;
            out.write_all(&pending.credit.0.to_le_bytes())?;
        }
        out.write_all(&(self.descriptions.len() as u32).to_le_bytes())?;
        for description in self.descriptions.values() {
            out.write_all(&description.ledger.0.to_le_bytes())?;
            // Validation keeps both strings well below 256 bytes.
            out.write_all(&[
                description.scale,
                description.name.len() as u8,
                description.currency.len() as u8,
            ])?;
            out.write_all(description.name.as_bytes())?;
            out.write_all(description.currency.as_bytes())?;
        }
        match version {
            FORMAT_VERSION => self.encode_schedule(out),
            _ => Ok(()),
        }
    }

    fn encode_schedule(&self, out: &mut impl Write) -> io::Result<()> {
        let mut scheduled: Vec<&ScheduledTransfer> = self.scheduled().collect();
        scheduled.sort_unstable_by_key(|scheduled| scheduled.accepted);
        out.write_all(&(scheduled.len() as u64).to_le_bytes())?;
        for entry in scheduled {
            write_transfer(out, &entry.transfer)?;
            out.write_all(&entry.accepted.0.to_le_bytes())?;
            let metadata = entry.metadata.as_deref().unwrap_or_default();
            out.write_all(&(metadata.len() as u32).to_le_bytes())?;
            out.write_all(metadata)?;
        }
        Ok(())
    }

    /// The transfers that were on the schedule, in no particular order.
    pub fn scheduled(&self) -> impl Iterator<Item = &ScheduledTransfer> {
        self.scheduled.iter().filter(|waiting| waiting.transfer.id.0 != 0)
    }

    /// The active rules version at the time of the snapshot.
    #[must_use]
    pub fn rules_version(&self) -> u32 {
        self.rules_version
    }

    /// All accounts in the snapshot, ordered by account number.
    pub fn accounts(&self) -> impl Iterator<Item = &Account> {
        self.accounts.iter()
    }

    /// How many accounts there were.
    #[must_use]
    pub fn accounts_len(&self) -> u32 {
        self.accounts.len()
    }

    /// The pending transfers that were open, in no particular order.
    pub fn open_pendings(&self) -> impl Iterator<Item = &Transfer> {
        self.pendings
            .iter()
            .map(|open| &open.transfer)
            .filter(|transfer| transfer.id.0 != 0)
    }

    /// All ledger descriptions, ordered by ledger id.
    pub fn descriptions(&self) -> impl Iterator<Item = &LedgerDescription> {
        self.descriptions.values()
    }

    /// A ledger's description, if it has one.
    #[must_use]
    pub fn description(&self, ledger: LedgerId) -> Option<&LedgerDescription> {
        self.descriptions.get(&ledger)
    }

    /// The timestamp of the last event of any kind.
    #[must_use]
    pub fn last_timestamp(&self) -> TimestampNs {
        self.last_timestamp
    }

    /// The timestamp of the last transfer or expiry.
    #[must_use]
    pub fn last_row_timestamp(&self) -> TimestampNs {
        self.last_row_timestamp
    }

    /// The number of the next row.
    #[must_use]
    pub fn rows(&self) -> RowNumber {
        self.next_row
    }
}

fn write_account(out: &mut impl Write, account: &Account) -> io::Result<()> {
    let balances = &account.balances;
    let u128_fields = [
        account.id.0,
        balances.debits_pending.0,
        balances.debits_posted.0,
        balances.credits_pending.0,
        balances.credits_posted.0,
        account.user_data_128,
    ];
    for value in u128_fields {
        out.write_all(&value.to_le_bytes())?;
    }
    out.write_all(&account.user_data_64.to_le_bytes())?;
    out.write_all(&account.user_data_32.to_le_bytes())?;
    out.write_all(&account.ledger.0.to_le_bytes())?;
    out.write_all(&account.code.0.to_le_bytes())?;
    out.write_all(&account.flags.bits().to_le_bytes())?;
    out.write_all(&account.timestamp.0.to_le_bytes())
}

fn write_transfer(out: &mut impl Write, transfer: &Transfer) -> io::Result<()> {
    let u128_fields = [
        transfer.id.0,
        transfer.debit_account_id.0,
        transfer.credit_account_id.0,
        transfer.amount.0,
        transfer.user_data_128,
    ];
    for value in u128_fields {
        out.write_all(&value.to_le_bytes())?;
    }
    out.write_all(&transfer.user_data_64.to_le_bytes())?;
    out.write_all(&transfer.user_data_32.to_le_bytes())?;
    out.write_all(&transfer.timeout.to_le_bytes())?;
    out.write_all(&transfer.ledger.0.to_le_bytes())?;
    out.write_all(&transfer.code.0.to_le_bytes())?;
    out.write_all(&transfer.flags.bits().to_le_bytes())?;
    out.write_all(&transfer.timestamp.0.to_le_bytes())
}

/// The unread input. The struct literals below rely on their fields being evaluated in source order.
struct SnapshotReader<'a>(BufReader<&'a mut dyn Read>);

impl SnapshotReader<'_> {
    fn bytes(&mut self, len: usize) -> Result<Vec<u8>, RestoreError> {
        // A damaged length must not decide the size of an allocation.
        let mut bytes = Vec::new();
        match self.0.by_ref().take(len as u64).read_to_end(&mut bytes) {
            Ok(count) if count == len => Ok(bytes),
            _ => Err(RestoreError::Length),
        }
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], RestoreError> {
        let mut bytes = [0; N];
        self.0.read_exact(&mut bytes).or(Err(RestoreError::Length))?;
        Ok(bytes)
    }

    fn u8(&mut self) -> Result<u8, RestoreError> {
        self.array::<1>().map(|[byte]| byte)
    }

    fn u16(&mut self) -> Result<u16, RestoreError> {
        self.array().map(u16::from_le_bytes)
    }

    fn u32(&mut self) -> Result<u32, RestoreError> {
        self.array().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64, RestoreError> {
        self.array().map(u64::from_le_bytes)
    }

    fn u128(&mut self) -> Result<u128, RestoreError> {
        self.array().map(u128::from_le_bytes)
    }

    fn string(&mut self, len: u8) -> Result<String, RestoreError> {
        let bytes = self.bytes(usize::from(len))?;
        let text =
            std::str::from_utf8(&bytes).map_err(|_| RestoreError::Contradiction("a string is not UTF-8"))?;
        Ok(text.to_owned())
    }
}

fn restore_account(ledger: &mut Ledger, input: &mut SnapshotReader<'_>) -> Result<(), RestoreError> {
    let account = Account {
        id: AccountId(input.u128()?),
        balances: Balances {
            debits_pending: Amount(input.u128()?),
            debits_posted: Amount(input.u128()?),
            credits_pending: Amount(input.u128()?),
            credits_posted: Amount(input.u128()?),
        },
        user_data_128: input.u128()?,
        user_data_64: input.u64()?,
        user_data_32: input.u32()?,
        ledger: LedgerId(input.u32()?),
        code: Code(input.u16()?),
        flags: AccountFlags::from_bits_retain(input.u16()?),
        timestamp: TimestampNs(input.u64()?),
    };
    let created_closed = input.u8()?;
    inconsistent_if(created_closed > 1, "a flag is neither 0 nor 1")?;
    let tag = match input.u8()?.checked_sub(1) {
        None => None,
        Some(len) => {
            inconsistent_if(usize::from(len) > 32, "an account's metadata tag is too long")?;
            Some(MetadataTag::from_ciphertext(&input.bytes(usize::from(len))?))
        }
    };
    inconsistent_if(
        account.timestamp <= ledger.accounts.last_timestamp(),
        "account timestamps are not increasing",
    )?;
    inconsistent_if(ledger.accounts.find(account.id).is_some(), "duplicate account id")?;
    ledger.accounts.push(account, created_closed == 1, tag);
    Ok(())
}

/// Reads a transfer written by [`write_transfer`].
fn read_transfer(input: &mut SnapshotReader<'_>) -> Result<Transfer, RestoreError> {
    Ok(Transfer {
        id: TransferId(input.u128()?),
        debit_account_id: AccountId(input.u128()?),
        credit_account_id: AccountId(input.u128()?),
        amount: Amount(input.u128()?),
        pending_id: TransferId(0),
        user_data_128: input.u128()?,
        user_data_64: input.u64()?,
        user_data_32: input.u32()?,
        timeout: input.u32()?,
        ledger: LedgerId(input.u32()?),
        code: Code(input.u16()?),
        flags: TransferFlags::from_bits_retain(input.u16()?),
        timestamp: TimestampNs(input.u64()?),
    })
}

fn restore_scheduled(ledger: &mut Ledger, input: &mut SnapshotReader<'_>) -> Result<(), RestoreError> {
    let (transfer, accepted) = (read_transfer(input)?, TimestampNs(input.u64()?));
    let length = input.u32()? as usize;
    let metadata = (length > 0).then(|| input.bytes(length)).transpose()?;
    let account_exists = |id| ledger.accounts.find(id).is_some();
    inconsistent_if(
        !account_exists(transfer.debit_account_id) || !account_exists(transfer.credit_account_id),
        "a scheduled transfer refers to an unknown account",
    )?;
    inconsistent_if(
        transfer.id.0 == 0 || ledger.scheduled.get(transfer.id).is_some(),
        "a scheduled transfer has a zero or duplicate id",
    )?;
    inconsistent_if(
        accepted > ledger.last_timestamp,
        "a scheduled transfer was accepted after the last event",
    )?;
    ledger.scheduled.insert(ScheduledTransfer {
        transfer,
        accepted,
        metadata: metadata.as_deref().map(EncryptedMetadata::from),
    });
    Ok(())
}

fn restore_pending(ledger: &mut Ledger, input: &mut SnapshotReader<'_>) -> Result<(), RestoreError> {
    let transfer = read_transfer(input)?;
    let (debit, credit) = (AccountNumber(input.u32()?), AccountNumber(input.u32()?));
    let number_of = |id| ledger.accounts.find(id);
    inconsistent_if(
        number_of(transfer.debit_account_id) != Some(debit),
        "a pending transfer has the wrong debit account",
    )?;
    inconsistent_if(
        number_of(transfer.credit_account_id) != Some(credit),
        "a pending transfer has the wrong credit account",
    )?;
    inconsistent_if(
        transfer.id.0 == 0 || ledger.pendings.get(transfer.id).is_some(),
        "a pending transfer has a zero or duplicate id",
    )?;
    let due = crate::pending::expiry_time(transfer.timestamp, transfer.timeout);
    inconsistent_if(due.is_none(), "a pending transfer's timeout overflows")?;
    ledger.pendings.insert(OpenPending {
        transfer,
        debit,
        credit,
    });
    Ok(())
}

fn restore_description(ledger: &mut Ledger, input: &mut SnapshotReader<'_>) -> Result<(), RestoreError> {
    let id = LedgerId(input.u32()?);
    let (scale, name_len, currency_len) = (input.u8()?, input.u8()?, input.u8()?);
    let description = LedgerDescription {
        ledger: id,
        scale,
        name: input.string(name_len)?,
        currency: input.string(currency_len)?,
    };
    let previous = Arc::make_mut(&mut ledger.descriptions).insert(id, description);
    inconsistent_if(previous.is_some(), "duplicate ledger description")
}
