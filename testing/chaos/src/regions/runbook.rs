//! Reads the runbook, so that the campaign tests what operators are told.

use anyhow::{Context, Result};

const TEXT: &str = include_str!("../../../../docs/runbooks/regions.md");

/// The commands of the first shell block under a heading, without the program's name.
pub(super) fn commands(heading: &str) -> Result<Vec<&'static str>> {
    let block = || {
        TEXT.split_once(&format!("# {heading}\n"))?
            .1
            .split_once("```sh\n")?
            .1
            .split_once("```")
    };
    let (block, _) = block().with_context(|| format!("the runbook has no commands under {heading:?}"))?;
    Ok(block
        .lines()
        .filter_map(|line| line.strip_prefix("shanraq "))
        .collect())
}

/// Whether the runbook's table says that the operation in this column works in a state.
pub(super) fn works(state: &str, column: &str) -> Result<bool> {
    let row = |first: &str| {
        TEXT.lines()
            .find(|line| line.starts_with(&format!("| {first} |")))
    };
    let cell = || {
        let mut cells = row("State")?.split('|').zip(row(state)?.split('|'));
        cells
            .find(|(head, _)| head.trim() == column)
            .map(|(_, cell)| cell.trim() == "yes")
    };
    cell().with_context(|| format!("the runbook's table has no cell for {state:?} and {column:?}"))
}
