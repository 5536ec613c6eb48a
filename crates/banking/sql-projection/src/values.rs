//! Encodes numbers and ids in PostgreSQL's binary formats, for parameters and for COPY rows. This module is
//! pure.

use bytes::{BufMut, Bytes, BytesMut};
use std::error::Error;
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, accepts, to_sql_checked};

/// A 128-bit id as `uuid`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Uuid(pub(crate) u128);

impl ToSql for Uuid {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        out.put_u128(self.0);
        Ok(IsNull::No)
    }
    accepts!(UUID);
    to_sql_checked!();
}

impl<'a> FromSql<'a> for Uuid {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Box<dyn Error + Sync + Send>> {
        Ok(Self(u128::from_be_bytes(raw.try_into()?)))
    }
    accepts!(UUID);
}

/// A non-negative integer as `numeric`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Numeric(pub(crate) u128);

/// `numeric` stores groups of four decimal digits.
const GROUP_BASE: u128 = 10_000;
/// The number of groups in the largest value.
const GROUPS_MAX: usize = 10;

impl Numeric {
    /// Appends the binary form and returns its length.
    fn encode(self, out: &mut BytesMut) -> usize {
        let mut groups = [0_u16; GROUPS_MAX];
        let (mut rest, mut start) = (self.0, GROUPS_MAX);
        // Use 128-bit division only as long as necessary: most numbers are small, and the 64-bit loop is
        // faster.
        while rest > u128::from(u64::MAX) {
            start -= 1;
            groups[start] = (rest % GROUP_BASE) as u16;
            rest /= GROUP_BASE;
        }
        let mut rest = rest as u64;
        while rest > 0 {
            start -= 1;
            groups[start] = (rest % GROUP_BASE as u64) as u16;
            rest /= GROUP_BASE as u64;
        }
        let weight = (GROUPS_MAX - start).saturating_sub(1);
        let groups = &groups[start..];
        let group_count = groups
            .iter()
            .rposition(|&group| group != 0)
            .map_or(0, |it| it + 1);
        out.put_u16(group_count as u16);
        out.put_u16(weight as u16);
        // Sign and display scale.
        out.put_u32(0);
        for &group in &groups[..group_count] {
            out.put_u16(group);
        }
        8 + 2 * group_count
    }
}

impl ToSql for Numeric {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        self.encode(out);
        Ok(IsNull::No)
    }
    accepts!(NUMERIC);
    to_sql_checked!();
}

impl<'a> FromSql<'a> for Numeric {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Box<dyn Error + Sync + Send>> {
        let (header, groups) = raw.split_at_checked(8).ok_or("the numeric value is truncated")?;
        let read_u16 = |at: usize| usize::from(u16::from_be_bytes([header[at], header[at + 1]]));
        let (group_count, weight) = (read_u16(0), read_u16(2));
        let is_natural_number =
            header[4..8] == [0; 4] && (group_count == 0 || weight < GROUPS_MAX && group_count <= weight + 1);
        if groups.len() != 2 * group_count || !is_natural_number {
            return Err("the numeric value is not a non-negative integer".into());
        }
        let mut value = 0_u128;
        for index in 0..if group_count == 0 { 0 } else { weight + 1 } {
            let group = groups.as_chunks().0.get(index);
            let group = group.map_or(0, |&bytes| u16::from_be_bytes(bytes));
            let shifted = value.checked_mul(GROUP_BASE);
            value = shifted
                .and_then(|value| value.checked_add(group.into()))
                .ok_or("the numeric value exceeds 128 bits")?;
        }
        Ok(Self(value))
    }
    accepts!(NUMERIC);
}

/// Rows in COPY's binary format.
#[derive(Debug, Default)]
pub(crate) struct CopyBuffer {
    bytes: BytesMut,
    /// The offset of each row.
    row_offsets: Vec<usize>,
}

const COPY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
const COPY_TRAILER: &[u8] = &(-1_i16).to_be_bytes();

