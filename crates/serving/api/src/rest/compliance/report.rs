//! The handler for the controls report.

use crate::rest::handlers::{RestResult, json_response};
use crate::rest::params;
use crate::service::call::Call;
use crate::service::state::ApiState;
use axum::extract::{RawQuery, State};

pub(in crate::rest) async fn get(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    _: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    json_response(&state.check_controls().await?)
}
