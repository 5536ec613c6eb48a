//! A payment's typed details: how requests state them, how they are validated, and who reads them.

use crate::authorization::bank::{Bank, FAR_FUTURE, result_names, transfer, wire_transfer, with_key};
use crate::authorization::compliance::{LISTED, import_list};
use crate::single_transfers::{outcome, put};
use crate::support::Server;
use ledger::{ActorId, EventMetadata, Events, TransferFlags};
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use wire::v1;

const IBAN: &str = "DE89370400440532013000";
const MISTYPED: &str = "DE89370400440532013001";
const CARD: &str = "4111 1111 1111 1111";

fn creditor() -> Value {
    json!({
        "name": "Alder \"Supplies\"", "account_number": IBAN, "bank": "COBADEFF", "bank_name": "Quellmar Bank",
        "bank_address": "Bank Square 1", "address": "Quay 7\nGate 2", "post_code": "20457", "town": "Hamburg",
        "country": "DE", "country_of_residence": "AT",
    })
}

fn details() -> Value {
    json!({ "debtor": { "name": "Birch" }, "creditor": creditor(), "remittance": "Rent", "end_to_end_id": "E-1", "purpose": "RENT" })
}

fn with(mut body: Value, fields: Value) -> Value {
    let members = fields.as_object().unwrap().clone();
    body.as_object_mut().unwrap().extend(members);
    body
}

/// From account 1 to account 2.
fn transaction(id: u32) -> Value {
    let postings = [(1, "debit"), (2, "credit")]
        .map(|(account, side)| json!({ "account_id": account, "ledger": 978, "side": side, "amount": 5 }));
    json!({ "id": id, "postings": postings })
}

async fn send(bank: &Bank, path: &str, body: Value) -> Value {
    let response = bank.post(&bank.root_key, path, body).await;
    assert!(response.status < 300, "{path}: {}", response.text());
    response.json()
}

