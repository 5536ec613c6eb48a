//! Parses and validates REST request bodies into ledger types. Performs no I/O.

use crate::error::ApiError;
use crate::rest::body::{Path, Value, parse, without_nulls};
use crate::service::page::{self, Kind, LIMIT_DEFAULT};
use crate::service::time;
use auth::PaymentText;
use ledger::{
    Account, AccountFlags, AccountId, Amount, Balances, Code, EVENTS_PER_REQUEST_MAX, LedgerDescription,
    LedgerId, Posting, Side, TimestampNs, TransactionHead, Transfer, TransferFlags, TransferId,
};
use wire::flags;

const REFERENCE_CHARS_MAX: usize = 140;

/// Fields of an account.
pub const ACCOUNT_FIELDS: [&str; 13] = [
    "id",
    "debits_pending",
    "debits_posted",
    "credits_pending",
    "credits_posted",
    "user_data_128",
    "user_data_64",
    "user_data_32",
    "ledger",
    "code",
    "flags",
    "timestamp",
    "metadata",
];

/// Fields of a transfer.
pub const TRANSFER_FIELDS: [&str; 16] = [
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
];

/// Fields of a transaction.
pub const TRANSACTION_FIELDS: [&str; 10] = [
    "id",
    "postings",
    "code",
    "user_data_128",
    "user_data_64",
    "user_data_32",
    "metadata",
    "reference",
    "pending",
    "timeout",
];

/// Fields of a posting.
pub const POSTING_FIELDS: [&str; 4] = ["account_id", "ledger", "side", "amount"];

/// Fields of a query.
pub const QUERY_FIELDS: [&str; 10] = [
    "user_data_128",
    "user_data_64",
    "user_data_32",
    "ledger",
    "code",
    "timestamp_min",
    "timestamp_max",
    "limit",
    "order",
    "page",
];

/// Fields of a ledger's description.
pub const DESCRIPTION_FIELDS: [&str; 3] = ["name", "currency", "scale"];

/// The events of a request, plus the data that only some of them have.
#[derive(Debug)]
pub struct Batch<E> {
    /// In request order.
    pub events: Vec<E>,
    /// Event index and metadata in stored form, in ascending index order.
    pub metadata: Vec<(u32, String)>,
    /// Event index and reference, in ascending index order. Accounts have none.
    pub references: Vec<(u32, String)>,
    /// The indexes of events without an id, in ascending order.
    pub indexes_without_id: Vec<u32>,
}

/// A transaction before it is split.
#[derive(Debug)]
pub struct ParsedTransaction {
    /// `id` is 0 if the request has none.
    pub head: TransactionHead,
    pub has_id: bool,
    pub postings: Vec<Posting>,
    pub metadata: Option<String>,
    pub reference: Option<String>,
    /// Set if the transaction is a hold: the seconds until it expires, or 0 for never.
    pub hold_timeout: Option<u32>,
}

/// Validates a payment's reference. The error completes a sentence that starts with the field's name.
pub fn check_reference(reference: &str) -> Result<(), &'static str> {
    if !(1..=REFERENCE_CHARS_MAX).contains(&reference.chars().count()) {
        return Err("must have from 1 to 140 characters");
    }
    if reference.contains(char::is_control) {
        return Err("must not contain control characters");
    }
    Ok(())
}

/// Reads an object's fields by name, using a fixed table of known names.
struct FieldReader<'a, 'p, const N: usize> {
    names: &'p [&'static str; N],
    values: [Option<Value<'a>>; N],
    path: Path<'p>,
}

