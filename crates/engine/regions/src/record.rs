//! The record that names the home region, and the changes that the standby region and operators make to it.
//!
//! Every change is stored by compare-and-swap. The JSON form is a stored format.

use crate::{Drill, ShardFailover, ShardRecord};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How many failovers without an open gap the record keeps.
const CLOSED_FAILOVERS_MAX: usize = 10;

/// Which region writes, and how far the other region's copy has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Increases whenever a region takes over.
    pub generation: u64,
    /// The region that may write.
    pub home: String,
    pub pairing: Pairing,
    /// The epoch of the last writer that got a permit.
    pub epoch: u64,
    /// That writer; `None` until the generation has one.
    pub writer: Option<WriterAddress>,
    /// The address of the PostgreSQL server that this writer uses.
    #[serde(default)]
    pub primary: Option<String>,
    /// A block that the home's journal is known to hold.
    pub head: Position,
    /// A block that the partner's journal is known to hold.
    pub copied: Position,
    /// By number, including shard 0. Empty if an earlier release stored the record.
    #[serde(default)]
    pub shards: BTreeMap<u32, ShardRecord>,
    /// Whether an operator has allowed all `region` ledgers to continue alone. Pairing withdraws this.
    #[serde(default)]
    pub is_degrading_allowed: bool,
    /// Whether an operator has turned automatic failover off, as for planned downtime.
    #[serde(default)]
    pub is_paused: bool,
    /// The region to which an operator has asked the writer to hand over.
    #[serde(default)]
    pub switchover_to: Option<String>,
    /// The regions whose data may have diverged. They neither replicate nor serve until they rejoin.
    #[serde(default)]
    pub deposed: BTreeSet<String>,
    /// Oldest first.
    #[serde(default)]
    pub failovers: Vec<Failover>,
    #[serde(default)]
    pub drill: Option<Drill>,
}

/// How the home region relates to its partner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pairing {
    /// The partner holds everything that was acknowledged as `region`, and may take over by itself.
    Paired,
    /// The home continues without its partner, which must not take over by itself.
    #[default]
    Alone,
    /// The home has stopped writing for a switchover, and the partner holds every block.
    Handed,
}

/// A block of the journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    pub height: u64,
    /// About when it was written, in nanoseconds since the Unix epoch.
    pub time_ns: u64,
}

/// Where the nodes of other regions reach the writer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriterAddress {
    pub name: String,
    /// `host:port` of the API.
    pub api: String,
    /// `host:port` of the member listener, if it has one.
    pub peer: Option<String>,
}

/// Why a generation began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailoverKind {
    /// The home handed over, and nothing was lost.
    Switchover,
    /// The home fell silent while the regions were paired.
    Automatic,
    /// An operator accepted an unbounded loss.
    Forced,
}

/// One change of the home region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failover {
    /// The generation that it began.
    pub generation: u64,
    pub kind: FailoverKind,
    pub from: String,
    pub to: String,
    /// When it was decided, in nanoseconds since the Unix epoch.
    pub decided_ns: u64,
    /// The last epoch of the previous generation.
    pub previous_epoch: u64,
    /// The height that the previous writer last reported as copied.
    pub copied_height: u64,
    /// By number, including shard 0. Empty if an earlier release stored the record.
    #[serde(default)]
    pub shards: BTreeMap<u32, ShardFailover>,
    /// `None` for a switchover.
    pub gap: Option<Gap>,
    /// `None` until the new writer has checked the ledger.
    pub validation: Option<Validation>,
}

/// The period in which acknowledged `local` writes may have been lost. It ends at [`Failover::decided_ns`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// Every block up to this one survived. It is exact once the failover has a validation.
    pub after: Position,
    pub salvage: Option<Salvage>,
    /// The operator's explanation; `None` while the gap is open.
    pub closed_because: Option<String>,
}

/// What was recovered from a copy of the lost blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Salvage {
    pub blocks: u64,
    pub transfers: u64,
}

/// What the first writer of a generation found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Validation {
    /// When it finished, in nanoseconds since the Unix epoch.
    pub finished_ns: u64,
    /// The last block of the previous generations that the journal holds.
    pub surviving: Position,
    /// Whether the journal holds every block that the previous writer had reported as copied.
    pub has_copied_blocks: bool,
    /// Whether debits equal credits in every ledger.
    pub is_balanced: bool,
}

