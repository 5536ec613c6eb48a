//! Reads a signed feed of releases and security advisories, and exports those that concern this version.
//!
//! `curl` fetches the feed and `ssh-keygen` verifies it. Nothing is parsed before that, and nothing is installed.

use crate::failure_log::FailureLog;
use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use metrics::Exposition;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, TaskRunner};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use topology::UpdateFeed;

const INTERVAL: Duration = Duration::from_secs(3_600);
const RETRY_INTERVAL: Duration = Duration::from_secs(300);
const FEED_BYTES_MAX: u64 = 1 << 20;
/// Differs from the namespace of release checksums, so that neither signature can stand in for the other.
const SIGNATURE_NAMESPACE: &str = "shanraq-feed";

/// Later feeds may have more fields.
#[derive(Deserialize)]
struct Feed {
    /// Keeps a mirror from hiding an advisory behind an old copy for longer than this.
    expires: Timestamp,
    latest: Version,
    #[serde(default)]
    advisories: Vec<Advisory>,
}

#[derive(Deserialize)]
struct Advisory {
    id: String,
    introduced: Option<Version>,
    fixed: Option<Version>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
struct Version([u32; 3]);

impl TryFrom<String> for Version {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let numbers: Option<Vec<u32>> = text.split('.').map(|part| part.parse().ok()).collect();
        let numbers = numbers.and_then(|numbers| numbers.try_into().ok());
        numbers
            .map(Self)
            .ok_or_else(|| format!("{text:?} is not a version such as 1.2.3"))
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Findings {
    newer_release: Option<Version>,
    advisories: BTreeSet<String>,
}

/// What the last valid feed said, and whether the last attempt to read it failed.
#[derive(Default)]
pub struct Updates(Mutex<(Findings, bool)>);

struct Poll {
    settings: UpdateFeed,
    running: Version,
    updates: Arc<Updates>,
    failures: FailureLog,
}

impl Updates {
    pub fn start(settings: UpdateFeed, tasks: &mut TaskRunner) -> Result<Arc<Self>> {
        let running = Version::try_from(metrics::RELEASE.to_owned()).map_err(anyhow::Error::msg)?;
        let updates = Arc::<Self>::default();
        let failures = FailureLog::new("read the feed of releases");
        tasks.spawn(Poll {
            settings,
            running,
            updates: updates.clone(),
            failures,
        })?;
        Ok(updates)
    }

