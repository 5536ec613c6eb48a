//! The handler for overdraft limits.

use crate::shared::invalid_field;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::compliance::overdrafts::{AccountOverdraft, SetOverdraft};
use api_types::values::Decimal;
use controls_state::compliance::{ComplianceAction, ComplianceSetting};
use gateway::action;
use ledger::{AccountFlags, AccountId};

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::from_action(Writer, action::SET_OVERDRAFT, "Set an account's overdraft limit. While approval is on, only raising it needs approval.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/accounts/{id}/overdraft")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(set),
    ]
}

async fn set(state: ApiState, call: Call, mut input: Input<SetOverdraft>) -> RestResult<AccountOverdraft> {
    let body = input.read(&state, &call).await?;
    let account = params::path_id(&input.path_value)?;
    let limit = body.parse()?.limit.0;
    let (gateway, request) = (&state.gateway, call.auth_request());
    let flags = gateway
        .controls
        .compliance_account(request, AccountId(account))
        .await?
        .flags;
    if !flags.contains(AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS) {
        let detail = "would limit nothing, because the account lacks the flag debits_must_not_exceed_credits";
        return Err(invalid_field("limit", detail));
    }
    let current_limit = || {
        gateway
            .controls
            .controls(request)
            .map(|it| it.compliance().overdraft(account).limit)
    };
    if limit > current_limit()? {
        gateway
            .controls
            .set_compliance(request, ComplianceSetting::Overdraft { account, limit })
            .await?;
    } else {
        let action = ComplianceAction::LowerOverdraft { account, limit };
        gateway
            .controls
            .record_compliance(request, action, Vec::new())
            .await?;
    }
    json_response(&AccountOverdraft {
        account_id: Decimal(account),
        overdraft_limit: Decimal(current_limit()?),
    })
}
