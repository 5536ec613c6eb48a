//! The operator's side of the live settings: reading them, and creating a new version in one transaction. A
//! change that loses a race is never retried.

use crate::keys::Keys;
use crate::{
    AttemptId, Change, ConfigurationError, Document, HISTORY_VERSIONS_MAX, NodeState, Revision, Settings,
    ValidationError, Version,
};
use etcd::proto::{KeyValue, TxnRequest};
use etcd::{Client, compare_absent, compare_modified, delete, key_range, prefix_range, put};
use std::sync::Arc;

/// The maximum number of old versions that one change deletes. etcd allows 128 operations per transaction.
const DELETED_VERSIONS_MAX: usize = 100;

/// The settings of one ledger in etcd.
pub struct Store {
    etcd: Arc<Client>,
    keys: Keys,
}

/// The active document.
#[derive(Clone, Debug)]
pub struct ActiveDocument {
    /// The revision at which the document was written.
    pub revision: Revision,
    /// The parsed document, or the reason why it is invalid.
    pub document: Result<Document, ConfigurationError>,
}

/// One node's published state.
#[derive(Clone, Debug)]
pub struct NodeReport {
    pub name: String,
    /// The parsed state, or the reason why it cannot be parsed.
    pub state: Result<NodeState, ValidationError>,
}

impl Store {
    /// Creates the store for a ledger without contacting etcd.
    ///
    /// # Errors
    /// Fails if the ledger name is invalid.
    pub fn new(etcd: Arc<Client>, ledger: &str) -> Result<Self, ConfigurationError> {
        let keys = Keys::new(ledger)?;
        Ok(Self { etcd, keys })
    }

    /// Returns the active document, or `None` if there is none yet.
    ///
    /// # Errors
    /// [`ConfigurationError::Etcd`].
    pub async fn current(&self) -> Result<Option<ActiveDocument>, ConfigurationError> {
        let response = self
            .etcd
            .range("read the settings", &key_range(&self.keys.current))
            .await?;
        Ok(response.kvs.first().map(|row| ActiveDocument {
            revision: Revision(row.mod_revision),
            document: parse_document(row),
        }))
    }

    /// Returns the retained versions in ascending order.
    ///
    /// # Errors
    /// [`ConfigurationError::Etcd`].
    pub async fn history(
        &self,
    ) -> Result<Vec<(Version, Result<Document, ConfigurationError>)>, ConfigurationError> {
        let response = self
            .etcd
            .range("read the history", &prefix_range(&self.keys.history_prefix))
            .await?;
        let rows = response.kvs.iter();
        Ok(rows
            .filter_map(|row| Some((self.parse_version(row)?, parse_document(row))))
            .collect())
    }

    /// Returns one version from the history.
    ///
    /// # Errors
    /// [`ConfigurationError::VersionNotFound`], [`ConfigurationError::InvalidDocument`], [`ConfigurationError::Etcd`].
    pub async fn version(&self, version: Version) -> Result<Document, ConfigurationError> {
        let key = self.keys.version(version);
        let response = self.etcd.range("read a version", &key_range(&key)).await?;
        let row = response
            .kvs
            .first()
            .ok_or(ConfigurationError::VersionNotFound { version })?;
        parse_document(row)
    }

    /// Creates the next version, provided that `expected_active` is still the active document, and returns it with its
    /// revision. The same transaction adds it to the history and deletes the oldest versions.
    ///
    /// # Errors
    /// With [`ConfigurationError::Invalid`] and [`ConfigurationError::Conflict`], nothing was changed. With
    /// [`ConfigurationError::Etcd`], the version may have been created; check with `current`.
    pub async fn create_version(
        &self,
        expected_active: Option<&ActiveDocument>,
        settings: Settings,
        restored_version: Option<Version>,
        mut change: Change,
    ) -> Result<(Document, Revision), ConfigurationError> {
        settings.check()?;
        change.check()?;
        let replaced = expected_active.and_then(|it| it.document.as_ref().ok());
        if let Some(replaced) = replaced.filter(|it| !it.is_ahead_of(change.timestamp_ms)) {
            change.timestamp_ms = change.timestamp_ms.max(replaced.change.timestamp_ms + 1);
        }
        let document = |version| Document {
            version,
            id: AttemptId(rand::random()),
            change,
            restored_version,
            settings,
        };
        self.activate(expected_active, document).await
    }

