//! Connects the setup job to the procedures that dedicated hosts use too.

use crate::commands::cluster_config::export_settings_toml;
use crate::commands::etcd_connection::EtcdArgs;
use crate::commands::restore::parse_zoned_timestamp;
use clap::{Args as _, FromArgMatches as _};
use disaster_recovery::cluster_restore::{self, ClusterRestoreOptions, SETTINGS_FILE_NAME, copy};
use key_rotation::KeyChange;
use rollout::ClusterError;
use rollout::data_keys::PodKeys;
use rollout::helm::{ArchivePoint, Procedures};
use std::path::Path;

pub struct SharedProcedures;

impl Procedures for SharedProcedures {
    fn rotate_data_key(
        &self,
        pods: &PodKeys<'_>,
        stops_when_staged: bool,
        progress: &mut dyn FnMut(&str),
    ) -> Result<(), ClusterError> {
        let mut change = KeyChange::begin(pods, pods.timeout, progress).map_err(refused)?;
        change.rotate(stops_when_staged).map(drop).map_err(refused)
    }

    fn restore(&self, target: &Path, point: &ArchivePoint) -> Result<u8, ClusterError> {
        let at = point.at.as_deref().map(parse_zoned_timestamp).transpose();
        let options = ClusterRestoreOptions {
            at: at.map_err(|problem| ClusterError::field("restore.at", problem))?,
            ledger: point.ledger.as_deref(),
            timeline: point.timeline.as_deref(),
            // A file would be lost with the job's pod.
            ..ClusterRestoreOptions::to_end(target)
        };
        cluster_restore::run(&options, &|_| ()).map_err(refused)?;
        cluster_restore::last_filled_shard(target).map_err(refused)
    }

    fn copy_ahead(&self, source: &Path, target: &Path) -> Result<(), ClusterError> {
        save_settings(source, &target.with_file_name(SETTINGS_FILE_NAME)).map_err(refused)?;
        copy::copy_ahead(source, target).map_err(refused)
    }

    fn finish_copy(&self, source: &Path, target: &Path) -> Result<(), ClusterError> {
        copy::finish(source, target).map_err(refused)
    }
}

fn save_settings(topology: &Path, file: &Path) -> anyhow::Result<()> {
    let parser = EtcdArgs::augment_args(clap::Command::new("etcd")).no_binary_name(true);
    let matches = parser.try_get_matches_from([format!("--topology={}", topology.display())])?;
    if let Some(settings) = export_settings_toml(&EtcdArgs::from_arg_matches(&matches)?)? {
        std::fs::write(file, settings)?;
    }
    Ok(())
}

fn refused(error: impl Into<anyhow::Error>) -> ClusterError {
    let error: anyhow::Error = error.into();
    ClusterError::Refused(format!("{error:#}"))
}
