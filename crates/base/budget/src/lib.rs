//! The memory budget of a process, and what each request may take of it.
//!
//! The allocator counts bytes per thread, so the memory of a request is measured, not estimated. Code whose memory or time grows
//! with its input calls [`checkpoint`] for each item, and [`reserve`] before one large allocation. Outside a request, as on the
//! command line and during replay, both do nothing.
//!
//! # File map
//!
//! - The division of the budget: `shares.rs`, `pools.rs`.
//! - Measuring a request: `scope.rs`. Its waits and cancellation: `allowance.rs`.

mod allowance;
mod headroom;
pub mod heap;
pub mod list;
mod pools;
pub mod resident;
mod scope;
mod shares;
#[cfg(test)]
mod tests;

pub use allowance::{Allowance, Phase, RETRY_INTERVAL, WeakAllowance};
pub use headroom::{Fullness, Occupant};
pub use pools::{Budget, Class, Pool, Reservation, cache_bytes};
pub use scope::{
    begin_changes, checkpoint, exempt, inherit, let_others_borrow, outside_request, pause, reserve,
};
pub use shares::{LIMIT_BYTES_MIN, Shares};

/// Why the work of a request must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("other requests occupy the node's memory")]
    Busy,
    #[error("the request needs more than the {} MiB of memory that the node can give it", .available_bytes >> 20)]
    TooLarge { available_bytes: u64 },
    #[error("the deadline has passed, or the client has left")]
    Cancelled,
}

impl From<Refusal> for std::io::Error {
    fn from(refusal: Refusal) -> Self {
        Self::other(refusal)
    }
}
