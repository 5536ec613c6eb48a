//! A database that has lost its last commits, as after a failover to an asynchronous standby.

use crate::on_postgres::members::{status, wait_for_writer};
use crate::on_postgres::support::{DATABASE, Fixture, Payments as _};
use data_encoding::BASE64;
use harness::binary::{CommandOutput, run};
use harness::etcd::Servers;
use harness::node::Node;
use harness::wait::eventually;

#[test]
#[ignore = "needs PostgreSQL and etcd"]
fn no_node_leads_until_the_loss_is_accepted() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let nodes = [fixture.serve_member("a", &etcd.endpoints())];
    wait_for_writer(&nodes);
    nodes[0].open_accounts();
    let surviving: u64 = status(&nodes[0]).unwrap()["height"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap();
    nodes[0].try_pay(1..3).unwrap();
    let is_later = |json: &[u8]| {
        serde_json::from_slice::<serde_json::Value>(json)
            .is_ok_and(|it| it["height"].as_u64() > Some(surviving))
    };
    let gateway = harness::client::Client::new(etcd.endpoints()[0].trim_start_matches("http://"));
    let stored_head = || {
        let range = gateway.call(
            "POST",
            "/v3/kv/range",
            &serde_json::json!({ "key": BASE64.encode(b"/shanraq/main/journal-head") }),
        );
        BASE64
            .decode(range["kvs"][0]["value"].as_str().unwrap_or_default().as_bytes())
            .unwrap()
    };
    eventually(|| {
        is_later(&stored_head()) && is_later(&std::fs::read(fixture.path("a/journal-head")).unwrap())
    });
    drop(nodes);
    let _ = fixture.servers.primary.sql_in(
        DATABASE,
        &format!("delete from shanraq.journal where height > {surviving}"),
    );

    CommandOutput::capture(&mut fixture.serve_command("config.toml", "a", "127.0.0.1:0"))
        .assert_fails(1, &["NOD-0028"]);
    std::fs::remove_dir_all(fixture.path("a")).unwrap();
    let log = fixture.path("member.log");
    let member = Node::start_with_log(&mut fixture.serve_command("a.toml", "a", "127.0.0.1:0"), &log);
    eventually(|| std::fs::read_to_string(&log).unwrap().contains("the etcd key"));
    assert_ne!(status(&member).unwrap()["role"], "writer");
    drop(member);

    let accept = format!(
        "node journal accept-loss --yes --config {} --dir {}",
        fixture.path("a.toml").display(),
        fixture.path("a").display()
    );
    let output = run(&accept);
    assert!(
        output.code == 0 && output.stderr.contains("no copy of the blocks"),
        "{output:?}"
    );
    let nodes = [fixture.serve_member("a", &etcd.endpoints())];
    wait_for_writer(&nodes);
    assert_eq!(
        nodes[0].get("/v1/recovery")["gaps"][0]["cause"],
        "shortened_journal"
    );
}
