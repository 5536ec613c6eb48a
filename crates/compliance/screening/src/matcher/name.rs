//! Gives each word of a name a role and a weight, and lists the ways in which its words can be joined.

use super::lexicon::{Class, Frequency, LEXICON, allows_typo, is_conjunction, is_patronymic};
use super::spelling::{Joining, LETTERS_MAX, Spelling, typing_error};
use super::vocabulary::Uses;
use super::words::{Place, Script, Word};
use super::{Positions, ends, positions, range};
use smol_str::SmolStr;
use std::borrow::Cow;

/// The most tokens of a [`Name`]. A longer query is searched in overlapping parts.
pub(super) const TOKENS_MAX: usize = 48;
/// How many single letters in a row are a spaced-out word, and no longer initials.
const SPACED_LETTERS_MIN: usize = 4;
pub(super) const INITIAL_WEIGHT: f32 = 0.2;
const ROMAN_NUMERALS: &[&str] = &[
    "ii", "iii", "iv", "vi", "vii", "viii", "ix", "xii", "xiii", "xiv", "xv",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Role {
    /// A word that identifies the party.
    Word,
    /// A word such as "Bank" or "Trading".
    Generic,
    Initial,
    Number,
    Title,
    Particle,
    /// A word such as "Invoice".
    Payment,
    /// A legal form, with its row in the lexicon.
    LegalForm(u16),
}

#[derive(Clone, Debug)]
pub(super) struct Token {
    pub written: SmolStr,
    pub spelling: Spelling,
    pub role: Role,
    pub uses: Uses,
    pub is_patronymic: bool,
    /// How much a match of this token says about identity. An uncommon word has about 1.
    pub weight: f32,
    pub place: Place,
}

impl Token {
    /// Whether this is a legal form, a trade or another word that many unrelated texts have.
    pub fn is_everyday(&self) -> bool {
        self.role != Role::Word && self.role != Role::Number || self.uses.has(Uses::EVERYDAY)
    }

    pub fn is_conjunction(&self) -> bool {
        self.spelling.script == Script::Alphabet && is_conjunction(&self.spelling.text)
    }

    pub fn follows_conjunction_sign(&self) -> bool {
        matches!(self.place.delimiter, Some('&' | '+' | '/'))
    }
}

/// One token, or several tokens written as one word.
pub(super) struct Segment {
    pub positions: Positions,
    pub spelling: Spelling,
    pub joining: Joining,
}

pub(super) struct Name {
    pub tokens: Vec<Token>,
    /// The words and generic words, whose absence from the other name matters.
    pub required: Positions,
    /// The required tokens that are not generic.
    pub words: Positions,
    /// The tokens that are a conjunction, or follow its sign.
    pub conjunctions: Positions,
    pub is_organization: bool,
    /// The tokens of a person's family name, if the list tells them apart.
    pub family: Positions,
    /// Whether the last two words may both be surnames, if the list does not tell.
    pub may_have_two_surnames: bool,
}

impl Name {
    /// Takes the first [`TOKENS_MAX`] tokens.
    pub fn new(mut tokens: Vec<Token>) -> Self {
        tokens.truncate(TOKENS_MAX);
        let mut name = Self {
            tokens,
            required: 0,
            words: 0,
            conjunctions: 0,
            is_organization: false,
            family: 0,
            may_have_two_surnames: false,
        };
        name.is_organization = name.with_role(|role| matches!(role, Role::Generic | Role::LegalForm(_))) != 0;
        let is_required = |role| matches!(role, Role::Word | Role::Generic);
        if name.with_role(is_required) == 0 {
            name.tokens.iter_mut().for_each(|token| token.role = Role::Word);
        }
        name.required = name.with_role(is_required);
        name.words = name.with_role(|role| role == Role::Word);
        for (position, token) in name.tokens.iter().enumerate() {
            name.conjunctions |=
                Positions::from(token.is_conjunction() || token.follows_conjunction_sign()) << position;
        }
        name
    }

    pub fn all(&self) -> Positions {
        range(0, self.tokens.len())
    }

    pub fn with_role(&self, is_wanted: impl Fn(Role) -> bool) -> Positions {
        let wanted = self
            .tokens
            .iter()
            .enumerate()
            .filter(|(_, token)| is_wanted(token.role));
        wanted.map(|(position, _)| 1 << position).sum()
    }

    pub fn at(&self, set: Positions) -> impl Iterator<Item = &Token> {
        positions(set).map(|position| &self.tokens[position])
    }

    /// The first token of a set that is not empty.
    pub fn first_at(&self, set: Positions) -> &Token {
        &self.tokens[set.trailing_zeros() as usize]
    }

    /// Whether punctuation, a number, a word such as "Invoice" or an end of the text separates the token at `position`
    /// from the one before.
    pub fn is_delimited_at(&self, position: usize) -> bool {
        position == 0
            || position == self.tokens.len()
            || self.tokens[position].place.delimiter.is_some()
            || self.tokens[position - 1..=position]
                .iter()
                .any(|token| matches!(token.role, Role::Number | Role::Payment))
    }

    /// The tokens that are worth looking up alone.
    pub fn searchable(&self) -> Positions {
        self.with_role(|role| matches!(role, Role::Word | Role::Generic | Role::Title | Role::Payment))
    }

    pub fn single_segment(&self, position: usize) -> Segment {
        Segment {
            positions: 1 << position,
            spelling: self.tokens[position].spelling.clone(),
            joining: Joining::Single,
        }
    }

    /// Each run of up to `parts_max` tokens, and the whole name.
    pub fn joined_segments(&self, parts_max: usize) -> impl Iterator<Item = Segment> {
        let count = self.tokens.len();
        let lengths = (2..=count).filter(move |&length| length <= parts_max || length == count);
        let runs =
            lengths.flat_map(move |length| (0..=count - length).map(move |start| start..start + length));
        runs.filter_map(|run| self.join(run, Joining::Loose))
    }

    pub fn segments(&self, parts_max: usize) -> impl Iterator<Item = Segment> {
        let singles = positions(self.searchable()).map(|position| self.single_segment(position));
        singles.chain(self.joined_segments(parts_max))
    }

    /// The joined forms that skip or reorder words: the first and last word alone, and the last word first.
    pub fn reordered_segments(&self) -> Vec<Segment> {
        let &[first, last] = &positions(ends(self.required)).collect::<Vec<_>>()[..] else {
            return Vec::new();
        };
        let mut orders = vec![vec![last, first]];
        if last > first + 1 {
            orders.extend([vec![first, last], [last].into_iter().chain(first..last).collect()]);
        }
        orders
            .into_iter()
            .filter_map(|order| self.join(order.into_iter(), Joining::Exact))
            .collect()
    }

    fn join(&self, order: impl Iterator<Item = usize> + Clone, joining: Joining) -> Option<Segment> {
        let parts = || order.clone().map(|position| &self.tokens[position].spelling);
        let mut text = String::with_capacity(LETTERS_MAX);
        text.extend(parts().map(|part| &*part.text));
        let script = parts().last()?.script;
        (text.len() <= LETTERS_MAX).then(|| Segment {
            positions: order.clone().map(|position| 1 << position).sum(),
            spelling: Spelling::new(&text, script),
            joining: if parts().any(|part| part.text.len() == 1) {
                Joining::Exact
            } else {
                joining
            },
        })
    }
}

/// Classifies the words of a name.
pub(super) fn tokenize(words: &[Word]) -> Vec<Token> {
    let words = join_spaced_letters(words);
    let mut tokens = Vec::with_capacity(words.len());
    let mut position = 0;
    while position < words.len() {
        let (length, role) = match legal_form_at(&words, position) {
            Some((length, row)) => (length, Role::LegalForm(row)),
            None if starts_with_care_of(&words[position..]) => (2, Role::Payment),
            None => (
                1,
                role_of(&words[position], position == 0, position + 1 == words.len()),
            ),
        };
        let word = concatenate(&words[position..position + length], " ");
        let spelling = Spelling::new(&word.ascii, word.script);
        let uses = if word.script == Script::Alphabet {
            Uses::of(&word.ascii)
        } else {
            Uses::default()
        };
        let is_patronymic = is_patronymic(&spelling.text);
        tokens.push(Token {
            uses,
            is_patronymic,
            written: word.written,
            weight: weight_of(&spelling, role, uses, is_patronymic),
            spelling,
            role,
            place: word.place,
        });
        position += length;
    }
    tokens
}

fn concatenate(words: &[Word], separator: &str) -> Word {
    if let [word] = words {
        return word.clone();
    }
    Word {
        written: words
            .iter()
            .map(|word| word.written.as_str())
            .collect::<Vec<_>>()
            .join(separator)
            .into(),
        ascii: words.iter().map(|word| word.ascii.as_str()).collect(),
        place: Place {
            end: words[words.len() - 1].place.end,
            ..words[0].place
        },
        ..words[0]
    }
}

/// Whether the words start with "c/o", whose letters are not initials, and not with a spaced-out "c/o/r/a".
fn starts_with_care_of(words: &[Word]) -> bool {
    let follows_slash = |word: &Word| word.place.delimiter == Some('/');
    matches!(words, [first, second, rest @ ..] if first.ascii == "c" && second.ascii == "o"
        && follows_slash(second) && !(follows_slash(first) && first.place.gap == 1)
        && !rest.first().is_some_and(follows_slash))
}

/// Joins "N a m e" and "S.A.". A wider gap than the first one of a run starts the next word.
fn join_spaced_letters(mut words: &[Word]) -> Cow<'_, [Word]> {
    let is_letter = |word: &Word| {
        matches!(word.script, Script::Alphabet | Script::Consonantal)
            && word.written.chars().count() == 1
            && word.written.chars().all(char::is_alphabetic)
    };
    if !words.windows(2).any(|pair| pair.iter().all(is_letter)) {
        return words.into();
    }
    let mut joined = Vec::with_capacity(words.len());
    let mut follows_spaced_word = false;
    while !words.is_empty() {
        if starts_with_care_of(words) {
            joined.extend_from_slice(&words[..2]);
            words = &words[2..];
            follows_spaced_word = false;
            continue;
        }
        let continues = |&(position, word): &(usize, &Word)| {
            is_letter(word)
                && (position < 2 || word.place.gap <= words[1].place.gap)
                && !starts_with_care_of(&words[position..])
        };
        let length = words.iter().enumerate().take_while(continues).count().max(1);
        // In "Fund V L.P.", the numeral is not a part of the legal form.
        let is_numeral = length == 3 && !joined.is_empty() && matches!(&*words[0].ascii, "i" | "v" | "x");
        let length = if is_numeral { 1 } else { length };
        let (run, rest) = words.split_at(length);
        let word = concatenate(run, "");
        // Initials precede a name, so two letters at the start are not "SA" or "AG".
        let is_abbreviation =
            (length > 2 || length == 2 && !joined.is_empty()) && LEXICON.is_legal_form(&word.ascii);
        follows_spaced_word = length >= SPACED_LETTERS_MIN || follows_spaced_word && length > 1;
        if follows_spaced_word || is_abbreviation {
            joined.push(word);
        } else {
            joined.extend_from_slice(run);
        }
        words = rest;
    }
    joined.into()
}

