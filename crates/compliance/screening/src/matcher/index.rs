//! Finds and scores the listed names that share words with a query.
//!
//! Each distinct spelling is stored once, so a query's word is compared with it once, however many names contain it.
//! The number of candidates is not capped: padding a name cannot push a match out of the results.

use super::alignment::{Alignment, Pair, Relation};
use super::explanation::explain;
use super::key_table::KeyTable;
use super::lexicon::LEXICON;
use super::listed_names::{EntryId, IndexedName, NameId, indexed_names, verbatim_names};
use super::name::{Name, Segment, TOKENS_MAX, tokenize};
use super::outline::Outline;
use super::score::{CONTRADICTION, Match};
use super::spans::{EXTRA_TOKENS_MAX, best_match};
use super::spelling::{Distance, Joining, LETTERS_MAX, ONE_EDIT, Spelling, exact_key};
use super::verbatim::VerbatimNames;
use super::vocabulary::Uses;
use super::words::{Reading, Script, readings};
use super::{Hit, Positions};
use crate::list::List;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// How many tokens consecutive parts of a long query share. A listed name of this length is always within one part.
const OVERLAP: usize = 16;
/// How many they share when a longer listed name may continue beyond a part.
const OVERLAP_MAX: usize = 32;
/// How many words of such a name the end of the part must have.
const CONTINUED_WORDS_MIN: u32 = 6;
/// The distance beyond which being a known variant is the better explanation for two spellings.
const EQUIVALENT_DISTANCE: Distance = 50;
/// The fewest letters of a listed word inside a longer one, and of the text that is attached to it.
const ATTACHED_LETTERS_MIN: usize = 4;
/// The fewest attached letters where the whole is no known word. A single letter counts as a typing error.
const UNKNOWN_ATTACHED_LETTERS_MIN: usize = 2;
/// The size of the table that counts the links of each name. Names that share a counter only cause more work.
const LINK_COUNTERS: usize = 1 << 14;

/// A spelling, and the places where listed names contain it.
struct Term {
    spelling: Spelling,
    joining: Joining,
    occurrences: Vec<Occurrence>,
}

struct Occurrence {
    name: u32,
    positions: Positions,
    /// Whether a query may match the name although they share no other term.
    may_suffice: bool,
}

/// A term that a segment of the query may stand for.
struct TermMatch<'a> {
    segment: &'a Segment,
    term: &'a Term,
    relation: Relation,
}