/// Why the record cannot be changed as asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    #[error("REG-0001: {0} is the home region")]
    IsHome(String),
    #[error("REG-0002: the regions are not paired; see `shanraq cluster region status`")]
    NotPaired,
    #[error("REG-0003: the regions are paired, so the home region still relies on its partner")]
    StillPaired,
    #[error("REG-0004: generation {0} has no gap")]
    NoGap(u64),
    #[error("REG-0005: region {0} may not write; the home region is {1}")]
    NotHome(String, String),
    #[error("REG-0006: a later writer has taken over, or the region has handed over")]
    Superseded,
    #[error("REG-0020: shard {0} has no writer that could hand over")]
    ShardIsSilent(u32),
    #[error(
        "REG-0021: shard {0} cannot join the regions; shard 0 needs a writer first, and 8 shards are the limit"
    )]
    ShardCannotJoin(u32),
    #[error(
        "REG-0007: the journal ends at height {found}, but it has held height {recorded}; if it was restored on purpose, run `shanraq cluster region failover --accept-loss --to {home}`"
    )]
    JournalBehind { found: u64, recorded: u64, home: String },
}

impl Pairing {
    /// The name that the API and the command line show.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Paired => "paired",
            Self::Alone => "alone",
            Self::Handed => "handed",
        }
    }
}

impl FailoverKind {
    /// The name that the API and the command line show.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Switchover => "switchover",
            Self::Automatic => "automatic",
            Self::Forced => "forced",
        }
    }
}

impl Validation {
    #[must_use]
    pub fn has_passed(&self) -> bool {
        self.has_copied_blocks && self.is_balanced
    }
}

impl Failover {
    /// The gap, unless an operator has closed it.
    #[must_use]
    pub fn open_gap(&self) -> Option<&Gap> {
        self.gap.as_ref().filter(|gap| gap.closed_because.is_none())
    }
}

impl Record {
    /// The record with which a cluster's first writer starts.
    #[must_use]
    pub fn first(home: &str, generation: u64) -> Self {
        Self {
            generation,
            home: home.to_owned(),
            pairing: Pairing::Alone,
            epoch: 0,
            writer: None,
            primary: None,
            head: Position::default(),
            copied: Position::default(),
            shards: BTreeMap::new(),
            is_degrading_allowed: false,
            is_paused: false,
            switchover_to: None,
            deposed: BTreeSet::new(),
            failovers: Vec::new(),
            drill: None,
        }
    }

    /// Whether a region's PostgreSQL should accept writes, and one of its nodes may become the writer.
    #[must_use]
    pub fn lets_write(&self, region: &str) -> bool {
        self.home == region && self.pairing != Pairing::Handed
    }

    /// Checks that a node of `region`, whose journal ends at `height`, may begin a term.
    ///
    /// # Errors
    /// The region is not the home, or its journal has lost blocks.
    pub fn check_candidate(&self, region: &str, height: u64) -> Result<(), RecordError> {
        if self.home != region {
            return Err(RecordError::NotHome(region.to_owned(), self.home.clone()));
        }
        if self.pairing == Pairing::Handed {
            return Err(RecordError::Superseded);
        }
        if height < self.head.height {
            return Err(RecordError::JournalBehind {
                found: height,
                recorded: self.head.height,
                home: self.home.clone(),
            });
        }
        Ok(())
    }

    /// Asks the writer to hand over to the partner region.
    ///
    /// # Errors
    /// That region is the home, the regions are not paired, or a shard has no writer.
    pub fn request_switchover(&mut self, to: &str) -> Result<(), RecordError> {
        if self.home == to {
            return Err(RecordError::IsHome(to.to_owned()));
        }
        if self.pairing == Pairing::Alone {
            return Err(RecordError::NotPaired);
        }
        if let Some(shard) = self.silent_shards().next() {
            return Err(RecordError::ShardIsSilent(shard));
        }
        self.switchover_to = Some(to.to_owned());
        Ok(())
    }

    /// Ends a switchover once the old home's primary has shut down. Does nothing in any other state.
    pub fn complete_switchover(&mut self, time_ns: u64) {
        if let (Pairing::Handed, Some(to)) = (self.pairing, self.switchover_to.clone()) {
            self.begin_generation(&to, FailoverKind::Switchover, time_ns);
        }
    }

