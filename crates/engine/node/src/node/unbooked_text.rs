//! Finds the text of transfers that the history index does not hold: refused, cancelled, scheduled and proposed ones.
//!
//! A node reads each block since privacy was enabled once, on demand, and remembers which ones matter to which account.

use super::Node;
use super::inventory::owners_of;
use super::unbooked_index::UnbookedIndex;
use crate::{ReadError, TransferRecord, run_query};
use controls_state::Action;
use journal::{Block, Entry, Results};
use ledger::{
    AccountId, CommandBody, CreateTransferResult, EVENTS_PER_REQUEST_MAX, EncryptedMetadata, Events, Height,
    TimestampNs, Transfer, TransferFlags,
};
use shards::accounts_of;
use shards::codec::{enum_codec, struct_codec};
use state::Command;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const SAVE_EVERY_BLOCKS: u64 = 10_000;

/// Why a transfer is not in the books.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnbookedState {
    /// It was refused or cancelled.
    Failed,
    Scheduled,
    /// Its proposal is pending, or has ended without an approval.
    Proposed,
}
enum_codec! { UnbookedState { 1 => Failed, 2 => Scheduled, 3 => Proposed } }

/// A transfer that is not in the books, as it was submitted.
#[derive(Clone, Debug)]
pub struct UnbookedText {
    pub transfer: Transfer,
    pub state: UnbookedState,
    pub encrypted: EncryptedMetadata,
}
struct_codec! { UnbookedText { transfer, state, encrypted } }

impl UnbookedText {
    pub(super) fn owners(&self) -> Vec<AccountId> {
        owners_of(&self.transfer, &self.encrypted)
    }
}

fn submitted_transfers(entry: &Entry) -> Option<&Events<Transfer>> {
    match (&entry.command, entry.command.ledger_body()) {
        (_, Some(CommandBody::CreateTransfers(events))) => Some(events),
        (Command::Controls(command), _) => match &command.action {
            Action::Propose(proposal) => proposal.content.transfers(),
            _ => None,
        },
        _ => None,
    }
}

/// The transfers with text that a block records without booking them.
fn unbooked_in(block: &Block) -> Vec<UnbookedText> {
    let mut texts = Vec::new();
    for entry in &block.entries {
        let Some(events) = submitted_transfers(entry) else {
            continue;
        };
        for text in events.metadata.iter().filter(|it| it.has_text()) {
            let transfer = events.events[text.index as usize];
            let state = match &entry.results {
                Results::Transfers(results) => match results[text.index as usize] {
                    CreateTransferResult::Created if transfer.flags.contains(TransferFlags::SCHEDULED) => {
                        UnbookedState::Scheduled
                    }
                    CreateTransferResult::Created | CreateTransferResult::Exists => continue,
                    _ => UnbookedState::Failed,
                },
                _ => UnbookedState::Proposed,
            };
            texts.push(UnbookedText {
                transfer,
                state,
                encrypted: text.sealed.clone(),
            });
        }
    }
    texts
}

impl Node {
    /// The transfers with text of these accounts that this shard did not book on submission. The index keeps growing if
    /// the call is cancelled.
    pub(super) async fn unbooked_candidates(
        &self,
        accounts: BTreeSet<AccountId>,
    ) -> Result<Vec<UnbookedText>, ReadError> {
        let Some(keys) = self.controls().privacy().keys() else {
            return Ok(Vec::new());
        };
        let mut index = self.inner.unbooked_index.clone().lock_owned().await;
        let is_first_scan = index.next_height == 0;
        if is_first_scan {
            let since_ns = keys.since;
            let node = self.clone();
            let saved = run_query(move || Ok(node.load_unbooked_index(since_ns))).await?;
            *index = match saved {
                Some(saved) => saved,
                None => UnbookedIndex {
                    since_ns,
                    next_height: self.height_at(TimestampNs(since_ns)).await?.0,
                    ..UnbookedIndex::default()
                },
            };
        }
        let head = self.inner.shared.durable_height.borrow().0;
        let node = self.clone();
        run_query(move || {
            node.extend_unbooked_index(&mut index, head, is_first_scan)?;
            let heights: BTreeSet<u64> = accounts
                .iter()
                .flat_map(|id| index.blocks.range((*id, 0)..=(*id, u64::MAX)))
                .map(|(_, height)| *height)
                .collect();
            drop(index);
            let mut found = Vec::new();
            for height in heights {
                let block = node.block_to_scan(height)?;
                let texts = unbooked_in(&block).into_iter();
                found.extend(texts.filter(|it| it.owners().iter().any(|id| accounts.contains(id))));
            }
            Ok(found)
        })
        .await
    }

    /// Reads the blocks up to `head`, and saves the index at intervals.
    pub(super) fn extend_unbooked_index(
        &self,
        index: &mut UnbookedIndex,
        head: u64,
        saves_at_head: bool,
    ) -> Result<(), ReadError> {
        while index.next_height <= head {
            let height = index.next_height;
            let block = self.block_to_scan(height)?;
            for text in unbooked_in(&block) {
                index
                    .blocks
                    .extend(text.owners().into_iter().map(|id| (id, height)));
            }
            index.last_hash = block.hash.0.to_vec();
            index.next_height += 1;
            if height.is_multiple_of(SAVE_EVERY_BLOCKS) || (saves_at_head && height == head) {
                self.save_unbooked_index(index);
            }
        }
        Ok(())
    }

    fn block_to_scan(&self, height: u64) -> Result<Arc<Block>, ReadError> {
        match self.final_block(Height(height))? {
            Some(block) if !self.is_stopping() => Ok(block),
            _ => Err(ReadError::Unavailable),
        }
    }

    /// Drops retries and the candidates that were booked later, and gives the others their current state.
    pub(super) async fn still_unbooked(
        &self,
        candidates: Vec<UnbookedText>,
    ) -> Result<Vec<UnbookedText>, ReadError> {
        let distinct: BTreeMap<_, _> = candidates
            .into_iter()
            .map(|it| ((it.transfer.id, it.owners()), it))
            .collect();
        let distinct = Vec::from_iter(distinct.into_values());
        let mut unbooked = Vec::new();
        for texts in distinct.chunks(EVENTS_PER_REQUEST_MAX) {
            let ids = texts.iter().map(|it| it.transfer.id).collect();
            let records = self.transfer_records(ids).await?;
            for (text, record) in texts.iter().zip(records) {
                let owners = text.owners();
                let is_same = |stored: &Transfer| accounts_of(stored).iter().all(|id| owners.contains(id));
                let state = match record {
                    TransferRecord::Applied(stored, ..) if is_same(&stored) => continue,
                    TransferRecord::Scheduled(stored) if is_same(&stored) => UnbookedState::Scheduled,
                    TransferRecord::Unused => text.state,
                    _ => UnbookedState::Failed,
                };
                unbooked.push(UnbookedText {
                    state,
                    ..text.clone()
                });
            }
        }
        Ok(unbooked)
    }
}
