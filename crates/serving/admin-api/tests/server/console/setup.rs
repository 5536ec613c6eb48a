//! The setup link, the checklist, the menu and the waiting work.

use super::administration::assert_shows;
use super::controls::propose_payment;
use super::support::Console;
use crate::access::{enable_authentication, send_as};
use crate::login::{json_str, set_up_login};
use crate::support::{HttpResponse, Server};
use regex::Regex;
use serde_json::{Value, json};

pub fn setup_token(server: &Server, age_s: u64) -> String {
    let now_s = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    gateway::setup_token(server.node.keys(), now_s - age_s)
}

async fn redeem(server: &Server, token: &str, name: &str) -> HttpResponse {
    let (time, proof) = token.split_once('.').unwrap();
    let body = json!({ "name": name, "time": time, "proof": proof });
    server.post("/v1/access/open", &body.to_string()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_setup_link_expires_works_once_and_leaves_only_a_session() {
    let server = Server::start().await;
    let other = Server::start().await;
    let expired = setup_token(&server, gateway::SETUP_LINK_LIFETIME_S + 1);
    let token = setup_token(&server, 600);
    let fresh = setup_token(&server, 0);
    let redated = format!(
        "{}.{}",
        fresh.split_once('.').unwrap().0,
        expired.split_once('.').unwrap().1
    );
    for invalid in [expired, redated, setup_token(&other, 0)] {
        assert_eq!(redeem(&server, &invalid, "dana").await.status, 400);
    }

    let issued = redeem(&server, &token, "dana").await.ok();
    assert_eq!(redeem(&server, &token, "erlan").await.status, 422);
    let invitation = json_str(&issued["key"]);
    let refused = send_as(&server, invitation, "GET", "/v1/access/keys", Value::Null).await;
    assert_eq!(refused.status, 403);
    let (_, session) = set_up_login(&server, invitation).await;
    let list = send_as(
        &server,
        json_str(&session["key"]),
        "GET",
        "/v1/access/keys",
        Value::Null,
    )
    .await
    .ok();
    assert_eq!(list["keys"].as_array().unwrap().len(), 1, "{list}");

    enable_authentication(&other).await;
    assert_eq!(redeem(&other, &setup_token(&other, 0), "dana").await.status, 422);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_checklist_turns_approval_on_only_together_with_a_threshold() {
    const APPROVAL: &str = "/console/setup/approval";
    let console = Console::with_bank().await;
    let key = console.root_key.as_str();
    let links = console
        .post(key, "/console/setup/staff", &[("approver", "anna, Berik, root")])
        .await;
    let pattern = Regex::new("#invitation=([^<]+)").unwrap();
    let invitations: Vec<String> = pattern
        .captures_iter(links.text())
        .map(|it| it[1].to_owned())
        .collect();
    assert_eq!(invitations.len(), 2, "an existing user is not invited");
    let ((_, approver), _) = tokio::join!(
        set_up_login(&console.server, &invitations[0]),
        set_up_login(&console.server, &invitations[1])
    );
    assert_eq!(console.post(key, "/console/setup/audit", &[]).await.status, 303);
    assert_eq!(console.post(key, APPROVAL, &[("above-1", "")]).await.status, 422);
    assert_eq!(
        console.post(key, APPROVAL, &[("above-1", "100")]).await.status,
        303
    );
    let rules = console.rest("GET", "/v1/approval-rules", Value::Null).await;
    assert_eq!(rules["rules"][0]["amount_max"], "10000");
    let checklist = console.get(key, "/console/setup").await;
    assert_shows(&checklist, "--archive");
    assert_eq!(checklist.text().matches(">Done<").count(), 4);

    propose_payment(&console, key).await;
    let overview = console.get(json_str(&approver["key"]), "/console/").await;
    assert_shows(&overview, "Requests waiting for approval");
    assert_shows(&overview, "Open security cases");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_menu_omits_what_the_role_or_the_deployment_lacks() {
    let console = Console::start().await;
    let page = console.get(&console.root_key, "/console/backups").await;
    assert_shows(&page, "href=\"/console/setup\"");
    assert!(!page.text().contains("/console/alerts"));
    let teller = console.key_of("teller").await;
    let page = console.get(&teller, "/console/").await;
    assert_shows(&page, "No work is waiting");
    assert!(!page.text().contains("/console/setup"));
    assert_eq!(console.get(&teller, "/console/setup").await.status, 403);
}
