//! Recognizes the matches that ordinary words explain: a shared trade, a street that is named after somebody, or a word of
//! another name that resembles a short listed one. The substring search still finds a whole listed name.

use super::alignment::Relation;
use super::name::{Role, Token};
use super::places::{follows_street_name, precedes_street_name, starts_with_place, starts_with_street};
use super::score::Match;
use super::vocabulary::Uses;

impl Match<'_> {
    /// The tokens directly before and after the paired span, unless a delimiter separates them, or a town or a street follows.
    pub fn neighbors(&self) -> [Option<&Token>; 2] {
        let (query, paired) = (self.query, self.alignment.query);
        let (start, end) = (paired.trailing_zeros() as usize, paired.ilog2() as usize + 1);
        let rest = &query.tokens[end..];
        let is_continued =
            !query.is_delimited_at(end) && !starts_with_place(rest) && !starts_with_street(rest);
        [
            (!query.is_delimited_at(start)).then(|| &query.tokens[start - 1]),
            rest.first().filter(|_| is_continued),
        ]
    }

    pub fn is_by_chance(&self) -> bool {
        self.alignment.query != 0
            && self.cut_off.is_none()
            && (self.shares_only_everyday_words() || self.is_word_of_other_text() || self.names_street())
    }

    fn is_exact(&self) -> bool {
        let mut words = self
            .alignment
            .pairs
            .iter()
            .filter(|it| it.listed & self.listed.required != 0);
        words
            .all(|it| it.relation == Relation::Spelling(0) && it.listed.count_ones() == it.query.count_ones())
    }

    fn lacks_words(&self) -> bool {
        self.alignment
            .pairs
            .iter()
            .any(|it| it.relation == Relation::OtherNumber)
            && self.query.at(self.alignment.query).any(follows_street_name)
            || self.missing() & (self.listed.required | self.listed.with_role(|it| it == Role::Number)) != 0
    }

    fn has_neighboring_word(&self) -> bool {
        self.neighbors()
            .into_iter()
            .flatten()
            .any(|it| matches!(it.role, Role::Word | Role::Generic))
    }

    /// The more everyday words two names share, the less else is needed.
    fn shares_only_everyday_words(&self) -> bool {
        let shared = self.alignment.listed & self.listed.required;
        if !self.listed.is_organization || !self.listed.at(shared).all(Token::is_everyday) {
            return false;
        }
        let is_generic = self.listed.at(shared).all(|it| it.role == Role::Generic);
        let is_whole_text = self.query.all() == super::span(self.alignment.query);
        let has_other_words = self.query.required & !self.alignment.query != 0;
        match shared.count_ones() {
            ..=1 if !self.lacks_words() => {
                self.neighbors()[0].is_some_and(|it| matches!(it.role, Role::Word | Role::Generic))
                    && self.listed.with_role(|it| it == Role::Number) == 0
            }
            ..=1 => self.missing() & self.listed.required != 0 || !is_whole_text,
            2 => {
                self.lacks_words()
                    && (is_generic
                        || has_other_words
                        || self.query.at(self.alignment.query).any(follows_street_name))
            }
            _ => self.lacks_words() && is_generic && self.has_neighboring_word(),
        }
    }

    /// Whether the match rests on one known word, among other words.
    fn is_word_of_other_text(&self) -> bool {
        let mut words = self.query.at(self.alignment.query & self.query.required);
        let (Some(word), None) = (words.next(), words.next()) else {
            return false;
        };
        let has_mark = self
            .query
            .at(self.alignment.query)
            .any(|it| matches!(it.role, Role::Initial | Role::Number));
        if has_mark || !word.uses.has(Uses::ANY) {
            return false;
        }
        if self.is_exact() {
            // A ship shares its name with companies and people.
            let is_craft = self.listed.is_organization && !self.is_entity && self.listed.tokens.len() == 1;
            return is_craft
                && self
                    .neighbors()
                    .into_iter()
                    .flatten()
                    .any(|it| matches!(it.role, Role::Generic | Role::LegalForm(_)));
        }
        let others = self.query.all() & !self.alignment.query;
        word.uses.has(Uses::ORDINARY)
            && (self.has_neighboring_word() || self.query.at(others).any(Token::follows_conjunction_sign))
            || word.is_everyday()
                && self
                    .query
                    .at(others)
                    .any(|it| matches!(it.role, Role::Number | Role::Payment))
    }

    /// Whether a part or a variant of the listed name is the name of a street.
    fn names_street(&self) -> bool {
        let (query, end) = (self.query, self.alignment.query.ilog2() as usize + 1);
        (self.lacks_words() || !self.is_exact())
            && (self.neighbors()[0]
                .into_iter()
                .chain(query.at(self.alignment.query).next().filter(|_| !self.is_exact()))
                .any(precedes_street_name)
                || !query.is_delimited_at(end) && follows_street_name(&query.tokens[end]))
    }
}
