//! Metadata that is valid JSON, but cannot be decoded.

use crate::authorization::bank::{result_names, wire_transfer};
use crate::support::Server;
use ledger::{Account, AccountId, ActorId, EventMetadata, Events, LedgerId};
use node::{Request, RequestBody};
use wire::v1::{self, ledger_client::LedgerClient};

const UNREADABLE: [&str; 4] = [
    r#"{"note":"\ud83c"}"#,
    r#"{"\udf81":1}"#,
    r#"{"rate":1e999}"#,
    r#"{"$serde_json::private::RawValue":1}"#,
];
const ACCOUNTS: &str =
    r#"{"accounts":[{"id":1,"ledger":978,"code":1},{"id":2,"ledger":978,"code":1,"metadata":@}]}"#;
const TRANSFER: &str =
    r#"{"id":7,"debit_account_id":1,"credit_account_id":2,"amount":5,"ledger":978,"code":1,"metadata":@}"#;
const TRANSACTION: &str = r#"{"id":8,"code":1,"metadata":@,"postings":[
    {"account_id":1,"ledger":978,"side":"debit","amount":5},{"account_id":2,"ledger":978,"side":"credit","amount":5}]}"#;

fn batch() -> String {
    format!(r#"{{"transfers":[{TRANSFER}]}}"#)
}

#[tokio::test(flavor = "multi_thread")]
async fn new_unreadable_metadata_is_refused_by_its_field() {
    let server = Server::start().await;
    server
        .post("/v1/accounts", &ACCOUNTS.replace('@', "{}"))
        .await
        .ok();
    server
        .post("/v1/transfers", &batch().replace('@', "{}").replace(":7,", ":6,"))
        .await
        .ok();
    let mut client = LedgerClient::connect(format!("http://{}", server.address))
        .await
        .unwrap();
    for json in UNREADABLE {
        for (path, body, pointer) in [
            (
                "/v1/accounts",
                ACCOUNTS.replace(":2,", ":3,"),
                "/accounts/1/metadata",
            ),
            ("/v1/transfers", batch(), "/transfers/0/metadata"),
            ("/v1/transfers/preview", TRANSFER.to_owned(), "/metadata"),
            ("/v1/transactions", TRANSACTION.to_owned(), "/metadata"),
            (
                "/v1/transfers/6/refunds",
                r#"{"id":9,"amount":1,"metadata":@}"#.to_owned(),
                "/metadata",
            ),
        ] {
            let problem = server.post(path, &body.replace('@', json)).await.problem(400);
            assert_eq!(problem["pointer"], pointer, "{path} {json}");
        }
        let transfers = vec![v1::Transfer {
            metadata_json: json.to_owned(),
            ..wire_transfer(7, 1, 2, 5)
        }];
        let refused = client
            .create_transfers(v1::CreateTransfersRequest { transfers })
            .await;
        assert_eq!(refused.unwrap_err().code(), tonic::Code::InvalidArgument);
    }
}

fn with_metadata<E>(server: &Server, events: Vec<E>, json: &str) -> Events<E> {
    let (index, sealed) = (
        events.len() as u32 - 1,
        server.node.encrypt_metadata(json.as_bytes()),
    );
    Events {
        events,
        metadata: vec![EventMetadata { index, sealed }],
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_unreadable_metadata_can_be_read_and_retried() {
    for json in UNREADABLE {
        let server = Server::start().await;
        let transfer = wire::convert::transfer_from_wire(&wire_transfer(7, 1, 2, 5)).unwrap();
        let accounts = [1, 2].map(|id| Account {
            id: AccountId(id),
            ledger: LedgerId(978),
            code: transfer.code,
            ..Account::default()
        });
        for body in [
            RequestBody::CreateAccounts(with_metadata(&server, accounts.to_vec(), json)),
            RequestBody::CreateTransfers(with_metadata(&server, vec![transfer], json)),
        ] {
            let request = Request {
                actor: ActorId(0),
                body,
                deadline: None,
            };
            server.node.submit_and_wait(request).await.unwrap();
        }
        for path in ["/v1/accounts/2", "/v1/transfers/7"] {
            assert!(
                server.get(path).await.ok()["metadata"].is_object(),
                "{path} {json}"
            );
        }
        let retried = server.post("/v1/accounts", &ACCOUNTS.replace('@', json)).await;
        assert_eq!(retried.ok()["results"][1]["result"], "exists");
        let retried = server.post("/v1/transfers", &batch().replace('@', json)).await;
        assert_eq!(result_names(&retried), "exists");
    }
}
