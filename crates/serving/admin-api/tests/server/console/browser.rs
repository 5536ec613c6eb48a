//! A browser tab on the console, operated by keyboard, with the checks that every page must pass.

use super::support::Console;
use harness::chromium::{Browser, axe_core_source};
use serde_json::{Value, json};

const DESKTOP_WIDTH: u32 = 1_280;
/// The narrowest width that WCAG requires. It equals a desktop window at 400 % zoom.
const PHONE_WIDTH: u32 = 320;

/// Runs all of axe-core's rules in the light theme, and its contrast rule in the dark theme.
const RUN_AXE: &str = "(async () => {
    const findings = [];
    for (const [theme, options] of [['light', {}], ['dark', { runOnly: ['color-contrast'] }]]) {
        document.documentElement.dataset.theme = theme;
        const { violations } = await axe.run({ ...options, resultTypes: ['violations'], preload: false });
        findings.push(...violations.map(({ id, nodes }) => `${id} (${theme}): ${nodes[0].html}`));
    }
    return findings;
})()";

pub struct Tab {
    pub browser: Browser,
    origin: String,
}

impl Tab {
    /// Runs `visit` in a new browser, on a thread that may block.
    pub async fn run(console: &Console, visit: impl FnOnce(&mut Self) + Send + 'static) {
        let origin = format!("http://localhost:{}", console.server.address.port());
        let run = move || {
            let mut tab = Self {
                browser: Browser::start(),
                origin,
            };
            tab.resize(DESKTOP_WIDTH);
            visit(&mut tab);
        };
        tokio::task::spawn_blocking(run).await.unwrap();
    }

    /// Makes an API key the browser's session.
    pub fn log_in(&mut self, key: &str) {
        self.set_cookie("shanraq-session", key);
    }

    pub fn set_cookie(&mut self, name: &str, value: &str) {
        let cookie = json!({ "name": name, "value": value, "url": self.origin });
        self.browser.command("Network.setCookie", &cookie);
    }

    pub fn open(&mut self, path: &str) {
        self.browser.open(&format!("{}{path}", self.origin));
    }

    pub fn text(&mut self, selector: &str) -> String {
        let text = self
            .browser
            .evaluate(&format!("document.querySelector({selector:?}).innerText"));
        text.as_str().unwrap().to_owned()
    }

    /// Replaces the text of the field with this id.
    pub fn fill(&mut self, id: &str, text: &str) {
        self.browser.evaluate(&format!(
            "{{ const field = document.getElementById({id:?}); field.focus(); field.select(); }}"
        ));
        self.browser.command("Input.insertText", &json!({ "text": text }));
    }

    pub fn choose(&mut self, id: &str, value: &str) {
        self.browser
            .evaluate(&format!("document.getElementById({id:?}).value = {value:?}"));
    }

    /// Presses Enter, and waits for the page that this leads to.
    pub fn press_enter(&mut self) {
        let key = json!({ "type": "keyDown", "key": "Enter", "text": "\r", "windowsVirtualKeyCode": 13 });
        self.browser.navigate_by("Input.dispatchKeyEvent", &key);
    }

    /// Focuses a link or button, and presses Enter.
    pub fn activate(&mut self, selector: &str) {
        self.browser
            .evaluate(&format!("document.querySelector({selector:?}).focus()"));
        self.press_enter();
    }

    fn resize(&mut self, width: u32) {
        let metrics = json!({ "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false });
        self.browser
            .command("Emulation.setDeviceMetricsOverride", &metrics);
    }

    /// Console errors, violations of the content security policy, and missing messages.
    pub fn errors(&mut self) -> Vec<String> {
        let missing = self
            .browser
            .evaluate("document.documentElement.outerHTML.match(/⟦.*?⟧/g) ?? []");
        [strings(missing), self.browser.take_errors()].concat()
    }

    /// What axe-core finds, and whether the page is too wide for a phone.
    pub fn accessibility_findings(&mut self) -> Vec<String> {
        self.browser.evaluate(&format!("{};0", axe_core_source()));
        let mut findings = strings(self.browser.evaluate(RUN_AXE));
        self.resize(PHONE_WIDTH);
        let overflow = self
            .browser
            .evaluate("document.documentElement.scrollWidth - document.documentElement.clientWidth");
        if overflow != 0 {
            findings.push(format!("{overflow} px too wide for a phone"));
        }
        self.resize(DESKTOP_WIDTH);
        findings
    }

    /// Asserts that the page passes every check.
    pub fn audit(&mut self) {
        let findings = [self.errors(), self.accessibility_findings()].concat();
        assert!(findings.is_empty(), "{}: {findings:#?}", self.text("h1"));
    }
}

pub fn strings(array: Value) -> Vec<String> {
    serde_json::from_value(array).unwrap()
}