    pub fn write_metrics(&self, exposition: &mut Exposition) {
        let (findings, is_failing) = &*self.0.lock().expect("the mutex is not poisoned");
        let mut release = exposition.gauge(
            "shanraq_update_available",
            "The latest release, if it is newer than this one.",
        );
        if let Some(Version([major, minor, patch])) = findings.newer_release {
            release.labelled(&[("version", &format!("{major}.{minor}.{patch}"))], 1_u8);
        }
        let mut advisories = exposition.gauge(
            "shanraq_update_advisory",
            "The advisories that affect this version.",
        );
        for id in &findings.advisories {
            advisories.labelled(&[("advisory", id)], 1_u8);
        }
        exposition
            .gauge(
                "shanraq_update_feed_failing",
                "Whether the feed could not be read or verified.",
            )
            .value(u8::from(*is_failing));
    }
}

impl BackgroundTask for Poll {
    const NAME: &'static str = "update-feed";
    const STUCK_AFTER: Duration = Duration::from_hours(72);

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let found = self
            .failures
            .note(read_feed(&self.settings, self.running, Timestamp::now()));
        let (findings, is_failing) = &mut *self.updates.0.lock().expect("the mutex is not poisoned");
        *is_failing = found.is_none();
        if let Some(found) = found {
            *findings = found;
        }
        if *is_failing {
            NextRun::Retry(RETRY_INTERVAL)
        } else {
            NextRun::After(INTERVAL)
        }
    }
}

fn read_feed(settings: &UpdateFeed, running: Version, now: Timestamp) -> Result<Findings> {
    let feed: Feed = serde_json::from_slice(&fetch_verified(settings)?).context("the feed is invalid")?;
    ensure!(now < feed.expires, "the feed expired at {}", feed.expires);
    let affects = |it: &Advisory| {
        it.introduced.is_none_or(|first| first <= running) && it.fixed.is_none_or(|fixed| running < fixed)
    };
    Ok(Findings {
        newer_release: Some(feed.latest).filter(|latest| *latest > running),
        advisories: feed
            .advisories
            .into_iter()
            .filter(affects)
            .map(|it| it.id)
            .collect(),
    })
}

fn fetch_verified(settings: &UpdateFeed) -> Result<Vec<u8>> {
    let directory = tempfile::tempdir()?;
    let [feed, signature, signers] = ["feed", "signature", "signers"].map(|name| directory.path().join(name));
    for (suffix, file) in [("", &feed), (".sig", &signature)] {
        let mut curl = Command::new("curl");
        curl.args([
            "--disable",
            "--silent",
            "--show-error",
            "--fail",
            "--globoff",
            "--max-time",
            "60",
        ]);
        curl.args(["--max-filesize", &FEED_BYTES_MAX.to_string()]);
        curl.args(["--proxy", settings.proxy.as_deref().unwrap_or_default()]);
        run(curl
            .args(["--url", &format!("{}{suffix}", settings.feed), "--output"])
            .arg(file))?;
        // `curl` enforces its limit only if the server announces the size.
        ensure!(
            fs::metadata(file)?.len() <= FEED_BYTES_MAX,
            "the feed is larger than 1 MiB"
        );
    }
    let lines: Vec<String> = settings
        .signers
        .iter()
        .map(|key| format!("feed {}\n", key.trim()))
        .collect();
    fs::write(&signers, lines.concat())?;
    let mut verify = Command::new("ssh-keygen");
    verify.args(["-Y", "verify", "-I", "feed", "-n", SIGNATURE_NAMESPACE]);
    verify
        .arg("-f")
        .arg(signers)
        .arg("-s")
        .arg(signature)
        .stdin(File::open(&feed)?);
    run(&mut verify).context("none of `signers` has signed the feed")?;
    Ok(fs::read(feed)?)
}

fn run(command: &mut Command) -> Result<()> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command
        .output()
        .with_context(|| format!("cannot run {program}"))?;
    ensure!(
        output.status.success(),
        "{program} failed: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    #[ignore = "needs curl and ssh-keygen"]
    fn only_a_signed_and_current_feed_is_trusted() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let keygen = |args: &[&str]| {
            run(Command::new("ssh-keygen")
                .args(args)
                .current_dir(directory.path()))
            .unwrap()
        };
        let sign = |key, namespace| {
            let _ = fs::remove_file(path("feed.json.sig"));
            keygen(&["-Y", "sign", "-n", namespace, "-f", key, "feed.json"]);
        };
        for key in ["own", "other"] {
            keygen(&["-t", "ed25519", "-N", "", "-f", key]);
        }
        let feed = json!({ "expires": "2027-01-01T00:00:00Z", "latest": "1.10.0", "advisories": [
            { "id": "fixed-later", "fixed": "1.10.0" },
            { "id": "fixed-already", "fixed": "1.9.0" },
            { "id": "introduced-later", "introduced": "1.9.1" },
            { "id": "unfixed", "introduced": "1.9.0" },
        ] });
        fs::write(path("feed.json"), feed.to_string()).unwrap();
        let settings = UpdateFeed {
            feed: format!("file://{}", path("feed.json").display()),
            signers: vec![fs::read_to_string(path("own.pub")).unwrap()],
            proxy: None,
        };
        let read = |running, now: &str| read_feed(&settings, Version(running), now.parse().unwrap());
        let error = |now| read([1, 9, 0], now).unwrap_err().to_string();
        let today = "2026-12-01T00:00:00Z";

        assert!(error(today).contains("curl failed"));
        for (key, namespace) in [("other", SIGNATURE_NAMESPACE), ("own", "shanraq-release")] {
            sign(key, namespace);
            assert!(error(today).contains("has signed"));
        }
        sign("own", SIGNATURE_NAMESPACE);
        let findings = read([1, 9, 0], today).unwrap();
        assert_eq!(findings.newer_release, Some(Version([1, 10, 0])));
        assert!(findings.advisories.iter().eq(["fixed-later", "unfixed"]));
        assert_eq!(read([1, 10, 0], today).unwrap().newer_release, None);
        assert!(error("2027-01-01T00:00:00Z").contains("expired"));
        fs::write(path("feed.json"), feed.to_string().replace("1.10.0", "1.9.0")).unwrap();
        assert!(error(today).contains("has signed"));
    }
}
