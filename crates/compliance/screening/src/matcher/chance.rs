//! Recognizes the matches that ordinary words explain: a shared trade, a street that is named after somebody, or a word of
//! another name that resembles a short listed one. The substring search still finds a whole listed name.

use super::alignment::{Pair, Relation};
use super::name::{Role, Token};
use super::places::{follows_street_name, precedes_street_name, starts_with_place, starts_with_street};
use super::score::Match;
use super::spelling::{ONE_EDIT, SAME_SOUND};
use super::vocabulary::Uses;
use super::words::Script;
use super::{Positions, span};

/// The longest word of which every letter matters, as in an acronym.
pub(super) const ACRONYM_LETTERS_MAX: usize = 3;
/// How many tokens may stand between a word such as "Calle" and the matching part of the street's name.
const STREET_TOKENS_MAX: usize = 3;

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
            && (self.is_word_of_other_text()
                || self.names_street()
                || match self.listed.is_organization {
                    true if self.may_be_person() => self.shares_only_everyday_words(),
                    true => self.is_other_organization() || self.is_personal_name(),
                    false => self.shares_only_given_names(),
                })
    }

    /// Whether only a syllable that is also a legal form, such as the "Se" of "Pak Han Se", makes a listed person an organization.
    fn may_be_person(&self) -> bool {
        let marks = self
            .listed
            .with_role(|it| matches!(it, Role::Generic | Role::LegalForm(_)));
        let is_syllable = |it: &Token| {
            it.spelling.text.len() <= ACRONYM_LETTERS_MAX
                && it.spelling.text.contains(['a', 'e', 'i', 'o', 'u'])
        };
        !self.is_entity && marks != 0 && self.listed.at(marks).all(is_syllable)
    }

    fn is_other_organization(&self) -> bool {
        self.shares_only_everyday_words()
            || self.joins_two_initials()
            || self.shares_one_ordinary_word()
            || self.differs_in_its_only_distinctive_word()
    }

    /// Whether "H&M" is read as the acronym HM.
    fn joins_two_initials(&self) -> bool {
        let paired = || self.query.at(self.alignment.query);
        self.listed.tokens.len() == 1
            && paired().all(|it| it.role == Role::Initial)
            && paired().skip(1).any(|it| it.place.delimiter == Some('&'))
    }

    /// The paired words of the query.
    fn query_words(&self) -> impl Iterator<Item = &Token> {
        self.query.at(self.alignment.query & self.query.required)
    }

    fn pairs_legal_form(&self) -> bool {
        self.query
            .at(self.alignment.query)
            .any(|it| matches!(it.role, Role::LegalForm(_)))
    }

    /// Whether one word of a company's name stands among other text, without the trade or the legal form.
    fn shares_one_ordinary_word(&self) -> bool {
        let [pair] = self.alignment.pairs[..] else {
            return false;
        };
        if self.missing() == 0 || pair.query == self.query.all() || !pair.query.is_power_of_two() {
            return false;
        }
        let is_proper = |it: &Token| it.role == Role::Word && !it.is_everyday();
        match self.neighbors() {
            _ if self.query.first_at(pair.query).uses.has(Uses::ORDINARY) => {
                let is_reference = self
                    .query
                    .at(self.query.all() & !pair.query)
                    .all(|it| it.role == Role::Number);
                self.lacks_words() || self.has_neighboring_word() || is_reference
            }
            // The word is in the middle of another name.
            [Some(before), Some(after)] => {
                before.uses.has(Uses::ORDINARY) && is_proper(before) && is_proper(after)
            }
            _ => false,
        }
    }

    /// Whether the names agree only in everyday words, and the rest is another acronym or another known word.
    fn differs_in_its_only_distinctive_word(&self) -> bool {
        let pairs = || {
            self.alignment
                .pairs
                .iter()
                .filter(|it| it.listed & self.listed.required != 0)
        };
        let is_other_word = |pair: &Pair| {
            let word = self.query.first_at(pair.query);
            let is_acronym =
                |it: &Token| it.role == Role::Word && it.spelling.text.len() <= ACRONYM_LETTERS_MAX;
            match pair.relation {
                Relation::Spelling(0) | Relation::Equivalent | Relation::Initial => false,
                Relation::Spelling(distance) if word.written.is_ascii() => {
                    self.listed.at(pair.listed).any(is_acronym)
                        && usize::from(pair.letters) <= ACRONYM_LETTERS_MAX + "bank".len()
                        || distance >= ONE_EDIT && word.uses.has(Uses::ORDINARY) && word.role == Role::Word
                }
                Relation::TextBefore => self.listed.at(pair.listed).all(Token::is_everyday),
                _ => false,
            }
        };
        let is_everyday = |pair: &Pair| self.listed.at(pair.listed).all(Token::is_everyday);
        let count = (self.alignment.listed & self.listed.required).count_ones();
        let is_preceded = self.neighbors()[0].is_some_and(|it| it.role == Role::Word);
        let is_legal_form = |pair: &Pair| matches!(self.query.first_at(pair.query).role, Role::LegalForm(_));
        count == 2
            && pairs().any(is_other_word)
            && (pairs().all(|it| is_other_word(it) || is_everyday(it))
                || is_preceded && pairs().any(is_legal_form))
    }

    /// Whether a person's name resembles that of an organization or a ship, without being the same.
    fn is_personal_name(&self) -> bool {
        if self.pairs_legal_form() || self.query_words().next().is_none() {
            return false;
        }
        let is_loose = |pair: &Pair| {
            !matches!(pair.relation, Relation::Spelling(..=SAME_SOUND))
                || pair.query.count_ones() != pair.listed.count_ones()
        };
        let is_lossy = |it: &Token| it.spelling.script != Script::Alphabet;
        if self.query_words().all(is_lossy) {
            // A part of a name in another script can be transliterated in too many ways.
            let is_syllable = |it: &Token| it.spelling.script != Script::Consonantal;
            return !self.listed.at(self.alignment.listed).any(is_lossy)
                && self.query_words().count() <= 2
                && self.neighbors().into_iter().flatten().any(is_lossy)
                && (self.alignment.pairs.iter().any(is_loose) || self.query_words().all(is_syllable));
        }
        self.query_words().count() > 1
            && self
                .query_words()
                .all(|it| it.uses.has(Uses::PERSONAL_NAME) && it.role == Role::Word)
            && (self.lacks_words() || self.alignment.pairs.iter().any(is_loose))
    }

    /// Whether a text mentions somebody by given names alone, as in "Dinner with Miguel Angel".
    fn shares_only_given_names(&self) -> bool {
        // The initial in "M. Amorim" belongs to the word after it.
        let is_continued = self.neighbors()[1].is_some_and(|it| it.role == Role::Word);
        let pairs_family = |pair: &Pair| {
            let is_other_initial = is_continued && self.query.first_at(pair.query).role == Role::Initial;
            pair.listed & self.listed.family != 0 && !is_other_initial
        };
        self.listed.family & self.listed.required != 0
            && !self.alignment.pairs.iter().any(pairs_family)
            && self.query_words().count() <= 2
            && self.query_words().all(|it| it.uses.has(Uses::GIVEN_NAME))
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

    fn lacks_distinctive_word(&self) -> bool {
        !self
            .listed
            .at(self.missing() & self.listed.required)
            .all(Token::is_everyday)
    }

    fn has_neighboring_word(&self) -> bool {
        self.neighbors()
            .into_iter()
            .flatten()
            .any(|it| matches!(it.role, Role::Word | Role::Generic))
    }

    /// Whether a few `shared` words are places and trades, and the listed name has one more.
    fn describes_other_organization(&self, shared: Positions) -> bool {
        let is_known =
            |it: &Token| it.is_everyday() || it.uses.has(Uses::ANY) && !it.uses.has(Uses::PERSONAL_NAME);
        let is_ordinary = |it: &Token| it.uses.has(Uses::ORDINARY) && it.role == Role::Word;
        // Another word takes the position of the missing word, as in "Dubai Islamic Bank".
        let is_rival = |it: &Token| matches!(it.role, Role::Word | Role::Generic);
        self.lacks_words()
            && self.listed.at(shared).all(is_known)
            && match shared.count_ones() {
                2 => self.listed.at(shared).all(is_ordinary) || self.neighbors()[0].is_some_and(is_rival),
                // People omit the end of a name, but rarely its middle.
                3 => self.missing() & self.listed.required & span(shared) != 0,
                _ => false,
            }
    }

    /// The more everyday words two names share, the less else is needed.
    fn shares_only_everyday_words(&self) -> bool {
        let shared = self.alignment.listed & self.listed.required;
        if !self.listed.at(shared).all(Token::is_everyday) {
            return self.describes_other_organization(shared);
        }
        let is_generic = self.listed.at(shared).all(|it| it.role == Role::Generic);
        let is_whole_text = self.query.all() == span(self.alignment.query);
        match shared.count_ones() {
            ..=1 if !self.lacks_words() => {
                self.neighbors()[0].is_some_and(|it| matches!(it.role, Role::Word | Role::Generic))
                    && self.listed.with_role(|it| it == Role::Number) == 0
            }
            ..=1 => self.missing() & self.listed.required != 0 || !is_whole_text,
            2 => self.lacks_words(),
            _ => {
                self.lacks_words()
                    && (self.has_neighboring_word() && is_generic || self.lacks_distinctive_word())
            }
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
            && (self.has_neighboring_word()
                || self.query.at(others).any(Token::follows_conjunction_sign)
                || (others != 0 || self.listed.is_organization && !self.is_entity)
                    && !self.pairs_legal_form())
    }

    /// Whether a part or a variant of the listed name is the name of a street.
    fn names_street(&self) -> bool {
        let (query, end) = (self.query, self.alignment.query.ilog2() as usize + 1);
        let start = self.alignment.query.trailing_zeros() as usize;
        let before = (1..=start)
            .rev()
            .take(STREET_TOKENS_MAX)
            .take_while(|at| !query.is_delimited_at(*at));
        (self.lacks_words() || !self.is_exact())
            && (before
                .map(|at| &query.tokens[at - 1])
                .chain(query.at(self.alignment.query).next().filter(|_| !self.is_exact()))
                .any(precedes_street_name)
                || !query.is_delimited_at(end) && follows_street_name(&query.tokens[end]))
    }
}
