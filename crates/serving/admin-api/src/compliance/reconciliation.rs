//! Handlers for the reconciliation of clearing accounts with bank statements.

use crate::shared::{invalid_field, page, parse_period, within};
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::{FileBody, Input};
use api::rest::params::{self, count_parameter};
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::compliance::reconciliation::{
    ClearingAccount, ExplainOpening, Reconciliation, ReconciliationBalances, ReconciliationList,
    ReconciliationMatches, ResolveBreak, UndoMatch,
};
use api_types::values::Decimal;
use compliance_jobs::{ComplianceError, StatementImport};
use controls_state::compliance::ComplianceSetting;
use gateway::{Permission, action};
use ledger::AccountId;
use reconciliation::{
    Book, Options, Proof, ReadLimits, ReconcileError, Record, Report, StatementError, StatementFile,
};
use std::sync::Arc;
use text_input::NamedEncoding;

/// The smallest, default and largest `window_days`.
pub(crate) const WINDOW_DAYS: [u32; 3] = [0, 3, 366];

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ReadBooks, "listReconciliations", "List the reconciled clearing accounts. You must be allowed to read all books.")
            .with_targets(action::ACCOUNTS_AND_TRANSFERS)
            .rest(RestBinding::new("GET", "/v1/reconciliations"))
            .handler(list),
        Operation::new(Writer, Permission::ReadBooks, "getReconciliation", "Get a clearing account's open breaks. You must be allowed to read all books.")
            .with_targets(action::ACCOUNTS_AND_TRANSFERS)
            .rest(RestBinding::new("GET", "/v1/reconciliations/{id}")
                .parameters(&["AccountId", "ItemOffset"]).error_statuses(&[404]))
            .handler(get),
        Operation::new(Writer, Permission::ReadBooks, "listReconciliationBalances", "Compare each statement's balance with the ledger's. You must be allowed to read all books.")
            .with_targets(action::ACCOUNTS_AND_TRANSFERS)
            .rest(RestBinding::new("GET", "/v1/reconciliations/{id}/balances")
                .parameters(&["AccountId", "ItemOffset"]).error_statuses(&[404]))
            .handler(balances),
        Operation::new(Writer, Permission::ReadBooks, "listReconciliationMatches", "List a clearing account's matches and closed breaks. You must be allowed to read all books.")
            .with_targets(action::ACCOUNTS_AND_TRANSFERS)
            .rest(RestBinding::new("GET", "/v1/reconciliations/{id}/matches")
                .parameters(&["AccountId", "ItemOffset", "MatchedTransfer"]).error_statuses(&[404]))
            .handler(matches),
        Operation::new(Writer, Permission::CloseBooks, "reconcileStatements", "Match a camt.053, camt.054 or MT940 file with a clearing account. A repeat adds no entry twice.")
            .changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/reconciliations/{id}/statements").max_body_bytes(reconciliation::UPLOAD_BYTES_MAX)
                .parameters(&["AccountId", "BankAccount", "WindowDays", "SameSide", "BookingZone", "DryRun", "Encoding"]).error_statuses(&[404, 422]))
            .handler(import),
        Operation::new(Writer, Permission::CloseBooks, "resolveBreak", "Close a break with a note, or match it with others.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/reconciliations/{id}/resolutions")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(resolve),
        Operation::new(Writer, Permission::CloseBooks, "undoMatch", "Undo a match or the closing of a break. Its entries become breaks.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/reconciliations/{id}/unmatch")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(unmatch),
        Operation::new(Writer, Permission::CloseBooks, "explainOpeningDifference", "Explain why the ledger and the bank differed before the first statement.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/reconciliations/{id}/opening")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(explain_opening),
        Operation::new(Writer, Permission::CloseBooks, "resetReconciliation", "Discard a clearing account's statements, matches and breaks, to start again.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/reconciliations/{id}/reset")
                .parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(reset),
    ]
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<ReconciliationList> {
    params::parse_query(input.uri.query(), &[])?;
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let accounts: Vec<u128> = state
        .gateway
        .controls
        .controls(call.auth_request())?
        .compliance()
        .clearing_accounts()
        .collect();
    let mut reconciliations = Vec::new();
    for account in accounts {
        let book = within(&call, service.book(AccountId(account))).await?;
        let balance = prove(&state, &call, AccountId(account), &book)
            .await?
            .balances
            .pop();
        reconciliations.push(ClearingAccount {
            account_id: Decimal(account),
            summary: book.summary(local_clock_ns(&state)?),
            balance,
        });
    }
    json_response(&ReconciliationList { reconciliations })
}

