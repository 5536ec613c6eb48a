//! What all candidates need to know about a query.

use super::alignment::{MINOR_LETTERS_MAX, related_token, same_token};
use super::name::{Name, Role, Token};
use super::spans::may_fill_field;
use super::{Positions, positions};
use foldhash::HashMap;
use std::cell::RefCell;

/// Comparing this many tokens costs less than remembering the result.
const COMPARED_TOKENS_MAX: u32 = 4;
const NO_LETTER: usize = 0;

/// The tokens of the query that concern one listed token, although the index may not link them.
#[derive(Clone, Copy, Default)]
pub(super) struct Relatives {
    pub same: Positions,
    pub related: Positions,
    /// Those that spell only its beginning, and those among them that the next token continues.
    pub fragments: Positions,
    pub long_fragments: Positions,
}

pub(super) struct Layout<'a> {
    query: &'a Name,
    /// By a span's first token, the last tokens with which it may fill a field.
    pub field_ends: Vec<Positions>,
    pub initials: Positions,
    /// The tokens that are neither words nor generic.
    pub minor: Positions,
    /// By their first letter, and by their second.
    by_letter: [[Positions; 32]; 2],
    known: RefCell<HashMap<(Role, &'a str), Relatives>>,
}

impl<'a> Layout<'a> {
    pub fn new(query: &'a Name) -> Self {
        let (tokens, mut by_letter) = (&query.tokens, [[0; 32]; 2]);
        for (position, token) in tokens.iter().enumerate() {
            by_letter[0][letter(token, 0)] |= 1 << position;
            by_letter[1][letter(token, 1)] |= 1 << position;
        }
        let field_ends = |start| {
            (start..tokens.len())
                .filter(|last| may_fill_field(query, start, last + 1, false))
                .fold(0, |set, last| set | 1 << last)
        };
        Self {
            query,
            field_ends: (0..tokens.len()).map(field_ends).collect(),
            initials: query.with_role(|role| role == Role::Initial),
            minor: query.with_role(|role| !matches!(role, Role::Word | Role::Generic)),
            by_letter,
            known: RefCell::default(),
        }
    }

    pub fn relatives(&self, listed: &'a Token) -> Relatives {
        let text = &*listed.spelling.text;
        let [first, second] = &self.by_letter;
        let beginnings = first[letter(listed, 0)] & (second[letter(listed, 1)] | second[NO_LETTER]);
        let candidates = match listed.role {
            Role::Word if text.len() <= MINOR_LETTERS_MAX => beginnings | self.minor & !self.initials,
            Role::Word | Role::Generic => return self.compare(beginnings, listed),
            _ => self.query.all(),
        };
        let compare_all = || self.compare(candidates, listed);
        if candidates.count_ones() <= COMPARED_TOKENS_MAX {
            return compare_all();
        }
        *self
            .known
            .borrow_mut()
            .entry((listed.role, text))
            .or_insert_with(compare_all)
    }

    fn compare(&self, candidates: Positions, listed: &Token) -> Relatives {
        let (tokens, whole, mut found) = (&self.query.tokens, &*listed.spelling.text, Relatives::default());
        for position in positions(candidates) {
            let (token, bit) = (&tokens[position], |is_set| Positions::from(is_set) << position);
            found.same |= bit(same_token(token, listed).is_some());
            found.related |= bit(related_token(token, listed).is_some());
            if begins(&token.spelling.text, whole) {
                let rest = &whole[token.spelling.text.len()..];
                found.fragments |= 1 << position;
                found.long_fragments |= bit(tokens
                    .get(position + 1)
                    .is_some_and(|next| begins(&next.spelling.text, rest)));
            }
        }
        found
    }
}

/// Letters that share a number only cause more work.
fn letter(token: &Token, offset: usize) -> usize {
    token
        .spelling
        .text
        .as_bytes()
        .get(offset)
        .map_or(NO_LETTER, |it| usize::from(it % 32))
}

/// Whether `part`, which is not empty, is the beginning of a longer `whole`.
fn begins(part: &str, whole: &str) -> bool {
    whole.len() > part.len() && part.bytes().zip(whole.bytes()).all(|(left, right)| left == right)
}
