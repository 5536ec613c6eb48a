//! The integration tests of `node`, in one binary so that they are linked once.

mod account_parts;
mod compliance;
mod following;
mod healing;
mod keys;
mod memory_journal;
mod node;
mod regions;
mod replay;
mod rules_floor;
mod simulation;
mod support;
mod verify;
