//! Counters of what happened in a run, and their display. This module is pure.

use std::fmt;
use std::ops::AddAssign;

/// Counters for one or more schedules. They are printed after every run, because a fault that never occurs
/// proves nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Schedules run, one per seed.
    pub seeds: u64,
    /// Steps taken.
    pub steps: u64,
    /// Blocks made durable.
    pub blocks: u64,
    /// Events acknowledged to clients.
    pub acknowledged_events: u64,
    /// Transfers that a limit or a freeze refused.
    pub refused_by_controls: u64,
    /// Captures, voids and adjustments of orders that were booked.
    pub hold_changes: u64,
    /// Refunds of orders that were booked.
    pub refunds: u64,
    /// Attempts at one of those after it was booked.
    pub repeats: u64,
    /// Attempts at one of those that failed after their order had changed.
    pub lost_races: u64,
    /// Reads answered by the sequencer.
    pub reads: u64,
    /// History queries answered.
    pub queries: u64,
    /// Power losses.
    pub power_losses: u64,
    /// Times the process was killed.
    pub kills: u64,
    /// Crashes during a disk operation.
    pub crashes_in_operation: u64,
    /// Crashes during recovery.
    pub crashes_in_recovery: u64,
    /// Times the node stopped itself after a disk fault.
    pub fatal_stops: u64,
    /// Graceful shutdowns.
    pub graceful_shutdowns: u64,
    /// Successful starts.
    pub restarts: u64,
    /// Starts that failed because of a disk fault.
    pub failed_starts: u64,
    /// Blocks that were in flight during a crash and survived it.
    pub in_flight_survived: u64,
    /// Failed disk operations.
    pub failed_operations: u64,
    /// Files torn by a power loss.
    pub torn_files: u64,
    /// Writes that failed because the disk was full.
    pub full_disk_writes: u64,
    /// Reads that saw a flipped bit.
    pub flipped_reads: u64,
    /// Bits flipped on the disk.
    pub flipped_bits: u64,
    /// Requests rejected at submission.
    pub rejected_requests: u64,
    /// Requests whose deadline had passed.
    pub expired_requests: u64,
}

impl AddAssign for Statistics {
    fn add_assign(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.steps += other.steps;
        self.blocks += other.blocks;
        self.acknowledged_events += other.acknowledged_events;
        self.hold_changes += other.hold_changes;
        self.refunds += other.refunds;
        self.repeats += other.repeats;
        self.lost_races += other.lost_races;
        self.reads += other.reads;
        self.queries += other.queries;
        self.power_losses += other.power_losses;
        self.kills += other.kills;
        self.crashes_in_operation += other.crashes_in_operation;
        self.crashes_in_recovery += other.crashes_in_recovery;
        self.fatal_stops += other.fatal_stops;
        self.graceful_shutdowns += other.graceful_shutdowns;
        self.restarts += other.restarts;
        self.failed_starts += other.failed_starts;
        self.in_flight_survived += other.in_flight_survived;
        self.failed_operations += other.failed_operations;
        self.torn_files += other.torn_files;
        self.full_disk_writes += other.full_disk_writes;
        self.flipped_reads += other.flipped_reads;
        self.flipped_bits += other.flipped_bits;
        self.rejected_requests += other.rejected_requests;
        self.expired_requests += other.expired_requests;
        self.refused_by_controls += other.refused_by_controls;
    }
}

impl fmt::Display for Statistics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} seeds, {} steps, {} blocks, {} events acknowledged ({} refused by a limit or a freeze), {} reads, {} history queries",
            self.seeds,
            self.steps,
            self.blocks,
            self.acknowledged_events,
            self.refused_by_controls,
            self.reads,
            self.queries
        )?;
        if self.hold_changes > 0 {
            writeln!(
                f,
                "{} captures, voids and adjustments, {} refunds, {} repeats, {} lost races",
                self.hold_changes, self.refunds, self.repeats, self.lost_races
            )?;
        }
        writeln!(
            f,
            "{} crashes ({} power losses, {} kills; {} inside a disk operation, {} during recovery), {} in-flight blocks survived",
            self.power_losses + self.kills,
            self.power_losses,
            self.kills,
            self.crashes_in_operation,
            self.crashes_in_recovery,
            self.in_flight_survived
        )?;
        writeln!(
            f,
            "{} restarts, {} failed starts, {} fatal stops, {} graceful shutdowns",
            self.restarts, self.failed_starts, self.fatal_stops, self.graceful_shutdowns
        )?;
        write!(
            f,
            "{} failed operations, {} torn files, {} flipped bits, {} flipped reads, {} writes to a full disk, {} requests rejected, {} past their deadline",
            self.failed_operations,
            self.torn_files,
            self.flipped_bits,
            self.flipped_reads,
            self.full_disk_writes,
            self.rejected_requests,
            self.expired_requests
        )
    }
}
