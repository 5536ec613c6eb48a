//! Tests the client against a real node, through a proxy that can drop responses and cut connections.

mod money;

use api::ApiConfig;
use ledger::{
    Account, AccountId, Amount, Code, CreateAccountResult, CreateTransferResult, DescribeLedgerResult,
    Height, LedgerDescription, LedgerId, Posting, Side, TransactionHead, TransactionOutcome, Transfer,
    TransferFlags, TransferId,
};
use node::{Node, NodeOptions};
use shanraq_client::{Change, Client, Error, Options, Query, Sides};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// How the proxy treats traffic.
#[derive(Clone, Copy, PartialEq)]
enum ProxyMode {
    Forward,
    /// Requests reach the server, but responses are dropped.
    DropResponses,
    /// Nothing gets through, and open connections break.
    Disconnect,
}

struct Fixture {
    node: Node,
    client: Client,
    endpoint: String,
    proxy_mode: watch::Sender<ProxyMode>,
    open_connections: watch::Receiver<usize>,
    _directory: TempDir,
}

impl Drop for Fixture {
    fn drop(&mut self) {
        // Stop the node before its directory is deleted.
        self.node.stop();
    }
}

impl Fixture {
    async fn new(timeout: Duration) -> Self {
        Self::with_options(timeout, |_| {}).await
    }

    async fn with_options(timeout: Duration, configure: impl FnOnce(&mut NodeOptions)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut options = NodeOptions::new(directory.path());
        options.disk_reserve_bytes = 1 << 20;
        // Each node preallocates its first segments; small segments keep parallel tests from saturating the
        // disk.
        options.segment_bytes = 1 << 20;
        configure(&mut options);
        let node = Node::open(&options, |_, _| {}).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = listener.local_addr().unwrap();
        tokio::spawn(api::serve(
            admin_api::complete_api(),
            node.clone(),
            listener,
            ApiConfig::default(),
            std::future::pending(),
        ));
        let (proxy_mode, mode) = watch::channel(ProxyMode::Forward);
        let (address, open_connections) = start_proxy(server, mode).await;
        let endpoint = format!("http://{address}");
        let options = Options {
            timeout,
            ..Options::default()
        };
        let client = Client::connect_with(&endpoint, options).await.unwrap();
        Self {
            node,
            client,
            endpoint,
            proxy_mode,
            open_connections,
            _directory: directory,
        }
    }

    async fn with_accounts(timeout: Duration) -> Self {
        let fixture = Self::new(timeout).await;
        let replies = fixture
            .client
            .submit_accounts((1..=3).map(account).collect())
            .await
            .unwrap();
        assert!(
            replies
                .iter()
                .all(|reply| reply.result == CreateAccountResult::Created)
        );
        fixture
    }

    /// A client that has never been connected.
    async fn fresh_client(&self, timeout: Duration) -> Client {
        let options = Options {
            timeout,
            ..Options::default()
        };
        Client::connect_with(&self.endpoint, options).await.unwrap()
    }

    /// Breaks every connection, then switches the proxy to `next_mode`.
    async fn cut_connections(&mut self, next_mode: ProxyMode) {
        self.proxy_mode.send_replace(ProxyMode::Disconnect);
        self.open_connections.wait_for(|open| *open == 0).await.unwrap();
        self.proxy_mode.send_replace(next_mode);
    }

    /// Waits until the node has applied the transfer, regardless of what the client received.
    async fn wait_until_applied(&self, id: u128) {
        while self
            .node
            .transfers(vec![TransferId(id)])
            .await
            .unwrap()
            .is_empty()
        {
            tokio::task::yield_now().await;
        }
    }
}

async fn start_proxy(
    server: SocketAddr,
    mode: watch::Receiver<ProxyMode>,
) -> (SocketAddr, watch::Receiver<usize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (connection_count, open_connections) = watch::channel(0);
    let connection_count = Arc::new(connection_count);
    tokio::spawn(async move {
        loop {
            let (client, _) = listener.accept().await.unwrap();
            let (mode, connection_count) = (mode.clone(), connection_count.clone());
            if *mode.borrow() == ProxyMode::Disconnect {
                continue;
            }
            connection_count.send_modify(|open| *open += 1);
            tokio::spawn(async move {
                forward(client, server, mode).await;
                connection_count.send_modify(|open| *open -= 1);
            });
        }
    });
    (address, open_connections)
}

