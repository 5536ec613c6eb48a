//! For each token of a query, the tokens of one listed name with which it can be paired.

use super::alignment::{Pair, minor_partners};
use super::ceiling::Reach;
use super::name::{Name, Role, TOKENS_MAX, Token};
use super::score::{EXTRA_WORD, SURROUNDING_TEXT};
use super::spans::may_fill_field;
use super::{Positions, positions};

/// What all candidates need to know about a query, by the position of a token.
pub(super) struct Layout {
    /// The first token with the same spelling and role, which has the same partners.
    first_equal: Vec<usize>,
    /// The last tokens of the spans that start here and may fill a field.
    field_ends: Vec<Positions>,
}

impl Layout {
    pub fn new(query: &Name) -> Self {
        let tokens = &query.tokens;
        let first_equal = |token: &Token| {
            tokens
                .iter()
                .take_while(|it| it.role != token.role || it.spelling.text != token.spelling.text)
                .count()
        };
        let field_ends = |start| {
            (start..tokens.len())
                .filter(|last| may_fill_field(query, start, last + 1, false))
                .fold(0, |set, last| set | 1 << last)
        };
        Self {
            first_equal: tokens.iter().map(first_equal).collect(),
            field_ends: (0..tokens.len()).map(field_ends).collect(),
        }
    }
}

pub(super) struct Partners<'a> {
    layout: &'a Layout,
    query: &'a Name,
    listed: &'a Name,
    /// By the position in the query.
    pub all: [Positions; TOKENS_MAX],
    /// Those that need no link, as in [`Reach`].
    minor: [Positions; TOKENS_MAX],
    by_initial: [Positions; TOKENS_MAX],
    fragments: [Positions; TOKENS_MAX],
    /// The query's tokens that begin a listed one, and those among them that the next token continues.
    fragment_starts: Positions,
    long_fragment_starts: Positions,
    /// The query's tokens that have a partner, that have a link, and that a link joins to the token before.
    pub pairable: Positions,
    pub linked: Positions,
    pub joined: Positions,
}

impl<'a> Partners<'a> {
    pub fn new(query: &'a Name, layout: &'a Layout, listed: &'a Name, pairs: &[Pair]) -> Self {
        let mut partners = Self {
            query,
            listed,
            all: [0; TOKENS_MAX],
            minor: [0; TOKENS_MAX],
            layout,
            by_initial: [0; TOKENS_MAX],
            fragments: [0; TOKENS_MAX],
            fragment_starts: 0,
            long_fragment_starts: 0,
            pairable: 0,
            linked: 0,
            joined: 0,
        };
        for pair in pairs {
            positions(pair.query).for_each(|position| partners.all[position] |= pair.listed);
            partners.linked |= pair.query;
            partners.joined |= pair.query & pair.query << 1;
        }
        (0..query.tokens.len()).for_each(|position| partners.add_unlinked(position));
        partners
    }

    fn add_unlinked(&mut self, position: usize) {
        let (token, first) = (&self.query.tokens[position], self.layout.first_equal[position]);
        let text = &*token.spelling.text;
        if first < position {
            self.minor[position] = self.minor[first];
            self.by_initial[position] = self.by_initial[first];
            self.fragments[position] = self.fragments[first];
        } else {
            for (partner, other) in self.listed.tokens.iter().enumerate() {
                self.fragments[position] |= Positions::from(begins(text, &other.spelling.text)) << partner;
            }
            if token.role == Role::Initial {
                self.by_initial[position] = self.fragments[position] & self.listed.words;
            }
            self.minor[position] = minor_partners(token, self.listed) & !self.by_initial[position];
        }
        self.all[position] |= self.minor[position] | self.by_initial[position];
        self.pairable |= Positions::from(self.all[position] != 0) << position;
        for other in self.listed.at(self.fragments[position]) {
            let next = self.query.tokens.get(position + 1);
            let is_long =
                next.is_some_and(|next| begins(&next.spelling.text, &other.spelling.text[text.len()..]));
            self.fragment_starts |= 1 << position;
            self.long_fragment_starts |= Positions::from(is_long) << position;
        }
    }

    /// The last tokens of the spans from `start` that may be read as cut off, with or without a fragment after them.
    pub fn cut_ends(&self, start: usize) -> Positions {
        match self.layout.field_ends[start] {
            0 => 0,
            ends => ends | (ends & self.fragment_starts | self.long_fragment_starts) >> 1,
        }
    }

    fn minor_reach(&self, window: Positions) -> Reach {
        let mut reach = Reach::default();
        for position in positions(window & self.pairable) {
            reach.minor |= self.minor[position];
            reach.by_initial |= self.by_initial[position];
        }
        reach
    }

    /// Covers the whole query and all of its spans, unless they are read as cut off.
    pub fn reach_of_any(&self) -> Reach {
        Reach {
            by_fragment: positions(self.fragment_starts & self.pairable << 1)
                .fold(0, |set, position| set | self.fragments[position]),
            may_be_joint: self.query.conjunctions != 0,
            ..self.minor_reach(self.query.all())
        }
    }

    fn unpaired_words_cost(&self, window: Positions) -> f32 {
        let words = window & self.query.words;
        let partners = positions(words).fold(0, |set, position| set | self.all[position]);
        let paired_max = (words & self.pairable)
            .count_ones()
            .min(partners.count_ones() + (words & self.joined).count_ones());
        EXTRA_WORD * (words.count_ones() - paired_max) as f32
    }

    pub fn reach_of_whole(&self) -> Reach {
        let whole = self.query.all();
        Reach {
            extra_cost: self.unpaired_words_cost(whole).min(SURROUNDING_TEXT),
            ..self.minor_reach(whole)
        }
    }

    /// The reach of a span whose first and last token are paired.
    pub fn reach_of(&self, window: Positions) -> Reach {
        let (query, mut reach) = (self.query, self.minor_reach(window));
        let (start, end) = (window.trailing_zeros() as usize, window.ilog2() as usize + 1);
        reach.by_fragment = self.fragments.get(end).copied().unwrap_or(0);
        reach.may_be_cut_off = self.cut_ends(start) >> (end - 1) & 1 == 1;
        reach.may_be_joint = query.conjunctions & window != 0;
        if !reach.may_be_joint {
            reach.extra_cost = self.unpaired_words_cost(window);
        }
        reach
    }
}

/// Whether `part`, which is not empty, is the beginning of a longer `whole`.
fn begins(part: &str, whole: &str) -> bool {
    whole.len() > part.len() && part.bytes().zip(whole.bytes()).all(|(left, right)| left == right)
}
