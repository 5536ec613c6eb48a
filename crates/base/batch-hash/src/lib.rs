//! SHA-256 and HMAC-SHA-256 of many messages at once.
//!
//! A CPU with AVX-512 hashes eight messages side by side. Everything else goes to AWS-LC, with the same results.

#[cfg(target_arch = "x86_64")]
mod avx512;
mod lanes;

use aws_lc_rs::{digest, hmac};
use lanes::{LANES, Lanes, Start};

/// A hash or a MAC.
pub type Digest = [u8; 32];

/// Two parts that are hashed one after the other.
pub type Message<'a> = [&'a [u8]; 2];

fn sha256(message: &Message<'_>) -> Digest {
    let hash = match *message {
        [whole, []] => digest::digest(&digest::SHA256, whole),
        parts => {
            let mut context = digest::Context::new(&digest::SHA256);
            parts.into_iter().for_each(|part| context.update(part));
            context.finish()
        }
    };
    hash.as_ref().as_chunks().0[0]
}

/// The hash of one message, as `sha256sum` prints it.
pub fn sha256_hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(&sha256(&[bytes, &[]]))
}

/// The hash of each message.
#[must_use]
pub fn sha256_each(messages: &[Message<'_>]) -> Vec<Digest> {
    let mut digests = Vec::with_capacity(messages.len());
    for group in messages.chunks(LANES) {
        match Lanes::if_faster_for(group) {
            Some(lanes) => digests.extend(&lanes.hash(Start::EMPTY, group)[..group.len()]),
            None => digests.extend(group.iter().map(sha256)),
        }
    }
    digests
}

/// A key for HMAC-SHA-256.
pub struct HmacKey {
    key: hmac::Key,
    /// The states after the inner and the outer padded key of RFC 2104.
    starts: Option<[Start; 2]>,
}

impl HmacKey {
    /// Prepares the key, which costs as much as two MACs.
    #[must_use]
    pub fn new(key: &[u8; 32]) -> Self {
        let padded = |pad: u8| std::array::from_fn(|index| key.get(index).unwrap_or(&0) ^ pad);
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, key),
            starts: Lanes::get().map(|lanes| [0x36, 0x5c].map(|pad| lanes.start_after(&padded(pad)))),
        }
    }

    /// The MAC of the concatenated parts.
    #[must_use]
    pub fn sign(&self, parts: &[&[u8]]) -> Digest {
        let mut context = hmac::Context::with_key(&self.key);
        parts.iter().for_each(|part| context.update(part));
        context.sign().as_ref().as_chunks().0[0]
    }

    /// The MAC of each message.
    #[must_use]
    pub fn sign_each(&self, messages: &[Message<'_>]) -> Vec<Digest> {
        let mut macs = Vec::with_capacity(messages.len());
        for group in messages.chunks(LANES) {
            match Lanes::if_faster_for(group).zip(self.starts) {
                Some((lanes, [inner, outer])) => {
                    let hashes = lanes.hash(inner, group);
                    let hashes = hashes.each_ref().map(|it| [&it[..], &[]]);
                    macs.extend(&lanes.hash(outer, &hashes)[..group.len()]);
                }
                None => macs.extend(group.iter().map(|it| self.sign(it))),
            }
        }
        macs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_length_split_and_batch_size_agrees_with_the_library() {
        let bytes: Vec<u8> = (0..40_u8).flat_map(|it| sha256(&[&[it], &[]])).collect();
        let (key, reference) = (
            HmacKey::new(&[7; 32]),
            hmac::Key::new(hmac::HMAC_SHA256, &[7; 32]),
        );
        for (length, spread) in (0..300).flat_map(|length| [0, 1, 37].map(|spread| (length, spread))) {
            for count in [0, 1, 2, 7, 8, 19] {
                let message = |index: usize| {
                    let whole = &bytes[index..][..length + index * spread];
                    whole.split_at(whole.len().min(index * index)).into()
                };
                let messages: Vec<Message<'_>> = (0..count).map(message).collect();
                let (hashes, macs) = (sha256_each(&messages), key.sign_each(&messages));
                assert_eq!([hashes.len(), macs.len()], [count; 2]);
                for (index, whole) in messages.iter().map(|it| it.concat()).enumerate() {
                    assert_eq!(hashes[index], digest::digest(&digest::SHA256, &whole).as_ref());
                    assert_eq!(macs[index], hmac::sign(&reference, &whole).as_ref());
                }
            }
        }
    }
}
