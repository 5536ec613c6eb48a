//! Lists an election's members for callers that do not participate. This module must not write to etcd.

use crate::view::{Keys, View};
use crate::{ElectionError, LiveMember};
use etcd::{Client, prefix_range};

/// The live members, sorted by name, from a linearizable read. `key_prefix` is that of
/// [`crate::ElectionOptions`].
///
/// # Errors
/// [`ElectionError::Unreachable`], or [`ElectionError::Value`] if a member's entry cannot be parsed.
pub async fn list_members(etcd: &Client, key_prefix: &str) -> Result<Vec<LiveMember>, ElectionError> {
    let keys = Keys::new(key_prefix);
    let response = etcd
        .range("read the election's keys", &prefix_range(&keys.prefix))
        .await?;
    View::from_response(&keys, response).live_members()
}
