//! For each token of a query, the tokens of one listed name with which it can be paired.

use super::alignment::Pair;
use super::ceiling::Reach;
use super::layout::{Layout, Relatives};
use super::name::{Name, TOKENS_MAX};
use super::score::{EXTRA_WORD, SURROUNDING_TEXT};
use super::{Positions, positions};

/// The tokens of the query that one listed token can be paired with without a link, as in [`Reach`].
pub(super) struct Unlinked {
    pub relatives: Relatives,
    minor: Positions,
    initials: Positions,
}

pub(super) struct Partners<'a> {
    field_ends: &'a [Positions],
    query: &'a Name,
    /// Those that can join the holders of an account.
    conjunctions: Positions,
    /// A span can be read as cut off only if it has one of these tokens.
    pub cut_anchors: Positions,
    /// By the position in the query.
    pub all: [Positions; TOKENS_MAX],
    /// By the position in the listed name.
    pub unlinked: Vec<Unlinked>,
    /// The query's tokens that begin a listed one, and those among them that the next token continues.
    fragment_starts: Positions,
    long_fragment_starts: Positions,
    /// The query's tokens that have a partner, that have a link, and that a link joins to the token before.
    pub pairable: Positions,
    pub linked: Positions,
    pub joined: Positions,
}

impl<'a> Partners<'a> {
    pub fn new<'n>(query: &'a Name, layout: &'a Layout<'n>, listed: &'n Name, pairs: &[Pair]) -> Self {
        let mut partners = Self {
            query,
            field_ends: &layout.field_ends,
            conjunctions: if listed.is_organization {
                0
            } else {
                query.conjunctions
            },
            cut_anchors: query.all(),
            all: [0; TOKENS_MAX],
            unlinked: Vec::with_capacity(listed.tokens.len()),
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
        partners.pairable = partners.linked;
        for (position, token) in listed.tokens.iter().enumerate() {
            let (relatives, bit) = (layout.relatives(token), 1 << position);
            let initials = if listed.words & bit == 0 {
                0
            } else {
                relatives.fragments & layout.initials
            };
            let mut minor = (relatives.same | relatives.related) & !initials;
            if listed.required & bit != 0 {
                minor &= layout.minor;
            }
            positions(minor | initials).for_each(|it| partners.all[it] |= bit);
            partners.pairable |= minor | initials;
            partners.fragment_starts |= relatives.fragments;
            partners.long_fragment_starts |= relatives.long_fragments;
            partners.unlinked.push(Unlinked {
                relatives,
                minor,
                initials,
            });
        }
        // An organization's name never loses its beginning.
        if listed.is_organization && listed.required & 1 == 1 {
            let links = pairs.iter().filter(|it| it.listed & 1 == 1);
            partners.cut_anchors = links.fold(
                partners.unlinked[0].minor | partners.unlinked[0].initials,
                |set, it| set | it.query,
            );
        }
        partners
    }

    /// The last tokens of the spans from `start` that may be read as cut off, with or without a fragment after them.
    pub fn cut_ends(&self, start: usize) -> Positions {
        match self.field_ends[start] {
            0 => 0,
            ends => ends | (ends & self.fragment_starts | self.long_fragment_starts) >> 1,
        }
    }

    /// `following` has the tokens that may come right after a span.
    fn minor_reach(&self, window: Positions, following: Positions) -> Reach {
        let mut reach = Reach::default();
        for (position, it) in self.unlinked.iter().enumerate() {
            let bit = |set: Positions| Positions::from(set != 0) << position;
            reach.minor |= bit(it.minor & window);
            reach.by_initial |= bit(it.initials & window);
            reach.by_fragment |= bit(it.relatives.fragments & following);
        }
        reach
    }

    /// Covers the whole query and all of its spans, unless they are read as cut off.
    pub fn reach_of_any(&self) -> Reach {
        Reach {
            may_be_joint: self.conjunctions != 0,
            ..self.minor_reach(self.query.all(), self.pairable << 1)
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
            ..self.minor_reach(whole, 0)
        }
    }

    /// The reach of a span whose first and last token are paired.
    pub fn reach_of(&self, window: Positions) -> Reach {
        let (start, end) = (window.trailing_zeros() as usize, window.ilog2() as usize + 1);
        let mut reach = self.minor_reach(window, 1 << end);
        reach.may_be_cut_off = self.cut_ends(start) >> (end - 1) & 1 == 1 && window & self.cut_anchors != 0;
        reach.may_be_joint = self.conjunctions & window != 0;
        if !reach.may_be_joint {
            reach.extra_cost = self.unpaired_words_cost(window);
        }
        reach
    }
}
