//! Compares rendered files byte for byte with those in `tests/golden`. The `programs` integration test checks
//! that the real services accept them.
//!
//! Regenerate the golden files with `SHANRAQ_GOLDEN=write`, and review the diff before committing it.

use crate::support;

use std::fs;
use std::path::{Path, PathBuf};
use support::{fixed_secrets, three_hosts};
use topology::{HostName, Machine, RenderedFile, TlsMode, Topology, render};

/// A host with 32 GiB of memory and a 512 GiB disk.
const MACHINE: Machine = Machine {
    memory_bytes: 32 << 30,
    disk_bytes: 512 << 30,
};

fn golden_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/golden")
        .join(name)
}

pub fn render_host(topology: &Topology, host: &str) -> Vec<RenderedFile> {
    let host = topology.host(&HostName(host.to_owned())).unwrap();
    let mut secrets = fixed_secrets();
    if topology.tls.is_some_and(|tls| tls != TlsMode::Off) {
        secrets.certificates = Some(support::fixed_certificates(topology));
        secrets.etcd = (topology.tls == Some(TlsMode::On)).then(support::fixed_etcd_passwords);
    }
    render(topology, host, MACHINE, &secrets)
}

/// Whether the file's expected text is in `deploy/`, where the `deploy` tests compare it.
fn is_in_deploy(directory: &str, path: &Path) -> bool {
    path.starts_with("monitor/grafana/dashboards")
        || path == Path::new("monitor/recorded.yml")
        || (path == Path::new("monitor/alerts.yml") && directory == "monitored")
}

/// Asserts that a host's files match the golden files, and that no golden file is left over.
fn assert_matches_golden(topology: &Topology, host: &str, directory: &str) {
    let golden = golden_path(directory).join(host);
    let should_write = std::env::var_os("SHANRAQ_GOLDEN").is_some();
    let mut rendered_paths = Vec::new();
    for file in render_host(topology, host) {
        if is_in_deploy(directory, &file.path) {
            continue;
        }
        let path = golden.join(&file.path);
        let text = format!("{:o} {}\n{}", file.mode, file.owner.as_str(), file.text);
        if should_write {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, &text).unwrap();
        }
        let expected = fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
        assert_eq!(text, expected, "{}", path.display());
        rendered_paths.push(path);
    }
    for path in files_below(&golden) {
        assert!(
            rendered_paths.contains(&path),
            "{} is no longer rendered",
            path.display()
        );
    }
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files_below(&path));
        } else {
            found.push(path);
        }
    }
    found
}

#[test]
fn three_hosts_match_the_golden_files() {
    let topology = three_hosts();
    assert!(topology.nodes, "nodes are enabled by default");
    for host in ["h1", "h2", "h3"] {
        assert_matches_golden(&topology, host, "three");
    }
}

#[test]
fn non_default_options_match_the_golden_files() {
    let mut topology = three_hosts();
    topology.pre_promote = Some("/usr/bin/shanraq fence".to_owned());
    topology.balance.api = topology::BalanceAlgorithm::ConsistentHash;
    topology.balance.replicas = topology::BalanceAlgorithm::Leastconn;
    topology.ports.members = Some(7401);
    topology.ports.balancer_readers = Some(7412);
    topology.public_url = Some("https://localhost:7410".to_owned());
    topology.hosts[0].directories.wal = Some("/wal/postgres".into());
    topology.generation = Some(2);
    topology.pgbackrest = Some(support::pgbackrest());
    topology.logs = Some(support::log_store());
    topology.check().unwrap();
    assert_matches_golden(&topology, "h1", "choices");
}

#[test]
fn ipv6_and_host_names_match_the_golden_files() {
    assert_matches_golden(&support::with_ipv6(), "h1", "ipv6");
    let named = support::with_host_name();
    for host in ["h1", "h2"] {
        assert_matches_golden(&named, host, "named");
    }
}

#[test]
fn encrypted_clusters_match_the_golden_files() {
    for (mode, directory) in [(TlsMode::On, "encrypted"), (TlsMode::Both, "moving")] {
        let mut topology = three_hosts();
        topology.tls = Some(mode);
        assert_matches_golden(&topology, "h1", directory);
    }
}

#[test]
fn monitored_clusters_match_the_golden_files() {
    let mut topology = support::monitored();
    assert_matches_golden(&topology, "h1", "monitored");
    topology.tls = Some(TlsMode::On);
    assert_matches_golden(&topology, "h1", "monitored-encrypted");
}

