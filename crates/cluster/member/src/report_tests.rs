//! Tests that reports match the observations they are built from.

use super::*;
use journal::{ShardId, WriterId};

/// A chain with one block per given epoch. Each block's hash is derived from its height.
fn chain(epochs: &[u64]) -> Vec<Block> {
    let blocks = epochs.iter().zip(1_u64..).map(|(epoch, height)| Block {
        shard: ShardId(0),
        height: Height(height),
        epoch: *epoch,
        writer: WriterId(u128::from(*epoch)),
        timestamp: TimestampNs(height * 1_000_000),
        rules_version: 1,
        previous_hash: hash(height - 1),
        entries: Vec::new(),
        hash: hash(height),
    });
    blocks.collect()
}

fn hash(height: u64) -> BlockHash {
    BlockHash([height as u8; 32])
}

fn run_chain_check(blocks: &[Block], required_heads: &[Head], epoch: u64) -> (CheckResult, Option<Head>) {
    let mut check = ChainCheck::default();
    for block in blocks {
        check.push(block, required_heads, epoch);
    }
    check.finish(required_heads)
}

fn problem(check: &CheckResult) -> &str {
    match check {
        CheckResult::Failed { problem } => problem,
        other => panic!("expected a failure, got {other:?}"),
    }
}

fn term_start(blocks: &[Block]) -> TermStart {
    let term_first_block = Head::from_block(blocks.last().unwrap());
    TermStart {
        node: "b".into(),
        previous_head: Head::from_block(&blocks[0]),
        term_first_block,
        first_block_final_at: TimestampNs(term_first_block.timestamp.0 + 5_000_000),
        promotion_duration: Duration::from_millis(70),
        former_node: Some("a".into()),
        stepped_down: None,
        previous_primary: Some("pg1:5432".into()),
    }
}

fn primary_view(address: &str, standbys: &[(&str, bool)]) -> PrimaryView {
    let standbys = standbys.iter().map(|(name, is_streaming)| StandbyView {
        name: (*name).to_owned(),
        is_streaming: *is_streaming,
        is_synchronous: *is_streaming,
        lag_bytes: Some(0),
    });
    PrimaryView {
        address: address.into(),
        started_at: String::new(),
        clock: TimestampNs(0),
        standbys: standbys.collect(),
    }
}

fn server_names() -> Vec<String> {
    ["pg1", "pg2", "pg3"].map(str::to_owned).into()
}

const TIMEOUT: Duration = Duration::from_mins(5);
const SECOND: Duration = Duration::from_secs(1);

/// The report of a healthy failover.
fn healthy_report() -> FailoverReport {
    let blocks = chain(&[1, 1, 2]);
    let required_heads = [Head::from_block(&blocks[1]), Head::from_block(&blocks[2])];
    let (chain, former_term_head) = run_chain_check(&blocks, &required_heads, 2);
    let mut report = FailoverReport::new(&term_start(&blocks), chain, former_term_head);
    report.books = balance_check(&BalanceCheck {
        height: Height(3),
        ledger_count: 1,
        account_count: 2,
        unbalanced: Vec::new(),
    });
    let observed = primary_view("pg2:5432", &[("pg1", true), ("pg3", true)]);
    report.record_primary(summarize_primary(
        &observed,
        Some("pg1:5432".into()),
        &server_names(),
        1,
    ));
    report.followers = vec![summarize_follower("a", Some((Height(3), SECOND / 2)), Height(3))];
    report
}

#[test]
fn healthy_failover_is_complete_and_reports_both_terms() {
    let mut report = healthy_report();
    report.evaluate(&server_names(), SECOND, TIMEOUT);
    assert_eq!(
        (report.outcome, report.degraded),
        (ReportOutcome::Completed, vec![])
    );
    assert_eq!(report.reason, FailoverReason::PrimaryChanged);
    let before = report.before.unwrap();
    assert_eq!((before.epoch, before.height, before.stamped_at_ms), (1, 2, 2));
    assert_eq!((report.after.epoch, report.after.height), (2, 3));
    assert_eq!(report.gap_ms, Some(6), "from the last block at 2 ms to 8 ms");
    assert!(matches!(report.chain, CheckResult::Ok { .. }));
}

#[test]
fn every_kind_of_broken_chain_fails_the_check() {
    let intact = chain(&[1, 1, 2]);
    let required_heads = [Head::from_block(&intact[1]), Head::from_block(&intact[2])];
    let problem_after = |change: &dyn Fn(&mut Vec<Block>)| {
        let mut blocks = intact.clone();
        change(&mut blocks);
        problem(&run_chain_check(&blocks, &required_heads, 2).0).to_owned()
    };
    assert!(problem_after(&|blocks| drop(blocks.remove(1))).contains("block 1 is followed by block 3"));
    assert!(
        problem_after(&|blocks| blocks[1].previous_hash = hash(7)).contains("hash of the previous block")
    );
    assert!(problem_after(&|blocks| blocks[1].epoch = 0).contains("epoch 0 after epoch 1"));
    assert!(problem_after(&|blocks| blocks[1].writer = WriterId(9)).contains("epoch 1 after epoch 1"));
    assert!(
        problem_after(&|blocks| blocks[1].timestamp = TimestampNs(1)).contains("is not after the previous")
    );
    let replaced_block_problem = problem_after(&|blocks| {
        blocks[1].hash = hash(9);
        blocks[2].previous_hash = hash(9);
    });
    assert!(
        replaced_block_problem.contains("block 2 is not the one"),
        "{replaced_block_problem}"
    );
    assert!(problem_after(&|blocks| drop(blocks.pop())).contains("block 3 is not the one"));
    let mut unreadable = ChainCheck::default();
    unreadable.fail("the block cannot be read".to_owned());
    assert!(problem(&unreadable.finish(&required_heads).0).contains("cannot be read"));
}

