//! Conversions between the gRPC types and the ledger's types, used by both server and client.
//!
//! `transfer_from_wire` and `result_to_wire` are on the hot path: they do not allocate, and branch only for
//! range checks.

use crate::v1;
use ledger::{
    Account, AccountFlags, AccountId, AccountReply, Amount, Balances, Code, CreateAccountResult,
    CreateTransferResult, LedgerDescription, LedgerId, TimestampNs, Transfer, TransferFlags, TransferId,
    TransferReply,
};

/// A wire value is out of range for the ledger's type, or is a code that this version does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {detail}")]
pub struct ConvertError {
    /// Name of the protobuf field.
    pub field: &'static str,
    /// A description of the problem.
    pub detail: &'static str,
}

const fn convert_error(field: &'static str, detail: &'static str) -> ConvertError {
    ConvertError { field, detail }
}

const fn join_halves(high: u64, low: u64) -> u128 {
    (high as u128) << 64 | low as u128
}

#[allow(
    clippy::cast_possible_truncation,
    reason = "truncation to one half is intended"
)]
const fn high_half(number: u128) -> u64 {
    (number >> 64) as u64
}

#[allow(
    clippy::cast_possible_truncation,
    reason = "truncation to one half is intended"
)]
const fn low_half(number: u128) -> u64 {
    number as u64
}

fn to_u16(number: u32, field: &'static str) -> Result<u16, ConvertError> {
    u16::try_from(number).map_err(|_| convert_error(field, "must be at most 65535"))
}

impl From<u128> for v1::Uint128 {
    fn from(number: u128) -> Self {
        Self {
            high: high_half(number),
            low: low_half(number),
        }
    }
}

impl From<v1::Uint128> for u128 {
    fn from(number: v1::Uint128) -> Self {
        join_halves(number.high, number.low)
    }
}

/// Converts an optional wire number. An absent value is 0, as usual in protobuf.
#[must_use]
pub fn number(number: Option<v1::Uint128>) -> u128 {
    number.map_or(0, u128::from)
}

/// Converts an applied transfer to its wire form, without metadata.
///
/// For a transfer in a request, use [`event_to_wire`].
#[must_use]
pub fn transfer_to_wire(transfer: &Transfer) -> v1::Transfer {
    v1::Transfer {
        id: low_half(transfer.id.0),
        id_high: high_half(transfer.id.0),
        debit_account_id: low_half(transfer.debit_account_id.0),
        debit_account_id_high: high_half(transfer.debit_account_id.0),
        credit_account_id: low_half(transfer.credit_account_id.0),
        credit_account_id_high: high_half(transfer.credit_account_id.0),
        amount: low_half(transfer.amount.0),
        amount_high: high_half(transfer.amount.0),
        ledger: transfer.ledger.0,
        code: u32::from(transfer.code.0),
        flags: u32::from(transfer.flags.bits()),
        timeout: transfer.timeout,
        pending_id: low_half(transfer.pending_id.0),
        pending_id_high: high_half(transfer.pending_id.0),
        timestamp: transfer.timestamp.0,
        metadata_json: String::new(),
        user_data_128: low_half(transfer.user_data_128),
        user_data_128_high: high_half(transfer.user_data_128),
        user_data_64: transfer.user_data_64,
        user_data_32: transfer.user_data_32,
        not_before: 0,
        details: None,
    }
}

/// Converts a requested transfer to its wire form, without metadata. A scheduled transfer's time goes in
/// `not_before`.
#[inline]
#[must_use]
pub fn event_to_wire(event: &Transfer) -> v1::Transfer {
    let mut wire = transfer_to_wire(event);
    if event.flags.contains(TransferFlags::SCHEDULED) {
        wire.not_before = std::mem::take(&mut wire.timestamp);
    }
    wire
}

