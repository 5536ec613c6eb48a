//! Splits a name into words in lower-case ASCII, and undoes the common ways of disguising it.

use super::places::detach_places;
use any_ascii::any_ascii_char;
use smol_str::{SmolStr, StrExt};
use std::borrow::Cow;
use std::ops::RangeInclusive;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// How much of a word's sound its original script records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Script {
    Alphabet,
    /// Short vowels are not written, as in Arabic and Hebrew, or are lost in transliteration, as in Devanagari.
    Consonantal,
    /// A Chinese character, read in Mandarin.
    Han,
    /// A Korean syllable.
    Hangul,
}

/// One way to read a name. A name is matched in each reading that applies to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reading {
    Plain,
    /// Cyrillic or Greek words that look like Latin words are read as those.
    Lookalike,
    /// Hangul is romanized as in North Korea and in most personal names.
    Korean,
    /// The text is read from its end.
    Reversed,
    /// Words that run together are read apart: see [`separate`] and [`detach_places`].
    Separated,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Word {
    /// The word as written, for explanations.
    pub written: SmolStr,
    pub ascii: SmolStr,
    pub script: Script,
    pub place: Place,
}

/// Where a word stands in its text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Place {
    /// The offsets of the word, in visible characters.
    pub start: usize,
    pub end: usize,
    /// The number of separators before the word.
    pub gap: usize,
    /// The last of those separators that can delimit a name.
    pub delimiter: Option<char>,
}

const GREEK_AND_CYRILLIC: RangeInclusive<char> = '\u{370}'..='\u{52f}';
const HANGUL: RangeInclusive<char> = '\u{ac00}'..='\u{d7a3}';

/// The fewest characters of a UUID, a hash or a similar code.
const CODE_CHARS_MIN: usize = 12;
const UUID_SHAPE: &str = "00000000-0000-0000-0000-000000000000";

const LOOKALIKES: [(&str, &str); 3] = [
    ("АВЕКМНОРСТУХІЈЅԚԜҮҺӀ", "ABEKMHOPCTYXIJSQWYHI"),
    ("аеорсухіјѕԁһԛԝӏүкмтнвпгь", "aeopcyxijsdhqwlykmthbnrb"),
    ("ΑΒΕΖΗΙΚΜΝΟΡΤΥΧαικνορυτχε", "ABEZHIKMNOPTYXaikvoputxe"),
];

const CONSONANTAL_LETTERS: &[(&str, &str)] = &[
    ("اٱعةאע", "a"),
    ("بב", "b"),
    ("پפ", "p"),
    ("تٹټطטת", "t"),
    ("ث", "th"),
    ("ج", "j"),
    ("چ", "ch"),
    ("حهھہەה", "h"),
    ("خחך", "kh"),
    ("دڈډضד", "d"),
    ("ذ", "dh"),
    ("رڑړר", "r"),
    ("زظז", "z"),
    ("ژ", "zh"),
    ("سصס", "s"),
    ("شש", "sh"),
    ("غ", "gh"),
    ("فף", "f"),
    ("ق", "q"),
    ("كکכק", "k"),
    ("گګג", "g"),
    ("وו", "w"),
    ("يیىےېי", "y"),
    ("צץ", "ts"),
    ("ء", ""),
];

/// Replaces the letters of each long hexadecimal code with zeros, because they often spell a short name.
pub(super) fn without_codes(text: &str) -> Cow<'_, str> {
    let (mut result, mut start) = (Cow::Borrowed(text), 0);
    for run in text.as_bytes().split(|it| !it.is_ascii_hexdigit() && *it != b'-') {
        let end = start + run.len();
        let is_code = run.len() >= CODE_CHARS_MIN
            && run
                .chunk_by(|left, right| left.is_ascii_alphabetic() == right.is_ascii_alphabetic())
                .count()
                > 3
            && !text[..start].ends_with(is_alphabetic)
            && !text[end..].starts_with(is_alphabetic);
        if is_code {
            let digits = text[start..end].replace(is_alphabetic, "0");
            result.to_mut().replace_range(start..end, &digits);
        }
        start = end + 1;
    }
    result
}

