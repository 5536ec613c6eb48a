//! Tests point-in-time recovery of PostgreSQL with pgBackRest, using the rendered files and the manual's
//! commands. A node whose local state is ahead of the recovered journal works again once the loss is accepted.

use crate::on_postgres::support::{Fixture, Payments as _, all_results_are};
use harness::binary::{run_checked, shanraq, stdout};
use harness::node::Node;
use harness::postgres::StopMode;
use harness::wait::wait_for;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use topology::{FileOwner, Machine, RenderedFile, Topology, render, server_settings};

/// A PostgreSQL server laid out like the topology's single host.
struct Host {
    fixture: Fixture,
    topology: Topology,
}

impl Host {
    fn start() -> Self {
        let mut fixture = Fixture::start(0);
        let base = fixture.servers.directory().to_owned();
        let primary = &mut fixture.servers.primary;
        let text = format!(
            "name = \"shanraq\"\nnodes = false\n[durability]\nmode = \"local\"\n[ports]\npostgres = {}\n\
             [pgbackrest]\nrepository = \"{base}/repository\"\n\
             [[hosts]]\nname = \"h1\"\naddress = \"127.0.0.1\"\nroles = [\"etcd\", \"postgres\"]\n[hosts.directories]\n\
             config = \"{base}/etc\"\ndata = \"{base}/data\"\nrun = \"{base}\"\nlog = \"{base}/log\"\n",
            primary.port,
            base = base.display(),
        );
        fs::write(base.join("cluster.toml"), text).unwrap();
        let topology = Topology::read(&base.join("cluster.toml")).unwrap();

        primary.stop(StopMode::Fast);
        for name in ["data", "repository", "secrets"] {
            fs::create_dir(base.join(name)).unwrap();
            fs::set_permissions(base.join(name), fs::Permissions::from_mode(0o777)).unwrap();
        }
        let data = topology.hosts[0].directories.postgres();
        fs::rename(&primary.data_directory, &data).unwrap();
        primary.data_directory = data;
        let machine = Machine::measure(&base).unwrap();
        for (name, value) in server_settings(&topology, &topology.hosts[0], machine) {
            if name.starts_with("archive_") {
                primary.append_config(&format!("{name} = '{value}'"));
            }
        }
        primary.append_config(&format!("port = {}", primary.port));
        // Match the authentication of a cluster host.
        let hba_file = primary.data_directory.join("pg_hba.conf");
        let existing_rules = fs::read_to_string(&hba_file).unwrap();
        fs::write(&hba_file, format!("local all postgres peer\n{existing_rules}")).unwrap();
        fs::create_dir(fixture.path("archive")).unwrap();
        let mut host = Self { fixture, topology };
        host.install_files();
        host.fixture.servers.primary.start();
        host
    }

    /// Installs the rendered pgBackRest files.
    fn install_files(&self) {
        let (secrets, _) = topology::Secrets::open(&self.base_dir().join("passwords")).unwrap();
        let host = &self.topology.hosts[0];
        let machine = Machine::measure(self.base_dir()).unwrap();
        let mut files = render(&self.topology, host, machine, &secrets);
        files.retain(|file: &RenderedFile| file.path.starts_with("pgbackrest"));
        assert!(files.iter().all(|file| file.owner == FileOwner::Root));
        topology::write_host(&host.directories.config, &files).unwrap();
    }

    /// Installs the secrets as `shanraq cluster install` does.
    fn install_secrets(&self) {
        let config = &self.topology.hosts[0].directories.config;
        let file = config.join("pgbackrest/conf.d/secrets.conf");
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::copy(self.base_dir().join("secrets/pgbackrest.conf"), &file).unwrap();
        topology::host::set_owner(&file, &topology::host::lookup_user("postgres").unwrap()).unwrap();
    }

    fn base_dir(&self) -> &Path {
        self.fixture.servers.directory()
    }

