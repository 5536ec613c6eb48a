//! The options of `shanraq node keys rewrap` that select a key provider. They name secret files, never secrets.

use anyhow::{Context, Result, ensure};
use clap::Args;
use std::path::PathBuf;
use storage::ProviderSettings;

#[derive(Debug, Args)]
pub struct ProviderArgs {
    /// The new provider. Default: the key file's provider, with its settings.
    #[arg(long, value_name = "PROVIDER", value_parser = ["file", "vault", "pkcs11"])]
    to: Option<String>,
    /// Vault's address, as https://HOST:PORT.
    #[arg(long, value_name = "URL", required_if_eq("to", "vault"))]
    vault_address: Option<String>,
    /// The name of the transit key.
    #[arg(long, value_name = "NAME", required_if_eq("to", "vault"))]
    vault_key: Option<String>,
    /// A file with a Vault token, or the secret for --vault-auth, on its first line.
    /// Every process that reads the key file must be able to read it.
    #[arg(long, value_name = "FILE", required_if_eq("to", "vault"))]
    vault_token_file: Option<PathBuf>,
    /// How to log in. The token file holds a secret ID for `approle`, and a service account token for `kubernetes`.
    /// Default: `token`.
    #[arg(long, value_name = "METHOD", value_parser = ["token", "approle", "kubernetes"])]
    vault_auth: Option<String>,
    /// The role ID for `approle`, or the name of the role for `kubernetes`.
    #[arg(long, value_name = "ROLE")]
    vault_role: Option<String>,
    /// The path at which the auth method is mounted. Default: the method's name.
    #[arg(long, value_name = "PATH")]
    vault_auth_mount: Option<String>,
    /// The CA bundle that verifies Vault's certificate. Default: the system's CAs.
    #[arg(long, value_name = "FILE")]
    vault_ca_file: Option<PathBuf>,
    /// Reach Vault through this HTTP proxy: `http://host:port`.
    #[arg(long, value_name = "URL")]
    vault_proxy: Option<String>,
    /// Whether Vault may use TLS 1.2. Default: `false`.
    #[arg(long, value_name = "BOOLEAN", value_parser = ["true", "false"])]
    vault_allow_tls12: Option<String>,
    /// The path at which the transit secrets engine is mounted. Default: `transit`.
    #[arg(long, value_name = "PATH")]
    vault_mount: Option<String>,
    /// The Vault namespace. Default: the root namespace.
    #[arg(long, value_name = "PATH")]
    vault_namespace: Option<String>,
    /// The vendor's PKCS#11 library.
    #[arg(long, value_name = "FILE", required_if_eq("to", "pkcs11"))]
    pkcs11_module: Option<PathBuf>,
    /// The label of the token.
    #[arg(long, value_name = "LABEL", required_if_eq("to", "pkcs11"))]
    pkcs11_token: Option<String>,
    /// The label of the AES key in the token.
    #[arg(long, value_name = "LABEL", required_if_eq("to", "pkcs11"))]
    pkcs11_key: Option<String>,
    /// A file with the user PIN on its first line. Every process that reads the key file must be able to read it.
    #[arg(long, value_name = "FILE", required_if_eq("to", "pkcs11"))]
    pkcs11_pin_file: Option<PathBuf>,
    /// How the token wraps keys. Default: `aes-gcm`.
    #[arg(long, value_name = "NAME", value_parser = ["aes-gcm", "aes-key-wrap"])]
    pkcs11_mechanism: Option<String>,
}

impl ProviderArgs {
    /// The settings for the key file, or `None` to keep those that it has.
    pub fn settings(&self) -> Result<Option<ProviderSettings>> {
        let options = [
            ("vault", "address", self.vault_address.clone()),
            ("vault", "key", self.vault_key.clone()),
            ("vault", "token_file", absolute(&self.vault_token_file)?),
            ("vault", "ca_file", absolute(&self.vault_ca_file)?),
            ("vault", "proxy", self.vault_proxy.clone()),
            ("vault", "allow_tls12", self.vault_allow_tls12.clone()),
            ("vault", "mount", self.vault_mount.clone()),
            ("vault", "namespace", self.vault_namespace.clone()),
            ("vault", "auth", self.vault_auth.clone()),
            ("vault", "role", self.vault_role.clone()),
            ("vault", "auth_mount", self.vault_auth_mount.clone()),
            ("pkcs11", "mechanism", self.pkcs11_mechanism.clone()),
            ("pkcs11", "module", absolute(&self.pkcs11_module)?),
            ("pkcs11", "token", self.pkcs11_token.clone()),
            ("pkcs11", "key", self.pkcs11_key.clone()),
            ("pkcs11", "pin_file", absolute(&self.pkcs11_pin_file)?),
        ];
        let mut values = std::collections::BTreeMap::new();
        for (provider, name, value) in options {
            let Some(value) = value else { continue };
            ensure!(
                self.to.as_deref() == Some(provider),
                "--{provider}-{}: requires --to {provider}",
                name.replace('_', "-")
            );
            values.insert(name.to_owned(), value);
        }
        Ok(self.to.clone().map(|name| ProviderSettings { name, values }))
    }
}

/// Makes a path absolute, because processes with other working directories read it from the key file.
fn absolute(path: &Option<PathBuf>) -> Result<Option<String>> {
    let Some(path) = path else { return Ok(None) };
    let path = std::path::absolute(path)?;
    let text = path
        .to_str()
        .with_context(|| format!("{} is not valid UTF-8", path.display()))?;
    Ok(Some(text.to_owned()))
}
