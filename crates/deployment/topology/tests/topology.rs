//! Tests that invalid topologies are rejected with an error that names the field.

use crate::support;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::SystemTime;
use support::{THREE_HOSTS_TOML, three_hosts};
use topology::{Certificates, Role, Secrets, TlsMode, Topology, TopologyError, VirtualIp};

fn validation_error(change: impl FnOnce(&mut Topology)) -> String {
    let mut topology = three_hosts();
    change(&mut topology);
    topology.check().unwrap_err().to_string()
}

fn read_from_temp_file(text: &str) -> Result<Topology, TopologyError> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("cluster.toml");
    std::fs::write(&path, text).unwrap();
    Topology::read(&path)
}

#[test]
fn topology_gets_its_defaults_and_round_trips() {
    let topology = read_from_temp_file(THREE_HOSTS_TOML).unwrap();
    assert_eq!(topology.ports.balancer_primary, 5000);
    assert_eq!(topology.durability.copies, 1);
    assert!(topology.nodes);
    assert_eq!(
        read_from_temp_file(&toml::to_string(&topology).unwrap()).unwrap(),
        topology
    );
}

#[test]
fn documented_example_is_valid_and_shows_the_real_defaults() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/topology.md");
    let page = std::fs::read_to_string(page).unwrap();
    let section = page.split_once("\n## All keys\n").unwrap().1;
    let example = section.split_once("```toml\n").unwrap().1;
    let topology = read_from_temp_file(example.split_once("```").unwrap().0).unwrap();
    assert_eq!(topology.hosts[0].directories, topology::Directories::default());
    assert_eq!(topology.ports, topology::Ports::default());
    assert_eq!(topology.hosts.len(), 3);
}

#[test]
fn unknown_key_is_rejected_with_its_line() {
    let error = read_from_temp_file(&THREE_HOSTS_TOML.replacen("roles =", "rolls =", 1))
        .unwrap_err()
        .to_string();
    assert!(error.contains("rolls") && error.contains("line"), "{error}");
}

#[test]
fn each_invalid_field_is_named() {
    type Change = fn(&mut Topology);
    let cases: [(&str, Change); 29] = [
        ("hosts[2].roles", |t| {
            t.hosts[2].roles.push(topology::Role::Reader)
        }),
        ("hosts[2].roles", |t| {
            t.projection = false;
            t.hosts[2].roles.push(topology::Role::Projection);
        }),
        ("nodes", |t| {
            let roles = t.hosts.iter_mut().flat_map(|host| &mut host.roles);
            let nodes = roles.filter(|role| **role == topology::Role::Node);
            nodes.for_each(|role| *role = topology::Role::Reader);
        }),
        ("projection", |t| t.nodes = false),
        ("name", |t| t.name = "Two Words".to_owned()),
        ("hosts", |t| t.hosts.clear()),
        ("hosts[1].name", |t| t.hosts[1].name.0 = "h1".to_owned()),
        ("hosts[2].name", |t| {
            t.hosts[2].name.0 = "a-name-of-more-than-15".to_owned()
        }),
        ("hosts[1].address", |t| {
            t.hosts[1].address = t.hosts[0].address.clone()
        }),
        ("hosts[0].address", |t| {
            t.hosts[0].address = Ipv4Addr::LOCALHOST.into()
        }),
        ("hosts[0].address", |t| {
            t.hosts[0].address = Ipv4Addr::UNSPECIFIED.into()
        }),
        ("hosts[2].roles", |t| t.hosts[2].roles.clear()),
        ("hosts[2].roles", |t| {
            t.hosts[2].roles.push(topology::Role::Pooler)
        }),
        ("hosts[].roles", |t| {
            t.hosts[2].roles.retain(|r| *r != topology::Role::Etcd)
        }),
        ("hosts[0].memory_mb", |t| t.hosts[0].memory_mb = Some(64)),
        ("hosts[0].cores", |t| t.hosts[0].cores = Some(0)),
        ("limits.api_connections", |t| {
            t.limits.api_connections = Some(40_000)
        }),
        ("limits.postgres_connections", |t| {
            t.limits.postgres_connections = Some(5)
        }),
        ("hosts[0].disk_gb", |t| t.hosts[0].disk_gb = Some(1)),
        ("hosts[0].directories.data", |t| {
            t.hosts[0].directories.data = "data".into()
        }),
        ("hosts[0].directories.log", |t| {
            t.hosts[0].directories.log = "/var/a log".into()
        }),
        ("hosts[0].directories.run", |t| {
            t.hosts[0].directories.run = format!("/{}", "r".repeat(100)).into()
        }),
        ("durability.copies", |t| t.durability.copies = 3),
        ("durability.mode", |t| {
            t.durability.mode = topology::DurabilityMode::Local
        }),
        ("ports.pooler", |t| t.ports.pooler = 5432),
        ("ports.etcd_peer", |t| t.ports.etcd_peer = 80),
        ("virtual_ip.address", |t| {
            t.virtual_ip.as_mut().unwrap().address = t.hosts[0].address.ip().unwrap();
        }),
        ("public_url", |t| {
            t.public_url = Some("http://localhost2".to_owned())
        }),
        ("pre_promote", |t| t.pre_promote = Some(" ".to_owned())),
    ];
    for (field, change) in cases {
        let error = validation_error(change);
        assert!(
            error.starts_with(&format!("CLU-0003: {field}:")),
            "{field}: {error}"
        );
    }
}

