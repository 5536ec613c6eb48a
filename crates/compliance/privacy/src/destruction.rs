//! Creates the key set, keeps the node's copy current, and destroys keys.
//!
//! A destruction has three steps: the journal makes the erasure irrevocable, the key store drops the key, and the
//! journal records that. Each can be repeated, and none touches another account's key.

use crate::suspension::Suspensions;
use crate::{PrivacyError, Service};
use account_keys::{AccountKeys, StoreError};
use boxed_async::boxed;
use controls_state::Refusal;
use controls_state::privacy::{
    ACCOUNTS_PER_COMMAND_MAX, ErasureStage, KeySetInUse, PrivacyAction, PrivacyRefusal, PrivacySetting,
};
use ledger::AccountId;
use node::{ReadError, SubmitError};
use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::time::{Duration, Instant};

/// Each node reads the whole store this often. That finds damage, and keys that a restore of the store brought back.
const SYNCHRONIZE_INTERVAL: Duration = Duration::from_hours(1);
/// In between, it checks this often that the latest destruction, which is the store's revision, is still in effect.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// How long one run of the task waits for the shards to read their journals.
const INDEXING_WAIT: Duration = Duration::from_secs(5);
/// How often pending erasures are checked when nothing has changed.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_mins(10);

/// The state for which a step last ran, and when.
pub(crate) struct LastRun<T>(Option<(T, Instant)>);

impl<T> Default for LastRun<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: PartialEq> LastRun<T> {
    pub(crate) fn now(state: T) -> Self {
        Self(Some((state, Instant::now())))
    }

    pub(crate) fn is_current(&self, state: &T, interval: Duration) -> bool {
        self.0
            .as_ref()
            .is_some_and(|(last, at)| last == state && at.elapsed() < interval)
    }
}

#[derive(Default)]
pub(crate) struct Progress {
    /// The key set, the destruction revision, and whether the node could write.
    synchronized: LastRun<(u32, u64, bool)>,
    probed: LastRun<()>,
    indexed: LastRun<()>,
    /// The revision of the state.
    checked: LastRun<u64>,
    /// Whether a destroyed key was found, and has not been destroyed again.
    is_rolled_back: bool,
    pub suspensions: Suspensions,
}

