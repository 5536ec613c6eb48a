//! Keeps revoked credentials revoked in a restored ledger, by appending one change of access to its journal.

use crate::copying::{Cut, progress};
use access::{Access, ChangeResult};
use anyhow::{Context, Result, anyhow};
use archive::Chain;
use journal::{BlockReader as _, Command, Draft, Entry, Import, Results, Term};
use ledger::{Height, TimestampNs};

/// Applies an entry if it is a change of access that succeeded.
pub fn replay(access: &mut Access, entry: &Entry) {
    let (Command::Access(command), Results::Access(ChangeResult::Done)) = (&entry.command, &entry.results)
    else {
        return;
    };
    if access.apply(entry.timestamp, command) == ChangeResult::Done {
        return;
    }
    // After a gap in the archive, the author or a part of the command may be unknown. The rest still counts.
    for change in &command.changes {
        let manager = access
            .actors()
            .find(|user| user.is_administrator() && !user.is_disabled);
        let (actor, changes) = (manager.map_or(0, |user| user.number), vec![change.clone()]);
        access.apply(entry.timestamp, &access::Command { actor, changes });
    }
}

/// The state of access after the blocks that an interrupted restore has already copied.
pub fn resume(journal: &dyn Import) -> Result<Access> {
    let mut access = Access::default();
    for block in journal.reader().scan(Height(1)) {
        block?.entries.iter().for_each(|entry| replay(&mut access, entry));
    }
    Ok(access)
}

/// Reads the archive after the cut, and returns the state of access at its end. Unreadable blocks cause a warning.
pub fn latest(restored: &Access, chain: &Chain, cut: &Cut) -> Result<Access> {
    let (mut latest, mut has_warned) = (restored.clone(), false);
    let bar = progress("checking", chain.head());
    for block in chain.blocks_skipping_damage(cut.height) {
        match block {
            Ok(block) => {
                cut.behind_it(&block)
                    .iter()
                    .for_each(|entry| replay(&mut latest, entry));
                bar.set_position(block.height.0);
            }
            Err(error) if !error.is_damage() => return Err(error).context("--from"),
            Err(_) if has_warned || !restored.is_closed() => {}
            Err(error) => {
                has_warned = true;
                eprintln!(
                    "warning: credentials that were revoked in unreadable blocks are valid again: {error}"
                );
            }
        }
    }
    bar.finish_and_clear();
    Ok(latest)
}

/// Appends the revocations after the epoch block of the new timeline. Returns how many changes they are.
pub fn append_revocations(
    restored: &Access,
    latest: &Access,
    journal: &mut dyn Import,
    term: Term,
) -> Result<usize> {
    let epoch_block = journal.reader().read(journal.head().height)?;
    let timestamp = TimestampNs(epoch_block.last_event_timestamp().0 + 1);
    let revocations = auth::revocations(restored, latest, timestamp);
    let revocations = revocations.map_err(|result| {
        anyhow!("later revocations cannot be applied to the restored ledger: {result:?}")
    })?;
    for warning in &revocations.warnings {
        eprintln!("warning: {warning}");
    }
    let Some(command) = revocations.command else {
        return Ok(0);
    };
    let changes = command.changes.len();
    let mut draft = Draft::new();
    draft.set_rules_version(epoch_block.rules_version);
    draft.push_entry(&Entry {
        timestamp,
        command: Command::Access(command),
        results: Results::Access(ChangeResult::Done),
    });
    journal.append(term, &mut draft).context("--to")?;
    Ok(changes)
}
