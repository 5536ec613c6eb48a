//! Shared test fixtures: servers with the schema and its users, and realistic drafts.
#![allow(dead_code, reason = "each test binary uses a part")]

pub mod proxy;

use harness::postgres::{Options, SUPERUSER, Server, Servers};
use journal::{Block, Command, Draft, Journal, ShardId, Term, WriterId};
use journal_postgres::{
    ConnectOptions, Durability, Password, PostgresJournal, PostgresOptions, PostgresReader, migrate,
};
use ledger::{
    AccountId, ActorId, Amount, Balances, Code, CommandBody, CreateTransferResult, LedgerId, Outcome,
    TimestampNs, Transfer, TransferId, TransferReply,
};
use std::num::NonZeroU64;
use storage::{DataKey, KeyId, KeyRing};

pub const SHARD: ShardId = ShardId(0);
pub const DATABASE: &str = "shanraq";
/// The password of every test role.
pub const TEST_PASSWORD: &str = "only for tests";

/// Servers with the schema installed, and partitions so small that tests cross their boundaries.
pub struct Fixture {
    pub servers: Servers,
}

impl Fixture {
    pub fn start(standbys: usize) -> Self {
        let fixture = Self::start_without_schema(standbys);
        assert_eq!(migrate(&fixture.admin_options(), NonZeroU64::new(8)).unwrap(), 0);
        for role in ["writer", "reader", "owner"] {
            fixture.sql(&format!(
                "create role test_{role} login password '{TEST_PASSWORD}' in role shanraq_{role}"
            ));
        }
        fixture
    }

    /// Starts servers without the schema.
    pub fn start_without_schema(standbys: usize) -> Self {
        let options = Options {
            standbys,
            ..Options::default()
        };
        let servers = Servers::start(&options);
        let _ = servers.primary.sql(&format!("create database {DATABASE}"));
        Self { servers }
    }

    pub fn sql(&self, sql: &str) -> String {
        self.servers.primary.sql_in(DATABASE, sql)
    }

    pub fn wait_for(&self, sql: &str, expected: &str) {
        self.servers.primary.wait_for_in(DATABASE, sql, expected);
    }

    pub fn connect_options(&self, server: &Server, user: &str, password: Password) -> ConnectOptions {
        ConnectOptions {
            password: Some(password),
            // Generous, so that a slow machine does not fail the test.
            connect_timeout_ms: 30_000,
            ..ConnectOptions::new("127.0.0.1", server.port, user)
        }
    }

    pub fn admin_options(&self) -> ConnectOptions {
        let password = Password::from_file(&self.servers.password_file()).unwrap();
        self.connect_options(&self.servers.primary, SUPERUSER, password)
    }

    pub fn user_options(&self, role: &str) -> ConnectOptions {
        self.user_options_at(&self.servers.primary, role)
    }

    pub fn user_options_at(&self, server: &Server, role: &str) -> ConnectOptions {
        self.connect_options(server, &format!("test_{role}"), Password::new(TEST_PASSWORD))
    }

    pub fn options(&self) -> PostgresOptions {
        let names = self.servers.standbys.iter().map(|it| it.name.as_str());
        PostgresOptions {
            compresses: false,
            archives: None,
            connect: self.user_options("writer"),
            durability: if self.servers.standbys.is_empty() {
                Durability::Local
            } else {
                Durability::any_of(names)
            },
            shard: SHARD,
        }
    }

    pub fn open_journal(&self) -> PostgresJournal {
        PostgresJournal::open(self.options(), keys()).unwrap()
    }

    /// A journal whose term has begun.
    pub fn start_writer(&self, id: u128) -> Writer {
        let mut journal = self.open_journal();
        let term = journal.begin_term(WriterId(id), TimestampNs(1)).unwrap();
        Writer { journal, term }
    }

    pub fn open_reader(&self) -> PostgresReader {
        PostgresReader::open(self.user_options("reader"), SHARD, keys()).unwrap()
    }

