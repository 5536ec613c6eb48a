//! Finds who made and who approved the entries of a report. Only the journal has the maker.

use crate::action::FEED;
use crate::{DatedEntry, Reads, Request};
use boxed_async::boxed;
use ledger::{ActorId, Transfer, TransferFlags, TransferId};
use node::ReadError;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

/// Old blocks may come from the archive. After this time, the remaining authors of a page are unknown.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(20);
const TRANSFERS_PER_SEARCH: usize = 50;

/// The names of an entry's users. There is no maker while authentication is off.
#[derive(Clone, Debug, Default)]
pub struct Authors {
    pub maker: Option<String>,
    pub approver: Option<String>,
}

/// For each proposal that was read, those of a page's transfers that it has.
type ApprovedIds = HashMap<u64, HashSet<TransferId>>;

impl Reads {
    /// The authors of those entries for which they are known, if the feed would show them all to the caller.
    #[boxed]
    pub async fn entry_authors(
        &self,
        request: Request<'_>,
        entries: &[DatedEntry],
    ) -> HashMap<TransferId, Authors> {
        let mut authors = HashMap::new();
        if !self
            .read_filter(request, Some(&FEED))
            .is_ok_and(|it| it.shows_all_records())
        {
            return authors;
        }
        // The time of any other transfer does not lead to its original request.
        let is_direct = |it: &&DatedEntry| {
            !it.is_replayed
                && !it
                    .row
                    .transfer
                    .flags
                    .intersects(TransferFlags::IMPORTED | TransferFlags::SCHEDULED)
        };
        let mut transfers = Vec::from_iter(entries.iter().filter(is_direct).map(|it| it.row.transfer));
        transfers.sort_unstable_by_key(|it| it.timestamp);
        let wanted = HashSet::from_iter(transfers.iter().map(|it| it.id));
        let search = async {
            let mut approved = ApprovedIds::new();
            let name_of = |actor: ActorId| self.node.access().actor(actor).map(|user| user.name.clone());
            let mut chunks = Vec::from_iter(transfers.chunks(TRANSFERS_PER_SEARCH));
            while let Some(chunk) = chunks.pop() {
                let Ok(makers) = self
                    .node
                    .schedule_authors(chunk.iter().map(|it| (it.id, it.timestamp)).collect())
                    .await
                else {
                    chunks.extend(chunk.chunks(1).filter(|_| chunk.len() > 1));
                    continue;
                };
                for (transfer, maker) in chunk.iter().zip(makers) {
                    if let Ok(approver) = self.approver_of(transfer, maker, &wanted, &mut approved).await {
                        authors.insert(
                            transfer.id,
                            Authors {
                                maker: name_of(maker),
                                approver: approver.and_then(name_of),
                            },
                        );
                    }
                }
            }
        };
        let time_left = request.deadline.saturating_duration_since(Instant::now());
        let _ = tokio::time::timeout(SEARCH_TIME_MAX.min(time_left / 2), search).await;
        authors
    }

    async fn approver_of(
        &self,
        transfer: &Transfer,
        maker: ActorId,
        wanted: &HashSet<TransferId>,
        approved: &mut ApprovedIds,
    ) -> Result<Option<ActorId>, ReadError> {
        for approval in self
            .node
            .controls()
            .approvals_in_force(maker.0 as u64, transfer.timestamp)
        {
            let ids = match approved.entry(approval.proposal) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(slot) => {
                    let all = self.node.approved_transfers(approval).await?.into_iter();
                    slot.insert(all.filter(|id| wanted.contains(id)).collect())
                }
            };
            if ids.contains(&transfer.id) {
                return Ok(Some(ActorId(approval.approver.into())));
            }
        }
        Ok(None)
    }
}