/// How many of the first `words` spell a legal form. Its later parts may be dotted, as in "S.A. de C.V.".
fn words_spelling(form: &[&str], words: &[Word]) -> Option<usize> {
    let mut length = 0;
    for expected in form {
        let word = &words.get(length)?.ascii;
        let is_mistyped =
            || allows_typo(form, expected) && typing_error(expected.as_bytes(), word.as_bytes()).is_some();
        let is_dotted = |letters: &[Word]| {
            letters
                .iter()
                .map(|it| it.ascii.as_bytes())
                .eq(expected.as_bytes().chunks(1))
        };
        length += match words.get(length..length + expected.len()) {
            _ if word == expected || is_mistyped() => 1,
            Some(letters) if length > 0 && is_dotted(letters) => letters.len(),
            _ => return None,
        };
    }
    Some(length)
}

/// The number of words and the row of the legal form that starts at `position`.
fn legal_form_at(words: &[Word], position: usize) -> Option<(usize, u16)> {
    let find = |rest: &[Word]| {
        let mut candidates = LEXICON.legal_forms_near(&rest.first()?.ascii);
        candidates.find_map(|(form, row)| Some((words_spelling(form, rest)?, *row)))
    };
    let (length, row) = find(&words[position..])?;
    let (word, rest) = (&words[position], &words[position + 1..]);
    if length > 1 {
        return Some((length, row));
    }
    // Two letters are also a syllable of many personal names, so they count only where a legal form stands.
    let is_placed = word.ascii.len() > 2
        || position > 0 && (rest.is_empty() || find(rest).is_some())
        || position == 0 && matches!(&*word.ascii, "ao" | "pt");
    (is_placed && word.script == Script::Alphabet).then_some((length, row))
}

