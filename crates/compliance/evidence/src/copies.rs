//! Compares each cross-shard transfer on its home shard with the copies that the owners of its accounts booked.
//!
//! A channel keeps its order, so the originals and the copies between two shards must be the same sequence. One of the
//! two may be shorter only because its export ends earlier.

#[cfg(test)]
mod tests;

use crate::format_time;
use journal::Entry;
use ledger::{
    AccountingDay, Amount, CommandBody, CreateTransferResult, DatedTransfer, TimestampNs, Transfer,
    TransferFlags as Flags, TransferId,
};
use shards::{Placement, Receipt, ShardId, StepRecord, accounts_of};
use state::{Command, Results};
use std::collections::{BTreeMap, BTreeSet};
use transparency::tree::{Hash, sha256};

/// An original or a copy.
#[derive(Clone, Copy, Debug)]
struct Booking {
    /// For an expiry, the id of the hold.
    id: TransferId,
    /// Covers the other fields that a copy keeps. `None` for an expiry.
    digest: Option<Hash>,
    day_attribute: Option<AccountingDay>,
    amount: Amount,
    /// Whether the amount depends on a balance, so that the journal has only its maximum.
    is_balancing: bool,
    /// The home's time by which it had sent the copy.
    sent_by: u64,
}

impl Booking {
    fn of(dated: DatedTransfer, sent_by: u64) -> Self {
        let transfer = &dated.transfer;
        let kept = Transfer {
            amount: Amount(0),
            timeout: 0,
            timestamp: TimestampNs(0),
            flags: transfer.flags
                & (Flags::PENDING | Flags::POST_PENDING_TRANSFER | Flags::VOID_PENDING_TRANSFER),
            ..*transfer
        };
        Self {
            id: transfer.id,
            digest: Some(sha256(&[shards::codec::encode(&kept).as_slice()])),
            day_attribute: dated.day_attribute,
            amount: transfer.amount,
            is_balancing: transfer
                .flags
                .intersects(Flags::BALANCING_DEBIT | Flags::BALANCING_CREDIT),
            sent_by,
        }
    }

    fn expiry(id: TransferId, sent_by: u64) -> Self {
        Self {
            id,
            digest: None,
            day_attribute: None,
            amount: Amount(0),
            is_balancing: false,
            sent_by,
        }
    }

    fn is_original_of(&self, copy: &Self) -> bool {
        self.id == copy.id
            && self.digest == copy.digest
            && self.day_attribute == copy.day_attribute
            && (copy.amount == self.amount || self.is_balancing && copy.amount < self.amount)
    }
}

/// What one export says about one other shard.
#[derive(Debug, Default)]
struct Peer {
    originals: Vec<Booking>,
    copies: Vec<Booking>,
    /// The peer's receipts for this shard's messages.
    receipts: Vec<Receipt>,
    received_messages: u64,
    /// When the peer sent the last message of the protocol that this shard has.
    received_until: u64,
}

/// The cross-shard transfers in one export.
#[derive(Debug, Default)]
pub(crate) struct Crossings {
    placement: Option<Placement>,
    /// The open holds that have copies.
    holds: BTreeMap<TransferId, Transfer>,
    peers: BTreeMap<ShardId, Peer>,
    ends_at: u64,
}

impl Crossings {
    pub(crate) fn add_entry(&mut self, own: ShardId, entry: &Entry) {
        self.ends_at = entry.last_event_timestamp().0;
        if let (Command::Shard(step), Results::Shard(record)) = (&entry.command, &entry.results) {
            self.follow_step(step);
            self.add_copies(own, step, record);
        }
        if self.placement.is_none() {
            return;
        }
        match (entry.command.ledger_body(), &entry.results) {
            (
                Some(body @ (CommandBody::CreateTransfers(events) | CommandBody::ApplyScheduled(events))),
                Results::Transfers(results),
            ) => {
                let is_due = matches!(body, CommandBody::ApplyScheduled(_));
                for (event, result) in events.all_dated().zip(results) {
                    if *result == CreateTransferResult::Created
                        && (is_due || !event.flags.contains(Flags::SCHEDULED))
                    {
                        self.add_original(own, event);
                    }
                }
            }
            (_, Results::Expired(ids)) => {
                for id in ids {
                    if let Some(hold) = self.holds.remove(id) {
                        // The expiries of one entry are separate messages with the same time.
                        self.expect_copies(own, &hold, Booking::expiry(*id, self.ends_at.saturating_add(1)));
                    }
                }
            }
            _ => {}
        }
    }

    fn follow_step(&mut self, step: &shards::Command) {
        match step {
            shards::Command::Start(internal) => self.placement = Some(Placement::new(*internal)),
            shards::Command::AddShard(prefix) => {
                self.placement = self
                    .placement
                    .take()
                    .map(|it| it.with_shard(*prefix).unwrap_or(it));
            }
            shards::Command::Acknowledge(receipt) => self
                .peers
                .entry(receipt.from)
                .or_default()
                .receipts
                .push(*receipt),
            shards::Command::Deliver(envelope) => {
                let peer = self.peers.entry(envelope.from).or_default();
                peer.received_messages += 1;
                if step.payload().is_none() {
                    peer.received_until = envelope.sent_at.0;
                }
                if let Some(placement) = step.placement() {
                    self.placement = Some(placement.clone());
                }
            }
            _ => {}
        }
    }