impl CopyBuffer {
    pub(crate) fn row_count(&self) -> u64 {
        self.row_offsets.len() as u64
    }

    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
        self.row_offsets.clear();
    }

    /// A complete COPY payload with up to `rows_max` rows from the zero-based index `first_row`; `None` past
    /// the last row.
    pub(crate) fn batch(&self, first_row: usize, rows_max: usize) -> Option<Bytes> {
        let begin = *self.row_offsets.get(first_row)?;
        let end = self.row_offsets.get(first_row.saturating_add(rows_max)).copied();
        let bytes = &self.bytes[begin..end.unwrap_or(self.bytes.len())];
        Some([COPY_HEADER, bytes, COPY_TRAILER].concat().into())
    }

    /// Begins a row with the given number of columns.
    pub(crate) fn begin_row(&mut self, columns: i16) -> &mut Self {
        self.row_offsets.push(self.bytes.len());
        self.bytes.put_i16(columns);
        self
    }

    pub(crate) fn null(&mut self) -> &mut Self {
        self.bytes.put_i32(-1);
        self
    }

    pub(crate) fn int8(&mut self, value: i64) -> &mut Self {
        self.bytes.put_i32(8);
        self.bytes.put_i64(value);
        self
    }

    pub(crate) fn int4(&mut self, value: i32) -> &mut Self {
        self.bytes.put_i32(4);
        self.bytes.put_i32(value);
        self
    }

    pub(crate) fn boolean(&mut self, value: bool) -> &mut Self {
        self.bytes.put_i32(1);
        self.bytes.put_u8(value.into());
        self
    }

    pub(crate) fn uuid(&mut self, value: u128) -> &mut Self {
        self.bytes.put_i32(16);
        self.bytes.put_u128(value);
        self
    }

    pub(crate) fn text(&mut self, value: &str) -> &mut Self {
        self.bytes.put_i32(value.len() as i32);
        self.bytes.put_slice(value.as_bytes());
        self
    }

    pub(crate) fn numeric(&mut self, value: u128) -> &mut Self {
        let length_offset = self.bytes.len();
        self.bytes.put_i32(0);
        let length = Numeric(value).encode(&mut self.bytes) as i32;
        self.bytes[length_offset..length_offset + 4].copy_from_slice(&length.to_be_bytes());
        self
    }

    /// Writes NULL for 0, which means "none" in ids and user data.
    pub(crate) fn uuid_or_null(&mut self, value: u128) -> &mut Self {
        if value == 0 { self.null() } else { self.uuid(value) }
    }

    pub(crate) fn numeric_or_null(&mut self, value: u128) -> &mut Self {
        if value == 0 {
            self.null()
        } else {
            self.numeric(value)
        }
    }

    pub(crate) fn int8_or_null(&mut self, value: u32) -> &mut Self {
        if value == 0 {
            self.null()
        } else {
            self.int8(value.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numeric_encoding_round_trips() {
        let mut numbers = vec![0, u128::MAX, u128::from(u64::MAX), u128::from(u64::MAX) + 1];
        for power in 0..39 {
            let power_of_ten = 10_u128.pow(power);
            numbers.extend([
                power_of_ten - 1,
                power_of_ten,
                power_of_ten + 1,
                power_of_ten.saturating_mul(3),
            ]);
        }
        for number in numbers {
            let mut bytes = BytesMut::new();
            assert_eq!(Numeric(number).encode(&mut bytes), bytes.len());
            let decoded = Numeric::from_sql(&Type::NUMERIC, &bytes).unwrap();
            assert_eq!(decoded, Numeric(number));
        }
    }

    #[test]
    fn batches_cover_all_rows_in_order() {
        let mut buffer = CopyBuffer::default();
        for number in 0..10 {
            buffer.begin_row(1).int4(number);
        }
        let numbers = |first, rows| {
            let batch = buffer.batch(first, rows)?;
            let rows = batch
                .strip_prefix(COPY_HEADER)
                .unwrap()
                .strip_suffix(COPY_TRAILER)
                .unwrap();
            let number = |row: &[u8]| i32::from_be_bytes(row[6..].try_into().unwrap());
            Some(rows.chunks(10).map(number).collect::<Vec<_>>())
        };
        assert_eq!(numbers(0, 4).unwrap(), [0, 1, 2, 3]);
        assert_eq!(numbers(4, 4).unwrap(), [4, 5, 6, 7]);
        assert_eq!(numbers(8, usize::MAX).unwrap(), [8, 9]);
        assert_eq!(numbers(10, 4), None);
    }

    #[test]
    fn invalid_numerics_are_rejected() {
        let is_rejected = |words: &[u16]| {
            let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_be_bytes()).collect();
            Numeric::from_sql(&Type::NUMERIC, &bytes).is_err()
        };
        assert!(is_rejected(&[1, 0, 0x4000, 0, 5]), "negative");
        assert!(is_rejected(&[0, 0, 0xc000, 0]), "not a number");
        assert!(is_rejected(&[2, 0, 0, 0, 5, 5]), "fractional");
        assert!(is_rejected(&[1, 9, 0, 0, 9999]), "beyond 128 bits");
        assert!(is_rejected(&[1, 0, 0, 0]), "truncated");
    }
}
