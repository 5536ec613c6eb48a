//! Options for the projection. They must not be read from the environment.

use std::time::Duration;

/// Where the tables are, how quickly they follow the journal, and what they keep.
#[derive(Clone, Debug)]
pub struct ProjectorOptions {
    /// The minimum time between the starts of two steps. A longer interval is cheaper, because an account
    /// that changes many times within a step is written once. Default: 2 s.
    pub interval: Duration,
    /// The number of `transfers` rows after which a step ends early. Default: 65,536.
    pub step_rows_max: usize,
    /// Whether to stay on standby while another projector with this option is active. Running two at once is
    /// safe but duplicates the work. Default: false.
    pub waits_for_lock: bool,
    /// For how long a transfer is kept, at least. Default: forever.
    pub retention: Option<Duration>,
    /// Whether the tables are on a server that holds no journal, so that a step needs no throttling and may be a long
    /// transaction. Default: false.
    pub has_separate_tables: bool,
    /// Whether tables that hold history which their ledger has lost are emptied and filled again. Those of another ledger
    /// never are. Default: false.
    pub rebuilds_automatically: bool,
    /// The region whose journal is read. A database that another region's projector is using is refused. Default: none.
    pub region: Option<String>,
}

impl Default for ProjectorOptions {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(2),
            step_rows_max: 65_536,
            waits_for_lock: false,
            retention: None,
            has_separate_tables: false,
            rebuilds_automatically: false,
            region: None,
        }
    }
}
