//! Screens a text according to what it is: a name, a BIC or account number, or an address line.

use crate::identifier::{BIC_CHARS, canonical, is_bic, is_iban};
use crate::matcher::{is_alphabetic, is_alphanumeric, separate};
use crate::{Entry, EntryKind, Hit, Index, Source};
use foldhash::HashMap;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// What introduces the addressee in an address line.
const CARE_OF: [&str; 6] = ["c/o", "c/-", "℅", "care of ", "attn", "z.hd"];
/// Words that the names of places share with those of parties.
const PARTICLES: [&str; 14] = [
    "abu", "al", "and", "bin", "de", "del", "el", "la", "las", "los", "of", "san", "santa", "the",
];

/// What a screened text is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TextKind {
    /// It is matched against all listed names.
    Name,
    /// A remittance text, a description or a reference, in which one short or ordinary word names nobody.
    FreeText,
    /// A bank's name, which must match more closely if it is spelled differently, because many banks' names differ in a few letters.
    Bank,
    /// A BIC or an account number, which only matches exactly.
    Identifier,
    /// It may contain the name of a person or an organization among the names of places.
    Address,
    /// A town, a region or a country, which only country rules read.
    Place,
}

/// The positions of a list in an [`Index`], and of an entry in that list.
type Position = (usize, usize);

/// Matches a name, or returns `None` if it was cancelled.
type NameSearch<'a> = &'a dyn Fn(&str) -> Option<Vec<Hit>>;

/// The tables that complement one [`Index`].
#[derive(Debug, Default)]
pub struct Lookup {
    by_identifier: HashMap<String, Vec<Position>>,
    /// The length of the listed IBANs of each country.
    iban_lengths: BTreeSet<([u8; 2], usize)>,
    by_reference: HashMap<(Source, String), Position>,
}

impl Lookup {
    /// Prepares the lists of `index`.
    pub fn new(index: &Index) -> Self {
        let mut lookup = Self::default();
        for (list_position, list) in index.lists().iter().enumerate() {
            for (entry_position, entry) in list.entries.iter().enumerate() {
                let position = (list_position, entry_position);
                lookup
                    .by_reference
                    .insert((list.source, entry.reference.clone()), position);
                for identifier in &entry.details.identifiers {
                    if is_iban(identifier) {
                        let bytes = identifier.as_bytes();
                        lookup.iban_lengths.insert(([bytes[0], bytes[1]], bytes.len()));
                    }
                    lookup
                        .by_identifier
                        .entry(identifier.clone())
                        .or_default()
                        .push(position);
                }
            }
        }
        lookup
    }

    /// Returns one hit for each matching entry, best first. A listed identifier is a hit in a text of any kind.
    ///
    /// # Panics
    /// May panic unless `index` is the one that was given to [`Lookup::new`].
    pub fn search(&self, index: &Index, kind: TextKind, text: &str, threshold: f32) -> Vec<Hit> {
        self.search_with(index, kind, text, threshold, &|name| {
            index.search_with(name, kind, threshold, None, &|| false)
        })
        .expect("nothing cancels the search")
    }

    pub(crate) fn search_with(
        &self,
        index: &Index,
        kind: TextKind,
        text: &str,
        threshold: f32,
        search_name: NameSearch<'_>,
    ) -> Option<Vec<Hit>> {
        let mut hits = self.identifier_hits(index, text);
        match kind {
            TextKind::Identifier | TextKind::Place => {}
            TextKind::Name | TextKind::FreeText => hits.extend(search_name(text)?),
            TextKind::Bank => {
                let is_party = |hit: &Hit| matches!(hit.kind, EntryKind::Individual | EntryKind::Entity);
                hits.extend(search_name(text)?.into_iter().filter(is_party));
            }
            TextKind::Address => hits.extend(self.address_hits(index, text, threshold, search_name)?),
        }
        if hits.len() > 1 {
            hits.sort_by(|left, right| right.score.total_cmp(&left.score));
            let mut seen = BTreeSet::new();
            hits.retain(|hit| seen.insert((hit.source, hit.reference.clone())));
        }
        Some(hits)
    }

    fn identifier_hits(&self, index: &Index, text: &str) -> Vec<Hit> {
        let mut hits = Vec::new();
        if self.by_identifier.is_empty() {
            return hits;
        }
        let mut look_up = |key: &str| {
            for (listed, positions) in self.listed_forms(key) {
                for &(list, entry) in positions {
                    let list = &index.lists()[list];
                    hits.push(exact_hit(list.source, &list.entries[entry], listed));
                }
            }
        };
        let whole = canonical(text);
        look_up(&whole);
        let is_one_word = matches!(whole, Cow::Borrowed(_));
        if !is_one_word && let Some((_scheme, number)) = text.rsplit_once(':') {
            look_up(&canonical(number));
        }
        // A shorter word may be a house number or a postcode.
        let is_part = |word: &str| (BIC_CHARS..text.len()).contains(&word.len());
        let mut look_up_word = |word: &str| {
            if is_part(word) {
                look_up(&canonical(word));
            }
            // A label or a currency may be attached to a number.
            let number = word.trim_matches(is_alphabetic);
            if number.len() < word.len() && is_part(number) {
                let number = canonical(number);
                if self.listed_forms(&number).next().is_some() && !is_iban(word) {
                    look_up(&number);
                }
            }
        };
        match is_one_word {
            true => look_up_word(text),
            false => text
                .split(|it| !is_alphanumeric(it))
                .filter(|it| it.len() >= BIC_CHARS)
                .for_each(look_up_word),
        }
        self.possible_ibans(&whole).for_each(look_up);
        hits
    }

