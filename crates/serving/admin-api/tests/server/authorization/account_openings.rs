//! Opening an account with its currency, name, number and overdraft limit in one call.

use super::approvals::{approve, enable_approval, proposal_of};
use super::bank::{Bank, result_names, transfer};
use super::compliance::{LISTED, cases};
use super::payment_files::{MAPPING, send_file};
use crate::support::HttpResponse;
use serde_json::{Value, json};

const IBAN: &str = "DE89370400440532013000";

/// A customer with every part. `changes` adds or replaces fields, and `null` removes one.
fn ann(changes: Value) -> Value {
    let mut account = json!({
        "id": 4, "currency": "EUR", "name": "Ann Example", "account_number": IBAN, "customer": 7, "overdraft_limit": 50,
    });
    let fields = account.as_object_mut().unwrap();
    fields.extend(changes.as_object().cloned().unwrap_or_default());
    fields.retain(|_, value| !value.is_null());
    account
}

impl Bank {
    async fn open_as(&self, key: &str, accounts: &[Value]) -> HttpResponse {
        self.post(key, "/v1/accounts", json!({ "accounts": accounts }))
            .await
    }

    async fn open(&self, accounts: &[Value]) -> HttpResponse {
        self.open_as(&self.root_key, accounts).await
    }

    async fn open_with_key(&self, account: Value) -> HttpResponse {
        let (bearer, body) = (
            format!("Bearer {}", self.root_key),
            json!({ "accounts": [account] }),
        );
        let headers = [
            ("content-type", "application/json"),
            ("authorization", bearer.as_str()),
            ("idempotency-key", "onboarding-7"),
        ];
        self.server
            .send("POST", "/v1/accounts", &headers, body.to_string().as_bytes())
            .await
    }

    async fn put_as_root(&self, path: &str, body: Value) {
        self.put(&self.root_key, path, body).await.ok();
    }

