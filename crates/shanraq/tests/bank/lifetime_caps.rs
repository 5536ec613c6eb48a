//! The test journals `LiftCaps` itself, because the bank does so only after thousands of cases.

use super::model::Bank;
use crate::support::offline::{system_request, with_shard};
use controls_state::Action;
use controls_state::privacy::PrivacyAction;
use harness::wait::eventually;

#[test]
#[ignore = "slow: runs the binary"]
fn lifted_caps_reach_every_shard_and_survive_a_restore() {
    let mut bank = Bank::start(2);
    bank.mark();
    bank.environment.while_stopped(|environment| {
        with_shard(&environment.path("data"), 0, |node| {
            let _reply = node
                .submit(system_request(Action::Privacy(PrivacyAction::LiftCaps)))
                .unwrap();
            eventually(|| node.controls().privacy().is_uncapped());
        });
    });
    bank.restore_and_replay();
    bank.check_everything();
    bank.environment.kill();
    for shard in [0, 1] {
        with_shard(&bank.environment.path("data"), shard, |node| {
            assert!(node.controls().privacy().is_uncapped(), "shard {shard}");
        });
    }
}
