//! Tests of what the sequencer does with freezes and hits.

use crate::keys::submit;
use crate::support::{open, transfers, two_accounts};
use controls_state::compliance::{ComplianceAction, Finding, ListSummary, Target};
use ledger::{AccountId, CreateTransferResult};
use node::{Node, Preconditions, Reply, RequestBody, Screened, Share, SubmitError};
use tempfile::TempDir;

/// A node with the accounts 1 and 2, after these actions.
async fn node_after(directory: &TempDir, actions: impl IntoIterator<Item = ComplianceAction>) -> Node {
    let node = open(directory.path());
    let setup = [RequestBody::ActivateRules(ledger::RULES_VERSION), two_accounts()];
    let commands = actions
        .into_iter()
        .map(|it| controls_state::Command::new(0, controls_state::Action::Compliance(it)));
    for body in setup
        .into_iter()
        .chain(commands.map(|it| RequestBody::Controls(it.into())))
    {
        submit(&node, body, None).await.unwrap();
    }
    node
}

async fn pay_twice(node: &Node, preconditions: Preconditions) -> Result<Reply, SubmitError> {
    let request = crate::support::request(transfers(1..3, 1));
    node.submit_for(Share::default(), request, Some(preconditions))
        .unwrap()
        .await
        .unwrap()
}

#[tokio::test]
async fn a_freeze_outdates_a_request_that_relies_on_its_absence() {
    let directory = TempDir::new().unwrap();
    let node = node_after(
        &directory,
        [ComplianceAction::Freeze {
            account: 7,
            reason: "court order".to_owned(),
            is_added: false,
        }],
    )
    .await;
    for (account, expected) in [(7, Some(SubmitError::PreconditionFailed)), (8, None)] {
        let preconditions = Preconditions {
            unfrozen_accounts: vec![AccountId(account)],
            ..Preconditions::default()
        };
        assert_eq!(pay_twice(&node, preconditions).await.err(), expected);
    }
}

#[tokio::test]
async fn beyond_the_memory_for_cases_a_hit_still_gets_a_case_and_a_rescreen_still_freezes() {
    let hit = |id: u128| Finding {
        key: id.to_string(),
        ..Finding::refusal(id)
    };
    let list = ListSummary {
        source: "custom".to_owned(),
        published: None,
        entries: 1,
        names: 1,
        sha256: String::new(),
        retained: None,
    };
    let import = ComplianceAction::ImportList {
        list,
        salt: "salt".to_owned(),
        is_forced: false,
    };
    let directory = TempDir::new().unwrap();
    let node = node_after(
        &directory,
        [import, ComplianceAction::Record((10..100_010).map(hit).collect())],
    )
    .await;
    let screened = Some(Screened {
        revision: 1,
        findings: vec![hit(1)],
    });
    let Ok(Reply::Transfers(replies)) = pay_twice(
        &node,
        Preconditions {
            screened,
            ..Preconditions::default()
        },
    )
    .await
    else {
        panic!("the whole batch was refused");
    };
    assert_eq!(
        [replies[0].result, replies[1].result],
        [
            CreateTransferResult::IdAlreadyFailed,
            CreateTransferResult::Created
        ]
    );
    assert_eq!(node.controls().compliance().open_case_count(), 100_001);
    assert_eq!(node.controls().compliance().open_cases_on_disk(), 1);

    let holder = ComplianceAction::Record(vec![Finding {
        target: Target::Holder(2),
        ..hit(2)
    }]);
    let command = controls_state::Command::new(0, controls_state::Action::Compliance(holder));
    submit(&node, RequestBody::Controls(command.into()), None)
        .await
        .unwrap();
    assert!(node.controls().compliance().freeze(2).is_some());
}
