//! Keeps revoked credentials revoked in a restored ledger, by appending one access change to its journal. If the
//! ledger uses approval or the audit trail, the restore is also recorded as an exception.

use crate::archive_timeline::non_empty_timelines;
use crate::copying::{Cut, progress_bar};
use crate::restored_privacy::PrivacyHistory;
use crate::restored_webhooks::WebhookHistory;
use access::{Access, Change, ChangeResult};
use anyhow::{Context, Result, anyhow};
use archive::{ArchiveError, Chain, Store};
use journal::{BlockReader as _, Command, Draft, Entry, Import, Results, Term};
use ledger::{Height, TimestampNs};
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::KeyRing;

/// What a restore tracks while it reads entries.
#[derive(Clone, Default)]
pub struct AccessHistory {
    access: Access,
    /// Whether approval, the audit trail or a compliance control was ever set.
    uses_controls: bool,
    privacy: PrivacyHistory,
    webhooks: WebhookHistory,
    pub added_shards: usize,
}

impl AccessHistory {
    /// Takes the next entry into account.
    pub fn add(&mut self, entry: &Entry) {
        self.uses_controls |= sets_controls(entry);
        replay_access_entry(&mut self.access, entry);
        self.privacy.add(entry);
        self.webhooks.add(entry);
        self.added_shards += usize::from(crate::shard_set::added_prefix(entry).is_some());
    }
}

/// Data protection does not count, because a restore carries its state over.
fn sets_controls(entry: &Entry) -> bool {
    matches!(&entry.command, Command::Controls(it) if it.first_rules_version() != ledger::PRIVACY_SINCE)
}

/// Applies an entry if it is a successful access change.
fn replay_access_entry(access: &mut Access, entry: &Entry) {
    let (Command::Access(command), Results::Access(ChangeResult::Done)) = (&entry.command, &entry.results)
    else {
        return;
    };
    if access.apply(entry.timestamp, command) == ChangeResult::Done {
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
        access.apply(entry.timestamp, &access::Command { actor, changes });
    }
}

/// Returns the access state after the blocks that an interrupted restore has already copied.
pub fn access_from_journal(journal: &dyn Import) -> Result<AccessHistory> {
    let mut access = AccessHistory::default();
    for block in journal.reader().scan(Height(1)) {
        block?.entries.iter().for_each(|entry| access.add(entry));
    }
    Ok(access)
}

/// Returns the access state after applying, in time order, every change that any timeline made after the cut.
pub fn latest_access(
    history: &AccessHistory,
    store: &Arc<Store>,
    keys: &KeyRing,
    chain: &Chain,
    cut: &Cut,
) -> Result<AccessHistory> {
    let restored = &history.access;
    let last_block = chain.block(cut.height)?;
    let restore_time = cut
        .entries_before(&last_block)
        .last()
        .map_or(last_block.timestamp, Entry::last_event_timestamp);
    let mut later_changes = LaterChanges {
        restore_time,
        ..LaterChanges::default()
    };
    later_changes.collect_from(chain, cut.height, true)?;
    let uses_privacy =
        !history.privacy.privacy.is_unused() || later_changes.entries.values().any(PrivacyHistory::needs);
    for (timeline, extent) in non_empty_timelines(store, &chain.timeline().ledger)? {
        if timeline == *chain.timeline()
            || !(restored.requires_authentication() || uses_privacy || !history.webhooks.is_empty())
            || extent
                .last_readable
                .is_some_and(|end| end.timestamp < restore_time)
        {
            continue;
        }
        let other_chain = Chain::open(store.clone(), keys.clone(), &timeline)?;
        let block_at_restore_time = other_chain
            .block_at(restore_time)
            .ok()
            .and_then(|found| found.block);
        later_changes.collect_from(
            &other_chain,
            block_at_restore_time.map_or(timeline.first_height, |block| {
                block.height.max(timeline.first_height)
            }),
            restored.requires_authentication(),
        )?;
    }
    let has_gap = later_changes.first_damage.is_some();
    if let Some(error) = later_changes
        .first_damage
        .filter(|_| restored.requires_authentication())
    {
        eprintln!("warning: credentials that were revoked in unreadable blocks are valid again: {error}");
    }
    if later_changes.changes_compliance {
        eprintln!(
            "warning: the restore undoes later sanctions lists, cases, freezes, limits or closed periods. Repeat those changes \
             before clients connect"
        );
    }
    let mut latest = history.clone();
    latest.uses_controls |= later_changes.uses_controls;
    later_changes.entries.values().for_each(|entry| latest.add(entry));
    latest.privacy.has_gap = has_gap;
    Ok(latest)
}

