//! Decides which commands a shard may journal. Nothing here changes state, and a replay reaches the same verdict.

use crate::machine::entry_timestamp;
use crate::message::Message;
use crate::routing::{home_of, is_portable, is_valid, named_ids, resolves_hold};
use crate::{
    AMOUNT_MAX, BACKLOG_MAX, CLOCK_JUMP_MAX_NS, Chain, ChannelFault, Command, Envelope, PlacementError,
    Prefix, Refusal, ShardId, Shards, account_chains, home_of_accounts, home_of_transfers, transfer_chains,
};
use ledger::{
    AccountId, Archive, ArchiveFault, CommandBody, EVENTS_PER_REQUEST_MAX, Ledger, TimestampNs, Transfer,
    TransferFlags, TransferId, Used,
};
use std::collections::BTreeMap;

/// Why a check ended early.
enum Stop {
    Refused(Refusal),
    Archive(ArchiveFault),
}

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<ArchiveFault> for Stop {
    fn from(fault: ArchiveFault) -> Self {
        Self::Archive(fault)
    }
}

fn verdict(result: Result<(), Stop>) -> Result<Option<Refusal>, ArchiveFault> {
    match result {
        Ok(()) => Ok(None),
        Err(Stop::Refused(refusal)) => Ok(Some(refusal)),
        Err(Stop::Archive(fault)) => Err(fault),
    }
}

fn refuse_if(condition: bool, refusal: impl Into<Refusal>) -> Result<(), Refusal> {
    if condition { Err(refusal.into()) } else { Ok(()) }
}

impl Shards {
    /// Why a command of the protocol may not be applied at `now`, if there is a reason.
    ///
    /// # Errors
    /// [`ArchiveFault`] if a hold cannot be looked up. The state remains usable.
    pub fn check(
        &self,
        ledger: &Ledger,
        archive: &dyn Archive,
        now: TimestampNs,
        command: &Command,
    ) -> Result<Option<Refusal>, ArchiveFault> {
        let is_from_first = matches!(command, Command::Deliver(it) if it.from == ShardId::FIRST);
        if !self.has_started() && !is_from_first {
            return Ok(Some(Refusal::Busy));
        }
        let result = match command {
            Command::Begin(chain) => return verdict(self.check_begin(ledger, archive, chain)),
            Command::Deliver(envelope) => self.check_delivery(ledger, envelope),
            Command::Acknowledge(receipt) => self
                .check_address(receipt.from, receipt.to)
                .and_then(|()| self.channel(receipt.from).check_receipt(receipt)),
            Command::Tick | Command::Unpin(_) | Command::Resume(_) | Command::EndOfPart(_) => Ok(()),
            Command::Pin(accounts) => refuse_if(
                accounts.len() > crate::PINNED_ACCOUNTS_MAX,
                Refusal::NotAcrossShards,
            ),
            Command::Start(_) => refuse_if(self.placement.shard_count() > 1, PlacementError::PrefixTaken),
            Command::ReservePrefix(prefix) => self.check_reservation(*prefix),
            Command::AddShard(prefix) => self.check_home(ShardId::FIRST).and_then(|()| {
                let is_reserved = self.reserved_prefix == Some(*prefix);
                refuse_if(!is_reserved, PlacementError::PrefixNotReserved)
            }),
            Command::SetWeights(weights) => self.check_home(ShardId::FIRST).and_then(|()| {
                self.placement.with_weights(weights)?;
                Ok(())
            }),
        };
        let natural = entry_timestamp(ledger, now, &Command::Tick);
        let latest = natural.0.max(now.0.saturating_add(CLOCK_JUMP_MAX_NS));
        let is_early = entry_timestamp(ledger, now, command).0 > latest;
        Ok(result.err().or(is_early.then_some(Refusal::TooEarly)))
    }

    /// Why a ledger command may not be applied directly on this shard, if there is a reason. `is_refund` tells whether
    /// its transfers are refunds.
    ///
    /// # Errors
    /// Same as [`Shards::check`].
    pub fn check_local(
        &self,
        ledger: &Ledger,
        archive: &dyn Archive,
        body: &CommandBody,
        is_refund: bool,
    ) -> Result<Option<Refusal>, ArchiveFault> {
        if !self.has_started() {
            return Ok(Some(Refusal::Busy));
        }
        let result = match body {
            CommandBody::CreateTransfers(request) => {
                return self.check_transfers(ledger, archive, &request.events, is_refund);
            }
            CommandBody::CreateAccounts(request) => account_chains(&request.events).try_for_each(|chain| {
                self.check_home(home_of_accounts(&self.placement, chain)?)?;
                self.check_not_reserved(chain.iter().map(|account| account.id.0))
            }),
            CommandBody::ApplyScheduled(due) => self.check_due(ledger, &due.events),
            CommandBody::CancelScheduled(ids) => ids.iter().try_for_each(|id| {
                self.check_home(home_of(&self.placement, [id.0].into_iter())?)?;
                refuse_if(self.is_claimed(*id), Refusal::Busy)
            }),
            CommandBody::ExpirePending { .. } | CommandBody::DescribeLedger(_) => Ok(()),
        };
        Ok(result.err())
    }

