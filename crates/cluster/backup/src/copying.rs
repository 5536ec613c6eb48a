//! Copies an archive's blocks into a journal, up to a cut (the restore point). Every block before the cut is
//! copied unchanged.

use crate::restore_target::{append_blocks, append_copies};
use anyhow::{Context, Result, bail};
use archive::Chain;
use controls_state::contract::ChangeKind;
use indicatif::{ProgressBar, ProgressStyle};
use journal::{Block, BlockReader as _, Draft, Entry, Head, Import};
use ledger::{Height, TimestampNs};

const DESTINATION: &str = "the new journal";

/// The restore point: the last block to restore, and how many of its entries are included.
#[derive(Clone, Copy, Debug)]
pub struct Cut {
    pub height: Height,
    pub entry_count: usize,
    pub is_whole_block: bool,
}

/// Whether the last entry follows new accounts without a gap in time, and with only their hits, markers and other parts in between.
fn ends_with_part_of_accounts(entries: &[Entry]) -> bool {
    use ChangeKind::{
        AccountLabel, AccountNumber, Approve, CreateAccounts, DescribeLedger, Finding, RaiseOverdraft,
    };
    for [previous, entry] in entries.array_windows().rev() {
        let is_part = node::is_marker_command(&entry.command)
            || matches!(
                entry.command.kinds().first(),
                Some(AccountLabel | AccountNumber | Approve | DescribeLedger | Finding | RaiseOverdraft)
            );
        if !is_part || entry.timestamp.0 != previous.last_event_timestamp().0 + 1 {
            return false;
        }
        if previous.command.kinds() == [CreateAccounts] {
            return true;
        }
    }
    false
}

impl Cut {
    pub fn after_block(block: &Block) -> Self {
        Self::within_block(block, block.entries.len())
    }

    /// Cuts after `entry_count` entries. The marker entries that record a request as done stay with that request, new
    /// accounts keep their parts, and a chain stays with the cross-shard step that decided it.
    pub fn within_block(block: &Block, mut entry_count: usize) -> Self {
        let are_inseparable = |pair: &[Entry]| {
            let holds_its_intent = pair[1].command.kinds() == [ChangeKind::AuditIntents]
                && pair[1].timestamp.0 == pair[0].last_event_timestamp().0 + 1;
            holds_its_intent
                || matches!(&pair[1].command, journal::Command::Shard(step) if matches!(**step, shards::Command::EndOfPart(_)))
                || node::is_marker_command(&pair[1].command)
                || pair[1].timestamp <= pair[0].last_event_timestamp()
        };
        while (1..block.entries.len()).contains(&entry_count)
            && (are_inseparable(&block.entries[entry_count - 1..=entry_count])
                || ends_with_part_of_accounts(&block.entries[..=entry_count]))
        {
            entry_count += 1;
        }
        Self {
            height: block.height,
            entry_count,
            is_whole_block: entry_count == block.entries.len(),
        }
    }

    /// Cuts after the entries that began at or before `time`. The cuts of all shards at one time hold no effect without
    /// its cause. Returns `None` if the chain began later.
    pub fn begun_by(chain: &Chain, time: TimestampNs) -> Result<Option<Self>> {
        let cut = |block: Block| {
            Self::within_block(&block, block.entries.partition_point(|it| it.timestamp <= time))
        };
        Ok(chain.block_at(time)?.block.map(cut))
    }

    /// The last block that keeps its hash.
    pub fn last_whole_height(&self) -> Height {
        Height(self.height.0 - u64::from(!self.is_whole_block))
    }

    /// Returns the block's entries before the cut.
    pub fn entries_before<'a>(&self, block: &'a Block) -> &'a [Entry] {
        match block.height == self.height {
            true => &block.entries[..self.entry_count],
            false => &block.entries,
        }
    }

    /// Returns the block's entries after the cut.
    pub fn entries_after<'a>(&self, block: &'a Block) -> &'a [Entry] {
        match block.height == self.height {
            true => &block.entries[self.entry_count..],
            false => &block.entries,
        }
    }
}