/// Replaces each UUID with zeros, even if a hyphen joins it to a word such as "PAY".
pub(super) fn without_uuids(text: &str) -> Cow<'_, str> {
    let mut result = Cow::Borrowed(text);
    for (start, window) in text.as_bytes().windows(UUID_SHAPE.len()).enumerate() {
        let end = start + window.len();
        let is_uuid = window
            .iter()
            .zip(UUID_SHAPE.bytes())
            .all(|(it, shape)| match shape {
                b'-' => *it == shape,
                _ => it.is_ascii_hexdigit(),
            });
        if is_uuid && !text[..start].ends_with(is_alphabetic) && !text[end..].starts_with(is_alphabetic) {
            result.to_mut().replace_range(start..end, UUID_SHAPE);
        }
    }
    result
}

/// The words of each distinct reading of `text`, with the plain reading first.
pub(super) fn readings(text: &str) -> Vec<(Reading, Vec<Word>)> {
    let written = split(text);
    let read = |reading, written: &[(String, Place)]| {
        let mut words = Vec::with_capacity(written.len());
        for (word, place) in written {
            transliterate(word, *place, reading, &mut words);
        }
        (reading, words)
    };
    let mut readings = vec![read(Reading::Plain, &written)];
    for (reading, letters) in [
        (Reading::Lookalike, GREEK_AND_CYRILLIC),
        (Reading::Korean, HANGUL),
    ] {
        if !text.is_ascii()
            && written
                .iter()
                .any(|(word, _)| word.contains(|it| letters.contains(&it)))
        {
            let other = read(reading, &written);
            if other.1 != readings[0].1 {
                readings.push(other);
            }
        }
    }
    let is_reversed = |word: &str| word.starts_with(char::is_lowercase) && word.ends_with(char::is_uppercase);
    if !text.is_ascii() && text.contains('\u{202e}') || written.iter().any(|(word, _)| is_reversed(word)) {
        readings.push(read(
            Reading::Reversed,
            &split(&text.chars().rev().collect::<String>()),
        ));
    }
    readings.extend(separate(text).map(|text| read(Reading::Separated, &split(&text))));
    readings.extend(detach_places(&readings[0].1).map(|words| (Reading::Separated, words)));
    readings
}

/// Inserts a space where digits or a change of case show that words run together, as in "INV7Ann SmithLeeds".
/// Returns `None` if none do. "McLeod", "GmbH" and "SW1A" stay whole, so that few texts are searched twice.
pub(crate) fn separate(text: &str) -> Option<String> {
    let has_one_case = |word: &str| {
        word.bytes().all(|it| it.is_ascii_uppercase() || it == b'.')
            || word == "GmbH"
            || word
                .chars()
                .skip(1)
                .all(|it| it.is_ascii_lowercase() || matches!(it, 'à'..='ÿ'))
    };
    if !text.contains(char::is_numeric) && text.split(' ').all(has_one_case) {
        return None;
    }
    let mut characters = Vec::with_capacity(text.len());
    characters.extend(text.chars().filter(|&it| !is_ignored(it)));
    let starts_word = |position: usize| match characters.split_at(position) {
        ([.., digit], [first, second, rest @ ..]) if digit.is_numeric() => {
            first.is_uppercase() && second.is_lowercase()
                || [first, second, rest.first().unwrap_or(&' ')]
                    .iter()
                    .all(|it| it.is_alphabetic())
        }
        ([.., 'M', 'c'], _) | ([.., 'G' | ' ', 'm', 'b'], ['H', ..]) | ([.., 'S', 'p'], ['A', ..]) => false,
        ([.., before, last], [next, rest @ ..]) if is_alphabetic(*before) && is_alphabetic(*last) => {
            let is_long = position > 2 && is_alphabetic(characters[position - 3]);
            next.is_numeric() && (is_long || last.is_lowercase())
                || next.is_uppercase()
                    && (last.is_lowercase() || rest.first().is_some_and(|it| it.is_lowercase()))
        }
        _ => false,
    };
    (0..characters.len()).any(starts_word).then(|| {
        let spaced = |position| {
            starts_word(position)
                .then_some(' ')
                .into_iter()
                .chain([characters[position]])
        };
        (0..characters.len()).flat_map(spaced).collect()
    })
}

