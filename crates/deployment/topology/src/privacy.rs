//! The `[privacy]` table, which a topology passes on to its nodes.

use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// Where the nodes keep the account keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Privacy {
    /// A directory that all nodes share, or `https://HOST:PORT/MOUNT/NAME` in Vault's key/value engine, version 2.
    pub key_store: String,
    /// The file with the Vault token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vault_token_file: Option<PathBuf>,
    /// The CA of Vault's certificate. Default: the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vault_ca_file: Option<PathBuf>,
}
