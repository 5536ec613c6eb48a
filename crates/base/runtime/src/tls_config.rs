//! TLS configuration for the binary's services and commands: selects the certificate for each listener and
//! connection, and reloads certificates when their files change or on SIGHUP.

use anyhow::{Context, Result, bail};
use clap::Args;
use connect::Tls;
use connect::postgres::ConnectOptions;
use connect::tls::{ClientAuthPolicy, Credentials, FileFault, KeyPairPaths, Listener, TlsPaths, TlsTable};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tokio::signal::unix::{SignalKind, signal};

/// A node's TLS configuration.
#[derive(Clone, Debug, Default)]
pub struct ServerTls {
    /// For the client listener, where client certificates are optional. `None` means plaintext.
    pub api: Option<Listener>,
    /// For the member listener, where client certificates are required. `None` means plaintext.
    pub members: Option<Listener>,
    /// For connections to the member that requests are forwarded to.
    pub outbound: Tls,
}

/// The kinds of peers that connect to the API port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiCallers {
    Clients,
    /// Also cluster members, load balancers and operators. They connect by address and get the cluster
    /// certificate, whereas clients connect by name.
    ClientsAndCluster,
}

/// A service's certificates.
#[derive(Clone, Debug, Default)]
pub struct TlsConfig {
    /// The service's identity within the cluster.
    cluster_credentials: Option<Credentials>,
    /// A separate certificate for API clients, if configured.
    api_credentials: Option<Credentials>,
}

impl TlsConfig {
    /// Loads the configured files, resolving relative paths against the directory of `config_file`. `api_key_pair` is
    /// a separate certificate for the API.
    pub fn read(
        table: Option<&mut TlsTable>,
        api_key_pair: Option<KeyPairPaths>,
        config_file: &Path,
    ) -> Result<Self> {
        let table = table.map(|table| {
            table.resolve_paths(config_file);
            &*table
        });
        let cluster_credentials = table.map(TlsTable::read).transpose().context("tls")?;
        let api_credentials = api_key_pair.map(|mut pair| {
            let directory = config_file.parent().unwrap_or(Path::new(""));
            pair.certificate = directory.join(&pair.certificate);
            pair.key = directory.join(&pair.key);
            Credentials::read(TlsPaths {
                own: Some(pair),
                ..table.map(TlsTable::paths).unwrap_or_default()
            })
        });
        let api_credentials = api_credentials.transpose().context("server.certificate")?;
        Ok(Self {
            cluster_credentials,
            api_credentials,
        })
    }

    /// The certificates, each with its label in the metrics.
    pub fn credentials(&self) -> impl Iterator<Item = (&'static str, &Credentials)> {
        let own = self.cluster_credentials.iter().map(|it| ("own", it));
        own.chain(self.api_credentials.iter().map(|it| ("clients", it)))
    }

    /// Whether the API uses TLS.
    pub fn serves_tls(&self) -> bool {
        self.cluster_credentials.is_some() || self.api_credentials.is_some()
    }

    /// Rejects a plaintext listener on a non-loopback address, unless `plain_network` allows it.
    pub fn require_tls_or_loopback(
        &self,
        setting_name: &str,
        listen: SocketAddr,
        plain_network: bool,
    ) -> Result<()> {
        if listen.ip().is_loopback() || plain_network || self.serves_tls() {
            return Ok(());
        }
        bail!(
            "{setting_name}: {listen} is not loopback and no certificates are configured; add [tls], or set \
             `plain_network = true` on a private network"
        )
    }

    /// Returns the TLS settings for outgoing connections.
    pub fn outbound_tls(&self) -> Tls {
        self.cluster_credentials.clone().map_or(Tls::Off, Tls::On)
    }

    /// Returns the TLS settings for incoming connections.
    pub fn server_tls(&self, callers: ApiCallers) -> ServerTls {
        let listener = |credentials: Option<&Credentials>, policy| Listener::new(credentials?, policy);
        let (default_credentials, sni_credentials) = match (&self.api_credentials, &self.cluster_credentials)
        {
            (Some(api_credentials), Some(cluster_credentials))
                if callers == ApiCallers::ClientsAndCluster =>
            {
                (Some(cluster_credentials), Some(api_credentials))
            }
            (Some(api_credentials), cluster_credentials) => {
                (Some(api_credentials), cluster_credentials.as_ref())
            }
            (None, cluster_credentials) => (cluster_credentials.as_ref(), None),
        };
        let api = listener(default_credentials, ClientAuthPolicy::Anybody);
        ServerTls {
            api: match sni_credentials {
                Some(sni_credentials) => api.map(|api| api.with_sni_certificate(sni_credentials)),
                None => api,
            },
            members: listener(self.cluster_credentials.as_ref(), ClientAuthPolicy::Members),
            outbound: self.outbound_tls(),
        }
    }

