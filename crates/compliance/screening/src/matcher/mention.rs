//! Decides whether one shared word is a mention of a listed party.
//!
//! Every word of a party's name is there to name somebody. Most words of free text are not, and a bank's name names a bank.
//! In those texts one word counts only if it is distinctive, or if it is all of the listed name.

use super::Hit;
use super::alignment::{Pair, Relation};
use super::banks::Identity;
use super::context::Context;
use super::lexicon::{Class, LEXICON};
use super::name::{Role, Token};
use super::score::Match;
use super::spelling::SAME_SOUND;
use super::verbatim::{AMBIGUOUS, SHIP_WORDS, fold};
use super::vocabulary::Uses;
use super::words::Script;
use crate::countries::country_named;
use crate::{Entry, EntryKind, TextKind};
use foldhash::HashSet;
use std::sync::LazyLock;

/// The fewest letters of an unknown word that no other word resembles by chance.
pub(super) const DISTINCTIVE_LETTERS_MIN: usize = 7;
/// The fewest letters of an unknown word that stands for a company without the company's other words.
const SHORT_NAME_LETTERS_MIN: usize = 6;
/// With one other letter, a name of this length is another name.
const ABBREVIATION_LETTERS_MAX: usize = 4;
/// Fewer unknown letters that are attached to a name are a prefix or an ending.
const ATTACHED_TEXT_LETTERS_MIN: usize = 5;
/// The least score of a word in an alphabet against a listed word without vowels, which many words resemble.
const OTHER_SCRIPT_SCORE_MIN: f32 = 0.9;

/// Payment schemes, the usual words of remittance texts, and months. The vocabulary has few words that are not English.
static PAYMENT_TERMS: LazyLock<HashSet<&str>> = LazyLock::new(|| {
    include_str!("../../data/payment-terms.txt")
        .split_whitespace()
        .collect()
});

/// A hit, with what is known about its text and its entry.
pub(super) struct Mention<'a> {
    pub hit: Hit,
    pub context: &'a Context<'a>,
    pub entry: &'a Entry,
    pub is_alias: bool,
    pub lists_bank: bool,
}

/// The only word that a text shares with a listed name.
struct SharedWord<'a> {
    listed: &'a str,
    /// The text's form of it.
    found: &'a str,
    likeness: Likeness,
    omitted: Omitted,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Likeness {
    Same,
    SameSound,
    Respelled,
    /// The text's word has further letters.
    Attached,
    /// Digits within a longer code were read as letters.
    InCode,
}

/// What else the listed name has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Omitted {
    Nothing,
    /// A legal form, an initial or a number.
    Marks,
    Words,
}

