//! Handlers for data subject requests: a person's status, export and erasure.

use crate::privacy::inventory::{UnbookedTransfer, remains, unbooked_transfer};
use crate::privacy::other_people::Identity;
use crate::privacy::selection;
use crate::shared::{invalid_field, page, user_name, wait_for_follow_up};
use access_state::Access;
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::{Endpoint, ResponseKind};
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, Untyped, json_response, rendered_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api::views;
use api_types::privacy::ErasureStatus;
use api_types::privacy::{
    CancelErasure, ErasePerson, ErasureList, PersonAccountStatus, PersonStatus, StoredErasure,
};
use api_types::values::{Decimal, Uint64};
use api_types::versions::NameVersion;
use controls_state::privacy::{Erasure, ErasureStage, Privacy, PrivacyAction, PrivacySetting};
use gateway::{LabeledAccount, Permission};
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TimestampNs};
use node::AccountEntryFilter;
use privacy::{Person, PersonAccount, Selection};
use serde::Serialize;
use serde_json::json;

/// A page of an export ends with the batch of transfers that reaches this count.
const EXPORTED_TRANSFERS_MIN: usize = 2_000;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Privacy, "getPerson", "Get a person's accounts, what an erasure covers, and how far it has come.")
            .long_running()
            .rest(RestBinding::new("GET", "/v1/persons")
                .parameters(&["PersonOwner", "PersonAccounts"]).error_statuses(&[404, 422]))
            .handler(get),
        Operation::new(Writer, Permission::Privacy, "exportPerson", "Get a person's accounts, and a page of their booked transfers.")
            .long_running()
            .rest(RestBinding::new("GET", "/v1/persons/export")
                .parameters(&["PersonOwner", "PersonAccounts", "ExportPage"]).error_statuses(&[404, 422]))
            .untyped_handler(ResponseKind::AnyObject("The fields `exported`, `accounts`, `transfers` and, unless this is the last page, `next_page`. The last page has `unbooked_transfers`, and each has `earlier_names`, if there are any."), export),
        Operation::new(Writer, Permission::Privacy, "erasePerson", "Withhold the text of a person's closed accounts, and have their keys destroyed.")
            .changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/persons/erase")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422]))
            .handler(erase),
        Operation::new(Writer, Permission::Privacy, "cancelErasure", "Make a person's text readable again, as long as its keys exist.")
            .changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/persons/cancel")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422]))
            .handler(cancel),
        Operation::new(Writer, Permission::Privacy, "listErasures", "List the erased accounts.")
            .rest(RestBinding::new("GET", "/v1/erasures").parameters(&["OnlyOpen", "ItemOffset"]))
            .handler(list),
    ]
}

fn stored_erasure(access: &Access, account: u128, erasure: &Erasure) -> StoredErasure {
    let (due, key_destroyed) = match erasure.stage {
        ErasureStage::Pending(at) => (Some(Uint64(at)), None),
        ErasureStage::Destroying => (None, None),
        ErasureStage::Destroyed(at) => (None, Some(Uint64(at))),
    };
    StoredErasure {
        account_id: Decimal(account),
        reference: erasure.reference.clone(),
        ordered: Uint64(erasure.ordered.at),
        ordered_by: user_name(access, erasure.ordered.by),
        due,
        key_destroyed,
    }
}

fn progress(person: &Person, account: &PersonAccount) -> ErasureStatus {
    match account.erasure.as_ref().map(|it| it.stage) {
        None if !account.is_key_destroyed => ErasureStatus::Readable,
        _ if account.erasure.as_ref().is_some_and(|it| it.is_suspended) => ErasureStatus::Readable,
        Some(ErasureStage::Pending(_) | ErasureStage::Destroying) => ErasureStatus::Pending,
        _ if account.predates_privacy => ErasureStatus::Suppressed,
        // A request that was in flight while privacy was enabled.
        _ if person.inventory.census.indestructible > 0
            && !person.accounts.iter().any(|it| it.predates_privacy) =>
        {
            ErasureStatus::Suppressed
        }
        _ => ErasureStatus::Destroyed,
    }
}

