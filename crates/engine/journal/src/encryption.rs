//! Encrypts drafts into blocks and decrypts them again. Defines key derivation and nonces.
//!
//! Every journal implementation stores the same encrypted form: a header followed by the ciphertext.

use crate::header::{HEADER_BYTES, Header, SALT_BYTES};
use crate::{Block, BlockHash, Damage, Draft, Head, ShardId, Term};
use ledger::Height;
use std::num::NonZeroU32;
use storage::{DataKey, KeyError, KeyId, KeyRing, NONCE_BYTES};

/// Smaller bodies are never compressed: they gain little, and their size would reveal the most about one request.
const COMPRESSED_BODY_BYTES_MIN: usize = 4 << 10;

/// Encrypts blocks. Each instance derives its own key from the data key and a random salt, and uses a counter
/// as the nonce. No retry, restart or copy can therefore reuse a nonce with the same key.
#[derive(Debug)]
pub struct BlockEncryptor {
    shard: ShardId,
    keys: KeyRing,
    /// The ring's generation when this session began.
    key_generation: u64,
    key: DataKey,
    salt: [u8; SALT_BYTES],
    nonce_counter: u64,
    compresses: bool,
}

impl BlockEncryptor {
    /// Starts an encryption session with the key ring's current key. A reload of the ring starts another.
    ///
    /// # Panics
    /// If the system's random number generator fails.
    #[must_use]
    pub fn new(keys: &KeyRing, shard: ShardId) -> Self {
        let mut salt = [0; SALT_BYTES];
        aws_lc_rs::rand::fill(&mut salt).expect("the system's random generator works");
        Self {
            shard,
            keys: keys.clone(),
            key_generation: keys.generation(),
            key: derive_block_key(&keys.current(), &salt),
            salt,
            nonce_counter: 0,
            compresses: false,
        }
    }

    /// Sets whether large bodies are compressed before they are encrypted. The blocks' hashes stay the same.
    #[must_use]
    pub fn with_compression(self, compresses: bool) -> Self {
        Self { compresses, ..self }
    }

    /// Encrypts the draft as the successor of `previous_head`, and appends its header and ciphertext to `out`.
    ///
    /// # Panics
    /// If the draft is empty or larger than [`crate::BODY_BYTES_MAX`].
    pub fn encrypt(&mut self, previous_head: &Head, term: Term, draft: &Draft, out: &mut Vec<u8>) -> Header {
        assert!(!draft.is_empty(), "a block must not be empty");
        assert!(
            draft.body_bytes() <= crate::BODY_BYTES_MAX,
            "the draft is too large"
        );
        if self.keys.generation() != self.key_generation {
            *self = Self::new(&self.keys, self.shard).with_compression(self.compresses);
        }
        let compressed = (self.compresses && draft.body_bytes() >= COMPRESSED_BODY_BYTES_MIN)
            .then(|| lz4_flex::block::compress(draft.body()))
            .filter(|compressed| compressed.len() < draft.body_bytes());
        let mut nonce = [0; NONCE_BYTES];
        nonce[4..].copy_from_slice(&self.nonce_counter.to_be_bytes());
        self.nonce_counter += 1;
        let mut header = Header {
            body_version: draft.body_version(),
            rules_version: draft.rules_version(),
            shard: self.shard,
            key_id: self.key.id(),
            height: Height(previous_head.height.0 + 1),
            epoch: term.epoch,
            writer: term.writer,
            timestamp: draft.first_timestamp(),
            entry_count: draft.entry_count(),
            event_count: draft.event_count(),
            body_bytes: draft.body_bytes() as u32,
            compressed_bytes: compressed
                .as_ref()
                .and_then(|it| NonZeroU32::new(it.len() as u32)),
            nonce,
            salt: self.salt,
            previous_hash: previous_head.hash,
            hash: BlockHash::default(),
            tag: Default::default(),
        };
        header.hash = draft.block_hash(&header);
        let start = out.len();
        out.extend_from_slice(&[0; HEADER_BYTES]);
        out.extend_from_slice(compressed.as_deref().unwrap_or(draft.body()));
        let ciphertext = &mut out[start + HEADER_BYTES..];
        header.tag = self.key.encrypt(nonce, &header.associated_data(), ciphertext);
        out[start..start + HEADER_BYTES].copy_from_slice(&header.encode());
        header
    }
}

