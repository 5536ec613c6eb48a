//! Two ledgers that differ only in data hidden from a user give that user the same responses, apart from
//! timestamps, heights, hashes and whole-node counts such as `/metrics`. Every row of the operation table is
//! requested, over each protocol that it has.
//!
//! The user's writes refer only to ids and accounts that are used in both ledgers or in neither;
//! `docs/explanation/threats.md` explains why.

mod reads;
mod writes;

use super::bank::{Bank, FAR_FUTURE, transfer};
use crate::access::send_as;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The policies, roles and key scope that hide some accounts from the user.
struct Scenario {
    policies: &'static str,
    roles: &'static [&'static str],
    scope: Option<&'static [&'static str]>,
    /// The ledger of the hidden accounts. Their code is 77.
    hidden_ledger: u32,
}

#[rustfmt::skip]
const SCENARIOS: [Scenario; 5] = [
    Scenario { roles: &["accountant", "auditor"], scope: None, hidden_ledger: 840,
        policies: r#"forbid (principal == User::"user", action, resource) when { resource in [Ledger::"840", Ledger::"826"] };"# },
    Scenario { roles: &["till"], scope: None, hidden_ledger: 840,
        policies: r#"permit (principal in Role::"till", action, resource == Ledger::"978");"# },
    Scenario { roles: &["accountant"], scope: None, hidden_ledger: 978,
        policies: r#"forbid (principal == User::"user", action, resource) when { context.account.code == 77 || context.debit.code == 77 };"# },
    Scenario { roles: &["accountant"], scope: Some(&["post", "manage_accounts"]), hidden_ledger: 840,
        policies: r#"forbid (principal == User::"user", action, resource == Ledger::"840");"# },
    Scenario { roles: &["operator"], scope: None, hidden_ledger: 978,
        policies: r#"forbid (principal in Role::"teller", action in Action::"post", resource) when { context.amount > 5 };"# },
];

/// A hidden account, hold and failed transfer that both ledgers have, with different contents.
const HIDDEN_PAYEE_ID: u64 = 50;
const HIDDEN_HOLD_ID: u64 = 598;
const HIDDEN_FAILED_ID: u64 = 599;
/// The last transfer before the user reads the feed.
const LAST_TRANSFER_ID: u64 = 999;

/// Generates random requests for one part of the ledger: the readable one or the hidden one.
struct RequestGenerator {
    random: StdRng,
    ledger: u32,
    accounts: Vec<u64>,
    first_id: u64,
}

impl RequestGenerator {
    fn random_id(&mut self) -> u64 {
        self.first_id + self.random.random_range(0..30)
    }

    fn random_account(&mut self) -> u64 {
        self.accounts[self.random.random_range(0..self.accounts.len())]
    }

    /// A random request that is applied, rejected, scheduled or cancelled.
    fn random_request(&mut self) -> (&'static str, Value) {
        let (debit, credit) = (
            self.random_account(),
            if self.random.random_ratio(1, 8) {
                49
            } else {
                self.random_account()
            },
        );
        let (id, other_id, amount) = (
            self.random_id(),
            self.random_id(),
            self.random.random_range(1..90u32),
        );
        let mut event = transfer(
            id.into(),
            debit.into(),
            credit.into(),
            amount.into(),
            json!({ "ledger": self.ledger, "metadata": { "note": amount }, "reference": "order" }),
        );
        match self.random.random_range(0..10) {
            0..3 => {}
            3 | 4 => event["flags"] = json!(["pending"]),
            5 | 6 => event["not_before"] = FAR_FUTURE.into(),
            7 => {
                return (
                    "/v1/transfers/cancel",
                    json!({ "ids": [id, other_id, self.random_id()] }),
                );
            }
            8 => {
                let posting = |account, side| json!({ "account_id": account, "ledger": self.ledger, "side": side, "amount": amount });
                return (
                    "/v1/transactions",
                    json!({ "id": id, "code": 1, "postings": [posting(debit, "debit"), posting(credit, "credit")] }),
                );
            }
            _ => {
                let hold = transfer(
                    (id + 40).into(),
                    debit.into(),
                    self.accounts[0].into(),
                    90,
                    json!({ "ledger": self.ledger, "flags": ["pending"] }),
                );
                let post = json!({ "id": other_id + 70, "pending_id": id + 40, "amount": amount, "flags": ["post_pending_transfer"] });
                let is_valid = debit != self.accounts[0];
                return (
                    "/v1/transfers",
                    json!({ "transfers": if is_valid { vec![hold, post] } else { vec![hold] } }),
                );
            }
        }
        ("/v1/transfers", json!({ "transfers": [event] }))
    }
}

/// A ledger whose readable part is generated from `visible_seed` and whose hidden part from `hidden_seed`. Also returns
/// the user's key.
async fn generate_ledger(scenario: &Scenario, visible_seed: u64, hidden_seed: u64) -> (Bank, String) {
    let bank = Bank::empty().await;
    let post_as_root = async |path: &str, body: Value| {
        assert_ne!(bank.post(&bank.root_key, path, body).await.status, 400, "{path}")
    };
    let mut visible = RequestGenerator {
        random: StdRng::seed_from_u64(visible_seed),
        ledger: 978,
        accounts: vec![1, 2, 3],
        first_id: 100,
    };
    let mut hidden = RequestGenerator {
        random: StdRng::seed_from_u64(hidden_seed),
        ledger: scenario.hidden_ledger,
        accounts: vec![HIDDEN_PAYEE_ID],
        first_id: 600,
    };
    for id in [1, 2, 3] {
        let hidden_id = 50 + 3 * id + hidden.random.random_range(0..3);
        hidden.accounts.push(hidden_id);
        let mut accounts = vec![
            json!({ "id": id, "ledger": 978, "code": 10, "user_data_128": 2 }),
            json!({ "id": hidden_id, "ledger": hidden.ledger, "code": 77, "user_data_128": if id == 1 { hidden_id } else { 2 } }),
        ];
        accounts.extend(
            hidden
                .random
                .random::<bool>()
                .then(|| json!({ "id": hidden_id + 20, "ledger": 826, "code": 77 })),
        );
        post_as_root("/v1/accounts", json!({ "accounts": accounts })).await;
    }
    let labels = [1, 2, 3].iter().chain(&hidden.accounts[1..]);
    let labels: Vec<_> = labels
        .map(|id| json!({ "id": id, "name": format!("Customer {id}") }))
        .collect();
    post_as_root("/v1/accounts/labels", json!({ "accounts": labels })).await;
    post_as_root("/v1/accounts", json!({ "accounts": [{ "id": HIDDEN_PAYEE_ID, "ledger": hidden.ledger, "code": 77, "user_data_32": hidden_seed % 2 }] })).await;
    if hidden.ledger == 840 && hidden_seed.is_multiple_of(2) {
        bank.put(&bank.root_key, "/v1/ledgers/840", json!({ "currency": "USD" }))
            .await
            .ok();
    }
    let (debit, hold_fields) = (
        hidden.accounts[1].into(),
        json!({ "ledger": hidden.ledger, "flags": ["pending"] }),
    );
    let failing_accounts = if hidden_seed.is_multiple_of(2) {
        (debit, 49)
    } else {
        (HIDDEN_PAYEE_ID.into(), 48)
    };
    let in_both_ledgers = [
        transfer(
            HIDDEN_HOLD_ID.into(),
            debit,
            HIDDEN_PAYEE_ID.into(),
            (5 + hidden_seed % 2).into(),
            hold_fields.clone(),
        ),
        transfer(
            HIDDEN_FAILED_ID.into(),
            failing_accounts.0,
            failing_accounts.1,
            5,
            hold_fields,
        ),
    ];
    assert_eq!(
        bank.book(&bank.root_key, &in_both_ledgers).await,
        "created credit_account_not_found"
    );
    for _ in 0..25 {
        let (path, body) = visible.random_request();
        post_as_root(path, body).await;
        for _ in 0..hidden.random.random_range(0..3) {
            let (path, body) = hidden.random_request();
            post_as_root(path, body).await;
        }
    }
    bank.create_service_account("user", scenario.roles).await;
    bank.set_policies(scenario.policies).await;
    let mut key_request = json!({ "name": "user" });
    if let Some(scope) = scenario.scope {
        key_request["scope"] = json!(scope);
    }
    let key = bank.issue_key(key_request).await;
    (bank, key)
}

/// Replaces timestamps, which are the only numbers of 19 digits that begin with 1 or 2, and the values of
/// fields that hold heights.
fn mask_times_and_heights(text: &str) -> String {
    let mut masked = String::new();
    let mut rest = text;
    while let Some(start) = rest.find(|letter: char| letter.is_ascii_digit()) {
        let end = rest[start..]
            .find(|letter: char| !letter.is_ascii_digit())
            .map_or(rest.len(), |length| start + length);
        let (prefix, number) = (&rest[..start], &rest[start..end]);
        let field = prefix.trim_end_matches([':', '"', ' ']);
        let is_masked = number.len() == 19 && number < "3"
            || field.ends_with("height")
            || field.ends_with("indexed")
            || field.ends_with("reserved_bytes");
        masked.extend([prefix, if is_masked { "_" } else { number }]);
        rest = &rest[end..];
    }
    masked + rest
}

/// The responses that one user has received, by operation.
struct Transcript<'a> {
    bank: &'a Bank,
    key: &'a str,
    lines: Vec<(String, String)>,
}

impl Transcript<'_> {
    fn record(&mut self, operation: &str, response: &str) {
        self.lines
            .push((operation.to_owned(), mask_times_and_heights(response)));
    }

    async fn record_rest(&mut self, operation: &str, method: &str, path: &str, body: Value) -> Value {
        let response = send_as(&self.bank.server, self.key, method, path, body).await;
        self.record(
            operation,
            &format!("{path} {} {}", response.status, response.text()),
        );
        serde_json::from_slice(&response.body).unwrap_or_default()
    }

    /// Follows a list to its end.
    async fn record_pages(&mut self, operation: &str, path: &str, query: Value) {
        let mut token = Value::Null;
        loop {
            let page = match (&query, token.as_str()) {
                (Value::Null, Some(token)) => {
                    self.record_rest(operation, "GET", &format!("{path}&page={token}"), Value::Null)
                        .await
                }
                (Value::Null, None) => self.record_rest(operation, "GET", path, Value::Null).await,
                _ => {
                    let mut query = query.clone();
                    query["page"] = token;
                    self.record_rest(operation, "POST", path, query).await
                }
            };
            token = page["next_page"].clone();
            if token.is_null() {
                return;
            }
        }
    }

    fn record_grpc<T: std::fmt::Debug>(
        &mut self,
        operation: &str,
        response: Result<tonic::Response<T>, tonic::Status>,
    ) {
        let response = response
            .map(tonic::Response::into_inner)
            .map_err(|status| (status.code(), status.message().to_owned()));
        self.record(&format!("{operation} over gRPC"), &format!("{response:?}"));
    }

    /// Calls every operation that does not access ledger data, using its example from the OpenAPI
    /// specification.
    async fn record_other_operations(&mut self, specification: &Value) {
        for (path, methods) in specification["paths"].as_object().unwrap() {
            for (method, operation) in methods.as_object().unwrap() {
                let name = operation["operationId"].as_str().unwrap();
                if ["read_books", "post", "manage_accounts"]
                    .contains(&operation["x-permission"].as_str().unwrap())
                {
                    continue;
                }
                let body = operation["requestBody"]["content"]["application/json"]["example"].clone();
                let path = path.replace("{name}", "nobody").replace("{id}", "nothing");
                let response =
                    send_as(&self.bank.server, self.key, &method.to_uppercase(), &path, body).await;
                // These have random ids or challenges, or are the documented exception: counts for the whole node.
                let is_compared = ![
                    "listKeys",
                    "listOwnKeys",
                    "getDataKeys",
                    "beginPasskeyLogin",
                    "metrics",
                    "getActivity",
                    "getControlsReport",
                    "getAudit",
                    "searchAudit",
                    "getCheckpoint",
                ]
                .contains(&name);
                self.record(
                    name,
                    &format!(
                        "{} {}",
                        response.status,
                        if is_compared { response.text() } else { "" }
                    ),
                );
            }
        }
    }
}

/// Each operation with each of its protocols, as a transcript names them.
fn all_operation_names(specification: &Value) -> BTreeSet<String> {
    let methods = specification["paths"]
        .as_object()
        .unwrap()
        .values()
        .flat_map(|methods| methods.as_object().unwrap().values());
    let rest = methods.map(|operation| operation["operationId"].as_str().unwrap().to_owned());
    let proto_source = include_str!("../../../../../shanraq-wire/proto/shanraq/v1/ledger.proto");
    let calls = proto_source
        .lines()
        .filter_map(|line| line.trim().strip_prefix("rpc ")?.split('(').next());
    rest.chain(calls.map(|call| format!("{} over gRPC", crate::access::operation_id_of(call))))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn hidden_data_changes_no_response() {
    compare_transcripts(true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_audit_trail_hidden_data_changes_no_case_either() {
    compare_transcripts(false).await;
}

async fn compare_transcripts(has_trail: bool) {
    let specification: Value = serde_json::from_str(admin_api::openapi_json()).unwrap();
    let seed_count: u64 = std::env::var("SHANRAQ_SEEDS").map_or(10, |count| count.parse().unwrap());
    for seed in 0..seed_count {
        let scenario = &SCENARIOS[seed as usize % SCENARIOS.len()];
        let run_with = async |hidden_seed| {
            let (bank, key) = generate_ledger(scenario, seed, hidden_seed).await;
            if !has_trail {
                let trail_off = json!({ "enabled": false });
                bank.put(&bank.root_key, "/v1/audit", trail_off).await.ok();
            }
            let all_transfers = bank
                .post(&bank.root_key, "/v1/transfers/query", json!({ "limit": 1_000 }))
                .await;
            let mut transcript = Transcript {
                bank: &bank,
                key: &key,
                lines: Vec::new(),
            };
            transcript.record_writes().await;
            transcript.record_single_operations().await;
            transcript.record_reads().await;
            transcript.record_feed().await;
            transcript.record_events().await;
            transcript.record_files().await;
            transcript.record_other_operations(&specification).await;
            (transcript.lines, mask_times_and_heights(all_transfers.text()))
        };
        let ((first_lines, first_transfers), (second_lines, second_transfers)) =
            tokio::join!(run_with(2 * seed + 1_000), run_with(2 * seed + 1_001));
        assert_ne!(
            first_transfers, second_transfers,
            "seed {seed}: the ledgers must differ"
        );
        assert_eq!(
            first_lines
                .iter()
                .map(|(operation, _)| operation.clone())
                .collect::<BTreeSet<_>>(),
            all_operation_names(&specification)
        );
        for (first_line, second_line) in first_lines.iter().zip(&second_lines) {
            // With the trail, the user's own refusals open a case in the background, at any moment of the transcript.
            if !(has_trail && first_line.0 == "listCases") {
                assert_eq!(first_line, second_line, "seed {seed}");
            }
        }
        assert_eq!(first_lines.len(), second_lines.len(), "seed {seed}");
    }
}
