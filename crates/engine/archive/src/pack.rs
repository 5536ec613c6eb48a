//! The content of a block object: encrypted blocks, concatenated. This module does no I/O.

use bytes::Bytes;
use journal::{Damage, EncryptedBlock, EncryptedBlockScan, HEADER_BYTES, Header, JournalError};
use ledger::Height;

/// An object takes no further block once it has this many bytes.
pub(crate) const OBJECT_TARGET_BYTES: usize = 8 << 20;
/// Every block header starts with these bytes.
const MAGIC: &[u8] = b"SHQBLOCK";

/// The blocks that can be located in an object without a key. Their bodies are not verified.
#[derive(Debug, Default)]
pub(crate) struct ObjectBlocks {
    /// Headers and ciphertexts, by ascending height.
    pub(crate) blocks: Vec<(Header, Bytes)>,
}

impl ObjectBlocks {
    /// Parses an object that should start with block `first`, and returns the first damage with the height at
    /// which it occurs.
    ///
    /// Parsing resumes at the next header after damage, because the remaining blocks may be the only intact
    /// copies.
    pub(crate) fn parse(mut rest: Bytes, first: Height) -> (Self, Option<(Height, Damage)>) {
        let (mut content, mut damage) = (Self::default(), None);
        let mut expected = first;
        while !rest.is_empty() || content.blocks.is_empty() && damage.is_none() {
            match parse_block_header(&rest, expected, damage.is_some()) {
                Ok((header, end)) => {
                    expected = Height(header.height.0.saturating_add(1));
                    content
                        .blocks
                        .push((header, rest.split_to(end).slice(HEADER_BYTES..)));
                }
                // The object is intact, but was stored under another name.
                Err(block_damage @ Damage::WrongHeight(_))
                    if content.blocks.is_empty() && damage.is_none() =>
                {
                    return (content, Some((first, block_damage)));
                }
                Err(block_damage) => {
                    damage.get_or_insert((expected, block_damage));
                    let next_header = rest.windows(MAGIC.len()).skip(1).position(|bytes| bytes == MAGIC);
                    rest = rest.slice(next_header.map_or(rest.len(), |at| at + 1)..);
                }
            }
        }
        (content, damage)
    }

    pub(crate) fn block(&self, height: Height) -> Option<&(Header, Bytes)> {
        let index = self
            .blocks
            .binary_search_by_key(&height, |(header, _)| header.height);
        index.ok().map(|at| &self.blocks[at])
    }

    pub(crate) fn last_header(&self) -> Option<&Header> {
        self.blocks.last().map(|(header, _)| header)
    }
}

/// The header at the start of `bytes`, and the length of its block.
fn parse_block_header(bytes: &[u8], expected: Height, may_skip: bool) -> Result<(Header, usize), Damage> {
    let header = Header::decode(bytes)?;
    if header.height < expected || header.height > expected && !may_skip {
        return Err(Damage::WrongHeight(header.height));
    }
    let end = HEADER_BYTES + header.stored_bytes();
    match end <= bytes.len() {
        true => Ok((header, end)),
        false => Err(Damage::Truncated),
    }
}

/// Consecutive blocks of a journal, ready for upload as one object.
pub(crate) struct Pack {
    pub(crate) bytes: Vec<u8>,
    pub(crate) first: Header,
    pub(crate) last: Header,
}

impl Pack {
    /// Takes blocks up to `until`, and stops early once the pack has `bytes_max` bytes. Returns `None` if
    /// there is no block.
    pub(crate) fn from_blocks(
        blocks: EncryptedBlockScan<'_>,
        until: Height,
        bytes_max: usize,
    ) -> Result<Option<Self>, JournalError> {
        let mut pack: Option<Self> = None;
        for block in blocks {
            let EncryptedBlock { header, bytes } = block?;
            let pack = pack.get_or_insert_with(|| Self {
                bytes: Vec::new(),
                first: header.clone(),
                last: header.clone(),
            });
            pack.bytes.extend_from_slice(&bytes);
            pack.last = header;
            if pack.last.height >= until || pack.bytes.len() >= bytes_max {
                break;
            }
        }
        Ok(pack)
    }
}

/// The name of an object within its timeline: the height of its first block.
pub(crate) fn height_to_name(first: Height) -> String {
    format!("{:020}", first.0)
}

/// Parses the height in an object name.
pub(crate) fn parse_height(name: &str) -> Option<Height> {
    let is_possible = |height: &u64| (1..u64::MAX / 2).contains(height);
    parse_number(name).filter(is_possible).map(Height)
}

/// Parses a number of exactly 20 digits, which is the form that numbers have in object names.
pub(crate) fn parse_number(name: &str) -> Option<u64> {
    let is_numeric = name.len() == 20 && name.bytes().all(|byte| byte.is_ascii_digit());
    is_numeric.then(|| name.parse().ok())?
}
