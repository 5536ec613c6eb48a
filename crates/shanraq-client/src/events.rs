//! Follows the ledger's events, in order and across outages.

use crate::money::{StoredTransfer, TransactionStatus};
use crate::{Client, Request, RequestError};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::VecDeque;
use std::time::Duration;

const WAIT: Duration = Duration::from_secs(20);
const OUTAGE_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Something that has happened in the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Event {
    /// The same whenever the event is read or delivered. Use it to recognize a repeat.
    pub id: String,
    /// Such as `transfer.booked`. Later versions may add types.
    #[serde(rename = "type")]
    pub kind: String,
    /// When it happened, in RFC 3339.
    pub timestamp: String,
    /// Continues after this event. Store it together with the event's effects.
    pub cursor: String,
    /// What it is about.
    pub data: EventData,
}

/// The subject of an event. Its type determines the fields.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct EventData {
    /// The transfer or expiry.
    pub transfer: Option<StoredTransfer>,
    /// For `transaction.updated`: the whole transaction after the change.
    pub transaction: Option<TransactionStatus>,
    /// All other fields.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

#[derive(Deserialize)]
struct EventPage {
    events: VecDeque<Event>,
    cursor: String,
}

/// An endless sequence of events.
#[derive(Debug)]
pub struct EventStream {
    client: Client,
    types: String,
    /// The position after `unread`.
    cursor: Option<String>,
    unread: VecDeque<Event>,
}

impl Client {
    /// Follows the events after `cursor`, or from the beginning. The cursor `now` is resolved before this call returns.
    /// Empty `types` select all but `transaction.updated`.
    ///
    /// # Errors
    /// [`RequestError`] if `now` cannot be resolved.
    pub async fn events(&self, cursor: Option<&str>, types: &[&str]) -> Result<EventStream, RequestError> {
        let mut stream = EventStream {
            client: self.clone(),
            types: types.join(","),
            cursor: cursor.map(str::to_owned),
            unread: VecDeque::new(),
        };
        if cursor == Some("now") {
            stream.read_page(Duration::ZERO).await?;
        }
        Ok(stream)
    }
}

impl EventStream {
    /// Waits for the next event, also through an outage. Cancel safe.
    ///
    /// # Errors
    /// [`RequestError::Invalid`] if the cursor is unknown, or the caller may not read events.
    pub async fn next(&mut self) -> Result<Event, RequestError> {
        loop {
            if let Some(event) = self.unread.pop_front() {
                return Ok(event);
            }
            match self.read_page(WAIT).await {
                Err(RequestError::NotDone(_)) => tokio::time::sleep(OUTAGE_RETRY_INTERVAL).await,
                result => result?,
            }
        }
    }

    async fn read_page(&mut self, wait: Duration) -> Result<(), RequestError> {
        let mut path = format!("/v1/events?wait={}", wait.as_secs());
        if let Some(cursor) = &self.cursor {
            append_parameter(&mut path, "cursor", cursor);
        }
        if !self.types.is_empty() {
            append_parameter(&mut path, "types", &self.types);
        }
        let mut request = Request::new("GET", path);
        request.wait = wait;
        let page: EventPage = self.client.request(&request).await?;
        self.unread = page.events;
        self.cursor = Some(page.cursor);
        Ok(())
    }
}

fn append_parameter(path: &mut String, name: &str, value: &str) {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b',');
    path.extend(["&", name, "="]);
    path.extend(utf8_percent_encode(value, ESCAPED));
}
