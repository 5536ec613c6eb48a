//! The protocol by which two regions share one ledger: which region may write, when a response may be sent, and
//! when the other region may take over.
//!
//! One [`Record`] in the global etcd names the home region. The [`Writer`] renews it, and each renewal is a permit
//! to respond for a limited time. A [`Standby`] takes over only after the record has been unchanged for longer
//! than that, so two regions never both respond.
//!
//! This crate must not perform I/O or read clocks. Every `now` is the time on the caller's monotonic clock, which
//! must keep running while the machine is suspended.
//!
//! # File map
//!
//! - The permit's duration, the failover wait and the maximum lag: this file.
//! - Which region may write: `record.rs`. The permit and pairing: `writer.rs`. Taking over: `standby.rs`.
//! - A ledger's durability: `setting.rs`. When a response may be sent: `release.rs`.
//! - Rejoining: `rejoin.rs`. Switchover drills: `drill.rs`.

mod bulk_window;
mod drill;
mod record;
mod rejoin;
mod release;
mod setting;
mod shards;
mod standby;
mod writer;

pub use bulk_window::BulkWindow;
pub use drill::Drill;
pub use record::{
    Failover, FailoverKind, Gap, Pairing, Position, Record, RecordError, Salvage, Validation, WriterAddress,
};
pub use rejoin::{Rejoin, RejoinStage};
pub use release::{Durability, Need, Priority, Refusal, Release, ReleaseState};
pub use setting::LedgerDurability;
pub use shards::{SHARDS_MAX, ShardFailover, ShardRecord};
pub use standby::{Standby, StandbyAction};
pub use writer::{Renewal, Writer, copied_height};

use std::time::Duration;

/// How often the writer renews the record.
pub const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a renewal permits responses, counted from when it was sent.
pub const PERMIT_DURATION: Duration = Duration::from_secs(15);
/// How long the record must be unchanged before another region takes over. The margin over
/// [`PERMIT_DURATION`] allows for clocks that run at different rates.
pub const FAILOVER_WAIT: Duration = Duration::from_secs(25);
// Release f6b528b holds a permit for 15 s and takes over after 25 s. It may run beside this one.
const _: () = assert!(PERMIT_DURATION.as_millis() <= 15_000 && FAILOVER_WAIT.as_millis() >= 20_000);
/// The writer continues alone if the partner's copy makes no progress for this long.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// While the regions are paired, `local` responses stop at this lag. It bounds what a failover can lose.
pub const LAG_MAX: Duration = Duration::from_secs(9);
