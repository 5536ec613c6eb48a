//! The invariants across shards. They are computed from the journals' rows, not from the protocol's own bookkeeping.

use super::controls::LIMITED_LEDGER;
use super::fixtures::internal_prefix;
use super::node::Node;
use super::world::{Response, World};
use super::{Checked, ensure};
use ledger::{
    AccountId, Balances, CreateTransferResult as Code, LedgerId, Row, RowKind, TimestampNs, Transfer,
    TransferFlags as Flags, TransferId, TransferReply,
};
use shards::Answer;
use std::collections::{BTreeMap, BTreeSet};

/// What all shards must agree on. A copy has its own timestamp, no timeout, and may end its chain earlier.
fn essence(transfer: &Transfer) -> Transfer {
    Transfer {
        timestamp: TimestampNs(0),
        timeout: 0,
        flags: transfer.flags - Flags::LINKED,
        ..*transfer
    }
}

fn posted_amount(transfer: &Transfer) -> u128 {
    match transfer
        .flags
        .intersects(Flags::PENDING | Flags::VOID_PENDING_TRANSFER)
    {
        true => 0,
        false => transfer.amount.0,
    }
}

impl World {
    fn final_row(&self, shard: usize, id: TransferId) -> Option<&Row> {
        self.nodes.get(shard)?.rows.get(&id)
    }

    fn booked(&self, shard: usize, id: TransferId) -> Option<&Row> {
        self.final_row(shard, id)
            .filter(|row| row.kind == RowKind::Applied)
    }

    /// Every transfer, as its home shard holds it.
    fn transfers(&self) -> impl Iterator<Item = &Transfer> {
        self.nodes.iter().flat_map(|node| {
            let rows = node.rows.values().filter(|row| row.kind == RowKind::Applied);
            rows.map(|row| &row.transfer)
                .filter(|it| node.shards.owns(it.id.0))
        })
    }

    /// What a client is told must already be final on every shard that it concerns.
    pub fn check_response(&mut self, request: usize, response: &Response) -> Checked {
        let Ok(Answer::Decided { replies, refused_by }) = response else {
            self.count(if response.is_ok() { "vetoed" } else { "refused" });
            return Ok(());
        };
        let events = self.requests[request].chain.events.events.clone();
        ensure!(replies.len() == events.len(), "the number of replies is wrong");
        let created = replies.iter().filter(|reply| reply.result == Code::Created);
        ensure!(
            [0, events.len()].contains(&created.count()),
            "a part of a chain was created"
        );
        for (index, (event, reply)) in events.iter().zip(replies).enumerate() {
            self.count(reply.result.name());
            let is_repeated = events[..index].iter().any(|earlier| earlier.id == event.id);
            if reply.result == Code::Created {
                ensure!(self.created.insert(event.id), "{} was created twice", event.id);
            }
            if reply.result.burns_id() || reply.result == Code::IdAlreadyFailed {
                let row = self.final_row(self.owner(event.id.0), event.id);
                let row = row.filter(|row| row.kind == RowKind::Burnt);
                ensure!(
                    row.and_then(Row::reason) == reply.reason.or(Some(reply.result))
                        && refused_by.is_none_or(|control| row.and_then(Row::refused_by) == Some(control)),
                    "a client was told {}, but the id's shard holds {row:?}",
                    reply.result
                );
            } else if matches!(reply.result, Code::Created | Code::Exists)
                && !is_repeated
                && !event.flags.contains(Flags::SCHEDULED)
            {
                self.check_booked_everywhere(event.id, reply)?;
            }
        }
        Ok(())
    }

    fn check_booked_everywhere(&self, id: TransferId, reply: &TransferReply) -> Checked {
        let row_on = |owned: u128| {
            let row = self.booked(self.owner(owned), id);
            row.ok_or_else(|| format!("a client was told {}, but a shard lacks {id}", reply.result))
        };
        let transfer = row_on(id.0)?.transfer;
        let debit = row_on(transfer.debit_account_id.0)?.debit_balances;
        let credit = row_on(transfer.credit_account_id.0)?.credit_balances;
        ensure!(
            reply.timestamp == transfer.timestamp
                && (reply.result == Code::Exists || (reply.debit, reply.credit) == (debit, credit)),
            "the reply for {id} differs from the shards' rows"
        );
        Ok(())
    }

