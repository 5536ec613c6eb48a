//! Rotates the data keys under two cluster members and two projections that read one key file.

use crate::on_postgres::members::wait_for_writer;
use crate::on_postgres::projection::{KillOnDrop, projection_command, write_projection_config};
use crate::on_postgres::support::{DATABASE, Fixture, Payments as _, payments_body};
use harness::binary::{run_checked, shanraq, stdout};
use harness::etcd::Servers;
use harness::wait::wait_for;
use serde_json::Value;
use std::process::Stdio;

/// Starts a projection, and returns it with its metrics address.
fn start_projection(fixture: &Fixture) -> (KillOnDrop, String) {
    let mut command = projection_command(fixture, &["run", "--json"]);
    let mut child = KillOnDrop(command.stdout(Stdio::piped()).spawn().unwrap());
    let line = harness::deadlines::read_lines(child.0.stdout.take().unwrap()).next();
    let announcement: Value = serde_json::from_str(&line.unwrap()).unwrap();
    (child, announcement["metrics"].as_str().unwrap().to_owned())
}

#[test]
#[ignore = "needs PostgreSQL and etcd"]
fn members_and_projections_follow_a_rotation_without_a_restart() {
    let (fixture, etcd) = (Fixture::start(1), Servers::start(1));
    fixture.migrate("projection");
    let nodes = ["a", "b"].map(|name| fixture.serve_member_with_long_lease(name, &etcd.endpoints()));
    let follower = &nodes[1 - wait_for_writer(&nodes)];
    follower.open_accounts();
    write_projection_config(&fixture);
    let (active, active_address) = start_projection(&fixture);
    let wait_for_projected = |count: &str| {
        let query = "select transfers from ledger.position";
        fixture.servers.primary.wait_for_in(DATABASE, query, count);
    };
    follower.pay(100..110);
    wait_for_projected("10");
    let (_standby, standby_address) = start_projection(&fixture);
    let cli = |line: &str| {
        let mut command = shanraq();
        command
            .args(line.split(' '))
            .args(["--address", &follower.address]);
        stdout(&run_checked(command.arg("--key-file").arg(fixture.path("keys"))))
    };
    // From now on, the members accept each other only with a proof of a trusted key.
    let authorization = format!("authorization: Bearer {}\r\n", cli("access init --print").trim());

    cli(&format!(
        "node keys rotate --projection {active_address} --projection {standby_address}"
    ));
    let writer = nodes
        .iter()
        .find(|node| node.address != follower.address)
        .unwrap();
    wait_for("the writer has retired key 1", || {
        let mut status = shanraq();
        status.args([
            "node",
            "keys",
            "status",
            "--address",
            &writer.address,
            "--key-file",
        ]);
        status
            .arg(fixture.path("keys"))
            .output()
            .unwrap()
            .status
            .success()
            .then_some(())
    });
    let pay = |ids: std::ops::Range<u32>| {
        wait_for("the follower forwards a write", || {
            let body = payments_body(ids.clone()).to_string();
            let (status, response) = follower.try_request("POST", "/v1/transfers", &authorization, &body)?;
            assert!([200, 503].contains(&status), "{response}");
            (status == 200).then_some(())
        });
    };
    pay(110..120);
    // Only the writer's answers on the members' own connection keep a follower this fresh.
    let headers = format!(
        "{authorization}shanraq-consistency: bounded; max-age-ms=1000\r\nshanraq-forwarded-by: a-test\r\n"
    );
    wait_for("the follower serves the new blocks itself", || {
        let (_, response) = follower.try_request("POST", "/v1/accounts/lookup", &headers, "{\"ids\":[2]}")?;
        (response["accounts"][0]["credits_posted"] == "100").then_some(())
    });
    wait_for_projected("20");
    drop(active);
    pay(120..130);
    wait_for_projected("30");
}
