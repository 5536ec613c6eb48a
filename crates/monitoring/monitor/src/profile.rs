//! Profiles a process on this machine: CPU time per thread from `/proc`, and the busiest functions from `perf`.

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

/// Low enough not to slow a node down, and not in step with any timer.
const SAMPLES_PER_SECOND: u32 = 499;

/// Where a process spent its CPU time.
#[derive(Debug, Serialize)]
pub struct Profile {
    pub seconds: f64,
    /// The busiest first. Threads with the same name are added up.
    pub threads: Vec<ThreadUsage>,
    /// The busiest first. Empty if functions were not sampled.
    pub functions: Vec<FunctionUsage>,
}

#[derive(Debug, Serialize)]
pub struct ThreadUsage {
    pub name: String,
    pub count: usize,
    /// Time on a core, where 100 is one core.
    pub running_percent: f64,
    /// Time that the threads were runnable but had no core.
    pub waiting_percent: f64,
}

#[derive(Debug, PartialEq, Serialize)]
pub struct FunctionUsage {
    /// The share of all samples.
    pub percent: f64,
    pub thread: String,
    pub function: String,
}

/// A thread's name, and the nanoseconds that it has run and waited.
type ThreadTimes = (String, [u64; 2]);

/// Observes a process for `duration`. With `recording`, it also samples functions, and leaves perf's data in that file.
///
/// # Errors
/// The process does not exist or exits, or `perf` fails.
pub fn profile(process_id: u32, duration: Duration, recording: Option<&Path>) -> Result<Profile> {
    let (before, started) = (read_threads(process_id)?, Instant::now());
    // perf takes a second or more to start and stop, which must not dilute the threads' percentages.
    let (after, seconds, recorded) = std::thread::scope(|scope| {
        let perf = recording.map(|file| scope.spawn(move || record(process_id, duration, file)));
        std::thread::sleep(duration);
        let (after, seconds) = (read_threads(process_id), started.elapsed().as_secs_f64());
        (
            after,
            seconds,
            perf.map(|it| it.join().expect("recording does not panic")),
        )
    });
    ensure!(is_running(process_id), "the process exited during the profile");
    let after = after?;
    recorded.transpose()?;
    Ok(Profile {
        seconds,
        threads: thread_usage(&before, after, seconds),
        functions: recording.map(report).transpose()?.unwrap_or_default(),
    })
}

/// A process that has exited stays in `/proc` until its parent has waited for it.
fn is_running(process_id: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{process_id}/status"));
    status.is_ok_and(|text| !text.contains("\nState:\tZ"))
}

fn read_threads(process_id: u32) -> Result<HashMap<std::ffi::OsString, ThreadTimes>> {
    let read_thread = |thread: std::fs::DirEntry| {
        let name = std::fs::read_to_string(thread.path().join("comm")).ok()?;
        let schedstat = std::fs::read_to_string(thread.path().join("schedstat")).ok()?;
        let mut times = schedstat.split(' ').map_while(|number| number.parse().ok());
        Some((
            thread.file_name(),
            (name.trim_end().to_owned(), [times.next()?, times.next()?]),
        ))
    };
    let threads = std::fs::read_dir(format!("/proc/{process_id}/task"));
    let threads = threads.with_context(|| format!("cannot read process {process_id} on this machine"))?;
    Ok(threads.flatten().filter_map(read_thread).collect())
}

fn thread_usage<Id: Eq + std::hash::Hash>(
    before: &HashMap<Id, ThreadTimes>,
    after: HashMap<Id, ThreadTimes>,
    seconds: f64,
) -> Vec<ThreadUsage> {
    let mut by_name = BTreeMap::<String, (usize, [f64; 2])>::new();
    for (id, (name, times)) in after {
        let earlier = before.get(&id).map_or([0; 2], |(_, times)| *times);
        let (count, percents) = by_name.entry(name).or_default();
        *count += 1;
        for (percent, (now, earlier)) in percents.iter_mut().zip(times.into_iter().zip(earlier)) {
            *percent += now.saturating_sub(earlier) as f64 / 1e7 / seconds;
        }
    }
    let usage =
        |(name, (count, [running_percent, waiting_percent])): (String, (usize, [f64; 2]))| ThreadUsage {
            name,
            count,
            running_percent,
            waiting_percent,
        };
    let mut threads: Vec<_> = by_name.into_iter().map(usage).collect();
    threads.sort_by(|a, b| b.running_percent.total_cmp(&a.running_percent));
    threads
}

