//! Situations of recovery that need an operator's choice, or another request between the restore and the replay.

use super::model::{Bank, Payment, items, send, text};
use super::money::in_milliseconds;
use harness::binary::run_checked;
use harness::wait::eventually;
use serde_json::{Value, json};
use std::process::Command;

#[test]
#[ignore = "slow: runs the binary"]
fn a_transfer_that_no_longer_fits_keeps_its_id_and_a_used_key_pays_once() {
    for shards in [1, 2] {
        let mut bank = Bank::start(shards);
        let customer = bank.id_beside(bank.own_accounts()[2]);
        bank.create_account(customer, &["debits_must_not_exceed_credits"]);
        let deposit = Payment {
            credit: customer,
            ..bank.own_payment(50)
        };
        let withdrawal = Payment {
            id: bank.id_beside(1),
            debit: customer,
            credit: 2,
            amount: 50,
        };
        bank.book(deposit);
        bank.book(withdrawal);
        let [original, retry] = [(); 2].map(|()| Payment {
            id: bank.id_beside(1),
            ..bank.own_payment(7)
        });
        bank.send_with_key(original, "order");
        bank.restore(0, "");
        bank.send_with_key(retry, "order");
        bank.model.posted.insert(retry.id, retry);
        bank.drop_from_list(deposit.id);
        bank.replay()
            .assert_fails(2, &["exceeds_credits", "idempotency key"]);
        assert_eq!(
            bank.state_of(withdrawal.id),
            bank.state_of(99),
            "the id is unused"
        );
        bank.book(deposit);
        assert!(
            bank.admin
                .run(&bank.replay_command())
                .stdout
                .contains(r#""refused": 0"#)
        );
        bank.check_payments();
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn only_an_approved_and_authentic_chain_bypasses_the_controls() {
    let mut bank = Bank::start(1);
    let customer = bank.model.customers[0];
    let [intact, edited, forged] = [1, 2, 3].map(|amount| bank.local_payment(customer, amount));
    for payment in [intact, edited, forged] {
        bank.book(payment);
    }
    bank.list_name();
    bank.freeze_account(customer);
    bank.restore(0, "");
    bank.get_approval_for(&bank.replay_command());
    let other_batch = json!({ "proofs": ["AA=="], "first": 0 });
    assert_eq!(
        bank.admin
            .request("", "POST", "/v1/recovery/replay/batch", &other_batch)
            .0,
        422
    );
    bank.teller
        .client
        .run(&bank.replay_command())
        .assert_fails(1, &["permission replay"]);
    bank.edit_list(|line| match line["transfers"][0]["amount"].as_str() {
        Some("2") => line["transfers"][0]["amount"] = json!("20"),
        Some("3") => {
            let mut proof = text(&line["proofs"][0]).to_owned();
            proof.replace_range(12..24, "AAAAAAAAAAAA");
            line["proofs"][0] = json!(proof);
        }
        _ => {}
    });
    assert_eq!(bank.replay().code, 2);
    assert_eq!(
        [intact, edited, forged].map(|it| bank.state_of(it.id)),
        ["applied", "failed", "failed"]
    );
    assert_eq!(
        items(&bank.get("/v1/compliance/cases")["cases"]).len(),
        1,
        "the replay pays a party that was listed later"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn what_the_list_decides_waits_until_the_replay_is_waived() {
    let mut bank = Bank::start(2);
    let hold = Payment {
        id: bank.id_beside(bank.own_accounts()[2]),
        ..bank.own_payment(5)
    };
    send(&bank.admin, &hold.with("flags", json!(["pending"])));
    let scheduled = bank.local_payment(1, 6).with("not_before", in_milliseconds(0));
    bank.mark();
    let [capture, other] = [(); 2].map(|()| json!({ "id": bank.id_beside(hold.id).to_string(), "pending_id": hold.id.to_string(), "amount": 5, "flags": ["post_pending_transfer"] }));
    send(&bank.admin, &capture);
    send(&bank.admin, &scheduled);
    let id = super::model::number(&scheduled["id"]);
    eventually(|| bank.state_of(id) == "applied");
    bank.restore(1, "");
    send(&bank.admin, &scheduled);
    bank.environment.kill_and_restart();
    bank.pay();
    let (_, refusal) = bank
        .admin
        .request("", "POST", "/v1/transfers", &json!({ "transfers": [other] }));
    assert_eq!(
        (&refusal["code"], &refusal["outcome"]),
        (&json!("API-0075"), &json!("nothing_done"))
    );
    assert_eq!(bank.state_of(id), "scheduled");
    assert!(
        bank.admin
            .get_text("/metrics")
            .contains("shanraq_transfers_awaiting_replay 2")
    );
    bank.get_approval_for("transfer replay --waive");
    eventually(|| bank.state_of(id) == "applied");
    assert_eq!(send(&bank.admin, &other)["result"], "created");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restore_names_what_it_undoes_and_keeps_two_approvers() {
    let mut bank = Bank::start(1);
    bank.freeze();
    bank.mark();
    bank.unfreeze();
    bank.keep_the_books();
    bank.hold_customer();
    bank.environment.add_person("successor", "approver");
    bank.admin
        .call("PUT", "/v1/access/actors/approver2", &json!({ "disabled": true }));
    bank.get_approval_for("cluster shard add 1");
    bank.hire_teller();
    let user = |bank: &Bank, name: &str| {
        items(&bank.get("/v1/access/actors")["actors"])
            .iter()
            .find(|it| it["name"] == name)
            .unwrap()
            .clone()
    };
    let number = user(&bank, &bank.teller.name)["number"].clone();
    let report = bank.restore(1, "--leave-out legal-hold:hold0").stderr;
    for part in [
        "undone: unfreezing account",
        "kept: period:",
        "undone: adding the user till",
        "kept: user:approver2",
        "latest approvers",
    ] {
        assert!(report.contains(part), "{part}: {report}");
    }
    assert_eq!(user(&bank, "successor")["roles"], json!(["approver"]));
    bank.environment.add_service_account("newcomer", "teller");
    bank.environment.add_service_account(&bank.teller.name, "teller");
    assert!(!number.is_null() && user(&bank, &bank.teller.name)["number"] == number);

    bank.erase_customer();
    let person = format!("/v1/persons?account_ids={}", bank.model.erased[0].account);
    let is_destroyed = |bank: &Bank| bank.get(&person).to_string().contains(r#":"destroyed""#);
    bank.environment.kill_and_restart();
    assert!(!is_destroyed(&bank));
    let cases = bank.get("/v1/cases?open=true");
    let case = items(&cases["cases"])
        .iter()
        .find(|it| it["kind"] == "restriction_left_out")
        .unwrap();
    let (closure, note) = (
        format!("/v1/cases/{}/closure", text(&case["id"])),
        json!({ "note": "agreed" }),
    );
    assert_eq!(bank.admin.request("", "POST", &closure, &note).0, 422);
    bank.environment.approvers[0].call("POST", &closure, &note);
    eventually(|| is_destroyed(&bank));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_node_refuses_a_shortened_journal_until_the_loss_is_accepted() {
    let mut bank = Bank::start(1);
    let [data, journal, older] = ["data", "data/journal", "older"].map(|name| bank.environment.path(name));
    bank.environment
        .while_stopped(|_| run_checked(Command::new("cp").arg("-a").args([&journal, &older])));
    for step in [Bank::pay, Bank::hold, Bank::freeze, Bank::replace_teller] {
        step(&mut bank);
    }
    let height = super::model::number(&bank.get("/status")["height"]) as u64;
    let head_file = data.join("journal-head");
    eventually(|| {
        serde_json::from_slice::<Value>(&std::fs::read(&head_file).unwrap())
            .is_ok_and(|it| it["height"].as_u64() >= Some(height))
    });
    bank.model.restores = 1;
    let accept = format!(
        "node journal accept-loss --config node.toml --dir data --yes --discarded {}",
        bank.list_path().display()
    );
    bank.environment.while_stopped(|environment| {
        let run = |line: &str| environment.run_offline(line);
        assert_eq!(
            run(&format!(
                "backup create --dir data --to file://{}",
                environment.path("archive").display()
            ))
            .code,
            0
        );
        run(&accept).assert_fails(1, &["no loss to accept"]);
        std::fs::remove_dir_all(&journal).unwrap();
        std::fs::rename(&older, &journal).unwrap();
        std::fs::remove_file(data.join("was-archived")).unwrap();
        run("serve --dir data --listen 127.0.0.1:0").assert_fails(1, &["NOD-0028", "journal-head"]);
        std::fs::rename(&head_file, &older).unwrap();
        run("serve --config node.toml --dir data --listen 127.0.0.1:0")
            .assert_fails(1, &["NOD-0028", "the archive"]);
        std::fs::rename(&older, &head_file).unwrap();
        assert_eq!(run(&accept).code, 0);
    });
    assert_eq!(bank.replay().code, 0);
    bank.check_everything();
    bank.restore_and_replay();
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_replay_neither_runs_another_transfer_under_a_lost_id_nor_repeats_a_stop_that_was_left_out() {
    let mut bank = Bank::start(1);
    let [executed, cancelled] = [(); 2].map(|()| bank.local_payment(1, 6));
    let due = in_milliseconds(0);
    send(&bank.admin, &executed.with("not_before", due.clone()));
    send(
        &bank.admin,
        &cancelled.with("not_before", in_milliseconds(86_400_000)),
    );
    bank.admin.run_ok(&format!("transfer cancel {}", cancelled.id));
    eventually(|| bank.state_of(executed.id) == "applied");
    bank.restore(0, &format!("--leave-out scheduled:{}", cancelled.id));
    send(
        &bank.admin,
        &Payment {
            credit: 3,
            ..executed
        }
        .with("not_before", due),
    );
    bank.replay().assert_fails(2, &["another transfer is scheduled"]);
    assert_eq!(
        [executed, cancelled].map(|it| bank.state_of(it.id)),
        ["scheduled"; 2]
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn nothing_is_replayed_onto_an_id_that_now_means_something_else() {
    replay_onto_reused_ids(|_| {});
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_list_without_proofs_is_not_replayed_onto_reused_ids_either() {
    replay_onto_reused_ids(remove_proofs);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_chain_whose_first_event_exists_is_still_compared_whole() {
    for shards in [1, 2] {
        let mut bank = Bank::start(shards);
        let [first, second, third] = [1, 2, 3].map(|amount| Payment {
            id: bank.id_beside(1),
            credit: bank.own_accounts()[2],
            debit: 1,
            amount,
        });
        let send_chains = |bank: &Bank, variant: u64| {
            let accounts = [
                json!({ "id": 50, "ledger": 1, "code": 1, "flags": ["linked"] }),
                json!({ "id": 51, "ledger": 1, "code": 1, "metadata": { "customer": variant } }),
            ];
            bank.admin
                .call("POST", "/v1/accounts", &json!({ "accounts": accounts }));
            let mut transfers = [
                first.with("flags", json!(["linked"])),
                second.with("flags", json!(["linked"])),
                third.json(),
            ];
            transfers[1]["metadata"] = json!({ "order": variant });
            bank.admin
                .call("POST", "/v1/transfers", &json!({ "transfers": transfers }));
        };
        send_chains(&bank, 1);
        let deposit = Payment {
            credit: 51,
            ..bank.own_payment(700)
        };
        bank.book(deposit);
        bank.restore(0, "");
        send_chains(&bank, 2);
        let conflict = format!("transfer {}: exists_with_different_chain", first.id);
        let expected = [conflict.as_str(), "account 51 is now another account"];
        bank.replay().assert_fails(2, &expected);
        bank.admin
            .run(&format!("{} --as-requests", bank.replay_command()))
            .assert_fails(2, &expected);
        assert_eq!(bank.state_of(deposit.id), "unused");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_chain_whose_later_event_is_unused_or_has_failed_is_a_conflict() {
    for state in ["unused", "failed"] {
        let mut bank = Bank::start(1);
        let [first, lost, replacement] = [1, 2, 3].map(|amount| bank.own_payment(amount));
        let send_chain = |bank: &Bank, last: Payment| {
            let transfers = [first.with("flags", json!(["linked"])), last.json()];
            bank.admin
                .call("POST", "/v1/transfers", &json!({ "transfers": transfers }));
        };
        send_chain(&bank, lost);
        bank.restore(0, "");
        send_chain(&bank, replacement);
        if state == "failed" {
            send(&bank.admin, &Payment { credit: 99, ..lost }.json());
        }
        bank.replay().assert_fails(2, &["exists_with_different_chain"]);
        assert_eq!(bank.state_of(lost.id), state);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_mistyped_iban_stops_a_replay_without_proofs_until_the_list_is_corrected() {
    let mut bank = Bank::start(1);
    let [earlier, mistyped, later] = [1, 2, 3].map(|amount| bank.own_payment(amount));
    let transfers = [earlier.json(), mistyped.json(), later.json()];
    bank.admin
        .call("POST", "/v1/transfers", &json!({ "transfers": transfers }));
    bank.restore(0, "");
    let id = mistyped.id.to_string();
    let replay_with = |iban: &str| {
        bank.edit_list(|line| {
            remove_proofs(line);
            let transfers = line.get_mut("transfers").and_then(Value::as_array_mut);
            for transfer in transfers.into_iter().flatten().filter(|it| it["id"] == id) {
                transfer["metadata"] = json!({ "creditor_account": iban });
            }
        });
        let output = bank.admin.run(&bank.replay_command());
        match output.stderr.contains("waits as proposal") {
            true => bank.replay(),
            false => output,
        }
    };
    let output = replay_with("DE89370400440532013001");
    assert!(
        output.stderr.contains(&format!("stopped at transfer {id}")),
        "{output:?}"
    );
    assert_eq!(bank.state_of(mistyped.id), "unused");
    assert_eq!(bank.state_of(later.id), "unused");
    assert_eq!(replay_with("DE89370400440532013000").code, 0);
    assert_eq!(bank.state_of(later.id), bank.state_of(earlier.id));
    assert_ne!(bank.state_of(mistyped.id), "unused");
}

fn remove_proofs(line: &mut Value) {
    line.as_object_mut().unwrap().remove("proofs");
}

fn replay_onto_reused_ids(edit: fn(&mut Value)) {
    let mut bank = Bank::start(1);
    bank.create_account(50, &[]);
    let deposit = Payment {
        credit: 50,
        ..bank.own_payment(700)
    };
    bank.book(deposit);
    let hold = bank.own_payment(100);
    send(&bank.admin, &hold.with("flags", json!(["pending"])));
    send(
        &bank.admin,
        &json!({ "id": 60, "pending_id": hold.id.to_string(), "amount": 100, "flags": ["post_pending_transfer"] }),
    );
    let unrelated = bank.own_payment(3);
    let second_deposit = Payment {
        credit: 50,
        ..bank.own_payment(4)
    };
    bank.admin.call(
        "POST",
        "/v1/transfers",
        &json!({ "transfers": ([second_deposit, unrelated].map(|it| it.with("code", json!(1)))) }),
    );
    let refunded = bank.own_payment(9);
    bank.book(refunded);
    bank.admin
        .run_ok(&format!("transfer reverse {} --id 61", refunded.id));
    bank.restore(0, "");
    bank.create_account(50, &["debits_must_not_exceed_credits"]);
    send(
        &bank.admin,
        &Payment {
            amount: 4_000,
            ..hold
        }
        .with("flags", json!(["pending"])),
    );
    bank.book(Payment {
        amount: 90,
        ..refunded
    });
    bank.edit_list(edit);
    bank.replay().assert_fails(
        2,
        &["account 50 is now another account", "is now another transfer"],
    );
    assert_eq!(
        [deposit.id, second_deposit.id, 60, 61].map(|id| bank.state_of(id)),
        [99; 4].map(|id| bank.state_of(id))
    );
    assert_eq!(bank.state_of(unrelated.id), "applied");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_list_holds_a_later_shard_and_is_awaited_across_another_restore() {
    let mut bank = Bank::start(1);
    bank.get_approval_for("cluster shard add 1");
    let account = harness::environment::add_shards(&bank.admin, 2)[1] + 7;
    bank.create_account(account, &[]);
    bank.book(Payment {
        id: account,
        debit: account,
        credit: 2,
        amount: 30,
    });
    bank.let_hold_expire();
    bank.restore(0, "");
    bank.restore(0, "");
    assert_eq!(bank.replay().code, 0);
    assert_eq!(bank.get("/v1/recovery")["waiting"], "1");
    bank.model.restores = 1;
    assert_eq!(bank.replay().code, 0);
    bank.check_everything();
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_list_that_lacks_a_later_shard_is_not_reported_as_complete() {
    let mut bank = Bank::start(1);
    bank.get_approval_for("cluster shard add 1");
    harness::environment::add_shards(&bank.admin, 2);
    let target = bank.model.marks[0].transfer;
    bank.environment.while_stopped(|environment| {
        let copy = environment.path("copy");
        std::fs::create_dir(&copy).unwrap();
        assert_eq!(
            environment
                .run_offline(&format!(
                    "backup create --dir data --to file://{}",
                    copy.display()
                ))
                .code,
            0
        );
        std::fs::remove_dir_all(copy.join("shards")).unwrap();
        let source = format!("--from file://{} --key-file data/keys", copy.display());
        environment
            .run_offline(&format!(
                "backup restore {source} --after-transfer {target} --discarded list"
            ))
            .assert_fails(1, &["the list is incomplete", "shard 1"]);
    });
}