/// Splits at separators and around each Chinese or Korean syllable. Returns each word with its place.
fn split(text: &str) -> Vec<(String, Place)> {
    let visible = text.chars().filter(|&character| !is_ignored(character));
    let mut characters = Vec::with_capacity(text.len());
    match text.chars().all(is_normalized) {
        true => characters.extend(visible),
        false => characters.extend(visible.nfkc().filter(|&character| !is_ignored(character))),
    }
    let mut words: Vec<(String, Place)> = Vec::new();
    let (mut next, mut is_open) = (Place::default(), false);
    for (position, &character) in characters.iter().enumerate() {
        let precedes_letter = || {
            characters
                .get(position + 1)
                .is_some_and(|next| next.is_alphabetic())
        };
        let is_part = is_alphanumeric(character)
            || is_open && is_combining_mark(character)
            || matches!(character, '@' | '$') && precedes_letter()
            || matches!(character, '!' | '?' | '*' | '\u{fffd}') && is_open && precedes_letter();
        let is_syllable = matches!(script_of(character), Script::Han | Script::Hangul);
        match words.last_mut() {
            _ if !is_part => {
                next.gap += 1;
                if !matches!(character, ' ' | '.' | '-') || character == '-' && !is_open {
                    next.delimiter = Some(character);
                }
            }
            Some((word, place)) if is_open && !is_syllable => {
                word.push(character);
                place.end += 1;
            }
            _ => {
                (next.start, next.end) = (position, position + 1);
                let mut word = String::with_capacity(16);
                word.push(character);
                words.push((word, std::mem::take(&mut next)));
            }
        }
        is_open = is_part && !is_syllable;
    }
    words
}

/// Whether a character is one of the usual letters of a widely used script. Unicode's tables are slow to search.
fn is_common_letter(character: char) -> bool {
    matches!(character, 'À'..='Ö' | 'Ø'..='ö' | 'ø'..='ı' | 'Ł'..='ň' | 'Ō'..='ž' | 'ά'..='ώ' | 'Ѐ'..='џ' | '\u{5d0}'..='\u{5ea}'
        | '\u{621}'..='\u{64a}' | '\u{4e00}'..='\u{9fff}' | '\u{ac00}'..='\u{d7a3}')
}

/// Normalization does not change a text of these characters.
pub(super) fn is_normalized(character: char) -> bool {
    character.is_ascii() || is_common_letter(character)
}

pub(crate) fn is_alphabetic(character: char) -> bool {
    character.is_ascii_alphabetic()
        || !character.is_ascii() && (is_common_letter(character) || character.is_alphabetic())
}

pub(crate) fn is_alphanumeric(character: char) -> bool {
    is_alphabetic(character) || character.is_numeric()
}

/// Apostrophes and invisible characters, which neither belong to a word nor end it.
pub(super) fn is_ignored(character: char) -> bool {
    if character.is_ascii_alphanumeric() {
        return false;
    }
    matches!(character,
        '\'' | '`' | '´' | '‘' | '’' | '′' | '׳' | '\u{2b9}'..='\u{2bf}' | '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{640}'
        | '\u{115f}' | '\u{1160}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ffa0}'
        | '\u{fff9}'..='\u{fffb}' | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}')
        || character.is_control() && !character.is_whitespace()
}

pub(super) fn script_of(character: char) -> Script {
    match character {
        '\u{590}'..='\u{8ff}' | '\u{900}'..='\u{eff}' => Script::Consonantal,
        '\u{3400}'..='\u{9fff}' | '\u{20000}'..='\u{323af}' => Script::Han,
        _ if HANGUL.contains(&character) => Script::Hangul,
        _ => Script::Alphabet,
    }
}

fn transliterate(written: &str, place: Place, reading: Reading, words: &mut Vec<Word>) {
    let script = written.chars().next().map_or(Script::Alphabet, script_of);
    let attached = Place {
        gap: 0,
        delimiter: None,
        ..place
    };
    let mut push = |written: &str, ascii: SmolStr, place| {
        if !ascii.is_empty() {
            words.push(Word {
                written: written.into(),
                ascii,
                script,
                place,
            });
        }
    };
    if written.bytes().all(|it| it.is_ascii_alphabetic()) {
        return push(written, written.to_ascii_lowercase_smolstr(), place);
    }
    // Arabic attaches its article, which Latin spellings separate or omit.
    if let Some(stem) = written.strip_prefix("ال").filter(|stem| stem.chars().count() > 2) {
        push("ال", "al".into(), place);
        return push(stem, to_ascii(stem, script).into(), attached);
    }
    let stem = written.trim_end_matches(|character: char| character.is_ascii_digit());
    let digits = &written[stem.len()..];
    if stem.len() > 2 && !matches!(digits.as_bytes(), [] | [b'0' | b'3' | b'4']) {
        push(stem, digits_as_letters(to_ascii(stem, script)), place);
        return push(digits, digits.into(), attached);
    }
    let ascii = match script {
        Script::Hangul if reading == Reading::Korean => conventional_korean(&to_ascii(written, script)),
        Script::Alphabet if !written.is_ascii() => to_ascii(&unify_script(written, reading), script),
        _ => to_ascii(written, script),
    };
    push(written, digits_as_letters(ascii), place);
}