    /// A new shard's first entry is the delivery of its placement, so that no cut holds its entries without the
    /// entry that added it.
    fn has_started(&self) -> bool {
        self.shard == ShardId::FIRST || self.receipt(ShardId::FIRST).position.number > 0
    }

    /// Like [`Shards::check_local`], for one or more chains of transfers.
    ///
    /// # Errors
    /// Same as [`Shards::check`].
    pub fn check_transfers(
        &self,
        ledger: &Ledger,
        archive: &dyn Archive,
        events: &[Transfer],
        is_refund: bool,
    ) -> Result<Option<Refusal>, ArchiveFault> {
        verdict(self.check_local_transfers(ledger, archive, events, is_refund))
    }

    fn check_local_transfers(
        &self,
        ledger: &Ledger,
        archive: &dyn Archive,
        events: &[Transfer],
        is_refund: bool,
    ) -> Result<(), Stop> {
        for chain in transfer_chains(events) {
            self.check_chain(chain, is_refund)?;
        }
        refuse_if(self.request_pins.could_overflow(ledger, events), Refusal::Busy)?;
        for event in events {
            // A hold that this command creates is not stored yet, and is checked as an event of its own.
            let mut peers = stored_accounts(ledger, archive, event)?.into_iter();
            refuse_if(peers.any(|id| self.peer_of(id).is_some()), Refusal::NeedsProtocol)?;
        }
        Ok(())
    }

    fn check_begin(&self, ledger: &Ledger, archive: &dyn Archive, chain: &Chain) -> Result<(), Stop> {
        let (events, metadata) = (&chain.events.events, &chain.events.metadata);
        let is_one_chain = transfer_chains(events).count() == 1
            && events.len() <= EVENTS_PER_REQUEST_MAX
            && metadata.is_sorted_by(|a, b| a.index < b.index)
            && metadata.iter().all(|it| (it.index as usize) < events.len());
        refuse_if(!is_one_chain, Refusal::NotOneChain)?;
        self.check_chain(events, chain.is_refund)?;
        let mut crosses_shards = false;
        let mut has_backlog = false;
        for (event, accounts) in events.iter().zip(resolve_accounts(ledger, archive, events)?) {
            for peer in accounts.into_iter().filter_map(|id| self.peer_of(id)) {
                let is_too_large = !resolves_hold(event) && event.amount > AMOUNT_MAX;
                refuse_if(is_too_large, Refusal::NotAcrossShards)?;
                crosses_shards = true;
                has_backlog |= self.channel(peer).backlog() >= BACKLOG_MAX;
            }
        }
        refuse_if(
            crosses_shards && !events.iter().all(is_portable),
            Refusal::NotAcrossShards,
        )?;
        Ok(refuse_if(
            has_backlog || self.request_pins.could_overflow(ledger, events),
            Refusal::Busy,
        )?)
    }

    /// The checks that apply to a chain whether or not it crosses shards.
    fn check_chain(&self, chain: &[Transfer], is_refund: bool) -> Result<(), Refusal> {
        self.check_home(home_of_transfers(&self.placement, chain, is_refund)?)?;
        self.check_not_reserved(chain.iter().map(|event| event.id.0))?;
        let is_claimed = named_ids(chain).any(|id| self.is_claimed(TransferId(id)));
        refuse_if(is_claimed, Refusal::Busy)?;
        self.check_closing(chain)
    }

    fn check_due(&self, ledger: &Ledger, due: &[Transfer]) -> Result<(), Refusal> {
        self.check_closing(due)?;
        refuse_if(self.request_pins.could_overflow(ledger, due), Refusal::Busy)?;
        let mut crossing = due
            .iter()
            .filter(|it| self.peer_of(it.credit_account_id).is_some());
        refuse_if(crossing.clone().any(|it| self.is_claimed(it.id)), Refusal::Busy)?;
        refuse_if(crossing.next().is_some(), Refusal::NeedsProtocol)
    }

    /// A reservation cannot keep an account open, so closing it has to wait.
    fn check_closing(&self, events: &[Transfer]) -> Result<(), Refusal> {
        let closes_pinned = |event: &Transfer| {
            let closes = |flag, account| {
                event.flags.contains(flag)
                    && (self.pins.contains_key(&account) || self.request_pins.has(account))
            };
            closes(TransferFlags::CLOSING_DEBIT, event.debit_account_id)
                || closes(TransferFlags::CLOSING_CREDIT, event.credit_account_id)
        };
        refuse_if(events.iter().any(closes_pinned), Refusal::Busy)
    }

