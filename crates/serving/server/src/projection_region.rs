//! Tells a projection whether its region's journal still follows the ledger.
//!
//! A deposed or isolated region's PostgreSQL looks like that of an idle ledger. Its nodes, however, fail their readiness check.

use connect::http::{HttpRequest, Options, send};
use connect::{Address, Tls};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use sql_projection::Metrics;
use std::sync::Arc;
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) const NO_READY_NODE: &str = "no node of this region is ready, so the region may be deposed or isolated. \
    Its tables may lack writes or hold lost ones; read those of the home region";

/// The nodes of the region whose journal a projection reads.
pub(crate) struct RegionNodes {
    pub addresses: Vec<Address>,
    pub tls: Tls,
}

impl RegionNodes {
    /// Whether a node serves reads. True without nodes, as in a cluster without regions.
    pub fn is_region_ready(&self) -> bool {
        let options = Options {
            tls: self.tls.clone(),
            ..Options::new(REQUEST_TIMEOUT)
        };
        let is_ready = |node| {
            send(node, "/readyz?role=reader", HttpRequest::Get, &options).is_ok_and(|it| it.status == 200)
        };
        self.addresses.is_empty() || self.addresses.iter().any(is_ready)
    }
}

/// Keeps the projection's lag growing while no node of its region is ready.
pub(crate) struct RegionWatch {
    pub nodes: RegionNodes,
    pub metrics: Arc<Metrics>,
    pub has_warned: bool,
}

impl BackgroundTask for RegionWatch {
    const NAME: &'static str = "region-watch";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let is_doubtful = !self.nodes.is_region_ready();
        self.metrics.set_journal_doubtful(is_doubtful);
        match (is_doubtful, self.has_warned) {
            (true, false) => tracing::warn!(code = "PRJ-0014", "{NO_READY_NODE}"),
            (false, true) => tracing::info!("a node of this region is ready"),
            _ => {}
        }
        self.has_warned = is_doubtful;
        NextRun::After(POLL_INTERVAL)
    }
}
