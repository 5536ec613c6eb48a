//! Activity, the cluster map, backups, the settings history, and policy try-outs.

use crate::access::{accounts_body, create_service_account, enable_authentication, send_as, transfer_body};
use crate::support::Server;
use api::monitoring::{
    ArchiveState, Backups, ClusterMap, MapNode, MapPostgres, Monitoring, Pending, SettingsHistory,
};
use api::{ApiConfig, ApiError, Uint64};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// A cluster of three hosts with an archive, whose etcd cannot be read.
#[derive(Debug, Default)]
pub struct FakeCluster {
    /// Whether h3 is down.
    pub has_lost_host: AtomicBool,
    pub is_drilling: AtomicBool,
}

impl Monitoring for FakeCluster {
    fn cluster_map(&self) -> Pending<'_, Option<ClusterMap>> {
        let is_up = |name| name != "h3" || !self.has_lost_host.load(SeqCst);
        let nodes = [("h1", "writer"), ("h2", "standby"), ("h3", "standby")].map(|(name, role)| MapNode {
            name: name.to_owned(),
            role,
            reachable: is_up(name),
            height: Some(Uint64(7)),
        });
        let servers =
            [("h1", "replica"), ("h2", "primary"), ("h3", "replica")].map(|(name, role)| MapPostgres {
                name: name.to_owned(),
                role,
                reachable: is_up(name),
                lag_bytes: None,
            });
        Box::pin(std::future::ready(Some(ClusterMap {
            standalone: false,
            nodes: nodes.into(),
            postgres: servers.into(),
            postgres_problem: None,
        })))
    }

    fn backups(&self) -> Pending<'_, Backups> {
        Box::pin(std::future::ready(Backups {
            archive: Some(ArchiveState {
                height: Uint64(7),
                lag_seconds: 0.5,
                bundle_missing_keys: 0,
            }),
            drill_running: self.is_drilling.load(SeqCst),
            ..Backups::default()
        }))
    }

    fn start_drill(&self) -> Result<(), ApiError> {
        match self.is_drilling.swap(true, SeqCst) {
            true => Err(ApiError::DrillRefused("another drill is running")),
            false => Ok(()),
        }
    }

    fn settings_history(&self) -> Pending<'_, Result<SettingsHistory, ApiError>> {
        Box::pin(async { Err(ApiError::SettingsUnreadable("no endpoint answered".to_owned())) })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn activity_counts_accepted_and_refused_transfers_but_not_repeats() {
    let server = Server::start().await;
    server
        .post("/v1/accounts", &accounts_body(1).to_string())
        .await
        .ok();
    // Ledger 2 has no accounts.
    for (id, ledger) in [(1, 1), (2, 1), (2, 1), (3, 2)] {
        server
            .post("/v1/transfers", &transfer_body(id, ledger, 5).to_string())
            .await
            .ok();
    }
    let activity = server.get("/v1/activity").await.ok();
    let steps = activity["steps"].as_array().unwrap();
    let sum = |field: &str| {
        steps
            .iter()
            .map(|step| step[field].as_u64().unwrap())
            .sum::<u64>()
    };
    assert_eq!((sum("transfers"), sum("refusals")), (2, 1));
    assert!(steps.iter().any(|step| step["write_p99_ms"].is_number()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standalone_node_reports_itself_and_no_archive() {
    let server = Server::start().await;
    let map = server.get("/cluster/map").await.ok();
    assert_eq!(
        (&map["standalone"], &map["nodes"][0]["role"]),
        (&json!(true), &json!("writer"))
    );
    assert_eq!(server.get("/v1/backups").await.ok()["archive"], Value::Null);
    assert_eq!(
        server.post("/v1/backups/drills", "").await.problem(422)["code"],
        "API-0050"
    );
    assert_eq!(
        server.get("/cluster/settings").await.ok(),
        json!({ "versions": [] })
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_need_watch_and_a_drill_needs_operate() {
    let config = ApiConfig {
        monitoring: Arc::new(FakeCluster::default()),
        ..ApiConfig::default()
    };
    let server = Server::start_with(config, |_| {}).await;
    let root_key = enable_authentication(&server).await;
    for (role, expected) in [
        ("teller", [403, 403, 403, 403, 403, 403]),
        ("auditor", [200, 200, 200, 503, 403, 403]),
        ("operator", [200, 200, 200, 503, 200, 422]),
    ] {
        let key = create_service_account(&server, &root_key, role, &[role]).await;
        let reads =
            ["/v1/activity", "/cluster/map", "/v1/backups", "/cluster/settings"].map(|path| ("GET", path));
        let mut statuses = Vec::new();
        for (method, path) in reads.into_iter().chain([("POST", "/v1/backups/drills"); 2]) {
            statuses.push(send_as(&server, &key, method, path, Value::Null).await.status);
        }
        assert_eq!(statuses, expected, "{role}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_draft_is_explained_without_being_stored_or_revealing_hidden_accounts() {
    const PATH: &str = "/v1/access/policies/explain";
    let server = Server::start().await;
    server
        .post("/v1/accounts", &accounts_body(1).to_string())
        .await
        .ok();
    let root_key = enable_authentication(&server).await;
    let teller_key = create_service_account(&server, &root_key, "till", &["teller"]).await;
    let officer_key = create_service_account(&server, &root_key, "officer", &["security_officer"]).await;
    let mut request = json!({ "name": "till", "operation": "createTransfers", "debit": { "id": "10" } });
    send_as(&server, &teller_key, "POST", PATH, request.clone())
        .await
        .problem(403);
    let active = send_as(&server, &root_key, "POST", PATH, request.clone())
        .await
        .ok();
    assert_eq!(
        (&active["allowed"], &active["policies"]),
        (&json!(true), &json!(["role-teller"]))
    );

    request["policies"] =
        r#"@id("no-code-1") forbid (principal, action == Action::"createTransfers", resource)
        when { context.debit.code == 1 };"#
            .into();
    let draft = send_as(&server, &root_key, "POST", PATH, request.clone())
        .await
        .ok();
    assert_eq!(
        (&draft["allowed"], &draft["because"]),
        (&json!(false), &json!("no-code-1"))
    );
    let blind = send_as(&server, &officer_key, "POST", PATH, request.clone())
        .await
        .ok();
    assert_eq!(
        (&blind["allowed"], &blind["not_given"]),
        (&json!(true), &json!(["context.debit.code"]))
    );
    let stored = send_as(&server, &root_key, "GET", "/v1/access/policies", Value::Null).await;
    assert_eq!(stored.ok()["policies"], "");

    for field in ["name", "operation", "policies", "network"] {
        let mut invalid = request.clone();
        invalid[field] = "nonsense".into();
        let problem = send_as(&server, &root_key, "POST", PATH, invalid)
            .await
            .problem(400);
        assert_eq!(problem["pointer"], format!("/{field}"));
    }
}
