//! Topologies and secrets for tests, shared with the tests of local clusters.

#![allow(dead_code, reason = "each test binary uses only a part of this module")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use topology::{Certificates, EtcdPasswords, Secrets, Topology};

/// Three hosts on a documentation network (RFC 5737). Two have a balancer and a pooler, and share a virtual
/// IP.
pub const THREE_HOSTS_TOML: &str = r#"
name = "shanraq"
projection = true

[programs]
patroni = "/var/lib/shanraq/tools/patroni/bin/patroni"

[virtual_ip]
address = "192.0.2.100"

[[hosts]]
name = "h1"
address = "192.0.2.1"
roles = ["etcd", "postgres", "node", "balancer", "pooler"]

[[hosts]]
name = "h2"
address = "192.0.2.2"
roles = ["etcd", "postgres", "node", "balancer", "pooler"]

[[hosts]]
name = "h3"
address = "192.0.2.3"
roles = ["etcd", "postgres", "node"]
memory_mb = 8192
disk_gb = 100
"#;

/// One IPv6 host with all roles.
const IPV6_TOML: &str = r#"
name = "shanraq"
projection = true

[durability]
mode = "local"

[programs]
patroni = "/var/lib/shanraq/tools/patroni/bin/patroni"

[[hosts]]
name = "h1"
address = "::1"
roles = ["etcd", "postgres", "node", "balancer", "pooler"]
"#;

/// Loopback hosts without ledger nodes. The first is addressed by name.
const HOST_NAME_TOML: &str = r#"
name = "shanraq"
nodes = false

[programs]
patroni = "/var/lib/shanraq/tools/patroni/bin/patroni"

[[hosts]]
name = "h1"
address = "localhost"
roles = ["etcd", "balancer", "pooler"]
directories = { data = "/var/lib/shanraq/h1" }

[[hosts]]
name = "h2"
address = "127.0.0.2"
roles = ["etcd", "postgres"]
directories = { data = "/var/lib/shanraq/h2" }

[[hosts]]
name = "h3"
address = "127.0.0.3"
roles = ["etcd", "postgres"]
directories = { data = "/var/lib/shanraq/h3" }
"#;

/// Kubernetes pods, with the IPs of their Services.
const PODS_TOML: &str = r#"
name = "shanraq"
projection = true
virtual_ip = { address = "10.96.0.20" }
ports = { members = 7401 }

[programs]
patroni = "/var/lib/shanraq/tools/patroni/bin/patroni"

[kubernetes]
image = "localhost/shanraq:1"

[[hosts]]
name = "etcd-0"
address = "10.96.0.21"
roles = ["etcd"]
memory_mb = 512
disk_gb = 8

[[hosts]]
name = "postgres-0"
address = "10.96.0.31"
roles = ["postgres"]
memory_mb = 4096
disk_gb = 100

[[hosts]]
name = "postgres-1"
address = "10.96.0.32"
roles = ["postgres"]
memory_mb = 4096
disk_gb = 100

[[hosts]]
name = "node-0"
address = "10.96.0.41"
roles = ["node"]
memory_mb = 2048
disk_gb = 20

[[hosts]]
name = "node-1"
address = "10.96.0.42"
roles = ["node"]
memory_mb = 2048
disk_gb = 20

[[hosts]]
name = "reader-0"
address = "10.96.0.51"
roles = ["reader"]
memory_mb = 2048
disk_gb = 20

[[hosts]]
name = "projection-0"
address = "10.96.0.61"
roles = ["projection"]
memory_mb = 1024
"#;

fn parse_checked(text: &str) -> Topology {
    let topology: Topology = toml::from_str(text).unwrap();
    topology.check().unwrap();
    topology
}

/// Three hosts with IPv4 addresses.
pub fn three_hosts() -> Topology {
    parse_checked(THREE_HOSTS_TOML)
}

/// The three hosts with every monitored component and alert receivers. `h1` is the monitor.
pub fn monitored() -> Topology {
    let mut topology = three_hosts();
    topology.hosts[0].roles.push(topology::Role::Monitor);
    topology.etcd_snapshots = Some(topology::EtcdSnapshots::default());
    topology.pgbackrest = Some(pgbackrest());
    let extra_toml = r#"
        archive.url = "s3://bank-ledger/main"
        monitor.receivers = [
            { webhook = "http://127.0.0.1:8080/alerts", token_file = "/etc/shanraq/webhook.token", severities = ["page"] },
            { mail = ["ops@localhost"], severities = ["page", "ticket"] },
            { webhook = "https://localhost/notices", severities = ["notice"] },
        ]
        monitor.mail = { server = "localhost:587", from = "shanraq@localhost", user = "shanraq", password_file = "/etc/shanraq/mail.password" }
        monitor.remote_write = [{ url = "https://localhost:9009/api/v1/push", token_file = "/etc/shanraq/metrics.token" }]
    "#;
    #[derive(serde::Deserialize)]
    struct ExtraTables {
        archive: topology::Archive,
        monitor: topology::Monitor,
    }
    let ExtraTables { archive, monitor } = toml::from_str(extra_toml).unwrap();
    (topology.archive, topology.monitor) = (Some(archive), Some(monitor));
    topology.check().unwrap();
    topology
}

/// A cluster of Kubernetes pods.
pub fn pods() -> Topology {
    parse_checked(PODS_TOML)
}

/// One host, `h1`, with an IPv6 address.
pub fn with_ipv6() -> Topology {
    parse_checked(IPV6_TOML)
}

