//! Generates a benchmark's accounts and transfers from a seed. Performs no I/O.

use crate::parties;
use crate::real_payments::Population;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::sync::Arc;
use wire::v1 as proto;

/// The number of accounts in most workloads.
pub const ACCOUNT_COUNT: u64 = 10_000;
/// Named payments reach other banks through this account.
const CLEARING_ACCOUNT: u64 = 1;
/// The accounts between the clearing account and this one belong to merchants, and the rest to customers.
pub const LAST_MERCHANT: u64 = 100;
/// The regular counterparties of each customer. They are too few for the default monitoring rules to flag.
const COUNTERPARTIES: u64 = 8;

/// How transfers are distributed over accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountDistribution {
    /// Any two of [`ACCOUNT_COUNT`].
    Uniform,
    /// Any two of this many.
    Among(u64),
    /// Every transfer touches account 1.
    Hot,
}

/// How ids are chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdOrder {
    /// Increasing, like time-ordered ids.
    Ordered,
    /// Uniform over 128 bits.
    Random,
}

/// Generates the transfers of one stream. No two generators may share both seed and stream number.
pub struct TrafficGenerator {
    rng: StdRng,
    distribution: AccountDistribution,
    id_order: IdOrder,
    stream: u64,
    id_offset: u64,
    generated_count: u64,
    has_metadata: bool,
    has_parties: bool,
    payment_accounts: u64,
    named_percent: u64,
    shards: Option<ShardTraffic>,
    population: Option<Arc<Population>>,
}

/// The shards of a stream's transfers. Each shard is given as the high half of its first id.
#[derive(Clone, Debug)]
pub struct ShardTraffic {
    /// Owns each transfer and its debit account.
    pub home: u64,
    /// One of these owns the credit account of a cross-shard transfer.
    pub others: Vec<u64>,
    /// The share of cross-shard transfers.
    pub cross_percent: u32,
}

impl TrafficGenerator {
    /// Creates the generator for a seed and a stream number.
    pub fn new(seed: u64, stream: u64, distribution: AccountDistribution, id_order: IdOrder) -> Self {
        let rng = StdRng::seed_from_u64(seed ^ (stream + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15));
        Self {
            rng,
            distribution,
            id_order,
            stream,
            id_offset: 0,
            generated_count: 0,
            has_metadata: false,
            has_parties: false,
            payment_accounts: ACCOUNT_COUNT,
            named_percent: 100,
            shards: None,
            population: None,
        }
    }

    /// Adds to the high half of every id. The offset must be below 2^63.
    pub fn with_id_offset(self, id_offset: u64) -> Self {
        Self { id_offset, ..self }
    }

    /// Chooses whether each transfer has a name and a reference.
    pub fn with_metadata(self, has_metadata: bool) -> Self {
        Self { has_metadata, ..self }
    }

    /// Chooses whether each transfer is a named payment. Those have their own distribution and metadata.
    pub fn with_parties(self, has_parties: bool) -> Self {
        Self { has_parties, ..self }
    }

    /// Generates payments among this many accounts, of which only some carry their parties' names.
    pub fn with_payments(self, accounts: u64, named_percent: u64) -> Self {
        Self {
            has_parties: true,
            // The last customer who pays needs a neighbour.
            payment_accounts: accounts - accounts % 2,
            named_percent,
            ..self
        }
    }

    /// Generates the payments of `real-payments`.
    pub fn with_population(self, population: Arc<Population>) -> Self {
        Self {
            population: Some(population),
            ..self
        }
    }

    /// Places the ids on shards. It needs ordered ids, and fewer than 2^24 transfers.
    pub fn with_shards(self, shards: ShardTraffic) -> Self {
        Self {
            shards: Some(shards),
            ..self
        }
    }

