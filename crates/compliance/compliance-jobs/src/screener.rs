//! Screens metadata against the lists in force, and turns the hits into findings.

mod births;
mod countries;
mod holders;
mod lanes;
mod loading;
mod own_numbers;
mod run;
mod scope;
mod search;
mod updates;

pub use births::with_birth_date;
pub(crate) use lanes::Lanes;
pub(crate) use loading::Tables;
pub(crate) use scope::compact;
pub use updates::{ListUpdate, PreparedUpdate};

use aws_lc_rs::digest::{SHA256, digest};
use controls_state::compliance::{ListSummary, StoredList, Target};
use ledger::{EncryptedMetadata, Transfer};
use payment_view::StatedPayment;
use screening::{Hit, List, Searcher, TextKind};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The lists and settings of one revision, ready for searching.
pub struct Screener {
    revision: u64,
    /// The searcher has seen no text from before this revision of the privacy state.
    privacy_revision: u64,
    tables: Arc<Tables>,
    searcher: Searcher,
    text_fields: crate::names::TextFields,
    salt: String,
    country_rules: countries::CountryRules,
    dismisses_by_birth_date: bool,
    /// In the order of the index's lists.
    lists: Vec<StoredList>,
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

impl Screener {
    /// The revision of the lists and settings.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    fn screens_references(&self) -> bool {
        self.text_fields.covers("reference")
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

    /// The hits of one text, best first, each with its salted hash. Returns `None` if the search was cancelled.
    fn search_as(
        &self,
        kind: TextKind,
        name: &str,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Option<Vec<(Hit, String)>> {
        let normalized = std::cell::LazyCell::new(|| screening::normalize(name));
        let hits = self
            .searcher
            .search(kind, name, is_cancelled)?
            .into_iter()
            .map(|hit| {
                let salted = self.hash([normalized.as_str(), hit.source.name(), &hit.reference]);
                (hit, salted)
            });
        Some(hits.collect())
    }

    fn hash<'a>(&'a self, parts: impl IntoIterator<Item = &'a str>) -> String {
        let parts: Vec<&str> = [self.salt.as_str()].into_iter().chain(parts).collect();
        storage::hex(&digest(&SHA256, parts.join("\n").as_bytes()).as_ref()[..16])
    }
}
