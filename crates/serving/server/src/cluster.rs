//! Starts a node as a member of a cluster, with its election and its PostgreSQL sentinel.

use crate::cluster_metrics::ClusterMetrics;
use crate::config::{ClusterConfig, Config};
use crate::journal;
use crate::lost_blocks::{Guard, KnownHeads};
use anyhow::{Context, Result};
use backup::archiving::require_own_archive;
use backup::lost_history::VisibleBlocks;
use backup::settings::BackupSettings;
use connect::{Secret, Token, TokenSource};
use member::{Member, MemberExit, MemberOptions};
use node::{DataLayout, STEPPED_DOWN_EXIT_CODE};
use postgres_failover::{AppendStatus, Sentinel, UnfitReason};
use std::sync::Arc;

/// Connection timeout for one journal server before the next is tried.
const CONNECT_TIMEOUT_MS: u32 = 500;

/// Replays the journal and joins the election.
pub(crate) fn join(
    config: &Config,
    cluster: &ClusterConfig,
    backup: Option<&BackupSettings>,
    heads: &KnownHeads,
) -> Result<Member> {
    let node_options = config.node_options();
    let mut postgres = config
        .postgres_options()?
        .context("journal.postgres: is missing")?;
    postgres.connect.connect_timeout_ms = CONNECT_TIMEOUT_MS;
    postgres.connect.application_name = format!("shanraq {}", cluster.name);
    let keys = journal::read_or_create_keys(&DataLayout::new(&node_options).key_file, |placeholder_keys| {
        Ok(member::open_reader(&postgres, &placeholder_keys))
    })?;
    if let Some(backup) = backup {
        require_own_archive(backup, || Ok(member::open_reader(&postgres, &keys).is_empty()?))?;
        let reader = Arc::new(member::open_reader(&postgres, &keys));
        heads.ask_archive(backup, &keys, move || Ok(Arc::new(VisibleBlocks::new(reader)?)));
    }
    let mut election = cluster.election_options()?;
    let proofs = storage::Derived::new(&keys, storage::member_proofs);
    election.token = TokenSource::new(move || Token::Member(Secret::new(&proofs.get()[0])));
    let options = MemberOptions {
        keys,
        node: node_options,
        postgres,
        election,
        regions: cluster.region_options()?,
        term_guard: Arc::new(Guard {
            heads: heads.clone(),
            backup: backup.cloned(),
            cluster: cluster.clone(),
            refusal: std::sync::Mutex::default(),
        }),
        expected_members: cluster
            .sentinel
            .as_ref()
            .map(|sentinel| sentinel.nodes.clone())
            .unwrap_or_default(),
    };
    journal::with_progress(|progress| Ok(Member::start(options, progress)?))
}

/// Starts the sentinel, if one is configured. It runs until the returned metrics collector is dropped.
pub(crate) fn start_sentinel(cluster: &ClusterConfig, member: &Arc<Member>) -> Result<ClusterMetrics> {
    let sentinel_member = member.clone();
    let sentinel = cluster.sentinel_options().map(|options| {
        Sentinel::start(options, move || AppendStatus {
            last_acknowledged_at: sentinel_member.node().last_append_at(),
            unfit_reason: primary_fault(&sentinel_member),
        })
    });
    Ok(ClusterMetrics {
        member: member.clone(),
        sentinel: sentinel.transpose()?.map(Arc::new),
    })
}

/// Reports a primary that is reachable but full or damaged, which only this node can observe.
fn primary_fault(member: &Member) -> Option<UnfitReason> {
    if member.node().journal_is_full() {
        return Some(UnfitReason::DiskFull);
    }
    member.primary_is_damaged().then_some(UnfitReason::DataDamaged)
}

/// Handles a member that stopped on its own.
pub(crate) fn on_member_exit(exit: &MemberExit) {
    match exit {
        MemberExit::Stopped => tracing::info!("leadership was handed over; exiting"),
        MemberExit::LostLeadership => {
            // In-flight requests may be ahead of the journal, so exit before any response is sent.
            tracing::warn!("this node is no longer the writer; restarting");
            std::process::exit(STEPPED_DOWN_EXIT_CODE);
        }
        MemberExit::Fatal(error) => {
            tracing::error!(%error, "fatal error; aborting to protect the ledger");
            std::process::abort();
        }
    }
}
