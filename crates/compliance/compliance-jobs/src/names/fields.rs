//! Decides which fields are screened besides those of names, identifiers and addresses.

use super::fold;
use controls_state::compliance::{DEFAULT_FIELDS, ScreeningSettings};
use std::collections::BTreeSet;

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

    /// Whether a folded key is a default field or a variant of one, such as `payment_reference` or `remittance_info`.
    pub(super) fn is_free_text(&self, key: &str) -> bool {
        let stem = key.trim_end_matches(|it: char| it.is_ascii_digit());
        let stem = stem.strip_suffix('s').unwrap_or(stem);
        let is_variant = |field: &&str| stem.starts_with(*field) || stem.ends_with(*field);
        self.defaults.iter().any(is_variant) && !stem.ends_with("preference")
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
