//! Tests the files of a host whose node has its own user.

use std::time::SystemTime;
use topology::{FileOwner, Machine, Secrets, Topology, render};

const TOPOLOGY: &str = r#"
name = "shanraq"
projection = true
isolate_nodes = true
tls = "on"
durability = { mode = "local" }
archive = { url = "file:///backup/ledger" }
hosts = [{ name = "h1", address = "127.0.0.1", roles = ["etcd", "postgres", "node"], memory_mb = 1024, disk_gb = 8 }]
"#;

#[test]
fn isolated_node_owns_only_its_secrets_and_writes_only_to_its_directories() {
    let directory = tempfile::tempdir().unwrap();
    let mut topology: Topology = toml::from_str(TOPOLOGY).unwrap();
    topology.check().unwrap();
    let (secrets, _) = Secrets::open_for(&mut topology, directory.path(), SystemTime::now()).unwrap();
    let machine = Machine::measure(directory.path()).unwrap();
    let files = render(&topology, &topology.hosts[0], machine, &secrets);

    let own_secrets = files
        .iter()
        .filter(|file| file.owner == FileOwner::Shanraq && file.mode == 0o600);
    assert_eq!(
        own_secrets
            .map(|file| file.path.to_str().unwrap())
            .collect::<Vec<_>>(),
        [
            "ledger-keys",
            "projector.password",
            "tls/node/key.pem",
            "tls/projection/key.pem",
            "writer.password"
        ]
    );
    let text = |name: &str| &files.iter().find(|file| file.path.ends_with(name)).unwrap().text;
    for line in [
        "User=shanraq",
        "ProtectSystem=strict",
        "ReadWritePaths=/var/lib/shanraq/node -/backup/ledger",
    ] {
        assert!(
            text("shanraq-node.service").lines().any(|it| it == line),
            "{line}"
        );
    }
    assert!(text("shanraq-patroni.service").contains("\nUser=postgres\n"));
}
