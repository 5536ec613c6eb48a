//! C2SP `tlog-proof`: a checkpoint and an inclusion proof in one file.

use crate::tree::{leaf_hash, root_from_inclusion_proof};
use crate::{FormatError, Hash, SignedCheckpoint, decode_hash, decode_number, encode_hash};
use data_encoding::BASE64;
use std::fmt;
use std::str::FromStr;

const HEADER: &str = "c2sp.org/tlog-proof@v1";

/// A proof that an entry is in a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProofFile {
    /// Data from which the verifier computes the entry. It is not authenticated by itself.
    pub extra: Vec<u8>,
    /// The entry's position, starting at 0.
    pub index: u64,
    /// The inclusion proof.
    pub path: Vec<Hash>,
    /// The checkpoint that the proof leads to.
    pub checkpoint: SignedCheckpoint,
}

impl ProofFile {
    /// Whether the proof leads from this entry to the checkpoint's root. The caller checks the signatures.
    #[must_use]
    pub fn includes(&self, entry: &[u8]) -> bool {
        let checkpoint = &self.checkpoint.checkpoint;
        root_from_inclusion_proof(leaf_hash(entry), self.index, checkpoint.size, &self.path)
            == Some(checkpoint.root)
    }
}

impl fmt::Display for ProofFile {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            formatter,
            "{HEADER}\nextra {}\nindex {}",
            BASE64.encode(&self.extra),
            self.index
        )?;
        self.path
            .iter()
            .try_for_each(|hash| writeln!(formatter, "{}", encode_hash(hash)))?;
        write!(formatter, "\n{}", self.checkpoint)
    }
}

impl FromStr for ProofFile {
    type Err = FormatError;

    fn from_str(text: &str) -> Result<Self, FormatError> {
        let mut lines = text.trim().lines().map(str::trim);
        if lines.next() != Some(HEADER) {
            return Err(FormatError(
                "is not a proof: its first line must be c2sp.org/tlog-proof@v1",
            ));
        }
        let extra = lines
            .next()
            .and_then(|line| BASE64.decode(line.strip_prefix("extra ")?.as_bytes()).ok());
        let extra = extra.ok_or(FormatError(
            "the proof's `extra` line is missing or is not Base64",
        ))?;
        let index = lines.next().and_then(|line| line.strip_prefix("index "));
        let index = decode_number(index.ok_or(FormatError("the proof's `index` line is missing"))?)?;
        let path = lines
            .by_ref()
            .take_while(|line| !line.is_empty())
            .map(decode_hash);
        Ok(Self {
            extra,
            index,
            path: path.collect::<Result<_, _>>()?,
            checkpoint: lines.collect::<Vec<_>>().join("\n").parse()?,
        })
    }
}
