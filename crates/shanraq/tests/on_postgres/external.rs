//! A PostgreSQL that somebody else operates: no superuser, its own CA, and one address that follows the primary.

use crate::on_postgres::members::wait_for_writer;
use crate::on_postgres::support::{Fixture, Payments as _, all_results_are};
use harness::binary::{CommandOutput, run, run_checked};
use harness::certificates::{CertificateSpec, TestCa};
use harness::node::Node;
use harness::postgres::{Server, StopMode, binary_path};
use harness::wait::eventually;
use std::fs;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

/// Forwards each new connection to the server that was selected last.
struct Relay {
    port: u16,
    target: Arc<AtomicU16>,
}

impl Relay {
    fn start(primary: &Server) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let target = Arc::new(AtomicU16::new(primary.port));
        let current = target.clone();
        std::thread::spawn(move || {
            while let Ok((client, _)) = listener.accept() {
                if let Ok(server) = TcpStream::connect(("127.0.0.1", current.load(Ordering::SeqCst))) {
                    forward(client.try_clone().unwrap(), server.try_clone().unwrap());
                    forward(server, client);
                }
            }
        });
        Self { port, target }
    }

    fn promote(&self, standby: &Server) {
        assert_eq!(standby.sql("select pg_promote()"), "t");
        self.target.store(standby.port, Ordering::SeqCst);
    }
}

fn forward(mut from: TcpStream, mut to: TcpStream) {
    std::thread::spawn(move || {
        let _ = to.set_nodelay(true);
        let _ = std::io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    });
}

fn enable_tls(fixture: &Fixture) {
    let ca = TestCa::new("database");
    // Like a managed service's, the certificate names only the instance.
    let spec = CertificateSpec {
        names: &[],
        uri: "shanraq:node/bank:ledger",
        ..CertificateSpec::default()
    };
    for server in fixture.servers.standbys.iter().chain([&fixture.servers.primary]) {
        server.enable_tls(|folder| _ = ca.write(folder, &spec));
    }
    fs::create_dir(fixture.path("secrets")).unwrap();
    fs::write(fixture.path("secrets/postgres-ca.pem"), &ca.pem).unwrap();
}

/// Runs a subcommand of `shanraq cluster` on a topology with this pattern for the standbys.
fn cluster(fixture: &Fixture, relay: &Relay, standbys: &str, command: &str) -> CommandOutput {
    let topology = format!(
        "name = 'bank'\nprojection = true\n\
         [postgres.external]\nhosts = ['127.0.0.1:{}']\nserver_name = 'bank:ledger'\ndurability = 'standbys'\nstandbys = ['{standbys}']\n\
         [[hosts]]\nname = 'a'\naddress = '127.0.0.1'\nroles = ['etcd', 'node']\ndirectories.config = '{}'\n",
        relay.port,
        fixture.path("rendered/a").display()
    );
    let file = fixture.path("cluster.toml");
    fs::write(&file, topology).unwrap();
    run(&format!("cluster {command} --topology {}", file.display()))
}

/// Follows the manual, and gives the fixture's nodes the rendered settings of the journal.
fn install(fixture: &Fixture, relay: &Relay) {
    let render = format!("render --out {}", fixture.path("rendered").display());
    let rendered = cluster(fixture, relay, "pg*", &render);
    assert_eq!(rendered.code, 0, "{rendered:?}");
    let primary = &fixture.servers.primary;
    let _ = primary.sql("drop database shanraq");
    let _ = primary.sql("create role dba login createrole createdb password 'test'; grant pg_monitor to dba with admin option");
    let mut psql = Command::new(binary_path("psql"));
    psql.env("PGPASSWORD", "test");
    psql.args([
        "-X",
        "-d",
        &format!("postgresql://dba@127.0.0.1:{}/postgres", relay.port),
    ]);
    psql.args([
        "-f",
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/postgres/external.sql"),
    ]);
    for login in ["owner", "writer", "projector"] {
        let password = fs::read_to_string(fixture.path("secrets").join(login)).unwrap();
        psql.args([
            "-c",
            &format!("alter role shanraq_{login} password '{}'", password.trim()),
        ]);
    }
    run_checked(&mut psql);
    cluster(fixture, relay, "other*", "preflight").assert_fails(1, &["too few synchronous standbys"]);
    for object in ["role shanraq_writer", "database shanraq"] {
        let _ = primary.sql(&format!("alter {object} connection limit 5"));
        cluster(fixture, relay, "pg*", "preflight").assert_fails(1, &["CONNECTION LIMIT is 5"]);
        let _ = primary.sql(&format!("alter {object} connection limit -1"));
    }
    let migrated = cluster(fixture, relay, "pg*", "preflight --migrate");
    assert_eq!(migrated.code, 0, "{migrated:?}");
    let config = fs::read_to_string(fixture.path("rendered/a/node.toml")).unwrap();
    fs::write(
        fixture.path("config.toml"),
        config.split_once("[cluster]").unwrap().0,
    )
    .unwrap();
}

fn names_the_loss(node: &Node) -> bool {
    let health = node.try_request("GET", "/healthz/deep", "", "");
    health.is_some_and(|(_, body)| body.to_string().contains("NOD-0028"))
}

#[test]
#[ignore = "needs PostgreSQL and etcd"]
fn a_synchronous_standby_loses_nothing_and_a_lagging_one_is_refused() {
    let mut fixture = Fixture::empty(2);
    let etcd = harness::etcd::Servers::start(1);
    let relay = Relay::start(&fixture.servers.primary);
    enable_tls(&fixture);
    install(&fixture, &relay);
    let mut node = fixture.serve_member_with_long_lease("a", &etcd.endpoints());
    wait_for_writer(std::slice::from_ref(&node));
    node.open_accounts();

    let primary = &mut fixture.servers.primary;
    let [synchronous, lagging] = &mut fixture.servers.standbys[..] else {
        unreachable!("two were started")
    };
    lagging.wait_for_in("shanraq", "select max(height) > 1 from shanraq.journal", "t");
    lagging.stop(StopMode::Fast);
    assert!(all_results_are(&node.pay(1..3), "created"));
    synchronous.set_setting("synchronous_standby_names", "pg1");
    primary.stop(StopMode::Fast);
    relay.promote(synchronous);
    primary.follow(synchronous);
    primary.start();
    assert!(all_results_are(&node.pay(3..5), "created"));
    assert_eq!(node.credited_total(), "20");

    primary.stop(StopMode::Immediate);
    synchronous.stop(StopMode::Immediate);
    lagging.start();
    relay.promote(lagging);
    assert_eq!(node.try_pay(5..6), None);
    node.kill();
    let node = fixture.serve_member("a", &etcd.endpoints());
    eventually(|| names_the_loss(&node));
    crate::support::problems::assert_views(&node, "NOD-0028", true);
    assert_eq!(node.try_request("GET", "/readyz", "", "").unwrap().0, 503);
}
