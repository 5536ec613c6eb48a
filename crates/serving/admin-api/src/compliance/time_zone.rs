//! Handlers for the bank's time zone.

use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::time_zone::{BankTimeZone, SetTimeZone};
use compliance_jobs::AccountingCalendar;
use gateway::{BankZone, Permission};
use ledger::TimestampNs;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::CloseBooks, "setTimeZone", "Set the time zone of pages, statements, due dates, period closes and new daily limits.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/time-zone").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(set),
    ]
}

pub(crate) fn view(bank: BankZone) -> BankTimeZone {
    BankTimeZone {
        time_zone: bank.name.unwrap_or_else(|| "UTC".to_owned()),
        is_set: bank.is_set,
    }
}

/// The name of the zone whose days apply at a time.
pub(crate) fn name_at(
    state: &ApiState,
    calendar: &AccountingCalendar,
    time: TimestampNs,
) -> Result<String, ApiError> {
    let compliance = calendar.compliance();
    let kept = compliance
        .period_containing(time.0)
        .and_then(|period| match &period.days {
            Some(days) => Some(&days.time_zone),
            None => compliance.first_zone().map(|it| &it.name),
        });
    Ok(kept
        .cloned()
        .unwrap_or(view(state.gateway.time_zone()?).time_zone))
}

async fn set(state: ApiState, call: Call, mut input: Input<SetTimeZone>) -> RestResult<BankTimeZone> {
    let body: SetTimeZone = input.read(&state, &call).await?.parse()?;
    state
        .gateway
        .controls
        .set_time_zone(call.auth_request(), &body.time_zone)
        .await?;
    json_response(&view(state.gateway.time_zone()?))
}
