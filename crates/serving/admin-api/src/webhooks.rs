//! Handlers that manage webhooks.

use api::error::{ApiError, ErrorLocation};
use api::events::{self, Event};
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api::service::webhooks::WebhookAttempt;
use api_types::values::{Decimal, List, ShortText, Uint64};
use gateway::action::LIST_EVENTS;
use gateway::{EventCursor, EventQuery, Permission};
use ledger::ActorId;
use node::SystemClock;
use records::{Webhook, WebhookProgress};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use webhook_delivery::sender;

const BATCH_MAX: u32 = 500;
const OVERLAP_HOURS_MAX: u32 = 720;
const PREVIOUS_SECRETS_MAX: usize = 4;
/// How far a client's clock may be ahead before its time counts as the future.
const CLOCK_SKEW_NS: u64 = 60_000_000_000;
const HOUR_NS: u64 = 3_600_000_000_000;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ManageWebhooks, "createWebhook", "Register an endpoint for the events that you may read.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/webhooks").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(create),
        Operation::new(Writer, Permission::ManageWebhooks, "listWebhooks", "List your webhooks, or everybody's as an operator or auditor.")
            .rest(RestBinding::new("GET", "/v1/webhooks"))
            .handler(list),
        Operation::new(Writer, Permission::ManageWebhooks, "getWebhook", "Get a webhook with its recent deliveries.")
            .rest(RestBinding::new("GET", "/v1/webhooks/{id}").parameters(&["WebhookId"]).error_statuses(&[404]))
            .handler(get),
        Operation::new(Writer, Permission::ManageWebhooks, "updateWebhook", "Change a webhook's URL, event types or batch size.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/webhooks/{id}/update")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["WebhookId"]).error_statuses(&[404, 422]))
            .handler(update),
        Operation::new(Writer, Permission::ManageWebhooks, "testWebhook", "Send a test event, and get the outcome.")
            .changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/webhooks/{id}/test").parameters(&["WebhookId"]).error_statuses(&[404]))
            .handler(test),
        Operation::new(Writer, Permission::ManageWebhooks, "replayWebhook", "Continue a webhook's delivery from an earlier or a later point.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/webhooks/{id}/replay")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["WebhookId"]).error_statuses(&[404]))
            .handler(replay),
        Operation::new(Writer, Permission::ManageWebhooks, "rotateWebhookSecret", "Replace a webhook's signing secret.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/webhooks/{id}/rotate")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["WebhookId"]).error_statuses(&[404]))
            .handler(rotate_secret),
        Operation::new(Writer, Permission::ManageWebhooks, "removeWebhook", "Stop a webhook's delivery, and remove it.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/webhooks/{id}/remove").parameters(&["WebhookId"]).error_statuses(&[404]))
            .handler(remove),
    ]
}

/// Webhooks, without their secrets and deliveries.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WebhookList {
    /// Your own, or everybody's for an operator or auditor.
    webhooks: Vec<StoredWebhook>,
}

/// An endpoint that receives events.
#[derive(Serialize, JsonSchema)]
pub(crate) struct StoredWebhook {
    /// The webhook's number.
    id: Decimal,
    /// Where events are sent. An auditor sees only the origin of another user's webhook.
    url: String,
    /// The user whose rights filter the events. Absent if authentication was disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<String>,
    /// The event types that it receives. Empty means the default ones.
    types: Vec<String>,
    /// The most events in one request.
    batch_max: u32,
    /// In nanoseconds since 1970.
    created: Uint64,
    /// `active`, `failing`, `disabled` after a 410 response, or `removed`.
    state: &'static str,
    /// Why delivery is stuck.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
    /// Since when this writer has seen it stuck, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    failing_since: Option<Uint64>,
    /// The last stored position of the delivery. `GET /v1/events` and a replay accept it.
    cursor: String,
    /// The signing secret. It is shown only when it is new.
    #[serde(skip_serializing_if = "Option::is_none")]
    secret: Option<String>,
    /// The current writer's last 100 requests, newest first. Only `getWebhook` returns them.
    #[serde(skip_serializing_if = "Option::is_none")]
    deliveries: Option<Vec<WebhookAttempt>>,
}

