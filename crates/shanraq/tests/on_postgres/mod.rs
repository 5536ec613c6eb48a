//! Tests the real binary with a real PostgreSQL, standalone and as a cluster member.

mod clocks;
mod configuration;
mod control_failures;
mod data_keys;
mod drills;
mod external;
mod journal;
pub mod members;
mod migrate;
mod pgbackrest;
mod plaintext;
mod privacy;
mod problems;
mod projection;
mod pruning;
mod readers;
mod released;
mod rewind;
mod shard_databases;
mod shortened_journal;
pub mod support;
