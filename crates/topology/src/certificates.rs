//! The certificates of a cluster's programs, with its other secrets. Owns: which program has one, and by what names others reach it.

use crate::address::patroni_published;
use crate::{Host, HostAddress, Role, Topology, TopologyError};
use pki::{Identity, Key, Name, Pair, PemFile, Store, Subject};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Whether connections are encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// None is.
    Off,
    /// Who can takes both, and who connects takes what it finds: while a cluster moves to TLS.
    Both,
    /// All are, and nobody takes anything else.
    On,
}

/// The certificates of a cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificates {
    /// Whom everybody believes.
    pub authorities: String,
    /// Whom nobody believes any more.
    pub revoked: String,
    /// What each program has.
    pub pairs: BTreeMap<Identity, Pair>,
    /// What nodes show to clients that call the ledger by a name of its own; from another authority, such as a public one.
    pub public: Option<Pair>,
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Certificates(..)")
    }
}

/// Who renders at least once in so long needs no other reminder.
const RENEWED_BEFORE_END: Duration = Duration::from_secs(60 * 24 * 3600);
/// Where the certificate for clients is put, beside the cluster's authority: `certificate.pem` and `key.pem`.
const PUBLIC: &str = "public";
/// Whoever looks after the cluster from outside of its programs.
const OPERATOR: &str = "operator";
/// Where their files are, below the cluster's secrets.
pub const OPERATOR_FILES: &str = "pki/issued/client/operator";

/// Where the files are, below the cluster's secrets, by which etcd's gateway is asked: those of a Patroni.
pub fn gateway_files(topology: &Topology) -> Option<PathBuf> {
    let host = topology.hosts_with(Role::Postgres).next()?;
    Some(Path::new("pki/issued/patroni").join(&host.name.0))
}

impl Certificates {
    /// Those of an authority's directory. It is made where there is none; so are certificates that are missing, end within 60 days, were
    /// revoked, or name other addresses or somebody else.
    ///
    /// # Errors
    /// A file is damaged, or the disk refuses.
    pub fn open(topology: &Topology, directory: &Path, now: SystemTime) -> Result<Self, TopologyError> {
        let store = match Store::is_at(directory) {
            true => Store::open(directory)?,
            false => Store::create(directory, &topology.name, pki::DAYS.0, now)?,
        };
        let public = public(&directory.with_file_name(PUBLIC))?;
        let mut pairs = BTreeMap::new();
        let mut lists = (String::new(), String::new());
        for subject in subjects(topology, public.is_some())? {
            let identity = subject.identity.clone();
            let found = store.find(&identity)?;
            let own = Name::Dns(store.signing().name_of(&identity));
            let fits = |one: &pki::Issued| {
                let names = one.certificate.names.iter().filter(|name| **name != own);
                !one.is_revoked && one.has_its_name() && names.eq(&subject.names)
            };
            match found.filter(fits) {
                Some(one) if one.certificate.ends > now + RENEWED_BEFORE_END => {}
                Some(one) => drop(store.renew(&one, Key::New, now)?),
                None => drop(store.issue(&subject, now)?),
            }
            if let Some(files) = store.files(&identity)? {
                lists = (files.authorities, files.revoked);
                if let Some(key) = files.key {
                    let certificate = files.certificate;
                    pairs.insert(identity, Pair { certificate, key });
                }
            }
        }
        let (authorities, revoked) = lists;
        Ok(Self {
            authorities,
            revoked,
            pairs,
            public,
        })
    }
}

/// A node whose certificate and key do not belong together would not start again.
fn public(directory: &Path) -> Result<Option<Pair>, TopologyError> {
    if !directory.exists() {
        return Ok(None);
    }
    let [certificate, key] = ["certificate.pem", "key.pem"].map(|name| directory.join(name));
    let own = PemFile::read(&certificate)?.certificates.into_iter().next();
    let own = own.ok_or_else(|| TopologyError::damaged(&certificate, "it holds no certificate"))?;
    if PemFile::read(&key)?.keys != [own.public_key] {
        return Err(TopologyError::damaged(
            &key,
            "it is not the key of certificate.pem",
        ));
    }
    let read = |path: &Path| std::fs::read_to_string(path).map_err(|e| TopologyError::io("read", path, e));
    Ok(Some(Pair {
        certificate: read(&certificate)?,
        key: read(&key)?,
    }))
}

