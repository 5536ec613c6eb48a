use super::*;
use std::cell::Cell;

struct Facts {
    writer: Cell<&'static str>,
    forced_restart: Option<ProcessKind>,
}

impl Facts {
    fn new(forced_restart: Option<ProcessKind>) -> Self {
        Self {
            writer: Cell::new("h1"),
            forced_restart,
        }
    }
}

impl Observed for Facts {
    fn is_writer(&self, host: &Host) -> bool {
        host.name.0 == self.writer.get()
    }

    fn needs_restart(&self, _: &Host, kind: ProcessKind) -> bool {
        self.forced_restart == Some(kind)
    }
}

fn cluster(hosts: u8) -> Topology {
    let roles = "['etcd', 'postgres', 'node', 'balancer']";
    let host = |n| format!("[[hosts]]\nname = 'h{n}'\naddress = '192.0.2.{n}'\nroles = {roles}\n");
    let hosts: String = (1..=hosts).map(host).collect();
    toml::from_str(&format!("name = 'bank'\n{hosts}")).unwrap()
}

fn on_every_host<'a>(topology: &'a Topology, files: &str) -> Vec<(&'a Host, Vec<PathBuf>)> {
    let files: Vec<PathBuf> = files.split_whitespace().map(PathBuf::from).collect();
    topology.machines().map(|host| (host, files.clone())).collect()
}

fn names(hosts: &[&Host]) -> String {
    let names: Vec<&str> = hosts.iter().map(|host| host.name.0.as_str()).collect();
    names.join(" ")
}

#[test]
fn services_change_in_the_order_of_the_tls_mode_with_the_writer_last() {
    let (off, on) = (TlsMode::Off, TlsMode::On);
    for (tls, files, expected) in [
        (off, "roles.sql", ""),
        (off, "node.toml", "h2/Node h1/Node"),
        (
            off,
            "patroni.yml etcd.yml",
            "h1/Etcd h2/Etcd h1/Patroni h2/Patroni",
        ),
        (
            on,
            "patroni.yml etcd.yml",
            "h1/Etcd h1/Patroni h2/Patroni h2/Etcd",
        ),
    ] {
        let topology = Topology {
            tls: Some(tls),
            ..cluster(2)
        };
        let (changes, facts) = (on_every_host(&topology, files), Facts::new(None));
        let steps: Vec<String> = configuration(&topology, &changes, &facts)
            .map(|step| format!("{}/{:?}", step.host.name, step.kind))
            .collect();
        assert_eq!(steps.join(" "), expected, "{tls:?}: {files}");
    }
}

#[test]
fn the_strongest_action_wins_and_only_a_restart_waits_for_peers() {
    let topology = cluster(3);
    for (files, forced_restart, action, peers) in [
        ("fence.toml", None, ReloadAction::Automatic, ""),
        ("fence.toml tls/patroni/key.pem", None, Reload, ""),
        ("patroni.yml tls/patroni/key.pem", None, Restart, "h2 h3"),
        ("", Some(Patroni), Restart, "h2 h3"),
        ("node.toml", None, Restart, "h3 h1"),
    ] {
        let (changes, facts) = (on_every_host(&topology, files), Facts::new(forced_restart));
        let first = configuration(&topology, &changes, &facts).next().unwrap();
        assert_eq!(
            (first.action, names(&first.peers).as_str()),
            (action, peers),
            "{files}"
        );
    }
}

#[test]
fn only_the_global_etcd_has_peers_in_another_region() {
    let mut topology = cluster(3);
    for (host, region) in topology.hosts.iter_mut().zip(["east", "east", "west"]) {
        host.region = Some(region.to_owned());
        host.roles.push(topology::Role::GlobalEtcd);
    }
    for (file, peers) in [("etcd.yml", "h2"), ("global-etcd.yml", "h2 h3")] {
        let (changes, facts) = (on_every_host(&topology, file), Facts::new(None));
        let first = configuration(&topology, &changes, &facts).next().unwrap();
        assert_eq!(names(&first.peers), peers, "{file}");
    }
}

#[test]
fn a_writer_that_an_earlier_step_moved_still_goes_last() {
    let topology = cluster(3);
    let (changes, facts) = (on_every_host(&topology, "etcd.yml node.toml"), Facts::new(None));
    let mut steps = configuration(&topology, &changes, &facts);
    assert!(steps.by_ref().take(3).all(|step| step.kind == Etcd));
    facts.writer.set("h2");
    assert_eq!(
        names(&steps.map(|step| step.host).collect::<Vec<_>>()),
        "h1 h3 h2"
    );
}

#[test]
fn an_upgrade_reaches_the_leader_last() {
    for (leader, expected) in [
        (None, "h1 h2 h3"),
        (Some("h1"), "h2 h3 h1"),
        (Some("h2"), "h1 h3 h2"),
    ] {
        let leader = leader.map(|name| HostName(name.to_owned()));
        assert_eq!(names(&machines(&cluster(3), leader.as_ref())), expected);
    }
}

#[test]
fn only_a_writer_with_a_possible_successor_hands_over() {
    for (hosts, is_writer, expected) in [(3, true, true), (3, false, false), (1, true, false)] {
        assert_eq!(hands_over(&cluster(hosts), is_writer), expected);
    }
}

#[test]
fn an_upgrade_starts_with_the_node_or_ends_with_postgres() {
    let topology = cluster(3);
    let host = &topology.hosts[0];
    assert_eq!(binary_services(&topology, host)[..2], [Node, Maintenance]);
    let services = package_services(&topology, host).into_iter();
    let steps: Vec<_> = services.map(|kind| (kind, package_action(kind))).collect();
    assert_eq!(
        steps,
        [
            (Etcd, Restart),
            (Patroni, Restart),
            (Haproxy, Reload),
            (Postgres, Restart)
        ]
    );
}