/// Converts a requested transfer from its wire form. The caller handles metadata.
///
/// # Errors
/// Same as [`transfer_from_wire`], and if a scheduled time is in the wrong field or lacks its flag. Without
/// the flag, a node that does not know the field would apply the transfer immediately.
#[inline]
pub fn event_from_wire(wire: &v1::Transfer) -> Result<Transfer, ConvertError> {
    let transfer = transfer_from_wire(wire)?;
    if !transfer.flags.contains(TransferFlags::SCHEDULED) {
        return match wire.not_before {
            0 => Ok(transfer),
            _ => Err(convert_error("not_before", "requires the scheduled flag (512)")),
        };
    }
    if wire.timestamp != 0 {
        return Err(convert_error(
            "timestamp",
            "must be 0 for a scheduled transfer; use not_before instead",
        ));
    }
    Ok(Transfer {
        timestamp: TimestampNs(wire.not_before),
        ..transfer
    })
}

/// Converts an applied transfer from its wire form. The caller handles metadata.
///
/// # Errors
/// [`ConvertError`] if the code or flags do not fit in 16 bits.
#[inline]
pub fn transfer_from_wire(wire: &v1::Transfer) -> Result<Transfer, ConvertError> {
    Ok(Transfer {
        id: TransferId(join_halves(wire.id_high, wire.id)),
        debit_account_id: AccountId(join_halves(wire.debit_account_id_high, wire.debit_account_id)),
        credit_account_id: AccountId(join_halves(wire.credit_account_id_high, wire.credit_account_id)),
        amount: Amount(join_halves(wire.amount_high, wire.amount)),
        pending_id: TransferId(join_halves(wire.pending_id_high, wire.pending_id)),
        user_data_128: join_halves(wire.user_data_128_high, wire.user_data_128),
        user_data_64: wire.user_data_64,
        user_data_32: wire.user_data_32,
        timeout: wire.timeout,
        ledger: LedgerId(wire.ledger),
        code: Code(to_u16(wire.code, "code")?),
        flags: TransferFlags::from_bits_retain(to_u16(wire.flags, "flags")?),
        timestamp: TimestampNs(wire.timestamp),
    })
}

/// Converts balances to their wire form.
#[must_use]
pub fn balances_to_wire(balances: &Balances) -> v1::Balances {
    v1::Balances {
        debits_pending: low_half(balances.debits_pending.0),
        debits_posted: low_half(balances.debits_posted.0),
        credits_pending: low_half(balances.credits_pending.0),
        credits_posted: low_half(balances.credits_posted.0),
        debits_pending_high: high_half(balances.debits_pending.0),
        debits_posted_high: high_half(balances.debits_posted.0),
        credits_pending_high: high_half(balances.credits_pending.0),
        credits_posted_high: high_half(balances.credits_posted.0),
    }
}

/// Converts balances from their wire form. Absent balances are zero.
#[must_use]
pub fn balances_from_wire(wire: Option<&v1::Balances>) -> Balances {
    wire.map_or_else(Balances::default, |wire| Balances {
        debits_pending: Amount(join_halves(wire.debits_pending_high, wire.debits_pending)),
        debits_posted: Amount(join_halves(wire.debits_posted_high, wire.debits_posted)),
        credits_pending: Amount(join_halves(wire.credits_pending_high, wire.credits_pending)),
        credits_posted: Amount(join_halves(wire.credits_posted_high, wire.credits_posted)),
    })
}

/// Converts an account to its wire form, without metadata.
#[must_use]
pub fn account_to_wire(account: &Account) -> v1::Account {
    let balances = account.balances;
    v1::Account {
        id: low_half(account.id.0),
        id_high: high_half(account.id.0),
        ledger: account.ledger.0,
        code: u32::from(account.code.0),
        flags: u32::from(account.flags.bits()),
        timestamp: account.timestamp.0,
        balances: (balances != Balances::default()).then(|| balances_to_wire(&balances)),
        user_data_128: low_half(account.user_data_128),
        user_data_128_high: high_half(account.user_data_128),
        user_data_64: account.user_data_64,
        user_data_32: account.user_data_32,
        metadata_json: String::new(),
    }
}

