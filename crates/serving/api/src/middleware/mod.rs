//! Checks and rewrites that wrap the handlers of both protocols.

pub(crate) mod body_deadline;
pub mod browser;
pub(crate) mod console;
pub(crate) mod cross_site;
pub(crate) mod headers;
pub(crate) mod read_only;
pub(crate) mod routing;
pub(crate) mod shard_routing;
