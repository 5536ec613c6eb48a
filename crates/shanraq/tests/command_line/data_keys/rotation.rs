//! Rotation of a standalone node's data keys.

use super::{copy_key_file, keys, open_accounts, pay, post, read, states, transfer, upload_bundle};
use crate::command_line::backups::ArchiveFixture;
use crate::command_line::login::{CliUser, PASSWORD, read_totp_secret};
use harness::binary::{CommandOutput, run};
use harness::node::Node;
use harness::totp::totp_code;
use harness::wait::eventually;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use storage::{FileSystem, KeyFile, KeyRing, Storage};

/// Stops the clients when it is dropped, so that a failed assertion ends the test.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn rotations_under_load_lose_nothing_and_the_archive_restores_across_them() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    open_accounts(&node);
    fixture.wait_for_archive(&node);
    upload_bundle(&fixture);
    copy_key_file(&fixture, "keys");
    let (last_id, is_stopped) = (AtomicU64::new(0), AtomicBool::new(false));
    let client = || {
        let mut booked = Vec::new();
        while !is_stopped.load(Ordering::Relaxed) {
            let id = last_id.fetch_add(1, Ordering::Relaxed) + 1;
            assert_eq!(pay(&node, id), "created", "transfer {id}");
            booked.push(id);
            let earlier_id = booked[booked.len() / 2];
            assert_eq!(
                pay(&node, earlier_id),
                "exists",
                "the retry of transfer {earlier_id}"
            );
        }
    };
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&is_stopped);
        let clients = [scope.spawn(client), scope.spawn(client)];
        let wait_for_transfers = || {
            let goal = last_id.load(Ordering::Relaxed) + 10;
            eventually(|| {
                last_id.load(Ordering::Relaxed) > goal || clients.iter().any(|it| it.is_finished())
            });
        };
        for new_key in [2, 3] {
            wait_for_transfers();
            assert_eq!(keys(&fixture, &node, "rotate").json()["new_key"], new_key);
        }
        wait_for_transfers();
    });
    let count = last_id.into_inner();
    for id in 1..=count {
        assert_eq!(node.get(&format!("/v1/transfers/{id}"))["metadata"]["order"], id);
    }
    let status = || keys(&fixture, &node, "status").json();
    assert_eq!(states(&status()), ["decrypt-only", "decrypt-only", "current"]);
    eventually(|| status()["keys_missing_from_bundle"] == 2);
    fixture.wait_for_archive(&node);
    drop(node);

    // The blocks are really under the new keys, so the key file from before cannot read them.
    fixture.restore("partial", &[]).assert_fails(1, &["KEY-0003"]);
    copy_key_file(&fixture, "keys");
    fixture.restore("restored", &[]).json();
    assert_eq!(fixture.verified_balance("restored"), count);
}

