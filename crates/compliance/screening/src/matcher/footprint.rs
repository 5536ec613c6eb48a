//! Predicts the memory of a list in force, without building its index.
//!
//! The costs are measured on published lists and on random words, and include the spare capacity of growing tables.

use super::fold;
use super::listed_names::forms;
use super::name::{Name, Token};
use super::spelling::LETTERS_MAX;
use super::terms::LISTED_PARTS_MAX;
use crate::error::quoted;
use crate::{List, ListError, NAME_BYTES_MAX};
use foldhash::HashSet;
use std::hash::BuildHasher;

const LIST_BYTES: usize = 1 << 20;
const ENTRY_BYTES: usize = 600;
const DETAIL_BYTES: usize = 100;
const IDENTIFIER_BYTES: usize = 350;
const FORM_BYTES: usize = 900;
/// A word, or several words that are joined.
const TERM_BYTES: usize = 450;
const OCCURRENCE_BYTES: usize = 32;
/// The keys of the spellings that lack one letter.
const LETTER_BYTES: usize = 80;

impl List {
    /// Bounds the memory of decoding this list.
    #[must_use]
    pub fn decoded_bytes_max(&self) -> u64 {
        let of_entries = self.entries.iter().map(|entry| {
            let details = [
                &entry.programs,
                &entry.details.identifiers,
                &entry.details.dates_of_birth,
                &entry.details.countries,
            ];
            let texts = entry
                .names
                .iter()
                .map(|it| &it.text)
                .chain(details.into_iter().flatten())
                .chain([&entry.reference]);
            ENTRY_BYTES + texts.map(|it| DETAIL_BYTES + 3 * it.len()).sum::<usize>()
        });
        of_entries.sum::<usize>() as u64
    }

    /// Bounds the peak memory of this list, its [`Index`](crate::Index) and its [`Lookup`](crate::Lookup).
    ///
    /// # Errors
    /// Fails if the request is stopped, or if a name is too long, as it may be in a decoded list.
    pub fn index_bytes_max(&self) -> Result<u64, ListError> {
        let texts =
            |values: &[String], each: usize| values.iter().map(|it| each + 2 * it.len()).sum::<usize>();
        let (mut bytes, mut seen_terms) = (LIST_BYTES, HashSet::default());
        for entry in &self.entries {
            bytes +=
                ENTRY_BYTES + 2 * entry.reference.len() + texts(&entry.details.identifiers, IDENTIFIER_BYTES);
            for values in [
                &entry.programs,
                &entry.details.dates_of_birth,
                &entry.details.countries,
            ] {
                bytes += texts(values, DETAIL_BYTES);
            }
            for name in &entry.names {
                budget::checkpoint()?;
                if name.text.len() > NAME_BYTES_MAX {
                    return Err(ListError::TooLarge(format!(
                        "the entry {} has a name of more than {NAME_BYTES_MAX} bytes",
                        quoted(&entry.reference)
                    )));
                }
                bytes += name.text.len() + 4 * fold(&name.text).len();
                bytes += forms(&name.text, entry.kind)
                    .iter()
                    .map(|form| form_bytes(form, &mut seen_terms))
                    .sum::<usize>();
            }
        }
        Ok(bytes as u64)
    }
}

fn form_bytes(Name { tokens, .. }: &Name, seen_terms: &mut HashSet<u64>) -> usize {
    let letters = |run: &[Token]| run.iter().map(|it| it.spelling.text.len()).sum::<usize>();
    // The whole name, and up to three other orders of its words.
    let further_terms = match tokens.len() {
        ..=1 => 0,
        2 => 1,
        3 => 3,
        _ => 4,
    };
    let mut bytes = FORM_BYTES
        + tokens.capacity() * size_of::<Token>()
        + 8 * letters(tokens)
        + further_terms * TERM_BYTES;
    for run in (1..=LISTED_PARTS_MAX).flat_map(|length| tokens.windows(length)) {
        let hash = run.iter().fold(0, |hash: u64, it| {
            seen_terms
                .hasher()
                .hash_one((hash, &it.spelling.text, it.spelling.script))
        });
        bytes += match seen_terms.insert(hash) {
            true if run.len() == 1 => TERM_BYTES + LETTER_BYTES * letters(run).min(LETTERS_MAX),
            true => TERM_BYTES,
            false => OCCURRENCE_BYTES,
        };
    }
    bytes
}