/// What the bank's clocks show, so that a break ages at the bank's midnight.
fn local_clock_ns(state: &ApiState) -> Result<u64, ApiError> {
    let now = state.gateway.now().0;
    let instant = jiff::Timestamp::UNIX_EPOCH + std::time::Duration::from_nanos(now);
    let offset = state.gateway.time_zone()?.zone.to_offset(instant);
    let offset_ns = i64::from(offset.seconds()) * 1_000_000_000;
    Ok(now.saturating_add_signed(offset_ns))
}

async fn respond(
    state: &ApiState,
    call: &Call,
    account: AccountId,
    offset: Option<&str>,
) -> RestResult<Reconciliation> {
    let book = within(
        call,
        state
            .gateway
            .controls
            .compliance_service(call.auth_request())?
            .book(account),
    )
    .await?;
    let now = local_clock_ns(state)?;
    let (ids, next_offset) = page(book.break_ids(), offset)?;
    let mut breaks: Vec<_> = ids
        .into_iter()
        .filter_map(|id| book.break_view(id, now))
        .collect();
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    within(call, service.withhold_erased_references(&mut breaks)).await?;
    let balance = prove(state, call, account, &book).await?.balances.pop();
    json_response(&Reconciliation {
        account: ClearingAccount {
            account_id: Decimal(account.0),
            summary: book.summary(now),
            balance,
        },
        breaks,
        next_offset,
    })
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<Reconciliation> {
    let [offset] = params::parse_query(input.uri.query(), &["offset"])?;
    let account = state
        .gateway
        .controls
        .compliance_account(
            call.auth_request(),
            AccountId(params::path_id(&input.path_value)?),
        )
        .await?;
    respond(&state, &call, account.id, offset.as_deref()).await
}

/// The account that the path names, and its book.
async fn load(state: &ApiState, call: &Call, id: &str) -> Result<(AccountId, Arc<Book>), ApiError> {
    let id = AccountId(params::path_id(id)?);
    let account = state
        .gateway
        .controls
        .compliance_account(call.auth_request(), id)
        .await?
        .id;
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    Ok((account, within(call, service.book(account)).await?))
}

async fn prove(
    state: &ApiState,
    call: &Call,
    account: AccountId,
    book: &Arc<Book>,
) -> Result<Proof, ApiError> {
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    within(call, service.prove_balances(account, book.clone())).await
}

/// Runs work that grows with a book on the node's low-priority threads.
async fn compute<T: Send + 'static>(
    call: &Call,
    book: &Arc<Book>,
    work: impl FnOnce(&Book) -> Result<T, ReconcileError> + Send + 'static,
) -> Result<T, ApiError> {
    let book = book.clone();
    let job = node::run_query(move || Ok(work(&book)));
    within(call, async move { job.await?.map_err(ComplianceError::from) }).await
}

async fn balances(state: ApiState, call: Call, input: Input) -> RestResult<ReconciliationBalances> {
    let [offset] = params::parse_query(input.uri.query(), &["offset"])?;
    let (account, book) = load(&state, &call, &input.path_value).await?;
    let Proof { opening, balances } = prove(&state, &call, account, &book).await?;
    let (balances, next_offset) = page(balances.into_iter().rev(), offset.as_deref())?;
    json_response(&ReconciliationBalances {
        summary: book.summary(local_clock_ns(&state)?),
        opening,
        balances,
        next_offset,
    })
}

async fn matches(state: ApiState, call: Call, input: Input) -> RestResult<ReconciliationMatches> {
    let [offset, transfer] = params::parse_query(input.uri.query(), &["offset", "transfer_id"])?;
    let transfer = transfer
        .map(|text| params::parse_id("transfer_id", &text))
        .transpose()?;
    let (_, book) = load(&state, &call, &input.path_value).await?;
    let (ids, next_offset) = match transfer {
        Some(transfer) => {
            let found = compute(&call, &book, move |book| book.match_of(transfer)).await?;
            page(found.into_iter(), offset.as_deref())?
        }
        None => page(book.match_ids(), offset.as_deref())?,
    };
    let views = compute(&call, &book, move |book| {
        let mut views = Vec::new();
        for id in ids {
            budget::checkpoint()?;
            views.extend(book.match_view(id));
        }
        Ok(views)
    });
    let matches = views.await?;
    json_response(&ReconciliationMatches {
        summary: book.summary(local_clock_ns(&state)?),
        matches,
        next_offset,
    })
}