#[test]
fn invalid_pgbackrest_settings_are_rejected_with_the_field() {
    type Change = fn(&mut topology::PgBackRest);
    let cases: [(&str, Change); 10] = [
        ("repository", |it| it.repository = "backup".to_owned()),
        ("repository", |it| it.repository = "s3://bank-postgres".to_owned()),
        ("repository", |it| {
            it.repository = "s3://bank postgres/x".to_owned()
        }),
        ("endpoint", |it| it.repository = "/backup".to_owned()),
        ("endpoint", |it| {
            it.endpoint = Some("http://127.0.0.1:9000".to_owned())
        }),
        ("endpoint", |it| {
            it.endpoint = Some("https://localhost:port".to_owned())
        }),
        ("endpoint", |it| {
            it.endpoint = Some("https://127.0.0.1:9000".to_owned())
        }),
        ("region", |it| it.region = Some("a\nb".to_owned())),
        ("ca_file", |it| it.ca_file = Some("store.pem".into())),
        ("full_backups", |it| it.full_backups = 0),
    ];
    for (field, change) in cases {
        let mut backup = support::pgbackrest();
        change(&mut backup);
        let error = validation_error(|topology| topology.pgbackrest = Some(backup));
        assert!(
            error.starts_with(&format!("CLU-0003: pgbackrest.{field}:")),
            "{field}: {error}"
        );
    }
}

#[test]
fn host_name_is_rejected_when_a_service_needs_an_ip_address() {
    let error_for = |roles: &[Role], nodes: bool| {
        let mut topology = support::with_host_name();
        topology.nodes = nodes;
        topology.hosts[1].roles.push(Role::Node);
        topology.hosts[0].roles = roles.to_vec();
        topology.check().err().map(|error| error.to_string())
    };
    assert_eq!(
        error_for(&[Role::Etcd, Role::Balancer, Role::Pooler], false),
        None
    );
    let cases: [(&[Role], &str); 3] = [
        (&[Role::Etcd, Role::Postgres], "the fence"),
        (&[Role::Etcd, Role::Node], "a node listens"),
        (&[Role::Etcd, Role::Balancer], "nodes identify the balancers"),
    ];
    for (roles, reason) in cases {
        let error = error_for(roles, true).unwrap();
        assert!(
            error.starts_with("CLU-0003: hosts[0].address: localhost ") && error.contains(reason),
            "{error}"
        );
    }
}