    /// Makes `to` the home without the cooperation of `other`, the second of the two regions. The record must have
    /// been unchanged for [`crate::FAILOVER_WAIT`], so that no permit is valid. `to` may be the home already, as
    /// after a restore.
    pub fn fail_over(&mut self, to: &str, other: &str, time_ns: u64) {
        let kind = match self.pairing {
            Pairing::Handed => FailoverKind::Switchover,
            Pairing::Paired if self.home != to => FailoverKind::Automatic,
            Pairing::Paired | Pairing::Alone => FailoverKind::Forced,
        };
        self.deposed.remove(to);
        self.deposed.insert(other.to_owned());
        self.begin_generation(to, kind, time_ns);
    }

    fn begin_generation(&mut self, to: &str, kind: FailoverKind, time_ns: u64) {
        self.generation += 1;
        let is_forced = kind == FailoverKind::Forced;
        let parts = self.shards.iter_mut();
        let shards = parts
            .map(|(shard, part)| (*shard, part.end_generation(is_forced)))
            .collect();
        self.failovers.push(Failover {
            generation: self.generation,
            kind,
            from: std::mem::replace(&mut self.home, to.to_owned()),
            to: to.to_owned(),
            decided_ns: time_ns,
            previous_epoch: self.epoch,
            copied_height: self.copied.height,
            shards,
            gap: (kind != FailoverKind::Switchover).then_some(Gap {
                after: self.copied,
                salvage: None,
                closed_because: None,
            }),
            validation: None,
        });
        if is_forced {
            self.copied = Position::default();
        }
        self.head = self.copied;
        self.pairing = Pairing::Alone;
        (self.writer, self.primary) = (None, None);
        self.switchover_to = None;
        self.is_degrading_allowed = false;
        let mut excess = self.failovers.iter().filter(|it| it.open_gap().is_none()).count();
        self.failovers.retain(|failover| {
            let is_dropped = excess > CLOSED_FAILOVERS_MAX && failover.open_gap().is_none();
            excess -= usize::from(is_dropped);
            !is_dropped
        });
    }

    /// The failover that began this generation, if it has not been validated yet.
    #[must_use]
    pub fn unvalidated_failover(&self) -> Option<&Failover> {
        self.failovers.last().filter(|it| it.validation.is_none())
    }

    /// Stores the validation of a generation's failover, which also fixes the start of its gap.
    pub fn set_validation(&mut self, generation: u64, validation: &Validation) {
        let failover = self.failovers.iter_mut().find(|it| it.generation == generation);
        if let Some(failover) = failover.filter(|it| it.validation.is_none()) {
            if let Some(gap) = &mut failover.gap {
                gap.after = validation.surviving;
            }
            failover.validation = Some(validation.clone());
        }
    }

    /// The gap that the failover to `generation` left.
    ///
    /// # Errors
    /// There is none.
    pub fn gap_mut(&mut self, generation: u64) -> Result<&mut Gap, RecordError> {
        let failover = self.failovers.iter_mut().find(|it| it.generation == generation);
        failover
            .and_then(|it| it.gap.as_mut())
            .ok_or(RecordError::NoGap(generation))
    }

    /// Lets all `region` ledgers continue alone until the regions are paired again, or withdraws that.
    ///
    /// # Errors
    /// The regions are paired.
    pub fn allow_degrading(&mut self, is_allowed: bool) -> Result<(), RecordError> {
        if is_allowed && self.pairing != Pairing::Alone {
            return Err(RecordError::StillPaired);
        }
        self.is_degrading_allowed = is_allowed;
        Ok(())
    }

    /// Takes a region out of replication, so that its data can be copied again. `is_partner` is false for an edge.
    ///
    /// # Errors
    /// The region is the home, or it could still take over.
    pub fn depose(&mut self, region: &str, is_partner: bool) -> Result<(), RecordError> {
        if self.home == region {
            return Err(RecordError::IsHome(region.to_owned()));
        }
        if is_partner && self.pairing != Pairing::Alone {
            return Err(RecordError::StillPaired);
        }
        self.deposed.insert(region.to_owned());
        Ok(())
    }
}
