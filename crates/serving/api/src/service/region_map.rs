//! What the API reports about the regions. The names and doc comments are published in the OpenAPI specification.

use api_types::values::Uint64;
use schemars::JsonSchema;
use serde::Serialize;

/// The regions, as the node that answers sees them.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct RegionMap {
    /// In the topology's order. Empty if the cluster has no regions.
    pub regions: Vec<MapRegion>,
    /// Absent without regions, and until the node has learned which one is the home.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<RegionState>,
    /// The last ten changes of the home region and all those with an open gap, newest first.
    pub failovers: Vec<RegionFailover>,
}

/// One region.
#[derive(Debug, Serialize, JsonSchema)]
pub struct MapRegion {
    /// The region's name.
    pub name: String,
    /// The `home` writes, and its `partner` can take over.
    #[schemars(extend("enum" = ["home", "partner", "witness", "edge"]))]
    pub role: &'static str,
    /// Whether the node that answers is in this region.
    pub own: bool,
    /// Whether the region must rejoin before it replicates or serves again.
    pub deposed: bool,
}

/// How the home region relates to its partner.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct RegionState {
    /// Increases whenever the home region changes.
    pub generation: Uint64,
    /// Only a `paired` partner takes over by itself. `handed` means that a switchover is in progress.
    #[schemars(extend("enum" = ["paired", "alone", "handed"]))]
    pub pairing: &'static str,
    /// Whether an operator has turned automatic failover off.
    pub failover_paused: bool,
    /// Whether an operator has allowed `region` ledgers to continue without the partner.
    pub degrading_allowed: bool,
    /// How long ago the node last read this state.
    pub age_seconds: f64,
    /// The age of the oldest block that the partner lacks. Only the writer reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_seconds: Option<f64>,
    /// An upper bound on how far the node that answers is behind the writer. Absent if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub staleness_seconds: Option<f64>,
}

/// One change of the home region.
#[derive(Debug, Serialize, JsonSchema)]
pub struct RegionFailover {
    /// The generation that it began.
    pub generation: Uint64,
    /// A `switchover` loses nothing. `forced` means that an operator accepted an unbounded loss.
    #[schemars(extend("enum" = ["switchover", "automatic", "forced"]))]
    pub kind: &'static str,
    /// The previous home.
    pub from: String,
    /// The new home.
    pub to: String,
    /// When it was decided, in nanoseconds since 1970.
    pub time: Uint64,
    /// Whether the new writer found all copied blocks, and balanced ledgers. Absent until it has checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validated: Option<bool>,
    /// Absent for a switchover.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap: Option<RegionGap>,
}

/// The period in which acknowledged `local` writes may have been lost. It ends with the failover.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct RegionGap {
    /// The last block that survived.
    pub after_height: Uint64,
    /// That block's time, in nanoseconds since 1970.
    pub after_time: Uint64,
    /// How many lost transfers were recovered from the previous home. Absent until it has rejoined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub salvaged_transfers: Option<Uint64>,
    /// The operator's explanation. Absent while the gap is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed_because: Option<String>,
}
