//! Shared test fixtures: servers with the projection's schema, journals with random histories, and the table
//! contents that the model expects.
#![allow(dead_code, reason = "each test binary uses a part")]

use harness::postgres::{Options, SUPERUSER, Servers};
use journal::{Block, BlockHash, BlockReader, Draft, Journal, LocalJournal, LocalOptions, Term, WriterId};
use ledger::{Account, Height, Row, RowKind, TransferFlags};
use ledger_model::{Generator, GeneratorConfig, Model};
use sql_projection::{
    BlockSource, ConnectOptions, Metrics, ProjectionError, Projector, ProjectorOptions, ReaderSource, Secret,
    WalStatus, migrate,
};
use std::num::NonZeroU64;
use std::path::Path;
use std::sync::Arc;
use storage::{DataKey, FileSystem, KeyId, KeyRing};

/// The password of every test role.
pub const TEST_PASSWORD: &str = "only for tests";
pub const DATABASE: &str = "shanraq";
/// A database whose name begins like this is projected as if it were on a separate server.
pub const SEPARATE: &str = "separate";
/// The connect timeout, generous so that a slow machine does not fail the test.
const CONNECT_TIMEOUT_MS: u32 = 30_000;

pub struct Fixture {
    pub servers: Servers,
}

impl Fixture {
    /// Starts one server with the test roles.
    pub fn start() -> Self {
        Self::start_with(Options {
            standbys: 0,
            ..Options::default()
        })
    }

    pub fn start_with(options: Options) -> Self {
        let fixture = Self {
            servers: Servers::start(&options),
        };
        fixture.create_database(DATABASE, 10);
        for role in ["projection", "projection_reader"] {
            fixture.sql(&format!(
                "create role test_{role} login password '{TEST_PASSWORD}' in role shanraq_{role}"
            ));
        }
        fixture
    }

    /// Creates a database with the schema, with partitions so small that tests cross their boundaries.
    pub fn create_database(&self, database: &str, partition_s: u64) {
        let _ = self.servers.primary.sql(&format!("create database {database}"));
        let admin = self.admin_options(database);
        assert_eq!(migrate(&admin, NonZeroU64::new(partition_s)).unwrap(), 0);
    }

    pub fn admin_options(&self, database: &str) -> ConnectOptions {
        let password = Secret::from_file(&self.servers.password_file()).unwrap();
        self.connect_options(database, SUPERUSER, password)
    }

    pub fn user_options(&self, database: &str, role: &str) -> ConnectOptions {
        self.connect_options(database, &format!("test_{role}"), Secret::new(TEST_PASSWORD))
    }

    fn connect_options(&self, database: &str, user: &str, password: Secret) -> ConnectOptions {
        ConnectOptions {
            database: database.to_owned(),
            password: Some(password),
            connect_timeout_ms: CONNECT_TIMEOUT_MS,
            ..ConnectOptions::new("127.0.0.1", self.servers.primary.port, user)
        }
    }

    pub fn sql(&self, sql: &str) -> String {
        self.servers.primary.sql_in(DATABASE, sql)
    }

    pub fn sql_in(&self, database: &str, sql: &str) -> String {
        self.servers.primary.sql_in(database, sql)
    }

    pub fn open_projector(&self, database: &str, history: &RandomHistory) -> Projector {
        let blocks = ReaderSource(history.journal.reader());
        let source = Box::new(ThrottledSource(blocks));
        let options = ProjectorOptions {
            has_separate_tables: database.starts_with(SEPARATE),
            ..ProjectorOptions::default()
        };
        let target = self.user_options(database, "projection");
        Projector::open(source, &target, &options, Arc::new(Metrics::default())).unwrap()
    }

    /// Compares every row of every table with the model.
    pub fn assert_tables_match(&self, database: &str, expected: &ExpectedTables, context: &str) {
        let lines = |sql: &str| -> Vec<String> {
            let text = self.sql_in(database, sql);
            text.lines().map(str::to_owned).collect()
        };
        assert_eq!(
            lines(TRANSFERS_SQL),
            expected.transfer_lines(),
            "{context}: transfers"
        );
        assert_eq!(
            lines(ACCOUNTS_SQL),
            expected.account_lines(),
            "{context}: accounts"
        );
        assert_eq!(
            lines(PENDINGS_SQL),
            expected.pending_lines(),
            "{context}: open pendings"
        );
        assert_eq!(lines(LEDGERS_SQL), expected.ledger_lines(), "{context}: ledgers");
        let counts_match_sql = "select p.transfers = (select count(*) from ledger.transfers) \
             and p.accounts = (select count(*) from ledger.accounts) from ledger.position p";
        assert_eq!(self.sql_in(database, counts_match_sql), "t", "{context}: counts");
    }
}