impl StoredWebhook {
    fn new(state: &ApiState, id: u128, webhook: Webhook) -> Result<Self, ApiError> {
        let progress = state.gateway.webhooks.webhook_progress(id, &webhook)?;
        let (problem, since) = state.deliveries.with_log(id, |log| log.problem.clone()).unzip();
        let access = state.gateway.access();
        Ok(Self {
            id: Decimal(id),
            url: webhook.url,
            owner: access.actor(ActorId(webhook.owner)).map(|it| it.name.clone()),
            types: webhook.types,
            batch_max: webhook.batch_max,
            created: Uint64(webhook.created_at),
            state: match problem {
                _ if progress.is_gone => "disabled",
                Some(_) => "failing",
                None => "active",
            },
            problem,
            failing_since: since.map(Uint64),
            cursor: progress.cursor,
            secret: None,
            deliveries: None,
        })
    }

    fn with_secret(state: &ApiState, id: u128, webhook: Webhook) -> Result<Self, ApiError> {
        let secret = Some(webhook.secret.clone());
        Ok(Self {
            secret,
            ..Self::new(state, id, webhook)?
        })
    }
}

fn invalid(field: &str, detail: impl Into<String>) -> ApiError {
    ApiError::invalid_field(ErrorLocation::Pointer(format!("/{field}")), detail)
}

fn wake(state: &ApiState, id: u128) {
    state.deliveries.with_log(id, |log| log.wake.notify_one());
}

/// Checks a starting point against the journals, and replaces `now` with the position that it stands for.
async fn resolve_start(
    state: &ApiState,
    call: &Call,
    cursor: Option<&str>,
    since: Option<&str>,
) -> Result<String, ApiError> {
    let shards = events::all_shards(state);
    let start =
        events::start(cursor, since, shards.len()).map_err(|(field, detail)| invalid(field, detail))?;
    let request = gateway::Request {
        action: &LIST_EVENTS,
        ..call.auth_request()
    };
    let query = EventQuery {
        types: &[],
        limit: 1,
        wait: Duration::ZERO,
    };
    let page = events::read(state, request, &shards, &start, query).await?;
    Ok(if start.contains("now") { page.cursor } else { start })
}

/// A new webhook. It receives the events from now on.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateWebhook {
    /// Where to send events. Its origin must be on the operator's allow-list.
    url: String,
    /// The event types to send. Default: all but `transaction.updated` and those about accounts.
    types: Option<List<ShortText, 32>>,
    /// The most events in one request, up to 500. Above 1, every body is an `events.batch`. Default: 1.
    batch_max: Option<u32>,
}

async fn create(state: ApiState, call: Call, mut input: Input<CreateWebhook>) -> RestResult<StoredWebhook> {
    let body: CreateWebhook = input.read(&state, &call).await?.parse()?;
    let url = checked_url(&state, &body.url)?;
    let types = body.types.map(checked_types).transpose()?.unwrap_or_default();
    let batch_max = checked_batch_max(body.batch_max.unwrap_or(1))?;
    let webhook = Webhook {
        owner: call.caller.actor_id().0,
        url,
        types,
        batch_max,
        created_at: SystemClock::wall_clock_now().0,
        secret: sender::new_secret(),
        previous_secrets: Vec::new(),
        start: WebhookProgress {
            generation: 0,
            cursor: resolve_start(&state, &call, Some("now"), None).await?,
            is_gone: false,
        },
    };
    let id = state
        .gateway
        .webhooks
        .create_webhook(call.auth_request(), &webhook)
        .await?;
    json_response(&StoredWebhook::with_secret(&state, id, webhook)?)
}

