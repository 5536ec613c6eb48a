//! The accounts that the bank has declared to be its own.
//!
//! Exempting an account from monitoring needs approval, while one person can reconcile any account. Only the former may
//! therefore relax a control.

use super::Compliance;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The monitoring rules. They are stored as their JSON text, and parsed when they are set or loaded.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(super) struct MonitoringRules {
    pub(super) json: String,
    /// `None` if the text cannot be read.
    exempt_accounts: Option<Arc<BTreeSet<u128>>>,
}

impl From<String> for MonitoringRules {
    fn from(json: String) -> Self {
        Self {
            exempt_accounts: exempt_accounts(&json),
            json,
        }
    }
}

impl From<MonitoringRules> for String {
    fn from(rules: MonitoringRules) -> Self {
        rules.json
    }
}

/// The part of the monitoring rules that other controls read.
#[derive(Deserialize)]
struct Exemptions {
    exempt_accounts: Option<Vec<String>>,
}

/// The accounts that monitoring rules exempt, or `None` if their text cannot be read.
#[must_use]
pub fn exempt_accounts(json: &str) -> Option<Arc<BTreeSet<u128>>> {
    let rules: Exemptions = serde_json::from_str(json).ok()?;
    let ids = rules.exempt_accounts.unwrap_or_default();
    let ids: Option<_> = ids.iter().map(|id| id.parse::<u128>().ok()).collect();
    ids.map(Arc::new)
}

impl Compliance {
    /// Whether a declaration that needs approval names the account. One that cannot be read names none.
    #[must_use]
    pub fn is_approved_bank_account(&self, account: u128) -> bool {
        let exempt = self
            .monitoring
            .as_ref()
            .and_then(|it| it.exempt_accounts.as_deref());
        exempt.is_some_and(|ids| ids.contains(&account))
    }

    /// The accounts that are reconciled or exempt from monitoring, or `None` if the monitoring rules cannot be read.
    #[must_use]
    pub fn declared_bank_accounts(&self) -> Option<BTreeSet<u128>> {
        let mut accounts: BTreeSet<u128> = self.clearing_accounts().collect();
        if let Some(rules) = &self.monitoring {
            accounts.extend(rules.exempt_accounts.as_deref()?);
        }
        Some(accounts)
    }
}
