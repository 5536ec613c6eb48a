//! Client histories, and the checkers that verify the ledger against them. Does no I/O.

mod balance_tracker;
mod checker;
mod clock;
mod projected;
mod reads;
mod record;
mod states;
mod timeouts;
mod violation;

pub(crate) use checker::shard_prefix;
pub use checker::{ObservedRow, ObservedState, check, check_across_shards};
pub use clock::{AHEAD_MAX, check_clock};
pub use projected::{POSITION_QUERY, ProjectedState, check_projected, export_query};
pub use reads::check_reads;
pub use record::{Call, CallOutcome, ClientTime, Consistency, Read, metadata_of, permanently_fails_id};
pub use states::{Checkpoint, NamedState, check_states};
pub use timeouts::check_timeouts;
pub use violation::{Violation, describe_violations, ensure_none};