#[test]
fn virtual_ip_requires_balancer_ips_of_the_same_family() {
    let mut topology = support::with_host_name();
    topology.hosts[1].roles.push(Role::Balancer);
    topology.virtual_ip = Some(VirtualIp {
        address: Ipv4Addr::new(192, 0, 2, 100).into(),
        router: 71,
    });
    let error = topology.check().unwrap_err().to_string();
    assert!(
        error.starts_with("CLU-0003: hosts[0].address:") && error.contains("keepalived"),
        "{error}"
    );
    topology.hosts[0].address = Ipv4Addr::LOCALHOST.into();
    topology.check().unwrap();
    topology.virtual_ip.as_mut().unwrap().address = Ipv6Addr::LOCALHOST.into();
    let error = topology.check().unwrap_err().to_string();
    assert!(
        error.starts_with("CLU-0003: virtual_ip.address:") && error.contains("IPv6"),
        "{error}"
    );
}

#[test]
fn mixed_address_families_are_rejected() {
    let mut topology = support::with_host_name();
    topology.hosts[2].address = IpAddr::from(Ipv6Addr::LOCALHOST).into();
    let error = topology.check().unwrap_err().to_string();
    assert!(
        error.starts_with("CLU-0003: hosts[2].address:") && error.contains("IPv6"),
        "{error}"
    );
}

#[test]
fn three_servers_allow_two_copies_but_not_zero() {
    let mut topology = three_hosts();
    topology.durability.copies = 2;
    topology.check().unwrap();
    topology.durability.copies = 0;
    assert!(topology.check().is_err());
}

#[test]
fn single_server_requires_explicit_local_durability() {
    let mut topology = three_hosts();
    topology.virtual_ip = None;
    topology.hosts.truncate(1);
    assert!(
        topology
            .check()
            .unwrap_err()
            .to_string()
            .contains("durability.copies")
    );
    topology.durability.mode = topology::DurabilityMode::Local;
    topology.check().unwrap();
}

#[test]
fn interface_names_allow_vlans_and_reject_special_characters() {
    for name in ["eth0.100", "bond0.12", "enP4p65s0", "vlan_12"] {
        let mut topology = three_hosts();
        topology.hosts[0].interface = name.to_owned();
        topology.check().unwrap();
    }
    for name in ["", "..", "-eth0", "eth0 {", "eth0.100@eth0", "sixteen-letters-"] {
        let error = validation_error(|t| t.hosts[0].interface = name.to_owned());
        assert!(error.starts_with("CLU-0003: hosts[0].interface:"), "{error}");
    }
}

#[test]
fn cluster_starts_with_authentication_and_tls_after_a_failed_first_attempt() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().join("secrets");
    // This cluster name is not valid in a certificate.
    let mut topology = three_hosts();
    topology.name = "bank-".to_owned();
    assert!(Secrets::open_for(&mut topology, &directory, SystemTime::now()).is_err());
    let mut topology = three_hosts();
    let (secrets, created) = Secrets::open_for(&mut topology, &directory, SystemTime::now()).unwrap();
    assert_eq!(topology.tls, Some(TlsMode::On));
    assert!(secrets.administrator_key.is_some() && secrets.certificates.is_some());
    assert!(created.contains(&"administrator"), "{created:?}");
    let mut second_topology = three_hosts();
    let (reloaded, created) = Secrets::open_for(&mut second_topology, &directory, SystemTime::now()).unwrap();
    assert_eq!((second_topology.tls, created.len()), (Some(TlsMode::On), 0));
    assert_eq!(reloaded.administrator_key, secrets.administrator_key);
}

#[test]
fn a_larger_host_gets_its_connections_and_workers() {
    let (mut topology, folder) = (three_hosts(), tempfile::tempdir().unwrap());
    (
        topology.limits.api_connections,
        topology.limits.postgres_connections,
    ) = (Some(20_000), Some(600));
    topology.hosts[0].cores = Some(16);
    let (secrets, _) = Secrets::open_for(&mut topology, folder.path(), SystemTime::now()).unwrap();
    let machine = topology::Machine::measure(folder.path()).unwrap();
    let files = topology::render(&topology, &topology.hosts[0], machine, &secrets);
    let text = files
        .iter()
        .map(|file| file.text.replace(['\'', '"'], ""))
        .collect::<String>();
    for line in [
        "maxconn 23000\n",
        "max_connections: 600\n",
        "connection limit 300 ",
        "LimitNOFILE=260000\n",
        "max_parallel_workers: 8\n",
        "max_parallel_workers_per_gather: 4\n",
    ] {
        assert!(text.contains(line), "{line}");
    }
}

