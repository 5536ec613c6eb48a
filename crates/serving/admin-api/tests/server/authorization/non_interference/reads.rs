//! The lookups, lists, feeds and files that the user reads.

use super::{HIDDEN_PAYEE_ID, LAST_TRANSFER_ID, Transcript};
use crate::authorization::bank::{transfer, with_key};
use serde_json::{Value, json};
use wire::v1::{self, feed_entry};

impl Transcript<'_> {
    pub(super) async fn record_reads(&mut self) {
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

    pub(super) async fn record_feed(&mut self) {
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
    pub(super) async fn record_events(&mut self) {
        let status = self.bank.get(self.key, "/v1/events").await.status;
        self.record("listEvents", &status.to_string());
        if status == 200 {
            for event in crate::authorization::events::existing(self.bank, self.key, "").await {
                self.record("listEvents", &format!("{} {}", event["type"], event["data"]));
            }
        }
    }

    /// Statements and receipts contain dates and random ids, so only their sizes are compared.
    pub(super) async fn record_files(&mut self) {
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
}
