//! Handlers for sanctions lists and the settings of screening.

use crate::shared::{invalid_field, user_name, wait_for_follow_up, within};
use api::error::ApiError;
use api::operations::RequiredNode::{Reader, Writer};
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::{FileBody, Input};
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::compliance::screening::{
    ListEdition, ListImport, ListInForce, SanctionsHit, ScreenName, ScreenedName, ScreeningStatus,
    SetScreening,
};
use api_types::values::{List, ShortText, Uint64};
use compliance_jobs::default_field_of;
use controls_state::compliance::{
    ComplianceAction, ComplianceSetting, CountryAction, ListSummary, ScreeningSettings, StoredList,
};
use gateway::Permission;
use screening::{DEFAULT_THRESHOLD, Hit, NAME_BYTES_MAX, Source};
use std::collections::{BTreeMap, BTreeSet};

/// Below this, almost every name would be a hit.
const THRESHOLD_PERCENT_MIN: u32 = 60;
const REMOVED_SHOWN_MAX: usize = 1_000;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Compliance, "getScreening", "Get the sanctions lists in force, and the settings of screening.")
            .rest(RestBinding::new("GET", "/v1/screening"))
            .handler(get),
        Operation::new(Writer, Permission::Compliance, "setScreening", "Change the threshold, the screened fields or the country rules, and rescreen.")
            .changes_state().long_running()
            .rest(RestBinding::new("PUT", "/v1/screening").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(set),
        Operation::new(Writer, Permission::Compliance, "importSanctionsList", "Put a sanctions list into force, and rescreen account holders and waiting payments.")
            .changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/screening/lists")
                .max_body_bytes(payments::UPLOAD_BYTES_MAX).parameters(&["ForceList", "ListName", "DryRun", "Encoding"]).error_statuses(&[422]))
            .handler(import),
        Operation::new(Writer, Permission::Compliance, "removeSanctionsList", "Remove a sanctions list. Without any list, screening is off.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/screening/lists/{source}/end")
                .parameters(&["ListSource"]).error_statuses(&[404, 422]))
            .handler(remove),
        Operation::new(Reader, Permission::Compliance, "screenName", "Screen one name against the lists in force. It opens no case.")
            .rest(RestBinding::new("POST", "/v1/screening/check")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(check),
    ]
}

pub(super) fn list_edition(list: ListSummary) -> ListEdition {
    ListEdition {
        source: list.source,
        published: list.published,
        entries: list.entries,
        names: list.names,
        sha256: list.sha256,
    }
}

fn edition_warnings(state: &ApiState, list: &ListSummary) -> Vec<String> {
    let ListSummary {
        source, published, ..
    } = list;
    let published =
        compliance_jobs::outdated_edition(list, state.gateway.ledger_time().0).and(published.as_ref());
    let old = published
        .map(|date| format!("the {source} list was published on {date}; download its current edition"));
    let retained = list.retained.map(|_| format!("the names that the {source} list has removed stay in force until a second person agrees; see `shanraq approval list`"));
    old.into_iter().chain(retained).collect()
}

