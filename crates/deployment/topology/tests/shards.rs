//! The validation of shards, and what is rendered for them. `cargo xtask shards --cluster` runs the rendered files.

use crate::golden::render_host;
use crate::support::{regions, shards, shards_toml};
use serde_json::{Value, json};
use std::path::Path;
use std::time::SystemTime;
use topology::{PodFiles, Role, Secrets, ShardLayout, Topology, TopologyError, chart};

#[test]
fn only_a_node_knows_the_hosts_of_another_shard() {
    let files = render_host(&shards(), "h4");
    let naming_shard_0 = files.iter().filter(|file| file.text.contains("127.0.1.1"));
    let names: Vec<_> = naming_shard_0.map(|file| file.path.to_str().unwrap()).collect();
    assert!(names.contains(&"node.toml"), "{names:?}");
    assert!(
        names
            .iter()
            .all(|name| *name == "node.toml" || name.contains("nft")),
        "{names:?}"
    );
}

#[test]
fn firewall_admits_cluster_commands_from_another_shard() {
    let mut topology = shards();
    topology.network = Some(Default::default());
    let rules = file(&topology, "h4", "nftables.conf");
    let admits_shard_0 = |port: u16| {
        let port = format!("tcp dport {port} ");
        rules
            .lines()
            .any(|line| line.contains(&port) && line.contains("127.0.1.1/32"))
    };
    for port in [2379, 7400, 7411, 8008, 9090] {
        assert!(admits_shard_0(port), "{port}: {rules}");
    }
    assert!(!admits_shard_0(2380) && !admits_shard_0(5000), "{rules}");
}

#[test]
fn every_unsupported_layout_is_rejected_with_its_field() {
    for (old, new, expected) in [
        ("shard = 1", "shard = 2", "hosts[].shard"),
        ("name = 'bank'", "name = 'bank'\nnodes = false", "nodes"),
        ("127.0.1.6", "127.0.1.1", "hosts[5].address"),
    ] {
        let topology: Topology = toml::from_str(&shards_toml().replace(old, new)).unwrap();
        let result = topology.check();
        assert!(
            matches!(&result, Err(TopologyError::Field { field, .. }) if field == expected),
            "{new}: {result:?}"
        );
    }
}

fn shared() -> Topology {
    let mut topology = shards();
    topology.shard_layout = ShardLayout::Shared;
    assert_eq!(refused_field(topology.check()), "hosts[3].roles");
    for host in &mut topology.hosts[3..] {
        host.roles = vec![Role::Node, Role::Balancer, Role::Monitor];
    }
    topology.check().unwrap();
    topology
}

fn refused_field(result: Result<(), TopologyError>) -> String {
    match result {
        Err(TopologyError::Field { field, .. }) => field,
        other => panic!("{other:?}"),
    }
}

fn file(topology: &Topology, host: &str, name: &str) -> String {
    let mut files = render_host(topology, host).into_iter();
    files.find(|file| file.path == Path::new(name)).unwrap().text
}

#[test]
fn shared_layout_gives_a_shard_its_own_database_and_keys_on_the_servers_of_shard_0() {
    let topology = shared();
    let [first, added] =
        ["h1", "h4"].map(|host| toml::from_str::<Value>(&file(&topology, host, "node.toml")).unwrap());
    for key in [
        "/journal/postgres/hosts",
        "/journal/postgres/standbys",
        "/cluster/etcd",
    ] {
        assert_eq!(added.pointer(key).unwrap(), first.pointer(key).unwrap());
    }
    assert_eq!(added["journal"]["postgres"]["database"], "shanraq_1");
    assert_eq!(added["cluster"]["ledger"], "main-1");
    assert!(added["cluster"]["sentinel"].is_null());
    assert!(file(&topology, "h1", "patroni.yml").contains("shanraq,shanraq_1 "));
    assert!(file(&topology, "h1", "bootstrap.sh").contains("--shard 1"));

    let clusters = topology.etcd_clusters();
    assert_eq!(clusters.len(), 1);
    let users = topology::etcd_users(&clusters[0], &crate::support::fixed_etcd_passwords());
    assert!(users.iter().any(|user| user.name == "h4"));
    let roles = topology::etcd_roles(&clusters[0]);
    assert!(
        roles[0]
            .permissions
            .iter()
            .any(|it| it.key == "/shanraq/main-1/election/")
    );
}

#[test]
fn existing_shard_cannot_change_its_layout() {
    for (old, new) in [(shards(), shared()), (shared(), shards())] {
        let installed = file(&old, "h4", "node.toml");
        let apply = |it: &Topology| {
            topology::require_shard_layout_kept(&installed, &it.hosts[3], &render_host(it, "h4"))
        };
        apply(&old).unwrap();
        assert_eq!(refused_field(apply(&new)), "shard_layout");
    }
}

#[test]
fn regions_need_the_shared_layout_and_every_shard_in_both() {
    let mut topology = regions();
    for (network, region) in [(1, "east"), (2, "west")] {
        let host = format!(
            "name = '{region}9'\naddress = '127.0.{network}.9'\nregion = '{region}'\nshard = 1\n\
             roles = ['node', 'monitor']\ndirectories.data = '/{region}9'"
        );
        topology.hosts.push(toml::from_str(&host).unwrap());
    }
    assert_eq!(refused_field(topology.check()), "regions");
    topology.shard_layout = ShardLayout::Shared;
    topology.check().unwrap();
    let node: Value = toml::from_str(&file(&topology, "west9", "node.toml")).unwrap();
    assert_eq!(
        node["journal"]["postgres"]["standbys"],
        json!(["west1", "west2", "west3"])
    );
    assert_eq!(node["cluster"]["regions"]["scope"], topology.name);
    let west = topology.region("west").unwrap();
    assert_eq!(
        topology.shard(1).unwrap().site(west),
        topology.site(west).shard(1).unwrap()
    );
    topology.hosts.pop();
    assert_eq!(refused_field(topology.check()), "hosts[].roles");
}

#[test]
fn chart_renders_files_and_alerts_for_each_shard_and_nothing_else_deploys_them() {
    let pod = |name: &str, role: &str, shard: u8| json!({ "name": format!("{name}-0"), "roles": [role], "shard": shard, "memory_mb": 512, "disk_gb": 8 });
    let mut hosts = ["etcd", "postgres", "node", "monitor"]
        .map(|role| pod(role, role, 0))
        .to_vec();
    hosts.push(pod("node-s1", "node", 1));
    let values = json!({
        "name": "shanraq", "shard_layout": "shared", "durability": { "mode": "local" }, "hosts": hosts,
        "kubernetes": { "image": "localhost/shanraq:1", "prometheus": "http://127.0.0.1:9090" },
    });
    let mut topology = chart::parse(&values.to_string()).unwrap();
    assert_eq!(refused_field(topology.require_no_pods()), "kubernetes");
    let directory = tempfile::tempdir().unwrap();
    let (secrets, _) = Secrets::open_for(&mut topology, directory.path(), SystemTime::now()).unwrap();
    let objects = chart::pod_secrets(&topology, &secrets);
    for (set, expected) in [("node-s1", "shanraq_1"), ("postgres", "--shards")] {
        let secret = objects.iter().find(|it| it["metadata"]["name"] == set).unwrap();
        let files = PodFiles::from_secret(secret, &format!("{set}-0")).unwrap().files;
        assert!(files.iter().any(|file| file.text.contains(expected)), "{set}");
    }
    let rules = chart::prometheus_rule(&topology).unwrap().to_string();
    assert!(rules.contains(r#"max(shanraq_height{ledger_shard=\"1\"} offset 1m)"#));
}
