//! The search of one batch: finds the texts that are hits, whether or not they were cleared.

use super::Screener;
use crate::names;
use aws_lc_rs::digest::{SHA256, digest};
use controls_state::compliance::Target;
use foldhash::HashMap;
use ledger::Transfer;
use payment_view::StatedPayment;
use screening::{Hit, TextKind};
use std::collections::BTreeSet;
use std::sync::Arc;

const OMITTED_TEXT: &str = "(text that was too long to screen; read it in the payment file)";
const UNREADABLE_TEXT: &str = "(metadata that cannot be read)";
/// What a finding needs besides its texts, and what each of its hits does.
const FINDING_BYTES: usize = 2_048;
const HIT_BYTES: usize = 256;
/// What a text needs besides its own bytes.
const TEXT_BYTES: usize = 24;

/// The hits of one text, each with its salted hash.
type Hits = Vec<(Hit, String)>;

/// How much work a search may do.
pub(super) struct Budget<'a> {
    pub chars_max: usize,
    /// For [`Search::evidence_bytes`].
    pub evidence_bytes_max: usize,
    pub is_cancelled: &'a dyn Fn() -> bool,
}

/// Why a subject was not screened.
#[derive(Debug)]
pub(super) enum Stop {
    TooLong,
    Cancelled,
    Undecryptable,
    TooManyHits,
    OutOfMemory,
}

/// The search of a batch's texts in the lists.
pub(crate) struct Search {
    pub(super) screener: Arc<Screener>,
    /// All payments of a file have the same payer.
    hits_by_text: HashMap<String, (TextKind, Hits)>,
    flat_finder: names::FlatFinder,
    pub flagged: Vec<Flagged>,
    /// The size of the findings that `flagged` can lead to, before they are encoded. Each holds a copy of its subject's text.
    pub evidence_bytes: usize,
}

/// A payment or an account with hits, which may have been cleared.
pub(crate) struct Flagged {
    pub(super) target: Target,
    pub(super) transfer: Option<Transfer>,
    pub(super) json: Vec<u8>,
    pub(super) suspects: Vec<Suspect>,
}

/// A text that is a hit, unless it was cleared.
#[derive(Clone)]
pub(super) struct Suspect {
    pub(super) field: String,
    pub(super) text: String,
    /// Empty for text that cannot be screened, and for a country.
    pub(super) hits: Vec<Hit>,
    /// The salted hash of each hit, without a scope.
    pub(super) matches: Vec<String>,
    pub(super) can_be_cleared: bool,
}

impl Screener {
    pub(crate) fn start(self: &Arc<Self>) -> Search {
        Search {
            screener: self.clone(),
            hits_by_text: HashMap::default(),
            flat_finder: names::FlatFinder::default(),
            flagged: Vec::new(),
            evidence_bytes: 0,
        }
    }

    /// Text that cannot be screened may hold any name, so it counts as a hit until somebody has cleared it.
    fn unscreened(&self, field: &str, text: &str, sha256: &str) -> Suspect {
        Suspect {
            field: field.to_owned(),
            text: text.to_owned(),
            hits: Vec::new(),
            matches: vec![self.hash([sha256])],
            can_be_cleared: true,
        }
    }
}

fn hit_bytes(hit: &Hit) -> usize {
    let lists = [
        &hit.programs,
        &hit.dates_of_birth,
        &hit.countries,
        &hit.explanation,
    ];
    let texts = lists
        .into_iter()
        .flatten()
        .chain([&hit.reference, &hit.listed_name]);
    HIT_BYTES + texts.map(|it| TEXT_BYTES + it.len()).sum::<usize>()
}

impl Search {
    /// Flags the subject if a name in its JSON text is a hit. Returns whether the text has any name.
    pub(super) fn screen(
        &mut self,
        target: Target,
        transfer: Option<&Transfer>,
        json: &[u8],
        budget: &Budget<'_>,
    ) -> Result<bool, Stop> {
        let found = names::find(json, &self.screener.text_fields);
        self.screen_names(target, transfer, json, found, budget)
    }

    /// Like [`Self::screen`], however long it takes.
    pub(crate) fn screen_whole(&mut self, target: Target, transfer: Option<&Transfer>, json: &[u8]) {
        let budget = Budget {
            chars_max: usize::MAX,
            evidence_bytes_max: usize::MAX,
            is_cancelled: &|| false,
        };
        ::budget::outside_request(|| self.screen(target, transfer, json, &budget))
            .expect("the budget has no limit");
    }