fn status(state: &ApiState, call: &Call) -> Result<ScreeningStatus, ApiError> {
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let screening = controls.compliance().screening();
    let lists = screening.lists.values().map(|list| ListInForce {
        edition: list_edition(list.summary.clone()),
        imported: Uint64(list.imported.at),
        checked: list.checked_at.map(Uint64),
        imported_by: user_name(&access, list.imported.by),
    });
    // OFAC's list has more than two names per entry, but its CSV edition keeps the aliases in a second file.
    let ofac = screening.lists.get(Source::Ofac.name()).map(|list| &list.summary);
    let lacks_aliases = ofac.filter(|it| it.entries > 1_000 && it.names < it.entries / 2 * 3);
    let warning = lacks_aliases
        .map(|_| "the OFAC list has few aliases; import sdn.csv together with alt.csv".to_owned());
    let service = state.gateway.controls.screening_service(call.auth_request())?;
    let load_warning = (screening.is_on() && service.cannot_load_lists())
        .then(|| "a list cannot be read, so no name can be screened; see the node's log".to_owned());
    let coverage = service.coverage();
    let name_count = |it: compliance_jobs::NameCount| api_types::compliance::cases::NameCount {
        since: Uint64(it.since),
        total: Uint64(it.total),
        unnamed: Uint64(it.unnamed),
    };
    let places = |action| {
        screening
            .settings
            .countries
            .iter()
            .filter(|(_, it)| **it == action)
            .map(|(place, _)| place.clone())
            .collect()
    };
    let list_warnings = screening
        .lists
        .values()
        .flat_map(|it| edition_warnings(state, &it.summary));
    let default_percent = (DEFAULT_THRESHOLD * 100.0).round() as u32;
    Ok(ScreeningStatus {
        enabled: screening.is_on(),
        rescreening: screening.is_rescreen_due(),
        payments: screening.is_on().then_some(coverage.payments).map(name_count),
        accounts: coverage.accounts.filter(|_| screening.is_on()).map(name_count),
        threshold_percent: screening
            .settings
            .threshold_percent
            .map_or(default_percent, u32::from),
        fields: screening.settings.fields.iter().cloned().collect(),
        default_fields: screening.settings.default_fields().map(str::to_owned).collect(),
        removed_fields: screening.settings.removed_fields.iter().cloned().collect(),
        refused_countries: places(CountryAction::Refuse),
        reviewed_countries: places(CountryAction::Review),
        dismiss_by_birth_date: screening.settings.dismisses_by_birth_date,
        dismissed_hits: screening.dismissed_hits.unwrap_or(0),
        lists: lists.collect(),
        warnings: warning
            .into_iter()
            .chain(load_warning)
            .chain(list_warnings)
            .collect(),
        imports: Vec::new(),
    })
}

