//! Assembles the operations of all areas.

use crate::{
    access, approvals, audit, cases, compliance, diagnostics, incidents, login, monitoring, openapi,
    payment_files, privacy, recovery, regions, reports, shards, statements, status, webhooks,
};
use api::Api;
use api::operations::RequiredNode::AnyNode;
use api::operations::{Operation, RequiredShard, RestBinding};
use api::rest::endpoint::{Endpoint, ResponseKind};
use api::rest::input::Input;
use api::rest::reply::{RestResult, Untyped, with_content_type};
use api::service::call::Call;
use api::service::state::ApiState;
use gateway::{Action, Permission};
use std::sync::LazyLock;

const AREAS: &[fn() -> Vec<Endpoint>] = &[
    statements::endpoints,
    payment_files::endpoints,
    webhooks::endpoints,
    status::endpoints,
    monitoring::endpoints,
    regions::endpoints,
    shards::endpoints,
    diagnostics::endpoints,
    incidents::endpoints,
    access::endpoints,
    access::explain::endpoints,
    login::endpoints,
    login::passkeys::endpoints,
    login::page::endpoints,
    login::sign_on::endpoints,
    login::issuers::endpoints,
    access::review::endpoints,
    approvals::endpoints,
    cases::endpoints,
    audit::endpoints,
    audit::log::endpoints,
    compliance::screening::endpoints,
    compliance::limits::endpoints,
    compliance::freezes::endpoints,
    compliance::overdrafts::endpoints,
    compliance::customers::endpoints,
    crate::versions::endpoints,
    compliance::monitoring::endpoints,
    compliance::cases::endpoints,
    compliance::clearances::endpoints,
    compliance::report::endpoints,
    compliance::reconciliation::endpoints,
    compliance::periods::endpoints,
    compliance::time_zone::endpoints,
    reports::endpoints,
    reports::settings::endpoints,
    reports::journal_files::endpoints,
    recovery::endpoints,
    privacy::endpoints,
    privacy::persons::endpoints,
    endpoints,
];

/// All that a node serves.
#[must_use]
pub fn complete_api() -> &'static Api {
    static API: LazyLock<Api> = LazyLock::new(|| {
        Api::new(
            AREAS.iter().flat_map(|area| area()).collect(),
            webhook_delivery::deliver_webhooks,
        )
    });
    &API
}

/// Every operation, as authorization sees it.
#[must_use]
pub fn actions() -> Vec<&'static Action> {
    complete_api().operations.actions()
}

/// Every operation, as policies see it.
#[must_use]
pub fn policy_actions() -> Vec<policy::Action> {
    actions().into_iter().map(Action::to_policy_action).collect()
}

/// The OpenAPI 3.1 specification, as served at `/openapi.json`.
#[must_use]
pub fn openapi_json() -> &'static str {
    static TEXT: LazyLock<String> =
        LazyLock::new(|| openapi::document(&complete_api().endpoints).to_string());
    &TEXT
}

#[rustfmt::skip]
fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(AnyNode, Permission::Nothing, "openapi", "Get this document.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("GET", "/openapi.json"))
            .untyped_handler(ResponseKind::AnyObject("An OpenAPI document."), openapi),
    ]
}

