//! Screens all account holders, holds and scheduled transfers again after the lists or the settings have changed.
//!
//! The rescreen reads the ledger after the change. Whatever is stored later was screened against the new revision when
//! it arrived, so nothing falls between the two.

use crate::{ComplianceError, Screener, Service, compute, oldest_first};
use controls_state::compliance::{ComplianceAction, Target};
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, EncryptedMetadata, TimestampNs, Transfer, TransferId};
use node::{ScheduledQuery, ShardId};
use payment_view::Ancestry;
use records::Collection;
use std::sync::Arc;

/// Bounds the size of a journal entry, and the time for which it occupies the sequencer.
pub const FINDINGS_PER_COMMAND: usize = 256;
/// A page of items is recorded in parts whose evidence has about this size.
const EVIDENCE_BYTES_PER_PART: usize = 8 << 20;

type Item = (Target, Option<Transfer>, Vec<u8>);

impl Service {
    /// Also keeps a follower's index current, so that it can screen as soon as it becomes the writer.
    pub(crate) async fn rescreen_if_due(&self) -> Result<(), ComplianceError> {
        let Some(screener) = self.screener().await? else {
            return Ok(());
        };
        let revision = screener.revision();
        if self.node.controls().compliance().screening().rescreened >= revision
            || !self.node.is_first_writer()
        {
            return Ok(());
        }
        // Without the account keys, the names would merely be missing.
        self.node.key_set()?;
        let skipped = self.node.wait_for_reachable_shards().await;
        if !skipped.is_empty() {
            return self.rescreen_without(&screener, &skipped).await;
        }
        // A scheduled hold that becomes due in between is then among the holds.
        self.rescreen_schedule(&screener, None).await?;
        self.rescreen_holds(&screener, self.node.all_open_holds().await?)
            .await?;
        self.rescreen_documents(&screener).await?;
        self.rescreen_account_metadata(&screener, None).await?;
        if self.node.wait_for_reachable_shards().await.is_empty() {
            self.submit(ComplianceAction::FinishRescreen { revision }, Vec::new())
                .await?;
        }
        Ok(())
    }

    /// Lets the reachable shards continue during an outage. The full rescreen stays due.
    async fn rescreen_without(
        &self,
        screener: &Arc<Screener>,
        skipped: &[ShardId],
    ) -> Result<(), ComplianceError> {
        let mut covered: Vec<ShardId> = (0..self.node.shard_count()).map(ShardId).collect();
        covered.retain(|shard| !skipped.contains(shard));
        if self.node.rescreened_shards() != covered {
            for shard in &covered {
                self.rescreen_schedule(screener, Some(*shard)).await?;
                self.rescreen_account_metadata(screener, Some(*shard)).await?;
            }
            self.rescreen_holds(screener, self.node.open_holds_within(&covered).await?)
                .await?;
            self.rescreen_documents(screener).await?;
            let without_findings = self.node.wait_for_reachable_shards().await;
            covered.retain(|shard| !without_findings.contains(shard));
        }
        // Every run repeats this, because a writer forgets it when it restarts.
        Ok(self.node.announce_rescreen(screener.revision(), &covered).await?)
    }

    async fn rescreen_holds(
        &self,
        screener: &Arc<Screener>,
        holds: Vec<Transfer>,
    ) -> Result<(), ComplianceError> {
        let holds: Vec<TransferId> = holds.iter().map(|hold| hold.id).collect();
        for ids in holds.chunks(EVENTS_PER_REQUEST_MAX) {
            let holds = self.node.transfers(ids.to_vec()).await?;
            let (ancestry, mut items) = (Ancestry::of(&self.node, &holds).await?, Vec::new());
            // Each leg of a held transaction can be posted alone.
            for hold in &holds {
                let lineage = ancestry.lineage(hold);
                // A clearance of the first hold also covers what a partial capture has kept of it.
                let mut payment = hold.row.transfer;
                let first_hold = ancestry.root_of(hold.into());
                for first in lineage.iter().filter(|it| it.row.transfer.id == first_hold) {
                    payment.amount = payment.amount.max(first.row.transfer.amount);
                }
                let texts = lineage
                    .into_iter()
                    .flat_map(|it| {
                        [
                            it.metadata.clone(),
                            screener.reference_as_json(it.reference.as_deref()),
                        ]
                    })
                    .flatten();
                items.extend(texts.map(|json| waiting(payment, json)));
            }
            self.rescreen(screener, items).await?;
        }
        Ok(())
    }