/// A source that pretends to have standbys on an unmeasured link, so that steps are written in batches.
struct ThrottledSource(ReaderSource);

impl BlockSource for ThrottledSource {
    fn refresh(&mut self) -> Result<Height, ProjectionError> {
        self.0.refresh()
    }

    fn reader(&self) -> &dyn BlockReader {
        self.0.reader()
    }

    fn newest_final_blocks(&mut self, known_height: Height) -> Result<Vec<Block>, ProjectionError> {
        self.0.newest_final_blocks(known_height)
    }

    fn wal_status(&mut self) -> Result<Option<WalStatus>, ProjectionError> {
        Ok(Some(WalStatus {
            inserted: 0,
            flushed: 0,
            replicated: 0,
            checkpoints: 0,
        }))
    }
}

const TRANSFERS_SQL: &str = "select concat_ws(' ', timestamp_ns, coalesce(ledger.to_number(id), 0), kind, \
    ledger.to_number(debit_account_id), ledger.to_number(credit_account_id), amount, \
    coalesce(ledger.to_number(pending_id), 0), ledger, code, flags, coalesce(timeout_s, 0), \
    coalesce(ledger.to_number(user_data_128), 0), coalesce(user_data_64, 0), coalesce(user_data_32, 0), \
    debit_debits_pending, debit_debits_posted, debit_credits_pending, debit_credits_posted, \
    credit_debits_pending, credit_debits_posted, credit_credits_pending, credit_credits_posted, \
    coalesce(accounting_day_end_s, 0), coalesce(closing_entry::int, 0)) \
    from ledger.transfers order by timestamp_ns";
const ACCOUNTS_SQL: &str = "select concat_ws(' ', timestamp_ns, ledger.to_number(id), ledger, code, flags, debits_pending, \
    debits_posted, credits_pending, credits_posted, coalesce(ledger.to_number(user_data_128), 0), \
    coalesce(user_data_64, 0), coalesce(user_data_32, 0)) from ledger.accounts order by timestamp_ns";
const PENDINGS_SQL: &str = "select concat_ws(' ', timestamp_ns, ledger.to_number(id), \
    ledger.to_number(debit_account_id), ledger.to_number(credit_account_id), amount, coalesce(timeout_s, 0)) \
    from ledger.open_pendings order by timestamp_ns";
const LEDGERS_SQL: &str =
    "select concat_ws(' ', ledger, scale, currency, '<' || name || '>') from ledger.ledgers order by ledger";

/// The expected contents of the tables.
#[derive(Clone, Default)]
pub struct ExpectedTables {
    pub model: Model,
    pub rows: Vec<Row>,
}

impl ExpectedTables {
    fn transfer_lines(&self) -> Vec<String> {
        self.rows
            .iter()
            .filter(|row| row.kind != RowKind::Burnt)
            .map(|row| {
                let (transfer, debit, credit) = (&row.transfer, &row.debit_balances, &row.credit_balances);
                let kind = match () {
                    () if row.kind == RowKind::Expired => "expiry",
                    () if transfer.flags.contains(TransferFlags::POST_PENDING_TRANSFER) => "post",
                    () if transfer.flags.contains(TransferFlags::VOID_PENDING_TRANSFER) => "void",
                    () if transfer.flags.contains(TransferFlags::PENDING) => "pending",
                    () => "transfer",
                };
                [
                    format!(
                        "{} {} {kind} {} {}",
                        transfer.timestamp,
                        transfer.id,
                        transfer.debit_account_id,
                        transfer.credit_account_id
                    ),
                    format!(
                        "{} {} {} {} {}",
                        transfer.amount,
                        transfer.pending_id,
                        transfer.ledger,
                        transfer.code,
                        transfer.flags.bits()
                    ),
                    format!(
                        "{} {} {} {}",
                        transfer.timeout,
                        transfer.user_data_128,
                        transfer.user_data_64,
                        transfer.user_data_32
                    ),
                    format!(
                        "{} {} {} {}",
                        debit.debits_pending,
                        debit.debits_posted,
                        debit.credits_pending,
                        debit.credits_posted
                    ),
                    format!(
                        "{} {} {} {}",
                        credit.debits_pending,
                        credit.debits_posted,
                        credit.credits_pending,
                        credit.credits_posted
                    ),
                    match row.dated().day() {
                        Some(day) => format!("{} {}", day.last_second(), u8::from(day.is_closing())),
                        None => "0 0".to_owned(),
                    },
                ]
                .join(" ")
            })
            .collect()
    }

