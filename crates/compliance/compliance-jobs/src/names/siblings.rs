//! Reads variants of the keys that name a party, and joins sibling fields such as `name` and `surname`. All keys are folded.

use super::{Name, OTHER_NAMES, PARTY_KEYS, kinds};

/// Further endings of the keys that name a party, in the singular.
#[rustfmt::skip]
const RELATED_KEYS: &[&str] = &[
    "bank", "buyer", "correspondent", "director", "institution", "intermediary", "organisation", "organization", "party",
    "patronym", "patronymic", "remitter", "seller", "signatory", "supplier", "vendor",
];
/// What may follow such a key to name a language or a form. After `name`, any two letters but `id` do.
#[rustfmt::skip]
const FORMS: &[&str] = &[
    "ar", "arabic", "ascii", "cyr", "cyrillic", "en", "eng", "engb", "english", "enus", "full", "kaz", "kk", "kz", "lat",
    "latin", "legal", "line", "local", "native", "onaccount", "oncard", "original", "ru", "rus", "short", "translit", "zh",
];
/// The endings of the keys that hold a part of a name. The first match counts.
#[rustfmt::skip]
const PARTS: &[(Slot, &[&str])] = &[
    (Slot::Given, &["firstname", "givenname", "forename", "first", "given"]),
    (Slot::Middle, &["middlename", "secondname", "fathername", "fathersname", "patronymicname", "patronymic", "patronym", "middle"]),
    (Slot::Family, &["lastname", "familyname", "surname", "last", "family"]),
    (Slot::Unspecified, &["name"]),
];
/// Bounds the pairs of incomplete names that one object can cause to be screened.
const PAIRS_MAX: usize = 16;

/// A part's place in the joined name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    Given,
    /// A field such as `name`, which may hold the whole name or either half.
    Unspecified,
    Middle,
    Family,
}

/// What a key says about its text. `payeesurnameen` is the family name of the owner `payee` in the form `en`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Meaning {
    owner: String,
    form: String,
    slot: Slot,
}

impl Meaning {
    /// `None` unless the key names a party. Inside a party, short keys such as `first` count too.
    pub(super) fn of(key: &str, is_in_party: bool) -> Option<Self> {
        let unnumbered = key.trim_end_matches(|character: char| character.is_ascii_digit());
        let before_language = unnumbered.get(..unnumbered.len().saturating_sub(2));
        let before_language =
            before_language.filter(|stem| stem.ends_with("name") && !unnumbered.ends_with("id"));
        let before_form = FORMS.iter().filter_map(|form| unnumbered.strip_suffix(*form));
        let mut stems = std::iter::once(unnumbered)
            .chain(before_form)
            .chain(before_language);
        stems.find_map(|stem| Self::of_stem(&singular(stem), &key[stem.len()..], is_in_party))
    }

    fn of_stem(stem: &str, form: &str, is_in_party: bool) -> Option<Self> {
        let part = PARTS.iter().find_map(|(slot, endings)| {
            let owner = endings.iter().find_map(|ending| stem.strip_suffix(*ending))?;
            Some((owner, *slot))
        });
        let (owner, slot) = match stem {
            "fname" => ("", Slot::Given),
            "lname" => ("", Slot::Family),
            _ => part.unwrap_or((stem, Slot::Unspecified)),
        };
        let is_short_part =
            slot != Slot::Unspecified && (names_party(owner) || is_in_party && owner.is_empty());
        (names_party(stem) || is_short_part).then(|| Self {
            owner: owner.to_owned(),
            form: form.to_owned(),
            slot,
        })
    }

    /// Whether the text is only a part of a name. [`join`] returns every such text.
    pub(super) fn is_part(&self) -> bool {
        self.slot != Slot::Unspecified
    }

    /// A name that was found at the key's `path` or below it, as in `{"surname": {"en": …}}`.
    pub(super) fn sibling(&self, path: &str, name: &Name) -> Sibling {
        let mut meaning = self.clone();
        meaning
            .form
            .push_str(name.field.strip_prefix(path).unwrap_or_default());
        Sibling {
            meaning,
            name: name.clone(),
        }
    }
}

fn singular(key: &str) -> String {
    match key.strip_suffix("ies") {
        Some(stem) => format!("{stem}y"),
        None if key.ends_with("alias") || key.ends_with("aliases") => key.to_owned(),
        None => key.strip_suffix('s').unwrap_or(key).to_owned(),
    }
}

fn names_party(stem: &str) -> bool {
    PARTY_KEYS
        .iter()
        .chain(RELATED_KEYS)
        .any(|ending| stem.ends_with(*ending))
        && !OTHER_NAMES.contains(&stem)
        && !kinds::names_place(stem)
}

/// One of an object's fields that hold a name or a part of one.
pub(super) struct Sibling {
    meaning: Meaning,
    name: Name,
}

fn has(person: &[Sibling], slot: Slot) -> bool {
    person.iter().any(|it| it.meaning.slot == slot)
}

/// The names that the fields of one object form together.
pub(super) fn join(mut siblings: Vec<Sibling>) -> Vec<Name> {
    siblings.sort_by(|a, b| a.meaning.cmp(&b.meaning));
    let (mut names, mut only_family, mut without_family) = (Vec::new(), Vec::new(), Vec::new());
    for person in
        siblings.chunk_by(|a, b| a.meaning.owner == b.meaning.owner && a.meaning.form == b.meaning.form)
    {
        if person.iter().any(|it| it.meaning.is_part()) {
            let is_complete = has(person, Slot::Given) && has(person, Slot::Family);
            names.push(joined(
                person.iter().filter(|it| it.meaning.is_part() || !is_complete),
            ));
        }
        if !has(person, Slot::Family) {
            without_family.push(person);
        } else if !has(person, Slot::Given) && !has(person, Slot::Unspecified) {
            only_family.push(person);
        }
    }
    // The halves may be labelled unevenly, as in `customer_name` and `surname`.
    let limit = names.len() + PAIRS_MAX;
    for family in only_family {
        for rest in &without_family {
            let (a, b) = (&rest[0].meaning, &family[0].meaning);
            let is_related =
                a.owner == b.owner || a.form == b.form && (a.owner.is_empty() || b.owner.is_empty());
            if is_related && names.len() < limit {
                names.push(joined(rest.iter().chain(family)));
            }
        }
    }
    names
}

/// Leaves out each part that a longer one already contains, as `name` may contain the surname.
fn joined<'a>(parts: impl Iterator<Item = &'a Sibling>) -> Name {
    let parts: Vec<(&Name, String)> = parts
        .map(|it| (&it.name, format!(" {} ", it.name.text)))
        .collect();
    let (mut fields, mut texts) = (Vec::new(), Vec::new());
    for (name, padded) in &parts {
        if !parts
            .iter()
            .any(|(_, other)| other.len() > padded.len() && other.contains(padded.as_str()))
        {
            fields.push(name.field.as_str());
            texts.push(name.text.as_str());
        }
    }
    fields.dedup();
    Name::new(fields.join(" + "), texts.join(" "))
}