/// The number of the caller, for a record of the reconciliation.
fn actor_number(call: &Call) -> u64 {
    call.caller.actor().map_or(0, |user| user.number)
}

async fn import(state: ApiState, call: Call, mut input: Input<FileBody>) -> RestResult<Report> {
    let query = input.uri.query().map(str::to_owned);
    let values = params::parse_query(
        query.as_deref(),
        &[
            "bank_account",
            "window_days",
            "same_side",
            "time_zone",
            "dry_run",
            "encoding",
        ],
    )?;
    let [bank_account, window_days, same_side, zone, dry_run, encoding] = params::given(&values);
    let encoding = crate::encoding::parse(encoding)?;
    let file = input.read_large_file(&state, &call).await?;
    let account = state
        .gateway
        .controls
        .compliance_account(
            call.auth_request(),
            AccountId(params::path_id(&input.path_value)?),
        )
        .await?;
    let list_ledgers = gateway::Request {
        action: state.operations.action_named("listLedgers"),
        ..call.auth_request()
    };
    let ledgers = state.gateway.reads.ledgers(list_ledgers).await?;
    let description = ledgers
        .iter()
        .find(|it| it.ledger == account.ledger && !it.currency.is_empty());
    let description = description.ok_or_else(|| {
        let ledger = account.ledger.0;
        ApiError::ComplianceRefused(format!(
            "ledger {ledger} has no currency and scale; see `shanraq ledger describe`"
        ))
    })?;
    let zone = parse_period(&state, [None, None], zone, |it| {
        ApiError::invalid_parameter(it.parameter, it.text)
    })?
    .zone;
    let options = Options {
        currency: Some(description.currency.clone()),
        exponent: description.scale,
        window_days: count_parameter("window_days", window_days, WINDOW_DAYS)?,
        mirrored: !params::flag("same_side", same_side)?,
        bank_account: bank_account.map(str::to_owned),
        zone,
    };
    let (is_dry_run, redacts) = (
        params::flag("dry_run", dry_run)?,
        state.gateway.refuses_card_numbers_in("statement"),
    );
    let permit = Arc::new(state.reconciliation_worker.acquire(call.deadline).await?);
    // Planning consumes the statements, so a second attempt needs the file. It is kept compressed.
    let pack = move || {
        let bytes: &[u8] = file.as_ref();
        reconciliation::pack_for_upload(bytes).map_err(invalid_file)
    };
    let packed = Arc::new(node::run_query(move || Ok(pack())).await??);
    loop {
        let (packed, permit) = (packed.clone(), permit.clone());
        let reading = node::run_query(move || Ok((parse_file(&packed, encoding, redacts), permit)));
        let (parsed, permit) = reading.await?;
        let StatementFile { statements, warnings } = parsed?;
        let import = StatementImport {
            account: account.id,
            statements,
            options: options.clone(),
            actor: actor_number(&call),
            permit,
        };
        let reconciled = state
            .gateway
            .controls
            .reconcile(call.auth_request(), import, is_dry_run);
        if let Some(report) = reconciled.await? {
            return json_response(&Report { warnings, ..report });
        }
    }
}

fn invalid_file(error: StatementError) -> ApiError {
    ApiError::InvalidFile {
        detail: error.to_string(),
        line: None,
    }
}

fn parse_file(
    file: &[u8],
    encoding: Option<NamedEncoding>,
    redacts_card_numbers: bool,
) -> Result<StatementFile, ApiError> {
    let parsed =
        reconciliation::read_statements_from(std::io::Cursor::new(file), ReadLimits::STREAMED, encoding);
    let mut parsed = parsed.map_err(invalid_file)?;
    // A bank's statement cannot be sent back for correction.
    if redacts_card_numbers {
        parsed
            .statements
            .iter_mut()
            .try_for_each(redact_card_numbers)
            .map_err(invalid_file)?;
    }
    Ok(parsed)
}

