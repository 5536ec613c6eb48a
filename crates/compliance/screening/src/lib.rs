//! Reads sanctions lists as they are published, and matches names against them.
//!
//! The crate opens no file, reads no clock and draws no randomness. `docs/explanation/name-matching.md` describes the
//! formats and the scoring.
//!
//! ```
//! use screening::{DEFAULT_THRESHOLD, Index, read_list};
//! use std::sync::Arc;
//!
//! let list = read_list(&[b"name,reference\nYevgeny Tarkhanov,X-1\n"])?;
//! let index = Index::new([Arc::new(list)]);
//! let hits = index.search("ТАРХАНОВ Евгений", DEFAULT_THRESHOLD);
//! assert_eq!(hits[0].reference, "X-1");
//! # Ok::<(), screening::ListError>(())
//! ```
//!
//! # File map
//!
//! - A reader for each publisher: `readers/`. The fields that they ignore: `readers/ignored.rs`. Size limits: this file.
//! - The default threshold: `matcher/mod.rs`. The score's costs: `matcher/score.rs`.
//! - Word weights: `matcher/name.rs`. Spelling distance: `matcher/spelling.rs`.
//! - Transliteration and disguises: `matcher/words.rs`. Titles and legal forms: `matcher/lexicon.rs`.
//! - Candidates: `matcher/shortlist.rs`. Chance matches: `matcher/chance.rs`, `matcher/context.rs` and `matcher/mention.rs`.
//! - Explanations: `matcher/explanation.rs`.
//! - Dates of birth: `birth.rs`. Countries: `countries.rs`. Bank codes and account numbers: `identifier.rs`.

#![deny(missing_docs)]

mod birth;
mod cache;
mod canonical;
mod countries;
mod error;
mod identifier;
mod input;
mod list;
mod lookup;
mod matcher;
mod offline;
mod readers;
mod retention;
mod searcher;
mod source;

pub use birth::BirthDate;
pub use canonical::normalize;
pub use countries::{Places, canonical_place, country_of_final_town};
pub use error::{ListError, OfflineError};
pub use input::read_text;
pub use list::{Details, Entry, EntryKind, List, ListedName};
pub use lookup::{Lookup, TextKind};
pub use matcher::{Comparison, DEFAULT_THRESHOLD, Hit, Index, compare};
pub use offline::{OutputFormat, Summary, check_names, compare_pairs, read_columns};
pub use readers::{read_list, read_list_with_warnings};
pub use searcher::Searcher;
pub use source::{ListName, Source};

/// The largest file that is read, before and after decompression.
pub const FILE_BYTES_MAX: usize = 256 << 20;
/// The most names, including aliases, that a list may have.
pub const LIST_NAMES_MAX: usize = 500_000;
/// The most memory that the decoded text of a list and its entries may take together.
const READING_BYTES_MAX: usize = 1 << 30;
/// The longest name that a file may contain. Callers of [`Index::search`] should refuse longer names.
pub const NAME_BYTES_MAX: usize = 4096;

/// The entry point for fuzzers. It reads `bytes` as a list file and as a stored list.
///
/// # Panics
/// Panics if an accepted list does not survive encoding, which is a bug.
pub fn fuzz_list(bytes: &[u8]) {
    for list in [read_list(&[bytes]), List::decode(bytes)].into_iter().flatten() {
        assert_eq!(List::decode(&list.encode()).as_ref(), Ok(&list));
        for name in list.entries.iter().flat_map(|entry| &entry.names).take(4) {
            assert!((0.0..=1.0).contains(&compare(&name.text, &name.text).score));
        }
    }
}
