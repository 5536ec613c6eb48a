//! Finds the listed names that a text contains letter for letter.
//!
//! This is a substring search, so no surrounding word can hide a distinctive name. The surroundings matter only for a short
//! name, which may lie inside another word, and for a ship that is named like a person or a thing.

use super::bloom::BloomFilter;
use super::lexicon::{Class, Frequency, LEXICON};
use super::spelling::Spelling;
use super::vocabulary::Uses;
use super::words::{Script, is_alphanumeric, is_ignored, is_normalized, script_of};
use crate::EntryKind;
use any_ascii::any_ascii_char;
use foldhash::HashMap;
use smol_str::SmolStr;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// The score of a name that may be there by chance, such as the ship Anna in "Anna Schmidt".
pub(super) const AMBIGUOUS: f32 = 0.79;
/// The same for a name inside a longer word, such as Anna in "Hannah".
const AMBIGUOUS_ATTACHED: f32 = 0.71;
/// The fewest letters that rule out chance, by the number of attached ends.
const ONE_WORD_LETTERS_MIN: [usize; 3] = [5, 6, 7];
const SEVERAL_WORDS_LETTERS_MIN: [usize; 3] = [3, 5, 6];
/// Fewer letters that are attached to a short name are no text of their own, but make it another word.
const ATTACHED_LETTERS_MIN: usize = 3;
const SHORT_BYTES_MAX: usize = 6;
/// A name of this length is not there by chance, even if one of its ends lies inside a known word.
const LONG_BYTES_MIN: usize = 14;
pub(super) const SHIP_WORDS: [&str; 11] = [
    "aircraft", "bunker", "charter", "freight", "imo", "mt", "mv", "ship", "tanker", "vessel", "voyage",
];
/// How many letters a Chinese or Korean syllable counts as.
const SYLLABLE_LETTERS: usize = 2;
/// Of the names that start at one place, those of at least this length are reported first.
const PREFERRED_BYTES_MIN: usize = 7;

struct Pattern<T> {
    folded: SmolStr,
    /// Its place in the order in which names were added.
    number: u32,
    /// By the number of attached ends.
    scores: [f32; 3],
    /// Whether it is a ship or an aircraft whose name is one known word.
    is_namesake: bool,
    id: T,
}

impl<T> Pattern<T> {
    /// The highest score that the surroundings of an occurrence allow.
    fn score_at(&self, text: &str, start: usize) -> f32 {
        let (before, after) = (&text[..start], &text[start + self.folded.len()..]);
        let is_letter = |it: char| it.is_ascii_alphabetic();
        let (first, end) = (
            before.trim_end_matches(is_letter).len(),
            text.len() - after.trim_start_matches(is_letter).len(),
        );
        let words = &text[first..end];
        let sides = [
            (start - first, words.split(' ').next()),
            (end + after.len() - text.len(), words.rsplit(' ').next()),
        ];
        let cuts_word = |(attached, word): (usize, Option<&str>)| {
            attached > 0
                && (word.is_some_and(|it| Uses::of(it).has(Uses::ANY))
                    || attached < ATTACHED_LETTERS_MIN && self.folded.len() <= SHORT_BYTES_MAX)
        };
        if self.folded.len() < LONG_BYTES_MIN && sides.into_iter().any(cuts_word) {
            return AMBIGUOUS_ATTACHED;
        }
        let neighbors = [
            text[..first].split_whitespace().next_back(),
            text[end..].split_whitespace().next(),
        ];
        if self.is_namesake
            && neighbors
                .into_iter()
                .flatten()
                .any(|it| self.is_continued_by(it, text))
        {
            AMBIGUOUS
        } else {
            1.0
        }
    }

    /// Whether a ship's name and the word beside it read as a person, a company or a phrase.
    fn is_continued_by(&self, word: &str, text: &str) -> bool {
        let (own, other) = (
            only_word(&self.folded).map(Uses::of).unwrap_or_default(),
            Uses::of(word),
        );
        let is_legal_form = |word: &str| LEXICON.is_legal_form(word);
        match LEXICON.class(word) {
            _ if SHIP_WORDS.contains(&word) || other.has(Uses::LARGE_PLACE) => false,
            Some(Class::Payment | Class::Particle) => false,
            Some(_) => true,
            None if other.has(Uses::PERSONAL_NAME) || is_legal_form(word) => true,
            None if other.has(Uses::ANY) => {
                !own.has(Uses::PERSONAL_NAME) || text.rsplit(' ').next().is_some_and(is_legal_form)
            }
            // An unknown word may be the surname that follows a given name.
            None => own.has(Uses::GIVEN_NAME) && word.chars().all(char::is_alphabetic),
        }
    }
}

/// One occurrence of a listed name.
pub(super) struct Contained<T> {
    pub id: T,
    pub score: f32,
    is_attached: bool,
}

impl<T> Contained<T> {
    pub fn explanation(&self) -> Vec<String> {
        let mut sentences = vec!["The text contains the listed name letter for letter.".to_owned()];
        if self.is_attached {
            sentences.push("Other letters or digits are attached to it.".to_owned());
        }
        if self.score < 1.0 {
            sentences.push("The listed name is short or ordinary, so it may be there by chance.".to_owned());
        }
        sentences
    }
}

pub(super) struct VerbatimNames<T> {
    by_head: HashMap<u64, Vec<Pattern<T>>>,
    /// The longest of each name's [`heads`].
    heads: BloomFilter,
    count: u32,
}

