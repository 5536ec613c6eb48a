//! Checks the views of a node's active problems.

use harness::client::Client;
use harness::wait::wait_until;

/// Waits until the node lists a problem, or no longer does, and checks that every view agrees.
#[track_caller]
pub fn assert_views(node: &Client, code: &str, is_active: bool) {
    wait_until(&format!("{code} is active: {is_active}"), || {
        // The deep check makes the node probe its files at once.
        node.send("GET", "/healthz/deep", "", "");
        node.has_problem(code) == is_active && views_agree(node, code, is_active)
    });
}

/// Only `NOD-0050` may return after it has ended, because each failing task recovers at its own next attempt.
#[track_caller]
fn views_agree(node: &Client, code: &str, is_active: bool) -> bool {
    let status = node.run("status");
    assert!(!is_active || status.code == 2, "{code}: {status:?}");
    let metrics = node.get_text("/metrics");
    for (view, text) in [
        ("status", status.stdout),
        ("doctor", node.run("node doctor").stdout),
        (
            "metrics",
            metrics
                .lines()
                .filter(|it| it.starts_with("shanraq_problem{"))
                .collect(),
        ),
        ("console", node.get_text("/console/")),
    ] {
        if text.contains(code) != is_active {
            assert!(!is_active && code == "NOD-0050", "{code} in {view}: {text}");
            println!("{code} is still in {view}");
            return false;
        }
    }
    true
}
