//! Tests of idempotency keys across node restarts, on a real disk.

use crate::support::{open, transfers};
use ledger::{Account, AccountId, Amount, Code, CreateTransferResult, LedgerId, TransferId};
use node::{IdempotencyMarkers, Node, Reply, RequestBody, Share, SubmitError};
use tempfile::TempDir;

pub async fn submit(
    node: &Node,
    body: RequestBody,
    markers: Option<IdempotencyMarkers>,
) -> Result<Reply, SubmitError> {
    let request = crate::support::request(body);
    node.submit_for(Share::default(), request, markers.map(Into::into))
        .unwrap()
        .await
        .unwrap()
}

fn markers(key: u128, request: u128) -> Option<IdempotencyMarkers> {
    Some(IdempotencyMarkers {
        key: TransferId(1_000_000 + key),
        request: TransferId(2_000_000 + request),
    })
}

fn results(reply: Result<Reply, SubmitError>) -> Vec<CreateTransferResult> {
    match reply.unwrap() {
        Reply::Transfers(replies) => replies.iter().map(|reply| reply.result).collect(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn key_stays_bound_to_its_request_after_restarts_and_eviction() {
    use CreateTransferResult::{Created, Exists};
    let directory = TempDir::new().unwrap();
    let node = open(directory.path());
    let account = |id| Account {
        id: AccountId(id),
        ledger: LedgerId(1),
        code: Code(10),
        ..Account::default()
    };
    let accounts = fixtures::events(vec![account(1), account(2)]);
    submit(&node, RequestBody::CreateAccounts(accounts), None)
        .await
        .unwrap();
    let first = submit(&node, transfers(1..3, 5), markers(1, 1)).await;
    assert_eq!(results(first), [Created; 2]);
    let mut node = node;
    for round in 0..3 {
        let conflicting = submit(&node, transfers(1..4, 5), markers(1, 2)).await;
        assert_eq!(conflicting.unwrap_err(), SubmitError::IdempotencyKeyConflict);
        let retry = submit(&node, transfers(1..3, 5), markers(1, 1)).await;
        assert_eq!(results(retry), [Exists; 2]);
        let filler_ids = 100 + 500 * round..600 + 500 * round;
        assert_eq!(
            results(submit(&node, transfers(filler_ids, 0), None).await),
            [Created; 500]
        );
        tokio::task::spawn_blocking(move || node.stop()).await.unwrap();
        node = open(directory.path());
    }
    let credit_accounts = node.accounts(vec![AccountId(2)]).await.unwrap();
    assert_eq!(credit_accounts[0].account.balances.credits_posted, Amount(10));
    tokio::task::spawn_blocking(move || node.stop()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_assigned_number_fails_the_precondition_that_its_account_is_missing() {
    let directory = TempDir::new().unwrap();
    let node = open(directory.path());
    submit(&node, RequestBody::ActivateRules(ledger::RULES_VERSION), None)
        .await
        .unwrap();
    let entry = records::NumberEntry {
        account: AccountId(1),
        hash: 7,
        number: node.encrypt_account_number("C1"),
    };
    submit(
        &node,
        RequestBody::PutDocuments(vec![entry.into_document()]),
        None,
    )
    .await
    .unwrap();
    for (hash, expected) in [(7, Some(SubmitError::PreconditionFailed)), (8, None)] {
        let request = crate::support::request(transfers(1..2, 1));
        let preconditions = node::Preconditions {
            missing_accounts: vec![AccountId(hash)],
            ..Default::default()
        };
        let reply = node.submit_for(Share::default(), request, Some(preconditions));
        assert_eq!(reply.unwrap().await.unwrap().err(), expected);
    }
}