/// If a server cannot be rewound, Patroni removes the WAL directory and clones the primary. That requires
/// owning the parent directory.
#[test]
fn dedicated_wal_directory_has_a_parent_owned_by_postgres() {
    let mut topology = three_hosts();
    topology.hosts[0].directories.wal = Some("/wal/postgres".into());
    let files = render_host(&topology, "h1");
    let text = |path: &str| &files.iter().find(|file| file.path.ends_with(path)).unwrap().text;
    let (directories, patroni) = (text("tmpfiles/shanraq.conf"), text("patroni.yml"));
    let wal_dirs: Vec<&str> = patroni
        .lines()
        .filter_map(|line| line.split_once("waldir: "))
        .map(|(_, path)| path)
        .collect();
    assert_eq!(wal_dirs.len(), 2, "one for initdb and one for base backups");
    for wal_dir in wal_dirs {
        let parent = Path::new(wal_dir).parent().unwrap().display();
        let owner_line = format!("d {parent} 0700 postgres ");
        assert!(directories.contains(&owner_line), "{owner_line}");
    }
}

/// The three hosts plus a fourth with the given role.
fn with_fourth_host(role: topology::Role) -> Topology {
    let mut topology = three_hosts();
    let mut host = topology.hosts[2].clone();
    host.name = HostName("h4".to_owned());
    host.address = "192.0.2.4".parse().unwrap();
    host.roles = vec![role];
    topology.hosts.push(host);
    topology.check().unwrap();
    topology
}

fn rendered_text(topology: &Topology, host: &str, path: &str) -> Option<String> {
    let mut files = render_host(topology, host).into_iter();
    files
        .find(|file| file.path == Path::new(path))
        .map(|file| file.text)
}

