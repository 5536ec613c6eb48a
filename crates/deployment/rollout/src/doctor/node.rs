//! Judges a node by its own probes and metrics, which reflect the credentials and limits that it really runs with.

use super::host::{self, Shell};
use super::samples::{Samples, body};
use super::{CERTIFICATE_DAYS_MIN, Check, Finding, Outcome, fail, pass, pass_if, unknown, unobserved};
use crate::host_manager::run_to_completion;
use crate::http::HttpResponse;
use api_types::problems::ActiveProblems;
use std::path::Path;
use std::process::Command;

/// The limit of the shipped systemd units.
const OPEN_FILES_MIN: f64 = 65_536.0;
/// The threshold of the alert `ClockIsWrong`.
const CLOCK_OFFSET_MAX_S: f64 = 0.1;
/// The threshold of the alert `ArchiveBehind`.
const ARCHIVE_LAG_MAX_S: f64 = 900.0;
/// Fewer commits have no 99th percentile.
const COMMITS_MIN: f64 = 100.0;
/// The key probe and the uploaders report a success about once a second, even while they are idle.
const SUCCESS_AGE_MAX_S: f64 = 10.0;
const CLOCK: &str = "shanraq_clock_timestamp_seconds";
const TRY_LATER: &str = "Run the command again later.";

/// Requests a path from a node, optionally about another shard.
type Get<'a> = &'a dyn Fn(Option<u32>, &str) -> Result<HttpResponse, String>;

/// Checks a standalone node and its shards.
pub struct NodeDoctor<'a> {
    pub get: Get<'a>,
    /// Whether the node runs on this machine.
    pub is_local: bool,
    /// The data directory, on this machine, of the PostgreSQL server that holds the SQL projection.
    pub postgres_dir: Option<&'a Path>,
    /// The current month, as `YYYY-MM`.
    pub month: &'a str,
}

impl NodeDoctor<'_> {
    pub fn run(&self) -> Vec<Finding> {
        let samples = Samples::fetch(|| body((self.get)(None, "/metrics")?));
        if let Err(error) = &samples.text {
            let remedy = "Check --address, that the node runs, and that your key has the permission `watch`.";
            return vec![Check::Health.finding("node", fail(error, remedy))];
        }
        let mut findings: Vec<Finding> = match samples.sum("shanraq_shards") {
            Ok(count) if count > 1.0 => (0..count as u32)
                .flat_map(|it| self.check_shard(Some(it)))
                .collect(),
            _ => self.check_shard(None),
        };
        let remedy = "Scrape /metrics with your own Prometheus, stop the node, and expect a page.";
        findings
            .push(Check::AlertDelivery.finding("node", unknown("a standalone node sends no alerts", remedy)));
        let shell: Shell<'_> = &|script, args| match self.is_local {
            true => run_to_completion(
                Command::new("sh").args(["-c", script, "sh"]).args(args),
                "sh",
                &[],
            )
            .map_err(|error| error.to_string()),
            false => Err("the host is checked only with --local".to_owned()),
        };
        findings.extend(host::check_system("host", shell, self.month));
        match self.postgres_dir {
            Some(directory) => {
                findings.push(
                    Check::Versions.finding("host", host::postgres_version(shell, directory, self.month)),
                );
                findings.extend(host::check_volumes("host", shell, directory));
            }
            None => {
                let remedy = "If you run the SQL projection, pass --postgres-dir.";
                findings
                    .push(Check::VolumeEncryption.finding("host", unknown("no volume was named", remedy)));
            }
        }
        findings
    }

    fn check_shard(&self, shard: Option<u32>) -> Vec<Finding> {
        let subject = shard.map_or("node".to_owned(), |shard| format!("shard {shard}"));
        let get = |path: &str| (self.get)(shard, path).and_then(body);
        let health = match get("/healthz/deep")
            .and_then(|_| get("/readyz"))
            .and_then(|_| get("/status"))
        {
            Ok(status) if is_standalone_writer(&status) => {
                pass("it is ready, and passes its deep health check")
            }
            Ok(_) => fail(
                "it is not a standalone writer",
                "Check a cluster with --topology or --dir.",
            ),
            Err(error) => fail(error, "See the node's log."),
        };
        let samples = Samples::fetch(|| get("/metrics"));
        let status: ActiveProblems = get("/status")
            .ok()
            .and_then(|it| serde_json::from_str(&it).ok())
            .unwrap_or_default();
        let outcomes = status.problems.iter().map(|it| fail(it.describe(), &it.remedy));
        let outcomes = outcomes.chain(status.problems.is_empty().then_some(health));
        let mut findings: Vec<_> = outcomes.map(|it| Check::Health.finding(&subject, it)).collect();
        findings.extend(check_node(&subject, &samples));
        findings.extend(check_writer(&subject, &samples));
        findings
    }
}

/// Only the members of a cluster have a name.
fn is_standalone_writer(status: &str) -> bool {
    let status: serde_json::Value = serde_json::from_str(status).unwrap_or_default();
    status["role"] == "writer" && status["name"].is_null()
}

