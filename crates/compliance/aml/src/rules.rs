//! The rules as users write them. Every field is optional; `settings` supplies the defaults and ranges.

use crate::AmlError;
use crate::settings::Settings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::borrow::Cow;

/// An amount in minor units or an account id. It is written as a decimal string, because JSON numbers lose
/// precision above 2^53.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Decimal(pub u128);

impl Serialize for Decimal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Decimal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        match text.parse() {
            Ok(value) if !text.starts_with('+') => Ok(Self(value)),
            _ => Err(de::Error::custom(
                "must be a string of decimal digits with a value below 2^128",
            )),
        }
    }
}

impl JsonSchema for Decimal {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "MonitoringDecimal".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "pattern": "^[0-9]{1,39}$" })
    }
}

/// The transaction monitoring rules. An omitted field takes its default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "MonitoringRules")]
pub struct Rules {
    /// The ledgers to monitor. The default is an empty list, which means every ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledgers: Option<Vec<u32>>,
    /// Accounts that are never flagged, such as clearing, fee and merchant accounts. Their payments still
    /// count toward the other party's structuring and pass-through. The default is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exempt_accounts: Option<Vec<Decimal>>,
    /// Payments below this amount, in minor units, are ignored. The default is 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_amount: Option<Decimal>,
    /// For each ledger, the total in minor units below which adaptive rules raise no alert. The default is worth about
    /// 2,000 euros in the ledger's currency, or else a fifth of its structuring threshold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub small_totals: Option<Vec<Threshold>>,
    /// The most payments to keep in memory. Busy accounts lose theirs first. The default grows with the node's memory from 1,000,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_payments: Option<u32>,
    /// The most accounts and outside parties to keep in memory. Payments are dropped until they fit. The
    /// default grows with the node's memory from 250,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_accounts: Option<u32>,
    /// An account sends or receives several payments just under a reporting threshold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub structuring: Option<StructuringRule>,
    /// Many accounts pay one account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fan_in: Option<FanRule>,
    /// One account pays many accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fan_out: Option<FanRule>,
    /// An account repeatedly forwards money soon after it arrives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pass_through: Option<PassThroughRule>,
    /// Money returns to the account that sent it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cycle: Option<CycleRule>,
    /// What an account sends or receives adds up to a threshold. The rule is off if this is omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sum: Option<SumRule>,
}

/// The settings of the rule on sums.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SumRule {
    /// The default is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The sum that raises an alert in each ledger. The rule ignores other ledgers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub thresholds: Option<Vec<Threshold>>,
    /// In seconds. The default is 7 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window_s: Option<u32>,
}

/// The settings of the structuring rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StructuringRule {
    /// By default, the rule is on if it has a threshold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The reporting threshold of each ledger. The rule ignores other ledgers. The default is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub thresholds: Option<Vec<Threshold>>,
    /// The ledgers in which the rule is off on purpose. A node needs each of its ledgers here or in `thresholds`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub off_ledgers: Option<Vec<u32>>,
    /// How far under the threshold a payment may be and still count. The default is 20.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub margin_percent: Option<u32>,
    /// How many such payments in one direction raise an alert. The default is 3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_payments: Option<u32>,
    /// In seconds. The default is 21 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window_s: Option<u32>,
}

/// An amount that applies to one ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "StructuringThreshold")]
pub struct Threshold {
    /// A ledger has at most one threshold.
    pub ledger: u32,
    /// In the ledger's minor units.
    pub amount: Decimal,
}

/// The settings of the fan-in or the fan-out rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FanRule {
    /// The default is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// This many different payers or payees always raise an alert. If it is omitted, the rule is adaptive: it weighs their
    /// number and total against the ledger's small total and the account's past.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_counterparties: Option<u32>,
    /// In seconds. The default is 60 days for fan-in, and 30 days for fan-out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window_s: Option<u32>,
}

/// The settings of the pass-through rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PassThroughRule {
    /// The default is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// How soon money must leave after it arrived, in seconds. The default is 2 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_delay_s: Option<u32>,
    /// The share of an incoming payment that must leave, and the share of an outgoing payment that must have
    /// just arrived. The default is 90.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub match_percent: Option<u32>,
    /// This many forwarded incoming payments always raise an alert. If it is omitted, the rule is adaptive: it needs 2,
    /// and weighs their total against the ledger's small total and the account's past.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_payments: Option<u32>,
    /// In seconds. The default is 21 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window_s: Option<u32>,
}

/// The settings of the cycle rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CycleRule {
    /// The default is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// A cycle that a payment of this many minor units closes always raises an alert, and no other does. If it is omitted,
    /// the rule is adaptive: it weighs what went round against the ledger's small total and the account's past.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_amount: Option<Decimal>,
    /// The fewest accounts in a cycle. The default is 2, which is a payment and its return.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_length: Option<u32>,
    /// The most accounts in a cycle. The default is 6.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_length: Option<u32>,
    /// Each payment is compared with the one that closes the cycle, and the smaller must be at least this
    /// share of the larger. The default is 80; 0 accepts any amounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub match_percent: Option<u32>,
    /// The most earlier payments that the search examines for one new payment. The default is 500.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_search_steps: Option<u32>,
    /// In seconds. The default is 90 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window_s: Option<u32>,
}

impl Rules {
    /// Checks every field, including those of rules that are switched off.
    ///
    /// # Errors
    /// Returns [`AmlError::InvalidSetting`] for the first invalid field.
    pub fn validate(&self) -> Result<(), AmlError> {
        Settings::resolve(self).1.map_or(Ok(()), Err)
    }

    /// Returns the rules as a monitor applies them, with every default filled in. An adaptive rule stays adaptive.
    #[must_use]
    pub fn with_defaults(&self) -> Self {
        Settings::resolve(self).0.to_rules()
    }

    /// How long a monitor keeps a payment: the longest window of an enabled rule, and at least 100 days if one is adaptive.
    /// It is 0 if every rule is off.
    #[must_use]
    pub fn longest_window_ns(&self) -> u64 {
        Settings::resolve(self).0.longest_window_ns()
    }
}