impl Mention<'_> {
    /// Limits the score of an aligned match that is no mention.
    pub fn judge_match(self, found: &Match<'_>) -> Hit {
        let is_by_chance = self.is_judged()
            && (self.is_alias_of_given_names(found)
                || has_other_known_word(found)
                || self.shares_word_by_chance(found));
        let is_other_bank = self
            .bank_identity()
            .is_some_and(|it| it.is_other_match(found, self.lists_bank));
        self.limited_if(is_by_chance || is_other_bank)
    }

    /// The same for a listed name that the text contains letter for letter. Every occurrence must be there by chance.
    pub fn judge_contained(self) -> Hit {
        let is_by_chance = self.is_judged() && {
            let listed = &*fold(&self.hit.listed_name);
            let letters = self.context.folded().split(|it: char| !it.is_alphabetic());
            let mut occurrences = letters.filter(|it| it.contains(listed)).peekable();
            listed.is_ascii()
                && occurrences.peek().is_some()
                && occurrences.all(|found| {
                    self.is_by_chance(&SharedWord {
                        listed,
                        found,
                        likeness: if found == listed {
                            Likeness::Same
                        } else {
                            Likeness::Attached
                        },
                        omitted: Omitted::Nothing,
                    })
                })
        };
        let is_other_bank = self
            .bank_identity()
            .is_some_and(|it| it.is_other_containing(self.context.text, &self.hit.listed_name));
        self.limited_if(is_by_chance || is_other_bank)
    }

    /// What is known of the listed organization, if the text may name another bank.
    fn bank_identity(&self) -> Option<Identity> {
        (self.context.kind == TextKind::Bank
            && self.hit.kind == EntryKind::Entity
            && self.hit.score > AMBIGUOUS)
            .then(|| Identity::new(self.entry))
    }

    fn is_judged(&self) -> bool {
        self.hit.score > AMBIGUOUS
            && match self.context.kind {
                TextKind::FreeText => !self.is_craft() || !self.words().any(|it| SHIP_WORDS.contains(&it)),
                TextKind::Bank => !self.lists_bank,
                _ => false,
            }
    }

    fn limited_if(mut self, is_by_chance: bool) -> Hit {
        if is_by_chance {
            self.hit.score = AMBIGUOUS;
            let reason = "The shared words are too short or too ordinary to name the party in such a text.";
            self.hit.explanation.push(reason.to_owned());
        }
        self.hit
    }

    fn is_craft(&self) -> bool {
        matches!(self.hit.kind, EntryKind::Vessel | EntryKind::Aircraft)
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.context.folded().split(' ')
    }

    fn is_alias_of_given_names(&self, found: &Match<'_>) -> bool {
        let is_given_name = |it: &Token| it.uses.has(Uses::COMMON_GIVEN_NAME);
        found.is_weak
            && self.hit.kind == EntryKind::Individual
            && found.listed.tokens.iter().all(is_given_name)
    }

    fn shares_word_by_chance(&self, found: &Match<'_>) -> bool {
        let is_particle = |pair: &&Pair| found.listed.at(pair.listed).all(|it| it.role == Role::Particle);
        let mut pairs = found.alignment.pairs.iter().filter(|it| !is_particle(it));
        let (Some(pair), None) = (pairs.next(), pairs.next()) else {
            return false;
        };
        if !pair.listed.is_power_of_two() {
            return false;
        }
        let listed = &*found.listed.first_at(pair.listed).spelling.text;
        let tokens = || found.query.at(pair.query);
        if found.listed.first_at(pair.listed).spelling.script == Script::Consonantal
            && tokens().all(|it| it.spelling.script == Script::Alphabet)
        {
            return self.hit.score < OTHER_SCRIPT_SCORE_MIN;
        }
        let letters: String = tokens().map(|it| &*it.spelling.text).collect();
        let written = fold(&tokens().map(|it| &*it.written).collect::<String>());
        let has_digit = |word: &str| word.contains(|it: char| it.is_ascii_digit());
        let is_in_code = has_digit(&written)
            && !has_digit(listed)
            && !written.contains(listed)
            && !self.words().any(|it| it == written);
        let likeness = match pair.relation {
            _ if is_in_code => Likeness::InCode,
            Relation::Spelling(0) => Likeness::Same,
            Relation::Spelling(..=SAME_SOUND) => Likeness::SameSound,
            Relation::TextAfter | Relation::TextBefore => Likeness::Attached,
            _ => Likeness::Respelled,
        };
        let omitted = match found.missing() & !found.listed.with_role(|it| it == Role::Particle) {
            0 => Omitted::Nothing,
            // People leave the word "Bank" out of a bank's name.
            missing if missing & found.listed.required == 0 || self.lists_bank => Omitted::Marks,
            _ => Omitted::Words,
        };
        self.is_by_chance(&SharedWord {
            listed,
            found: &letters,
            likeness,
            omitted,
        })
    }

    fn is_by_chance(&self, word: &SharedWord<'_>) -> bool {
        self.is_other_word(word) || self.means_something_else(word)
    }

    /// Whether the text's word only resembles or contains the listed one.
    fn is_other_word(&self, word: &SharedWord<'_>) -> bool {
        let is_distinctive = word.is_distinctive();
        match word.likeness {
            Likeness::Same => false,
            Likeness::InCode => !is_distinctive,
            Likeness::Attached => {
                (self.is_craft() || !is_distinctive) && !word.found.split(word.listed).all(is_separate_text)
            }
            Likeness::SameSound | Likeness::Respelled if is_distinctive => is_everyday(word.found),
            Likeness::SameSound | Likeness::Respelled => {
                let is_fragile =
                    word.omitted != Omitted::Nothing || word.listed.len() <= ABBREVIATION_LETTERS_MAX;
                self.is_craft()
                    || is_ordinary(word.found)
                    || word.likeness == Likeness::Respelled && is_fragile
            }
        }
    }

    /// Whether the listed word, even if the text has it, is more likely a word, a place or somebody else's name.
    fn means_something_else(&self, word: &SharedWord<'_>) -> bool {
        let (listed, uses) = (word.listed, Uses::of(word.listed));
        match (self.hit.kind, word.omitted) {
            (EntryKind::Individual, _) => {
                self.is_alias && (uses.has(Uses::GIVEN_NAME) || is_everyday(listed))
            }
            (EntryKind::Entity, Omitted::Nothing) => {
                is_everyday(listed)
                    && self.has_other_subject(word)
                    && !self.context.text.contains(&listed.to_uppercase())
            }
            (EntryKind::Entity, omitted) => {
                let is_other_bank = self.context.kind == TextKind::Bank && self.has_other_subject(word);
                is_everyday(listed)
                    || is_place(listed)
                    || uses.has(Uses::GIVEN_NAME)
                    || uses.has(Uses::COMMON_NAME)
                    || uses.has(Uses::PERSONAL_NAME) && self.follows_or_precedes_name(word)
                    || omitted == Omitted::Words && listed.len() < SHORT_NAME_LETTERS_MIN
                    || is_other_bank && !word.is_distinctive()
            }
            (_, omitted) => {
                is_ordinary(listed) && (omitted != Omitted::Nothing || self.has_other_subject(word))
            }
        }
    }

    /// Whether the text has a further word that neither introduces a name, as "Invoice" does, nor says where the party is.
    fn has_other_subject(&self, word: &SharedWord<'_>) -> bool {
        self.words().any(|it| {
            it.len() > 2
                && it != word.found
                && it.chars().all(char::is_alphabetic)
                && !matches!(LEXICON.class(it), Some(Class::Payment | Class::Particle))
                && !Uses::of(it).has(Uses::LARGE_PLACE)
        })
    }

    fn follows_or_precedes_name(&self, word: &SharedWord<'_>) -> bool {
        let is_name = |it: &str| match LEXICON.class(it) {
            Some(class) => class == Class::Title,
            None => Uses::of(it).has(Uses::GIVEN_NAME) && !is_everyday(it),
        };
        let mut neighbors = self.words().zip(self.words().skip(1));
        neighbors
            .any(|(left, right)| left == word.found && is_name(right) || right == word.found && is_name(left))
    }
}