#[test]
#[ignore = "slow: runs the binary"]
fn retries_and_repeated_imports_are_recognized_after_a_rotation() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    open_accounts(&node);
    let mapping = "[bank]\nname = 'Bank'\n[[currency]]\ncode = 'EUR'\n[[own]]\niban_prefix = 'KZ??998'\ncode = 2010\n\
        opened_by_payments = true\n[[clearing]]\naccount = 'TARGET-EUR'\ncode = 1110\n";
    fs::write(fixture.path("mapping.toml"), mapping).unwrap();
    let import = |reference: &str| -> Value {
        let (file, mapping) = (fixture.path("payments.csv"), fixture.path("mapping.toml"));
        let rows = format!(
            "payment_id,debtor_account,creditor_account,amount,currency\n\
             {reference},KZ719980000000009001,DE89370400440532013000,7.00,EUR\n"
        );
        fs::write(&file, rows).unwrap();
        let output = node.run(&format!(
            "payment-file import --json --mapping {} {}",
            mapping.display(),
            file.display()
        ));
        let summaries: Value = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:#?}"));
        summaries[0].clone()
    };
    let mut chain = json!({ "transfers": [transfer(2), transfer(3)] });
    chain["transfers"][0]["flags"] = json!(["linked"]);
    let mut without_id = json!({ "transfers": [transfer(4)] });
    without_id["transfers"][0].as_object_mut().unwrap().remove("id");
    let results = |idempotency_key: &str, body: &Value| -> Vec<Value> {
        let (status, response) = post(&node, "/v1/transfers", idempotency_key, body);
        assert_eq!(status, 200, "{response}");
        let results = response["results"].as_array().unwrap().iter();
        results.map(|result| result["result"].clone()).collect()
    };
    assert_eq!(pay(&node, 1), "created");
    assert_eq!(results("chain", &chain), ["created", "created"]);
    assert_eq!(results("no id", &without_id), ["created"]);
    import("first");
    let debtor = payments::AccountRef::parse("KZ719980000000009001").unwrap();
    let debtor = payments::account_id(payments::AccountKind::Own, &debtor, "EUR");
    let cents_paid = || node.get(&format!("/v1/accounts/{debtor}"))["debits_posted"].clone();
    assert_eq!(cents_paid(), "700");

    keys(&fixture, &node, "rotate").json();
    assert_eq!(pay(&node, 1), "exists");
    assert_eq!(
        results("another key", &json!({ "transfers": [transfer(1)] })),
        ["exists"]
    );
    assert_eq!(results("chain", &chain), ["exists", "exists"]);
    assert_eq!(results("no id", &without_id), ["exists"]);
    let mut changed = json!({ "transfers": [transfer(1)] });
    changed["transfers"][0]["metadata"]["order"] = json!("another");
    assert_eq!(results("changed", &changed), ["exists_with_different_metadata"]);
    assert_eq!(post(&node, "/v1/transfers", "payment-1", &changed).0, 422);
    assert_eq!(node.get("/v1/accounts/2")["credits_posted"], "4");
    for (reference, outcome) in [
        ("first", "already_settled"),
        ("same-payment", "suspected_duplicates"),
    ] {
        let summary = import(reference);
        assert_eq!(cents_paid(), "700", "{summary}");
        assert_eq!(summary[outcome], 1, "{summary}");
    }
}

