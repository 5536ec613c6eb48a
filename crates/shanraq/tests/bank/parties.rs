//! Approval, screening, monitoring and statements agree on who is paid.

use super::model::{Bank, Payment, items, send, text};
use super::money::MAPPING;
use harness::bank::parties::{OTHER_IBAN, SUPPLIER_IBAN, other_payee, supplier};
use harness::wait::eventually;
use serde_json::{Value, json};

fn post_of(bank: &mut Bank, hold: Payment) -> Value {
    json!({
        "id": bank.id_beside(hold.id).to_string(), "pending_id": hold.id.to_string(), "amount": hold.amount.to_string(),
        "flags": ["post_pending_transfer"],
    })
}

fn transaction(id: u128, postings: &[(u128, &str, u64)], metadata: &Value) -> Value {
    let postings = postings.iter().map(|(account, side, amount)| {
        json!({ "account_id": account.to_string(), "ledger": 1, "side": side, "amount": amount.to_string() })
    });
    json!({ "id": id.to_string(), "code": 1, "postings": Vec::from_iter(postings), "metadata": metadata })
}

#[track_caller]
fn follow_up(bank: &Bank, path: &str, body: &Value) {
    let (status, response) = bank.admin.request_when_available("POST", path, body);
    assert_eq!(status, 201, "{response}");
}