impl<'a, 'p, const N: usize> FieldReader<'a, 'p, N> {
    fn new(value: Value<'a>, path: Path<'p>, names: &'p [&'static str; N]) -> Result<Self, ApiError> {
        Ok(Self {
            names,
            values: value.object(&path, names)?,
            path,
        })
    }

    fn value(&self, name: &str) -> Option<(Value<'a>, Path<'_>)> {
        let index = self
            .names
            .iter()
            .position(|known| *known == name)
            .expect("the name is in the table");
        self.values[index].map(|value| (value, Path::Key(&self.path, self.names[index])))
    }

    fn required(&self, name: &'static str) -> Result<(Value<'a>, Path<'_>), ApiError> {
        self.value(name)
            .ok_or_else(|| Path::Key(&self.path, name).invalid("is missing"))
    }

    fn big_integer(&self, name: &str, max: u128) -> Result<u128, ApiError> {
        self.value(name)
            .map_or(Ok(0), |(value, path)| value.big_integer(&path, max))
    }

    fn u128(&self, name: &str) -> Result<u128, ApiError> {
        self.big_integer(name, u128::MAX)
    }

    /// Reads an id, or user data, which often holds an id from another system.
    fn id(&self, name: &str) -> Result<u128, ApiError> {
        self.value(name).map_or(Ok(0), |(value, path)| value.id(&path))
    }

    fn optional_amount(&self) -> Result<Option<Amount>, ApiError> {
        let amount = self.value("amount").map(|(value, path)| value.amount(&path));
        Ok(amount.transpose()?.map(Amount))
    }

    fn u64(&self, name: &str) -> Result<u64, ApiError> {
        Ok(u64::try_from(self.big_integer(name, u128::from(u64::MAX))?).expect("the value fits u64"))
    }

    fn small_integer(&self, name: &str, max: u32) -> Result<u32, ApiError> {
        self.value(name)
            .map_or(Ok(0), |(value, path)| value.small_integer(&path, max))
    }

    fn code(&self) -> Result<Code, ApiError> {
        let code = self.small_integer("code", u32::from(u16::MAX))?;
        Ok(Code(u16::try_from(code).expect("the code fits u16")))
    }

    fn text(&self, name: &str) -> Result<Option<String>, ApiError> {
        let text = self.value(name).map(|(value, path)| value.string(&path));
        Ok(text.transpose()?.map(std::borrow::Cow::into_owned))
    }

    fn reference(&self) -> Result<Option<String>, ApiError> {
        let Some((value, path)) = self.value("reference") else {
            return Ok(None);
        };
        let reference = value.string(&path)?;
        check_reference(&reference).map_err(|detail| path.invalid(detail))?;
        Ok(Some(reference.into_owned()))
    }

    fn hold_timeout(&self) -> Result<Option<u32>, ApiError> {
        let pending = self.value("pending").map(|(value, path)| value.boolean(&path));
        match (pending.transpose()?, self.value("timeout")) {
            (Some(true), _) => self.small_integer("timeout", u32::MAX).map(Some),
            (_, Some((_, path))) => Err(path.invalid("must be omitted unless `pending` is true")),
            (_, None) => Ok(None),
        }
    }

    /// The timestamp of an imported event. It is always taken as nanoseconds, with no check for other units.
    fn import_timestamp(&self) -> Result<TimestampNs, ApiError> {
        let value = self.value("timestamp");
        let nanoseconds = value.map_or(Ok(0), |(value, path)| value.nanoseconds(&path))?;
        Ok(TimestampNs(nanoseconds))
    }

    /// A timestamp in nanoseconds or RFC 3339.
    fn query_timestamp(&self, name: &str) -> Result<TimestampNs, ApiError> {
        let Some((value, path)) = self.value(name) else {
            return Ok(TimestampNs(0));
        };
        let timestamp = match value.string(&path) {
            Ok(text) => time::parse(&text),
            Err(_) => time::check_nanoseconds(value.nanoseconds(&path)?),
        };
        timestamp.map_err(|detail| path.invalid(detail))
    }
}

/// Parses a body that consists of a single array field with 1 to 8,190 elements.
fn parse_array_body<'a>(body: &'a [u8], name: &'static str) -> Result<Vec<Value<'a>>, ApiError> {
    let root = Path::Root;
    let [value] = parse(body)?.object(&root, &[name])?;
    let path = Path::Key(&root, name);
    let elements = value.ok_or_else(|| path.invalid("is missing"))?.array(&path)?;
    if elements.is_empty() || elements.len() > EVENTS_PER_REQUEST_MAX {
        return Err(path.invalid("must have from 1 to 8190 items"));
    }
    Ok(elements)
}

