//! An operator follows an outage in a real browser, from the overview to a slow request.

use super::administration::start_in_cluster;
use super::browser::Tab;
use crate::monitoring::LOGGED_MARKUP;
use std::sync::atomic::Ordering::SeqCst;

/// Resolves once polling has put a link to an alert on the page.
const WAIT_FOR_ALERT: &str = "new Promise((done) => new MutationObserver(() => {
    if (document.querySelector('a[href^=\"/console/alerts/\"]')) done();
}).observe(document.body, { childList: true, subtree: true }))";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn an_alert_appears_without_a_reload_and_leads_to_logs_and_a_trace() {
    let (console, cluster) = start_in_cluster().await;
    let key = console.key_of("operator").await;
    Tab::run(&console, move |tab| {
        tab.log_in(&key);
        tab.open("/console/");
        assert!(!tab.text("main").contains("HostLost"));
        tab.browser
            .evaluate(&format!("window.alertShown = {WAIT_FOR_ALERT}; 0"));
        cluster.has_lost_host.store(true, SeqCst);
        tab.browser.evaluate("window.alertShown");

        tab.activate("a[href^='/console/alerts/']");
        for text in [
            "Host h3 stopped answering",
            "The logs of h3 could not be read",
            LOGGED_MARKUP,
        ] {
            assert!(tab.text("main").contains(text), "{text}");
        }
        tab.audit();
        tab.activate("a[href^='/console/traces?id=']");
        assert!(
            tab.text("main")
                .contains("createTransfers took 812.5\u{a0}ms on h1")
        );
        tab.audit();
        for section in ["alerts", "traces", "logs"] {
            tab.activate(&format!("nav a[href='/console/{section}']"));
            tab.audit();
        }
        assert!(tab.text("tbody").contains("×2"));
        tab.fill("host", "not a host");
        tab.press_enter();
        assert!(tab.text("[role=alert]").contains("host: must be"));
        tab.audit();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn an_operator_handles_an_incident_and_reads_the_charts() {
    let (console, cluster) = start_in_cluster().await;
    let key = console.key_of("operator").await;
    Tab::run(&console, move |tab| {
        tab.log_in(&key);
        tab.open("/console/incidents");
        tab.audit();
        tab.activate("a[href^='/console/incidents/A-']");
        assert!(tab.text("main").contains(LOGGED_MARKUP));
        tab.audit();
        tab.activate("input[value=acknowledge] ~ p button");
        assert!(
            cluster
                .monitor_path
                .lock()
                .unwrap()
                .ends_with("/A-20260921-141320")
        );
        assert!(tab.text("h1").contains("A-20260921-141320"));
        for (path, text) in [
            ("/console/autoscale", "Keeping 1 reader."),
            ("/console/logs/volume", "warn: 6"),
        ] {
            tab.open(path);
            assert!(tab.text("main").contains(text), "{path}");
            tab.audit();
        }
    })
    .await;
}