    async fn rescreen_documents(&self, screener: &Arc<Screener>) -> Result<(), ComplianceError> {
        let records = self.node.records();
        let labels = records.documents_after(Collection::AccountLabels, TimestampNs(0));
        let mut encrypted: Vec<(u128, EncryptedMetadata)> =
            labels.map(|(id, label)| (id, label.value.clone())).collect();
        encrypted.extend(records.numbers().map(|it| (it.account.0, it.number)));
        for chunk in encrypted.chunks(EVENTS_PER_REQUEST_MAX) {
            let (chunk, node) = (chunk.to_vec(), self.node.clone());
            let items = node::run_query(move || {
                let decrypt = |(id, metadata)| {
                    let json = node.decrypt_metadata(Some(metadata))?.unwrap_or_default();
                    Ok((Target::Holder(id), None, json))
                };
                chunk.into_iter().map(decrypt).collect()
            });
            self.rescreen(screener, items.await?).await?;
        }
        Ok(())
    }

    async fn rescreen_schedule(
        &self,
        screener: &Arc<Screener>,
        only: Option<ShardId>,
    ) -> Result<(), ComplianceError> {
        let mut after = None;
        loop {
            let query = ScheduledQuery {
                account: AccountId(0),
                after,
                limit: EVENTS_PER_REQUEST_MAX,
            };
            let page = match only {
                Some(shard) => self.node.schedule_of_shard(shard, query).await?,
                None => self.node.scheduled_transfers(query).await?,
            };
            let items = page.items.into_iter().flat_map(|it| {
                let texts = [it.metadata, screener.reference_as_json(it.reference.as_deref())];
                texts
                    .into_iter()
                    .flatten()
                    .map(move |json| waiting(it.transfer, json))
            });
            self.rescreen(screener, items.collect()).await?;
            after = page.next_cursor;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn rescreen_account_metadata(
        &self,
        screener: &Arc<Screener>,
        only: Option<ShardId>,
    ) -> Result<(), ComplianceError> {
        let mut filter = oldest_first();
        loop {
            let page = match only {
                Some(shard) => self.node.accounts_of_shard(shard, filter).await?,
                None => self.node.query_accounts(filter).await?,
            };
            let items = page.items.into_iter();
            let items = items.filter_map(|it| Some((Target::Holder(it.account.id.0), None, it.metadata?)));
            self.rescreen(screener, items.collect()).await?;
            filter.after = page.next_cursor;
            if filter.after.is_none() {
                return Ok(());
            }
        }
    }

    async fn rescreen(&self, screener: &Arc<Screener>, items: Vec<Item>) -> Result<(), ComplianceError> {
        let mut items = items.into_iter();
        while items.len() > 0 {
            let searcher = screener.clone();
            let search = compute(move || {
                let mut search = searcher.start();
                while search.evidence_bytes < EVIDENCE_BYTES_PER_PART
                    && let Some((target, transfer, json)) = items.next()
                {
                    search.screen_whole(target, transfer.as_ref(), &json);
                }
                (search.flagged, items)
            });
            let flagged;
            (flagged, items) = search.await?;
            let findings = screener.findings(&self.node, String::new(), flagged, 0, None);
            for findings in findings.await?.chunks(FINDINGS_PER_COMMAND) {
                self.submit(ComplianceAction::Record(findings.to_vec()), Vec::new())
                    .await?;
            }
        }
        Ok(())
    }
}

fn waiting(transfer: Transfer, json: Vec<u8>) -> Item {
    (Target::WaitingPayment(transfer.id.0), Some(transfer), json)
}