fn as_operation<'a>(state: &ApiState, call: &'a Call, name: &str) -> gateway::Request<'a> {
    gateway::Request {
        action: state.operations.action_named(name),
        ..call.auth_request()
    }
}

async fn find(state: &ApiState, call: &Call, selection: &Selection) -> Result<Person, ApiError> {
    if selection.owner.is_none() && selection.accounts.is_empty() {
        return Err(invalid_field("owner", "is missing, and no account is named"));
    }
    let person = state
        .gateway
        .controls
        .person(call.auth_request(), selection)
        .await?;
    match person.accounts.is_empty() {
        true => Err(ApiError::NotFound("owner")),
        false => Ok(person),
    }
}

async fn labeled_accounts(
    state: &ApiState,
    call: &Call,
    person: &Person,
) -> Result<Vec<LabeledAccount>, ApiError> {
    let ids = person.accounts.iter().map(|it| it.account.id).collect();
    let found = state
        .gateway
        .reads
        .lookup_accounts(as_operation(state, call, "lookupAccounts"), ids)
        .await?;
    Ok(state.gateway.reads.with_labels(found)?.into_inner().items)
}

async fn respond(state: &ApiState, call: &Call, selection: &Selection) -> RestResult<PersonStatus> {
    let (person, access) = (find(state, call, selection).await?, state.gateway.access());
    let labeled = labeled_accounts(state, call, &person).await?;
    let accounts = person
        .accounts
        .iter()
        .zip(labeled)
        .map(|(it, labeled)| PersonAccountStatus {
            account_id: Decimal(it.account.id.0),
            ledger: it.account.ledger.0,
            name: Some(labeled.label.name).filter(|name| !name.is_empty()),
            has_balance: it.account.balances.debits_posted != it.account.balances.credits_posted,
            status: progress(&person, it),
            obstacle: it
                .obstacle
                .as_ref()
                .map(|obstacle| format!("account {} {obstacle}", it.account.id)),
            erasure: it
                .erasure
                .as_ref()
                .map(|erasure| stored_erasure(&access, it.account.id.0, erasure)),
        });
    json_response(&PersonStatus {
        status: person
            .accounts
            .iter()
            .map(|it| progress(&person, it))
            .min()
            .unwrap_or(ErasureStatus::Readable),
        accounts: accounts.collect(),
        transfers_with_text: Uint64(person.inventory.census.transfers),
        shared_transfers: Uint64(person.inventory.census.shared_transfers),
        suppressed_only: Uint64(person.inventory.census.indestructible),
        cases: Some(Uint64(person.cases.len() as u64)),
        remains: remains(&person),
    })
}

