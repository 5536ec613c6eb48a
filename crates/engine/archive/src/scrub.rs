//! Compares an archive with the journal, and writes fresh copies of blocks that are missing or damaged.
//!
//! A repair never overwrites or removes anything. It adds a copy to the journal's own timeline, which readers
//! prefer from then on.

use crate::archiver::contains_block;
use crate::catalog::CatalogEntry;
use crate::pack::{OBJECT_TARGET_BYTES, Pack};
use crate::{ArchiveError, Store, Timeline};
use journal::{BlockDecryptor, BlockReader, Damage};
use ledger::Height;
use std::ops::ControlFlow;
use storage::KeyRing;

/// A pass gives up after this many consecutive objects that the store fails to return.
const CONSECUTIVE_READ_FAILURES_MAX: usize = 3;

/// The progress of a pass.
#[derive(Debug)]
pub enum ScrubEvent<'a> {
    /// An object of this size was read. The observer limits the rate by waiting here.
    ObjectRead(u64),
    /// An object is damaged.
    Damaged(&'a ArchiveError),
    /// A run of blocks without an intact copy starts at this height.
    GapFound(Height),
    /// A copy of blocks in the gap was written and read back.
    Repaired {
        /// How many blocks it holds.
        blocks: u64,
        /// Its size.
        bytes: u64,
    },
    /// The gap is closed.
    GapClosed,
    /// The pass has checked its blocks below this height, and could resume there.
    Reached(Height),
}

/// Checks and repairs one timeline, including the blocks that it shares with its ancestors.
pub struct Scrubber<'a> {
    /// The archive.
    pub store: &'a Store,
    /// The journal's timeline.
    pub timeline: &'a Timeline,
    /// The journal.
    pub blocks: &'a dyn BlockReader,
    /// The keys that a restore will use.
    pub keys: &'a KeyRing,
    /// Receives each event, and can stop the pass.
    pub observer: &'a mut dyn FnMut(ScrubEvent<'_>) -> ControlFlow<()>,
}

/// Why a pass ends early.
enum Interrupted {
    Stopped,
    Failed(ArchiveError),
}

impl<E: Into<ArchiveError>> From<E> for Interrupted {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

/// The lowest gap that the journal could not fill, because it is pruned and the other archive fails too. The pass
/// continues, since later blocks may be down to one copy.
struct OpenGap {
    height: Height,
    error: ArchiveError,
}

impl Scrubber<'_> {
    /// Reads every object that a restore up to block `until` would use. Returns false if the observer stopped
    /// the pass.
    ///
    /// # Errors
    /// [`ArchiveError::Store`] if an object cannot be read or written, `Damaged` if a fresh copy fails
    /// verification, and `Journal`.
    pub fn run(&mut self, until: Height) -> Result<bool, ArchiveError> {
        self.resume(Height(1), until)
    }

    /// Like [`Scrubber::run`], but below block `from` it checks only the names of objects.
    ///
    /// # Errors
    /// See [`Scrubber::run`].
    pub fn resume(&mut self, from: Height, until: Height) -> Result<bool, ArchiveError> {
        match self.run_pass(from.max(Height(1)), until) {
            Ok(()) => Ok(true),
            Err(Interrupted::Stopped) => Ok(false),
            Err(Interrupted::Failed(error)) => Err(error),
        }
    }

    fn run_pass(&mut self, from: Height, until: Height) -> Result<(), Interrupted> {
        let (store, timeline) = (self.store, self.timeline);
        let list_catalog = || store.lineage_catalog(timeline, &store.timelines(&timeline.ledger)?);
        let mut catalog = list_catalog()?;
        // Gaps that are evident from object names are repaired first, because reading everything can take
        // hours.
        let gaps = gaps_in_names(catalog.plan(), until);
        let mut open_gap = None;
        for (first, last) in &gaps {
            self.repair(*first, *last, &mut open_gap)?;
        }
        if !gaps.is_empty() {
            catalog = list_catalog()?;
        }
        self.verify_and_repair(catalog.plan(), from, until, &mut open_gap)?;
        open_gap.map_or(Ok(()), |gap| Err(gap.error.into()))
    }

