//! Recognizes a text that contains an ordinary listed name, but means something else by it.
//!
//! These rules limit the scores of both searches, and run only for a hit. Every occurrence of the name must be explained.

use super::Hit;
use super::lexicon::{Class, LEXICON};
use super::verbatim::{AMBIGUOUS, SHIP_WORDS, fold};
use super::vocabulary::Uses;
use crate::countries::country_named;
use crate::{EntryKind, TextKind};
use std::cell::OnceCell;
use std::ops::Range;

/// The most words of a country's name that are looked for, and of a company's name after its first one.
const PHRASE_WORDS_MAX: usize = 6;

/// The text that is screened.
pub(super) struct Context<'a> {
    pub text: &'a str,
    pub kind: TextKind,
    folded: OnceCell<String>,
}

/// The folded words on each side of one occurrence.
struct Surroundings<'a> {
    before: &'a [&'a str],
    after: &'a [&'a str],
}

/// Why a listed name may stand for something else.
#[derive(Clone, Copy)]
enum Doubt {
    /// A ship or an aircraft is named with one known word.
    Craft,
    /// An organization is named with one personal name.
    PersonalName,
    /// An organization's name only describes it, as "Agricultural Bank" does.
    Description,
}

impl<'a> Context<'a> {
    pub fn new(text: &'a str, kind: TextKind) -> Self {
        Self {
            text,
            kind,
            folded: OnceCell::new(),
        }
    }

    pub fn folded(&self) -> &str {
        self.folded.get_or_init(|| fold(self.text))
    }

    /// Lowers the score if the surroundings explain the hit.
    pub fn judge(&self, mut hit: Hit) -> Hit {
        if hit.score <= AMBIGUOUS || hit.kind == EntryKind::Individual {
            return hit;
        }
        let listed = fold(hit.listed_name.split(" (").next().unwrap_or_default());
        let mut name = Vec::from_iter(listed.split(' ').filter(|it| !LEXICON.is_legal_form(it)));
        let has_legal_form = name.len() < listed.split(' ').count();
        if let [word] = name[..]
            && let Some(start) = word.strip_suffix("bank").filter(|it| !it.is_empty())
        {
            name = vec![start, "bank"];
        }
        let Some(doubt) = Doubt::of(&name, hit.kind, has_legal_form) else {
            return hit;
        };
        let words = Vec::from_iter(self.folded().split(' '));
        let is_explained = |at: &Range<usize>| {
            let (before, after) = (&words[..at.start], &words[at.end..]);
            doubt.applies(&Surroundings { before, after }, &hit)
        };
        let occurrences = occurrences(&name, &words);
        let names_ship = matches!(doubt, Doubt::Craft) && words.iter().any(|it| SHIP_WORDS.contains(it));
        if !names_ship && !occurrences.is_empty() && occurrences.iter().all(is_explained) {
            hit.score = AMBIGUOUS;
            hit.explanation.push(doubt.explanation().to_owned());
        }
        hit
    }
}

/// The words that contain a name of one word, or the runs that have several words of a longer name, in any order.
fn occurrences(name: &[&str], words: &[&str]) -> Vec<Range<usize>> {
    if let [name] = name {
        let positions = (0..words.len()).filter(|at| words[*at].contains(name));
        return positions.map(|at| at..at + 1).collect();
    }
    let is_particle = |word: &str| LEXICON.class(word) == Some(Class::Particle);
    let joined = name.concat();
    // A longer run repeats the name.
    let significant_count = name.iter().filter(|it| !is_particle(it)).count().max(1);
    let shared = Vec::from_iter(
        (0..words.len())
            .filter(|at| name.contains(&words[*at]) && !is_particle(words[*at]) || words[*at] == joined),
    );
    let runs = shared.chunk_by(|left, right| words[left + 1..*right].iter().all(|it| is_particle(it)));
    runs.filter(|run| run.len() > 1 || words[run[0]] == joined)
        .flat_map(|run| run.chunks(significant_count))
        .map(|run| run[0]..run[run.len() - 1] + 1)
        .collect()
}