async fn openapi(_: ApiState, _: Call, _: Input) -> RestResult<Untyped> {
    Ok(with_content_type(openapi_json().into(), "application/json"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::operations::RequiredNode::{self, Reader, Writer};
    use api::operations::{LEDGER_SERVICE_PREFIX, required_node};
    use axum::http::Method;
    use gateway::Permission::{CloseBooks, ManageAccess, ManageAccounts, Operate, Post, ReadBooks};
    use std::collections::BTreeSet;

    fn resolve(method: &Method, path_template: &str, path: &str) -> (Option<&'static str>, RequiredNode) {
        let operation = complete_api().operations.find(method, path_template, path);
        (
            operation.map(|row| row.action.name),
            required_node(operation, path),
        )
    }

    #[test]
    fn method_and_path_select_the_operation() {
        for (method, path_template, expected) in [
            (Method::POST, "/v1/transfers", (Some("createTransfers"), Writer)),
            (
                Method::POST,
                "/v1/transfers/query",
                (Some("queryTransfers"), Reader),
            ),
            (Method::GET, "/v1/accounts/{id}", (Some("getAccount"), Reader)),
            (Method::HEAD, "/readyz", (Some("ready"), AnyNode)),
            (Method::POST, "/cluster/handover", (Some("handover"), Writer)),
            (Method::DELETE, "/v1/accounts/{id}", (None, Writer)),
            (Method::GET, "/v1/what-comes-later", (None, Writer)),
            (Method::GET, "", (None, AnyNode)),
        ] {
            assert_eq!(
                resolve(&method, path_template, path_template),
                expected,
                "{method} {path_template}"
            );
        }
        let resolve_grpc = |grpc_method: &str| {
            resolve(
                &Method::POST,
                "/shanraq.v1.Ledger/{method}",
                &format!("{LEDGER_SERVICE_PREFIX}{grpc_method}"),
            )
        };
        assert_eq!(resolve_grpc("Submit"), (Some("submit"), Writer));
        assert_eq!(resolve_grpc("LookupAccounts"), (Some("lookupAccounts"), Reader));
        assert_eq!(resolve_grpc("Feed"), (Some("feed"), AnyNode));
        assert_eq!(resolve_grpc("WhatComesLater"), (None, Writer));
        let members_path = "/shanraq.members.v1.Members/Blocks";
        assert_eq!(
            resolve(&Method::POST, members_path, members_path),
            (None, AnyNode)
        );
    }

    #[test]
    fn state_changing_operations_run_on_the_writer_and_need_a_write_permission() {
        for row in complete_api().operations.iter() {
            let Action { name, permission, .. } = row.action;
            let is_write = matches!(
                permission,
                Post | ManageAccounts | ManageAccess | Operate | CloseBooks
            );
            assert!(row.changes_state || !is_write, "{name} has a write permission");
            // Incidents are stored on the monitors, and must be handled while there is no writer. Each node has its own clock.
            assert!(
                row.required_node == Writer
                    || !row.changes_state
                    || name.contains("Incident")
                    || name == "confirmClock",
                "{name} changes state"
            );
            // Users need no permission to log in or to change their own credentials.
            let is_read = row.rest.as_ref().is_some_and(|rest| rest.method == "GET");
            assert!(
                row.changes_state || row.required_node != Writer || is_read,
                "{name}"
            );
            let is_ledger_permission = matches!(permission, ReadBooks | Post | ManageAccounts);
            assert_eq!(
                row.is_ledger_operation(),
                is_ledger_permission,
                "{name} must declare which records it targets"
            );
        }
    }

    #[test]
    fn every_method_of_the_service_has_a_row_and_every_row_a_method() {
        let source = include_str!("../../../shanraq-wire/proto/shanraq/v1/ledger.proto");
        let methods = source
            .lines()
            .filter_map(|line| line.trim().strip_prefix("rpc ")?.split('(').next());
        let mut methods: Vec<&str> = methods.collect();
        let mut rows: Vec<&str> = complete_api()
            .operations
            .iter()
            .filter_map(|row| row.grpc_method)
            .collect();
        methods.sort_unstable();
        rows.sort_unstable();
        assert_eq!(rows, methods);
    }

    #[test]
    fn every_ledger_operation_counts_toward_the_right_slo() {
        let rules = include_str!("../../../../deploy/prometheus/recorded.yml");
        for (class, permissions) in [("book", &[Post, ManageAccounts][..]), ("read", &[ReadBooks])] {
            let rule = rules
                .split("- record: ")
                .find(|rule| rule.contains(&format!("operations: {class}\n")));
            let (_, pattern) = rule.unwrap().split_once("operation=~\"").unwrap();
            let pattern = pattern.split('"').next().unwrap().replace(['[', ']'], "");
            let mut labels = BTreeSet::new();
            for row in complete_api().operations.iter() {
                if permissions.contains(&row.action.permission)
                    && !row.is_long_running
                    && row.action.name != "feed"
                {
                    labels.extend(
                        row.rest
                            .as_ref()
                            .map(|rest| format!("{} {}", rest.method, rest.path)),
                    );
                    labels.extend(row.grpc_method.map(str::to_owned));
                }
            }
            assert_eq!(labels, pattern.split('|').map(str::to_owned).collect(), "{class}");
        }
    }
}