async fn forward(client: TcpStream, server: SocketAddr, mut mode: watch::Receiver<ProxyMode>) {
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = TcpStream::connect(server).await.unwrap().into_split();
    let requests = async {
        tokio::io::copy(&mut from_client, &mut to_server)
            .await
            .map(|_| ())
    };
    let current_mode = mode.clone();
    let responses = async {
        let mut buffer = vec![0; 1 << 16];
        loop {
            let count = from_server.read(&mut buffer).await?;
            if count == 0 {
                return std::io::Result::Ok(());
            }
            if *current_mode.borrow() == ProxyMode::Forward {
                to_client.write_all(&buffer[..count]).await?;
            }
        }
    };
    tokio::select! {
        _ = requests => {}
        _ = responses => {}
        _ = mode.wait_for(|mode| *mode == ProxyMode::Disconnect) => {}
    }
}

fn account(id: u128) -> Account {
    Account {
        id: AccountId(id),
        ledger: LedgerId(1),
        code: Code(1),
        ..Account::default()
    }
}

fn transfer(id: u128) -> Transfer {
    Transfer {
        id: TransferId(id),
        debit_account_id: AccountId(1),
        credit_account_id: AccountId(2),
        amount: Amount(1),
        ledger: LedgerId(1),
        code: Code(1),
        ..Transfer::default()
    }
}