/// A node restarts when its file changes, and writes pause if it is the writer.
#[test]
fn adding_a_node_does_not_change_the_configuration_of_existing_nodes() {
    for (role, only_reads) in [(topology::Role::Node, false), (topology::Role::Reader, true)] {
        let grown = with_fourth_host(role);
        let node_config = |topology: &Topology, host| rendered_text(topology, host, "node.toml").unwrap();
        assert_eq!(node_config(&grown, "h1"), node_config(&three_hosts(), "h1"));
        assert_eq!(
            node_config(&grown, "h4").contains("\nonly_reads = true\n"),
            only_reads
        );
        assert!(node_config(&grown, "h4").contains(r#"nodes = ["h1", "h2", "h3", "h4"]"#));
        assert_eq!(
            rendered_text(&grown, "h4", "projection.toml").is_none(),
            only_reads
        );
        assert!(
            rendered_text(&grown, "h1", "haproxy.cfg")
                .unwrap()
                .contains("server h4 ")
        );
    }
}

#[test]
fn projection_retention_is_rendered_as_a_top_level_key() {
    let mut topology = three_hosts();
    topology.projection_retention_days = std::num::NonZeroU32::new(90);
    let config = rendered_text(&topology, "h1", "projection.toml").unwrap();
    let (top_level, _) = config.split_once("\n[").unwrap();
    assert!(top_level.contains("\nretention_days = 90\n"));
}

#[test]
fn projection_host_gets_the_data_keys_but_not_the_writer_password() {
    let topology = with_fourth_host(topology::Role::Projection);
    let has = |host, path| rendered_text(&topology, host, path).is_some();
    assert!(has("h4", "projection.toml") && has("h4", "ledger-keys"));
    assert!(!has("h4", "writer.password") && !has("h1", "projection.toml"));
}

#[test]
fn node_files_are_omitted_when_nodes_are_disabled() {
    let mut topology = three_hosts();
    topology.nodes = false;
    topology.projection = false;
    for file in render_host(&topology, "h1") {
        let path = file.path.display().to_string();
        assert!(
            !path.contains("node") && path != "ledger-keys" && path != "writer.password",
            "{path}"
        );
        assert!(
            !file.text.contains("7400") && !file.text.contains("backend writer"),
            "{path}"
        );
    }
}

/// Long-lived sessions on one port must not starve another, least of all the relays to Patroni.
#[test]
fn haproxy_ports_have_separate_connection_limits() {
    let files = render_host(&three_hosts(), "h1");
    let text = |path: &str| &files.iter().find(|file| file.path.ends_with(path)).unwrap().text;
    let maxconn_of = |section: &str| -> usize {
        let mut found = section
            .lines()
            .filter_map(|line| line.trim().strip_prefix("maxconn "));
        let number = found.next().unwrap_or_else(|| panic!("no maxconn: {section}"));
        number.parse().unwrap()
    };
    let sections = || text("haproxy.cfg").split("\n\n");
    let global_limit = maxconn_of(sections().next().unwrap());
    let listens = |section: &&str| section.contains("\n    bind ");
    let limits: Vec<usize> = sections().filter(listens).map(maxconn_of).collect();
    assert_eq!(
        limits.len(),
        8,
        "health, API, verdicts, two PostgreSQL ports, three relays"
    );
    assert!(
        limits.iter().sum::<usize>() <= global_limit,
        "{limits:?} of {global_limit}"
    );
}

#[test]
fn quotes_and_tabs_in_pre_promote_are_escaped() {
    for (command, line) in [
        ("echo 'a: b' # c", r"  pre_promote: 'echo ''a: b'' # c'"),
        ("echo\t\"a\"", r#"  pre_promote: "echo\t\"a\"""#),
    ] {
        let mut topology = three_hosts();
        topology.pre_promote = Some(command.to_owned());
        topology.check().unwrap();
        let patroni = rendered_text(&topology, "h1", "patroni.yml").unwrap();
        assert!(patroni.lines().any(|it| it == line), "{patroni}");
    }
}

#[test]
fn rendering_twice_gives_the_same_bytes() {
    let topology = three_hosts();
    assert_eq!(render_host(&topology, "h2"), render_host(&topology, "h2"));
}

#[test]
fn no_password_is_in_a_file_that_others_can_read() {
    let topology = three_hosts();
    let secrets = fixed_secrets();
    let secret_values = [
        &secrets.superuser,
        &secrets.replication,
        &secrets.rewind,
        &secrets.owner,
        &secrets.writer,
        &secrets.reader,
        &secrets.projector,
        &secrets.patroni_rest,
        &secrets.ledger_keys,
    ];
    for file in render_host(&topology, "h1") {
        let has_secret = secret_values
            .iter()
            .any(|secret| file.text.contains(secret.as_str()))
            || file.text.contains("SCRAM-SHA-256$");
        assert!(
            !has_secret || file.mode & 0o077 == 0,
            "{} has mode {:o}",
            file.path.display(),
            file.mode
        );
    }
}

fn with_projection_server(mut topology: Topology) -> Topology {
    let table = r#"
        hosts = ["127.0.0.1:5544"]
        database = "books"
        user = "projector"
        password_file = "/etc/books/projector"
        owner = { user = "shanraq_owner", password_file = "/etc/books/owner" }
    "#;
    topology.projection = true;
    topology.projection_server = Some(toml::from_str(table).unwrap());
    topology
}

#[test]
fn projection_server_replaces_the_tables_in_the_cluster() {
    let topology = with_projection_server(three_hosts());
    topology.check().unwrap();
    let text = |path| rendered_text(&topology, "h1", path).unwrap();
    let config: toml::Table = toml::from_str(&text("projection.toml")).unwrap();
    assert_eq!(config["target"]["separate_server"].as_bool(), Some(true));
    assert_eq!(config["target"]["database"].as_str(), Some("books"));
    assert_eq!(config["target"]["owner"]["user"].as_str(), Some("shanraq_owner"));
    assert_eq!(
        config["journal"]["postgres"]["database"].as_str(),
        Some("shanraq")
    );
    assert!(!text("bootstrap.sh").contains("projection migrate"));
}

#[test]
fn each_shard_has_its_own_database_on_the_projection_server() {
    let topology = with_projection_server(support::shards());
    topology.check().unwrap();
    let targets = topology.hosts.iter().filter_map(|host| {
        let config: toml::Table = toml::from_str(&rendered_text(
            &topology,
            &host.name.to_string(),
            "projection.toml",
        )?)
        .unwrap();
        Some(format!(
            "{} {}",
            host.shard,
            config["target"]["database"].as_str().unwrap()
        ))
    });
    let targets = std::collections::BTreeSet::from_iter(targets);
    assert_eq!(Vec::from_iter(targets)[..2], ["0 books", "1 books_1"]);
}

#[test]
fn each_region_writes_to_its_own_projection_server_and_knows_the_other_journal() {
    let mut topology = with_projection_server(support::regions());
    topology.regions[1].projection_hosts = vec!["127.0.0.1:5545".to_owned()];
    topology.check().unwrap();
    let [east, west] = ["east", "west"].map(|region| {
        let host = topology.hosts_in(region).next().unwrap();
        let text = rendered_text(&topology, &host.name.0, "projection.toml").unwrap();
        toml::from_str::<toml::Table>(&text).unwrap()
    });
    assert_eq!(east["target"]["hosts"][0].as_str(), Some("127.0.0.1:5544"));
    assert_eq!(west["target"]["hosts"][0].as_str(), Some("127.0.0.1:5545"));
    assert_eq!(west["journal"]["region"].as_str(), Some("west"));
    for key in ["hosts", "standbys"] {
        assert_eq!(west["journal"]["partner"][key], east["journal"]["postgres"][key]);
    }
}

#[test]
fn an_unusable_projection_server_is_refused_by_name() {
    let mut at_witness = support::regions();
    at_witness.regions[2].projection_hosts = vec!["127.0.0.1:5545".to_owned()];
    for (topology, field) in [
        (support::pods(), "kubernetes.projection_secret"),
        (support::regions(), "regions[1].projection_hosts"),
        (at_witness, "regions[2].projection_hosts"),
    ] {
        let error = with_projection_server(topology).check().unwrap_err().to_string();
        assert!(error.contains(field), "{error}");
    }
    for (host, field) in [
        ("books.example", "projection_server.hosts"),
        ("192.0.2.1:5432", "projection_server.hosts"),
        ("books.example:5432", "projection_server.authorities"),
    ] {
        let mut topology = with_projection_server(three_hosts());
        topology.projection_server.as_mut().unwrap().hosts = vec![host.to_owned()];
        let error = topology.check().unwrap_err().to_string();
        assert!(error.contains(field), "{error}");
    }
}