    fn check_home(&self, home: ShardId) -> Result<(), Refusal> {
        refuse_if(home != self.shard, Refusal::WrongShard)
    }

    fn check_not_reserved(&self, mut ids: impl Iterator<Item = u128>) -> Result<(), Refusal> {
        let reserved = self.reserved_prefix;
        let is_reserved = reserved.is_some_and(|prefix| ids.any(|id| prefix.contains(id)));
        refuse_if(is_reserved, Refusal::Busy)
    }

    fn check_reservation(&self, prefix: Option<Prefix>) -> Result<(), Refusal> {
        self.check_home(ShardId::FIRST)?;
        let Some(prefix) = prefix else { return Ok(()) };
        self.placement.with_shard(prefix)?;
        // A claimed id could be stored after the caller's search has passed it.
        refuse_if(self.claims.iter().any(|id| prefix.contains(id.0)), Refusal::Busy)
    }

    fn check_address(&self, from: ShardId, to: ShardId) -> Result<(), Refusal> {
        refuse_if(to != self.shard || from == self.shard, Refusal::WrongShard)
    }

    fn check_delivery(&self, ledger: &Ledger, envelope: &Envelope) -> Result<(), Refusal> {
        let peer = envelope.from;
        self.check_address(peer, envelope.to)?;
        self.channel(peer).check_envelope(envelope)?;
        let is_expected = match &*envelope.message {
            Message::Prepare { attempt, share } | Message::PrepareReplayed { attempt, share, .. } => {
                !self.prepared.contains_key(&(peer, *attempt))
                    && share.legs.iter().all(|leg| is_portable(&leg.transfer))
            }
            Message::Commit(attempt) => self.prepared.contains_key(&(peer, *attempt)),
            Message::Expire(hold) => !self.owns(hold.0) && ledger.open_pending(*hold).is_some(),
            Message::Placement(_) => peer == ShardId::FIRST,
            // These may arrive after a timeout has ended the attempt.
            Message::Vote { .. } | Message::Abort(_) | Message::Finished { .. } => true,
            Message::Payload(_) | Message::Pinned { .. } | Message::Unpin(_) => true,
            Message::Pin { attempt, .. } => !self.request_pins.granted.contains_key(&(peer, *attempt)),
            Message::Apply { share, .. } => self.expects_booking(peer, share),
        };
        refuse_if(!is_expected, ChannelFault::Unexpected(peer))
    }
}

/// The debit and the credit account.
#[must_use]
pub fn accounts_of(transfer: &Transfer) -> [AccountId; 2] {
    [transfer.debit_account_id, transfer.credit_account_id]
}

/// The accounts of the stored hold that an event resolves, or else those that it names.
pub(crate) fn stored_accounts(
    ledger: &Ledger,
    archive: &dyn Archive,
    event: &Transfer,
) -> Result<[AccountId; 2], ArchiveFault> {
    Ok(accounts_of(
        stored_hold(ledger, archive, event)?.as_ref().unwrap_or(event),
    ))
}

/// The stored transfer that a post or void refers to.
fn stored_hold(
    ledger: &Ledger,
    archive: &dyn Archive,
    event: &Transfer,
) -> Result<Option<Transfer>, ArchiveFault> {
    if !resolves_hold(event) || !is_valid(event.pending_id.0) {
        return Ok(None);
    }
    if let Some(hold) = ledger.open_pending(event.pending_id) {
        return Ok(Some(*hold));
    }
    Ok(match ledger.find_id_usage(&archive, event.pending_id)? {
        Some(Used::Applied { transfer, .. }) => Some(transfer),
        Some(Used::Burnt(_)) | None => None,
    })
}

/// The debit and credit account of each event of a chain. A post or void has those of its hold, which is stored or
/// comes earlier in the chain, and zeros if there is no such hold.
pub(crate) fn resolve_accounts(
    ledger: &Ledger,
    archive: &dyn Archive,
    chain: &[Transfer],
) -> Result<Vec<[AccountId; 2]>, ArchiveFault> {
    let mut earlier = BTreeMap::new();
    let mut resolved = Vec::with_capacity(chain.len());
    for event in chain {
        let accounts = match stored_hold(ledger, archive, event)? {
            Some(hold) => accounts_of(&hold),
            None if resolves_hold(event) => earlier.get(&event.pending_id).copied().unwrap_or_default(),
            None => accounts_of(event),
        };
        earlier.entry(event.id).or_insert(accounts);
        resolved.push(accounts);
    }
    Ok(resolved)
}
