//! Suspends the pending erasures whose text has become protected, so that investigators can read it, and resumes them
//! afterwards. A destruction does not rely on this: it checks its obstacles itself.

use crate::destruction::{CHECK_INTERVAL, LastRun};
use crate::protection::SharedText;
use crate::{PrivacyError, Service};
use boxed_async::boxed;
use controls_state::privacy::{ACCOUNTS_PER_COMMAND_MAX, ErasureStage, PrivacyAction};
use ledger::AccountId;
use std::collections::HashMap;

#[derive(Default)]
pub(crate) struct Suspensions {
    /// The revisions of privacy and of compliance.
    checked: LastRun<(u64, u64)>,
    /// Saves reading the history of every pending erasure after each step of any case.
    texts: HashMap<AccountId, SharedText>,
    /// The revision of privacy for which `texts` was filled.
    cached: LastRun<u64>,
}

impl Service {
    /// Waits until the pending erasures reflect the current legal holds. Cancel safe.
    #[boxed]
    pub async fn wait_for_suspensions(&self) {
        if self.node.is_first_writer() && self.erasure_counts().pending > 0 {
            let revision = self.node.controls().privacy().revision();
            let mut checked = self.suspensions_checked.subscribe();
            self.wakeup.notify_waiters();
            let _ = checked.wait_for(|it| *it >= revision).await;
        }
    }

    pub(crate) async fn update_suspensions(&self, progress: &mut Suspensions) -> Result<(), PrivacyError> {
        let controls = self.node.controls();
        let (privacy, revision) = (controls.privacy(), controls.privacy().revision());
        let state = (revision, controls.compliance().revision());
        if !self.node.is_first_writer() || progress.checked.is_current(&state, CHECK_INTERVAL) {
            return Ok(());
        }
        if !progress.cached.is_current(&revision, CHECK_INTERVAL) {
            progress.texts.clear();
            progress.cached = LastRun::now(revision);
        }
        if self.erasure_counts().pending > 0 {
            let pending: Vec<AccountId> = privacy
                .open_erasures()
                .filter(|(_, it)| matches!(it.stage, ErasureStage::Pending(_)))
                .map(|(id, _)| AccountId(*id))
                .collect();
            let protection = self.protection().await?;
            let mut unknown = pending.clone();
            unknown.retain(|id| !protection.is_empty() && !progress.texts.contains_key(id));
            for account in self.accounts(unknown.into_iter()).await? {
                let text = self.shared_text(&protection, account).await?;
                progress.texts.insert(account.id, text);
            }
            let (mut to_suspend, mut to_resume) = (Vec::new(), Vec::new());
            for id in pending {
                let obstacle = progress.texts.get(&id).and_then(|it| protection.of_text(it));
                match (obstacle, privacy.withholds(id.0)) {
                    (Some(_), true) => to_suspend.push(id.0),
                    (None, false) => to_resume.push(id.0),
                    _ => {}
                }
            }
            self.set_suspended(&to_suspend, true).await?;
            self.set_suspended(&to_resume, false).await?;
        }
        progress.checked = LastRun::now(state);
        self.suspensions_checked.send_replace(revision);
        Ok(())
    }

    async fn set_suspended(&self, ids: &[u128], is_suspended: bool) -> Result<(), PrivacyError> {
        for ids in ids.chunks(ACCOUNTS_PER_COMMAND_MAX) {
            let accounts = ids.to_vec();
            self.submit(PrivacyAction::SuspendErasure {
                accounts,
                is_suspended,
            })
            .await?;
        }
        Ok(())
    }
}