/// Records instruction addresses only. Stack samples would copy customer data and keys into the file.
fn record(process_id: u32, duration: Duration, file: &Path) -> Result<()> {
    let mut perf = Command::new("perf");
    perf.args(["record", "--no-buildid-cache", "--output"]).arg(file);
    perf.args([
        format!("--freq={SAMPLES_PER_SECOND}"),
        format!("--pid={process_id}"),
    ]);
    run_perf(perf.args(["--", "sleep", &duration.as_secs_f64().to_string()])).map(drop)
}

fn report(file: &Path) -> Result<Vec<FunctionUsage>> {
    let mut perf = Command::new("perf");
    perf.args([
        "report",
        "--stdio",
        "--sort=comm,symbol",
        "--field-separator=\t",
        "--input",
    ]);
    let output = run_perf(perf.arg(file).env("LC_ALL", "C"))?;
    Ok(String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter_map(parse_report_line)
        .collect())
}

fn parse_report_line(line: &str) -> Option<FunctionUsage> {
    let mut fields = line.split('\t').map(str::trim);
    Some(FunctionUsage {
        percent: fields.next()?.strip_suffix('%')?.parse().ok()?,
        thread: fields.next()?.to_owned(),
        function: fields
            .next()?
            .trim_start_matches("[.] ")
            .replace("[k]", "kernel:"),
    })
}

fn run_perf(perf: &mut Command) -> Result<Output> {
    let output = perf
        .output()
        .context("cannot run `perf`; install it (linux-perf on Debian), or add --threads-only")?;
    let message = String::from_utf8_lossy(&output.stderr);
    let cause = message.lines().take(3).collect::<Vec<_>>().join(" ");
    ensure!(
        output.status.success(),
        "`perf` failed: {cause} It usually needs root, and --threads-only does not"
    );
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_are_added_up_by_name_and_new_ones_count_from_zero() {
        let thread = |id, name: &str, running_ms: u64, waiting_ms: u64| {
            (
                id,
                (name.to_owned(), [running_ms * 1_000_000, waiting_ms * 1_000_000]),
            )
        };
        let before = [thread(1, "api", 900, 50), thread(2, "sequencer", 100, 0)].into();
        let after = [
            thread(1, "api", 1_100, 150),
            thread(2, "sequencer", 1_600, 0),
            thread(3, "api", 400, 0),
        ];
        let usage = thread_usage(&before, after.into(), 2.0);
        let rows = usage.iter().map(|it| {
            format!(
                "{} {} {} {}",
                it.name, it.count, it.running_percent, it.waiting_percent
            )
        });
        assert_eq!(rows.collect::<Vec<_>>(), ["sequencer 1 75 0", "api 2 30 5"]);
    }

    #[test]
    fn a_process_that_has_exited_is_reported_even_before_it_is_reaped() {
        let mut child = Command::new("true").spawn().unwrap();
        while is_running(child.id()) {
            std::thread::yield_now();
        }
        let error = profile(child.id(), Duration::ZERO, None).unwrap_err();
        assert!(error.to_string().contains("exited"), "{error}");
        child.wait().unwrap();
    }

    #[test]
    fn report_lines_are_parsed_and_comments_skipped() {
        assert_eq!(parse_report_line("# Overhead\tCommand\tSymbol"), None);
        let usage = parse_report_line(" 9.47%\tjournal  \t[k] iowrite16   \t-  -").unwrap();
        assert_eq!(
            format!("{} {} {}", usage.percent, usage.thread, usage.function),
            "9.47 journal kernel: iowrite16"
        );
    }
}
