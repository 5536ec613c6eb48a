//! Every kind of problem that a node reports. `docs/runbooks/problems.md` has a row for each.

use super::Effect::{FailsCheck, Reported, StopsWrites};
use super::ProblemKind;

pub const JOURNAL_LOST: ProblemKind = ProblemKind {
    code: "NOD-0040",
    title: "the journal was deleted, replaced or unmounted",
    effect: StopsWrites("journal"),
    grace_s: 0,
    remedy: "Put the same files back. Otherwise keep the node running, and follow docs/runbooks/problems.md.",
};

pub const SUPERSEDED: ProblemKind = ProblemKind {
    code: "NOD-0041",
    title: "a restored or copied ledger has replaced this one",
    effect: StopsWrites("timeline"),
    grace_s: 0,
    remedy: "Stop this node, and use the other ledger. To abandon that one instead, run `shanraq backup reclaim --dir DIRECTORY --to ARCHIVE`.",
};

pub const CLOCK_JUMPED: ProblemKind = ProblemKind {
    code: "NOD-0010",
    title: "the ledger does not follow the system clock",
    effect: FailsCheck("clock"),
    grace_s: 0,
    remedy: "Correct the system clock. If it is right, run `shanraq node confirm-clock`.",
};

pub const HEAD_IN_FUTURE: ProblemKind = ProblemKind {
    code: "NOD-0042",
    title: "the journal is ahead of the system clock",
    effect: FailsCheck("clock"),
    grace_s: 0,
    remedy: "Correct the system clock. If it is right, restore the ledger to before the jump and replay; see docs/runbooks/clocks.md.",
};

pub const STORAGE_FULL: ProblemKind = ProblemKind {
    code: "NOD-0013",
    title: "storage is full",
    effect: Reported,
    grace_s: 0,
    remedy: "Free disk space; see docs/runbooks/disk-full.md.",
};

pub const DISK_FAILING: ProblemKind = ProblemKind {
    code: "NOD-0043",
    title: "the data directory fails",
    effect: FailsCheck("disk"),
    grace_s: 0,
    remedy: "Check its disk, its mount and its permissions.",
};

pub const HEAD_UNREADABLE: ProblemKind = ProblemKind {
    code: "NOD-0044",
    title: "the newest blocks cannot be read",
    effect: FailsCheck("chain"),
    grace_s: 10,
    remedy: "Check the journal's disk or database.",
};

pub const SEGMENT_DAMAGED: ProblemKind = ProblemKind {
    code: "NOD-0045",
    title: "the journal is damaged",
    effect: FailsCheck("chain"),
    grace_s: 0,
    remedy: "Make the archive available to the node. Without one, put back a copy of the file, or restore the ledger.",
};

pub const LAGGING: ProblemKind = ProblemKind {
    code: "NOD-0046",
    title: "the node is behind",
    effect: FailsCheck("lag"),
    grace_s: 30,
    remedy: "Check its disk, its CPU and its connection to the writer.",
};

pub const BLOCKS_LOST: ProblemKind = ProblemKind {
    code: "NOD-0028",
    title: "the node refuses to lead",
    effect: FailsCheck("journal"),
    grace_s: 0,
    remedy: "Put the complete journal back, or restore the ledger.",
};

pub const DATABASE_REFUSES: ProblemKind = ProblemKind {
    code: "NOD-0047",
    title: "the journal's database accepts no writes",
    effect: Reported,
    grace_s: 3,
    remedy: "Check that PostgreSQL has a writable primary, accepts the node's password, and has its standbys.",
};

pub const KEY_FILE_UNUSABLE: ProblemKind = ProblemKind {
    code: "KEY-0014",
    title: "the key file is unusable",
    effect: FailsCheck("keys"),
    grace_s: 0,
    remedy: "Do not restart the node. Put the key file back; see docs/how-to/manage-data-keys.md.",
};

pub const KEY_PROVIDER_FAILING: ProblemKind = ProblemKind {
    code: "KEY-0016",
    title: "the key provider fails",
    effect: Reported,
    grace_s: 0,
    remedy: "Do not restart the node. Repair the provider or its credentials; see docs/how-to/manage-data-keys.md.",
};