fn parse_batch<'a, const N: usize, E>(
    body: &'a [u8],
    array_name: &'static str,
    field_names: &[&'static str; N],
    read_event: impl Fn(&FieldReader<'a, '_, N>) -> Result<E, ApiError>,
) -> Result<Batch<E>, ApiError> {
    let elements = parse_array_body(body, array_name)?;
    let mut batch = Batch {
        events: Vec::with_capacity(elements.len()),
        metadata: Vec::new(),
        references: Vec::new(),
        indexes_without_id: Vec::new(),
    };
    let array_path = Path::Key(&Path::Root, array_name);
    let has_references = field_names.contains(&"reference");
    for (position, (index, element)) in (0u32..).zip(elements).enumerate() {
        let reader = FieldReader::new(element, Path::Index(&array_path, position), field_names)?;
        batch.events.push(read_event(&reader)?);
        if reader.value("id").is_none() {
            batch.indexes_without_id.push(index);
        }
        if let Some((value, path)) = reader.value("metadata") {
            batch.metadata.push((index, value.metadata(&path)?));
        }
        if has_references && let Some(reference) = reader.reference()? {
            batch.references.push((index, reference));
        }
    }
    Ok(batch)
}

/// `{"accounts": […]}`
pub fn parse_accounts(body: &[u8]) -> Result<Batch<Account>, ApiError> {
    parse_batch(body, "accounts", &ACCOUNT_FIELDS, |fields| {
        Ok(Account {
            id: AccountId(fields.id("id")?),
            balances: Balances {
                debits_pending: Amount(fields.u128("debits_pending")?),
                debits_posted: Amount(fields.u128("debits_posted")?),
                credits_pending: Amount(fields.u128("credits_pending")?),
                credits_posted: Amount(fields.u128("credits_posted")?),
            },
            user_data_128: fields.id("user_data_128")?,
            user_data_64: fields.u64("user_data_64")?,
            user_data_32: fields.small_integer("user_data_32", u32::MAX)?,
            ledger: LedgerId(fields.small_integer("ledger", u32::MAX)?),
            code: fields.code()?,
            flags: AccountFlags::from_bits_retain(
                fields
                    .value("flags")
                    .map_or(Ok(0), |(value, path)| value.flags(&path, flags::account_names()))?,
            ),
            timestamp: fields.import_timestamp()?,
        })
    })
}

/// `{"transfers": […]}`
pub fn parse_transfers(body: &[u8]) -> Result<Batch<Transfer>, ApiError> {
    parse_batch(body, "transfers", &TRANSFER_FIELDS, read_transfer)
}

/// One transfer, with its text. `null` counts as absent, and the id is 0 if there is none.
pub fn parse_transfer(body: &[u8]) -> Result<(Transfer, PaymentText), ApiError> {
    let body = without_nulls(body)?;
    let fields = FieldReader::new(parse(&body)?, Path::Root, &TRANSFER_FIELDS)?;
    let transfer = read_transfer(&fields)?;
    if transfer.flags.contains(TransferFlags::LINKED) {
        let detail = "must not contain `linked`; use /v1/transactions or /v1/transfers for several transfers";
        return Err(Path::Key(&Path::Root, "flags").invalid(detail));
    }
    let metadata = fields
        .value("metadata")
        .map(|(value, path)| value.metadata(&path));
    let text = PaymentText {
        metadata: metadata.transpose()?,
        reference: fields.reference()?,
    };
    Ok((transfer, text))
}

