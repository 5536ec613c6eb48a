//! An account on an added shard is opened with its parts, which shard 0 stores.

use super::Ids;
use super::writers::Processes;
use serde_json::{Value, json};

#[test]
#[ignore = "slow: runs the binary"]
fn a_refusal_leaves_no_account_on_any_shard_and_a_retry_completes_an_opening() {
    let bank = Processes::new();
    let (first, second, _third) = (bank.start(0, "0"), bank.start(1, "1"), bank.start(2, "2"));
    let ids = Ids::grow(&first);
    let open = |account: Value| {
        second.request_when_available("POST", "/v1/accounts", &json!({ "accounts": [account] }))
    };
    let customer = |id: &str, number: &str| json!({ "id": id, "currency": "EUR", "customer": 7, "name": "Ann", "account_number": number, "overdraft_limit": 50 });
    let parts_of = |id: &str| {
        let it = first.get(&format!("/v1/accounts/{id}"));
        json!([it["name"], it["account_number"], it["overdraft_limit"]])
    };
    let (ann, other) = (ids.on(1, 2), ids.on(2, 2));
    for expected in ["created", "exists"] {
        assert_eq!(open(customer(&ann, "C1")).1["results"][0]["result"], expected);
    }
    assert_eq!(parts_of(&ann), json!(["Ann", "C1", "50"]));

    let (_, savings) = open(json!({ "currency": "USD", "customer": 7 }));
    let savings: u128 = savings["results"][0]["id"].as_str().unwrap().parse().unwrap();
    assert_eq!(savings >> 88, ids.0[1] >> 88, "a new id follows its customer");

    assert_eq!(open(customer(&other, "C1")).1["result"], "account_number_taken");
    let (status, _) = first.request("", "GET", &format!("/v1/accounts/{other}"), &Value::Null);
    assert_eq!(status, 404);

    // This is what an interruption leaves.
    let (_, bare) = open(json!({ "id": other, "currency": "EUR", "customer": 7 }));
    assert_eq!(bare["results"][0]["result"], "created");
    assert_eq!(open(customer(&other, "C2")).1["results"][0]["result"], "exists");
    assert_eq!(parts_of(&other), json!(["Ann", "C2", "50"]));

    let totals = second.run_ok("compliance customer totals 7 --json").json();
    let counts = [0, 1].map(|at| json!([totals[at]["currency"], totals[at]["account_count"]]));
    assert_eq!(json!(counts), json!([["USD", "1"], ["EUR", "2"]]));
    second.run_ok("compliance customer correct 7 --name Anna");
    assert_eq!([&ann, &other].map(|id| parts_of(id)[0].clone()), ["Anna"; 2]);
    second.run_ok(&format!(
        "account correct {ann} --postal-address Cork --date-of-birth 1990-02-03"
    ));
    let it = first.get(&format!("/v1/accounts/{ann}"));
    assert_eq!(
        json!([it["address"], it["date_of_birth"]]),
        json!(["Cork", "1990-02-03"])
    );
}