fn redact_card_numbers(statement: &mut reconciliation::Statement) -> Result<(), StatementError> {
    for entry in &mut statement.entries {
        let details = entry.details.iter_mut().flat_map(|it| {
            let references = it.end_to_end_id.iter_mut().chain(&mut it.owner_reference);
            let party = it.counterparty_name.iter_mut();
            let party = party.chain(&mut it.counterparty_account);
            let references = references.chain(party).chain(&mut it.cheque_number);
            references.chain([&mut it.description])
        });
        let references = entry.bank_reference.iter_mut().chain(&mut entry.batch_id);
        for text in details.chain(references).chain([&mut entry.description]) {
            budget::checkpoint()?;
            *text = card_numbers::redact(text).into_owned();
        }
    }
    Ok(())
}

async fn resolve(state: ApiState, call: Call, mut input: Input<ResolveBreak>) -> RestResult<Reconciliation> {
    let ResolveBreak {
        break_id,
        match_with,
        group_with,
        note,
    } = input.read(&state, &call).await?.parse()?;
    let (account, book) = load(&state, &call, &input.path_value).await?;
    let note = note.map(|it| it.0).unwrap_or_default();
    let (now, actor) = (state.gateway.now().0, actor_number(&call));
    let mut breaks = vec![break_id.0];
    breaks.extend(
        match_with
            .into_iter()
            .chain(group_with.unwrap_or_default())
            .map(|id| id.0),
    );
    let planned = match breaks[..] {
        [only] => book.plan_resolve(only, &note, now, actor),
        _ => book.plan_group(&breaks, &note, now, actor),
    };
    decide(&state, &call, account, book, planned).await
}

async fn unmatch(state: ApiState, call: Call, mut input: Input<UndoMatch>) -> RestResult<Reconciliation> {
    let UndoMatch { match_id, note } = input.read(&state, &call).await?.parse()?;
    let (account, book) = load(&state, &call, &input.path_value).await?;
    let (note, now) = (note.map(|it| it.0).unwrap_or_default(), state.gateway.now().0);
    let actor = actor_number(&call);
    let plan = move |book: &Book| book.plan_unmatch(match_id.0, &note, now, actor);
    let record = compute(&call, &book, plan).await?;
    decide(&state, &call, account, book, Ok(record)).await
}

async fn explain_opening(
    state: ApiState,
    call: Call,
    mut input: Input<ExplainOpening>,
) -> RestResult<Reconciliation> {
    let ExplainOpening { amount, note } = input.read(&state, &call).await?.parse()?;
    let (account, book) = load(&state, &call, &input.path_value).await?;
    let amount: i128 = amount
        .parse()
        .map_err(|_| invalid_field("amount", "must be a whole number of minor units"))?;
    let proof = prove(&state, &call, account, &book).await?;
    let now = state.gateway.now().0;
    let planned = book.plan_opening(&proof, amount, &note.0, now, actor_number(&call));
    decide(&state, &call, account, book, planned).await
}

/// Journals a person's decision that was planned on `book`.
async fn decide(
    state: &ApiState,
    call: &Call,
    account: AccountId,
    book: Arc<Book>,
    planned: Result<Record, ReconcileError>,
) -> RestResult<Reconciliation> {
    // While this reference exists, applying the record would copy the book.
    drop(book);
    let record = Arc::new(planned.map_err(ComplianceError::from)?);
    state
        .gateway
        .check_for_card_number("note", record.note().unwrap_or_default())?;
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    within(call, service.check_growth(account, record.clone())).await?;
    let (action, attachment) = service.reconciliation_command(account, &record);
    drop(record);
    budget::begin_changes().map_err(|refusal| ComplianceError::Reconcile(refusal.into()))?;
    state
        .gateway
        .controls
        .record_compliance(call.auth_request(), action, attachment)
        .await?;
    respond(state, call, account, None).await
}

async fn reset(state: ApiState, call: Call, input: Input) -> RestResult<Reconciliation> {
    let (gateway, request) = (&state.gateway, call.auth_request());
    let account = gateway
        .controls
        .compliance_account(request, AccountId(params::path_id(&input.path_value)?))
        .await?;
    let setting = ComplianceSetting::ResetReconciliation(account.id.0);
    gateway.controls.set_compliance(request, setting).await?;
    respond(&state, &call, account.id, None).await
}
