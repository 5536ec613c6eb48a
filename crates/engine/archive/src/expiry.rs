//! Removes objects that are no longer needed. It needs no key.
//!
//! Invariant: an object is removed only after its replacement has been read back. Small objects must equal
//! their merged copy byte for byte, and a base backup is removed only if the next newer retained one matches
//! its checksums.

use crate::base_backup::{UNREFERENCED_GRACE_MS, parse_file_name};
use crate::catalog::{Catalog, CatalogEntry, TimelineSpan};
use crate::pack::ObjectBlocks;
use crate::retention::select_retained;
use crate::{ArchiveError, BackupChecker, BaseBackup, Retention, Store, Timeline};
use jiff::{SignedDuration, Timestamp};
use std::collections::BTreeSet;

/// Replaced objects are retained this long, because a restore may already have listed them.
const GRACE_PERIOD: SignedDuration = SignedDuration::from_hours(24);

/// The result of an expiry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpirySummary {
    /// How many base backups were removed.
    pub backups: usize,
    /// How many objects were removed, including those of base backups.
    pub objects: usize,
    /// Their total size.
    pub bytes: u64,
    /// One message for each damaged object that prevented a removal.
    pub damage: Vec<String>,
    /// Whether a legal hold kept every base backup.
    pub is_under_legal_hold: bool,
}

impl Store {
    /// Removes base backups outside the retention policy, small objects that have had a merged copy for a
    /// day, and superseded completeness records. The files of a base backup are removed one run later,
    /// because they may still be in use. A legal hold on the whole ledger keeps every base backup.
    ///
    /// # Errors
    /// [`ArchiveError::Store`], also if the credentials do not allow deletion.
    pub fn expire(&self, ledger: &str, retention: Retention) -> Result<ExpirySummary, ArchiveError> {
        self.expire_at(ledger, retention, Timestamp::now())
    }

    /// Like [`Store::expire`], as of the time `now`.
    ///
    /// # Errors
    /// See [`Store::expire`].
    pub fn expire_at(
        &self,
        ledger: &str,
        retention: Retention,
        now: Timestamp,
    ) -> Result<ExpirySummary, ArchiveError> {
        let mut summary = ExpirySummary {
            is_under_legal_hold: self.is_under_legal_hold(ledger)?,
            ..ExpirySummary::default()
        };
        let (backups, unreadable) = self.read_base_backups(ledger)?;
        // A damaged name may refer to any backup, and a damaged manifest to any file.
        if unreadable.is_empty() && !summary.is_under_legal_hold {
            self.expire_backups(ledger, &backups, retention, &mut summary)?;
            self.expire_files(ledger, &backups, now, &mut summary)?;
        }
        summary.damage.extend(unreadable.iter().map(ToString::to_string));
        for timeline in self.timelines(ledger)? {
            self.expire_small_objects(&timeline, now - GRACE_PERIOD, &mut summary)?;
            self.expire_completeness_records(&timeline, now - GRACE_PERIOD, &mut summary)?;
        }
        Ok(summary)
    }

