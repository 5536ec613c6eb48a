//! Generates client requests. The same seed, id space and client produce the same requests, given the same
//! responses. Does no I/O.

use ledger::{
    Account, AccountFlags, AccountId, Amount, Code, CreateTransferResult, LedgerId, Transfer, TransferFlags,
    TransferId,
};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The number of accounts: few enough that clients contend for them.
const ACCOUNT_COUNT: u128 = 40;
/// Every fourth account may not be overdrawn.
const LIMITED_ACCOUNT_EVERY: u128 = 4;
/// The longest timeout of a pending transfer, in seconds.
pub const TIMEOUT_S_MAX: u32 = 60;
/// The number of transfers remembered for later posts, voids and duplicates.
const REMEMBERED_MAX: usize = 256;

/// A disjoint set of accounts and ids with its own ledger, so that one round's history can be queried in
/// isolation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IdSpace(pub u32);

impl IdSpace {
    /// The ledger that all its accounts belong to.
    #[must_use]
    pub fn ledger(self) -> LedgerId {
        LedgerId(self.0 + 1)
    }

    /// The accounts to create.
    #[must_use]
    pub fn accounts(self) -> Vec<Account> {
        let flags = |number| match number % LIMITED_ACCOUNT_EVERY {
            0 => AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS,
            _ => AccountFlags::empty(),
        };
        let account = |number| Account {
            id: self.account_id(number),
            ledger: self.ledger(),
            code: Code(1),
            flags: flags(number),
            ..Account::default()
        };
        (1..=ACCOUNT_COUNT).map(account).collect()
    }

    pub fn random_account(self, random: &mut StdRng) -> AccountId {
        self.account_id(random.random_range(1..=ACCOUNT_COUNT))
    }

    fn account_id(self, number: u128) -> AccountId {
        AccountId(u128::from(self.0) << 32 | number)
    }
}

/// One client's stream of requests.
pub struct RequestGenerator {
    id_space: IdSpace,
    random: StdRng,
    client: u64,
    id_counter: u64,
    open_pendings: Vec<Transfer>,
    settled: Vec<Transfer>,
}

/// One request. `chain` is set if its events are linked.
#[derive(Clone, Debug)]
pub struct Request {
    /// The transfers, in order.
    pub transfers: Vec<Transfer>,
    /// A unique number for the chain.
    pub chain: Option<u64>,
}

impl From<Vec<Transfer>> for Request {
    /// Transfers that are not linked.
    fn from(transfers: Vec<Transfer>) -> Self {
        Self {
            transfers,
            chain: None,
        }
    }
}

impl RequestGenerator {
    /// Creates the generator for a client, numbered from 0.
    #[must_use]
    pub fn new(id_space: IdSpace, seed: u64, client: u64) -> Self {
        let random = StdRng::seed_from_u64(seed ^ (client + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15));
        Self {
            id_space,
            random,
            client,
            id_counter: 0,
            open_pendings: Vec::new(),
            settled: Vec::new(),
        }
    }

    pub fn next_request(&mut self) -> Request {
        if self.random.random_range(0..10u32) == 0 {
            return self.linked_chain();
        }
        // Mostly single calls, with an occasional batch that fills a block.
        let count = match self.random.random_range(0..20u32) {
            0 => self.random.random_range(100..500u32),
            1..=6 => self.random.random_range(2..20u32),
            _ => 1,
        };
        Request {
            transfers: (0..count).map(|_| self.random_transfer()).collect(),
            chain: None,
        }
    }

    /// Remembers an applied transfer, so that it can be posted, voided or resubmitted later.
    pub fn remember(&mut self, transfer: &Transfer, result: CreateTransferResult) {
        let is_applied = matches!(
            result,
            CreateTransferResult::Created | CreateTransferResult::Exists
        );
        // Resubmitting a linked transfer would pull its neighbours in the new request into its chain.
        if !is_applied || transfer.flags.contains(TransferFlags::LINKED) {
            return;
        }
        let list = if transfer.flags.contains(TransferFlags::PENDING) {
            &mut self.open_pendings
        } else {
            &mut self.settled
        };
        if list.len() == REMEMBERED_MAX {
            list.swap_remove(0);
        }
        list.push(*transfer);
    }

    /// Randomly decides whether to abandon an unanswered request instead of retrying it.
    pub fn should_give_up(&mut self) -> bool {
        self.random.random_range(0..5u32) == 0
    }

    fn random_transfer(&mut self) -> Transfer {
        match self.random.random_range(0..100u32) {
            0..15 => self.pending_transfer(),
            15..30 if !self.open_pendings.is_empty() => self.post_or_void(),
            30..35 if !self.settled.is_empty() => {
                self.settled[self.random.random_range(0..self.settled.len())]
            }
            35..38 => Transfer {
                credit_account_id: self.id_space.account_id(ACCOUNT_COUNT + 1),
                ..self.plain_transfer()
            },
            _ => self.plain_transfer(),
        }
    }

