//! Policies as the node and the command line use them.

mod against_cedar;
mod comparing;
mod decisions;
mod support;
mod validation;
