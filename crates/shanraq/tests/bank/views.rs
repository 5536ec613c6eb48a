//! Sends the same payment by every route, and expects the same parties, day and amount in every view.

use super::model::{Bank, items, number, send, text};
use super::money::in_milliseconds;
use harness::endpoint::Delivery;
use harness::wait::{eventually, wait_for};
use jiff::Timestamp;
use serde_json::{Value, json};

const NAMES: [&str; 2] = ["Steppe Foods", "Valley Mills"];
const IBANS: [&str; 2] = ["KZ169980000000000194", "KZ169980000000000000"];
const ROUTES: usize = 9;

struct Parties {
    payer: u128,
    payee: u128,
    zone: &'static str,
}

fn open_parties(bank: &mut Bank) -> Parties {
    bank.upload_payment_file();
    // At any time, one of these zones has another day than UTC.
    let is_morning = Timestamp::now().in_tz("UTC").unwrap().hour() < 11;
    let zone = if is_morning {
        "Etc/GMT+12"
    } else {
        "Pacific/Kiritimati"
    };
    bank.change("PUT", "/v1/time-zone", &json!({ "time_zone": zone }));
    let [payer, payee] = [0, 1].map(|index| {
        let id = bank.id_beside(bank.own_accounts()[2]);
        bank.post(
            "/v1/accounts",
            &json!({ "accounts": [{ "id": id.to_string(), "ledger": 978, "code": 2010 }] }),
        );
        bank.admin.call(
            "PUT",
            &format!("/v1/accounts/{id}/label"),
            &json!({ "name": NAMES[index] }),
        );
        bank.admin
            .run_ok(&format!("account set-number {id} {}", IBANS[index]));
        id
    });
    Parties { payer, payee, zone }
}

fn pay_by_every_route(bank: &mut Bank, &Parties { payer, payee, .. }: &Parties) {
    let file = format!(
        "payment_id,debtor_account,creditor_account,amount,currency\nP1,{},{},12.34,EUR\n",
        IBANS[0], IBANS[1]
    );
    bank.admin
        .run_ok(&format!("payment-file upload {}", bank.write("same.csv", &file)));
    let scheduled = bank.id_beside(payer);
    let transfer = |id: u128, fields: Value| {
        let mut transfer = json!({ "id": id.to_string(), "debit_account_id": payer.to_string(), "credit_account_id": payee.to_string(),
            "amount": 1234, "ledger": 978, "code": 1, "reference": "order-7" });
        transfer
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        transfer
    };
    let request = |method, path: &str, body: Value| {
        let (status, response) = bank.admin.request_when_available(method, path, &body);
        assert!(status < 300, "{path}: {response}");
    };
    send(&bank.admin, &transfer(10, json!({})));
    request("PUT", "/v1/transfers/11", transfer(11, json!({})));
    bank.admin.run_ok(&format!(
        "transfer create --id 12 --debit {} --credit {} --ledger 978 --code 1 --amount 1234",
        IBANS[0], IBANS[1]
    ));
    send(&bank.admin, &transfer(13, json!({ "flags": ["pending"] })));
    send(
        &bank.admin,
        &json!({ "id": 14, "pending_id": 13, "amount": 1234, "flags": ["post_pending_transfer"] }),
    );
    send(
        &bank.admin,
        &transfer(
            15,
            json!({ "debit_account_id": payee.to_string(), "credit_account_id": payer.to_string() }),
        ),
    );
    request("POST", "/v1/transfers/15/reversal", json!({ "id": 16 }));
    let postings = [(1, 1, "debit"), (2, 1, "credit"), (payer, 978, "debit"), (payee, 978, "credit")]
        .map(|(account, ledger, side)| json!({ "account_id": account.to_string(), "ledger": ledger, "side": side, "amount": 1234 }));
    for (id, is_held) in [(17, false), (18, true)] {
        request(
            "POST",
            "/v1/transactions",
            json!({ "id": id, "code": 1, "postings": postings, "pending": is_held, "reference": "order-7" }),
        );
    }
    request("POST", "/v1/transactions/18/capture", json!({ "id": 19 }));
    send(
        &bank.admin,
        &transfer(scheduled, json!({ "not_before": in_milliseconds(0) })),
    );
    eventually(|| bank.state_of(scheduled) == "applied");
}

