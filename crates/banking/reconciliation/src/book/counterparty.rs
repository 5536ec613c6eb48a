//! Decides whether the bank and the ledger name the same payer or payee.

use super::intake::{account_key, shorten};
use crate::memory::Texts;
use serde::{Deserialize, Serialize};

/// Legal forms, titles and placeholders, which identify nobody.
const IGNORED_WORDS: [&str; 30] = [
    "ag",
    "and",
    "ao",
    "bv",
    "co",
    "company",
    "corp",
    "corporation",
    "dr",
    "frau",
    "gmbh",
    "herr",
    "inc",
    "ip",
    "jsc",
    "kg",
    "limited",
    "llc",
    "llp",
    "ltd",
    "mr",
    "mrs",
    "ms",
    "notprovided",
    "nv",
    "ooo",
    "plc",
    "sa",
    "the",
    "too",
];

/// The widths of name fields in payment and statement formats, such as Bacs (18), ACH (22), MT940 (27) and SWIFT (35).
const FIELD_WIDTHS: [usize; 13] = [18, 20, 22, 24, 27, 30, 32, 33, 35, 40, 54, 70, 140];

/// The payee of money that leaves the bank account, or the payer of money that arrives. The default is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Fields", into = "Fields")]
pub struct Counterparty(Texts);

#[derive(Serialize, Deserialize)]
struct Fields {
    /// Lowercase ASCII words, separated by spaces. A word that may be incomplete ends with a full stop.
    name: String,
    account: String,
}

impl From<Fields> for Counterparty {
    fn from(Fields { name, account }: Fields) -> Self {
        if name.is_empty() && account.is_empty() {
            return Self::default();
        }
        Self(Texts::from_iter([name, account]))
    }
}

impl From<Counterparty> for Fields {
    fn from(party: Counterparty) -> Self {
        Self {
            name: party.name().to_owned(),
            account: party.account().to_owned(),
        }
    }
}

impl Counterparty {
    /// Normalizes a name and an account number for comparison.
    #[must_use]
    pub fn new(name: Option<&str>, account: Option<&str>) -> Self {
        let words = words_of(&shorten(name.unwrap_or_default().trim()));
        let account = account.filter(|text| text.contains(|c: char| c.is_ascii_digit()));
        Self::from(Fields {
            // Banks write an umlaut with or without an `e`.
            name: words
                .join(" ")
                .replace("ae", "a")
                .replace("oe", "o")
                .replace("ue", "u"),
            account: account_key(&shorten(account.unwrap_or_default()))
                .trim_start_matches('0')
                .to_owned(),
        })
    }

    pub(super) fn is_unknown(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.0.heap_bytes()
    }

    fn name(&self) -> &str {
        self.0.first().unwrap_or_default()
    }

    fn account(&self) -> &str {
        self.0.iter().nth(1).unwrap_or_default()
    }

    /// The accounts decide, or else the names. Returns `None` if neither can be compared.
    pub(super) fn is_same(&self, other: &Self) -> Option<bool> {
        let (account, other_account) = (self.account(), other.account());
        if !account.is_empty() && !other_account.is_empty() {
            if account.ends_with(other_account) || other_account.ends_with(account) {
                return Some(true);
            }
            // A domestic number need not be the end of its IBAN.
            if account.starts_with(char::is_alphabetic) == other_account.starts_with(char::is_alphabetic) {
                return Some(false);
            }
        }
        (!self.name().is_empty() && !other.name().is_empty())
            .then(|| abbreviates(self.name(), other.name()) || abbreviates(other.name(), self.name()))
    }
}

fn words_of(name: &str) -> Vec<String> {
    let mut text = any_ascii::any_ascii(name).to_ascii_lowercase().replace('\'', "");
    if FIELD_WIDTHS.contains(&name.chars().count()) {
        text.push('.');
    }
    let is_significant = |word: &&str| {
        let letters = word.replace('.', "");
        !letters.is_empty() && !IGNORED_WORDS.contains(&letters.as_str())
    };
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '.')
        .filter(is_significant)
        .flat_map(|word| word.split_inclusive('.'))
        .filter(is_significant)
        .map(|word| match word.as_bytes() {
            [b'a'..=b'z'] => format!("{word}."),
            _ => word.to_owned(),
        })
        .collect()
}

/// Banks truncate names, wrap them, reorder their words and use initials.
fn abbreviates(short: &str, long: &str) -> bool {
    is_start_of(short, long) || has_words_of(short, long)
}

/// Ignores spaces, because a line may end within a word.
fn is_start_of(short: &str, long: &str) -> bool {
    let (start, mut joined) = (short.replace([' ', '.'], ""), String::new());
    long.split(' ').any(|word| {
        joined.push_str(word.trim_end_matches('.'));
        joined == start || (short.ends_with('.') && joined.starts_with(&start))
    })
}

/// Whether each word of `short` stands for a different word of `long`.
fn has_words_of(short: &str, long: &str) -> bool {
    let mut unused: Vec<&str> = long.split(' ').map(|word| word.trim_end_matches('.')).collect();
    let mut words: Vec<&str> = short.split(' ').collect();
    // An initial must not take the word that a longer one needs.
    words.sort_by_key(|word| (word.ends_with('.'), std::cmp::Reverse(word.len())));
    words.into_iter().all(|word| {
        let found = unused.iter().position(|other| match word.strip_suffix('.') {
            Some(start) => other.starts_with(start),
            None => *other == word,
        });
        found.map(|index| unused.swap_remove(index)).is_some()
    })
}
