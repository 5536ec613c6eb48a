//! Password strength checks, following NIST SP 800-63B: a minimum length and no guessable words, but no
//! composition rules.

use std::sync::LazyLock;

/// The minimum password length, in characters.
pub const PASSWORD_LENGTH_MIN: usize = 12;
/// The number of characters that must remain after removing guessable names.
const REMAINDER_LENGTH_MIN: usize = 8;
/// Shorter parts of a name are ignored, because they occur in many words by chance.
const WORD_LENGTH_MIN: usize = 3;

/// The 20,000 most common leaked passwords, lower-cased and sorted. This is Royce Williams's list, as shipped
/// with Django (BSD licence).
const COMMON_PASSWORDS_TEXT: &str = include_str!("common-passwords.txt");
static COMMON_PASSWORDS: LazyLock<Vec<&str>> = LazyLock::new(|| COMMON_PASSWORDS_TEXT.lines().collect());

/// Why a password was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the error message documents each variant")]
pub enum Weakness {
    #[error("the password has fewer than {PASSWORD_LENGTH_MIN} characters")]
    TooShort,
    #[error("the password is, or closely resembles, one of the most common passwords")]
    Common,
    #[error("the password is a repeated pattern or a sequence")]
    Pattern,
    #[error("the password is little more than a name")]
    ContainsName,
}

/// Returns the weakness of a new password, if any. `names` are words that an attacker would try for this
/// user: the names of the user, the bank and the product.
#[must_use]
pub fn find_weakness(password: &str, names: &[&str]) -> Option<Weakness> {
    let password = password.to_lowercase();
    let rules = [
        (password.chars().count() < PASSWORD_LENGTH_MIN, Weakness::TooShort),
        (is_pattern(&password), Weakness::Pattern),
        (is_common(&password), Weakness::Common),
        (is_mostly_a_name(&password, names), Weakness::ContainsName),
    ];
    rules
        .into_iter()
        .find(|(applies, _)| *applies)
        .map(|(_, weakness)| weakness)
}

/// Also checks the password without the digits and symbols that users add at either end.
fn is_common(password: &str) -> bool {
    let word = password.trim_matches(|it: char| !it.is_alphabetic());
    [password, word]
        .iter()
        .any(|it| COMMON_PASSWORDS.binary_search(it).is_ok())
}

/// Detects a repeated short pattern, or a run of consecutive characters.
fn is_pattern(password: &str) -> bool {
    let letters: Vec<char> = password.chars().collect();
    let repeats_with_period = |length: usize| letters.iter().zip(&letters[length..]).all(|(a, b)| a == b);
    let is_consecutive = |pair: &&[char]| (pair[0] as u32).abs_diff(pair[1] as u32) <= 1;
    let consecutive_pairs = letters.windows(2).filter(is_consecutive).count();
    (1..=letters.len() / 2).any(repeats_with_period) || consecutive_pairs + 3 >= letters.len()
}

fn is_mostly_a_name(password: &str, names: &[&str]) -> bool {
    let names = names.iter().map(|name| name.to_lowercase()).collect::<Vec<_>>();
    let words = names
        .iter()
        .flat_map(|name| name.split(|it: char| !it.is_alphanumeric()));
    let remainder = words
        .filter(|word| word.chars().count() >= WORD_LENGTH_MIN)
        .fold(password.to_owned(), |rest, word| rest.replace(word, ""));
    remainder.len() < password.len() && remainder.chars().count() < REMAINDER_LENGTH_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guessable_passwords_are_rejected_and_others_accepted() {
        let table = [
            ("kurz8 Zeich", Some(Weakness::TooShort)),
            ("Password1234!", Some(Weakness::Common)),
            ("cookiemonster1", Some(Weakness::Common)),
            ("123456789012", Some(Weakness::Pattern)),
            ("abcdefghijkl", Some(Weakness::Pattern)),
            ("ja!ja!ja!ja!", Some(Weakness::Pattern)),
            ("Anna.Schmidt2026", Some(Weakness::ContainsName)),
            ("schmidt-Nordbank", Some(Weakness::ContainsName)),
            ("schmidt liest gern Briefe", None),
            ("correct horse battery staple", None),
            ("f7Kq-92hs-Lw3x", None),
            ("деньги любят счёт", None),
        ];
        for (password, expected) in table {
            let found = find_weakness(password, &["anna.schmidt", "Nordbank"]);
            assert_eq!(found, expected, "{password}");
        }
    }

    #[test]
    fn the_common_password_list_is_sorted_for_binary_search() {
        assert!(COMMON_PASSWORDS.is_sorted());
        assert!(COMMON_PASSWORDS.len() > 19_000);
    }
}
