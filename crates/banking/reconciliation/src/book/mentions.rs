//! Finds the ledger's references in the bank's free text, and judges references from unreliable fields.

use super::record::Item;
use crate::references::{BATCH_PREFIX, comparison_key, is_uetr};

/// The length at which MT940 cuts the account owner's reference.
const OWNER_REFERENCE_CHARS: usize = 16;

/// An item's references, and a transfer's aliases.
pub(super) fn own_references(item: &Item) -> impl Iterator<Item = &str> {
    let aliases = item.aliases.iter().filter(|text| is_distinctive(text));
    item.references.iter().chain(aliases)
}

/// A word, a year or a small number occurs in a text by chance.
fn is_distinctive(text: &str) -> bool {
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    digits > 0 && text.len() >= if digits == text.len() { 5 } else { 3 }
}

/// The distinctive words, their parts between separators, and each two neighbors joined, because a line may end within a reference.
pub(super) fn candidates(text: &str) -> Vec<String> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let key = |word: &str| comparison_key(word.trim_matches(|c: char| !c.is_alphanumeric()));
    let parts = text.split(|c: char| !c.is_alphanumeric() && c != '-' && c != '_');
    let pairs = words.windows(2).map(|pair| key(&pair.concat()));
    words
        .iter()
        .copied()
        .chain(parts)
        .map(key)
        .chain(pairs)
        .filter(|word| is_distinctive(word))
        .collect()
}

/// Whether a statement entry's weak reference, such as a cheque number, belongs to another payment than this transfer.
///
/// `is_strict` is for an outgoing payment, whose reference the account's owner chooses, unless its payee confirms the match. Otherwise
/// the reference can be anybody's, so it counts only if it has the form of one of the transfer's.
pub(super) fn names_another_payment(theirs: &Item, ours: &Item, is_strict: bool) -> bool {
    let Some(stated) = theirs.references.first().filter(|_| theirs.is_reference_weak) else {
        return false;
    };
    let (is_cut, stated) = (stated.len() == OWNER_REFERENCE_CHARS, comparison_key(stated));
    let own = ours.references.iter().chain(ours.aliases.iter());
    let own: Vec<String> = own
        .map(|text| comparison_key(text.trim_start_matches(BATCH_PREFIX)))
        .collect();
    let is_stated = |key: &String| {
        key.trim_start_matches('0') == stated.trim_start_matches('0') || (is_cut && key.starts_with(&stated))
    };
    let form = |key: &str| key.replace(|c: char| c.is_ascii_digit(), "0");
    !own.iter().any(is_stated)
        && own
            .iter()
            .any(|key| (is_strict && !is_uetr(key)) || form(key) == form(&stated))
}
