//! The ledgers and timelines in an archive: their names, and how far each timeline reaches.

use crate::catalog::Catalog;
use crate::pack::{height_to_name, parse_height};
use crate::{ArchiveError, CompletenessRecord, Store};
use data_encoding::HEXLOWER;
use journal::{BlockHash, BlockReader, Head, Header};
use ledger::{Height, TimestampNs};

/// A timeline: a chain of blocks without a fork.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timeline {
    /// Height of its first block: 1 unless the ledger was restored.
    pub first_height: Height,
    /// The name of its ledger.
    pub ledger: String,
    /// The timeline's name within the ledger's folder.
    pub name: String,
}

impl Timeline {
    /// Returns the timeline that starts with this block.
    pub(crate) fn from_first_block(ledger: &str, first: &Header) -> Self {
        Self {
            first_height: first.height,
            ledger: ledger.to_owned(),
            name: Self::name_of(first.height, first.hash),
        }
    }

    /// The name of the timeline that starts with this block.
    #[must_use]
    pub fn name_of(height: Height, hash: BlockHash) -> String {
        format!("{}-{}", height_to_name(height), short_hash(hash))
    }

    /// Whether the timeline's first block has this hash.
    pub(crate) fn starts_with_hash(&self, hash: BlockHash) -> bool {
        self.name.ends_with(&short_hash(hash))
    }

    fn parse(ledger: &str, name: &str) -> Option<Self> {
        let (first, _) = name.split_once('-').filter(|(_, hash)| is_short_hash(hash))?;
        Some(Self {
            first_height: parse_height(first)?,
            ledger: ledger.to_owned(),
            name: name.to_owned(),
        })
    }

    pub(crate) fn folder(&self) -> String {
        format!("{}/{}", self.ledger, self.name)
    }

    /// The name of the object that starts with block `first`.
    pub(crate) fn small_object(&self, first: Height) -> String {
        format!("{}/{}", self.folder(), height_to_name(first))
    }
}

/// Returns the name under which a journal's ledger is archived.
///
/// # Errors
/// [`ArchiveError::Journal`] if the journal is empty or unreadable.
pub fn ledger_name(blocks: &dyn BlockReader) -> Result<String, ArchiveError> {
    Ok(short_hash(blocks.read(Height(1))?.hash))
}

/// The abbreviated form of a hash that object names use.
pub(crate) fn short_hash(hash: BlockHash) -> String {
    HEXLOWER.encode(&hash.0[..8])
}

