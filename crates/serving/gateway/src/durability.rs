//! Durability across regions: each ledger's setting, what a request needs, and the wait before its response.
//!
//! Without regions, nothing here runs: a caller then has no [`DurabilityNotes`].

use crate::documents::decrypt;
use crate::{AuthError, Caller, Enforcer, Request};
use arc_swap::ArcSwap;
use controls_state::contract::ChangeKind;
use http::HeaderMap;
use ledger::{Height, LedgerId, TimestampNs};
use node::{RequestBody, SubmitError};
use records::Collection;
use regions::{Durability, LedgerDurability, Need, Priority};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;
use wire::DURABILITY;

/// The user attribute that selects a [`Priority`].
const PRIORITY_ATTRIBUTE: &str = "priority";

/// What one request asked for, and what it got.
#[derive(Debug)]
pub struct DurabilityNotes {
    /// Whether the client demanded `region`.
    pub is_region_demanded: bool,
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    /// The weakest durability of the request's writes.
    written: Option<Durability>,
    /// The strongest need of the ledgers that it read, if all of them are known.
    read: Option<Need>,
}

/// The settings of all ledgers that have one, and the time of the records that they were read from.
#[derive(Default)]
pub(crate) struct DurabilityCache(ArcSwap<(TimestampNs, Arc<LedgerDurabilities>)>);

/// The settings of all ledgers that have one.
pub type LedgerDurabilities = BTreeMap<LedgerId, LedgerDurability>;

impl DurabilityNotes {
    /// Empty notes for another request of the same stream.
    #[must_use]
    pub fn for_next_request(&self) -> Arc<Self> {
        Self::new(self.is_region_demanded)
    }

    fn new(is_region_demanded: bool) -> Arc<Self> {
        let progress = Mutex::default();
        Arc::new(Self {
            is_region_demanded,
            progress,
        })
    }

    /// The durability of the request's writes; `None` if none has completed.
    #[must_use]
    pub fn written(&self) -> Option<Durability> {
        self.lock().written
    }

    fn lock(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().expect("the notes' mutex is not poisoned")
    }
}

/// What a queued write waits for after the node has replied.
pub(crate) struct PendingRelease {
    need: Need,
    notes: Arc<DurabilityNotes>,
}

impl PendingRelease {
    /// For a write that also stores documents or changes the controls.
    pub(crate) fn cover_documents(&mut self) {
        self.need = self.need.max(Need::RegionIfPaired);
    }
}

/// The strongest need among these ledgers. Ledger 0 stands for one that is not known.
fn need_of_ledgers(settings: &LedgerDurabilities, ledgers: impl IntoIterator<Item = LedgerId>) -> Need {
    let default = LedgerDurability::DEFAULT.need();
    let strongest = settings.values().map(|it| it.need()).fold(default, Need::max);
    let (mut need, mut previous) = (Need::Local, None);
    for ledger in ledgers {
        if need == strongest {
            break;
        }
        if previous.replace(ledger) != Some(ledger) {
            let setting = settings.get(&ledger).map_or(default, |setting| setting.need());
            need = need.max(if ledger.0 == 0 { strongest } else { setting });
        }
    }
    need
}

fn priority_of(caller: &Caller) -> Priority {
    match caller
        .actor()
        .and_then(|actor| actor.attributes.get(PRIORITY_ATTRIBUTE))
        .map(String::as_str)
    {
        Some("critical") => Priority::Critical,
        Some("bulk") => Priority::Bulk,
        _ => Priority::Normal,
    }
}

impl Enforcer {
    /// Reads a request's durability header.
    pub(crate) fn durability_notes(
        &self,
        headers: &HeaderMap,
    ) -> Result<Option<Arc<DurabilityNotes>>, AuthError> {
        let mut is_region_demanded = false;
        for value in headers.get_all(const { http::HeaderName::from_static(DURABILITY) }) {
            match value.as_bytes().trim_ascii() {
                b"region" => is_region_demanded = true,
                b"local" => {}
                _ => {
                    let detail = "must be region or local";
                    return Err(AuthError::InvalidHeader {
                        name: DURABILITY,
                        detail,
                    });
                }
            }
        }
        match self.node.release_gate() {
            Some(_) => Ok(Some(DurabilityNotes::new(is_region_demanded))),
            None if is_region_demanded => Err(AuthError::NoRegions),
            None => Ok(None),
        }
    }

