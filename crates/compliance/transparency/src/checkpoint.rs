//! C2SP `tlog-checkpoint`: a log's signed statement of its size and root.

use crate::{FormatError, Hash, VerifierKey, decode_hash, decode_number, encode_hash};
use std::fmt;
use std::str::FromStr;

/// Bounds the work for a hostile checkpoint.
const SIGNATURES_MAX: usize = 100;

/// The state of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The log's unique name.
    pub origin: String,
    /// The number of entries.
    pub size: u64,
    /// The root of the tree of these entries.
    pub root: Hash,
}

/// A checkpoint with signatures that have not necessarily been verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedCheckpoint {
    /// What is signed.
    pub checkpoint: Checkpoint,
    /// The signed text, including any extension lines.
    pub(crate) text: String,
    pub(crate) signature_lines: Vec<String>,
}

impl SignedCheckpoint {
    /// Whether the checkpoint has a valid signature by this key.
    #[must_use]
    pub fn is_signed_by(&self, key: &VerifierKey) -> bool {
        self.signature_lines
            .iter()
            .any(|line| key.verifies(&self.text, line))
    }

    /// Adds the valid signature by this key from a witness's response. Returns whether there was one.
    pub fn add_cosignature(&mut self, key: &VerifierKey, response: &str) -> bool {
        let mut lines = response.lines().take(SIGNATURES_MAX);
        let line = lines.find(|line| key.verifies(&self.text, line));
        self.signature_lines.extend(line.map(str::to_owned));
        line.is_some()
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            formatter,
            "{}\n{}\n{}",
            self.origin,
            self.size,
            encode_hash(&self.root)
        )
    }
}

impl fmt::Display for SignedCheckpoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "{}\n{}", self.text, self.signature_lines.join("\n"))
    }
}

impl FromStr for SignedCheckpoint {
    type Err = FormatError;

    /// Also accepts the line endings and surrounding spaces that mail programs and editors introduce.
    fn from_str(note: &str) -> Result<Self, FormatError> {
        let mut lines = note.trim().lines().map(str::trim);
        let body: Vec<&str> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
        let signature_lines: Vec<String> = lines.filter(|line| !line.is_empty()).map(str::to_owned).collect();
        let ([origin, size, root, ..], 1..=SIGNATURES_MAX) = (&body[..], signature_lines.len()) else {
            return Err(FormatError(
                "is not a checkpoint: it needs an origin, a size, a root hash, an empty line and signatures",
            ));
        };
        if origin.chars().any(char::is_control) {
            return Err(FormatError(
                "is not a checkpoint: its origin contains a control character",
            ));
        }
        Ok(Self {
            checkpoint: Checkpoint {
                origin: (*origin).to_owned(),
                size: decode_number(size)?,
                root: decode_hash(root)?,
            },
            text: body.iter().flat_map(|line| [line, "\n"]).collect(),
            signature_lines,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Signer;

    #[test]
    fn a_checkpoint_verifies_after_reformatting_but_not_after_a_change() {
        let signer = Signer::new("shanraq/test", &[7; 32]);
        let key: VerifierKey = signer.verifier_key().to_string().parse().unwrap();
        let note = signer.sign(12, [1; 32]).to_string();
        for saved in [
            note.clone(),
            note.replace('\n', "\r\n"),
            format!("\n{} \n\n", note.trim_end()),
        ] {
            assert!(
                saved.parse::<SignedCheckpoint>().unwrap().is_signed_by(&key),
                "{saved:?}"
            );
        }
        let changed: SignedCheckpoint = note.replace("\n12\n", "\n13\n").parse().unwrap();
        assert!(!changed.is_signed_by(&key));
        let other_key = Signer::new("shanraq/test", &[8; 32]).verifier_key().clone();
        assert!(!note.parse::<SignedCheckpoint>().unwrap().is_signed_by(&other_key));
    }
}
