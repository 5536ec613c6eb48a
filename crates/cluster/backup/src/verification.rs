//! Verifies a data directory and shows the progress.

use crate::data_directory::{embedded_shards, shard_of};
use anyhow::{Context, Result};
use indicatif::{ProgressBar, ProgressStyle};
use node::{DataLayout, NodeOptions, VerifyReport, VerifyStage};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::Storage;

/// How often a command prints its progress if it has no terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Verifies with a progress bar.
pub fn verify(
    storage: &Arc<dyn Storage>,
    directory: &Path,
    key_file: Option<PathBuf>,
) -> Result<VerifyReport> {
    verify_directory(storage, directory, key_file, Purpose::Drill)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// The directory is a disposable copy.
    Drill,
    /// Writes nothing to the directory, and prints progress even without a terminal.
    Command,
}

/// A private place that is the same for each run, so that an interrupted one resumes. `None` in a container whose only
/// writable volume is the data directory.
fn scratch_directory(directory: &Path) -> Option<PathBuf> {
    let (source, user) = (
        directory.metadata().ok()?,
        Path::new("/proc/self").metadata().ok()?.uid(),
    );
    // `/tmp` is often in memory, and the files are as large as the index.
    let parent = std::env::var_os("TMPDIR")
        .map_or("/var/tmp".into(), PathBuf::from)
        .join(format!("shanraq-verify-{user}"));
    let _may_exist = std::fs::DirBuilder::new().mode(0o700).create(&parent);
    let is_private = parent
        .symlink_metadata()
        .is_ok_and(|it| it.is_dir() && it.uid() == user && it.mode() & 0o077 == 0);
    is_private.then(|| parent.join(format!("{}-{}", source.dev(), source.ino())))
}

fn verify_directory(
    storage: &Arc<dyn Storage>,
    directory: &Path,
    key_file: Option<PathBuf>,
    purpose: Purpose,
) -> Result<VerifyReport> {
    let mut printed_at = Instant::now();
    let style = ProgressStyle::with_template("{msg:<10} {bar:40} {percent:>3} % {eta}")?;
    let bar = ProgressBar::new(0).with_style(style);
    let options = NodeOptions {
        key_file,
        shard: shard_of(directory),
        scratch_directory: (purpose == Purpose::Command)
            .then(|| scratch_directory(directory))
            .flatten(),
        ..NodeOptions::new(directory)
    };
    let report = node::verify_with_storage(storage, &options, |stage, done, total| {
        bar.set_message(match stage {
            VerifyStage::Replay => "replaying",
            VerifyStage::Index => "comparing",
        });
        bar.set_length(total);
        bar.set_position(done);
        if purpose == Purpose::Command && printed_at.elapsed() >= PROGRESS_INTERVAL && bar.is_hidden() {
            printed_at = Instant::now();
            eprintln!("{}: {} %", bar.message(), done * 100 / total.max(1));
        }
    });
    bar.finish_and_clear();
    Ok(report?)
}

/// Like [`verify`], together with the added shards in the directory, whose reports follow the first. The first also
/// lists their problems, and any messages on which two shards disagree.
pub fn verify_with_shards(
    storage: &Arc<dyn Storage>,
    directory: &Path,
    key_file: Option<PathBuf>,
) -> Result<Vec<VerifyReport>> {
    let key_file = key_file.unwrap_or_else(|| DataLayout::new(&NodeOptions::new(directory)).key_file);
    let mut reports = vec![verify_directory(
        storage,
        directory,
        Some(key_file.clone()),
        Purpose::Command,
    )?];
    let (embedded, mut problems) = (embedded_shards(directory), Vec::new());
    for (shard, path) in &embedded {
        let report = verify_directory(storage, path, Some(key_file.clone()), Purpose::Command)
            .with_context(|| format!("shard {shard}"))?;
        problems.extend(
            report
                .problems
                .iter()
                .map(|problem| format!("shard {shard}: {problem}")),
        );
        if let Some(state) = report.shards.as_ref().filter(|it| it.shard().0 != *shard) {
            problems.push(format!(
                "the directory of shard {shard} holds shard {}",
                state.shard()
            ));
        }
        reports.push(report);
    }
    let states: Vec<_> = reports
        .iter()
        .filter_map(|report| report.shards.as_ref())
        .collect();
    for (one, other) in states
        .iter()
        .flat_map(|one| states.iter().map(move |other| (one, other)))
    {
        if !one.agrees_with(other) {
            let (from, to) = (one.shard(), other.shard());
            problems.push(format!(
                "shard {to} has other messages than shard {from} has sent it; restore all shards to one time"
            ));
        }
    }
    if let Some(first) = reports[0]
        .shards
        .as_ref()
        .filter(|_| problems.is_empty() && !embedded.is_empty())
    {
        let has_journaled = |shard: &shards::ShardId| states.iter().any(|state| state.shard() == *shard);
        let is_lost = |shard: &shards::ShardId| !has_journaled(shard) && first.has_heard_from(*shard);
        let lost = first.placement().shards().filter(is_lost);
        problems.extend(lost.map(|shard| format!("the journal of shard {shard} is missing")));
    }
    problems
        .into_iter()
        .for_each(|problem| reports[0].add_problem(problem));
    Ok(reports)
}
