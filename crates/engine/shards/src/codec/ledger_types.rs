//! The encoding of the ledger's types.

use super::{Codec, DecodeError, enum_codec, struct_codec};
use ledger::{
    Account, AccountFlags, AccountId, AccountNumber, AccountReply, AccountingDay, ActorId, Amount, Balances,
    CancelTransferResult, Code, Control, CreateAccountResult, CreateTransferResult, DatedTransfer,
    EventMetadata, Events, Height, LedgerDescription, LedgerId, Row, RowKind, RowNumber, TimestampNs,
    Transfer, TransferFlags, TransferId, TransferReply,
};
use std::collections::BTreeMap;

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

impl Codec for AccountingDay {
    fn write(&self, out: &mut Vec<u8>) {
        (self.last_second(), self.is_closing()).write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok(Self::new(u32::read(input)?, bool::read(input)?))
    }
}

/// Announces a row's day attribute. No kind has this tag, so a row without one is what the previous release expects.
const DAY_TAG: u8 = 4;

impl Codec for Row {
    fn write(&self, out: &mut Vec<u8>) {
        if let Some(day) = self.day_attribute {
            (DAY_TAG, day).write(out);
        }
        self.kind.write(out);
        self.transfer.write(out);
        (self.debit, self.credit).write(out);
        (self.debit_balances, self.credit_balances).write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let day_attribute = match input.first() {
            Some(&DAY_TAG) => Some(<(u8, AccountingDay)>::read(input)?.1),
            _ => None,
        };
        Ok(Self {
            day_attribute,
            kind: Codec::read(input)?,
            transfer: Codec::read(input)?,
            debit: Codec::read(input)?,
            credit: Codec::read(input)?,
            debit_balances: Codec::read(input)?,
            credit_balances: Codec::read(input)?,
        })
    }
}

/// The day attributes of a list of transfers. Without any it takes no bytes, as under earlier rules, so it must end its message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DayAttributes(BTreeMap<TransferId, AccountingDay>);

impl DayAttributes {
    /// Gives a transfer of the list its attribute.
    #[must_use]
    pub fn add_to(&self, transfer: Transfer) -> DatedTransfer {
        DatedTransfer::new(transfer, self.0.get(&transfer.id).copied())
    }
}

impl FromIterator<DatedTransfer> for DayAttributes {
    fn from_iter<I: IntoIterator<Item = DatedTransfer>>(transfers: I) -> Self {
        let days = transfers
            .into_iter()
            .filter_map(|it| Some((it.id, it.day_attribute?)));
        Self(days.collect())
    }
}

impl Codec for DayAttributes {
    fn write(&self, out: &mut Vec<u8>) {
        if !self.0.is_empty() {
            self.0.write(out);
        }
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        if input.is_empty() {
            return Ok(Self::default());
        }
        let days = Self(Codec::read(input)?);
        (!days.0.is_empty()).then_some(days).ok_or(DecodeError::Length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{decode, encode};

    #[test]
    fn a_day_attribute_changes_only_the_encoding_of_what_has_one() {
        let undated = Row::burnt(TransferId(7), TimestampNs(9), None);
        let dated = Row {
            day_attribute: Some(AccountingDay::new(86_399, true)),
            ..undated
        };
        let accounts = (
            (dated.debit, dated.credit),
            (dated.debit_balances, dated.credit_balances),
        );
        assert_eq!(
            encode(&undated),
            encode(&((dated.kind, dated.transfer), accounts))
        );
        assert_eq!(decode(&encode(&(dated, undated))), Ok((dated, undated)));

        let list_of = |row: Row| (vec![row.transfer], DayAttributes::from_iter([row.dated()]));
        assert_eq!(encode(&list_of(undated)), encode(&vec![undated.transfer]));
        for row in [undated, dated] {
            let (transfers, days): (Vec<Transfer>, DayAttributes) = decode(&encode(&list_of(row))).unwrap();
            assert_eq!(days.add_to(transfers[0]), row.dated());
        }
    }
}
