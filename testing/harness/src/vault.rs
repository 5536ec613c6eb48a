//! A real Vault server on loopback, with TLS and one transit key. It can be stopped and started again.

use crate::certificates::{CertificateSpec, TestCa};
use crate::deadlines::TIMEOUT;
use connect::http::{self, HttpRequest, HttpResponse, Options};
use connect::tls::{Credentials, TlsPaths};
use connect::{Address, Secret, Tls, Token};
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The path of the transit key, for [`Vault::call`].
pub const KEY_PATH: &str = "transit/keys/ledger";
/// The policy that the manual recommends.
const POLICY: &str = r#"path "transit/encrypt/ledger" { capabilities = ["update"] }
path "transit/decrypt/ledger" { capabilities = ["update"] }"#;

const KEY_STORE_POLICY: &str = r#"path "accounts/data/main/*" { capabilities = ["create", "read", "update"] }
path "accounts/metadata/main/*" { capabilities = ["read"] }
path "accounts/destroy/main/*" { capabilities = ["update"] }"#;

/// A server that runs until it is dropped.
pub struct Vault {
    program: PathBuf,
    directory: tempfile::TempDir,
    address: Address,
    process: Option<Child>,
    unseal_key: String,
    root_token: String,
}

impl Drop for Vault {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Vault {
    /// Starts a server. A test of the gate must match `VAULT_TESTS` in `xtask/src/tier.rs`, so that it is skipped on a
    /// machine that cannot install Vault.
    pub fn start() -> Self {
        let mut vault = Self {
            program: crate::installed_tool("vault/bin/vault"),
            directory: tempfile::tempdir().unwrap(),
            address: format!("127.0.0.1:{}", crate::ports::reserve(1)).parse().unwrap(),
            process: None,
            unseal_key: String::new(),
            root_token: String::new(),
        };
        vault.write_config();
        vault.start_sealed();
        let secrets = vault.call("sys/init", &json!({ "secret_shares": 1, "secret_threshold": 1 }));
        vault.unseal_key = secrets["keys"][0].as_str().unwrap().to_owned();
        vault.root_token = secrets["root_token"].as_str().unwrap().to_owned();
        vault.unseal();
        vault.call("sys/mounts/transit", &json!({ "type": "transit" }));
        vault.call(KEY_PATH, &json!({}));
        vault.call("sys/policies/acl/ledger", &json!({ "policy": POLICY }));
        let created = vault.call("auth/token/create", &json!({ "policies": ["ledger"] }));
        let token = created["auth"]["client_token"].as_str().unwrap();
        fs::write(vault.path("token"), format!("\u{feff}{token}\r\n")).unwrap();
        // The nodes of a cluster run as another user.
        for (name, mode) in [("", 0o755), ("token", 0o644), ("authorities.pem", 0o644)] {
            fs::set_permissions(vault.path(name), Permissions::from_mode(mode)).unwrap();
        }
        vault
    }

    /// A file in the server's directory, such as `token` or `authorities.pem`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub fn address(&self) -> &Address {
        &self.address
    }

    fn write_config(&self) {
        TestCa::new("vault").write(self.directory.path(), &CertificateSpec::default());
        let config = json!({
            "disable_mlock": true,
            "disable_clustering": true,
            "storage": { "file": { "path": self.path("data") } },
            "listener": { "tcp": {
                "address": self.address.to_string(),
                "tls_cert_file": self.path("certificate.pem"),
                "tls_key_file": self.path("key.pem"),
            } },
        });
        fs::write(self.path("config.json"), config.to_string()).unwrap();
    }

    /// The token with which a ledger may encrypt and decrypt.
    pub fn token(&self) -> String {
        Secret::from_file(&self.path("token"))
            .unwrap()
            .reveal()
            .to_owned()
    }

    /// The options of `shanraq node keys rewrap` that select this server, separated by spaces.
    pub fn rewrap_options(&self) -> String {
        format!(
            "--to vault --vault-address https://{} --vault-key ledger --vault-token-file {} --vault-ca-file {}",
            self.address,
            self.path("token").display(),
            self.path("authorities.pem").display()
        )
    }

    /// Mounts a key/value engine that the ledger's token may use, and returns a node's `[privacy]` table for it.
    pub fn privacy_table(&self) -> String {
        self.call(
            "sys/mounts/accounts",
            &json!({ "type": "kv", "options": { "version": "2" } }),
        );
        self.wait_for("accounts/config");
        let policy = format!("{POLICY}\n{KEY_STORE_POLICY}");
        self.call("sys/policies/acl/ledger", &json!({ "policy": policy }));
        format!(
            "[privacy]\nkey_store = \"https://{}/accounts/main\"\nvault_token_file = {:?}\nvault_ca_file = {:?}\n",
            self.address,
            self.path("token"),
            self.path("authorities.pem")
        )
    }

    /// Reads from the API with the root token.
    ///
    /// # Errors
    /// The status and the body of a failure.
    pub fn read(&self, path: &str) -> Result<Value, String> {
        self.send(path, HttpRequest::Get)
    }

    /// Kills the server. Its data stays.
    pub fn stop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// Starts the server, which rejects requests for keys until it is unsealed.
    pub fn start_sealed(&mut self) {
        let mut command = Command::new(&self.program);
        command.args(["server", "-config"]).arg(self.path("config.json"));
        let log = fs::File::create(self.path("log")).unwrap();
        self.process = Some(command.stdout(Stdio::null()).stderr(log).spawn().unwrap());
        self.wait_for("sys/seal-status");
    }

    pub fn unseal(&self) {
        self.call("sys/unseal", &json!({ "key": self.unseal_key }));
        self.wait_for("sys/health");
    }

    fn wait_for(&self, path: &str) {
        let started = Instant::now();
        while let Err(error) = self.send(path, HttpRequest::Get) {
            let log = || fs::read_to_string(self.path("log")).unwrap_or_default();
            assert!(started.elapsed() < TIMEOUT, "{error}: {}", log());
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Posts to the API with the root token. The request must succeed.
    pub fn call(&self, path: &str, body: &Value) -> Value {
        let response = self.send(path, HttpRequest::Post(&body.to_string()));
        response.unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    /// Sends a request with the root token.
    ///
    /// # Errors
    /// If there is no response.
    pub fn exchange(&self, path: &str, request: HttpRequest<'_>) -> Result<HttpResponse, String> {
        let credentials = Credentials::read(TlsPaths {
            authorities: Some(self.path("authorities.pem")),
            ..TlsPaths::default()
        });
        let options = Options {
            tls: Tls::On(credentials.unwrap()),
            token: Token::Key(Secret::new(&self.root_token)),
            ..Options::new(TIMEOUT)
        };
        let response = http::send(&self.address, &format!("/v1/{path}"), request, &options);
        response.map_err(|error| error.to_string())
    }

    fn send(&self, path: &str, request: HttpRequest<'_>) -> Result<Value, String> {
        let response = self.exchange(path, request)?;
        match response.status {
            200 | 204 => Ok(serde_json::from_slice(&response.body).unwrap_or_default()),
            status => Err(format!(
                "HTTP {status}: {}",
                String::from_utf8_lossy(&response.body)
            )),
        }
    }
}
