//! The integration tests of `node`, in one binary so that they are linked once.

mod compliance;
mod following;
mod healing;
mod keys;
mod node;
mod regions;
mod replay;
mod simulation;
mod verify;
