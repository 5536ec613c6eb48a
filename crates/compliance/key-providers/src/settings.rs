//! Reads and validates a provider's settings, and applies the environment's overrides.

use crate::{pkcs11, vault};
use connect::Secret;
use std::path::{Path, PathBuf};
use storage::{KeyError, ProviderSettings};

pub(crate) fn invalid(name: &str, reason: impl Into<Box<str>>) -> KeyError {
    KeyError::Setting {
        name: name.to_owned(),
        reason: reason.into(),
    }
}

/// The settings as this process uses them. A variable such as `SHANRAQ_VAULT_TOKEN_FILE` replaces the setting
/// of the same name, because paths and addresses can differ between the machines that share a key file.
#[must_use]
pub fn with_overrides(settings: &ProviderSettings) -> ProviderSettings {
    let names = match settings.name.as_str() {
        vault::NAME => vault::SETTINGS,
        pkcs11::NAME => pkcs11::SETTINGS,
        _ => &[],
    };
    let mut settings = settings.clone();
    let prefix = format!("SHANRAQ_{}", settings.name);
    let variable = |name: &str| {
        let value = std::env::var(format!("{prefix}_{name}").to_uppercase());
        value.ok().filter(|value| !value.is_empty())
    };
    // An operator's own token must not be presented as the secret of the nodes' role.
    if variable("token_file").is_some() {
        settings
            .values
            .retain(|name, _| !vault::LOGIN_SETTINGS.contains(&name.as_str()));
    }
    for name in names {
        if let Some(value) = variable(name) {
            settings.values.insert((*name).to_owned(), value);
        }
    }
    settings
}

/// Settings that have only known names, and values that a key file can hold.
pub(crate) struct Settings<'a>(&'a ProviderSettings);

impl<'a> Settings<'a> {
    pub(crate) fn new(settings: &'a ProviderSettings, known_names: &[&str]) -> Result<Self, KeyError> {
        for (name, value) in &settings.values {
            if !known_names.contains(&name.as_str()) {
                return Err(invalid(name, format!("is not one of {}", known_names.join(", "))));
            }
            if value.is_empty() || value.trim() != value || value.contains(char::is_control) {
                return Err(invalid(
                    name,
                    "must be one line of text without surrounding spaces",
                ));
            }
        }
        Ok(Self(settings))
    }

    pub(crate) fn optional(&self, name: &str) -> Option<&'a str> {
        self.0.values.get(name).map(String::as_str)
    }

    pub(crate) fn required(&self, name: &str) -> Result<&'a str, KeyError> {
        self.optional(name).ok_or_else(|| invalid(name, "is missing"))
    }

    /// A path, which must be absolute because processes with different working directories read it.
    pub(crate) fn path(&self, name: &str) -> Result<PathBuf, KeyError> {
        let path = Path::new(self.required(name)?);
        match path.is_absolute() {
            true => Ok(path.to_owned()),
            false => Err(invalid(
                name,
                format!("{} is not an absolute path", path.display()),
            )),
        }
    }
}

/// Reads a token or a PIN. The file is read for every use, so it can be replaced at any time.
pub(crate) fn read_secret(setting_name: &str, path: &Path) -> Result<Secret, String> {
    Secret::from_file(path).map_err(|error| match std::error::Error::source(&error) {
        Some(source) => format!("{setting_name}: {error}: {source}"),
        None => format!("{setting_name}: {error}"),
    })
}
