//! Formats an error chain for users. Many errors already include their cause in their message, so duplicates
//! are omitted.

use anyhow::Error;

/// Joins the error and its causes into one line, outermost first.
pub fn format_chain(error: &Error) -> String {
    let mut line = String::new();
    for cause in error.chain().map(ToString::to_string) {
        if line.contains(&cause) {
            continue;
        }
        if !line.is_empty() {
            line.push_str(": ");
        }
        line.push_str(&cause);
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::anyhow;

    #[test]
    fn a_cause_already_in_the_message_is_not_repeated() {
        let error = anyhow!("KEY-0002: others may read it").context("NOD-0003: KEY-0002: others may read it");
        assert_eq!(format_chain(&error), "NOD-0003: KEY-0002: others may read it");
        let error = anyhow!("no such file").context("cannot read a.toml");
        assert_eq!(format_chain(&error), "cannot read a.toml: no such file");
    }
}
