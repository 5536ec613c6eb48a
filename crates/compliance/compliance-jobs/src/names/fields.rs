//! Decides which fields are screened besides those of names, identifiers and addresses.

use super::fold;
use controls_state::compliance::{DEFAULT_FIELDS, ScreeningSettings};
use std::collections::BTreeSet;

/// The endings of the keys of the ids that a payer chooses. They count as `reference`.
const ID_KEYS: [&str; 5] = ["endtoendid", "instrid", "instructionid", "messageid", "msgid"];
/// The endings of other keys of free text, each with the default field that it counts as.
const SYNONYMS: [(&str, &str); 6] = [
    ("addtlinf", "description"),
    ("instrinf", "description"),
    ("memo", "remittance"),
    ("narrative", "remittance"),
    ("rmtinf", "remittance"),
    ("ustrd", "remittance"),
];
/// A shorter word that stands alone in an id is taken for an abbreviation.
const LONE_WORD_LETTERS_MIN: usize = 5;

/// Whether a folded key or path leads to an id that the payer chooses.
pub(super) fn is_payers_id(path: &str) -> bool {
    ID_KEYS.iter().any(|ending| path.ends_with(ending))
}

/// Whether an id has enough letters to hold a name. Every payment has its own id, so no cache would spare the search.
pub(super) fn may_hold_name(id: &str) -> bool {
    if !id.is_ascii() {
        return true;
    }
    let is_number = |part: &str| {
        part.bytes().all(|it| it.is_ascii_hexdigit()) && part.bytes().any(|it| it.is_ascii_digit())
    };
    let mut words = id
        .split(|it: char| !it.is_ascii_alphanumeric())
        .filter(|part| !is_number(part))
        .flat_map(|part| part.split(|it: char| it.is_ascii_digit()))
        .filter(|word| word.len() > 1 && *word != "NOTPROVIDED");
    let first = words.next().unwrap_or_default();
    first.len() >= LONE_WORD_LETTERS_MIN || words.next().is_some()
}

/// The fields that the settings put into force. The default value has none.
#[derive(Default)]
pub(crate) struct TextFields {
    defaults: Vec<&'static str>,
    /// Folded keys or dotted paths.
    added: BTreeSet<String>,
}

/// The default field that a configured key spells.
#[must_use]
pub fn default_field_of(field: &str) -> Option<&'static str> {
    let key = fold(field.trim_start_matches("metadata."));
    DEFAULT_FIELDS.into_iter().find(|it| *it == key)
}

impl TextFields {
    pub(crate) fn new(settings: &ScreeningSettings) -> Self {
        let defaults: Vec<&'static str> = settings.default_fields().collect();
        let mut added = BTreeSet::new();
        for field in &settings.fields {
            if default_field_of(field).is_none_or(|it| !defaults.contains(&it)) {
                added.extend([field.as_str(), field.trim_start_matches("metadata.")].map(fold));
            }
        }
        Self { defaults, added }
    }

    /// Whether the text under this folded key is screened.
    pub(crate) fn covers(&self, key: &str) -> bool {
        self.is_free_text(key) || self.added.contains(key)
    }

    pub(super) fn is_added(&self, key: &str, path: &str) -> bool {
        !self.added.is_empty() && (self.added.contains(key) || self.added.contains(&fold(path)))
    }

    /// Whether a folded key is a default field or a variant of one, such as `payment_reference` or `RmtInf`.
    pub(crate) fn is_free_text(&self, key: &str) -> bool {
        let stem = key.trim_end_matches(|it: char| it.is_ascii_digit());
        let stem = stem.strip_suffix('s').unwrap_or(stem);
        let is_variant = |field: &&str| stem.starts_with(*field) || stem.ends_with(*field);
        let is_synonym = SYNONYMS
            .iter()
            .any(|(ending, field)| stem.ends_with(*ending) && self.defaults.contains(field));
        is_synonym
            || is_payers_id(stem) && self.defaults.contains(&"reference")
            || self.defaults.iter().any(is_variant) && !stem.ends_with("preference")
    }
}

#[cfg(test)]
impl TextFields {
    pub(super) fn with(added: &[&str], removed: &[&str]) -> Self {
        Self::new(&ScreeningSettings {
            fields: added.iter().copied().map(str::to_owned).collect(),
            removed_fields: removed.iter().copied().map(str::to_owned).collect(),
            ..ScreeningSettings::default()
        })
    }
}
