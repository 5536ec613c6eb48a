//! Encodes entries as bytes. This is a hot path: every event passes through it once.

use super::{account, transfer};
use ledger::hot_path::RecordBuffer;
use ledger::{Account, EncryptedMetadata, Transfer};

/// A destination for encoded bytes.
pub(crate) trait ByteSink {
    /// Appends bytes.
    fn put(&mut self, bytes: &[u8]);

    /// Appends a LEB128 varint: seven bits per byte, least significant first, in the shortest form.
    fn put_varint(&mut self, mut value: u128) {
        let mut bytes = [0; 19];
        let mut length = 0;
        while value >= 0x80 {
            bytes[length] = (value & 0x7f) as u8 | 0x80;
            value >>= 7;
            length += 1;
        }
        bytes[length] = value as u8;
        self.put(&bytes[..=length]);
    }

    /// Appends the length and the bytes.
    fn put_bytes(&mut self, bytes: &[u8]) {
        self.put_varint(bytes.len() as u128);
        self.put(bytes);
    }
}

impl ByteSink for Vec<u8> {
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// The fields of one event. An event without metadata takes at most 178 bytes.
pub(crate) type EventBuffer = RecordBuffer<192>;

/// Appends an event: its field bitmap, its fields and its metadata.
#[inline]
fn put_event(fields: u16, values: &EventBuffer, metadata: Option<&EncryptedMetadata>, out: &mut Vec<u8>) {
    out.extend_from_slice(&fields.to_le_bytes());
    out.extend_from_slice(values.as_slice());
    if let Some(ciphertext) = metadata {
        out.put_bytes(ciphertext);
    }
}

/// Appends a field and sets its presence bit, unless the field is zero.
macro_rules! field {
    ($fields:ident, $scratch:ident, $bit:expr, $method:ident($value:expr), $zero:expr) => {
        if !$zero {
            $fields |= $bit;
            $scratch.$method($value);
        }
    };
}

/// Appends a transfer.
#[inline]
pub(crate) fn put_transfer(
    scratch: &mut EventBuffer,
    value: &Transfer,
    metadata: Option<&EncryptedMetadata>,
    out: &mut Vec<u8>,
) {
    let mut fields = if metadata.is_some() { transfer::METADATA } else { 0 };
    scratch.clear();
    let t = value;
    field!(
        fields,
        scratch,
        transfer::ID,
        fixed(t.id.0.to_le_bytes()),
        t.id.0 == 0
    );
    let (debit, credit) = (t.debit_account_id.0, t.credit_account_id.0);
    field!(
        fields,
        scratch,
        transfer::DEBIT,
        fixed(debit.to_le_bytes()),
        debit == 0
    );
    field!(
        fields,
        scratch,
        transfer::CREDIT,
        fixed(credit.to_le_bytes()),
        credit == 0
    );
    field!(
        fields,
        scratch,
        transfer::AMOUNT,
        varint_128(t.amount.0),
        t.amount.0 == 0
    );
    let pending = t.pending_id.0;
    field!(
        fields,
        scratch,
        transfer::PENDING_ID,
        fixed(pending.to_le_bytes()),
        pending == 0
    );
    let data = t.user_data_128;
    field!(
        fields,
        scratch,
        transfer::USER_DATA_128,
        fixed(data.to_le_bytes()),
        data == 0
    );
    field!(
        fields,
        scratch,
        transfer::USER_DATA_64,
        varint(t.user_data_64),
        t.user_data_64 == 0
    );
    field!(
        fields,
        scratch,
        transfer::USER_DATA_32,
        varint(t.user_data_32.into()),
        t.user_data_32 == 0
    );
    field!(
        fields,
        scratch,
        transfer::TIMEOUT,
        varint(t.timeout.into()),
        t.timeout == 0
    );
    field!(
        fields,
        scratch,
        transfer::LEDGER,
        varint(t.ledger.0.into()),
        t.ledger.0 == 0
    );
    field!(
        fields,
        scratch,
        transfer::CODE,
        varint(t.code.0.into()),
        t.code.0 == 0
    );
    let flags = t.flags.bits();
    field!(fields, scratch, transfer::FLAGS, varint(flags.into()), flags == 0);
    let time = t.timestamp.0;
    field!(
        fields,
        scratch,
        transfer::TIMESTAMP,
        fixed(time.to_le_bytes()),
        time == 0
    );
    put_event(fields, scratch, metadata, out);
}

/// Appends an account.
pub(crate) fn put_account(
    scratch: &mut EventBuffer,
    value: &Account,
    metadata: Option<&EncryptedMetadata>,
    out: &mut Vec<u8>,
) {
    let mut fields = if metadata.is_some() { account::METADATA } else { 0 };
    scratch.clear();
    let a = value;
    let b = &a.balances;
    field!(
        fields,
        scratch,
        account::ID,
        fixed(a.id.0.to_le_bytes()),
        a.id.0 == 0
    );
    let (pending, posted) = (b.debits_pending.0, b.debits_posted.0);
    field!(
        fields,
        scratch,
        account::DEBITS_PENDING,
        varint_128(pending),
        pending == 0
    );
    field!(
        fields,
        scratch,
        account::DEBITS_POSTED,
        varint_128(posted),
        posted == 0
    );
    let (pending, posted) = (b.credits_pending.0, b.credits_posted.0);
    field!(
        fields,
        scratch,
        account::CREDITS_PENDING,
        varint_128(pending),
        pending == 0
    );
    field!(
        fields,
        scratch,
        account::CREDITS_POSTED,
        varint_128(posted),
        posted == 0
    );
    let data = a.user_data_128;
    field!(
        fields,
        scratch,
        account::USER_DATA_128,
        fixed(data.to_le_bytes()),
        data == 0
    );
    field!(
        fields,
        scratch,
        account::USER_DATA_64,
        varint(a.user_data_64),
        a.user_data_64 == 0
    );
    field!(
        fields,
        scratch,
        account::USER_DATA_32,
        varint(a.user_data_32.into()),
        a.user_data_32 == 0
    );
    field!(
        fields,
        scratch,
        account::LEDGER,
        varint(a.ledger.0.into()),
        a.ledger.0 == 0
    );
    field!(
        fields,
        scratch,
        account::CODE,
        varint(a.code.0.into()),
        a.code.0 == 0
    );
    let flags = a.flags.bits();
    field!(fields, scratch, account::FLAGS, varint(flags.into()), flags == 0);
    let time = a.timestamp.0;
    field!(
        fields,
        scratch,
        account::TIMESTAMP,
        fixed(time.to_le_bytes()),
        time == 0
    );
    put_event(fields, scratch, metadata, out);
}

/// Appends a group's result codes, run-length encoded as (length, code) pairs.
pub(crate) fn put_result_codes(codes: impl Iterator<Item = u16>, out: &mut Vec<u8>) {
    let mut run: Option<(u16, u8)> = None;
    for code in codes {
        match &mut run {
            Some((last, length)) if *last == code => *length += 1,
            _ => {
                put_run(run, out);
                run = Some((code, 1));
            }
        }
    }
    put_run(run, out);
}

fn put_run(run: Option<(u16, u8)>, out: &mut Vec<u8>) {
    if let Some((code, length)) = run {
        out.put_varint(length.into());
        out.put_varint(code.into());
    }
}