fn role_of(word: &Word, is_first: bool, is_last: bool) -> Role {
    let text = word.ascii.as_str();
    if matches!(word.script, Script::Han | Script::Hangul) {
        return Role::Word;
    }
    if text.bytes().all(|byte| byte.is_ascii_digit()) || !is_first && ROMAN_NUMERALS.contains(&text) {
        return Role::Number;
    }
    if word.written.chars().count() == 1 {
        return Role::Initial;
    }
    match LEXICON.class(text) {
        Some(Class::Particle) if !is_last => Role::Particle,
        Some(Class::Title) if word.script == Script::Alphabet => Role::Title,
        Some(Class::Payment) if word.script == Script::Alphabet => Role::Payment,
        Some(Class::Generic) => Role::Generic,
        _ => Role::Word,
    }
}

fn weight_of(spelling: &Spelling, role: Role, uses: Uses, is_patronymic: bool) -> f32 {
    let length = spelling.text.len();
    match role {
        Role::Particle => 0.1,
        Role::Initial => INITIAL_WEIGHT,
        Role::LegalForm(_) => 0.2,
        Role::Number if length >= 4 => 0.8,
        Role::Number | Role::Title | Role::Payment => 0.3,
        Role::Generic => 0.4,
        Role::Word if LEXICON.class(&spelling.text) == Some(Class::Prefix) => 0.25,
        Role::Word if matches!(spelling.script, Script::Han | Script::Hangul) => 0.5,
        Role::Word if is_patronymic => 0.7,
        Role::Word => match (LEXICON.frequency(spelling), length) {
            (Frequency::VeryCommon, _) => 0.45,
            (_, ..=3) => 0.5,
            (Frequency::Common, _) => 0.6,
            _ if uses.has(Uses::COMMON_WORD) => 0.7,
            (_, 4) => 0.7,
            (_, 5..=6) => 1.0,
            _ => 1.2,
        },
    }
}
