//! Screens metadata against the lists in force, and turns the hits into findings.

mod births;
mod countries;
mod own_numbers;
mod run;
mod scope;
mod search;

use crate::{ComplianceError, Service, compute, names};
use aws_lc_rs::digest::{SHA256, digest};
use boxed_async::boxed;
use controls::compliance::{ListSummary, Screening, Target};
use ledger::{EncryptedMetadata, Transfer};
use node::Screened;
use payment_view::StatedPayment;
use screening::{Hit, Index, List, Lookup, TextKind};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// The lists and settings of one revision, ready for searching.
pub struct Screener {
    revision: u64,
    index: Index,
    lookup: Lookup,
    threshold: f32,
    extra_fields: BTreeSet<String>,
    salt: String,
    country_rules: countries::CountryRules,
    dismisses_by_birth_date: bool,
    lists: Vec<ListSummary>,
}

/// A payment or an account whose metadata may hold names.
pub struct Subject {
    /// What a hit stops.
    pub target: Target,
    /// The payment, unless the subject is an account.
    pub transfer: Option<Transfer>,
    /// The metadata.
    pub text: SubjectText,
    /// The stored text, if it includes a reference.
    pub with_reference: Option<EncryptedMetadata>,
}

/// The metadata of a [`Subject`].
pub enum SubjectText {
    /// As it was read when its request arrived.
    Stated(Arc<StatedPayment>),
    /// As the ledger stores it.
    Stored(EncryptedMetadata),
}

/// What a sanctions case shows to the person who decides it. It is stored encrypted.
#[derive(Serialize, Deserialize)]
pub struct Evidence {
    /// The name as it was submitted.
    pub name: String,
    /// The dotted path of its field.
    pub field: String,
    /// The whole metadata of the first occurrence. A refused payment is stored nowhere else.
    pub metadata: String,
    /// The list entries that matched, best first.
    pub hits: Vec<Hit>,
    /// The editions of the lists that were in force.
    pub lists: Vec<ListSummary>,
}

/// Describes a list with this encoding for the replicated state.
#[must_use]
pub fn summarize_list(list: &List, encoded: &[u8]) -> ListSummary {
    ListSummary {
        source: list.source.name().to_owned(),
        published: list.published.clone(),
        entries: list.entries.len() as u32,
        names: list.entries.iter().map(|entry| entry.names.len() as u32).sum(),
        sha256: storage::hex(digest(&SHA256, encoded).as_ref()),
        retained: None,
    }
}

impl Service {
    /// The screener for the lists in force, or `None` while screening is off. After a change it is built from the
    /// journal, which takes a moment.
    ///
    /// # Errors
    /// [`ComplianceError`] if a list cannot be read.
    pub async fn screener(&self) -> Result<Option<Arc<Screener>>, ComplianceError> {
        let mut cached = self.screener.lock().await;
        let controls = self.node.controls();
        let screening = controls.compliance().screening();
        if cached.as_ref().is_none_or(|it| it.revision != screening.revision) {
            *cached = None;
            let loaded = self.load(screening).await;
            self.metrics
                .cannot_screen
                .store(loaded.is_err(), Ordering::Relaxed);
            *cached = loaded?.map(Arc::new);
        }
        Ok(cached.clone())
    }

    /// Whether the last attempt to load the lists in force failed.
    #[must_use]
    pub fn cannot_load_lists(&self) -> bool {
        self.metrics.cannot_screen.load(Ordering::Relaxed)
    }

