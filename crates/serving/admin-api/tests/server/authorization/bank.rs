//! A node with authentication enabled and a few accounts, and clients for both protocols.

use crate::access::{create_service_account, enable_authentication, send_as};
use crate::support::{HttpResponse, Server};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Request, Streaming};
use wire::v1::ledger_client::LedgerClient;
use wire::v1::{self, submit_reply, submit_request};

/// A due time that no test reaches.
pub const FAR_FUTURE: &str = "2099-01-31T09:00:00Z";

pub struct Bank {
    pub server: Server,
    pub root_key: String,
}

/// A transfer in the ledger of its accounts: 978 for ids below 10, and 840 for the others. `extra_fields` adds or
/// replaces fields.
pub fn transfer(id: u128, debit: u128, credit: u128, amount: u128, extra_fields: Value) -> Value {
    let mut transfer = json!({ "id": id.to_string(), "debit_account_id": debit.to_string(), "credit_account_id": credit.to_string(),
        "amount": amount.to_string(), "ledger": if debit < 10 { 978 } else { 840 }, "code": 1 });
    transfer
        .as_object_mut()
        .unwrap()
        .extend(extra_fields.as_object().cloned().unwrap_or_default());
    transfer
}

pub fn wire_transfer(id: u64, debit: u64, credit: u64, amount: u64) -> v1::Transfer {
    v1::Transfer {
        id,
        debit_account_id: debit,
        credit_account_id: credit,
        amount,
        ledger: if debit < 10 { 978 } else { 840 },
        code: 1,
        ..Default::default()
    }
}

pub fn with_key<T>(key: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert("authorization", format!("Bearer {key}").parse().unwrap());
    request
}

impl Bank {
    pub async fn empty() -> Self {
        let server = Server::start().await;
        let root_key = enable_authentication(&server).await;
        Self { server, root_key }
    }

    /// With euro accounts 1 to 3 and dollar accounts 11 to 13. The owner of each is 100 plus its id.
    pub async fn with_accounts() -> Self {
        let bank = Self::empty().await;
        let accounts = [1, 2, 3, 11, 12, 13].map(|id| {
            json!({ "id": id.to_string(), "ledger": if id < 10 { 978 } else { 840 }, "code": 10, "user_data_128": (100 + id).to_string() })
        });
        bank.post(&bank.root_key, "/v1/accounts", json!({ "accounts": accounts }))
            .await
            .ok();
        bank
    }

    pub async fn get(&self, key: &str, path: &str) -> HttpResponse {
        send_as(&self.server, key, "GET", path, Value::Null).await
    }

    pub async fn post(&self, key: &str, path: &str, body: Value) -> HttpResponse {
        send_as(&self.server, key, "POST", path, body).await
    }

    pub async fn put(&self, key: &str, path: &str, body: Value) -> HttpResponse {
        send_as(&self.server, key, "PUT", path, body).await
    }

    /// Adds a service account and returns its key.
    pub async fn create_service_account(&self, name: &str, roles: &[&str]) -> String {
        create_service_account(&self.server, &self.root_key, name, roles).await
    }

    /// Issues a key as the administrator.
    pub async fn issue_key(&self, body: Value) -> String {
        self.post(&self.root_key, "/v1/access/keys", body).await.ok()["key"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    pub async fn try_set_policies(&self, key: &str, text: &str) -> HttpResponse {
        self.put(key, "/v1/access/policies", json!({ "policies": text }))
            .await
    }

    pub async fn set_policies(&self, text: &str) {
        self.try_set_policies(&self.root_key, text).await.ok();
    }

    /// Writes access changes directly to the node, as an earlier release could have.
    pub async fn apply_access_changes(&self, changes: Vec<access_state::Change>) {
        let actor = ledger::ActorId(self.server.node.access().requires_authentication().into());
        let request = node::Request {
            actor,
            body: node::RequestBody::ChangeAccess(changes),
            deadline: None,
        };
        let reply = self.server.node.submit_and_wait(request).await.unwrap();
        assert!(
            matches!(reply, node::Reply::Access(access_state::ChangeResult::Done)),
            "{reply:?}"
        );
    }

    /// The result of each transfer, or the HTTP status of a rejection.
    pub async fn book(&self, key: &str, transfers: &[Value]) -> String {
        result_names(
            &self
                .post(key, "/v1/transfers", json!({ "transfers": transfers }))
                .await,
        )
    }

    pub async fn credits_posted(&self, account: u32) -> u128 {
        self.get(&self.root_key, &format!("/v1/accounts/{account}"))
            .await
            .ok()["credits_posted"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap()
    }

    pub async fn grpc_client(&self) -> LedgerClient<Channel> {
        LedgerClient::connect(format!("http://{}", self.server.address))
            .await
            .unwrap()
    }

    pub async fn open_submit_stream(&self, key: &str) -> Result<SubmitStream, tonic::Status> {
        let (requests, receiver) = mpsc::channel(16);
        let replies = self
            .grpc_client()
            .await
            .submit(with_key(key, ReceiverStream::new(receiver)))
            .await?
            .into_inner();
        Ok(SubmitStream { requests, replies })
    }

    pub async fn open_feed(&self, key: &str) -> Result<Streaming<v1::FeedBlock>, tonic::Status> {
        let request = v1::FeedRequest {
            from_height: 1,
            resolved: true,
            metadata: true,
        };
        Ok(self
            .grpc_client()
            .await
            .feed(with_key(key, request))
            .await?
            .into_inner())
    }
}

/// The space-separated results of a response, or the HTTP status of a rejection.
pub fn result_names(response: &HttpResponse) -> String {
    if response.status != 200 {
        return response.status.to_string();
    }
    let response = response.json();
    let results = response["results"].as_array().unwrap().iter();
    results
        .map(|it| it["result"].as_str().unwrap())
        .collect::<Vec<_>>()
        .join(" ")
}

/// An open Submit stream.
pub struct SubmitStream {
    requests: mpsc::Sender<v1::SubmitRequest>,
    replies: Streaming<v1::SubmitReply>,
}

impl SubmitStream {
    pub async fn send(&self, body: submit_request::Body) {
        self.requests
            .send(v1::SubmitRequest {
                body: Some(body),
                ..Default::default()
            })
            .await
            .unwrap();
    }

    pub async fn send_transfer(&self, transfer: v1::Transfer) {
        self.send(submit_request::Body::Transfers(v1::CreateTransfersRequest {
            transfers: vec![transfer],
        }))
        .await;
    }

    pub async fn next_reply(&mut self) -> submit_reply::Body {
        self.replies.message().await.unwrap().unwrap().body.unwrap()
    }

    /// The result of the next reply's transfer, or the code of its failure.
    pub async fn next_outcome(&mut self) -> String {
        match self.next_reply().await {
            submit_reply::Body::Transfers(reply) => format!("{:?}", reply.results[0].result()),
            submit_reply::Body::Failure(failure) => failure.code,
            other => panic!("{other:?}"),
        }
    }

    pub async fn book(&mut self, transfer: v1::Transfer) -> String {
        self.send_transfer(transfer).await;
        self.next_outcome().await
    }
}
