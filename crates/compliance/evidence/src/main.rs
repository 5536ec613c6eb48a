//! `shanraq-verify`: checks exports, proofs and receipts without a ledger.

use clap::Parser;
use std::process::ExitCode;

/// Verify a Shanraq export, proof or receipt offline
#[derive(Parser)]
#[command(name = "shanraq-verify", version = metrics::RELEASE)]
struct Cli {
    #[command(flatten)]
    arguments: evidence::command::Arguments,
}

fn main() -> ExitCode {
    match evidence::command::run(&Cli::parse().arguments) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(2),
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}
