//! Parses and validates REST request bodies into ledger types. Performs no I/O.

mod accounts;
mod transfers;

pub use accounts::{ACCOUNT_FIELDS, parse_accounts};
pub use transfers::{ParsedTransfer, TRANSFER_FIELDS, parse_transfer, parse_transfers};

use crate::error::ApiError;
use crate::rest::body::{Path, Value, parse};
use crate::rest::details::{self, DETAIL_COUNT, with_detail_names};
use crate::service::page::{self, Kind, LIMIT_DEFAULT};
use crate::service::reference::check_reference;
use crate::service::time;
use gateway::{OpenLedger, PaymentText, PostingNames, StatedPayment};
use ledger::{
    AccountId, Amount, Code, EVENTS_PER_REQUEST_MAX, LedgerDescription, LedgerId, Posting, Side, TimestampNs,
    TransactionHead,
};
use std::sync::Arc;

/// The code of a transfer or a transaction that states none.
const DEFAULT_CODE: Code = Code(1);

/// Fields of a transaction.
pub const TRANSACTION_FIELDS: [&str; 13 + DETAIL_COUNT] = with_detail_names(&[
    "id",
    "postings",
    "currency",
    "code",
    "user_data_128",
    "user_data_64",
    "user_data_32",
    "metadata",
    "reference",
    "pending",
    "timeout",
    "accounting_date",
    "closing_entry",
]);

/// Fields of a posting.
pub const POSTING_FIELDS: [&str; 6] = [
    "account_id",
    "account_number",
    "ledger",
    "currency",
    "side",
    "amount",
];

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
    /// Event index, and metadata including the details, in ascending index order.
    pub stated: Vec<(u32, StatedPayment)>,
    /// For transfers: event index and reference, in ascending index order.
    pub references: Vec<(u32, String)>,
    /// For transfers: event index and accounting date.
    pub dates: Vec<(u32, jiff::civil::Date)>,
    /// The transfers whose ledger has yet to be found, or compared with their currency.
    pub open_ledgers: Vec<OpenLedger>,
    /// The indexes of events without an id, in ascending order.
    pub indexes_without_id: Vec<u32>,
}

