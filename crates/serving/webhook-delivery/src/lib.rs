//! Delivers the ledger's events to webhook endpoints, at least once and in order.
//!
//! This crate reads events as each webhook's owner, so it cannot send what the owner may not see. It serves no route.
//!
//! # File map
//!
//! - Signing, and the request timeout: `sender.rs`. Order, retries and backoff: `delivery.rs`.
//! - The size of a batch: `batch_size.rs`.

mod batch_size;
mod delivery;
pub mod sender;

pub use delivery::deliver_webhooks;
