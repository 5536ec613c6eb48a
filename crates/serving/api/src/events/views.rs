//! Events as the API and webhooks show them.

use crate::error::ApiError;
use crate::views;
use api_types::recovery::HistoryGap;
use api_types::transactions::TransactionUpdate;
use api_types::values::{Decimal, Uint64};
use controls_state::recovery::Gap;
use gateway::{EventSubject, PaymentOutcome, UploadStatus};
use ledger::TimestampNs;
use node::ShardId;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

/// A page of events.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct EventPage {
    /// Oldest first. The page may be empty.
    pub events: Vec<Event>,
    /// The `cursor` for the next request.
    pub cursor: String,
    /// Whether the next request may have events without waiting.
    pub has_more: bool,
}

/// Something that has happened in the ledger.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Event {
    /// The same whenever the event is read or delivered. Use it to recognize a repeat.
    pub id: String,
    /// Such as `transfer.booked` or `hold.expired`. Later versions may add types.
    #[serde(rename = "type")]
    pub kind: String,
    /// When it happened, in RFC 3339 with nanoseconds.
    pub timestamp: String,
    /// The `cursor` that continues after this event. A test event has an empty one.
    pub cursor: String,
    /// What it is about.
    #[schemars(with = "EventData")]
    pub data: Box<RawValue>,
}

/// The subject of an event. Its type determines the fields.
#[derive(Default, Serialize, JsonSchema)]
struct EventData {
    /// The transfer or expiry, with the totals of its accounts after it.
    #[serde(skip_serializing_if = "Option::is_none")]
    transfer: Option<TransferJson>,
    /// The whole transaction after the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    transaction: Option<TransactionJson>,
    /// The accounts that were opened, renamed, closed or frozen.
    #[serde(skip_serializing_if = "Option::is_none")]
    account_ids: Option<Vec<Decimal>>,
    /// The customers who were frozen with all of their accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    customers: Option<Vec<Decimal>>,
    /// The scheduled transfer that failed, or the hold that closed the accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    transfer_id: Option<Decimal>,
    /// The account that the failed transfer would have debited.
    #[serde(skip_serializing_if = "Option::is_none")]
    debit_account_id: Option<Decimal>,
    /// The account that it would have credited.
    #[serde(skip_serializing_if = "Option::is_none")]
    credit_account_id: Option<Decimal>,
    /// Its amount, in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    amount: Option<Decimal>,
    /// Its ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    ledger: Option<u32>,
    /// Its reference.
    #[serde(skip_serializing_if = "Option::is_none")]
    reference: Option<String>,
    /// Why it failed, such as `exceeds_credits`.
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<&'static str>,
    /// The proposal's number. In `proposal.created`, it is absent once 1,000 later proposals have finished.
    #[serde(skip_serializing_if = "Option::is_none")]
    proposal_id: Option<Decimal>,
    /// The id of the upload's receipt.
    #[serde(skip_serializing_if = "Option::is_none")]
    import_id: Option<Decimal>,
    /// How the upload ended: `complete`, `failed` or `interrupted`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    status: Option<UploadStatus>,
    /// The number of its payments with each outcome, such as `paid` or `refused`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<BTreeMap<String, u32>>")]
    counts: Option<BTreeMap<PaymentOutcome, u32>>,
    /// The period whose history is lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    gap: Option<HistoryGap>,
}

/// Wraps a value whose schema is written by hand under this name.
macro_rules! with_named_schema {
    ($wrapper:ident($value:ty), $name:literal) => {
        #[derive(Serialize)]
        struct $wrapper($value);

        impl JsonSchema for $wrapper {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($wrapper).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "$ref": concat!("#/components/schemas/", $name) })
            }
        }
    };
}

with_named_schema!(TransferJson(Box<RawValue>), "StoredTransfer");
with_named_schema!(TransactionJson(TransactionUpdate), "TransactionUpdate");

fn raw_json(value: &impl Serialize) -> Box<RawValue> {
    to_raw_value(value).expect("a view serializes to JSON")
}

impl Event {
    /// The cursor is that of the event's own shard.
    pub fn new(shard: ShardId, event: gateway::Event) -> Result<Self, ApiError> {
        let mut data = EventData::default();
        match event.subject {
            EventSubject::Transfer(it) => {
                data.transfer = Some(TransferJson(raw_json(&views::transfer(*it)?)))
            }
            EventSubject::Order(order) => {
                data.transaction = Some(TransactionJson(views::transaction_update(*order)?))
            }
            EventSubject::Accounts(update) => {
                data.account_ids = Some(update.accounts.iter().map(|id| Decimal(id.0)).collect());
                let customers = Vec::from_iter(update.customers.iter().copied().map(Decimal));
                data.customers = Some(customers).filter(|it| !it.is_empty());
                data.transfer_id = update.hold.map(|id| Decimal(id.0));
            }
            EventSubject::FailedTransfer(failed) => {
                data.transfer_id = Some(Decimal(failed.transfer.id.0));
                data.debit_account_id = Some(Decimal(failed.transfer.debit_account_id.0));
                data.credit_account_id = Some(Decimal(failed.transfer.credit_account_id.0));
                data.amount = Some(Decimal(failed.transfer.amount.0));
                data.ledger = Some(failed.transfer.ledger.0);
                data.reference = failed.reference;
                data.result = Some(failed.result.name());
            }
            EventSubject::Gap(gap) => data.gap = Some(history_gap(event.timestamp.0, &gap)),
            EventSubject::Proposal(id) => data.proposal_id = id.map(views::decimal64),
            EventSubject::Import(id, receipt) => {
                data.import_id = Some(Decimal(id));
                (data.status, data.counts) = (Some(receipt.status), Some(receipt.counts));
            }
        }
        let origin = event.origin.unwrap_or(node::replay::Origin {
            shard,
            at: event.timestamp,
        });
        // The events about an order and about closed accounts have the time of the transfer that caused them.
        let suffix = if data.transaction.is_some() {
            "_transaction"
        } else if data.account_ids.is_some() {
            "_account"
        } else {
            ""
        };
        Ok(Self {
            id: format!("evt_{}_{}{suffix}", origin.shard.0, origin.at.0),
            kind: event.kind.to_owned(),
            timestamp: rfc_3339(event.timestamp),
            cursor: event.cursor.to_string(),
            data: raw_json(&data),
        })
    }

    /// An event that only checks an endpoint.
    pub fn test(now: TimestampNs) -> Self {
        Self {
            id: format!("evt_test_{}", now.0),
            kind: "webhook.test".to_owned(),
            timestamp: rfc_3339(now),
            cursor: String::new(),
            data: raw_json(&EventData::default()),
        }
    }
}

/// The width is fixed, so the texts sort like the times.
fn rfc_3339(timestamp: TimestampNs) -> String {
    let time = jiff::Timestamp::from_nanosecond(timestamp.0.into());
    format!("{:.9}", time.expect("every u64 of nanoseconds is a valid time"))
}

pub fn history_gap(recorded_at: u64, gap: &Gap) -> HistoryGap {
    HistoryGap {
        cause: gap.cause.name().to_owned(),
        after: Uint64(gap.after),
        known_until: Uint64(gap.known_until),
        recorded: Uint64(recorded_at),
        timelines: gap.timelines.iter().cloned().collect(),
    }
}
