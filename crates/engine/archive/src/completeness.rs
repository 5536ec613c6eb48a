//! Completeness records state that a timeline has no block after a given one up to a given time.
//!
//! Without them, an idle ledger cannot be distinguished from an archive that lacks its newest blocks. A
//! record's data is in its name, `<ledger>/complete/<timeline>/<2^64 - 1 - time>-<height>-<hash>`, which
//! sorts newest first. Its content repeats the full name, so a renamed or foreign record is detected without
//! a key.

use crate::pack::{height_to_name, parse_height, parse_number};
use crate::timeline::short_hash;
use crate::{ArchiveError, Store, Timeline};
use journal::{BlockHash, Head};
use ledger::{Height, TimestampNs};

/// A search gives up after this many damaged records.
const DAMAGED_RECORDS_MAX: usize = 8;

/// Every request with a timestamp up to `until` is in the blocks up to `height`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompletenessRecord {
    /// In ledger time.
    pub until: TimestampNs,
    /// The last block at that time.
    pub height: Height,
    /// The first 8 bytes of its hash.
    hash_prefix: u64,
}

impl CompletenessRecord {
    fn parse(name: &str) -> Option<Self> {
        let mut fields = name.splitn(3, '-');
        Some(Self {
            until: TimestampNs(u64::MAX - parse_number(fields.next()?)?),
            height: parse_height(fields.next()?)?,
            hash_prefix: u64::from_str_radix(fields.next().filter(|hash| hash.len() == 16)?, 16).ok()?,
        })
    }

    pub(crate) fn ends_at_block(&self, height: Height, hash: BlockHash) -> bool {
        self.height == height && self.hash_prefix.to_be_bytes() == hash.0[..8]
    }
}

fn records_folder(timeline: &Timeline) -> String {
    format!("{}/complete/{}", timeline.ledger, timeline.name)
}

impl Store {
    /// Writes a record and returns its object name.
    pub(crate) fn record_completeness(
        &self,
        timeline: &Timeline,
        last: &Head,
        until: TimestampNs,
    ) -> Result<String, ArchiveError> {
        let object = format!(
            "{}/{:020}-{}-{}",
            records_folder(timeline),
            u64::MAX - until.0,
            height_to_name(last.height),
            short_hash(last.hash)
        );
        self.put_new(&object, object.clone().into_bytes())?;
        Ok(object)
    }

    /// The newest intact record.
    pub(crate) fn newest_completeness_record(
        &self,
        timeline: &Timeline,
    ) -> Result<Option<CompletenessRecord>, ArchiveError> {
        for (object, record) in self.list_completeness_records(timeline, DAMAGED_RECORDS_MAX)? {
            if self
                .get_if_present(&object)?
                .is_some_and(|content| content == object.as_bytes())
            {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    /// Up to `limit` records with their object names, newest first. Their content is not checked.
    pub(crate) fn list_completeness_records(
        &self,
        timeline: &Timeline,
        limit: usize,
    ) -> Result<Vec<(String, CompletenessRecord)>, ArchiveError> {
        let (folder, mut records) = (records_folder(timeline), Vec::new());
        self.list_after(&folder, "", |listed| {
            records.extend(
                CompletenessRecord::parse(&listed.name)
                    .map(|record| (format!("{folder}/{}", listed.name), record)),
            );
            records.len() < limit
        })?;
        Ok(records)
    }
}
