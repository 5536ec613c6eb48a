//! Writes the replay list: the lost entries of all shards in the order of time, with a proof for each step.

use super::steps::steps_of;
use super::tail::BALANCING;
use super::{Loss, Plan, Tail};
use crate::copying::Cut;
use crate::discarded::{DiscardedEntry, TextReader};
use anyhow::{Context, Result};
use durable_file::{Mode, PendingFile};
use journal::{Block, BlockReader, Command, Entry};
use ledger::{
    ActorId, Amount, CommandBody, CreateTransferResult, Height, TimestampNs, TransferFlags, TransferId,
};
use node::replay::{Effect, Origin, Proof, Step};
use node::{IdempotencyMarkers, MetadataCipher, ShardId};
use runtime::signals::remove_on_stop_signal;
use std::collections::{HashMap, HashSet};
use std::io::{BufWriter, IntoInnerError, Write};
use std::path::Path;
use storage::KeyRing;

/// The blocks of one shard, of which those after the cut are lost.
pub type ListSource<'a> = (&'a dyn BlockReader, Cut);

/// Writes the list of a loss.
pub struct ListWriter<'a> {
    pub loss: &'a Loss,
    pub plan: &'a Plan,
    pub keys: &'a KeyRing,
    pub cipher: &'a MetadataCipher,
}

/// The idempotency keys that were recorded ahead of their requests, by maker and transfer.
type Claims = HashMap<(u128, TransferId), IdempotencyMarkers>;

/// What is known while one shard's blocks are read.
struct ShardState<'a> {
    tail: &'a Tail,
    claims: &'a Claims,
    shows_text: bool,
    /// What each balancing transfer moved.
    amounts: HashMap<TransferId, Amount>,
    /// The idempotency keys of the cross-shard chains that have begun, by their first id.
    begun: HashMap<TransferId, IdempotencyMarkers>,
}