    fn account_lines(&self) -> Vec<String> {
        let ids = self.model.accounts.keys();
        let mut accounts: Vec<Account> = ids.filter_map(|&id| self.model.account(id)).collect();
        accounts.sort_by_key(|account| account.timestamp);
        let line = |account: &Account| {
            let balances = &account.balances;
            [
                format!(
                    "{} {} {} {} {}",
                    account.timestamp,
                    account.id,
                    account.ledger,
                    account.code,
                    account.flags.bits()
                ),
                format!(
                    "{} {} {} {}",
                    balances.debits_pending,
                    balances.debits_posted,
                    balances.credits_pending,
                    balances.credits_posted
                ),
                format!(
                    "{} {} {}",
                    account.user_data_128, account.user_data_64, account.user_data_32
                ),
            ]
            .join(" ")
        };
        accounts.iter().map(line).collect()
    }

    fn pending_lines(&self) -> Vec<String> {
        let open_pendings = self
            .model
            .open_pending
            .iter()
            .map(|id| &self.model.transfers[id].transfer);
        let mut open_pendings: Vec<_> = open_pendings.collect();
        open_pendings.sort_by_key(|transfer| transfer.timestamp);
        open_pendings
            .iter()
            .map(|transfer| {
                let (debit, credit) = (transfer.debit_account_id, transfer.credit_account_id);
                format!(
                    "{} {} {debit} {credit} {} {}",
                    transfer.timestamp, transfer.id, transfer.amount, transfer.timeout
                )
            })
            .collect()
    }

    fn ledger_lines(&self) -> Vec<String> {
        let descriptions = self.model.descriptions.values();
        descriptions
            .map(|it| format!("{} {} {} <{}>", it.ledger, it.scale, it.currency, it.name))
            .collect()
    }
}

/// Generates random commands, applies them to the model and packs them into drafts.
pub struct DraftGenerator {
    generator: Generator,
    pub expected: ExpectedTables,
    draft: Draft,
}

impl DraftGenerator {
    pub fn new(seed: u64) -> Self {
        Self {
            generator: Generator::new(seed, GeneratorConfig::default()).with_accounting_days(),
            expected: ExpectedTables {
                model: Model {
                    supports_scheduling: true,
                    keeps_acceptance_order: true,
                    ..Model::default()
                },
                rows: Vec::new(),
            },
            draft: Draft::new(),
        }
    }

    /// Takes the most recent draft.
    pub fn take_draft(&mut self) -> Draft {
        std::mem::take(&mut self.draft)
    }

    /// A draft of a few commands.
    pub fn next_draft(&mut self) -> &mut Draft {
        for _ in 0..1 + self.generator.random_below(6) {
            let (now, command) = self.generator.next_command(&self.expected.model);
            let outcome = self.expected.model.apply(now, &command);
            self.expected.rows.extend_from_slice(&outcome.rows);
            self.draft.push(outcome.timestamp, &command.into(), &outcome);
        }
        &mut self.draft
    }
}

pub fn keys() -> KeyRing {
    KeyRing::new(DataKey::new(KeyId(1), [42; 32]))
}

/// A random history in a local journal.
pub struct RandomHistory {
    pub journal: LocalJournal,
    pub drafts: DraftGenerator,
    term: Term,
}

impl RandomHistory {
    pub fn new(directory: &Path, seed: u64, writer: u128) -> Self {
        let options = LocalOptions {
            segment_bytes: 1 << 20,
            ..LocalOptions::default()
        };
        let (journal, _) = LocalJournal::open(Arc::new(FileSystem), directory, keys(), options).unwrap();
        Self {
            journal,
            drafts: DraftGenerator::new(seed),
            term: Term {
                epoch: 1,
                writer: WriterId(writer),
            },
        }
    }

    pub fn append_blocks(&mut self, blocks: u64) {
        for _ in 0..blocks {
            self.journal.append(self.term, self.drafts.next_draft()).unwrap();
        }
    }

    /// Makes the following blocks differ from those of another history with the same seed.
    pub fn diverge(&mut self) {
        self.drafts.generator.random_below(2);
    }

    pub fn head_hash(&self) -> BlockHash {
        self.journal.head().hash
    }
}
