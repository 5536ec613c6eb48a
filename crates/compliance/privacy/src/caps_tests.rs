//! The background job's lifting of the lifetime caps, on a real node.

use super::*;
use controls_state::compliance::{CaseStep, ComplianceAction, Finding, Observation, Target};
use node::NodeOptions;

const HALF_THE_CAP: u64 = 10_000;

fn request(action: ComplianceAction) -> Request {
    Request {
        actor: ActorId(0),
        body: RequestBody::Controls(Box::new(controls_state::Command::new(
            0,
            Action::Compliance(action),
        ))),
        deadline: None,
    }
}

async fn open_and_clear(node: &Node, cases: &[u64]) {
    let finding = |case: &u64| Finding {
        kind: "structuring".to_owned(),
        key: case.to_string(),
        target: Target::Pattern,
        matches: Vec::new(),
        evidence: None,
        observation: Observation {
            at: 1,
            detail: String::new(),
            accounts: vec![1],
            transfers: Vec::new(),
            rule: None,
        },
    };
    let record = ComplianceAction::Record(cases.iter().map(finding).collect());
    node.submit_and_wait(request(record)).await.unwrap();
    let mut replies = Vec::new();
    for &case in cases {
        let clear = ComplianceAction::UpdateCase {
            case,
            step: CaseStep::Clear,
            note: None,
            observation_count: None,
        };
        replies.push(node.submit(request(clear)).unwrap());
    }
    for reply in replies {
        reply.await.unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_job_lifts_the_caps_once_when_half_of_one_is_used() {
    let directory = tempfile::tempdir().unwrap();
    let options = NodeOptions {
        disk_reserve_bytes: 0,
        ..NodeOptions::new(directory.path())
    };
    let node = Node::open(&options, |_, _| {}).unwrap();
    let service = Service::new(node.clone());
    let mut progress = destruction::Progress::default();
    let cases: Vec<u64> = (1..HALF_THE_CAP).collect();
    for batch in cases.chunks(250) {
        open_and_clear(&node, batch).await;
    }
    service.run_once(&mut progress).await.unwrap();
    assert!(node.controls().privacy().is_unused());

    open_and_clear(&node, &[HALF_THE_CAP]).await;
    assert!(node.controls().is_near_a_cap());
    for _ in 0..2 {
        service.run_once(&mut progress).await.unwrap();
        assert!(!node.controls().is_near_a_cap());
        assert_eq!(node.controls().privacy().revision(), 1);
    }
    assert_eq!(node.controls().compliance().case(1).unwrap().finding_key(), "1");
    tokio::task::block_in_place(|| node.stop());
}
