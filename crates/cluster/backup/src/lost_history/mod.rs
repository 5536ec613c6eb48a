//! The one path for lost history. A restore, a forced region failover, salvage and an accepted loss all take it.
//!
//! Each copy that still holds lost entries is read into a [`Tail`]. A [`Plan`] compares the tails with the surviving
//! [`Governance`], as the contracts in [`controls_state::contract`] demand. Its commands are journaled before the ledger serves
//! or, for salvage, submitted to the running ledger. [`ListWriter`] writes the money's part for a replay.

mod archived;
mod carriers;
mod copies;
mod governance;
mod list;
mod outdated;
mod plan;
mod resume_time;
mod revocations;
pub mod salvage;
mod steps;
mod tail;
mod visible_blocks;

pub use archived::ArchivedLoss;
pub use copies::{archived_continuation, read_timelines, timeline_name};
pub use governance::Governance;
pub use list::{ListSource, ListWriter};
pub use plan::{LeaveOutArgs, Loss, Plan};
pub(crate) use steps::is_client_write;
pub use tail::Tail;
pub use visible_blocks::{VisibleBlocks, last_block_where};
