//! Tests that the parts of new accounts share their block.

use crate::support::{open, request, two_accounts};
use ledger::{AccountId, LedgerDescription, LedgerId};
use node::{AccountParts, Node, Preconditions, Share, SubmitError};
use records::{Collection, PutDocument};
use tempfile::TempDir;

/// Opens the accounts 1 and 2, with parts for the accounts 2 and 3.
async fn open_with_parts(
    node: &Node,
    ledgers: Vec<LedgerDescription>,
    limit: u128,
) -> Result<(), SubmitError> {
    let label = |key| PutDocument {
        collection: Collection::AccountLabels,
        key,
        value: node.encrypt_metadata(br#"{"name":"Ann"}"#),
        attachment: Default::default(),
    };
    let parts = AccountParts {
        ledgers,
        numbers: Vec::new(),
        labels: vec![label(2), label(3)],
        overdraft_limits: vec![(AccountId(2), limit), (AccountId(3), limit)],
        approval: None,
    };
    let preconditions = Preconditions {
        account_parts: Some(Box::new(parts)),
        ..Preconditions::default()
    };
    let reply = node.submit_for(Share::default(), request(two_accounts()), Some(preconditions));
    reply.unwrap().await.unwrap().map(drop)
}

#[tokio::test]
async fn only_created_accounts_get_their_parts_and_in_the_same_block() {
    let directory = TempDir::new().unwrap();
    let node = open(directory.path());
    let euro = LedgerDescription {
        ledger: LedgerId(1),
        name: String::new(),
        currency: "EUR".to_owned(),
        scale: 2,
    };
    open_with_parts(&node, vec![euro.clone()], 50).await.unwrap();
    let block = node.journal_reader().read(node.status().height).unwrap();
    let kinds = Vec::from_iter(block.entries.iter().flat_map(|it| it.command.kinds()));
    let kinds = format!("{kinds:?}");
    assert!(
        kinds.ends_with("CreateAccounts, DescribeLedger, AccountLabel, RaiseOverdraft]"),
        "{kinds}"
    );

    let described_twice = open_with_parts(&node, vec![euro], 60).await;
    assert_eq!(described_twice, Err(SubmitError::PreconditionFailed));
    open_with_parts(&node, Vec::new(), 60).await.unwrap();
    let controls = node.controls();
    assert_eq!(
        [2, 3].map(|id| controls.compliance().overdraft(id).limit),
        [50, 0]
    );
}
