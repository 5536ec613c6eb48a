//! Low-level helpers that the ledger, the wire format and the history index use for every transfer. They are not part
//! of the public API.

const CACHE_LINE_BYTES: usize = 64;

/// How many rows ahead a loop prefetches the memory that it will write.
pub(crate) const PREFETCH_DISTANCE: usize = 8;

/// Asks the CPU to start loading `value` into its cache, without waiting for it.
#[inline]
pub fn prefetch<T>(value: &T) {
    let start = std::ptr::from_ref(value).cast::<u8>();
    for offset in (0..size_of::<T>()).step_by(CACHE_LINE_BYTES) {
        branches::prefetch_read_data::<u8, 0>(start.wrapping_add(offset));
    }
    if size_of::<T>() > align_of::<T>() {
        branches::prefetch_read_data::<u8, 0>(start.wrapping_add(size_of::<T>() - 1));
    }
}

/// Collects the fields of one record, so that the output grows once per record instead of once per byte.
///
/// `N` must exceed the longest record by 7 bytes. A write past the end panics.
pub struct RecordBuffer<const N: usize> {
    bytes: [u8; N],
    length: usize,
}

impl<const N: usize> Default for RecordBuffer<N> {
    fn default() -> Self {
        Self {
            bytes: [0; N],
            length: 0,
        }
    }
}

impl<const N: usize> RecordBuffer<N> {
    /// Empties the buffer for the next record.
    #[inline]
    pub fn clear(&mut self) {
        self.length = 0;
    }

    /// The record so far.
    #[inline]
    #[must_use]
    pub fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.length]
    }

    /// Appends these bytes.
    #[inline(always)]
    pub fn fixed<const LENGTH: usize>(&mut self, bytes: [u8; LENGTH]) {
        let start = self.length;
        self.bytes[start..][..LENGTH].copy_from_slice(&bytes);
        self.length = start + LENGTH;
    }

    /// Appends a LEB128 varint. The lengths of amounts are unpredictable, so values of two to eight bytes are encoded
    /// without a branch.
    #[inline(always)]
    pub fn varint(&mut self, value: u64) {
        if value < 0x80 {
            return self.fixed([value as u8]);
        }
        if value >= 1 << 56 {
            return self.long_varint(value.into());
        }
        let continued_bytes = value.ilog2() / 7;
        let groups = (value & 0x0fff_ffff) | (value & 0x00ff_ffff_f000_0000) << 4;
        let groups = (groups & 0x0000_3fff_0000_3fff) | (groups & 0x0fff_c000_0fff_c000) << 2;
        let groups = (groups & 0x007f_007f_007f_007f) | (groups & 0x3f80_3f80_3f80_3f80) << 1;
        let continuation_bits = 0x8080_8080_8080_8080 & !(u64::MAX << (8 * continued_bytes));
        let start = self.length;
        self.fixed((groups | continuation_bits).to_le_bytes());
        self.length = start + continued_bytes as usize + 1;
    }

    /// Appends a LEB128 varint of up to 128 bits.
    #[inline(always)]
    pub fn varint_128(&mut self, value: u128) {
        match u64::try_from(value) {
            Ok(value) => self.varint(value),
            Err(_) => self.long_varint(value),
        }
    }

    #[cold]
    fn long_varint(&mut self, mut value: u128) {
        while value >= 0x80 {
            self.fixed([value as u8 | 0x80]);
            value >>= 7;
        }
        self.fixed([value as u8]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_of_every_length_match_the_bytewise_encoding() {
        for shift in 0..128 {
            for pattern in [1 << 127, u128::MAX, 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835] {
                let (mut fast, mut bytewise) = (RecordBuffer::<32>::default(), RecordBuffer::<32>::default());
                fast.varint_128(pattern >> shift);
                bytewise.long_varint(pattern >> shift);
                assert_eq!(fast.as_slice(), bytewise.as_slice(), "{pattern:x} >> {shift}");
            }
        }
    }
}
