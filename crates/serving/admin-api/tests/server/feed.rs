//! The change feed with `resolved`, which includes the applied form of each transfer.

use crate::grpc::{connect_with_accounts, transfer};
use crate::support::Server;
use tonic::Streaming;
use tonic::transport::Channel;
use wire::v1::ledger_client::LedgerClient;
use wire::v1::{self, CreateTransferResult, feed_entry};

const LINKED: u32 = 1;
const PENDING: u32 = 2;
const POST_PENDING: u32 = 4;
const BALANCING_DEBIT: u32 = 16;
const IMPORTED: u32 = 256;

async fn open_feed(client: &mut LedgerClient<Channel>, request: v1::FeedRequest) -> Streaming<v1::FeedBlock> {
    client.feed(request).await.unwrap().into_inner()
}

/// The next transfers in the feed.
async fn next_transfers(feed: &mut Streaming<v1::FeedBlock>) -> v1::FeedTransfers {
    loop {
        let block = feed.message().await.unwrap().unwrap();
        for entry in block.entries {
            if let Some(feed_entry::Body::Transfers(transfers)) = entry.body {
                return transfers;
            }
        }
    }
}

async fn create_transfers(
    client: &mut LedgerClient<Channel>,
    transfers: Vec<v1::Transfer>,
) -> Vec<CreateTransferResult> {
    let request = v1::CreateTransfersRequest { transfers };
    let reply = client.create_transfers(request).await.unwrap().into_inner();
    reply.results.iter().map(v1::TransferResult::result).collect()
}

/// The transfers as stored in the history.
async fn stored_transfers(client: &mut LedgerClient<Channel>, ids: &[u128]) -> Vec<v1::StoredTransfer> {
    let ids = ids.iter().map(|id| (*id).into()).collect();
    let found = client.lookup_transfers(v1::LookupRequest { ids }).await.unwrap();
    found.into_inner().transfers
}

#[tokio::test(flavor = "multi_thread")]
async fn a_capture_and_a_clamped_transfer_include_the_moved_amount_and_both_balances() {
    let server = Server::start().await;
    let mut client = connect_with_accounts(&server).await;
    let hold = v1::Transfer {
        amount: 40,
        flags: PENDING,
        user_data_64: 7,
        metadata_json: r#"{"order":1}"#.to_owned(),
        ..transfer(10)
    };
    let capture = v1::Transfer {
        id: 11,
        pending_id: 10,
        amount: 25,
        flags: POST_PENDING,
        ..v1::Transfer::default()
    };
    let missing_account = v1::Transfer {
        debit_account_id: 9,
        ..transfer(12)
    };
    let clamped = v1::Transfer {
        debit_account_id: 2,
        credit_account_id: 1,
        amount: 1_000,
        flags: BALANCING_DEBIT,
        ..transfer(13)
    };
    use CreateTransferResult::{Created, DebitAccountNotFound};
    let results = create_transfers(&mut client, vec![hold, capture, missing_account, clamped]).await;
    assert_eq!(results, [Created, Created, DebitAccountNotFound, Created]);

    let resolved_request = v1::FeedRequest {
        resolved: true,
        metadata: true,
        ..v1::FeedRequest::default()
    };
    let entry = next_transfers(&mut open_feed(&mut client, resolved_request).await).await;
    assert_eq!(entry.transfers.len(), 4, "every requested transfer appears");
    assert_eq!(entry.transfers[0].metadata_json, r#"{"order":1}"#);
    assert_eq!(
        entry.transfers[1].debit_account_id, 0,
        "the event is as requested"
    );
    assert_eq!(entry.applied, stored_transfers(&mut client, &[10, 11, 13]).await);
    let capture = entry.applied[1].transfer.as_ref().unwrap();
    let moved = (
        capture.debit_account_id,
        capture.credit_account_id,
        capture.amount,
        capture.user_data_64,
    );
    assert_eq!(moved, (1, 2, 25, 7));
    let clamped = &entry.applied[2];
    assert_eq!(
        clamped.transfer.as_ref().unwrap().amount,
        25,
        "clamped to the balance"
    );
    let credit_balances = clamped.credit_balances.unwrap();
    assert_eq!(
        (credit_balances.debits_posted, credit_balances.credits_posted),
        (25, 25)
    );

    let unresolved_entry =
        next_transfers(&mut open_feed(&mut client, v1::FeedRequest::default()).await).await;
    assert!(unresolved_entry.applied.is_empty() && unresolved_entry.transfers[0].metadata_json.is_empty());
    assert_eq!(unresolved_entry.results, entry.results);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_entry_has_its_own_applied_transfers_across_requests_chains_and_imports() {
    let server = Server::start().await;
    let mut client = connect_with_accounts(&server).await;
    let resolved_request = v1::FeedRequest {
        resolved: true,
        ..v1::FeedRequest::default()
    };
    let mut feed = open_feed(&mut client, resolved_request).await;
    // A failed chain leaves no rows, and later transfers of the same request are matched by their own
    // timestamps.
    let failing_chain = vec![
        v1::Transfer {
            flags: LINKED,
            ..transfer(20)
        },
        v1::Transfer {
            debit_account_id: 9,
            ..transfer(21)
        },
        transfer(22),
    ];
    create_transfers(&mut client, failing_chain).await;
    create_transfers(
        &mut client,
        vec![v1::Transfer {
            code: 0,
            ..transfer(23)
        }],
    )
    .await;
    create_transfers(&mut client, vec![transfer(24), transfer(22), transfer(25)]).await;
    for expected in [&[22][..], &[], &[24, 25]] {
        let entry = next_transfers(&mut feed).await;
        let expected = match expected {
            [] => Vec::new(),
            ids => stored_transfers(&mut client, ids).await,
        };
        assert_eq!(entry.applied, expected);
    }
    // Imported transfers have their own timestamps, all earlier than that of their request.
    let newest_timestamp = stored_transfers(&mut client, &[25]).await[0]
        .transfer
        .as_ref()
        .unwrap()
        .timestamp;
    let imported = |id: u64| v1::Transfer {
        flags: IMPORTED,
        timestamp: newest_timestamp + id,
        ..transfer(id)
    };
    let results = create_transfers(&mut client, vec![imported(30), imported(40)]).await;
    assert_eq!(results, [CreateTransferResult::Created; 2]);
    assert_eq!(
        next_transfers(&mut feed).await.applied,
        stored_transfers(&mut client, &[30, 40]).await
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expiry_comes_with_the_transfer_that_it_released() {
    let server = Server::start().await;
    let mut client = connect_with_accounts(&server).await;
    let hold = v1::Transfer {
        amount: 40,
        flags: PENDING,
        timeout: 1,
        ..transfer(10)
    };
    create_transfers(&mut client, vec![hold]).await;
    let resolved_request = v1::FeedRequest {
        resolved: true,
        ..v1::FeedRequest::default()
    };
    let mut feed = open_feed(&mut client, resolved_request).await;
    let expiries = loop {
        let block = feed.message().await.unwrap().unwrap();
        let mut bodies = block.entries.into_iter().filter_map(|entry| entry.body);
        if let Some(feed_entry::Body::Expiries(expiries)) = bodies.next_back() {
            break expiries;
        }
    };
    assert_eq!(expiries.pending_ids, [10.into()]);
    let released = &expiries.applied[0];
    let transfer = released.transfer.as_ref().unwrap();
    assert!(released.expired);
    assert_eq!(
        (transfer.pending_id, transfer.debit_account_id, transfer.amount),
        (10, 1, 40)
    );
    assert_eq!(released.debit_balances.unwrap().debits_pending, 0);
    server.stop().await;
}
