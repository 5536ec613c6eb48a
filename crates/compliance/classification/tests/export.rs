//! Exports an in-memory ledger, and compares the files with a naive model.

use classification::export::{
    ExportError, FILES, HistoryEntry, Options, Order, Page, SORT_MEMORY_BYTES, Source, SourceError, Summary,
    TimeUnit, Treatment, export,
};
use classification::{Class, Interface, table};
use ledger::{
    Account, AccountFlags, AccountId, Amount, Code, LedgerDescription, LedgerId, TimestampNs, Transfer,
    TransferFlags, TransferId,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::NonZeroU8;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// 2026-01-01T00:00:00Z.
const START_NS: u64 = 1_767_225_600_000_000_000;
const HOUR_NS: u64 = 3_600_000_000_000;
const PAGE_SIZE: usize = 7;
const OPTIONS: Options = Options {
    time_unit: TimeUnit::Day,
    amount_digits: None,
    sort_memory_bytes: SORT_MEMORY_BYTES,
};

type Hook = Box<dyn FnMut(&mut Books, usize) -> Result<(), SourceError>>;

/// A ledger whose queries all start with an empty page, as a filtered query can.
#[derive(Default)]
struct Books {
    accounts: Vec<Account>,
    entries: Vec<HistoryEntry>,
    elapsed_ns: u64,
    requests: usize,
    /// Runs before each request, with its number from 1.
    before_request: Option<Hook>,
}

impl Books {
    fn tick(&mut self) -> TimestampNs {
        self.elapsed_ns += 1;
        TimestampNs(START_NS + self.elapsed_ns)
    }

    fn open(&mut self, id: u128, code: u16) {
        let timestamp = self.tick();
        self.accounts.push(Account {
            id: AccountId(id),
            ledger: LedgerId(978),
            code: Code(code),
            user_data_128: 555_000_555,
            timestamp,
            ..Account::default()
        });
    }

    fn pay(&mut self, id: u128, [debit, credit]: [u128; 2], amount: u128) -> &mut HistoryEntry {
        let transfer = Transfer {
            id: TransferId(id),
            debit_account_id: AccountId(debit),
            credit_account_id: AccountId(credit),
            amount: Amount(amount),
            ledger: LedgerId(978),
            code: Code(1),
            user_data_64: 555_000_555,
            timestamp: self.tick(),
            ..Transfer::default()
        };
        self.entries.push(HistoryEntry {
            transfer,
            expired: false,
        });
        self.entries.last_mut().unwrap()
    }

    /// 60 accounts and 400 transfers over several days.
    fn generate(seed: u64) -> Self {
        let mut books = Self::default();
        let draw = |purpose: &str, id: u128, bound: u64| hash(&(seed, purpose, id)) % bound;
        for id in 1..=60 {
            books.open(id, 1 + draw("code", id, 40) as u16);
        }
        for id in 1..=400 {
            books.elapsed_ns += draw("delay", id, HOUR_NS / 2);
            let accounts = ["debit", "credit"].map(|side| 1 + u128::from(draw(side, id, 60)));
            books.pay(id, accounts, u128::from(100 + draw("amount", id, 400)));
        }
        books
    }

    fn begin_request(&mut self) -> Result<(), SourceError> {
        self.requests += 1;
        let mut hook = self.before_request.take();
        let result = hook.as_mut().map_or(Ok(()), |hook| hook(self, self.requests));
        self.before_request = hook;
        result
    }
}

fn page<T: Copy>(all: &[T], order: Order, token: &str) -> Page<T> {
    let (items, next) = match (token.parse::<usize>(), order) {
        (Err(_), _) => (Vec::new(), Some(0)),
        (Ok(_), Order::NewestFirst) => (all.last().copied().into_iter().collect(), None),
        (Ok(start), Order::OldestFirst) => {
            let end = all.len().min(start + PAGE_SIZE);
            (all[start..end].to_vec(), (end < all.len()).then_some(end))
        }
    };
    let next_token = next.map(|start| start.to_string()).unwrap_or_default();
    Page { items, next_token }
}

impl Source for Books {
    fn accounts(&mut self, order: Order, token: &str) -> Result<Page<Account>, SourceError> {
        self.begin_request()?;
        Ok(page(&self.accounts, order, token))
    }

    fn transfers(&mut self, order: Order, token: &str) -> Result<Page<HistoryEntry>, SourceError> {
        self.begin_request()?;
        Ok(page(&self.entries, order, token))
    }

    fn ledgers(&mut self) -> Result<Vec<LedgerDescription>, SourceError> {
        self.begin_request()?;
        let describe = |(ledger, currency): (u32, &str)| LedgerDescription {
            ledger: LedgerId(ledger),
            name: "Private name".to_owned(),
            currency: currency.to_owned(),
            scale: 2,
        };
        Ok([(978, "EUR"), (979, "=1,2")].map(describe).into())
    }
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

fn export_to(
    books: &mut Books,
    key: u64,
    options: Options,
    destination: &Path,
) -> Result<Summary, ExportError> {
    let keyed_hash = |message: &[u8]| {
        let [high, low] = [0, 1].map(|half| u128::from(hash(&(key, half, message))));
        (high << 64 | low).to_be_bytes()
    };
    export(books, &keyed_hash, options, destination, &mut |_| {})
}

/// The contents of an export.
#[derive(Debug, PartialEq)]
struct Exported {
    summary: Summary,
    files: BTreeMap<String, String>,
}

impl Exported {
    fn of(books: &mut Books, key: u64, options: Options) -> Self {
        let parent = tempfile::tempdir().unwrap();
        let destination = parent.path().join("out");
        let summary = export_to(books, key, options, &destination).unwrap();
        assert_eq!(list(parent.path()), ["out"]);
        assert_eq!(destination.metadata().unwrap().permissions().mode() & 0o077, 0);
        let read = |name: String| (name.clone(), fs::read_to_string(destination.join(name)).unwrap());
        let files = list(&destination).into_iter().map(read).collect();
        Self { summary, files }
    }

    fn rows(&self, file: &str) -> Vec<Vec<&str>> {
        self.files[file]
            .lines()
            .skip(1)
            .map(|line| line.split(',').collect())
            .collect()
    }
}

fn list(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect()
}

#[test]
fn columns_come_only_from_classes_without_text_and_no_id_or_time_is_kept() {
    for column in FILES.iter().flat_map(|file| file.columns) {
        let class = table().class_of(Interface::Grpc, column.source);
        let field = column.source.rsplit('.').next().unwrap();
        let allowed = match (class, column.treatment) {
            (Some(Class::Operational), _) => true,
            (Some(Class::Pseudonymous), Treatment::Replaced) => field.ends_with("id"),
            (Some(Class::Pseudonymous), Treatment::RoundedTime) => field == "timestamp",
            (Some(Class::Pseudonymous), Treatment::RoundedAmount) => field == "amount",
            (Some(Class::Pseudonymous), Treatment::Kept) => ["ledger", "code", "flags"].contains(&field),
            _ => false,
        };
        assert!(allowed, "{column:?} has the class {class:?}");
    }
}

#[test]
fn holds_and_accounts_still_join() {
    let mut books = Books::default();
    books.open(1, 10);
    books.open(2, 20);
    books.accounts[1].flags = AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS | AccountFlags::CLOSED;
    books.pay(1, [1, 2], 1_249);
    for (hold, amount) in [(10, 300), (20, 400), (30, 500)] {
        books.pay(hold, [2, 1], amount).transfer.flags = TransferFlags::PENDING;
    }
    books.elapsed_ns += 24 * HOUR_NS;
    for (id, hold, amount, flags) in [
        (11, 10, 250, TransferFlags::POST_PENDING_TRANSFER),
        (21, 20, 400, TransferFlags::VOID_PENDING_TRANSFER),
        (0, 30, 500, TransferFlags::PENDING),
    ] {
        let entry = books.pay(id, [2, 1], amount);
        (entry.transfer.pending_id, entry.transfer.flags) = (TransferId(hold), flags);
        entry.expired = id == 0;
    }
    let amount_digits = NonZeroU8::new(2);
    let exported = Exported::of(
        &mut books,
        1,
        Options {
            amount_digits,
            ..OPTIONS
        },
    );

    let (accounts, transfers) = (exported.rows("accounts.csv"), exported.rows("transfers.csv"));
    let [a, b] = [accounts[0][0], accounts[1][0]];
    let id = |row: usize| transfers[row][0];
    let expected_accounts = [
        [a, "2026-01-01", "978", "10", ""],
        [b, "2026-01-01", "978", "20", "debits_must_not_exceed_credits"],
    ];
    let expected_transfers = [
        [id(0), "2026-01-01", "978", "1", "transfer", "1200", a, b, ""],
        [id(1), "2026-01-01", "978", "1", "pending", "300", b, a, ""],
        [id(2), "2026-01-01", "978", "1", "pending", "400", b, a, ""],
        [id(3), "2026-01-01", "978", "1", "pending", "500", b, a, ""],
        [id(4), "2026-01-02", "978", "1", "post", "250", b, a, id(1)],
        [id(5), "2026-01-02", "978", "1", "void", "400", b, a, id(2)],
        ["", "2026-01-02", "978", "1", "expiry", "500", b, a, id(3)],
    ];
    assert_eq!(accounts, expected_accounts);
    assert_eq!(transfers, expected_transfers);
    assert_ne!(a[1..], id(0)[1..], "account 1 and transfer 1 have unrelated ids");
    assert_eq!(
        exported.files["ledgers.csv"],
        "ledger,currency,scale\n978,EUR,2\n979,\"'=1,2\",2\n"
    );
    for (name, text) in &exported.files {
        for private in ["555000555", "Private name", &exported.summary.as_of.to_string()] {
            assert!(!text.contains(private), "{name} contains {private}");
        }
    }
    assert!(exported.files["README.md"].contains("| 7 of 7 |"));
}

#[test]
fn two_exports_share_no_id() {
    let [first, second] = [1, 2].map(|key| Exported::of(&mut Books::generate(0), key, OPTIONS));
    assert_eq!(first.summary, second.summary);
    for file in ["accounts.csv", "transfers.csv"] {
        let ids: BTreeSet<&str> = first.rows(file).iter().map(|row| row[0]).collect();
        assert_eq!(ids.len(), first.rows(file).len());
        assert!(second.rows(file).iter().all(|row| !ids.contains(row[0])));
    }
}

#[test]
fn the_files_do_not_depend_on_the_order_of_events_within_a_period() {
    let options = Options {
        time_unit: TimeUnit::Month,
        ..OPTIONS
    };
    let mut reversed = Books::generate(0);
    reversed.accounts.reverse();
    reversed.entries.reverse();
    let accounts = reversed.accounts.iter_mut().map(|account| &mut account.timestamp);
    let transfers = reversed
        .entries
        .iter_mut()
        .map(|entry| &mut entry.transfer.timestamp);
    for (timestamp, time) in accounts.chain(transfers).zip(START_NS..) {
        timestamp.0 = time;
    }
    let original = Exported::of(&mut Books::generate(0), 1, options);
    assert_eq!(original.files, Exported::of(&mut reversed, 1, options).files);
}

#[test]
fn the_files_do_not_depend_on_the_sort_memory() {
    let in_memory = Exported::of(&mut Books::generate(0), 1, OPTIONS);
    for sort_memory_bytes in [0, 200, 960, 5_000] {
        let options = Options {
            sort_memory_bytes,
            ..OPTIONS
        };
        assert_eq!(
            in_memory,
            Exported::of(&mut Books::generate(0), 1, options),
            "{sort_memory_bytes} bytes"
        );
    }
}

#[test]
fn the_counts_of_unique_rows_agree_with_a_naive_count() {
    fn unique<'a>(rows: &[Vec<&'a str>], end: usize) -> Vec<Vec<&'a str>> {
        let is_unique = |row: &&Vec<&str>| rows.iter().filter(|it| it[1..end] == row[1..end]).count() == 1;
        rows.iter().filter(is_unique).cloned().collect()
    }
    for seed in 0..9 {
        let options = Options {
            time_unit: [TimeUnit::Hour, TimeUnit::Day, TimeUnit::Month][usize::from(seed % 3)],
            amount_digits: NonZeroU8::new(seed / 3),
            sort_memory_bytes: 2_000,
        };
        let mut books = Books::generate(seed.into());
        let exported = Exported::of(&mut books, 1, options);
        let transfers = unique(&exported.rows("transfers.csv"), 6);
        let exposed: BTreeSet<&str> = transfers.iter().flat_map(|row| [row[6], row[7]]).collect();
        let expected = Summary {
            as_of: books.entries[399].transfer.timestamp,
            accounts: 60,
            unique_accounts: unique(&exported.rows("accounts.csv"), 5).len() as u64,
            transfers: 400,
            unique_transfers: transfers.len() as u64,
            accounts_with_unique_transfer: exposed.len() as u64,
        };
        assert_eq!(exported.summary, expected, "seed {seed}");
    }
}

