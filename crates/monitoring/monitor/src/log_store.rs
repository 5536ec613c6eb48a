//! The client for a cluster's log store: connection settings and authentication.

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use connect::http::{HttpRequest, HttpResponse, Options, send_through};
use connect::{Address, Outbound, Proxy, Secret, Token};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The overall timeout for one request.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Large enough for a bulk response on a thousand documents, each with an error reason.
const RESPONSE_BYTES_MAX: u64 = 16 << 20;

/// Command-line options that locate the log store.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct LogStoreArgs {
    /// The URL of an Elasticsearch-compatible store: `https://name:port`.
    #[arg(long, value_name = "URL")]
    pub to: String,
    /// A file of mode 0600 whose first line is `user:password`.
    #[arg(long, value_name = "FILE")]
    pub credentials_file: Option<PathBuf>,
    /// CA bundle (PEM) for the store's certificate. Default: the system trust store.
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Reach the store through this HTTP proxy: `http://host:port`.
    #[arg(long, value_name = "URL")]
    pub proxy: Option<String>,
    /// Accept a store that offers only TLS 1.2.
    #[arg(long)]
    pub allow_tls12: bool,
}

/// A log store client.
#[derive(Debug)]
pub struct LogStore {
    address: Address,
    proxy: Option<Proxy>,
    credentials_file: Option<PathBuf>,
    options: Options,
}

impl LogStore {
    /// Reads the configured files without contacting the store.
    pub fn open(args: &LogStoreArgs) -> Result<Self> {
        let (is_encrypted, address) = match args.to.split_once("://") {
            Some(("https", address)) => (true, address),
            Some(("http", address)) => (false, address),
            _ => bail!("--to: {:?} is not https://name:port", args.to),
        };
        let proxy: Option<Proxy> = args
            .proxy
            .as_deref()
            .map(str::parse)
            .transpose()
            .context("--proxy")?;
        ensure!(
            is_encrypted || proxy.is_none(),
            "--proxy: can be used only with an https:// store"
        );
        let outbound = Outbound {
            proxy,
            ca_file: args.ca_file.clone(),
            allow_tls12: args.allow_tls12,
        };
        let tls = outbound.tls(is_encrypted)?;
        let token = args
            .credentials_file
            .as_deref()
            .map(read_basic_token)
            .transpose()?;
        Ok(Self {
            address: Address::parse("--to", address)?,
            proxy: outbound.proxy,
            credentials_file: args.credentials_file.clone(),
            options: Options {
                tls,
                token: token.unwrap_or_default(),
                answer_bytes_max: RESPONSE_BYTES_MAX,
                ..Options::new(TIMEOUT)
            },
        })
    }

    pub fn request(&self, path: &str, request: HttpRequest<'_>) -> Result<HttpResponse> {
        let mut options = self.options.clone();
        // The file is read for every request, so that a password can be rotated. It may be unreadable while
        // it is replaced.
        if let Some(Ok(current_token)) = self.credentials_file.as_deref().map(read_basic_token) {
            options.token = current_token;
        }
        send_through(self.proxy.as_ref(), &self.address, path, request, &options).map_err(|error| match &self
            .proxy
        {
            Some(proxy) => anyhow!("through the proxy {proxy}: {error}"),
            None => anyhow::Error::new(error),
        })
    }
}

fn read_basic_token(file: &Path) -> Result<Token> {
    let metadata = std::fs::metadata(file).with_context(|| format!("cannot read {}", file.display()))?;
    // Kubernetes mounts a Secret as root's, and lets the pod read it through its group.
    let forbidden = if metadata.uid() == 0 { 0o037 } else { 0o077 };
    let is_private = metadata.mode() & forbidden == 0;
    ensure!(
        is_private,
        "{}: is readable by others; run chmod 600 on it",
        file.display()
    );
    let secret = Secret::from_file(file)?;
    let is_pair = secret
        .reveal()
        .split_once(':')
        .is_some_and(|(user, _)| !user.is_empty());
    ensure!(
        is_pair,
        "{}: the first line must be user:password",
        file.display()
    );
    Ok(Token::Basic(Secret::new(STANDARD.encode(secret.reveal()))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{Permissions, set_permissions, write};
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn credentials_require_a_private_file_and_are_never_printed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: &str, mode| {
            write(file.path(), text).unwrap();
            set_permissions(file.path(), Permissions::from_mode(mode)).unwrap();
            read_basic_token(file.path())
        };
        let token = read("shipper:open sesame\n", 0o600).unwrap();
        let header = ("authorization", "Basic c2hpcHBlcjpvcGVuIHNlc2FtZQ==".to_owned());
        assert_eq!(token.header(), Some(header));
        assert!(!format!("{token:?}").contains("c2hp"));
        let permission_error = read("shipper:open sesame\n", 0o644).unwrap_err().to_string();
        assert!(
            permission_error.contains("chmod 600") && !permission_error.contains("sesame"),
            "{permission_error}"
        );
        let format_error = read("open sesame\n", 0o600).unwrap_err().to_string();
        assert!(
            format_error.contains("user:password") && !format_error.contains("sesame"),
            "{format_error}"
        );
    }
}
