//! The calls over REST, references over gRPC, several addresses, and a node with a small size limit.

use super::{Fixture, LONG_TIMEOUT, transfer};
use api::ApiConfig;
use ledger::{
    AccountId, Amount, Code, CreateTransferResult, LedgerId, Posting, Side, TransactionHead, TransferFlags,
    TransferId,
};
use shanraq_client::money::{Details, FollowUp, LegAmount, NewTransaction, Party, PaymentDetails};
use shanraq_client::{Client, RequestError};
use tokio::net::{TcpListener, TcpSocket};

#[tokio::test(flavor = "multi_thread")]
async fn a_held_order_is_captured_refunded_and_found_by_its_reference() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let client = &fixture.client;
    let posting = |account, side, amount| Posting {
        account: AccountId(account),
        ledger: LedgerId(1),
        side,
        amount: Amount(amount),
    };
    let mut order = NewTransaction {
        head: TransactionHead {
            code: Code(1),
            ..TransactionHead::default()
        },
        postings: vec![
            posting(1, Side::Debit, 100),
            posting(2, Side::Credit, 90),
            posting(3, Side::Credit, 10),
        ],
        hold_timeout_s: Some(0),
        details: Details {
            payment: PaymentDetails {
                creditor: Some(Party {
                    name: Some("Alder Supplies".to_owned()),
                    ..Party::default()
                }),
                remittance: Some("Two lamps".to_owned()),
                ..PaymentDetails::default()
            },
            accounting_date: None,
            reference: Some("order 7".to_owned()),
            metadata: None,
            idempotency_key: Some("checkout-7".to_owned()),
        },
    };
    let mut events = client.events(Some("now"), &[]).await.unwrap();
    assert!(client.preview_transaction(&order).await.unwrap().accepted);
    let held = client.book_transaction(&order).await.unwrap();
    assert!(client.book_transaction(&order).await.unwrap().repeated);
    assert_eq!(
        events.next().await.unwrap().data.transfer.unwrap().id,
        held.leg_ids[0]
    );
    order.head.code = Code(2);
    let changed = client.book_transaction(&order).await;
    assert!(matches!(changed, Err(RequestError::Conflict(_))), "{changed:?}");

    client
        .capture_transaction(held.id, None, &FollowUp::new(20))
        .await
        .unwrap();
    let refund = async |id: u128, amount: u128| {
        let amounts = [LegAmount {
            leg: held.leg_ids[0],
            amount: Amount(amount),
        }];
        client
            .refund_transaction(held.id, Some(amounts.as_slice()), &FollowUp::new(id))
            .await
    };
    refund(21, 5).await.unwrap();
    let excessive = refund(22, 90).await;
    assert!(
        matches!(excessive, Err(RequestError::Refused(_))),
        "{excessive:?}"
    );
    client
        .reverse_transaction(held.id, &FollowUp::new(23))
        .await
        .unwrap();
    let found = client.payments_with_reference("order 7", None).await.unwrap();
    assert_eq!(found.items[0].state, "refunded");
    assert_eq!(found.items[0].legs[0].payment, order.details.payment);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_with_a_reference_is_booked_once_over_grpc() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let mut chain = vec![transfer(1), transfer(2)];
    chain[0].flags = TransferFlags::LINKED;
    for expected in [CreateTransferResult::Created, CreateTransferResult::Exists] {
        let metadata = vec![(1, r#"{"a":1}"#.to_owned())];
        let replies = fixture
            .client
            .submit_transfers_with_reference(chain.clone(), "№ 7", metadata)
            .await
            .unwrap();
        assert!(replies.iter().all(|it| it.result == expected), "{replies:?}");
    }
    let payment = fixture.client.payment(TransferId(1)).await.unwrap();
    assert_eq!(payment.legs[0].reference.as_deref(), Some("№ 7"));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_call_moves_on_from_an_address_that_is_down() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let addresses = format!("{}, {}", closed.local_addr().unwrap(), fixture.endpoint);
    let fresh = async || {
        Client::connect(&addresses)
            .await
            .unwrap()
            .with_timeout(LONG_TIMEOUT)
    };
    fresh().await.transfer(transfer(1)).await.unwrap();
    fresh()
        .await
        .book(&transfer(2), &Details::default())
        .await
        .unwrap();
    let totals = fresh().await.balance(AccountId(2), None).await.unwrap();
    assert_eq!(totals.credits_posted, Amount(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_shrink_to_the_size_that_the_node_accepts() {
    let fixture = Fixture::with_accounts(LONG_TIMEOUT).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let config = ApiConfig {
        max_request_bytes: 2_048,
        ..ApiConfig::default()
    };
    tokio::spawn(api::serve(
        admin_api::complete_api(),
        fixture.node.clone(),
        listener,
        config,
        std::future::pending(),
    ));
    let client = Client::connect(&address)
        .await
        .unwrap()
        .with_timeout(LONG_TIMEOUT);
    let calls = (1..=200).map(|id| client.transfer(transfer(id)));
    futures::future::try_join_all(calls).await.unwrap();
    let totals = client.balance(AccountId(2), None).await.unwrap();
    assert_eq!(totals.credits_posted, Amount(200));
}