    /// The shards restored to one time.
    pub fn restored(&self, cut: TimestampNs) -> Checked<Self> {
        let mut nodes = self
            .nodes
            .iter()
            .map(|node| node.restored(cut))
            .collect::<Checked<Vec<_>>>()?;
        let unborn = nodes.split_off(nodes[0].shards.placement().shard_count());
        ensure!(
            unborn.iter().all(|node| node.log.is_empty()),
            "the cut holds entries of a shard that was not added yet"
        );
        Ok(Self::from_nodes(nodes, cut.0, self.canary))
    }

    /// No effect lacks its cause, no message is lost, and the clearing accounts net to the legs in flight.
    pub fn check_cut(&self) -> Checked {
        for sender in &self.nodes {
            for receiver in &self.nodes {
                let (from, to) = (sender.shards.shard(), receiver.shards.shard());
                let (sent, received) = (sender.shards.sent(to), receiver.shards.receipt(from).position);
                let resendable = sender
                    .shards
                    .outgoing(to, received.number, TimestampNs::MAX)
                    .count();
                ensure!(
                    received.number <= sent.number,
                    "the cut holds a delivery without its cause"
                );
                ensure!(
                    received.number + resendable as u64 == sent.number,
                    "the cut loses a message"
                );
            }
        }
        self.check_copies()?;
        self.check_ledgers()?;
        // Credits minus debits. The sums wrap, because only their difference matters.
        let mut net = BTreeMap::<LedgerId, u128>::new();
        let mut add = |ledger, credits: u128, debits: u128| {
            let net = net.entry(ledger).or_default();
            *net = net.wrapping_add(credits).wrapping_sub(debits);
        };
        for node in &self.nodes {
            for (ledger, totals) in node.shards.clearing(&node.ledger) {
                add(ledger, totals.credits_posted.0, totals.debits_posted.0);
            }
        }
        for transfer in self.transfers() {
            let amount = posted_amount(transfer);
            for (account, credits, debits) in [
                (transfer.debit_account_id, amount, 0),
                (transfer.credit_account_id, 0, amount),
            ] {
                let owner = self.owner(account.0);
                if self.booked(owner, transfer.id).is_none() {
                    let mut in_doubt = self.nodes[owner].shards.in_doubt();
                    let is_promised = in_doubt.any(|leg| leg.transfer.id == transfer.id);
                    ensure!(
                        is_promised,
                        "a committed leg is neither booked nor prepared: {transfer:?}"
                    );
                    add(transfer.ledger, credits, debits);
                }
            }
        }
        ensure!(
            net.values().all(|net| *net == 0),
            "clearing differs from the legs in flight: {net:?}"
        );
        Ok(())
    }

    /// The shards list exactly the ledgers in which one of them owns an account.
    fn check_ledgers(&self) -> Checked {
        let (mut listed, mut owned) = (BTreeSet::<LedgerId>::new(), BTreeSet::<LedgerId>::new());
        for node in &self.nodes {
            listed.extend(node.shards.ledgers_with_accounts(&node.ledger));
            let own = node.ledger.accounts().filter(|it| node.shards.owns(it.id.0));
            owned.extend(own.map(|it| it.ledger));
        }
        ensure!(listed == owned, "the shards list {listed:?} instead of {owned:?}");
        Ok(())
    }

    /// Only an id's home shard consumes it, and every copy equals the transfer there.
    fn check_copies(&self) -> Checked {
        for node in &self.nodes {
            for (id, row) in node
                .rows
                .iter()
                .filter(|(id, _)| !internal_prefix().contains(id.0))
            {
                let home = self.final_row(self.owner(id.0), *id);
                ensure!(
                    node.shards.owns(id.0)
                        || row.kind == RowKind::Applied
                            && home.is_some_and(|it| essence(&it.transfer) == essence(&row.transfer)),
                    "shard {} holds {row:?}, but the home shard holds {home:?}",
                    node.shards.shard()
                );
            }
        }
        Ok(())
    }

