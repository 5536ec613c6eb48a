//! A payment with a hit waits for its case, if its sender has opted in.

use super::model::{Bank, Payment, items, send, text};
use super::money::MAPPING;
use super::planted::assert_caught;
use harness::bank::reviews::opt_in;
use harness::environment::{Control, Environment, LISTED_NAME, Layout};
use harness::wait::{eventually, wait_for};
use serde_json::{Value, json};

#[test]
#[ignore = "slow: runs the binary"]
fn reviews_and_their_outcomes_survive_a_kill_and_a_restore() {
    let bank = &mut Bank::start(2);
    (0..3).for_each(|_| bank.begin_review());
    let mark = bank.model.marks.len() - 1;
    bank.environment.kill_and_restart();
    for status in ["approved", "rejected", "withdrawn"] {
        bank.end_review(status);
    }
    bank.begin_review();
    bank.restore(mark, "");
    assert_eq!(bank.replay().code, 0);
    assert_eq!(bank.model.in_review.len(), 1);
    bank.end_review("approved");
    bank.check_reviews();
    bank.check_payments();

    let confirmed = bank.model.ended_reviews[0].payment;
    bank.book(confirmed);
    assert_caught(bank, "an uncleared payment was booked", Bank::check_reviews);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_replay_books_no_reviewed_payment_while_its_case_is_confirmed() {
    let bank = &mut Bank::start(2);
    bank.begin_review();
    let (mark, payment) = (bank.model.marks.len() - 1, bank.model.in_review[0].payment);
    let path = bank.model.in_review[0].path.clone();
    bank.end_review("approved");
    bank.mark();
    bank.restore(mark, "");
    assert_eq!(bank.get(&path)["awaits_booking"], true);
    let case = bank.open_case_of(payment.credit);
    bank.confirm_case(&case);
    assert_ne!(bank.replay().code, 0);
    let payee = format!("/v1/accounts/{}", payment.credit);
    assert_eq!(bank.get(&payee)["credits_posted"], "0");

    let reopen = json!({ "step": "reopen", "note": "the money had left" });
    bank.change("POST", &format!("/v1/compliance/cases/{case}/steps"), &reopen);
    bank.admin.run_ok(&bank.replay_command());
    assert_eq!(bank.get(&payee)["credits_posted"], "3");
    assert_eq!(bank.get(&path)["awaits_booking"], Value::Null);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_review_that_comes_to_need_an_approver_is_announced_as_approved_once() {
    let bank = &mut Bank::start(2);
    let listed = bank.model.listed_names[0].clone();
    let (response, path) = wait(bank, 0, 501, &listed);
    bank.model.approval_limit = 1_500;
    bank.lower_approval_limit();
    bank.clear_case(bank.open_case_of(bank.model.customers[0]));
    eventually(|| bank.environment.approvers[0].get(&path)["reason"] == "amount");
    assert_eq!(count_events(bank, "proposal.approved", &response), 0);
    bank.environment.approve(text(&response["proposal"]));
    assert_eq!(bank.outcome_of(&path)["refused"], json!({}));
    eventually(|| count_events(bank, "proposal.approved", &response) == 1);
}

/// The number of events of one type about the proposal that a response names.
fn count_events(bank: &Bank, kind: &str, response: &Value) -> usize {
    let is_wanted = |it: &&Value| it["type"] == kind && it["data"]["proposal_id"] == response["proposal"];
    bank.events().iter().filter(is_wanted).count()
}

/// Sends the teller's payment from a customer, and returns the response and the path of its proposal.
fn wait(bank: &mut Bank, customer: usize, amount: u64, payee: &str) -> (Value, String) {
    let payment = Payment {
        debit: bank.model.customers[customer],
        ..bank.own_payment(amount)
    };
    let request = json!({ "transfers": [payment.with("metadata", json!({ "payee": payee }))] });
    let response = opt_in(&bank.teller.client, "/v1/transfers", &request);
    let path = format!("/v1/proposals/{}", text(&response["proposal"]));
    (response, path)
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_review_looks_like_an_approval_and_bypasses_no_control() {
    let bank = &mut Bank::start(1);
    let emptied = bank.model.customers[2];
    let withdrawal = Payment {
        debit: emptied,
        ..bank.own_payment(bank.available(emptied))
    };
    bank.book(withdrawal);
    // A teller's payment can need approval only below the teller's own maximum.
    bank.model.approval_limit = 1_500;
    bank.lower_approval_limit();
    let (listed, large) = (bank.model.listed_names[0].clone(), bank.model.approval_limit + 1);
    let waits = [
        wait(bank, 0, 5, &listed),
        wait(bank, 1, large, "Alder Supplies"),
        wait(bank, 2, large, &listed),
    ];
    let seen = waits.each_ref().map(|(response, path)| {
        let proposal = bank.teller.client.get(path);
        let [created, expires] = ["created", "expires"].map(|it| super::model::number(&proposal[it]));
        let detail = text(&response["detail"]).replace(char::is_numeric, "");
        json!([
            response["code"],
            detail,
            proposal["reason"],
            proposal["obstacle"],
            (expires - created).to_string()
        ])
    });
    assert_eq!([&seen[0], &seen[0]], [&seen[1], &seen[2]]);

    let [(_, small), _, (response, both)] = &waits;
    for path in [small, both] {
        let approver = &bank.environment.approvers[0];
        let hash = json!({ "hash": approver.get(path)["hash"] });
        let (status, problem) = approver.request_when_available("POST", &format!("{path}/approval"), &hash);
        assert!(
            status != 200 && text(&problem["detail"]).contains("officer"),
            "{problem}"
        );
    }
    let customers = bank.model.customers.clone();
    bank.clear_case(bank.open_case_of(customers[2]));
    bank.freeze_account(customers[0]);
    bank.clear_case(bank.open_case_of(customers[0]));
    assert_eq!(bank.outcome_of(small)["refused_by"], json!(["compliance"]));
    eventually(|| count_events(bank, "proposal.failed", &waits[0].0) == 1);
    assert_eq!(bank.get(both)["status"], "pending");
    assert_eq!(
        bank.environment.approve(text(&response["proposal"]))["refused"],
        json!({ "exceeds_credits": 1 })
    );

    let released = bank.own_payment(1).with("metadata", json!({ "payee": listed }));
    assert_eq!(send(&bank.teller.client, &released)["refused_by"], "compliance");
    only_the_hits_of_a_file_wait(bank, &listed);
}

fn only_the_hits_of_a_file_wait(bank: &mut Bank, listed: &str) {
    bank.put_with_approval("/v1/payment-mapping", &json!({ "mapping": MAPPING }));
    let rows = [
        ("DE89370400440532013000", listed),
        ("GB29NWBK60161331926819", listed),
        ("NL91ABNA0417164300", "Alder Supplies"),
    ];
    let mut file = "payment_id,debtor_account,creditor_account,creditor_name,amount,currency\n".to_owned();
    file.extend(
        (1..)
            .zip(rows)
            .map(|(n, (iban, name))| format!("P{n},KZ719980000000009001,{iban},{name},{n}.00,EUR\n")),
    );
    let upload = format!(
        "payment-file upload --review --json {}",
        bank.write("hits.csv", &file)
    );
    let [first, repeated] = [(); 2].map(|()| bank.admin.run(&upload));
    let receipt = |stdout: &str| serde_json::from_str::<Value>(stdout).unwrap();
    let outcomes =
        |page: &Value| Value::from_iter(items(&page["payments"]).iter().map(|it| it["outcome"].clone()));
    assert_eq!(
        (first.code, outcomes(&receipt(&first.stdout))),
        (2, json!(["waiting", "waiting", "paid"]))
    );
    assert_eq!(
        outcomes(&receipt(&repeated.stdout)),
        json!(["waiting", "waiting", "already_paid"])
    );

    let renamed = file.replace(listed, "VB Consulting");
    for corrected in [
        renamed.replace("P1", "Q1"),
        file.replace("1.00", "1.50").replace("2.00", "2.50"),
    ] {
        let output = bank.admin.run(&format!(
            "payment-file upload --json {}",
            bank.write("corrected.csv", &corrected)
        ));
        assert_eq!(
            items(&outcomes(&receipt(&output.stdout)))[..2],
            ["refused"; 2],
            "{output:?}"
        );
    }

    let [cleared, confirmed] = [0, 1].map(|row| {
        let id = receipt(&first.stdout)["payments"][row]["transfer_id"].take();
        wait_for("the row's case", || {
            let list = bank.get("/v1/compliance/cases?open=true");
            let case = items(&list["cases"])
                .iter()
                .find(|it| text(&it["detail"]).contains(text(&id)));
            case.map(|it| text(&it["id"]).to_owned())
        })
    });
    bank.clear_case(cleared);
    bank.confirm_case(&confirmed);
    let show = format!(
        "payment-file show --json {}",
        text(&receipt(&first.stdout)["receipt_id"])
    );
    eventually(|| outcomes(&receipt(&bank.admin.run(&show).stdout)) == json!(["paid", "refused", "paid"]));
    assert_eq!(
        outcomes(&receipt(&bank.admin.run(&upload).stdout)),
        json!(["already_paid", "refused", "already_paid"])
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_rust_client_reports_a_waiting_payment_while_approval_is_off() {
    let environment = Environment::start(Layout::Node, &[Control::Screening]);
    let admin = &environment.admin;
    let accounts = [1, 2].map(|id| json!({ "id": id, "ledger": 1, "code": 1 }));
    admin.call("POST", "/v1/accounts", &json!({ "accounts": accounts }));
    let transfer = Payment {
        id: 9,
        debit: 1,
        credit: 2,
        amount: 5,
    }
    .with("metadata", json!({ "payee": LISTED_NAME }));
    let request = client::Request::new("PUT", "/v1/transfers/9").body(transfer);
    let result = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = client::Client::connect(&format!("http://{}", admin.address))
            .await
            .unwrap();
        client.with_review().request::<Value>(&request).await
    });
    assert!(
        matches!(result, Err(client::RequestError::Waiting(_))),
        "{result:?}"
    );
    admin.run_ok("compliance case clear 1 --note namesake");
    eventually(|| admin.get("/v1/accounts/2")["credits_posted"] == "5");
}

#[test]
#[ignore = "slow: runs the binary"]
fn short_and_long_texts_of_one_request_each_get_their_own_verdict() {
    let bank = &mut Bank::start(2);
    for paddings in [&[0, 12][..], &[40, 0, 12, 40]] {
        let (mut transfers, mut expected) = (Vec::new(), Vec::new());
        for padding in paddings {
            for name in ["Ottmar Quill", LISTED_NAME] {
                let payee = format!("{}{name}", "repair, ".repeat(*padding));
                transfers.push(bank.own_payment(1).with("metadata", json!({ "payee": payee })));
                expected.push(name != LISTED_NAME);
            }
        }
        let response = bank
            .admin
            .call("POST", "/v1/transfers", &json!({ "transfers": transfers }));
        let booked = items(&response["results"])
            .iter()
            .map(|it| it["result"] == "created");
        assert_eq!(Vec::from_iter(booked), expected, "{response}");
    }
}
