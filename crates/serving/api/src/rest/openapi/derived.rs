//! OpenAPI schemas that are derived from the body types of their operations, and converted to the
//! forms that `fields` describes.

use super::fields;
use crate::rest::access::{self, requests as access_requests};
use crate::rest::login::{self, issuers, passkeys, requests as login_requests};
use crate::rest::{audit, events, incidents, regions, webhooks};
use crate::service::{activity, monitoring, region_map};
use api_types::compliance::{self, freezes, limits, periods, reconciliation, screening};
use api_types::{
    accounts, approvals, cases, diagnostics, payment_files, privacy, recovery, scaling, statements, transfers,
};
use schemars::Schema;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use serde_json::{Map, Value, json};

/// The schemas of the listed types, and of the types that they contain, by name.
macro_rules! schemas {
    ($settings:expr; $($body:ty),+ $(,)?) => {{
        let mut generator = $settings.into_generator();
        $(generator.subschema_for::<$body>();)+
        generator.take_definitions(true)
    }};
}

/// All derived schemas by name.
pub(super) fn all() -> Map<String, Value> {
    let settings = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .with_transform(RecursiveTransform(simplify));
    let mut all = schemas!(settings.clone().for_deserialize();
        access::explain::ExplainPolicy,
        access_requests::OpenAccess, access_requests::RecoverAccess, access_requests::CreateActor,
        access_requests::ChangeActor, access_requests::CreateKey, access_requests::EndKey,
        access_requests::SetPolicies, login_requests::Login, login_requests::SetOwnLogin,
        login_requests::BeginPasskeyLogin, login_requests::LoginWithPasskey,
        login_requests::CreateOwnPasskey, login_requests::RedeemTicket, issuers::SetIssuer,
        accounts::DescribeAccount, accounts::DescribeAccounts, accounts::SearchAccounts,
        payment_files::SetPaymentMapping, transfers::CreateRefund, transfers::CreateReversal,
        approvals::SetApprovalRules, approvals::ProposeChange, approvals::ApproveProposal, approvals::RejectProposal,
        cases::CloseCase, regions::SetDurability, audit::SetAudit,
        screening::SetScreening, screening::ScreenName, limits::SetLimit, freezes::ChangeFreeze,
        recovery::BeginReplay, recovery::ReplayBatch, recovery::EndReplay,
        compliance::monitoring::SetMonitoring, compliance::monitoring::RunBacktest, compliance::cases::TakeCaseStep,
        reconciliation::ResolveBreak, periods::ClosePeriod,
        privacy::EnablePrivacy, privacy::SetCardNumberRule, privacy::PlaceLegalHold, privacy::ReleaseLegalHold,
        privacy::ErasePerson, privacy::CancelErasure, incidents::OpenIncident, incidents::TakeIncidentStep,
        crate::rest::shards::SetShardWeight, crate::rest::shards::IssueIds,
        webhooks::CreateWebhook, webhooks::ReplayWebhook, webhooks::RotateWebhookSecret,
    );
    all.extend(schemas!(settings.for_serialize();
        access::explain::PolicyExplanation, activity::Activity, monitoring::ClusterMap, monitoring::Backups,
        monitoring::SettingsHistory, diagnostics::AlertList, diagnostics::AlertContext,
        access::ActorList, access::KeyList, access::GivenKey, access::GivenInvitation, access::AccessChanged,
        access::PoliciesInForce, access::Me, login::GivenSession, login::BegunFactor, issuers::IssuerList,
        passkeys::PasskeyList, passkeys::PasskeyQuestion,
        payment_files::PaymentMapping, payment_files::PaymentFileOutcome,
        payment_files::ReceiptList, payment_files::ReceiptPage,
        accounts::AccountsDescribed, accounts::BalanceSeries, transfers::Booking, transfers::Preview,
        transfers::HoldStatus, transfers::RefundStatus,
        approvals::ApprovalRulesInForce, approvals::ProposalList, cases::CaseList, audit::AuditStatus,
        audit::AuditPage, audit::log::LogProof, statements::IssuedStatement, access::review::AccessReview,
        access::review::DataKeys, region_map::RegionMap, regions::DurabilityList, controls_report::Report,
        screening::ScreeningStatus, screening::ScreenedName, limits::LimitList, freezes::FreezeList,
        recovery::RecoveryStatus, recovery::ReplayResults,
        compliance::monitoring::MonitoringStatus, compliance::cases::ComplianceCaseList, compliance::cases::CaseDetails,
        reconciliation::ReconciliationList, reconciliation::Reconciliation, ::reconciliation::Report,
        periods::PeriodList, periods::ClosedPeriod,
        privacy::PrivacyStatus, privacy::PersonStatus, privacy::ErasureList,
        diagnostics::LogVolume, api_types::incidents::IncidentList, api_types::incidents::IncidentDetails,
        api_types::incidents::IncidentReport, scaling::Autoscaling, crate::rest::shards::ShardList,
        crate::rest::shards::Placement, crate::rest::shards::IssuedIds, events::EventPage, webhooks::WebhookList,
    ));
    all
}

/// Converts one schema from the output of `schemars` to the forms of the hand-written schemas.
fn simplify(schema: &mut Schema) {
    let Some(schema) = schema.as_object_mut() else {
        return;
    };
    // Generators map `uniqueItems` to a set type instead of a list.
    schema.shift_remove("uniqueItems");
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = text.replace('\n', " ");
    }
    // A `usize` in a body counts items that are in memory, so it fits 32 bits.
    if schema
        .get("format")
        .is_some_and(|format| format == "uint32" || format == "uint")
    {
        schema.extend(without_description(fields::uint32("")));
    }
    if schema.get("format").is_some_and(|format| format == "uint8") {
        schema.insert("format".into(), "int32".into());
    }
    let Some(Value::Object(properties)) = schema.shift_remove("properties") else {
        return;
    };
    let required_names = schema.entry("required").or_insert(json!([]));
    let is_required = |name: &str| {
        required_names
            .as_array()
            .is_some_and(|names| names.contains(&name.into()))
    };
    let (required, mut optional): (Map<_, _>, Map<_, _>) =
        properties.into_iter().partition(|(name, _)| is_required(name));
    // An optional field is omitted, never null.
    for property in optional.values_mut() {
        if let Some(Value::Array(mut choices)) =
            property.as_object_mut().and_then(|it| it.shift_remove("anyOf"))
        {
            property["$ref"] = choices[0]["$ref"].take();
        }
        if property["type"][1] == "null" {
            if let Some(names) = property.get_mut("enum").and_then(Value::as_array_mut) {
                names.retain(|name| !name.is_null());
            }
            property["type"] = property["type"][0].take();
        }
    }
    schema.insert(
        "properties".into(),
        required.into_iter().chain(optional).collect(),
    );
}

/// Removes the description from a schema that `fields` built, because the field's doc comment provides it.
fn without_description(schema: Value) -> Map<String, Value> {
    let mut schema = super::into_members(schema);
    schema.shift_remove("description");
    schema
}