    /// Like [`Self::screen`], for text that was read already.
    pub(super) fn screen_stated(
        &mut self,
        target: Target,
        transfer: Option<&Transfer>,
        stated: &StatedPayment,
        budget: &Budget<'_>,
    ) -> Result<bool, Stop> {
        let json = stated.json().as_bytes();
        let Some(found) = self.flat_finder.find(stated, &self.screener.text_fields) else {
            return self.screen(target, transfer, json, budget);
        };
        // Most payments are clean, and need no copy of their texts. Addresses and countries depend on several texts.
        let mut is_clean =
            self.screener.country_rules.is_empty() && found.iter().all(|it| it.kind != TextKind::Address);
        for it in found.iter().filter(|it| it.kind != TextKind::Place) {
            let kind = if it.is_free_text {
                TextKind::FreeText
            } else {
                it.kind
            };
            is_clean = is_clean && self.hits(kind, it.text, budget)?.is_empty();
        }
        if is_clean {
            return Ok(found
                .iter()
                .any(|it| it.kind == TextKind::Name && !it.is_free_text));
        }
        self.screen_names(target, transfer, json, Some(names::to_names(&found)), budget)
    }

    /// Like [`Self::screen`], for a transfer's own reference.
    pub(super) fn screen_reference(
        &mut self,
        target: Target,
        transfer: Option<&Transfer>,
        reference: &str,
        budget: &Budget<'_>,
    ) -> Result<(), Stop> {
        // Each kind has hits that the other lacks, so this must be the kind of the full search.
        let kind = if self.screener.text_fields.is_free_text("reference") {
            TextKind::FreeText
        } else {
            TextKind::Name
        };
        let is_clean = self.screener.country_rules.is_empty()
            && !reference.contains(char::REPLACEMENT_CHARACTER)
            && self.hits(kind, reference, budget)?.is_empty();
        if !is_clean && let Some(json) = self.screener.reference_as_json(Some(reference)) {
            self.screen(target, transfer, &json, budget)?;
        }
        Ok(())
    }

    fn hits(&mut self, kind: TextKind, text: &str, budget: &Budget<'_>) -> Result<Hits, Stop> {
        if let Some((_, hits)) = self.hits_by_text.get(text).filter(|(known, _)| *known == kind) {
            return Ok(hits.clone());
        }
        if text.len() > budget.chars_max && text.chars().count() > budget.chars_max {
            return Err(Stop::TooLong);
        }
        let hits = self
            .screener
            .search_as(kind, text, budget.is_cancelled)
            .ok_or(Stop::Cancelled)?;
        if !hits.is_empty() {
            self.hits_by_text.insert(text.to_owned(), (kind, hits.clone()));
        }
        Ok(hits)
    }

    /// `found` is `None` if the text cannot be read.
    fn screen_names(
        &mut self,
        target: Target,
        transfer: Option<&Transfer>,
        json: &[u8],
        found: Option<Vec<names::Name>>,
        budget: &Budget<'_>,
    ) -> Result<bool, Stop> {
        let screener = self.screener.clone();
        let (mut suspects, mut has_name) = (Vec::new(), false);
        if found.is_none() {
            let sha256 = storage::hex(digest(&SHA256, json).as_ref());
            suspects.push(screener.unscreened("", UNREADABLE_TEXT, &sha256));
        }
        let mut found = found.unwrap_or_default();
        suspects.extend(screener.country_suspects(&found, transfer.is_none()));
        found.retain(|it| it.kind != TextKind::Place);
        let (first_joined, joined) = (found.len(), names::join_address_lines(&found));
        let mut hit_in_address = BTreeSet::new();
        for (position, name) in found.into_iter().chain(joined).enumerate() {
            has_name |= name.is_name();
            let hits = self.hits(name.kind_of_search(), &name.text, budget)?;
            let known = hit_in_address.len();
            if name.is_line() {
                let address = names::address_of(&name.field);
                hit_in_address.extend(
                    hits.iter()
                        .map(|(hit, _)| (address.to_owned(), screener.entry_mark(hit))),
                );
            }
            // Joined lines open no second case for what one of them hits alone.
            if !hits.is_empty() && (position < first_joined || hit_in_address.len() > known) {
                let (hits, matches): (Vec<Hit>, Vec<String>) = hits.into_iter().unzip();
                self.evidence_bytes += FINDING_BYTES + json.len() + hits.iter().map(hit_bytes).sum::<usize>();
                if self.evidence_bytes > budget.evidence_bytes_max {
                    return Err(Stop::TooManyHits);
                }
                ::budget::checkpoint().or(Err(Stop::OutOfMemory))?;
                suspects.push(Suspect {
                    field: name.field,
                    text: name.text,
                    hits,
                    matches,
                    can_be_cleared: true,
                });
            }
        }
        if let Some(sha256) = names::omitted_text(json, &screener.text_fields) {
            suspects.push(screener.unscreened("whole_sha256", OMITTED_TEXT, &sha256));
        }
        if !suspects.is_empty() {
            self.flagged.push(Flagged {
                target,
                transfer: transfer.copied(),
                json: json.to_vec(),
                suspects,
            });
        }
        Ok(has_name)
    }
}