impl<T: Copy> VerbatimNames<T> {
    pub fn with_capacity(names: usize) -> Self {
        Self {
            by_head: HashMap::default(),
            heads: BloomFilter::with_capacity(names),
            count: 0,
        }
    }

    pub fn add(&mut self, name: &str, kind: EntryKind, id: T) {
        let folded = fold(name);
        let Some(head) = heads(folded.as_bytes()).last() else {
            return;
        };
        self.heads.insert(head);
        self.count += 1;
        self.by_head.entry(head).or_default().push(Pattern {
            number: self.count,
            scores: scores(&folded),
            is_namesake: matches!(kind, EntryKind::Vessel | EntryKind::Aircraft)
                && only_word(&folded).is_some_and(|it| Uses::of(it).has(Uses::ANY)),
            folded: folded.into(),
            id,
        });
    }

    /// An occurrence that scores below `threshold` may be left out.
    pub fn find(&self, text: &str, threshold: f32) -> Vec<Contained<T>> {
        let (text, mut found) = (fold(text), Vec::new());
        let is_letter = |byte: Option<&u8>| usize::from(byte.is_some_and(|it| *it != b' '));
        for start in 0..text.len() {
            let (before, rest) = text.as_bytes().split_at(start);
            if !heads(rest).fold(false, |is_known, it| is_known | self.heads.may_contain(it)) {
                continue;
            }
            let patterns = heads(rest)
                .filter(|it| self.heads.may_contain(*it))
                .filter_map(|it| self.by_head.get(&it));
            let mut here = Vec::new();
            for pattern in patterns.flatten() {
                let attached_ends = is_letter(before.last()) + is_letter(rest.get(pattern.folded.len()));
                let is_too_weak = pattern.scores[attached_ends] < threshold;
                if !is_too_weak && rest.starts_with(pattern.folded.as_bytes()) {
                    here.push((pattern, attached_ends));
                }
            }
            here.sort_by_key(|(it, _)| (it.folded.len() < PREFERRED_BYTES_MIN, it.number));
            found.extend(here.into_iter().map(|(pattern, attached_ends)| Contained {
                id: pattern.id,
                score: pattern.scores[attached_ends].min(pattern.score_at(&text, start)),
                is_attached: attached_ends > 0,
            }));
        }
        found
    }
}

/// The first two to eight bytes.
fn heads(text: &[u8]) -> impl Iterator<Item = u64> {
    let append = |key: &mut u64, byte: &u8| {
        *key = *key << 8 | u64::from(*byte);
        Some(*key)
    };
    text.iter().take(8).scan(0, append).skip(1)
}

/// A name's only word of more than two letters. "Anna S" is as much a part of "Anna Schmidt" as "Anna" is.
fn only_word(folded: &str) -> Option<&str> {
    let mut words = folded.split(' ').filter(|word| word.len() > 2);
    words.next().filter(|_| words.next().is_none())
}

/// Whether a folded word is a number, or a common name, place or everyday word.
fn is_ordinary(word: &str) -> bool {
    word.is_ascii()
        && (Uses::of(word).has(Uses::COMMON)
            || word.bytes().all(|it| it.is_ascii_digit())
            || LEXICON.class(word).is_some()
            || LEXICON.frequency(&Spelling::new(word, Script::Alphabet)) == Frequency::VeryCommon)
}

fn scores(folded: &str) -> [f32; 3] {
    let letters_of = |character| match script_of(character) {
        Script::Han | Script::Hangul => SYLLABLE_LETTERS,
        Script::Alphabet | Script::Consonantal => usize::from(character != ' '),
    };
    let letters: usize = folded.chars().map(letters_of).sum();
    let is_ordinary = only_word(folded).is_some_and(is_ordinary);
    std::array::from_fn(|attached_ends| {
        let is_certain = if folded.contains(' ') {
            letters >= SEVERAL_WORDS_LETTERS_MIN[attached_ends] && (attached_ends == 0 || !is_ordinary)
        } else {
            letters >= ONE_WORD_LETTERS_MIN[attached_ends] && !is_ordinary
        };
        match attached_ends {
            _ if is_certain => 1.0,
            0 => AMBIGUOUS,
            _ => AMBIGUOUS_ATTACHED,
        }
    })
}

/// Lower-case words with one space between them. Each character is folded alone, so containment is preserved.
/// Scripts that lose much in transliteration keep their letters.
pub(crate) fn fold(text: &str) -> String {
    let mut folded = String::with_capacity(text.len());
    let mut push = |character: char| {
        if character.is_ascii_alphanumeric() {
            folded.push(character);
        } else if !is_alphanumeric(character) {
            if !folded.is_empty() && !folded.ends_with(' ') {
                folded.push(' ');
            }
        } else if script_of(character) == Script::Alphabet {
            folded.extend(
                any_ascii_char(character)
                    .chars()
                    .filter(char::is_ascii_alphanumeric),
            );
        } else {
            folded.push(character);
        }
    };
    for character in text.chars().filter(|&it| !is_ignored(it)) {
        match is_normalized(character) {
            true => push(character),
            false => std::iter::once(character)
                .nfkc()
                .filter(|&it| !is_combining_mark(it))
                .for_each(&mut push),
        }
    }
    folded.truncate(folded.trim_end().len());
    folded.make_ascii_lowercase();
    folded
}
