//! Random requests that compete for a few accounts, holds and ids.

use super::fixtures::{
    self, almost_overflowing, bank, capped, chain, customer, foreign_bank, foreign_currency, hold, id_on,
    loan, post, transfer, void,
};
use super::world::World;
use ledger::{AccountId, Amount, EventMetadata, LedgerId, Transfer, TransferFlags};
use rand::RngExt;
use rand::rngs::StdRng;
use shards::Chain;
use std::collections::BTreeSet;

pub struct Workload {
    /// Includes shards that do not exist yet, so that requests race with their creation.
    account_shards: usize,
    next_id: u128,
    /// The plain and pending transfers so far, by home shard.
    history: Vec<Vec<Transfer>>,
    funded_shards: BTreeSet<usize>,
}

impl Workload {
    pub fn new(account_shards: usize) -> Self {
        Self {
            account_shards,
            next_id: 100,
            history: vec![Vec::new(); account_shards],
            funded_shards: BTreeSet::new(),
        }
    }

    /// A chain whose ids belong to shard `home`.
    pub fn next_chain(&mut self, random: &mut StdRng, home: usize, world: &World) -> Chain {
        if world.nodes[home].ledger.account(bank(home)).is_some() && self.funded_shards.insert(home) {
            return chain(&[
                transfer(self.next_id(home), loan(home), customer(home), 150),
                almost_overflowing(self.next_id(home), home, 200),
            ]);
        }
        let earlier = self.recent(random, home, world, TransferFlags::empty());
        let (kind, id) = (random.random_range(0..24), self.next_id(home));
        match (kind, earlier) {
            (0..3, Some(original)) => fixtures::refund(id, &original, original.amount.0 * 2 / 3),
            // Another client uses the same id for a transfer that may well be local.
            (3, _) if let Some(original) = self.history[home].last().copied() => {
                let mut rival = self.payment(random, home);
                (rival.id, rival.user_data_64) = (original.id, id as u64);
                chain(&[rival])
            }
            (4, _) => chain(&[hold(fixtures::closing(id, customer(home), bank(home)), 1)]),
            _ => self.linked_transfers(random, home, world),
        }
    }

    fn linked_transfers(&mut self, random: &mut StdRng, home: usize, world: &World) -> Chain {
        let length = [1, 1, 1, 2, 2, 3, 4][random.random_range(0..7)];
        let mut transfers: Vec<Transfer> = Vec::new();
        for _ in 0..length {
            let mut transfer = self.next_transfer(random, home, world);
            // Money passes through an account, which tests the reservation of the largest interim draw.
            if let Some(previous) = transfers.last().filter(|it| it.ledger == transfer.ledger)
                && transfer.pending_id.0 == 0
                && transfer.credit_account_id != previous.credit_account_id
                && random.random_bool(0.5)
            {
                transfer.debit_account_id = previous.credit_account_id;
            }
            if transfer.pending_id.0 == 0 {
                self.history[home].push(transfer);
            }
            transfers.push(transfer);
        }
        let mut chain = chain(&transfers);
        if random.random_ratio(1, 4) {
            chain.events.metadata.push(EventMetadata {
                index: random.random_range(0..length),
                sealed: self.next_id.to_le_bytes().into(),
            });
        }
        chain
    }

    fn next_id(&mut self, home: usize) -> u128 {
        self.next_id += 1;
        id_on(home, self.next_id)
    }

    /// One of the latest plain or pending transfers. It is usually booked, and otherwise may still be in progress.
    fn recent(
        &self,
        random: &mut StdRng,
        home: usize,
        world: &World,
        kind: TransferFlags,
    ) -> Option<Transfer> {
        let must_be_booked = random.random_ratio(3, 4);
        let mut candidates = self.history[home]
            .iter()
            .rev()
            .filter(|it| it.flags == kind && (!must_be_booked || world.created.contains(&it.id)));
        candidates.nth(usize::from(random.random_ratio(1, 4))).copied()
    }

    fn next_transfer(&mut self, random: &mut StdRng, home: usize, world: &World) -> Transfer {
        let pending = self.recent(random, home, world, TransferFlags::PENDING);
        match (random.random_range(0..16), pending) {
            (0, Some(pending)) => post(self.next_id(home), pending.id.0, Amount::ALL.0),
            (1, Some(pending)) => post(self.next_id(home), pending.id.0, pending.amount.0 / 2),
            (2, Some(pending)) => void(self.next_id(home), pending.id.0),
            (3..8, _) => hold(
                self.payment(random, home),
                [0, 1, 4, 30][random.random_range(0..4)],
            ),
            _ => self.payment(random, home),
        }
    }

    fn payment(&mut self, random: &mut StdRng, home: usize) -> Transfer {
        type Kinds = &'static [fn(usize) -> AccountId];
        let (ledger, debits, credits): (_, Kinds, Kinds) = match random.random_range(0..60) {
            0 => (1, &[bank, foreign_bank], &[foreign_currency]),
            1..8 => (2, &[foreign_bank, foreign_currency], &[foreign_currency]),
            _ => (
                1,
                &[bank, bank, customer, customer, loan, capped],
                &[bank, customer, customer, loan, capped],
            ),
        };
        let mut account = |kinds: Kinds| {
            let shard = match random.random_ratio(1, 4) {
                true => home,
                false => random.random_range(0..self.account_shards),
            };
            kinds[random.random_range(0..kinds.len())](shard)
        };
        let credit = account(credits);
        let debit = std::iter::repeat_with(|| account(debits)).find(|debit| *debit != credit);
        Transfer {
            ledger: LedgerId(ledger),
            ..transfer(
                self.next_id(home),
                debit.unwrap(),
                credit,
                random.random_range(0..100),
            )
        }
    }
}