    /// Runs the manual's lines that contain `word`, adapted to this host and recovery time.
    fn run_manual_lines(&self, word: &str, target_time: &str) {
        let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/how-to/pgbackrest.md");
        let page = fs::read_to_string(page).unwrap();
        let blocks = page.split("```sh\n").skip(1);
        let lines = blocks.flat_map(|block| block.split("```").next().unwrap().lines());
        let mut found = 0;
        for line in lines.filter(|line| line.contains(word)) {
            let etc = self.base_dir().join("etc");
            let line = line.replace("/etc/shanraq", etc.to_str().unwrap());
            let line = line.replace("2026-01-31 14:03:07+00", target_time);
            run_checked(
                Command::new("sh")
                    .args(["-c", &line])
                    .current_dir(self.base_dir()),
            );
            found += 1;
        }
        assert!(found > 0, "the manual has a line with {word}");
    }

    fn archive_url(&self) -> String {
        format!("file://{}", self.fixture.path("archive").display())
    }

    fn log_path(&self) -> PathBuf {
        self.fixture.path("log")
    }

    /// Starts a node that snapshots as often as possible, archives, and logs to a file.
    fn serve(&self) -> Node {
        let config = fs::read_to_string(self.fixture.path("config.toml")).unwrap();
        let config = config.replace("[node]\n", "[node]\nsnapshot_rows = 1\n");
        let file = self.fixture.path("archiving.toml");
        fs::write(
            &file,
            format!("{config}[archive]\nurl = {:?}\n", self.archive_url()),
        )
        .unwrap();
        let log = fs::File::options()
            .create(true)
            .append(true)
            .open(self.log_path())
            .unwrap();
        let mut serve = shanraq();
        serve.args(["serve", "--json", "--listen", "127.0.0.1:0", "--config"]);
        serve.arg(file).arg("--dir").arg(self.fixture.path("node"));
        Node::start(serve.stderr(log))
    }

    /// Waits until the archive has `count` timelines and the last one has all of the node's blocks.
    fn wait_for_archive(&self, node: &Node, count: usize) {
        let (_, status) = node.try_request("GET", "/status", "", "").unwrap();
        wait_for("the archive has every block", || {
            let mut list = shanraq();
            list.args(["backup", "list", "--json", "--from", &self.archive_url()]);
            let output = list.output().unwrap();
            let timelines: Vec<Value> = serde_json::from_str(&stdout(&output)).ok()?;
            let is_complete = timelines.last()?["height"] == status["height"];
            (timelines.len() == count && is_complete).then_some(())
        })
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_node_keeps_working_after_a_pgbackrest_point_in_time_recovery() {
    let mut host = Host::start();
    host.run_manual_lines("secrets/pgbackrest.conf", "");
    host.install_secrets();
    host.run_manual_lines("--stanza=shanraq", "");
    let mut node = host.serve();
    node.open_accounts();
    assert!(all_results_are(&node.pay(100..110), "created"));
    let target_time = host
        .fixture
        .servers
        .primary
        .sql("select date_trunc('second', now()) + '1 s'");
    host.fixture
        .servers
        .primary
        .wait_for(&format!("select now() > '{target_time}'"), "t");
    for id in 110..120 {
        assert!(all_results_are(&node.pay(id..id + 1), "created"));
    }
    host.wait_for_archive(&node, 1);
    node.signal("TERM");
    node.child.wait().unwrap();

    host.fixture.servers.primary.stop(StopMode::Fast);
    host.run_manual_lines("restore.sh", &target_time);
    host.fixture.servers.primary.start();
    let list = host.fixture.path("discarded.jsonl");
    run_checked(
        shanraq()
            .args(["node", "journal", "accept-loss", "--yes", "--config"])
            .arg(host.fixture.path("archiving.toml"))
            .arg("--dir")
            .arg(host.fixture.path("node"))
            .arg("--discarded")
            .arg(&list),
    );
    let node = host.serve();
    assert_eq!(node.credited_total(), "50");
    assert!(all_results_are(&node.pay(100..110), "exists"));
    node.run_ok(&format!("transfer replay {}", list.display()));
    assert!(all_results_are(&node.pay(110..120), "exists"));
    assert_eq!(node.credited_total(), "100");
    // The previous timeline is kept.
    host.wait_for_archive(&node, 2);
    let log = fs::read_to_string(host.log_path()).unwrap();
    assert!(log.contains("ARC-0007"), "{log}");
}