/// The changes to access, data protection and webhooks after a given time.
#[derive(Default)]
struct LaterChanges {
    restore_time: TimestampNs,
    /// Keyed by timestamp, so an entry shared by two timelines counts once.
    entries: BTreeMap<TimestampNs, Entry>,
    /// The first damage that was skipped.
    first_damage: Option<ArchiveError>,
    changes_compliance: bool,
    uses_controls: bool,
}

impl LaterChanges {
    fn collect_from(&mut self, chain: &Chain, from: Height, with_access: bool) -> Result<()> {
        let bar = progress_bar("checking", chain.head());
        for block in chain.blocks_skipping_damage(from) {
            match block {
                Ok(block) => {
                    bar.set_position(block.height.0);
                    self.uses_controls |= block.entries.iter().any(sets_controls);
                    let mut discarded = block.entries.iter().filter(|it| it.timestamp > self.restore_time);
                    self.changes_compliance |=
                        discarded.any(|it| it.command.first_rules_version() == ledger::COMPLIANCE_SINCE);
                    let is_later = |entry: &Entry| {
                        let is_access = with_access && matches!(entry.command, Command::Access(_));
                        (is_access || PrivacyHistory::needs(entry) || WebhookHistory::needs(entry))
                            && entry.timestamp > self.restore_time
                    };
                    let later: Vec<Entry> = block.entries.into_iter().filter(is_later).collect();
                    self.entries
                        .extend(later.into_iter().map(|entry| (entry.timestamp, entry)));
                }
                Err(error) if error.is_damage() => {
                    self.first_damage = self.first_damage.take().or(Some(error))
                }
                Err(error) => return Err(error).context("--from"),
            }
        }
        bar.finish_and_clear();
        Ok(())
    }
}

/// Appends the revocations after the new timeline's epoch block. Returns the number of changes.
pub fn append_revocations(
    restored: &AccessHistory,
    latest: &AccessHistory,
    journal: &mut dyn Import,
    term: Term,
) -> Result<usize> {
    let epoch_block = journal.reader().read(journal.head().height)?;
    let timestamp = TimestampNs(epoch_block.last_event_timestamp().0 + 1);
    let revocations = auth::revocations(&restored.access, &latest.access, TimestampNs(timestamp.0 + 1));
    let revocations = revocations.map_err(|result| {
        anyhow!("later revocations cannot be applied to the restored ledger: {result:?}")
    })?;
    for warning in &revocations.warnings {
        eprintln!("warning: {warning}");
    }
    let change_count = revocations
        .command
        .as_ref()
        .map_or(0, |command| command.changes.len());
    let mut draft = Draft::new();
    draft.set_rules_version(epoch_block.rules_version);
    if latest.uses_controls && !restored.uses_controls {
        eprintln!(
            "warning: approval or the audit trail was turned on after the target, so it is off in the restored ledger"
        );
    }
    if latest.uses_controls && epoch_block.rules_version >= ledger::CONTROLS_SINCE {
        let exemption = controls::Action::Exempt {
            exception: controls::Exception::Restore,
            command: revocations.command.clone(),
        };
        draft.push_entry(&Entry {
            timestamp,
            command: Command::Controls(controls::Command::new(0, exemption)),
            results: Results::None,
        });
    }
    if let Some(command) = revocations.command {
        draft.push_entry(&Entry {
            timestamp: TimestampNs(timestamp.0 + 1),
            command: Command::Access(command),
            results: Results::Access(ChangeResult::Done),
        });
    }
    if !draft.is_empty() {
        journal.append(term, &mut draft).context("--to")?;
    }
    latest
        .webhooks
        .append_changes(&restored.webhooks, journal, term)?;
    latest.privacy.append_to(journal, term)?;
    Ok(change_count)
}
