//! Deliberate bugs that the simulation must detect. They live in its adapters, never in the crate.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Canary {
    /// A participant voids its reservations when the decision is late.
    ParticipantTimesOut,
    /// A message leaves before the entry that sent it is final.
    SendsBeforeFinal,
    /// A receipt leaves before the delivery is final.
    ReceiptBeforeFinal,
    /// A client is answered before the entry is final.
    AnswersBeforeFinal,
    /// A retry gets `exists` from the coordinator's ledger while participants have not booked yet.
    EarlyExists,
    /// An account is closed although it has a prepared leg.
    ClosesPinnedAccount,
    /// A post or void is applied on the hold's home shard alone.
    ResolvesHoldLocally,
    /// A hold expires without a message to the shards that hold its copies.
    SilentExpiry,
    /// A participant ignores freezes.
    ParticipantSkipsFreezes,
    /// A participant ignores limits.
    ParticipantSkipsLimits,
    /// An aborted leg still counts against its account's limit.
    KeepsLimitAfterAbort,
    /// The coordinator does not check the refund cap.
    SkipsRefundCap,
    /// A cut goes by each shard's own clock instead of the entries' timestamps.
    CutsByLocalClock,
    /// A receipt is journaled without regard to the time of the delivery.
    ReceiptWithoutTime,
}