    async fn load(&self, screening: &Screening) -> Result<Option<Screener>, ComplianceError> {
        if !screening.is_on() {
            return Ok(None);
        }
        let mut lists = Vec::new();
        for stored in screening.lists.values() {
            lists.push(Arc::new(self.list_in_force(stored).await?));
        }
        let (lookup, index) = compute(move || {
            let index = Index::new(lists);
            (Lookup::new(&index), index)
        })
        .await?;
        let percent = screening.settings.threshold_percent;
        Ok(Some(Screener {
            revision: screening.revision,
            index,
            lookup,
            threshold: percent.map_or(screening::DEFAULT_THRESHOLD, |percent| f32::from(percent) / 100.0),
            extra_fields: screening
                .settings
                .fields
                .iter()
                .flat_map(|field| [field, field.trim_start_matches("metadata.")].map(names::fold))
                .collect(),
            salt: screening.salt.clone(),
            country_rules: countries::CountryRules::new(&screening.settings.countries),
            dismisses_by_birth_date: screening.settings.dismisses_by_birth_date,
            lists: screening
                .lists
                .values()
                .map(|list| list.summary.clone())
                .collect(),
        }))
    }

    /// Screens a request that the user `sender` submits. Returns `None` if screening is off or cannot run; the
    /// sequencer tells the two apart. The work stops at the deadline, because a hostile name can take 0.3 s.
    /// The second result lists the subjects that have a name, in their order.
    #[boxed]
    pub async fn screen(
        &self,
        subjects: Vec<Subject>,
        sender: String,
        deadline: Instant,
    ) -> Option<(Screened, Vec<Target>)> {
        let (screener, node) = (self.screener().await.ok()??, self.node.clone());
        let searcher = screener.clone();
        let searched = tokio::task::spawn_blocking(move || {
            let mut search = searcher.start();
            let mut named = Vec::new();
            for subject in subjects {
                if Instant::now() >= deadline {
                    return None;
                }
                let (target, transfer) = (subject.target, subject.transfer.as_ref());
                let has_name = match subject.text {
                    SubjectText::Stated(stated) => search.screen_stated(target, transfer, &stated),
                    SubjectText::Stored(encrypted) => {
                        let json = node.decrypt_metadata(Some(encrypted)).ok()?;
                        search.screen(target, transfer, &json.unwrap_or_default())
                    }
                };
                if let Some(stored) = subject.with_reference.filter(|_| searcher.screens_references()) {
                    let json =
                        searcher.reference_as_json(node.decrypt_text(&stored).ok()?.reference.as_deref());
                    search.screen(target, transfer, &json.unwrap_or_default());
                }
                if has_name {
                    named.push(subject.target);
                }
            }
            Some((search.flagged, named))
        });
        let (flagged, named) = searched.await.ok()??;
        let findings = Box::pin(screener.findings(&self.node, sender, flagged));
        let findings = tokio::time::timeout_at(deadline.into(), findings).await.ok()?;
        let screened = Screened {
            revision: screener.revision,
            findings: findings.ok()?,
        };
        Some((screened, named))
    }
}

impl Screener {
    /// The revision of the lists and settings.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    fn screens_references(&self) -> bool {
        self.extra_fields.contains("reference")
    }

    /// A transfer's reference in the form of metadata, if references are screened.
    pub(crate) fn reference_as_json(&self, reference: Option<&str>) -> Option<Vec<u8>> {
        let reference = reference.filter(|_| self.screens_references())?;
        Some(
            serde_json::json!({ "reference": reference })
                .to_string()
                .into_bytes(),
        )
    }

    /// The hits of one text, best first, each with its salted hash.
    pub(crate) fn search_as(&self, kind: TextKind, name: &str) -> Vec<(Hit, String)> {
        let hits = self
            .lookup
            .search(&self.index, kind, name, self.threshold)
            .into_iter();
        hits.map(|hit| {
            let salted = self.hash([&screening::normalize(name), hit.source.name(), &hit.reference]);
            (hit, salted)
        })
        .collect()
    }

    fn hash<'a>(&'a self, parts: impl IntoIterator<Item = &'a str>) -> String {
        let parts: Vec<&str> = [self.salt.as_str()].into_iter().chain(parts).collect();
        storage::hex(&digest(&SHA256, parts.join("\n").as_bytes()).as_ref()[..16])
    }
}
