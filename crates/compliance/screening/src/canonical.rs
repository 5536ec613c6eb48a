//! The canonical form of a name.
//!
//! Hashes of this form are stored, so it must never change. It therefore shares no rule with the matcher.

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// Returns the letters and digits of a name in lower case, without accents, spaces or punctuation.
///
/// The script and the order of the words are kept, so that clearing one name does not clear a different name that
/// merely sounds the same.
pub fn normalize(name: &str) -> String {
    // Upper case merges ß with ss, ς with σ and ı with i.
    let unaccented = name.nfkd().filter(|&character| is_significant(character));
    let cased = unaccented
        .flat_map(char::to_lowercase)
        .flat_map(char::to_uppercase)
        .flat_map(char::to_lowercase);
    let mut canonical = String::with_capacity(name.len());
    for character in cased.filter(|&character| is_significant(character)) {
        match character {
            'æ' => canonical.push_str("ae"),
            'œ' => canonical.push_str("oe"),
            'ø' => canonical.push('o'),
            'ł' => canonical.push('l'),
            'đ' | 'ð' => canonical.push('d'),
            'ħ' => canonical.push('h'),
            'ŧ' => canonical.push('t'),
            other => canonical.push(other),
        }
    }
    canonical
}

fn is_significant(character: char) -> bool {
    match character {
        // Modifier letters that serve as apostrophes, the Arabic tatweel, and the invisible Hangul fillers.
        '\u{2b0}'..='\u{2ff}' | '\u{640}' | '\u{115f}' | '\u{1160}' => false,
        // In the scripts of South and Southeast Asia, and in kana, marks are parts of letters.
        '\u{900}'..='\u{109f}' | '\u{3099}' | '\u{309a}' if is_combining_mark(character) => true,
        _ => character.is_alphanumeric() && !is_combining_mark(character),
    }
}
