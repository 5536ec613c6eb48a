//! The binary record format for numbers, rows and accounts. Decoding returns `None` for malformed input. The
//! manifest holds the format version.

use ledger::hot_path::RecordBuffer;
use ledger::{
    Account, AccountFlags, AccountId, AccountNumber, AccountingDay, Amount, Balances, Code, Control,
    CreateTransferResult, LedgerId, Row, RowKind, TimestampNs, Transfer, TransferFlags, TransferId,
};

/// A forward-only reader over a byte slice.
pub(crate) struct ByteReader<'b>(pub &'b [u8]);

impl ByteReader<'_> {
    #[inline]
    pub fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (head, tail) = self.0.split_first_chunk::<N>()?;
        self.0 = tail;
        Some(*head)
    }

    pub fn u64(&mut self) -> Option<u64> {
        self.take().map(u64::from_le_bytes)
    }

    pub fn u128(&mut self) -> Option<u128> {
        self.take().map(u128::from_le_bytes)
    }

    /// Reads a LEB128 varint: seven bits per byte, least significant first.
    #[inline]
    pub fn varint(&mut self) -> Option<u128> {
        let mut value = 0_u128;
        let mut shift = 0;
        loop {
            let [byte] = self.take()?;
            let bits = u128::from(byte & 0x7f);
            if shift > 121 && bits >> (128 - shift) != 0 {
                return None;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
            shift += 7;
            if shift > 127 {
                return None;
            }
        }
    }

    /// A faster [`ByteReader::varint`] for values of up to 64 bits, which is the common case.
    #[inline]
    pub fn varint64(&mut self) -> Option<u64> {
        let mut value = 0_u64;
        let mut shift = 0;
        loop {
            let [byte] = self.take()?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                return None;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
            shift += 7;
            if shift > 63 {
                return None;
            }
        }
    }

    #[inline]
    pub fn varint_as<T: TryFrom<u64>>(&mut self) -> Option<T> {
        T::try_from(self.varint64()?).ok()
    }
}

#[inline]
pub(crate) fn put_varint64(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// One encoded row or account. The longest row has 289 bytes.
pub(crate) type RecordBytes = RecordBuffer<320>;

/// The location of one encrypted metadata value, called a blob in this crate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlobRef {
    /// The offset in the concatenation of all metadata ever appended.
    pub offset: u64,
    /// The length in bytes.
    pub length: u32,
    /// Keyed checksum.
    pub checksum: u64,
}

/// In place of the kind: an applied transfer with a day attribute, which ends the row.
const APPLIED_WITH_DAY: u8 = 3;
const HAS_PENDING_ID: u8 = 1 << 2;
const HAS_USER_DATA_128: u8 = 1 << 3;
const HAS_USER_DATA_64: u8 = 1 << 4;
const HAS_USER_DATA_32: u8 = 1 << 5;
const HAS_TIMEOUT: u8 = 1 << 6;
const HAS_BLOB: u8 = 1 << 7;

/// The failures that can consume an id. The row of a failed id stores the reason's 1-based index in its first
/// byte, above the kind, which leaves room up to [`FIRST_CONTROL_INDEX`]. New reasons must be appended.
const FAILURE_REASONS: [CreateTransferResult; 15] = [
    CreateTransferResult::DebitAccountNotFound,
    CreateTransferResult::CreditAccountNotFound,
    CreateTransferResult::PendingTransferNotFound,
    CreateTransferResult::ExceedsCredits,
    CreateTransferResult::ExceedsDebits,
    CreateTransferResult::DebitAccountAlreadyClosed,
    CreateTransferResult::CreditAccountAlreadyClosed,
    CreateTransferResult::ScheduledTransferCancelled,
    CreateTransferResult::OverflowsDebitsPending,
    CreateTransferResult::OverflowsCreditsPending,
    CreateTransferResult::OverflowsDebitsPosted,
    CreateTransferResult::OverflowsCreditsPosted,
    CreateTransferResult::OverflowsDebits,
    CreateTransferResult::OverflowsCredits,
    CreateTransferResult::OverflowsTimeout,
];

/// From this 0-based index on, the row of a failed id names one of [`Control::ALL`] instead of a reason.
const FIRST_CONTROL_INDEX: usize = 48;

