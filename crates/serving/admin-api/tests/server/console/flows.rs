//! What a new user does first, in a real browser and by keyboard.

use super::browser::Tab;
use super::support::Console;
use crate::login::{PASSWORD, create_invited_user, set_up_login, totp_code};
use serde_json::json;

const CONFIRM: &str = "button[value=confirm]";

fn open_account(tab: &mut Tab, name: &str, kind: &str) {
    tab.activate("nav a[href='/console/accounts']");
    tab.activate("a[href='/console/accounts/new']");
    tab.choose("kind", kind);
    if tab
        .browser
        .evaluate("document.getElementById('currency').checkVisibility()")
        == true
    {
        tab.fill("currency", "KZT");
    }
    tab.fill("name", name);
    tab.press_enter();
    tab.activate(CONFIRM);
    assert_eq!(tab.text("h1"), name);
}

fn find_account(tab: &mut Tab, query: &str) {
    tab.browser.command(
        "Input.dispatchKeyEvent",
        &json!({ "type": "keyDown", "key": "/", "text": "/" }),
    );
    assert_eq!(tab.browser.evaluate("document.activeElement.id"), "search");
    tab.browser.command("Input.insertText", &json!({ "text": query }));
    tab.press_enter();
    tab.activate("td a");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn a_user_logs_in_opens_accounts_moves_money_and_reverses_it() {
    let console = Console::start().await;
    let invitation = create_invited_user(&console.server, &console.root_key, "dana", &["accountant"]).await;
    let (secret, _) = set_up_login(&console.server, &invitation).await;
    Tab::run(&console, move |tab| {
        tab.open("/console/transfers");
        tab.browser.evaluate(
            "new Promise(function look(done) { document.getElementById('outside').hidden || \
             document.querySelector('button:disabled') ? requestAnimationFrame(() => look(done)) : done(); })",
        );
        // The login page asks who is logged in, and the browser reports the refusal as an error.
        tab.browser.take_errors();
        tab.fill("name", "dana");
        tab.fill("password", PASSWORD);
        tab.fill("code", &totp_code(&secret, 0));
        tab.press_enter();
        assert_eq!(tab.browser.evaluate("location.pathname"), "/console/transfers");

        open_account(tab, "Cash desk", "asset");
        open_account(tab, "Әйгерім", "customer");
        tab.activate("a[href*='new?to=']");
        tab.fill("from", "cash desk");
        tab.fill("amount", "1 250,50");
        tab.fill("description", "First deposit");
        tab.press_enter();
        tab.audit();
        tab.activate(CONFIRM);

        find_account(tab, "әйгерім");
        assert_eq!(tab.text("#balance"), "1,250.50");
        assert!(tab.text("tbody").contains("First deposit"));
        tab.activate("td a[href^='/console/transfers/']");
        tab.activate("a[href$='/reversal']");
        tab.activate("button[value=preview]");
        tab.activate(CONFIRM);
        tab.activate("button[value=ru]");
        find_account(tab, "әйгерім");
        assert_eq!(tab.text("#balance"), "0,00");
        tab.audit();

        tab.activate("form[action='/console/logout'] button");
        tab.open("/console/accounts");
        assert_eq!(tab.browser.evaluate("location.pathname"), "/login");
    })
    .await;
}
