//! A clearance frees one party, needs approval, can be revoked and yields to a confirmation.

use super::approvals::{approve, enable_approval, enrol, proposal_of};
use super::bank::{Bank, transfer};
use super::compliance::{LISTED, cases, import_list, take_step, to};
use super::payment_files::send_file;
use serde_json::{Value, json};

fn path_of(collection: &str, case: &Value, suffix: &str) -> String {
    format!(
        "/v1/compliance/{collection}/{}{suffix}",
        case["id"].as_str().unwrap()
    )
}

/// Account 2 serves as a clearing account that nobody has declared.
async fn pays(bank: &Bank, id: u128, payer: u128, name: &str, number: Option<&str>) -> bool {
    let fields = json!({ "metadata": { "creditor_name": name, "creditor_account": number } });
    bank.book(&bank.root_key, &[transfer(id, payer, 2, 5, fields)])
        .await
        == "created"
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clearance_frees_only_its_party_and_a_confirmation_outranks_it() {
    let bank = Bank::with_accounts().await;
    import_list(&bank, LISTED).await;
    for (id, number) in [(10, None), (20, Some("40702810"))] {
        assert!(!pays(&bank, id, 1, LISTED, number).await);
        take_step(&bank, &cases(&bank).await[0], "clear").await;
        assert!(pays(&bank, id + 1, 1, LISTED, number).await);
        assert_eq!(pays(&bank, id + 2, 3, LISTED, number).await, number.is_some());
    }
    assert!(!pays(&bank, 30, 1, LISTED, Some("40702955")).await);

    assert!(!pays(&bank, 31, 3, "Vantrek, Orlo", Some("40702810")).await);
    let confirmed = cases(&bank).await.remove(0);
    for step in ["escalate", "confirm"] {
        take_step(&bank, &confirmed, step).await;
    }
    assert!(!pays(&bank, 32, 1, LISTED, Some("40702810")).await);
    let path = path_of("cases", &cases(&bank).await[0], "");
    assert_eq!(
        bank.get(&bank.root_key, &path).await.ok()["confirmed_cases"],
        json!([confirmed["id"]])
    );
    let clear = json!({ "step": "clear", "note": "checked" });
    assert_eq!(
        bank.post(&bank.root_key, &format!("{path}/steps"), clear)
            .await
            .status,
        422
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_country_rule_needs_a_list_and_yields_to_a_clearance() {
    let bank = Bank::with_accounts().await;
    let rule = json!({ "reviewed_countries": ["IR"] });
    assert_eq!(
        bank.put(&bank.root_key, "/v1/screening", rule.clone())
            .await
            .status,
        422
    );
    import_list(&bank, LISTED).await;
    bank.put(&bank.root_key, "/v1/screening", rule).await.ok();
    let number = Some("IR062960000000100324200001");
    assert!(!pays(&bank, 1, 1, "Quellmar Oil", number).await);
    take_step(&bank, &cases(&bank).await[0], "clear").await;
    assert!(pays(&bank, 2, 1, "Quellmar Oil", number).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_freezes_the_holder_again_and_missing_names_are_counted() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    bank.put(key, "/v1/accounts/3/label", json!({ "name": LISTED }))
        .await
        .ok();
    import_list(&bank, LISTED).await;
    take_step(&bank, &cases(&bank).await[0], "clear").await;
    let own_name = json!({ "metadata": { "creditor_name": LISTED } });
    assert_eq!(bank.book(key, &[transfer(1, 1, 3, 5, own_name)]).await, "created");
    let clearance = bank.get(key, "/v1/compliance/clearances").await.ok()["clearances"][0].take();
    assert_eq!(clearance["account_ids"], json!(["3"]));
    let path = path_of("clearances", &clearance, "/revocation");
    for status in [200, 422] {
        assert_eq!(
            bank.post(key, &path, json!({ "reason": "new facts" }))
                .await
                .status,
            status
        );
    }
    assert_eq!(
        bank.book(key, &[transfer(2, 1, 3, 5, json!({}))]).await,
        "id_already_failed"
    );

    let status = bank.get(key, "/v1/screening").await.ok();
    let counts =
        |of: &str| ["total", "unnamed"].map(|it| status[of][it].as_str().unwrap().parse::<u64>().unwrap());
    assert_eq!(counts("payments"), [2, 1]);
    let [total, unnamed] = counts("accounts");
    assert_eq!(total - unnamed, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proposed_payment_has_its_case_at_once_and_clearing_it_needs_approval() {
    let bank = Bank::with_accounts().await;
    let officer = enrol(&bank, "officer", &["compliance_officer"]).await;
    let [first, second] = enable_approval(&bank).await;
    import_list(&bank, LISTED).await;
    let large = json!({ "transfers": [transfer(1, 1, 2, 5_000, to(LISTED, json!({})))] });
    let payment = proposal_of(&bank.post(&first, "/v1/transfers", large.clone()).await);
    proposal_of(&bank.post(&first, "/v1/transfers", large).await);
    let case = cases(&bank).await.remove(0);
    assert_eq!(case["observation_count"], "1");

    let clear = json!({ "step": "clear", "note": "checked" });
    let clearing = proposal_of(
        &bank
            .post(&officer, &path_of("cases", &case, "/steps"), clear)
            .await,
    );
    assert_eq!(cases(&bank).await[0]["status"], "open");
    for proposal in [clearing, payment] {
        approve(&bank, &second, &proposal).await.ok();
    }
    assert_eq!(bank.credits_posted(2).await, 5_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_people_undo_a_mistaken_confirmation() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    bank.put(key, "/v1/accounts/3/label", json!({ "name": LISTED }))
        .await
        .ok();
    let officer = enrol(&bank, "officer", &["compliance_officer"]).await;
    let [first, second] = enable_approval(&bank).await;
    import_list(&bank, LISTED).await;
    let case = cases(&bank).await.remove(0);
    for step in ["escalate", "confirm"] {
        take_step(&bank, &case, step).await;
    }
    let large = json!({ "transfers": [transfer(1, 1, 3, 5_000, json!({}))] });
    let payment = proposal_of(&bank.post(&first, "/v1/transfers", large).await);
    assert_eq!(
        approve(&bank, &second, &payment).await.ok()["refused_by"],
        json!(["compliance"])
    );

    let path = path_of("cases", &case, "/steps");
    for (id, step, result) in [(2, "reopen", "id_already_failed"), (3, "clear", "created")] {
        let response = bank
            .post(&officer, &path, json!({ "step": step, "note": "a mistake" }))
            .await;
        approve(&bank, &second, &proposal_of(&response)).await.ok();
        assert_eq!(bank.book(key, &[transfer(id, 1, 3, 5, json!({}))]).await, result);
        let check = bank
            .post(key, "/v1/screening/check", json!({ "name": LISTED }))
            .await
            .ok();
        assert_eq!(check["hits"][0]["cleared"], step == "clear");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_number_in_the_directory_is_no_outside_number_and_is_rescreened() {
    const IBAN: &str = "DE89370400440532013000";
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    bank.put(key, "/v1/ledgers/978", json!({ "currency": "EUR", "scale": 2 }))
        .await
        .ok();
    bank.put(key, "/v1/accounts/2/number", json!({ "account_number": IBAN }))
        .await
        .ok();
    import_list(&bank, LISTED).await;
    assert!(!pays(&bank, 1, 1, LISTED, Some(IBAN)).await);
    take_step(&bank, &cases(&bank).await[0], "clear").await;
    assert!(pays(&bank, 2, 1, LISTED, Some(IBAN)).await);
    assert!(!pays(&bank, 3, 3, LISTED, Some(IBAN)).await);

    let list = format!("name,iban\nQuellmar,{IBAN}\n");
    send_file(
        &bank.server,
        key,
        "/v1/screening/lists?name=fraud",
        list.as_bytes(),
    )
    .await
    .ok();
    assert!(!pays(&bank, 4, 1, "Maria Lindqvist", None).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clearance_without_a_number_frees_other_payments_only_for_a_known_customer() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    let rules = json!({ "enabled": true, "rules": { "exempt_accounts": ["6"], "structuring": { "enabled": false } } });
    bank.put(key, "/v1/aml/rules", rules).await.ok();
    import_list(&bank, LISTED).await;
    for (payer, metadata, is_customer) in [
        (4_u128, json!({ "name": "SEPA settlement" }), false),
        (5, json!({ "customer_id": "C-17" }), true),
        (6, json!({ "customer_id": "C-18" }), false),
    ] {
        let account = json!({ "id": payer.to_string(), "ledger": 978, "code": 10, "metadata": metadata });
        bank.post(key, "/v1/accounts", json!({ "accounts": [account] }))
            .await
            .ok();
        let payment = |id: u128, amount| [transfer(10 * payer + id, payer, 2, amount, to(LISTED, json!({})))];
        assert_eq!(bank.book(key, &payment(1, 5)).await, "id_already_failed");
        let case = cases(&bank).await.remove(0);
        assert_eq!(
            case["detail"].as_str().unwrap().contains("only this payment"),
            !is_customer
        );
        take_step(&bank, &case, "clear").await;
        assert_eq!(bank.book(key, &payment(2, 5)).await, "created");
        assert_eq!(bank.book(key, &payment(3, 7)).await == "created", is_customer);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clearance_between_the_clearing_accounts_of_files_frees_only_that_payment() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    let mut ids = Vec::new();
    for name in ["sepa", "swift"] {
        let number = payments::AccountRef::Other {
            scheme: String::new(),
            id: name.to_owned(),
        };
        let id = payments::account_id(payments::AccountKind::Clearing, &number, "USD").0;
        let metadata = json!({ "clearing": name, "currency": "USD" });
        let account = json!({ "id": id.to_string(), "ledger": 840, "code": 10, "metadata": metadata });
        bank.post(key, "/v1/accounts", json!({ "accounts": [account] }))
            .await
            .ok();
        ids.push(id);
    }
    import_list(&bank, LISTED).await;
    let payment = |id, amount| [transfer(id, ids[0], ids[1], amount, to(LISTED, json!({})))];
    assert_eq!(bank.book(key, &payment(1, 5)).await, "id_already_failed");
    take_step(&bank, &cases(&bank).await[0], "clear").await;
    assert_eq!(bank.book(key, &payment(2, 5)).await, "created");
    assert_eq!(bank.book(key, &payment(3, 7)).await, "id_already_failed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_on_one_or_two_address_lines_needs_one_clearance() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    import_list(&bank, LISTED).await;
    for (id, metadata) in [
        (10, json!({ "address": ["c/o Orlo", "Vantrek, Main St 1"] })),
        (20, json!({ "address": { "line1": "Orlo", "line2": "Vantrek" } })),
        (
            30,
            json!({ "address_lines": ["Riga", "c/o Orlo", "Vantrek, Main St 2"] }),
        ),
        (40, json!({ "address": ["c/o Orlo Vantrek", "Main St 3"] })),
    ] {
        let payment = |id| [transfer(id, 1, 2, 5, json!({ "metadata": metadata }))];
        assert_eq!(bank.book(key, &payment(id)).await, "id_already_failed");
        take_step(&bank, &cases(&bank).await[0], "clear").await;
        assert_eq!(bank.book(key, &payment(id + 1)).await, "created");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_escalation_outdates_a_proposed_clearance() {
    let bank = Bank::with_accounts().await;
    let officer = enrol(&bank, "officer", &["compliance_officer"]).await;
    let [approver, _] = enable_approval(&bank).await;
    import_list(&bank, LISTED).await;
    assert!(!pays(&bank, 1, 1, LISTED, None).await);
    let case = cases(&bank).await.remove(0);
    let propose_clearance = async || {
        let clear = json!({ "step": "clear", "note": "checked" });
        proposal_of(
            &bank
                .post(&officer, &path_of("cases", &case, "/steps"), clear)
                .await,
        )
    };
    let read = async |id: &str| bank.get(&approver, &format!("/v1/proposals/{id}")).await.ok();

    let earlier = propose_clearance().await;
    take_step(&bank, &case, "escalate").await;
    assert_eq!(read(&earlier).await["status"], "outdated");
    assert_eq!(approve(&bank, &approver, &earlier).await.status, 422);
    assert_eq!(cases(&bank).await[0]["status"], "escalated");

    let later = propose_clearance().await;
    assert!(read(&later).await.to_string().contains("escalated"));
    take_step(&bank, &case, "confirm").await;
    assert_eq!(read(&later).await["status"], "outdated");
}
