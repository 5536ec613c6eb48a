//! Excerpts of a block, which travel in the `extra` line of a proof file: one transfer, or the commitment to a
//! statement. The verifier recomputes the block's hash from an excerpt.

use crate::bytes::{Reader, put_bytes, put_number};
use controls_state::Action;
use data_encoding::HEXLOWER;
use journal::{BlockHash, BookedTransfer, Header, PlainBlock};
use state::Command;
use transparency::Hash;
use transparency::tree::{Tree, leaf_hash, root_from_inclusion_proof, root_of, sha256};

const TRANSFER: u8 = 1;
const STATEMENT: u8 = 2;
/// The journal encodes this many transfers per group. Each group after an entry's first starts a leaf.
const GROUP_TRANSFERS: usize = 64;

/// Makes a statement's digest unguessable.
pub type Salt = [u8; 32];

/// What an excerpt shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// The ledger processed this transfer.
    Transfer(BookedTransfer),
    /// The ledger issued a statement.
    Statement {
        /// The result of [`statement_digest`].
        digest: String,
        /// The salt.
        salt: Salt,
    },
}

/// The value that the journal stores for a statement.
#[must_use]
pub fn statement_digest(salt: &Salt, statement: &[u8]) -> String {
    HEXLOWER.encode(&sha256(&[salt, statement]))
}

/// The excerpt for the transfer at `index` of the entry at `entry`. It contains at most two leaves, and with them up
/// to 127 other events.
#[must_use]
pub fn transfer_excerpt(block: &PlainBlock, entry: usize, index: usize) -> Vec<u8> {
    let leaf_start = |leaf: usize| {
        leaf.checked_sub(1)
            .map_or(0, |previous| block.leaf_ends[previous])
    };
    let leaf_bytes = |leaf: usize| &block.body[leaf_start(leaf)..block.leaf_ends[leaf]];
    let hashes: Vec<Hash> = (0..block.leaf_ends.len())
        .map(|leaf| leaf_hash(leaf_bytes(leaf)))
        .collect();
    let first_leaf = block
        .leaf_ends
        .partition_point(|end| *end <= block.entry_starts[entry]);
    let mut out = vec![TRANSFER];
    out.extend_from_slice(&block.header.hashed_fields());
    for number in [
        hashes.len(),
        first_leaf,
        block.entry_starts[entry] - leaf_start(first_leaf),
        index,
    ] {
        put_number(&mut out, number as u64);
    }
    for leaf in excerpt_leaves(first_leaf, index) {
        let Ok(path) = hashes.inclusion_proof(leaf as u64, hashes.len() as u64);
        put_bytes(&mut out, leaf_bytes(leaf));
        put_bytes(&mut out, path.as_flattened());
    }
    out
}

/// The leaf in which the entry starts and, if it is another one, the leaf that holds the transfer.
fn excerpt_leaves(first_leaf: usize, index: usize) -> impl Iterator<Item = usize> {
    let later_leaf = (index >= GROUP_TRANSFERS).then(|| first_leaf.saturating_add(index / GROUP_TRANSFERS));
    std::iter::once(first_leaf).chain(later_leaf)
}

/// The excerpt for a block that holds only the commitment to a statement.
#[must_use]
pub fn statement_excerpt(block: &PlainBlock, salt: &Salt) -> Vec<u8> {
    [&[STATEMENT][..], &block.header.hashed_fields(), salt, &block.body].concat()
}

/// Parses an excerpt. The header has the hash that follows from the excerpt, which the caller must find in the log.
/// Returns `None` if the excerpt is malformed.
#[must_use]
pub fn open_excerpt(excerpt: &[u8]) -> Option<(Header, Claim)> {
    let mut reader = Reader(excerpt);
    let [kind] = *reader.array()?;
    let mut header = Header::from_hashed_fields(reader.array()?, BlockHash::default());
    let claim = match kind {
        TRANSFER => open_transfer(&mut header, reader)?,
        STATEMENT => {
            let salt = *reader.array()?;
            header.hash = header.block_hash(&root_of(&[leaf_hash(reader.0)]));
            let Command::Controls(command) = header.decode_body(reader.0).ok()?.entries.pop()?.command else {
                return None;
            };
            let Action::Notarize { digest } = command.action else {
                return None;
            };
            Claim::Statement { digest, salt }
        }
        _ => return None,
    };
    Some((header, claim))
}

fn open_transfer(header: &mut Header, mut reader: Reader<'_>) -> Option<Claim> {
    let leaf_count: u64 = reader.number()?;
    let (first_leaf, entry_offset, index): (usize, usize, usize) =
        (reader.number()?, reader.number()?, reader.number()?);
    let (mut leaves, mut roots) = (Vec::new(), Vec::new());
    for leaf in excerpt_leaves(first_leaf, index) {
        let (bytes, (path, [])) = (reader.bytes()?, reader.bytes()?.as_chunks()) else {
            return None;
        };
        roots.push(root_from_inclusion_proof(
            leaf_hash(bytes),
            leaf as u64,
            leaf_count,
            path,
        )?);
        leaves.push(bytes);
    }
    if roots.first() != roots.last() || !reader.0.is_empty() {
        return None;
    }
    header.hash = header.block_hash(&roots[0]);
    let transfer = header.decode_transfer(leaves[0].get(entry_offset..)?, leaves.last()?, index);
    transfer.ok().map(Claim::Transfer)
}