pub const ACCOUNT_KEYS_MISSING: ProblemKind = ProblemKind {
    code: "PRV-0002",
    title: "payments with text are refused",
    effect: Reported,
    grace_s: 3,
    remedy: "Set `privacy.key_store` to the ledger's key store, and make it reachable.",
};

pub const ARCHIVE_FAILING: ProblemKind = ProblemKind {
    code: "NOD-0048",
    title: "uploads to the archive fail",
    effect: Reported,
    grace_s: 3,
    remedy: "Check the store and its credentials; see docs/runbooks/archive.md.",
};

pub const CERTIFICATE_INVALID: ProblemKind = ProblemKind {
    code: "NOD-0049",
    title: "a certificate has expired or was not loaded",
    effect: Reported,
    grace_s: 0,
    remedy: "Install a valid certificate together with its key; see docs/runbooks/certificates.md.",
};

pub const TASK_FAILING: ProblemKind = ProblemKind {
    code: "NOD-0050",
    title: "a background task keeps failing",
    effect: Reported,
    grace_s: 0,
    remedy: "See the node's log, and docs/runbooks/restart.md.",
};

pub const SHARD_HAS_PROBLEM: ProblemKind = ProblemKind {
    code: "NOD-0052",
    title: "an added shard in this process has a problem",
    effect: Reported,
    grace_s: 0,
    remedy: "Look up its code in docs/runbooks/problems.md.",
};

pub const UNRECOVERABLE: ProblemKind = ProblemKind {
    code: "NOD-0053",
    title: "a restart or a restore would lose the payments after a damaged block",
    effect: StopsWrites("journal"),
    grace_s: 0,
    remedy: "Keep the node running, and put back a copy of the file. Otherwise follow docs/runbooks/problems.md.",
};

pub const MEMORY_LOW: ProblemKind = ProblemKind {
    code: "NOD-0054",
    title: "the state is outgrowing the node's memory",
    effect: Reported,
    grace_s: 0,
    remedy: "Give the node more memory, or add a shard in a process of its own; see docs/reference/limits.md.",
};

pub const RULES_OUTDATED: ProblemKind = ProblemKind {
    code: "NOD-0055",
    title: "the ledger runs under an earlier release's defaults",
    effect: Reported,
    grace_s: 10,
    remedy: "Upgrade every node and shard. In a cluster, then run `shanraq cluster activate`.",
};

pub const DISK_HANGS: ProblemKind = ProblemKind {
    code: "NOD-0056",
    title: "the journal's disk does not respond",
    effect: FailsCheck("disk"),
    grace_s: 0,
    remedy: "Check the disk and its mount. If it does not recover, restore the ledger on another machine.",
};

pub const INDEX_DAMAGED: ProblemKind = ProblemKind {
    code: "NOD-0057",
    title: "the history index is damaged",
    effect: Reported,
    grace_s: 0,
    remedy: "Stop the node, delete `history/` in its data directory, and start it. It rebuilds the index from the journal.",
};

pub const NO_BUNDLE: ProblemKind = ProblemKind {
    code: "NOD-0058",
    title: "the archive cannot be restored without this ledger's machines",
    effect: Reported,
    // A setup makes the bundle after the first upload.
    grace_s: 600,
    remedy: "Run `shanraq backup bundle` on a standalone node's machine, or `shanraq cluster bundle`, and keep the recovery key elsewhere.",
};

pub const WEBHOOK_FAILING: ProblemKind = ProblemKind {
    code: "NOD-0059",
    title: "a webhook gets no events",
    effect: Reported,
    grace_s: 20,
    remedy: "See `shanraq webhook list`, and repair or remove the endpoint.",
};

pub const NO_KEY_STORE: ProblemKind = ProblemKind {
    code: "NOD-0060",
    title: "new names cannot be erased",
    effect: Reported,
    grace_s: 0,
    remedy: "Name a key store in `privacy.key_store`; see docs/how-to/erase-personal-data.md.",
};

pub const STRUCTURING_UNDECIDED: ProblemKind = ProblemKind {
    code: "NOD-0061",
    title: "a currency is not monitored for structuring",
    effect: Reported,
    grace_s: 0,
    remedy: "Run `shanraq compliance aml enable`, which names the missing decision; see docs/how-to/monitor-transactions.md.",
};