impl Service {
    async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&AccountKeys) -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        let keys = self.node.account_keys().clone();
        let done = tokio::task::spawn_blocking(move || work(&keys)).await;
        done.or(Err(ReadError::Unavailable))
    }

    /// Makes sure that the store holds a key set, and returns the change that puts it to use, if one is needed.
    ///
    /// # Errors
    /// [`PrivacyError`].
    #[boxed]
    pub async fn prepare_keys(
        &self,
        replaces_lost_keys: bool,
    ) -> Result<Option<PrivacySetting>, PrivacyError> {
        let in_use = self.node.controls().privacy().keys();
        match (in_use, replaces_lost_keys) {
            (Some(_), false) => return Ok(None),
            (Some(_), true) if self.has_keys() => return Err(PrivacyError::KeysAreNotLost),
            _ => {}
        }
        let prepare = move |keys: &AccountKeys| -> Result<_, StoreError> {
            // A restored copy must not publish a set in place of its original's.
            let published = keys.published_id()?;
            let (key_set, is_inherited) = match (published, in_use) {
                (Some(id), None) if !replaces_lost_keys => (id, true),
                (Some(_), _) => (keys.create()?, in_use.is_none_or(|it| it.is_inherited)),
                (None, _) => (keys.create()?, false),
            };
            keys.synchronize(key_set, &[], &[], false)?;
            Ok(PrivacySetting::Enable {
                key_set,
                is_inherited,
            })
        };
        Ok(Some(self.with_store(prepare).await??))
    }

    /// Looks for the latest destroyed key in the store, or for all of them. A problem makes a synchronization due.
    async fn probe_store(
        &self,
        progress: &mut Progress,
        keys: KeySetInUse,
        checks_all: bool,
    ) -> Result<(), ReadError> {
        let (controls, is_writer) = (self.node.controls(), self.node.is_first_writer());
        let probe = move |store: &AccountKeys| {
            let privacy = controls.privacy();
            let mut destructions: Vec<_> = match checks_all && is_writer {
                true => privacy.destructions().collect(),
                false => privacy.last_destruction().into_iter().collect(),
            };
            // Earlier destructions were those of a key set that has been replaced.
            destructions.retain(|it| is_writer && it.at >= keys.since);
            let accounts: Vec<u128> = destructions.iter().map(|it| it.account).collect();
            store.stores_any(keys.id, &accounts)
        };
        let found = self.with_store(probe).await?;
        let is_new = found == Ok(true) && !progress.is_rolled_back;
        if is_new {
            *self
                .store_rolled_back_at
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = Some(self.node.now().0);
        }
        if is_new || found.is_err() {
            progress.synchronized = LastRun(None);
        }
        progress.is_rolled_back = found.unwrap_or(progress.is_rolled_back);
        progress.probed = LastRun::now(());
        Ok(())
    }

    /// Whether the shards are still reading their journals for the inventories that erasures need. They continue after
    /// this returns. A failure is left to the step that needs an inventory.
    pub(crate) async fn is_indexing(&self, progress: &mut Progress) -> bool {
        let expires_text = self
            .node
            .controls()
            .privacy()
            .retention()
            .customer_text_days
            .is_some();
        let is_needed = self.node.is_first_writer() && (expires_text || self.erasure_counts().pending > 0);
        if is_needed && !progress.indexed.is_current(&(), CHECK_INTERVAL) {
            let nobody = BTreeSet::new();
            if tokio::time::timeout(INDEXING_WAIT, self.node.text_inventory(&nobody))
                .await
                .is_err()
            {
                return true;
            }
            progress.indexed = LastRun::now(());
        }
        false
    }

    /// Reloads the keys. On the writer, it also destroys those of irrevocable erasures.
    pub(crate) async fn synchronize_keys(&self, progress: &mut Progress) -> Result<(), PrivacyError> {
        let controls = self.node.controls();
        let Some(keys) = controls.privacy().keys() else {
            return Ok(());
        };
        let mut may_write = self.node.is_first_writer() && !keys.is_inherited;
        let revision = controls.privacy().destruction_revision();
        // A failover must not bring back a legal hold whose keys are gone.
        if may_write
            && !progress
                .synchronized
                .is_current(&(keys.id, revision, true), SYNCHRONIZE_INTERVAL)
            && controls
                .privacy()
                .open_erasures()
                .any(|(_, it)| it.stage == ErasureStage::Destroying)
        {
            may_write = self.node.is_copied_to_partner().await;
        }
        let state = (keys.id, revision, may_write);
        let is_due = !progress.synchronized.is_current(&state, SYNCHRONIZE_INTERVAL);
        if is_due || !progress.probed.is_current(&(), PROBE_INTERVAL) {
            self.probe_store(progress, keys, is_due).await?;
        }
        if progress.synchronized.is_current(&state, SYNCHRONIZE_INTERVAL) {
            return Ok(());
        }
        let synchronize = move |store: &AccountKeys| {
            let (mut destroyed, mut unconfirmed) = (Vec::new(), Vec::new());
            for (account, erasure) in controls.privacy().erasures() {
                match erasure.stage {
                    ErasureStage::Pending(_) => {}
                    ErasureStage::Destroying => unconfirmed.push(account),
                    ErasureStage::Destroyed(_) => destroyed.push(account),
                }
            }
            let synchronized = store.synchronize(keys.id, &destroyed, &unconfirmed, may_write);
            synchronized.map(|()| unconfirmed)
        };
        let result = self.with_store(synchronize).await?;
        *self.store_error.lock().unwrap_or_else(PoisonError::into_inner) =
            result.as_ref().err().map(|error| (keys.id, error.clone()));
        for accounts in result?.chunks(ACCOUNTS_PER_COMMAND_MAX).filter(|_| may_write) {
            self.submit(PrivacyAction::FinishDestruction(accounts.to_vec()))
                .await?;
        }
        progress.is_rolled_back &= !may_write;
        progress.synchronized = LastRun::now(state);
        Ok(())
    }

    /// Makes the erasures irrevocable whose grace period has ended, unless something now stands in their way.
    pub(crate) async fn begin_destructions(&self, progress: &mut Progress) -> Result<(), PrivacyError> {
        let controls = self.node.controls();
        let (privacy, now) = (controls.privacy(), self.node.now().0);
        if privacy.keys().is_none_or(|keys| keys.is_inherited)
            || !self.node.is_first_writer()
            || self.node.clock().is_in_doubt()
            || controls.case_that_suspends_destruction().is_some()
            || progress.checked.is_current(&privacy.revision(), CHECK_INTERVAL)
        {
            return Ok(());
        }
        let due = privacy
            .open_erasures()
            .filter(|(_, it)| matches!(it.stage, ErasureStage::Pending(at) if at <= now));
        let due: Vec<AccountId> = due.map(|(id, _)| AccountId(*id)).collect();
        for ids in due.chunks(ACCOUNTS_PER_COMMAND_MAX) {
            let (review, mut texts) = (self.review().await?, Vec::new());
            for account in self.accounts(ids.iter().copied()).await? {
                if review.own_obstacle(&account).is_none() {
                    texts.push(self.shared_text(&review.protection, account).await?);
                }
            }
            // This comes after the slow reads, so that its revisions are rarely outdated.
            let protection = self.protection().await?;
            texts.retain(|it| protection.of_text(it).is_none());
            if texts.is_empty() {
                continue;
            }
            let begin = PrivacyAction::BeginDestruction {
                accounts: texts.iter().map(|it| it.account.id.0).collect(),
                hold_revision: protection.controls.privacy().hold_revision(),
                compliance_revision: Some(protection.controls.compliance().revision()),
            };
            match self.submit(begin).await {
                // The next run checks again.
                Err(SubmitError::ControlsRefused(Refusal::Privacy(
                    PrivacyRefusal::ComplianceChanged | PrivacyRefusal::HoldsChanged,
                ))) => return Ok(()),
                result => result?,
            }
        }
        progress.checked = LastRun::now(privacy.revision());
        Ok(())
    }
}
