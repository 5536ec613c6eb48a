//! Where a host's certificates are, and how HAProxy is told to use them. Each program has a pair of its own, in the name of its part; what all
//! believe is shared.

use crate::certificates::parts;
use crate::files::{FileOwner, RenderedFile};
use crate::{Certificates, Host, Role as HostRole, TlsMode, Topology};
use pki::{Identity, Role};
use std::path::{Path, PathBuf};

const DIRECTORY: &str = "tls";
/// Below it, what nodes show to clients.
const PUBLIC: &str = "public";

/// TLS 1.2 is spoken with one of these alone, and only to who has a key of RSA: nobody here has. It is how etcd 3.4 and Patroni are kept to
/// TLS 1.3, whose ciphers are others; neither has an option for it.
pub(super) const ONLY_FOR_RSA: [&str; 2] = [
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "ECDHE-RSA-AES128-GCM-SHA256",
];

/// The files of one program; there are none where everything is in clear.
pub(super) struct TlsOf<'a> {
    topology: &'a Topology,
    config: &'a Path,
    role: Role,
}

/// How programs are asked: in clear until everybody speaks TLS.
pub(crate) fn scheme(topology: &Topology) -> &'static str {
    match mode(topology) {
        TlsMode::Off | TlsMode::Both => "http",
        TlsMode::On => "https",
    }
}

/// How a cluster speaks now.
pub(super) fn mode(topology: &Topology) -> TlsMode {
    topology.tls.unwrap_or(TlsMode::Off)
}

impl<'a> TlsOf<'a> {
    /// None where there is no TLS.
    pub(super) fn new(topology: &'a Topology, host: &'a Host, role: Role) -> Option<Self> {
        let config = host.directories.config.as_path();
        (mode(topology) != TlsMode::Off).then_some(Self {
            topology,
            config,
            role,
        })
    }

    /// The same where clear text is taken no more.
    pub(super) fn only(topology: &'a Topology, host: &'a Host, role: Role) -> Option<Self> {
        Self::new(topology, host, role).filter(|it| !it.takes_clear())
    }

    pub(super) fn takes_clear(&self) -> bool {
        mode(self.topology) == TlsMode::Both
    }

    pub(super) fn authorities(&self) -> String {
        self.file("authorities.pem")
    }

    pub(super) fn revoked(&self) -> String {
        self.file("revoked.pem")
    }

    pub(super) fn certificate(&self) -> String {
        self.file(&format!("{}/certificate.pem", self.role))
    }

    pub(super) fn key(&self) -> String {
        self.file(&format!("{}/key.pem", self.role))
    }

    fn file(&self, name: &str) -> String {
        self.config.join(DIRECTORY).join(name).display().to_string()
    }

    /// The table `[tls]` of a program of ours.
    pub(super) fn table(&self) -> String {
        let plain = if self.takes_clear() { "plain = true\n" } else { "" };
        format!(
            "\n[tls]\nauthorities = \"{}\"\ncertificate = \"{}\"\nkey = \"{}\"\nrevoked = \"{}\"\n{plain}",
            self.authorities(),
            self.certificate(),
            self.key(),
            self.revoked(),
        )
    }

    /// The certificate for clients and its key, in the table `[server]` of a node.
    pub(super) fn for_clients(&self) -> String {
        let [certificate, key] =
            ["certificate.pem", "key.pem"].map(|name| self.file(&format!("{PUBLIC}/{name}")));
        format!("certificate = \"{certificate}\"\nkey = \"{key}\"\n")
    }

    /// How HAProxy listens itself.
    pub(super) fn bind(&self) -> String {
        format!(" ssl crt {} ssl-min-ver TLSv1.3", self.both())
    }

    /// How HAProxy asks a server whether it is well; who it must be follows with each ([`TlsOf::must_be`]).
    pub(super) fn check(&self) -> String {
        format!(
            " check-ssl ssl-min-ver TLSv1.3 crt {} verify required ca-file {} crl-file {}",
            self.both(),
            self.authorities(),
            self.revoked()
        )
    }

    /// For a server of a host.
    pub(super) fn must_be(&self, host: &Host) -> String {
        format!(" verifyhost {}.{}.shanraq", host.name, self.topology.name)
    }

    /// HAProxy takes certificate and key from one file.
    fn both(&self) -> String {
        self.file(&format!("{}/pair.pem", self.role))
    }
}

/// The certificates of a host, below `tls/`.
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
            &certificates.authorities,
        ),
        file(
            "revoked.pem".into(),
            FileOwner::Root,
            0o644,
            &certificates.revoked,
        ),
    ];
    if let Some(public) = certificates
        .public
        .as_ref()
        .filter(|_| topology.nodes && host.has(HostRole::Node))
    {
        let within = |name: &str| PathBuf::from(PUBLIC).join(name);
        files.push(file(within("key.pem"), FileOwner::Postgres, 0o600, &public.key));
        files.push(file(
            within("certificate.pem"),
            FileOwner::Postgres,
            0o644,
            &public.certificate,
        ));
    }
    for role in parts(topology, host) {
        let identity = Identity::new(role, &host.name.0).ok();
        let Some(pair) = identity.and_then(|identity| certificates.pairs.get(&identity)) else {
            continue;
        };
        let within = |name: &str| PathBuf::from(role.as_str()).join(name);
        let owner = match role {
            Role::Balancer => {
                let both = format!("{}{}", pair.certificate, pair.key);
                files.push(file(within("pair.pem"), FileOwner::Root, 0o600, &both));
                continue;
            }
            Role::Etcd => FileOwner::Etcd,
            Role::Monitor => FileOwner::Prometheus,
            _ => FileOwner::Postgres,
        };
        files.push(file(within("key.pem"), owner, 0o600, &pair.key));
        files.push(file(within("certificate.pem"), owner, 0o644, &pair.certificate));
    }
    files
}