    fn verify_and_repair(
        &mut self,
        plan: &[CatalogEntry],
        from: Height,
        until: Height,
        open_gap: &mut Option<OpenGap>,
    ) -> Result<(), Interrupted> {
        let (mut next_height, mut read_error, mut consecutive_failures) = (from, None, 0);
        for entry in plan.iter().take_while(|entry| entry.first_height <= until) {
            if entry.last_height < next_height {
                continue;
            }
            let last = match self.verify(entry) {
                Ok(last) => {
                    consecutive_failures = 0;
                    last
                }
                Err(error) if error.is_damage() => {
                    self.report(ScrubEvent::Damaged(&error))?;
                    self.report(ScrubEvent::ObjectRead(entry.bytes))?;
                    continue;
                }
                // It is not repaired: credentials that cannot read would make every pass upload the whole
                // journal.
                Err(error @ (ArchiveError::Store { .. } | ArchiveError::Journal(_)))
                    if consecutive_failures + 1 < CONSECUTIVE_READ_FAILURES_MAX =>
                {
                    consecutive_failures += 1;
                    let last = match error {
                        ArchiveError::Journal(_) => self.last_block_in(entry)?,
                        _ => entry.last_height,
                    };
                    read_error = Some(error);
                    last
                }
                Err(error) => return Err(error.into()),
            };
            self.repair(next_height, Height(entry.first_height.0 - 1), open_gap)?;
            next_height = next_height.max(Height(last.0.saturating_add(1)));
            if read_error.is_none() && open_gap.is_none() {
                self.report(ScrubEvent::Reached(next_height))?;
            }
            self.report(ScrubEvent::ObjectRead(entry.bytes))?;
        }
        self.repair(next_height, until, open_gap)?;
        read_error.map_or(Ok(()), |error| Err(error.into()))
    }

    /// The catalog only estimates this for a small object, which would hide a gap after it.
    fn last_block_in(&self, entry: &CatalogEntry) -> Result<Height, ArchiveError> {
        let (content, _) = self.store.load_object(entry)?;
        Ok(content.last_header().map_or(entry.first_height, |it| it.height))
    }

    /// Checks that an object holds the journal's blocks, and returns the last one that the journal could
    /// confirm.
    fn verify(&self, entry: &CatalogEntry) -> Result<Height, ArchiveError> {
        let (content, damage) = self.store.load_object(entry)?;
        damage.map_or(Ok(()), Err)?;
        let (mut decryptor, mut previous_head) = (BlockDecryptor::new(self.keys.clone()), None);
        let head = self.blocks.head();
        for (header, ciphertext) in content
            .blocks
            .iter()
            .take_while(|(header, _)| header.height <= head)
        {
            let link_check = previous_head.map_or(Ok(()), |previous_head| {
                header.check_follows(self.store.shard(), &previous_head)
            });
            let result = link_check.and_then(|()| decryptor.authenticate(header, ciphertext));
            result.map_err(|damage| self.store.damage_error(entry, header.height, damage))?;
            previous_head = Some(header.as_head());
        }
        // The hash chain extends this one comparison to the earlier blocks of the object.
        match previous_head {
            Some(last) if contains_block(self.blocks, &last)? => Ok(last.height),
            _ => Err(self
                .store
                .damage_error(entry, entry.first_height, Damage::HashMismatch)),
        }
    }

    /// Copies the blocks from `first` to `last`, if that range has any.
    fn repair(
        &mut self,
        mut first: Height,
        last: Height,
        open_gap: &mut Option<OpenGap>,
    ) -> Result<(), Interrupted> {
        if first > last {
            return Ok(());
        }
        while first <= last {
            self.report(ScrubEvent::GapFound(first))?;
            let pack = match self.read_pack(first, last) {
                Ok(pack) => pack,
                Err(error) => {
                    if open_gap.as_ref().is_none_or(|gap| first < gap.height) {
                        *open_gap = Some(OpenGap { height: first, error });
                    }
                    break;
                }
            };
            let (end, bytes) = (pack.last.height, pack.bytes.len() as u64);
            let copy = CatalogEntry {
                object: self.timeline.repair_object(first, end),
                copied_at: Some(jiff::Timestamp::now()),
                ..self.timeline.small_entry(first, end, bytes)
            };
            self.store.put_new_in_background(&copy.object, pack.bytes)?;
            self.verify(&copy)?;
            self.report(ScrubEvent::Repaired {
                blocks: end.0 + 1 - first.0,
                bytes,
            })?;
            first = Height(end.0 + 1);
        }
        self.report(
            open_gap
                .as_ref()
                .map_or(ScrubEvent::GapClosed, |gap| ScrubEvent::GapFound(gap.height)),
        )
    }

    fn read_pack(&self, first: Height, last: Height) -> Result<Pack, ArchiveError> {
        let pack = Pack::from_blocks(self.blocks.scan_encrypted(first), last, OBJECT_TARGET_BYTES)?;
        pack.ok_or_else(|| ArchiveError::Missing {
            height: first,
            timeline: "the journal".to_owned(),
        })
    }

    fn report(&mut self, event: ScrubEvent<'_>) -> Result<(), Interrupted> {
        match (self.observer)(event) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(Interrupted::Stopped),
        }
    }
}

/// The first and last block of each range up to `until` that no object's name accounts for.
fn gaps_in_names(plan: &[CatalogEntry], until: Height) -> Vec<(Height, Height)> {
    let (mut gaps, mut next_height) = (Vec::new(), Height(1));
    for entry in plan.iter().take_while(|entry| entry.first_height <= until) {
        gaps.push((next_height, Height(entry.first_height.0 - 1)));
        next_height = next_height.max(Height(entry.last_height.0.saturating_add(1)));
    }
    gaps.push((next_height, until));
    gaps.retain(|(first, last)| first <= last);
    gaps
}
