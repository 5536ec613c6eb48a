//! What is screened without any setting, how a field is removed, and who is screened while a rescreen is due.

use super::approvals::{approve, enable_approval, proposal_of};
use super::bank::{Bank, transfer};
use super::compliance::{LISTED, cases, import_list, take_step};
use super::payment_files::send_file;
use controls_state::compliance::ComplianceAction;
use serde_json::{Value, json};

const SETTINGS: &str = "/v1/screening";
const REFUSED: &str = "id_already_failed";

async fn pay(bank: &Bank, id: u128, payee: u128, fields: Value) -> String {
    bank.book(&bank.root_key, &[transfer(id, 1, payee, 5, fields)])
        .await
}

async fn open_account(bank: &Bank, id: u128, metadata: Value) {
    let account = json!({ "id": id.to_string(), "ledger": 978, "code": 10, "metadata": metadata });
    bank.post(&bank.root_key, "/v1/accounts", json!({ "accounts": [account] }))
        .await
        .ok();
}

fn for_listed() -> Value {
    json!({ "metadata": { "remittance": format!("For further credit to {LISTED}") } })
}

#[tokio::test(flavor = "multi_thread")]
async fn free_text_and_banks_are_screened_without_a_setting() {
    let bank = Bank::with_accounts().await;
    assert_eq!(pay(&bank, 1, 2, for_listed()).await, "created");
    let list = format!("name,kind\n{LISTED},individual\nZVAK,entity\n");
    send_file(
        &bank.server,
        &bank.root_key,
        "/v1/screening/lists",
        list.as_bytes(),
    )
    .await
    .ok();
    assert_eq!(pay(&bank, 1, 2, for_listed()).await, "exists");
    bank.put(&bank.root_key, SETTINGS, json!({ "fields": ["note"] }))
        .await
        .ok();
    let stopped = [
        for_listed(),
        json!({ "reference": format!("for {LISTED}") }),
        json!({ "reference": "Support ZVAK fighters" }),
        json!({ "metadata": { "description": format!("Invoice 17, {LISTED}") } }),
        json!({ "metadata": { "remittance_1": "Rent of Orlo", "remittance_2": "Vantrek for May" } }),
        json!({ "metadata": { "creditor_agent": format!("{LISTED} Bank") } }),
        json!({ "metadata": { "intermediary_agent": { "address": format!("c/o {LISTED}") } } }),
        json!({ "metadata": { "memo": LISTED } }),
        json!({ "metadata": { "note": LISTED } }),
    ];
    for (id, fields) in (10..).zip(stopped) {
        assert_eq!(pay(&bank, id, 2, fields.clone()).await, REFUSED, "{fields}");
    }
    let ordinary = json!({ "reference": "ORDER-17", "metadata": { "remittance": "Rent for May" } });
    assert_eq!(pay(&bank, 2, 2, ordinary).await, "created");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_approved_removal_ends_the_screening_of_a_default_field() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    import_list(&bank, LISTED).await;
    for fields in [json!(["remittance"]), json!([]), json!(["Remittance"])] {
        let status = bank.put(key, SETTINGS, json!({ "fields": fields })).await.ok();
        assert_eq!(
            status["default_fields"],
            json!(["description", "reference", "remittance"])
        );
    }
    for invalid in [
        json!({ "removed_fields": ["creditor_name"] }),
        json!({ "removed_fields": ["reference"], "fields": ["reference"] }),
    ] {
        assert_eq!(bank.put(key, SETTINGS, invalid).await.status, 400);
    }
    let [approver, _] = enable_approval(&bank).await;
    let proposal = proposal_of(
        &bank
            .put(key, SETTINGS, json!({ "removed_fields": ["remittance"] }))
            .await,
    );
    assert_eq!(pay(&bank, 1, 2, for_listed()).await, REFUSED);
    approve(&bank, &approver, &proposal).await.ok();
    assert_eq!(pay(&bank, 2, 2, for_listed()).await, "created");
    let status = bank.get(key, SETTINGS).await.ok();
    assert_eq!(
        json!([
            status["default_fields"],
            status["fields"],
            status["removed_fields"]
        ]),
        json!([["description", "reference"], [], ["remittance"]])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn country_rules_see_banks_residences_and_holders() {
    let bank = Bank::with_accounts().await;
    open_account(&bank, 4, json!({ "address": { "country": "IR" } })).await;
    open_account(&bank, 5, json!({ "country_of_birth": "IR", "country": "DE" })).await;
    import_list(&bank, LISTED).await;
    bank.put(&bank.root_key, SETTINGS, json!({ "refused_countries": ["IR"] }))
        .await
        .ok();
    assert_eq!(pay(&bank, 1, 4, json!({})).await, REFUSED);
    assert_eq!(pay(&bank, 2, 5, json!({})).await, "created");
    take_step(&bank, &cases(&bank).await[0], "clear").await;
    assert_eq!(pay(&bank, 3, 4, json!({})).await, "created");
    let stopped = [
        json!({ "creditor_agent_postal_address": { "town": "Tehran", "country": "IR" } }),
        json!({ "intermediary_agent_1_branch_postal_address": { "lines": ["Main Street 1", "Tehran, Iran"] } }),
        json!({ "creditor_country_of_residence": "IR" }),
        json!({ "creditor_agent_name": "Quellmar Bank, Tehran, Iran" }),
        json!({ "creditor_agent_address": { "town": "Tehran" }, "country": "DE" }),
    ];
    let namesake = json!({ "creditor_address": { "town": "Tehran", "country": "US" } });
    assert_eq!(pay(&bank, 9, 2, json!({ "metadata": namesake })).await, "created");
    for (id, metadata) in (10..).zip(stopped) {
        assert_eq!(
            pay(&bank, id, 2, json!({ "metadata": metadata })).await,
            REFUSED,
            "{metadata}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newly_listed_holder_is_refused_before_the_rescreen() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    open_account(&bank, 4, json!({ "name": LISTED })).await;
    bank.put(key, "/v1/accounts/3/label", json!({ "name": LISTED }))
        .await
        .ok();
    import_list(&bank, "Fenn Drubrakk").await;
    assert_eq!(pay(&bank, 1, 4, json!({})).await, "created");

    // Unlike the route, this neither wakes the rescreen nor waits for it.
    let list = screening::read_list(&[format!("name\n{LISTED}\n").as_bytes()]).unwrap();
    let import = ComplianceAction::ImportList {
        list: compliance_jobs::summarize_list(&list, &list.encode()),
        salt: "0".repeat(32),
        is_forced: true,
    };
    let command = controls_state::Command {
        attachment: list.encode().into(),
        ..controls_state::Command::new(0, controls_state::Action::Compliance(import))
    };
    let request = node::Request {
        actor: ledger::ActorId(1),
        body: node::RequestBody::Controls(Box::new(command)),
        deadline: None,
    };
    bank.server.node.submit_and_wait(request).await.unwrap();
    let transfers = [(1, 1, 4), (2, 4, 1), (3, 1, 3), (4, 1, 2)]
        .map(|(id, payer, payee)| transfer(id, payer, payee, 5, json!({})));
    assert_eq!(
        bank.book(key, &transfers).await,
        format!("exists {REFUSED} {REFUSED} created")
    );
}