pub(super) fn check_node(subject: &str, samples: &Samples) -> Vec<Finding> {
    vec![
        Check::Health.finding(subject, tasks(samples).unwrap_or_else(unobserved)),
        Check::Clocks.finding(subject, clock(samples).unwrap_or_else(unobserved)),
        Check::OpenFiles.finding(subject, open_files(samples).unwrap_or_else(unobserved)),
        Check::Certificates.finding(subject, certificates(samples).unwrap_or_else(unobserved)),
        Check::KeyProvider.finding(subject, key_provider(samples).unwrap_or_else(unobserved)),
    ]
}

/// The checks of what only a writer does.
pub(super) fn check_writer(subject: &str, samples: &Samples) -> Vec<Finding> {
    let mut findings = vec![
        Check::FlushLatency.finding(subject, flush_latency(samples).unwrap_or_else(unobserved)),
        Check::Archive.finding(subject, archive(samples).unwrap_or_else(unobserved)),
    ];
    // Only the bank knows what its owners are, so this is a hint and no failure.
    if samples.sum("shanraq_owners_are_customers") == Ok(0.0) {
        let hint = "hits and monitoring judge each account alone; if an account's owner is a customer, run \
                    `shanraq compliance customer enable`";
        findings.push(Check::Customers.finding(subject, pass(hint)));
    }
    findings
}

fn tasks(samples: &Samples) -> Result<Outcome, String> {
    let stuck = samples.sum("shanraq_task_stuck")?;
    let remedy = "The metric shanraq_task_stuck names them; see docs/runbooks/restart.md.";
    Ok(pass_if(
        stuck == 0.0,
        format!("stuck background tasks: {stuck}"),
        remedy,
    ))
}

fn clock(samples: &Samples) -> Result<Outcome, String> {
    let time_s = samples.sum(CLOCK)?;
    // The node read its clock at some point during the request.
    let least_s = (time_s - samples.received_s).max(samples.sent_s - time_s);
    let most_s = (time_s - samples.sent_s).max(samples.received_s - time_s);
    Ok(if least_s > CLOCK_OFFSET_MAX_S {
        let detail = format!("the clock differs from this machine's by at least {least_s:.3} s");
        fail(detail, "Synchronize both with NTP; see docs/runbooks/clocks.md.")
    } else if most_s > CLOCK_OFFSET_MAX_S {
        unknown(
            "the response was too slow to compare clocks",
            "Run the command again, closer to the node.",
        )
    } else {
        pass(format!("the clock is within {most_s:.3} s of this machine's"))
    })
}

fn open_files(samples: &Samples) -> Result<Outcome, String> {
    let limit = samples.sum("process_max_fds")?;
    let remedy = "Raise the node's limit to 65536 (LimitNOFILE, or ulimit -n), and restart it.";
    Ok(pass_if(
        limit >= OPEN_FILES_MIN,
        format!("the node may open {limit} files"),
        remedy,
    ))
}

fn certificates(samples: &Samples) -> Result<Outcome, String> {
    const EXPIRY: &str = "shanraq_certificate_end_timestamp_seconds";
    if samples.lines(EXPIRY)?.is_empty() {
        let remedy = "Enable TLS (docs/how-to/tls.md), or check the proxy that terminates it.";
        return Ok(unknown("the node reports no certificate", remedy));
    }
    let days = ((samples.reduce(EXPIRY, f64::min)? - samples.received_s) / 86_400.0).floor();
    let detail = format!("the node's certificates have {days} days left");
    Ok(pass_if(
        days >= f64::from(CERTIFICATE_DAYS_MIN),
        detail,
        "Renew them; see docs/runbooks/certificates.md.",
    ))
}

fn key_provider(samples: &Samples) -> Result<Outcome, String> {
    let remedy = "Do not restart the node. See its log, and docs/how-to/manage-data-keys.md.";
    for (metric, problem) in [
        ("shanraq_data_key_reload_failed", "the key file cannot be loaded"),
        (
            "shanraq_key_provider_failing",
            "the node could not load its keys after a restart",
        ),
        ("shanraq_vault_token_expiring", "a Vault token is about to expire"),
    ] {
        if samples.sum(metric)? > 0.0 {
            return Ok(fail(problem, remedy));
        }
    }
    if !has_just_succeeded(samples, "key-probe")? {
        return Ok(unknown(
            "the probe of the key provider has not finished",
            TRY_LATER,
        ));
    }
    Ok(
        match samples.label("shanraq_data_key_file_info", "provider")?.as_str() {
            "file" => pass("the key file is readable, and no provider wraps its keys"),
            "pkcs11" => unknown(
                "the probe does not try the HSM's PIN",
                "Run `shanraq node keys status` with the node's PIN.",
            ),
            provider => pass(format!("{provider} unwraps the keys")),
        },
    )
}

fn has_just_succeeded(samples: &Samples, task: &str) -> Result<bool, String> {
    let success_s = samples.sum(&format!(
        "shanraq_task_last_success_timestamp_seconds{{task=\"{task}\"}}"
    ))?;
    Ok(samples.sum(CLOCK)? - success_s <= SUCCESS_AGE_MAX_S)
}

