//! Handlers for the audit trail's settings and for the search of its records.

pub(crate) mod log;

use crate::shared::user_name;
use access_state::Access;
use api::error::{ApiError, ErrorLocation};
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RequiredShard, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::values::{ShortText, Uint64};
use audit::{FoundRecord, SearchCursor, SearchQuery, Trail};
use controls_state::{AuditSettings, Setting, Witness};
use evidence::record::{NODE_STARTED, NODE_STOPPED, PARQUET_EXPORT_ENABLED, SubjectKind};
use gateway::Permission;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

const WITNESSES_MAX: usize = 16;
const SUSPENSION_MAX_S: u32 = 86_400;
const SEARCH_DAYS_MAX: u32 = 36_500;
pub(crate) const PAGE_RECORDS_MAX: u32 = 1_000;
/// Bounds the size of a page. The records themselves, and exports, have all ids.
const LISTED_IDS_MAX: usize = 100;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ReadAudit, "getAudit", "Get the audit trail's settings, the log's public keys and the state of its witnesses.")
            .on_shard(RequiredShard::Named)
            .rest(RestBinding::new("GET", "/v1/audit"))
            .handler(get_status),
        Operation::new(Writer, Permission::ManageAccess, "setAudit", "Turn the audit trail on or off, or change its witnesses, its suspensions or how its records are kept.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/audit").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(set),
        Operation::new(Writer, Permission::ReadAudit, "searchAudit", "List the audit records that match all filters, newest first.")
            .rest(RestBinding::new("GET", "/v1/audit/records")
                .parameters(&["AuditFrom", "AuditTo", "AuditUser", "AuditOperation", "AuditCredential", "AuditRefused", "AuditNetwork",
                    "AuditTrace", "AuditAccount", "AuditTransfer", "AuditLimit", "AuditPageToken"]).error_statuses(&[422]))
            .handler(search),
    ]
}

/// The state of the audit trail.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AuditStatus {
    /// Whether requests are recorded and checkpoints are signed.
    enabled: bool,
    /// The public key that signs checkpoints. The part before the first `+` is the log's origin.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// The keys that the log had before its restores, oldest first.
    earlier_keys: Vec<String>,
    /// The number of blocks in the last checkpoint that this writer signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    checkpoint_size: Option<Uint64>,
    /// The servers that cosign checkpoints.
    witnesses: Vec<WitnessStatus>,
    /// For how many seconds an intrusion rule suspends a credential. 0 is off.
    suspend_credential_s: u32,
    /// For how many seconds an intrusion rule suspends logins from a network. 0 is off.
    suspend_network_s: u32,
    /// Whether a read is answered only once its record is on a disk.
    durable_reads: bool,
    /// After how many days the search leaves out a record that no legal hold covers. 0 is never.
    search_days: u32,
}

/// A witness.
#[derive(Serialize, JsonSchema)]
struct WitnessStatus {
    /// The URL prefix of its `add-checkpoint` endpoint.
    url: String,
    /// Its verifier key.
    key: String,
    /// Whether it cosigned the last checkpoint.
    cosigned: bool,
    /// Why it did not.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

/// Changes to the audit trail. Fields that are left out stay as they are.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetAudit {
    /// Whether requests are recorded and checkpoints are signed. Turning this off opens a case.
    enabled: Option<bool>,
    /// All witnesses, at most 16.
    witnesses: Option<Vec<NewWitness>>,
    /// Whether the log continues under a new origin and signing key.
    new_key: Option<bool>,
    /// For how many seconds an intrusion rule suspends a credential. 0 is off. At most 86,400.
    suspend_credential_s: Option<u32>,
    /// For how many seconds an intrusion rule suspends logins from a network. 0 is off. At most 86,400.
    suspend_network_s: Option<u32>,
    /// Whether a read is answered only once its record is on a disk. It starts as true.
    durable_reads: Option<bool>,
    /// After how many days the search leaves out a record that no legal hold covers. 0 is never. At most 36,500. Needs rules version 10.
    search_days: Option<u32>,
}

/// A server that implements C2SP tlog-witness.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewWitness {
    /// The URL prefix of its `add-checkpoint` endpoint.
    url: ShortText,
    /// Its verifier key, of the type cosignature/v1.
    // The length is checked after the type, so that a long key of an unsupported type gets the better error.
    #[schemars(with = "ShortText")]
    key: String,
}

