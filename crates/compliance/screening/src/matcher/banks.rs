//! Tells a listed name from another bank's name that is built from the same words.
//!
//! A bank's field holds its whole name, perhaps with a legal form, a branch or a place. If it shares only ordinary words with a listed
//! name, a word of its own makes it another bank. Anybody can put a word before a whole listed name, so that is not enough.

use super::alignment::Relation;
use super::lexicon::LEXICON;
use super::mention::{is_place, is_separate_text};
use super::name::{Name, Role, TOKENS_MAX, Token, tokenize};
use super::score::{Match, Order};
use super::spelling::typing_error;
use super::verbatim::fold;
use super::vocabulary::Uses;
use super::words::{Script, readings};
use super::{Positions, positions, range, span};
use crate::Entry;
use crate::countries::country_named;

/// A word of this length is also a syllable or a preposition, as "EN" is in "Banken".
const SYLLABLE_LETTERS_MAX: usize = 2;
/// A word of this length may be a part of another bank's name, as "Sina" is of "Sinarmas".
const FRAGMENT_LETTERS_MAX: usize = 4;
const ACRONYM_LETTERS: usize = 3;
/// How many letters an adjective shares with its country's name.
const COUNTRY_STEM_LETTERS: usize = 4;
/// No other bank's name contains all of a listed name of this many words.
const LONG_NAME_WORDS_MIN: u32 = 4;
/// The fewest everyday words that make another phrase of the name which follows them, as in "Brand New Day Bank".
const PHRASE_WORDS_MIN: usize = 2;

/// Words that say what kind of company a bank is.
#[rustfmt::skip]
const FORM_WORDS: &[&str] = &[
    "ad", "akb", "aktsionerne", "aktsionerniy", "aktsionerny", "aktsionernyi", "aktsionernyy", "banca", "banco", "bank", "banka", "banque", "cb",
    "closed", "commercial", "joint", "jsb", "jscb", "kb", "kommercheski", "kommercheskiy", "kommerchesky", "open", "private", "public",
    "publichne", "stock", "tovaristvo", "tovarystvo",
];
/// Words that separate a bank's name from its branch or from a label.
#[rustfmt::skip]
const SEPARATORS: &[&str] = &[
    "agent", "at", "bic", "br", "branch", "correspondent", "filial", "filiale", "formerly", "head", "intermediary", "name", "office",
    "representative", "subsidiary", "succursale", "sucursal", "swift", "through",
];
/// Frequent words of banks' names that the vocabulary lacks.
#[rustfmt::skip]
const BANKING_WORDS: &[&str] = &[
    "agricultural", "comercial", "comercio", "cooperative", "credito", "internacional", "islamic", "nacional", "postbank", "saving", "savings",
];

/// The words of a listed organization's names and countries.
pub(super) struct Identity {
    words: Vec<String>,
    country_stems: Vec<String>,
}

/// What a text shares with one listed name.
struct Overlap<'a> {
    query: &'a Name,
    /// The query's tokens that are shared.
    shared: Positions,
    /// The listed tokens that are shared.
    listed: Vec<&'a Token>,
    lacks_word: bool,
    /// Whether the text has the listed name as its bearer would write it.
    is_intact: bool,
    /// Whether a shared word is only a part of the text's word.
    is_fragment: bool,
}

impl Identity {
    pub fn new(entry: &Entry) -> Self {
        let words_of = |text: &str| Vec::from_iter(fold(text).split(' ').map(str::to_owned));
        let countries = entry.details.countries.iter().flat_map(|it| words_of(it));
        Self {
            words: entry.names.iter().flat_map(|it| words_of(&it.text)).collect(),
            country_stems: countries
                .filter_map(|it| it.get(..COUNTRY_STEM_LETTERS).map(str::to_owned))
                .collect(),
        }
    }