async fn status_after_rescreen(state: &ApiState, call: &Call) -> Result<ScreeningStatus, ApiError> {
    let service = state.gateway.controls.screening_service(call.auth_request())?;
    wait_for_follow_up(call, service.wait_until(|it| !it.screening().is_rescreen_due())).await;
    service.refresh_coverage().await;
    status(state, call)
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<ScreeningStatus> {
    params::parse_query(input.uri.query(), &[])?;
    let service = state.gateway.controls.screening_service(call.auth_request())?;
    service.refresh_coverage().await;
    json_response(&status(&state, &call)?)
}

/// What the compact encoding of a list can expand to.
const DECODED_BYTES_PER_BYTE: usize = 64;
/// What a name of the published lists takes in the index.
const INDEX_BYTES_PER_NAME: u64 = 2_048;

/// Refuses a list before it is stored, unless the next index of all lists fits beside the current one in each shard of this process.
async fn reserve_index(state: &ApiState, call: &Call, list: &UploadedList) -> Result<(), ApiError> {
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let lists = &controls.compliance().screening().lists;
    let names = |it: &StoredList| u64::from(it.summary.names);
    let replaced_names = lists.get(&list.summary.source).map_or(0, names);
    let other_names = lists.values().map(names).sum::<u64>() - replaced_names;
    let shards = match state.config.shards {
        Some(api::ShardsConfig::Embedded(_)) => state.gateway.shard_count(),
        _ => 1,
    };
    // Each shard of this process decodes the lists, but they share one index.
    let of_index = list.index_bytes
        + other_names * INDEX_BYTES_PER_NAME
        + u64::from(shards - 1) * (list.decoded_bytes + other_names * INDEX_BYTES_PER_NAME / 4);
    // The list is compared with the one that it replaces before the index is built.
    let of_comparison = 2 * list.decoded_bytes + replaced_names * INDEX_BYTES_PER_NAME / 2;
    api::service::memory::reserve_before_changes(of_index.max(of_comparison)).await
}

/// An uploaded list in its stored form.
struct UploadedList {
    summary: ListSummary,
    encoded: Vec<u8>,
    /// The most memory that its index takes.
    index_bytes: u64,
    decoded_bytes: u64,
    warnings: Vec<String>,
}

fn read_upload(
    file: &[u8],
    encoding: Option<text_input::NamedEncoding>,
    name: Option<&str>,
) -> Result<UploadedList, ApiError> {
    // The command line reads large and multi-file lists itself, and sends their compact encoding.
    if file.starts_with(b"SQSL") {
        budget::reserve(file.len() * DECODED_BYTES_PER_BYTE)?;
    }
    let decoded = screening::List::decode(file).map(|list| (list, Vec::new()));
    let read = decoded.or_else(|_| screening::read_list_with_warnings(&[file], encoding));
    let invalid = |error: screening::ListError| ApiError::InvalidFile {
        detail: error.to_string(),
        line: None,
    };
    let (mut list, warnings) = read.map_err(invalid)?;
    if let Some(name) = name {
        let renamed = name.parse::<Source>().and_then(|name| list.rename(name));
        renamed.map_err(|error| ApiError::invalid_parameter("name", error.to_string()))?;
    }
    let index_bytes = list.index_bytes_max().map_err(invalid)?;
    budget::reserve(index_bytes as usize / 2)?;
    let encoded = list.encode();
    Ok(UploadedList {
        index_bytes,
        decoded_bytes: list.decoded_bytes_max(),
        summary: compliance_jobs::summarize_list(&list, &encoded),
        encoded,
        warnings,
    })
}

async fn import(state: ApiState, call: Call, mut input: Input<FileBody>) -> RestResult<ScreeningStatus> {
    let [force, name, dry_run, encoding] =
        params::parse_query(input.uri.query(), &["force", "name", "dry_run", "encoding"])?
            .map(|value| value.map(String::from));
    let is_forced = params::flag("force", force.as_deref())?;
    let is_dry_run = params::flag("dry_run", dry_run.as_deref())?;
    let encoding = crate::encoding::parse(encoding.as_deref())?;
    let file = input.read_file(&state, &call).await?;
    // The worker is kept while the index is built, or further lists would take the memory that this one needs.
    let worker = state.list_workers.acquire(call.deadline).await?;
    let read = node::run_job(move || Ok((read_upload(&file, encoding, name.as_deref()), worker)));
    let (list, worker) = read.await.map_err(|_| ApiError::ResponseLost)?;
    let mut list = list?;
    reserve_index(&state, &call, &list).await?;
    if !is_dry_run {
        budget::begin_changes()?;
    }
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let in_force = controls
        .compliance()
        .screening()
        .lists
        .get(&list.summary.source)
        .map(|it| &it.summary);
    let is_usable = !state
        .gateway
        .controls
        .screening_service(call.auth_request())?
        .cannot_load_lists();
    let is_current = |it: &&ListSummary| {
        is_usable
            && it.sha256 == list.summary.sha256
            && (it.retained.is_none() || state.gateway.controls.retains_removed_names())
    };
    let removed = match in_force.filter(is_current) {
        None => replace(&state, &call, &mut list, is_forced, is_dry_run).await?,
        Some(_) if is_dry_run => Vec::new(),
        Some(same) => {
            list.summary.retained = same.retained;
            state
                .gateway
                .controls
                .note_list_check(call.auth_request(), &same.source)
                .await?;
            Vec::new()
        }
    };
    drop(worker);
    let proposal = match list.summary.retained {
        Some(_) => {
            state
                .gateway
                .controls
                .propose_removal(call.auth_request(), &list.summary)
                .await?
        }
        None => None,
    };
    let mut status = match is_dry_run {
        true => status(&state, &call)?,
        false => status_after_rescreen(&state, &call).await?,
    };
    status.warnings.extend(list.warnings);
    status.imports.push(ListImport {
        edition: list_edition(list.summary),
        proposal: proposal.map(Uint64),
        removed_count: removed.len() as u32,
        removed: removed.into_iter().take(REMOVED_SHOWN_MAX).collect(),
    });
    json_response(&status)
}

/// Puts a new edition into force. Returns the names and identifiers that it lacks.
async fn replace(
    state: &ApiState,
    call: &Call,
    list: &mut UploadedList,
    is_forced: bool,
    is_dry_run: bool,
) -> Result<Vec<String>, ApiError> {
    let service = state.gateway.controls.screening_service(call.auth_request())?;
    let mut encoded = std::mem::take(&mut list.encoded);
    let removed = service.removed_by_import(&list.summary.source, &encoded).await;
    // An import is how an unreadable list is repaired.
    let removed = match removed {
        Err(error) if state.gateway.controls.retains_removed_names() && !service.cannot_load_lists() => {
            return Err(error.into());
        }
        Err(error) => {
            list.warnings
                .push(format!("the removed names are unknown: {error}"));
            Vec::new()
        }
        Ok(removed) => removed,
    };
    if !removed.is_empty() && !is_dry_run && state.gateway.controls.retains_removed_names() {
        encoded = service.retain_removed(&mut list.summary, encoded).await?;
    }
    let action = ComplianceAction::ImportList {
        list: list.summary.clone(),
        salt: format!("{:032x}", rand::random::<u128>()),
        is_forced,
    };
    if is_dry_run {
        service.check_import(action)?;
        list.warnings.extend(edition_warnings(state, &list.summary));
    } else {
        let update = compliance_jobs::ListUpdate::Import(&list.summary, &encoded);
        let _prepared = match service.check_import(action.clone()) {
            Ok(_) => service.prepare_update(update, call.deadline).await,
            Err(_) => None,
        };
        state
            .gateway
            .controls
            .record_compliance(call.auth_request(), action, encoded)
            .await?;
    }
    Ok(removed)
}

async fn remove(state: ApiState, call: Call, input: Input) -> RestResult<ScreeningStatus> {
    let source = input.path_value;
    params::parse_query(input.uri.query(), &[])?;
    let setting = ComplianceSetting::RemoveList(source.to_ascii_lowercase());
    state
        .gateway
        .controls
        .set_compliance(call.auth_request(), setting)
        .await?;
    json_response(&status(&state, &call)?)
}

/// Arrays are searched whole, and of a transfer's own fields only the reference holds text.
fn can_be_screened(field: &str) -> bool {
    !field.contains(['[', '*', ','])
        && !field.starts_with('/')
        && !field.starts_with("user_data_")
        && field != "metadata"
        && field.split('.').all(|key| key.contains(char::is_alphabetic))
}

/// A set that is given replaces the earlier one. No field ends up both added and removed.
fn change_fields(
    settings: &mut ScreeningSettings,
    added: Option<BTreeSet<String>>,
    removed: Option<BTreeSet<String>>,
) -> Result<(), ApiError> {
    let restored: BTreeSet<&'static str> = added
        .iter()
        .flatten()
        .filter_map(|it| default_field_of(it))
        .collect();
    if let Some(added) = added {
        if let Some(field) = added.iter().find(|it| !can_be_screened(it)) {
            let remedy = "give a metadata key, or a dotted path without indexes or wildcards";
            return Err(invalid_field(
                "fields",
                format!("{field:?} would screen nothing; {remedy}"),
            ));
        }
        settings.fields = added;
        settings
            .removed_fields
            .retain(|it| !restored.contains(it.as_str()));
    }
    let Some(removed) = removed else {
        return Ok(());
    };
    settings.removed_fields.clear();
    for given in removed {
        let invalid = |problem: &str| invalid_field("removed_fields", format!("{given:?} {problem}"));
        let field = default_field_of(&given)
            .ok_or_else(|| invalid("is not one of description, reference and remittance"))?;
        if restored.contains(field) {
            return Err(invalid("is also among the further fields; give it only once"));
        }
        settings.fields.retain(|it| default_field_of(it) != Some(field));
        settings.removed_fields.insert(field.to_owned());
    }
    Ok(())
}

type PlaceList = Option<List<ShortText, 500>>;

/// A list that is given replaces the places of its action. A place in both lists is refused.
fn country_rules(
    current: &BTreeMap<String, CountryAction>,
    refused: PlaceList,
    reviewed: PlaceList,
) -> Result<BTreeMap<String, CountryAction>, ApiError> {
    let mut rules = current.clone();
    for (field, action, places) in [
        ("reviewed_countries", CountryAction::Review, reviewed),
        ("refused_countries", CountryAction::Refuse, refused),
    ] {
        let Some(List(places)) = places else {
            continue;
        };
        rules.retain(|_, it| *it != action);
        for ShortText(text) in places {
            let place = screening::canonical_place(&text).ok_or_else(|| {
                invalid_field(
                    field,
                    format!("{text:?} is not one ISO 3166 code, country or territory"),
                )
            })?;
            rules.insert(place, action);
        }
    }
    Ok(rules)
}

async fn set(state: ApiState, call: Call, mut input: Input<SetScreening>) -> RestResult<ScreeningStatus> {
    let SetScreening {
        threshold_percent,
        fields,
        removed_fields,
        refused_countries,
        reviewed_countries,
        dismiss_by_birth_date,
    } = input.read(&state, &call).await?.parse()?;
    if threshold_percent.is_some_and(|percent| !(THRESHOLD_PERCENT_MIN..=100).contains(&percent)) {
        return Err(invalid_field("threshold_percent", "must be from 60 to 100"));
    }
    let current = state
        .gateway
        .controls
        .controls(call.auth_request())?
        .compliance()
        .screening()
        .settings
        .clone();
    let mut settings = ScreeningSettings {
        threshold_percent: threshold_percent
            .map(|percent| percent as u8)
            .or(current.threshold_percent),
        countries: country_rules(&current.countries, refused_countries, reviewed_countries)?,
        dismisses_by_birth_date: dismiss_by_birth_date.unwrap_or(current.dismisses_by_birth_date),
        ..current
    };
    change_fields(
        &mut settings,
        fields.map(List::collect),
        removed_fields.map(List::collect),
    )?;
    state
        .gateway
        .controls
        .set_compliance(call.auth_request(), ComplianceSetting::Screening(settings))
        .await?;
    json_response(&status_after_rescreen(&state, &call).await?)
}

pub(super) fn sanctions_hit(hit: Hit, cleared: Option<bool>) -> SanctionsHit {
    SanctionsHit {
        source: hit.source.name().to_owned(),
        reference: hit.reference,
        listed_name: hit.listed_name,
        kind: hit.kind.name().to_owned(),
        programs: hit.programs,
        dates_of_birth: hit.dates_of_birth,
        countries: hit.countries,
        score: hit.score,
        explanation: hit.explanation,
        cleared,
    }
}

async fn check(state: ApiState, call: Call, mut input: Input<ScreenName>) -> RestResult<ScreenedName> {
    let ScreenName { name } = input.read(&state, &call).await?.parse()?;
    if name.trim().is_empty() || name.len() > NAME_BYTES_MAX {
        return Err(invalid_field("name", "must be 1 to 4096 bytes long"));
    }
    let screener = within(
        &call,
        state
            .gateway
            .controls
            .screening_service(call.auth_request())?
            .screener(),
    )
    .await?;
    let screener = screener.ok_or_else(|| {
        ApiError::ComplianceRefused(
            "no sanctions list is in force; see `shanraq compliance screening import`".to_owned(),
        )
    })?;
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let screened = node::run_query(move || {
        let hits = screener.check(controls.compliance(), &name).into_iter();
        let hits = hits.map(|(hit, is_cleared)| sanctions_hit(hit, Some(is_cleared)));
        Ok(ScreenedName {
            hits: hits.collect(),
            name,
        })
    });
    json_response(&screened.await?)
}