async fn status_response(state: &ApiState, call: &Call) -> RestResult<AuditStatus> {
    // This creates the key if the trail was only just turned on.
    let key = state
        .gateway
        .with_trail(call.auth_request(), Trail::verifier_key)
        .await;
    let (controls, status) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.trail().log_status(),
    );
    let witness_status = |witness: &Witness| WitnessStatus {
        url: witness.url.clone(),
        key: witness.key.clone(),
        cosigned: status
            .checkpoint
            .as_ref()
            .zip(witness.key.parse().ok())
            .is_some_and(|(it, key)| it.is_signed_by(&key)),
        problem: status.witness_problems.get(&witness.url).cloned(),
    };
    json_response(&AuditStatus {
        enabled: controls.is_audit_enabled(),
        suspend_credential_s: controls.audit_settings().suspend_credential_s,
        suspend_network_s: controls.audit_settings().suspend_network_s,
        durable_reads: controls.audit_settings().durable_reads,
        search_days: controls.audit_settings().search_days,
        key: key
            .ok()
            .map(|key| key.to_string())
            .or(controls.log_identity().map(|it| it.verifier_key.clone())),
        earlier_keys: controls.earlier_log_keys().to_vec(),
        checkpoint_size: status
            .checkpoint
            .as_ref()
            .map(|signed| Uint64(signed.checkpoint.size)),
        witnesses: controls
            .audit_settings()
            .witnesses
            .iter()
            .map(witness_status)
            .collect(),
    })
}

async fn get_status(state: ApiState, call: Call, input: Input) -> RestResult<AuditStatus> {
    params::parse_query(input.uri.query(), &[])?;
    status_response(&state, &call).await
}

fn checked_witnesses(new: Vec<NewWitness>) -> Result<Vec<Witness>, ApiError> {
    let invalid =
        |pointer: String, detail: &str| ApiError::invalid_field(ErrorLocation::Pointer(pointer), detail);
    if new.len() > WITNESSES_MAX {
        return Err(invalid("/witnesses".to_owned(), "must have at most 16 items"));
    }
    let mut witnesses: Vec<Witness> = Vec::new();
    for (index, NewWitness { url, key }) in new.into_iter().enumerate() {
        let witness = Witness { url: url.0, key };
        audit::check_witness(&witness)
            .map_err(|(field, detail)| invalid(format!("/witnesses/{index}/{field}"), &detail))?;
        if witnesses
            .iter()
            .any(|it| it.url == witness.url || it.key == witness.key)
        {
            return Err(invalid(
                format!("/witnesses/{index}"),
                "has the URL or the key of another witness",
            ));
        }
        witnesses.push(witness);
    }
    Ok(witnesses)
}

fn at_most(max: u32, pointer: &str, number: Option<u32>) -> Result<Option<u32>, ApiError> {
    match number.is_some_and(|it| it > max) {
        true => Err(ApiError::invalid_field(
            ErrorLocation::Pointer(pointer.to_owned()),
            format!("must be at most {max}"),
        )),
        false => Ok(number),
    }
}

async fn set(state: ApiState, call: Call, mut input: Input<SetAudit>) -> RestResult<AuditStatus> {
    let body: SetAudit = input.read(&state, &call).await?.parse()?;
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let mut current = controls.audit_settings().clone();
    current.durable_reads |= controls.has_safe_defaults() && !controls.is_audit_configured();
    let setting = Setting::Audit {
        settings: AuditSettings {
            enabled: body.enabled.unwrap_or(current.enabled),
            witnesses: body.witnesses.map_or(Ok(current.witnesses), checked_witnesses)?,
            suspend_credential_s: at_most(
                SUSPENSION_MAX_S,
                "/suspend_credential_s",
                body.suspend_credential_s,
            )?
            .unwrap_or(current.suspend_credential_s),
            suspend_network_s: at_most(SUSPENSION_MAX_S, "/suspend_network_s", body.suspend_network_s)?
                .unwrap_or(current.suspend_network_s),
            durable_reads: body.durable_reads.unwrap_or(current.durable_reads),
            search_days: at_most(SEARCH_DAYS_MAX, "/search_days", body.search_days)?
                .unwrap_or(current.search_days),
        },
        restarts_log: body.new_key.unwrap_or(false),
    };
    state.gateway.set_control(call.auth_request(), setting).await?;
    status_response(&state, &call).await
}

/// A page of audit records. It may be short or empty although more follows.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AuditPage {
    /// In reverse order of their commit, which is nearly that of their times.
    records: Vec<AuditRecord>,
    /// The `page` parameter for the next page. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

/// One request, or the equal anonymous refusals from one network, counted for a second or at most a minute.
#[derive(Serialize, JsonSchema)]
struct AuditRecord {
    /// When the request ended, in nanoseconds since 1970.
    time: Uint64,
    /// The operation id.
    operation: String,
    /// `ok`, an error code, `abandoned` if the client did not wait, or `interrupted` if the node crashed. The journal holds each transfer's own result.
    outcome: String,
    /// The caller's name. Absent for an anonymous client.
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    /// The public id of the key or session, or `certificate`, `token`, `webhook`, `node`, `monitor` or `key-file`. Empty if there was none.
    credential: String,
    /// The client's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<String>,
    /// The trace id.
    #[serde(skip_serializing_if = "Option::is_none")]
    trace_id: Option<String>,
    /// The number of requests.
    count: u32,
    /// Up to 100 things that the request named or returned.
    subjects: Vec<AuditSubject>,
    /// The number of further subjects, including those that you may not read.
    more_subjects: u32,
    /// The node that served the request, or `offline/HOST/uid-N/RUN` for a command or a view of the past.
    node: String,
    /// The block that holds the record.
    height: Uint64,
}

