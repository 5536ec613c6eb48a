//! Helpers for threads that call other members: a private event loop and lazily established connections.

use crate::MemberError;
use connect::grpc;
use connect::grpc::Channel;
use election::Elector;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// Creates an event loop for a dedicated thread.
///
/// # Errors
/// [`MemberError::Thread`] if it cannot be created.
pub(crate) fn new_event_loop() -> Result<Runtime, MemberError> {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().build().map_err(MemberError::Thread)
}

/// A channel that connects on first use and reconnects after a failure; `None` if the address is invalid.
pub(crate) fn connect_lazily(address: &str, timeout: Duration, elector: &Elector) -> Option<Channel> {
    let options = grpc::Options {
        tls: elector.tls().clone(),
        connect_timeout: Some(timeout),
        ..grpc::Options::default()
    };
    let endpoint = grpc::endpoint(address, &options).ok()?;
    Some(endpoint.connect_lazy().with_token_source(elector.token().clone()))
}