pub(crate) fn is_short_hash(text: &str) -> bool {
    text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// How far a timeline reaches.
#[derive(Clone, Copy, Debug, Default)]
pub struct TimelineExtent {
    /// The last block whose header can be read.
    pub last_readable: Option<Head>,
    /// The last block of which the archive has any evidence, or 0. It is above `last_readable` if the newest
    /// objects are damaged or missing.
    pub height: Height,
    /// The newest completeness record. Archives written by earlier releases have none.
    pub completeness: Option<CompletenessRecord>,
    /// Whether a completeness record that is newer than the intact one is damaged.
    pub has_damaged_record: bool,
}

impl TimelineExtent {
    /// The time up to which the timeline is known to hold every request, provided that no object is missing.
    #[must_use]
    pub fn recovery_point(&self) -> Option<TimestampNs> {
        let end = self.last_readable?;
        let recorded = self.completeness.filter(|record| record.height <= end.height);
        Some(recorded.map_or(end.timestamp, |record| record.until.max(end.timestamp)))
    }
}

impl Store {
    /// The ledgers in the archive.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn ledgers(&self) -> Result<Vec<String>, ArchiveError> {
        let mut ledgers = Vec::new();
        for name in self
            .list_folders("")?
            .into_iter()
            .filter(|name| is_short_hash(name))
        {
            if !self.list_folders(&name)?.is_empty() {
                ledgers.push(name);
            }
        }
        Ok(ledgers)
    }

    /// Returns the named ledger, or the archive's only ledger if no name is given.
    ///
    /// # Errors
    /// [`ArchiveError::Empty`], [`ArchiveError::MultipleLedgers`], [`ArchiveError::Store`].
    pub fn select_ledger(&self, name: Option<&str>) -> Result<String, ArchiveError> {
        let mut ledgers = self.ledgers()?;
        if let Some(name) = name {
            ledgers.retain(|ledger| ledger == name);
        }
        let url = self.base_url().to_owned();
        match ledgers.len() {
            0 => Err(ArchiveError::Empty { url }),
            1 => Ok(ledgers.swap_remove(0)),
            _ => Err(ArchiveError::MultipleLedgers {
                url,
                ledgers: ledgers.join(", "),
            }),
        }
    }

    /// The timelines of a ledger, oldest first.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn timelines(&self, ledger: &str) -> Result<Vec<Timeline>, ArchiveError> {
        // A timeline whose own folder was lost still appears in the other two.
        let mut names = self.list_folders(ledger)?;
        for folder in ["merged", "complete"] {
            if names.iter().any(|name| name == folder) {
                names.extend(self.list_folders(&format!("{ledger}/{folder}"))?);
            }
        }
        let mut timelines: Vec<Timeline> = names
            .iter()
            .filter_map(|name| Timeline::parse(ledger, name))
            .collect();
        timelines.sort_unstable();
        timelines.dedup();
        Ok(timelines)
    }

    /// Finds the timeline that a journal belongs to: the latest one that starts with one of its blocks.
    /// `hash_at` returns the journal's block hashes up to `head`.
    ///
    /// # Errors
    /// [`ArchiveError::Store`], and the errors of `hash_at`.
    pub fn timeline_of<E: From<ArchiveError>>(
        &self,
        ledger: &str,
        head: Height,
        hash_at: impl Fn(Height) -> Result<BlockHash, E>,
    ) -> Result<Option<Timeline>, E> {
        for timeline in self.timelines(ledger)?.into_iter().rev() {
            if timeline.first_height <= head && timeline.starts_with_hash(hash_at(timeline.first_height)?) {
                return Ok(Some(timeline));
            }
        }
        Ok(None)
    }

    /// Fails if the archive holds ledgers and `own` is not among them.
    ///
    /// # Errors
    /// [`ArchiveError::OtherLedger`], [`ArchiveError::Store`].
    pub fn require_no_other_ledger(&self, own: Option<&str>) -> Result<(), ArchiveError> {
        let ledgers = self.ledgers()?;
        match ledgers.iter().any(|ledger| Some(ledger.as_str()) == own) {
            true => Ok(()),
            false => self.fail_if_any_ledger(&ledgers),
        }
    }

    /// Fails if the archive holds any ledger besides `own`.
    ///
    /// # Errors
    /// [`ArchiveError::OtherLedger`], [`ArchiveError::Store`].
    pub fn require_only_ledger(&self, own: &str) -> Result<(), ArchiveError> {
        let mut ledgers = self.ledgers()?;
        ledgers.retain(|ledger| ledger != own);
        self.fail_if_any_ledger(&ledgers)
    }

    fn fail_if_any_ledger(&self, ledgers: &[String]) -> Result<(), ArchiveError> {
        if ledgers.is_empty() {
            return Ok(());
        }
        Err(ArchiveError::OtherLedger {
            url: self.base_url().to_owned(),
            ledgers: ledgers.join(", "),
        })
    }

    /// Finds the end of a timeline. Damage is not an error here; it shows as a `height` above
    /// `last_readable`.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn extent(&self, timeline: &Timeline) -> Result<TimelineExtent, ArchiveError> {
        // The record is read first, because a running node may add blocks and a later record meanwhile.
        let newest_record = self
            .list_completeness_records(timeline, 1)?
            .pop()
            .map(|(_, record)| record);
        let completeness = self.newest_completeness_record(timeline)?;
        let last_copy = self
            .list_copies(timeline)?
            .into_iter()
            .min_by_key(|copy| std::cmp::Reverse(copy.last_height));
        let last_copied_height = last_copy.as_ref().map_or(Height(0), |copy| copy.last_height);
        // Even a damaged record shows by its name how far the timeline once reached.
        let recorded = newest_record
            .iter()
            .chain(&completeness)
            .map(|record| record.height);
        let mut height = recorded.fold(last_copied_height, Height::max);
        let mut end: Option<Head> = None;
        let mut is_covered_by_copy = false;
        let is_replaced = |first| {
            last_copy
                .as_ref()
                .is_some_and(|copy| copy.is_repair && first <= copy.last_height)
        };
        if let Some((first, bytes)) = self
            .highest_height(&timeline.folder())?
            .filter(|(first, _)| !is_replaced(*first))
        {
            let (content, damage) =
                self.load_object(&timeline.small_entry(first, Height(u64::MAX), bytes))?;
            end = content.last_header().map(Header::as_head);
            is_covered_by_copy = first <= last_copied_height;
            if !is_covered_by_copy {
                let damaged_height = damage.and_then(|damage| match damage {
                    ArchiveError::Damaged { height, .. } => Some(height),
                    _ => None,
                });
                height = height.max(damaged_height.unwrap_or(first));
            }
        }
        if let Some(copy) =
            last_copy.filter(|copy| is_covered_by_copy || end.is_none_or(|end| end.height < copy.last_height))
        {
            let last = self.load_object(&copy)?.0.last_header().map(Header::as_head);
            // Readers prefer a whole copy to the small objects that it covers, so it also decides where the
            // timeline ends.
            end = end.filter(|_| last.is_none_or(|last| last.height < copy.last_height));
            end = end.into_iter().chain(last).max_by_key(|end| end.height);
        }
        if end.is_none() && height > Height(0) {
            for entry in Catalog::for_timeline(self, timeline)?.plan().iter().rev() {
                end = self.load_object(entry)?.0.last_header().map(Header::as_head);
                if end.is_some() {
                    break;
                }
            }
        }
        let height = height.max(end.map_or(Height(0), |end| end.height));
        Ok(TimelineExtent {
            last_readable: end,
            height,
            completeness,
            has_damaged_record: newest_record.map(|record| record.until)
                > completeness.map(|record| record.until),
        })
    }
}
