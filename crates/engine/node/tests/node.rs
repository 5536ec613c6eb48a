//! Tests of the node's public API on a real disk.

use crate::support::{list_files_recursively, open, options, request, stop};
use fixtures::transfer;
use history::{Filter, Order};
use ledger::{
    Account, AccountFlags, AccountId, Amount, Code, CreateAccountResult, CreateTransferResult, EventMetadata,
    Events, Height, LedgerDescription, LedgerId, RowKind, TimestampNs, Transfer, TransferFlags, TransferId,
};
use node::{
    AccountEntryFilter, Node, NodeError, NodeOptions, ReadError, Reply, Request, RequestBody, SubmitError,
    VerifyReport,
};
use std::path::Path;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

fn account(id: u128) -> Account {
    Account {
        id: AccountId(id),
        ledger: LedgerId(1),
        code: Code(10),
        ..Account::default()
    }
}

fn accounts_request(events: Vec<Account>) -> Request {
    request(RequestBody::CreateAccounts(fixtures::events(events)))
}

fn transfers_request(events: Vec<Transfer>) -> Request {
    request(RequestBody::CreateTransfers(fixtures::events(events)))
}

async fn submit_transfers(node: &Node, events: Vec<Transfer>) -> Vec<CreateTransferResult> {
    match node
        .submit_and_wait(transfers_request(events))
        .await
        .expect("the node replies")
    {
        Reply::Transfers(replies) => replies.into_iter().map(|reply| reply.result).collect(),
        other => panic!("{other:?}"),
    }
}

async fn open_with_accounts(directory: &Path) -> Node {
    let node = open(directory);
    match node
        .submit_and_wait(accounts_request(vec![account(1), account(2)]))
        .await
        .expect("the node replies")
    {
        Reply::Accounts(replies) => {
            assert!(
                replies
                    .iter()
                    .all(|reply| reply.result == CreateAccountResult::Created)
            );
        }
        other => panic!("{other:?}"),
    }
    node
}

async fn posted_totals(node: &Node) -> (u128, u128) {
    let found = node
        .accounts(vec![AccountId(1), AccountId(2)])
        .await
        .expect("the accounts are readable");
    (
        found[0].account.balances.debits_posted.0,
        found[1].account.balances.credits_posted.0,
    )
}

