//! The pages against a scripted API, for responses that a real node gives only rarely or at great cost.

use crate::LocalApi;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse as _;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use tower::{ServiceExt as _, service_fn};

const EXPORT: &str = "/console/data-requests/export?owner=7";
const OPERATIONS: [&str; 10] = [
    "getPrivacy",
    "enablePrivacy",
    "setRetention",
    "placeLegalHold",
    "releaseLegalHold",
    "getPerson",
    "exportPerson",
    "erasePerson",
    "cancelErasure",
    "listErasures",
];

struct Visit {
    status: StatusCode,
    text: String,
    /// The bodies of the changes that reached the API.
    changes: Vec<Value>,
}

/// Requests a page, or posts `form` to it. The API knows the URIs in `responses`, and answers 404 to others.
async fn visit(path: &str, form: &str, responses: &[(&'static str, String)]) -> Visit {
    let mut responses = responses.to_vec();
    responses.push((
        "/v1/access/me",
        json!({ "name": "dana", "operations": OPERATIONS }).to_string(),
    ));
    let changes = Arc::new(Mutex::new(Vec::new()));
    let received = changes.clone();
    let api = service_fn(move |request: Request| {
        let response = responses.iter().find(|(uri, _)| request.uri() == *uri);
        let (response, received) = (response.map(|(_, body)| body.clone()), received.clone());
        async move {
            let body = to_bytes(request.into_body(), usize::MAX).await.unwrap();
            received
                .lock()
                .unwrap()
                .extend(serde_json::from_slice::<Value>(&body).ok());
            Ok(response.ok_or(StatusCode::NOT_FOUND).into_response())
        }
    });
    let request = Request::builder()
        .method(if form.is_empty() { "GET" } else { "POST" })
        .uri(path)
        .extension(LocalApi::new(api))
        .body(Body::from(form.to_owned()));
    let response = crate::router().oneshot(request.unwrap()).await.unwrap();
    let status = response.status();
    assert!(status.is_success() || !response.headers().contains_key(header::CONTENT_DISPOSITION));
    let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
    let text = String::from_utf8(body.to_vec()).unwrap();
    assert!(!text.contains('⟦'), "{text}");
    let changes = changes.lock().unwrap().clone();
    Visit {
        status,
        text,
        changes,
    }
}

fn privacy_status() -> Value {
    json!({
        "enabled": true, "keys_loaded": false, "keys_inherited": true, "refuses_card_numbers": false,
        "pending_erasures": 0, "overdue_erasures": 0, "completed_erasures": 0, "retention": { "grace_days": 7 },
        "legal_holds": [{ "name": "a", "reason": "b", "everything": false, "owner": "7", "account_ids": [], "placed": "1" }],
    })
}

fn export_pages(account: &str, transfers: &str) -> [(&'static str, String); 2] {
    let first = r#"{"exported":"1","accounts":[{"id":"4"}],"transfers":[{"id":"8"}],"next_page":"0-5"}"#;
    let second = format!(r#"{{"exported":"2","accounts":[{{"id":"{account}"}}],"transfers":[{transfers}]}}"#);
    [
        ("/v1/persons/export?owner=7", first.to_owned()),
        ("/v1/persons/export?owner=7&page=0-5", second),
    ]
}

#[tokio::test]
async fn an_export_joins_its_pages_and_keeps_metadata_byte_for_byte() {
    let transfer = r#"{"id":"9","metadata":{"z": 1.10, "a":123456789012345678901234567890,"e":"\u00e9"}}"#;
    let file = visit(EXPORT, "", &export_pages("4", transfer)).await;
    let expected =
        format!(r#"{{"exported":"1","accounts":[{{"id":"4"}}],"transfers":[{{"id":"8"}},{transfer}]}}"#);
    assert_eq!(file.text, expected);
}

#[tokio::test]
async fn an_incomplete_export_is_not_offered() {
    for pages in [
        export_pages("3", ""),
        export_pages("4", r#"{"id":"9","metadata_withheld":"key_unavailable"}"#),
        export_pages("4", &vec![r#"{"id":"9"}"#; 100_000].join(",")),
    ] {
        assert_eq!(
            visit(EXPORT, "", &pages).await.status,
            StatusCode::UNPROCESSABLE_ENTITY
        );
    }
    let without_second_page = visit(EXPORT, "", &export_pages("4", "")[..1]).await;
    assert_eq!(without_second_page.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn changes_name_the_accounts_that_were_shown_and_never_the_owner() {
    let account = |id: &str, status: &str, stage: &str| {
        json!({
            "account_id": id, "ledger": 1, "has_balance": false, "status": status,
            "erasure": { "account_id": id, "reference": "R0", "ordered": "1", stage: "5" },
        })
    };
    let person = json!({
        "status": "pending", "transfers_with_text": "0", "shared_transfers": "0", "suppressed_only": "0",
        "accounts": [account("4", "pending", "due"), account("5", "suppressed", "key_destroyed")],
    });
    let api = [
        ("/v1/persons?owner=7", person.to_string()),
        ("/v1/persons?account_ids=4%2C5", person.to_string()),
        ("/v1/persons/erase", person.to_string()),
        ("/v1/privacy", privacy_status().to_string()),
    ];
    let page = visit("/console/data-requests/person?owner=7", "", &api)
        .await
        .text;
    let (erase, cancel) = page.split_once("/console/data-requests/cancel").unwrap();
    assert!(erase.contains(r#"name="shown" value="4,5""#), "{page}");
    assert!(cancel.contains(r#"name="shown" value="4""#), "{page}");

    let form = "owner=7&shown=4,5&reference=R1&immediately=true";
    let question = visit("/console/data-requests/erase", form, &api).await;
    assert_eq!((question.status, question.changes.len()), (StatusCode::OK, 0));
    let done = visit(
        "/console/data-requests/erase",
        &format!("{form}&confirmed=yes"),
        &api,
    )
    .await;
    assert_eq!(done.status, StatusCode::SEE_OTHER);
    assert_eq!(
        done.changes,
        [json!({ "account_ids": ["4", "5"], "reference": "R1", "immediately": true })]
    );
}

#[tokio::test]
async fn invalid_or_unconfirmed_settings_do_not_reach_the_api() {
    let status = privacy_status();
    for (form, expected) in [
        ("action=enable", 200),
        ("action=release&hold=a", 200),
        ("action=retention&grace_days=7", 200),
        (
            "action=retention&grace_days=7&closed_cases_days=ten&confirmed=yes",
            422,
        ),
        ("action=place&name=a&reason=b", 422),
        ("action=place&name=a&reason=b&owner=7&everything=true", 422),
    ] {
        let page = visit("/console/privacy", form, &[("/v1/privacy", status.to_string())]).await;
        assert_eq!(
            (page.status.as_u16(), page.changes.len()),
            (expected, 0),
            "{form}"
        );
    }
}

#[tokio::test]
async fn a_case_without_its_evidence_has_a_page() {
    let case = json!({
        "id": "1", "kind": "sanctions_hit", "status": "cleared", "opened": "1", "detail": "", "observation_count": "1",
        "hits": [], "lists": [], "observations": [], "history": [{ "timestamp": "2", "step": "clear" }],
    });
    let page = visit(
        "/console/compliance-cases/1",
        "",
        &[("/v1/compliance/cases/1", case.to_string())],
    )
    .await;
    assert_eq!(page.status, StatusCode::OK);
    assert!(page.text.contains("withheld"), "{}", page.text);
}

#[tokio::test]
async fn the_controls_report_starts_with_failing_controls() {
    let controls = ["pass", "off", "unknown", "fail"]
        .map(|status| {
        json!({ "id": status, "title": format!("[{status}]"), "status": status, "evidence": "", "requirements": [] })
    });
    let report = json!({
        "generated": "1", "height": "1", "disclaimer": "[disclaimer]", "controls": controls,
        "duties": [{ "framework": "SOX", "text": "[duty]" }],
    });
    let page = visit(
        "/console/controls-report",
        "",
        &[("/v1/compliance/report", report.to_string())],
    )
    .await;
    let order = [
        "not a certification",
        "[fail]",
        "[unknown]",
        "[off]",
        "[pass]",
        "[duty]",
    ];
    assert!(
        order.map(|text| page.text.find(text).unwrap()).is_sorted(),
        "{}",
        page.text
    );
}

#[tokio::test]
async fn a_missing_figure_is_an_error_page_instead_of_zero() {
    let mut status = privacy_status();
    status.as_object_mut().unwrap().remove("pending_erasures");
    let page = visit("/console/privacy", "", &[("/v1/privacy", status.to_string())]).await;
    assert_eq!(page.status, StatusCode::BAD_GATEWAY);
}