    /// Returns a listener that presents the API's certificate and admits any client.
    pub fn api_listener(&self) -> Option<Listener> {
        Listener::new(self.api_credentials.as_ref()?, ClientAuthPolicy::Anybody)
    }

    /// Returns a listener that admits only the cluster's services and operators.
    pub fn cluster_listener(&self) -> Option<Listener> {
        Listener::new(self.cluster_credentials.as_ref()?, ClientAuthPolicy::Known)
    }

    /// Reloads the files when they change and on SIGHUP. Must be called inside a Tokio runtime.
    pub fn start_reloading(&self) -> Result<()> {
        let all_credentials: Vec<Credentials> = self
            .cluster_credentials
            .iter()
            .chain(&self.api_credentials)
            .cloned()
            .collect();
        for credentials in &all_credentials {
            credentials.follow_files(log_reload)?;
        }

        let mut hangups = signal(SignalKind::hangup())?;
        tokio::spawn(async move {
            while hangups.recv().await.is_some() {
                if all_credentials.is_empty() {
                    tracing::info!("SIGHUP was received, but there are no certificates to reload");
                }
                for credentials in &all_credentials {
                    match credentials.refresh() {
                        Ok(true) => log_reload(Ok(())),
                        Ok(false) => tracing::info!("the certificates have not changed"),
                        Err(cause) => log_reload(Err(cause)),
                    }
                }
            }
        });
        Ok(())
    }
}

fn log_reload(result: Result<(), FileFault>) {
    match result {
        Ok(()) => tracing::info!("new certificates are in use; existing connections continue"),
        Err(cause) => {
            let error = format!("{:#}", anyhow::Error::from(cause));
            tracing::error!(
                error,
                "the new certificates cannot be used; keeping the previous ones"
            );
        }
    }
}

/// A command's trusted CAs and client certificate.
#[derive(Clone, Debug, Default, Args)]
pub struct TlsArgs {
    /// CA bundle (PEM) to trust for https://HOST:PORT addresses. Default: the system trust store.
    #[arg(long, global = true, env = "SHANRAQ_CA_FILE", value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Client certificate (PEM).
    #[arg(long, global = true, env = "SHANRAQ_CERTIFICATE", value_name = "FILE")]
    pub certificate: Option<PathBuf>,
    /// Private key (PEM) of the client certificate.
    #[arg(long, global = true, env = "SHANRAQ_CERTIFICATE_KEY", value_name = "FILE")]
    pub certificate_key: Option<PathBuf>,
}

impl TlsArgs {
    /// Applies these options to a PostgreSQL connection. If none is given, its URL's settings stay.
    pub fn apply_to(&self, mut options: ConnectOptions) -> Result<ConnectOptions> {
        if let tls @ Tls::On(_) = self.tls()? {
            let tls = tls.expecting_name(options.tls.expected_name());
            options.tls = tls.expect("these flags allow no plaintext");
        }
        Ok(options)
    }

    /// Returns `Tls::Off` if no option is given, in which case the address's scheme decides.
    pub fn tls(&self) -> Result<Tls> {
        let key_pair = match (&self.certificate, &self.certificate_key) {
            (Some(certificate), Some(key)) => Some(KeyPairPaths {
                certificate: certificate.clone(),
                key: key.clone(),
            }),
            (None, None) if self.ca_file.is_none() => return Ok(Tls::Off),
            (None, None) => None,
            (Some(_), None) => bail!("--certificate-key: is required with --certificate"),
            (None, Some(_)) => bail!("--certificate: is required with --certificate-key"),
        };
        Ok(Tls::On(Credentials::read(TlsPaths {
            authorities: self.ca_file.clone(),
            own: key_pair,
            ..TlsPaths::default()
        })?))
    }
}