pub(super) fn as_approver(bank: &Bank, proposal: &str) -> Value {
    bank.environment.approvers[0].get(&format!("/v1/proposals/{proposal}"))
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_follow_up_that_names_another_party_is_a_new_payment() {
    let bank = &mut Bank::start(2);
    let (hold, _) = bank.hold_for_supplier();
    for stated in [
        other_payee(),
        json!({ "creditor_agent": "ABNANL2A" }),
        json!({ "beneficiary": { "iban": OTHER_IBAN } }),
    ] {
        let mut post = post_of(bank, hold);
        post["metadata"] = stated;
        let seen = as_approver(
            bank,
            &bank.propose("POST", "/v1/transfers", &json!({ "transfers": [post] })),
        );
        assert_eq!(
            seen["totals"],
            json!([{ "ledger": 1, "amount": hold.amount.to_string() }])
        );
        assert!(
            text(&seen["changes"][0]["before"]).contains(SUPPLIER_IBAN),
            "{seen}"
        );
        assert_ne!(seen["changes"][0]["before"], seen["changes"][0]["after"]);
    }

    // A transfer without text inherits that of its chain's first leg, even if that is a void.
    let small = Payment {
        id: bank.id_beside(hold.id),
        amount: 1,
        ..hold
    };
    assert_eq!(
        send(&bank.admin, &small.with("flags", json!(["pending"])))["result"],
        "created"
    );
    let mut void = post_of(bank, small);
    void["flags"] = json!(["void_pending_transfer", "linked"]);
    void["metadata"] = other_payee();
    let chain = json!({ "transfers": [void, post_of(bank, hold)] });
    bank.propose("POST", "/v1/transfers", &chain);
    void["metadata"] = json!({ "creditor_name": bank.model.listed_names[0] });
    let heir = Payment {
        id: bank.id_beside(hold.id),
        ..small
    };
    let results = bank.post("/v1/transfers", &json!({ "transfers": [void, heir.json()] }));
    assert_eq!(results["results"][1]["refused_by"], "compliance", "{results}");

    let mut post = post_of(bank, hold);
    post["metadata"] = json!({ "creditor_account": "de89 3704 0044 0532 0130 00", "description": "shipped" });
    assert_eq!(send(&bank.admin, &post)["result"], "created");
    void["flags"] = json!(["void_pending_transfer"]);
    void["id"] = bank.id_beside(hold.id).to_string().into();
    assert_eq!(send(&bank.admin, &void)["result"], "created");
    assert_eq!(
        bank.get(&format!("/v1/transfers/{}", text(&void["id"])))["creditor"],
        Value::Null
    );
    a_small_first_leg_cannot_rename_a_large_transaction(bank);
    only_refunds_to_others_are_monitored(bank);
}

fn a_small_first_leg_cannot_rename_a_large_transaction(bank: &mut Bank) {
    let (id, large) = (bank.id_beside(1), bank.model.approval_limit + 1);
    let postings = [
        (1, "debit", large + 1),
        (2, "credit", 1),
        (bank.own_accounts()[2], "credit", large),
    ];
    let mut held = transaction(id, &postings, &supplier());
    held["pending"] = true.into();
    bank.change("POST", "/v1/transactions", &held);
    let legs = &bank.get(&format!("/v1/transactions/{id}"))["transfers"];
    for fee in ["1", "0"] {
        let amounts = json!([{ "transfer_id": legs[0]["id"], "amount": fee }, { "transfer_id": legs[1]["id"], "amount": large.to_string() }]);
        let capture =
            json!({ "id": bank.id_beside(1).to_string(), "transfers": amounts, "metadata": other_payee() });
        bank.propose("POST", &format!("/v1/transactions/{id}/capture"), &capture);
    }
    let capture = json!({ "id": bank.id_beside(1).to_string(), "metadata": supplier() });
    follow_up(bank, &format!("/v1/transactions/{id}/capture"), &capture);
}

fn only_refunds_to_others_are_monitored(bank: &mut Bank) {
    let (honest, mule) = (bank.model.customers[0], bank.model.customers[1]);
    for credit in [honest, mule] {
        for number in 0..3 {
            let payer = format!("PAYER-{number}");
            let receipt = Payment {
                credit,
                ..bank.own_payment(5)
            };
            send(
                &bank.admin,
                &receipt.with("metadata", json!({ "debtor_account": payer })),
            );
            let payee = if credit == honest {
                payer
            } else {
                format!("OTHER-{number}")
            };
            let refund = json!({ "id": bank.id_beside(receipt.id).to_string(), "amount": "5", "metadata": { "creditor_account": payee } });
            follow_up(bank, &format!("/v1/transfers/{}/refunds", receipt.id), &refund);
        }
    }
    bank.environment.kill_and_restart();
    let off = json!({ "enabled": false });
    let rules = json!({ "exempt_accounts": ["1"], "fan_out": { "min_counterparties": 3 }, "pass_through": off, "structuring": off });
    bank.change(
        "PUT",
        "/v1/aml/rules",
        &json!({ "enabled": true, "rules": rules }),
    );
    let cases_of = |account: u128| {
        items(&bank.get(&format!("/v1/compliance/cases?account_id={account}"))["cases"]).len()
    };
    eventually(|| cases_of(mule) == 1);
    assert_eq!(cases_of(honest), 0);
}

#[test]
#[ignore = "slow: runs the binary"]
fn names_numbers_and_mappings_have_a_second_person_and_a_history() {
    let bank = &mut Bank::start(2);
    let [_, account] = bank.open_accounts_of(0);
    let label = format!("/v1/accounts/{account}/label");
    for name in ["Ottmar Quill", "Ottmar Reed", "Ottmar Reed"] {
        bank.admin.call("PUT", &label, &json!({ "name": name }));
    }
    bank.freeze_account(account);
    bank.admin.call("PUT", &label, &json!({ "name": "Ottmar Reed" }));
    let newer_mapping = format!("{MAPPING}\n# reviewed\n");
    bank.put_with_approval("/v1/payment-mapping", &json!({ "mapping": MAPPING }));
    for (path, field, before, after) in [
        (label.as_str(), "name", "Ottmar Reed", "Petty cash"),
        ("/v1/payment-mapping", "mapping", MAPPING, &newer_mapping),
        (
            &format!("/v1/accounts/{account}/number"),
            "account_number",
            "",
            SUPPLIER_IBAN,
        ),
    ] {
        let proposal = bank.propose("PUT", path, &json!({ field: after }));
        let change = &as_approver(bank, &proposal)["changes"][0];
        assert!(
            text(&change["before"]).contains(before) && text(&change["after"]).contains(after),
            "{change}"
        );
        assert_eq!(bank.environment.approve(&proposal)["awaits_repeat"], true);
        bank.admin.call("PUT", path, &json!({ field: after }));
        assert_eq!(as_approver(bank, &proposal)["awaits_repeat"], Value::Null);
    }

    bank.environment.kill_and_restart();
    let auditor = bank.environment.add_service_account("audit", "auditor");
    let path = format!("/v1/accounts/{account}/names");
    let history = auditor.get(&path);
    let names: Vec<&str> = items(&history["names"])
        .iter()
        .map(|it| text(&it["name"]))
        .collect();
    assert_eq!(names, ["Petty cash", "Ottmar Reed", "Ottmar Quill"]);
    assert_eq!(history["account_number"], SUPPLIER_IBAN);
    assert!(history["names"][1]["replaced_by"].is_string());
    assert_eq!(
        auditor.get("/v1/payment-mapping/history")["mappings"][1]["mapping"],
        MAPPING
    );
    assert_eq!(
        bank.teller
            .client
            .request_when_available("GET", &path, &Value::Null)
            .0,
        403
    );

    let customer = bank.former_customer();
    let id = customer.account;
    bank.admin.call(
        "PUT",
        &format!("/v1/accounts/{id}/label"),
        &json!({ "name": "Renamed" }),
    );
    assert_eq!(
        bank.get(&format!("/v1/persons/export?account_ids={id}"))["earlier_names"][0]["name"],
        customer.name
    );
    bank.post(
        &format!("/v1/accounts/{id}/corrections"),
        &json!({ "address": "1 Main Street, Cork" }),
    );
    bank.erase(id, false);
    assert_eq!(bank.get(&format!("/v1/accounts/{id}"))["address"], Value::Null);
    assert_eq!(
        auditor.get(&format!("/v1/accounts/{id}/names")),
        json!({ "names": [] })
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_journal_entry_shows_each_account_its_own_posting_and_no_other_customer() {
    let bank = &mut Bank::start(2);
    let [charged, credited] = bank.open_accounts_of(0);
    for (id, name) in [(charged, "First Customer"), (credited, "Second Customer")] {
        bank.admin.call(
            "PUT",
            &format!("/v1/accounts/{id}/label"),
            &json!({ "name": name }),
        );
    }
    let mut book = |postings: &[(u128, &str, u64)], metadata: Value| {
        let id = bank.id_beside(1);
        bank.post("/v1/transactions", &transaction(id, postings, &metadata));
        id
    };
    let entry = book(
        &[
            (1, "debit", 70),
            (charged, "debit", 50),
            (2, "credit", 50),
            (credited, "credit", 70),
        ],
        json!({}),
    );
    book(
        &[(charged, "debit", 9), (credited, "credit", 8), (2, "credit", 1)],
        json!({}),
    );
    book(
        &[
            (credited, "debit", 3),
            (1, "debit", 1),
            (2, "credit", 2),
            (charged, "credit", 2),
        ],
        supplier(),
    );
    let reversal = json!({ "id": bank.id_beside(1).to_string() });
    follow_up(bank, &format!("/v1/transactions/{entry}/reversal"), &reversal);

    let statement = bank.get(&format!("/v1/accounts/{credited}/statement?format=json"));
    let lines: Vec<Value> = items(&statement["entries"])
        .iter()
        .map(|it| json!([it["amount"], it["other_name"]]))
        .collect();
    assert_eq!(
        json!(lines),
        json!([
            ["0.70", null],
            ["0.08", "First Customer"],
            ["0.03", "Alder Supplies"],
            ["0.70", null]
        ]),
        "{statement}"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_ban_on_refunds_covers_every_route_and_denied_payments_open_a_case() {
    let bank = &mut Bank::start(1);
    let payment = bank.own_payment(5);
    assert!(bank.send_transaction(payment, "Alder Supplies"));
    let viewer = bank.environment.add_service_account("desk", "viewer");
    let policies = r#"forbid (principal in Role::"teller", action == Action::"refundTransfer", resource);
        permit (principal in Role::"viewer", action == Action::"refundTransfer", resource);"#;
    bank.change("PUT", "/v1/access/policies", &json!({ "policies": policies }));
    for route in ["refunds", "reversal"].repeat(13) {
        let (path, body) = (
            format!("/v1/transactions/{}/{route}", payment.id),
            json!({ "id": bank.new_id().to_string() }),
        );
        for client in [&bank.teller.client, &viewer] {
            assert_eq!(
                client.request_when_available("POST", &path, &body).0,
                403,
                "{path}"
            );
        }
    }
    eventually(|| {
        bank.get("/v1/cases?open=true")
            .to_string()
            .contains("payments of till")
    });
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_file_keeps_every_part_of_an_address() {
    let bank = &mut Bank::start(1);
    let address = "<StrtNm>Hafenweg</StrtNm><BldgNb>7</BldgNb><PstCd>20457</PstCd><TwnNm>Hamburg</TwnNm><Ctry>DE</Ctry>\
        <AdrLine>Gate 2</AdrLine>";
    let today = jiff::Timestamp::now().strftime("%F");
    let file = format!(
        r#"<Document xmlns="urn:iso:std:iso:20022:tech:xsd:pain.001.001.09"><CstmrCdtTrfInitn>
        <GrpHdr><MsgId>M1</MsgId><CreDtTm>{today}T00:00:00Z</CreDtTm><NbOfTxs>1</NbOfTxs><InitgPty/></GrpHdr>
        <PmtInf><PmtInfId>B1</PmtInfId><PmtMtd>TRF</PmtMtd><ReqdExctnDt><Dt>{today}</Dt></ReqdExctnDt>
        <Dbtr><Nm>Steppe Grain</Nm></Dbtr><DbtrAcct><Id><IBAN>KZ719980000000009001</IBAN></Id></DbtrAcct>
        <DbtrAgt><FinInstnId><BICFI>TULPKZKA</BICFI></FinInstnId></DbtrAgt>
        <CdtTrfTxInf><PmtId><EndToEndId>E1</EndToEndId></PmtId><Amt><InstdAmt Ccy="EUR">1.00</InstdAmt></Amt>
        <Cdtr><Nm>Alder Supplies</Nm><PstlAdr>{address}</PstlAdr></Cdtr><CdtrAcct><Id><IBAN>{SUPPLIER_IBAN}</IBAN></Id></CdtrAcct>
        </CdtTrfTxInf></PmtInf></CstmrCdtTrfInitn></Document>"#
    );
    bank.upload(&bank.write("payment.xml", &file));
    let paid = &bank.post("/v1/transfers/query", &json!({ "ledger": 978 }))["transfers"][0];
    let parts = json!({ "street": "Hafenweg", "house": "7", "post_code": "20457", "town": "Hamburg", "country": "DE", "lines": ["Gate 2"] });
    assert_eq!(paid["metadata"]["creditor_postal_address"], parts);
    assert_eq!(
        [&paid["creditor"]["town"], &paid["creditor"]["country"]],
        ["Hamburg", "DE"]
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_list_of_transfers_or_a_customer_counts_as_reading_their_accounts() {
    let bank = &mut Bank::start(1);
    let ids = 10_000..12_000_u128;
    let accounts = ids
        .clone()
        .map(|id| json!({ "id": id.to_string(), "ledger": 1, "code": 1, "user_data_128": "4711" }));
    bank.post("/v1/accounts", &json!({ "accounts": Vec::from_iter(accounts) }));
    let transfers = ids.step_by(2).map(|id| {
        Payment {
            id,
            debit: id,
            credit: id + 1,
            amount: 1,
        }
        .json()
    });
    bank.post(
        "/v1/transfers",
        &json!({ "transfers": Vec::from_iter(transfers) }),
    );
    let clerk = bank.environment.add_person("clerk", "teller");
    clerk.call(
        "POST",
        "/v1/transfers/query",
        &json!({ "ledger": 1, "limit": 2_000 }),
    );
    let analyst = bank.environment.add_person("analyst", "compliance_officer");
    analyst.get("/v1/customers/4711");
    for reader in ["clerk", "analyst"] {
        eventually(|| {
            items(&bank.get("/v1/cases?open=true")["cases"])
                .iter()
                .any(|it| it["kind"] == "bulk_read" && it["subject"] == reader)
        });
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_renaming_does_not_change_past_payments() {
    let bank = &mut Bank::start(2);
    let accounts = bank.open_accounts_of(0);
    let names = ["Ottmar Quill", "Ottmar Reed", "Petty cash"];
    for name in names {
        bank.admin
            .call("PUT", "/v1/accounts/1/label", &json!({ "name": name }));
        for credit in accounts {
            let payment = Payment {
                id: bank.id_beside(1),
                debit: 1,
                credit,
                amount: 1,
            };
            assert_eq!(send(&bank.admin, &payment.json())["result"], "created");
        }
    }
    bank.environment.kill_and_restart();
    for account in accounts {
        let statement = bank.get(&format!("/v1/accounts/{account}/statement?format=json"));
        let shown = items(&statement["entries"])
            .iter()
            .map(|it| text(&it["other_name"]));
        assert_eq!(Vec::from_iter(shown), names);
    }
}
