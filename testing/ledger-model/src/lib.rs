//! Test-only crate with a naive reference model of the ledger, a random history generator and an in-memory
//! archive.
//!
//! The model is written from `docs/reference/ledger.md` and shares only types with the `ledger` and
//! `controls` crates. It must not be optimized or call the real implementation, so that agreement between the two means that two
//! independent readings of the rules agree.
//!
//! `orders.rs` is such a model for captures, adjustments and refunds. Only its workload calls `payment-rules`.

mod archive;
mod compliance;
mod days;
mod generator;
mod model;
mod order_workload;
mod orders;
mod transfer_rules;

pub use archive::*;
pub use compliance::*;
pub use generator::*;
pub use model::*;
pub use order_workload::{OrderCounts, OrderWorkload, Submission};