/// Three hosts, of which `h1` is addressed by name.
pub fn with_host_name() -> Topology {
    parse_checked(HOST_NAME_TOML)
}

/// A pgBackRest repository in an object store on localhost.
pub fn pgbackrest() -> topology::PgBackRest {
    topology::PgBackRest {
        repository: "s3://bank-postgres/shanraq".to_owned(),
        endpoint: Some("https://localhost:9000".to_owned()),
        region: None,
        ca_file: Some("/etc/ssl/store.pem".into()),
        full_backups: 2,
    }
}

/// A log store on localhost.
pub fn log_store() -> topology::LogStore {
    topology::LogStore {
        to: "https://localhost:9200".to_owned(),
        credentials_file: Some("/etc/shanraq/logs.credentials".into()),
        proxy: Some("http://localhost:3128".to_owned()),
        allow_tls12: true,
        ca_file: Some("/etc/ssl/store.pem".into()),
    }
}

/// Fixed placeholder secrets.
pub fn fixed_secrets() -> Secrets {
    let secret = |name: &str| format!("not-a-secret-{name}");
    Secrets {
        superuser: secret("superuser"),
        replication: secret("replication"),
        rewind: secret("rewind"),
        fence: secret("fence"),
        owner: secret("owner"),
        writer: secret("writer"),
        reader: secret("reader"),
        projector: secret("projector"),
        patroni_rest: secret("rest"),
        ledger_keys: secret("ledger-keys"),
        postgres_ca: None,
        enables_rejoin: false,
        administrator_key: None,
        certificates: None,
        etcd: None,
    }
}

/// Fixed placeholder passwords for etcd.
pub fn fixed_etcd_passwords() -> EtcdPasswords {
    EtcdPasswords {
        root: "not-a-secret-etcd".to_owned(),
        patroni: "not-a-secret-etcd-patroni".to_owned(),
    }
}

/// Placeholder certificates for every service of a topology with TLS.
pub fn fixed_certificates(topology: &Topology) -> Certificates {
    let identity = |role, host: &topology::Host| pki::Identity::new(role, &host.name.0).unwrap();
    let hosts = topology.hosts.iter();
    let identities = hosts.flat_map(|host| pki::Role::ALL.map(|role| identity(role, host)));
    let pair = |identity: pki::Identity| {
        let certificate = format!("certificate of {identity}\n");
        let key = format!("not-a-secret-key of {identity}\n");
        (identity, pki::CertificateAndKey { certificate, key })
    };
    Certificates {
        ca_bundle: "authorities\n".to_owned(),
        revocation_list: "revoked\n".to_owned(),
        pairs: identities.map(pair).collect(),
        public_pair: (topology.tls == Some(topology::TlsMode::On)).then(|| pki::CertificateAndKey {
            certificate: "public certificate\n".to_owned(),
            key: "not-a-secret-key of the public certificate\n".to_owned(),
        }),
    }
}

/// Makes a path accessible to user postgres.
pub fn make_world_writable(path: &Path) {
    fs::set_permissions(path, fs::Permissions::from_mode(0o777)).unwrap();
}

/// Two regions with a monitor each, a witness and an edge, on loopback addresses.
pub fn regions_toml() -> String {
    let mut text = r#"
name = "shanraq"
projection = true
link = { replication_cap_mbit = 200, compression = true }
dns = { name = "ledger.localhost" }
regions = [
    { name = "east" },
    { name = "west", client_networks = ["127.0.2.0/24"] },
    { name = "third", kind = "witness" },
    { name = "near", kind = "edge" },
]
"#
    .to_owned();
    let server = r#""etcd", "postgres", "node""#;
    let full = [
        format!(r#"{server}, "balancer", "monitor""#),
        server.to_owned(),
        format!(r#"{server}, "global-etcd""#),
    ];
    let sites = [
        ("east", &full[..]),
        ("west", &full[..]),
        ("third", &[r#""global-etcd""#.to_owned()]),
        (
            "near",
            &[r#""etcd", "postgres", "reader", "balancer""#.to_owned()],
        ),
    ];
    for ((region, hosts), network) in sites.into_iter().zip(1..) {
        for (roles, number) in hosts.iter().zip(1..) {
            text += &format!(
                r#"
[[hosts]]
name = "{region}{number}"
address = "127.0.{network}.{number}"
region = "{region}"
zone = "z{number}"
roles = [{roles}]
directories = {{ data = "/var/lib/shanraq/{region}{number}" }}
"#
            );
        }
    }
    text
}

pub fn regions() -> Topology {
    let topology: Topology = toml::from_str(&regions_toml()).unwrap();
    topology.check().unwrap();
    topology
}

/// Two shards of three hosts each.
pub fn shards_toml() -> String {
    let host = |number: u8| {
        format!(
            "[[hosts]]\nname = 'h{number}'\naddress = '127.0.1.{number}'\nshard = {}\nroles = ['etcd', 'postgres', 'node', 'balancer', 'monitor']\n\
             [hosts.directories]\nconfig = '/h{number}/etc'\ndata = '/h{number}/data'\nlog = '/h{number}/log'\nrun = '/h{number}/run'\n",
            (number - 1) / 3
        )
    };
    (1..=6)
        .map(host)
        .fold("name = 'bank'\n".to_owned(), |text, host| text + &host)
}

pub fn shards() -> Topology {
    parse_checked(&shards_toml())
}
