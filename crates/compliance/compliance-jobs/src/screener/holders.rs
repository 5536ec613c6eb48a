//! Screens the holders of a request's accounts, when they are corrected, and so that none of them can pay before the rescreen has
//! reached them.

use super::{Subject, SubjectText};
use crate::{ComplianceError, Service};
use boxed_async::boxed;
use controls_state::compliance::Target;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX};
use node::{ReadError, Screened, SubmitError, Withheld};
use payment_view::StatedPayment;
use records::{Collection, PutDocument};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

impl Service {
    /// The accounts that the rescreen will freeze, or that a case has frozen. It records nothing.
    ///
    /// # Errors
    /// [`ComplianceError`] if a holder cannot be read or screened.
    #[boxed]
    pub async fn listed_holders(
        &self,
        accounts: BTreeSet<u128>,
        deadline: Instant,
    ) -> Result<BTreeSet<u128>, ComplianceError> {
        // A read from a shard that hangs would take until the deadline.
        if let Some(placement) = self.node.placement() {
            let unreachable = self.node.unreachable_shards();
            let mut owners = accounts.iter().map(|id| placement.owner(*id));
            if let Some(shard) = owners.find(|it| unreachable.contains(it)) {
                return Err(ReadError::ShardUnavailable(shard).into());
            }
        }
        let ids: Vec<AccountId> = accounts.iter().copied().map(AccountId).collect();
        let mut subjects = Vec::new();
        for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            subjects.extend(self.holder_subjects(ids).await?);
        }
        if subjects.is_empty() {
            return Ok(BTreeSet::new());
        }
        let findings = match self.screen(subjects, String::new(), deadline).await? {
            Some((screened, _)) => screened.findings,
            None if self.node.is_screening_on() => return Err(SubmitError::ScreeningUnavailable.into()),
            None => Vec::new(),
        };
        // A holder whom a case has frozen gives no finding, but the account's shard may not know of the freeze yet.
        let controls = self.node.controls();
        let mut listed = accounts;
        listed.retain(|id| {
            controls
                .compliance()
                .freeze(*id)
                .is_some_and(|it| !it.cases.is_empty())
        });
        for finding in findings.iter().filter(|it| it.opens_case()) {
            if let Target::Holder(id) = finding.target {
                listed.insert(id);
            }
        }
        Ok(listed)
    }

    /// Screens new labels, and what their accounts have stored: `born`, the corrected date of birth, can end the dismissal of a hit
    /// in any of those texts. Returns `None` if screening is off or cannot run.
    ///
    /// # Errors
    /// [`ComplianceError`] if a holder cannot be read, or the hits are too many to record.
    #[boxed]
    pub async fn screen_correction(
        &self,
        labels: &[PutDocument],
        born: Option<&str>,
        sender: String,
        deadline: Instant,
    ) -> Result<Option<Screened>, ComplianceError> {
        let ids = Vec::from_iter(labels.iter().map(|it| AccountId(it.key)));
        let stored = self.holder_subjects(&ids).await?;
        let mut subjects = Vec::from_iter(labels.iter().map(|it| Subject {
            target: Target::Holder(it.key),
            transfer: None,
            text: SubjectText::Stored(it.value.clone()),
            with_reference: None,
        }));
        subjects.extend(stored);
        let Some((mut screened, _)) = self.screen_as_born(subjects, sender, deadline, born).await? else {
            return Ok(None);
        };
        // The old label and the new one may have the same hit.
        let mut keys = BTreeSet::new();
        screened.findings.retain(|it| keys.insert(it.key.clone()));
        Ok(Some(screened))
    }

    /// The metadata, the label and the number of each account that exists.
    async fn holder_subjects(&self, ids: &[AccountId]) -> Result<Vec<Subject>, ComplianceError> {
        let views = self.node.accounts(ids.to_vec()).await?;
        let (records, mut subjects) = (self.node.records(), Vec::new());
        for view in views {
            if view.withheld == Some(Withheld::KeyUnavailable) {
                self.node.key_set()?;
            }
            let id = view.account.id;
            let metadata = view.metadata.map(|json| {
                let stated = StatedPayment::read(String::from_utf8_lossy(&json).into_owned());
                SubjectText::Stated(Arc::new(stated))
            });
            let label = records
                .document(Collection::AccountLabels, id.0)
                .map(|it| &it.value);
            let stored = label.into_iter().chain(records.number_of(id));
            let texts = stored.cloned().map(SubjectText::Stored).chain(metadata);
            subjects.extend(texts.map(|text| Subject {
                target: Target::Holder(id.0),
                transfer: None,
                text,
                with_reference: None,
            }));
        }
        Ok(subjects)
    }
}
