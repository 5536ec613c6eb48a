//! The most expensive call of each gRPC method.

use super::inputs::{Inputs, LEDGER, PAYER, longest_metadata};
use harness::client::Client;
use harness::node::Node;
use std::ops::Range;
use tonic::{Code, Request, Status};
use wire::v1::ledger_client::LedgerClient;
use wire::v1::{self, posting::Side, submit_reply, submit_request};

fn lookup(ids: Range<u128>) -> v1::LookupRequest {
    v1::LookupRequest {
        ids: ids.map(Into::into).collect(),
    }
}

fn transfers(inputs: &Inputs) -> v1::CreateTransfersRequest {
    let transfer = v1::Transfer {
        debit_account_id: PAYER as u64,
        credit_account_id: inputs.payees().start as u64,
        amount: 1,
        ledger: LEDGER,
        code: 2,
        metadata_json: longest_metadata().to_string(),
        ..Default::default()
    };
    v1::CreateTransfersRequest {
        transfers: inputs
            .new_ids(inputs.long_items())
            .map(|id| v1::Transfer {
                id: id as u64,
                ..transfer.clone()
            })
            .collect(),
    }
}

fn accounts(inputs: &Inputs) -> v1::CreateAccountsRequest {
    let account = v1::Account {
        ledger: LEDGER,
        code: 1,
        metadata_json: longest_metadata().to_string(),
        ..Default::default()
    };
    v1::CreateAccountsRequest {
        accounts: inputs
            .new_ids(inputs.long_items())
            .map(|id| v1::Account {
                id: id as u64,
                ..account.clone()
            })
            .collect(),
    }
}

fn payout(inputs: &Inputs) -> v1::CreateTransactionRequest {
    let posting = |account: u128, side: Side, amount: usize| v1::Posting {
        account_id: Some(account.into()),
        side: side.into(),
        amount: Some((amount as u128).into()),
        ledger: LEDGER,
    };
    let postings = inputs
        .payees()
        .map(|id| posting(id, Side::Credit, 1))
        .chain([posting(PAYER, Side::Debit, inputs.items - 1)]);
    v1::CreateTransactionRequest {
        id: Some(inputs.new_ids(1).start.into()),
        code: 3,
        postings: postings.collect(),
        metadata_json: longest_metadata().to_string(),
        ..Default::default()
    }
}

fn submission(sequence: u64, transfers: v1::CreateTransfersRequest) -> v1::SubmitRequest {
    v1::SubmitRequest {
        sequence,
        body: Some(submit_request::Body::Transfers(transfers)),
        ..Default::default()
    }
}