/// Who starts and ends readers in Kubernetes: it looks at metrics, as monitors do.
pub(crate) fn scaler() -> Identity {
    Identity::new(pki::Role::Monitor, "scaler").expect("the name is a plain one")
}

/// The parts that a host's programs play.
pub(crate) fn parts(topology: &Topology, host: &Host) -> Vec<pki::Role> {
    let is_postgres = host.has(Role::Postgres);
    let checks_patroni = is_postgres && topology.has_relays() && !topology.only_relays(host);
    let parts = [
        (pki::Role::Etcd, host.has(Role::Etcd)),
        (pki::Role::Postgres, is_postgres),
        (pki::Role::Patroni, is_postgres),
        (pki::Role::Balancer, host.has(Role::Balancer) || checks_patroni),
        (pki::Role::Pooler, host.has(Role::Pooler)),
        (pki::Role::Node, host.has(Role::Node) && topology.nodes),
        (pki::Role::Projection, topology.projects_at(host)),
        (pki::Role::Monitor, topology.is_monitored()),
    ];
    parts
        .into_iter()
        .filter_map(|(part, plays)| plays.then_some(part))
        .collect()
}

fn subjects(topology: &Topology, has_public: bool) -> Result<Vec<Subject>, TopologyError> {
    let mut all = vec![Subject::new(Identity::new(pki::Role::Client, OPERATOR)?, &[])];
    if topology
        .kubernetes
        .as_ref()
        .is_some_and(|it| it.reads_per_node.is_some())
    {
        all.push(Subject::new(scaler(), &[]));
    }
    for host in &topology.hosts {
        for part in parts(topology, host) {
            let identity = Identity::new(part, &host.name.0)?;
            let mut subject = subject(topology, host, identity);
            // Whoever calls the ledger by that name is shown the public certificate, where there is one.
            if part == pki::Role::Node && !has_public {
                subject.names.extend(public_name(topology));
            }
            all.push(subject);
        }
    }
    Ok(all)
}

/// Balancers pass connections on as they are, so that behind them nodes and PostgreSQL must be who clients called.
fn subject(topology: &Topology, host: &Host, identity: Identity) -> Subject {
    // The manual's commands, and some configurations, call hosts by their names.
    let names_of = |host: &Host| [name(&host.address), Name::Dns(host.name.0.clone())];
    let mut names = names_of(host).to_vec();
    let shared = topology.shared_address.map(|shared| Name::from(shared.address));
    match identity.role() {
        pki::Role::Node | pki::Role::Postgres => {
            names.extend(topology.hosts_with(Role::Balancer).flat_map(names_of));
            names.extend(shared);
            // The service that clients call.
            let is_called = topology.kubernetes.is_some() && identity.role() == pki::Role::Node;
            names.extend(is_called.then(|| Name::Dns(topology.name.clone())));
        }
        pki::Role::Balancer | pki::Role::Pooler => names.extend(shared),
        _ => {}
    }
    let is_patroni = identity.role() == pki::Role::Patroni;
    let mut subject = Subject::new(identity, &names);
    if is_patroni && topology.has_relays() {
        // Where the other hosts' relays listen, each for its own host.
        let published = patroni_published(topology, host).parse::<std::net::SocketAddr>();
        subject.names.extend(published.map(|at| Name::from(at.ip())));
    }
    subject
}

/// What browsers call the nodes.
fn public_name(topology: &Topology) -> Option<Name> {
    let (_, place) = topology.public_url.as_ref()?.split_once("://")?;
    Some(Name::Dns(place.split(':').next()?.to_owned()))
}

fn name(address: &HostAddress) -> Name {
    match address {
        HostAddress::Ip(ip) => (*ip).into(),
        HostAddress::Name(name) => Name::Dns(name.clone()),
    }
}
