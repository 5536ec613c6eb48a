//! The encoding of the ledger's types.

use super::{Codec, DecodeError, enum_codec, struct_codec};
use ledger::{
    Account, AccountFlags, AccountId, AccountNumber, AccountReply, ActorId, Amount, Balances,
    CancelTransferResult, Code, Control, CreateAccountResult, CreateTransferResult, EventMetadata, Events,
    Height, LedgerDescription, LedgerId, Row, RowKind, RowNumber, TimestampNs, Transfer, TransferFlags,
    TransferId, TransferReply,
};

macro_rules! flags_codec {
    ($($name:ty),+) => {
        $(impl Codec for $name {
            fn write(&self, out: &mut Vec<u8>) {
                self.bits().write(out);
            }

            fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
                u16::read(input).map(Self::from_bits_retain)
            }
        })+
    };
}
flags_codec!(AccountFlags, TransferFlags);

macro_rules! result_codec {
    ($($name:ty),+) => {
        $(impl Codec for $name {
            fn write(&self, out: &mut Vec<u8>) {
                self.code().write(out);
            }

            fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
                Self::from_code(u16::read(input)?).ok_or(DecodeError::Invalid("result code"))
            }
        })+
    };
}
result_codec!(
    CancelTransferResult,
    CreateAccountResult,
    CreateTransferResult,
    ledger::DescribeLedgerResult
);

impl Codec for Control {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let number = u8::read(input)?;
        let control = Self::ALL.iter().find(|control| **control as u8 == number);
        control.copied().ok_or(DecodeError::Invalid("control"))
    }
}

struct_codec! { AccountId { 0 } }
struct_codec! { AccountNumber { 0 } }
struct_codec! { ActorId { 0 } }
struct_codec! { Amount { 0 } }
struct_codec! { Code { 0 } }
struct_codec! { Height { 0 } }
struct_codec! { LedgerId { 0 } }
struct_codec! { RowNumber { 0 } }
struct_codec! { TimestampNs { 0 } }
struct_codec! { TransferId { 0 } }
struct_codec! { AccountReply { result, timestamp } }
struct_codec! { Balances { debits_pending, debits_posted, credits_pending, credits_posted } }
struct_codec! { EventMetadata { index, sealed } }
struct_codec! { Events<Account> { events, metadata } }
struct_codec! { Events<Transfer> { events, metadata } }
struct_codec! { LedgerDescription { ledger, name, currency, scale } }
struct_codec! { Row { kind, transfer, debit, credit, debit_balances, credit_balances } }
struct_codec! { TransferReply { result, timestamp, debit, credit, reason } }
struct_codec! {
    Account { id, balances, user_data_128, user_data_64, user_data_32, ledger, code, flags, timestamp }
}
struct_codec! {
    Transfer {
        id, debit_account_id, credit_account_id, amount, pending_id, user_data_128, user_data_64, user_data_32,
        timeout, ledger, code, flags, timestamp
    }
}
enum_codec! { RowKind { 1 => Applied, 2 => Expired, 3 => Burnt } }