#[test]
fn an_export_of_a_busy_ledger_holds_exactly_the_events_up_to_one_time() {
    let mut books = Books::generate(0);
    books.before_request = Some(Box::new(|books, request| {
        let id = 1_000 + request as u128;
        books.open(id, 1);
        books.pay(id, [1, id], 5);
        Ok(())
    }));
    let exported = Exported::of(&mut books, 1, OPTIONS);
    let (as_of, all) = (exported.summary.as_of, books.entries.len());
    books.before_request = None;
    books.accounts.retain(|account| account.timestamp <= as_of);
    books.entries.retain(|entry| entry.transfer.timestamp <= as_of);
    assert!((400..all).contains(&books.entries.len()));
    assert_eq!(exported, Exported::of(&mut books, 1, OPTIONS));
}

#[test]
fn an_empty_ledger_gives_files_with_only_their_headers() {
    let exported = Exported::of(&mut Books::default(), 1, OPTIONS);
    assert_eq!(exported.summary, Summary::default());
    assert_eq!(
        exported.files["accounts.csv"],
        "id,created,ledger,code,balance_limit\n"
    );
    assert_eq!(exported.files.len(), FILES.len() + 1);
}

#[test]
fn a_failure_of_any_request_leaves_nothing_behind() {
    let mut books = Books::generate(0);
    Exported::of(&mut books, 1, OPTIONS);
    for failing in 1..=books.requests {
        let parent = tempfile::tempdir().unwrap();
        let destination = parent.path().join("out");
        let watched = destination.clone();
        books.requests = 0;
        books.before_request = Some(Box::new(move |_, request| {
            assert!(!watched.exists(), "the destination appears only at the end");
            if request == failing {
                Err("lost".into())
            } else {
                Ok(())
            }
        }));
        let error = export_to(&mut books, 1, OPTIONS, &destination).unwrap_err();
        assert_eq!(
            (error.code(), list(parent.path()).len()),
            ("EXP-0002", 0),
            "request {failing}"
        );
    }
}

