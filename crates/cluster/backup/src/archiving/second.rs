//! The second archive. It has the same tasks as the first under other names, so neither delays the other.

use super::base_backups::BaseBackupTask;
use super::pruning::PruneTask;
use super::scrubbing::ScrubTask;
use super::uploading::{MergeTask, SettledTimeTask, UploadTask};
use super::{ArchiveConfig, ArchivingState};
use crate::settings::BackupSettings;
use anyhow::Result;
use node::ClusterView;
use runtime::tasks::{BackgroundTask, NextRun, OnShutdown, Shutdown, TaskRunner};
use std::sync::{Arc, Weak, mpsc};
use std::time::Duration;

/// Starts the second archive and pruning, as far as they are configured.
pub(super) fn start(
    settings: &BackupSettings,
    first: &Arc<ArchivingState>,
    members: Option<Weak<dyn ClusterView>>,
    tasks: &mut TaskRunner,
) -> Result<()> {
    let Some(place) = settings.archive.second.clone() else {
        return Ok(());
    };
    let config = ArchiveConfig {
        place,
        second: None,
        prune_after: None,
        ..settings.archive.clone()
    };
    let second = Arc::new(ArchivingState::new(config, &first.node));
    let _ = first.other.set(Arc::downgrade(&second));
    let _ = second.other.set(Arc::downgrade(first));
    let _ = first.metrics.second.set(second.metrics.clone());
    let (merge_sender, merge_receiver) = mpsc::channel();
    tasks.spawn(Second(SettledTimeTask::new(second.clone(), members)))?;
    tasks.spawn(Second(ScrubTask::new(second.clone(), "second-scrub-position")))?;
    tasks.spawn(Second(BaseBackupTask::new(
        second.clone(),
        settings.node_options.clone(),
    )))?;
    tasks.spawn(Second(MergeTask::new(second.clone(), merge_receiver)))?;
    tasks.spawn(Second(UploadTask::new(second.clone(), merge_sender)))?;
    if let (Some(age), Some(postgres)) = (settings.archive.prune_after, settings.postgres.clone()) {
        tasks.spawn(PruneTask {
            archives: [first.clone(), second],
            postgres,
            node_options: settings.node_options.clone(),
            age: Duration::from_secs(age.0),
        })?;
    }
    Ok(())
}

struct Second<T>(T);

macro_rules! second_task {
    ($task:ty, $name:literal) => {
        impl BackgroundTask for Second<$task> {
            const NAME: &'static str = $name;
            const ON_SHUTDOWN: OnShutdown = <$task>::ON_SHUTDOWN;
            const STUCK_AFTER: Duration = <$task>::STUCK_AFTER;

            fn start(&mut self) {
                self.0.start();
            }

            fn run_once(&mut self, shutdown: &Shutdown) -> NextRun {
                self.0.run_once(shutdown)
            }

            fn finish(&mut self) {
                self.0.finish();
            }
        }
    };
}

second_task!(UploadTask, "archive2");
second_task!(MergeTask, "archive2-merge");
second_task!(SettledTimeTask, "archive2-settle");
second_task!(ScrubTask, "archive2-scrub");
second_task!(BaseBackupTask, "archive2-backup");