    /// Stores a document under the next version number, provided that `expected_active` is still the active one.
    pub(crate) async fn activate(
        &self,
        expected_active: Option<&ActiveDocument>,
        document: impl FnOnce(Version) -> Document,
    ) -> Result<(Document, Revision), ConfigurationError> {
        let retained: Vec<Version> = self
            .history()
            .await?
            .into_iter()
            .map(|(version, _)| version)
            .collect();
        let active_version = expected_active
            .and_then(|it| it.document.as_ref().ok())
            .map(|it| it.version);
        // A hand-edited document may have any number, and a number must never be reused.
        let highest_version = active_version.into_iter().chain(retained.iter().copied()).max();
        let version = Version(highest_version.map_or(1, |last| last.0.saturating_add(1)));
        let document = document(version);
        let (bytes, key) = (document.encode(), self.keys.version(version));
        let mut operations = vec![
            put(&self.keys.current, bytes.clone(), None),
            put(&key, bytes.clone(), None),
        ];
        let excess = (retained.len() + 1)
            .saturating_sub(HISTORY_VERSIONS_MAX)
            .min(DELETED_VERSIONS_MAX);
        operations.extend(
            retained[..excess]
                .iter()
                .map(|old| delete(&self.keys.version(*old))),
        );
        let expected_revision = expected_active.map_or(0, |it| it.revision.0);
        let request = TxnRequest {
            compare: vec![
                compare_modified(&self.keys.current, expected_revision),
                compare_absent(&key),
            ],
            success: operations,
        };
        let response = self.etcd.txn("change the settings", request).await?;
        let revision = match response.succeeded {
            true => response.header.map_or(0, |it| it.revision),
            // An endpoint that timed out may have applied the transaction before it was retried on another.
            false => {
                let found = self
                    .etcd
                    .range("check for the new version", &key_range(&key))
                    .await?;
                let our_row = found.kvs.first().filter(|row| row.value == bytes);
                our_row
                    .ok_or(ConfigurationError::Conflict { version })?
                    .mod_revision
            }
        };
        Ok((document, Revision(revision)))
    }

    /// Returns the published state of each live node, ordered by name.
    ///
    /// # Errors
    /// [`ConfigurationError::Etcd`].
    pub async fn nodes(&self) -> Result<Vec<NodeReport>, ConfigurationError> {
        let response = self
            .etcd
            .range(
                "read the nodes' applied settings",
                &prefix_range(&self.keys.nodes_prefix),
            )
            .await?;
        let report = |row: &KeyValue| NodeReport {
            name: String::from_utf8_lossy(&row.key)
                .trim_start_matches(&self.keys.nodes_prefix)
                .to_owned(),
            state: NodeState::parse(&row.value),
        };
        Ok(response.kvs.iter().map(report).collect())
    }

    fn parse_version(&self, row: &KeyValue) -> Option<Version> {
        let key = std::str::from_utf8(&row.key).ok()?;
        key.strip_prefix(&self.keys.history_prefix)?
            .parse()
            .ok()
            .map(Version)
    }
}

/// Parses the document stored under an etcd key.
pub(crate) fn parse_document(row: &KeyValue) -> Result<Document, ConfigurationError> {
    Document::parse(&row.value).map_err(|cause| ConfigurationError::InvalidDocument {
        location: String::from_utf8_lossy(&row.key).into_owned(),
        cause,
    })
}
