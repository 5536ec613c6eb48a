//! Sanctions lists and the screening of names.

use crate::values::{List, ShortText, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The sanctions lists in force, and how names are screened.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScreeningStatus {
    /// Whether screening is on, which it is while any list is in force.
    pub enabled: bool,
    /// Whether account holders and waiting payments are still being screened against a change.
    pub rescreening: bool,
    /// The payments that this node has screened since it started. A linked chain counts once, and a retry counts again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payments: Option<super::cases::NameCount>,
    /// The accounts of all shards at the last count. Absent until the first count has finished.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounts: Option<super::cases::NameCount>,
    /// The lowest score of a hit, in percent.
    pub threshold_percent: u32,
    /// The metadata fields that are screened in addition to the built-in ones.
    pub fields: Vec<String>,
    /// Those of `description`, `reference` and `remittance` that are screened.
    #[serde(default)]
    pub default_fields: Vec<String>,
    /// Those that were removed.
    #[serde(default)]
    pub removed_fields: Vec<String>,
    /// The countries, as ISO 3166 codes, and the territories whose payments are refused.
    #[serde(default)]
    pub refused_countries: Vec<String>,
    /// Those whose payments are hits that an officer can clear.
    #[serde(default)]
    pub reviewed_countries: Vec<String>,
    /// Whether the `date_of_birth` in an account's metadata can dismiss a hit on its holder.
    #[serde(default)]
    pub dismiss_by_birth_date: bool,
    /// How many hits it has dismissed. Each is a cleared case of the kind `dismissed_hit`.
    #[serde(default)]
    pub dismissed_hits: u32,
    /// Ordered by source.
    pub lists: Vec<ListInForce>,
    /// Signs that a list is incomplete, and what an import did not read.
    pub warnings: Vec<String>,
    /// What the request imported, or would import in a dry run. Only `importSanctionsList` sets it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub imports: Vec<ListImport>,
}

/// How an imported list differs from the one that it replaces.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListImport {
    /// The imported list.
    pub edition: ListEdition,
    /// How many names and identifiers of the earlier list it lacks.
    pub removed_count: u32,
    /// The first 1,000 of them, in alphabetical order.
    pub removed: Vec<String>,
    /// The proposal to remove them. They stay in force until it is approved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proposal: Option<Uint64>,
}

/// A sanctions list in force.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListInForce {
    #[serde(flatten)]
    pub edition: ListEdition,
    /// When it was imported, in nanoseconds since 1970.
    pub imported: Uint64,
    /// When the same edition was last imported again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checked: Option<Uint64>,
    /// Who imported it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub imported_by: Option<String>,
}

/// One edition of a sanctions list.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListEdition {
    /// `ofac`, `ofac-consolidated`, `un`, `eu`, `uk`, `us-csl`, `custom`, or the name of your own list.
    pub source: String,
    /// The date of publication, if the file states it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub published: Option<String>,
    /// The number of listed parties.
    pub entries: u32,
    /// The number of their names and aliases.
    pub names: u32,
    /// SHA-256 of the list as it is stored.
    pub sha256: String,
}

/// New settings for screening. An omitted field keeps its value.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetScreening {
    /// The lowest score of a hit, from 60 to 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threshold_percent: Option<u32>,
    /// At most 100 further metadata keys or dotted paths. All text under them is screened, in addition to the default fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fields: Option<List<ShortText, 100>>,
    /// Those of the default fields `description`, `reference` and `remittance` that are not to be screened.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removed_fields: Option<List<ShortText, 100>>,
    /// At most 500 countries, by ISO 3166 code or name, or territories. A payment that involves one is refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused_countries: Option<List<ShortText, 500>>,
    /// The same, for payments that are hits until an officer clears them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reviewed_countries: Option<List<ShortText, 500>>,
    /// Whether the `date_of_birth` in an account's metadata can dismiss a hit on its holder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dismiss_by_birth_date: Option<bool>,
}

/// A name to screen.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScreenName {
    /// A name, a BIC or an account number of at most 4096 bytes.
    pub name: String,
}

/// The list entries that a name matches.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScreenedName {
    /// The name.
    pub name: String,
    /// Best first.
    pub hits: Vec<SanctionsHit>,
}

/// A list entry that a name matches.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SanctionsHit {
    /// The list.
    pub source: String,
    /// The publisher's id of the entry.
    pub reference: String,
    /// The entry's name that matches best.
    pub listed_name: String,
    /// `individual`, `entity`, `vessel` or `aircraft`.
    pub kind: String,
    /// The sanctions programs.
    pub programs: Vec<String>,
    /// The listed dates, years or ranges of birth, as published.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dates_of_birth: Vec<String>,
    /// The listed countries of nationality, birth and address, as published.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub countries: Vec<String>,
    /// The similarity from 0 to 1. It is not a probability.
    pub score: f32,
    /// Which words were paired, and what lowered the score.
    pub explanation: Vec<String>,
    /// Whether this name is cleared on this entry for some party, and confirmed for none. Other parties of that name
    /// are still stopped. Only `screenName` sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cleared: Option<bool>,
}
