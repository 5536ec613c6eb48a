//! Encodes and decodes snapshots of all state machines.
//!
//! Under rules version 1, a snapshot is just the ledger's snapshot, so binaries that support only that
//! version can read it. Later snapshots are little-endian: magic, format version, rules version and section
//! count, then each section's state machine id, length and bytes.

use crate::State;
use access_state::Access;
use controls_state::Controls;
use controls_state::compliance::{Counters, Usage};
use ledger::{
    ACCESS_SINCE, COMPLIANCE_SINCE, CONTROLS_SINCE, Ledger, RECORDS_SINCE, RULES_VERSION_FIRST, RestoreError,
    SHARDS_SINCE,
};
use records::Records;
use shards::Shards;
use std::io::{self, Read, Write};

const MAGIC: [u8; 4] = *b"SHST";
const FORMAT_VERSION: u32 = 1;
/// Id of the ledger section.
const LEDGER_SECTION: u32 = 1;
/// Id of the access control section, present from rules version 3.
const ACCESS_SECTION: u32 = 2;
/// Id of the records section, present from rules version 5.
const RECORDS_SECTION: u32 = 3;
/// Id of the controls section, present from rules version 6.
const CONTROLS_SECTION: u32 = 4;
/// Id of the section with the counters of the limits, present from rules version 7.
const COUNTERS_SECTION: u32 = 5;
/// Id of the section of the cross-shard protocol, present only on a shard that has such state.
const SHARDS_SECTION: u32 = 6;

/// A point-in-time view of the state. Cheap to clone, and can be sent to another thread.
#[derive(Clone, Debug)]
pub struct Snapshot {
    ledger: ledger::Snapshot,
    access: Access,
    records: Records,
    controls: Controls,
    counters: Counters,
    shards: Option<Shards>,
}

impl State {
    /// Captures the current state; see [`Ledger::snapshot`] for the cost.
    #[must_use]
    pub fn snapshot(&mut self) -> Snapshot {
        Snapshot {
            ledger: self.ledger.snapshot(),
            access: self.access.clone(),
            records: self.records.clone(),
            controls: self.controls.clone(),
            counters: self.usage.counters().clone(),
            shards: self.shards.clone(),
        }
    }

    /// Restores the state from an encoded snapshot, with a secret seed for the hash tables.
    ///
    /// # Errors
    /// [`RestoreError`] if the bytes are not valid output of [`Snapshot::encode`].
    pub fn restore_with_hash_seed(mut bytes: &[u8], seed: u64) -> Result<Self, RestoreError> {
        Self::restore_from(&mut bytes, seed)
    }

