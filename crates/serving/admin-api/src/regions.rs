//! Handlers for the regions and for the durability of each ledger.

use api::error::ApiError;
use api::operations::RequiredNode::{AnyNode, Reader, Writer};
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::region_map::RegionMap;
use api::service::state::ApiState;
use gateway::Permission;
use ledger::LedgerId;
use regions::{Durability, LedgerDurability};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(AnyNode, Permission::Watch, "getRegionMap", "List the regions with their roles, the replication lag, and the failovers with their gaps.")
            .rest(RestBinding::new("GET", "/cluster/regions").error_statuses(&[400]))
            .handler(map),
        Operation::new(Reader, Permission::Watch, "listDurability", "List the ledgers whose durability across regions has been set.")
            .rest(RestBinding::new("GET", "/v1/durability"))
            .handler(list_durability),
        Operation::new(Writer, Permission::Operate, "setDurability", "Choose whether a ledger's writes wait for the partner region.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/ledgers/{ledger}/durability")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["LedgerId"]).error_statuses(&[422]))
            .handler(set_durability),
    ]
}

/// Where a ledger's writes are stored before they are acknowledged.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetDurability {
    /// `region` waits for both regions, and `local` only for the home region.
    #[schemars(with = "String", extend("enum" = ["local", "region"]))]
    durability: Durability,
    /// Whether a `region` ledger continues as `local` while the partner region is gone. By default it stops.
    may_degrade: Option<bool>,
}

/// A ledger's durability.
#[derive(Serialize, JsonSchema)]
pub(crate) struct DurabilityInForce {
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
pub(crate) struct DurabilityList {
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

async fn map(state: ApiState, _: Call, input: Input) -> RestResult<RegionMap> {
    params::parse_query(input.uri.query(), &[])?;
    json_response(&state.config.monitoring.region_map())
}

async fn list_durability(state: ApiState, _: Call, input: Input) -> RestResult<DurabilityList> {
    params::parse_query(input.uri.query(), &[])?;
    let settings = state.gateway.ledger_durabilities()?;
    let ledgers = settings
        .iter()
        .map(|(ledger, setting)| DurabilityInForce::new(*ledger, *setting));
    json_response(&DurabilityList {
        ledgers: ledgers.collect(),
    })
}

async fn set_durability(
    state: ApiState,
    call: Call,
    mut input: Input<SetDurability>,
) -> RestResult<DurabilityInForce> {
    let ledger = LedgerId(params::small_integer("ledger", &input.path_value, u32::MAX)?);
    if call.caller.durability.is_none() {
        return Err(ApiError::NoRegions);
    }
    if ledger.0 == 0 {
        return Err(ApiError::invalid_parameter("ledger", "must be at least 1"));
    }
    let SetDurability {
        durability,
        may_degrade,
    } = input.read(&state, &call).await?.parse()?;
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
