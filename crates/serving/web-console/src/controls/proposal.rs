//! One proposal: what it would do, its approval or rejection, and its outcome.

use super::{diff, inbox, label};
use crate::json::request_body;
use crate::layout::{PageResult, redirect};
use crate::money::directory::Directory;
use crate::money::readable;
use crate::params::{Params, encode, url};
use crate::problem::refusal;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::approvals::ProposalStatus;
use api_types::approvals::{ApproveProposal, ProposedTransfer, RejectProposal, StoredProposal};
use api_types::values::Decimal;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use maud::{Html, html};
use serde_json::Value;

/// The size of the API's pages.
const TRANSFERS_PER_PAGE: usize = 100;
const SECOND_FACTOR_TOO_OLD: &str = "API-0062";

pub(super) fn path_of(id: &str) -> String {
    format!("{}/{}", inbox::PATH, encode(id))
}

pub(super) fn status(v: &Visitor, proposal: &StoredProposal) -> Html {
    let tone = match proposal.status {
        ProposalStatus::Pending => Tone::Warn,
        ProposalStatus::Approved => Tone::Good,
        ProposalStatus::Rejected => Tone::Bad,
        _ => Tone::Neutral,
    };
    ui::badge(tone, &label(v, "proposal-status", proposal.status.name()))
}

pub(super) fn totals(v: &Visitor, directory: &Directory, proposal: &StoredProposal) -> Html {
    html! { @for total in &proposal.totals { p { (directory.money(v, total.ledger, total.amount)) } } }
}

pub(super) fn changed_accounts(proposal: &StoredProposal) -> Vec<Decimal> {
    proposal
        .changes
        .iter()
        .flat_map(|it| readable::accounts_in(&it.item))
        .collect()
}

/// A text about the changed `item`. Policies and other text that people wrote are shown verbatim.
pub(super) fn change_text(
    v: &Visitor,
    directory: &Directory,
    proposal: &StoredProposal,
    item: &str,
    text: &str,
) -> String {
    match proposal.kind.as_str() {
        "controls" if item != "payment mapping" => {
            readable::text(v, directory, text, readable::ledger_in(item))
        }
        _ => text.to_owned(),
    }
}

pub(super) async fn show(v: Visitor, Path(id): Path<String>, query: Params) -> PageResult {
    page(&v, &id, &query, html! {}).await
}

pub(super) async fn approve(v: Visitor, Path(id): Path<String>, form: Params) -> PageResult {
    let hash = form.get("hash").into();
    decide(
        v,
        &id,
        "approval",
        request_body(&ApproveProposal { hash })?,
        &form,
    )
    .await
}

pub(super) async fn reject(v: Visitor, Path(id): Path<String>, form: Params) -> PageResult {
    let reason = form.get("reason").into();
    decide(
        v,
        &id,
        "rejection",
        request_body(&RejectProposal { reason })?,
        &form,
    )
    .await
}

async fn decide(mut v: Visitor, id: &str, decision: &str, body: Value, form: &Params) -> PageResult {
    v.location = path_of(id);
    let problem = match v
        .post(&format!("/v1/proposals/{}/{decision}", encode(id)), &body)
        .await
    {
        Ok(_) => return Ok(redirect(&v.location)),
        Err(problem) if problem.status == StatusCode::UNAUTHORIZED => return Err(problem),
        Err(problem) => problem,
    };
    let notice = match problem.code() {
        SECOND_FACTOR_TOO_OLD => log_in_again(&v),
        _ => ui::problem_notice(&v, &problem),
    };
    Ok((problem.status, page(&v, id, form, notice).await?).into_response())
}

/// The login page sends a logged-in user straight back, so the session must end first.
fn log_in_again(v: &Visitor) -> Html {
    let fields = html! {
        p { strong { (t!(v, "problem-API-0062")) } }
        (ui::hidden("next", &v.location))
        p.actions { button { (t!(v, "proposal-log-in-again")) } }
    };
    ui::notice(Tone::Bad, ui::form(v, "/console/logout", fields))
}

