//! The unencrypted form of a block, and the block hash. Exports and proofs use this form, because an outsider can
//! check it without any key.

use crate::codec::{decode, decode_transfer_at};
use crate::merkle::finish_digest;
use crate::{Block, BlockHash, Damage, DecodeErrorKind, Draft, Header, ShardId, WriterId};
use aws_lc_rs::digest::{Context, SHA256};
use ledger::{ActorId, CreateTransferResult, Height, TimestampNs, Transfer};
use storage::KeyId;

/// The length of [`Header::hashed_fields`].
pub const HASHED_FIELDS_BYTES: usize = 94;

/// A block's encoded body, with the positions of its parts.
#[derive(Clone, Debug)]
pub struct PlainBlock {
    /// The fields about encryption are zero.
    pub header: Header,
    /// The encoded entries.
    pub body: Vec<u8>,
    /// The offset in the body at which each Merkle leaf ends.
    pub leaf_ends: Vec<usize>,
    /// The offset in the body at which each entry starts.
    pub entry_starts: Vec<usize>,
}

/// One transfer of a journal entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BookedTransfer {
    /// The sender of the request, or 0 if the ledger applied a scheduled transfer.
    pub actor: ActorId,
    /// When the ledger processed the transfer.
    pub timestamp: TimestampNs,
    /// Whether the entry applies scheduled transfers that have become due.
    pub is_due: bool,
    /// The transfer as it was submitted.
    pub transfer: Transfer,
    /// The ledger's result.
    pub result: CreateTransferResult,
}

/// A journal entry that submits transfers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransferRequest {
    /// Its sender.
    pub actor: ActorId,
    /// The timestamp of its first transfer.
    pub first: TimestampNs,
    /// The timestamp of its last transfer.
    pub last: TimestampNs,
}

impl PlainBlock {
    /// Encodes a block again. The encoding is canonical, so the hash stays the same.
    #[must_use]
    pub fn from_block(block: &Block) -> Self {
        let mut draft = Draft::from_block(block, &[]);
        let mut entry_starts = Vec::with_capacity(block.entries.len());
        for entry in &block.entries {
            entry_starts.push(draft.body_bytes());
            draft.push_entry(entry);
        }
        let header = Header {
            body_version: draft.body_version(),
            rules_version: block.rules_version,
            shard: block.shard,
            height: block.height,
            epoch: block.epoch,
            writer: block.writer,
            timestamp: block.timestamp,
            entry_count: draft.entry_count(),
            event_count: draft.event_count(),
            body_bytes: draft.body_bytes() as u32,
            previous_hash: block.previous_hash,
            ..Header::from_hashed_fields(&[0; HASHED_FIELDS_BYTES], block.hash)
        };
        let (body, leaf_ends) = draft.into_leaves();
        Self {
            header,
            body,
            leaf_ends,
            entry_starts,
        }
    }
}

impl Header {
    /// The fields that the block hash covers. They describe the block's logical content instead of its stored form,
    /// so that the chain survives a change of key or layout.
    ///
    /// # Panics
    /// Never: the fields have a fixed length.
    #[must_use]
    pub fn hashed_fields(&self) -> [u8; HASHED_FIELDS_BYTES] {
        let fields: [&[u8]; 11] = [
            &self.body_version.to_le_bytes(),
            &self.rules_version.to_le_bytes(),
            &self.shard.0.to_le_bytes(),
            &self.height.0.to_le_bytes(),
            &self.epoch.to_le_bytes(),
            &self.writer.0.to_le_bytes(),
            &self.timestamp.0.to_le_bytes(),
            &self.entry_count.to_le_bytes(),
            &self.event_count.to_le_bytes(),
            &self.body_bytes.to_le_bytes(),
            &self.previous_hash.0,
        ];
        fields
            .concat()
            .try_into()
            .expect("the fields have a fixed length")
    }

    /// The inverse of [`Header::hashed_fields`]. The fields about encryption are zero.
    #[must_use]
    pub fn from_hashed_fields(bytes: &[u8; HASHED_FIELDS_BYTES], hash: BlockHash) -> Self {
        fn take<const N: usize>(rest: &mut &[u8]) -> [u8; N] {
            let (field, tail) = rest.split_first_chunk().expect("the fields have a fixed length");
            *rest = tail;
            *field
        }
        let rest = &mut &bytes[..];
        Self {
            body_version: u16::from_le_bytes(take(rest)),
            rules_version: u32::from_le_bytes(take(rest)),
            shard: ShardId(u32::from_le_bytes(take(rest))),
            height: Height(u64::from_le_bytes(take(rest))),
            epoch: u64::from_le_bytes(take(rest)),
            writer: WriterId(u128::from_le_bytes(take(rest))),
            timestamp: TimestampNs(u64::from_le_bytes(take(rest))),
            entry_count: u32::from_le_bytes(take(rest)),
            event_count: u32::from_le_bytes(take(rest)),
            body_bytes: u32::from_le_bytes(take(rest)),
            previous_hash: BlockHash(take(rest)),
            hash,
            compressed_bytes: None,
            key_id: KeyId(0),
            nonce: Default::default(),
            salt: Default::default(),
            tag: Default::default(),
        }
    }

    /// The hash of the block with this header and this Merkle root of its body.
    #[must_use]
    pub fn block_hash(&self, merkle_root: &[u8; 32]) -> BlockHash {
        let mut context = Context::new(&SHA256);
        context.update(b"shanraq block hash 1\0");
        context.update(&self.hashed_fields());
        context.update(merkle_root);
        BlockHash(finish_digest(context))
    }

    /// Decodes the block's unencrypted body, and checks the block's hash.
    ///
    /// # Errors
    /// [`Damage::InvalidBody`] or [`Damage::HashMismatch`].
    pub fn decode_body(&self, body: &[u8]) -> Result<Block, Damage> {
        let decoded = decode(
            body,
            self.body_version,
            self.entry_count,
            self.event_count,
            self.timestamp,
        );
        let (entries, leaves) = decoded.map_err(Damage::InvalidBody)?;
        if self.block_hash(&leaves.root(body)) != self.hash {
            return Err(Damage::HashMismatch);
        }
        Ok(Block {
            shard: self.shard,
            height: self.height,
            epoch: self.epoch,
            writer: self.writer,
            timestamp: self.timestamp,
            rules_version: self.rules_version,
            previous_hash: self.previous_hash,
            entries,
            hash: self.hash,
        })
    }

    /// Decodes one transfer from parts of this block's body. `entry` begins with the transfer's entry. If `index` is
    /// 64 or more, `later_group` begins with the transfer's group.
    ///
    /// # Errors
    /// [`DecodeErrorKind`] if the bytes are not such parts.
    pub fn decode_transfer(
        &self,
        entry: &[u8],
        later_group: &[u8],
        index: usize,
    ) -> Result<BookedTransfer, DecodeErrorKind> {
        decode_transfer_at(self, entry, later_group, index)
    }
}