/// A transaction before it is split.
#[derive(Debug)]
pub struct ParsedTransaction {
    /// `id` is 0 if the request has none.
    pub head: TransactionHead,
    pub has_id: bool,
    /// An account or a ledger that is given by name is still 0.
    pub postings: Vec<Posting>,
    pub names: Vec<PostingNames>,
    pub text: PaymentText,
    /// Set if the transaction is a hold: the seconds until it expires, or 0 for never.
    pub hold_timeout: Option<u32>,
    pub accounting_date: Option<jiff::civil::Date>,
    pub is_closing_entry: bool,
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
        self.code_or(Code(0))
    }

    fn code_or(&self, default: Code) -> Result<Code, ApiError> {
        let Some((value, path)) = self.value("code") else {
            return Ok(default);
        };
        let code = value.small_integer(&path, u32::from(u16::MAX))?;
        Ok(Code(u16::try_from(code).expect("the code fits u16")))
    }

    fn text(&self, name: &str) -> Result<Option<String>, ApiError> {
        let text = self.value(name).map(|(value, path)| value.string(&path));
        Ok(text.transpose()?.map(std::borrow::Cow::into_owned))
    }

    fn metadata(&self) -> Result<Option<String>, ApiError> {
        let metadata = self.value("metadata").map(|(value, path)| value.metadata(&path));
        metadata.transpose()
    }

    /// The table must end with the names of the details.
    fn stated_payment(&self) -> Result<Option<StatedPayment>, ApiError> {
        let texts = details::texts(&self.values[N - DETAIL_COUNT..], &self.path)?;
        let texts = texts.iter().map(|(field, text)| (*field, &**text));
        details::stated_payment(texts, self.metadata()?, &self.path)
    }

    fn payment_text(&self) -> Result<PaymentText, ApiError> {
        Ok(PaymentText {
            metadata: self.stated_payment()?.map(Arc::new),
            reference: self.reference()?,
            accounting_day: None,
        })
    }

    fn reference(&self) -> Result<Option<String>, ApiError> {
        let Some((value, path)) = self.value("reference") else {
            return Ok(None);
        };
        let reference = value.string(&path)?;
        check_reference(&reference).map_err(|detail| path.invalid(detail))?;
        Ok(Some(reference.into_owned()))
    }

    fn accounting_date(&self) -> Result<Option<jiff::civil::Date>, ApiError> {
        let Some((value, path)) = self.value("accounting_date") else {
            return Ok(None);
        };
        parse_day(&value.string(&path)?, &path).map(Some)
    }

    fn is_closing_entry(&self) -> Result<bool, ApiError> {
        match self.value("closing_entry") {
            Some((value, path)) if value.boolean(&path)? => match self.value("accounting_date") {
                Some(_) if self.hold_timeout()?.is_some() => {
                    Err(path.invalid("cannot be combined with `pending`"))
                }
                Some(_) => Ok(true),
                None => Err(path.invalid("needs an `accounting_date`")),
            },
            _ => Ok(false),
        }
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

/// `read_rest` adds what else the event with an index has, after that event has joined the batch.
fn parse_batch<'a, const N: usize, E>(
    body: &'a [u8],
    array_name: &'static str,
    field_names: &[&'static str; N],
    read_event: impl Fn(&FieldReader<'a, '_, N>) -> Result<E, ApiError>,
    read_rest: impl Fn(&FieldReader<'a, '_, N>, u32, &mut Batch<E>) -> Result<(), ApiError>,
) -> Result<Batch<E>, ApiError> {
    let elements = parse_array_body(body, array_name)?;
    let mut batch = Batch {
        events: Vec::with_capacity(elements.len()),
        stated: Vec::new(),
        references: Vec::new(),
        dates: Vec::new(),
        open_ledgers: Vec::new(),
        indexes_without_id: Vec::new(),
    };
    let array_path = Path::Key(&Path::Root, array_name);
    for (position, (index, element)) in (0u32..).zip(elements).enumerate() {
        let reader = FieldReader::new(element, Path::Index(&array_path, position), field_names)?;
        batch.events.push(read_event(&reader)?);
        if reader.value("id").is_none() {
            batch.indexes_without_id.push(index);
        }
        read_rest(&reader, index, &mut batch)?;
    }
    Ok(batch)
}

/// A calendar day.
pub fn parse_day(text: &str, path: &Path<'_>) -> Result<jiff::civil::Date, ApiError> {
    time::parse_day(text).map_err(|detail| path.invalid(detail))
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
    let default_currency = fields.text("currency")?;
    let (mut postings, mut names) = (Vec::with_capacity(elements.len()), Vec::new());
    for (index, element) in elements.into_iter().enumerate() {
        let posting = FieldReader::new(element, Path::Index(&path, index), &POSTING_FIELDS)?;
        names.extend(posting_names(&posting, index, default_currency.as_deref())?);
        postings.push(parse_posting(&posting)?);
    }
    Ok(ParsedTransaction {
        head: TransactionHead {
            id: fields.id("id")?,
            code: fields.code_or(DEFAULT_CODE)?,
            user_data_128: fields.id("user_data_128")?,
            user_data_64: fields.u64("user_data_64")?,
            user_data_32: fields.small_integer("user_data_32", u32::MAX)?,
        },
        has_id: fields.value("id").is_some(),
        postings,
        names,
        text: fields.payment_text()?,
        hold_timeout: fields.hold_timeout()?,
        accounting_date: fields.accounting_date()?,
        is_closing_entry: fields.is_closing_entry()?,
    })
}

type PostingReader<'a, 'p> = FieldReader<'a, 'p, { POSTING_FIELDS.len() }>;

/// `None` for a posting that has an account id and a ledger.
fn posting_names(
    fields: &PostingReader<'_, '_>,
    index: usize,
    default_currency: Option<&str>,
) -> Result<Option<PostingNames>, ApiError> {
    for (field, name) in [("account_id", "account_number"), ("ledger", "currency")] {
        if let (Some(_), Some((_, path))) = (fields.value(field), fields.value(name)) {
            return Err(path.invalid(format!("cannot be combined with `{field}`")));
        }
    }
    let currency = match (fields.text("currency")?, fields.value("ledger")) {
        (Some(own), _) => Some((own, format!("/postings/{index}/currency"))),
        (None, None) => default_currency.map(|it| (it.to_owned(), "/currency".to_owned())),
        (None, Some(_)) => None,
    };
    let account_number = fields.text("account_number")?;
    let has_ledger = fields.value("ledger").is_some();
    if account_number.is_none() && fields.value("account_id").is_none() {
        return Err(Path::Key(&fields.path, "account_id").invalid("is missing; give it, or `account_number`"));
    }
    // One number can name an account in each currency.
    if account_number.is_some() && currency.is_none() && !has_ledger {
        return Err(Path::Key(&fields.path, "currency")
            .invalid("is missing; an `account_number` needs it, or `ledger`"));
    }
    Ok((account_number.is_some() || !has_ledger).then_some(PostingNames {
        index,
        account_number,
        currency,
    }))
}

fn parse_posting(fields: &PostingReader<'_, '_>) -> Result<Posting, ApiError> {
    fields.required("amount")?;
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
        amount: fields.optional_amount()?.expect("the amount was checked above"),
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
mod tests;
