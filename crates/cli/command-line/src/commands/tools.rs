//! `shanraq tools`: the commands that need no ledger.

use anyhow::Result;
use clap::{Command, Subcommand};

#[derive(Debug, Subcommand)]
pub enum Action {
    Bench(Box<bench::BenchArgs>),
    Completion(super::completion::CompletionArgs),
    Man(super::man::ManArgs),
}

/// Runs the command. Returns false if its result is negative.
pub fn run(action: Action, definition: impl Fn() -> Command) -> Result<bool> {
    match action {
        Action::Bench(args) => super::bench::run(*args),
        Action::Completion(args) => {
            super::completion::run(&args, &definition());
            Ok(true)
        }
        Action::Man(args) => super::man::run(&args, definition()).map(|()| true),
    }
}
