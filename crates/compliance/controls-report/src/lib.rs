//! The controls report: it maps requirements of PCI DSS, SOX, the GDPR and the FATF Recommendations to checks of a
//! running ledger.
//!
//! [`evaluate`] applies the table [`CONTROLS`] to the [`Facts`] that a node has gathered. A control passes only on
//! current evidence. Facts hold no name and no id, so a report cannot identify a customer, an account or a user.
//!
//! The crate must not perform I/O or read clocks.
//!
//! # File map
//!
//! - The controls and their requirements: `table.rs`. Checks and thresholds: `checks.rs`.
//! - What a node gathers: `facts.rs`. The report as HTML: `html.rs`.

#![deny(missing_docs)]

mod checks;
pub mod facts;
mod failure;
mod html;
mod table;

pub use facts::Facts;
pub use failure::Failure;
pub use table::{CONTROLS, Control, Framework};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const DISCLAIMER: &str = "This report shows the state of the ledger's technical controls at one moment. It is not a \
    certification, an attestation or legal advice. A control that passes supports the requirements beside it, but does \
    not fulfil them by itself.";

/// The state of the ledger's controls at one time. It is not a certification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ControlsReport")]
pub struct Report {
    /// When the checks ran, in nanoseconds since 1970.
    #[serde(with = "decimal")]
    #[schemars(with = "String")]
    pub generated: u64,
    /// The ledger's last block at that time.
    #[serde(with = "decimal")]
    #[schemars(with = "String")]
    pub height: u64,
    /// What the report does not claim. Show it wherever you show the report.
    pub disclaimer: String,
    /// Every control, always in the same order.
    pub controls: Vec<ControlResult>,
    /// What the ledger cannot do or check, and the bank must do itself.
    pub duties: Vec<Duty>,
}

/// The result of checking one control.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ControlResult {
    /// The control's name, which is also its label in metrics.
    pub id: String,
    /// What holds when the control passes.
    pub title: String,
    /// A control is `off` if it is not configured, and `unknown` if its evidence is missing or stale.
    #[schemars(with = "String", extend("enum" = ["pass", "fail", "off", "unknown"]))]
    pub status: Status,
    /// What the check found. It names no customer, account or user.
    pub evidence: String,
    /// The requirements that the control supports.
    pub requirements: Vec<Requirement>,
}

/// A requirement of a standard or a law.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ControlRequirement")]
pub struct Requirement {
    /// `PCI DSS`, `SOX`, `GDPR` or `AML`.
    pub framework: String,
    /// A requirement of PCI DSS 4.0.1, a section of SOX, an article of the GDPR, or a FATF Recommendation.
    pub reference: String,
}

/// Something that remains the bank's own duty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BankDuty")]
pub struct Duty {
    /// `PCI DSS`, `SOX`, `GDPR` or `AML`.
    pub framework: String,
    /// What the bank must do.
    pub text: String,
}

/// The state of a control.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Current evidence shows that the control works.
    Pass,
    /// The control does not work, or has found something that a person must handle.
    Fail,
    /// The control is not configured.
    Off,
    /// The evidence is missing or stale. A status that a newer version has added reads as this one.
    #[serde(other)]
    Unknown,
}

impl Status {
    /// Every status.
    pub const ALL: [Self; 4] = [Self::Pass, Self::Fail, Self::Off, Self::Unknown];

    /// The name in the API and in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Fail => "fail",
            Self::Off => "off",
            Self::Unknown => "unknown",
        }
    }
}

/// Checks every control.
#[must_use]
pub fn evaluate(facts: &Facts) -> Report {
    let check = |control: &Control| {
        let (mut status, mut evidence) = (control.check)(facts);
        for (failure, case) in facts.failures.iter().filter(|(it, _)| it.control == control.id) {
            let review = match case {
                Some(id) => format!("Case {id} is open."),
                None => "Its case is not in the journal yet.".to_owned(),
            };
            status = Status::Fail;
            evidence = format!("{} {review} {evidence}", failure.description);
        }
        let requirements = control
            .requirements
            .iter()
            .map(|(framework, reference)| Requirement {
                framework: framework.name().to_owned(),
                reference: (*reference).to_owned(),
            });
        ControlResult {
            id: control.id.to_owned(),
            title: control.title.to_owned(),
            status,
            evidence,
            requirements: requirements.collect(),
        }
    };
    let duties = table::DUTIES.iter().map(|(framework, text)| Duty {
        framework: framework.name().to_owned(),
        text: (*text).to_owned(),
    });
    Report {
        generated: facts.now_ns,
        height: facts.height,
        disclaimer: DISCLAIMER.to_owned(),
        controls: CONTROLS.iter().map(check).collect(),
        duties: duties.collect(),
    }
}

impl Report {
    /// The number of controls with this status.
    #[must_use]
    pub fn count(&self, status: Status) -> usize {
        self.controls.iter().filter(|it| it.status == status).count()
    }

    /// One sentence with the time, the height, and the number of controls with each status.
    #[must_use]
    pub fn summary(&self) -> String {
        let counts = Status::ALL.map(|status| format!("{} {}", self.count(status), status.name()));
        let time = format_time(self.generated);
        format!("At {time} and height {}: {}.", self.height, counts.join(", "))
    }
}

impl ControlResult {
    /// The requirements as one line, such as `PCI DSS 8.3.1, SOX 404`.
    #[must_use]
    pub fn requirements_text(&self) -> String {
        let text = |it: &Requirement| format!("{} {}", it.framework, it.reference);
        self.requirements.iter().map(text).collect::<Vec<_>>().join(", ")
    }
}

/// Formats nanoseconds since the epoch as RFC 3339, in whole seconds.
fn format_time(nanoseconds: u64) -> String {
    let time = jiff::Timestamp::from_nanosecond(nanoseconds.into());
    format!("{:.0}", time.expect("64 bits of nanoseconds are in range"))
}

/// Serializes an integer as a string, because JSON parsers round large numbers.
mod decimal {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(value: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(value)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(D::Error::custom)
    }
}
