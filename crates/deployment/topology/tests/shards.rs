//! The validation of shards, and what is rendered for them. `cargo xtask shards --cluster` runs the rendered files.

use crate::golden::render_host;
use crate::support::{shards, shards_toml};
use topology::{Topology, TopologyError};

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