fn checked_url(state: &ApiState, url: &str) -> Result<String, ApiError> {
    sender::allowed_url(&state.config.webhooks, url.trim()).map_err(|detail| invalid("url", detail))?;
    Ok(url.trim().to_owned())
}

fn checked_types(types: List<ShortText, 32>) -> Result<Vec<String>, ApiError> {
    let types: Vec<String> = List::collect(types);
    events::check_types(&types).map_err(|detail| invalid("types", detail))?;
    Ok(types)
}

fn checked_batch_max(batch_max: u32) -> Result<u32, ApiError> {
    match (1..=BATCH_MAX).contains(&batch_max) {
        true => Ok(batch_max),
        false => Err(invalid("batch_max", format!("must be from 1 to {BATCH_MAX}"))),
    }
}

/// Changes to a webhook. It keeps its secret, its position, and every field that is omitted.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct UpdateWebhook {
    /// Where to send events. A new URL needs the same approval as a new webhook.
    url: Option<String>,
    /// The event types to send, or an empty list for the default ones. Further types need the same approval as a new webhook.
    types: Option<List<ShortText, 32>>,
    /// The most events in one request, up to 500. Above 1, every body is an `events.batch`.
    batch_max: Option<u32>,
}

async fn update(state: ApiState, call: Call, mut input: Input<UpdateWebhook>) -> RestResult<StoredWebhook> {
    let id = params::path_id(&input.path_value)?;
    let body: UpdateWebhook = input.read(&state, &call).await?.parse()?;
    let url = body.url.map(|url| checked_url(&state, &url)).transpose()?;
    let types = body.types.map(checked_types).transpose()?;
    let batch_max = body.batch_max.map(checked_batch_max).transpose()?;
    let edit = |webhook: &mut Webhook| {
        if let Some(url) = url {
            webhook.url = url;
        }
        if let Some(types) = types {
            webhook.types = types;
        }
        webhook.batch_max = batch_max.unwrap_or(webhook.batch_max);
    };
    let webhook = state
        .gateway
        .webhooks
        .change_webhook(call.auth_request(), id, edit)
        .await?;
    wake(&state, id);
    json_response(&StoredWebhook::new(&state, id, webhook)?)
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<WebhookList> {
    params::parse_query(input.uri.query(), &[])?;
    let webhooks = state.gateway.webhooks.webhooks(call.auth_request())?.into_iter();
    let webhooks = webhooks.map(|(id, it)| StoredWebhook::new(&state, id, it));
    json_response(&WebhookList {
        webhooks: webhooks.collect::<Result<_, _>>()?,
    })
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<StoredWebhook> {
    params::parse_query(input.uri.query(), &[])?;
    let id = params::path_id(&input.path_value)?;
    let webhook = state.gateway.webhooks.webhook(call.auth_request(), id)?;
    json_response(&StoredWebhook {
        deliveries: Some(state.deliveries.with_log(id, |log| log.attempts.clone().into())),
        ..StoredWebhook::new(&state, id, webhook)?
    })
}

async fn test(state: ApiState, call: Call, input: Input) -> RestResult<WebhookAttempt> {
    params::parse_query(input.uri.query(), &[])?;
    let id = params::path_id(&input.path_value)?;
    let webhook = state.gateway.webhooks.webhook(call.auth_request(), id)?;
    state
        .gateway
        .webhooks
        .require_webhook_owner(call.auth_request(), &webhook)?;
    let event = Event::test(SystemClock::wall_clock_now());
    let attempt = match sender::Sender::new(&state.config.webhooks, &webhook.url).await {
        Ok(sender) => sender.send(&webhook, &[event]).await.0,
        Err(problem) => WebhookAttempt {
            started: Uint64(SystemClock::wall_clock_now().0),
            message_id: event.id,
            kind: event.kind,
            event_count: 1,
            duration_ms: 0,
            status: None,
            error: Some(problem),
        },
    };
    state.deliveries.record(id, attempt.clone());
    if attempt.error.is_none() {
        wake(&state, id);
    }
    json_response(&attempt)
}

/// Where delivery continues. Give either `cursor` or `since`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReplayWebhook {
    /// Continue after this cursor. `now` skips all earlier events.
    cursor: Option<String>,
    /// Continue with the first event from this time on, in RFC 3339 or nanoseconds since 1970.
    since: Option<String>,
    /// Confirms a start in the future, which skips all events until then. Default: false.
    allow_future: Option<bool>,
}

fn is_in_future(cursor: &str) -> bool {
    let latest = SystemClock::wall_clock_now().0 + CLOCK_SKEW_NS;
    cursor.split('.').any(
        |position| matches!(position.parse::<EventCursor>(), Ok(EventCursor::Since(time)) if time.0 > latest),
    )
}

async fn replay(state: ApiState, call: Call, mut input: Input<ReplayWebhook>) -> RestResult<StoredWebhook> {
    let id = params::path_id(&input.path_value)?;
    let body: ReplayWebhook = input.read(&state, &call).await?.parse()?;
    if body.cursor.is_none() && body.since.is_none() {
        return Err(invalid("since", "is missing; give it or `cursor`"));
    }
    let cursor = resolve_start(&state, &call, body.cursor.as_deref(), body.since.as_deref()).await?;
    if is_in_future(&cursor) && body.allow_future != Some(true) {
        return Err(invalid(
            if body.since.is_some() { "since" } else { "cursor" },
            "is in the future, which skips all events until then; confirm with `allow_future` (--allow-future)",
        ));
    }
    let restart = |webhook: &mut Webhook| {
        webhook.start.generation += 1;
        webhook.start.cursor = cursor;
    };
    let webhook = state
        .gateway
        .webhooks
        .change_webhook(call.auth_request(), id, restart)
        .await?;
    state.deliveries.with_log(id, |log| log.problem = None);
    wake(&state, id);
    json_response(&StoredWebhook::new(&state, id, webhook)?)
}

/// The replacement of a signing secret.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RotateWebhookSecret {
    /// For how many hours the old secret signs as well, up to 720. 0 ends all earlier secrets. Default: 24.
    overlap_hours: Option<u32>,
}