async fn page(v: &Visitor, id: &str, form: &Params, notice: Html) -> PageResult {
    let offset = form.get("offset");
    let proposal: StoredProposal = v
        .get_as(&url(
            &format!("/v1/proposals/{}", encode(id)),
            &[("offset", offset)],
        ))
        .await?;
    let accounts: Vec<_> = proposal
        .transfers
        .iter()
        .flat_map(|it| [it.debit_account_id, it.credit_account_id])
        .chain(changed_accounts(&proposal))
        .collect();
    let directory = Directory::load(v, &accounts).await?;
    let checklist = match proposal
        .cutoff
        .filter(|_| proposal.status == ProposalStatus::Pending)
    {
        Some(cutoff) => Box::pin(crate::compliance::close_checklist::for_cutoff(v, cutoff.0)).await,
        None => html! {},
    };
    let content = html! {
        (notice)
        (outcome(v, &proposal))
        (ui::card_with(&t!(v, "money-details"), status(v, &proposal), facts(v, &directory, &proposal)))
        @if !proposal.changes.is_empty() {
            (ui::card(&t!(v, "proposal-changes"), html! {
                @for change in &proposal.changes {
                    @let shown = |text: &str| change_text(v, &directory, &proposal, &change.item, text);
                    h3 lang="en" { bdi { (shown(&change.item)) } }
                    (diff::render(&shown(&change.before), &shown(&change.after)))
                }
            }))
        }
        (checklist)
        @if proposal.transfer_count > 0 { (transfers(v, &directory, &proposal, offset.parse().unwrap_or(0))) }
        @if proposal.status == ProposalStatus::Pending { div.narrow { (decision(v, &proposal, form)) } }
    };
    Ok(v.page(&t!(v, "proposal-title", id = proposal.id.to_string()), content))
}

/// What the reader must know or do, beyond the status.
fn outcome(v: &Visitor, proposal: &StoredProposal) -> Html {
    html! {
        @if proposal.hash.is_none() { (ui::notice(Tone::Neutral, t!(v, "proposal-hidden"))) }
        @if proposal.kind == "payment_file" && matches!(proposal.status, ProposalStatus::Pending | ProposalStatus::Approved) {
            (ui::notice(Tone::Neutral, t!(v, "proposal-upload-again")))
        }
        @if proposal.awaits_repeat == Some(true) { (ui::notice(Tone::Warn, t!(v, "proposal-awaits-repeat"))) }
        @if proposal.awaits_booking == Some(true) { (ui::notice(Tone::Warn, t!(v, "proposal-awaits-booking"))) }
        @if !proposal.refused.is_empty() {
            (ui::notice(Tone::Warn, html! {
                p { strong { (t!(v, "proposal-refused")) } }
                @for (result, count) in &proposal.refused { p { (v.count(count)) " × " (refusal(v.language, result)) } }
                @for control in &proposal.refused_by { p { strong { (refusal(v.language, control)) } } }
            }))
        }
        @if let Some(part) = proposal.key_part.as_deref() {
            (ui::notice(Tone::Warn, html! { p { (t!(v, "proposal-key-part")) } pre.secret { (part) } }))
        }
    }
}

fn facts(v: &Visitor, directory: &Directory, proposal: &StoredProposal) -> Html {
    let hash = |hash: &Option<String>| html! { @if let Some(hash) = hash { span.id { (hash) } } };
    let can_expire = proposal.status == ProposalStatus::Pending
        || (proposal.status == ProposalStatus::Approved && proposal.kind == "payment_file");
    ui::facts(&[
        (
            t!(v, "proposal-content"),
            html! { (label(v, "proposal-kind", &proposal.kind)) },
        ),
        (t!(v, "proposal-totals"), totals(v, directory, proposal)),
        (
            t!(v, "proposal-reason"),
            html! { (label(v, "proposal-reason", &proposal.reason)) },
        ),
        (t!(v, "proposal-maker"), html! { bdi { (proposal.maker) } }),
        (t!(v, "security-created"), v.time(proposal.created)),
        (
            t!(v, "security-expires"),
            html! { @if can_expire { (v.time(proposal.expires)) } },
        ),
        (
            t!(v, "proposal-decided-by"),
            ui::user_text(proposal.decided_by.as_deref()),
        ),
        (
            t!(v, "proposal-decided"),
            proposal.decided.map(|time| v.time(time)).unwrap_or_default(),
        ),
        (t!(v, "controls-note"), ui::user_text(proposal.note.as_deref())),
        (t!(v, "proposal-file-hash"), hash(&proposal.file_sha256)),
        (t!(v, "proposal-hash"), hash(&proposal.hash)),
    ])
}

