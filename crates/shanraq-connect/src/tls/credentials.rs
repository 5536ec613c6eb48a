//! A process's own certificate and trusted CAs, with hot reload. After the files change, new connections use
//! the new contents and open connections are unaffected.

use super::client_auth::{self, ClientAuthPolicy};
use super::expected_name::ExpectedName;
use super::files::{FileFault, FilesFingerprint, TlsFileContents, TlsPaths};
use arc_swap::{ArcSwap, ArcSwapOption};
use rustls::client::{ClientConfig, Resumption, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::ServerName;
use rustls::server::{ParsedCertificate, ServerConfig};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{RootCertStore, version};
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

/// How often the files are checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Certificates loaded from files. Clones share the most recently loaded contents.
#[derive(Clone)]
pub struct Credentials {
    reload_state: Arc<ReloadState>,
    allows_plaintext: bool,
    allows_tls12: bool,
    expected_name: Option<Arc<str>>,
}

struct ReloadState {
    paths: TlsPaths,
    fingerprint: Mutex<FilesFingerprint>,
    current: ArcSwap<TlsConfigs>,
    reload_error: ArcSwapOption<String>,
}

/// The rustls configurations built from the files, one for each use.
struct TlsConfigs {
    /// For TLS 1.3 only, and for TLS 1.2 as well.
    #[cfg(any(feature = "http", feature = "objects", feature = "postgres"))]
    client: [Arc<ClientConfig>; 2],
    /// The same, with HTTP/2 negotiated through ALPN.
    #[cfg(feature = "grpc")]
    client_http2: [Arc<ClientConfig>; 2],
    verifier: Arc<WebPkiServerVerifier>,
    /// `None` if the process has no certificate of its own.
    #[cfg_attr(not(feature = "listener"), expect(dead_code))]
    server: Option<[Arc<ServerConfig>; 3]>,
    own_certificate: Option<Arc<CertifiedKey>>,
}

impl Credentials {
    /// Reads the files.
    ///
    /// # Errors
    /// [`FileFault`], which names the file.
    pub fn read(paths: TlsPaths) -> Result<Self, FileFault> {
        // Take the fingerprint before reading, so that a concurrent change is detected later.
        let fingerprint = paths.fingerprint();
        let current = TlsConfigs::load(&paths)?;
        Ok(Self {
            allows_plaintext: paths.plain,
            allows_tls12: false,
            expected_name: None,
            reload_state: Arc::new(ReloadState {
                paths,
                fingerprint: Mutex::new(fingerprint),
                current: ArcSwap::from_pointee(current),
                reload_error: ArcSwapOption::empty(),
            }),
        })
    }

    /// Credentials for a client that has no certificate and trusts the system's CAs.
    ///
    /// # Errors
    /// [`FileFault::NoAuthorities`].
    pub fn of_system() -> Result<Self, FileFault> {
        static SYSTEM: OnceLock<Credentials> = OnceLock::new();
        if let Some(credentials) = SYSTEM.get() {
            return Ok(credentials.clone());
        }
        let credentials = Self::read(TlsPaths::default())?;
        Ok(SYSTEM.get_or_init(|| credentials).clone())
    }

    /// Reloads the files if any has changed, and returns whether it did. If the new files are invalid, the
    /// previous contents stay active.
    ///
    /// # Errors
    /// [`FileFault`], once for each change.
    pub fn refresh(&self) -> Result<bool, FileFault> {
        self.reload_state.refresh()
    }

    /// The certificate that new connections get, in DER.
    #[must_use]
    pub fn served_certificate(&self) -> Option<Vec<u8>> {
        let current = self.reload_state.current.load();
        Some(current.own_certificate.as_ref()?.end_entity_cert().ok()?.to_vec())
    }

    /// Why the files were not loaded after their last change.
    #[must_use]
    pub fn reload_error(&self) -> Option<String> {
        self.reload_state.reload_error.load().as_deref().cloned()
    }

    /// Starts a thread that reloads the files once they have changed and settled, until the last clone is
    /// dropped. `on_reload` is called after every reload and every failure.
    ///
    /// # Errors
    /// Fails if the thread cannot be spawned.
    pub fn follow_files(
        &self,
        on_reload: impl Fn(Result<(), FileFault>) + Send + 'static,
    ) -> std::io::Result<()> {
        let reload_state: Weak<ReloadState> = Arc::downgrade(&self.reload_state);
        let poll_files = move || {
            let mut previous_fingerprint = None;
            while let Some(reload_state) = reload_state.upgrade() {
                let fingerprint = reload_state.paths.fingerprint();
                // The certificate and key are written one after the other, so wait for two identical polls.
                let is_stable = previous_fingerprint.as_ref() == Some(&fingerprint);
                match is_stable.then(|| reload_state.refresh()) {
                    Some(Ok(true)) => on_reload(Ok(())),
                    Some(Err(error)) => on_reload(Err(error)),
                    Some(Ok(false)) | None => {}
                }
                previous_fingerprint = Some(fingerprint);
                drop(reload_state);
                std::thread::sleep(POLL_INTERVAL);
            }
        };
        let thread = std::thread::Builder::new().name("certificates".to_owned());
        thread.spawn(poll_files).map(|_| ())
    }

    /// Returns these credentials without the plaintext fallback.
    pub(super) fn without_plaintext(&self) -> Self {
        Self {
            allows_plaintext: false,
            ..self.clone()
        }
    }

    pub(super) fn allowing_tls12(self) -> Self {
        Self {
            allows_tls12: true,
            ..self
        }
    }

    pub(super) fn expecting_name(self, name: &str) -> Self {
        Self {
            expected_name: Some(name.into()),
            ..self
        }
    }

    pub(super) fn expected_name(&self) -> Option<&str> {
        self.expected_name.as_deref()
    }

    /// Picks the configuration for the allowed versions, and applies the expected name.
    #[allow(dead_code, reason = "each caller needs a feature")]
    fn client_config_among(&self, choices: fn(&TlsConfigs) -> &[Arc<ClientConfig>; 2]) -> Arc<ClientConfig> {
        let current = self.reload_state.current.load();
        let mut config = choices(&current)[usize::from(self.allows_tls12)].clone();
        if let Some(name) = self.expected_name.clone() {
            let verifier = current.verifier.clone();
            Arc::make_mut(&mut config)
                .dangerous()
                .set_certificate_verifier(Arc::new(ExpectedName { name, verifier }));
        }
        config
    }

    pub(super) fn allows_plaintext(&self) -> bool {
        self.allows_plaintext
    }

    /// The current client configuration, for a new connection.
    #[cfg(any(feature = "http", feature = "objects", feature = "postgres"))]
    pub(crate) fn client_config(&self) -> Arc<ClientConfig> {
        self.client_config_among(|it| &it.client)
    }

    /// The current client configuration for HTTP/2.
    #[cfg(feature = "grpc")]
    pub(crate) fn client_http2_config(&self) -> Arc<ClientConfig> {
        self.client_config_among(|it| &it.client_http2)
    }

    /// The current server configuration, or `None` if the process has no certificate of its own.
    #[cfg(feature = "listener")]
    pub(super) fn server_config(&self, policy: ClientAuthPolicy) -> Option<Arc<ServerConfig>> {
        let current = self.reload_state.current.load();
        current
            .server
            .as_ref()
            .map(|configs| configs[policy as usize].clone())
    }

    /// Whether the process's own certificate is valid for `host`.
    #[cfg(feature = "listener")]
    pub(super) fn is_valid_for(&self, host: &str) -> bool {
        let current = self.reload_state.current.load();
        let own_certificate = current
            .own_certificate
            .as_ref()
            .and_then(|own_certificate| own_certificate.end_entity_cert().ok());
        let own_certificate =
            own_certificate.and_then(|own_certificate| ParsedCertificate::try_from(own_certificate).ok());
        let host = ServerName::try_from(host);
        own_certificate
            .zip(host.ok())
            .is_some_and(|(own, host)| verify_server_name(&own, &host).is_ok())
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = formatter.debug_struct("Credentials");
        debug
            .field("files", &self.reload_state.paths)
            .field("plain", &self.allows_plaintext);
        debug.field("allows_tls12", &self.allows_tls12).finish()
    }
}

impl ReloadState {
    fn refresh(&self) -> Result<bool, FileFault> {
        let mut fingerprint = self
            .fingerprint
            .lock()
            .expect("the fingerprint lock is not poisoned");
        let latest = self.paths.fingerprint();
        if *fingerprint == latest {
            return Ok(false);
        }
        *fingerprint = latest;
        let loaded = TlsConfigs::load(&self.paths);
        self.reload_error
            .store(loaded.as_ref().err().map(|it| Arc::new(it.to_string())));
        self.current.store(Arc::new(loaded?));
        Ok(true)
    }
}

impl TlsConfigs {
    fn load(paths: &TlsPaths) -> Result<Self, FileFault> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let contents = paths.read(&provider)?;
        let verifier = server_verifier(&provider, &contents)?;
        let configs = client_configs(&provider, &contents, &verifier);
        Ok(Self {
            verifier,
            #[cfg(feature = "grpc")]
            client_http2: configs.clone().map(|mut client| {
                client.alpn_protocols = vec![b"h2".to_vec()];
                Arc::new(client)
            }),
            #[cfg(any(feature = "http", feature = "objects", feature = "postgres"))]
            client: configs.map(Arc::new),
            server: client_auth::server_configs(&provider, &contents)?,
            own_certificate: contents.own_certificate,
        })
    }
}