/// Converts an account from its wire form. The caller handles metadata.
///
/// # Errors
/// Same as [`transfer_from_wire`].
pub fn account_from_wire(wire: &v1::Account) -> Result<Account, ConvertError> {
    Ok(Account {
        id: AccountId(join_halves(wire.id_high, wire.id)),
        balances: balances_from_wire(wire.balances.as_ref()),
        user_data_128: join_halves(wire.user_data_128_high, wire.user_data_128),
        user_data_64: wire.user_data_64,
        user_data_32: wire.user_data_32,
        ledger: LedgerId(wire.ledger),
        code: Code(to_u16(wire.code, "code")?),
        flags: AccountFlags::from_bits_retain(to_u16(wire.flags, "flags")?),
        timestamp: TimestampNs(wire.timestamp),
    })
}

/// Converts a transfer reply to its wire form.
#[inline]
#[must_use]
pub fn result_to_wire(reply: &TransferReply) -> v1::TransferResult {
    let (debit, credit) = (&reply.debit, &reply.credit);
    let all_bits = debit.debits_pending.0
        | debit.debits_posted.0
        | debit.credits_pending.0
        | debit.credits_posted.0
        | credit.debits_pending.0
        | credit.debits_posted.0
        | credit.credits_pending.0
        | credit.credits_posted.0;
    v1::TransferResult {
        result: i32::from(reply.result.code()),
        timestamp: reply.timestamp.0,
        debit_debits_pending: low_half(debit.debits_pending.0),
        debit_debits_posted: low_half(debit.debits_posted.0),
        debit_credits_pending: low_half(debit.credits_pending.0),
        debit_credits_posted: low_half(debit.credits_posted.0),
        credit_debits_pending: low_half(credit.debits_pending.0),
        credit_debits_posted: low_half(credit.debits_posted.0),
        credit_credits_pending: low_half(credit.credits_pending.0),
        credit_credits_posted: low_half(credit.credits_posted.0),
        high: (high_half(all_bits) != 0).then(|| v1::TransferResultHigh {
            debit_debits_pending: high_half(debit.debits_pending.0),
            debit_debits_posted: high_half(debit.debits_posted.0),
            debit_credits_pending: high_half(debit.credits_pending.0),
            debit_credits_posted: high_half(debit.credits_posted.0),
            credit_debits_pending: high_half(credit.debits_pending.0),
            credit_debits_posted: high_half(credit.debits_posted.0),
            credit_credits_pending: high_half(credit.credits_pending.0),
            credit_credits_posted: high_half(credit.credits_posted.0),
        }),
        reason: reply.reason.map_or(0, |reason| i32::from(reason.code())),
        debit_hidden: false,
        credit_hidden: false,
        refused_by: 0,
    }
}

const UNKNOWN_RESULT: ConvertError = convert_error("result", "this version does not support the result code");

fn result_code(code: i32) -> Option<u16> {
    u16::try_from(code).ok()
}

/// Converts a transfer reply from its wire form.
///
/// # Errors
/// [`ConvertError`] if the result code is unknown.
#[inline]
pub fn result_from_wire(wire: &v1::TransferResult) -> Result<TransferReply, ConvertError> {
    let high_halves = wire.high.unwrap_or_default();
    Ok(TransferReply {
        result: result_code(wire.result)
            .and_then(CreateTransferResult::from_code)
            .ok_or(UNKNOWN_RESULT)?,
        timestamp: TimestampNs(wire.timestamp),
        debit: Balances {
            debits_pending: Amount(join_halves(
                high_halves.debit_debits_pending,
                wire.debit_debits_pending,
            )),
            debits_posted: Amount(join_halves(
                high_halves.debit_debits_posted,
                wire.debit_debits_posted,
            )),
            credits_pending: Amount(join_halves(
                high_halves.debit_credits_pending,
                wire.debit_credits_pending,
            )),
            credits_posted: Amount(join_halves(
                high_halves.debit_credits_posted,
                wire.debit_credits_posted,
            )),
        },
        credit: Balances {
            debits_pending: Amount(join_halves(
                high_halves.credit_debits_pending,
                wire.credit_debits_pending,
            )),
            debits_posted: Amount(join_halves(
                high_halves.credit_debits_posted,
                wire.credit_debits_posted,
            )),
            credits_pending: Amount(join_halves(
                high_halves.credit_credits_pending,
                wire.credit_credits_pending,
            )),
            credits_posted: Amount(join_halves(
                high_halves.credit_credits_posted,
                wire.credit_credits_posted,
            )),
        },
        reason: result_code(wire.reason).and_then(CreateTransferResult::from_code),
    })
}

