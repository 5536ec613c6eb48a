//! The accounts that the bank has declared to be its own.

use super::Compliance;
use std::collections::BTreeSet;

/// The part of the monitoring rules that other controls read.
#[derive(serde::Deserialize)]
struct Exemptions {
    exempt_accounts: Option<Vec<String>>,
}

impl Compliance {
    /// The accounts that are reconciled or exempt from monitoring, or `None` if the monitoring rules cannot be read.
    #[must_use]
    pub fn declared_bank_accounts(&self) -> Option<BTreeSet<u128>> {
        let rules: Exemptions = serde_json::from_str(self.monitoring().unwrap_or("{}")).ok()?;
        let mut accounts: BTreeSet<u128> = self.clearing_accounts().collect();
        for id in rules.exempt_accounts.unwrap_or_default() {
            accounts.insert(id.parse().ok()?);
        }
        Some(accounts)
    }
}