    /// The setting of each ledger that has one.
    ///
    /// # Errors
    /// [`AuthError::Read`] if a setting cannot be decrypted.
    pub fn ledger_durabilities(&self) -> Result<Arc<LedgerDurabilities>, AuthError> {
        let (records, cached) = (self.node.records(), self.durability_cache.0.load());
        if cached.0 == records.changed_at() {
            return Ok(cached.1.clone());
        }
        let documents = records.documents_after(Collection::LedgerDurability, TimestampNs(0));
        let settings = documents.map(|(ledger, document)| {
            let setting = serde_json::from_slice(&decrypt(&self.node, &document.value)?);
            Ok((
                LedgerId(ledger as u32),
                setting.or(Err(node::ReadError::HistoryUnreadable))?,
            ))
        });
        let settings = Arc::new(settings.collect::<Result<LedgerDurabilities, AuthError>>()?);
        self.durability_cache
            .0
            .store(Arc::new((records.changed_at(), settings.clone())));
        Ok(settings)
    }

    /// Replaces a ledger's setting. It applies to the requests that arrive after the response.
    pub async fn set_ledger_durability(
        &self,
        request: Request<'_>,
        ledger: LedgerId,
        setting: LedgerDurability,
    ) -> Result<(), AuthError> {
        self.admit(request.caller, request.action)?;
        request.note(evidence::record::SubjectKind::Ledger, [ledger.0.into()]);
        self.node.release_gate().ok_or(AuthError::NoRegions)?;
        let json = serde_json::to_vec(&setting).expect("a setting serializes to JSON");
        let document = self.document(Collection::LedgerDurability, ledger.0.into(), &json);
        let current = self.ledger_durabilities()?.get(&ledger).copied();
        let lowering = Some(current.unwrap_or(LedgerDurability::DEFAULT))
            .filter(|it| it.is_stronger_than(Some(setting)))
            .map(|current| controls_state::Difference {
                item: format!("durability of ledger {}", ledger.0),
                before: current.describe().to_owned(),
                after: setting.describe().to_owned(),
            });
        self.with_second_person(
            request,
            ChangeKind::Durability,
            lowering,
            self.put_documents(request, vec![document]),
        )
        .await
    }

    /// Whether it matters which ledgers a request of this caller touches.
    pub(crate) fn distinguishes_ledgers(&self, caller: &Caller) -> Result<bool, AuthError> {
        Ok(caller.durability.is_some() && !self.ledger_durabilities()?.is_empty())
    }

    /// Checks that a write can get the durability that it needs. `ledgers` replaces those that the body names, for
    /// a body that leaves some of them to be looked up.
    pub(crate) fn admit_write(
        &self,
        caller: &Caller,
        body: &RequestBody,
        ledgers: Option<Vec<LedgerId>>,
    ) -> Result<Option<PendingRelease>, AuthError> {
        let (Some(gate), Some(notes)) = (self.node.release_gate(), &caller.durability) else {
            return Ok(None);
        };
        let settings = self.ledger_durabilities()?;
        let mut priority = priority_of(caller);
        let need = match (body, ledgers) {
            // Locks are not in the journal.
            (RequestBody::LockImports(_) | RequestBody::RenewImportLocks(_), _) => return Ok(None),
            (_, Some(ledgers)) => need_of_ledgers(&settings, ledgers),
            (RequestBody::CreateAccounts(accounts), None) => {
                need_of_ledgers(&settings, accounts.events.iter().map(|it| it.ledger))
            }
            (
                RequestBody::CreateTransfers(events)
                | RequestBody::Refund(events)
                | RequestBody::CheckPaymentFile { events, .. },
                None,
            ) => need_of_ledgers(&settings, events.events.iter().map(|it| it.ledger)),
            (RequestBody::DescribeLedger(description), None) => {
                need_of_ledgers(&settings, [description.ledger])
            }
            (RequestBody::CancelScheduled(_) | RequestBody::Replay(_), None) => {
                need_of_ledgers(&settings, [LedgerId(0)])
            }
            (RequestBody::PutDocuments(_), None) => Need::RegionIfPaired,
            // Operators must be able to log in and revoke rights in every state.
            (
                RequestBody::ChangeAccess(_)
                | RequestBody::ActivateRules(_)
                | RequestBody::Controls(_)
                | RequestBody::Shards(_),
                None,
            ) => {
                priority = Priority::Critical;
                need_of_ledgers(&settings, self.approved_ledgers(body)).max(Need::RegionIfPaired)
            }
        };
        let need = if notes.is_region_demanded {
            Need::RegionAlways
        } else {
            need
        };
        gate.admit(need, priority)?;
        self.node.check_queue_share(priority)?;
        if priority == Priority::Bulk {
            gate.admit_bulk(body.events())?;
        }
        let notes = notes.clone();
        Ok(Some(PendingRelease { need, notes }))
    }

