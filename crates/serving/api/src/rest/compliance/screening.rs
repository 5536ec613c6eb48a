//! Handlers for sanctions lists and the settings of screening.

use super::{invalid_field, wait_for_follow_up, within};
use crate::error::ApiError;
use crate::rest::cases::user_name;
use crate::rest::deserializer::from_body;
use crate::rest::handlers::{BufferedRequest, RestResult, json_response};
use crate::rest::params;
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::compliance::screening::{
    ListEdition, ListInForce, SanctionsHit, ScreenName, ScreenedName, ScreeningStatus, SetScreening,
};
use api_types::values::{List, Uint64};
use axum::extract::{Path, RawQuery, Request, State};
use controls::compliance::{ComplianceAction, ComplianceSetting, ListSummary, ScreeningSettings};
use screening::{DEFAULT_THRESHOLD, Hit, NAME_BYTES_MAX, Source};

/// Below this, almost every name would be a hit.
const THRESHOLD_PERCENT_MIN: u32 = 60;

pub(super) fn list_edition(list: ListSummary) -> ListEdition {
    ListEdition {
        source: list.source,
        published: list.published,
        entries: list.entries,
        names: list.names,
        sha256: list.sha256,
    }
}

fn status(state: &ApiState, call: &Call) -> RestResult {
    let (controls, access) = (
        state.gateway.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let screening = controls.compliance().screening();
    let lists = screening.lists.values().map(|list| ListInForce {
        edition: list_edition(list.summary.clone()),
        imported: Uint64(list.imported.at),
        imported_by: user_name(&access, list.imported.by),
    });
    // OFAC's list has more than two names per entry, but its CSV edition keeps the aliases in a second file.
    let ofac = screening.lists.get(Source::Ofac.name()).map(|list| &list.summary);
    let lacks_aliases = ofac.filter(|it| it.entries > 1_000 && it.names < it.entries / 2 * 3);
    let warning = lacks_aliases
        .map(|_| "the OFAC list has few aliases; import sdn.csv together with alt.csv".to_owned());
    let default_percent = (DEFAULT_THRESHOLD * 100.0).round() as u32;
    json_response(&ScreeningStatus {
        enabled: screening.is_on(),
        rescreening: screening.is_rescreen_due(),
        threshold_percent: screening
            .settings
            .threshold_percent
            .map_or(default_percent, u32::from),
        fields: screening.settings.fields.iter().cloned().collect(),
        lists: lists.collect(),
        warnings: warning.into_iter().collect(),
    })
}

async fn status_after_rescreen(state: &ApiState, call: &Call) -> RestResult {
    let service = state.gateway.screening_service(call.auth_request())?;
    wait_for_follow_up(call, service.wait_until(|it| !it.screening().is_rescreen_due())).await;
    status(state, call)
}

pub(in crate::rest) async fn get(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    status(&state, &call)
}

pub(in crate::rest) async fn import(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let [force] = params::parse_query(request.uri().query(), &["force"])?;
    let is_forced = params::flag("force", force.as_deref())?;
    let file = BufferedRequest::read_file(&state, &call, request).await?.body;
    let read = state.import_workers.run(call.deadline, move || {
        // The command line reads large and multi-file lists itself, and sends their compact encoding.
        let list = screening::List::decode(&file).or_else(|_| screening::read_list(&[&file]));
        let list = list.map_err(|error| ApiError::InvalidFile {
            detail: error.to_string(),
            line: None,
        })?;
        let encoded = list.encode();
        Ok((compliance::summarize_list(&list, &encoded), encoded))
    });
    let (list, encoded) = read.await?;
    let controls = state.gateway.controls(call.auth_request())?;
    let in_force = controls.compliance().screening().lists.get(&list.source);
    if in_force.is_none_or(|it| it.summary != list) {
        let salt = format!("{:032x}", rand::random::<u128>());
        let action = ComplianceAction::ImportList {
            list,
            salt,
            is_forced,
        };
        state
            .gateway
            .record_compliance(call.auth_request(), action, encoded)
            .await?;
    }
    status_after_rescreen(&state, &call).await
}

pub(in crate::rest) async fn remove(
    State(state): State<ApiState>,
    Path(source): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let setting = ComplianceSetting::RemoveList(source.to_ascii_lowercase());
    state.gateway.set_compliance(call.auth_request(), setting).await?;
    status(&state, &call)
}

pub(in crate::rest) async fn set(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let SetScreening {
        threshold_percent,
        fields,
    } = from_body(&input.body)?;
    if threshold_percent.is_some_and(|percent| !(THRESHOLD_PERCENT_MIN..=100).contains(&percent)) {
        return Err(invalid_field("threshold_percent", "must be from 60 to 100"));
    }
    let current = state
        .gateway
        .controls(call.auth_request())?
        .compliance()
        .screening()
        .settings
        .clone();
    let settings = ScreeningSettings {
        threshold_percent: threshold_percent
            .map(|percent| percent as u8)
            .or(current.threshold_percent),
        fields: fields.map_or(current.fields, List::collect),
    };
    state
        .gateway
        .set_compliance(call.auth_request(), ComplianceSetting::Screening(settings))
        .await?;
    status_after_rescreen(&state, &call).await
}

pub(super) fn sanctions_hit(hit: Hit, cleared: Option<bool>) -> SanctionsHit {
    SanctionsHit {
        source: hit.source.name().to_owned(),
        reference: hit.reference,
        listed_name: hit.listed_name,
        kind: hit.kind.name().to_owned(),
        programs: hit.programs,
        score: hit.score,
        explanation: hit.explanation,
        cleared,
    }
}

pub(in crate::rest) async fn check(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let ScreenName { name } = from_body(&input.body)?;
    if name.trim().is_empty() || name.len() > NAME_BYTES_MAX {
        return Err(invalid_field("name", "must be 1 to 4096 bytes long"));
    }
    let screener = within(
        &call,
        state.gateway.screening_service(call.auth_request())?.screener(),
    )
    .await?;
    let screener = screener.ok_or_else(|| {
        ApiError::ComplianceRefused(
            "no sanctions list is in force; see `shanraq screening import`".to_owned(),
        )
    })?;
    let controls = state.gateway.controls(call.auth_request())?;
    let screened = node::run_query(move || {
        let hits = screener.search(&name).into_iter();
        let hits =
            hits.map(|(hit, salted)| sanctions_hit(hit, Some(controls.compliance().is_cleared(&salted))));
        Ok(ScreenedName {
            hits: hits.collect(),
            name,
        })
    });
    json_response(&screened.await?)
}
