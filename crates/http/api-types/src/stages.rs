//! The stages of a request, as spans, logs and diagnostics name them.

/// A phase of request processing. [`Stage::waits_for`] describes each one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Admit,
    Receive,
    Confirm,
    Forward,
    Read,
    Decide,
    Queue,
    Apply,
    Block,
    Commit,
    Copies,
    Unanswered,
    Reply,
}

/// The stage names in order. Log fields use them with an `_ms` suffix.
pub fn stage_names() -> impl Iterator<Item = &'static str> {
    Stage::ALL.into_iter().map(Stage::name)
}

impl Stage {
    pub const ALL: [Self; 13] = [
        Self::Admit,
        Self::Receive,
        Self::Confirm,
        Self::Forward,
        Self::Read,
        Self::Decide,
        Self::Queue,
        Self::Apply,
        Self::Block,
        Self::Commit,
        Self::Copies,
        Self::Unanswered,
        Self::Reply,
    ];

    /// The name in spans and logs. It must never change, because nodes of other versions parse it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Admit => "admit",
            Self::Receive => "receive",
            Self::Confirm => "confirm",
            Self::Forward => "forward",
            Self::Read => "read",
            Self::Decide => "decide",
            Self::Queue => "queue",
            Self::Apply => "apply",
            Self::Block => "block",
            Self::Commit => "commit",
            Self::Copies => "copies",
            Self::Unanswered => "unanswered",
            Self::Reply => "reply",
        }
    }

    /// A human-readable description of what a request waits for in this stage.
    pub fn waits_for(self) -> &'static str {
        match self {
            Self::Admit => "authentication of the caller",
            Self::Receive => "the client to send the request",
            Self::Confirm => "a majority of members to confirm that this node is still the writer",
            Self::Forward => "the writer, or the network to it",
            Self::Read => "a read of the ledger's state or history",
            Self::Decide => "parsing and authorization of the request",
            Self::Queue => "earlier requests in the queue",
            Self::Apply => "the ledger to apply the request",
            Self::Block => "the previous block to become durable",
            Self::Commit => "the journal to make the block durable",
            Self::Copies => "replication of the block to a standby",
            Self::Unanswered => "the ledger, until the deadline passed; see the log entries about blocks",
            Self::Reply => "the response to be written",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|stage| stage.name() == name)
    }
}
