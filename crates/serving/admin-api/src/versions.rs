//! Handlers for the history of an account's names, and of the payment mapping.

use access_state::Access;
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::values::{Decimal, Uint64};
use api_types::versions::{MappingHistory, MappingVersion, NameHistory, NameVersion};
use gateway::{AccountLabel, Permission, Version};
use ledger::AccountId;
use std::ops::Range;

/// A mapping can be large.
const VERSIONS_PER_PAGE: usize = 20;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ReadAudit, "getNameHistory", "List the names that an account has had, with its number. You must be allowed to read the account.")
            .rest(RestBinding::new("GET", "/v1/accounts/{id}/names").parameters(&["AccountId", "VersionOffset"]).error_statuses(&[404]))
            .handler(names),
        Operation::new(Writer, Permission::ReadAudit, "getMappingHistory", "List the current payment mapping and the earlier ones. You must be allowed to read all books.")
            .rest(RestBinding::new("GET", "/v1/payment-mapping/history").parameters(&["VersionOffset"]))
            .handler(mappings),
    ]
}

/// The positions of the requested page, and one more, which tells whether another page follows.
fn positions(input: &Input) -> Result<Range<usize>, ApiError> {
    let [offset] = params::parse_query(input.uri.query(), &["offset"])?;
    let first = params::small_integer("offset", offset.as_deref().unwrap_or("0"), i32::MAX as u32)? as usize;
    Ok(first..first + VERSIONS_PER_PAGE + 1)
}

/// Cuts the versions to one page, and returns the offset of the next.
fn end_page<T>(versions: &mut Vec<T>, positions: &Range<usize>) -> Option<u32> {
    let has_more = versions.len() > VERSIONS_PER_PAGE;
    versions.truncate(VERSIONS_PER_PAGE);
    has_more.then_some((positions.start + VERSIONS_PER_PAGE) as u32)
}

fn replaced_by<T>(access: &Access, version: &Version<T>) -> Option<String> {
    let (_, actor) = version.replaced?;
    access.actor(actor).map(|user| user.name.clone())
}

pub(crate) fn name_version(
    id: AccountId,
    replaced_by: Option<String>,
    version: Version<AccountLabel>,
) -> NameVersion {
    NameVersion {
        account_id: Decimal(id.0),
        name: version.value.name,
        aliases: version.value.aliases,
        address: version.value.address,
        date_of_birth: version.value.date_of_birth,
        since: Uint64(version.since.0),
        until: version.replaced.map(|(at, _)| Uint64(at.0)),
        replaced_by,
    }
}

async fn names(state: ApiState, call: Call, input: Input) -> RestResult<NameHistory> {
    let (id, positions) = (AccountId(params::path_id(&input.path_value)?), positions(&input)?);
    let (gateway, request) = (&state.gateway, call.auth_request());
    let mut labels = gateway
        .reads
        .label_versions(request, id, positions.clone())
        .await?
        .into_inner();
    let number = gateway.reads.number_version(request, id).await?.into_inner();
    let access = gateway.access();
    json_response(&NameHistory {
        next_offset: end_page(&mut labels, &positions),
        names: labels
            .into_iter()
            .map(|it| name_version(id, replaced_by(&access, &it), it))
            .collect(),
        numbered: number.as_ref().map(|it| Uint64(it.since.0)),
        account_number: number.map(|it| it.value),
    })
}

async fn mappings(state: ApiState, call: Call, input: Input) -> RestResult<MappingHistory> {
    let (positions, access) = (positions(&input)?, state.gateway.access());
    let mut versions = state
        .gateway
        .reads
        .mapping_versions(call.auth_request(), positions.clone())?
        .into_inner();
    let view = |it: Version<String>| MappingVersion {
        since: Uint64(it.since.0),
        until: it.replaced.map(|(at, _)| Uint64(at.0)),
        replaced_by: replaced_by(&access, &it),
        mapping: it.value,
    };
    json_response(&MappingHistory {
        next_offset: end_page(&mut versions, &positions),
        mappings: versions.into_iter().map(view).collect(),
    })
}
