//! Drives headless Chromium with a virtual authenticator. Tests of other crates use this module too.

use serde_json::{Value, json};
use std::io::Write as _;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use tempfile::TempDir;

/// The name of both the Debian package and its binary.
const CHROMIUM: &str = "chromium-headless-shell";

/// The script of axe-core, the accessibility checker.
pub fn axe_core_source() -> String {
    let path = crate::installed_tool("axe-core/node_modules/axe-core/axe.min.js");
    std::fs::read_to_string(path).expect("the script is readable")
}

/// The browser process. It exits when this value is dropped or when the parent process exits.
pub struct Browser {
    child: Child,
    stdin: Option<ChildStdin>,
    stdout: crate::deadlines::Lines,
    _profile: TempDir,
}

impl Browser {
    pub fn start() -> Self {
        let profile = tempfile::tempdir().expect("a temporary directory can be created");
        let mut child = Command::new("node")
            .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("src/chromium.mjs"))
            .arg(CHROMIUM)
            .arg(profile.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Node.js is installed");
        Self {
            stdout: crate::deadlines::read_lines(child.stdout.take().expect("stdout is piped")),
            stdin: child.stdin.take(),
            child,
            _profile: profile,
        }
    }

    /// Navigates to `url` and waits for the page to load.
    pub fn open(&mut self, url: &str) {
        self.navigate_by("Page.navigate", &json!({ "url": url }));
    }

    /// Sends a command that causes a navigation, such as a key press, and waits for the new page to load.
    pub fn navigate_by(&mut self, method: &str, params: &Value) -> Value {
        self.command("navigateBy", &json!({ "method": method, "params": params }))
    }

    /// The errors in the browser's console since the last call.
    pub fn take_errors(&mut self) -> Vec<String> {
        serde_json::from_value(self.command("takeErrors", &Value::Null)).expect("the errors are strings")
    }

    /// Evaluates an expression in the page and awaits its result.
    pub fn evaluate(&mut self, expression: &str) -> Value {
        let params = json!({ "expression": expression, "awaitPromise": true, "returnByValue": true, "userGesture": true });
        let mut response = self.command("Runtime.evaluate", &params);
        assert!(
            response.get("exceptionDetails").is_none(),
            "{expression}: {response}"
        );
        response["result"]["value"].take()
    }

    /// Sends a DevTools protocol command and returns the response.
    pub fn command(&mut self, method: &str, params: &Value) -> Value {
        let stdin = self.stdin.as_mut().expect("stdin is open until drop");
        writeln!(stdin, "{}", json!({ "method": method, "params": params })).expect("the driver reads stdin");
        let response = self.stdout.next().expect("the browser is running");
        let response: Value = serde_json::from_str(&response).expect("the driver prints JSON");
        assert!(response.get("error").is_none(), "{method}: {response}");
        response
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The driver script closes the browser when its stdin is closed.
        drop(self.stdin.take());
        crate::deadlines::wait_for_exit(&mut self.child);
    }
}