/// Applies the threshold of the alert `JournalIsSlow` to all commits since the node started.
fn flush_latency(samples: &Samples) -> Result<Outcome, String> {
    let commits = samples.sum("shanraq_journal_append_seconds_bucket{le=\"+Inf\"}")?;
    let slow = commits - samples.sum("shanraq_journal_append_seconds_bucket{le=\"0.1\"}")?;
    let detail = format!("{slow} of {commits} commits took longer than 0.1 s");
    if commits < COMMITS_MIN {
        return Ok(unknown(
            detail,
            "Run the command again once the writer has made 100 commits.",
        ));
    }
    let remedy = "Give the journal a faster disk or network; see docs/how-to/tune-performance.md.";
    Ok(pass_if(slow * 100.0 <= commits, detail, remedy))
}

fn archive(samples: &Samples) -> Result<Outcome, String> {
    let remedy = "See the writer's log, and docs/runbooks/archive.md.";
    if samples.lines("shanraq_archive_height")?.is_empty() {
        return Ok(fail(
            "the ledger has no archive",
            "Add [archive]; see docs/how-to/back-up.md.",
        ));
    }
    if !has_just_succeeded(samples, "archive")? {
        return Ok(fail("uploads to the archive fail or have not finished", remedy));
    }
    // The task exists only if there is a second archive.
    if has_just_succeeded(samples, "archive2") == Ok(false) {
        return Ok(fail(
            "uploads to the second archive fail or have not finished",
            remedy,
        ));
    }
    let lag_s = samples.sum("shanraq_archive_lag_seconds")?;
    Ok(if lag_s > ARCHIVE_LAG_MAX_S {
        fail(format!("the archive is {lag_s:.0} s behind"), remedy)
    } else if samples
        .sum("shanraq_drill_failed")
        .is_ok_and(|failed| failed > 0.0)
    {
        fail("the last restore drill failed", remedy)
    } else if samples.sum("shanraq_archive_bundle_missing_keys")? > 0.0 {
        fail(
            "no recovery bundle holds all data keys",
            "Run `shanraq backup bundle` or `shanraq cluster bundle`.",
        )
    } else if !has_just_succeeded(samples, "archive-backup")? {
        unknown(
            "the task for base backups and recovery bundles is busy or failing",
            remedy,
        )
    } else if samples.sum("shanraq_archive_scrub_timestamp_seconds")? == 0.0 {
        unknown("the writer has not read the whole archive back yet", TRY_LATER)
    } else {
        pass(format!("uploads succeed, and the archive is {lag_s:.0} s behind"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEALTHY: &str = r#"shanraq_clock_timestamp_seconds 1000.01
shanraq_task_stuck{task="archive"} 0
process_max_fds 65536
shanraq_certificate_end_timestamp_seconds{certificate="own"} 9000000
shanraq_certificate_end_timestamp_seconds{certificate="clients"} 8000000
shanraq_data_key_reload_failed 0
shanraq_key_provider_failing 0
shanraq_vault_token_expiring 0
shanraq_data_key_file_info{provider="vault",revision="a"} 1
shanraq_task_last_success_timestamp_seconds{task="key-probe"} 999
shanraq_task_last_success_timestamp_seconds{task="archive"} 998
shanraq_journal_append_seconds_bucket{le="0.1"} 198
shanraq_journal_append_seconds_bucket{le="+Inf"} 200
shanraq_task_last_success_timestamp_seconds{task="archive-backup"} 997
shanraq_archive_height 200
shanraq_archive_lag_seconds 0
shanraq_archive_bundle_missing_keys 0
shanraq_archive_scrub_timestamp_seconds 500"#;

    fn blocking(text: &str) -> Vec<Check> {
        let samples = Samples {
            text: Ok(text.to_owned()),
            sent_s: 1000.0,
            received_s: 1000.02,
        };
        let findings = [check_node("h1", &samples), check_writer("h1", &samples)].concat();
        findings
            .iter()
            .filter(|it| it.is_blocking(&[]))
            .map(|it| it.check)
            .collect()
    }

    #[test]
    fn each_fault_blocks_its_own_check_and_missing_metrics_never_pass() {
        assert!(blocking(HEALTHY).is_empty());
        assert_eq!(blocking("").len(), 7);
        for (good, bad, check) in [
            ("1000.01", "1000.2", Check::Clocks),
            ("1000.01", "999.8", Check::Clocks),
            ("65536", "1024", Check::OpenFiles),
            ("8000000", "80000", Check::Certificates),
            ("failing 0", "failing 1", Check::KeyProvider),
            ("999", "0", Check::KeyProvider),
            ("\"vault\"", "\"pkcs11\"", Check::KeyProvider),
            ("198", "197", Check::FlushLatency),
            ("998", "900", Check::Archive),
            ("lag_seconds 0", "lag_seconds 901", Check::Archive),
        ] {
            assert_eq!(blocking(&HEALTHY.replace(good, bad)), [check], "{bad}");
        }
    }
}
