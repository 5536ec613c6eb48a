//! What a member forwards to the writer, and when forwarded headers are trusted, against real nodes.

use crate::connections::{member_proof, start_member_with_listener};
use crate::support::Server;
use axum::body::Body;
use axum::http::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use node::{MemberAddress, WriterLocation};
use std::convert::Infallible;
use std::net::SocketAddr;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use wire::v1::FeedRequest;
use wire::v1::ledger_client::LedgerClient;

const TRACEPARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
const JSON: (&str, &str) = ("content-type", "application/json");

/// A stub writer that reports the headers it receives and returns empty responses.
async fn start_stub_writer() -> (SocketAddr, mpsc::UnboundedReceiver<HeaderMap>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, received) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let sender = sender.clone();
            let service = tower::service_fn(move |request: Request<_>| {
                let _: Result<(), _> = sender.send(request.headers().clone());
                async { Ok::<_, Infallible>(Response::new(Body::empty())) }
            });
            tokio::spawn(async move {
                let builder = Builder::new(TokioExecutor::new());
                let service = TowerToHyperService::new(service);
                builder.serve_connection(TokioIo::new(stream), service).await.ok();
            });
        }
    });
    (address, received)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_writer_receives_the_caller_and_trace_at_its_member_listener() {
    let (writer, mut received) = start_stub_writer().await;
    let unreachable = "127.0.0.1:1".to_owned();
    for has_listener in [true, false] {
        let location = WriterLocation::Remote(MemberAddress {
            name: "writer".to_owned(),
            api: match has_listener {
                true => unreachable.clone(),
                false => writer.to_string(),
            },
            peer: has_listener.then(|| writer.to_string()),
        });
        let (follower, _) = start_member_with_listener(location).await;
        for (method, target) in [("GET", "/v1/accounts/1"), ("POST", "/v1/accounts")] {
            let claimed_headers = [JSON, ("shanraq-actor", "7"), ("traceparent", TRACEPARENT)];
            assert_eq!(
                follower
                    .send(method, target, &claimed_headers, b"{}")
                    .await
                    .status,
                200
            );
            let headers = received.recv().await.unwrap();
            let header = |name: &str| headers.get(name).map(|value| value.to_str().unwrap());
            assert_eq!(header("shanraq-actor"), Some("0"), "{method}");
            assert!(
                header("shanraq-member").is_some(),
                "{method}: the member proof must be present"
            );
            assert_eq!(header("shanraq-forwarded-by"), Some("member"), "{method}");
            assert_eq!(header("traceparent"), Some(TRACEPARENT), "{method}");
        }
        // A node's own request is not forwarded as that of an anonymous client.
        let proof = &storage::member_proofs(follower.node.keys())[0];
        let member_headers = [("shanraq-member", proof.as_str())];
        follower.send("GET", "/v1/accounts/1", &member_headers, b"").await;
        assert!(!received.recv().await.unwrap().contains_key("shanraq-actor"));
        follower.send("GET", "/v1/accounts/1", &[], b"").await;
        let generated_traceparent = received.recv().await.unwrap()["traceparent"].clone();
        assert_eq!(
            generated_traceparent.to_str().unwrap().len(),
            TRACEPARENT.len(),
            "{generated_traceparent:?}"
        );
    }
}

/// The actors that created the accounts, according to the feed.
async fn account_creators(node: &Server) -> Vec<u128> {
    let mut client = LedgerClient::connect(format!("http://{}", node.address))
        .await
        .unwrap();
    let mut feed = client
        .feed(FeedRequest {
            from_height: 1,
            ..FeedRequest::default()
        })
        .await
        .unwrap()
        .into_inner();
    let mut creators = Vec::new();
    while creators.len() < 3 {
        let block = feed.message().await.unwrap().unwrap();
        let entries = block.entries.into_iter();
        let account_entries =
            entries.filter(|entry| matches!(entry.body, Some(wire::v1::feed_entry::Body::Accounts(_))));
        creators.extend(account_entries.map(|entry| u128::from(entry.actor.unwrap())));
    }
    creators
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_caller_is_trusted_only_with_a_proof_of_the_data_keys() {
    let (mut writer, members_address) = start_member_with_listener(WriterLocation::Local).await;
    let api_address = writer.address;
    // An earlier release could add a user before the first administrator.
    let add_user = access_state::Change::AddActor {
        name: "somebody".to_owned(),
        kind: access_state::ActorKind::Program,
        roles: [].into(),
        attributes: [].into(),
    };
    let request = node::Request {
        actor: ledger::ActorId(0),
        body: node::RequestBody::ChangeAccess(vec![add_user]),
        deadline: None,
    };
    writer.node.submit_and_wait(request).await.unwrap();
    let proof = member_proof(&writer);
    for (id, address, proof) in [
        (1, api_address, ""),
        (2, members_address, ""),
        (3, members_address, &proof),
    ] {
        writer.address = address;
        let headers = [JSON, ("shanraq-actor", "1"), (connect::MEMBER_HEADER, proof)];
        let account = format!(r#"{{"accounts":[{{"id":{id},"ledger":7,"code":1}}]}}"#);
        writer
            .send("POST", "/v1/accounts", &headers, account.as_bytes())
            .await
            .ok();
    }
    assert_eq!(account_creators(&writer).await, [0, 0, 1]);
    let malformed = [("shanraq-actor", "me"), (connect::MEMBER_HEADER, &proof)];
    let response = writer.send("GET", "/v1/accounts/1", &malformed, b"").await;
    assert_eq!(response.problem(400)["header"], "shanraq-actor");
    writer
        .send("GET", "/v1/accounts/1", &malformed[..1], b"")
        .await
        .ok();
}