pub fn progress_bar(label: &'static str, last_height: Height) -> ProgressBar {
    let style = ProgressStyle::with_template("{msg:<9} {bar:40} {human_pos}/{human_len} blocks {eta}");
    let bar = ProgressBar::new(last_height.0).with_style(style.expect("the template is valid"));
    bar.with_message(label)
}

/// Estimates a chain's size in a journal, where each block takes at least one page.
pub fn required_bytes(chain: &Chain) -> u64 {
    chain.scan_bytes_max().max(4_096 * chain.head().0)
}

/// Like [`copy_blocks`], but the blocks before the cut's are only authenticated and linked, not decoded.
pub fn copy_without_decoding(chain: &Chain, cut: &Cut, journal: &mut dyn Import) -> Result<Head> {
    let existing_height = journal.head().height;
    let bar = progress_bar("restoring", cut.height);
    let mut copies = chain
        .copies(existing_height, Height(cut.height.0 - 1))
        .map(|copy| copy.context("the archive"));
    // The scan starts at the journal's last block, so that it verifies the link to the next one.
    if existing_height > Height(0) {
        copies.next().transpose()?;
    }
    append_copies(journal, DESTINATION, copies, &bar)?;
    bar.finish_and_clear();
    copy_blocks(chain, cut, journal, |_| ())
}

/// Copies the missing blocks up to the cut and returns the new head. `observe` sees each copied entry.
pub fn copy_blocks(
    chain: &Chain,
    cut: &Cut,
    journal: &mut dyn Import,
    mut observe: impl FnMut(&Entry),
) -> Result<Head> {
    let existing_height = journal.head().height;
    let bar = progress_bar("restoring", cut.height);
    let mut partial_block = None;
    // The same scan reads the cut block, which verifies that it links to the others.
    let blocks = chain
        .blocks(existing_height, cut.height)
        .filter_map(|block| match block {
            Ok(block) if block.height == existing_height => None,
            Ok(block) => {
                cut.entries_before(&block).iter().for_each(&mut observe);
                if block.height < cut.height || cut.is_whole_block {
                    return Some(Ok(block));
                }
                partial_block = Some(block);
                None
            }
            Err(error) => Some(Err(error).context("the archive")),
        });
    append_blocks(journal, DESTINATION, blocks, &bar)?;
    if let Some(block) = partial_block {
        let written = journal.append(
            block.term(),
            &mut Draft::from_block(&block, cut.entries_before(&block)),
        );
        written.with_context(|| format!("{DESTINATION}: block {}", block.height))?;
    }
    bar.finish_and_clear();
    let head = journal.head();
    if head.height != cut.height {
        bail!(
            "the archive ended at block {}, before block {}",
            head.height,
            cut.height
        );
    }
    Ok(head)
}

#[cfg(test)]
mod tests {
    use super::*;
    use journal::{Command, Results};
    use ledger::{ActorId, CommandBody, DescribeLedgerResult, Events, LedgerDescription};

    fn entry(at: u64, body: CommandBody, results: Results) -> Entry {
        let actor = ActorId(0);
        Entry {
            timestamp: TimestampNs(at),
            command: Command::Ledger(ledger::Command { actor, body }),
            results,
        }
    }

    fn no_events<E>() -> Events<E> {
        Events {
            events: Vec::new(),
            metadata: Vec::new(),
        }
    }

    #[test]
    fn a_part_stays_only_with_accounts_that_directly_precede_it() {
        let accounts = entry(
            1,
            CommandBody::CreateAccounts(no_events()),
            Results::Accounts(Vec::new()),
        );
        let transfers = entry(
            1,
            CommandBody::CreateTransfers(no_events()),
            Results::Transfers(Vec::new()),
        );
        let part = |at| {
            let body = CommandBody::DescribeLedger(LedgerDescription::default());
            entry(at, body, Results::Described(DescribeLedgerResult::Described))
        };
        assert!(ends_with_part_of_accounts(&[accounts.clone(), part(2), part(3)]));
        assert!(!ends_with_part_of_accounts(&[accounts, part(2), part(4)]));
        assert!(!ends_with_part_of_accounts(&[transfers, part(2)]));
    }
}
