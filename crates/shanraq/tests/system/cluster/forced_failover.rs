//! Forces a region failover after the home has worked alone. The archive holds the first of its restrictions, and only
//! salvage finds the last.

use harness::binary::{run, run_checked, shanraq};
use harness::client::Client;
use harness::cluster::Cluster;
use harness::wait::wait_with_backoff;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use topology::Role;

fn prepare(directory: &Path) {
    let layout = local_cluster::RegionLayout {
        edges: 0,
        link: topology::Link::default(),
    };
    let local =
        local_cluster::prepare_regions(directory, layout, Path::new(shanraq().get_program())).unwrap();
    let mut topology = local.topology().clone();
    for host in &mut topology.hosts {
        host.roles
            .retain(|role| !matches!(role, Role::Monitor | Role::Pooler));
    }
    run_checked(
        Command::new("install")
            .args(["-d", "-m700", "-o", "postgres", "archive", "key-store"])
            .current_dir(directory),
    );
    let (file, directory) = (directory.join("cluster.toml"), directory.display());
    let tables = format!(
        "[archive]\nurl = 'file://{directory}/archive'\n[privacy]\nkey_store = '{directory}/key-store'\n"
    );
    std::fs::write(file, toml::to_string_pretty(&topology).unwrap() + &tables).unwrap();
}

fn pay(client: &Client, id: u32, debit: u32) -> Value {
    let transfer =
        json!({ "debit_account_id": debit, "credit_account_id": 1, "amount": 5, "ledger": 1, "code": 1 });
    client
        .request_when_available("PUT", &format!("/v1/transfers/{id}"), &transfer)
        .1
}

#[test]
#[ignore = "needs root, and starts two regions"]
fn a_forced_failover_and_salvage_keep_freezes_and_revocations() {
    let cluster = Cluster::start(&["--regions", "2", "--tls"], prepare);
    let directory = cluster.path().display();
    let operate = |line: &str| {
        let output = run(&format!("{line} --dir {directory}"));
        assert_eq!(output.code, 0, "{line}: {output:#?}");
        output
    };
    let topology = topology::Topology::read(&cluster.path().join("cluster.toml")).unwrap();
    let [east, west] = ["east", "west"].map(|region| {
        Client::new(&format!(
            "{}:{}",
            topology.hosts_in(region).next().unwrap().address,
            topology.ports.node
        ))
        .with_ca_file(
            &cluster
                .path()
                .join("secrets/pki/issued/client/operator/authorities.pem"),
        )
    });
    let key = cluster.administrator_key();
    let [east, west] = [east, west].map(|it| it.with_key(&key));
    let post = |path: &str, body: Value| east.call("POST", path, &body);
    post("/v1/privacy/enable", json!({}));
    post(
        "/v1/accounts",
        json!({ "accounts": ([1, 2, 3, 4].map(|id| json!({ "id": id, "ledger": 1, "code": 1 }))) }),
    );
    post(
        "/v1/access/actors",
        json!({ "name": "till", "kind": "program", "roles": ["teller"] }),
    );
    let till = post("/v1/access/keys", json!({ "name": "till" }));
    east.run_ok("transfer create --id 9 --debit 4 --credit 1 --ledger 1 --code 1 --amount 0 --flag pending --flag closing_debit");

    operate("cluster cut east west");
    // The home continues alone once a block has not reached the partner.
    assert_eq!(pay(&east, 10, 2)["repeated"], false);
    wait_with_backoff("the home is alone", || {
        run(&format!("cluster region status --json --dir {directory}"))
            .stdout
            .contains("\"alone\"")
            .then_some(())
    });
    post(
        "/v1/persons/erase",
        json!({ "account_ids": [4], "reference": "request", "immediately": true }),
    );

    post("/v1/accounts/2/freeze", json!({ "reason": "court order" }));
    post(
        &format!("/v1/access/keys/{}/end", till["id"].as_str().unwrap()),
        json!({}),
    );
    east.call(
        "PUT",
        "/v1/ledgers/7/durability",
        &json!({ "durability": "region", "may_degrade": true }),
    );
    east.get("/v1/freezes"); // A read makes a follower catch up.
    let height_of = |it: &Value| it["height"].as_str().unwrap().parse::<u64>().unwrap();
    let height = height_of(&east.get("/status"));
    wait_with_backoff("the archive has the revocation", || {
        let timelines = run(&format!("backup list --json --from file://{directory}/archive")).json();
        (height_of(&timelines[0]) >= height).then_some(())
    });
    let chmod = |mode| {
        run_checked(
            Command::new("chmod")
                .arg(mode)
                .arg(cluster.path().join("archive")),
        )
    };
    chmod("0");
    post("/v1/accounts/3/freeze", json!({ "reason": "court order" }));
    let is_destroyed = |client: &Client| {
        client
            .call("GET", "/v1/persons?account_ids=4", &Value::Null)
            .to_string()
            .contains(r#":"destroyed""#)
    };
    assert!(!is_destroyed(&east), "a key was destroyed without the partner");
    operate("cluster kill east");
    cluster.wait_for_status("the home is down", |status| status["writer"].is_null());
    chmod("700");

    operate("cluster region failover --to west --accept-loss");
    assert_eq!(pay(&west, 11, 2)["refused_by"], "compliance");
    assert_eq!(
        pay(&west.with_key(till["key"].as_str().unwrap()), 12, 3)["status"],
        401
    );
    assert_eq!(
        pay(&west, 13, 3)["repeated"],
        false,
        "no surviving copy has this freeze yet"
    );
    let gaps = west.call("GET", "/v1/events?since=1&types=history.lost", &Value::Null);
    assert_eq!(gaps["events"][0]["data"]["gap"]["cause"], "forced_failover");
    assert!(west.run_ok("ledger durability --json").stdout.contains("region"));

    operate("cluster heal");
    operate("cluster start east");
    let rejoined = wait_with_backoff("the region has rejoined", || {
        let output = run(&format!(
            "cluster region rejoin east --salvage-to {directory}/lost --dir {directory}"
        ));
        (!output.stderr.contains("too few servers")).then_some(output)
    });
    assert!(
        rejoined.code == 0 && rejoined.stderr.contains("kept: freeze:3"),
        "{rejoined:#?}"
    );
    assert_eq!(pay(&west, 14, 3)["refused_by"], "compliance");
    west.run(&format!("transfer replay {directory}/lost"));
    assert_eq!(pay(&west, 10, 2)["repeated"], true);
    west.run_ok("privacy adopt --yes");
    wait_with_backoff("the key is destroyed", || is_destroyed(&west).then_some(()));
}