async fn get(bank: &Bank, path: &str) -> Value {
    bank.get(&bank.root_key, path).await.ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_request_that_moves_money_takes_details_and_its_transfer_shows_them() {
    let bank = Bank::with_accounts().await;
    let plain = |id, fields| transfer(id, 1, 2, 5, fields);
    let hold = || json!({ "flags": ["pending"] });
    let earlier = [plain(1, json!({})), plain(2, json!({})), plain(3, hold())];
    assert_eq!(
        bank.book(&bank.root_key, &earlier).await,
        "created created created"
    );
    send(&bank, "/v1/transactions", transaction(4)).await;
    let preview = send(&bank, "/v1/transfers/preview", plain(10, details())).await;
    assert_eq!(preview["result"], "created");
    assert_eq!(put(&bank, plain(10, details())).await, "201 booked");
    let scheduled = with(details(), json!({ "not_before": FAR_FUTURE }));
    send(
        &bank,
        "/v1/transfers",
        json!({ "transfers": [plain(11, details()), plain(12, scheduled)] }),
    )
    .await;
    for (path, body) in [
        ("/v1/transfers/1/refunds", json!({ "id": 13, "amount": 1 })),
        ("/v1/transfers/2/reversal", json!({ "id": 14 })),
        ("/v1/transactions", transaction(20)),
        ("/v1/transfers/3/capture", json!({ "id": 21 })),
        ("/v1/transactions/4/refunds", json!({ "id": 22, "amount": 1 })),
        ("/v1/transactions/4/reversal", json!({ "id": 23 })),
    ] {
        send(&bank, path, with(body, details())).await;
    }
    let mut shown = vec![get(&bank, "/v1/transfers/scheduled").await["transfers"][0].take()];
    for id in [10, 11, 13, 14] {
        shown.push(get(&bank, &format!("/v1/transfers/{id}")).await);
    }
    for id in 20..=23 {
        shown.push(get(&bank, &format!("/v1/transactions/{id}")).await["transfers"][0].take());
    }
    for transfer in shown {
        for (name, value) in details().as_object().unwrap() {
            assert_eq!(&transfer[name], value, "{transfer}");
        }
    }
    let statement = get(&bank, "/v1/accounts/1/statement?format=json").await;
    let entries = statement["entries"].as_array().unwrap();
    let entry = entries.iter().find(|it| it["transfer_id"] == "10").unwrap();
    assert_eq!(entry["purpose"], "RENT");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_may_use_the_canonical_keys_instead() {
    let bank = Bank::with_accounts().await;
    let typed = json!({ "creditor": { "name": "Alder", "account_number": IBAN }, "remittance": "Rent", "metadata": { "n": 1 } });
    let stored = json!({ "n": 1, "remittance": "Rent", "creditor_account": IBAN, "creditor_name": "Alder" });
    let forms = [typed, json!({ "metadata": stored })];
    let bearer = format!("Bearer {}", bank.root_key);
    for (id, first) in [(1, 0), (2, 1)] {
        let key = format!("order-{id}");
        let headers = [
            ("authorization", &*bearer),
            ("content-type", "application/json"),
            ("idempotency-key", &*key),
        ];
        for (form, expected) in [(first, "created"), (1 - first, "exists")] {
            let body = json!({ "transfers": [transfer(id, 1, 2, 5, forms[form].clone())] }).to_string();
            let response = bank
                .server
                .send("POST", "/v1/transfers", &headers, body.as_bytes())
                .await;
            assert_eq!(result_names(&response), expected);
        }
        assert_eq!(
            get(&bank, &format!("/v1/transfers/{id}")).await["metadata"],
            stored
        );
    }
    let other = transfer(1, 1, 2, 5, json!({ "creditor": { "name": "Birch" } }));
    assert_eq!(put(&bank, other).await, "409 exists_with_different_metadata");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_details_are_refused_by_their_field_and_leave_the_id_unused() {
    let bank = Bank::with_accounts().await;
    assert_eq!(put(&bank, transfer(1, 1, 2, 5, json!({}))).await, "201 booked");
    #[rustfmt::skip]
    let examples = [
        (json!({ "creditor": { "name": "A" }, "metadata": { "payee": { "name": "B" } } }), "/creditor/name"),
        (json!({ "remittance": "A", "metadata": { "remittance": "B" } }), "/remittance"),
        (json!({ "remittance": "A".repeat(200), "metadata": { "a": "x".repeat(4_000) } }), "/remittance"),
        (json!({ "debtor": { "name": "A".repeat(141) } }), "/debtor/name"),
        (json!({ "end_to_end_id": "" }), "/end_to_end_id"),
        (json!({ "purpose": "SALARY" }), "/purpose"),
        (json!({ "creditor": { "iban": IBAN } }), "/creditor/iban"),
        (json!({ "creditor": "A" }), "/creditor"),
        (json!({ "creditor": { "account_number": MISTYPED } }), "/creditor/account_number"),
        (json!({ "creditor": { "account_number": IBAN, "bank": "COBADEF" } }), "/creditor/bank"),
        (json!({ "creditor": { "bank": "COBAZZFF" } }), "/creditor/bank"),
        (json!({ "metadata": { "debtor_account": MISTYPED } }), "/metadata/debtor_account"),
        (json!({ "metadata": { "payee": { "iban": MISTYPED } } }), "/metadata/payee/iban"),
    ];
    for (fields, pointer) in examples {
        let single = transfer(2, 1, 2, 5, fields.clone());
        assert_eq!(put(&bank, single.clone()).await, format!("400 {pointer}"));
        for (path, body, parent) in [
            ("/v1/transfers", json!({ "transfers": [single] }), "/transfers/0"),
            ("/v1/transfers/preview", single.clone(), ""),
            ("/v1/transactions", with(transaction(3), fields.clone()), ""),
            (
                "/v1/transfers/1/refunds",
                with(json!({ "id": 4, "amount": 1 }), fields),
                "",
            ),
        ] {
            let response = bank.post(&bank.root_key, path, body).await;
            assert_eq!(outcome(&response), format!("400 {parent}{pointer}"), "{path}");
        }
    }
    let ordinary = json!({ "creditor": { "account_number": "40702810", "bank": "SANTANDER" } });
    let batch = [
        transfer(5, 1, 2, 5, json!({ "creditor": { "account_number": MISTYPED } })),
        transfer(6, 1, 2, 5, json!({ "creditor": { "name": CARD } })),
        transfer(7, 1, 2, 5, json!({ "metadata": { "creditor_name": CARD } })),
        transfer(2, 1, 2, 5, ordinary),
    ];
    let results = send(&bank, "/v1/transfers", json!({ "transfers": batch })).await["results"].take();
    let refusals = [0, 1, 2].map(|at| json!([results[at]["refused_by"], results[at]["refused_field"]]));
    assert_eq!(
        json!(refusals),
        json!([
            ["invalid_party", "creditor.account_number"],
            ["card_number", "creditor.name"],
            ["card_number", "metadata.creditor_name"],
        ])
    );
    assert_eq!(results[3]["result"], "created");
    assert_eq!(put(&bank, transfer(5, 1, 2, 5, details())).await, "201 booked");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_that_is_stored_with_a_mistyped_iban_is_retried_captured_and_refunded() {
    let server = Server::start().await;
    let accounts = r#"{"accounts":[{"id":1,"ledger":978,"code":1},{"id":2,"ledger":978,"code":1}]}"#;
    server.post("/v1/accounts", accounts).await.ok();
    let mut hold = wire::convert::transfer_from_wire(&wire_transfer(7, 1, 2, 5)).unwrap();
    hold.flags = TransferFlags::PENDING;
    let metadata = json!({ "creditor_account": MISTYPED }).to_string();
    let sealed = server.node.encrypt_metadata(metadata.as_bytes());
    let request = node::Request {
        actor: ActorId(0),
        body: node::RequestBody::CreateTransfers(Events {
            events: vec![hold],
            metadata: vec![EventMetadata { index: 0, sealed }],
        }),
        deadline: None,
    };
    server.node.submit_and_wait(request).await.unwrap();

    let party = json!({ "account_number": MISTYPED });
    let retry = transfer(7, 1, 2, 5, json!({ "flags": ["pending"], "creditor": party }));
    let retried = server
        .post("/v1/transfers", &json!({ "transfers": [retry] }).to_string())
        .await;
    assert_eq!(result_names(&retried), "exists");
    let another = json!({ "account_number": "DE89370400440532013002" });
    #[rustfmt::skip]
    let steps = [
        ("capture", json!({ "id": 8, "amount": 1, "final": false, "creditor": party, "remittance": "First" }), "201 booked"),
        ("capture", json!({ "id": 9, "creditor": another }), "400 /creditor/account_number"),
        ("capture", json!({ "id": 9, "creditor": party, "remittance": "Rest" }), "201 booked"),
        ("refunds", json!({ "id": 10, "amount": 1, "debtor": party }), "201 booked"),
    ];
    for (route, body, expected) in steps {
        let response = server
            .post(&format!("/v1/transfers/7/{route}"), &body.to_string())
            .await;
        assert_eq!(outcome(&response), expected, "{body}");
    }
}

/// The fields of a request that state a creditor, in the typed form or in a random spelling.
fn stating(random: &mut rand::rngs::StdRng, name: &str, number: &str) -> Value {
    let word = ["creditor", "payee", "beneficiary", "recipient", "receiver"][random.random_range(0..5_usize)];
    let (key, capitalized) = [
        ("account", "Account"),
        ("account_number", "AccountNumber"),
        ("iban", "IBAN"),
    ][random.random_range(0..3_usize)];
    let metadata = match random.random_range(0..5) {
        0 => return json!({ "creditor": { "name": name, "account_number": number } }),
        1 => json!({ word: { "name": name, key: number } }),
        2 => json!({ format!("{word}_name"): name, format!("{word}_{key}"): number }),
        3 => json!({ format!("{word}Name"): name, format!("{word}{capitalized}"): number }),
        _ => json!({ word: name, format!("{word}_{key}"): number }),
    };
    json!({ "metadata": metadata })
}

#[tokio::test(flavor = "multi_thread")]
async fn every_form_of_a_party_reaches_responses_statements_search_monitoring_and_screening() {
    const SEED: u64 = 1;
    const PAYEES: usize = 20;
    let (bank, mut random) = (
        Bank::with_accounts().await,
        rand::rngs::StdRng::seed_from_u64(SEED),
    );
    let (mut payees, mut payments, mut listed) = (Vec::new(), Vec::new(), Vec::new());
    for id in 1..=PAYEES as u128 {
        let (name, number) = (
            format!("Mill {id:02} Limited"),
            payments::make_iban("NL", &format!("TEST{id:010}")),
        );
        payments.push(transfer(id, 1, 2, 5, stating(&mut random, &name, &number)));
        listed.push(transfer(100 + id, 1, 2, 5, stating(&mut random, LISTED, &number)));
        payees.push(json!({ "name": name, "account_number": number }));
    }
    assert_eq!(
        bank.book(&bank.root_key, &payments).await,
        ["created"; PAYEES].join(" ")
    );
    let statement = get(&bank, "/v1/accounts/1/statement?format=json").await;
    for (index, payee) in payees.iter().enumerate() {
        let context = format!("seed {SEED}: {}", payments[index]);
        let entry = &statement["entries"][index];
        let on_statement = json!({ "name": entry["other_name"], "account_number": entry["other_account"] });
        assert_eq!(&on_statement, payee, "{context}");
        for field in ["name", "account_number"] {
            let found = send(&bank, "/v1/payments/query", json!({ "text": payee[field] })).await;
            assert_eq!(&found["payments"][0]["legs"][0]["creditor"], payee, "{context}");
        }
    }
    // The rule needs every one of the payees.
    let fan_out = json!({ "min_counterparties": PAYEES, "window_s": 9_000 });
    let rules = json!({ "exempt_accounts": ["2"], "fan_out": fan_out, "structuring": { "enabled": false } });
    let report = send(&bank, "/v1/aml/backtest", json!({ "rules": rules })).await;
    assert_eq!(report["flagged_accounts"], json!(["1"]), "seed {SEED}");
    import_list(&bank, LISTED).await;
    let results = bank.book(&bank.root_key, &listed).await;
    assert_eq!(results, ["id_already_failed"; PAYEES].join(" "), "seed {SEED}");
}

fn wire_details(account_number: &str) -> v1::PaymentDetails {
    let creditor = v1::Party {
        name: "Alder \"Supplies\"".to_owned(),
        account_number: account_number.to_owned(),
        bank: "COBADEFF".to_owned(),
        bank_name: "Quellmar Bank".to_owned(),
        bank_address: "Bank Square 1".to_owned(),
        address: "Quay 7\nGate 2".to_owned(),
        post_code: "20457".to_owned(),
        town: "Hamburg".to_owned(),
        country: "DE".to_owned(),
        country_of_residence: "AT".to_owned(),
    };
    v1::PaymentDetails {
        debtor: Some(v1::Party {
            name: "Birch".to_owned(),
            ..Default::default()
        }),
        creditor: Some(creditor),
        reference: "order-1".to_owned(),
        remittance: "Rent".to_owned(),
        end_to_end_id: "E-1".to_owned(),
        purpose: "RENT".to_owned(),
        accounting_date: String::new(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_takes_and_returns_the_same_details() {
    let bank = Bank::with_accounts().await;
    let mut client = bank.grpc_client().await;
    let typed = |id, account_number: &str, metadata_json: &str| v1::Transfer {
        details: Some(Box::new(wire_details(account_number))),
        metadata_json: metadata_json.to_owned(),
        ..wire_transfer(id, 1, 2, 5)
    };
    let request = |transfers| with_key(&bank.root_key, v1::CreateTransfersRequest { transfers });
    let batch = request(vec![typed(1, IBAN, ""), typed(2, MISTYPED, "")]);
    let results = client.create_transfers(batch).await.unwrap().into_inner().results;
    assert_eq!(results[0].result(), v1::CreateTransferResult::Created);
    assert_eq!(results[1].refused_by(), v1::Control::InvalidParty);
    let lookup = with_key(&bank.root_key, v1::LookupRequest { ids: vec![1.into()] });
    let mut found = client.lookup_transfers(lookup).await.unwrap().into_inner();
    let stored = found.transfers.remove(0).transfer.unwrap();
    assert_eq!(stored.details.as_deref(), Some(&wire_details(IBAN)));

    let over_rest = with(details(), json!({ "reference": "order-1" }));
    assert_eq!(
        put(&bank, transfer(1, 1, 2, 5, over_rest.clone())).await,
        "200 booked"
    );
    let untyped = v1::Transfer {
        metadata_json: format!("reference=order-1\n{}", stored.metadata_json),
        ..wire_transfer(1, 1, 2, 5)
    };
    let retried = client
        .create_transfers(request(vec![untyped]))
        .await
        .unwrap()
        .into_inner();
    assert_eq!(retried.results[0].result(), v1::CreateTransferResult::Exists);
    for (metadata_json, field) in [
        (
            r#"{"creditor_town":"Bremen"}"#,
            "transfers[0].details.creditor.town",
        ),
        ("reference=order-2", "transfers[0].details.reference"),
    ] {
        let refused = client
            .create_transfers(request(vec![typed(3, IBAN, metadata_json)]))
            .await;
        let status = refused.unwrap_err();
        assert_eq!(status.code(), tonic::Code::InvalidArgument);
        assert!(status.message().contains(field), "{status}");
    }

    let sides = [(1, v1::posting::Side::Debit), (2, v1::posting::Side::Credit)];
    let postings = sides.map(|(account, side): (u128, _)| v1::Posting {
        account_id: Some(account.into()),
        side: side.into(),
        amount: Some(5.into()),
        ledger: 978,
    });
    let booking = v1::CreateTransactionRequest {
        id: Some(9.into()),
        code: 1,
        postings: postings.into(),
        details: Some(wire_details(IBAN)),
        ..Default::default()
    };
    client
        .create_transaction(with_key(&bank.root_key, booking.clone()))
        .await
        .unwrap();
    let repeated = send(&bank, "/v1/transactions", with(transaction(9), over_rest)).await;
    assert_eq!(repeated["result"], "already_committed");

    assert_grpc_takes_dates(&bank, booking).await;
}

async fn assert_grpc_takes_dates(bank: &Bank, booking: v1::CreateTransactionRequest) {
    let mut client = bank.grpc_client().await;
    let dated = |day: &str| v1::PaymentDetails {
        accounting_date: day.to_owned(),
        ..Default::default()
    };
    for (day, is_valid) in [("March", false), ("2100-01-01", false), ("2020-03-10", true)] {
        let last = v1::Transfer {
            details: Some(Box::new(dated(day))),
            ..wire_transfer(21, 1, 2, 5)
        };
        let transfers = vec![wire_transfer(20, 1, 2, 5), last];
        let batch = with_key(&bank.root_key, v1::CreateTransfersRequest { transfers });
        let booking = v1::CreateTransactionRequest {
            id: Some(22.into()),
            details: Some(dated(day)),
            ..booking.clone()
        };
        let booking = with_key(&bank.root_key, booking);
        for (refusal, field) in [
            (
                client.create_transfers(batch).await.err(),
                "transfers[1].details.accounting_date",
            ),
            (
                client.create_transaction(booking).await.err(),
                "details.accounting_date",
            ),
        ] {
            assert_eq!(refusal.is_none(), is_valid, "{day}: {refusal:?}");
            assert!(refusal.is_none_or(|it| it.message().contains(field)), "{day}");
        }
    }
    for (id, day) in [
        (20, Value::Null),
        (21, json!("2020-03-10")),
        (22, json!("2020-03-10")),
    ] {
        assert_eq!(
            get(bank, &format!("/v1/transfers/{id}")).await["accounting_date"],
            day
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_takes_its_ledger_from_its_accounts_and_is_authorized_with_it() {
    let bank = Bank::with_accounts().await;
    for (ledger, currency) in [(978, "EUR"), (840, "USD"), (5, "EUR")] {
        let path = format!("/v1/ledgers/{ledger}");
        bank.put(&bank.root_key, &path, json!({ "currency": currency }))
            .await
            .ok();
    }
    let bare = |id: u32, debit: u32, credit: u32, fields: Value| {
        let body = json!({ "id": id.to_string(), "debit_account_id": debit, "credit_account_id": credit, "amount": 5 });
        with(body, fields)
    };
    let post = |currency: &str| json!({ "id": "4", "pending_id": 3, "flags": ["post_pending_transfer"], "currency": currency });
    #[rustfmt::skip]
    let examples = [
        (bare(1, 1, 2, json!({})), "201 booked"),
        (bare(1, 1, 2, json!({ "ledger": 978, "code": 1, "currency": "EUR" })), "200 booked"),
        (bare(2, 1, 2, json!({ "currency": "USD" })), "422 transfer_must_have_the_same_ledger_as_accounts"),
        (bare(2, 1, 2, json!({ "currency": "USD", "ledger": 978 })), "400 /currency"),
        (bare(2, 1, 2, json!({ "currency": "CHF" })), "400 /currency"),
        (bare(2, 1, 12, json!({})), "422 accounts_must_have_the_same_ledger"),
        (bare(2, 1, 2, json!({ "currency": "EUR" })), "201 booked"),
        (bare(3, 11, 12, json!({ "flags": ["pending"] })), "201 held"),
        (post("EUR"), "422 pending_transfer_has_different_ledger"),
        (post("USD"), "201 booked"),
        (bare(5, 77, 78, json!({})), "422 debit_account_not_found, new id"),
    ];
    for (request, expected) in examples {
        assert_eq!(put(&bank, request.clone()).await, expected, "{request}");
    }
    let teller = bank.create_service_account("till", &["teller"]).await;
    let policy = r#"forbid (principal in Role::"teller", action in Action::"post", resource) when { resource == Ledger::"840" };"#;
    bank.set_policies(policy).await;
    assert_eq!(bank.book(&teller, &[bare(6, 1, 2, json!({}))]).await, "created");
    assert_eq!(bank.book(&teller, &[bare(7, 11, 12, json!({}))]).await, "403");
}