    /// Like [`State::restore_with_hash_seed`], from a stream that ends with the snapshot. The ledger and the records
    /// are decoded as they are read, and the other sections are buffered one at a time.
    ///
    /// # Errors
    /// [`RestoreError`]. A failed read is [`RestoreError::Length`].
    pub fn restore_from(stream: &mut dyn Read, seed: u64) -> Result<Self, RestoreError> {
        let mut input = SnapshotReader(stream);
        let magic = input.take::<4>()?;
        if magic != MAGIC {
            let ledger = Ledger::restore_from(&mut Read::chain(&magic[..], input.0), seed)?;
            return match ledger.rules_version() {
                RULES_VERSION_FIRST => Ok(Self {
                    ledger,
                    ..Self::default()
                }),
                _ => Err(RestoreError::Contradiction(
                    "the rules version does not match the format",
                )),
            };
        }
        let (format_version, rules_version, stored_section_count) =
            (input.u32()?, input.u32()?, input.u32()?);
        if format_version != FORMAT_VERSION {
            return Err(RestoreError::Version(format_version));
        }
        if !(RULES_VERSION_FIRST + 1..=ledger::RULES_VERSION).contains(&rules_version) {
            return Err(RestoreError::Contradiction("the rules version is not supported"));
        }
        // Reject unknown sections instead of silently dropping their state.
        let has_shards = rules_version >= SHARDS_SINCE && stored_section_count > section_count(rules_version);
        if stored_section_count != section_count(rules_version) + u32::from(has_shards) {
            return Err(RestoreError::Contradiction("the number of sections is wrong"));
        }
        let mut ledger = input.ledger(seed)?;
        let access = match rules_version >= ACCESS_SINCE {
            true => Access::decode(&input.section(ACCESS_SECTION)?)
                .map_err(|_| RestoreError::Contradiction("the access control section is invalid"))?,
            false => Access::default(),
        };
        let records = match rules_version >= RECORDS_SINCE {
            true => input.records()?,
            false => Records::default(),
        };
        let controls = match rules_version >= CONTROLS_SINCE {
            true => input.controls()?,
            false => Controls::default(),
        };
        let counters = match rules_version >= COMPLIANCE_SINCE {
            true => Counters::decode(&input.section(COUNTERS_SECTION)?, ledger.accounts_len())
                .map_err(|_| RestoreError::Contradiction("the counters section is invalid"))?,
            false => Counters::default(),
        };
        let shards = match has_shards {
            true => Some(
                Shards::decode(&input.section(SHARDS_SECTION)?)
                    .map_err(|_| RestoreError::Contradiction("the shards section is invalid"))?,
            ),
            false => None,
        };
        if !input.is_at_end() {
            return Err(RestoreError::Length);
        }
        if ledger.rules_version() > rules_version {
            return Err(RestoreError::Contradiction(
                "the ledger section has a newer rules version than the snapshot",
            ));
        }
        ledger.follow_rules(rules_version);
        let mut state = Self {
            ledger,
            access,
            records,
            controls,
            usage: Usage::new(counters, rules_version),
            shards,
            ..Self::default()
        };
        state.rebuild_timers();
        Ok(state)
    }
}

impl Snapshot {
    /// The accounts and their transfers.
    #[must_use]
    pub fn ledger(&self) -> &ledger::Snapshot {
        &self.ledger
    }

    /// The active rules version at the time of the snapshot.
    #[must_use]
    pub fn rules_version(&self) -> u32 {
        self.ledger.rules_version()
    }

    /// Serializes the snapshot in the format that [`State::restore_with_hash_seed`] reads.
    ///
    /// # Errors
    /// Any error from `out`. Writing to a `Vec<u8>` never fails.
    pub fn encode(&self, out: &mut impl Write) -> io::Result<()> {
        if self.rules_version() == RULES_VERSION_FIRST {
            return self.ledger.encode(out);
        }
        // The length precedes the section. Encoding twice avoids a copy of all accounts in memory.
        let mut ledger_bytes = ByteCounter(0);
        self.ledger.encode(&mut ledger_bytes)?;
        out.write_all(&MAGIC)?;
        let rules_version = self.rules_version();
        let sections = section_count(rules_version) + u32::from(self.shards.is_some());
        for number in [FORMAT_VERSION, rules_version, sections] {
            out.write_all(&number.to_le_bytes())?;
        }
        out.write_all(&LEDGER_SECTION.to_le_bytes())?;
        out.write_all(&ledger_bytes.0.to_le_bytes())?;
        self.ledger.encode(out)?;
        if rules_version >= ACCESS_SINCE {
            write_section(out, ACCESS_SECTION, &self.access.encode())?;
        }
        if rules_version >= RECORDS_SINCE {
            let mut records_bytes = ByteCounter(0);
            self.records.encode_to(&mut records_bytes)?;
            out.write_all(&RECORDS_SECTION.to_le_bytes())?;
            out.write_all(&records_bytes.0.to_le_bytes())?;
            self.records.encode_to(out)?;
        }
        if rules_version >= CONTROLS_SINCE {
            let mut controls_bytes = ByteCounter(0);
            self.controls.encode_to(&mut controls_bytes)?;
            out.write_all(&CONTROLS_SECTION.to_le_bytes())?;
            out.write_all(&controls_bytes.0.to_le_bytes())?;
            self.controls.encode_to(out)?;
        }
        if rules_version >= COMPLIANCE_SINCE {
            write_section(out, COUNTERS_SECTION, &self.counters.encode())?;
        }
        if let Some(shards) = &self.shards {
            write_section(out, SHARDS_SECTION, &shards.encode())?;
        }
        Ok(())
    }
}

