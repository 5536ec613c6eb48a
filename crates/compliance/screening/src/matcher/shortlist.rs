//! Selects the listed names that are worth scoring, from what is remembered about each word of a query.
//!
//! A name is selected if two tokens of the query can be paired with it, or if the ceiling of its score shows that one
//! word may be enough. The thousands of names that share only a given name or a trade are never read.

use super::ceiling::{Ceiling, Reach};
use super::name::{Name, Role, TOKENS_MAX, Token};
use super::outline::Outline;
use super::score::CONTRADICTION;
use super::search::may_extend_overlap;
use super::spelling::letter_bit;
use super::terms::{Link, QUERY_PARTS_MAX};
use super::{Index, Positions, alignment::Pair, positions};
use crate::cache::{Cache, Cached};
use std::sync::{Arc, OnceLock};

/// Tells the cache's entries for minor tokens from those for words, whose kind is their script.
const MINOR_TOKEN: u8 = u8::MAX;

/// A set of first letters. Letters that share a bit only cause more work.
type Letters = u32;

fn first_letter(token: &Token) -> Letters {
    letter_bit(token.spelling.text.as_bytes()[0])
}

/// The listed names with which one token can be paired.
#[derive(Default)]
struct Postings {
    /// For a word, the name of each of `pairs`, in ascending order.
    names: Box<[u32]>,
    pairs: Box<[Pair]>,
    /// By whether the query has an initial, and whether it fills a line.
    sufficient: [[OnceLock<Box<[Sufficient]>>; 2]; 2],
}

/// A name that one word may hit.
struct Sufficient {
    name: u32,
    /// The initials with which it may. They are all if it needs none.
    initials: Letters,
}

impl Cached for Option<Arc<Postings>> {
    fn heap_bytes(&self) -> usize {
        self.as_ref()
            .map_or(0, |it| size_of::<Postings>() + it.names.len() * size_of::<Link>())
    }
}

struct NameSet(Vec<u64>);

impl NameSet {
    fn contains(&self, name: u32) -> bool {
        self.0[name as usize / 64] >> (name % 64) & 1 == 1
    }

    fn insert(&mut self, name: u32) {
        self.0[name as usize / 64] |= 1 << (name % 64);
    }
}

/// Use it with only one index.
pub(crate) struct Shortlist {
    threshold: f32,
    postings: Cache<Option<Arc<Postings>>>,
}

impl Shortlist {
    /// Returns `None` for a threshold that even contradicting names can reach.
    pub fn new(threshold: f32, secret: [u8; 16], cache_bytes: usize) -> Option<Self> {
        (threshold > 1.0 - CONTRADICTION).then(|| Self {
            threshold,
            postings: Cache::new(secret, cache_bytes),
        })
    }

    /// All links of the selected names.
    pub(super) fn links(&self, index: &Index, query: &Name, outline: &Outline) -> Vec<Link> {
        let mut joined = Vec::new();
        for segment in query.joined_segments(QUERY_PARTS_MAX) {
            index.terms.add_links(&index.names, query, &segment, &mut joined);
        }
        let searchable = query.searchable();
        let words: Vec<_> = positions(searchable)
            .filter_map(|position| Some((position, self.of_word(index, query, position)?)))
            .collect();
        let initials = query.with_role(|role| role == Role::Initial);
        let letter = query.at(initials).next().map(first_letter);
        let mut selected: Vec<u32> = joined.iter().map(|link| link.name).collect();
        let mut linked = NameSet(vec![0; index.names.len().div_ceil(64)]);
        for (_, word) in &words {
            selected.extend(word.names.iter().filter(|name| linked.contains(**name)));
            word.names.iter().for_each(|name| linked.insert(*name));
            if initials.count_ones() > 1 {
                selected.extend(&word.names);
                continue;
            }
            let sufficient = word.sufficient[usize::from(letter.is_some())][usize::from(outline.fills_line)]
                .get_or_init(|| self.sufficient(index, word, outline, letter.is_some()));
            selected.extend(
                sufficient
                    .iter()
                    .filter(|it| letter.is_none_or(|letter| it.initials & letter != 0))
                    .map(|it| it.name),
            );
            if query.tokens.len() == TOKENS_MAX {
                selected.extend(
                    word.names
                        .iter()
                        .filter(|name| may_extend_overlap(index.names[**name as usize].name.tokens.len())),
                );
            }
        }
        for minor in query
            .at(query.all() & !searchable)
            .filter_map(|token| self.of_minor_token(index, token))
        {
            selected.extend(minor.names.iter().filter(|name| linked.contains(**name)));
        }
        if selected.is_empty() {
            return Vec::new();
        }
        let (mut wanted, mut links) = (linked, Vec::new());
        wanted.0.fill(0);
        selected.into_iter().for_each(|name| wanted.insert(name));
        for (position, word) in words {
            for (&name, pair) in word
                .names
                .iter()
                .zip(&word.pairs)
                .filter(|(name, _)| wanted.contains(**name))
            {
                links.push(Link {
                    name,
                    pair: Pair {
                        query: 1 << position,
                        ..*pair
                    },
                });
            }
        }
        links.extend(joined);
        links
    }

