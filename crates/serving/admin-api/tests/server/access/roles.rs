//! Which operations each built-in role may call.

use super::{create_service_account, enable_authentication, operation_id_of, send_as};
use crate::support::Server;
use serde_json::{Value, json};
use tonic::{Code, Request};
use wire::v1::LookupRequest;

/// The permissions of each built-in role, restated independently of the policies.
const ROLE_PERMISSIONS: [(&str, &[&str]); 9] = [
    ("viewer", &["read_books"]),
    ("teller", &["read_books", "post", "manage_webhooks"]),
    (
        "accountant",
        &[
            "read_books",
            "post",
            "manage_accounts",
            "close_books",
            "manage_webhooks",
        ],
    ),
    (
        "compliance_officer",
        &[
            "read_books",
            "compliance",
            "close_books",
            "privacy",
            "read_controls",
        ],
    ),
    ("approver", &["read_books", "review", "approve"]),
    ("operator", &["watch", "operate", "manage_webhooks", "replay"]),
    (
        "security_officer",
        &[
            "watch",
            "read_access",
            "manage_access",
            "review",
            "read_audit",
            "read_controls",
        ],
    ),
    (
        "auditor",
        &[
            "read_books",
            "watch",
            "read_access",
            "review",
            "read_audit",
            "read_controls",
            "getScreening",
            "listLimits",
            "listFreezes",
            "getMonitoringRules",
            "listComplianceCases",
            "getComplianceCase",
            "listClearances",
            "getPrivacy",
            "listErasures",
            "listWebhooks",
            "getWebhook",
        ],
    ),
    (
        "administrator",
        &[
            "read_books",
            "replay",
            "post",
            "manage_accounts",
            "manage_webhooks",
            "watch",
            "operate",
            "read_access",
            "manage_access",
            "review",
            "approve",
            "read_audit",
            "compliance",
            "close_books",
            "privacy",
            "read_controls",
        ],
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn each_role_can_call_exactly_its_rest_operations() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let document: Value = serde_json::from_str(admin_api::openapi_json()).unwrap();
    let mut keys = Vec::new();
    for (role, permissions) in ROLE_PERMISSIONS {
        let key = create_service_account(&server, &root_key, &role.replace('_', "-"), &[role]).await;
        keys.push((role, permissions, key));
    }
    let (mut sent_count, mut denied_count) = (0, 0);
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let permission = operation["x-permission"].as_str().unwrap();
            let target = path
                .replace("{id}", "1")
                .replace("{ledger}", "1")
                .replace("{cutoff}", "1")
                .replace("{source}", "un")
                .replace("{name}", "nobody");
            for (role, permissions, key) in &keys {
                let response = send_as(
                    &server,
                    key,
                    &method.to_uppercase(),
                    &target,
                    json!({ "unknown": 1 }),
                )
                .await;
                let is_allowed = matches!(permission, "nothing" | "own_access")
                    || permissions.iter().any(|name| operation["operationId"] == *name)
                    || permissions.contains(&permission)
                        && (!matches!(
                            operation["operationId"].as_str(),
                            Some("proveTransfer" | "getMappingHistory")
                        ) || permissions.contains(&"read_books"));
                assert_eq!(
                    response.status != 403,
                    is_allowed,
                    "{role}: {method} {path}: {}",
                    response.text()
                );
                assert_ne!(
                    (response.status, permission == "nothing"),
                    (401, false),
                    "{role}: {method} {path}"
                );
                sent_count += 1;
                denied_count += u32::from(!is_allowed);
            }
        }
    }
    assert!(
        sent_count > 8 * 35 && denied_count > 100,
        "{sent_count} {denied_count}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_role_can_call_exactly_its_grpc_methods() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let proto_source = include_str!("../../../../../shanraq-wire/proto/shanraq/v1/ledger.proto");
    let methods = proto_source
        .lines()
        .filter_map(|line| line.trim().strip_prefix("rpc ")?.split('(').next());
    let methods: Vec<&str> = methods.collect();
    let actions = admin_api::policy_actions();
    let channel = tonic::transport::Endpoint::from_shared(format!("http://{}", server.address)).unwrap();
    let mut client = tonic::client::Grpc::new(channel.connect().await.unwrap());
    for (role, permissions) in ROLE_PERMISSIONS {
        let key = create_service_account(&server, &root_key, &role.replace('_', "-"), &[role]).await;
        for method in &methods {
            let operation = operation_id_of(method);
            let permission = actions
                .iter()
                .find(|action| action.name == operation)
                .unwrap()
                .permission;
            let mut request = Request::new(tokio_stream::empty());
            request
                .metadata_mut()
                .insert("authorization", format!("Bearer {key}").parse().unwrap());
            client.ready().await.unwrap();
            let path = format!("/shanraq.v1.Ledger/{method}").parse().unwrap();
            let codec = tonic_prost::ProstCodec::<LookupRequest, LookupRequest>::default();
            let response = client.streaming(request, path, codec).await;
            // An authorized caller gets either an empty-request error or no error.
            let is_denied = response.is_err_and(|status| status.code() == Code::PermissionDenied);
            let is_allowed = permission == "nothing" || permissions.contains(&permission);
            assert_eq!(!is_denied, is_allowed, "{role}: {method}");
        }
    }
}
