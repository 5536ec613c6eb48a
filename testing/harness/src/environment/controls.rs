//! The controls that an environment can turn on, each with one rule that a test can break. Amounts are minor units of
//! ledger 1.

use super::{Environment, Layout};
use crate::endpoint::Endpoint;
use serde_json::{Value, json};
use std::path::Path;

/// The largest transfer that [`Control::Policies`] allows a teller.
pub const TELLER_AMOUNT_MAX: u64 = 1_000;
/// The largest transfer that needs no second person under [`Control::Approval`].
pub const APPROVAL_THRESHOLD: u64 = 100_000;
/// The sum that each account may pay in a day under [`Control::Limits`].
pub const AMOUNT_LIMIT: u64 = 10_000_000;
/// The name on the sanctions list of [`Control::Screening`].
pub const LISTED_NAME: &str = "Orlo Vantrek";

/// The rules version of the first release that accepts `unlimited` in an approval rule.
const UNLIMITED_RULES_VERSION: u64 = 11;

/// The approval rules with this limit for ledger 1. Francs, dollars and euros, which files and journal entries pay, have none.
#[must_use]
pub fn approval_rules(amount_max: u64) -> Value {
    let unlimited = [756, 840, 978].map(|ledger| json!({ "ledger": ledger, "unlimited": true }));
    let limited = json!({ "ledger": 1, "amount_max": amount_max.to_string() });
    json!({ "enabled": true, "rules": Value::from_iter(unlimited.into_iter().chain([limited])) })
}

/// A feature that changes how the ledger treats a request or its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    Authentication,
    Policies,
    Audit,
    Screening,
    Limits,
    Privacy,
    Archive,
    Webhook,
    Approval,
}

impl Control {
    /// Every control, in the order in which they are turned on. Approval is last, because it protects the others.
    pub const ALL: &[Self] = &[
        Self::Authentication,
        Self::Policies,
        Self::Audit,
        Self::Screening,
        Self::Limits,
        Self::Privacy,
        Self::Archive,
        Self::Webhook,
        Self::Approval,
    ];

    pub(super) fn with_prerequisites(chosen: &[Self]) -> Vec<Self> {
        let needs_users = chosen.contains(&Self::Policies) || chosen.contains(&Self::Approval);
        let is_on =
            |control: &Self| chosen.contains(control) || needs_users && *control == Self::Authentication;
        Self::ALL.iter().copied().filter(is_on).collect()
    }

    /// The table that the control needs in a node's configuration or in a topology.
    pub(super) fn settings(self, layout: Layout, directory: &Path, webhook: &Endpoint) -> String {
        let directory = directory.display();
        match self {
            Self::Privacy if layout == Layout::Cluster => {
                format!("[privacy]\nkey_store = '{directory}/key-store'\n")
            }
            Self::Archive => format!("[archive]\nurl = 'file://{directory}/archive'\n"),
            Self::Webhook => format!("[webhooks]\nallow = ['{}']\n", webhook.origin),
            Self::Authentication
            | Self::Policies
            | Self::Audit
            | Self::Screening
            | Self::Limits
            | Self::Privacy
            | Self::Approval => String::new(),
        }
    }

    pub(super) fn enable(self, environment: &mut Environment) {
        let admin = environment.admin.clone();
        match self {
            // A cluster starts with an administrator.
            Self::Authentication if admin.key_file().is_some() => {}
            Self::Authentication => {
                let line = format!(
                    "access init --print --key-file {}",
                    environment.key_file().display()
                );
                environment.admin = admin.with_key(&admin.run_ok(&line).stdout);
            }
            Self::Policies => {
                let scope = r#"principal in Role::"teller", action in Action::"post", resource"#;
                let policy = format!("forbid ({scope}) when {{ context.amount > {TELLER_AMOUNT_MAX} }};");
                admin.call("PUT", "/v1/access/policies", &json!({ "policies": policy }));
            }
            Self::Audit => {
                admin.call("PUT", "/v1/audit", &json!({ "enabled": true }));
            }
            Self::Screening => {
                let list = environment.path("list.csv");
                std::fs::write(&list, format!("name\n{LISTED_NAME}\n")).expect("the list is written");
                admin.run_ok(&format!("compliance screening import {}", list.display()));
            }
            Self::Limits => {
                let limit = json!({ "owner": { "ledger": 1, "every": "account" }, "daily_amount": AMOUNT_LIMIT.to_string() });
                admin.call("PUT", "/v1/limits", &limit);
            }
            Self::Privacy => {
                admin.run_ok("privacy enable");
            }
            // Its table is enough.
            Self::Archive => {}
            Self::Webhook => {
                admin.call(
                    "POST",
                    "/v1/webhooks",
                    &json!({ "url": environment.webhook.origin }),
                );
            }
            Self::Approval => {
                for name in ["approver1", "approver2"] {
                    let (client, login) = environment.enroll(name, "approver");
                    environment.approvers.push(client);
                    environment.approver_logins.push(login);
                }
                let mut rules = approval_rules(APPROVAL_THRESHOLD);
                // The upgrade test starts with the previous release, in which a ledger without a rule is unlimited.
                if admin.get("/status")["rules_known"]
                    .as_u64()
                    .is_some_and(|it| it < UNLIMITED_RULES_VERSION)
                {
                    let list = rules["rules"].as_array_mut().expect("the rules are a list");
                    list.retain(|rule| rule["unlimited"] != true);
                }
                admin.call("PUT", "/v1/approval-rules", &rules);
            }
        }
    }
}
