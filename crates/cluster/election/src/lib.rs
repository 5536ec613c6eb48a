//! Elects the writer using etcd leases.
//!
//! This crate manages the member key, the writer key, the lease attached to both, and how long this process
//! may rely on that lease. The safety of balances must not depend on it (the journal guarantees that), and it
//! must not know what a writer does or read configuration or the environment. See `docs/development/election.md` for the
//! rationale.
//!
//! An [`Elector`] runs on its own thread and event loop, so that a busy server cannot delay it. Its async
//! functions may be awaited from any runtime, and its other functions called from any thread.
//!
//! # File map
//!
//! - The lease's duration and other options: `options.rs`. Renewal: `campaign.rs`.
//! - The next action: `plan.rs`. Missed heartbeats: `state.rs`. Confirmation for reads: `confirm.rs`.

mod campaign;
mod clock;
mod confirm;
mod discovery;
mod elector;
mod error;
mod member;
mod options;
mod plan;
mod shared;
mod state;
mod store;
mod view;

pub use clock::BootTime;
pub use discovery::list_members;
pub use elector::{Elector, LeadershipChanges};
pub use error::ElectionError;
pub use member::{LiveMember, Member, MemberName, ResignationRecord, Role};
pub use options::ElectionOptions;
pub use state::{Leadership, TermRevision};