    /// The invariants of shards that have settled.
    pub fn check_settled(&self) -> Checked {
        self.check_cut()?;
        for node in &self.nodes {
            ensure!(node.shards.in_doubt().next().is_none(), "a leg stays in doubt");
            let mut pendings = node.ledger.pendings();
            ensure!(
                !pendings.any(|it| internal_prefix().contains(it.id.0)),
                "a reservation remains"
            );
            let mut accounts = node.ledger.accounts();
            ensure!(
                !accounts.any(|it| node.shards.has_prepared_leg(it.id)),
                "an account stays pinned"
            );
            let first = &self.nodes[0];
            ensure!(
                node.shards.placement() == first.shards.placement(),
                "the placements differ"
            );
            self.check_limits(node)?;
        }
        self.check_balances()
    }

    /// Every account's totals are those of the transfers on their home shards, and every mirror has an original.
    fn check_balances(&self) -> Checked {
        let mut expected = BTreeMap::<AccountId, Balances>::new();
        for transfer in self.transfers() {
            let open = self.nodes[self.owner(transfer.id.0)]
                .ledger
                .open_pending(transfer.id);
            let (pending, posted) = (open.map_or(0, |it| it.amount.0), posted_amount(transfer));
            let debit = expected.entry(transfer.debit_account_id).or_default();
            debit.debits_pending.0 += pending;
            debit.debits_posted.0 += posted;
            let credit = expected.entry(transfer.credit_account_id).or_default();
            credit.credits_pending.0 += pending;
            credit.credits_posted.0 += posted;
        }
        for node in &self.nodes {
            for account in node
                .ledger
                .accounts()
                .filter(|it| !internal_prefix().contains(it.id.0))
            {
                let original = self.nodes[self.owner(account.id.0)].ledger.account(account.id);
                ensure!(
                    original.is_some_and(|(_, it)| it.ledger == account.ledger),
                    "a mirror has no original: {account:?}"
                );
                let expected = expected.get(&account.id).copied().unwrap_or_default();
                ensure!(
                    !node.shards.owns(account.id.0) || account.balances == expected,
                    "the totals of {account:?} should be {expected:?}"
                );
            }
        }
        Ok(())
    }

    fn check_limits(&self, node: &Node) -> Checked {
        for (account, cap) in &node.controls.caps {
            let counts = |it: &&Transfer| {
                it.debit_account_id == *account && it.pending_id.0 == 0 && it.ledger == LIMITED_LEDGER
            };
            let sent: u128 = self.transfers().filter(counts).map(|it| it.amount.0).sum();
            let counted = node.controls.counted.get(account).copied().unwrap_or(0);
            ensure!(sent <= *cap, "an account exceeded its limit: {sent} of {cap}");
            ensure!(sent == counted, "a limit counts {counted} for {sent} sent");
        }
        Ok(())
    }

    /// Every chain is booked as a whole or not at all, a retry of a booked one gets `exists`, and refunds stay within
    /// their cap. Requests that share an id must differ in their essence.
    pub fn check_requests(&mut self) -> Checked {
        let mut refunded = BTreeMap::<TransferId, u128>::new();
        let mut retried = BTreeSet::new();
        for (index, request) in self.requests.iter().enumerate() {
            let events = &request.chain.events.events;
            let is_booked = |event: &&Transfer| {
                let row = self.booked(self.owner(event.id.0), event.id);
                row.is_some_and(|row| ledger::first_difference(event, &row.transfer, None).is_none())
            };
            let booked = events.iter().filter(is_booked).count();
            ensure!(
                [0, events.len()].contains(&booked),
                "a part of a chain was booked: {events:?}"
            );
            if booked == 0 {
                continue;
            }
            retried.insert(index);
            if request.chain.is_refund {
                let original = TransferId(events[0].user_data_128);
                let total = refunded.entry(original).or_default();
                *total += events[0].amount.0;
                let row = self.booked(self.owner(original.0), original);
                let cap = row.map_or(0, |row| posted_amount(&row.transfer));
                ensure!(*total <= cap, "the refunds of {original} exceed it");
            }
        }
        for request in &retried {
            self.requests[*request].response = None;
        }
        self.settle()?;
        for request in retried {
            let response = &self.requests[request].response;
            ensure!(
                matches!(response, Some(Ok(Answer::Decided { replies, .. })) if replies[0].result == Code::Exists),
                "the retry of a booked chain got {response:?}"
            );
        }
        Ok(())
    }
}
