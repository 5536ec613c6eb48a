//! The etcd key layout of the live settings. The module is pure.

use crate::{ValidationError, Version};

/// The keys of one ledger.
#[derive(Clone, Debug)]
pub(crate) struct Keys {
    /// The key of the active document.
    pub(crate) current: String,
    /// The prefix of the retained versions. Their numbers are zero-padded so that the keys sort numerically.
    pub(crate) history_prefix: String,
    /// The prefix of each node's state key, which is attached to that node's lease.
    pub(crate) nodes_prefix: String,
}

impl Keys {
    pub(crate) fn new(ledger: &str) -> Result<Self, ValidationError> {
        check_ledger_name(ledger)?;
        let prefix = format!("/shanraq/{ledger}/configuration/");
        Ok(Self {
            current: format!("{prefix}current"),
            history_prefix: format!("{prefix}history/"),
            nodes_prefix: format!("{prefix}nodes/"),
        })
    }

    pub(crate) fn version(&self, version: Version) -> String {
        format!("{}{:020}", self.history_prefix, version.0)
    }

    pub(crate) fn node(&self, name: &str) -> String {
        format!("{}{name}", self.nodes_prefix)
    }
}

/// Validates a ledger name for use in etcd keys, by the same rule as the election.
///
/// # Errors
/// Fails unless the name consists of 1 to 63 lower-case letters, digits or `-`.
pub fn check_ledger_name(name: &str) -> Result<(), ValidationError> {
    let is_allowed = |it: u8| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'-';
    match (1..=63).contains(&name.len()) && name.bytes().all(is_allowed) {
        true => Ok(()),
        false => Err(ValidationError::new(
            "ledger",
            format!("is {name:?}, not 1 to 63 lower-case letters, digits or `-`"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_sort_as_their_numbers_do() {
        let keys = Keys::new("main").unwrap();
        assert!(keys.version(Version(9)) < keys.version(Version(10)));
        assert!(keys.version(Version(u64::MAX)).starts_with(&keys.history_prefix));
        assert!(Keys::new("a/b").unwrap_err().to_string().starts_with("ledger: "));
    }
}
