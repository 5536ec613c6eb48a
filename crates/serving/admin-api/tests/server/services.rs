//! The services that every gRPC server is expected to have: health and reflection.

use crate::connections::start_member;
use crate::support::Server;
use node::{MemberAddress, WriterLocation};
use std::collections::BTreeSet;
use tokio_stream::StreamExt;
use tonic::Code;
use tonic::transport::Channel;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1::{ServerReflectionRequest, ServerReflectionResponse};

async fn channel(server: &Server) -> Channel {
    let endpoint = Channel::from_shared(format!("http://{}", server.address)).unwrap();
    endpoint.connect().await.unwrap()
}

fn check_request(service: &str) -> HealthCheckRequest {
    HealthCheckRequest {
        service: service.to_owned(),
    }
}

async fn check_health(health: &mut HealthClient<Channel>, service: &str) -> Result<ServingStatus, Code> {
    let response = health.check(check_request(service)).await;
    response
        .map(|response| response.get_ref().status())
        .map_err(|status| status.code())
}

#[tokio::test(flavor = "multi_thread")]
async fn health_follows_readiness_and_unknown_services_have_none() {
    let server = Server::start().await;
    let mut health = HealthClient::new(channel(&server).await);
    for known_service in ["", "shanraq.v1.Ledger"] {
        assert_eq!(
            check_health(&mut health, known_service).await,
            Ok(ServingStatus::Serving)
        );
    }
    assert_eq!(
        check_health(&mut health, "shanraq.v9.Ledger").await,
        Err(Code::NotFound)
    );
    let mut statuses = health.watch(check_request("")).await.unwrap().into_inner();
    let mut next_status = async || {
        statuses
            .message()
            .await
            .unwrap()
            .as_ref()
            .map(HealthCheckResponse::status)
    };
    assert_eq!(next_status().await, Some(ServingStatus::Serving));

    let node = server.node.clone();
    tokio::task::spawn_blocking(move || node.stop()).await.unwrap();
    assert_eq!(server.get("/readyz").await.status, 503);
    assert_eq!(check_health(&mut health, "").await, Ok(ServingStatus::NotServing));
    assert_eq!(next_status().await, Some(ServingStatus::NotServing));
    server.stop().await;
    assert_eq!(next_status().await, None, "a stop ends the stream");
}

fn reflection_request(request: MessageRequest) -> ServerReflectionRequest {
    ServerReflectionRequest {
        host: String::new(),
        message_request: Some(request),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reflection_lists_the_client_services_and_ends_when_the_node_stops() {
    let server = Server::start().await;
    let mut reflection = ServerReflectionClient::new(channel(&server).await);
    let requests = [
        reflection_request(MessageRequest::ListServices(String::new())),
        reflection_request(MessageRequest::FileContainingSymbol(
            "shanraq.v1.Ledger".to_owned(),
        )),
    ];
    // Like a long-running tool, keep the stream open until the node stops.
    let requests = tokio_stream::iter(requests).chain(tokio_stream::pending());
    let responses = reflection.server_reflection_info(requests).await.unwrap();
    let mut responses = responses.into_inner();
    let mut next_response = async || {
        let response: Option<ServerReflectionResponse> = responses.message().await.unwrap();
        response.and_then(|response| response.message_response)
    };
    let Some(MessageResponse::ListServicesResponse(list)) = next_response().await else {
        panic!("expected a list of services")
    };
    let services: BTreeSet<&str> = list.service.iter().map(|service| service.name.as_str()).collect();
    let expected = [
        "grpc.health.v1.Health",
        "grpc.reflection.v1.ServerReflection",
        "shanraq.v1.Ledger",
    ];
    assert_eq!(services, BTreeSet::from(expected));
    let Some(MessageResponse::FileDescriptorResponse(file)) = next_response().await else {
        panic!("expected a file descriptor")
    };
    assert_eq!(file.file_descriptor_proto.len(), 1);
    server.stop().await;
    assert_eq!(next_response().await, None);
}

/// Every member serves health and reflection itself: nothing is forwarded or rejected.
#[tokio::test(flavor = "multi_thread")]
async fn members_serve_health_and_reflection_locally_wherever_the_writer_is() {
    let unreachable_writer = WriterLocation::Remote(MemberAddress {
        name: "writer".to_owned(),
        api: "127.0.0.1:1".to_owned(),
        peer: None,
    });
    for (location, expected) in [
        (unreachable_writer, ServingStatus::Serving),
        (WriterLocation::NoWriter, ServingStatus::NotServing),
        (WriterLocation::Local, ServingStatus::Serving),
    ] {
        let member = start_member(location.clone()).await;
        let channel = channel(&member).await;
        let mut health = HealthClient::new(channel.clone());
        assert_eq!(check_health(&mut health, "").await, Ok(expected), "{location:?}");
        let is_ready = member.get("/readyz").await.status == 200;
        assert_eq!(is_ready, expected == ServingStatus::Serving, "{location:?}");
        let request = reflection_request(MessageRequest::ListServices(String::new()));
        let mut reflection = ServerReflectionClient::new(channel);
        let responses = reflection
            .server_reflection_info(tokio_stream::iter([request]))
            .await;
        let response = responses.unwrap().into_inner().message().await.unwrap();
        assert!(response.is_some(), "{location:?}");
    }
}