    fn add_copies(&mut self, own: ShardId, step: &shards::Command, record: &StepRecord) {
        let Some(internal) = self.placement.as_ref().map(Placement::internal) else {
            return;
        };
        let (home, sent_at) = match step {
            shards::Command::Deliver(envelope) => (envelope.from, envelope.sent_at.0),
            // Only a delivery books copies, so no original matches these.
            _ => (own, 0),
        };
        let copies = &mut self.peers.entry(home).or_default().copies;
        for transfer in &record.transfers {
            let hold = transfer.pending_id;
            let is_void = transfer.flags.contains(Flags::VOID_PENDING_TRANSFER);
            let is_reservation = transfer.flags.contains(Flags::PENDING);
            if !(internal.contains(transfer.id.0) && (is_void || is_reservation)) {
                copies.push(Booking::of(record.days.add_to(*transfer), sent_at));
            } else if is_void && !internal.contains(hold.0) {
                copies.push(Booking::expiry(hold, sent_at));
            }
        }
    }

    fn add_original(&mut self, own: ShardId, event: DatedTransfer) {
        let mut transfer = event.transfer;
        if event
            .flags
            .intersects(Flags::POST_PENDING_TRANSFER | Flags::VOID_PENDING_TRANSFER)
        {
            let Some(hold) = self.holds.remove(&event.pending_id) else {
                return;
            };
            transfer = resolution(&event.transfer, &hold);
        }
        if self.other_owners(own, &transfer).is_empty() {
            return;
        }
        if transfer.flags.contains(Flags::PENDING) {
            self.holds.insert(transfer.id, transfer);
        }
        let original = Booking::of(DatedTransfer::new(transfer, event.day_attribute), self.ends_at);
        self.expect_copies(own, &transfer, original);
    }

    fn other_owners(&self, own: ShardId, transfer: &Transfer) -> BTreeSet<ShardId> {
        let owners = self
            .placement
            .iter()
            .flat_map(|it| accounts_of(transfer).map(|id| it.owner(id.0)));
        owners.filter(|it| *it != own).collect()
    }

    fn expect_copies(&mut self, own: ShardId, transfer: &Transfer, original: Booking) {
        for owner in self.other_owners(own, transfer) {
            self.peers.entry(owner).or_default().originals.push(original);
        }
    }
}

/// A post or a void with what it inherits from its hold.
fn resolution(event: &Transfer, hold: &Transfer) -> Transfer {
    fn inherit<T: Default + PartialEq>(own: T, of_hold: T) -> T {
        if own == T::default() { of_hold } else { own }
    }
    let mut transfer = Transfer {
        debit_account_id: hold.debit_account_id,
        credit_account_id: hold.credit_account_id,
        ledger: hold.ledger,
        code: hold.code,
        user_data_128: inherit(event.user_data_128, hold.user_data_128),
        user_data_64: inherit(event.user_data_64, hold.user_data_64),
        user_data_32: inherit(event.user_data_32, hold.user_data_32),
        ..*event
    };
    if event.amount == Amount::ALL || event.flags.contains(Flags::VOID_PENDING_TRANSFER) {
        transfer.amount = hold.amount;
        transfer.flags |= hold.flags & (Flags::BALANCING_DEBIT | Flags::BALANCING_CREDIT);
    }
    transfer
}

/// Compares the exports of all shards, in their order. Returns what remains unchecked of each one's copies.
pub(crate) fn compare_all(exports: &[&Crossings]) -> Result<Vec<Vec<String>>, String> {
    let mut unchecked = Vec::new();
    for (owner, export) in (0..).map(ShardId).zip(exports) {
        let mut homes: BTreeSet<ShardId> = (0..exports.len() as u32).map(ShardId).collect();
        homes.extend(export.peers.keys().copied());
        let mut lines = Vec::new();
        for home in homes {
            lines.extend(compare(exports, home, owner)?);
        }
        unchecked.push(lines);
    }
    Ok(unchecked)
}

fn compare(exports: &[&Crossings], home: ShardId, owner: ShardId) -> Result<Vec<String>, String> {
    let nothing = Peer::default();
    let of_owner = exports[owner.0 as usize];
    // A shard without an export did not exist when that of shard 0 ended.
    let of_home = exports.get(home.0 as usize).copied();
    let home_ends_at = of_home.unwrap_or(exports[0]).ends_at;
    let sent = of_home.and_then(|it| it.peers.get(&owner)).unwrap_or(&nothing);
    let received = of_owner.peers.get(&home).unwrap_or(&nothing);
    let mut pairs = sent.originals.iter().zip(&received.copies);
    if let Some((original, _)) = pairs.find(|(original, copy)| !original.is_original_of(copy)) {
        return Err(format!(
            "the copy of transfer {} on shard {owner} is missing, or differs from its original on shard {home}",
            original.id
        ));
    }
    let mut unchecked = Vec::new();
    if let Some(original) = sent.originals.get(received.copies.len()) {
        let has_lost_messages = sent.receipts.iter().any(|it| {
            it.received_at.0 <= of_owner.ends_at && it.position.number > received.received_messages
        });
        if has_lost_messages || original.sent_by <= received.received_until {
            return Err(format!(
                "shard {owner} lacks the copy of transfer {} of shard {home}",
                original.id
            ));
        }
        unchecked.push(format!(
            "whether shard {owner} booked the transfers of shard {home} from {} on. Ask for a newer export of shard {owner}",
            format_time(original.sent_by)
        ));
    }
    if let Some(copy) = received.copies.get(sent.originals.len()) {
        if copy.sent_by <= home_ends_at {
            return Err(format!(
                "transfer {} on shard {owner} has no original on shard {home}",
                copy.id
            ));
        }
        unchecked.push(format!(
            "the originals of what shard {owner} booked for shard {home} from {} on. Ask for a newer export of shard {home}",
            format_time(copy.sent_by)
        ));
    }
    if sent.originals.iter().any(|it| it.is_balancing) {
        unchecked.push(format!("the exact amounts of the balancing transfers of shard {home} on shard {owner}. Their originals name only a maximum"));
    }
    Ok(unchecked)
}
