//! The `[autoscale]` table on hosts and on Kubernetes.

use crate::support::{fixed_secrets, monitored, pods, regions, shards};
use topology::{HostName, Machine, Role, Topology, chart, render};

const ACT: &str = "mode = \"act\"\nreads_per_node = 100\n";

fn with_table(mut topology: Topology, table: &str) -> Topology {
    topology.autoscale = Some(toml::from_str(table).unwrap());
    topology
}

/// The monitored cluster with two readers.
fn hosts(table: &str) -> Topology {
    let mut topology = monitored();
    for number in [4, 5] {
        let mut host = topology.hosts[2].clone();
        (host.name, host.roles) = (HostName(format!("r{number}")), vec![Role::Reader]);
        let std::net::IpAddr::V4(address) = host.address.ip().unwrap() else {
            panic!("{host:?}");
        };
        host.address = std::net::Ipv4Addr::from_bits(address.to_bits() + number).into();
        topology.hosts.push(host);
    }
    with_table(topology, table)
}

#[test]
fn an_invalid_table_names_its_field() {
    for (table, field) in [
        ("", "reads_per_node"),
        ("reads_per_node = 0", "reads_per_node"),
        ("reads_per_node = nan", "reads_per_node"),
        ("reads_per_node = 1\nbudget = 5", "budget"),
        ("reads_per_node = 1\nhourly_price = \"5\"", "hourly_price"),
        ("reads_per_node = 1\nhost = \"h2\"", "autoscale.host"),
        ("reads_per_node = 1\nmin_readers = 3", "min_readers"),
        (
            "reads_per_node = 1\ninterval_seconds = 0",
            "autoscale.interval_seconds",
        ),
        ("reads_per_node = 1\nmode = \"act\"", "autoscale.hook"),
        (
            "reads_per_node = 1\nmode = \"act\"\nhook = \"/bin/true\"\nmax_readers = 3",
            "autoscale.max_readers",
        ),
    ] {
        let error = hosts(table).check().unwrap_err().to_string();
        assert!(error.contains(field), "{table}: {error}");
    }
}

#[test]
fn only_readers_beyond_the_minimum_are_standbys_and_no_alert_sees_them_as_hosts() {
    let peak = "known_peaks = [{ name = \"payday\", dates = [2027-03-21], from = 09:00:00, to = \"14:00\", load = 900 }]";
    let topology = hosts(&format!("{ACT}hook = \"/bin/true\"\nmin_readers = 1\n{peak}"));
    topology.check().unwrap();
    let machine = Machine {
        memory_bytes: 32 << 30,
        disk_bytes: 512 << 30,
    };
    let files = render(&topology, &topology.hosts[0], machine, &fixed_secrets());
    let text = |name: &str| &files.iter().find(|file| file.path.ends_with(name)).unwrap().text;
    let targets = ["host: r4", "standby: r4", "host: r5", "standby: r5"];
    assert_eq!(
        targets.map(|label| text("prometheus.yml").contains(label)),
        [true, false, false, true]
    );
    let planner: toml::Table = text("logs.toml").parse().unwrap();
    assert_eq!(
        planner["autoscale"]["policy"]["known_peaks"][0]["dates"][0].as_str(),
        Some("2027-03-21")
    );
    assert!(!hosts("reads_per_node = 1").is_autoscaled(&topology.hosts[4]));
}

#[test]
fn each_shard_and_full_region_has_its_own_planner_and_readers() {
    for topology in [shards(), regions()] {
        let mut topology = with_table(topology, &format!("{ACT}hook = '/bin/true'\nmin_readers = 1"));
        assert!(topology.check().unwrap_err().to_string().contains("autoscale"));
        for (number, like) in [0, 0, 3, 3].into_iter().enumerate() {
            let mut host = topology.hosts[like].clone();
            host.name = HostName(format!("r{number}"));
            host.roles = vec![Role::Reader];
            host.address = std::net::Ipv4Addr::new(127, 0, 9, number as u8 + 1).into();
            host.directories.data = format!("/r{number}").into();
            topology.hosts.push(host);
        }
        topology.check().unwrap();
        let standbys = topology.hosts.iter().filter(|host| topology.is_autoscaled(host));
        assert!(standbys.map(|host| &host.name.0).eq(["r1", "r3"]));
        let files = crate::golden::render_host(&topology, &topology.hosts[3].name.0);
        let file = files.iter().find(|file| file.path.ends_with("logs.toml"));
        let config: serde_json::Value = toml::from_str(&file.unwrap().text).unwrap();
        assert_eq!(config["autoscale"]["readers"][0][0], "r2");
        let home = config["autoscale"]["other_region"].to_string();
        assert_eq!(home.contains("127.0.1.1:"), topology.has_regions());
    }
}

#[test]
fn on_kubernetes_the_planner_runs_in_the_first_node_pod() {
    let topology = with_table(pods(), ACT);
    topology.check().unwrap();
    let secrets = topology::Secrets {
        certificates: Some(crate::support::fixed_certificates(&topology)),
        ..fixed_secrets()
    };
    let pod = chart::pod_secrets(&topology, &secrets)
        .iter()
        .find_map(|it| topology::PodFiles::from_secret(it, "node-0"))
        .unwrap();
    let config = pod
        .files
        .iter()
        .find(|file| file.path.ends_with("logs.toml"))
        .unwrap();
    assert!(config.text.contains("listen = \"0.0.0.0:7482\"") && config.text.contains("[autoscale]"));
    assert!(
        pod.files
            .iter()
            .any(|file| file.path.ends_with("start/log-reader"))
    );
    let ports = chart::service_spec(&topology, &topology.hosts[3])["ports"].take();
    assert!(
        ports.as_array().unwrap().iter().any(|it| it["port"] == 7482),
        "{ports}"
    );
}
