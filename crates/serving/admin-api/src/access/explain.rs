//! The handler that tries out policies. The names and doc comments of its types are published in the OpenAPI
//! specification.

use api::error::{ApiError, ErrorLocation};
use api::operations::RequiredNode::Reader;
use api::operations::{Operation, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::values::{Id, List, MinorUnits, ShortText, Timestamp};
use gateway::{Permission, TrialAccount, TrialRequest};
use policy::Flags;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const FLAGS_MAX: usize = 7;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Reader, Permission::ReadAccess, "explainPolicy", "Show whether a user may make a request, and which policies decide it. A draft can replace the active policies.")
            .rest(RestBinding::new("POST", "/v1/access/policies/explain"))
            .handler(explain_policy),
    ]
}

/// A hypothetical request. Omitted details come from the stored accounts that you may read, or count as 0.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExplainPolicy {
    /// The user or service account that makes the request.
    name: ShortText,
    /// An operation id, such as createTransfers.
    operation: ShortText,
    /// A draft to evaluate instead of the active policies. It is not stored.
    policies: Option<String>,
    /// The ledger.
    ledger: Option<u32>,
    /// The amount in minor units. For a transaction, the sum that it debits from one account.
    amount: Option<MinorUnits>,
    /// The transfer's code.
    code: Option<u32>,
    /// How many days ago the accounting date ended: 1 for yesterday.
    backdated_days: Option<u32>,
    /// Any of pending, post, void, balancing, closing, imported and scheduled.
    flags: Option<List<ShortText, FLAGS_MAX>>,
    /// The account that is debited.
    debit: Option<ExplainedAccount>,
    /// The account that is credited.
    credit: Option<ExplainedAccount>,
    /// The account that is read or created.
    account: Option<ExplainedAccount>,
    /// The client's IP address. Default: 127.0.0.1.
    network: Option<ShortText>,
    /// The time of the request, in nanoseconds since 1970. Default: now.
    time: Option<Timestamp>,
    /// Seconds since the user presented a second factor. Default: they have not.
    second_factor_seconds: Option<u32>,
}

/// An account in a hypothetical request.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
struct ExplainedAccount {
    /// The account's id.
    id: Option<Id>,
    /// The account's `user_data_128`.
    owner: Option<Id>,
    /// The account's code.
    code: Option<u32>,
}

/// How the policies decide a request.
#[derive(Serialize, JsonSchema)]
pub(crate) struct PolicyExplanation {
    /// Whether the request would be allowed.
    allowed: bool,
    /// The determining policies, or else why there are none.
    because: String,
    /// The determining policies, by `@id` or position.
    policies: Vec<String>,
    /// The inputs that the policies read but the request omits.
    not_given: Vec<&'static str>,
    /// A further rule that applies to the real request.
    #[serde(skip_serializing_if = "Option::is_none")]
    not_checked: Option<&'static str>,
}

fn invalid(pointer: &str, detail: &str) -> ApiError {
    ApiError::invalid_field(ErrorLocation::Pointer(pointer.to_owned()), detail)
}

fn parse_u16(number: Option<u32>, pointer: &str) -> Result<Option<u16>, ApiError> {
    let number = number.map(u16::try_from).transpose();
    number.map_err(|_| invalid(pointer, "must be at most 65535"))
}

fn parse_account(account: Option<ExplainedAccount>, field: &str) -> Result<TrialAccount, ApiError> {
    let account = account.unwrap_or_default();
    Ok(TrialAccount {
        id: account.id.map(|id| id.0),
        owner: account.owner.map(|owner| owner.0),
        code: parse_u16(account.code, &format!("/{field}/code"))?,
    })
}

fn parse_flags(names: &[String]) -> Result<Flags, ApiError> {
    let mut flags = Flags::default();
    for (index, name) in names.iter().enumerate() {
        let flag = match name.as_str() {
            "pending" => &mut flags.pending,
            "post" => &mut flags.post,
            "void" => &mut flags.void,
            "balancing" => &mut flags.balancing,
            "closing" => &mut flags.closing,
            "imported" => &mut flags.imported,
            "scheduled" => &mut flags.scheduled,
            _ => return Err(invalid(&format!("/flags/{index}"), "there is no such flag")),
        };
        *flag = true;
    }
    Ok(flags)
}

async fn explain_policy(
    state: ApiState,
    call: Call,
    mut input: Input<ExplainPolicy>,
) -> RestResult<PolicyExplanation> {
    let body: ExplainPolicy = input.read(&state, &call).await?.parse_with_nulls()?;
    let flags: Vec<String> = body.flags.map(List::collect).unwrap_or_default();
    let network = body.network.map(|address| address.0.parse()).transpose();
    let trial = TrialRequest {
        ledger: body.ledger,
        amount: body.amount.map(|amount| amount.0),
        code: parse_u16(body.code, "/code")?,
        backdated_days: parse_u16(body.backdated_days, "/backdated_days")?,
        flags: parse_flags(&flags)?,
        debit: parse_account(body.debit, "debit")?,
        credit: parse_account(body.credit, "credit")?,
        account: parse_account(body.account, "account")?,
        network: network.map_err(|_| invalid("/network", "must be an IP address"))?,
        time_s: body.time.map(|time| time.0 / 1_000_000_000),
        second_factor_age_s: body.second_factor_seconds.map(u64::from),
    };
    super::reserve_for_policies(body.policies.as_deref().unwrap_or_default()).await?;
    let names = (body.name.0.as_str(), body.operation.0.as_str());
    let explanation = state
        .gateway
        .users
        .explain_policy(call.auth_request(), names, trial, body.policies)
        .await?;
    json_response(&PolicyExplanation {
        allowed: explanation.is_allowed,
        because: explanation.because,
        policies: explanation.policies,
        not_given: explanation.not_given,
        not_checked: explanation.not_checked,
    })
}
