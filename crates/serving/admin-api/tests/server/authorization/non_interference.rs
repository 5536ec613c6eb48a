//! Two ledgers that differ only in data hidden from a user give that user the same responses, apart from
//! timestamps, heights, hashes and whole-node counts such as `/metrics`. Every row of the operation table is
//! requested, over each protocol that it has.
//!
//! The user's writes refer only to ids and accounts that are used in both ledgers or in neither;
//! `docs/explanation/threats.md` explains why.

use super::bank::{Bank, FAR_FUTURE, transfer, wire_transfer, with_key};
use crate::access::send_as;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use wire::v1::{self, feed_entry, submit_request};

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
            json!({ "id": id, "ledger": 978, "code": 10 }),
            json!({ "id": hidden_id, "ledger": hidden.ledger, "code": 77 }),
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

    async fn record_writes(&mut self) {
        // The second transfer and account guess at hidden ones, and are right in one of the two ledgers.
        let mut client = self.bank.grpc_client().await;
        let accounts = json!({ "accounts": [{ "id": 4, "ledger": 978, "code": 10 }, { "id": HIDDEN_PAYEE_ID, "ledger": 978, "code": 10, "user_data_32": 1 }] });
        self.record_rest("createAccounts", "POST", "/v1/accounts", accounts)
            .await;
        let account = v1::Account {
            id: HIDDEN_PAYEE_ID,
            ledger: 978,
            code: 10,
            ..Default::default()
        };
        self.record_grpc(
            "createAccounts",
            client
                .create_accounts(with_key(
                    self.key,
                    v1::CreateAccountsRequest {
                        accounts: vec![account],
                    },
                ))
                .await,
        );
        let guess = |id: u64, debit: u128| {
            transfer(
                id.into(),
                debit,
                HIDDEN_PAYEE_ID.into(),
                5,
                json!({ "ledger": 978, "flags": ["pending"] }),
            )
        };
        for guesses in [
            vec![
                transfer(900, 1, HIDDEN_PAYEE_ID.into(), 5, Value::Null),
                guess(HIDDEN_HOLD_ID, 1),
                guess(HIDDEN_FAILED_ID, 1),
            ],
            vec![json!({ "id": 901, "pending_id": HIDDEN_HOLD_ID, "flags": ["void_pending_transfer"] })],
        ] {
            self.record_rest(
                "createTransfers",
                "POST",
                "/v1/transfers",
                json!({ "transfers": guesses }),
            )
            .await;
        }
        let transfers = |id| v1::CreateTransfersRequest {
            transfers: [id, HIDDEN_HOLD_ID, HIDDEN_FAILED_ID]
                .map(|id| wire_transfer(id, 1, HIDDEN_PAYEE_ID, 5))
                .into(),
        };
        self.record_grpc(
            "createTransfers",
            client.create_transfers(with_key(self.key, transfers(902))).await,
        );
        let reply = async {
            let mut stream = self.bank.open_submit_stream(self.key).await?;
            stream.send(submit_request::Body::Transfers(transfers(903))).await;
            Ok(tonic::Response::new(stream.next_reply().await))
        };
        let reply = reply.await;
        self.record_grpc("submit", reply);
        let postings = [(1, "debit"), (HIDDEN_PAYEE_ID, "credit")].map(
            |(account, side)| json!({ "account_id": account, "ledger": 978, "side": side, "amount": 5 }),
        );
        self.record_rest(
            "createTransaction",
            "POST",
            "/v1/transactions",
            json!({ "id": 904, "code": 1, "postings": postings }),
        )
        .await;
        let postings = [(1, 1), (HIDDEN_PAYEE_ID, 2)].map(|(account, side)| v1::Posting {
            account_id: Some(u128::from(account).into()),
            ledger: 978,
            side,
            amount: Some(5.into()),
        });
        let retry = v1::CreateTransactionRequest {
            id: Some(904.into()),
            code: 1,
            postings: postings.into(),
            ..Default::default()
        };
        self.record_grpc(
            "createTransaction",
            client.create_transaction(with_key(self.key, retry)).await,
        );
        self.record_rest(
            "cancelTransfers",
            "POST",
            "/v1/transfers/cancel",
            json!({ "ids": (100..110).chain(598..615).collect::<Vec<_>>() }),
        )
        .await;
        let locks = v1::LockImportsRequest {
            holder: Some(1.into()),
            keys: vec![1],
            renew: false,
        };
        self.record_grpc(
            "lockImports",
            client.lock_imports(with_key(self.key, locks)).await,
        );
        let ids = (110..115).chain(615..700).map(v1::Uint128::from).collect();
        self.record_grpc(
            "cancelTransfers",
            client
                .cancel_transfers(with_key(self.key, v1::CancelTransfersRequest { ids }))
                .await,
        );
        for ledger in [978, 840] {
            self.record_rest(
                "describeLedger",
                "PUT",
                &format!("/v1/ledgers/{ledger}"),
                json!({ "name": "Renamed" }),
            )
            .await;
        }
        let description = Some(v1::LedgerDescription {
            ledger: 978,
            ..Default::default()
        });
        self.record_grpc(
            "describeLedger",
            client
                .describe_ledger(with_key(self.key, v1::DescribeLedgerRequest { description }))
                .await,
        );
    }

    async fn record_reads(&mut self) {
        let mut client = self.bank.grpc_client().await;
        let ids: Vec<u32> = (1..1_000).collect();
        let lookup = |key| {
            with_key(
                key,
                v1::LookupRequest {
                    ids: ids.iter().map(|id| u128::from(*id).into()).collect(),
                },
            )
        };
        for (operation, path) in [
            ("lookupAccounts", "accounts/lookup"),
            ("lookupTransfers", "transfers/lookup"),
            ("transferStates", "transfers/states"),
        ] {
            self.record_rest(operation, "POST", &format!("/v1/{path}"), json!({ "ids": ids }))
                .await;
        }
        self.record_grpc("lookupAccounts", client.lookup_accounts(lookup(self.key)).await);
        self.record_grpc("lookupTransfers", client.lookup_transfers(lookup(self.key)).await);
        self.record_grpc("accountingDates", client.accounting_dates(lookup(self.key)).await);
        self.record_grpc("transferStates", client.transfer_states(lookup(self.key)).await);
        for query in [
            json!({ "limit": 2 }),
            json!({ "limit": 3, "order": "oldest_first" }),
            json!({ "limit": 1, "ledger": 840 }),
            json!({ "limit": 1, "code": 77 }),
        ] {
            self.record_pages("queryAccounts", "/v1/accounts/query", query.clone())
                .await;
            self.record_pages("queryTransfers", "/v1/transfers/query", query)
                .await;
        }
        self.record_grpc(
            "queryAccounts",
            client
                .query_accounts(with_key(
                    self.key,
                    v1::QueryRequest {
                        limit: 4,
                        ..Default::default()
                    },
                ))
                .await,
        );
        for id in [0, 1, 50, 53, 54, 55, 56] {
            self.record_rest("getAccount", "GET", &format!("/v1/accounts/{id}"), Value::Null)
                .await;
            self.record_rest(
                "getAccountBalance",
                "GET",
                &format!("/v1/accounts/{id}/balance"),
                Value::Null,
            )
            .await;
            self.record_pages(
                "getAccountTransfers",
                &format!("/v1/accounts/{id}/transfers?limit=4"),
                Value::Null,
            )
            .await;
            self.record_pages(
                "scheduledTransfers",
                &format!("/v1/transfers/scheduled?limit=1&account_id={id}"),
                Value::Null,
            )
            .await;
            let account_id = Some(v1::Uint128::from(id));
            self.record_grpc(
                "getAccountBalance",
                client
                    .account_balance(with_key(
                        self.key,
                        v1::AccountBalanceRequest { account_id, at: 0 },
                    ))
                    .await,
            );
            let account_filter = account_id.filter(|_| id != 0).map(|id| v1::AccountSides {
                account_id: Some(id),
                debits: true,
                credits: true,
            });
            self.record_grpc(
                "queryTransfers",
                client
                    .query_transfers(with_key(
                        self.key,
                        v1::QueryRequest {
                            limit: 5,
                            of: account_filter,
                            ..Default::default()
                        },
                    ))
                    .await,
            );
            let mut all_debits = with_key(
                self.key,
                v1::QueryRequest {
                    limit: 5,
                    ledger: 978,
                    of: account_filter,
                    ..Default::default()
                },
            );
            all_debits
                .metadata_mut()
                .insert(wire::ALL_DEBITS, "1".parse().unwrap());
            self.record_grpc("queryTransfers", client.query_transfers(all_debits).await);
            let mut batch = with_key(self.key, v1::QueryRequest::default());
            let entry = format!("debtor:{:x}", wire::convert::number(account_id));
            batch
                .metadata_mut()
                .insert(wire::FOR_EACH, entry.parse().unwrap());
            self.record_grpc("queryTransfers", client.query_transfers(batch).await);
            let request = v1::ScheduledTransfersRequest {
                account_id,
                limit: 2,
                page: String::new(),
            };
            self.record_grpc(
                "scheduledTransfers",
                client.scheduled_transfers(with_key(self.key, request)).await,
            );
        }
        for id in (100..105).chain(598..630) {
            self.record_rest(
                "getPayment",
                "GET",
                &format!("/v1/transfers/{id}/payment"),
                Value::Null,
            )
            .await;
            self.record_rest("getTransfer", "GET", &format!("/v1/transfers/{id}"), Value::Null)
                .await;
            self.record_rest(
                "getTransaction",
                "GET",
                &format!("/v1/transactions/{id}"),
                Value::Null,
            )
            .await;
        }
        for query in [
            json!({ "reference": "order", "limit": 3 }),
            json!({ "amount_min": "2", "limit": 3 }),
        ] {
            self.record_rest("queryPayments", "POST", "/v1/payments/query", query)
                .await;
        }
        for ledger in [978, 840, 826] {
            self.record_rest(
                "trialBalance",
                "GET",
                &format!("/v1/ledgers/{ledger}/trial-balance"),
                Value::Null,
            )
            .await;
            self.record_grpc(
                "trialBalance",
                client
                    .trial_balance(with_key(self.key, v1::TrialBalanceRequest { ledger }))
                    .await,
            );
        }
        for (name, path) in [
            ("listReconciliations", "/v1/reconciliations"),
            ("getReconciliation", "/v1/reconciliations/1"),
            ("listReconciliationBalances", "/v1/reconciliations/1/balances"),
            ("listReconciliationMatches", "/v1/reconciliations/1/matches"),
            ("listPeriods", "/v1/periods"),
            ("getPeriod", "/v1/periods/1"),
            ("getAccountingSettings", "/v1/accounting-settings"),
            ("listExchangeRates", "/v1/exchange-rates"),
            ("getCloseChecklist", "/v1/close-checklist?through=2020-01"),
            (
                "getFinancialReport",
                "/v1/financial-reports/balance-sheet?ledger=978&presentation=fiscal&prior=true",
            ),
            (
                "getFinancialReport",
                "/v1/financial-reports/balance-sheet?consolidated=true",
            ),
            (
                "getFinancialReport",
                "/v1/financial-reports/general-ledger?ledger=978&presentation=fiscal&author=true",
            ),
            ("getChartOfAccounts", "/v1/chart-of-accounts"),
            (
                "getFinancialReport",
                "/v1/financial-reports/trial-balance?ledger=978",
            ),
            ("getFinancialReport", "/v1/financial-reports/accounts?ledger=978"),
            (
                "getFinancialReport",
                "/v1/financial-reports/general-ledger?ledger=978",
            ),
        ] {
            self.record_rest(name, "GET", path, Value::Null).await;
        }
        self.record_rest("listLedgers", "GET", "/v1/ledgers", Value::Null)
            .await;
        self.record_grpc(
            "listLedgers",
            client
                .list_ledgers(with_key(self.key, v1::ListLedgersRequest {}))
                .await,
        );
        self.record_grpc(
            "status",
            client.status(with_key(self.key, v1::StatusRequest {})).await,
        );
        self.record_grpc(
            "getPlacement",
            client
                .placement(with_key(self.key, v1::PlacementRequest {}))
                .await,
        );
    }

    /// The operations on one account or one transfer at a time.
    async fn record_single_operations(&mut self) {
        self.record_rest("listTwinAccounts", "GET", "/v1/accounts/twins", Value::Null)
            .await;
        for id in [1, 53, 54, 55] {
            let (path, number) = (format!("/v1/accounts/{id}/number"), format!("N{id}"));
            self.record_rest(
                "setAccountNumber",
                "PUT",
                &path,
                json!({ "account_number": number }),
            )
            .await;
            let numbers = json!({ "numbers": [{ "account_number": number, "currency": "EUR" }] });
            self.record_rest(
                "lookupAccountNumbers",
                "POST",
                "/v1/accounts/numbers/lookup",
                numbers,
            )
            .await;
        }
        for query in ["customer", "customer 5", "53", "54", "55"] {
            for limit in [2, 3, 20] {
                let search = json!({ "query": query, "limit": limit });
                self.record_rest("searchAccounts", "POST", "/v1/accounts/search", search)
                    .await;
            }
        }
        for id in [1, 53, 54, 55] {
            let path = |rest: &str| format!("/v1/accounts/{id}/{rest}");
            self.record_rest("getBalanceSeries", "GET", &path("balances?points=2"), Value::Null)
                .await;
            self.record_pages("listHolds", &path("holds?limit=1"), Value::Null)
                .await;
            self.record_rest(
                "describeAccount",
                "PUT",
                &path("label"),
                json!({ "name": "Renamed" }),
            )
            .await;
            let labels = json!({ "accounts": [{ "id": id }] });
            self.record_rest("describeAccounts", "POST", "/v1/accounts/labels", labels)
                .await;
            let payment = transfer(0, 2, id, 1, Value::Null);
            self.record_rest("previewTransfer", "POST", "/v1/transfers/preview", payment)
                .await;
            let postings = [(2, "debit"), (id, "credit")].map(
                |(account, side)| json!({ "account_id": account, "ledger": 978, "side": side, "amount": 1 }),
            );
            let transaction = json!({ "code": 1, "postings": postings });
            self.record_rest(
                "previewTransaction",
                "POST",
                "/v1/transactions/preview",
                transaction,
            )
            .await;
        }
        for id in [900, HIDDEN_HOLD_ID, HIDDEN_FAILED_ID] {
            let payment = transfer(0, 1, 2, 5, Value::Null);
            self.record_rest("putTransfer", "PUT", &format!("/v1/transfers/{id}"), payment)
                .await;
        }
        for id in [900].into_iter().chain(100..103).chain(598..606) {
            for (operation, path, body) in [
                (
                    "refundTransfer",
                    format!("transfers/{id}/refunds"),
                    json!({ "id": 10_000 + id, "amount": 1 }),
                ),
                (
                    "reverseTransfer",
                    format!("transfers/{id}/reversal"),
                    json!({ "id": 20_000 + id }),
                ),
                (
                    "reverseTransaction",
                    format!("transactions/{id}/reversal"),
                    json!({ "id": 30_000 + id }),
                ),
                (
                    "captureTransaction",
                    format!("transactions/{id}/capture"),
                    json!({ "id": 40_000 + id }),
                ),
                (
                    "voidTransaction",
                    format!("transactions/{id}/void"),
                    json!({ "id": 50_000 + id }),
                ),
                (
                    "adjustTransaction",
                    format!("transactions/{id}/adjust"),
                    json!({ "id": 70_000 + id, "timeout": 60 }),
                ),
                (
                    "adjustTransfer",
                    format!("transfers/{id}/adjust"),
                    json!({ "id": 80_000 + id, "add_amount": 1 }),
                ),
                (
                    "captureTransfer",
                    format!("transfers/{id}/capture"),
                    json!({ "id": 90_000 + id, "amount": 1, "final": false }),
                ),
                (
                    "voidTransfer",
                    format!("transfers/{id}/void"),
                    json!({ "id": 100_000 + id }),
                ),
                (
                    "refundTransaction",
                    format!("transactions/{id}/refunds"),
                    json!({ "id": 60_000 + id }),
                ),
            ] {
                self.record_rest(operation, "POST", &format!("/v1/{path}"), body)
                    .await;
            }
        }
    }

    async fn record_feed(&mut self) {
        self.bank
            .book(
                &self.bank.root_key,
                &[transfer(LAST_TRANSFER_ID.into(), 1, 2, 1, Value::Null)],
            )
            .await;
        let mut feed = match self.bank.open_feed(self.key).await {
            Ok(feed) => feed,
            Err(status) => return self.record_grpc::<()>("feed", Err(status)),
        };
        let is_last = |entry: &v1::FeedEntry| matches!(&entry.body, Some(feed_entry::Body::Transfers(it)) if it.transfers[0].id == LAST_TRANSFER_ID);
        loop {
            let entries = feed.message().await.unwrap().unwrap().entries;
            self.record("feed over gRPC", &format!("{entries:?}"));
            if entries.iter().any(is_last) {
                return;
            }
        }
    }

    /// Like the feed, events reveal times and heights. Those are in their ids and cursors.
    async fn record_events(&mut self) {
        let status = self.bank.get(self.key, "/v1/events").await.status;
        self.record("listEvents", &status.to_string());
        if status == 200 {
            for event in super::events::existing(self.bank, self.key, "").await {
                self.record("listEvents", &format!("{} {}", event["type"], event["data"]));
            }
        }
    }

    /// Statements and receipts contain dates and random ids, so only their sizes are compared.
    async fn record_files(&mut self) {
        let (bank, mapping) = (self.bank, json!({ "mapping": payments::demo::MAPPING_TOML }));
        for id in [1, HIDDEN_PAYEE_ID] {
            let file = bank
                .get(self.key, &format!("/v1/accounts/{id}/statement?format=csv"))
                .await;
            self.record(
                "getStatement",
                &format!("{} {}", file.status, file.text().lines().count()),
            );
        }
        self.record_rest(
            "issueStatement",
            "POST",
            "/v1/accounts/1/statement/receipt",
            Value::Null,
        )
        .await;
        let path = "/v1/payment-mapping";
        bank.put(&bank.root_key, path, mapping.clone()).await.ok();
        self.record_rest("setPaymentMapping", "PUT", path, mapping).await;
        self.record_rest("getPaymentMapping", "GET", path, Value::Null)
            .await;
        self.record_rest("listPaymentFiles", "GET", "/v1/payment-files", Value::Null)
            .await;
        self.record_rest("getPaymentFile", "GET", "/v1/payment-files/1", Value::Null)
            .await;
        let bearer = format!("Bearer {}", self.key);
        let headers = [("content-type", "text/csv"), ("authorization", bearer.as_str())];
        for (operation, path) in [
            ("previewJournalFile", "/v1/journal-files/preview"),
            ("bookJournalFile", "/v1/journal-files"),
            ("planPaymentFile", "/v1/payment-files/plan"),
            ("uploadPaymentFile", "/v1/payment-files"),
        ] {
            let response = bank
                .server
                .send("POST", path, &headers, payments::demo::RENTS_CSV)
                .await;
            self.record(
                operation,
                &format!("{} {}", response.status, response.json()["counts"]),
            );
        }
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
    let specification: Value = serde_json::from_str(admin_api::openapi_json()).unwrap();
    let seed_count: u64 = std::env::var("SHANRAQ_SEEDS").map_or(10, |count| count.parse().unwrap());
    for seed in 0..seed_count {
        let scenario = &SCENARIOS[seed as usize % SCENARIOS.len()];
        let run_with = async |hidden_seed| {
            let (bank, key) = generate_ledger(scenario, seed, hidden_seed).await;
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
            assert_eq!(first_line, second_line, "seed {seed}");
        }
        assert_eq!(first_lines.len(), second_lines.len(), "seed {seed}");
    }
}
