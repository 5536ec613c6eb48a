//! Finds chosen countries and territories in IBANs, BICs and addresses.

use crate::TextKind;
use crate::identifier::{canonical, is_bic, mentioned_in};
use crate::matcher::fold;
use std::collections::HashMap;
use std::sync::LazyLock;

/// The most words of a country's name.
const NAME_WORDS_MAX: usize = 9;
const IBAN_CHARS_MIN: usize = 15;
/// A shorter text is taken for a mistyped country code.
const TERRITORY_LETTERS_MIN: usize = 4;
const PART_SEPARATORS: [char; 6] = [',', ';', '/', '(', ')', '\n'];
/// Countries' codes that are legal forms at the end of a bank's name.
const LEGAL_FORMS: [&str; 13] = [
    "ad", "ae", "ag", "ao", "as", "bv", "co", "cu", "cv", "na", "sa", "se", "sl",
];
/// After these words, a town's name is that of a street or of another town, as in "Rue de Téhéran".
#[rustfmt::skip]
const NAMESAKE_PREFIXES: [&str; 18] = [
    "av", "avda", "avenida", "calle", "carrer", "corso", "de", "del", "di", "little", "new", "piazza", "place", "plaza",
    "rua", "rue", "via", "viale",
];

/// The folded names of large towns in commonly sanctioned countries, each with its country's code. The table is
/// model-written, and omits names that large towns elsewhere share, such as Tripoli.
static TOWNS: LazyLock<HashMap<String, &str>> = LazyLock::new(|| {
    let lines = include_str!("../data/towns.txt").lines();
    lines
        .flat_map(|line| line.split(';').skip(1).map(|name| (fold(name), &line[..2])))
        .collect()
});

/// The two-letter code of each folded code and name.
static CODES: LazyLock<HashMap<String, &str>> = LazyLock::new(|| {
    let lines = include_str!("../data/countries.txt").lines();
    lines
        .flat_map(|line| line.split(';').map(|name| (fold(name), &line[..2])))
        .collect()
});

/// The ISO 3166 code of a country's code or name. Other text names a territory, unless it is too short or a list.
pub fn canonical_place(text: &str) -> Option<String> {
    let folded = fold(text);
    let territory = (folded.split(' ').any(|word| word.len() >= TERRITORY_LETTERS_MIN)
        && !text.contains([',', ';']))
    .then(|| text.trim());
    CODES.get(&folded).copied().or(territory).map(str::to_owned)
}

/// The two-letter code of a country's folded name. A code or a number is no name.
pub(crate) fn country_named(folded: &str) -> Option<&'static str> {
    CODES.get(folded).copied().filter(|_| folded.len() > 3)
}

/// Whether two capitals are the code of a country.
pub(crate) fn is_country_code(letters: &str) -> bool {
    CODES.contains_key(&letters.to_ascii_lowercase())
}

/// Results of [`canonical_place`], prepared for searching.
#[derive(Debug, Default)]
pub struct Places {
    countries: Vec<String>,
    /// Each with its folded words between spaces.
    territories: Vec<(String, String)>,
}

impl Places {
    /// Prepares the places.
    pub fn new(places: impl IntoIterator<Item = String>) -> Self {
        let (countries, territories): (Vec<_>, Vec<_>) = places.into_iter().partition(|it| it.len() == 2);
        let territories = territories.into_iter().map(|it| (format!(" {} ", fold(&it)), it));
        Self {
            countries,
            territories: territories.collect(),
        }
    }

    /// The places that a text involves. In a name or a remittance text, only valid IBANs and labelled BICs count.
    /// A bank's name is also read as an address.
    pub fn find(&self, kind: TextKind, text: &str) -> Vec<&str> {
        let (codes, words): (Vec<&str>, _) = match kind {
            TextKind::Name | TextKind::FreeText => (countries_of_mentions(text), String::new()),
            TextKind::Identifier => (
                text.split([':', '/', ',', '\n'])
                    .filter_map(country_of_identifier)
                    .collect(),
                String::new(),
            ),
            TextKind::Address | TextKind::Place => {
                (countries_of_address(kind, text), format!(" {} ", fold(text)))
            }
            TextKind::Bank => (
                [countries_of_mentions(text), countries_of_address(kind, text)].concat(),
                format!(" {} ", fold(text)),
            ),
        };
        let countries = self.countries.iter().filter(|it| codes.contains(&it.as_str()));
        let territories = self
            .territories
            .iter()
            .filter(|(folded, _)| words.contains(folded));
        countries
            .chain(territories.map(|(_, name)| name))
            .map(String::as_str)
            .collect()
    }
}

