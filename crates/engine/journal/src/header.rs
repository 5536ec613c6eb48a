//! The plaintext header that precedes a block's ciphertext: its layout, checksum and version checks.
//!
//! The layout is specified in `docs/development/stored-formats.md`. All numbers are little-endian.

use crate::codec::{BODY_VERSION, BODY_VERSION_FIRST};
use crate::{BlockHash, Damage, Head, ShardId, WriterId};
use aws_lc_rs::digest::{SHA256, digest};
use ledger::{Height, TimestampNs};
use std::num::NonZeroU32;
use storage::{KeyId, NONCE_BYTES, Nonce, TAG_BYTES};

/// The format version of the header and the data that follows it.
pub const FORMAT_VERSION: u16 = 1;
/// The format version of a block whose body was compressed before it was encrypted.
const COMPRESSED_FORMAT_VERSION: u16 = 2;
/// The length of a header.
pub const HEADER_BYTES: usize = 200;
/// The length of an encryption session's salt; see [`Header::salt`].
pub const SALT_BYTES: usize = 16;

/// The length of the AEAD associated data: everything before the tag.
pub(crate) const ASSOCIATED_BYTES: usize = 176;
const MAGIC: [u8; 8] = *b"SHQBLOCK";
const CHECKSUMMED_BYTES: usize = ASSOCIATED_BYTES + TAG_BYTES;

/// The plaintext header of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// Version of the body's encoding.
    pub body_version: u16,
    /// The rules version under which the block was applied.
    pub rules_version: u32,
    /// The journal that the block belongs to.
    pub shard: ShardId,
    /// The data key from which the block's key is derived.
    pub key_id: KeyId,
    /// The block's position, starting at 1.
    pub height: Height,
    /// The writer's term.
    pub epoch: u64,
    /// The writer that produced the block.
    pub writer: WriterId,
    /// The timestamp of the first entry.
    pub timestamp: TimestampNs,
    /// The number of entries in the body.
    pub entry_count: u32,
    /// The total number of events in those entries.
    pub event_count: u32,
    /// The length of the body.
    pub body_bytes: u32,
    /// The body's length after compression, or `None` if it is stored uncompressed.
    pub compressed_bytes: Option<NonZeroU32>,
    /// The AEAD nonce, which is unique per derived key.
    pub nonce: Nonce,
    /// A random value per encryption session. The block's key is derived from the data key and this salt.
    pub salt: [u8; SALT_BYTES],
    /// The hash of the previous block.
    pub previous_hash: BlockHash,
    /// The block's hash.
    pub hash: BlockHash,
    /// The authentication tag.
    pub tag: [u8; TAG_BYTES],
}

impl Header {
    /// The length of the ciphertext that follows the header.
    #[must_use]
    pub fn stored_bytes(&self) -> usize {
        self.compressed_bytes.map_or(self.body_bytes, NonZeroU32::get) as usize
    }

    /// The bytes that the tag authenticates.
    pub(crate) fn associated_data(&self) -> [u8; ASSOCIATED_BYTES] {
        let mut writer = Writer {
            bytes: [0; ASSOCIATED_BYTES],
            position: 0,
        };
        writer.put(&MAGIC);
        let (format, compressed_bytes) = match self.compressed_bytes {
            Some(bytes) => (COMPRESSED_FORMAT_VERSION, bytes.get()),
            None => (FORMAT_VERSION, 0),
        };
        writer.put(&format.to_le_bytes());
        writer.put(&(HEADER_BYTES as u16).to_le_bytes());
        writer.put(&compressed_bytes.to_le_bytes());
        writer.put(&self.body_version.to_le_bytes());
        writer.put(&0_u16.to_le_bytes());
        writer.put(&self.rules_version.to_le_bytes());
        writer.put(&self.shard.0.to_le_bytes());
        writer.put(&self.key_id.0.to_le_bytes());
        writer.put(&self.height.0.to_le_bytes());
        writer.put(&self.epoch.to_le_bytes());
        writer.put(&self.writer.0.to_le_bytes());
        writer.put(&self.timestamp.0.to_le_bytes());
        writer.put(&self.entry_count.to_le_bytes());
        writer.put(&self.event_count.to_le_bytes());
        writer.put(&self.body_bytes.to_le_bytes());
        writer.put(&self.nonce);
        writer.put(&self.salt);
        writer.put(&self.previous_hash.0);
        writer.put(&self.hash.0);
        assert!(
            writer.position == ASSOCIATED_BYTES,
            "the fields must fill the header"
        );
        writer.bytes
    }