fn put_blob(out: &mut RecordBytes, blob: BlobRef) {
    out.varint(blob.offset);
    out.varint(u64::from(blob.length));
    out.fixed(blob.checksum.to_le_bytes());
}

fn take_blob(bytes: &mut ByteReader<'_>) -> Option<BlobRef> {
    Some(BlobRef {
        offset: bytes.varint64()?,
        length: bytes.varint_as()?,
        checksum: bytes.u64()?,
    })
}

#[inline(always)]
fn put_balances(out: &mut RecordBytes, balances: &Balances) {
    out.varint_128(balances.debits_pending.0);
    out.varint_128(balances.debits_posted.0);
    out.varint_128(balances.credits_pending.0);
    out.varint_128(balances.credits_posted.0);
}

fn take_balances(bytes: &mut ByteReader<'_>) -> Option<Balances> {
    Some(Balances {
        debits_pending: Amount(bytes.varint()?),
        debits_posted: Amount(bytes.varint()?),
        credits_pending: Amount(bytes.varint()?),
        credits_posted: Amount(bytes.varint()?),
    })
}

/// Appends a row without its timestamp, which the page stores.
pub(crate) fn put_row(out: &mut RecordBytes, row: &Row, blob: Option<BlobRef>) {
    let transfer = &row.transfer;
    if row.kind == RowKind::Burnt {
        let index = match row.refused_by() {
            Some(control) => Some(FIRST_CONTROL_INDEX + control as usize - 1),
            None => FAILURE_REASONS
                .iter()
                .position(|reason| Some(*reason) == row.reason()),
        };
        out.fixed([RowKind::Burnt as u8 | index.map_or(0, |index| (index as u8 + 1) << 2)]);
        out.fixed(transfer.id.0.to_le_bytes());
        return;
    }
    let bit = |set: bool, bit: u8| if set { bit } else { 0 };
    let presence_bits = bit(transfer.pending_id.0 != 0, HAS_PENDING_ID)
        | bit(transfer.user_data_128 != 0, HAS_USER_DATA_128)
        | bit(transfer.user_data_64 != 0, HAS_USER_DATA_64)
        | bit(transfer.user_data_32 != 0, HAS_USER_DATA_32)
        | bit(transfer.timeout != 0, HAS_TIMEOUT)
        | bit(blob.is_some(), HAS_BLOB);
    let kind = row.day_attribute.map_or(row.kind as u8, |_| APPLIED_WITH_DAY);
    out.fixed([kind | presence_bits]);
    if row.kind == RowKind::Applied {
        out.fixed(transfer.id.0.to_le_bytes());
    }
    out.varint(u64::from(transfer.flags.bits()));
    out.varint(u64::from(transfer.code.0));
    out.varint(u64::from(transfer.ledger.0));
    out.varint(u64::from(row.debit.0));
    out.varint(u64::from(row.credit.0));
    out.varint_128(transfer.amount.0);
    put_balances(out, &row.debit_balances);
    put_balances(out, &row.credit_balances);
    if presence_bits & HAS_PENDING_ID != 0 {
        out.fixed(transfer.pending_id.0.to_le_bytes());
    }
    if presence_bits & HAS_USER_DATA_128 != 0 {
        out.fixed(transfer.user_data_128.to_le_bytes());
    }
    if presence_bits & HAS_USER_DATA_64 != 0 {
        out.varint(transfer.user_data_64);
    }
    if presence_bits & HAS_USER_DATA_32 != 0 {
        out.varint(u64::from(transfer.user_data_32));
    }
    if presence_bits & HAS_TIMEOUT != 0 {
        out.varint(u64::from(transfer.timeout));
    }
    if let Some(blob) = blob {
        put_blob(out, blob);
    }
    if let Some(day) = row.day_attribute {
        out.fixed(day.last_second().to_le_bytes());
        out.fixed([u8::from(day.is_closing())]);
    }
}

fn take_day(bytes: &mut ByteReader<'_>) -> Option<AccountingDay> {
    let last_second = u32::from_le_bytes(bytes.take()?);
    let [is_closing] = bytes.take()?;
    Some(AccountingDay::new(last_second, is_closing != 0))
}