    /// The next transfer.
    pub fn next_transfer(&mut self) -> proto::Transfer {
        self.generated_count += 1;
        let (id_high, id) = match self.id_order {
            IdOrder::Ordered => (self.generated_count, self.stream + 1),
            IdOrder::Random => (self.rng.random::<u64>() >> 1, self.rng.random::<u64>() | 1),
        };
        let id_high = id_high + self.id_offset;
        if let Some(population) = &self.population {
            return proto::Transfer {
                id,
                id_high: population.place_id(id_high),
                ..population.payment(self.rng.random())
            };
        }
        if self.has_parties {
            return proto::Transfer {
                id,
                id_high,
                ..self.next_named_payment()
            };
        }
        let (debit, credit) = self.pick_accounts();
        let metadata_json = self.has_metadata.then(|| {
            let number = self.generated_count;
            format!(r#"{{"creditor_name":"Customer {credit}","end_to_end_id":"E-{number}","remittance":"Invoice {number} of March"}}"#)
        });
        let (home, credit_shard) = match &self.shards {
            Some(it) if self.rng.random_ratio(it.cross_percent, 100) => {
                (it.home, it.others[self.rng.random_range(0..it.others.len())])
            }
            Some(it) => (it.home, it.home),
            None => (0, 0),
        };
        proto::Transfer {
            metadata_json: metadata_json.unwrap_or_default(),
            id,
            id_high: home | id_high,
            debit_account_id_high: home,
            credit_account_id_high: credit_shard,
            debit_account_id: debit,
            credit_account_id: credit,
            amount: self.rng.random_range(1..10_000),
            ledger: 1,
            code: 1,
            ..proto::Transfer::default()
        }
    }

    /// The next `count` transfers.
    pub fn next_transfers(&mut self, count: usize) -> Vec<proto::Transfer> {
        (0..count).map(|_| self.next_transfer()).collect()
    }

    /// A first-time payer pays a merchant, or a customer deals with a regular counterparty. Customers with odd numbers pay,
    /// and the others are paid. A party above the last account is at another bank.
    fn next_named_payment(&mut self) -> proto::Transfer {
        let accounts = self.payment_accounts;
        let customer: u64 = self.rng.random_range(LAST_MERCHANT + 1..=accounts);
        let choice: u64 = self.rng.random_range(0..COUNTERPARTIES);
        let regular = customer + (choice + 1) * accounts;
        let (debtor, creditor): (u64, u64) = if self.rng.random_ratio(1, 5) {
            let new_payer = self.rng.random_range(1_000_000..u64::MAX / 2);
            (
                new_payer,
                self.rng.random_range(CLEARING_ACCOUNT + 1..=LAST_MERCHANT),
            )
        } else if customer.is_multiple_of(2) {
            (regular, customer)
        } else if choice == 0 {
            (customer, customer + 1)
        } else {
            (customer, regular)
        };
        let roles = [("debtor", debtor), ("creditor", creditor)];
        let outside = roles.into_iter().find(|(_, party)| *party > accounts);
        let account_of = |party: u64| {
            if party > accounts { CLEARING_ACCOUNT } else { party }
        };
        proto::Transfer {
            metadata_json: match self.generated_count % 100 < self.named_percent {
                true => parties::metadata(debtor, creditor, outside, self.generated_count),
                false => String::new(),
            },
            debit_account_id: account_of(debtor),
            credit_account_id: account_of(creditor),
            amount: self.rng.random_range(1..10_000),
            ledger: 1,
            code: 1,
            ..proto::Transfer::default()
        }
    }

    fn pick_accounts(&mut self) -> (u64, u64) {
        let non_hot_account = |rng: &mut StdRng| rng.random_range(2..=ACCOUNT_COUNT);
        match self.distribution {
            AccountDistribution::Hot if self.generated_count.is_multiple_of(2) => {
                (1, non_hot_account(&mut self.rng))
            }
            AccountDistribution::Hot => (non_hot_account(&mut self.rng), 1),
            AccountDistribution::Uniform => self.pick_two_of(ACCOUNT_COUNT),
            AccountDistribution::Among(count) => self.pick_two_of(count),
        }
    }

    fn pick_two_of(&mut self, count: u64) -> (u64, u64) {
        let debit = self.rng.random_range(1..=count);
        let credit = self.rng.random_range(1..count);
        (debit, if credit >= debit { credit + 1 } else { credit })
    }
}

/// A benchmark account.
pub fn account(id: u64) -> proto::Account {
    proto::Account {
        id,
        ledger: 1,
        code: 1,
        ..proto::Account::default()
    }
}

/// The same account in the ledger's own type.
pub fn ledger_account(id: u64) -> ledger::Account {
    ledger::Account {
        id: ledger::AccountId(u128::from(id)),
        ledger: ledger::LedgerId(1),
        code: ledger::Code(1),
        ..ledger::Account::default()
    }
}

impl TrafficGenerator {
    /// The next transfer in the ledger's own type.
    pub fn next_ledger_transfer(&mut self) -> ledger::Transfer {
        let transfer = self.next_transfer();
        ledger::Transfer {
            id: ledger::TransferId(u128::from(transfer.id_high) << 64 | u128::from(transfer.id)),
            debit_account_id: ledger::AccountId(u128::from(transfer.debit_account_id)),
            credit_account_id: ledger::AccountId(u128::from(transfer.credit_account_id)),
            amount: ledger::Amount(u128::from(transfer.amount)),
            ledger: ledger::LedgerId(1),
            code: ledger::Code(1),
            ..ledger::Transfer::default()
        }
    }
}
