//! FNV-1a with 128 bits, the hash of a channel's messages.

const OFFSET_BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
const PRIME: u128 = (1 << 88) + 0x13b;
const WORD_BYTES: usize = size_of::<u64>();

/// A zero byte only multiplies the hash by the prime, so a run of `n` zeros multiplies it by element `n`.
const POWERS: [u128; WORD_BYTES + 1] = {
    let (mut powers, mut zeros) = ([1; WORD_BYTES + 1], 1);
    while zeros <= WORD_BYTES {
        powers[zeros] = PRIME.wrapping_pow(zeros as u32);
        zeros += 1;
    }
    powers
};

fn add_byte(hash: u128, byte: &u8) -> u128 {
    (hash ^ u128::from(*byte)).wrapping_mul(PRIME)
}

/// Skips runs of zeros, which make up most of a message, because its integers have a fixed width.
fn add_bytes(mut hash: u128, mut bytes: &[u8]) -> u128 {
    while let Some(word) = bytes.first_chunk::<WORD_BYTES>() {
        let zeros = u64::from_le_bytes(*word).trailing_zeros() as usize / 8;
        (hash, bytes) = match zeros {
            0 => (add_byte(hash, &word[0]), &bytes[1..]),
            _ => (hash.wrapping_mul(POWERS[zeros]), &bytes[zeros..]),
        };
    }
    bytes.iter().fold(hash, add_byte)
}

/// The hash of the concatenated parts.
pub(crate) fn hash(parts: &[&[u8]]) -> u128 {
    parts
        .iter()
        .fold(OFFSET_BASIS, |hash, part| add_bytes(hash, part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipping_zeros_gives_the_hash_of_every_byte() {
        assert_eq!(hash(&[b"a"]), 0xd228_cb69_6f1a_8caf_7891_2b70_4e4a_8964);
        for pattern in 0..1_u32 << 14 {
            let bytes = Vec::from_iter((0..20).map(|at| (pattern >> (at % 14) & 1) as u8 * (at + 1)));
            let (head, tail) = bytes.split_at(pattern as usize % bytes.len());
            assert_eq!(hash(&[head, tail]), bytes.iter().fold(OFFSET_BASIS, add_byte));
        }
    }
}
