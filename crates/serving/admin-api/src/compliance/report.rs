//! The handler for the controls report.

use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use controls_report::Report;
use gateway::Permission;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ReadControls, "getControlsReport", "Check the controls that support PCI DSS, SOX, GDPR and AML requirements.")
            .rest(RestBinding::new("GET", "/v1/compliance/report"))
            .handler(get),
    ]
}

async fn get(state: ApiState, _: Call, input: Input) -> RestResult<Report> {
    params::parse_query(input.uri.query(), &[])?;
    json_response(&state.check_controls().await?)
}
