//! Tests the files of pods, and the validation of pod topologies.

use crate::support;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use support::{fixed_secrets, pods};
use topology::{Kubernetes, PodFiles, Role, TlsMode, Topology, chart};

fn pods_with(tls: TlsMode) -> Topology {
    Topology {
        tls: Some(tls),
        ..pods()
    }
}

fn pod_files(topology: &Topology, pod: &str) -> PodFiles {
    topology.check().unwrap();
    let mut secrets = fixed_secrets();
    secrets.certificates = Some(support::fixed_certificates(topology));
    secrets.etcd = Some(support::fixed_etcd_passwords());
    let objects = chart::pod_secrets(topology, &secrets);
    let found = objects.iter().find_map(|it| PodFiles::from_secret(it, pod));
    found.unwrap_or_else(|| panic!("no {pod}"))
}

fn file_text(topology: &Topology, pod: &str, path: &str) -> String {
    let files = pod_files(topology, pod).files;
    let found = files.into_iter().find(|it| it.path == Path::new(path));
    found.unwrap_or_else(|| panic!("{pod} has no {path}")).text
}

/// Configures an archive whose credentials come from a Secret. The paths are those of the operator's machine.
fn use_archive_secret(topology: &mut Topology) {
    let archive = "url = \"s3://bank/main\"\nendpoint = \"https://localhost:9000\"\nsts_endpoint = \"https://localhost:9000\"\n\
        credentials_file = \"/root/key\"\nca_file = \"/root/store.pem\"";
    topology.archive = Some(toml::from_str(archive).unwrap());
    kubernetes_mut(topology).archive_secret = Some("store".to_owned());
}

fn use_archive_role(topology: &mut Topology) {
    use_archive_secret(topology);
    kubernetes_mut(topology).archive_role_arn = Some("archiver".to_owned());
    kubernetes_mut(topology).service_account = Some("ledger".to_owned());
}

fn kubernetes_mut(topology: &mut Topology) -> &mut Kubernetes {
    topology.kubernetes.as_mut().unwrap()
}

#[test]
fn pod_listens_on_all_addresses_and_advertises_its_service_ip() {
    let topology = pods_with(TlsMode::Off);
    let file_of = |pod: &str, file: &str| file_text(&topology, pod, file);
    let etcd = file_of("etcd-0", "etcd.env");
    assert!(
        etcd.contains("ETCD_LISTEN_CLIENT_URLS=\"http://0.0.0.0:2379\"\n"),
        "{etcd}"
    );
    assert!(
        etcd.contains("ETCD_ADVERTISE_CLIENT_URLS=\"http://10.96.0.21:2379\"\n"),
        "{etcd}"
    );
    let patroni = file_of("postgres-1", "patroni.yml");
    assert!(
        patroni.contains("  listen: postgres-1:8008\n  connect_address: 127.8.0.3:8008\n"),
        "{patroni}"
    );
    let relays = file_of("postgres-0", "haproxy.cfg");
    assert!(
        relays.contains("    bind 127.8.0.3:8008\n    server postgres-1 10.96.0.32:8008\n"),
        "{relays}"
    );
    assert!(
        patroni.contains("  listen: 0.0.0.0:5432\n  connect_address: 10.96.0.32:5432\n"),
        "{patroni}"
    );
    for line in [
        "use_unix_socket_repl: true",
        "local replication shanraq_replication",
    ] {
        assert!(
            patroni.contains(line),
            "Patroni must be able to query its own timeline: {patroni}"
        );
    }
    assert!(patroni.contains("fence"), "promotions must be fenced: {patroni}");
    let node = file_of("node-1", "node.toml");
    assert!(
        node.contains("listen = \"0.0.0.0:7400\"") && node.contains("advertise = \"10.96.0.42:7400\""),
        "{node}"
    );
}

