//! Integration tests for policies, as used by the node and the command line.

mod against_cedar;
mod comparing;
mod decisions;
mod support;
mod validation;
