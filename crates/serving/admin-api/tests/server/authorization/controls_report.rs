//! The controls report of a real node, before and after each control is broken.

use super::approvals::{enable_approval, enrol};
use super::bank::{Bank, transfer};
use super::payment_files::send_file;
use crate::access::enable_authentication;
use crate::certificates::{CertificateSpec, TestCa};
use crate::login::json_str;
use crate::support::Server;
use account_keys::DirectoryStore;
use api::monitoring::{ArchiveState, Backups, DrillResult, Monitoring, Pending};
use api::{ApiConfig, ServerTls, Uint64};
use aws_lc_rs::digest::{SHA256, digest};
use connect::tls::{ClientAuthPolicy, Credentials, Listener, TlsPaths};
use data_encoding::{BASE64, HEXLOWER};
use node::SystemClock;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

const REPORT: &str = "/v1/compliance/report";

fn control<'a>(report: &'a Value, id: &str) -> &'a Value {
    let controls = report["controls"].as_array().unwrap();
    controls.iter().find(|it| it["id"] == id).unwrap()
}

#[track_caller]
fn assert_status(report: &Value, id: &str, status: &str) {
    assert_eq!(control(report, id)["status"], status, "{}", control(report, id));
}

impl Bank {
    async fn report(&self) -> Value {
        self.get(&self.root_key, REPORT).await.ok()
    }

    /// For evidence that comes from the node's background work.
    async fn wait_for_status(&self, id: &str, status: &str) {
        let deadline = Instant::now() + Duration::from_mins(2);
        let mut report = self.report().await;
        while control(&report, id)["status"] != status && Instant::now() < deadline {
            report = self.report().await;
        }
        assert_status(&report, id, status);
    }

