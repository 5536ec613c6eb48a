//! The simulation must detect each planted bug, through the invariant that the bug breaks.

use crate::simulation::canary::Canary;
use crate::simulation::faults;

/// Each canary, with a part of the violation that must be reported.
const CANARIES: &[(Canary, &str)] = &[
    (
        Canary::ParticipantTimesOut,
        "which the shard protocol had ruled out",
    ),
    (Canary::SendsBeforeFinal, "went backwards"),
    (Canary::ReceiptBeforeFinal, "went backwards"),
    (Canary::AnswersBeforeFinal, "a client was told"),
    (Canary::EarlyExists, "a client was told exists, but a shard lacks"),
    (Canary::ClosesPinnedAccount, "account_already_closed"),
    (
        Canary::ResolvesHoldLocally,
        "a client was told created, but a shard lacks",
    ),
    (Canary::SilentExpiry, "the totals of"),
    (Canary::ParticipantSkipsFreezes, "a frozen account was used"),
    (Canary::ParticipantSkipsLimits, "exceeded its limit"),
    (Canary::KeepsLimitAfterAbort, "a limit counts"),
    (Canary::SkipsRefundCap, "the refunds of"),
    (Canary::CutsByLocalClock, "a delivery without its cause"),
    (Canary::ReceiptWithoutTime, "the cut loses a message"),
];

/// `random_faults` passes these seeds without a canary.
#[test]
fn every_planted_bug_is_detected() {
    for (canary, symptom) in CANARIES {
        let detects = |seed: &u64| faults::run(*seed, Some(*canary)).is_err_and(|it| it.contains(symptom));
        let seed = (0..100).find(detects);
        println!("{canary:?}: seed {seed:?}");
        assert!(seed.is_some(), "no seed detects {canary:?} as {symptom:?}");
    }
}
