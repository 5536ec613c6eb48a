//! The names of the lists, prepared for searching.
//!
//! The number of candidates is not capped: padding a name cannot push a match out of the results.

use super::Hit;
use super::context::Context;
use super::listed_names::{EntryId, IndexedName, NameId, indexed_names, verbatim_names};
use super::mention::Mention;
use super::outline::Outline;
use super::search::Search;
use super::shortlist::Shortlist;
use super::terms::Terms;
use super::verbatim::VerbatimNames;
use crate::TextKind;
use crate::list::List;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The names of several lists, prepared for searching. It is immutable, so threads can share it.
pub struct Index {
    lists: Vec<Arc<List>>,
    pub(super) names: Vec<IndexedName>,
    /// The outline of each name, stored apart from it to stay in the cache.
    pub(super) outlines: Vec<Outline>,
    pub(super) terms: Terms,
    verbatim: VerbatimNames<NameId>,
}

impl std::fmt::Debug for Index {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sources: Vec<_> = self.lists.iter().map(|list| list.source).collect();
        formatter
            .debug_struct("Index")
            .field("sources", &sources)
            .finish_non_exhaustive()
    }
}

impl Index {
    /// Prepares the lists for searching. This takes CPU time in proportion to their size, so an async caller should
    /// use a blocking thread.
    pub fn new(lists: impl IntoIterator<Item = Arc<List>>) -> Self {
        let lists: Vec<Arc<List>> = lists.into_iter().collect();
        let names = indexed_names(&lists);
        let outlines: Vec<Outline> = names.iter().map(|indexed| Outline::new(&indexed.name)).collect();
        let terms = Terms::new(&names);
        Self {
            verbatim: verbatim_names(&lists),
            lists,
            names,
            outlines,
            terms,
        }
    }

    /// The lists that this index searches.
    pub fn lists(&self) -> &[Arc<List>] {
        &self.lists
    }

    /// Returns one hit for each entry that scores at least `threshold`, best first. A score of 0 is never a hit.
    ///
    /// The whole of `name` is searched, in time that is linear in its length. See
    /// [`NAME_BYTES_MAX`](crate::NAME_BYTES_MAX). A [`Searcher`](crate::Searcher) is faster for many names.
    pub fn search(&self, name: &str, threshold: f32) -> Vec<Hit> {
        self.search_with(name, TextKind::Name, threshold, None, &|| false)
            .expect("nothing cancels the search")
    }

    /// A `shortlist` for the same threshold saves work. Returns `None` if the search was cancelled.
    pub(crate) fn search_with(
        &self,
        name: &str,
        kind: TextKind,
        threshold: f32,
        shortlist: Option<&Shortlist>,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Option<Vec<Hit>> {
        let mut best = Search {
            index: self,
            kind,
            threshold,
            shortlist,
            is_cancelled,
        }
        .run(name)?;
        self.add_verbatim(name, kind, threshold, |_| true, &mut best);
        let mut hits: Vec<Hit> = best.into_values().collect();
        hits.sort_by(|left, right| right.score.total_cmp(&left.score));
        Some(hits)
    }

    /// The hits of only those names that `text` contains letter for letter.
    pub(crate) fn search_verbatim(
        &self,
        text: &str,
        threshold: f32,
        is_wanted: impl Fn(&Hit) -> bool,
    ) -> Vec<Hit> {
        let mut best = BTreeMap::new();
        self.add_verbatim(text, TextKind::Address, threshold, is_wanted, &mut best);
        best.into_values().collect()
    }

    fn add_verbatim(
        &self,
        text: &str,
        kind: TextKind,
        threshold: f32,
        is_wanted: impl Fn(&Hit) -> bool,
        best: &mut BTreeMap<EntryId, Hit>,
    ) {
        // A long text may repeat a name many times, and each judgment reads all of it.
        let (context, mut judged) = (Context::new(text, kind), BTreeSet::new());
        for found in self.verbatim.find(text, threshold) {
            let NameId { entry, position } = found.id;
            let known_score = best.get(&entry).map_or(0.0, |hit| hit.score);
            if found.score < threshold
                || found.score <= known_score
                || !judged.insert((entry, position, found.score.to_bits()))
            {
                continue;
            }
            let hit = self
                .mention(&context, entry, position, found.score, found.explanation())
                .judge_contained();
            if hit.score < threshold || hit.score <= known_score {
                continue;
            }
            if is_wanted(&hit) {
                best.insert(entry, hit);
            }
        }
    }

    /// Whether any name of the entry calls it a bank.
    pub(super) fn lists_bank(&self, (list, entry): EntryId) -> bool {
        self.lists[list].entries[entry].names.iter().any(|name| {
            let text = any_ascii::any_ascii(&name.text).to_lowercase();
            ["bank", "banc", "banq", "masraf"]
                .iter()
                .any(|stem| text.contains(stem))
        })
    }

    /// The hit of a listed name, as far as its surroundings allow it.
    pub(super) fn mention<'a>(
        &'a self,
        context: &'a Context<'a>,
        entry: EntryId,
        position: usize,
        score: f32,
        explanation: Vec<String>,
    ) -> Mention<'a> {
        Mention {
            hit: context.judge(self.hit(entry, position, score, explanation)),
            context,
            entry: &self.lists[entry.0].entries[entry.1],
            is_alias: position > 0,
            lists_bank: matches!(context.kind, TextKind::Bank | TextKind::FreeText) && self.lists_bank(entry),
        }
    }

    fn hit(&self, (list, entry): EntryId, position: usize, score: f32, explanation: Vec<String>) -> Hit {
        let list = &self.lists[list];
        let entry = &list.entries[entry];
        Hit {
            source: list.source,
            reference: entry.reference.clone(),
            listed_name: entry.names[position].text.clone(),
            kind: entry.kind,
            programs: entry.programs.clone(),
            dates_of_birth: entry.details.dates_of_birth.clone(),
            countries: entry.details.countries.clone(),
            score,
            explanation,
        }
    }
}