/// Converts an account reply to its wire form.
#[must_use]
pub fn account_result_to_wire(reply: &AccountReply) -> v1::AccountResult {
    v1::AccountResult {
        result: i32::from(reply.result.code()),
        timestamp: reply.timestamp.0,
    }
}

/// Converts an account reply from its wire form.
///
/// # Errors
/// Same as [`result_from_wire`].
pub fn account_result_from_wire(wire: &v1::AccountResult) -> Result<AccountReply, ConvertError> {
    let result = result_code(wire.result).and_then(CreateAccountResult::from_code);
    Ok(AccountReply {
        result: result.ok_or(UNKNOWN_RESULT)?,
        timestamp: TimestampNs(wire.timestamp),
    })
}

/// Converts a ledger description to its wire form.
#[must_use]
pub fn description_to_wire(description: &LedgerDescription) -> v1::LedgerDescription {
    v1::LedgerDescription {
        ledger: description.ledger.0,
        name: description.name.clone(),
        currency: description.currency.clone(),
        scale: u32::from(description.scale),
    }
}

/// Converts a ledger description from its wire form.
///
/// # Errors
/// [`ConvertError`] if the scale does not fit in 8 bits.
pub fn description_from_wire(wire: v1::LedgerDescription) -> Result<LedgerDescription, ConvertError> {
    let scale = u8::try_from(wire.scale).map_err(|_| convert_error("scale", "must be at most 255"))?;
    Ok(LedgerDescription {
        ledger: LedgerId(wire.ledger),
        name: wire.name,
        currency: wire.currency,
        scale,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{CancelTransferResult, DescribeLedgerResult};

    fn balances(seed: u128) -> Balances {
        Balances {
            debits_pending: Amount(seed),
            debits_posted: Amount(seed << 66 | 1),
            credits_pending: Amount(u128::MAX - seed),
            credits_posted: Amount(seed + 3),
        }
    }

    fn transfer() -> Transfer {
        Transfer {
            id: TransferId(u128::MAX - 1),
            debit_account_id: AccountId(1 << 64),
            credit_account_id: AccountId(3),
            amount: Amount::ALL,
            pending_id: TransferId(5 << 70 | 5),
            user_data_128: 6 << 64 | 7,
            user_data_64: u64::MAX,
            user_data_32: u32::MAX,
            timeout: 9,
            ledger: LedgerId(10),
            code: Code(u16::MAX),
            flags: TransferFlags::from_bits_retain(u16::MAX),
            timestamp: TimestampNs(12),
        }
    }

    #[test]
    fn transfers_round_trip_with_reserved_flags_and_128_bit_numbers() {
        assert_eq!(transfer_from_wire(&transfer_to_wire(&transfer())), Ok(transfer()));
        assert_eq!(
            transfer_from_wire(&v1::Transfer::default()),
            Ok(Transfer::default())
        );
    }

    #[test]
    fn accounts_round_trip() {
        let account = Account {
            id: AccountId(1 << 127),
            balances: balances(4),
            user_data_128: 1 << 65 | 2,
            user_data_64: 3,
            user_data_32: 4,
            ledger: LedgerId(5),
            code: Code(6),
            flags: AccountFlags::from_bits_retain(0x8001),
            timestamp: TimestampNs(8),
        };
        assert_eq!(account_from_wire(&account_to_wire(&account)), Ok(account));
    }

    #[test]
    fn replies_round_trip_with_every_result() {
        for (i, &result) in CreateTransferResult::ALL.iter().enumerate() {
            let reply = TransferReply {
                result,
                timestamp: TimestampNs(i as u64),
                debit: balances(i as u128),
                credit: balances(i as u128 + 1_000),
                reason: CreateTransferResult::from_code(i as u16),
            };
            assert_eq!(result_from_wire(&result_to_wire(&reply)), Ok(reply));
        }
        for &result in CreateAccountResult::ALL {
            let reply = AccountReply {
                result,
                timestamp: TimestampNs(7),
            };
            assert_eq!(
                account_result_from_wire(&account_result_to_wire(&reply)),
                Ok(reply)
            );
        }
    }

    #[test]
    fn protobuf_enums_and_the_rules_agree_on_names_and_numbers() {
        fn assert_same_number(name: &str, prefix: &str, code: u16, number: Option<i32>) {
            assert_eq!(number, Some(i32::from(code)), "{prefix}_{name}");
        }
        for result in CreateTransferResult::ALL {
            let prefix = "CREATE_TRANSFER_RESULT";
            let wire = v1::CreateTransferResult::from_str_name(&protobuf_name(prefix, result.name()));
            assert_same_number(result.name(), prefix, result.code(), wire.map(|w| w as i32));
        }
        for result in CreateAccountResult::ALL {
            let prefix = "CREATE_ACCOUNT_RESULT";
            let wire = v1::CreateAccountResult::from_str_name(&protobuf_name(prefix, result.name()));
            assert_same_number(result.name(), prefix, result.code(), wire.map(|w| w as i32));
        }
        for result in DescribeLedgerResult::ALL {
            let prefix = "DESCRIBE_LEDGER_RESULT";
            let wire = v1::DescribeLedgerResult::from_str_name(&protobuf_name(prefix, result.name()));
            assert_same_number(result.name(), prefix, result.code(), wire.map(|w| w as i32));
        }
        for result in CancelTransferResult::ALL {
            let prefix = "CANCEL_TRANSFER_RESULT";
            let wire = v1::CancelTransferResult::from_str_name(&protobuf_name(prefix, result.name()));
            assert_same_number(result.name(), prefix, result.code(), wire.map(|w| w as i32));
        }
    }

    #[test]
    fn a_scheduled_time_uses_not_before_and_requires_the_flag() {
        let event = Transfer {
            id: TransferId(1),
            flags: TransferFlags::SCHEDULED,
            timestamp: TimestampNs(7),
            ..Transfer::default()
        };
        let wire = event_to_wire(&event);
        assert_eq!((wire.not_before, wire.timestamp), (7, 0));
        assert_eq!(event_from_wire(&wire), Ok(event));
        assert_eq!(transfer_from_wire(&transfer_to_wire(&event)), Ok(event));
        let without_flag = v1::Transfer {
            flags: 0,
            ..wire.clone()
        };
        assert_eq!(event_from_wire(&without_flag).unwrap_err().field, "not_before");
        let with_timestamp = v1::Transfer { timestamp: 7, ..wire };
        assert_eq!(event_from_wire(&with_timestamp).unwrap_err().field, "timestamp");
    }

    fn protobuf_name(prefix: &str, name: &str) -> String {
        format!("{prefix}_{}", name.to_uppercase())
    }

    #[test]
    fn out_of_range_numbers_are_rejected_with_the_field_name() {
        let wire = v1::Transfer {
            code: 65_536,
            ..v1::Transfer::default()
        };
        assert_eq!(transfer_from_wire(&wire).unwrap_err().field, "code");
        let wire = v1::Account {
            flags: 1 << 20,
            ..v1::Account::default()
        };
        assert_eq!(account_from_wire(&wire).unwrap_err().field, "flags");
        let wire = v1::TransferResult {
            result: 80,
            ..v1::TransferResult::default()
        };
        assert_eq!(result_from_wire(&wire), Err(UNKNOWN_RESULT));
    }
}