fn check_views(bank: &Bank, &Parties { payee, zone, .. }: &Parties) {
    let statement = bank.get(&format!("/v1/accounts/{payee}/statement?format=json"));
    let printed = bank
        .admin
        .run_ok(&format!("account statement {} --format json", IBANS[1]))
        .stdout;
    assert_eq!(
        serde_json::from_str::<Value>(&printed).unwrap()["entries"],
        statement["entries"]
    );
    let credits: Vec<&Value> = items(&statement["entries"])
        .iter()
        .filter(|it| it["direction"] == "credit")
        .collect();
    assert_eq!(credits.len(), ROUTES, "{statement}");
    let list = bank.get(&format!("/v1/accounts/{payee}/transfers"));
    let export = bank.get(&format!("/v1/persons/export?account_ids={payee}"));
    let events = json!(bank.events());
    for entry in credits {
        let id = text(&entry["transfer_id"]);
        let stored = bank.get(&format!("/v1/transfers/{id}"));
        let payment = bank.get(&format!("/v1/transfers/{id}/payment"));
        let delivered = wait_for("the webhook has the payment", || {
            let events: Value = bank
                .environment
                .webhook
                .deliveries()
                .iter()
                .flat_map(Delivery::events)
                .collect();
            find_transfer(&events, id).cloned()
        });
        for view in [&stored, &payment, &list, &export, &events, &delivered] {
            let shown = find_transfer(view, id).unwrap_or_else(|| panic!("{id} is missing in {view}"));
            for (index, side) in ["debtor", "creditor"].into_iter().enumerate() {
                assert_eq!(
                    [&shown[side]["name"], &shown[side]["account_number"]],
                    [NAMES[index], IBANS[index]],
                    "{shown}"
                );
            }
            for field in ["amount", "reference", "transaction_id", "refund_of"] {
                assert_eq!(shown[field], stored[field], "{shown}");
            }
        }
        assert_eq!(
            [
                &entry["other_name"],
                &entry["other_account"],
                &entry["amount"],
                &stored["amount"]
            ],
            [NAMES[0], IBANS[0], "12.34", "1234"]
        );
        let day = Timestamp::from_nanosecond(number(&stored["timestamp"]) as i128)
            .unwrap()
            .in_tz(zone)
            .unwrap()
            .date();
        assert!(text(&entry["timestamp"]).starts_with(&day.to_string()), "{entry}");
        let page = bank.admin.get_text(&format!("/console/transfers/{id}"));
        for part in [
            NAMES[0],
            NAMES[1],
            "12.34",
            &day.strftime(">%-d %b %Y,").to_string(),
        ] {
            assert!(page.contains(part), "{part} is missing in {page}");
        }
    }
    let found = bank.post("/v1/payments/query", &json!({ "reference": "order-7" }));
    assert_eq!(
        items(&found["payments"]).len(),
        ROUTES - 2,
        "a file and gRPC state no reference"
    );
}

fn find_transfer<'a>(view: &'a Value, id: &str) -> Option<&'a Value> {
    match view {
        Value::Object(_) if view["id"] == id && view["kind"] == "transfer" => Some(view),
        Value::Object(fields) => fields.values().find_map(|it| find_transfer(it, id)),
        Value::Array(items) => items.iter().find_map(|it| find_transfer(it, id)),
        _ => None,
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn every_route_gives_the_same_payment_in_every_view() {
    for shards in [1, 2] {
        let mut bank = Bank::start(shards);
        let parties = open_parties(&mut bank);
        bank.mark();
        pay_by_every_route(&mut bank, &parties);
        bank.environment.kill_and_restart();
        check_views(&bank, &parties);
        bank.restore(1, "");
        assert_eq!(bank.replay().code, 0);
        check_views(&bank, &parties);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_file_opens_no_twin_of_a_number_that_waits_for_the_replay() {
    let mut bank = Bank::start(1);
    bank.upload_payment_file();
    bank.mark();
    let payee = open_parties(&mut bank).payee;
    bank.restore(1, "");
    let file = format!(
        "payment_id,debtor_account,creditor_account,amount,currency\nS1,KZ719980000000009001,{},9.00,EUR\n",
        IBANS[1]
    );
    let upload = format!("payment-file upload {}", bank.write("salary.csv", &file));
    assert_eq!(bank.admin.run(&upload).code, 2);
    assert_eq!(bank.replay().code, 0);
    bank.admin.run_ok(&upload);
    assert_eq!(
        bank.get(&format!("/v1/accounts/{payee}"))["credits_posted"],
        "900"
    );
}
