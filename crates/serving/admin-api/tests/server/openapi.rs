//! Checks that a node responds to the OpenAPI examples as documented.

use crate::support::{HttpResponse, Server};
use serde_json::{Value, json};

/// The operations in the order in which their examples build on each other.
const EXAMPLE_ORDER: [&str; 15] = [
    "describeLedger",
    "createAccounts",
    "createTransfers",
    "createTransaction",
    "lookupAccounts",
    "lookupTransfers",
    "queryAccounts",
    "queryTransfers",
    "getAccount",
    "getAccountTransfers",
    "getAccountBalance",
    "getTransfer",
    "getTransaction",
    "listLedgers",
    "trialBalance",
];

/// The method, path and OpenAPI object of an operation.
fn find_operation<'a>(document: &'a Value, id: &str) -> (&'a str, &'a str, &'a Value) {
    let paths = document["paths"].as_object().unwrap();
    let mut operations = paths.iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().unwrap();
        methods
            .iter()
            .map(|(method, operation)| (method.as_str(), path.as_str(), operation))
    });
    operations
        .find(|(_, _, operation)| operation["operationId"] == id)
        .unwrap()
}

/// The path with its parameters replaced by their examples.
fn example_path(document: &Value, path: &str, operation: &Value) -> String {
    let mut target = path.to_owned();
    for parameter in operation["parameters"].as_array().unwrap() {
        let parameter = document
            .pointer(&parameter["$ref"].as_str().unwrap()[1..])
            .unwrap();
        let example = match &parameter["example"] {
            Value::String(text) => text.clone(),
            example => example.to_string(),
        };
        target = target.replace(&format!("{{{}}}", parameter["name"].as_str().unwrap()), &example);
    }
    target
}

async fn run_example(server: &Server, document: &Value, id: &str) -> (HttpResponse, Value) {
    let (method, path, operation) = find_operation(document, id);
    let target = example_path(document, path, operation);
    let body = &operation["requestBody"]["content"]["application/json"]["example"];
    let headers = [("content-type", "application/json")];
    let body = match body {
        Value::Null => String::new(),
        body => body.to_string(),
    };
    let response = server
        .send(&method.to_uppercase(), &target, &headers, body.as_bytes())
        .await;
    let example = operation["responses"]["200"]["content"]["application/json"]["example"].clone();
    (response, example)
}

/// Masks the fields that differ between runs.
fn mask_volatile(mut value: Value) -> Value {
    match &mut value {
        Value::Object(members) => {
            for (name, member) in members.iter_mut() {
                *member = match name.as_str() {
                    "timestamp" | "height" | "expires_at" => json!("…"),
                    _ => mask_volatile(member.take()),
                };
            }
        }
        Value::Array(items) => items
            .iter_mut()
            .for_each(|item| *item = mask_volatile(item.take())),
        _ => {}
    }
    value
}

#[tokio::test(flavor = "multi_thread")]
async fn every_example_gets_its_documented_response() {
    let server = Server::start().await;
    let document = server.get("/openapi.json").await.ok();
    for id in EXAMPLE_ORDER {
        let (response, example) = run_example(&server, &document, id).await;
        let response = response.ok();
        assert_eq!(
            mask_volatile(response.clone()),
            mask_volatile(example),
            "{id} returned {response:#}"
        );
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_with_many_transfers_is_returned_whole() {
    let server = Server::start().await;
    let accounts: Vec<_> = (1..=41)
        .map(|id| json!({ "id": id.to_string(), "ledger": 1, "code": 1 }))
        .collect();
    server
        .post("/v1/accounts", &json!({ "accounts": accounts }).to_string())
        .await
        .ok();
    let posting = |account: u32, side: &str, amount: u32| json!({ "account_id": account.to_string(), "ledger": 1, "side": side, "amount": amount.to_string() });
    let mut postings = vec![posting(1, "debit", 820)];
    postings.extend((2..=41).map(|account| posting(account, "credit", account - 1)));
    let transaction = json!({ "id": "9", "code": 5, "postings": postings, "user_data_64": "7" });
    let committed = server
        .post("/v1/transactions", &transaction.to_string())
        .await
        .ok();
    assert_eq!(committed["result"], "committed");

    let found = server.get("/v1/transactions/9").await.ok();
    let head_fields = (
        found["id"].as_str(),
        found["code"].as_u64(),
        found["user_data_64"].as_str(),
    );
    assert_eq!(head_fields, (Some("9"), Some(5), Some("7")));
    assert_eq!(found["transfers"].as_array().unwrap().len(), 40);
    let mut stored_postings = found["postings"].as_array().unwrap().clone();
    stored_postings.sort_by_key(|posting| posting["account_id"].as_str().unwrap().parse::<u32>().unwrap());
    assert_eq!(stored_postings, postings);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_resource_is_404_and_names_its_kind() {
    let server = Server::start().await;
    let (accounts, transfer) = (
        r#"{"accounts":[{"id":"1","ledger":1,"code":1},{"id":"2","ledger":1,"code":1}]}"#,
        r#"{"transfers":[{"id":"9","debit_account_id":"1","credit_account_id":"2","amount":"1","ledger":1,"code":1}]}"#,
    );
    server.post("/v1/accounts", accounts).await.ok();
    server.post("/v1/transfers", transfer).await.ok();
    assert_eq!(server.get("/v1/transfers/9").await.ok()["amount"], "1");
    assert_eq!(
        server.get("/v1/transactions/9").await.ok()["transfers"][0]["id"],
        "9"
    );
    for (path, detail) in [
        ("/v1/transfers/8", "the transfer does not exist"),
        ("/v1/transactions/8", "the transaction does not exist"),
    ] {
        let problem = server.get(path).await.problem(404);
        assert_eq!(
            (&problem["code"], &problem["detail"]),
            (&json!("API-0016"), &json!(detail))
        );
    }
    assert_eq!(
        server.get("/v1/transfers/x").await.problem(400)["parameter"],
        "id"
    );
    server.stop().await;
}