    /// Whether an aligned match is a part of another bank's name.
    pub fn is_other_match(&self, found: &Match<'_>, lists_bank: bool) -> bool {
        let (query, listed) = (found.query, found.listed);
        let (mut lacked, mut is_fragment) = (listed.all() & !found.alignment.listed, false);
        for pair in &found.alignment.pairs {
            let letters =
                |name: &Name, set| -> String { name.at(set).map(|it| &*it.spelling.text).collect() };
            let (whole, part) = (letters(query, pair.query), letters(listed, pair.listed));
            let attached = whole.len().saturating_sub(part.len());
            is_fragment |= match pair.relation {
                Relation::TextBefore => self.continues_word(&whole[..attached], ""),
                Relation::TextAfter => self.continues_word("", &whole[whole.len() - attached..]),
                _ => false,
            };
            // Other spacing makes a syllable of almost any text.
            if pair.query.count_ones() != pair.listed.count_ones() {
                let syllables = positions(pair.listed).filter(|&at| is_syllable(&listed.tokens[at]));
                lacked |= syllables.fold(0, |set: Positions, at| set | 1 << at);
            }
        }
        // "Bank Day" and "Day Bank" are the same name in two languages.
        let is_in_order = listed.required.count_ones() <= 2 || found.order() == Order::Same;
        lacks_own_word(found)
            || self.is_other_bank(&Overlap {
                query,
                shared: found.alignment.query,
                listed: listed.at(found.alignment.listed).collect(),
                lacks_word: listed.at(lacked & listed.required).any(|it| !is_form(it)),
                is_intact: lists_bank && is_in_order && lacked & listed.required == 0,
                is_fragment,
            })
    }

    /// The same for a name that the text contains letter for letter. Every occurrence must be explained.
    pub fn is_other_containing(&self, text: &str, listed: &str) -> bool {
        let [query, listed] = [text, listed].map(|it| Name::new(tokenize(&readings(it)[0].1)));
        let letters = |name: &Name| -> String { name.tokens.iter().map(|it| &*it.spelling.text).collect() };
        let (whole, part) = (letters(&query), letters(&listed));
        if query.tokens.len() == TOKENS_MAX || part.is_empty() || !whole.contains(&part) {
            return false;
        }
        let mut starts = vec![0];
        for token in &query.tokens {
            starts.push(starts[starts.len() - 1] + token.spelling.text.len());
        }
        whole.match_indices(&part).all(|(start, _)| {
            let end = start + part.len();
            let first = starts.partition_point(|&it| it <= start) - 1;
            let next = starts.partition_point(|&it| it < end);
            self.is_other_bank(&Overlap {
                query: &query,
                shared: range(first, next),
                listed: listed.tokens.iter().collect(),
                lacks_word: false,
                is_intact: true,
                is_fragment: self.continues_word(&whole[starts[first]..start], &whole[end..starts[next]]),
            })
        })
    }

    fn is_other_bank(&self, overlap: &Overlap<'_>) -> bool {
        let Overlap { query, shared, .. } = *overlap;
        let is_weak = |it: &&Token| {
            self.is_ordinary(it) || overlap.is_fragment && it.spelling.text.len() <= FRAGMENT_LETTERS_MAX
        };
        let is_long = (shared & query.required).count_ones() >= LONG_NAME_WORDS_MIN;
        if shared == 0 || !overlap.listed.iter().all(is_weak) || is_long && !overlap.lacks_word {
            return false;
        }
        let is_unbroken = |&at: &usize| !SEPARATORS.contains(&&*query.tokens[at].spelling.text);
        let before = (0..shared.trailing_zeros() as usize).rev();
        let before = before.take_while(|at| !query.is_delimited_at(at + 1) && is_unbroken(at));
        let before = before.map(|at| &query.tokens[at]);
        let mut within = query.at(span(shared) & !shared);
        let after = shared.ilog2() as usize + 1..query.tokens.len();
        if !overlap.lacks_word {
            // Any branch may follow a whole name, and a place may also precede it.
            let is_rival =
                |it: &Token| self.is_own_word(it) && (it.is_everyday() || !is_place(&it.spelling.text));
            let rivals: Vec<&Token> = before.filter(|it| is_rival(it)).collect();
            let is_preceded = if overlap.is_intact {
                rivals.len() >= PHRASE_WORDS_MIN && rivals.iter().all(|it| it.is_everyday())
            } else {
                !rivals.is_empty()
            };
            let is_continued = matches!(&query.tokens[after], [link, next, ..]
                if matches!(&*link.spelling.text, "de" | "of") && link.place.delimiter.is_none()
                    && self.is_ordinary(next) && self.is_own_word(next) && !is_place(&next.spelling.text));
            return overlap.is_fragment || is_continued || is_preceded || within.any(is_rival);
        }
        let is_branch = !after.clone().all(|at| is_unbroken(&at));
        let is_town = |it: &&Token| it.uses.has(Uses::PLACE) && country_named(&it.spelling.text).is_none();
        let trailing = after
            .take_while(|&at| !is_branch && query.tokens[at].place.delimiter != Some(','))
            .map(|at| &query.tokens[at])
            .filter(|it| !is_town(it));
        overlap.is_fragment
            || before
                .chain(within)
                .chain(trailing)
                .any(|it| self.is_own_word(it))
    }