/// The names of several lists, prepared for searching. It is immutable, so threads can share it.
pub struct Index {
    lists: Vec<Arc<List>>,
    names: Vec<IndexedName>,
    /// The outline of each name, stored apart from it to stay in the cache.
    outlines: Vec<Outline>,
    terms: Vec<Term>,
    keys: KeyTable,
    equivalents: HashMap<u16, Vec<u32>>,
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
        let mut occurrences: HashMap<(Spelling, Joining), Vec<Occurrence>> = HashMap::new();
        for (IndexedName { name, .. }, id) in names.iter().zip(0..) {
            for segment in name.segments(3).into_iter().chain(name.reordered_segments()) {
                occurrences
                    .entry((segment.spelling, segment.joining))
                    .or_default()
                    .push(Occurrence {
                        name: id,
                        positions: segment.positions,
                        may_suffice: outlines[id as usize].may_be_found_by(segment.positions),
                    });
            }
        }
        let terms = occurrences
            .into_iter()
            .map(|((spelling, joining), occurrences)| Term {
                spelling,
                joining,
                occurrences,
            });
        let terms: Vec<Term> = terms.collect();
        let (mut keys, mut equivalents) = (Vec::new(), HashMap::<u16, Vec<u32>>::new());
        for (term, id) in terms.iter().zip(0..) {
            keys.extend(
                term.spelling
                    .keys(term.joining)
                    .into_iter()
                    .map(|key| (key, id, term.joining)),
            );
            if term.joining == Joining::Single {
                keys.extend(term.spelling.prefix_key().map(|key| (key, id, term.joining)));
            }
            if let Some(group) = equivalents_of(&term.spelling, term.joining) {
                equivalents.entry(group).or_default().push(id);
            }
        }
        let keys = KeyTable::new(keys);
        Self {
            verbatim: verbatim_names(&lists),
            lists,
            names,
            outlines,
            terms,
            keys,
            equivalents,
        }
    }

    /// The lists that this index searches.
    pub fn lists(&self) -> &[Arc<List>] {
        &self.lists
    }

    /// Returns one hit for each entry that scores at least `threshold`, best first. A score of 0 is never a hit.
    ///
    /// The whole of `name` is searched, in time that is linear in its length. See
    /// [`NAME_BYTES_MAX`](crate::NAME_BYTES_MAX).
    pub fn search(&self, name: &str, threshold: f32) -> Vec<Hit> {
        let mut best: BTreeMap<EntryId, Hit> = BTreeMap::new();
        for (reading, words) in readings(name) {
            let tokens = tokenize(&words);
            let mut start = 0;
            loop {
                let overlap = self.search_part(&Name::new(&tokens[start..]), reading, threshold, &mut best);
                if start + TOKENS_MAX >= tokens.len() {
                    break;
                }
                start += TOKENS_MAX - overlap;
            }
        }
        self.add_verbatim(name, threshold, |_| true, &mut best);
        let mut hits: Vec<Hit> = best.into_values().collect();
        hits.sort_by(|left, right| right.score.total_cmp(&left.score));
        hits
    }

    /// The hits of only those names that `text` contains letter for letter.
    pub(crate) fn search_verbatim(
        &self,
        text: &str,
        threshold: f32,
        is_wanted: impl Fn(&Hit) -> bool,
    ) -> Vec<Hit> {
        let mut best = BTreeMap::new();
        self.add_verbatim(text, threshold, is_wanted, &mut best);
        best.into_values().collect()
    }

    fn add_verbatim(
        &self,
        text: &str,
        threshold: f32,
        is_wanted: impl Fn(&Hit) -> bool,
        best: &mut BTreeMap<EntryId, Hit>,
    ) {
        for found in self.verbatim.find(text) {
            let NameId { entry, position } = found.id;
            if found.score < threshold || best.get(&entry).is_some_and(|hit| hit.score >= found.score) {
                continue;
            }
            let hit = self.hit(entry, position, found.score, found.explanation());
            if is_wanted(&hit) {
                best.insert(entry, hit);
            }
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

    /// Returns how many tokens the next part must share with this one.
    fn search_part(
        &self,
        query: &Name,
        reading: Reading,
        threshold: f32,
        best: &mut BTreeMap<EntryId, Hit>,
    ) -> usize {
        let mut overlap = OVERLAP;
        let query_outline = Outline::new(query);
        let is_selective = threshold > 1.0 - CONTRADICTION && !query_outline.has_initials();
        let mut links = self.links(query, is_selective);
        links.sort_unstable_by_key(|(name, _)| *name);
        let mut pairs = Vec::new();
        for links in links.chunk_by(|left, right| left.0 == right.0) {
            let id = links[0].0 as usize;
            let linked = links.iter().fold(0, |set, (_, pair)| set | pair.listed);
            if is_selective && !query_outline.may_match(&self.outlines[id], linked) {
                continue;
            }
            let listed = &self.names[id];
            if best.get(&listed.entry).is_some_and(|hit| hit.score >= 1.0) {
                continue;
            }
            pairs.clear();
            pairs.extend(links.iter().map(|(_, pair)| *pair));
            pairs.sort_unstable_by_key(Pair::rank);
            let at_end = pairs
                .iter()
                .filter(|pair| pair.query >> (TOKENS_MAX - OVERLAP) != 0);
            if at_end.fold(0, |set, pair| set | pair.listed).count_ones() >= CONTINUED_WORDS_MIN {
                overlap = overlap.max(OVERLAP_MAX.min(listed.name.tokens.len() + EXTRA_TOKENS_MAX));
            }
            let unaligned = Match {
                query,
                listed: &listed.name,
                is_weak: listed.is_weak,
                is_entity: listed.is_entity,
                alignment: Alignment::default(),
                scope: query.all(),
                cut_off: None,
            };
            let is_promising = |covered| query_outline.is_enough(&self.outlines[id], covered);
            let (score, found) = best_match(&unaligned, &pairs, is_promising);
            overlap = overlap.max(overlap_for_long_name(&listed.name, &pairs));
            // A threshold that is not a number lets every match through, rather than none.
            if score < threshold || score <= best.get(&listed.entry).map_or(0.0, |hit| hit.score) {
                continue;
            }
            let hit = self.hit(listed.entry, listed.position, score, explain(&found, reading));
            best.insert(listed.entry, hit);
        }
        overlap
    }

    /// Every possible pair of a segment of the query and a segment of a listed name, with the id of that name.
    /// If `is_selective`, it omits the many names that share only one insufficient term, such as a given name.
    fn links(&self, query: &Name, is_selective: bool) -> Vec<(u32, Pair)> {
        let (segments, mut matches) = (query.segments(4), Vec::new());
        for segment in &segments {
            self.add_similar_terms(segment, &mut matches);
            self.add_embedded_terms(segment, &mut matches);
        }
        if matches.is_empty() {
            return Vec::new();
        }
        let mut counts = [0_u8; LINK_COUNTERS];
        for found in &matches {
            for occurrence in &found.term.occurrences {
                let count = &mut counts[occurrence.name as usize % LINK_COUNTERS];
                *count = count.saturating_add(1);
            }
        }
        let mut links = Vec::new();
        for TermMatch {
            segment,
            term,
            relation,
        } in matches
        {
            let letters = segment.spelling.text.len().min(term.spelling.text.len()).min(255) as u8;
            for occurrence in &term.occurrences {
                let (name, listed) = (occurrence.name as usize, occurrence.positions);
                if is_selective && !occurrence.may_suffice && counts[name % LINK_COUNTERS] == 1 {
                    continue;
                }
                let is_redundant = segment.joining != Joining::Single
                    && term.joining != Joining::Single
                    && starts_alike(query, segment.positions, &self.names[name].name, listed);
                if !is_redundant {
                    let pair = Pair {
                        query: segment.positions,
                        listed,
                        relation,
                        letters,
                    };
                    links.push((occurrence.name, pair));
                }
            }
        }
        links
    }

    fn add_similar_terms<'a>(&'a self, segment: &'a Segment, matches: &mut Vec<TermMatch<'a>>) {
        let group = equivalents_of(&segment.spelling, segment.joining);
        let equivalents = group
            .and_then(|group| self.equivalents.get(&group))
            .map_or(&[][..], Vec::as_slice);
        let mut candidates = equivalents.to_vec();
        let exact_key = exact_key(&segment.spelling.text);
        for key in segment.spelling.keys(segment.joining) {
            for (_, id, joining) in self.keys.get(key) {
                // Two joined segments match only if their letters are equal.
                if segment.joining != Joining::Single && joining != Joining::Single && key != exact_key {
                    break;
                }
                candidates.push(id);
            }
        }
        let prefix_key = segment
            .spelling
            .prefix_key()
            .filter(|_| segment.joining == Joining::Single);
        let is_continued_by = |id: u32| {
            let term = &self.terms[id as usize];
            prefix_key.is_some()
                && term.joining == Joining::Single
                && term.spelling.text.starts_with(&*segment.spelling.text)
        };
        if let Some(key) = prefix_key {
            candidates.extend(
                self.keys
                    .get(key)
                    .map(|(_, id, _)| id)
                    .filter(|&id| is_continued_by(id)),
            );
        }
        candidates.sort_unstable();
        candidates.dedup();
        for id in candidates {
            let term = &self.terms[id as usize];
            let relation = match distance(segment, term) {
                Some(distance @ ..=EQUIVALENT_DISTANCE) => Relation::Spelling(distance),
                _ if equivalents.contains(&id) => Relation::Equivalent,
                Some(distance) => Relation::Spelling(distance),
                None if is_continued_by(id) => Relation::Truncated,
                None => continue,
            };

            matches.push(TermMatch {
                segment,
                term,
                relation,
            });
        }
    }

    /// Adds the terms with which a word starts or ends, letter for letter, as in "SMITHLEEDS".
    fn add_embedded_terms<'a>(&'a self, segment: &'a Segment, matches: &mut Vec<TermMatch<'a>>) {
        let text = &*segment.spelling.text;
        if segment.joining != Joining::Single || segment.spelling.script != Script::Alphabet {
            return;
        }
        let attached_min = match Uses::of(text).has(Uses::ANY) {
            true => ATTACHED_LETTERS_MIN,
            false => UNKNOWN_ATTACHED_LETTERS_MIN,
        };
        for length in ATTACHED_LETTERS_MIN..=text.len().saturating_sub(attached_min).min(LETTERS_MAX) {
            for (part, relation) in [
                (&text[..length], Relation::TextAfter),
                (&text[text.len() - length..], Relation::TextBefore),
            ] {
                let terms = self
                    .keys
                    .get(exact_key(part))
                    .map(|(_, id, _)| &self.terms[id as usize]);
                for term in terms.filter(|term| *term.spelling.text == *part) {
                    matches.push(TermMatch {
                        segment,
                        term,
                        relation,
                    });
                }
            }
        }
    }
}