#[test]
fn every_new_cluster_starts_with_an_administrator_even_on_loopback() {
    let has_administrator = |directory: &std::path::Path| {
        let mut topology = three_hosts();
        for (number, host) in (1..).zip(&mut topology.hosts) {
            host.address = std::net::IpAddr::from([127, 0, 0, number]).into();
        }
        let (secrets, _) = Secrets::open_for(&mut topology, directory, SystemTime::now()).unwrap();
        let machine = topology::Machine {
            memory_bytes: 32 << 30,
            disk_bytes: 512 << 30,
        };
        let files = topology::render(&topology, &topology.hosts[0], machine, &secrets);
        let node = files.iter().find(|file| file.path.ends_with("node.toml"));
        node.unwrap().text.contains("\nadministrator = ")
    };
    let folder = tempfile::tempdir().unwrap();
    let (new, existing) = (folder.path().join("new"), folder.path().join("existing"));
    assert!(has_administrator(&new));
    assert!(has_administrator(&new), "a second rendering is the same");
    // Its operator decides when its clients need keys.
    Secrets::open(&existing).unwrap();
    assert!(!has_administrator(&existing));
    assert!(new.join("automatic-rejoin").exists() && !existing.join("automatic-rejoin").exists());
}

#[test]
fn public_certificate_is_accepted_only_with_its_own_key() {
    let folder = tempfile::tempdir().unwrap();
    let public = folder.path().join("public");
    std::fs::create_dir(&public).unwrap();
    let now = SystemTime::now();
    let authority = pki::CertificateAuthority::new("public", 30, now).unwrap();
    let pair = |name: &str| {
        let identity = pki::Identity::new(pki::Role::Client, name).unwrap();
        authority.issue(&pki::Subject::new(identity, &[]), now).unwrap()
    };
    let (matching, other) = (pair("ledger"), pair("other"));
    let open_with_key = |key: &str| {
        std::fs::write(public.join("certificate.pem"), &matching.certificate).unwrap();
        std::fs::write(public.join("key.pem"), key).unwrap();
        Certificates::open(&three_hosts(), &folder.path().join("pki"), now)
    };
    assert_eq!(
        open_with_key(&matching.key).unwrap().public_pair,
        Some(matching.clone())
    );
    let error = open_with_key(&other.key).unwrap_err().to_string();
    assert!(
        error.starts_with("CLU-0011") && error.contains("key.pem"),
        "{error}"
    );
}

#[test]
fn stored_key_names_are_read_and_documented_ones_are_written() {
    let stored = "name = 'bank'
hosts = []
shared_address.address = '127.0.0.100'
limits.connections_when_crowded = 7
monitor = { keep_days = 1, keep_gb = 2, keep_years = 3 }
archive = { url = 's3://bank', authorities = '/a.pem', keep.daily = 4 }
logs = { to = 'https://localhost:9200', authorities = '/b.pem' }
pgbackrest = { repository = 's3://bank', authorities = '/c.pem' }";
    let topology: Topology = toml::from_str(stored).unwrap();
    let written = toml::to_string(&topology).unwrap();
    for expected in [
        "[virtual_ip]",
        "connections_under_load = 7",
        "retention_days = 1",
        "retention_gb = 2",
        "retention_years = 3",
        "[archive.retention]",
        "ca_file = \"/a.pem\"",
        "ca_file = \"/b.pem\"",
        "ca_file = \"/c.pem\"",
    ] {
        assert!(written.contains(expected), "{expected}: {written}");
    }
    assert_eq!(toml::from_str::<Topology>(&written).unwrap(), topology);
}
