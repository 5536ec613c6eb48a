//! Checks that this region could use the archive and the key store as the home. Drills fail while it could not.

use super::Etcds;
use anyhow::{Context, Result, ensure};
use backup::settings::BackupSettings;
use node::Node;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(10);

pub(super) struct StoresTask {
    pub etcd: Etcds,
    pub node: Node,
    pub backup: Option<BackupSettings>,
}

impl StoresTask {
    fn check(&self, ledger: &str) -> Result<()> {
        if let Some(backup) = &self.backup {
            let timelines = backup
                .open_store()?
                .timelines(ledger)
                .context("cannot read the archive")?;
            ensure!(!timelines.is_empty(), "the archive does not hold this ledger");
        }
        let keys = self.node.account_keys();
        if keys.store().is_ok() {
            let published = keys.published_id().context("cannot read the key store")?;
            let needs_keys = self.node.controls().privacy().keys().is_some();
            ensure!(
                published.is_some() || !needs_keys,
                "the key store does not hold this ledger's keys"
            );
        }
        Ok(())
    }
}

impl BackgroundTask for StoresTask {
    const NAME: &'static str = "region-stores";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let Ok(ledger) = archive::ledger_name(&*self.node.journal_reader()) else {
            return NextRun::After(RETRY_DELAY);
        };
        let problem = self.check(&ledger).err().map(|error| format!("{error:#}"));
        let Etcds {
            global,
            runtime,
            options,
            ..
        } = &self.etcd;
        let reported = runtime.block_on(global.report_stores(&options.own, problem.as_deref()));
        if let Some(error) = problem {
            tracing::warn!(code = "REG-0133", %error, "this region cannot use the archive or the key store");
            return NextRun::Retry(RETRY_DELAY);
        }
        NextRun::polling(INTERVAL, reported.is_err())
    }
}