impl SharedWord<'_> {
    fn is_distinctive(&self) -> bool {
        self.listed.len() >= DISTINCTIVE_LETTERS_MIN && !is_ordinary(self.listed)
    }
}

/// Whether the text has another known word in place of the only word of an organization that is not an everyday one.
fn has_other_known_word(found: &Match<'_>) -> bool {
    let is_proper = |pair: &&Pair| !found.listed.at(pair.listed).all(Token::is_everyday);
    let mut proper = found.alignment.pairs.iter().filter(is_proper);
    let (Some(pair), None) = (proper.next(), proper.next()) else {
        return false;
    };
    let is_common = |it: &Token| it.uses.has(Uses::COMMON) || is_everyday(&it.spelling.text);
    let is_legal_form = |it: &Token| matches!(it.role, Role::LegalForm(_));
    found.listed.is_organization
        && found.alignment.pairs.len() == 2
        && pair.query.is_power_of_two()
        && !matches!(
            pair.relation,
            Relation::Spelling(..=SAME_SOUND) | Relation::Equivalent
        )
        && is_common(found.query.first_at(pair.query))
        && !found.query.at(found.alignment.query).any(is_legal_form)
}

/// Whether the letters on one side of a name are text that lacks a space, and not the rest of a word.
pub(super) fn is_separate_text(letters: &str) -> bool {
    letters.is_empty()
        || letters.len() >= ATTACHED_TEXT_LETTERS_MIN
        || matches!(letters, "to" | "mv" | "mt")
        || letters.len() > 2
            && (Uses::of(letters).has(Uses::COMMON_WORD)
                || Uses::of(letters).has(Uses::LARGE_PLACE)
                || LEXICON.class(letters).is_some()
                || LEXICON.is_legal_form(letters))
}

fn is_everyday(word: &str) -> bool {
    Uses::of(word).has(Uses::EVERYDAY) || PAYMENT_TERMS.contains(word)
}

pub(super) fn is_place(word: &str) -> bool {
    // Shorter names of countries are codes.
    Uses::of(word).has(Uses::PLACE) || word.len() > 3 && country_named(word).is_some()
}

fn is_ordinary(word: &str) -> bool {
    Uses::of(word).has(Uses::PERSONAL_NAME) || is_everyday(word) || is_place(word)
}