fn to_ascii(word: &str, script: Script) -> String {
    let mut ascii = String::with_capacity(word.len());
    let mut push = |character: char| match character {
        '@' => ascii.push('a'),
        '$' => ascii.push('s'),
        '!' => ascii.push('i'),
        '\0'..='\x7f' => ascii.push(character),
        '\u{300}'..='\u{7ff}' | '\u{1ab0}'..='\u{20ff}' if is_combining_mark(character) => {}
        ..'\u{590}' | '\u{700}'.. => ascii.push_str(any_ascii_char(character)),
        _ => {
            let own = CONSONANTAL_LETTERS
                .iter()
                .find(|(letters, _)| letters.contains(character));
            ascii.push_str(own.map_or_else(|| any_ascii_char(character), |(_, latin)| latin));
        }
    };
    match script {
        Script::Consonantal => word.nfd().for_each(&mut push),
        _ => word.chars().for_each(&mut push),
    }
    ascii.retain(|character| character.is_ascii_alphanumeric());
    ascii.make_ascii_lowercase();
    ascii
}

/// Rewrites a word that mixes Latin with Cyrillic or Greek letters in the script that it imitates.
fn unify_script(word: &str, reading: Reading) -> String {
    let pairs = || {
        LOOKALIKES
            .iter()
            .flat_map(|(foreign, latin)| foreign.chars().zip(latin.chars()))
    };
    let as_latin = |letter| pairs().find(|pair| pair.0 == letter).map(|pair| pair.1);
    let as_foreign = |letter| pairs().find(|pair| pair.1 == letter).map(|pair| pair.0);
    let foreign = || word.chars().filter(|letter| GREEK_AND_CYRILLIC.contains(letter));
    let latin_count = word.chars().filter(char::is_ascii_alphabetic).count();
    let is_latin = match reading {
        Reading::Lookalike => foreign().all(|letter| as_latin(letter).is_some()),
        _ => latin_count >= foreign().count(),
    };
    let convert = |letter| {
        if is_latin {
            as_latin(letter)
        } else {
            as_foreign(letter)
        }
        .unwrap_or(letter)
    };
    if foreign().next().is_none() || !is_latin && latin_count == 0 {
        word.to_owned()
    } else {
        word.chars().map(convert).collect()
    }
}

/// Reads the digits in a word that consists mostly of letters as the letters that they resemble.
fn digits_as_letters(word: String) -> SmolStr {
    let digits = word.bytes().filter(u8::is_ascii_digit).count();
    if digits == 0 || word.len() < 4 || digits * 2 > word.len() {
        return word.into();
    }
    let letter = |character: char| {
        character
            .to_digit(10)
            .map_or(character, |digit| b"oizeasgtbg"[digit as usize].into())
    };
    word.chars().map(letter).collect()
}

/// Converts a syllable from the Revised Romanization to the spelling that is usual in names.
fn conventional_korean(syllable: &str) -> String {
    if syllable == "i" {
        return "ri".into();
    }
    let mut letters: Vec<char> = syllable.replace("eo", "o").replace("eu", "u").chars().collect();
    for position in 0..letters.len() {
        letters[position] = match letters[position] {
            'g' if position == 0 || letters[position - 1] != 'n' => 'k',
            'd' => 't',
            'b' => 'p',
            'l' if position == 0 => 'r',
            other => other,
        };
    }
    letters.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use unicode_normalization::{IsNormalized, is_nfkc_quick};

    #[test]
    fn the_shortcuts_agree_with_unicode() {
        for letter in ('\0'..=char::MAX).filter(|it| is_common_letter(*it)) {
            assert!(letter.is_alphabetic() && !is_combining_mark(letter), "{letter}");
            assert_eq!(is_nfkc_quick([letter].into_iter()), IsNormalized::Yes, "{letter}");
        }
    }
}