impl ListWriter<'_> {
    /// Like [`Self::write`], into a new file that appears atomically.
    pub fn write_file(&self, sources: &[ListSource<'_>], file: &Path) -> Result<u64> {
        let cannot_create = || format!("cannot create {}", file.display());
        let temporary = PendingFile::new_in(durable_file::directory_of(file), Mode::PRIVATE)
            .with_context(cannot_create)?;
        // The file holds customer data, so an interruption must not leave it behind.
        let cleanup = remove_on_stop_signal(temporary.path())?;
        let mut writer = BufWriter::new(temporary);
        let transfers = self.write(sources, &mut writer)?;
        let temporary = writer.into_inner().map_err(IntoInnerError::into_error)?;
        temporary.replace(file).with_context(cannot_create)?;
        cleanup.shutdown_background();
        Ok(transfers)
    }

    /// Returns the number of transfers in the list. There is one source for each of the ledger's own tails.
    pub fn write(&self, sources: &[ListSource<'_>], out: &mut impl Write) -> Result<u64> {
        self.write_lines(sources, out, true)
    }

    /// The number of transfers in the list. It decrypts no text, and so needs no key store.
    pub(super) fn count_transfers(&self, sources: &[ListSource<'_>]) -> Result<u64> {
        self.write_lines(sources, &mut std::io::sink(), false)
    }

    fn write_lines(&self, sources: &[ListSource<'_>], out: &mut impl Write, shows_text: bool) -> Result<u64> {
        let claims = match sources.first() {
            Some(&(blocks, cut)) => lost_claims(blocks, cut)?,
            None => Claims::new(),
        };
        let mut shards = Vec::new();
        for (&(blocks, cut), tail) in sources.iter().zip(self.loss.tails.iter().filter(|it| it.is_own)) {
            let mut shard = ShardState {
                tail,
                claims: &claims,
                shows_text,
                amounts: balancing_amounts(blocks, cut, tail)?,
                begun: HashMap::new(),
            };
            let lines = blocks.scan(cut.height).flat_map(move |block| match block {
                Ok(block) => self.lines_of(&mut shard, &block, cut),
                Err(error) => vec![Err(error.into())],
            });
            shards.push(lines.peekable());
        }
        let bar = indicatif::ProgressBar::new_spinner().with_message("listing");
        let mut transfers = TransferCount::default();
        loop {
            // An error sorts first.
            let heads = shards
                .iter_mut()
                .filter_map(|it| Some((it.peek()?.as_ref().ok().map(|line| line.booked), it)));
            let Some(line) = heads
                .min_by_key(|(time, _)| *time)
                .and_then(|(_, shard)| shard.next())
                .transpose()?
            else {
                break;
            };
            transfers.add(&line);
            serde_json::to_writer(&mut *out, &line)?;
            out.write_all(b"\n")?;
            bar.inc(1);
        }
        bar.finish_and_clear();
        Ok(transfers.total)
    }

    fn lines_of(&self, shard: &mut ShardState<'_>, block: &Block, cut: Cut) -> Vec<Result<DiscardedEntry>> {
        let entries = cut.entries_after(block);
        (0..entries.len())
            .filter_map(|index| {
                self.line_of(shard, &entries[index], markers_of(&entries[index..]))
                    .transpose()
            })
            .collect()
    }

    fn line_of(
        &self,
        shard: &mut ShardState<'_>,
        entry: &Entry,
        mut markers: Option<IdempotencyMarkers>,
    ) -> Result<Option<DiscardedEntry>> {
        if let Command::Shard(step) = &entry.command
            && let shards::Command::Begin(chain) = &**step
        {
            shard
                .begun
                .extend(markers.map(|it| (chain.events.events[0].id, it)));
        }
        if let Some(CommandBody::CreateTransfers(request)) = entry.command.ledger_body() {
            let id = request.events[0].id;
            let own_claim = node::claim_in(&entry.command).map(|(markers, _)| markers);
            let earlier_claim = shard.claims.get(&(entry.command.actor().0, id)).copied();
            markers = own_claim
                .or(shard.begun.remove(&id))
                .or(markers)
                .or(earlier_claim);
        }
        let text = TextReader {
            cipher: self.cipher,
            shows_text: shard.shows_text,
            privacy: self.plan.state.controls.privacy(),
        };
        let mut line = DiscardedEntry {
            booked: jiff::Timestamp::from_nanosecond(entry.timestamp.0.into())?,
            ..DiscardedEntry::default()
        };
        for step in steps_of(entry, ShardId(shard.tail.shard)) {
            // A replayed label is newer than every lost one, so only the last can be replayed.
            if matches!(step.effect, Effect::Labeled(account, _) if shard.tail.labeled_at.get(&account.0) != Some(&step.origin.at.0))
            {
                continue;
            }
            if step
                .to_stop()
                .is_some_and(|it| !self.plan.stops.contains_key(&it.id))
            {
                continue;
            }
            let shown = DiscardedEntry::from_effect(&step.effect, &text)?;
            line.proofs.push(
                self.proof(shard, Step { markers, ..step }, &shown)
                    .seal(self.keys),
            );
            line.append(shown);
        }
        Ok(Some(line).filter(|it| !it.proofs.is_empty()))
    }

    fn proof(&self, shard: &ShardState<'_>, mut step: Step, shown: &DiscardedEntry) -> Proof {
        let (mut decided_later, mut stopped_by) = (Vec::new(), None);
        match &mut step.effect {
            Effect::Executed(transfer) => {
                transfer.amount = *shard.amounts.get(&transfer.id).unwrap_or(&transfer.amount)
            }
            Effect::Transfers { chain, .. } => {
                for transfer in &mut chain.events {
                    if !transfer.flags.contains(TransferFlags::SCHEDULED) {
                        transfer.amount = *shard.amounts.get(&transfer.id).unwrap_or(&transfer.amount);
                    }
                    match self.plan.stops.get(&transfer.id.0) {
                        Some(stop) => {
                            stopped_by = CreateTransferResult::from_code(stop.result).map(|result| Step {
                                origin: Origin {
                                    shard: ShardId(stop.shard),
                                    at: TimestampNs(stop.ended.at),
                                },
                                maker: stop.ended.by,
                                markers: None,
                                effect: Effect::Stopped(transfer.id, result),
                            })
                        }
                        None => decided_later.extend(shard.tail.decided.get(&transfer.id.0)),
                    }
                }
            }
            _ => {}
        }
        let first_shard = &self.loss.tails[0];
        Proof {
            timeline: first_shard.timeline.clone(),
            shown_sha256: shown.sha256(),
            maker: first_shard
                .after
                .access
                .name_of(ActorId(step.maker.into()))
                .map(str::to_owned),
            step,
            decided_later,
            stopped_by,
        }
    }
}

/// Counts lost transfers. A scheduled one counts once, whether its submission, its execution or both were lost.
#[derive(Default)]
struct TransferCount {
    total: u64,
    scheduled: HashSet<String>,
}

impl TransferCount {
    fn add(&mut self, line: &DiscardedEntry) {
        for transfer in line.transfers.iter().chain(&line.refunds) {
            self.total += 1;
            self.scheduled.extend(transfer.scheduled_id());
        }
        for execution in &line.executed {
            let is_counted = self.scheduled.remove(&execution.id);
            self.total += u64::from(!is_counted && execution.result == CreateTransferResult::Created.name());
        }
    }
}

/// The idempotency key of the first entry. Its markers follow without a gap in time, or after its screening hits.
fn markers_of(entries: &[Entry]) -> Option<IdempotencyMarkers> {
    let is_hit = |entry: &Entry| matches!(&entry.command, Command::Controls(it) if !it.findings().is_empty());
    let [previous, marker] = entries.array_windows().take(2).find(|[_, next]| !is_hit(next))?;
    let belongs = marker.timestamp.0 == previous.last_event_timestamp().0 + 1
        && marker.command.actor() == entries[0].command.actor();
    node::markers_in(&marker.command).filter(|_| belongs && node::claim_in(&marker.command).is_none())
}

/// Reads the claims of shard 0. The claim that follows a proposal covers all of its transfers, which may be booked in parts.
fn lost_claims(blocks: &dyn BlockReader, cut: Cut) -> Result<Claims> {
    let mut claims = Claims::new();
    for block in blocks.scan(cut.height) {
        let block = block?;
        let entries = cut.entries_after(&block);
        for (index, entry) in entries.iter().enumerate() {
            let Some((markers, first_id)) = node::claim_in(&entry.command) else {
                continue;
            };
            let maker = entry.command.actor().0;
            if let Some(CommandBody::CreateTransfers(claim)) = entry.command.ledger_body() {
                let named = claim.events.iter().filter(|it| it.user_data_128 != 0);
                claims.extend(named.map(|it| ((maker, TransferId(it.user_data_128)), markers)));
            }
            if let Some(Command::Controls(previous)) = entries[..index].last().map(|it| &it.command)
                && let controls_state::Action::Propose(proposal) = &previous.action
                && let Some(proposed) = proposal.content.transfers()
                && proposed.events.first().is_some_and(|it| it.id == first_id)
            {
                claims.extend(proposed.events.iter().map(|it| ((maker, it.id), markers)));
            }
        }
    }
    Ok(claims)
}

/// The journal does not hold what a balancing transfer moved, so finding out takes a replay of the whole shard.
fn balancing_amounts(blocks: &dyn BlockReader, cut: Cut, tail: &Tail) -> Result<HashMap<TransferId, Amount>> {
    let mut amounts = HashMap::new();
    if tail.has_balancing_transfers {
        let mut replica = sql_projection::Replica::default();
        for block in blocks.scan(Height(1)) {
            let block = block.context("the amounts of balancing transfers need all earlier blocks")?;
            replica.apply(&block, |outcome| {
                let transfers = outcome.rows.iter().map(|row| &row.transfer);
                amounts.extend(
                    transfers
                        .filter(|it| block.height >= cut.height && it.flags.intersects(BALANCING))
                        .map(|it| (it.id, it.amount)),
                );
            })?;
        }
    }
    Ok(amounts)
}
