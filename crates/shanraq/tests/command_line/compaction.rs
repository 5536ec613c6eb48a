//! Tests that a standalone node compacts its journal while it serves.

use crate::command_line::backups::ArchiveFixture;
use harness::wait::wait_until;

#[test]
#[ignore = "slow: runs the binary"]
fn a_compacted_ledger_verifies_and_starts() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve_with("data", "[node]\nsegment_bytes = 8192\n");
    for id in [1, 2] {
        node.run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
    }
    for id in 1..=8 {
        node.run_ok(&format!(
            "transfer create --id {id} --debit 1 --credit 2 --ledger 1 --code 1 --amount 1"
        ));
    }
    let first_segment = fixture.path("data/journal/00000000000000000001.segment");
    wait_until("the first segment is compacted", || {
        first_segment.metadata().unwrap().len() < 8192
    });
    drop(node);
    assert_eq!(fixture.verified_balance("data"), 8);
}