    fn is_ordinary(&self, token: &Token) -> bool {
        let word = &*token.spelling.text;
        (token.is_everyday() || is_form(token) || is_syllable(token) || BANKING_WORDS.contains(&word))
            && country_named(word).is_none()
            && !self.is_own_country(word)
    }

    /// Whether a word of the text names something that the entry does not.
    fn is_own_word(&self, token: &Token) -> bool {
        matches!(token.role, Role::Word | Role::Generic)
            && token.spelling.script == Script::Alphabet
            && !self.explains(&token.spelling.text)
    }

    /// Whether the letters that are attached to a listed name make another word of it.
    fn continues_word(&self, before: &str, after: &str) -> bool {
        let is_unexplained = |it: &str| it.len() > SYLLABLE_LETTERS_MAX && !self.explains(it);
        is_unexplained(before) && !is_place(before) && LEXICON.class(before).is_none()
            || is_unexplained(after) && !is_separate_text(after)
    }

    /// Whether a word is a legal form, or belongs to the entry, even if it is mistyped or cut short.
    fn explains(&self, word: &str) -> bool {
        let resembles = |listed: &String| {
            listed.starts_with(word) || typing_error(word.as_bytes(), listed.as_bytes()).is_some()
        };
        FORM_WORDS.contains(&word)
            || LEXICON.is_legal_form(word)
            || self.is_own_country(word)
            || self.words.iter().any(resembles)
    }

    fn is_own_country(&self, word: &str) -> bool {
        self.country_stems.iter().any(|it| word.starts_with(it))
    }
}

/// Whether the text has only the legal form and the place of a name such as "ABC Bank (Georgia)".
///
/// The score charges little for a missing acronym, and less for a word that elsewhere is a title or a label of payments.
fn lacks_own_word(found: &Match<'_>) -> bool {
    let is_absent = |listed: &Token| {
        let own = &*listed.spelling.text;
        let resembles = |it: &Token| {
            let word = &*it.spelling.text;
            word.contains(own)
                || own.starts_with(word)
                || typing_error(word.as_bytes(), own.as_bytes()).is_some()
        };
        let is_cheap = match listed.role {
            Role::Word => own.len() == ACRONYM_LETTERS && !listed.is_everyday() && !is_form(listed),
            Role::Payment | Role::Title => own.len() > SYLLABLE_LETTERS_MAX,
            _ => false,
        };
        is_cheap && !found.query.tokens.iter().any(resembles)
    };
    // In the Balkans, a company's seat follows the legal form "a.d.", and has its local spelling.
    let seat = match &found.listed.tokens[..] {
        [.., form, _] if form.spelling.text == "ad" => 1 << (found.listed.tokens.len() - 1),
        _ => 0,
    };
    let mut shared = found
        .listed
        .at(found.alignment.listed & found.listed.required & !seat);
    found.listed.at(found.missing()).any(is_absent)
        && shared.all(|it| is_form(it) || is_place(&it.spelling.text))
}

fn is_form(token: &Token) -> bool {
    FORM_WORDS.contains(&&*token.spelling.text)
}

fn is_syllable(token: &Token) -> bool {
    token.spelling.script == Script::Alphabet && token.spelling.text.len() <= SYLLABLE_LETTERS_MAX
}