impl Doubt {
    fn of(name: &[&str], kind: EntryKind, has_legal_form: bool) -> Option<Self> {
        let is_descriptive =
            |word: &&str| Uses::of(word).has(Uses::EVERYDAY) || LEXICON.class(word).is_some();
        match name {
            [word] if kind != EntryKind::Entity => Uses::of(word).has(Uses::ANY).then_some(Self::Craft),
            [word] => (is_personal_name(word) && !has_legal_form).then_some(Self::PersonalName),
            [] => None,
            _ => name.iter().all(is_descriptive).then_some(Self::Description),
        }
    }

    fn applies(self, around: &Surroundings<'_>, hit: &Hit) -> bool {
        match self {
            Self::Craft => {
                around.follows_other_words()
                    || around.is_reference()
                    || around.ends_as_company()
                    || around.ends_as_person()
            }
            Self::PersonalName => {
                let neighbors = [around.before.last(), around.after.first()];
                neighbors.into_iter().flatten().any(|it| is_personal_name(it))
            }
            Self::Description => around.country().is_some_and(|country| {
                let is_other = |listed: &String| country_named(&fold(listed)).is_some_and(|it| it != country);
                !hit.countries.is_empty() && hit.countries.iter().all(is_other)
            }),
        }
    }

    fn explanation(self) -> &'static str {
        match self {
            Self::Craft => {
                "The listed name is a known word, and nothing in the text suggests a ship or an aircraft."
            }
            Self::PersonalName => "The listed name seems to be a part of a person's name.",
            Self::Description => {
                "The listed name is only a description, and the text places it in another country."
            }
        }
    }
}

impl Surroundings<'_> {
    /// Words such as "Invoice" or "for" may introduce any name.
    fn follows_other_words(&self) -> bool {
        let is_content = |word: &&str| {
            word.len() > 2
                && word.chars().all(char::is_alphabetic)
                && !matches!(LEXICON.class(word), Some(Class::Payment | Class::Particle))
        };
        self.before.iter().rev().take(PHRASE_WORDS_MAX).any(is_content)
    }

    /// Whether the name only labels a number, as in "Daniel 970745". A ship's own number has seven digits.
    fn is_reference(&self) -> bool {
        let is_number =
            |word: &str| word.len() >= 4 && word.len() != 7 && word.bytes().all(|it| it.is_ascii_digit());
        matches!((self.before, self.after), ([], [word]) | ([.., word], []) if is_number(word))
    }

    /// Whether a few more words and a legal form end the text. "c/o" starts another name.
    fn ends_as_company(&self) -> bool {
        let after = self.after;
        after.len() <= PHRASE_WORDS_MAX
            && !after.windows(2).any(|it| it == ["c", "o"])
            && after.iter().all(|it| it.chars().all(char::is_alphabetic))
            && (0..after.len()).any(|start| LEXICON.is_legal_form(&after[start..].concat()))
    }

    /// Whether the rest of the text is a family name, as in "Bella da Costa".
    fn ends_as_person(&self) -> bool {
        let is_part = |word: &&str| {
            Uses::of(word).has(Uses::PERSONAL_NAME) || LEXICON.class(word) == Some(Class::Particle)
        };
        (2..=PHRASE_WORDS_MAX).contains(&self.after.len())
            && self.after.iter().all(is_part)
            && !super::places::is_place(self.after[0], &self.after[1..].iter().copied())
    }

    /// The country in "Agricultural Bank of China", or in "China Agricultural Bank".
    fn country(&self) -> Option<&'static str> {
        let named = |words: &[&str]| match words {
            // It may be either country, so the one with listed parties is assumed.
            ["korea"] => Some("KP"),
            _ => country_named(&words.join(" ")),
        };
        let following = match self.after {
            ["of", "the", rest @ ..] | ["of" | "de" | "del" | "do" | "du" | "di", rest @ ..] => rest,
            _ => &[],
        };
        let mut lengths = (1..=following.len().min(PHRASE_WORDS_MAX)).rev();
        lengths
            .find_map(|length| named(&following[..length]))
            .or_else(|| (self.before.len() <= PHRASE_WORDS_MAX).then(|| named(self.before))?)
    }
}

fn is_personal_name(word: &str) -> bool {
    let uses = Uses::of(word);
    uses.has(Uses::PERSONAL_NAME) && !uses.has(Uses::EVERYDAY) && !uses.has(Uses::LARGE_PLACE)
}
