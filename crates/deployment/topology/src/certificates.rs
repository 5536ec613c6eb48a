//! Issues the TLS certificates of a cluster's services: decides which service gets one and which names it
//! contains.

use crate::address::patroni_published_address;
use crate::{Host, HostAddress, Role, Topology, TopologyError};
use pki::{CertificateAndKey, Identity, PemFile, RenewalKey, Store, Subject, SubjectAltName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Whether connections are encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// No connection is encrypted.
    Off,
    /// Servers accept TLS and plaintext where they can, and clients use either. Used while migrating to TLS.
    Both,
    /// All connections are encrypted; plaintext is rejected.
    On,
}

/// The certificates of a cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificates {
    /// The CA bundle that all services trust.
    pub ca_bundle: String,
    /// The certificate revocation list.
    pub revocation_list: String,
    /// The certificate and key of each service.
    pub pairs: BTreeMap<Identity, CertificateAndKey>,
    /// The certificate that nodes present to clients using the public name. Issued by another CA, such as a
    /// public one.
    pub public_pair: Option<CertificateAndKey>,
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Certificates(..)")
    }
}

/// Certificates that expire within this window are renewed, so rendering at least this often keeps them
/// valid.
const RENEWAL_WINDOW: Duration = Duration::from_secs(60 * 24 * 3600);
/// The directory, next to the cluster's CA, with the public `certificate.pem` and `key.pem`.
const PUBLIC_CERT_DIR: &str = "public";
/// The client identity of the cluster's operator.
const OPERATOR: &str = "operator";
/// Stands in for a Patroni at etcd's HTTP gateway if PostgreSQL is external. No host gets its key.
const GATEWAY_CLIENT: &str = "gateway";
/// The operator's certificate files, relative to the secrets directory.
pub const OPERATOR_CERT_DIR: &str = "pki/issued/client/operator";

/// The client certificate files for etcd's HTTP gateway (those of a Patroni), relative to the secrets
/// directory.
pub fn gateway_cert_dir(topology: &Topology) -> Option<PathBuf> {
    if topology.postgres.is_some() {
        return Some(Path::new("pki/issued/patroni").join(GATEWAY_CLIENT));
    }
    let host = topology.hosts_with(Role::Postgres).next()?;
    Some(Path::new("pki/issued/patroni").join(&host.name.0))
}

impl Certificates {
    /// Loads the certificates from a CA directory, creating the CA if needed. Issues a new certificate for
    /// each one that is missing, expires within 60 days, was revoked, or has the wrong addresses or identity.
    ///
    /// # Errors
    /// A file is corrupt, or an I/O operation fails.
    pub fn open(topology: &Topology, directory: &Path, now: SystemTime) -> Result<Self, TopologyError> {
        let store = match Store::exists_at(directory) {
            true => Store::open(directory)?,
            false => Store::create(directory, &topology.name, pki::DEFAULT_VALIDITY_DAYS.0, now)?,
        };
        let public_pair = load_public_pair(&directory.with_file_name(PUBLIC_CERT_DIR))?;
        let mut pairs = BTreeMap::new();
        let mut bundle_and_crl = (String::new(), String::new());
        for subject in all_subjects(topology, public_pair.is_some())? {
            let identity = subject.identity.clone();
            let existing = store.find(&identity)?;
            let identity_name = SubjectAltName::Dns(store.signing_ca().dns_name_of(&identity));
            let is_current = |issued: &pki::IssuedCertificate| {
                let names = issued
                    .certificate
                    .names
                    .iter()
                    .filter(|name| **name != identity_name);
                !issued.is_revoked && issued.has_expected_common_name() && names.eq(&subject.names)
            };
            match existing.filter(is_current) {
                Some(issued) if issued.certificate.not_after > now + RENEWAL_WINDOW => {}
                Some(issued) => drop(store.renew(&issued, RenewalKey::New, now)?),
                None => drop(store.issue(&subject, now)?),
            }
            if let Some(files) = store.tls_files(&identity)? {
                bundle_and_crl = (files.authorities, files.crls);
                if let Some(key) = files.key {
                    let certificate = files.certificate;
                    pairs.insert(identity, CertificateAndKey { certificate, key });
                }
            }
        }
        let (ca_bundle, revocation_list) = bundle_and_crl;
        Ok(Self {
            ca_bundle,
            revocation_list,
            pairs,
            public_pair,
        })
    }
}

/// Loads the public certificate and checks it against its key: a node with a mismatched pair could not
/// restart.
fn load_public_pair(directory: &Path) -> Result<Option<CertificateAndKey>, TopologyError> {
    if !directory.exists() {
        return Ok(None);
    }
    let [certificate, key] = ["certificate.pem", "key.pem"].map(|name| directory.join(name));
    let leaf = PemFile::read(&certificate)?.certificates.into_iter().next();
    let leaf = leaf.ok_or_else(|| TopologyError::damaged(&certificate, "the file has no certificate"))?;
    if PemFile::read(&key)?.public_keys != [leaf.public_key] {
        return Err(TopologyError::damaged(
            &key,
            "the key does not match certificate.pem",
        ));
    }
    let read = |path: &Path| std::fs::read_to_string(path).map_err(|e| TopologyError::io("read", path, e));
    Ok(Some(CertificateAndKey {
        certificate: read(&certificate)?,
        key: read(&key)?,
    }))
}

/// The identity with which the platform's autoscaler and Prometheus read the metrics of pods.
pub(crate) fn scaler_identity() -> Identity {
    Identity::new(pki::Role::Monitor, "scaler").expect("the identity name is valid")
}