async fn rotate_secret(
    state: ApiState,
    call: Call,
    mut input: Input<RotateWebhookSecret>,
) -> RestResult<StoredWebhook> {
    let id = params::path_id(&input.path_value)?;
    let body: RotateWebhookSecret = input.read(&state, &call).await?.parse()?;
    let hours = body.overlap_hours.unwrap_or(24);
    if hours > OVERLAP_HOURS_MAX {
        return Err(invalid(
            "overlap_hours",
            format!("must be at most {OVERLAP_HOURS_MAX}"),
        ));
    }
    let now = SystemClock::wall_clock_now().0;
    let rotate = |webhook: &mut Webhook| {
        let old = std::mem::replace(&mut webhook.secret, sender::new_secret());
        let (previous, ends_at) = (&mut webhook.previous_secrets, now + u64::from(hours) * HOUR_NS);
        // After repeated attempts, the endpoint most likely still has the oldest secret.
        previous.retain(|(_, until)| now < *until && hours > 0);
        previous.truncate(PREVIOUS_SECRETS_MAX - 1);
        previous.extend((hours > 0).then_some((old, ends_at)));
    };
    let webhook = state
        .gateway
        .webhooks
        .change_webhook(call.auth_request(), id, rotate)
        .await?;
    wake(&state, id);
    json_response(&StoredWebhook::with_secret(&state, id, webhook)?)
}

async fn remove(state: ApiState, call: Call, input: Input) -> RestResult<StoredWebhook> {
    params::parse_query(input.uri.query(), &[])?;
    let id = params::path_id(&input.path_value)?;
    let webhook = state
        .gateway
        .webhooks
        .remove_webhook(call.auth_request(), id)
        .await?;
    wake(&state, id);
    json_response(&StoredWebhook {
        state: "removed",
        ..StoredWebhook::new(&state, id, webhook)?
    })
}
