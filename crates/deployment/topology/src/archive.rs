//! The topology's `[archive]` table, which is copied into every node's configuration.

use crate::TopologyError;
use crate::external::check_proxy;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::ffi::OsString;
use std::num::NonZeroU64;
use std::path::PathBuf;

/// An object store and how every host reaches it. The fields are documented with the node's archive
/// configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Archive {
    pub url: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Must exist on every host; `cluster render` does not create it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role_arn: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_identity_token_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sts_endpoint: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "authorities")]
    pub ca_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_tls12: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksums: Option<bool>,
    /// A duration such as `500ms` or `5s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<NonZeroU64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scrub_bytes_per_second: Option<NonZeroU64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_other_ledgers: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "keep")]
    pub retention: Option<RetentionPolicy>,
    /// Default: one drill per day. A manually configured node runs none by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drill: Option<Drills>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prune_after: Option<Interval>,
    /// Only a location and its connection settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second: Option<Box<Archive>>,
}

impl Archive {
    /// The table as a node reads it: it has a drill plan, or no `drill` at all.
    pub(crate) fn for_node(&self) -> Self {
        let daily = DrillPlan {
            every: Interval(86_400),
            at: None,
            directory: None,
        };
        let drill = match &self.drill {
            None => Some(Drills::Planned(daily)),
            Some(Drills::Off) => None,
            planned => planned.clone(),
        };
        Self {
            drill,
            ..self.clone()
        }
    }

    /// The URL, followed by the options with which the `backup` commands reach the store.
    #[must_use]
    pub fn command_line_args(&self) -> Vec<OsString> {
        let text = |value: &Option<String>| value.clone().map(OsString::from);
        let path = |value: &Option<PathBuf>| value.clone().map(OsString::from);
        let options = [
            ("--endpoint", text(&self.endpoint)),
            ("--region", text(&self.region)),
            ("--credentials-file", path(&self.credentials_file)),
            ("--role-arn", text(&self.role_arn)),
            ("--web-identity-token-file", path(&self.web_identity_token_file)),
            ("--sts-endpoint", text(&self.sts_endpoint)),
            ("--store-ca-file", path(&self.ca_file)),
            ("--proxy", text(&self.proxy)),
        ];
        let mut args = vec![OsString::from(&self.url)];
        for (option, value) in options {
            args.extend(value.into_iter().flat_map(|value| [option.into(), value]));
        }
        args.extend(self.allow_tls12.then(|| "--allow-tls12".into()));
        args.extend((self.checksums == Some(false)).then(|| "--no-checksums".into()));
        args
    }

    pub(crate) fn has_more_than_a_location(&self) -> bool {
        self.interval.is_some()
            || self.scrub_bytes_per_second.is_some()
            || self.allow_other_ledgers
            || self.retention.is_some()
            || self.drill.is_some()
            || self.prune_after.is_some()
            || self.second.is_some()
    }

    /// Finds mistakes at render time that would otherwise stop every node.
    pub(crate) fn check_table(&self, table: &'static str) -> Result<(), TopologyError> {
        let reject =
            |name: &str, problem: &str| Err(TopologyError::field(format!("{table}.{name}"), problem));
        let uses_role = self.role_arn.is_some() || self.web_identity_token_file.is_some();
        if uses_role && self.credentials_file.is_some() {
            return reject(
                "credentials_file",
                "cannot be combined with role_arn or web_identity_token_file",
            );
        }
        if uses_role {
            self.check_sts_endpoint()?;
        }
        if self
            .interval
            .as_deref()
            .is_some_and(|it| !is_valid_upload_interval(it))
        {
            return reject(
                "interval",
                "must be a duration from 10ms to 1h, such as 500ms or 5s",
            );
        }
        let endpoint = self.endpoint.as_deref().unwrap_or("https://");
        check_proxy(&format!("{table}.proxy"), self.proxy.as_deref(), endpoint)
    }

    /// Requires an STS endpoint for a custom store, so that a token meant for that store is not sent to
    /// Amazon by default.
    pub(crate) fn check_sts_endpoint(&self) -> Result<(), TopologyError> {
        if self.endpoint.is_some() && self.sts_endpoint.is_none() {
            let problem = "must be set when web identity is used with `endpoint`";
            return Err(TopologyError::field("archive.sts_endpoint", problem));
        }
        Ok(())
    }
}