fn server_verifier(
    provider: &Arc<CryptoProvider>,
    contents: &TlsFileContents,
) -> Result<Arc<WebPkiServerVerifier>, FileFault> {
    let roots = match &contents.trusted_cas {
        Some(authorities) => authorities.clone(),
        None => system_roots()?,
    };
    WebPkiServerVerifier::builder_with_provider(roots, provider.clone())
        .with_crls(contents.crls.iter().cloned())
        .allow_unknown_revocation_status()
        .build()
        .map_err(|error| contents.invalid_crl(&error))
}

fn client_configs(
    provider: &Arc<CryptoProvider>,
    contents: &TlsFileContents,
    verifier: &Arc<WebPkiServerVerifier>,
) -> [ClientConfig; 2] {
    let config_for = |versions| {
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(versions)
            .expect("the provider supports TLS 1.2 and 1.3")
            .with_webpki_verifier(verifier.clone());
        let mut config = match &contents.own_certificate {
            Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own.clone()))),
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        config
    };
    let versions = [&version::TLS13, &version::TLS12];
    [config_for(&versions[..1]), config_for(&versions)]
}

/// A configuration that trusts no CA, for a library that requires one even when TLS is off.
#[cfg(feature = "postgres")]
pub(crate) fn config_without_trusted_cas() -> ClientConfig {
    ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_protocol_versions(&[&version::TLS13])
        .expect("the provider supports TLS 1.3")
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth()
}

/// Loads the system's trusted CAs.
fn system_roots() -> Result<Arc<RootCertStore>, FileFault> {
    let mut store = RootCertStore::empty();
    // The system's bundle may contain unparsable certificates; skip those and use the rest.
    store.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    match store.is_empty() {
        true => Err(FileFault::NoAuthorities),
        false => Ok(Arc::new(store)),
    }
}
