//! Tells "Given Surname Surname" from "Given Given Surname" where a list does not mark the family name.

use super::lexicon::{is_given_name, may_be_iberian};
use super::name::Name;
use foldhash::HashMap;
use smol_str::SmolStr;

/// How many more of a list's names a word must start than end, to count as a given name.
const LEAD_MIN: i32 = 2;

/// For each word, how many more personal names of one list it starts than ends.
#[derive(Default)]
pub(super) struct GivenNames(HashMap<SmolStr, i32>);

impl GivenNames {
    pub fn learn(&mut self, name: &Name) {
        let mut words = name.at(name.required);
        if let (false, Some(first), Some(last)) = (name.is_organization, words.next(), words.last()) {
            *self.0.entry(first.spelling.text.clone()).or_default() += 1;
            *self.0.entry(last.spelling.text.clone()).or_default() -= 1;
        }
    }

    /// Whether the name may be Spanish or Portuguese, and its last word but one is no given name.
    pub fn may_have_two_surnames(&self, name: &Name) -> bool {
        let is_given =
            |word: &str| is_given_name(word) || self.0.get(word).is_some_and(|lead| *lead >= LEAD_MIN);
        let words: Vec<_> = name.at(name.required).collect();
        matches!(words[..], [_, .., word, _] if !is_given(&word.spelling.text))
            && name.tokens.iter().all(|token| may_be_iberian(&token.spelling))
    }
}