#[test]
fn pod_files_are_installed_with_the_same_modes_as_on_hosts() {
    let topology = pods_with(TlsMode::On);
    let mut files = pod_files(&topology, "postgres-0");
    let directory = tempfile::tempdir().unwrap();
    files.config = directory.path().join("etc");
    files.directories = vec![(directory.path().join("data/postgres"), 0o700)];
    // Kubernetes makes a pod's volume group-accessible, which PostgreSQL rejects.
    fs::create_dir_all(&files.directories[0].0).unwrap();
    fs::set_permissions(&files.directories[0].0, fs::Permissions::from_mode(0o770)).unwrap();
    for file in &mut files.files {
        file.owner = topology::FileOwner::Root;
    }
    files.install().unwrap();
    let mode = |path: &str| {
        fs::metadata(directory.path().join(path))
            .unwrap()
            .permissions()
            .mode()
            & 0o777
    };
    assert_eq!(mode("data/postgres"), 0o700);
    assert_eq!(mode("etc/patroni.yml"), 0o600);
    assert_eq!(mode("etc/rewind.sh"), 0o700);
    assert!(!directory.path().join("etc/systemd").exists());
}

#[test]
fn pods_refuse_an_image_or_data_of_another_postgresql_version() {
    let topology = pods_with(TlsMode::On);
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("PG_VERSION"), "14\n").unwrap();
    let mut postgres = pod_files(&topology, "postgres-0");
    postgres.directories = vec![(directory.path().to_owned(), 0o700)];
    let error = postgres.check_image().unwrap_err().to_string();
    assert!(error.contains("PostgreSQL 14"), "{error}");

    let mut etcd = pod_files(&topology, "etcd-0");
    etcd.directories.clear();
    let programs = etcd
        .files
        .iter_mut()
        .find(|it| it.path.ends_with("postgres_directory"));
    programs.unwrap().text = directory.path().display().to_string();
    etcd.check_image().unwrap_err();
    fs::write(directory.path().join("postgres"), "").unwrap();
    etcd.check_image().unwrap();
}

#[test]
fn invalid_pod_topologies_are_rejected_with_the_field() {
    type Change = fn(&mut Topology);
    let cases: [(Change, &str); 11] = [
        (|it| it.hosts[1].roles.push(Role::Node), "hosts[1].roles"),
        (|it| it.hosts[4].roles = vec![Role::Balancer], "hosts[4].roles"),
        (|it| it.hosts[2].name.0 = "postgres-2".to_owned(), "hosts[2].name"),
        (|it| it.hosts[2].memory_mb = Some(8192), "hosts[2]"),
        (|it| it.hosts[3].disk_gb = None, "hosts[3].memory_mb"),
        (|it| it.name = "etcd".to_owned(), "hosts[0].name"),
        (
            |it| it.kubernetes.as_mut().unwrap().image = "a b".to_owned(),
            "kubernetes.image",
        ),
        (|it| kubernetes_mut(it).readers_min = 1, "kubernetes.readers_min"),
        (
            |it| kubernetes_mut(it).reads_per_node = Some(0),
            "kubernetes.reads_per_node",
        ),
        (
            |it| {
                it.hosts.retain(|host| !host.has(Role::Reader));
                kubernetes_mut(it).reads_per_node = Some(1);
            },
            "kubernetes.reads_per_node",
        ),
        (
            |it| (kubernetes_mut(it).reads_per_node, kubernetes_mut(it).readers_min) = (Some(1), 2),
            "kubernetes.readers_min",
        ),
    ];
    for (change, field) in cases {
        let mut topology = pods();
        change(&mut topology);
        let error = topology.check().unwrap_err().to_string();
        assert!(error.starts_with(&format!("CLU-0003: {field}: ")), "{error}");
    }
}

#[test]
fn readers_beyond_the_minimum_are_autoscaled() {
    let mut topology = pods();
    assert!(!topology.hosts.iter().any(|host| topology.is_autoscaled(host)));
    kubernetes_mut(&mut topology).reads_per_node = Some(20_000);
    topology.check().unwrap();
    let autoscaled = topology.hosts.iter().filter(|host| topology.is_autoscaled(host));
    assert!(autoscaled.map(|host| &host.name.0).eq(["reader-0"]));
}