#[test]
fn unbalanced_ledger_or_broken_chain_fails_the_report() {
    let unbalanced = balance_check(&BalanceCheck {
        height: Height(3),
        ledger_count: 2,
        account_count: 4,
        unbalanced: vec![ledger::LedgerId(7)],
    });
    assert!(problem(&unbalanced).contains("ledger 7 at height 3"));
    let mut report = healthy_report();
    report.books = unbalanced;
    report.evaluate(&server_names(), SECOND, TIMEOUT);
    assert_eq!(report.outcome, ReportOutcome::Failed);
    let mut report = healthy_report();
    report.chain = CheckResult::Failed {
        problem: "block 2 is missing".to_owned(),
    };
    report.evaluate(&server_names(), SECOND, TIMEOUT);
    assert_eq!(report.outcome, ReportOutcome::Failed);
    assert_eq!(report.degraded, ["the chain: block 2 is missing"]);
}

#[test]
fn degraded_cluster_keeps_the_report_open_until_the_timeout() {
    let evaluate_after = |change: &dyn Fn(&mut FailoverReport), elapsed| {
        let mut report = healthy_report();
        change(&mut report);
        report.evaluate(&server_names(), elapsed, TIMEOUT);
        let outcome = report.outcome;
        (outcome, report.degraded.join("; "))
    };
    let no_standby_streams = |report: &mut FailoverReport| {
        report.record_primary(summarize_primary(
            &primary_view("pg2:5432", &[("pg1", false)]),
            None,
            &server_names(),
            1,
        ));
    };
    let (outcome, problems) = evaluate_after(&no_standby_streams, SECOND);
    assert_eq!(outcome, ReportOutcome::Open);
    assert!(
        problems.contains("0 synchronous standbys are streaming, but a commit needs 1"),
        "{problems}"
    );
    assert!(problems.contains("pg1, pg2, pg3 are not streaming"), "{problems}");
    assert_eq!(
        evaluate_after(&no_standby_streams, TIMEOUT).0,
        ReportOutcome::StillDegraded
    );
    let one_standby_streams = |report: &mut FailoverReport| {
        report.record_primary(summarize_primary(
            &primary_view("pg2:5432", &[("pg3", true)]),
            None,
            &server_names(),
            1,
        ));
    };
    let (outcome, problems) = evaluate_after(&one_standby_streams, SECOND);
    assert_eq!(
        (outcome, problems.contains("pg1, pg2")),
        (ReportOutcome::Open, true)
    );
    let (outcome, problems) = evaluate_after(&FailoverReport::clear_primary, SECOND);
    assert_eq!(
        (outcome, problems.as_str()),
        (ReportOutcome::Open, "the primary cannot be queried")
    );
    let last_heard = |age: Option<Duration>| {
        move |report: &mut FailoverReport| {
            let last_report = age.map(|age| (Height(3), age));
            report.followers = vec![summarize_follower("a", last_report, Height(3))];
        }
    };
    assert_eq!(
        evaluate_after(&last_heard(None), SECOND).1,
        "node a is not responding"
    );
    assert_eq!(
        evaluate_after(&last_heard(Some(4 * SECOND)), 60 * SECOND).0,
        ReportOutcome::Open
    );
    let stale_response_outcome = evaluate_after(&last_heard(Some(2 * SECOND)), SECOND).0;
    assert_eq!(
        stale_response_outcome,
        ReportOutcome::Open,
        "the response predates the term"
    );
    let lagging_follower = |report: &mut FailoverReport| {
        report.followers = vec![summarize_follower(
            "a",
            Some((Height(3), SECOND / 2)),
            Height(3_003),
        )];
    };
    assert_eq!(
        evaluate_after(&lagging_follower, SECOND).1,
        "node a is 3000 blocks behind"
    );
}

#[test]
fn reason_follows_from_the_former_writers_resignation_record() {
    let blocks = chain(&[1, 2]);
    let ok = || CheckResult::Ok { seen: String::new() };
    let reason = |stepped_down, former: Option<&str>| {
        let term_start = TermStart {
            stepped_down,
            former_node: former.map(str::to_owned),
            ..term_start(&blocks)
        };
        FailoverReport::new(&term_start, ok(), Some(Head::from_block(&blocks[0]))).reason
    };
    assert_eq!(reason(Some(false), Some("a")), FailoverReason::HandedOver);
    assert_eq!(reason(Some(true), Some("a")), FailoverReason::SteppedDown);
    assert_eq!(reason(None, Some("a")), FailoverReason::LeaseLost);
    assert_eq!(reason(None, None), FailoverReason::Unknown);
    let first_term_report = FailoverReport::new(&term_start(&blocks), ok(), None);
    assert_eq!(
        (first_term_report.reason, first_term_report.gap_ms),
        (FailoverReason::FirstTerm, None)
    );
}

#[test]
fn standbys_outside_the_topology_do_not_restore_the_quorum() {
    let observed = primary_view("pg2:5432", &[("backup", true), ("pg1", false)]);
    let primary = summarize_primary(&observed, None, &server_names(), 1);
    assert!(!primary.quorum_restored);
    assert_eq!(primary.standbys.len(), 1);
}