#[inline]
fn read_transfer(fields: &FieldReader<'_, '_, { TRANSFER_FIELDS.len() }>) -> Result<Transfer, ApiError> {
    let flags = TransferFlags::from_bits_retain(
        fields
            .value("flags")
            .map_or(Ok(0), |(value, path)| value.flags(&path, flags::transfer_names()))?,
    );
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
        code: fields.code()?,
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

/// `{"ids": […]}`
pub fn parse_ids(body: &[u8]) -> Result<Vec<u128>, ApiError> {
    let array_path = Path::Key(&Path::Root, "ids");
    let elements = parse_array_body(body, "ids")?;
    elements
        .into_iter()
        .enumerate()
        .map(|(index, value)| value.id(&Path::Index(&array_path, index)))
        .collect()
}

/// `{"id": …, "postings": […], …}`
pub fn parse_transaction(body: &[u8]) -> Result<ParsedTransaction, ApiError> {
    let fields = FieldReader::new(parse(body)?, Path::Root, &TRANSACTION_FIELDS)?;
    let (value, path) = fields.required("postings")?;
    let elements = value.array(&path)?;
    if elements.is_empty() || elements.len() > EVENTS_PER_REQUEST_MAX {
        return Err(path.invalid("must have from 1 to 8190 items"));
    }
    let postings = elements
        .into_iter()
        .enumerate()
        .map(|(index, element)| parse_posting(element, Path::Index(&path, index)))
        .collect::<Result<_, _>>()?;
    let metadata = fields
        .value("metadata")
        .map(|(value, path)| value.metadata(&path))
        .transpose()?;
    Ok(ParsedTransaction {
        head: TransactionHead {
            id: fields.id("id")?,
            code: fields.code()?,
            user_data_128: fields.id("user_data_128")?,
            user_data_64: fields.u64("user_data_64")?,
            user_data_32: fields.small_integer("user_data_32", u32::MAX)?,
        },
        has_id: fields.value("id").is_some(),
        postings,
        metadata,
        reference: fields.reference()?,
        hold_timeout: fields.hold_timeout()?,
    })
}

fn parse_posting(value: Value<'_>, path: Path<'_>) -> Result<Posting, ApiError> {
    let fields = FieldReader::new(value, path, &POSTING_FIELDS)?;
    for name in POSTING_FIELDS {
        fields.required(name)?;
    }
    let (side, path) = fields.required("side")?;
    let side = match &*side.string(&path)? {
        "debit" => Side::Debit,
        "credit" => Side::Credit,
        _ => return Err(path.invalid("must be debit or credit")),
    };
    Ok(Posting {
        account: AccountId(fields.id("account_id")?),
        ledger: LedgerId(fields.small_integer("ledger", u32::MAX)?),
        side,
        amount: fields
            .optional_amount()?
            .expect("required fields were checked above"),
    })
}

/// `{"name": …, "currency": …, "scale": …}`
pub fn parse_description(ledger: LedgerId, body: &[u8]) -> Result<DescriptionUpdate, ApiError> {
    let fields = FieldReader::new(parse(body)?, Path::Root, &DESCRIPTION_FIELDS)?;
    let scale = fields
        .value("scale")
        .map(|(value, path)| value.small_integer(&path, u8::MAX.into()));
    let scale = scale.transpose()?;
    Ok(DescriptionUpdate {
        ledger,
        name: fields.text("name")?,
        currency: fields.text("currency")?,
        scale: scale.map(|scale| u8::try_from(scale).expect("the scale fits u8")),
    })
}

/// A requested change to a ledger's description. Omitted fields are `None`.
#[derive(Debug)]
pub struct DescriptionUpdate {
    pub ledger: LedgerId,
    pub name: Option<String>,
    pub currency: Option<String>,
    pub scale: Option<u8>,
}

impl DescriptionUpdate {
    /// Whether all fields are present.
    pub fn is_complete(&self) -> bool {
        self.name.is_some() && self.currency.is_some() && self.scale.is_some()
    }

    /// Fills omitted fields from the stored description. The scale is immutable; if the ledger has none yet,
    /// it defaults from the currency.
    pub fn fill_omitted(self, stored: Option<LedgerDescription>) -> Result<LedgerDescription, ApiError> {
        let (stored_scale, stored) = (
            stored.as_ref().map(|stored| stored.scale),
            stored.unwrap_or_default(),
        );
        let is_same_currency = self
            .currency
            .as_ref()
            .is_none_or(|requested| *requested == stored.currency);
        let currency = self.currency.unwrap_or(stored.currency);
        let scale = self
            .scale
            .or(stored_scale.filter(|_| is_same_currency))
            .or_else(|| wire::minor_units(&currency))
            .or(stored_scale);
        let scale = scale.ok_or_else(|| {
            Path::Key(&Path::Root, "scale").invalid(
                "is missing: give the number of decimal places (2 for cents), or an ISO 4217 currency \
                 such as EUR",
            )
        })?;
        Ok(LedgerDescription {
            ledger: self.ledger,
            name: self.name.unwrap_or(stored.name),
            currency,
            scale,
        })
    }
}

/// `{"ledger": …, "limit": …, …}`
pub fn parse_filter(body: &[u8], kind: Kind) -> Result<history::Filter, ApiError> {
    let fields = FieldReader::new(parse(body)?, Path::Root, &QUERY_FIELDS)?;
    let limit = match fields.value("limit") {
        Some((value, path)) => value.small_integer(&path, u32::MAX)?,
        None => LIMIT_DEFAULT,
    };
    let order = match fields.value("order") {
        Some((value, path)) => {
            parse_order(&value.string(&path)?).ok_or_else(|| path.invalid(EXPECTED_ORDER))?
        }
        None => history::Order::default(),
    };
    let continuation = match fields.value("page") {
        Some((value, path)) => Some(
            page::parse(&value.string(&path)?, kind).ok_or_else(|| path.invalid(page::INVALID_PAGE_TOKEN))?,
        ),
        None => None,
    };
    let mut filter = history::Filter {
        account: None,
        user_data_128: fields.id("user_data_128")?,
        user_data_64: fields.u64("user_data_64")?,
        user_data_32: fields.small_integer("user_data_32", u32::MAX)?,
        ledger: LedgerId(fields.small_integer("ledger", u32::MAX)?),
        code: fields.code()?,
        timestamp_min: fields.query_timestamp("timestamp_min")?,
        timestamp_max: fields.query_timestamp("timestamp_max")?,
        limit,
        order,
        after: None,
    };
    continuation
        .into_iter()
        .for_each(|token| token.apply_to(&mut filter));
    filter.validate()?;
    Ok(filter)
}

pub(crate) const EXPECTED_ORDER: &str = "must be newest_first or oldest_first";

pub(crate) fn parse_order(name: &str) -> Option<history::Order> {
    match name {
        "newest_first" => Some(history::Order::NewestFirst),
        "oldest_first" => Some(history::Order::OldestFirst),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_text<T>(result: Result<T, ApiError>) -> String {
        result.err().expect("the input must be rejected").to_string()
    }

    #[test]
    fn a_transfer_is_read_with_all_its_fields() {
        let body = br#"{"transfers":[{"id":"340282366920938463463374607431768211454","debit_account_id":1,
            "credit_account_id":"2","amount":"18446744073709551616","pending_id":"3","user_data_128":"4","user_data_64":5,
            "user_data_32":6,"timeout":7,"ledger":8,"code":9,"flags":["pending","linked"],"timestamp":"10",
            "metadata":{ "a" : [1] }},{"amount":1}]}"#;
        let batch = parse_transfers(body).unwrap();
        let expected = Transfer {
            id: TransferId(u128::MAX - 1),
            debit_account_id: AccountId(1),
            credit_account_id: AccountId(2),
            amount: Amount(1 << 64),
            pending_id: TransferId(3),
            user_data_128: 4,
            user_data_64: 5,
            user_data_32: 6,
            timeout: 7,
            ledger: LedgerId(8),
            code: Code(9),
            flags: TransferFlags::PENDING | TransferFlags::LINKED,
            timestamp: TimestampNs(10),
        };
        assert_eq!(batch.events[0], expected);
        assert_eq!(batch.metadata, [(0, r#"{"a":[1]}"#.to_owned())]);
        assert_eq!(batch.indexes_without_id, [1]);
    }

    #[test]
    fn errors_point_to_the_invalid_field() {
        let cases: [(&[u8], &str); 9] = [
            (
                br#"{"transfers":[{"id":1,"amount":0},{"id":1,"amount":-5}]}"#,
                "/transfers/1/amount: must be a non-negative",
            ),
            (
                br#"{"transfers":[{"amout":1}]}"#,
                "/transfers/0/amout: is not a known field",
            ),
            (
                br#"{"transfers":[{"flags":["pending","pending"]}]}"#,
                "/transfers/0/flags/1: is given twice",
            ),
            (
                br#"{"transfers":[{"flags":["closed"]}]}"#,
                "/transfers/0/flags/0: is not a known flag",
            ),
            (
                br#"{"transfers":[{"amount":1,"code":65536}]}"#,
                "/transfers/0/code: must be at most 65535",
            ),
            (
                br#"{"transfers":[{"amount":1,"metadata":[]}]}"#,
                "/transfers/0/metadata: must be a JSON object",
            ),
            (br#"{"transfers":[]}"#, "/transfers: must have from 1 to 8190"),
            (br#"{"transfers":[7]}"#, "/transfers/0: must be an object"),
            (br#"{"x":1}"#, "/x: is not a known field"),
        ];
        for (body, expected) in cases {
            let text = error_text(parse_transfers(body));
            assert!(text.starts_with(expected), "{text}");
        }
        assert_eq!(error_text(parse_transfers(b"{}")), "/transfers: is missing");
        assert_eq!(
            error_text(parse_ids(br#"{"ids":[1,1.5]}"#)).split(':').next(),
            Some("/ids/1")
        );
    }

    #[test]
    fn an_omitted_amount_means_the_whole_hold_and_is_otherwise_rejected() {
        let parsed_amount = |transfer: &str| {
            let body = format!(r#"{{"transfers":[{{"id":1,{transfer}}}]}}"#);
            parse_transfers(body.as_bytes()).map(|batch| batch.events[0].amount)
        };
        let post = r#""pending_id":9,"flags":["post_pending_transfer"]"#;
        let void = r#""pending_id":9,"flags":["void_pending_transfer"]"#;
        assert_eq!(parsed_amount(post), Ok(Amount::ALL));
        assert_eq!(parsed_amount(void), Ok(Amount(0)), "0 voids the whole hold");
        assert_eq!(parsed_amount(&format!(r#"{post},"amount":0"#)), Ok(Amount(0)));
        assert_eq!(
            parsed_amount(r#""amount":0"#),
            Ok(Amount(0)),
            "an explicit 0 stays 0"
        );
        for flags in ["", "pending", "balancing_debit", "imported"] {
            let flags = if flags.is_empty() {
                String::new()
            } else {
                format!("\"{flags}\"")
            };
            let result = parsed_amount(&format!(
                r#""debit_account_id":1,"credit_account_id":2,"flags":[{flags}]"#
            ));
            assert_eq!(error_text(result), "/transfers/0/amount: is missing");
        }
    }

    #[test]
    fn every_id_field_accepts_a_uuid() {
        let uuid = "01938c5e-7b1a-7def-8123-456789abcdef";
        let id = 0x0193_8c5e_7b1a_7def_8123_4567_89ab_cdef;
        let names = [
            "id",
            "debit_account_id",
            "credit_account_id",
            "pending_id",
            "user_data_128",
        ];
        let fields = names.map(|name| format!(r#""{name}":"{uuid}""#)).join(",");
        let body = format!(r#"{{"transfers":[{{{fields},"amount":1}}]}}"#);
        let transfer = parse_transfers(body.as_bytes()).unwrap().events[0];
        let parsed_ids = [
            transfer.id.0,
            transfer.debit_account_id.0,
            transfer.credit_account_id.0,
            transfer.pending_id.0,
            transfer.user_data_128,
        ];
        assert_eq!(parsed_ids, [id; 5]);
        let body = format!(r#"{{"accounts":[{{"id":"{uuid}"}}]}}"#);
        assert_eq!(
            parse_accounts(body.as_bytes()).unwrap().events[0].id,
            AccountId(id)
        );
        assert_eq!(
            parse_ids(format!(r#"{{"ids":["{uuid}"]}}"#).as_bytes()),
            Ok(vec![id])
        );
        let body = format!(
            r#"{{"id":"{uuid}","postings":[{{"account_id":"{uuid}","ledger":1,"side":"debit","amount":1}}]}}"#
        );
        let parsed = parse_transaction(body.as_bytes()).unwrap();
        assert_eq!((parsed.head.id, parsed.postings[0].account), (id, AccountId(id)));
    }

    #[test]
    fn omitted_description_fields_come_from_the_stored_one_or_the_currency() {
        let described_as = |name: &str, currency: &str, scale| LedgerDescription {
            ledger: LedgerId(7),
            name: name.to_owned(),
            currency: currency.to_owned(),
            scale,
        };
        let update_description = |body: &str, stored| {
            parse_description(LedgerId(7), body.as_bytes())
                .unwrap()
                .fill_omitted(stored)
        };
        assert_eq!(
            update_description(r#"{"currency":"EUR"}"#, None),
            Ok(described_as("", "EUR", 2))
        );
        assert_eq!(
            update_description(r#"{"currency":"JPY"}"#, None),
            Ok(described_as("", "JPY", 0))
        );
        assert_eq!(
            update_description(r#"{"currency":"KWD","scale":0}"#, None),
            Ok(described_as("", "KWD", 0))
        );
        for body in [
            "{}",
            r#"{"name":"Points"}"#,
            r#"{"currency":"POINTS"}"#,
            r#"{"currency":""}"#,
        ] {
            let error = error_text(update_description(body, None));
            assert!(error.starts_with("/scale: is missing"), "{body}: {error}");
        }
        let euro = described_as("Euro", "EUR", 4);
        for body in ["{}", r#"{"currency":"EUR"}"#, r#"{"scale":4}"#] {
            assert_eq!(
                update_description(body, Some(euro.clone())),
                Ok(euro.clone()),
                "{body}"
            );
        }
        // The scale can no longer change. Requesting 2 makes the ledger reject this instead of showing cents
        // as euros.
        let without_currency = described_as("Cash", "", 0);
        assert_eq!(
            update_description(r#"{"currency":"EUR"}"#, Some(without_currency)),
            Ok(described_as("Cash", "EUR", 2))
        );
    }

    #[test]
    fn a_request_holds_at_most_8190_events() {
        let body = |count: usize| format!("{{\"ids\":[{}]}}", vec!["1"; count].join(","));
        assert_eq!(parse_ids(body(8_190).as_bytes()).unwrap().len(), 8_190);
        assert_eq!(
            error_text(parse_ids(body(8_191).as_bytes())),
            "/ids: must have from 1 to 8190 items"
        );
    }

    #[test]
    fn invalid_queries_are_rejected_with_a_reason() {
        let parse_body = |body: &str| parse_filter(body.as_bytes(), Kind::Transfers);
        assert_eq!(parse_body("{}").unwrap().limit, LIMIT_DEFAULT);
        assert_eq!(
            error_text(parse_body(r#"{"limit":0}"#)),
            "/limit: limit must be from 1 to 8190"
        );
        let inverted_range = r#"{"timestamp_min":"2","timestamp_max":"1"}"#;
        assert!(error_text(parse_body(inverted_range)).starts_with("/timestamp_min: "));
        assert!(error_text(parse_body(r#"{"order":"up"}"#)).starts_with("/order: must be newest_first"));
        assert!(error_text(parse_body(r#"{"page":"a1.5"}"#)).starts_with("/page: "));
        assert_eq!(
            parse_body(r#"{"page":"t1.5"}"#).unwrap().after,
            Some(ledger::RowNumber(5))
        );
        let rfc3339_filter = parse_body(r#"{"timestamp_max":"1970-01-01T00:00:01Z"}"#).unwrap();
        assert_eq!(rfc3339_filter.timestamp_max, TimestampNs(1_000_000_000));
    }

    #[test]
    fn every_posting_field_is_required() {
        let body = br#"{"id":"1","postings":[{"account_id":1,"ledger":1,"side":"debit"}]}"#;
        assert_eq!(
            error_text(parse_transaction(body)),
            "/postings/0/amount: is missing"
        );
        let body = br#"{"id":"1","postings":[{"account_id":1,"ledger":1,"side":"up","amount":1}]}"#;
        assert_eq!(
            error_text(parse_transaction(body)),
            "/postings/0/side: must be debit or credit"
        );
    }
}