/// Longer than any disk stall observed on a busy machine.
const LONG_TIMEOUT: Duration = Duration::from_secs(280);
const SHORT_TIMEOUT: Duration = Duration::from_millis(300);

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_calls_are_batched_and_each_gets_its_own_result() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let calls = (1..=2_000u128).map(|id| {
        let client = fixture.client.clone();
        // Every tenth transfer names an account that does not exist.
        let debit = if id % 10 == 0 { 99 } else { 1 };
        tokio::spawn(async move {
            let request = Transfer {
                debit_account_id: AccountId(debit),
                ..transfer(id)
            };
            (id, client.transfer(request).await.unwrap().result)
        })
    });
    for call in calls.collect::<Vec<_>>() {
        let (id, result) = call.await.unwrap();
        let account_is_missing = id % 10 == 0;
        let expected = if account_is_missing {
            CreateTransferResult::DebitAccountNotFound
        } else {
            CreateTransferResult::Created
        };
        assert_eq!(result, expected, "transfer {id}");
    }
    let balances = fixture.client.balance(AccountId(2), None).await.unwrap();
    assert_eq!(balances.credits_posted, Amount(1_800));
    let blocks = fixture.node.status().height.0;
    assert!(
        blocks < 1_000,
        "2000 calls produced {blocks} blocks, so they were not batched"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_whose_response_was_lost_is_applied_once_and_reported_as_existing() {
    let mut fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    fixture.proxy_mode.send_replace(ProxyMode::DropResponses);
    let call = tokio::spawn({
        let client = fixture.client.clone();
        async move { client.transfer(transfer(7)).await }
    });
    fixture.wait_until_applied(7).await;
    fixture.cut_connections(ProxyMode::Forward).await;
    let reply = call.await.unwrap().unwrap();
    assert_eq!(reply.result, CreateTransferResult::Exists);
    assert_eq!(reply.credit.credits_posted, Amount(1));
    assert_eq!(
        fixture
            .client
            .balance(AccountId(2), None)
            .await
            .unwrap()
            .credits_posted,
        Amount(1)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_whose_response_was_lost_is_reported_as_existing_for_all_its_events() {
    let mut fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let linked = |id| Transfer {
        flags: TransferFlags::LINKED,
        ..transfer(id)
    };
    fixture.proxy_mode.send_replace(ProxyMode::DropResponses);
    let call = tokio::spawn({
        let client = fixture.client.clone();
        async move {
            client
                .submit_transfers(vec![transfer(10), linked(11), linked(12), transfer(13)])
                .await
        }
    });
    fixture.wait_until_applied(13).await;
    fixture.cut_connections(ProxyMode::Forward).await;
    let replies = call.await.unwrap().unwrap();
    let stored = fixture
        .client
        .lookup_transfers(&[10, 11, 12, 13].map(TransferId))
        .await
        .unwrap();
    for (reply, record) in replies.iter().zip(&stored) {
        assert_eq!(reply.result, CreateTransferResult::Exists);
        assert_eq!(reply.timestamp, record.transfer.timestamp);
        assert_eq!(reply.credit.credits_posted, Amount(4));
    }
    assert_eq!((replies.len(), stored.len()), (4, 4));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_replayed_through_another_client_is_reported_as_existing() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let linked = Transfer {
        flags: TransferFlags::LINKED,
        ..transfer(10)
    };
    let chain = vec![linked, transfer(11)];
    fixture.client.submit_transfers(chain.clone()).await.unwrap();
    let other_client = Client::connect(&fixture.endpoint).await.unwrap();
    let replies = other_client.submit_transfers(chain).await.unwrap();
    let results: Vec<_> = replies.iter().map(|reply| reply.result).collect();
    assert_eq!(results, [CreateTransferResult::Exists; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_the_deadline_a_sent_transfer_is_unknown_and_an_unsent_one_is_not_done() {
    let mut fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let short_timeout_client = fixture.client.with_timeout(SHORT_TIMEOUT);
    fixture.proxy_mode.send_replace(ProxyMode::DropResponses);
    assert_eq!(
        short_timeout_client.transfer(transfer(1)).await,
        Err(Error::Unknown)
    );
    assert_eq!(
        short_timeout_client.submit_transfers(vec![transfer(2)]).await,
        Err(Error::Unknown)
    );
    fixture.cut_connections(ProxyMode::Disconnect).await;
    // Use a new client, because the old one may not have noticed yet that its connection is gone.
    let fresh_client = fixture.fresh_client(SHORT_TIMEOUT).await;
    let result = fresh_client.transfer(transfer(3)).await;
    assert!(matches!(result, Err(Error::NotDone(_))), "{result:?}");
    fixture.proxy_mode.send_replace(ProxyMode::Forward);
    assert_eq!(
        fixture.client.transfer(transfer(4)).await.unwrap().result,
        CreateTransferResult::Created
    );
    assert_eq!(
        fixture.client.lookup_transfers(&[TransferId(3)]).await.unwrap(),
        [],
        "a transfer reported as not done must not be applied later"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overloaded_node_is_retried_until_the_deadline_and_nothing_is_applied() {
    let fixture = Fixture::with_options(SHORT_TIMEOUT, |options| options.queue_requests_max = 0).await;
    // If the last retry is in flight at the deadline, the outcome is unknown. Loop until it is a definite
    // failure.
    let reason = loop {
        match fixture.client.submit_accounts(vec![account(1)]).await {
            Err(Error::NotDone(reason)) if reason.contains("overloaded") => break reason,
            Err(Error::Unknown | Error::NotDone(_)) => {}
            other => panic!("{other:?}"),
        }
    };
    assert!(reason.contains("nothing was done"), "{reason}");
    assert_eq!(
        fixture
            .client
            .with_timeout(LONG_TIMEOUT)
            .lookup_accounts(&[AccountId(1)])
            .await
            .unwrap(),
        []
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_request_is_rejected_immediately() {
    let fixture = Fixture::new(LONG_TIMEOUT).await;
    let metadata = vec![(0, "[]".to_owned())];
    let result = fixture
        .client
        .submit_accounts_with_metadata(vec![account(1)], metadata)
        .await;
    let Err(Error::Invalid(reason)) = result else {
        panic!("{result:?}")
    };
    assert!(reason.starts_with("accounts[0].metadata_json: "), "{reason}");
    let query = Query {
        limit: 0,
        ..Query::default()
    };
    assert!(matches!(
        fixture.client.query_accounts(&query).await,
        Err(Error::Invalid(_))
    ));
    let missing = fixture.client.balance(AccountId(9), None).await;
    assert!(matches!(missing, Err(Error::NotFound(_))), "{missing:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_oversized_request_fails_without_breaking_the_stream() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let transfers: Vec<_> = (1..=3_000).map(transfer).collect();
    let metadata = |bytes: usize| format!(r#"{{"a":"{}"}}"#, "x".repeat(bytes));
    let all_metadata = (0..3_000).map(|index| (index, metadata(4_000))).collect();
    let client = &fixture.client;
    let (oversized_result, small_result) = tokio::join!(
        client.submit_transfers_with_metadata(transfers, all_metadata),
        client.transfer(transfer(1))
    );
    let Err(Error::Invalid(reason)) = oversized_result else {
        panic!(
            "the request was accepted: {:?}",
            oversized_result.map(|replies| replies.len())
        )
    };
    assert!(reason.contains("8388608"), "{reason}");
    assert_eq!(small_result.unwrap().result, CreateTransferResult::Created);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_written_is_read_back() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let metadata = vec![(1, r#"{ "note": "x" }"#.to_owned())];
    fixture
        .client
        .submit_transfers_with_metadata(vec![transfer(1), transfer(2)], metadata)
        .await
        .unwrap();
    let found = fixture
        .client
        .lookup_transfers(&[TransferId(2), TransferId(9), TransferId(1)])
        .await
        .unwrap();
    assert_eq!(found.len(), 2);
    assert_eq!(found[0].metadata_json.as_deref(), Some(r#"{"note":"x"}"#));
    assert_eq!(
        found[1].transfer,
        Transfer {
            timestamp: found[1].transfer.timestamp,
            ..transfer(1)
        }
    );

    let account_filter = Sides {
        account: AccountId(1),
        debits: true,
        credits: false,
    };
    let mut query = Query {
        of: Some(account_filter),
        limit: 1,
        oldest_first: true,
        ..Query::default()
    };
    let first_page = fixture.client.query_transfers(&query).await.unwrap();
    query.page = first_page.next_page;
    let second_page = fixture.client.query_transfers(&query).await.unwrap();
    let ids = [first_page.items[0].transfer.id, second_page.items[0].transfer.id];
    assert_eq!(ids, [TransferId(1), TransferId(2)]);

    let first_timestamp = first_page.items[0].transfer.timestamp;
    let past_balances = fixture
        .client
        .balance(AccountId(2), Some(first_timestamp))
        .await
        .unwrap();
    assert_eq!(past_balances.credits_posted, Amount(1));
    let trial_balance = fixture.client.trial_balance(LedgerId(1)).await.unwrap();
    assert_eq!(
        (trial_balance.accounts, trial_balance.totals.debits_posted),
        (3, Amount(2))
    );
}

fn transaction_head(id: u128) -> TransactionHead {
    TransactionHead {
        id,
        code: Code(1),
        ..TransactionHead::default()
    }
}

fn debit(account: u128, amount: u128) -> Posting {
    Posting {
        account: AccountId(account),
        ledger: LedgerId(1),
        side: Side::Debit,
        amount: Amount(amount),
    }
}

fn credit(account: u128, amount: u128) -> Posting {
    Posting {
        side: Side::Credit,
        ..debit(account, amount)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_committed_once() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let postings = [debit(1, 5), credit(2, 3), credit(3, 2)];
    let submit = || async { fixture.client.transaction(&transaction_head(5), &postings).await };
    assert_eq!(submit().await.unwrap(), TransactionOutcome::Committed);
    assert_eq!(submit().await.unwrap(), TransactionOutcome::AlreadyCommitted);
    let legs = fixture.client.transaction_legs(5).await.unwrap();
    let marks: Vec<_> = legs.iter().map(|leg| leg.transaction_id).collect();
    assert_eq!(marks, [Some(5); 2]);
    let unbalanced = fixture
        .client
        .transaction(&transaction_head(5), &postings[..2])
        .await;
    assert!(matches!(unbalanced, Err(Error::Invalid(_))), "{unbalanced:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_different_transaction_with_a_used_id_is_rejected_even_if_its_first_transfer_matches() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let metadata = |text: &str| Some(text.to_owned());
    let submit = async |postings: &[Posting], note| {
        let client = &fixture.client;
        client
            .transaction_with_metadata(&transaction_head(5), postings, metadata(note))
            .await
            .unwrap()
    };
    let note = r#"{ "note": 1 }"#;
    let stored = [debit(1, 10), credit(2, 4), credit(3, 6)];
    assert_eq!(submit(&stored, note).await, TransactionOutcome::Committed);
    assert_eq!(submit(&stored, note).await, TransactionOutcome::AlreadyCommitted);
    let refused = |index, result| TransactionOutcome::Refused { index, result };
    use CreateTransferResult as R;
    let shares_a_leg = [debit(1, 1_000), credit(2, 4), credit(1, 996)];
    let different_account = refused(1, R::ExistsWithDifferentCreditAccountId);
    assert_eq!(submit(&shares_a_leg, note).await, different_account);
    let more_postings = [debit(1, 11), credit(2, 4), credit(3, 6), credit(2, 1)];
    let different_length = refused(1, R::ExistsWithDifferentFlags);
    assert_eq!(submit(&more_postings, note).await, different_length);
    let different_metadata = refused(0, R::ExistsWithDifferentMetadata);
    assert_eq!(submit(&stored, "{}").await, different_metadata);
    let balances = fixture.client.balance(AccountId(1), None).await.unwrap();
    assert_eq!(balances.debits_posted, Amount(10), "nothing else moved");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_with_a_reserved_id_is_rejected() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    for id in [0, u128::MAX] {
        let result = fixture
            .client
            .transaction(&transaction_head(id), &[debit(1, 5), credit(2, 5)])
            .await;
        let Err(Error::Invalid(reason)) = result else {
            panic!("{result:?}")
        };
        assert!(reason.starts_with("LGR-0015: id: "), "{reason}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replayed_chain_that_differs_from_the_stored_one_is_not_reported_as_existing() {
    let mut fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let linked = Transfer {
        flags: TransferFlags::LINKED,
        ..transfer(20)
    };
    let pending = Transfer {
        flags: TransferFlags::PENDING,
        amount: Amount(9),
        ..transfer(19)
    };
    let post = |amount| Transfer {
        id: TransferId(21),
        pending_id: TransferId(19),
        flags: TransferFlags::POST_PENDING_TRANSFER,
        amount,
        ..Transfer::default()
    };
    let stored = fixture
        .client
        .submit_transfers(vec![pending, linked, post(Amount(4))])
        .await
        .unwrap();
    assert!(
        stored
            .iter()
            .all(|reply| reply.result == CreateTransferResult::Created)
    );
    // Resend the chain with the same ids and drop the first response. The first case posts the full amount
    // instead of 4.
    for (second_event, results) in [
        (
            post(Amount::ALL),
            [
                CreateTransferResult::Exists,
                CreateTransferResult::ExistsWithDifferentAmount,
            ],
        ),
        (
            post(Amount(4)),
            [CreateTransferResult::Exists, CreateTransferResult::Exists],
        ),
    ] {
        let height = fixture.node.status().height;
        fixture.proxy_mode.send_replace(ProxyMode::DropResponses);
        let call = tokio::spawn({
            let client = fixture.client.clone();
            async move { client.submit_transfers(vec![linked, second_event]).await }
        });
        while fixture.node.status().height == height {
            tokio::task::yield_now().await;
        }
        fixture.cut_connections(ProxyMode::Forward).await;
        let replies = call.await.unwrap().unwrap();
        let actual: Vec<_> = replies.iter().map(|reply| reply.result).collect();
        assert_eq!(actual, results);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_feed_streams_every_change_in_order_from_any_height() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let description = LedgerDescription {
        ledger: LedgerId(1),
        name: "Tenge".into(),
        currency: "KZT".into(),
        scale: 2,
    };
    assert_eq!(
        fixture.client.describe_ledger(description.clone()).await.unwrap(),
        DescribeLedgerResult::Described
    );
    fixture.client.transfer(transfer(1)).await.unwrap();
    let mut feed = fixture.client.feed(Height(1)).await.unwrap();
    let mut changes = Vec::new();
    let (mut previous_hash, mut height) = ([0; 32], 0);
    while changes.len() < 4 {
        let block = feed.next().await.unwrap();
        assert_eq!(
            (block.height, block.previous_hash),
            (Height(height + 1), previous_hash)
        );
        (previous_hash, height) = (block.hash, block.height.0);
        changes.extend(block.entries.into_iter().map(|entry| entry.change));
    }
    assert_eq!(changes[0], Change::Epoch);
    let Change::Accounts(accounts) = &changes[1] else {
        panic!("{:?}", changes[1])
    };
    assert_eq!(accounts[2], (account(3), CreateAccountResult::Created));
    assert_eq!(
        changes[2],
        Change::Described(description, DescribeLedgerResult::Described)
    );
    assert_eq!(
        changes[3],
        Change::Transfers(vec![(transfer(1), CreateTransferResult::Created)])
    );
    let mut resumed_feed = fixture.client.feed(Height(height)).await.unwrap();
    assert_eq!(resumed_feed.next().await.unwrap().hash, previous_hash);
    let mut applied_feed = fixture.client.applied_feed(Height(height)).await.unwrap();
    let last_block = applied_feed.next().await.unwrap();
    assert_eq!(last_block.block.hash, previous_hash);
    let stored = fixture.client.lookup_transfers(&[TransferId(1)]).await.unwrap();
    assert_eq!(last_block.applied, stored);
}
