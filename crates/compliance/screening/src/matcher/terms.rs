//! Finds the listed words that are spelled like a segment of a query.
//!
//! Each distinct spelling is stored once, so a query's word is compared with it once, however many names contain it.

use super::Positions;
use super::alignment::{MINOR_LETTERS_MAX, Pair, Relation};
use super::key_table::KeyTable;
use super::lexicon::LEXICON;
use super::listed_names::IndexedName;
use super::name::{Name, Segment};
use super::spelling::{Distance, Joining, LETTERS_MAX, ONE_EDIT, Spelling, exact_key, typing_error};
use super::vocabulary::Uses;
use super::words::Script;
use foldhash::HashMap;

/// The most tokens that are joined in a query, and in a listed name.
pub(super) const QUERY_PARTS_MAX: usize = 4;
pub(super) const LISTED_PARTS_MAX: usize = 3;
/// The distance beyond which being a known variant is the better explanation for two spellings.
const EQUIVALENT_DISTANCE: Distance = 50;
/// The fewest letters of a listed word inside a longer one, and of the text that is attached to it.
const ATTACHED_LETTERS_MIN: usize = 4;
/// The fewest attached letters where the whole is no known word. A single letter counts as a typing error.
const UNKNOWN_ATTACHED_LETTERS_MIN: usize = 2;

/// A spelling, and the places where listed names contain it.
struct Term {
    spelling: Spelling,
    joining: Joining,
    occurrences: Vec<Occurrence>,
}

struct Occurrence {
    name: u32,
    /// The length of the term's first token, or 0 if its tokens are reordered.
    first_letters: u32,
    positions: Positions,
}

/// A possible pair of a segment of the query and a segment of a listed name.
#[derive(Clone, Copy)]
pub(super) struct Link {
    pub name: u32,
    pub pair: Pair,
}

pub(super) struct Terms {
    /// Single words come first, by length.
    terms: Vec<Term>,
    single_keys: KeyTable,
    joined_keys: KeyTable,
    equivalents: HashMap<u16, Vec<u32>>,
}

impl Terms {
    pub fn new(names: &[IndexedName]) -> Self {
        let (mut terms, mut ids) = (Vec::new(), HashMap::default());
        for (IndexedName { name, .. }, id) in names.iter().zip(0..) {
            for Segment {
                positions,
                spelling,
                joining,
            } in name.segments(LISTED_PARTS_MAX).chain(name.reordered_segments())
            {
                let first = &*name.first_at(positions).spelling.text;
                let first_letters = if spelling.text.starts_with(first) {
                    first.len() as u32
                } else {
                    0
                };
                let term = *ids
                    .entry((spelling.text.clone(), spelling.script, joining))
                    .or_insert(terms.len());
                if term == terms.len() {
                    terms.push(Term {
                        spelling,
                        joining,
                        occurrences: Vec::with_capacity(1),
                    });
                }
                terms[term].occurrences.push(Occurrence {
                    name: id,
                    first_letters,
                    positions,
                });
            }
        }
        terms.sort_by_cached_key(|term| (term.joining != Joining::Single, term.spelling.text.len()));
        let (mut single_keys, mut joined_keys) = (Vec::new(), Vec::new());
        let mut equivalents = HashMap::<u16, Vec<u32>>::default();
        for (term, id) in terms.iter().zip(0..) {
            let keys = term.spelling.keys(term.joining).into_iter();
            match term.joining {
                Joining::Single => {
                    single_keys.extend(keys.chain(term.spelling.prefix_key()).map(|key| (key, id)))
                }
                _ => joined_keys.extend(keys.map(|key| (key, id))),
            }
            if let Some(group) = equivalents_of(&term.spelling, term.joining) {
                equivalents.entry(group).or_default().push(id);
            }
        }
        Self {
            terms,
            single_keys: KeyTable::new(single_keys),
            joined_keys: KeyTable::new(joined_keys),
            equivalents,
        }
    }

    /// Adds the links of one segment. Those of a single word depend only on its spelling.
    pub fn add_links(&self, names: &[IndexedName], query: &Name, segment: &Segment, links: &mut Vec<Link>) {
        let first = query.first_at(segment.positions);
        let mut add = |term: &Term, relation| {
            let letters = segment.spelling.text.len().min(term.spelling.text.len()).min(255) as u8;
            let are_joined = segment.joining != Joining::Single && term.joining != Joining::Single;
            for occurrence in &term.occurrences {
                if !are_joined
                    || !starts_alike(
                        query,
                        segment.positions,
                        &names[occurrence.name as usize].name,
                        occurrence,
                    )
                {
                    let pair = Pair {
                        query: segment.positions,
                        listed: occurrence.positions,
                        relation,
                        letters,
                    };
                    links.push(Link {
                        name: occurrence.name,
                        pair,
                    });
                }
            }
        };
        self.visit_similar(segment, &mut add);
        if segment.joining == Joining::Single && segment.spelling.script == Script::Alphabet {
            self.visit_embedded(&segment.spelling.text, first.uses, &mut add);
        }
    }

