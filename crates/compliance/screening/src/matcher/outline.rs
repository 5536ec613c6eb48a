//! Rejects most candidates from a few bits, without reading their tokens.

use super::alignment::{MINOR_LETTERS_MAX, Pair};
use super::name::{Name, Role};
use super::{Positions, ends, positions};

/// The shape of a name.
#[derive(Clone, Copy)]
pub(super) struct Outline {
    required: Positions,
    /// The required tokens that are short enough to pair with a minor token, such as a particle.
    short: Positions,
    is_organization: bool,
    initials: u8,
    other_minor_tokens: u8,
}

impl Outline {
    pub fn new(name: &Name) -> Self {
        let is_short = |&position: &usize| name.tokens[position].spelling.text.len() <= MINOR_LETTERS_MAX;
        let count = |is_wanted: fn(Role) -> bool| name.with_role(is_wanted).count_ones() as u8;
        Self {
            required: name.required,
            short: positions(name.required)
                .filter(is_short)
                .map(|position| 1 << position)
                .sum(),
            is_organization: name.is_organization,
            initials: count(|role| role == Role::Initial),
            other_minor_tokens: count(|role| {
                matches!(role, Role::Particle | Role::LegalForm(_) | Role::Number)
            }),
        }
    }

    /// Whether `pairs` can cover all words of this query, or the essential words of `listed`. If they cannot,
    /// every alignment has a conflict.
    pub fn may_match(&self, listed: &Self, pairs: &[Pair]) -> bool {
        let linked = pairs.iter().fold(0, |set, pair| set | pair.query);
        listed.may_absorb(self.required & !linked, self) || self.may_contain(listed, pairs, Positions::MAX)
    }

    /// Whether the pairs within `window` of this query can cover the words that `listed` cannot do without.
    pub fn may_contain(&self, listed: &Self, pairs: &[Pair], window: Positions) -> bool {
        let within = pairs.iter().filter(|pair| pair.query & !window == 0);
        let linked = within.fold(0, |set, pair| set | pair.listed);
        let unlinked = listed.required & !linked;
        // Only a person's name may lack its middle words.
        self.may_absorb(
            if listed.is_organization {
                unlinked
            } else {
                unlinked & ends(listed.required)
            },
            listed,
        )
    }

    /// Whether this name has enough minor tokens to pair with the `unlinked` words of `other`.
    fn may_absorb(&self, unlinked: Positions, other: &Self) -> bool {
        let by_minor_tokens = (unlinked & other.short)
            .count_ones()
            .min(self.other_minor_tokens.into());
        unlinked.count_ones() <= by_minor_tokens + u32::from(self.initials)
    }
}