fn selection_from_query(owner: Option<&str>, account_ids: Option<&str>) -> Result<Selection, ApiError> {
    let owner = owner.map(|text| params::parse_id("owner", text)).transpose()?;
    if owner == Some(0) || owner.is_none() && account_ids.is_none() {
        return Err(ApiError::invalid_parameter(
            "owner",
            "must be given and not be 0, unless accounts are named",
        ));
    }
    let ids = account_ids.into_iter().flat_map(|text| text.split(','));
    let accounts = ids
        .map(|text| params::parse_id("account_ids", text.trim()))
        .collect::<Result<_, _>>()?;
    Ok(Selection { owner, accounts })
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<PersonStatus> {
    let values = params::parse_query(input.uri.query(), &["owner", "account_ids"])?;
    let [owner, account_ids] = params::given(&values);
    respond(&state, &call, &selection_from_query(owner, account_ids)?).await
}

/// A page token is the position of an account and the time after which its transfers continue.
fn parse_page(token: &str) -> Option<(usize, u64)> {
    let (position, after) = token.split_once('-')?;
    Some((position.parse().ok()?, after.parse().ok()?))
}

#[derive(Serialize)]
struct Export<A, T> {
    exported: serde_json::Value,
    accounts: Vec<A>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    earlier_names: Vec<NameVersion>,
    transfers: Vec<T>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unbooked_transfers: Vec<UnbookedTransfer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page: Option<String>,
}

async fn export(state: ApiState, call: Call, input: Input) -> RestResult<Untyped> {
    let values = params::parse_query(input.uri.query(), &["owner", "account_ids", "page"])?;
    let [owner, account_ids, token] = params::given(&values);
    let start = token.map_or(Some((0, 0)), parse_page);
    let (mut position, mut after) =
        start.ok_or_else(|| ApiError::invalid_parameter("page", "is not a page token"))?;
    let person = find(&state, &call, &selection_from_query(owner, account_ids)?).await?;
    if state
        .gateway
        .controls
        .controls(call.auth_request())?
        .privacy()
        .keys()
        .is_some()
        && !state
            .gateway
            .controls
            .privacy_service(call.auth_request())?
            .has_keys()
    {
        return Err(ApiError::AccountKeysUnavailable);
    }
    let is_own = |id: AccountId| {
        person
            .accounts
            .binary_search_by_key(&id, |it| it.account.id)
            .is_ok()
    };
    let accounts = labeled_accounts(&state, &call, &person).await?;
    let identity = Identity::of(&accounts);
    let earlier_names = earlier_names(&state, &call, &accounts).await?;
    let mut transfers = Vec::new();
    while let Some(account) = person
        .accounts
        .get(position)
        .filter(|_| transfers.len() < EXPORTED_TRANSFERS_MIN)
    {
        let sides = AccountEntryFilter {
            account: account.account.id,
            debits: true,
            credits: true,
        };
        let filter = history::Filter {
            timestamp_min: TimestampNs(after.saturating_add(1)),
            limit: EXPORTED_TRANSFERS_MIN.min(EVENTS_PER_REQUEST_MAX) as u32,
            order: history::Order::OldestFirst,
            ..history::Filter::default()
        };
        let request = as_operation(&state, &call, "queryTransfers");
        let found = state
            .gateway
            .reads
            .query_transfers(request, Some(sides), filter)
            .await?;
        let found = state.gateway.reads.with_payment_facts(request, found);
        let found = found.await?.into_inner();
        (position, after) = match found.items.last().filter(|_| found.next.is_some()) {
            Some(last) => (position, last.transfer.timestamp.0),
            None => (position + 1, 0),
        };
        for mut visible in found.items {
            let (debit, credit) = (
                visible.transfer.debit_account_id,
                visible.transfer.credit_account_id,
            );
            // A counterparty's balance is not the person's data.
            visible.debit_balances.take_if(|_| !is_own(debit));
            visible.credit_balances.take_if(|_| !is_own(credit));
            identity.filter_transfer(&mut visible);
            if debit == account.account.id || !is_own(debit) {
                transfers.push(views::transfer(visible)?);
            }
        }
    }
    let accounts = accounts.into_iter().map(views::account);
    let (accounts, next_page) = (
        accounts.collect::<Result<Vec<_>, _>>()?,
        (position < person.accounts.len()).then(|| format!("{position}-{after}")),
    );
    let service = state.gateway.controls.privacy_service(call.auth_request())?;
    let unbooked = person.inventory.unbooked.iter().filter(|_| next_page.is_none());
    let unbooked_transfers = unbooked
        .map(|it| unbooked_transfer(service, &identity, it))
        .collect::<Result<_, _>>()?;
    let exported = json!(node::SystemClock::wall_clock_now().to_string());
    rendered_response(&Export {
        exported,
        accounts,
        earlier_names,
        transfers,
        unbooked_transfers,
        next_page,
    })
}

/// Who renamed an account is not the person's data.
async fn earlier_names(
    state: &ApiState,
    call: &Call,
    accounts: &[LabeledAccount],
) -> Result<Vec<NameVersion>, ApiError> {
    let mut names = Vec::new();
    for account in accounts {
        let id = account.view.account.id;
        let versions = state
            .gateway
            .reads
            .label_versions(call.auth_request(), id, 1..usize::MAX)
            .await?;
        names.extend(
            versions
                .into_inner()
                .into_iter()
                .map(|it| crate::versions::name_version(id, None, it)),
        );
    }
    Ok(names)
}

async fn erase(state: ApiState, call: Call, mut input: Input<ErasePerson>) -> RestResult<PersonStatus> {
    let body = input.read(&state, &call).await?;
    let (body, gateway) = (body.parse()?, &state.gateway);
    let (selection, is_immediate) = (
        selection(body.owner, body.account_ids)?,
        body.immediately == Some(true),
    );
    let person = find(&state, &call, &selection).await?;
    if let Some((id, obstacle)) = person
        .accounts
        .iter()
        .find_map(|it| Some((it.account.id, it.obstacle.as_ref()?)))
    {
        return Err(ApiError::ComplianceRefused(format!("account {id} {obstacle}")));
    }
    let changes = |it: &&PersonAccount| match it.erasure.as_ref().map(|erasure| erasure.stage) {
        None => true,
        Some(stage) => is_immediate && matches!(stage, ErasureStage::Pending(_)),
    };
    let accounts: Vec<u128> = person
        .accounts
        .iter()
        .filter(changes)
        .map(|it| it.account.id.0)
        .collect();
    if !accounts.is_empty() {
        let setting = PrivacySetting::Erase {
            accounts,
            reference: body.reference.0,
            is_immediate,
            shared_transfers: person.inventory.census.shared_transfers,
            hold_revision: person.hold_revision,
        };
        gateway.controls.set_privacy(call.auth_request(), setting).await?;
    }
    let is_settled = |privacy: &Privacy| {
        let now = gateway.ledger_time().0;
        let is_due = |it: &PersonAccount| match privacy.erasure(it.account.id.0).map(|erasure| erasure.stage)
        {
            Some(ErasureStage::Pending(at)) => at <= now,
            stage => stage == Some(ErasureStage::Destroying),
        };
        privacy.keys().is_some_and(|keys| keys.is_inherited) || !person.accounts.iter().any(is_due)
    };
    wait_for_follow_up(
        &call,
        gateway
            .controls
            .privacy_service(call.auth_request())?
            .wait_until(is_settled),
    )
    .await;
    respond(&state, &call, &selection).await
}

async fn cancel(state: ApiState, call: Call, mut input: Input<CancelErasure>) -> RestResult<PersonStatus> {
    let CancelErasure { owner, account_ids } = input.read(&state, &call).await?.parse()?;
    let selection = selection(owner, account_ids)?;
    let person = find(&state, &call, &selection).await?;
    let ids_where = |is_wanted: fn(ErasureStage) -> bool| -> Vec<u128> {
        let accounts = person
            .accounts
            .iter()
            .filter(|it| it.erasure.as_ref().is_some_and(|it| is_wanted(it.stage)));
        accounts.map(|it| it.account.id.0).collect()
    };
    // If nothing is pending, the state refuses the accounts whose keys are gone.
    let pending = ids_where(|stage| matches!(stage, ErasureStage::Pending(_)));
    let accounts = if pending.is_empty() {
        ids_where(|_| true)
    } else {
        pending
    };
    if !accounts.is_empty() {
        state
            .gateway
            .controls
            .record_privacy(call.auth_request(), PrivacyAction::CancelErasure(accounts))
            .await?;
    }
    respond(&state, &call, &selection).await
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<ErasureList> {
    let values = params::parse_query(input.uri.query(), &["open", "offset"])?;
    let [open, offset] = params::given(&values);
    let only_open = params::flag("open", open)?;
    state.gateway.controls.privacy_service(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let privacy = controls.privacy();
    let (erasures, next_offset) = match only_open {
        true => page(privacy.open_erasures().map(|(id, it)| (*id, it.clone())), offset)?,
        false => page(privacy.erasures(), offset)?,
    };
    let erasures = erasures
        .into_iter()
        .map(|(id, it)| stored_erasure(&access, id, &it));
    json_response(&ErasureList {
        erasures: erasures.collect(),
        next_offset,
    })
}