/// Whether a node accepts this upload interval.
fn is_valid_upload_interval(text: &str) -> bool {
    let milliseconds =
        |(unit, factor): (&str, u64)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(factor);
    let units = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)];
    units
        .into_iter()
        .find_map(milliseconds)
        .is_some_and(|ms| (10..=3_600_000).contains(&ms))
}

/// The value of `drill` in the topology: `false`, or a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Drills {
    Off,
    Planned(DrillPlan),
}

impl<'de> Deserialize<'de> for Drills {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // An untagged enum would hide which field of the table is wrong.
        match toml::Value::deserialize(deserializer)? {
            toml::Value::Boolean(false) => Ok(Self::Off),
            table @ toml::Value::Table(_) => table.try_into().map(Self::Planned).map_err(D::Error::custom),
            _ => Err(D::Error::custom(
                "drill must be false, or a table such as { every = \"1d\" }",
            )),
        }
    }
}

impl Serialize for Drills {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Off => serializer.serialize_bool(false),
            Self::Planned(plan) => plan.serialize(serializer),
        }
    }
}

/// The number of days, weeks and months for which the last base backup of each is retained.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RetentionPolicy {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub daily: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weekly: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monthly: Option<u32>,
}

/// When and where the nodes test a restore from the archive. A node's configuration has the same table.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DrillPlan {
    /// The maximum time between drills.
    pub every: Interval,
    /// The time of day in UTC. Default: any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<TimeOfDay>,
    /// An existing directory with enough space for the ledger. Default: the node's data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<PathBuf>,
}

/// Whole seconds, at least one, written as `30m`, `12h` or `1d`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Interval(pub u64);

/// The units of an interval, longest first.
const UNITS: [(char, u64); 5] = [('w', 604_800), ('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];

impl TryFrom<String> for Interval {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let seconds = UNITS.iter().find_map(|(unit, seconds)| {
            let count: u32 = text.strip_suffix(*unit)?.parse().ok()?;
            Some(u64::from(count) * seconds)
        });
        match seconds {
            Some(seconds @ 1..) => Ok(Self(seconds)),
            _ => Err(format!("{text:?} is not a duration such as 12h, 1d or 1w")),
        }
    }
}

impl From<Interval> for String {
    fn from(Interval(interval): Interval) -> Self {
        let largest_unit = UNITS.iter().find(|(_, seconds)| interval % seconds == 0);
        let (unit, seconds) = largest_unit.expect("a second divides every interval");
        format!("{}{unit}", interval / seconds)
    }
}

/// Seconds after midnight, written as `02:30`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct TimeOfDay(pub u64);

impl TryFrom<String> for TimeOfDay {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let time = text.split_once(':').and_then(|(hours, minutes)| {
            let [hours, minutes]: [u64; 2] = [hours.parse().ok()?, minutes.parse().ok()?];
            (hours < 24 && minutes < 60).then_some(Self(hours * 3_600 + minutes * 60))
        });
        time.ok_or_else(|| format!("{text:?} is not a time of day such as 02:30"))
    }
}

impl From<TimeOfDay> for String {
    fn from(TimeOfDay(seconds): TimeOfDay) -> Self {
        format!("{:02}:{:02}", seconds / 3_600, seconds / 60 % 60)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drill_plan_round_trips() {
        let text = "every = \"36h\"\nat = \"02:05\"\ndirectory = \"/drill\"\n";
        let plan: DrillPlan = toml::from_str(text).unwrap();
        assert_eq!((plan.every.0, plan.at), (129_600, Some(TimeOfDay(7_500))));
        assert_eq!(toml::to_string(&plan).unwrap(), text);
        for invalid in [
            "every = \"0d\"",
            "every = \"1 day\"",
            "every = \"1d\"\nat = \"24:00\"",
            "every = 7",
        ] {
            assert!(toml::from_str::<DrillPlan>(invalid).is_err(), "{invalid}");
        }
    }
}