#[test]
fn stored_topology_of_rendered_manifests_opens_but_a_misspelt_key_does_not() {
    let keys = "[kubernetes]\npostgres_image = 'localhost/postgres:1'\ncpu_m = 500\nrecommend = true\nstorage_class = 'fast'\n\
        priority_class = 'ledger'\nclient_namespaces = []\nmonitoring_namespaces = ['keda']\noperators = ['192.0.2.0/24']\n";
    let stored = |keys: &str| {
        let text = chart::topology_file(&pods()).replace("[kubernetes]\n", keys);
        toml::from_str::<Topology>(&text)
    };
    assert_eq!(stored(keys).unwrap().kubernetes, pods().kubernetes);
    let error = stored("[kubernetes]\nimgae = 'a'\n").unwrap_err().to_string();
    assert!(error.contains("imgae"), "{error}");

    let mut with_machines = stored("[kubernetes]\nmachines = ['etcd', 'postgres']\n").unwrap();
    with_machines.hosts[1].name.0 = "first".to_owned();
    with_machines.check().unwrap();
}

#[test]
fn only_writer_nodes_get_the_archive_at_the_paths_that_the_chart_mounts() {
    for (configure, expected) in [
        (
            use_archive_secret as fn(&mut Topology),
            ["credentials", "authorities.pem"],
        ),
        (use_archive_role, ["authorities.pem", "token"]),
    ] {
        let mut topology = pods();
        configure(&mut topology);
        let config = file_text(&topology, "node-0", "node.toml");
        for file in expected {
            let path = format!("\"/archive-credentials/{file}\"");
            assert!(config.contains(&path) && !config.contains("/root/"), "{config}");
        }
        assert!(!file_text(&topology, "reader-0", "node.toml").contains("[archive"));
    }
}

#[test]
fn readers_of_a_pruned_ledger_use_their_own_credentials() {
    let mut topology = pods();
    use_archive_role(&mut topology);
    let archive = "url = 's3://bank'\nprune_after = '90d'\nsecond = { url = 's3://vault' }";
    topology.archive = Some(toml::from_str(archive).unwrap());
    assert!(
        topology
            .check()
            .unwrap_err()
            .to_string()
            .contains("archive_reader_secret")
    );
    kubernetes_mut(&mut topology).archive_reader_secret = Some("read-only".to_owned());
    assert!(file_text(&topology, "postgres-0", "start/maintenance").contains("--allow-pruning-after"));
    let config = file_text(&topology, "reader-0", "node.toml");
    assert!(config.contains("/archive-credentials/credentials") && !config.contains("role_arn"));
}

#[test]
fn archive_that_pods_cannot_write_to_is_rejected() {
    type Change = fn(&mut Topology);
    let cases: [(Change, &str); 6] = [
        (|it| it.archive = None, "archive"),
        (
            |it| it.archive.as_mut().unwrap().url = "file:///backup".to_owned(),
            "archive.url",
        ),
        (
            |it| it.archive.as_mut().unwrap().sts_endpoint = None,
            "archive.sts_endpoint",
        ),
        (
            |it| kubernetes_mut(it).service_account = None,
            "kubernetes.service_account",
        ),
        (
            |it| kubernetes_mut(it).archive_secret = None,
            "kubernetes.archive_secret",
        ),
        (
            |it| {
                it.archive.as_mut().unwrap().ca_file = None;
                (
                    kubernetes_mut(it).archive_secret,
                    kubernetes_mut(it).archive_role_arn,
                ) = (None, None);
            },
            "kubernetes.archive_secret",
        ),
    ];
    for (change, field) in cases {
        let mut topology = pods();
        use_archive_role(&mut topology);
        change(&mut topology);
        let error = topology.check().unwrap_err().to_string();
        assert!(error.starts_with(&format!("CLU-0003: {field}: ")), "{error}");
    }
}
