//! Options for a journal in PostgreSQL. They must not be read from the environment.

use crate::PostgresError;
use connect::Secret;
use connect::postgres::{ConnectOptions, Durability};
use journal::{PrunedBlocks, ShardId};
use std::path::Path;
use std::sync::Arc;

/// Options for the writer's journal.
#[derive(Clone, Debug)]
pub struct PostgresOptions {
    /// How to connect to the server.
    pub connect: ConnectOptions,
    /// The replication that a block needs to count as durable.
    pub durability: Durability,
    /// The journal's shard. Blocks of other shards are rejected.
    pub shard: ShardId,
    /// Whether large blocks are compressed before they are encrypted.
    pub compresses: bool,
    /// Where the blocks of dropped partitions are read from.
    pub archives: Option<Arc<dyn PrunedBlocks>>,
}

/// The connection options for a `postgresql://` URL and an optional file that holds the password.
///
/// # Errors
/// The URL is invalid, or the file cannot be read.
pub fn connect_options(url: &str, password_file: Option<&Path>) -> Result<ConnectOptions, PostgresError> {
    let password = password_file.map(Secret::from_file).transpose()?;
    Ok(ConnectOptions {
        password,
        ..ConnectOptions::from_url(url)?
    })
}