    async fn account_count(&self) -> usize {
        let page = self.as_root("/v1/accounts/query", json!({})).await.ok();
        page["accounts"].as_array().unwrap().len()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn kinds_and_a_currency_suffice_for_payments_and_reports() {
    let bank = Bank::empty().await;
    let mut accounts = vec![json!({ "name": "Ann Example", "currency": "eur" })];
    for kind in ["asset", "liability", "equity", "income", "expense"] {
        accounts.push(json!({ "name": kind, "currency": "EUR", "kind": kind }));
    }
    let opened = bank.open(&accounts).await.ok();
    let ids = opened["results"].as_array().unwrap().iter();
    let ids: Vec<u128> = ids
        .map(|it| it["id"].as_str().unwrap().parse().unwrap())
        .collect();
    let [customer, cash, loan, capital, fees, rent] = ids[..] else {
        panic!("{opened}")
    };
    let ledger = json!({ "ledger": 978, "name": "EUR", "currency": "EUR", "scale": 2 });
    assert_eq!(bank.read("/v1/ledgers").await["ledgers"], json!([ledger]));
    let moves = [
        (cash, customer, 100),
        (cash, loan, 20),
        (cash, capital, 30),
        (customer, fees, 10),
        (rent, cash, 4),
        (customer, cash, 91),
    ];
    let payments = (1..).zip(moves);
    let payments = payments
        .map(|(id, (debit, credit, amount))| transfer(id, debit, credit, amount, json!({ "ledger": 978 })));
    assert_eq!(
        bank.book(&bank.root_key, &Vec::from_iter(payments)).await,
        "created created created created created exceeds_credits"
    );
    assert_eq!(bank.read(&format!("/v1/accounts/{cash}")).await["balance"], "146");

    let sheet = bank.read("/v1/financial-reports/balance-sheet?ledger=978").await;
    let mut lines = Vec::new();
    for section in sheet["sections"].as_array().unwrap() {
        for line in section["lines"].as_array().unwrap() {
            lines.push(json!([section["name"], line["name"]]));
        }
    }
    let expected = json!([
        ["asset", "Assets"],
        ["liability", "Customer accounts"],
        ["liability", "Liabilities"],
        ["equity", "Equity"],
        ["earnings", "Income"],
        ["earnings", "Expenses"],
    ]);
    assert_eq!(json!(lines), expected);

    let dollars =
        [11, 12].map(|id| json!({ "id": id, "currency": "USD", "kind": "liability", "customer": 7 }));
    assert_eq!(result_names(&bank.open(&dollars).await), "created created");
    let exchange = |id: u32, payee: u128| {
        let legs = [
            (customer, "debit", 5),
            (fees, "credit", 5),
            (11, "debit", 6),
            (payee, "credit", 6),
        ];
        let postings = legs.map(|(account, side, amount)| {
            json!({ "account_id": account.to_string(), "side": side, "amount": amount })
        });
        json!({ "id": id, "postings": postings })
    };
    for expected in ["committed", "already_committed"] {
        let booked = bank.as_root("/v1/transactions", exchange(20, 12)).await.ok();
        assert_eq!(booked["result"], expected);
    }
    assert_eq!(bank.read("/v1/accounts/12").await["balance"], "6");
    let missing = bank.as_root("/v1/transactions", exchange(21, 13)).await;
    assert_eq!(missing.problem(422)["result"], "credit_account_not_found");

    // A key that may not read the accounts gets the same default, but no error tells it their ledger.
    let blind = bank.create_service_account("blind", &["teller"]).await;
    bank.set_policies(r#"forbid (principal in Role::"teller", action in Action::"read_books", resource) when { context.account.owner == "7" };"#).await;
    bank.post(&blind, "/v1/transactions", exchange(22, 12)).await.ok();
    let unbalanced = json!({ "id": 23, "postings": [
        { "account_id": 11, "side": "debit", "amount": 1 }, { "account_id": 12, "side": "credit", "amount": 2 },
    ] });
    let problem = bank.post(&blind, "/v1/transactions", unbalanced).await.json();
    assert!(
        problem["detail"].as_str().unwrap().contains("of ledger 1 are"),
        "{problem}"
    );

    let chart = json!({ "accounts": [{ "code": 65501, "name": "Travel", "account_type": "expense" }] });
    bank.put_as_root("/v1/chart-of-accounts", chart).await;
    assert_eq!(
        bank.open(&accounts[1..2]).await.problem(400)["pointer"],
        "/accounts/0/kind"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_by_id_changes_nothing_and_names_the_part_that_differs() {
    let bank = Bank::empty().await;
    let request = [ann(json!({ "aliases": ["users:7"] }))];
    assert_eq!(result_names(&bank.open(&request).await), "created");
    let parts = async || {
        let it = bank.read("/v1/accounts/4").await;
        json!([
            it["name"],
            it["aliases"],
            it["account_number"],
            it["user_data_128"],
            it["overdraft_limit"]
        ])
    };
    assert_eq!(
        parts().await,
        json!(["Ann Example", ["users:7"], IBAN, "7", "50"])
    );
    bank.put_as_root("/v1/accounts/4/label", json!({ "name": "Ann Married" }))
        .await;
    bank.put_as_root("/v1/accounts/4/overdraft", json!({ "limit": 5 }))
        .await;
    assert_eq!(result_names(&bank.open(&request).await), "exists");
    for (field, value, difference) in [
        ("name", json!("Bob"), "name"),
        ("account_number", json!("C9"), "account_number"),
        ("overdraft_limit", json!(60), "overdraft_limit"),
        ("customer", json!(8), "user_data_128"),
        ("currency", json!("USD"), "ledger"),
    ] {
        let mut other = request[0].clone();
        other[field] = value;
        assert_eq!(
            result_names(&bank.open(&[other]).await),
            format!("exists_with_different_{difference}")
        );
    }
    assert_eq!(parts().await, json!(["Ann Married", null, IBAN, "7", "5"]));
    assert_eq!(
        bank.read("/v1/ledgers").await["ledgers"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_reports_that_the_overdraft_limit_is_gone() {
    let bank = Bank::empty().await;
    let request = [ann(Value::Null)];
    assert_eq!(result_names(&bank.open(&request).await), "created");
    bank.put_as_root("/v1/accounts/4/overdraft", json!({ "limit": 0 }))
        .await;
    assert_eq!(
        result_names(&bank.open(&request).await),
        "exists_with_different_overdraft_limit"
    );
    assert_eq!(bank.server.node.controls().compliance().overdraft(4).limit, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idempotency_key_covers_the_parts() {
    let bank = Bank::empty().await;
    let account = ann(json!({ "id": null, "metadata": { "a": 1, "b": 2 } }));
    let first = bank.open_with_key(account.clone()).await.ok()["results"][0].take();
    assert_eq!(first["result"], "created");
    let path = format!("/v1/accounts/{}/overdraft", first["id"].as_str().unwrap());
    bank.put_as_root(&path, json!({ "limit": 900 })).await;
    let retry = bank.open_with_key(account.clone()).await.ok()["results"][0].take();
    assert_eq!(
        json!([retry["result"], retry["id"]]),
        json!(["exists", first["id"]])
    );
    for (field, value) in [("name", json!("Bob")), ("overdraft_limit", json!(51))] {
        let mut other = account.clone();
        other[field] = value;
        assert_eq!(bank.open_with_key(other).await.problem(422)["code"], "API-0015");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_part_names_its_field_and_leaves_nothing() {
    let bank = Bank::with_accounts().await;
    for (ledger, currency) in [(1, "CHF"), (2, "GBP"), (3, "GBP"), (392, "POINTS")] {
        let description = json!({ "currency": currency, "scale": 2 });
        bank.put_as_root(&format!("/v1/ledgers/{ledger}"), description)
            .await;
    }
    bank.open(&[ann(json!({ "currency": "CHF" }))]).await.ok();
    let ledgers = bank.read("/v1/ledgers").await;
    let valid = json!({ "id": 5, "currency": "SEK", "name": "Valid", "account_number": "C5" });
    for (changes, status, field) in [
        (json!({ "currency": "CHF" }), 409, "account_number"),
        (json!({ "account_number": "C5" }), 409, "account_number"),
        (json!({ "currency": null, "ledger": 978 }), 409, "account_number"),
        (
            json!({ "account_number": "DE89370400440532013001" }),
            400,
            "account_number",
        ),
        (json!({ "currency": "EUR" }), 400, "currency"),
        (json!({ "currency": "JPY" }), 400, "currency"),
        (json!({ "currency": "GBP" }), 400, "currency"),
        (json!({ "currency": "MILES" }), 400, "currency"),
        (json!({ "currency": null }), 400, "currency"),
        (json!({ "ledger": 1 }), 400, "currency"),
        (json!({ "user_data_128": 8 }), 400, "customer"),
        (json!({ "kind": "income" }), 400, "overdraft_limit"),
        (json!({ "kind": "wallet" }), 400, "kind"),
        (json!({ "name": "a\u{202e}b" }), 400, "name"),
        (json!({ "id": 5 }), 400, "id"),
    ] {
        let mut fields = json!({ "id": 6, "currency": "SEK" });
        fields
            .as_object_mut()
            .unwrap()
            .extend(changes.as_object().cloned().unwrap());
        let problem = bank.open(&[valid.clone(), ann(fields)]).await.problem(status);
        assert_eq!(problem["pointer"], format!("/accounts/1/{field}"), "{changes}");
    }
    let with_card = ann(json!({ "id": 6, "currency": "SEK", "name": "4111 1111 1111 1111" }));
    assert_eq!(
        bank.open(&[valid, with_card]).await.problem(400)["code"],
        "API-0070"
    );
    let closed_chain = ann(json!({ "id": 6, "currency": "SEK", "flags": ["linked"] }));
    let invalid = json!({ "id": 7, "currency": "SEK", "code": 0 });
    assert_eq!(
        result_names(&bank.open(&[closed_chain, invalid]).await),
        "linked_event_failed code_must_not_be_zero"
    );
    assert_eq!(bank.account_count().await, 7);
    assert_eq!(bank.read("/v1/ledgers").await, ledgers);
    assert_eq!(bank.server.node.records().numbers().count(), 1);
    assert_eq!(bank.server.node.controls().compliance().overdrafts().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_openings_share_a_new_currency_but_not_a_number() {
    let bank = Bank::empty().await;
    let requests = [
        [ann(json!({ "id": 1 }))],
        [ann(json!({ "id": 2 }))],
        [ann(json!({ "id": 3, "account_number": "C3" }))],
    ];
    let (first, second, third) = tokio::join!(
        bank.open(&requests[0]),
        bank.open(&requests[1]),
        bank.open(&requests[2])
    );
    let mut results = [first, second].map(|it| result_names(&it));
    results.sort();
    assert_eq!(results, ["409", "created"]);
    assert_eq!(result_names(&third), "created");
    assert_eq!(bank.account_count().await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_part_needs_the_permission_of_its_own_operation() {
    let bank = Bank::empty().await;
    let clerk = bank.create_service_account("clerk", &["accountant"]).await;
    bank.open_as(&clerk, &[ann(Value::Null)]).await.problem(403);
    let account = [ann(json!({ "overdraft_limit": null }))];
    let forbid = async |action: &str| {
        let policy = format!(r#"forbid (principal, action == Action::"{action}", resource);"#);
        bank.set_policies(&policy).await;
    };
    for action in [
        "describeAccount",
        "describeAccounts",
        "setAccountNumber",
        "describeLedger",
    ] {
        forbid(action).await;
        bank.open_as(&clerk, &account).await.problem(403);
    }
    bank.set_policies(r#"forbid (principal, action in Action::"read_books", resource) when { context.account.owner == "7" };"#)
        .await;
    bank.open_as(&clerk, &account).await.problem(403);
    forbid("setOverdraft").await;
    bank.open(&[ann(Value::Null)]).await.problem(403);
    assert_eq!(bank.account_count().await, 0);

    bank.put_as_root("/v1/ledgers/978", json!({ "currency": "EUR" }))
        .await;
    forbid("describeLedger").await;
    assert_eq!(result_names(&bank.open_as(&clerk, &account).await), "created");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_part_that_needs_approval_makes_the_opening_a_proposal() {
    let bank = Bank::empty().await;
    bank.put_as_root("/v1/payment-mapping", json!({ "mapping": MAPPING }))
        .await;
    let earlier = [ann(
        json!({ "id": 1, "customer": 8, "account_number": "FOREIGN" }),
    )];
    bank.open(&earlier).await.ok();
    bank.as_root("/v1/customers/8/freeze", json!({ "reason": "order" }))
        .await
        .ok();
    let [_, approver] = enable_approval(&bank).await;
    let mut proposals = Vec::new();
    for changes in [
        json!({ "account_number": "C4" }),
        json!({ "overdraft_limit": null }),
        json!({ "overdraft_limit": null, "account_number": "C4", "customer": 8 }),
    ] {
        let request = [ann(changes)];
        let proposal = proposal_of(&bank.open(&request).await);
        assert_eq!(proposal_of(&bank.open(&request).await), proposal);
        proposals.push(proposal);
    }
    let shown = bank
        .get(&approver, &format!("/v1/proposals/{}", proposals[0]))
        .await
        .ok()
        .to_string();
    for fact in [
        "Ann Example",
        "C4",
        "EUR",
        "customer 7",
        "overdraft limit of 50 minor units",
    ] {
        assert!(shown.contains(fact), "{shown}");
    }
    approve(&bank, &approver, &proposals[0]).await.ok();
    for other in [json!({ "overdraft_limit": 51 }), json!({ "currency": "USD" })] {
        let mut account = ann(other);
        account["account_number"] = json!("C4");
        assert_ne!(proposal_of(&bank.open(&[account]).await), proposals[0]);
    }
    assert_eq!(bank.account_count().await, 1);
    assert_eq!(result_names(&bank.open(&earlier).await), "exists");
    for expected in ["created", "exists"] {
        let response = bank.open(&[ann(json!({ "account_number": "C4" }))]).await;
        assert_eq!(result_names(&response), expected);
    }
    let stored = bank.read("/v1/accounts/4").await;
    assert_eq!(
        json!([
            stored["name"],
            stored["account_number"],
            stored["overdraft_limit"]
        ]),
        json!(["Ann Example", "C4", "50"])
    );
    let own = ann(json!({ "id": 5, "overdraft_limit": null, "account_number": "C5" }));
    assert_eq!(result_names(&bank.open(&[own]).await), "created");

    // An approval serves once, also for a request without an id.
    let without_id = [ann(json!({ "id": null, "account_number": null }))];
    let proposal = proposal_of(&bank.open(&without_id).await);
    assert_eq!(proposal_of(&bank.open(&without_id).await), proposal);
    approve(&bank, &approver, &proposal).await.ok();
    assert_eq!(result_names(&bank.open(&without_id).await), "created");
    assert_ne!(proposal_of(&bank.open(&without_id).await), proposal);

    // A part that is refused after the approval leaves nothing.
    let late = [ann(json!({ "id": 6, "account_number": "C6" }))];
    let proposal = proposal_of(&bank.open(&late).await);
    approve(&bank, &approver, &proposal).await.ok();
    let rival = ann(json!({ "id": 9, "overdraft_limit": null, "account_number": "C6" }));
    assert_eq!(result_names(&bank.open(&[rival]).await), "created");
    bank.open(&late).await.problem(409);
    assert_eq!(bank.account_count().await, 5);
    assert_eq!(bank.server.node.controls().compliance().overdraft(6).limit, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listed_name_opens_a_frozen_account_unless_the_date_of_birth_differs() {
    let bank = Bank::empty().await;
    let list = format!("name,date_of_birth\n{LISTED},1920-03-02\n");
    send_file(
        &bank.server,
        &bank.root_key,
        "/v1/screening/lists",
        list.as_bytes(),
    )
    .await
    .ok();
    bank.put_as_root("/v1/screening", json!({ "dismiss_by_birth_date": true }))
        .await;
    let accounts = [
        json!({ "id": 1, "currency": "EUR", "name": LISTED }),
        json!({ "id": 2, "currency": "EUR", "name": LISTED, "metadata": { "date_of_birth": "1990-05-06" } }),
        json!({ "id": 3, "currency": "EUR", "name": "Ann Example" }),
    ];
    assert_eq!(
        result_names(&bank.open(&accounts).await),
        "created created created"
    );
    let controls = bank.server.node.controls();
    assert_eq!(
        [1, 2, 3].map(|id| controls.compliance().freeze(id).is_some()),
        [true, false, false]
    );
    assert!(cases(&bank).await.iter().any(|it| it["kind"] == "sanctions_hit"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_name_and_the_number_are_under_the_accounts_key() {
    let bank = Bank::with_privacy().await;
    bank.put_as_root("/v1/ledgers/978", json!({ "currency": "EUR" }))
        .await;
    let request = [ann(json!({ "overdraft_limit": null }))];
    bank.open(&request).await.ok();
    let stored = bank.server.node.records();
    for collection in [
        records::Collection::AccountLabels,
        records::Collection::AccountNumbers,
    ] {
        assert!(account_keys::Header::parse(&stored.document(collection, 4).unwrap().value).is_some());
    }
    bank.close(4).await;
    bank.erase(4, true).await.ok();
    assert_eq!(result_names(&bank.open(&request).await), "exists");
    let erased = bank.read("/v1/accounts/4").await;
    assert!(
        erased["name"].is_null() && erased["account_number"].is_null(),
        "{erased}"
    );
}
