//! Renders a host's TLS files and the settings that refer to them, including HAProxy's. Each service has its
//! own certificate and key in a directory named after its role; the CA bundle is shared.

use crate::certificates::certificate_roles;
use crate::files::{FileOwner, RenderedFile};
use crate::{Certificates, Host, Role as HostRole, TlsMode, Topology};
use pki::{Identity, Role};
use std::path::{Path, PathBuf};

const DIRECTORY: &str = "tls";
/// The subdirectory with the certificate that nodes present to clients.
const PUBLIC_CERT_DIR: &str = "public";

/// A TLS 1.2 cipher suite, in Go's and OpenSSL's spelling, that needs an RSA key, which no service has.
/// Allowing only this suite restricts etcd 3.4 and Patroni to TLS 1.3, whose suites are separate; neither has
/// a minimum-version option.
pub(super) const RSA_ONLY_CIPHER: [&str; 2] = [
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "ECDHE-RSA-AES128-GCM-SHA256",
];

/// The TLS file paths of one service. A cluster without TLS has none.
pub(super) struct ServiceTls<'a> {
    topology: &'a Topology,
    config_dir: &'a Path,
    role: Role,
}

/// The URL scheme for connecting to services: plaintext until the whole cluster uses TLS.
pub(crate) fn scheme(topology: &Topology) -> &'static str {
    match tls_mode(topology) {
        TlsMode::Off | TlsMode::Both => "http",
        TlsMode::On => "https",
    }
}

/// The cluster's current TLS mode.
pub(super) fn tls_mode(topology: &Topology) -> TlsMode {
    topology.tls.unwrap_or(TlsMode::Off)
}

impl<'a> ServiceTls<'a> {
    /// Returns `None` if TLS is off.
    pub(super) fn new(topology: &'a Topology, host: &'a Host, role: Role) -> Option<Self> {
        let config_dir = host.directories.config.as_path();
        (tls_mode(topology) != TlsMode::Off).then_some(Self {
            topology,
            config_dir,
            role,
        })
    }

    /// Returns `None` unless TLS is required, that is, plaintext is no longer accepted.
    pub(super) fn if_required(topology: &'a Topology, host: &'a Host, role: Role) -> Option<Self> {
        Self::new(topology, host, role).filter(|it| !it.accepts_plaintext())
    }

    pub(super) fn accepts_plaintext(&self) -> bool {
        tls_mode(self.topology) == TlsMode::Both
    }

    pub(super) fn ca_bundle(&self) -> String {
        self.path_of("authorities.pem")
    }

    pub(super) fn revocation_list(&self) -> String {
        self.path_of("revoked.pem")
    }

    pub(super) fn certificate(&self) -> String {
        self.path_of(&format!("{}/certificate.pem", self.role))
    }

    pub(super) fn key(&self) -> String {
        self.path_of(&format!("{}/key.pem", self.role))
    }

    fn path_of(&self, name: &str) -> String {
        self.config_dir.join(DIRECTORY).join(name).display().to_string()
    }

    /// The `[tls]` table for a Shanraq service.
    pub(super) fn config_table(&self) -> String {
        let plain = if self.accepts_plaintext() {
            "plain = true\n"
        } else {
            ""
        };
        format!(
            "\n[tls]\nca_file = \"{}\"\ncertificate = \"{}\"\nkey = \"{}\"\nrevoked = \"{}\"\n{plain}",
            self.ca_bundle(),
            self.certificate(),
            self.key(),
            self.revocation_list(),
        )
    }

    /// The public certificate and its key, as keys of a node's `[server]` table.
    pub(super) fn public_certificate_settings(&self) -> String {
        let [certificate, key] =
            ["certificate.pem", "key.pem"].map(|name| self.path_of(&format!("{PUBLIC_CERT_DIR}/{name}")));
        format!("certificate = \"{certificate}\"\nkey = \"{key}\"\n")
    }

    /// TLS options for an HAProxy `bind` line.
    pub(super) fn bind_options(&self) -> String {
        format!(" ssl crt {} ssl-min-ver TLSv1.3", self.combined_pem())
    }

    /// TLS options for HAProxy's health checks. Each server line adds the expected name
    /// ([`ServiceTls::verify_host`]).
    pub(super) fn check_options(&self) -> String {
        format!(
            " check-ssl ssl-min-ver TLSv1.3 crt {} verify required ca-file {} crl-file {}",
            self.combined_pem(),
            self.ca_bundle(),
            self.revocation_list()
        )
    }

    /// The option that verifies the server's certificate against the host's name.
    pub(super) fn verify_host(&self, host: &Host) -> String {
        format!(" verifyhost {}.{}.shanraq", host.name, self.topology.whole().name)
    }

    /// HAProxy reads the certificate and the key from one file.
    fn combined_pem(&self) -> String {
        self.path_of(&format!("{}/pair.pem", self.role))
    }
}

/// The TLS files of a host, under `tls/`.
pub(super) fn files(topology: &Topology, host: &Host, certificates: &Certificates) -> Vec<RenderedFile> {
    let file = |path: PathBuf, owner, mode, text: &str| RenderedFile {
        path: Path::new(DIRECTORY).join(path),
        owner,
        mode,
        text: text.to_owned(),
    };
    let mut files = vec![
        file(
            "authorities.pem".into(),
            FileOwner::Root,
            0o644,
            &certificates.ca_bundle,
        ),
        file(
            "revoked.pem".into(),
            FileOwner::Root,
            0o644,
            &certificates.revocation_list,
        ),
    ];
    if let Some(public) = certificates
        .public_pair
        .as_ref()
        .filter(|_| topology.nodes && host.has(HostRole::Node))
    {
        let public_path = |name: &str| PathBuf::from(PUBLIC_CERT_DIR).join(name);
        files.push(file(
            public_path("key.pem"),
            FileOwner::Postgres,
            0o600,
            &public.key,
        ));
        files.push(file(
            public_path("certificate.pem"),
            FileOwner::Postgres,
            0o644,
            &public.certificate,
        ));
    }
    for role in certificate_roles(topology, host) {
        let identity = Identity::new(role, &host.name.0).ok();
        let Some(pair) = identity.and_then(|identity| certificates.pairs.get(&identity)) else {
            continue;
        };
        let role_path = |name: &str| PathBuf::from(role.as_str()).join(name);
        let owner = match role {
            Role::Balancer => {
                let combined_pem = format!("{}{}", pair.certificate, pair.key);
                files.push(file(role_path("pair.pem"), FileOwner::Root, 0o600, &combined_pem));
                continue;
            }
            Role::Etcd => FileOwner::Etcd,
            Role::Monitor => FileOwner::Prometheus,
            _ => FileOwner::Postgres,
        };
        files.push(file(role_path("key.pem"), owner, 0o600, &pair.key));
        files.push(file(
            role_path("certificate.pem"),
            owner,
            0o644,
            &pair.certificate,
        ));
    }
    files
}
