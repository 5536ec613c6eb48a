//! Matches a name against listed names.
//!
//! A name is split into words (`words`), which become tokens with a role and a weight (`name`). The index finds the
//! listed tokens that are spelled like the query's (`terms`, `spelling`). `alignment` pairs the tokens, and `score`
//! charges for every difference that remains. `spans` and `boundary` choose the part of the query that is scored.
//! `chance` rules out the matches that everyday words explain (`vocabulary`).
//! Independently of all that, `verbatim` gives a minimum score to each listed name that the query contains.
//! `context` limits both scores where the text means something else by an ordinary name.
//! `mention` limits them where free text or a bank's name shares only one word with a listed name.
//! `banks` limits them where the shared words are a part of another bank's name.
//! `shortlist` and `ceiling` skip the names and spans that cannot reach the threshold, and change no result.
//!
//! A score depends only on the two names and the entry's kind and countries, and on the given names of the entry's own list
//! (`surnames`).

mod alignment;
mod banks;
mod bloom;
mod boundary;
mod ceiling;
mod chance;
mod context;
mod explanation;
mod footprint;
mod index;
mod key_table;
mod layout;
mod lexicon;
mod listed_names;
mod mention;
mod name;
mod outline;
mod partners;
mod places;
mod score;
mod search;
mod shortlist;
mod spans;
mod spelling;
mod surnames;
mod terms;
mod verbatim;
mod vocabulary;
mod words;

pub use index::Index;
pub(crate) use shortlist::Shortlist;
pub(crate) use verbatim::fold;
pub(crate) use vocabulary::Uses;
pub(crate) use words::{is_alphabetic, is_alphanumeric, separate};

use crate::list::{Entry, EntryKind, List, ListedName, Source};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The lowest score that counts as a hit, unless the operator chooses another.
pub const DEFAULT_THRESHOLD: f32 = 0.8;

/// An entry that a name matches.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Hit {
    /// The list that contains the entry.
    pub source: Source,
    /// The publisher's id of the entry.
    pub reference: String,
    /// The name of the entry that matches best.
    pub listed_name: String,
    /// What the entry designates.
    pub kind: EntryKind,
    /// The programs that designate the entry.
    pub programs: Vec<String>,
    /// The listed dates of birth.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dates_of_birth: Vec<String>,
    /// The listed countries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub countries: Vec<String>,
    /// The similarity from 0 to 1, rounded to three decimals. It is not a probability.
    pub score: f32,
    /// Sentences that say which words were paired, and what lowered the score.
    pub explanation: Vec<String>,
}

/// The result of [`compare`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// The similarity, as in [`Hit::score`].
    pub score: f32,
    /// The reasons, as in [`Hit::explanation`].
    pub explanation: Vec<String>,
}

/// Scores `query` as [`Index::search`] would against an individual named `listed`.
///
/// The rules for organizations apply if either name has a legal form or a word such as "Bank". The order of the
/// arguments matters: a query may contain a listed name among other text, but not the reverse.
pub fn compare(query: &str, listed: &str) -> Comparison {
    let entry = Entry {
        reference: String::new(),
        kind: EntryKind::Individual,
        names: vec![ListedName {
            text: listed.to_owned(),
            is_weak: false,
        }],
        programs: Vec::new(),
        details: crate::Details::default(),
    };
    let list = List {
        source: Source::Custom,
        published: None,
        entries: vec![entry],
    };
    match Index::new([Arc::new(list)]).search(query, 0.0).pop() {
        Some(Hit {
            score, explanation, ..
        }) => Comparison { score, explanation },
        None => Comparison {
            score: 0.0,
            explanation: vec!["The names have too little in common.".into()],
        },
    }
}

/// A set of token positions within one name.
type Positions = u64;

fn positions(mut set: Positions) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let position = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(position)
    })
}

/// The positions from `start` up to, but excluding, `end`, which is less than 64.
fn range(start: usize, end: usize) -> Positions {
    (1 << end) - (1 << start)
}

/// The positions from the first to the last member of `set`.
fn span(set: Positions) -> Positions {
    set.checked_ilog2()
        .map_or(0, |last| range(set.trailing_zeros() as usize, last as usize + 1))
}

/// The first and the last member of `set`.
fn ends(set: Positions) -> Positions {
    set.checked_ilog2()
        .map_or(0, |last| 1 << last | 1 << set.trailing_zeros())
}
