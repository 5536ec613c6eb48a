//! Live settings: configuration that is changed through etcd for all nodes of a ledger while they run.
//!
//! This crate defines and validates the settings, stores them in etcd with their history, and applies them on
//! each node. Safety must never depend on it: no setting affects the ledger's rules, durability or leader
//! election. It is also optional at runtime: without etcd, a node keeps its last settings.
//!
//! # File map
//!
//! - The settings and their ranges: `settings.rs`. Validation: `document.rs`. History: `store.rs`.
//! - Distribution to nodes: `follow.rs`. Distribution between regions: `exchange.rs`.

mod cache;
mod document;
mod error;
mod exchange;
mod follow;
mod keys;
mod level;
mod settings;
mod state;
mod store;

pub use document::{
    AttemptId, Change, Document, EMERGENCY_PREFIX, HISTORY_VERSIONS_MAX, SCHEMA_VERSION, Version,
};
pub use error::{ConfigurationError, ValidationError};
pub use exchange::ExchangeOptions;
pub use follow::{ApprovalCheck, FollowOptions, Follower};
pub use keys::check_ledger_name;
pub use level::LogLevel;
pub use settings::{SETTINGS, Setting, SettingKind, Settings};
pub use state::{AppliedSettings, NodeState, Origin, RejectedDocument, Revision};
pub use store::{ActiveDocument, NodeReport, Store};
