//! Rejects most candidates from a few bits, without reading their tokens.

use super::alignment::MINOR_LETTERS_MAX;
use super::name::{Name, Role};
use super::spans::FULL_LINE_CHARS;
use super::{Positions, positions};

/// The shape of a name.
#[derive(Clone, Copy)]
pub(super) struct Outline {
    required: Positions,
    /// The required tokens that are not generic.
    words: Positions,
    /// The required tokens that are short enough to pair with a minor token, such as a particle.
    short: Positions,
    /// The initials and numbers, which help one word to identify a party.
    pub marks: Positions,
    pub is_organization: bool,
    pub fills_line: bool,
    initials: u8,
    other_minor_tokens: u8,
}

impl Outline {
    pub fn new(name: &Name) -> Self {
        let is_short = |&position: &usize| name.tokens[position].spelling.text.len() <= MINOR_LETTERS_MAX;
        let count = |is_wanted: fn(Role) -> bool| name.with_role(is_wanted).count_ones() as u8;
        Self {
            required: name.required,
            words: name.words,
            fills_line: name
                .tokens
                .last()
                .is_some_and(|token| token.place.end >= FULL_LINE_CHARS),
            short: positions(name.required)
                .filter(is_short)
                .map(|position| 1 << position)
                .sum(),
            marks: name.with_role(|role| matches!(role, Role::Initial | Role::Number)),
            is_organization: name.is_organization,
            initials: count(|role| role == Role::Initial),
            other_minor_tokens: count(|role| {
                matches!(role, Role::Particle | Role::LegalForm(_) | Role::Number)
            }),
        }
    }

    /// Whether the `linked` tokens of `listed` and the minor tokens of this query can cover enough of it.
    pub fn may_match(&self, listed: &Self, linked: Positions) -> bool {
        let by_minor_tokens = if self.other_minor_tokens > 0 {
            listed.short
        } else {
            0
        };
        self.initials > 0 || self.is_enough(listed, linked | by_minor_tokens | listed.marks)
    }

    /// Whether a span of this query that pairs only the `covered` tokens can identify `listed`.
    pub fn is_enough(&self, listed: &Self, covered: Positions) -> bool {
        if (covered & (listed.required | listed.marks)).count_ones() > 1 || listed.required & !covered == 0 {
            return true;
        }
        let has_first_word = (covered & listed.required).trailing_zeros() == listed.required.trailing_zeros();
        listed.is_organization && (listed.words & !covered == 0 || self.fills_line && has_first_word)
    }
}