    /// Waits for the case of a failure, and closes it.
    async fn close_failure(&self, name: &str) {
        let deadline = Instant::now() + Duration::from_mins(2);
        let id = loop {
            let controls = self.server.node.controls();
            if let Some(case) = controls
                .cases()
                .find(|it| it.subject == name && it.closure.is_none())
            {
                break case.id;
            }
            assert!(Instant::now() < deadline, "{name} has no case");
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        let path = format!("/v1/cases/{id}/closure");
        self.post(&self.root_key, &path, json!({ "note": "repaired" }))
            .await
            .ok();
    }

    async fn set(&self, path: &str, body: Value) {
        self.put(&self.root_key, path, body).await.ok();
    }

    async fn upload(&self, path: &str, file: &str) {
        send_file(&self.server, &self.root_key, path, file.as_bytes())
            .await
            .ok();
    }

    async fn on(server: Server) -> Self {
        let root_key = enable_authentication(&server).await;
        Self { server, root_key }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_ledger_fails_only_authentication_and_the_metric_agrees() {
    let server = Server::start().await;
    let report = server.get(REPORT).await.ok();
    let fields = |value: &Value| {
        let mut names: Vec<_> = value.as_object().unwrap().keys().cloned().collect();
        names.sort();
        names.join(" ")
    };
    assert_eq!(fields(&report), "controls disclaimer duties generated height");
    assert_eq!(
        fields(&report["controls"][0]),
        "evidence id requirements status title"
    );
    assert_eq!(
        fields(&report["controls"][0]["requirements"][0]),
        "framework reference"
    );
    assert_eq!(fields(&report["duties"][0]), "framework text");
    assert!(report["generated"].is_string() && report["height"].is_string());

    let metrics = server.get("/metrics").await;
    let ids = report["controls"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| json_str(&it["id"]));
    for id in ids.filter(|id| *id != "books_integrity") {
        let status = match id {
            "authentication" => "fail",
            "card_numbers" => "pass",
            _ => "off",
        };
        assert_status(&report, id, status);
        let series = format!("shanraq_control_status{{control=\"{id}\",");
        let set = metrics.text().lines().filter(|line| line.ends_with(" 1"));
        let set: Vec<_> = set.filter_map(|line| line.strip_prefix(&series)).collect();
        assert_eq!(set, [format!("status=\"{status}\"}} 1")]);
    }

    let bank = Bank::on(server).await;
    assert_status(&bank.report().await, "authentication", "pass");
    bank.wait_for_status("books_integrity", "pass").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_reviewing_roles_may_read_the_report() {
    let bank = Bank::empty().await;
    assert_eq!(bank.server.get(REPORT).await.status, 401);
    for (roles, status) in [
        (&["auditor", "compliance_officer", "security_officer"][..], 200),
        (&["viewer", "teller", "accountant", "approver", "operator"], 403),
    ] {
        for role in roles {
            let key = bank.create_service_account(role, &[role]).await;
            assert_eq!(bank.get(&key, REPORT).await.status, status, "{role}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_persons_api_key_and_conflicting_roles_fail() {
    let mut bank = Bank::empty().await;
    let session = enrol(&bank, "chief", &["administrator"]).await;
    let report = bank.report().await;
    assert_status(&report, "second_factors", "fail");
    assert_status(&report, "conflicting_roles", "pass");

    bank.root_key = session;
    bank.set("/v1/access/actors/root", json!({ "disabled": true }))
        .await;
    bank.create_service_account("marked", &["auditor", "teller"])
        .await;
    let report = bank.report().await;
    assert_status(&report, "second_factors", "pass");
    assert_status(&report, "conflicting_roles", "fail");
    assert!(!report.to_string().contains("marked"));
}

#[tokio::test(flavor = "multi_thread")]
async fn approval_fails_with_one_approver_and_its_setup_must_be_reviewed() {
    let bank = Bank::empty().await;
    let [first, _] = enable_approval(&bank).await;
    let report = bank.report().await;
    assert_status(&report, "two_person_approval", "pass");
    assert_status(&report, "exception_cases", "fail");

    bank.post(&first, "/v1/cases/1/closure", json!({ "note": "checked" }))
        .await
        .ok();
    bank.set("/v1/access/actors/second", json!({ "disabled": true }))
        .await;
    let report = bank.report().await;
    assert_status(&report, "two_person_approval", "fail");
    assert_status(&report, "exception_cases", "pass");
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_that_also_allows_plaintext_does_not_pass() {
    let directory = tempfile::tempdir().unwrap();
    let paths = TestCa::new("bank").write(directory.path(), &CertificateSpec::default());
    let credentials = Credentials::read(TlsPaths { plain: true, ..paths }).unwrap();
    let tls = ServerTls {
        api: Listener::new(&credentials, ClientAuthPolicy::Anybody),
        ..ServerTls::default()
    };
    let server = Server::start_with(
        ApiConfig {
            tls,
            ..ApiConfig::default()
        },
        |_| {},
    )
    .await;
    assert_status(&server.get(REPORT).await.ok(), "encryption_in_transit", "off");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_file_that_cannot_be_reloaded_fails() {
    let bank = Bank::empty().await;
    let missing = bank.server.directory().join("missing.keys");
    bank.server
        .node
        .keys()
        .reload(&storage::FileSystem, &missing)
        .unwrap_err();
    assert_status(&bank.report().await, "data_keys", "fail");
}

#[tokio::test(flavor = "multi_thread")]
async fn card_numbers_cannot_be_merely_counted_and_the_report_counts_exemptions() {
    const PATH: &str = "/v1/privacy/card-numbers";
    let bank = Bank::with_accounts().await;
    let refusal = bank.put(&bank.root_key, PATH, json!({ "refuse": false })).await;
    assert_eq!(refusal.problem(400)["pointer"], "/refuse");
    bank.set(PATH, json!({ "refuse": true })).await;
    bank.set(PATH, json!({ "exempt_fields": ["reference"] })).await;
    let payment = transfer(1, 1, 2, 5, json!({ "reference": "4111111111111111" }));
    assert_eq!(bank.book(&bank.root_key, &[payment]).await, "created");
    let report = bank.report().await;
    assert_status(&report, "card_numbers", "pass");
    assert!(
        report
            .to_string()
            .contains("Exempt fields: 1. Since it started, the writer has accepted 1")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_from_before_a_crash_gets_its_case_without_a_report() {
    let server = Server::start_with(ApiConfig::default(), |options| {
        node::Node::open(options, |_, _| {}).unwrap().stop();
        let spool = options.directory.join("audit-spool");
        std::fs::create_dir(&spool).unwrap();
        std::fs::write(spool.join("audit_records_lost.failure"), "").unwrap();
    });
    let bank = Bank::on(server.await).await;
    bank.close_failure("audit_records_lost").await;
    bank.wait_for_status("audit_trail", "pass").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_has_no_password_hash_and_the_oldest_record_has_an_age() {
    let bank = Bank::empty().await;
    bank.set("/v1/audit", json!({ "enabled": true })).await;
    enrol(&bank, "chief", &["administrator"]).await;
    let path = format!(
        "/v1/audit/blocks?first=1&last={}",
        bank.server.node.status().height.0
    );
    let export = bank.get(&bank.root_key, &path).await;
    let blocks = String::from_utf8_lossy(&export.body);
    assert!(blocks.contains(r#""kind":"password""#) && !blocks.contains("$argon2"));

    let deadline = Instant::now() + Duration::from_mins(2);
    while !bank
        .get(&bank.root_key, "/v1/privacy")
        .await
        .text()
        .contains("age in days: 0")
    {
        assert!(Instant::now() < deadline, "the oldest record has no age");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_witness_a_suspected_intrusion_and_turning_the_trail_off_fail() {
    let bank = Bank::empty().await;
    let sign_checkpoint = async || {
        assert_eq!(
            bank.get(&bank.root_key, "/v1/audit/log/checkpoint").await.status,
            200
        );
    };
    bank.set("/v1/audit", json!({ "enabled": true })).await;
    sign_checkpoint().await;
    let report = bank.report().await;
    for id in ["audit_trail", "intrusion_cases", "exception_cases"] {
        assert_status(&report, id, "pass");
    }

    // The node itself is a server that cosigns nothing.
    let public_key = [4; 33];
    let hash = digest(&SHA256, &[&b"witness\n"[..], &public_key].concat());
    let key = format!(
        "witness+{}+{}",
        HEXLOWER.encode(&hash.as_ref()[..4]),
        BASE64.encode(&public_key)
    );
    let witness = json!({ "url": format!("http://{}", bank.server.address), "key": key });
    bank.set("/v1/audit", json!({ "witnesses": [witness] })).await;
    sign_checkpoint().await;
    assert_status(&bank.report().await, "witnesses", "fail");

    let detection = controls_state::Action::OpenCase {
        kind: controls_state::CaseKind::BulkRead,
        subject: "root".to_owned(),
        user: None,
        detail: "root read many accounts.".to_owned(),
        observed_at: SystemClock::wall_clock_now().0,
    };
    let request = node::Request {
        actor: ledger::ActorId(0),
        body: node::RequestBody::Controls(Box::new(controls_state::Command::new(0, detection))),
        deadline: None,
    };
    bank.server.node.submit_and_wait(request).await.unwrap();
    let report = bank.report().await;
    assert_status(&report, "intrusion_cases", "fail");
    assert_status(&report, "exception_cases", "pass");

    bank.set("/v1/audit", json!({ "enabled": false })).await;
    let report = bank.report().await;
    assert_status(&report, "audit_trail", "off");
    assert_status(&report, "exception_cases", "fail");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_break_and_an_old_cut_off_fail() {
    let bank = Bank::with_accounts().await;
    bank.set(
        "/v1/ledgers/978",
        json!({ "name": "Euro", "currency": "EUR", "scale": 2 }),
    )
    .await;
    let today = jiff::Timestamp::now().strftime("%y%m%d").to_string();
    for (account, day, status) in [(1, today.as_str(), "pass"), (2, "200102", "fail")] {
        let statement = format!(
            ":20:D\n:25:DE89370400440532013000\n:28C:1/1\n:60F:C{day}EUR0,00\n:61:{day}C1,00NTRFNONREF\n\
             :62F:C{day}EUR1,00\n-\n"
        );
        bank.upload(&format!("/v1/reconciliations/{account}/statements"), &statement)
            .await;
        bank.wait_for_status("reconciliation", status).await;
    }
    for (through, status) in [("2020-01", "fail"), ("now", "pass")] {
        bank.post(&bank.root_key, "/v1/periods", json!({ "through": through }))
            .await
            .ok();
        bank.wait_for_status("period_close", status).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_that_was_published_long_ago_fails_and_a_new_case_does_not() {
    let bank = Bank::with_accounts().await;
    bank.upload("/v1/screening/lists", "name\nOrlo Vantrek\n").await;
    bank.wait_for_status("sanctions_screening", "pass").await;
    let hit = transfer(1, 1, 2, 5, json!({ "metadata": { "payee": "Orlo Vantrek" } }));
    bank.book(&bank.root_key, &[hit]).await;
    let list = r#"<CONSOLIDATED_LIST dateGenerated="2020-01-02T00:00:00Z"><INDIVIDUALS><INDIVIDUAL>
        <FIRST_NAME>QUELL</FIRST_NAME><SECOND_NAME>BRAM</SECOND_NAME><REFERENCE_NUMBER>XXi.001</REFERENCE_NUMBER>
        </INDIVIDUAL></INDIVIDUALS></CONSOLIDATED_LIST>"#;
    bank.upload("/v1/screening/lists", list).await;
    let report = bank.report().await;
    assert_status(&report, "sanctions_screening", "fail");
    assert_status(&report, "compliance_cases", "pass");
    assert!(json_str(&control(&report, "compliance_cases")["evidence"]).contains(": 1."));
    assert!(!report.to_string().contains("Vantrek"));
}

#[tokio::test(flavor = "multi_thread")]
async fn forgotten_payments_fail_monitoring_until_their_case_is_closed() {
    let bank = Bank::with_accounts().await;
    let payments = [1, 2, 3].map(|id| transfer(id, 1, 2, 5, json!({})));
    bank.book(&bank.root_key, &payments).await;
    let thresholds = [978, 840].map(|ledger| json!({ "ledger": ledger, "amount": "1000000" }));
    for max_payments in [2, 1_000] {
        let rules = json!({ "max_payments": max_payments, "structuring": { "thresholds": thresholds } });
        bank.set("/v1/aml/rules", json!({ "enabled": true, "rules": rules }))
            .await;
        bank.wait_for_status("transaction_monitoring", "fail").await;
    }
    bank.close_failure("payments_forgotten").await;
    bank.wait_for_status("transaction_monitoring", "pass").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn monitoring_passes_only_with_a_structuring_threshold_for_every_ledger() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    let enable = |with_threshold: &[u32], off: &[u32]| {
        let thresholds = with_threshold
            .iter()
            .map(|it| json!({ "ledger": it, "amount": "1000000" }));
        let structuring = json!({ "thresholds": Vec::from_iter(thresholds), "off_ledgers": off });
        json!({ "enabled": true, "rules": { "structuring": structuring } })
    };
    for incomplete in [json!({ "enabled": true }), enable(&[978], &[])] {
        let refusal = bank.put(key, "/v1/aml/rules", incomplete).await.json();
        assert_eq!(refusal["code"], "API-0001");
        assert!(refusal.to_string().contains("--structuring 840=off"), "{refusal}");
    }
    bank.set("/v1/aml/rules", enable(&[978, 840], &[])).await;
    bank.wait_for_status("transaction_monitoring", "pass").await;

    let account = json!({ "id": "21", "ledger": 398, "code": 10 });
    bank.post(key, "/v1/accounts", json!({ "accounts": [account] }))
        .await
        .ok();
    assert_status(&bank.report().await, "transaction_monitoring", "fail");
    assert_eq!(
        bank.get(key, "/v1/aml/rules").await.ok()["undecided_ledgers"],
        json!([398])
    );
    assert!(
        bank.get(key, "/status").await.ok()["problems"]
            .to_string()
            .contains("NOD-0061")
    );

    bank.set("/v1/aml/rules", enable(&[978, 840], &[398])).await;
    bank.wait_for_status("transaction_monitoring", "off").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ledger_without_a_structuring_decision_is_still_reported_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let start = async || {
        let server = Server::start_with(ApiConfig::default(), |options| {
            options.directory = directory.path().into()
        });
        server.await
    };
    let bank = Bank::on(start().await).await;
    let structuring = json!({ "thresholds": [{ "ledger": 978, "amount": "1000000" }] });
    let rules = json!({ "enabled": true, "rules": { "structuring": structuring } });
    bank.set("/v1/aml/rules", rules).await;
    // Neither a description nor a payment reveals this ledger.
    let accounts = json!({ "accounts": [{ "id": "21", "ledger": 398, "code": 10 }] });
    bank.post(&bank.root_key, "/v1/accounts", accounts).await.ok();
    let Bank { server, root_key } = bank;
    server.stop().await;

    let bank = Bank {
        server: start().await,
        root_key,
    };
    let key = &bank.root_key;
    let status = bank.get(key, "/v1/aml/rules").await.ok();
    assert_eq!(status["undecided_ledgers"], json!([398]));
    assert_status(&bank.report().await, "transaction_monitoring", "fail");
    let problems = bank.get(key, "/status").await.ok()["problems"].to_string();
    assert!(problems.contains("NOD-0061"), "{problems}");
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_fails_once_the_key_store_is_lost() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("store");
    std::fs::create_dir(&store).unwrap();
    let server = Server::start_with(ApiConfig::default(), |options| {
        options.key_store = Some(Arc::new(DirectoryStore::new(store.clone())));
    });
    let bank = Bank::on(server.await).await;
    let key = &bank.root_key;
    bank.post(key, "/v1/privacy/enable", json!({})).await.ok();
    bank.set(
        "/v1/privacy/retention",
        json!({ "closed_cases_days": 1_825, "grace_days": 0 }),
    )
    .await;
    bank.wait_for_status("erasure", "pass").await;
    bank.wait_for_status("retention", "pass").await;

    let accounts = ["1", "2"].map(|id| json!({ "id": id, "ledger": 978, "code": 1 }));
    bank.post(key, "/v1/accounts", json!({ "accounts": accounts }))
        .await
        .ok();
    let closing = transfer(1, 1, 2, 0, json!({ "flags": ["pending", "closing_debit"] }));
    assert_eq!(bank.book(key, &[closing]).await, "created");
    std::fs::rename(&store, directory.path().join("lost")).unwrap();
    std::fs::write(&store, "not a directory").unwrap();
    let request = json!({ "account_ids": ["1"], "reference": "R-1" });
    // The response would wait for the destruction, which cannot finish.
    tokio::select! {
        () = bank.wait_for_status("erasure", "fail") => {}
        () = async { bank.post(key, "/v1/persons/erase", request).await.ok(); std::future::pending().await } => {}
    }
}

/// The archive belongs to the process around the API.
#[derive(Debug, Default)]
struct FakeArchive {
    is_broken: AtomicBool,
}

impl Monitoring for FakeArchive {
    fn backups(&self) -> Pending<'_, Backups> {
        let is_broken = self.is_broken.load(SeqCst);
        let drill = |passed| DrillResult {
            time: Uint64(SystemClock::wall_clock_now().0),
            seconds: 1.0,
            passed,
            height: None,
            problem: None,
        };
        Box::pin(std::future::ready(Backups {
            archive: Some(ArchiveState {
                height: Uint64(1),
                lag_seconds: if is_broken { 3_600.0 } else { 0.5 },
                bundle_missing_keys: 0,
            }),
            drills: vec![drill(!is_broken), drill(is_broken)],
            ..Backups::default()
        }))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_archive_and_a_failed_last_drill_fail() {
    let archive = Arc::new(FakeArchive::default());
    let config = ApiConfig {
        monitoring: archive.clone(),
        ..ApiConfig::default()
    };
    let server = Server::start_with(config, |_| {}).await;
    for (is_broken, status) in [(false, "pass"), (true, "fail")] {
        archive.is_broken.store(is_broken, SeqCst);
        let report = server.get(REPORT).await.ok();
        assert_status(&report, "archive", status);
        assert_status(&report, "recovery_drills", status);
    }
}
