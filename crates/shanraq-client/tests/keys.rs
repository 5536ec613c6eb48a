//! Tests the client against a ledger with authentication enabled.

use api::ApiConfig;
use connect::http::{self, HttpRequest};
use connect::{Address, Token};
use ledger::{Account, AccountId, Code, CreateAccountResult, Height, LedgerId};
use node::{Node, NodeOptions};
use serde_json::{Value, json};
use shanraq_client::{Client, Error, Options, Request, RequestError, Secret};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::net::TcpListener;

/// Long enough for any machine. A rejected call must fail without waiting for this timeout.
const LONG_TIMEOUT: Duration = Duration::from_secs(280);

/// Sends a POST request to the node, authenticated with `key` if given.
async fn post(address: &Address, key: Option<&str>, path: &'static str, body: Value) -> Value {
    let options = http::Options {
        token: key.map_or(Token::None, |key| Token::Key(Secret::new(key))),
        ..http::Options::new(LONG_TIMEOUT)
    };
    let address = address.clone();
    let send = move || http::send(&address, path, HttpRequest::Post(&body.to_string()), &options);
    let response = tokio::task::spawn_blocking(send).await.unwrap().unwrap();
    let text = String::from_utf8_lossy(&response.body).into_owned();
    assert_eq!(response.status, 200, "{text}");
    serde_json::from_str(&text).unwrap()
}

/// Creates the first administrator and a read-only service account, and returns their keys.
async fn enable_authentication(node: &Node, address: &Address) -> [String; 2] {
    let time_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let proof =
        &storage::first_administrator_proofs(node.keys(), &gateway::bootstrap_message("root", time_s))[0];
    let bootstrap_request = json!({ "name": "root", "time": time_s.to_string(), "proof": proof });
    let key_of = |response: Value| response["key"].as_str().unwrap().to_owned();
    let root_key = key_of(post(address, None, "/v1/access/open", bootstrap_request).await);
    let reader_actor = json!({ "name": "reports", "kind": "program", "roles": ["viewer"] });
    post(address, Some(&root_key), "/v1/access/actors", reader_actor).await;
    let key_response = post(
        address,
        Some(&root_key),
        "/v1/access/keys",
        json!({ "name": "reports" }),
    )
    .await;
    [root_key, key_of(key_response)]
}

async fn assert_denied_transfers_are_named(root: &Client) {
    let policies = r#"forbid (principal, action in Action::"post", resource == Ledger::"2");"#;
    let set_policies = Request::new("PUT", "/v1/access/policies").body(json!({ "policies": policies }));
    root.request::<Value>(&set_policies).await.unwrap();
    let transfer = |id: u32| json!({ "id": id, "debit_account_id": 1, "credit_account_id": 2, "amount": 1, "ledger": id % 3 + 1, "code": 1 });
    let mut transfers = [1, 2, 3, 4, 5].map(transfer);
    transfers[2]["flags"] = json!(["linked"]);
    let batch = Request::new("POST", "/v1/transfers").body(json!({ "transfers": transfers }));
    match root.request::<Value>(&batch).await {
        Err(RequestError::Invalid(problem)) => assert_eq!(problem.forbidden, [0, 2, 3]),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn with_authentication_enabled_a_valid_key_works_and_others_are_rejected_immediately() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = NodeOptions::new(directory.path());
    options.disk_reserve_bytes = 1 << 20;
    options.segment_bytes = 1 << 20;
    let node = Node::open(&options, |_, _| {}).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address: Address = listener.local_addr().unwrap().to_string().parse().unwrap();
    let server = api::serve(
        admin_api::complete_api(),
        node.clone(),
        listener,
        ApiConfig::default(),
        std::future::pending(),
    );
    tokio::spawn(server);
    let [root_key, reader_key] = enable_authentication(&node, &address).await;
    let client_with_key = async |key: Option<&str>| {
        let options = Options {
            timeout: LONG_TIMEOUT,
            key: key.map(Secret::new),
            ..Options::default()
        };
        let endpoint = format!("http://{address}");
        Client::connect_with(&endpoint, options).await.unwrap()
    };
    let account = Account {
        id: AccountId(1),
        ledger: LedgerId(1),
        code: Code(1),
        ..Account::default()
    };

    let created = client_with_key(Some(&root_key))
        .await
        .submit_accounts(vec![account])
        .await;
    assert_eq!(created.unwrap()[0].result, CreateAccountResult::Created);
    let reader = client_with_key(Some(&reader_key)).await;
    assert_eq!(reader.lookup_accounts(&[AccountId(1)]).await.unwrap().len(), 1);
    let result = reader.submit_accounts(vec![account]).await;
    assert!(matches!(result, Err(Error::Invalid(_))), "{result:?}");

    assert_denied_transfers_are_named(&client_with_key(Some(&root_key)).await).await;

    for key in [None, Some("shq_000000000000_0")] {
        let unauthenticated = client_with_key(key).await;
        let errors = [
            unauthenticated.submit_accounts(vec![account]).await.err(),
            unauthenticated.lookup_accounts(&[AccountId(1)]).await.err(),
            unauthenticated.feed(Height(1)).await.err(),
        ];
        for refused in errors {
            assert!(
                matches!(&refused, Some(Error::Invalid(message)) if message.contains("key")),
                "{refused:?}"
            );
        }
    }
    node.stop();
}
