//! Holds the status of a node's live settings, for its status response. This module must not depend on any
//! individual setting.

use std::sync::Mutex;

/// Which settings are applied, and why newer ones are not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingsStatus {
    /// The settings version, or `None` if only the node's own file applies.
    pub version: Option<u64>,
    /// `etcd`, `copy` or `file`.
    pub origin: &'static str,
    /// Why the document in etcd is not applied, or `None` if it is.
    pub problem: Option<String>,
}

/// The current status. It stays empty on a node that has no live settings.
#[derive(Debug, Default)]
pub struct SharedSettingsStatus {
    status: Mutex<Option<SettingsStatus>>,
    approval: Mutex<SettingsApproval>,
}

/// What two-person approval needs to know of the live settings. Each value is the JSON text of all settings.
#[derive(Debug, Default)]
pub struct SettingsApproval {
    /// The value that the node uses.
    pub applied: Option<String>,
    /// The values from etcd that the node has applied, and that the writer has yet to report.
    pub unreported: Vec<String>,
    /// The value in etcd that the node does not apply, because it is not approved.
    pub waiting: Option<String>,
}

impl SharedSettingsStatus {
    /// Replaces the status.
    ///
    /// # Panics
    /// Panics if the lock is poisoned. That cannot happen, because a panic stops the process.
    pub fn set(&self, status: SettingsStatus) {
        *self.status.lock().expect("the lock is never poisoned") = Some(status);
    }

    /// Locks the state of approval.
    ///
    /// # Panics
    /// As [`Self::set`].
    pub fn approval(&self) -> std::sync::MutexGuard<'_, SettingsApproval> {
        self.approval.lock().expect("the lock is never poisoned")
    }

    pub fn get(&self) -> Option<SettingsStatus> {
        self.status.lock().expect("the lock is never poisoned").clone()
    }
}
