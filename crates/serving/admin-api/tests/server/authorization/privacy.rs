//! Erasure on every route that shows text, what blocks it, retention, and card numbers.

use super::approvals::{approve, enable_approval, proposal_of};
use super::bank::{Bank, FAR_FUTURE, transfer, wire_transfer, with_key};
use super::compliance::{LISTED, cases, import_list, take_step, to};
use super::payment_files::{FILES, MAPPING, bank_with_mapping, outcomes, send_file};
use crate::support::HttpResponse;
use serde_json::{Value, json};
use wire::v1;

/// The holder of account 2, whose owner is 102.
const PERSON: &str = "Imre Solvang";
const OTHER: &str = "Maria Lindqvist";
const CARD: &str = "4111111111111111";

impl Bank {
    pub(super) async fn as_root(&self, path: &str, body: Value) -> HttpResponse {
        self.post(&self.root_key, path, body).await
    }

    pub(super) async fn with_privacy() -> Self {
        let bank = Self::with_accounts().await;
        bank.as_root("/v1/privacy/enable", json!({})).await.ok();
        bank
    }

    /// Closes an account by a hold with the id 900 plus the account's.
    pub(super) async fn close(&self, account: u128) {
        let closing = transfer(
            900 + account,
            account,
            1,
            0,
            json!({ "ledger": 978, "flags": ["pending", "closing_debit"] }),
        );
        assert_eq!(self.book(&self.root_key, &[closing]).await, "created");
    }

    pub(super) async fn erase(&self, account: u128, immediately: bool) -> HttpResponse {
        let body =
            json!({ "account_ids": [account.to_string()], "reference": "R-1", "immediately": immediately });
        self.as_root("/v1/persons/erase", body).await
    }

    pub(super) async fn read(&self, path: &str) -> Value {
        self.get(&self.root_key, path).await.ok()
    }

    /// The responses of every route that can show the text of accounts 1 to 4.
    async fn all_text(&self) -> String {
        let mut text = String::new();
        for path in [
            "/v1/accounts/2",
            "/v1/accounts/1/transfers",
            "/v1/accounts/1/holds",
            "/v1/accounts/1/statement?format=json",
            "/v1/transfers/scheduled",
            "/v1/persons/export?owner=102",
        ] {
            text += &self.read(path).await.to_string();
        }
        for (path, body) in [
            ("/v1/accounts/query", json!({})),
            ("/v1/transfers/query", json!({})),
            ("/v1/accounts/search", json!({ "query": "solvang" })),
        ] {
            text += &self.as_root(path, body).await.ok().to_string();
        }
        let request = v1::FeedRequest {
            from_height: 1,
            resolved: true,
            metadata: true,
        };
        let mut client = self.grpc_client().await;
        let mut feed = client
            .feed(with_key(&self.root_key, request))
            .await
            .unwrap()
            .into_inner();
        // The closing transfer comes after all text.
        while !text.contains("id: 902,") {
            text += &format!("{:?}", feed.message().await.unwrap().unwrap());
        }
        text
    }
}