/// The certificate roles of the services on a host.
pub(crate) fn certificate_roles(topology: &Topology, host: &Host) -> Vec<pki::Role> {
    let is_postgres = host.has(Role::Postgres);
    let checks_patroni = is_postgres && topology.has_relays() && !topology.is_relay_only(host);
    let roles = [
        (
            pki::Role::Etcd,
            host.has(Role::Etcd) || host.has(Role::GlobalEtcd),
        ),
        (pki::Role::Postgres, is_postgres),
        (pki::Role::Patroni, is_postgres),
        (
            pki::Role::Balancer,
            host.has(Role::Balancer) || checks_patroni || topology.is_pooler_pod(host),
        ),
        (pki::Role::Pooler, host.has(Role::Pooler)),
        (pki::Role::Node, host.has(Role::Node) && topology.nodes),
        (pki::Role::Projection, topology.runs_projection(host)),
        (
            pki::Role::Monitor,
            topology.is_monitored() || topology.has_monitor_service(host),
        ),
    ];
    roles
        .into_iter()
        .filter_map(|(role, applies)| applies.then_some(role))
        .collect()
}

fn all_subjects(topology: &Topology, has_public: bool) -> Result<Vec<Subject>, TopologyError> {
    let mut subjects = vec![Subject::new(Identity::new(pki::Role::Client, OPERATOR)?, &[])];
    if topology.kubernetes.is_some() && (topology.fixed_readers().is_some() || topology.has_monitors()) {
        subjects.push(Subject::new(scaler_identity(), &[]));
    }
    if topology.etcd_snapshots.is_some() {
        subjects.push(Subject::new(crate::EtcdSnapshots::identity(), &[]));
    }
    if topology.postgres.is_some() {
        subjects.push(Subject::new(
            Identity::new(pki::Role::Patroni, GATEWAY_CLIENT)?,
            &[],
        ));
    }
    for host in &topology.whole().hosts {
        let topology = &*topology.site_of(host);
        for role in certificate_roles(topology, host) {
            let identity = Identity::new(role, &host.name.0)?;
            let mut subject = service_subject(topology, host, identity);
            // If there is a public certificate, clients that use the public name get that one instead.
            if role == pki::Role::Node && !has_public {
                subject.names.extend(public_name(topology));
                let dns_name = topology
                    .dns
                    .as_ref()
                    .map(|dns| SubjectAltName::Dns(dns.name.clone()));
                subject
                    .names
                    .extend(dns_name.filter(|name| Some(name) != public_name(topology).as_ref()));
            }
            subjects.push(subject);
        }
    }
    Ok(subjects)
}

/// Builds the certificate subject of one service on a host. Load balancers forward TLS unchanged, so the
/// certificates of nodes and PostgreSQL must include the balancers' names.
fn service_subject(topology: &Topology, host: &Host, identity: Identity) -> Subject {
    // Commands in the manual and some configuration files refer to hosts by name.
    let names_of = |host: &Host| {
        [
            subject_alt_name(&host.address),
            SubjectAltName::Dns(host.name.0.clone()),
        ]
    };
    let mut names = names_of(host).to_vec();
    let virtual_ip = topology
        .virtual_ip
        .map(|virtual_ip| SubjectAltName::from(virtual_ip.address));
    match identity.role() {
        pki::Role::Node | pki::Role::Postgres => {
            names.extend(topology.hosts_with(Role::Balancer).flat_map(names_of));
            names.extend(virtual_ip);
            // The Kubernetes Service that clients connect to.
            let is_behind_service = topology.kubernetes.is_some() && identity.role() == pki::Role::Node;
            names.extend(is_behind_service.then(|| SubjectAltName::Dns(topology.name.clone())));
            let kubernetes = topology.kubernetes.iter().filter(|_| is_behind_service);
            names.extend(
                kubernetes
                    .flat_map(|it| it.dns_names.clone())
                    .map(SubjectAltName::Dns),
            );
        }
        pki::Role::Pooler if topology.is_pod(host) => {
            // The Service `NAME-sql` has the same domains as the API's.
            let api_names = topology.kubernetes.iter().flat_map(|it| &it.dns_names);
            let domains = api_names.filter_map(|name| name.strip_prefix(&topology.name));
            let domains = domains.filter(|it| it.starts_with('.')).chain([""]);
            names.extend(domains.map(|domain| SubjectAltName::Dns(format!("{}-sql{domain}", topology.name))));
        }
        pki::Role::Balancer | pki::Role::Pooler => names.extend(virtual_ip),
        pki::Role::Monitor => names.extend(topology.planner_dns_name(host).map(SubjectAltName::Dns)),
        _ => {}
    }
    let is_patroni = identity.role() == pki::Role::Patroni;
    let mut subject = Subject::new(identity, &names);
    if is_patroni && topology.has_relays() {
        // The address at which each host's local relay for this Patroni listens.
        let published = patroni_published_address(topology, host).parse::<std::net::SocketAddr>();
        subject
            .names
            .extend(published.map(|at| SubjectAltName::from(at.ip())));
    }
    subject
}

/// The host name in the public URL that browsers use.
fn public_name(topology: &Topology) -> Option<SubjectAltName> {
    let (_, authority) = topology.public_url.as_ref()?.split_once("://")?;
    Some(SubjectAltName::Dns(authority.split(':').next()?.to_owned()))
}

fn subject_alt_name(address: &HostAddress) -> SubjectAltName {
    match address {
        HostAddress::Ip(ip) => (*ip).into(),
        HostAddress::Name(name) => SubjectAltName::Dns(name.clone()),
    }
}
