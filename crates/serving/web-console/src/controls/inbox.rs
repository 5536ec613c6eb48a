//! The lists of proposals, and the approval rules in force.

use super::{label, proposal};
use crate::layout::PageResult;
use crate::money::directory::{Directory, ledger_name};
use crate::params::Params;
use crate::security::paginate;
use crate::setup::without_threshold;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::approvals::{ApprovalRulesInForce, ProposalList, ProposalStatus, StoredProposal};
use maud::{Html, html};

pub(super) const PATH: &str = "/console/approvals";

pub(super) async fn list(v: Visitor, query: Params) -> PageResult {
    let list: ProposalList = v.get_as("/v1/proposals").await?;
    let accounts: Vec<_> = list
        .proposals
        .iter()
        .flat_map(proposal::changed_accounts)
        .collect();
    let directory = Directory::load(&v, &accounts).await?;
    let rules = match v.can("getApprovalRules") {
        true => Some(v.get_as("/v1/approval-rules").await),
        false => None,
    };
    let proposals = list.proposals.iter();
    let (pending, finished): (Vec<_>, Vec<_>) =
        proposals.partition(|it| it.status == ProposalStatus::Pending);
    let card = |parameter: &str, all: &[&StoredProposal]| {
        let title = t!(v, &format!("approvals-{parameter}"));
        let (shown, pagination) = paginate(&v, PATH, parameter, &query, all);
        ui::card(
            &title,
            html! { (table(&v, &directory, &title, shown)) (pagination) },
        )
    };
    let content = html! {
        (card("pending", &pending))
        @match rules {
            Some(Ok(rules)) => { (rules_card(&v, &directory, &rules)) }
            Some(Err(problem)) => { (ui::card(&t!(v, "approvals-rules"), ui::failed(&v, &problem))) }
            None => {}
        }
        @if !finished.is_empty() { (card("finished", &finished)) }
    };
    Ok(v.page(&t!(v, "approvals"), content))
}

fn table(v: &Visitor, directory: &Directory, title: &str, proposals: &[&StoredProposal]) -> Html {
    if proposals.is_empty() {
        return ui::empty(&t!(v, "approvals-none"), html! {});
    }
    let head = html! {
        th { (t!(v, "proposal")) }
        th { (t!(v, "proposal-content")) }
        th.secondary { (t!(v, "proposal-maker")) }
        th.secondary { (t!(v, "security-created")) }
        th.number { (t!(v, "security-state")) }
    };
    let rows = html! {
        @for item in proposals {
            tr {
                td { a href=(proposal::path_of(&item.id.to_string())) { (t!(v, "proposal-number", id = item.id.to_string())) } }
                td {
                    (label(v, "proposal-kind", &item.kind))
                    (proposal::totals(v, directory, item))
                    @for change in &item.changes { p.muted lang="en" { bdi { (proposal::change_text(v, directory, item, &change.item, &change.item)) } } }
                }
                td.secondary { bdi { (item.maker) } }
                td.secondary { (v.time(item.created)) }
                td.number { (proposal::status(v, item)) }
            }
        }
    };
    ui::table(title, head, rows)
}

fn rules_card(v: &Visitor, directory: &Directory, rules: &ApprovalRulesInForce) -> Html {
    let title = t!(v, "approvals-rules");
    let head = html! {
        th { (t!(v, "approvals-ledger")) }
        th.number { (t!(v, "approvals-amount-max")) }
        th.number { (t!(v, "approvals-daily-total-max")) }
        th { (t!(v, "approvals-exempt")) }
    };
    let rows = html! {
        @for rule in &rules.rules {
            tr {
                td { (directory.currency(v, rule.ledger)) }
                @for limit in [rule.amount_max, rule.daily_total_max] {
                    td.number { @if let Some(amount) = limit { (directory.money(v, rule.ledger, amount)) } @else if rule.unlimited { (t!(v, "approvals-unlimited")) } @else { "—" } }
                }
                td { bdi { (rule.exempt.join(", ")) } }
            }
        }
    };
    let approvers: Vec<&str> = rules.approvers.iter().map(String::as_str).collect();
    let is_enabled = rules.enabled;
    let (unconfirmed, closed): (Vec<_>, Vec<_>) = without_threshold(rules, directory)
        .into_iter()
        .partition(|it| rules.unconfirmed_ledgers.contains(&it.ledger));
    let names = |ledgers: Vec<_>| Vec::from_iter(ledgers.into_iter().map(ledger_name)).join(", ");
    let body = html! {
        @if !unconfirmed.is_empty() {
            (ui::notice(Tone::Warn, t!(v, "approvals-no-threshold", currencies = names(unconfirmed))))
        }
        @if is_enabled && !closed.is_empty() {
            (ui::notice(Tone::Warn, t!(v, "approvals-no-rule", currencies = names(closed))))
        }
        p { (t!(v, if is_enabled { "approvals-on-hint" } else { "approvals-off-hint" })) }
        @if !ui::is_empty(&rows) { (ui::table(&title, head, rows)) }
        (ui::facts(&[(t!(v, "approvals-approvers"), html! { (approvers.join(", ")) })]))
    };
    let badge = match is_enabled {
        true => ui::badge(Tone::Good, &t!(v, "controls-on")),
        false => ui::badge(Tone::Neutral, &t!(v, "controls-off")),
    };
    ui::card_with(&title, badge, body)
}