    /// A listed institution includes its branches, but a listed branch stands only for itself.
    fn listed_forms(&self, key: &str) -> impl Iterator<Item = (&String, &Vec<Position>)> {
        let institution = (key.len() > BIC_CHARS && is_bic(key)).then(|| &key[..BIC_CHARS]);
        std::iter::once(key)
            .chain(institution)
            .filter_map(|it| self.by_identifier.get_key_value(it))
    }

    /// The parts of a canonical text that have the country and length of a listed IBAN, whatever surrounds them.
    fn possible_ibans<'a>(&self, text: &'a str) -> impl Iterator<Item = &'a str> {
        let heads = text.as_bytes().array_windows().enumerate();
        heads
            .filter(|(_, [first, second, third])| {
                first.is_ascii_uppercase() & second.is_ascii_uppercase() & third.is_ascii_digit()
            })
            .flat_map(move |(start, head)| {
                let country = [head[0], head[1]];
                let lengths = self.iban_lengths.range((country, 0)..(country, text.len()));
                lengths.filter_map(move |(_, length)| text.get(start..start + length))
            })
    }

    fn address_hits(
        &self,
        index: &Index,
        line: &str,
        threshold: f32,
        search_name: NameSearch<'_>,
    ) -> Option<Vec<Hit>> {
        let (mut hits, mut words) = (Vec::new(), significant_words(line));
        words.extend(separate(line).iter().flat_map(|it| significant_words(it)));
        if words.len() > 1 {
            hits = search_name(line)?;
            hits.retain(|hit| {
                let (list, entry) = self.by_reference[&(hit.source, hit.reference.clone())];
                is_named_by(&index.lists()[list].entries[entry], &words)
            });
        }
        hits.extend(index.search_verbatim(line, threshold, |hit| {
            matches!(hit.kind, EntryKind::Individual | EntryKind::Entity)
                && significant_words(&hit.listed_name).len() > 1
        }));
        for part in line.split([',', ';', '\n']) {
            let lower = part.to_ascii_lowercase();
            if let Some(start) = CARE_OF
                .iter()
                .find_map(|mark| Some(lower.find(mark)? + mark.len()))
            {
                hits.extend(search_name(&part[start..])?);
            }
        }
        Some(hits)
    }
}

fn exact_hit(source: Source, entry: &Entry, identifier: &str) -> Hit {
    let what = if is_bic(identifier) {
        "BIC"
    } else {
        "account number"
    };
    Hit {
        source,
        reference: entry.reference.clone(),
        listed_name: entry
            .names
            .first()
            .map_or(identifier, |name| &name.text)
            .to_owned(),
        kind: entry.kind,
        programs: entry.programs.clone(),
        dates_of_birth: entry.details.dates_of_birth.clone(),
        countries: entry.details.countries.clone(),
        score: 1.0,
        explanation: vec![format!("The {what} {identifier} is listed for this party.")],
    }
}

/// Ships and aliases are often named after towns, so an address must share two words with a party's strong name.
fn is_named_by(entry: &Entry, address: &BTreeSet<String>) -> bool {
    // The matcher has judged the spelling already, so a common start or end is enough here.
    let is_in_address = |listed: &&String| {
        let (start, end) = (
            &listed[..listed.len().min(3)],
            &listed[listed.len().saturating_sub(3)..],
        );
        address.iter().any(|word| {
            word.len().abs_diff(listed.len()) <= listed.len() / 3
                && (word.starts_with(start) || word.ends_with(end))
                || listed.len() > 3 && (word.starts_with(*listed) || word.ends_with(*listed))
        })
    };
    let mut strong_names = entry.names.iter().filter(|name| !name.is_weak);
    matches!(entry.kind, EntryKind::Individual | EntryKind::Entity)
        && strong_names.any(|name| significant_words(&name.text).iter().filter(is_in_address).count() > 1)
}

fn significant_words(text: &str) -> BTreeSet<String> {
    let mut latin = String::new();
    for character in text.chars() {
        latin.push_str(any_ascii::any_ascii_char(character));
        // Chinese and Korean names have no spaces.
        if matches!(character, '\u{3400}'..='\u{d7af}') {
            latin.push(' ');
        }
    }
    let latin = latin.to_ascii_lowercase().replace(['\'', '`'], "");
    let words = latin.split(|it: char| !it.is_ascii_alphabetic());
    words
        .filter(|word| word.len() > 1 && !PARTICLES.contains(word))
        .map(str::to_owned)
        .collect()
}