    fn plain_transfer(&mut self) -> Transfer {
        let debit = self.random.random_range(1..=ACCOUNT_COUNT);
        let other = self.random.random_range(1..ACCOUNT_COUNT);
        Transfer {
            id: self.next_id(),
            debit_account_id: self.id_space.account_id(debit),
            credit_account_id: self
                .id_space
                .account_id(if other >= debit { other + 1 } else { other }),
            amount: Amount(self.random.random_range(0..1_000u128)),
            user_data_128: u128::from(self.random.random_range(0..2u64)),
            user_data_64: self.id_counter,
            user_data_32: self.random.random_range(0..1_000u32),
            ledger: self.id_space.ledger(),
            code: Code(self.random.random_range(1..10u16)),
            ..Transfer::default()
        }
    }

    /// A pending transfer. Some of these expire during the test, whether the node is up or down.
    fn pending_transfer(&mut self) -> Transfer {
        let timeout = [0, 0, 1, TIMEOUT_S_MAX][self.random.random_range(0..4usize)];
        Transfer {
            flags: TransferFlags::PENDING,
            timeout,
            ..self.plain_transfer()
        }
    }

    fn post_or_void(&mut self) -> Transfer {
        let index = self.random.random_range(0..self.open_pendings.len());
        let pending = self.open_pendings.swap_remove(index);
        let (flags, amount) = match self.random.random_range(0..3u32) {
            0 => (TransferFlags::VOID_PENDING_TRANSFER, Amount(0)),
            1 => (TransferFlags::POST_PENDING_TRANSFER, Amount::ALL),
            _ => (TransferFlags::POST_PENDING_TRANSFER, Amount(pending.amount.0 / 2)),
        };
        Transfer {
            id: self.next_id(),
            pending_id: pending.id,
            flags,
            amount,
            ..Transfer::default()
        }
    }

    fn linked_chain(&mut self) -> Request {
        let count = self.random.random_range(2..6usize);
        let mut transfers: Vec<Transfer> = (0..count).map(|_| self.plain_transfer()).collect();
        for transfer in &mut transfers[..count - 1] {
            transfer.flags |= TransferFlags::LINKED;
        }
        Request {
            transfers,
            chain: Some(self.id_counter << 8 | self.client),
        }
    }

    /// Even-numbered clients use increasing ids and odd-numbered ones add random high bits, to cover both
    /// patterns.
    fn next_id(&mut self) -> TransferId {
        self.id_counter += 1;
        let high_bits = if self.client.is_multiple_of(2) {
            0
        } else {
            u128::from(self.random.random::<u32>())
        };
        let id_space = u128::from(self.id_space.0) << 64;
        TransferId(
            high_bits << 96 | id_space | u128::from(self.id_counter) << 16 | u128::from(self.client + 1),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn id_spaces_share_neither_accounts_nor_ids() {
        let (mut accounts, mut ids) = (HashSet::new(), HashSet::new());
        for id_space in [IdSpace(0), IdSpace(1), IdSpace(77)] {
            assert!(
                id_space
                    .accounts()
                    .iter()
                    .all(|account| accounts.insert(account.id))
            );
            let mut generator = RequestGenerator::new(id_space, 1, 0);
            for request in (0..200).map(|_| generator.next_request()) {
                assert!(request.transfers.iter().all(|transfer| ids.insert(transfer.id)));
            }
        }
    }

    #[test]
    fn ids_are_unique_unless_a_settled_transfer_is_resubmitted() {
        let mut seen = HashSet::new();
        for client in 0..4 {
            let mut generator = RequestGenerator::new(IdSpace::default(), 1, client);
            for _ in 0..500 {
                let request = generator.next_request();
                assert!(request.transfers.iter().all(|transfer| seen.insert(transfer.id)));
            }
        }
    }

    #[test]
    fn every_kind_of_request_is_generated() {
        let mut generator = RequestGenerator::new(IdSpace::default(), 1, 0);
        let (mut flags, mut repeats, mut chains) = (TransferFlags::empty(), 0, 0);
        let mut seen = HashSet::new();
        for _ in 0..500 {
            let request = generator.next_request();
            chains += usize::from(request.chain.is_some());
            let linked = request
                .transfers
                .iter()
                .any(|transfer| transfer.flags.contains(TransferFlags::LINKED));
            assert_eq!(
                linked,
                request.chain.is_some(),
                "linked events must appear only in chains"
            );
            for transfer in &request.transfers {
                flags |= transfer.flags;
                repeats += usize::from(!seen.insert(transfer.id));
                generator.remember(transfer, CreateTransferResult::Created);
            }
        }
        let expected_flags = TransferFlags::LINKED
            | TransferFlags::PENDING
            | TransferFlags::POST_PENDING_TRANSFER
            | TransferFlags::VOID_PENDING_TRANSFER;
        assert_eq!(flags, expected_flags);
        assert!(repeats > 0 && chains > 0);
    }
}