fn section_count(rules_version: u32) -> u32 {
    let later_sections = [ACCESS_SINCE, RECORDS_SINCE, CONTROLS_SINCE, COMPLIANCE_SINCE];
    1 + later_sections
        .iter()
        .filter(|since| rules_version >= **since)
        .count() as u32
}

fn write_section(out: &mut impl Write, section_id: u32, bytes: &[u8]) -> io::Result<()> {
    out.write_all(&section_id.to_le_bytes())?;
    out.write_all(&(bytes.len() as u64).to_le_bytes())?;
    out.write_all(bytes)
}

struct ByteCounter(u64);

impl Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct SnapshotReader<'a>(&'a mut dyn Read);

impl SnapshotReader<'_> {
    /// Reads the header of the next section, which must belong to the given state machine.
    fn section_length(&mut self, section_id: u32) -> Result<u64, RestoreError> {
        if self.u32()? != section_id {
            return Err(RestoreError::Contradiction("a section has an unexpected id"));
        }
        self.u64()
    }

    fn ledger(&mut self, seed: u64) -> Result<Ledger, RestoreError> {
        let length = self.section_length(LEDGER_SECTION)?;
        let mut section = Read::take(&mut *self.0, length);
        let ledger = Ledger::restore_from(&mut section, seed)?;
        (section.limit() == 0)
            .then_some(ledger)
            .ok_or(RestoreError::Length)
    }

    fn records(&mut self) -> Result<Records, RestoreError> {
        self.stream(RECORDS_SECTION, "the records section is invalid", |section| {
            Records::decode_from(section).ok()
        })
    }

    fn controls(&mut self) -> Result<Controls, RestoreError> {
        self.stream(CONTROLS_SECTION, "the controls section is invalid", |section| {
            Controls::decode_from(section).ok()
        })
    }

    /// Decodes a section without holding its bytes in memory.
    fn stream<T>(
        &mut self,
        section_id: u32,
        contradiction: &'static str,
        decode: impl FnOnce(&mut io::Take<&mut dyn Read>) -> Option<T>,
    ) -> Result<T, RestoreError> {
        let length = self.section_length(section_id)?;
        let input: &mut dyn Read = &mut *self.0;
        let mut section = Read::take(input, length);
        match decode(&mut section) {
            Some(decoded) if section.limit() == 0 => Ok(decoded),
            _ if section.limit() > 0 && section.read_exact(&mut [0]).is_err() => Err(RestoreError::Length),
            _ => Err(RestoreError::Contradiction(contradiction)),
        }
    }

    fn section(&mut self, section_id: u32) -> Result<Vec<u8>, RestoreError> {
        let length = self.section_length(section_id)?;
        let mut bytes = Vec::new();
        match Read::take(&mut *self.0, length).read_to_end(&mut bytes) {
            Ok(count) if count as u64 == length => Ok(bytes),
            _ => Err(RestoreError::Length),
        }
    }

    fn is_at_end(&mut self) -> bool {
        self.0.read(&mut [0]).is_ok_and(|count| count == 0)
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N], RestoreError> {
        let mut bytes = [0; N];
        self.0.read_exact(&mut bytes).or(Err(RestoreError::Length))?;
        Ok(bytes)
    }

    fn u32(&mut self) -> Result<u32, RestoreError> {
        self.take().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64, RestoreError> {
        self.take().map(u64::from_le_bytes)
    }
}
