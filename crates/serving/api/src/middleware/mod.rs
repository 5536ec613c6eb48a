//! Checks and rewrites that wrap the handlers of both protocols.

pub mod browser;
pub(crate) mod console;
pub(crate) mod cross_site;
mod forwarded_details;
pub(crate) mod memory;
pub(crate) mod owner;
pub(crate) mod read_only;
pub(crate) mod routing;
pub(crate) mod shard_routing;
