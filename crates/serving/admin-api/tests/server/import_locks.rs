//! Import locks and batched queries, over gRPC.

use crate::support::Server;
use serde_json::json;
use tonic::{Code, Request};
use wire::v1::{self, ledger_client::LedgerClient};

#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_refused_unless_its_holder_has_its_locks() {
    let server = Server::start().await;
    let accounts = [1, 2].map(|id| json!({ "id": id, "ledger": 7, "code": 1 }));
    server
        .post("/v1/accounts", &json!({ "accounts": accounts }).to_string())
        .await
        .ok();
    let client = LedgerClient::connect(format!("http://{}", server.address))
        .await
        .unwrap();
    let lock = async |holder: u128, keys: &[u32]| {
        let request = v1::LockImportsRequest {
            holder: Some(holder.into()),
            keys: keys.to_vec(),
            renew: false,
        };
        client
            .clone()
            .lock_imports(request)
            .await
            .map(|reply| reply.into_inner().held)
            .map_err(|status| status.code())
    };
    let write = async |holder: u128, id: u128| {
        let transfer = ledger::Transfer {
            id: ledger::TransferId(id),
            debit_account_id: ledger::AccountId(1),
            credit_account_id: ledger::AccountId(2),
            amount: ledger::Amount(id),
            ledger: ledger::LedgerId(7),
            code: ledger::Code(1),
            ..Default::default()
        };
        let mut request = Request::new(v1::CreateTransfersRequest {
            transfers: vec![wire::convert::event_to_wire(&transfer)],
        });
        request
            .metadata_mut()
            .insert(wire::IMPORT_LOCK, holder.to_string().parse().unwrap());
        client
            .clone()
            .create_transfers(request)
            .await
            .map(drop)
            .map_err(|status| status.code())
    };
    assert_eq!(lock(1, &[5, 6]).await, Ok(true));
    assert_eq!(lock(2, &[6]).await, Ok(false));
    assert_eq!(
        (write(1, 1).await, write(2, 2).await),
        (Ok(()), Err(Code::Aborted))
    );
    assert_eq!((lock(1, &[]).await, lock(2, &[6]).await), (Ok(true), Ok(true)));
    assert_eq!(
        (write(1, 4).await, write(2, 8).await),
        (Err(Code::Aborted), Ok(()))
    );
    assert_eq!(server.get("/v1/accounts/2").await.ok()["credits_posted"], "9");
    assert_eq!(
        (lock(0, &[1]).await, lock(3, &[65_536]).await),
        (Err(Code::InvalidArgument), Err(Code::InvalidArgument))
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_of_queries_answers_the_leading_values_that_fit() {
    let server = Server::start().await;
    let accounts = [1, 2, 3].map(|id| json!({ "id": id, "ledger": 7, "code": 1 }));
    let transfers = (1..=2_003).map(|id| {
        let debtor = if id <= 2 { 1 } else { 2 };
        json!({ "id": id, "debit_account_id": debtor, "credit_account_id": 3, "amount": "1", "ledger": 7,
            "code": 1, "user_data_128": format!("{id}") })
    });
    for (path, body) in [
        ("/v1/accounts", json!({ "accounts": accounts })),
        (
            "/v1/transfers",
            json!({ "transfers": transfers.collect::<Vec<_>>() }),
        ),
    ] {
        server.post(path, &body.to_string()).await.ok();
    }
    let mut client = LedgerClient::connect(format!("http://{}", server.address))
        .await
        .unwrap();
    for (entry, expected) in [
        ("debtor:9,1,3", Ok((3, 2))),
        ("debtor:1,2,3", Ok((1, 2))),
        ("debtor:2,1", Ok((0, 0))),
        ("user_data_128:a,ffff,b", Ok((3, 2))),
        ("refunded:1,2", Ok((2, 0))),
        ("user_data_64:0", Err(Code::InvalidArgument)),
        ("amount:1", Err(Code::InvalidArgument)),
    ] {
        let mut request = Request::new(v1::QueryRequest::default());
        request
            .metadata_mut()
            .insert(wire::FOR_EACH, entry.parse().unwrap());
        let reply = client
            .query_transfers(request)
            .await
            .map_err(|status| status.code());
        let counts = reply.map(|reply| {
            let page = reply.into_inner();
            (page.next_page.parse::<usize>().unwrap(), page.transfers.len())
        });
        assert_eq!(counts, expected, "{entry}");
    }
    server.stop().await;
}