/// Something that a request named or returned.
#[derive(Serialize, JsonSchema)]
struct AuditSubject {
    /// `account`, `transfer`, `ledger`, `user`, `proposal` or `case`.
    kind: &'static str,
    /// Its id, or a user's name.
    id: String,
}

fn record_view(access: &Access, found: &FoundRecord, shows_books: bool) -> AuditRecord {
    let record = found.record();
    let is_shown = |kind| {
        shows_books
            || !matches!(
                kind,
                SubjectKind::Account | SubjectKind::Transfer | SubjectKind::Ledger
            )
    };
    let subject = |&(kind, id): &(SubjectKind, u128)| AuditSubject {
        kind: kind.name(),
        id: (kind == SubjectKind::User)
            .then(|| user_name(access, id as u64))
            .flatten()
            .unwrap_or_else(|| id.to_string()),
    };
    let subjects: Vec<_> = record
        .subjects
        .iter()
        .filter(|it| is_shown(it.0))
        .take(LISTED_IDS_MAX)
        .map(subject)
        .collect();
    AuditRecord {
        time: Uint64(record.time),
        operation: record.operation.to_owned(),
        outcome: record.outcome.to_owned(),
        user: user_name(access, record.user),
        credential: record.credential.to_owned(),
        address: record.address.map(|address| address.to_canonical().to_string()),
        trace_id: (record.trace != 0).then(|| format!("{:032x}", record.trace)),
        count: record.count,
        more_subjects: record
            .omitted_subjects
            .saturating_add((record.subjects.len() - subjects.len()) as u32),
        subjects,
        node: found.node.clone(),
        height: Uint64(found.height),
    }
}

fn parse_search(state: &ApiState, query: Option<&str>) -> Result<SearchQuery, ApiError> {
    let access = &state.gateway.access();
    fn parse<T>(
        name: &str,
        text: Option<&str>,
        problem: &str,
        parser: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, ApiError> {
        text.map(|text| parser(text).ok_or_else(|| ApiError::invalid_parameter(name, problem)))
            .transpose()
    }
    let names = [
        "from",
        "to",
        "user",
        "operation",
        "credential",
        "refused",
        "network",
        "trace_id",
        "account",
        "transfer",
        "limit",
        "page",
    ];
    let values = params::parse_query(query, &names)?;
    let [
        from,
        to,
        user,
        operation,
        credential,
        refused,
        network,
        trace,
        account,
        transfer,
        limit,
        page,
    ] = values.each_ref().map(Option::as_deref);
    // An empty token asks for the first page. An empty filter is not ignored, because that would list unrelated records.
    let page = page.filter(|token| !token.is_empty());
    let is_operation = |name: &str| {
        [NODE_STARTED, NODE_STOPPED, PARQUET_EXPORT_ENABLED].contains(&name)
            || audit::OfflineCommand::ALL.iter().any(|it| it.operation() == name)
            || state.operations.iter().any(|it| it.action.name == name)
    };
    let limit = parse("limit", limit, "must be from 1 to 1000", |text| {
        text.parse().ok().filter(|it| (1..=PAGE_RECORDS_MAX).contains(it))
    })?;
    Ok(SearchQuery {
        from: params::timestamp("from", from)?,
        to: params::timestamp("to", to)?,
        user: parse("user", user, "no user has this name", |name| {
            Some(access.actor_by_name(name)?.number)
        })?,
        operation: parse(
            "operation",
            operation,
            "is not an operation id; /openapi.json lists them",
            |name| is_operation(name).then(|| name.to_owned()),
        )?,
        credential: credential.map(str::to_owned),
        only_refused: params::flag("refused", refused)?,
        network: parse(
            "network",
            network,
            "must be an IP address or a network in CIDR notation",
            |text| {
                text.parse()
                    .ok()
                    .or_else(|| Some(text.parse::<IpAddr>().ok()?.into()))
            },
        )?,
        trace: parse("trace_id", trace, "must be 32 hexadecimal digits", |text| {
            u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 32)
        })?,
        account: account
            .map(|text| params::parse_id("account", text))
            .transpose()?,
        transfer: transfer
            .map(|text| params::parse_id("transfer", text))
            .transpose()?,
        stored_transfer: None,
        expires_before: None,
        limit: limit.unwrap_or(100) as usize,
        cursor: parse("page", page, "is not the `next` value of a page", |text| {
            let (height, skipped) = text.split_once('-')?;
            Some(SearchCursor {
                height: height.parse().ok()?,
                skipped: skipped.parse::<u32>().ok()? as usize,
            })
        })?,
    })
}

async fn search(state: ApiState, call: Call, input: Input) -> RestResult<AuditPage> {
    let query = parse_search(&state, input.uri.query())?;
    let (page, shows_books) = state.gateway.search_audit(call.auth_request(), query).await?;
    let access = state.gateway.access();
    json_response(&AuditPage {
        records: page
            .records
            .iter()
            .map(|found| record_view(&access, found, shows_books))
            .collect(),
        next: page
            .next
            .map(|cursor| format!("{}-{}", cursor.height, cursor.skipped)),
    })
}
