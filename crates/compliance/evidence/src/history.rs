//! Verifies the blocks of an export against two checkpoints, and names what is wrong with them.

use crate::export::{MAGIC, read_block};
use crate::review::{Findings, Review};
use crate::{Trust, VerifyError};
use journal::BlockHash;
use serde::Serialize;
use std::io::{self, BufRead, Write};
use transparency::SignedCheckpoint;
use transparency::tree::{Frontier, leaf_hash};

const OWN: &str = "the export's checkpoint";
const INDEPENDENT: &str = "the independent checkpoint";

/// What a verified export contains.
#[derive(Debug, Serialize)]
pub struct HistoryReport {
    /// The origin of the export's checkpoint.
    pub origin: String,
    /// The number of blocks.
    pub blocks: u64,
    /// The independent checkpoint covers this many of them. Only the export's own checkpoint covers the rest.
    pub independently_confirmed_blocks: u64,
    /// The given witnesses that cosigned the export's checkpoint.
    pub witnesses: Vec<String>,
    /// What the blocks hold.
    #[serde(flatten)]
    pub findings: Findings,
}

/// Verifies an export. `records` receives its audit records as JSON lines, which count only if this succeeds.
///
/// # Errors
/// [`VerifyError`], for the first problem in the order of the blocks.
pub fn verify_history(
    mut blocks: impl BufRead,
    own: &SignedCheckpoint,
    independent: &SignedCheckpoint,
    trust: &Trust,
    records: Option<&mut dyn Write>,
) -> Result<HistoryReport, VerifyError> {
    let witnesses = trust.check_cosigned(own, OWN)?;
    trust.check_signature(independent, INDEPENDENT)?;
    let mut magic = [0; MAGIC.len()];
    if blocks.read_exact(&mut magic).is_err() || magic != MAGIC {
        return Err(VerifyError::Input(
            "the file `blocks` is not from `shanraq audit export`".to_owned(),
        ));
    }
    let checkpoints = [(INDEPENDENT, &independent.checkpoint), (OWN, &own.checkpoint)];
    let (mut tree, mut review, mut body) = (Frontier::default(), Review::new(records), Vec::new());
    let (mut last, mut last_hash, mut violation) = (0, BlockHash::default(), None);
    let mut fork = None;
    loop {
        let header = match read_block(&mut blocks, &mut body) {
            Ok(Some(header)) => header,
            Ok(None) => break,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof && last < own.checkpoint.size => break,
            Err(error) => {
                return Err(VerifyError::Input(format!(
                    "cannot read block {}: {error}",
                    last + 1
                )));
            }
        };
        let block = header.decode_body(&body).map_err(|damage| {
            match header.rules_version > ledger::RULES_VERSION {
                true => VerifyError::Input(format!(
                    "block {} needs a newer verifier, or was changed: {damage}",
                    last + 1
                )),
                false => VerifyError::Changed(last + 1),
            }
        })?;
        if block.height.0 != last + 1 {
            return Err(misplaced(&mut blocks, last + 1, block.height.0));
        }
        if block.previous_hash != last_hash {
            return Err(VerifyError::Changed(last.max(1)));
        }
        (last, last_hash) = (last + 1, block.hash);
        tree.push(leaf_hash(&block.hash.0));
        // Damage explains a broken rule, so it is reported first.
        violation = violation.or_else(|| review.add_block(&block).err());
        fork = fork.or(checkpoints
            .into_iter()
            .find(|(_, it)| it.size == last && it.root != tree.root()));
    }
    let explanation = review.restore_note();
    if let Some((checkpoint, signed)) = fork {
        let size = signed.size;
        return Err(VerifyError::Forked {
            checkpoint,
            size,
            explanation,
        });
    }
    if let Some((checkpoint, signed)) = checkpoints.into_iter().rfind(|(_, it)| it.size > last) {
        let size = signed.size;
        return Err(
            match explanation.is_empty() || checkpoint == OWN || signed.origin == own.checkpoint.origin {
                true => VerifyError::Truncated {
                    last,
                    checkpoint,
                    size,
                },
                false => VerifyError::Forked {
                    checkpoint,
                    size,
                    explanation,
                },
            },
        );
    }
    if last > own.checkpoint.size {
        let problem = format!("{OWN} covers only {} of its {last} blocks", own.checkpoint.size);
        return Err(VerifyError::Signature(problem));
    }
    violation.map_or(Ok(()), Err)?;
    Ok(HistoryReport {
        origin: own.checkpoint.origin.clone(),
        blocks: last,
        independently_confirmed_blocks: independent.checkpoint.size,
        witnesses,
        findings: review.finish(),
    })
}

/// Tells a dropped block from one that comes later.
fn misplaced(rest: &mut impl BufRead, expected: u64, found: u64) -> VerifyError {
    let mut body = Vec::new();
    let mut later_headers = std::iter::from_fn(|| read_block(rest, &mut body).ok().flatten());
    match found < expected || later_headers.any(|header| header.height.0 == expected) {
        true => VerifyError::Reordered { expected, found },
        false => VerifyError::Dropped(expected),
    }
}
