//! The batches and single operations that the user writes.

use super::{HIDDEN_FAILED_ID, HIDDEN_HOLD_ID, HIDDEN_PAYEE_ID, Transcript};
use crate::authorization::bank::{transfer, wire_transfer, with_key};
use serde_json::{Value, json};
use wire::v1::{self, submit_request};

impl Transcript<'_> {
    pub(super) async fn record_writes(&mut self) {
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

    /// The operations on one account or one transfer at a time.
    pub(super) async fn record_single_operations(&mut self) {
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
        for owner in [2, 53, 54, 55] {
            let path = |rest: &str| format!("/v1/customers/{owner}/{rest}");
            self.record_rest("getCustomerTotals", "GET", &path("totals"), Value::Null)
                .await;
            let moved = json!({ "address": "Galway" });
            self.record_rest("correctCustomer", "POST", &path("corrections"), moved)
                .await;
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
            let moved = json!({ "address": "Cork" });
            self.record_rest("correctAccount", "POST", &path("corrections"), moved)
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
}