#[tokio::main(flavor = "current_thread")]
pub async fn call(caller: &Client, inputs: &Inputs, method: &str) -> Result<(), Status> {
    let key = std::fs::read_to_string(caller.key_file().unwrap()).unwrap();
    let channel = tonic::transport::Endpoint::new(format!("http://{}", caller.address))
        .unwrap()
        .connect_lazy();
    let authorize = |mut request: Request<()>| {
        request
            .metadata_mut()
            .insert("authorization", format!("Bearer {}", key.trim()).parse().unwrap());
        request.set_timeout(super::operations::TIMEOUT);
        Ok(request)
    };
    let mut client = LedgerClient::with_interceptor(channel, authorize).max_decoding_message_size(usize::MAX);
    let limit = inputs.items as u32;
    let query = v1::QueryRequest {
        limit,
        ledger: LEDGER,
        ..Default::default()
    };
    match method {
        "CreateAccounts" => client.create_accounts(accounts(inputs)).await.map(drop),
        "CreateTransfers" => client.create_transfers(transfers(inputs)).await.map(drop),
        "CreateTransaction" => client.create_transaction(payout(inputs)).await.map(drop),
        "CancelTransfers" => client
            .cancel_transfers(v1::CancelTransfersRequest {
                ids: lookup(inputs.transfers()).ids,
            })
            .await
            .map(drop),
        "LockImports" => client
            .lock_imports(v1::LockImportsRequest {
                holder: Some(1.into()),
                keys: vec![1; inputs.items],
                renew: false,
            })
            .await
            .map(drop),
        "DescribeLedger" => {
            let description = Some(v1::LedgerDescription {
                ledger: 5,
                name: "Points".to_owned(),
                ..Default::default()
            });
            client
                .describe_ledger(v1::DescribeLedgerRequest { description })
                .await
                .map(drop)
        }
        "LookupAccounts" => client.lookup_accounts(lookup(inputs.payees())).await.map(drop),
        "AccountingDates" => client
            .accounting_dates(lookup(inputs.transfers()))
            .await
            .map(drop),
        "LookupTransfers" => client
            .lookup_transfers(lookup(inputs.transfers()))
            .await
            .map(drop),
        "TransferStates" => client.transfer_states(lookup(inputs.scheduled())).await.map(drop),
        "ScheduledTransfers" => client
            .scheduled_transfers(v1::ScheduledTransfersRequest {
                limit,
                ..Default::default()
            })
            .await
            .map(drop),
        "QueryAccounts" => client.query_accounts(query).await.map(drop),
        "QueryTransfers" => client.query_transfers(query).await.map(drop),
        "AccountBalance" => client
            .account_balance(v1::AccountBalanceRequest {
                account_id: Some(PAYER.into()),
                ..Default::default()
            })
            .await
            .map(drop),
        "TrialBalance" => client
            .trial_balance(v1::TrialBalanceRequest { ledger: LEDGER })
            .await
            .map(drop),
        "ListLedgers" => client.list_ledgers(v1::ListLedgersRequest {}).await.map(drop),
        "Placement" => client.placement(v1::PlacementRequest {}).await.map(drop),
        "Status" => client.status(v1::StatusRequest {}).await.map(drop),
        "Submit" => {
            let requests = [1, 2].map(|sequence| submission(sequence, transfers(inputs)));
            let mut replies = client.submit(tokio_stream::iter(requests)).await?.into_inner();
            while let Some(reply) = replies.message().await? {
                if let Some(submit_reply::Body::Failure(it)) = reply.body {
                    return Err(Status::new(Code::from(it.grpc_code as i32), it.message));
                }
            }
            Ok(())
        }
        "Feed" => {
            let mut blocks = client
                .feed(v1::FeedRequest {
                    from_height: 1,
                    resolved: true,
                    metadata: true,
                })
                .await?
                .into_inner();
            let is_large = |entry: &v1::FeedEntry| matches!(&entry.body, Some(v1::feed_entry::Body::Transfers(it)) if it.transfers.len() >= inputs.long_items());
            while !blocks.message().await?.unwrap().entries.iter().any(is_large) {}
            Ok(())
        }
        _ => panic!("add the most expensive call of {method} to this test"),
    }
}

#[tokio::test]
async fn items_are_counted_before_they_are_decoded() {
    let node = Node::temporary();
    let mut client = LedgerClient::connect(format!("http://{}", node.address))
        .await
        .unwrap();
    let empty = |count| v1::CreateTransfersRequest {
        transfers: vec![v1::Transfer::default(); count],
    };
    let before_mib = super::take_peak_mib(&node);
    let status = client.create_transfers(empty(1_000_000)).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument);

    let requests = [submission(7, empty(1_000_000)), submission(8, empty(8_190))];
    let mut replies = client
        .submit(tokio_stream::iter(requests))
        .await
        .unwrap()
        .into_inner();
    let refused = replies.message().await.unwrap().unwrap();
    assert!(
        matches!((refused.sequence, refused.body), (7, Some(submit_reply::Body::Failure(it))) if it.field == "transfers")
    );
    let accepted = replies.message().await.unwrap().unwrap();
    assert!(matches!(
        (accepted.sequence, accepted.body),
        (8, Some(submit_reply::Body::Transfers(_)))
    ));
    assert!(super::take_peak_mib(&node) < before_mib + 100);
}
