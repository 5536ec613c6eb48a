//! The overview, and the Security and Operations pages with their actions.

use super::support::Console;
use crate::access::{enable_authentication, send_as};
use crate::monitoring::FakeCluster;
use crate::support::{HttpResponse, Server};
use api::ApiConfig;
use regex::Regex;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

const CONFIRMED: (&str, &str) = ("confirmed", "yes");

#[track_caller]
pub fn assert_shows(page: &HttpResponse, text: &str) {
    assert!(page.text().contains(text), "{text:?} is not in {}", page.text());
    assert!(
        !page.text().contains('⟦'),
        "a message is missing: {}",
        page.text()
    );
}

/// Submits a form as the administrator, and then the confirmation that it leads to.
pub async fn confirm(console: &Console, path: &str, fields: &[(&str, &str)]) -> HttpResponse {
    let question = console.post(&console.root_key, path, fields).await;
    assert_shows(&question, "name=\"confirmed\"");
    console
        .submit(&console.root_key, path, &question, &[CONFIRMED])
        .await
}

pub fn secret(page: &HttpResponse) -> String {
    let pattern = Regex::new(r#"<pre class="secret">([^<]+)"#).unwrap();
    let found = pattern.captures(page.text());
    found.unwrap_or_else(|| panic!("no secret in {}", page.text()))[1].to_owned()
}

pub async fn start_in_cluster() -> (Console, Arc<FakeCluster>) {
    let cluster = Arc::new(FakeCluster::default());
    let config = ApiConfig {
        console: Some(web_console::router()),
        monitoring: cluster.clone(),
        ..ApiConfig::default()
    };
    let server = Server::start_with(config, |_| {}).await;
    let root_key = enable_authentication(&server).await;
    (Console { server, root_key }, cluster)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overview_shows_each_role_what_it_may_read() {
    let console = Console::with_bank().await;
    for (role, shows_books, shows_hosts) in [
        ("teller", true, false),
        ("operator", false, true),
        ("auditor", true, true),
    ] {
        let page = console.get(&console.key_of(role).await, "/console/").await;
        assert_shows(&page, "headline");
        let shown = ["Aida Customer", "Balanced", "Hosts", "P99"].map(|text| page.text().contains(text));
        assert_eq!(
            shown,
            [shows_books, shows_books, shows_hosts, shows_hosts],
            "{role}"
        );
        assert!(page.body.len() < 30_000, "{role}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_host_appears_on_the_overview_and_clears() {
    let (console, cluster) = start_in_cluster().await;
    for is_lost in [false, true, false] {
        cluster.has_lost_host.store(is_lost, SeqCst);
        let page = console.get(&console.root_key, "/console/live").await;
        for finding in [
            "The node on h3 is down",
            "PostgreSQL on h3 is down",
            "2 of 3 nodes up",
            "The alert HostLost is firing on h3",
        ] {
            assert_eq!(page.text().contains(finding), is_lost, "{finding}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_panel_leaves_the_others() {
    // The node is not really a member, so it has no failover reports.
    let (console, _) = start_in_cluster().await;
    let page = console.get(&console.root_key, "/console/cluster").await;
    for text in ["<h3>h2</h3>", "API-0005", "Hand over"] {
        assert_shows(&page, text);
    }
    let question = console
        .post(&console.root_key, "/console/cluster/handover", &[("to", "h2")])
        .await;
    assert_shows(&question, "Writes pause until h2 has taken over");
    assert_shows(
        &console.get(&console.root_key, "/console/settings").await,
        "API-0051",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_starts_only_after_an_operators_confirmation() {
    const PATH: &str = "/console/backups";
    let (console, cluster) = start_in_cluster().await;
    let auditor = console.key_of("auditor").await;
    assert_eq!(console.post(&auditor, PATH, &[CONFIRMED]).await.status, 403);
    console.post(&console.root_key, PATH, &[]).await;
    assert!(!cluster.is_drilling.load(SeqCst));
    assert_eq!(confirm(&console, PATH, &[]).await.status, 303);
    assert_shows(&console.get(&auditor, PATH).await, "A drill is running");
    assert_shows(&confirm(&console, PATH, &[]).await, "API-0050");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_is_created_invited_changed_and_disabled() {
    let console = Console::start().await;
    let user = async || {
        let list = console.rest("GET", "/v1/access/actors", Value::Null).await;
        list["actors"].as_array().unwrap().last().unwrap().clone()
    };
    let fields = [
        ("name", "aida+1@bank"),
        ("kind", "person"),
        ("role", "teller"),
        ("role", "north, south"),
    ];
    let created = confirm(&console, "/console/users", &fields).await;
    let path = created.header("location").unwrap();
    assert_eq!(user().await["roles"], json!(["north", "south", "teller"]));
    assert_eq!(confirm(&console, "/console/users", &fields).await.status, 422);
    assert!(secret(&confirm(&console, &format!("{path}/invite"), &[]).await).starts_with("shq_"));

    let revision = user().await["revision"].as_str().unwrap().to_owned();
    for (role, status) in [("viewer", 303), ("auditor", 422)] {
        let fields = [("revision", revision.as_str()), ("role", role)];
        assert_eq!(
            confirm(&console, &format!("{path}/roles"), &fields).await.status,
            status
        );
        assert_eq!(
            user().await["roles"],
            json!(["viewer"]),
            "an outdated form changes nothing"
        );
    }
    for (action, is_disabled) in [("disable", true), ("enable", false)] {
        confirm(&console, &format!("{path}/{action}"), &[]).await;
        assert_eq!(user().await["disabled"], is_disabled);
    }
    assert_shows(
        &console.get(&console.root_key, "/console/roles").await,
        "aida+1@bank",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_shown_once_and_works_until_it_is_revoked() {
    let console = Console::start().await;
    console.key_of("teller").await;
    let fields = [
        ("name", "teller"),
        ("days", "30"),
        ("note", "till 4"),
        ("scope", "read_books"),
    ];
    let key = secret(&confirm(&console, "/console/keys", &fields).await);
    let status = async || {
        send_as(&console.server, &key, "GET", "/v1/ledgers", Value::Null)
            .await
            .status
    };
    assert_eq!(status().await, 200);
    let page = console.get(&console.root_key, "/console/keys").await;
    assert_shows(&page, "Limited to read_books");
    assert!(!page.text().contains(&key));
    let list = console.rest("GET", "/v1/access/keys", Value::Null).await;
    let stored = list["keys"]
        .as_array()
        .unwrap()
        .iter()
        .find(|key| key["note"] == "till 4");
    let id = stored.unwrap()["id"].as_str().unwrap();
    confirm(&console, "/console/keys/revoke", &[("id", id)]).await;
    assert_eq!(status().await, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_is_checked_by_line_tried_out_and_applied() {
    const PATH: &str = "/console/policies";
    const LIMIT: &str = "@id(\"limit\")\nforbid (principal, action == Action::\"createTransfers\", resource)\nwhen { context.amount > 5 };\n";
    let console = Console::start().await;
    console.key_of("teller").await;
    let active = async || console.rest("GET", "/v1/access/policies", Value::Null).await["policies"].clone();
    let invalid = format!("{LIMIT}permit (nonsense);");
    let page = console
        .post(
            &console.root_key,
            PATH,
            &[("step", "apply"), ("policies", &invalid)],
        )
        .await;
    assert_shows(&page, "Line 4:");
    assert_shows(&page, "<pre>permit (nonsense);</pre>");
    for (amount, verdict) in [("5", "Allowed: teller"), ("6", "Decided by: limit")] {
        let fields = [
            ("policies", LIMIT),
            ("name", "teller"),
            ("operation", "createTransfers"),
            ("amount", amount),
        ];
        assert_shows(&console.post(&console.root_key, PATH, &fields).await, verdict);
    }
    assert_eq!(active().await, "");

    let from_browser = LIMIT.replace('\n', "\r\n");
    let applied = confirm(&console, PATH, &[("step", "apply"), ("policies", &from_browser)]).await;
    assert_eq!(active().await, LIMIT);
    let clear = [("step", "apply"), ("policies", ""), CONFIRMED];
    let outdated = console.post(&console.root_key, PATH, &clear).await;
    assert_eq!((outdated.status, active().await), (422, json!(LIMIT)));
    console.submit(&console.root_key, PATH, &applied, &clear).await;
    assert_eq!(active().await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn security_pages_say_how_to_enable_authentication() {
    let config = ApiConfig {
        console: Some(web_console::router()),
        ..ApiConfig::default()
    };
    let server = Server::start_with(config, |_| {}).await;
    for page in ["users", "keys", "roles", "policies"] {
        assert_shows(
            &server.get(&format!("/console/{page}")).await,
            "shanraq access init",
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_reference_has_a_page_for_every_operation() {
    let console = Console::start().await;
    let index = console.get(&console.root_key, "/console/reference").await;
    let pattern = Regex::new(r"/console/reference\?operation=\w+").unwrap();
    let links: Vec<_> = pattern.find_iter(index.text()).collect();
    assert_eq!(
        links.len(),
        admin_api::openapi_json().matches("\"operationId\"").count()
    );
    for link in links {
        assert_shows(&console.get(&console.root_key, link.as_str()).await, "Response");
    }
}