    /// Serializes the header, including its tag and checksum.
    #[must_use]
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..ASSOCIATED_BYTES].copy_from_slice(&self.associated_data());
        bytes[ASSOCIATED_BYTES..CHECKSUMMED_BYTES].copy_from_slice(&self.tag);
        let checksum = checksum(&bytes[..CHECKSUMMED_BYTES]);
        bytes[CHECKSUMMED_BYTES..].copy_from_slice(&checksum);
        bytes
    }

    /// Parses a header. The checksum is verified first, so that a flipped bit is never mistaken for a newer
    /// version.
    ///
    /// # Errors
    /// [`Damage::CorruptHeader`], [`Damage::Truncated`], [`Damage::UnsupportedVersion`].
    pub fn decode(bytes: &[u8]) -> Result<Self, Damage> {
        let bytes: &[u8; HEADER_BYTES] = bytes.first_chunk().ok_or(Damage::Truncated)?;
        if bytes[..8] != MAGIC || checksum(&bytes[..CHECKSUMMED_BYTES]) != bytes[CHECKSUMMED_BYTES..] {
            return Err(Damage::CorruptHeader);
        }
        let mut reader = Reader { bytes, position: 8 };
        let expect_value = |what, found: u32, expect_value: u32| {
            if found == expect_value {
                Ok(())
            } else {
                Err(Damage::UnsupportedVersion { what, found })
            }
        };
        let format = u16::from_le_bytes(reader.take());
        if format != COMPRESSED_FORMAT_VERSION {
            expect_value("block format", format.into(), FORMAT_VERSION.into())?;
        }
        expect_value(
            "header length",
            u16::from_le_bytes(reader.take()).into(),
            HEADER_BYTES as u32,
        )?;
        let compressed_bytes = match (format, u32::from_le_bytes(reader.take())) {
            (FORMAT_VERSION, flags) => expect_value("block flags", flags, 0).map(|()| None)?,
            (_, bytes) => Some(NonZeroU32::new(bytes).ok_or(Damage::CorruptHeader)?),
        };
        let body_version = u16::from_le_bytes(reader.take());
        if !(BODY_VERSION_FIRST..=BODY_VERSION).contains(&body_version) {
            return Err(Damage::UnsupportedVersion {
                what: "body encoding",
                found: body_version.into(),
            });
        }
        expect_value("reserved field", u16::from_le_bytes(reader.take()).into(), 0)?;
        Ok(Self {
            body_version,
            rules_version: u32::from_le_bytes(reader.take()),
            shard: ShardId(u32::from_le_bytes(reader.take())),
            key_id: KeyId(u32::from_le_bytes(reader.take())),
            height: Height(u64::from_le_bytes(reader.take())),
            epoch: u64::from_le_bytes(reader.take()),
            writer: WriterId(u128::from_le_bytes(reader.take())),
            timestamp: TimestampNs(u64::from_le_bytes(reader.take())),
            entry_count: u32::from_le_bytes(reader.take()),
            event_count: u32::from_le_bytes(reader.take()),
            body_bytes: u32::from_le_bytes(reader.take()),
            compressed_bytes,
            nonce: reader.take::<NONCE_BYTES>(),
            salt: reader.take(),
            previous_hash: BlockHash(reader.take()),
            hash: BlockHash(reader.take()),
            tag: reader.take(),
        })
    }

    /// The journal head at this block, approximated from the header: the timestamp is the first entry's, not
    /// the last's.
    #[must_use]
    pub fn as_head(&self) -> Head {
        Head {
            height: self.height,
            hash: self.hash,
            epoch: self.epoch,
            writer: self.writer,
            timestamp: self.timestamp,
        }
    }

    /// Checks that this block is a valid successor of `previous_head` in the given shard's journal.
    ///
    /// # Errors
    /// The first failed check, in the order [`Damage::WrongShard`], [`Damage::WrongHeight`], [`Damage::PreviousHashMismatch`],
    /// [`Damage::TermOutOfOrder`], [`Damage::TimestampOutOfOrder`].
    pub fn check_follows(&self, shard: ShardId, previous_head: &Head) -> Result<(), Damage> {
        if self.shard != shard {
            return Err(Damage::WrongShard(self.shard.0));
        }
        if self.height.0 != previous_head.height.0 + 1 {
            return Err(Damage::WrongHeight(self.height));
        }
        if self.previous_hash != previous_head.hash {
            return Err(Damage::PreviousHashMismatch);
        }
        let same_term = self.epoch == previous_head.epoch && self.writer == previous_head.writer;
        if self.epoch <= previous_head.epoch && !same_term {
            return Err(Damage::TermOutOfOrder {
                found: self.epoch,
                writer: self.writer,
                previous: previous_head.epoch,
            });
        }
        if self.timestamp <= previous_head.timestamp {
            return Err(Damage::TimestampOutOfOrder {
                found: self.timestamp,
                previous: previous_head.timestamp,
            });
        }
        Ok(())
    }
}

fn checksum(bytes: &[u8]) -> [u8; 8] {
    *digest(&SHA256, bytes)
        .as_ref()
        .first_chunk()
        .expect("SHA-256 gives 32 bytes")
}

struct Writer {
    bytes: [u8; ASSOCIATED_BYTES],
    position: usize,
}

impl Writer {
    fn put(&mut self, bytes: &[u8]) {
        self.bytes[self.position..self.position + bytes.len()].copy_from_slice(bytes);
        self.position += bytes.len();
    }
}

struct Reader<'a> {
    bytes: &'a [u8; HEADER_BYTES],
    position: usize,
}

impl Reader<'_> {
    fn take<const N: usize>(&mut self) -> [u8; N] {
        let bytes = self.bytes[self.position..]
            .first_chunk()
            .expect("the header is long enough");
        self.position += N;
        *bytes
    }
}