    /// The ledgers in which an approval books transfers.
    fn approved_ledgers(&self, body: &RequestBody) -> Vec<LedgerId> {
        let RequestBody::Controls(command) = body else {
            return Vec::new();
        };
        let controls_state::Action::Approve { proposal, .. } = command.action else {
            return Vec::new();
        };
        let controls = self.node.controls();
        let totals = controls.proposal(proposal).map(|proposal| proposal.totals.keys());
        totals
            .into_iter()
            .flatten()
            .map(|ledger| LedgerId(*ledger))
            .collect()
    }

    /// Waits until the node's reply to a write may be sent. `height` is that of the write's block, if it has one.
    pub(crate) async fn release_write(
        &self,
        release: PendingRelease,
        height: Option<Height>,
        deadline: Instant,
    ) -> Result<(), AuthError> {
        let durability = self.release(release.need, height, deadline).await;
        let durability = durability.ok_or(AuthError::ResponseLost)?;
        let written = &mut release.notes.lock().written;
        *written = Some(written.map_or(durability, |earlier| earlier.min(durability)));
        Ok(())
    }

    /// Notes that a read shows data of these ledgers only. A read that notes nothing may show any.
    pub(crate) fn note_read_ledgers(&self, caller: &Caller, ledgers: impl IntoIterator<Item = LedgerId>) {
        if let Some(notes) = &caller.durability {
            let need = self
                .ledger_durabilities()
                .map_or(Need::Region, |it| need_of_ledgers(&it, ledgers));
            let read = &mut notes.lock().read;
            *read = (*read).max(Some(need));
        }
    }

    /// Waits until the writer may send a response that no write has released, and returns its durability. Reads
    /// continue while the partner region is gone, unless the client demanded `region`.
    ///
    /// # Errors
    /// The writer has no permit, or the durability cannot be reached.
    pub async fn release_read(
        &self,
        notes: &DurabilityNotes,
        deadline: Instant,
    ) -> Result<Durability, AuthError> {
        let noted = notes.lock().read;
        let need = match (notes.is_region_demanded, noted) {
            (true, _) => Need::RegionAlways,
            (false, Some(need)) => need.min(Need::RegionIfPaired),
            (false, None) => {
                need_of_ledgers(&*self.ledger_durabilities()?, [LedgerId(0)]).min(Need::RegionIfPaired)
            }
        };
        let durability = self.release(need, None, deadline).await;
        durability.ok_or(match need {
            Need::RegionAlways => SubmitError::PartnerUnavailable.into(),
            _ => node::ReadError::Unavailable.into(),
        })
    }

    async fn release(&self, need: Need, height: Option<Height>, deadline: Instant) -> Option<Durability> {
        let released = self.node.release(need, height);
        tokio::time::timeout_at(deadline.into(), released).await.ok()?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_takes_the_strongest_need_of_its_ledgers() {
        let setting = |durability, may_degrade| LedgerDurability {
            durability,
            may_degrade,
        };
        let settings = BTreeMap::from([
            (LedgerId(1), setting(Durability::Local, false)),
            (LedgerId(2), setting(Durability::Region, true)),
            (LedgerId(3), setting(Durability::Region, false)),
        ]);
        for (ledgers, need) in [
            (&[1, 1][..], Need::Local),
            (&[1, 9], Need::RegionIfPaired),
            (&[1, 2, 1], Need::RegionIfPaired),
            (&[2, 1, 3], Need::Region),
            (&[1, 0], Need::Region),
        ] {
            assert_eq!(
                need_of_ledgers(&settings, ledgers.iter().copied().map(LedgerId)),
                need,
                "{ledgers:?}"
            );
        }
        assert_eq!(
            need_of_ledgers(&BTreeMap::new(), [LedgerId(0)]),
            Need::RegionIfPaired
        );
    }
}
