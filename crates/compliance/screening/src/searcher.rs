//! Screens many texts against the same lists at one threshold. The results are those of [`Lookup::search`].

use crate::cache::Cache;
use crate::matcher::Shortlist;
use crate::{Hit, Index, Lookup, TextKind};
use std::sync::Arc;

/// Remembers which texts have no hit, and which listed names resemble each word. It holds texts and words only as
/// keyed hashes, and never remembers a hit. Threads can share it.
pub struct Searcher {
    index: Arc<Index>,
    lookup: Arc<Lookup>,
    threshold: f32,
    shortlist: Option<Shortlist>,
    clean_texts: Cache<()>,
}

impl Searcher {
    /// `lookup` must belong to `index`, and `secret` must be random. The caches grow to about `cache_bytes`.
    pub fn new(
        index: Arc<Index>,
        lookup: Arc<Lookup>,
        threshold: f32,
        secret: [u8; 16],
        cache_bytes: usize,
    ) -> Self {
        Self {
            index,
            lookup,
            threshold,
            shortlist: Shortlist::new(threshold, secret, cache_bytes / 2),
            clean_texts: Cache::new(secret, cache_bytes / 2),
        }
    }

    /// Returns one hit for each matching entry, best first, or `None` if `is_cancelled` stopped the search.
    pub fn search(&self, kind: TextKind, text: &str, is_cancelled: &dyn Fn() -> bool) -> Option<Vec<Hit>> {
        // These kinds cost less to look up than to remember.
        let key = (!matches!(kind, TextKind::Identifier | TextKind::Place))
            .then(|| self.clean_texts.key(kind as u8, text));
        if key.is_some_and(|key| self.clean_texts.get(key).is_some()) {
            return Some(Vec::new());
        }
        let search_name = |name: &str| {
            self.index
                .search_with(name, kind, self.threshold, self.shortlist.as_ref(), is_cancelled)
        };
        let hits = self
            .lookup
            .search_with(&self.index, kind, text, self.threshold, &search_name)?;
        if let Some(key) = key.filter(|_| hits.is_empty()) {
            self.clean_texts.insert(key, ());
        }
        Some(hits)
    }
}