/// Transfers between accounts 1 and 2 of every kind, and one between 1 and 3.
fn payments(first: u128) -> Vec<Value> {
    let post = json!({ "id": (first + 2).to_string(), "pending_id": (first + 1).to_string(), "flags": ["post_pending_transfer"] });
    vec![
        transfer(first, 1, 2, 5, to(PERSON, json!({}))),
        transfer(first + 1, 2, 1, 5, to(PERSON, json!({ "flags": ["pending"] }))),
        to(PERSON, post),
        transfer(
            first + 3,
            1,
            2,
            5,
            to(
                PERSON,
                json!({ "flags": ["scheduled"], "not_before": FAR_FUTURE }),
            ),
        ),
        transfer(first + 4, 1, 3, 5, to(OTHER, json!({}))),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_covers_old_and_new_text_on_every_route_and_retries_still_exist() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    bank.put(
        key,
        "/v1/ledgers/978",
        json!({ "name": "Euro", "currency": "EUR", "scale": 2 }),
    )
    .await;
    assert_eq!(bank.book(key, &payments(10)).await, ["created"; 5].join(" "));
    bank.as_root("/v1/privacy/enable", json!({})).await.ok();
    assert_eq!(bank.book(key, &payments(20)).await, ["created"; 5].join(" "));
    bank.put(key, "/v1/accounts/2/label", json!({ "name": PERSON }))
        .await
        .ok();
    let retries = [payments(10), payments(20)].concat();
    assert_eq!(bank.book(key, &retries).await, ["exists"; 10].join(" "));
    assert!(
        bank.erase(2, false).await.problem(422)["detail"]
            .as_str()
            .unwrap()
            .contains("is open")
    );
    bank.close(2).await;
    let readable = bank.all_text().await.matches(PERSON).count();

    let pending = bank.erase(2, false).await.ok();
    let counts = [
        "status",
        "transfers_with_text",
        "shared_transfers",
        "suppressed_only",
    ]
    .map(|it| &pending[it]);
    assert_eq!(counts, ["pending", "8", "8", "3"]);
    assert!(!bank.all_text().await.contains(PERSON));
    bank.as_root("/v1/persons/cancel", json!({ "owner": "102" }))
        .await
        .ok();
    assert_eq!(bank.all_text().await.matches(PERSON).count(), readable);

    assert_eq!(bank.erase(2, true).await.ok()["status"], "suppressed");
    let text = bank.all_text().await;
    assert!(!text.contains(PERSON) && text.contains(OTHER), "{text}");
    assert_eq!(bank.read("/v1/transfers/20").await["metadata_withheld"], "erased");
    assert_eq!(bank.book(key, &retries).await, ["exists"; 10].join(" "));
    bank.as_root("/v1/persons/cancel", json!({ "owner": "102" }))
        .await
        .problem(422);

    let reopen = json!({ "id": "30", "pending_id": "902", "flags": ["void_pending_transfer"] });
    bank.as_root("/v1/transfers", json!({ "transfers": [reopen] }))
        .await
        .problem(422);
    let later = [transfer(31, 1, 2, 5, to(PERSON, json!({})))];
    assert_eq!(bank.book(key, &later).await, "credit_account_already_closed");
    assert!(!bank.all_text().await.contains(PERSON));
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_destruction_the_node_itself_cannot_decrypt_any_of_the_text_in_its_journal() {
    let bank = Bank::with_privacy().await;
    let key = &bank.root_key;
    let account = json!({ "id": "4", "ledger": 978, "code": 1, "metadata": { "holder": PERSON } });
    bank.as_root("/v1/accounts", json!({ "accounts": [account] }))
        .await
        .ok();
    bank.put(key, "/v1/accounts/4/label", json!({ "name": PERSON }))
        .await
        .ok();
    let post = |id: u32, hold: u32| {
        to(
            PERSON,
            json!({ "id": id.to_string(), "pending_id": hold.to_string(), "flags": ["post_pending_transfer"] }),
        )
    };
    let hold = transfer(1, 1, 4, 5, to(PERSON, json!({ "flags": ["pending"] })));
    assert_eq!(bank.book(key, &[hold]).await, "created");
    let unknown_account = transfer(4, 0, 4, 5, to(PERSON, json!({})));
    assert!(
        bank.book(key, &[post(2, 1), post(3, 77), unknown_account])
            .await
            .starts_with("created pending_transfer_not_found")
    );
    bank.close(4).await;
    let node = &bank.server.node;
    let readable_texts = async || {
        let mut ciphertexts = Vec::new();
        let (mut feed, last) = (node.feed(ledger::Height(1)), node.status().height);
        loop {
            let block = feed.next().await.unwrap().unwrap();
            for entry in &block.entries {
                match (&entry.command, entry.command.ledger_body()) {
                    (_, Some(ledger::CommandBody::CreateAccounts(it))) => {
                        ciphertexts.extend(it.metadata.iter().map(|it| it.sealed.clone()))
                    }
                    (_, Some(ledger::CommandBody::CreateTransfers(it))) => {
                        ciphertexts.extend(it.metadata.iter().map(|it| it.sealed.clone()))
                    }
                    (journal::Command::Documents(it), _) => {
                        ciphertexts.extend(it.documents.iter().map(|it| it.value.clone()))
                    }
                    _ => {}
                }
            }
            if block.height >= last {
                break;
            }
        }
        assert_eq!(ciphertexts.len(), 6);
        ciphertexts
            .into_iter()
            .filter_map(|it| node.decrypt_metadata(Some(it)).unwrap())
            .count()
    };
    assert_eq!(readable_texts().await, 4);
    assert_eq!(bank.erase(4, true).await.ok()["status"], "destroyed");
    assert_eq!(readable_texts().await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn holds_cases_freezes_and_retention_periods_block_an_erasure() {
    let bank = Bank::with_privacy().await;
    let key = &bank.root_key;
    import_list(&bank, LISTED).await;
    let transfers = [
        transfer(1, 3, 2, 5, to(PERSON, json!({}))),
        transfer(2, 1, 2, 5, to(LISTED, json!({}))),
    ];
    assert_eq!(bank.book(key, &transfers).await, "created id_already_failed");
    bank.close(2).await;
    let assert_blocked = async |reason: &str| {
        let problem = bank.erase(2, true).await.problem(422);
        assert!(problem["detail"].as_str().unwrap().contains(reason), "{problem}");
    };
    assert_blocked("which is open").await;
    let case = &cases(&bank).await[0];
    take_step(&bank, case, "clear").await;

    for (scope, reason) in [
        (json!({ "owner": "102" }), "is under legal hold suit"),
        (json!({ "everything": true }), "is under legal hold suit"),
        (json!({ "account_ids": ["3"] }), "shares transfers with account 3"),
    ] {
        let mut hold = json!({ "name": "suit", "reason": "A court order" });
        hold.as_object_mut()
            .unwrap()
            .extend(scope.as_object().unwrap().clone());
        for _ in 0..2 {
            bank.as_root("/v1/legal-holds", hold.clone()).await.ok();
        }
        assert_blocked(reason).await;
        bank.as_root("/v1/legal-holds/end", json!({ "name": "suit" }))
            .await
            .ok();
    }
    bank.as_root("/v1/accounts/2/freeze", json!({ "reason": "order" }))
        .await
        .ok();
    assert_blocked("is frozen").await;
    bank.as_root("/v1/accounts/2/unfreeze", json!({ "reason": "lifted" }))
        .await
        .ok();
    for class in ["customer_text_days", "closed_cases_days"] {
        bank.put(key, "/v1/privacy/retention", json!({ class: 1, "grace_days": 7 }))
            .await
            .ok();
        assert_blocked("must be retained until").await;
    }
    bank.put(key, "/v1/privacy/retention", json!({ "grace_days": 7 }))
        .await
        .ok();

    let path = format!("/v1/compliance/cases/{}", case["id"].as_str().unwrap());
    assert!(bank.read(&path).await.to_string().contains("checked"));
    bank.erase(2, true).await.ok();
    let erased_case = bank.read(&path).await.to_string();
    assert!(
        !erased_case.contains(LISTED) && !erased_case.contains("checked"),
        "{erased_case}"
    );
    let anybody = json!({ "owner": "0", "reference": "R-2" });
    assert_eq!(bank.as_root("/v1/persons/erase", anybody).await.status, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_retention_job_erases_what_has_expired_unless_it_is_held() {
    let bank = Bank::with_privacy().await;
    let key = &bank.root_key;
    import_list(&bank, LISTED).await;
    bank.book(key, &[transfer(1, 1, 3, 5, to(LISTED, json!({})))])
        .await;
    take_step(&bank, &cases(&bank).await[0], "clear").await;
    bank.close(2).await;
    bank.close(3).await;
    bank.as_root(
        "/v1/legal-holds",
        json!({ "name": "suit", "reason": "order", "owner": "103" }),
    )
    .await
    .ok();
    let counts = |status: Value| {
        ["erased_accounts", "removed_cases", "kept"].map(|it| status["last_retention_run"][it].clone())
    };
    let periods = json!({ "customer_text_days": 0, "closed_cases_days": 0, "grace_days": 7 });
    assert_eq!(
        counts(bank.put(key, "/v1/privacy/retention", periods).await.ok()),
        [1, 0, 2]
    );
    assert_eq!(bank.read("/v1/erasures").await["erasures"][0]["account_id"], "2");
    assert_eq!(
        counts(
            bank.as_root("/v1/legal-holds/end", json!({ "name": "suit" }))
                .await
                .ok()
        ),
        [1, 1, 0]
    );
    assert!(cases(&bank).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_needs_an_approver_who_sees_its_accounts_and_a_later_hold_stops_it() {
    let bank = Bank::with_privacy().await;
    bank.book(&bank.root_key, &payments(10)).await;
    bank.close(2).await;
    let [approver, _] = &enable_approval(&bank).await;
    let first = proposal_of(&bank.erase(2, true).await);
    let shown = bank
        .get(approver, &format!("/v1/proposals/{first}"))
        .await
        .ok()
        .to_string();
    assert!(
        shown.contains("account 2") && shown.contains("4 shared transfers"),
        "{shown}"
    );
    bank.as_root(
        "/v1/legal-holds",
        json!({ "name": "suit", "reason": "order", "owner": "111" }),
    )
    .await
    .ok();
    approve(&bank, approver, &first).await.problem(422);
    assert_eq!(bank.read("/v1/persons?owner=102").await["status"], "readable");
    approve(&bank, approver, &proposal_of(&bank.erase(2, true).await))
        .await
        .ok();
    assert!(!bank.read("/v1/transfers/10").await.to_string().contains(PERSON));
    proposal_of(
        &bank
            .as_root("/v1/legal-holds/end", json!({ "name": "suit" }))
            .await,
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_has_each_transfer_once_and_no_balance_of_a_counterparty() {
    let bank = Bank::with_privacy().await;
    let sides = [(1, 2), (2, 3), (3, 1)];
    let transfers: Vec<Value> = (0..4_500)
        .map(|id| {
            transfer(
                id + 1,
                sides[id as usize % 3].0,
                sides[id as usize % 3].1,
                1,
                json!({}),
            )
        })
        .collect();
    bank.book(&bank.root_key, &transfers).await;
    let (mut ids, mut page) = (Vec::new(), Some(String::new()));
    while let Some(parameter) = page {
        let export = bank
            .read(&format!("/v1/persons/export?owner=102&account_ids=3{parameter}"))
            .await;
        for exported in export["transfers"].as_array().unwrap() {
            assert_eq!(
                exported["debit_account"].is_null(),
                exported["debit_account_id"] == "1"
            );
            ids.push(exported["id"].as_str().unwrap().parse::<u32>().unwrap());
        }
        page = export["next_page"].as_str().map(|token| format!("&page={token}"));
    }
    ids.sort_unstable();
    assert_eq!(ids, (1..=4_500).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_file_is_not_paid_again_after_its_payer_is_erased() {
    let bank = Bank::empty().await;
    let mapping = format!("{MAPPING}[[clearing]]\naccount = \"TARGET\"\ncode = 1110\n");
    bank.put(
        &bank.root_key,
        "/v1/payment-mapping",
        json!({ "mapping": mapping }),
    )
    .await
    .ok();
    bank.as_root("/v1/privacy/enable", json!({})).await.ok();
    let file = format!(
        "payment_id,debtor_account,creditor_account,creditor_name,amount,currency\n\
         A,CFUND,C1,{PERSON},30.00,EUR\nB,C1,DE89370400440532013000,{OTHER},7.00,EUR\n"
    );
    let upload = async || {
        outcomes(
            &send_file(&bank.server, &bank.root_key, FILES, file.as_bytes())
                .await
                .json(),
        )
        .join(" ")
    };
    assert_eq!(upload().await, "paid paid");
    let paid = bank.as_root("/v1/transfers/query", json!({})).await.ok();
    let paid = paid["transfers"]
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["amount"] == "700")
        .unwrap();
    let hold = json!({ "id": "1", "debit_account_id": paid["debit_account_id"], "credit_account_id": paid["credit_account_id"],
        "amount": "0", "ledger": paid["ledger"], "code": 1, "flags": ["pending", "closing_debit"] });
    assert_eq!(bank.book(&bank.root_key, &[hold]).await, "created");
    bank.erase(paid["debit_account_id"].as_str().unwrap().parse().unwrap(), true)
        .await
        .ok();
    assert_eq!(upload().await, "already_paid already_paid");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_text_of_a_transaction_and_the_reference_in_a_break_are_erased_with_any_party() {
    let bank = Bank::with_privacy().await;
    let key = &bank.root_key;
    bank.put(
        key,
        "/v1/ledgers/978",
        json!({ "name": "Euro", "currency": "EUR", "scale": 2 }),
    )
    .await
    .ok();
    let postings = [(1, "debit", 10), (3, "credit", 5), (2, "credit", 5)]
        .map(|(account, side, amount)| json!({ "account_id": account, "ledger": 978, "side": side, "amount": amount }));
    let transaction = to(PERSON, json!({ "id": "50", "code": 1, "postings": postings }));
    bank.as_root("/v1/transactions", transaction.clone()).await.ok();
    bank.book(
        key,
        &[transfer(
            1,
            1,
            2,
            7,
            json!({ "metadata": { "end_to_end_id": "E-Solvang" } }),
        )],
    )
    .await;
    let day = jiff::Timestamp::now().strftime("%y%m%d");
    let statement =
        format!(":20:D\n:25:DE89370400440532013000\n:28C:1/1\n:60F:C{day}EUR0,00\n:62F:C{day}EUR0,00\n-\n");
    send_file(
        &bank.server,
        key,
        "/v1/reconciliations/1/statements",
        statement.as_bytes(),
    )
    .await
    .ok();
    let shows_name = async |path: &str| {
        bank.read(path)
            .await
            .to_string()
            .to_lowercase()
            .contains("solvang")
    };
    let paths = ["/v1/transactions/50", "/v1/reconciliations/1"];
    assert!(shows_name(paths[0]).await && shows_name(paths[1]).await);
    bank.close(2).await;
    bank.as_root(
        "/v1/legal-holds",
        json!({ "name": "suit", "reason": "order", "owner": "103" }),
    )
    .await
    .ok();
    bank.erase(2, true).await.problem(422);
    bank.as_root("/v1/legal-holds/end", json!({ "name": "suit" }))
        .await
        .ok();
    assert_eq!(bank.erase(2, true).await.ok()["shared_transfers"], "2");
    assert!(!shows_name(paths[0]).await && !shows_name(paths[1]).await);
    bank.as_root("/v1/transactions", transaction).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn card_numbers_are_refused_on_every_route_without_an_echo() {
    let bank = bank_with_mapping().await;
    let key = &bank.root_key;
    let accounts = [1, 2].map(|id| json!({ "id": id, "ledger": 978, "code": 1 }));
    bank.as_root("/v1/accounts", json!({ "accounts": accounts }))
        .await
        .ok();
    let with_card = json!({ "metadata": { "note": format!("card {CARD}") } });
    assert_eq!(
        bank.book(key, &[transfer(1, 1, 2, 5, json!({}))]).await,
        "created"
    );
    let account =
        json!({ "id": 3, "ledger": 978, "code": 1, "metadata": { "pan": 4_111_111_111_111_111_u64 } });
    let refusals = [
        bank.as_root(
            "/v1/transfers",
            json!({ "transfers": [transfer(2, 1, 2, 5, with_card.clone())] }),
        )
        .await,
        bank.put(key, "/v1/transfers/2", transfer(2, 1, 2, 5, with_card.clone()))
            .await,
        bank.as_root(
            "/v1/transfers/1/reversal",
            json!({ "id": "2", "metadata": with_card["metadata"] }),
        )
        .await,
        bank.as_root("/v1/accounts", json!({ "accounts": [account] }))
            .await,
        bank.put(
            key,
            "/v1/accounts/2/label",
            json!({ "aliases": ["4111 1111 1111 1111"] }),
        )
        .await,
        bank.as_root("/v1/accounts/2/freeze", json!({ "reason": CARD }))
            .await,
        bank.as_root(
            "/v1/legal-holds",
            json!({ "name": format!("card_{CARD}"), "reason": "x", "everything": true }),
        )
        .await,
    ];
    for refusal in refusals {
        assert_eq!(refusal.problem(400)["code"], "API-0070");
        assert!(!refusal.text().contains("1111"));
    }
    let transfers = vec![v1::Transfer {
        metadata_json: with_card["metadata"].to_string(),
        ..wire_transfer(2, 1, 2, 5)
    }];
    let request = with_key(key, v1::CreateTransfersRequest { transfers });
    let status = bank
        .grpc_client()
        .await
        .create_transfers(request)
        .await
        .unwrap_err();
    assert_eq!(status.code(), tonic::Code::InvalidArgument);
    let iban = json!({ "metadata": { "iban": "DE89 3704 0044 0532 0130 00" } });
    assert_eq!(bank.book(key, &[transfer(2, 1, 2, 5, iban)]).await, "created");
    assert_eq!(
        bank.as_root("/v1/transfers/query", json!({})).await.ok()["transfers"]
            .as_array()
            .unwrap()
            .len(),
        2
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_card_number_refuses_only_its_chain_and_never_a_used_id() {
    let bank = bank_with_mapping().await;
    let key = &bank.root_key;
    let accounts = [1, 2].map(|id| json!({ "id": id, "ledger": 978, "code": 1 }));
    bank.as_root("/v1/accounts", json!({ "accounts": accounts }))
        .await
        .ok();
    let exempt = async |fields: Value| {
        bank.put(
            key,
            "/v1/privacy/card-numbers",
            json!({ "exempt_fields": fields }),
        )
        .await
    };
    let pay = |id, more: Value| transfer(id, 1, 2, 5, more);
    let with_order = json!({ "metadata": { "order": { "number": CARD } } });

    exempt(json!(["note"])).await.problem(400);
    exempt(json!(["metadata.order"])).await.ok();
    assert_eq!(
        bank.book(key, &[pay(1, with_order.clone()), pay(2, json!({}))])
            .await,
        "created created"
    );
    exempt(json!([])).await.ok();
    let batch = [
        pay(1, with_order.clone()),
        pay(2, with_order.clone()),
        pay(3, json!({ "flags": ["linked"] })),
        pay(4, with_order.clone()),
        pay(5, json!({ "metadata": { "note": "kept" } })),
        pay(6, json!({ "reference": CARD })),
    ];
    let response = bank.as_root("/v1/transfers", json!({ "transfers": batch })).await;
    assert!(!response.text().contains(CARD));
    let results = response.ok()["results"].as_array().unwrap().clone();
    let summary = results
        .iter()
        .map(|it| it.get("refused_field").unwrap_or(&it["result"]).as_str().unwrap());
    assert_eq!(
        Vec::from_iter(summary).join(" "),
        "exists exists_with_different_metadata linked_event_failed metadata.order.number created reference"
    );
    assert_eq!(results[3]["refused_by"], "card_number");
    assert_eq!(
        bank.get(key, "/v1/transfers/5").await.ok()["metadata"]["note"],
        "kept"
    );
    assert_eq!(
        bank.book(key, &[pay(3, json!({})), pay(4, json!({}))]).await,
        "created created"
    );
    // No answer asks for a new id while the same request books the id, or hides that its chain is booked.
    let repeats = [
        pay(20, json!({})),
        pay(20, with_order.clone()),
        pay(3, json!({ "flags": ["linked"] })),
        pay(21, with_order.clone()),
    ];
    assert_eq!(
        bank.book(key, &repeats).await,
        "id_already_failed id_already_failed exists_with_different_flags linked_event_failed"
    );
    assert_eq!(
        bank.book(key, &[pay(20, json!({})), pay(21, json!({}))]).await,
        "created created"
    );
    let reversal = bank
        .as_root(
            "/v1/transfers/1/reversal",
            json!({ "id": "7", "metadata": with_order["metadata"] }),
        )
        .await;
    assert_eq!(reversal.status, 201);

    let file = format!(
        "payment_id,debtor_account,creditor_account,amount,remittance,currency\nA,CFUND,C1,1.00,x,EUR\nB,CFUND,C1,17,{CARD},EUR\n"
    );
    let outcome = send_file(&bank.server, key, FILES, file.as_bytes()).await;
    assert!(
        outcome.text().contains("metadata.remittance holds a card number"),
        "{}",
        outcome.text()
    );
    assert_eq!(outcome.ok()["counts"]["paid"], 1);
}
