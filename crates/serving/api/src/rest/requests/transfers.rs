//! Parses the bodies of requests for one transfer and for a batch of them.

use super::{Batch, DEFAULT_CODE, FieldReader, parse_batch};
use crate::error::ApiError;
use crate::rest::body::{Path, parse, without_nulls};
use crate::rest::details::{DETAIL_COUNT, with_detail_names};
use gateway::{OpenLedger, PaymentText, resolves_hold};
use ledger::{AccountId, Amount, Code, LedgerId, TimestampNs, Transfer, TransferFlags, TransferId};
use wire::flags;

/// The position of `metadata` in [`TRANSFER_FIELDS`]. A bare transfer has none of the fields from there on.
pub(super) const FIRST_TEXT_FIELD: usize = 14;

/// Fields of a transfer.
pub const TRANSFER_FIELDS: [&str; 18 + DETAIL_COUNT] = with_detail_names(&[
    "id",
    "debit_account_id",
    "credit_account_id",
    "amount",
    "pending_id",
    "user_data_128",
    "user_data_64",
    "user_data_32",
    "timeout",
    "ledger",
    "code",
    "flags",
    "timestamp",
    "not_before",
    "metadata",
    "reference",
    "currency",
    "accounting_date",
]);

/// The body of a request for one transfer.
#[derive(Debug)]
pub struct ParsedTransfer {
    /// `id` is 0 if the request has none.
    pub transfer: Transfer,
    pub text: PaymentText,
    pub accounting_date: Option<jiff::civil::Date>,
    pub open_ledger: Option<OpenLedger>,
}

/// `{"transfers": […]}`
pub fn parse_transfers(body: &[u8]) -> Result<Batch<Transfer>, ApiError> {
    parse_batch(
        body,
        "transfers",
        &TRANSFER_FIELDS,
        read_transfer,
        read_rest_of_transfer,
    )
}

type TransferReader<'a, 'p> = FieldReader<'a, 'p, { TRANSFER_FIELDS.len() }>;

#[inline]
fn read_rest_of_transfer(
    fields: &TransferReader<'_, '_>,
    index: u32,
    batch: &mut Batch<Transfer>,
) -> Result<(), ApiError> {
    let transfer = &batch.events[index as usize];
    if transfer.ledger.0 != 0 && fields.values[FIRST_TEXT_FIELD..].iter().all(Option::is_none) {
        return Ok(());
    }
    let open = open_ledger(fields, transfer, index as usize)?;
    batch.open_ledgers.extend(open);
    batch
        .stated
        .extend(fields.stated_payment()?.map(|it| (index, it)));
    batch.references.extend(fields.reference()?.map(|it| (index, it)));
    batch
        .dates
        .extend(fields.accounting_date()?.map(|it| (index, it)));
    Ok(())
}

fn open_ledger(
    fields: &TransferReader<'_, '_>,
    transfer: &Transfer,
    index: usize,
) -> Result<Option<OpenLedger>, ApiError> {
    let currency = match fields.value("currency") {
        Some((value, path)) => Some((value.string(&path)?.into_owned(), path.pointer())),
        None => None,
    };
    let is_omitted = transfer.ledger.0 == 0 && !resolves_hold(transfer) && fields.value("ledger").is_none();
    Ok((is_omitted || currency.is_some()).then_some(OpenLedger { index, currency }))
}

/// One transfer, with its text. `null` counts as absent.
pub fn parse_transfer(body: &[u8]) -> Result<ParsedTransfer, ApiError> {
    let body = without_nulls(body)?;
    let fields = FieldReader::new(parse(&body)?, Path::Root, &TRANSFER_FIELDS)?;
    let transfer = read_transfer(&fields)?;
    if transfer.flags.contains(TransferFlags::LINKED) {
        let detail = "must not contain `linked`; use /v1/transactions or /v1/transfers for several transfers";
        return Err(Path::Key(&Path::Root, "flags").invalid(detail));
    }
    Ok(ParsedTransfer {
        text: fields.payment_text()?,
        accounting_date: fields.accounting_date()?,
        open_ledger: open_ledger(&fields, &transfer, 0)?,
        transfer,
    })
}

#[inline]
fn read_transfer(fields: &TransferReader<'_, '_>) -> Result<Transfer, ApiError> {
    let flags = TransferFlags::from_bits_retain(
        fields
            .value("flags")
            .map_or(Ok(0), |(value, path)| value.flags(&path, flags::transfer_names()))?,
    );
    let inherits_code = resolves_hold(&Transfer {
        flags,
        ..Transfer::default()
    });
    Ok(Transfer {
        id: TransferId(fields.id("id")?),
        debit_account_id: AccountId(fields.id("debit_account_id")?),
        credit_account_id: AccountId(fields.id("credit_account_id")?),
        amount: requested_amount(fields, flags)?,
        pending_id: TransferId(fields.id("pending_id")?),
        user_data_128: fields.id("user_data_128")?,
        user_data_64: fields.u64("user_data_64")?,
        user_data_32: fields.small_integer("user_data_32", u32::MAX)?,
        timeout: fields.small_integer("timeout", u32::MAX)?,
        ledger: LedgerId(fields.small_integer("ledger", u32::MAX)?),
        code: fields.code_or(if inherits_code { Code(0) } else { DEFAULT_CODE })?,
        flags: match fields.value("not_before") {
            Some(_) => flags | TransferFlags::SCHEDULED,
            None => flags,
        },
        timestamp: requested_timestamp(fields, flags)?,
    })
}

/// A transfer's timestamp: the original time if it is imported, or the due time if it is scheduled.
fn requested_timestamp<const N: usize>(
    fields: &FieldReader<'_, '_, N>,
    flags: TransferFlags,
) -> Result<TimestampNs, ApiError> {
    let not_before = fields.query_timestamp("not_before")?;
    if fields.value("not_before").is_none() && !flags.contains(TransferFlags::SCHEDULED) {
        return fields.import_timestamp();
    }
    match fields.import_timestamp()? {
        TimestampNs(0) => Ok(not_before),
        _ => Err(Path::Key(&fields.path, "timestamp")
            .invalid("must be omitted for a scheduled transfer; use not_before")),
    }
}

/// An omitted amount never means "move nothing": a post or void applies to the whole hold, and any other
/// transfer is rejected.
fn requested_amount<const N: usize>(
    fields: &FieldReader<'_, '_, N>,
    flags: TransferFlags,
) -> Result<Amount, ApiError> {
    if let Some(amount) = fields.optional_amount()? {
        return Ok(amount);
    }
    if flags.contains(TransferFlags::VOID_PENDING_TRANSFER) {
        return Ok(Amount(0));
    }
    if flags.contains(TransferFlags::POST_PENDING_TRANSFER) {
        return Ok(Amount::ALL);
    }
    Err(Path::Key(&fields.path, "amount").invalid("is missing"))
}
