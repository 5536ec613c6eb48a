//! Selects a ledger and one of its timelines in an archive.

use crate::commands::backup::moment;
use anyhow::{Context, Result, bail};
use archive::{Line, Store};
use clap::Args;

/// Which of the chains in an archive.
#[derive(Debug, Args)]
pub struct LineArgs {
    /// Which ledger, where the archive has several.
    #[arg(long)]
    ledger: Option<String>,
    /// Which of its lines, where it was restored before.
    #[arg(long)]
    line: Option<String>,
}

impl LineArgs {
    /// The line that is meant.
    pub fn find(&self, store: &Store) -> Result<Line> {
        let ledger = store.ledger(self.ledger.as_deref())?;
        let lines = store.lines(&ledger)?;
        if let Some(name) = &self.line {
            let named = lines.into_iter().find(|line| line.name == *name);
            return named.with_context(|| format!("--line: ledger {ledger} has no line {name}"));
        }
        let mut found = Vec::new();
        for line in lines {
            if let Some(end) = store.end(&line)? {
                found.push((line, end));
            }
        }
        match found.len() {
            0 => bail!("ledger {ledger} has no blocks in {}", store.place()),
            1 => Ok(found.swap_remove(0).0),
            _ => {
                let told = found
                    .iter()
                    .map(|(line, end)| format!("{} (to {})", line.name, moment(end.timestamp)));
                let told: Vec<String> = told.collect();
                bail!(
                    "--line: must say which, as the ledger was restored: {}",
                    told.join(", ")
                )
            }
        }
    }
}