fn transfers(v: &Visitor, directory: &Directory, proposal: &StoredProposal, offset: usize) -> Html {
    let (title, shown) = (t!(v, "transfers"), &proposal.transfers);
    let head = html! {
        th { (t!(v, "transfer-from")) }
        th { (t!(v, "transfer-to")) }
        th.number { (t!(v, "proposal-amount")) }
        th { (t!(v, "money-details")) }
    };
    let rows = html! {
        @for transfer in shown {
            tr {
                td { (directory.link_with_number(v, transfer.debit_account_id)) }
                td { (directory.link_with_number(v, transfer.credit_account_id)) }
                td.number { (directory.money(v, transfer.ledger, transfer.amount)) }
                td.proposed {
                    @for (label, amount) in [(t!(v, "hold-added"), transfer.added_amount), (t!(v, "hold-new-total"), transfer.new_total)] {
                        @if let Some(amount) = amount { p { strong { (label) ": " (directory.money(v, transfer.ledger, amount)) } } }
                    }
                    (transfer_details(v, transfer))
                }
            }
        }
    };
    let (path, total) = (path_of(&proposal.id.to_string()), proposal.transfer_count);
    let end = offset.saturating_add(shown.len());
    let has_more = shown.len() == TRANSFERS_PER_PAGE && end < total as usize;
    let next = has_more.then(|| url(&path, &[("offset", &end.to_string())]));
    let extent = t!(
        v,
        "files-shown",
        shown = v.count(shown.len()),
        total = v.count(total)
    );
    let body = html! {
        (ui::table(&title, head, rows))
        (ui::pagination(v, (offset > 0).then_some(&path), next.as_deref()))
    };
    ui::card_with(&title, html! { span.muted { (extent) } }, body)
}

/// Everything else that an approval covers. None of it is collapsed, because metadata can name the real payee.
fn transfer_details(v: &Visitor, transfer: &ProposedTransfer) -> Html {
    html! {
        p.muted { (t!(v, "money-id")) " " span.id { (transfer.id) } ", " (t!(v, "money-code")) " " (transfer.code) }
        @if let Some(id) = transfer.refund_of { p { (t!(v, "refund-of")) " " a.id href={ "/console/transfers/" (id) } { (id) } } }
        @if !transfer.flags.is_empty() { p { code { (transfer.flags.join(", ")) } } }
        @if let Some(id) = transfer.pending_id {
            p { (t!(v, "hold")) " " a.id href={ "/console/transfers/" (id) } { (id) } }
        }
        @if let Some(time) = transfer.accounting_time { p { (t!(v, "financial-date-stated")) ": " (v.date(time.0.into())) } }
        @if transfer.closing_entry { p { strong { (t!(v, "financial-closing-mark")) } } }
        @if let Some(time) = transfer.timestamp { p { (v.time(time)) } }
        @if let Some(reference) = &transfer.reference { p { (t!(v, "files-reference")) ": " (reference) } }
        @if let Some(metadata) = transfer.metadata.as_deref() { pre { (metadata) } }
    }
}

fn decision(v: &Visitor, proposal: &StoredProposal, form: &Params) -> Html {
    let (path, is_own) = (
        path_of(&proposal.id.to_string()),
        v.name() == Some(proposal.maker.as_str()),
    );
    let approval = html! {
        (ui::hidden("hash", proposal.hash.as_deref().unwrap_or_default()))
        p { (t!(v, "proposal-approve-hint")) }
        p.actions { button.primary { (t!(v, "proposal-approve")) } }
    };
    let rejection = html! {
        (Field::new("reason", t!(v, "proposal-rejection-reason"), form.get("reason")).hint(t!(v, "controls-note-hint")).required())
        p.actions { button.danger { (t!(v, if is_own { "proposal-withdraw" } else { "proposal-reject" })) } }
    };
    let body = html! {
        @if let Some(obstacle) = proposal.obstacle.as_deref() {
            (ui::notice(Tone::Neutral, html! {
                p { strong { (t!(v, "proposal-obstacle")) } }
                @if is_own { p { (t!(v, "proposal-own")) } } @else { p lang="en" { (obstacle) } }
            }))
        } @else {
            (ui::form(v, &format!("{path}/approve"), approval))
        }
        @if is_own || v.can("approveProposal") { (ui::form(v, &format!("{path}/reject"), rejection)) }
    };
    ui::card(&t!(v, "proposal-decision"), body)
}
