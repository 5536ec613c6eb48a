//! Pairs the tokens of a query with those of one listed name. Each token is in at most one pair.

use super::lexicon::{ANY_LEGAL_FORM, is_lineage_particle};
use super::name::{Name, Role, Token};
use super::partners::Unlinked;
use super::spelling::{Distance, SAME_SOUND, typing_error};
use super::{Positions, positions};

/// The longest word that can be a mistyped or misclassified particle, number or legal form.
pub(super) const MINOR_LETTERS_MAX: usize = 4;

/// Why two tokens, or runs of tokens, are paired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    Spelling(Distance),
    /// One is a nickname, an abbreviation or a translation of the other.
    Equivalent,
    /// The query has only the beginning of the listed word.
    Truncated,
    /// The query's word is the listed word with other text attached to its end.
    TextAfter,
    /// The same, with the text attached to its start.
    TextBefore,
    Initial,
    SameLegalForm,
    OtherLegalForm,
    OtherNumber,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Pair {
    pub query: Positions,
    pub listed: Positions,
    pub relation: Relation,
    /// The length of the shorter side.
    pub letters: u8,
}

impl Pair {
    /// Orders pairs so that long and close ones come first, and then those at similar positions.
    pub fn rank(&self) -> (i32, u32, Positions, Positions) {
        let distance = match self.relation {
            Relation::Spelling(distance) => i32::from(distance),
            Relation::Truncated | Relation::TextAfter | Relation::TextBefore => 150,
            _ => 70,
        };
        let parts = (self.query.count_ones() + self.listed.count_ones()) as i32;
        let offset = self.query.trailing_zeros().abs_diff(self.listed.trailing_zeros());
        (
            4 * distance + 10 * parts - 100 * i32::from(self.letters),
            offset,
            self.query,
            self.listed,
        )
    }
}

#[derive(Clone, Default)]
pub(super) struct Alignment {
    /// The pairs, in the order of the query.
    pub pairs: Vec<Pair>,
    pub query: Positions,
    pub listed: Positions,
}

impl Alignment {
    /// Chooses greedily among `candidates`, which are sorted by rank, and then pairs the minor tokens that the index
    /// does not hold. Only the query's tokens in `window` are used.
    pub fn new(
        query: &Name,
        listed: &Name,
        candidates: &[Pair],
        unlinked: &[Unlinked],
        window: Positions,
    ) -> Self {
        let mut alignment = Self::default();
        for pair in candidates.iter().filter(|pair| pair.query & !window == 0) {
            // Only the last word of a name can be cut, and only its outer words can touch other text.
            let fits = match pair.relation {
                Relation::Truncated | Relation::TextAfter => pair.query << 1 > window,
                Relation::TextBefore => pair.query.trailing_zeros() == window.trailing_zeros(),
                _ => true,
            };
            if fits {
                alignment.add_if_free(*pair);
            }
        }
        for is_same in [true, false] {
            let relate = if is_same { same_token } else { related_token };
            for listed_position in positions(listed.all() & !alignment.listed) {
                let listed_token = &listed.tokens[listed_position];
                let relatives = &unlinked[listed_position].relatives;
                let relatives = if is_same {
                    relatives.same
                } else {
                    relatives.related
                };
                let options = positions(window & relatives & !alignment.query).filter_map(|query_position| {
                    let query_token = &query.tokens[query_position];
                    Some(Pair {
                        query: 1 << query_position,
                        listed: 1 << listed_position,
                        relation: relate(query_token, listed_token)?,
                        letters: query_token
                            .spelling
                            .text
                            .len()
                            .min(listed_token.spelling.text.len())
                            .min(255) as u8,
                    })
                });
                if let Some(pair) = options.min_by_key(Pair::rank) {
                    alignment.add_if_free(pair);
                }
            }
        }
        alignment.pairs.sort_unstable_by_key(|pair| pair.query);
        alignment
    }

    pub fn add_if_free(&mut self, pair: Pair) {
        if self.query & pair.query == 0 && self.listed & pair.listed == 0 {
            self.query |= pair.query;
            self.listed |= pair.listed;
            self.pairs.push(pair);
        }
    }
}

#[inline]
pub(super) fn same_token(query: &Token, listed: &Token) -> Option<Relation> {
    match (query.role, listed.role) {
        _ if query.spelling.text == listed.spelling.text => Some(Relation::Spelling(0)),
        (Role::LegalForm(left), Role::LegalForm(right)) if left == right => Some(Relation::SameLegalForm),
        _ => None,
    }
}

/// `Layout` relies on this: a listed word is related only to tokens that begin it and, if it is short, to minor tokens.
pub(super) fn related_token(query: &Token, listed: &Token) -> Option<Relation> {
    let (left, right) = (&*query.spelling.text, &*listed.spelling.text);
    let typo = || typing_error(left.as_bytes(), right.as_bytes()).map(Relation::Spelling);
    match (query.role, listed.role) {
        (Role::LegalForm(ANY_LEGAL_FORM), Role::LegalForm(_))
        | (Role::LegalForm(_), Role::LegalForm(ANY_LEGAL_FORM)) => Some(Relation::SameLegalForm),
        (Role::LegalForm(_), Role::LegalForm(_)) => Some(Relation::OtherLegalForm),
        (Role::Number, Role::Number) if left.len().max(right.len()) >= 5 => typo(),
        _ if is_serial_number(query) && is_serial_number(listed) => Some(Relation::OtherNumber),
        (Role::Initial, Role::Word) => right.starts_with(left).then_some(Relation::Initial),
        (Role::Word, Role::Initial) => left.starts_with(right).then_some(Relation::Initial),
        (Role::Particle, Role::Particle) => {
            let is_same = is_lineage_particle(left) && is_lineage_particle(right) || typo().is_some();
            is_same.then_some(Relation::Spelling(SAME_SOUND))
        }
        (Role::Particle | Role::LegalForm(_), Role::Word)
        | (Role::Word, Role::Particle | Role::LegalForm(_)) => {
            typo().filter(|_| left.len().max(right.len()) <= MINOR_LETTERS_MAX)
        }
        _ => None,
    }
}

/// A short number, as in the names of a series of ships or funds.
fn is_serial_number(token: &Token) -> bool {
    let text = &*token.spelling.text;
    token.role == Role::Number && text.len() <= 4
        || token.role == Role::Initial && matches!(text, "i" | "v" | "x")
}