/// The overlap with which the next part starts where a name does that is too long for [`OVERLAP_MAX`], or else 0.
fn overlap_for_long_name(listed: &Name, pairs: &[Pair]) -> usize {
    let length = listed.tokens.len();
    if length + EXTRA_TOKENS_MAX <= OVERLAP_MAX {
        return 0;
    }
    // The listed tokens that are in their place if the name starts at each position.
    let mut in_place: [Positions; TOKENS_MAX] = [0; TOKENS_MAX];
    for pair in pairs {
        if let Some(start) = pair
            .query
            .trailing_zeros()
            .checked_sub(pair.listed.trailing_zeros())
        {
            in_place[start as usize] |= pair.listed;
        }
    }
    let slack = (TOKENS_MAX - length) / 2;
    (slack + 1..TOKENS_MAX)
        .find(|&start| in_place[start].count_ones() > listed.required.count_ones() / 3)
        .map_or(0, |start| TOKENS_MAX - start + slack)
}

fn equivalents_of(spelling: &Spelling, joining: Joining) -> Option<u16> {
    let is_eligible =
        joining == Joining::Single && matches!(spelling.script, Script::Alphabet | Script::Hangul);
    is_eligible.then(|| LEXICON.equivalents(&spelling.text)).flatten()
}

/// The distance of two segments.
fn distance(query: &Segment, listed: &Term) -> Option<Distance> {
    let (left, right) = (&query.spelling, &listed.spelling);
    let limit = match (query.joining, listed.joining) {
        _ if left.text == right.text => return Some(0),
        (Joining::Single, Joining::Single) => Distance::MAX,
        // Joined words tolerate less, so that no short word vanishes as a typing error.
        (Joining::Single, Joining::Loose) | (Joining::Loose, Joining::Single) => {
            if left.script == right.script && right.text.len() >= 9 {
                ONE_EDIT
            } else {
                60
            }
        }
        _ => return None,
    };
    left.distance(right).filter(|distance| *distance <= limit)
}

/// Whether two runs of tokens with equal letters have the same first token, so that shorter pairs cover them.
fn starts_alike(query: &Name, query_run: Positions, listed: &Name, listed_run: Positions) -> bool {
    // A name such as "P-813" has no word that is looked up alone.
    if query_run & query.required == 0 && listed_run == listed.all() {
        return false;
    }
    let first = query.at(query_run).next().map(|token| &token.spelling.text);
    listed
        .at(listed_run)
        .any(|token| Some(&token.spelling.text) == first)
}
