//! Parses ids on the command line.

/// Parses an account or transfer id.
pub fn parse(text: &str) -> Result<u128, String> {
    text.parse()
        .map_err(|_| format!("an id must be an integer from 1 to {}", u128::MAX - 1))
}
