//! Faults that the seeded steps avoid, because the product still has them. Each test asserts that its fault is still
//! there, so a fix must move the situation into the steps.

use super::model::{Bank, Payment, send, text};
use super::money::in_milliseconds;
use super::planted::assert_caught;
use super::restrictions::erasure_of;
use harness::environment::LISTED_NAME;
use serde_json::json;

#[test]
#[ignore = "slow: runs the binary"]
fn the_known_failures_still_fail() {
    let bank = &mut Bank::start(2);
    assert_caught(bank, "a scheduled payment cannot cross shards", |bank| {
        let transfer = bank.own_payment(1).with("not_before", in_milliseconds(0));
        assert!(
            send(&bank.admin, &transfer)["result"].is_string(),
            "a scheduled payment cannot cross shards"
        );
    });
    assert_caught(
        bank,
        "the verifier checks no approval on an added shard",
        |bank| {
            assert!(
                bank.check_audit_trail(|_| ()).contains("Approval was turned on"),
                "the verifier checks no approval on an added shard"
            );
        },
    );
    assert_caught(bank, "erasing a payee hides a held customer's case", |bank| {
        let (debit, credit) = (bank.model.customers[0], bank.id_beside(1));
        bank.create_account(credit, &[]);
        let payment = Payment {
            id: bank.id_beside(1),
            debit,
            credit,
            amount: 1,
        };
        send(
            &bank.admin,
            &payment.with("metadata", json!({ "payee": LISTED_NAME, "note": "evidence-17" })),
        );
        let case = format!(
            "/v1/compliance/cases/{}",
            text(&bank.get("/v1/compliance/cases")["cases"][0]["id"])
        );
        for step in ["escalate", "confirm"] {
            bank.post(
                &format!("{case}/steps"),
                &json!({ "step": step, "note": "checked" }),
            );
        }
        bank.place_legal_hold("suspect", debit);
        let closing = bank
            .local_payment(credit, 0)
            .with("flags", json!(["pending", "closing_debit"]));
        send(&bank.admin, &closing);
        assert!(bank.get(&case).to_string().contains("evidence-17"));
        let (_, response) =
            bank.admin
                .request_when_available("POST", "/v1/persons/erase", &erasure_of(credit, false));
        response["proposal"]
            .as_str()
            .map(|id| bank.environment.approve(id));
        assert!(
            bank.get(&case).to_string().contains("evidence-17"),
            "erasing a payee hides a held customer's case"
        );
    });
}
