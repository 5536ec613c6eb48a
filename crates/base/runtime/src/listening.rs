//! What a serving process tells the program that started it.

use serde::{Deserialize, Serialize};

/// The output of `serve --json`, printed once the node is serving.
#[derive(Debug, Deserialize, Serialize)]
pub struct Listening {
    /// `host:port`.
    pub address: String,
    /// The server's process id.
    pub process_id: u32,
    /// The height of the last block.
    pub height: u64,
}
