//! Policies that restrict ledgers, amounts and reads.

use super::{accounts_body, create_service_account, enable_authentication, send_as, transfer_body};
use crate::support::Server;
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn policies_restrict_ledgers_amounts_and_reads() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    for ledger in [1, 2] {
        send_as(&server, &root_key, "POST", "/v1/accounts", accounts_body(ledger))
            .await
            .ok();
    }
    let policies = r#"permit (principal in Role::"branch", action in [Action::"post", Action::"read_books"], resource == Ledger::"1");
        forbid (principal in Role::"branch", action, resource) when { context.amount > 1000 };"#;
    let body = json!({ "policies": policies });
    send_as(&server, &root_key, "PUT", "/v1/access/policies", body)
        .await
        .ok();
    let branch_key = create_service_account(&server, &root_key, "branch-7", &["branch"]).await;
    for (id, ledger, amount, status) in [(1, 1, 1000, 200), (2, 1, 1001, 403), (3, 2, 5, 403)] {
        let response = send_as(
            &server,
            &branch_key,
            "POST",
            "/v1/transfers",
            transfer_body(id, ledger, amount),
        )
        .await;
        assert_eq!(response.status, status, "{}", response.text());
    }
    // The branch cannot post a hold above its limit, even one that an administrator placed.
    let mut hold = transfer_body(4, 1, 5_000);
    hold["transfers"][0]["flags"] = json!(["pending"]);
    send_as(&server, &root_key, "POST", "/v1/transfers", hold)
        .await
        .ok();
    let post = json!({ "transfers": [{ "id": "5", "pending_id": "4", "flags": ["post_pending_transfer"] }] });
    assert_eq!(
        send_as(&server, &branch_key, "POST", "/v1/transfers", post)
            .await
            .status,
        403
    );
    let lookup = |ids: Value| {
        send_as(
            &server,
            &branch_key,
            "POST",
            "/v1/accounts/lookup",
            json!({ "ids": ids }),
        )
    };
    let found = lookup(json!(["10", "20", "11", "21"])).await.ok();
    let ids: Vec<_> = found["accounts"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["id"].clone())
        .collect();
    assert_eq!(ids, ["10", "11"]);
    assert_eq!(
        send_as(&server, &branch_key, "GET", "/v1/accounts/20", Value::Null)
            .await
            .status,
        404
    );
    assert_eq!(
        send_as(
            &server,
            &branch_key,
            "GET",
            "/v1/accounts/20/balance",
            Value::Null
        )
        .await
        .status,
        404
    );
    assert_eq!(
        send_as(
            &server,
            &branch_key,
            "GET",
            "/v1/ledgers/2/trial-balance",
            Value::Null
        )
        .await
        .status,
        403
    );
    assert_eq!(
        send_as(
            &server,
            &branch_key,
            "GET",
            "/v1/ledgers/1/trial-balance",
            Value::Null
        )
        .await
        .status,
        200
    );
    let invalid = json!({ "policies": "permit (principal, action, resource) when { context.amont > 1 };" });
    let refused = send_as(&server, &root_key, "PUT", "/v1/access/policies", invalid).await;
    assert_eq!(refused.problem(400)["pointer"], "/policies");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_amount_limit_applies_to_holds_and_to_reads() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    send_as(&server, &root_key, "POST", "/v1/accounts", accounts_body(1))
        .await
        .ok();
    let policies =
        r#"forbid (principal in Role::"teller", action, resource) when { context.amount > 1000 };"#;
    let body = json!({ "policies": policies });
    send_as(&server, &root_key, "PUT", "/v1/access/policies", body)
        .await
        .ok();
    let teller_key = create_service_account(&server, &root_key, "till", &["teller"]).await;
    let mut hold = transfer_body(4, 1, 5_000);
    hold["transfers"][0]["flags"] = json!(["pending"]);
    send_as(&server, &root_key, "POST", "/v1/transfers", hold.clone())
        .await
        .ok();
    // Resending the hold's id with a smaller amount does not bypass the limit.
    let mut disguised = hold;
    disguised["transfers"][0]["amount"] = json!("1");
    let post = json!({ "id": "5", "pending_id": "4", "flags": ["post_pending_transfer"] });
    disguised["transfers"].as_array_mut().unwrap().push(post);
    assert_eq!(
        send_as(&server, &teller_key, "POST", "/v1/transfers", disguised)
            .await
            .status,
        403
    );
    // Neither does naming a hold that could be created during authorization.
    let post_of_unknown_hold =
        json!({ "transfers": [{ "id": "6", "pending_id": "99", "flags": ["post_pending_transfer"] }] });
    assert_eq!(
        send_as(
            &server,
            &teller_key,
            "POST",
            "/v1/transfers",
            post_of_unknown_hold
        )
        .await
        .status,
        403
    );
    let third_account = json!({ "accounts": [{ "id": "12", "ledger": 1, "code": 1 }] });
    send_as(&server, &root_key, "POST", "/v1/accounts", third_account)
        .await
        .ok();
    let posting = |account: &str, side: &str, amount: &str| json!({ "account_id": account, "ledger": 1, "side": side, "amount": amount });
    let postings = [
        posting("10", "debit", "5000"),
        posting("12", "debit", "7"),
        posting("11", "credit", "5007"),
    ];
    let transaction = json!({ "id": "700", "code": 1, "postings": postings });
    send_as(&server, &root_key, "POST", "/v1/transactions", transaction)
        .await
        .ok();
    let path = "/v1/transactions/700";
    assert_eq!(
        send_as(&server, &root_key, "GET", path, Value::Null).await.status,
        200
    );
    assert_eq!(
        send_as(&server, &teller_key, "GET", path, Value::Null)
            .await
            .status,
        404
    );
}