    fn visit_similar(&self, segment: &Segment, visit: &mut impl FnMut(&Term, Relation)) {
        let (spelling, is_single) = (&segment.spelling, segment.joining == Joining::Single);
        let equivalents = equivalents_of(spelling, segment.joining)
            .and_then(|group| self.equivalents.get(&group))
            .map_or(&[][..], Vec::as_slice);
        let mut candidates = equivalents.to_vec();
        let keys = spelling.keys(segment.joining);
        self.single_keys.find(&keys, &mut candidates);
        // Two joined segments match only if their letters are equal.
        self.joined_keys
            .find(if is_single { &keys } else { &keys[..1] }, &mut candidates);
        let prefix_key = spelling.prefix_key().filter(|_| is_single);
        let is_continued_by = |id: u32| {
            let term = &self.terms[id as usize];
            prefix_key.is_some()
                && term.joining == Joining::Single
                && term.spelling.text.starts_with(&*spelling.text)
        };
        let mut longer = Vec::new();
        self.single_keys.find(prefix_key.as_slice(), &mut longer);
        candidates.extend(longer.into_iter().filter(|&id| is_continued_by(id)));
        // Reading each term once lets the cache misses overlap.
        for &id in &candidates {
            std::hint::black_box(self.terms[id as usize].spelling.text.len());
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
            visit(term, relation);
        }
    }

    /// Visits the terms with which a word starts or ends, letter for letter, as in "SMITHLEEDS".
    fn visit_embedded(&self, text: &str, uses: Uses, visit: &mut impl FnMut(&Term, Relation)) {
        let attached_min = match uses.has(Uses::ANY) {
            true => ATTACHED_LETTERS_MIN,
            false => UNKNOWN_ATTACHED_LETTERS_MIN,
        };
        let lengths = ATTACHED_LETTERS_MIN..=text.len().saturating_sub(attached_min).min(LETTERS_MAX);
        let parts = lengths
            .clone()
            .flat_map(|length| [&text[..length], &text[text.len() - length..]]);
        let keys: Vec<u32> = parts.map(exact_key).collect();
        for term in self
            .with_keys(&keys)
            .filter(|term| lengths.contains(&term.spelling.text.len()))
        {
            if text.starts_with(&*term.spelling.text) {
                visit(term, Relation::TextAfter);
            }
            if text.ends_with(&*term.spelling.text) {
                visit(term, Relation::TextBefore);
            }
        }
    }

    fn with_keys(&self, keys: &[u32]) -> impl Iterator<Item = &Term> + use<'_> {
        let mut ids = Vec::new();
        self.single_keys.find(keys, &mut ids);
        self.joined_keys.find(keys, &mut ids);
        ids.sort_unstable();
        ids.dedup();
        ids.into_iter().map(|id| &self.terms[id as usize])
    }

    /// The names that have this word. With `allows_typo`, a short word may differ by one typing error.
    pub fn names_with_word(&self, text: &str, allows_typo: bool) -> Vec<u32> {
        let is_short =
            |term: &&Term| allows_typo && term.spelling.text.len().max(text.len()) <= MINOR_LETTERS_MAX;
        let mistyped = self
            .terms
            .iter()
            .take_while(is_short)
            .filter(|term| typing_error(text.as_bytes(), term.spelling.text.as_bytes()).is_some());
        let words = self
            .with_keys(&[exact_key(text)])
            .filter(|term| term.spelling.text == text)
            .chain(mistyped)
            .filter(|term| term.joining == Joining::Single);
        words
            .flat_map(|term| &term.occurrences)
            .map(|it| it.name)
            .collect()
    }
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
    left.distance(right, limit).filter(|distance| *distance <= limit)
}

/// Whether two runs of tokens with equal letters have the same first token, so that shorter pairs cover them.
fn starts_alike(query: &Name, query_run: Positions, listed: &Name, run: &Occurrence) -> bool {
    // A name such as "P-813" has no word that is looked up alone.
    if query_run & query.required == 0 && run.positions == listed.all() {
        return false;
    }
    let first = &query.first_at(query_run).spelling.text;
    first.len() == run.first_letters as usize
        || listed
            .at(run.positions)
            .any(|token| token.spelling.text == *first)
}
