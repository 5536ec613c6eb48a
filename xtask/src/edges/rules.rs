//! Which crates may depend on which. Names omit the `shanraq-` prefix.

/// Stands for the released libraries, which lie directly in `crates/`.
pub(super) const PUBLIC: &str = "public";

/// The folders of `crates/`, from the bottom up. A crate may depend only on its own folder and on earlier ones, and the binary on all.
pub(super) const FOLDERS: &[&str] = &[
    PUBLIC,
    "base",
    "engine",
    "banking",
    "compliance",
    "http",
    "deployment",
    "cluster",
    "monitoring",
    "serving",
    "cli",
];

/// Crates that some packages must not reach, directly or through others.
pub(super) struct Ban {
    pub reason: &'static str,
    pub packages: &'static [&'static str],
    pub forbidden: &'static [&'static str],
}

#[rustfmt::skip]
pub(super) const BANS: &[Ban] = &[
    Ban {
        reason: "a pure crate does no I/O, reads no clock and draws no randomness",
        packages: &["access-state", "aml", "autoscale", "card-numbers", "controls-report", "controls-state",
            "incidents", "ledger", "payment-rules", "records", "regions", "screening", "shards", "spill", "state"],
        forbidden: &["tokio", "rand", "rustix", "tracing", "aws-lc-rs", "getrandom", "libc", "axum", "tonic", "metrics", "toml-file"],
    },
    Ban {
        reason: "a synchronous crate needs no async runtime",
        packages: &["account-keys", "api-types", "classification", "evidence", "history", "journal", "key-providers",
            "key-rotation", "local-cluster", "login-methods", "logs", "metrics", "payments", "pki", "policy",
            "reconciliation", "rollout", "storage", "toml-file", "topology", "transparency"],
        forbidden: &["tokio", "axum", "tonic", "hyper"],
    },
    Ban {
        reason: "it must not use the network",
        packages: &["evidence", "pki", "topology"],
        forbidden: &["connect", "rustls", "socket2", "ureq"],
    },
    Ban {
        reason: "the engine knows no wire format",
        packages: &["journal-postgres", "node"],
        forbidden: &["axum", "tonic", "hyper"],
    },
    Ban {
        reason: "only `server` assembles a node's process",
        packages: &["admin-api", "web-console"],
        forbidden: &["backup", "election", "member", "monitor", "rollout", "topology"],
    },
    Ban {
        reason: "an edit in the importer must not rebuild it",
        packages: &["api", "backup", "gateway"],
        forbidden: &["payments"],
    },
    Ban {
        reason: "it is slow to build, so an edit in the gateway must not rebuild it",
        packages: &["backup", "bench"],
        forbidden: &["gateway"],
    },
    Ban {
        reason: "it serves no HTTP",
        packages: &["archive", "compliance-jobs", "connect", "election", "etcd", "gateway", "live-settings",
            "postgres-failover", "privacy", "traces", "wire"],
        forbidden: &["axum"],
    },
    Ban {
        reason: "applications compile all of its dependencies",
        packages: &["client"],
        forbidden: &["axum", "tokio-postgres", "ureq"],
    },
    Ban {
        reason: "the vault is independent of the ledger, which keeps the nodes out of PCI DSS scope",
        packages: &["card-vault"],
        forbidden: &["ledger", "tonic"],
    },
    Ban {
        reason: "the console reaches the ledger only through the REST API",
        packages: &["web-console"],
        forbidden: &["state", "storage", "client"],
    },
    Ban {
        reason: "it is compiled first, and must start quickly",
        packages: &["xtask"],
        forbidden: &["ledger", "connect", "storage", "tokio", "axum", "tonic"],
    },
];

/// Source folders whose modules form layers, from the bottom up. A module uses only earlier layers, not its own.
#[rustfmt::skip]
pub(super) const LAYERS: &[(&str, &[&[&str]])] = &[
    ("crates/banking/payments/src", &[&["readers"], &["planning"], &["booking"], &["reports"], &["demo"], &["fuzz"]]),
    ("crates/serving/api/src", &[&["error", "operations"], &["service"], &["views"], &["middleware", "events"], &["rest", "grpc"], &["server"]]),
];
