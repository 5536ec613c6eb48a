//! The defaults of rules version 11, and how an older ledger adopts them.
//!
//! A new ledger has them from its first block. An older one gets them from a journaled command, because no shard knows every
//! ledger that is in use, and the verifier knows none.

use crate::content::AUDIT_ITEM;
use crate::{AuditSettings, Controls, FAIL_CLOSED_SINCE};
use access_state::{Access, PROBE_LEDGER};
use ledger::TimestampNs;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Controls {
    /// Gives a ledger the defaults of the rules version of its first block.
    pub fn begin_under(&mut self, rules_version: u32) {
        if rules_version >= ledger::PARTIES_SINCE {
            self.compliance.treat_owners_as_customers();
            self.revision += 1;
        }
        self.has_safe_defaults = rules_version >= FAIL_CLOSED_SINCE;
        if self.has_safe_defaults {
            self.compliance.lift_case_caps();
            self.compliance.adopt_default_codes(&BTreeSet::new());
        }
    }

    /// Whether a ledger without an approval rule needs approval, and authentication starts the audit trail.
    #[must_use]
    pub fn has_safe_defaults(&self) -> bool {
        self.has_safe_defaults
    }

    /// The ledgers that have no approval limit only because they were in use without one before the upgrade.
    #[must_use]
    pub fn unconfirmed_ledgers(&self) -> &BTreeSet<u32> {
        &self.unconfirmed_ledgers
    }

    pub(crate) fn adopt_defaults(&mut self, access: &Access, now: TimestampNs, in_use: &BTreeSet<u32>) {
        self.has_safe_defaults = true;
        self.compliance.lift_case_caps();
        self.compliance.treat_owners_as_customers();
        // Holders and waiting payments have yet to be screened by the default fields, and holders by the country rules.
        self.compliance.request_rescreen();
        if let Some(rules) = self.approval.clone() {
            let lacks_rule = |it: &u32| *it != PROBE_LEDGER.0 && !rules.amounts.contains_key(it);
            self.unconfirmed_ledgers = Arc::new(in_use.iter().copied().filter(lacks_rule).collect());
        }
        if let Some(settings) = &mut self.audit.settings {
            Arc::make_mut(settings).durable_reads = true;
        }
        self.start_audit_trail_if_secured(access);
        // Its approval would turn durable reads off again.
        self.outdate_proposals(now, AUDIT_ITEM);
    }

    /// The trail stays as it is once somebody has turned it on or off.
    pub(crate) fn start_audit_trail_if_secured(&mut self, access: &Access) {
        if self.has_safe_defaults && access.requires_authentication() && !self.is_audit_configured() {
            self.audit.settings = Some(Arc::new(AuditSettings {
                enabled: true,
                durable_reads: true,
                ..AuditSettings::default()
            }));
            self.revision += 1;
        }
    }
}