/// Decrypts blocks, caching the most recently derived key.
#[derive(Debug)]
pub struct BlockDecryptor {
    keys: KeyRing,
    cached_key: Option<(KeyId, [u8; SALT_BYTES], DataKey)>,
}

impl BlockDecryptor {
    /// Creates a decryptor for blocks encrypted with any key in the ring.
    #[must_use]
    pub fn new(keys: KeyRing) -> Self {
        Self {
            keys,
            cached_key: None,
        }
    }

    /// Decrypts the ciphertext in place, decodes it and checks the block's hash.
    ///
    /// # Errors
    /// [`Damage::Truncated`] if the length of `ciphertext` differs from the header's; otherwise
    /// [`Damage::DecryptionFailed`], [`Damage::InvalidBody`] or [`Damage::HashMismatch`].
    pub fn decrypt(&mut self, header: &Header, ciphertext: &mut [u8]) -> Result<Block, Damage> {
        if ciphertext.len() != header.stored_bytes() {
            return Err(Damage::Truncated);
        }
        let key = self.key_for(header).map_err(Damage::DecryptionFailed)?;
        key.decrypt(header.nonce, &header.associated_data(), ciphertext, &header.tag)
            .map_err(Damage::DecryptionFailed)?;
        if header.compressed_bytes.is_none() {
            return header.decode_body(ciphertext);
        }
        header.decode_body(&decompress(header, ciphertext)?)
    }

    /// Authenticates a block and returns its encoded body.
    pub(crate) fn decrypt_body(&mut self, header: &Header, ciphertext: &[u8]) -> Result<Vec<u8>, Damage> {
        let plaintext = self.plaintext(header, ciphertext)?;
        match header.compressed_bytes {
            Some(_) => decompress(header, &plaintext),
            None => Ok(plaintext),
        }
    }

    /// Verifies the ciphertext's authentication tag without decoding the body.
    ///
    /// # Errors
    /// [`Damage::Truncated`], [`Damage::DecryptionFailed`].
    pub fn authenticate(&mut self, header: &Header, ciphertext: &[u8]) -> Result<(), Damage> {
        self.plaintext(header, ciphertext).map(drop)
    }

    fn plaintext(&mut self, header: &Header, ciphertext: &[u8]) -> Result<Vec<u8>, Damage> {
        if ciphertext.len() != header.stored_bytes() {
            return Err(Damage::Truncated);
        }
        let mut plaintext = ciphertext.to_vec();
        let key = self.key_for(header).map_err(Damage::DecryptionFailed)?;
        key.decrypt(
            header.nonce,
            &header.associated_data(),
            &mut plaintext,
            &header.tag,
        )
        .map_err(Damage::DecryptionFailed)?;
        Ok(plaintext)
    }

    fn key_for(&mut self, header: &Header) -> Result<&DataKey, KeyError> {
        let matches_header =
            |(id, salt, _): &(KeyId, [u8; SALT_BYTES], DataKey)| *id == header.key_id && *salt == header.salt;
        if !self.cached_key.as_ref().is_some_and(matches_header) {
            let key = derive_block_key(&*self.keys.get(header.key_id)?, &header.salt);
            self.cached_key = Some((header.key_id, header.salt, key));
        }
        let (_, _, key) = self.cached_key.as_ref().expect("the key was just derived");
        Ok(key)
    }
}

fn decompress(header: &Header, compressed: &[u8]) -> Result<Vec<u8>, Damage> {
    let body_bytes = (header.body_bytes as usize).min(crate::BODY_BYTES_MAX);
    match lz4_flex::block::decompress(compressed, body_bytes) {
        Ok(body) if body.len() == header.body_bytes as usize => Ok(body),
        _ => Err(Damage::InconsistentParts("the body cannot be decompressed")),
    }
}

fn derive_block_key(key: &DataKey, salt: &[u8; SALT_BYTES]) -> DataKey {
    let mut purpose = *b"journal block \0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
    let length = purpose.len();
    purpose[length - SALT_BYTES..].copy_from_slice(salt);
    key.derive(&purpose)
}