/// Reads only the debit and credit accounts of a row. A failed id has neither.
pub(crate) fn take_row_accounts(bytes: &mut ByteReader<'_>) -> Option<Option<[u32; 2]>> {
    let [presence_bits] = bytes.take()?;
    match presence_bits & 3 {
        kind if kind == RowKind::Burnt as u8 => return Some(None),
        kind if kind == RowKind::Applied as u8 || kind == APPLIED_WITH_DAY => _ = bytes.u128()?,
        _ => {}
    }
    let (_flags, _code, _ledger) = (bytes.varint64()?, bytes.varint64()?, bytes.varint64()?);
    Some(Some([bytes.varint_as()?, bytes.varint_as()?]))
}

/// Reads a row written by [`put_row`]. `account_id_of` maps an account number to its id.
pub(crate) fn take_row(
    bytes: &mut ByteReader<'_>,
    timestamp: TimestampNs,
    account_id_of: impl Fn(AccountNumber) -> Option<AccountId>,
) -> Option<(Row, Option<BlobRef>)> {
    let [presence_bits] = bytes.take()?;
    let kind = match presence_bits & 3 {
        0 | APPLIED_WITH_DAY => RowKind::Applied,
        1 => RowKind::Expired,
        2 => RowKind::Burnt,
        _ => return None,
    };
    let has = |bit: u8| presence_bits & bit != 0;
    let mut transfer = Transfer {
        timestamp,
        ..Transfer::default()
    };
    if kind != RowKind::Expired {
        transfer.id = TransferId(bytes.u128()?);
    }
    if kind == RowKind::Burnt {
        let reason = match usize::from(presence_bits >> 2).checked_sub(1) {
            None => None,
            Some(index @ FIRST_CONTROL_INDEX..) => {
                let control = *Control::ALL.get(index - FIRST_CONTROL_INDEX)?;
                return Some((Row::refused(transfer.id, timestamp, control), None));
            }
            Some(index) => Some(*FAILURE_REASONS.get(index)?),
        };
        return Some((Row::burnt(transfer.id, timestamp, reason), None));
    }
    transfer.flags = TransferFlags::from_bits_retain(bytes.varint_as()?);
    transfer.code = Code(bytes.varint_as()?);
    transfer.ledger = LedgerId(bytes.varint_as()?);
    let debit = AccountNumber(bytes.varint_as()?);
    let credit = AccountNumber(bytes.varint_as()?);
    transfer.debit_account_id = account_id_of(debit)?;
    transfer.credit_account_id = account_id_of(credit)?;
    transfer.amount = Amount(bytes.varint()?);
    let debit_balances = take_balances(bytes)?;
    let credit_balances = take_balances(bytes)?;
    if has(HAS_PENDING_ID) {
        transfer.pending_id = TransferId(bytes.u128()?);
    }
    if has(HAS_USER_DATA_128) {
        transfer.user_data_128 = bytes.u128()?;
    }
    if has(HAS_USER_DATA_64) {
        transfer.user_data_64 = bytes.varint64()?;
    }
    if has(HAS_USER_DATA_32) {
        transfer.user_data_32 = bytes.varint_as()?;
    }
    if has(HAS_TIMEOUT) {
        transfer.timeout = bytes.varint_as()?;
    }
    let blob = if has(HAS_BLOB) {
        Some(take_blob(bytes)?)
    } else {
        None
    };
    let day_attribute = match presence_bits & 3 {
        APPLIED_WITH_DAY => Some(take_day(bytes)?),
        _ => None,
    };
    Some((
        Row {
            kind,
            transfer,
            debit,
            credit,
            debit_balances,
            credit_balances,
            day_attribute,
        },
        blob,
    ))
}

/// Appends an account without its timestamp and balances.
pub(crate) fn put_account(out: &mut RecordBytes, account: &Account, blob: Option<BlobRef>) {
    out.fixed([if blob.is_some() { HAS_BLOB } else { 0 }]);
    out.fixed(account.id.0.to_le_bytes());
    out.varint_128(account.user_data_128);
    out.varint(account.user_data_64);
    out.varint(u64::from(account.user_data_32));
    out.varint(u64::from(account.ledger.0));
    out.varint(u64::from(account.code.0));
    out.varint(u64::from(account.flags.bits()));
    if let Some(blob) = blob {
        put_blob(out, blob);
    }
}

