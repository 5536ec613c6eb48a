//! Prompts and notices. Secrets are never echoed. Without a terminal, each prompt reads one line from
//! standard input.

use anyhow::{Context, Result, ensure};
use backup::notice::Notice;
use std::io::{IsTerminal as _, Write as _};

/// Prints a notice of a recovery procedure to standard error.
pub fn print_notice(notice: Notice) {
    match notice {
        Notice::Progress(text) => eprintln!("{text}"),
        Notice::Warning(text) => eprintln!("warning: {text}"),
        Notice::Note(text) => eprintln!("note: {text}"),
        Notice::Mismatch(text) => eprintln!("shanraq: {text}"),
    }
}

/// Prompts for a line, with echo.
pub fn prompt_line(prompt: &str) -> Result<String> {
    eprint!("{prompt}: ");
    std::io::stderr().flush()?;
    let mut answer = String::new();
    let bytes_read = std::io::stdin().read_line(&mut answer)?;
    ensure!(bytes_read > 0, "the input ended at the prompt: {prompt}");
    Ok(answer.trim().to_owned())
}

/// Asks whether to do something destructive, unless `--yes` was given.
pub fn confirm(is_confirmed: bool, question: &str) -> Result<()> {
    if !is_confirmed {
        ensure!(std::io::stdin().is_terminal(), "{question} Confirm with --yes");
        let answer = prompt_line(&format!("{question} Type yes"))?;
        ensure!(answer == "yes", "nothing was done");
    }
    Ok(())
}

/// Prompts for a secret, without echo.
pub fn prompt_secret(prompt: &str) -> Result<String> {
    if !std::io::stdin().is_terminal() {
        return prompt_line(prompt);
    }
    let answer =
        rpassword::prompt_password(format!("{prompt}: ")).context("cannot read from the terminal")?;
    Ok(answer.trim().to_owned())
}