#[test]
fn a_repeated_event_fails_the_export() {
    let mut books = Books::generate(0);
    books.entries[8] = books.entries[7];
    let parent = tempfile::tempdir().unwrap();
    let error = export_to(&mut books, 1, OPTIONS, &parent.path().join("out")).unwrap_err();
    assert_eq!(error.code(), "EXP-0002");
}

#[test]
fn an_unusable_destination_is_refused_before_the_first_request() {
    let parent = tempfile::tempdir().unwrap();
    fs::write(parent.path().join("file"), "kept").unwrap();
    fs::create_dir(parent.path().join("empty")).unwrap();
    std::os::unix::fs::symlink("nowhere", parent.path().join("link")).unwrap();
    for (name, code) in [
        ("file", "EXP-0001"),
        ("file/", "EXP-0001"),
        ("empty", "EXP-0001"),
        ("link/", "EXP-0001"),
        ("missing/out", "EXP-0003"),
    ] {
        let mut books = Books::default();
        let error = export_to(&mut books, 1, OPTIONS, &parent.path().join(name)).unwrap_err();
        assert_eq!((error.code(), books.requests), (code, 0), "{name}");
    }
    assert_eq!(list(parent.path()).len(), 3);
}

#[test]
fn files_that_appear_during_the_export_are_not_overwritten() {
    let parent = tempfile::tempdir().unwrap();
    let destination = parent.path().join("out");
    let theirs = destination.join("accounts.csv");
    let mut books = Books::generate(0);
    books.before_request = Some(Box::new(move |_, _| {
        fs::create_dir_all(theirs.parent().unwrap())?;
        Ok(fs::write(&theirs, "theirs")?)
    }));
    let error = export_to(&mut books, 1, OPTIONS, &destination).unwrap_err();
    assert_eq!(error.code(), "EXP-0001");
    assert_eq!(
        fs::read_to_string(destination.join("accounts.csv")).unwrap(),
        "theirs"
    );
    assert_eq!(list(parent.path()), ["out"]);
}
