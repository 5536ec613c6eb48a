//! The `[privacy]` table, which a topology passes on to its nodes.

use crate::TopologyError;
use crate::external::check_proxy;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The directories in which the Helm chart mounts Secrets for nodes.
const POD_MOUNTS: [&str; 3] = ["/key-store", "/vault", "/outbound"];

/// Where the nodes keep the account keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Privacy {
    /// A directory that all nodes share, or `https://HOST:PORT/MOUNT/NAME` in Vault's key/value engine, version 2.
    pub key_store: String,
    /// The file with the Vault token, or with the secret for `vault_auth`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vault_token_file: Option<PathBuf>,
    /// The CA of Vault's certificate. Default: the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vault_ca_file: Option<PathBuf>,
    /// An HTTP proxy through which Vault is reached: `http://host:port`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vault_proxy: Option<String>,
    /// Whether Vault may use TLS 1.2. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub vault_allow_tls12: bool,
    /// `token`, `approle` or `kubernetes`. Default: `token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vault_auth: Option<String>,
    /// The role ID for `approle`, or the name of the role for `kubernetes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vault_role: Option<String>,
    /// The path of the auth method. Default: the method's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vault_auth_mount: Option<String>,
}

impl Privacy {
    pub(crate) fn check(&self) -> Result<(), TopologyError> {
        check_proxy(
            "privacy.vault_proxy",
            self.vault_proxy.as_deref(),
            &self.key_store,
        )
    }

    /// Rejects a store that would be lost with one pod's volume, or that no pod could log in to.
    pub(crate) fn check_in_pods(&self) -> Result<(), TopologyError> {
        if !self.key_store.starts_with("https://") {
            let problem = "must be the https:// URL of a store in Vault, because pods share no directory";
            return Err(TopologyError::field("privacy.key_store", problem));
        }
        match &self.vault_token_file {
            Some(file) if POD_MOUNTS.iter().any(|mount| file.starts_with(mount)) => Ok(()),
            _ => Err(TopologyError::field(
                "privacy.vault_token_file",
                "is not mounted in the pods; use the Helm chart's value `privacy`",
            )),
        }
    }

    /// The Vault settings that are set, named as in a key file.
    #[must_use]
    pub fn vault_settings(&self) -> BTreeMap<String, String> {
        let text = |path: &PathBuf| path.display().to_string();
        let settings = [
            ("token_file", self.vault_token_file.as_ref().map(text)),
            ("ca_file", self.vault_ca_file.as_ref().map(text)),
            ("proxy", self.vault_proxy.clone()),
            ("allow_tls12", self.vault_allow_tls12.then(|| "true".to_owned())),
            ("auth", self.vault_auth.clone()),
            ("role", self.vault_role.clone()),
            ("auth_mount", self.vault_auth_mount.clone()),
        ];
        settings
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)))
            .collect()
    }
}