fn countries_of_mentions(text: &str) -> Vec<&'static str> {
    mentioned_in(text)
        .iter()
        .filter_map(|it| country_of_identifier(it))
        .collect()
}

fn countries_of_address(kind: TextKind, text: &str) -> Vec<&'static str> {
    // A code before a country's name is that of a state.
    let ends_in_name = text
        .rsplit(',')
        .next()
        .map(fold)
        .is_some_and(|it| it.len() > 3 && CODES.contains_key(&it));
    let ends_in_legal_form = |part: &str| {
        kind == TextKind::Bank
            && fold(part)
                .split(' ')
                .next_back()
                .is_some_and(|it| LEGAL_FORMS.contains(&it))
    };
    let numeric = CODES
        .get(text.trim())
        .copied()
        .filter(|_| kind == TextKind::Place);
    text.split(PART_SEPARATORS)
        .chain([text])
        .filter(|it| (it.trim().len() > 3 || !ends_in_name) && !ends_in_legal_form(it))
        .filter_map(country_at_end)
        .chain(text.split_whitespace().filter_map(country_of_postcode))
        .chain(numeric)
        .chain(country_of_final_town(text))
        .collect()
}

/// The country of the town with which a text ends, apart from a postcode or the word "branch".
pub fn country_of_final_town(text: &str) -> Option<&'static str> {
    let last_part = text
        .rsplit(PART_SEPARATORS)
        .find(|it| it.contains(char::is_alphabetic))?;
    let folded = fold(last_part);
    let place = folded.trim_end_matches(|it: char| it.is_ascii_digit() || it == ' ');
    let words: Vec<&str> = place.trim_end_matches(" branch").split(' ').collect();
    (words.len().saturating_sub(NAME_WORDS_MAX)..words.len()).find_map(|start| {
        let country = TOWNS.get(&words[start..].join(" "))?;
        // The article belongs to "La Habana".
        let before = words[..start].strip_suffix(&["la"]).unwrap_or(&words[..start]);
        (!before.last().is_some_and(|it| NAMESAKE_PREFIXES.contains(it))).then_some(*country)
    })
}

/// An IBAN counts even with wrong check digits, because the next bank may repair them.
fn country_of_identifier(text: &str) -> Option<&'static str> {
    let key = canonical(text);
    let code = match key.as_bytes() {
        [_, _, b'0'..=b'9', b'0'..=b'9', ..] if key.len() >= IBAN_CHARS_MIN => &key[..2],
        _ if is_bic(&key) && key != "NOTPROVIDED" => &key[4..6],
        _ => return None,
    };
    CODES.get(&code.to_ascii_lowercase()).copied()
}

/// The country of a postcode such as "CH-8001".
fn country_of_postcode(word: &str) -> Option<&'static str> {
    let [b'A'..=b'Z', b'A'..=b'Z', b'-', b'0'..=b'9', _, _, b'0'..=b'9', ..] = word.as_bytes() else {
        return None;
    };
    CODES.get(&word[..2].to_ascii_lowercase()).copied()
}

/// The country with which a part of an address ends, apart from a postcode. "Cuba Street" is not in Cuba, nor South Sudan in Sudan.
fn country_at_end(part: &str) -> Option<&'static str> {
    let folded = fold(part);
    let words: Vec<&str> = folded
        .trim_end_matches(|it: char| it.is_ascii_digit() || it == ' ')
        .split(' ')
        .collect();
    let mut endings =
        (words.len().saturating_sub(NAME_WORDS_MAX)..words.len()).map(|start| words[start..].join(" "));
    endings.find_map(|ending| {
        // A code is also a word or a state's abbreviation, so it must stand alone, or last and in capitals.
        let is_clear =
            ending.len() > 3 || ending == folded || part.trim_end().ends_with(&ending.to_uppercase());
        CODES.get(&ending).copied().filter(|_| is_clear)
    })
}
