//! Sets up a production-like node that requires TLS and an API key, using the commands from the manual.

use crate::clients::NodeTarget;
use anyhow::Result;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tooling::node::Node;
use tooling::process::capture;

/// A node with authentication enabled and one service account.
pub struct SecuredNode {
    node: Node,
    /// Certificates and keys.
    folder: TempDir,
}

impl SecuredNode {
    /// Creates certificates, starts the node, and creates an administrator and a service account with an API
    /// key.
    pub fn start(shanraq: &Path) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("shanraq-closed-").tempdir()?;
        let run = |arguments: &[&str]| {
            let mut command = tooling::binary::isolated(shanraq);
            let command = command.args(arguments).current_dir(folder.path());
            capture(
                command
                    .env("SHANRAQ_KEY_FILE", folder.path().join("administrator"))
                    .env("SHANRAQ_CA_FILE", folder.path().join("tls/authorities.pem")),
            )
        };
        run(&["cluster", "pki", "init"])?;
        run(&[
            "cluster",
            "pki",
            "issue",
            "bank",
            "--role",
            "node",
            "--address",
            "127.0.0.1",
            "--out",
            "tls",
        ])?;
        let configuration = folder.path().join("node.toml");
        fs::write(
            &configuration,
            "[tls]\nca_file = \"tls/authorities.pem\"\ncertificate = \"tls/certificate.pem\"\nkey = \"tls/key.pem\"\n",
        )?;
        let node = Node::start_with(shanraq, &configuration)?;
        let (address, key_file) = (format!("https://{}", node.address), node.key_file());
        let key_file = key_file.to_string_lossy();
        run(&["access", "init", "--key-file", &key_file, "--address", &address])?;
        run(&[
            "access",
            "user",
            "add",
            "shop",
            "--service-account",
            "--role",
            "accountant",
            "--address",
            &address,
        ])?;
        let key = run(&["access", "key", "add", "shop", "--address", &address])?;
        fs::write(folder.path().join("shop"), key)?;
        Ok(Self { node, folder })
    }

    /// The settings for a client that reads its key from a file.
    pub fn target_with_key_file(&self) -> NodeTarget {
        self.target(("SHANRAQ_KEY_FILE", self.file("shop").into()))
    }

    /// The settings for a client that reads its key from the environment.
    pub fn target_with_env_key(&self) -> Result<NodeTarget> {
        let key = fs::read_to_string(self.file("shop"))?;
        Ok(self.target(("SHANRAQ_KEY", key.trim().into())))
    }

    /// The connection settings with the given key variable. Node.js needs its own variable for the CA bundle.
    fn target(&self, key_variable: (&'static str, OsString)) -> NodeTarget {
        let ca_file = OsString::from(self.file("tls/authorities.pem"));
        let ca_variables = ["SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"].map(|name| (name, ca_file.clone()));
        NodeTarget {
            url: format!("https://{}", self.node.address),
            environment: [key_variable].into_iter().chain(ca_variables).collect(),
        }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// See [`Node::stop`].
    pub fn stop(self) -> Result<()> {
        self.node.stop()
    }
}