fn verify(directory: &Path) -> VerifyReport {
    node::verify(&options(directory), |_, _, _| {}).expect("verification runs")
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_survive_a_restart_and_verify() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    for batch in 0..20_u128 {
        let events = (0..40).map(|i| transfer(1 + batch * 40 + i, 3)).collect();
        assert!(
            submit_transfers(&node, events)
                .await
                .iter()
                .all(|result| *result == CreateTransferResult::Created)
        );
    }
    assert_eq!(posted_totals(&node).await, (2_400, 2_400));
    stop(&node);
    let node = open(directory.path());
    assert_eq!(posted_totals(&node).await, (2_400, 2_400));
    assert_eq!(
        submit_transfers(&node, vec![transfer(7, 3), transfer(7, 4)]).await,
        [
            CreateTransferResult::Exists,
            CreateTransferResult::ExistsWithDifferentAmount
        ]
    );
    let found = node
        .transfers(vec![TransferId(800), TransferId(801), TransferId(1)])
        .await
        .unwrap();
    assert_eq!(
        found
            .iter()
            .map(|view| view.row.transfer.id.0)
            .collect::<Vec<_>>(),
        [800, 1]
    );
    stop(&node);
    let report = verify(directory.path());
    assert!(report.is_ok(), "{:?}", report.problems);
    assert_eq!((report.accounts, report.rows, report.index_rows), (2, 800, 800));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_recovers_all_acknowledged_writes_without_a_clean_shutdown() {
    let directory = TempDir::new().unwrap();
    let copy = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    let events = (1..=500).map(|id| transfer(id, 2)).collect();
    submit_transfers(&node, events).await;
    // A power loss would preserve at least this much, because every acknowledged write was synced.
    copy_directory(directory.path(), copy.path());
    let reopened = open(copy.path());
    assert_eq!(posted_totals(&reopened).await, (1_000, 1_000));
    stop(&reopened);
    stop(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_or_corrupt_history_and_snapshots_are_rebuilt() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    for batch in 0..10_u128 {
        submit_transfers(&node, (0..50).map(|i| transfer(1 + batch * 50 + i, 1)).collect()).await;
    }
    stop(&node);
    std::fs::remove_dir_all(directory.path().join("history")).unwrap();
    for entry in std::fs::read_dir(directory.path().join("snapshots")).unwrap() {
        let path = entry.unwrap().path();
        let mut bytes = std::fs::read(&path).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&path, bytes).unwrap();
    }
    let node = open(directory.path());
    assert_eq!(posted_totals(&node).await, (500, 500));
    let filter = Filter {
        limit: 8_190,
        order: Order::OldestFirst,
        ..Filter::default()
    };
    let page = node.query_transfers(None, filter).await.unwrap();
    assert_eq!(page.items.len(), 500);
    assert!(
        page.items
            .windows(2)
            .all(|pair| pair[0].row.transfer.timestamp < pair[1].row.transfer.timestamp)
    );
    stop(&node);
    assert!(verify(directory.path()).is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pending_transfer_is_released_when_it_is_due_and_history_shows_it() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    let pending = Transfer {
        flags: TransferFlags::PENDING,
        timeout: 1,
        ..transfer(1, 70)
    };
    submit_transfers(&node, vec![pending]).await;
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let found = node.accounts(vec![AccountId(1)]).await.unwrap();
        if found[0].account.balances.debits_pending == Amount(0) {
            break;
        }
        assert!(
            Instant::now() < deadline,
            "the pending transfer was never released"
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let entries = Some(AccountEntryFilter {
        account: AccountId(1),
        debits: true,
        credits: false,
    });
    let page = node
        .query_transfers(
            entries,
            Filter {
                limit: 10,
                ..Filter::default()
            },
        )
        .await
        .unwrap();
    assert_eq!(
        page.items.iter().map(|view| view.row.kind).collect::<Vec<_>>(),
        [RowKind::Expired, RowKind::Applied]
    );
    let post = Transfer {
        flags: TransferFlags::POST_PENDING_TRANSFER,
        pending_id: TransferId(1),
        amount: Amount::ALL,
        ..Transfer::default()
    };
    let results = submit_transfers(
        &node,
        vec![Transfer {
            id: TransferId(2),
            ..post
        }],
    )
    .await;
    assert_eq!(results, [CreateTransferResult::PendingTransferExpired]);
    stop(&node);
    assert!(verify(directory.path()).is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn balances_are_known_as_of_any_time() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    let mut timestamps = Vec::new();
    for id in 1..=200 {
        match node
            .submit_and_wait(transfers_request(vec![transfer(id, 1)]))
            .await
            .unwrap()
        {
            Reply::Transfers(replies) => timestamps.push(replies[0].timestamp),
            other => panic!("{other:?}"),
        }
    }
    for (index, timestamp) in timestamps.iter().enumerate() {
        let balance = node.balance_at(AccountId(1), *timestamp).await.unwrap();
        assert_eq!(
            (balance.timestamp, balance.balances.debits_posted),
            (*timestamp, Amount(index as u128 + 1))
        );
    }
    let initial_balance = node
        .balance_at(AccountId(2), TimestampNs(timestamps[0].0 - 1))
        .await
        .unwrap();
    assert_eq!(initial_balance, node::BalanceAt::default());
    let missing = node.balance_at(AccountId(99), timestamps[0]).await;
    assert_eq!(missing, Err(ReadError::AccountNotFound(AccountId(99))));
    stop(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn full_queue_rejects_with_a_retry_delay_and_no_effect() {
    let directory = TempDir::new().unwrap();
    let options = NodeOptions {
        queue_requests_max: 4,
        queue_events_max: 8,
        ..options(directory.path())
    };
    let node = Node::open(&options, |_, _| {}).unwrap();
    node.submit_and_wait(accounts_request(vec![account(1), account(2)]))
        .await
        .unwrap();
    let mut rejected_ids = Vec::new();
    let mut replies = Vec::new();
    let deadline = Instant::now() + TIMEOUT;
    let mut id = 0;
    while rejected_ids.is_empty() {
        assert!(Instant::now() < deadline, "the queue of four never filled up");
        id += 1;
        match node.submit(transfers_request(vec![transfer(id, 1)])) {
            Ok(receiver) => replies.push(receiver),
            Err(SubmitError::Overloaded { retry_after }) => {
                assert!(retry_after > Duration::ZERO);
                rejected_ids.push(TransferId(id));
            }
            Err(other) => panic!("{other:?}"),
        }
    }
    let accepted_count = replies.len() as u128;
    for reply in replies {
        assert!(reply.await.unwrap().is_ok());
    }
    assert!(node.transfers(rejected_ids).await.unwrap().is_empty());
    assert_eq!(posted_totals(&node).await, (accepted_count, accepted_count));
    stop(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn request_past_its_deadline_has_no_effect() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    let expired_request = Request {
        deadline: Some(Instant::now()),
        ..transfers_request(vec![transfer(1, 1)])
    };
    let receiver = node.submit(expired_request).unwrap();
    assert_eq!(receiver.await.unwrap().unwrap_err(), SubmitError::Expired);
    assert_eq!(posted_totals(&node).await, (0, 0));
    stop(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_answers_accepted_requests_and_rejects_new_ones() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    let replies: Vec<_> = (1..=300)
        .map(|id| node.submit(transfers_request(vec![transfer(id, 1)])).unwrap())
        .collect();
    stop(&node);
    for reply in replies {
        assert!(matches!(reply.await.unwrap().unwrap(), Reply::Transfers(_)));
    }
    let rejection = node.submit(transfers_request(vec![transfer(999, 1)]));
    assert!(matches!(rejection, Err(SubmitError::Unavailable { .. })));
    let reopened = open(directory.path());
    assert_eq!(posted_totals(&reopened).await, (300, 300));
    stop(&reopened);
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_rejects_writes_but_serves_reads() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    submit_transfers(&node, vec![transfer(1, 5)]).await;
    stop(&node);
    let options = NodeOptions {
        disk_reserve_bytes: u64::MAX,
        ..options(directory.path())
    };
    let node = Node::open(&options, |_, _| {}).unwrap();
    let deadline = Instant::now() + TIMEOUT;
    while node.status().writable {
        assert!(Instant::now() < deadline, "the node never detected the full disk");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let rejection = node.submit(transfers_request(vec![transfer(2, 1)]));
    assert!(
        matches!(rejection, Err(SubmitError::StorageFull { .. })),
        "{rejection:?}"
    );
    assert_eq!(posted_totals(&node).await, (5, 5));
    stop(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_round_trips_and_is_encrypted_on_disk() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    let secret = br#"{"holder":"Aruzhan Secretova"}"#;
    let encrypted = node.encrypt_metadata(secret);
    let metadata = vec![EventMetadata {
        index: 0,
        sealed: encrypted,
    }];
    let events = Events {
        events: vec![transfer(1, 1)],
        metadata: metadata.clone(),
    };
    node.submit_and_wait(request(RequestBody::CreateTransfers(events.clone())))
        .await
        .unwrap();
    let account_events = Events {
        events: vec![account(3)],
        metadata,
    };
    node.submit_and_wait(request(RequestBody::CreateAccounts(account_events)))
        .await
        .unwrap();
    assert_eq!(
        node.transfers(vec![TransferId(1)]).await.unwrap()[0]
            .metadata
            .as_deref(),
        Some(&secret[..])
    );
    assert_eq!(
        node.accounts(vec![AccountId(3)]).await.unwrap()[0]
            .metadata
            .as_deref(),
        Some(&secret[..])
    );
    let without_metadata = Events {
        metadata: Vec::new(),
        ..events
    };
    match node
        .submit_and_wait(request(RequestBody::CreateTransfers(without_metadata)))
        .await
        .unwrap()
    {
        Reply::Transfers(replies) => {
            assert_eq!(
                replies[0].result,
                CreateTransferResult::ExistsWithDifferentMetadata
            );
        }
        other => panic!("{other:?}"),
    }
    stop(&node);
    for file in list_files_recursively(directory.path()) {
        let bytes = std::fs::read(&file).unwrap();
        let found = bytes.windows(9).any(|window| window == b"Secretova");
        assert!(!found, "{} holds plaintext", file.display());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_feed_gives_every_block_from_any_height_and_then_new_ones() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    submit_transfers(&node, vec![transfer(1, 1)]).await;
    let mut feed = node.feed(Height(0));
    let mut previous = journal::BlockHash::default();
    for height in 1..=node.status().height.0 {
        let block = feed.next().await.unwrap().unwrap();
        assert_eq!((block.height, block.previous_hash), (Height(height), previous));
        previous = block.hash;
    }
    let next_block = tokio::spawn(async move { feed.next().await });
    submit_transfers(&node, vec![transfer(2, 1)]).await;
    assert_eq!(
        next_block.await.unwrap().unwrap().unwrap().previous_hash,
        previous
    );
    stop(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trial_balance_adds_up_by_code_and_names_the_ledger() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    let description = LedgerDescription {
        ledger: LedgerId(1),
        name: "tenge".to_owned(),
        currency: "KZT".to_owned(),
        scale: 2,
    };
    node.submit_and_wait(request(RequestBody::DescribeLedger(description.clone())))
        .await
        .unwrap();
    let other_code_account = Account {
        code: Code(20),
        flags: AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS,
        ..account(3)
    };
    node.submit_and_wait(accounts_request(vec![other_code_account]))
        .await
        .unwrap();
    submit_transfers(
        &node,
        vec![
            transfer(1, 9),
            Transfer {
                credit_account_id: AccountId(3),
                ..transfer(2, 4)
            },
        ],
    )
    .await;
    let trial_balance = node.trial_balance(LedgerId(1)).await.unwrap();
    assert_eq!(
        (trial_balance.description, trial_balance.account_count),
        (description, 3)
    );
    assert_eq!(
        (
            trial_balance.totals.debits_posted,
            trial_balance.totals.credits_posted
        ),
        (Amount(13), Amount(13))
    );
    let lines: Vec<_> = trial_balance
        .by_code
        .iter()
        .map(|line| (line.code.0, line.balances.credits_posted.0))
        .collect();
    assert_eq!(lines, [(10, 9), (20, 4)]);
    assert_eq!(node.trial_balance(LedgerId(9)).await.unwrap().account_count, 0);
    stop(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_node_on_the_directory_is_refused() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    let second = Node::open(&options(directory.path()), |_, _| {});
    assert!(matches!(second.err(), Some(NodeError::Locked { .. })));
    assert!(matches!(
        node::verify(&options(directory.path()), |_, _, _| {}),
        Err(NodeError::Locked { .. })
    ));
    stop(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_finds_a_flipped_bit_in_any_block_and_a_node_refuses_to_start_on_it() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    for id in 1..=10 {
        submit_transfers(&node, vec![transfer(id, 1)]).await;
    }
    stop(&node);
    let segment = list_files_recursively(&directory.path().join("journal"))
        .into_iter()
        .find(|path| path.extension().is_some_and(|extension| extension == "segment"))
        .expect("the journal has a segment");
    let intact = std::fs::read(&segment).unwrap();
    for block in 0..node.status().height.0 as usize {
        let mut bytes = intact.clone();
        bytes[block * 4_096 + 200] ^= 4;
        std::fs::write(&segment, bytes).unwrap();
        let report = verify(directory.path());
        assert!(!report.is_ok(), "block {} is damaged", block + 1);
        assert!(
            report.problems[0].contains(&format!("height {}", block + 1)),
            "{:?}",
            report.problems
        );
    }
    let error = Node::open(&options(directory.path()), |_, _| {})
        .err()
        .expect("the node refuses to start");
    assert!(error.to_string().contains("segment"), "{error}");
}

fn copy_directory(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            std::fs::create_dir_all(&target).unwrap();
            copy_directory(&entry.path(), &target);
        } else {
            match std::fs::copy(entry.path(), &target) {
                // The running node has just renamed a derived file to its final name.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                copied => drop(copied.unwrap()),
            }
        }
    }
}

/// Each process writes fewer rows than the snapshot threshold, but together they write more.
#[tokio::test(flavor = "multi_thread")]
async fn frequent_restarts_do_not_grow_the_replay() {
    let directory = TempDir::new().expect("a temporary directory is created");
    let mut node = open_with_accounts(directory.path()).await;
    for restart in 0..8_u128 {
        let events: Vec<Transfer> = (0..60).map(|n| transfer(1_000 + restart * 60 + n, 1)).collect();
        submit_transfers(&node, events).await;
        stop(&node);
        drop(node);
        node = open(directory.path());
    }
    stop(&node);
    drop(node);
    let mut replayed = Vec::new();
    let node =
        Node::open(&options(directory.path()), |height, _| replayed.push(height)).expect("the node opens");
    let height = node.status().height;
    assert!(
        replayed.len() as u64 <= height.0 / 2,
        "{replayed:?} of {height:?}"
    );
    assert_eq!(posted_totals(&node).await, (480, 480));
    stop(&node);
}
