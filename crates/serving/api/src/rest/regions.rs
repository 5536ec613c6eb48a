//! Handlers for the regions and for the durability of each ledger.

use super::deserializer::from_body;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params;
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::state::ApiState;
use auth::LedgerDurability;
use axum::extract::{Path, RawQuery, Request, State};
use ledger::LedgerId;
use regions::Durability;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where a ledger's writes are stored before they are acknowledged.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SetDurability {
    /// `region` waits for both regions, and `local` only for the home region.
    #[schemars(with = "String", extend("enum" = ["local", "region"]))]
    durability: Durability,
    /// Whether a `region` ledger continues as `local` while the partner region is gone. By default it stops.
    may_degrade: Option<bool>,
}

/// A ledger's durability.
#[derive(Serialize, JsonSchema)]
pub(super) struct DurabilityInForce {
    /// The ledger's number.
    ledger: u32,
    /// `region` waits for both regions, and `local` only for the home region.
    #[schemars(extend("enum" = ["local", "region"]))]
    durability: &'static str,
    /// Whether a `region` ledger continues as `local` while the partner region is gone.
    may_degrade: bool,
}

/// The durability of the ledgers.
#[derive(Serialize, JsonSchema)]
pub(super) struct DurabilityList {
    /// Ordered by number. A ledger that is not listed is `local`.
    ledgers: Vec<DurabilityInForce>,
}

impl DurabilityInForce {
    fn new(ledger: LedgerId, setting: LedgerDurability) -> Self {
        Self {
            ledger: ledger.0,
            durability: setting.durability.name(),
            may_degrade: setting.may_degrade,
        }
    }
}

pub(super) async fn map(State(state): State<ApiState>, RawQuery(query): RawQuery) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    json_response(&state.config.monitoring.region_map())
}

pub(super) async fn list_durability(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    _: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let settings = state.gateway.ledger_durabilities()?;
    let ledgers = settings
        .iter()
        .map(|(ledger, setting)| DurabilityInForce::new(*ledger, *setting));
    json_response(&DurabilityList {
        ledgers: ledgers.collect(),
    })
}

pub(super) async fn set_durability(
    State(state): State<ApiState>,
    call: Call,
    Path(ledger): Path<String>,
    request: Request,
) -> RestResult {
    let ledger = LedgerId(params::small_integer("ledger", &ledger, u32::MAX)?);
    if call.caller.durability.is_none() {
        return Err(ApiError::NoRegions);
    }
    if ledger.0 == 0 {
        return Err(ApiError::invalid_parameter("ledger", "must be at least 1"));
    }
    let input = BufferedRequest::read(&state, &call, request).await?;
    let SetDurability {
        durability,
        may_degrade,
    } = from_body(&input.body)?;
    let setting = LedgerDurability {
        durability,
        may_degrade: may_degrade == Some(true) && durability == Durability::Region,
    };
    state
        .gateway
        .set_ledger_durability(call.auth_request(), ledger, setting)
        .await?;
    json_response(&DurabilityInForce::new(ledger, setting))
}