    /// Removes the manifests of damaged base backups, and dangling names. Returns the reasons.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn remove_damaged_backups(&self, ledger: &str) -> Result<Vec<String>, ArchiveError> {
        let (backups, unreadable) = self.read_base_backups(ledger)?;
        let (mut checker, mut reasons) = (BackupChecker::new(self, ledger)?, Vec::new());
        for backup in &backups {
            if let Some(damage) = checker.check(backup)? {
                self.remove(vec![backup.manifest_object(ledger)])?;
                backup
                    .names
                    .iter()
                    .try_for_each(|name| self.remove_backup_name(ledger, name))?;
                reasons.push(damage.to_string());
            }
        }
        for damage in unreadable {
            if let ArchiveError::BaseBackup { object, .. } = &damage {
                self.remove(vec![object.clone()])?;
            }
            reasons.push(damage.to_string());
        }
        Ok(reasons)
    }

    fn expire_backups(
        &self,
        ledger: &str,
        backups: &[BaseBackup],
        retention: Retention,
        summary: &mut ExpirySummary,
    ) -> Result<(), ArchiveError> {
        let retained_times = select_retained(
            &backups.iter().map(|backup| backup.made).collect::<Vec<_>>(),
            retention,
        );
        let mut checker = BackupChecker::new(self, ledger)?;
        let mut replacement: Option<&BaseBackup> = None;
        for backup in backups.iter().rev() {
            let is_retained = !backup.names.is_empty() || retained_times.contains(&backup.made);
            if let Some(newer) = replacement.filter(|_| !is_retained) {
                let Some(damage) = checker.check(newer)? else {
                    self.remove(vec![backup.manifest_object(ledger)])?;
                    summary.backups += 1;
                    summary.objects += 1;
                    continue;
                };
                summary.damage.push(damage.to_string());
            }
            replacement = Some(backup);
        }
        Ok(())
    }

    fn expire_files(
        &self,
        ledger: &str,
        backups: &[BaseBackup],
        now: Timestamp,
        summary: &mut ExpirySummary,
    ) -> Result<(), ArchiveError> {
        let referenced: BTreeSet<&str> = backups
            .iter()
            .flat_map(BaseBackup::files)
            .map(|file| file.object.as_str())
            .collect();
        let mut unused = Vec::new();
        for (name, bytes) in self.list_names_and_sizes(&format!("{ledger}/files"))? {
            let object = format!("{ledger}/files/{name}");
            let is_past_grace_period = parse_file_name(&name)
                .is_some_and(|(made, _)| made + UNREFERENCED_GRACE_MS < now.as_millisecond());
            if is_past_grace_period && !referenced.contains(object.as_str()) {
                summary.objects += 1;
                summary.bytes += bytes;
                unused.push(object);
            }
        }
        self.remove(unused)
    }

    fn expire_small_objects(
        &self,
        timeline: &Timeline,
        cutoff: Timestamp,
        summary: &mut ExpirySummary,
    ) -> Result<(), ArchiveError> {
        // The last small object is retained, because writers use it to find the end of the timeline.
        let Some((newest, _)) = self.highest_height(&timeline.folder())? else {
            return Ok(());
        };
        let oldest = self.lowest_height(&timeline.folder())?.unwrap_or(newest);
        let catalog = Catalog::for_timeline(self, timeline)?;
        let is_due = |copy: &&CatalogEntry| {
            copy.copied_at.is_some_and(|written| written < cutoff) && copy.last_height >= oldest
        };
        for copy in catalog.plan().iter().filter(is_due) {
            let mut small_objects = TimelineSpan::unbounded(timeline)
                .small_objects(self, &[copy.first_height..=copy.last_height])?;
            small_objects.retain(|entry| entry.first_height < newest);
            if small_objects.is_empty() {
                continue;
            }
            match self.verify_duplicates(copy, small_objects) {
                Ok(duplicates) => {
                    summary.objects += duplicates.len();
                    summary.bytes += duplicates.iter().map(|entry| entry.bytes).sum::<u64>();
                    self.remove(duplicates.into_iter().map(|entry| entry.object).collect())?;
                }
                Err(damage) if damage.is_damage() => summary.damage.push(damage.to_string()),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// The small objects whose blocks are all in `copy`. Any difference is an error, because without a key
    /// either side could be the damaged one.
    fn verify_duplicates(
        &self,
        copy: &CatalogEntry,
        small_objects: Vec<CatalogEntry>,
    ) -> Result<Vec<CatalogEntry>, ArchiveError> {
        let (merged, damage) = self.load_object(copy)?;
        damage.map_or(Ok(()), Err)?;
        let names: Vec<String> = small_objects.iter().map(|entry| entry.object.clone()).collect();
        let mut duplicates = Vec::new();
        for (entry, bytes) in small_objects.into_iter().zip(self.prefetch(names.into_iter())) {
            let bytes = match bytes.map_err(|error| self.store_error("read", &entry.object, error)) {
                Err(error) if error.is_not_found() => continue,
                bytes => bytes?,
            };
            let (content, damage) = ObjectBlocks::parse(bytes, entry.first_height);
            let mut overlapping = content
                .blocks
                .iter()
                .filter(|(header, _)| header.height <= copy.last_height);
            if let Some((header, _)) = overlapping.find(|block| merged.block(block.0.height) != Some(block)) {
                return Err(ArchiveError::CopiesDiffer {
                    object: self.url(&copy.object),
                    small_object: self.url(&entry.object),
                    height: header.height,
                });
            }
            if damage.is_none()
                && content
                    .last_header()
                    .is_some_and(|last| last.height <= copy.last_height)
            {
                duplicates.push(entry);
            }
        }
        Ok(duplicates)
    }

    fn expire_completeness_records(
        &self,
        timeline: &Timeline,
        cutoff: Timestamp,
        summary: &mut ExpirySummary,
    ) -> Result<(), ArchiveError> {
        let Some(newest) = self.newest_completeness_record(timeline)? else {
            return Ok(());
        };
        let mut records = self.list_completeness_records(timeline, usize::MAX)?;
        records.retain(|(_, record)| {
            record.until < newest.until && i128::from(record.until.0) < cutoff.as_nanosecond()
        });
        summary.objects += records.len();
        summary.bytes += records.iter().map(|(object, _)| object.len() as u64).sum::<u64>();
        self.remove(records.into_iter().map(|(object, _)| object).collect())
    }
}