    fn cached(&self, kind: u8, text: &str, find: impl FnOnce() -> Postings) -> Option<Arc<Postings>> {
        let key = self.postings.key(kind, text);
        self.postings.get(key).unwrap_or_else(|| {
            let found = find().shared();
            self.postings.insert(key, found.clone());
            found
        })
    }

    fn of_word(&self, index: &Index, query: &Name, position: usize) -> Option<Arc<Postings>> {
        let spelling = &query.tokens[position].spelling;
        self.cached(spelling.script as u8, &spelling.text, || {
            let mut links = Vec::new();
            index
                .terms
                .add_links(&index.names, query, &query.single_segment(position), &mut links);
            links.sort_by_key(|link| link.name);
            Postings {
                names: links.iter().map(|link| link.name).collect(),
                pairs: links.iter().map(|link| link.pair).collect(),
                ..Postings::default()
            }
        })
    }

    /// The names with a word that the token can be paired with, other than as its initial.
    fn of_minor_token(&self, index: &Index, token: &Token) -> Option<Arc<Postings>> {
        let text = &token.spelling.text;
        let find = |allows_typo| Postings {
            names: index.terms.names_with_word(text, allows_typo).into(),
            ..Postings::default()
        };
        match token.role {
            Role::Initial | Role::Number => find(false).shared(),
            _ => self.cached(MINOR_TOKEN, text, || find(true)),
        }
    }

    /// Of `query`, only whether it fills a line matters.
    fn sufficient(
        &self,
        index: &Index,
        word: &Postings,
        query: &Outline,
        has_initial: bool,
    ) -> Box<[Sufficient]> {
        let (mut sufficient, mut rest) = (Vec::new(), &word.pairs[..]);
        for names in word.names.chunk_by(u32::eq) {
            let (name, pairs) = (names[0], rest.split_off(..names.len()).unwrap_or_default());
            let may_hit = |by_initial| self.may_hit_alone(index, name as usize, pairs, query, by_initial);
            let listed = &index.names[name as usize].name;
            let initials = match may_hit(0) {
                true => Letters::MAX,
                false if has_initial => positions(listed.words)
                    .filter(|position| may_hit(1 << position))
                    .fold(0, |set, position| set | first_letter(&listed.tokens[position])),
                false => 0,
            };
            sufficient.extend((initials != 0).then_some(Sufficient { name, initials }));
        }
        sufficient.into()
    }

    /// Whether one of a word's `pairs` can make a hit, if no other required token is paired but `by_initial`.
    fn may_hit_alone(
        &self,
        index: &Index,
        id: usize,
        pairs: &[Pair],
        query: &Outline,
        by_initial: Positions,
    ) -> bool {
        let outline = &index.outlines[id];
        let covered = pairs
            .iter()
            .fold(outline.marks | by_initial, |set, pair| set | pair.listed);
        let has_spans = query.is_enough(outline, covered);
        // One word of a person's name is too partial.
        if !has_spans && !outline.is_organization {
            return false;
        }
        let listed = &index.names[id].name;
        let reach = Reach {
            minor: listed.all() & !listed.required,
            by_initial,
            by_fragment: if has_spans { listed.all() } else { 0 },
            may_be_cut_off: has_spans && query.fills_line,
            may_be_joint: true,
            extra_cost: 0.0,
        };
        let ceiling = Ceiling {
            listed,
            is_weak: index.names[id].is_weak,
            floor: self.threshold,
        };
        pairs
            .iter()
            .any(|pair| ceiling.allows(std::iter::once(pair), reach))
    }
}

impl Postings {
    fn shared(self) -> Option<Arc<Self>> {
        (!self.names.is_empty()).then(|| Arc::new(self))
    }
}