    /// Waits until a session of the writer waits for its standbys.
    pub fn wait_until_a_commit_waits(&self) {
        self.wait_for(WAITING_COMMITS_SQL, "1");
    }

    /// Freezes the standbys, so that they acknowledge nothing until thawed.
    pub fn freeze_standbys(&self) {
        for standby in &self.servers.standbys {
            standby.freeze();
        }
    }

    pub fn thaw_standbys(&self) {
        for standby in &self.servers.standbys {
            standby.thaw();
        }
    }
}

/// Counts the sessions whose commit is waiting for a standby.
pub const WAITING_COMMITS_SQL: &str = "select count(*) from pg_stat_activity where wait_event = 'SyncRep'";

pub struct Writer {
    pub journal: PostgresJournal,
    pub term: Term,
}

impl Writer {
    /// Appends a block of `count` transfers after the head.
    pub fn append(&mut self, count: usize) -> Result<journal::Head, journal::AppendError> {
        self.journal
            .append(self.term, &mut next_draft(&self.journal, count))
    }

    pub fn fill_to_height(&mut self, height: u64) {
        while self.journal.head().height.0 < height {
            self.append(1).unwrap();
        }
    }
}

pub fn keys() -> KeyRing {
    KeyRing::new(DataKey::new(KeyId(1), [42; 32]))
}

/// A deterministic draft for the block after the head.
pub fn next_draft(journal: &PostgresJournal, count: usize) -> Draft {
    let head = journal.head();
    draft(head.height.0 + 1, count)
}

/// A block's timestamp, spaced so that its last event precedes the next block's first.
pub fn block_timestamp(height: u64) -> TimestampNs {
    TimestampNs(1_000_000_000 + height * 1_000_000)
}

pub fn draft(height: u64, count: usize) -> Draft {
    let (command, outcome) = request(u128::from(height) << 32, count);
    let mut draft = Draft::new();
    draft.push(block_timestamp(height), &command, &outcome);
    draft
}

/// Fills a draft for the block at `height` with `requests` requests of `count` transfers each. Returns
/// `requests`.
pub fn draft_of_requests(height: u64, requests: usize, count: usize, draft: &mut Draft) -> usize {
    for i in 0..requests as u64 {
        let (command, outcome) = request((u128::from(height) << 32) + (u128::from(i) << 20), count);
        let offset_ns = i * count as u64;
        draft.push(
            TimestampNs(block_timestamp(height).0 + offset_ns),
            &command,
            &outcome,
        );
    }
    requests
}

/// Whether a block matches what [`draft`] produces.
pub fn is_as_written(block: &Block, count: usize) -> bool {
    let (command, _) = request(u128::from(block.height.0) << 32, count);
    block.entries.len() == 1
        && block.entries[0].command == command
        && block.entries[0].timestamp == block_timestamp(block.height.0)
}

fn request(first_id: u128, count: usize) -> (Command, Outcome) {
    let events = (0..count as u128).map(|i| transfer(first_id + i)).collect();
    let reply = TransferReply {
        result: CreateTransferResult::Created,
        timestamp: TimestampNs(0),
        debit: Balances::default(),
        credit: Balances::default(),
        reason: None,
    };
    let outcome = Outcome {
        transfers: vec![reply; count],
        ..Outcome::default()
    };
    let body = CommandBody::CreateTransfers(fixtures::events(events));
    let actor = ActorId(9);
    (ledger::Command { actor, body }.into(), outcome)
}

fn transfer(id: u128) -> Transfer {
    Transfer {
        id: TransferId(0x1234_5678_9abc_def0_0000_0000_0000_0000 + id),
        debit_account_id: AccountId(u128::MAX / 3 + id),
        credit_account_id: AccountId(u128::MAX / 5 + id),
        amount: Amount(10_000 + id),
        ledger: LedgerId(1),
        code: Code(700),
        ..Transfer::default()
    }
}
