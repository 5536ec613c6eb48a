//! A real identity provider on this machine's loopback: `oidc-provider` on Node.js.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

const FILES: &[(&str, &str)] = &[
    (".npmrc", include_str!("provider/.npmrc")),
    ("package.json", include_str!("provider/package.json")),
    ("package-lock.json", include_str!("provider/package-lock.json")),
    ("provider.mjs", include_str!("provider/provider.mjs")),
];
const LOCK: &str = FILES[2].1;

/// Ends when it is dropped, and also when the process that started it ends.
pub struct Provider {
    child: Child,
    pub url: String,
}

impl Provider {
    pub fn start() -> Self {
        Self::start_by(&["0"])
    }

    /// One that speaks TLS up to this version. `pair` is a file with its certificate and key.
    pub fn start_tls(pair: &Path, version: &str) -> Self {
        Self::start_by(&["0", pair.to_str().expect("it is text"), version])
    }

    /// Ends it and starts another in its place, which has other keys.
    pub fn rotate(self) -> Self {
        let port = self.url.rsplit(':').next().expect("it has a port").to_owned();
        drop(self);
        Self::start_by(&[&port])
    }

    /// Where it gives tokens.
    pub fn token(&self) -> String {
        format!("{}/token", self.url)
    }

    fn start_by(arguments: &[&str]) -> Self {
        let mut child = Command::new("node")
            .arg("provider.mjs")
            .args(arguments)
            .current_dir(installed())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("Node.js is installed");
        let mut said = deadlines::lines(child.stdout.take().expect("it is piped"));
        let url = said.next().unwrap_or_default();
        assert!(url.contains("://127.0.0.1:"), "the provider did not start");
        let url = url.trim().to_owned();
        Self { child, url }
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        self.child.kill().expect("it is our child");
        let _ = self.child.wait();
    }
}

/// The folder with the provider and what it needs, as pinned.
fn installed() -> &'static Path {
    static FOLDER: OnceLock<PathBuf> = OnceLock::new();
    FOLDER.get_or_init(|| {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("identity-provider");
        std::fs::create_dir_all(&folder).expect("it can be made");
        // Test programs that run side by side share the folder.
        let only_one = File::create(folder.join("lock")).expect("it can be made");
        only_one.lock().expect("whoever has it ends");
        for (name, text) in FILES {
            let file = folder.join(name);
            if std::fs::read_to_string(&file).ok().as_deref() != Some(text) {
                std::fs::write(file, text).expect("it can be written");
            }
        }
        let stamp = folder.join("installed.json");
        if std::fs::read_to_string(&stamp).ok().as_deref() != Some(LOCK) {
            let mut npm = Command::new("npm");
            npm.args(["ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts"]);
            let done = npm.current_dir(&folder).status().expect("npm is installed");
            assert!(done.success(), "npm cannot install the provider");
            // Last, so that an installation that broke off is done anew.
            std::fs::write(&stamp, LOCK).expect("it can be written");
        }
        folder
    })
}
