//! The `[monitor.updates]` table: where monitors learn of new releases and security advisories.

use crate::TopologyError;
use crate::monitor::check_url;
use crate::topology::check_path;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// A signed feed of releases and advisories.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateFeed {
    /// An `https://`, `http://` or `file://` URL. The signature is at the same URL with `.sig` appended.
    pub feed: String,
    /// The SSH public keys that may sign the feed.
    pub signers: Vec<String>,
    /// The URL of an HTTP proxy. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
}

impl UpdateFeed {
    pub(crate) fn check(&self) -> Result<(), TopologyError> {
        match self.feed.strip_prefix("file://") {
            Some(path) => check_path("monitor.updates.feed", Path::new(path))?,
            None => check_url("updates.feed", &self.feed)?,
        }
        self.proxy
            .iter()
            .try_for_each(|url| check_url("updates.proxy", url))?;
        let is_key = |key: &String| {
            let key = key.trim();
            ["ssh-", "ecdsa-", "sk-"].iter().any(|kind| key.starts_with(kind))
                && key.contains(" AAAA")
                && !key.contains(char::is_control)
        };
        match !self.signers.is_empty() && self.signers.iter().all(is_key) {
            true => Ok(()),
            false => Err(TopologyError::field(
                "monitor.updates.signers",
                "must list SSH public keys, such as \"ssh-ed25519 AAAA…\"",
            )),
        }
    }
}
