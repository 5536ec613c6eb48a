//! A node as a cluster member: it follows the writer, is promoted when elected, and exits when it loses
//! leadership.
//!
//! This crate decides when a node is promoted, where a follower gets its blocks, and which node serves a
//! request. It must not know the API's wire formats or rely on the election for safety: the journal is what
//! fences a second writer.
//!
//! # File map
//!
//! - Following the journal: `follow.rs`. Following the writer: `feed.rs`. Staleness: `freshness.rs`.
//! - Heartbeats: `heartbeat.rs`. Promotion and stepping down: `leadership.rs`.
//! - Handover, and locating the writer: `member.rs`. Clock checks: `clocks.rs`.
//! - Failover reports: `report.rs`.
//! - Renewing a region's permit: `region/permit.rs`. Moving the home: `region/controller.rs`.

mod clocks;
mod error;
mod feed;
mod follow;
mod freshness;
mod heartbeat;
mod leadership;
mod member;
mod peer_client;
mod region;
mod report;
mod reporter;
mod reports;

pub use error::MemberError;
pub use member::{Member, MemberExit, MemberOptions, MemberStatus, TermGuard, open_reader};
pub use region::{
    CopyStatus, EmptyingOrder, PatroniKeys, RecordStore, RegionOptions, RegionStatus, ServerReport, Site,
    StoreError, StoredRejoin,
};