/// The statuses of `GET /metrics` with the member proof and with the monitoring key of a key file.
fn statuses_with_proofs_of(node: &Node, key_file: &str) -> [u16; 2] {
    let keys = KeyRing::read_file(&FileSystem, Path::new(key_file)).unwrap();
    let headers = [
        (
            connect::MEMBER_HEADER,
            storage::member_proofs(&keys).swap_remove(0),
        ),
        (
            "authorization",
            format!("Bearer {}", storage::monitor_keys(&keys)[0]),
        ),
    ];
    headers.map(|(name, value)| {
        let agent = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .proxy(None);
        let request = agent
            .build()
            .new_agent()
            .get(format!("http://{}/metrics", node.address));
        request.header(name, value).call().unwrap().status().as_u16()
    })
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_retired_key_verifies_credentials_but_proves_nothing() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    let (root, aida) = (CliUser(fixture.path("root")), CliUser(fixture.path("aida")));
    let access = |action: &str, key_file: &str| {
        CommandOutput::capture(&mut root.command(&node, &format!("access {action} --key-file {key_file}")))
    };
    let first = copy_key_file(&fixture, "first");
    keys(&fixture, &node, "rotate").json();
    access("init", &first).assert_fails(1, &["/proof"]);
    let second = copy_key_file(&fixture, "second");
    assert_eq!(access("init", &second).code, 0);
    root.run_ok(&node, "access user add aida --role teller");
    let invitation = root.run_ok(&node, "access user invite aida").stdout;
    let mut secret = String::new();
    let answers = [invitation.trim(), PASSWORD, PASSWORD];
    aida.run_with_input(&node, "login --invited", &answers, |stderr| {
        secret = read_totp_secret(stderr);
        Some(totp_code(&secret, 0))
    });
    assert_eq!(statuses_with_proofs_of(&node, &second), [200, 200]);

    keys(&fixture, &node, "rotate").json();
    let third = copy_key_file(&fixture, "third");
    root.run_ok(&node, "access user list");
    aida.run_ok(&node, "access show");
    aida.run_with_input(&node, "login aida", &[PASSWORD, &totp_code(&secret, 1)], |_| None);
    assert_eq!(statuses_with_proofs_of(&node, &second), [401, 401]);
    assert_eq!(statuses_with_proofs_of(&node, &third), [200, 200]);
    access("recover", &second).assert_fails(1, &["/proof"]);
    assert_eq!(access("recover", &third).code, 0);
    root.run_ok(&node, "access user list");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_running_node_refuses_a_damaged_key_file_and_one_that_lacks_a_key() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    open_accounts(&node);
    let original = read(&fixture, "data/keys");
    assert!(original.starts_with("shanraq-keys 2\n"));
    keys(&fixture, &node, "rotate").json();
    let intact = read(&fixture, "data/keys");
    let replace = |text: &str| {
        FileSystem
            .replace(&fixture.path("data/keys"), text.as_bytes())
            .unwrap()
    };
    let wait_for_metric = |value: u8| {
        eventually(|| {
            (node.get_text("/metrics")).contains(&format!("\nshanraq_data_key_reload_failed {value}\n"))
        });
    };
    for (id, text, logged, reported) in [
        (1, &intact[..intact.len() / 2], "KEY-0002", "KEY-0002"),
        (2, &original, "KEY-0008", "KEY-0011"),
    ] {
        replace(text);
        wait_for_metric(1);
        eventually(|| read(&fixture, "log").contains(logged));
        assert_eq!(pay(&node, id), "created");
        assert_ne!(keys(&fixture, &node, "status").code, 0);
        keys(&fixture, &node, "rotate").assert_fails(1, &[reported]);
        assert_eq!(read(&fixture, "data/keys"), text);
        replace(&format!("\u{feff}{}", intact.replace('\n', "\r\n")));
        wait_for_metric(0);
    }
    assert_eq!(
        keys(&fixture, &node, "status").json()["processes"][0]["current_key"],
        2
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_rotation_waits_for_the_node_and_resumes_at_any_step() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    // The node does not read this copy, so it sees each step only when the test delivers it.
    let copy = copy_key_file(&fixture, "copy");
    let rotate = || {
        node.run(&format!(
            "node keys rotate --json --within-seconds 1 --key-file {copy}"
        ))
    };
    let deliver = || {
        let text = read(&fixture, "copy");
        FileSystem
            .replace(&fixture.path("data/keys"), text.as_bytes())
            .unwrap();
        eventually(|| keys(&fixture, &node, "status").code == 0);
    };
    for expected in [
        ["current", "staged"],
        ["previous", "current"],
        ["decrypt-only", "current"],
    ] {
        rotate().assert_fails(1, &["KEY-0010", &node.address]);
        let file = KeyFile::read(&FileSystem, Path::new(&copy)).unwrap();
        assert_eq!(
            Vec::from_iter(file.keys.iter().map(|key| key.state.as_str())),
            expected
        );
        if file.is_rotating {
            deliver();
        }
    }
    // The node still trusts key 1, so the last step is repeated and no key is added.
    rotate().assert_fails(1, &["KEY-0010"]);
    deliver();

    let staged = keys(&fixture, &node, "rotate --stage-only").json();
    assert_eq!(states(&staged), ["decrypt-only", "current", "staged"]);
    let finished = keys(&fixture, &node, "rotate").json();
    assert_eq!(
        (&finished["new_key"], &finished["resumed"]),
        (&json!(3), &json!(true))
    );

    let (address, data) = (node.address.clone(), fixture.path("data").display().to_string());
    drop(node);
    run(&format!("node keys rotate --dir {data} --address {address}")).assert_fails(1, &["KEY-0011"]);
    assert_eq!(
        run(&format!("node keys rotate --json --offline --dir {data}")).json()["new_key"],
        4
    );
}
