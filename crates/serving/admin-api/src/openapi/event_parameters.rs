//! The OpenAPI parameters of events and webhooks.

use crate::openapi::fields::{int32, into_members, parameter, text, timestamp, uint64};
use serde_json::{Map, Value, json};

pub(super) fn all() -> Map<String, Value> {
    let query = |name: &str, schema: Value| parameter("query", name, schema);
    into_members(json!({
        "EventCursor": query("cursor", text("The `cursor` of a page or an event, or `now`. Default: the beginning.")),
        "EventsSince": query("since", timestamp("Start at this time, instead of a cursor.")),
        "EventTypes": query("types", text("The event types to return, separated by commas. Default: all but `transaction.updated` and those about accounts.")),
        "EventLimit": query("limit", int32(1, 1_000, "The page size. Default: 100.")),
        "EventWait": query("wait", int32(0, 60, "How many seconds to wait if there is no event yet. Default: 0.")),
        "WebhookId": parameter("path", "id", uint64("A webhook's number.")),
    }))
}
