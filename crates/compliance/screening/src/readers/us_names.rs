//! Finds the names within a name of the US Consolidated Screening List, which quotes legal notices.

use super::builder::{EntryBuilder, NameType};
use crate::error::ListError;

/// How the clauses start that extend a listing to related parties.
const CLAUSES: [&str; 9] = [
    " and any successor",
    " and all successor",
    " and its successor",
    " and any sub",
    " and its sub",
    " and all sub",
    " and subsidiaries",
    " and subordinate",
    " including ",
];
/// A shorter acronym has too many other meanings to be a hit by default.
const STRONG_ACRONYM_CHARS_MIN: usize = 4;
/// How many parentheses of a name are searched for acronyms. Each is compared with all the text before it.
const PARENTHESES_MAX: usize = 16;

/// Adds as aliases the name without its clause and acronyms, and each acronym.
pub(super) fn add_aliases(entry: &mut EntryBuilder, text: &str) -> Result<(), ListError> {
    let lower = text.to_ascii_lowercase().replace(['(', ';', ','], " ");
    let end = CLAUSES.iter().filter_map(|clause| lower.find(clause)).min();
    let mut rest = text[..end.unwrap_or(text.len())].trim_end_matches([' ', ';', ',']);
    let mut name = String::new();
    let mut count = 0;
    while count < PARENTHESES_MAX
        && let Some((before, tail)) = rest.split_once('(')
        && let Some((inside, after)) = tail.split_once(')')
    {
        name.push_str(before);
        if abbreviates(inside, &name) {
            entry.name(inside, NameType::alias(inside.len() < STRONG_ACRONYM_CHARS_MIN))?;
        } else {
            name.extend(["(", inside, ")"]);
        }
        rest = after;
        count += 1;
    }
    entry.name(&(name + rest), NameType::Alias)
}

/// Whether `word` is in capitals and follows the initials of `name`, unlike a place such as "(UK)" or "(SHANGHAI)".
fn abbreviates(word: &str, name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let mut initials: Vec<char> = name
        .split([' ', '-'])
        .filter_map(|it| it.chars().next())
        .collect();
    let mut shared = 0;
    for letter in word.chars() {
        if let Some(position) = initials.iter().position(|it| *it == letter) {
            initials.swap_remove(position);
            shared += 1;
        }
    }
    let mut letters = name.chars();
    word.bytes()
        .all(|it| it.is_ascii_uppercase() || it.is_ascii_digit() || it == b'-')
        && shared >= 2
        && !name.contains(word)
        && (shared * 4 >= word.len() * 3
            || name.starts_with(&word[..1]) && word.chars().all(|letter| letters.any(|it| it == letter)))
}