/// Reads an account written by [`put_account`].
pub(crate) fn take_account(
    bytes: &mut ByteReader<'_>,
    timestamp: TimestampNs,
) -> Option<(Account, Option<BlobRef>)> {
    let [presence_bits] = bytes.take()?;
    let account = Account {
        id: AccountId(bytes.u128()?),
        balances: Balances::default(),
        user_data_128: bytes.varint()?,
        user_data_64: bytes.varint64()?,
        user_data_32: bytes.varint_as()?,
        ledger: LedgerId(bytes.varint_as()?),
        code: Code(bytes.varint_as()?),
        flags: AccountFlags::from_bits_retain(bytes.varint_as()?),
        timestamp,
    };
    let blob = match presence_bits {
        0 => None,
        HAS_BLOB => Some(take_blob(bytes)?),
        _ => return None,
    };
    Some((account, blob))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn every_number_round_trips(value: u128, small: u64, shift in 0_u32..128) {
            for value in [value >> shift, u128::from(small), u128::MAX, 0] {
                let mut out = RecordBytes::default();
                out.varint_128(value);
                let out = out.as_slice();
                prop_assert_eq!(ByteReader(out).varint(), Some(value));
                prop_assert_eq!(ByteReader(out).varint64(), u64::try_from(value).ok());
                prop_assert_eq!(ByteReader(&out[..out.len() - 1]).varint(), None);
            }
        }
    }

    #[test]
    fn the_row_of_a_failed_id_round_trips_with_or_without_a_reason() {
        for reason in FAILURE_REASONS.into_iter().map(Some).chain([None]) {
            let row = Row::burnt(TransferId(7), TimestampNs(9), reason);
            let mut bytes = RecordBytes::default();
            put_row(&mut bytes, &row, None);
            let bytes = bytes.as_slice();
            assert_eq!(bytes[0] & 3, RowKind::Burnt as u8);
            assert_eq!(bytes.len(), 17);
            let decoded = take_row(&mut ByteReader(bytes), TimestampNs(9), |_| None);
            assert_eq!(decoded, Some((row, None)));
        }
        let all = CreateTransferResult::ALL.iter();
        for code in all.filter(|code| code.burns_id()) {
            assert!(FAILURE_REASONS.contains(code), "{code}");
        }
    }

    #[test]
    fn a_row_with_every_field_round_trips() {
        let balances = |n: u128| Balances {
            debits_pending: Amount(u128::MAX - n),
            debits_posted: Amount(n),
            credits_pending: Amount(n << 70),
            credits_posted: Amount(u128::MAX),
        };
        let row = Row {
            kind: RowKind::Applied,
            transfer: Transfer {
                id: TransferId(u128::MAX - 1),
                debit_account_id: AccountId(7),
                credit_account_id: AccountId(8),
                amount: Amount(u128::MAX),
                pending_id: TransferId(4),
                user_data_128: u128::MAX,
                user_data_64: u64::MAX,
                user_data_32: u32::MAX,
                timeout: u32::MAX,
                ledger: LedgerId(u32::MAX),
                code: Code(u16::MAX),
                flags: TransferFlags::from_bits_retain(u16::MAX),
                timestamp: TimestampNs(77),
            },
            debit: AccountNumber(7),
            credit: AccountNumber(8),
            debit_balances: balances(1),
            credit_balances: balances(2),
            day_attribute: Some(AccountingDay::new(u32::MAX, true)),
        };
        let blob = Some(BlobRef {
            offset: u64::MAX,
            length: 4096,
            checksum: 3,
        });
        let mut out = RecordBytes::default();
        put_row(&mut out, &row, blob);
        let out = out.as_slice();
        let account_id_of = |number: AccountNumber| Some(AccountId(u128::from(number.0)));
        assert_eq!(
            take_row(&mut ByteReader(out), TimestampNs(77), account_id_of),
            Some((row, blob))
        );
        for length in 0..out.len() {
            assert_eq!(
                take_row(&mut ByteReader(&out[..length]), TimestampNs(77), account_id_of),
                None
            );
        }
    }
}
