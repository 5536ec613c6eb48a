//! The work that waits for the visitor's roles. It is not polled, because each read leaves an audit record.

use crate::json::Json as _;
use crate::operations::promptly;
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::approvals::ProposalList;
use api_types::cases::CaseList;
use api_types::compliance::cases::ComplianceCaseList;
use api_types::compliance::reconciliation::ReconciliationList;
use api_types::compliance::report::{Report, Status};
use futures::future::join_all;
use maud::{Html, html};

/// Longer queues are shown as "99+".
const COUNT_MAX: usize = 99;

#[derive(Clone, Copy)]
enum Kind {
    Proposals,
    ComplianceCases,
    SecurityCases,
    Reconciliation,
    OverdueErasures,
    FailingControls,
}

struct Queue {
    kind: Kind,
    label: &'static str,
    href: &'static str,
    /// The queue is shown to those who may call this.
    operation: &'static str,
}

#[rustfmt::skip]
static QUEUES: [Queue; 6] = [
    Queue { kind: Kind::Proposals, label: "work-proposals", href: "/console/approvals", operation: "listProposals" },
    Queue { kind: Kind::ComplianceCases, label: "work-compliance-cases", href: "/console/compliance-cases", operation: "listComplianceCases" },
    Queue { kind: Kind::SecurityCases, label: "work-security-cases", href: "/console/cases", operation: "listCases" },
    Queue { kind: Kind::Reconciliation, label: "work-breaks", href: "/console/reconciliation", operation: "reconcileStatements" },
    Queue { kind: Kind::OverdueErasures, label: "work-erasures", href: "/console/data-requests", operation: "listErasures" },
    Queue { kind: Kind::FailingControls, label: "work-controls", href: "/console/controls-report", operation: "getControlsReport" },
];

async fn count(v: &Visitor, kind: Kind) -> Result<usize, Problem> {
    Ok(match kind {
        Kind::Proposals => {
            let list: ProposalList = v.get_as("/v1/proposals?pending=true").await?;
            list.proposals.len()
        }
        Kind::ComplianceCases => {
            let path = format!("/v1/compliance/cases?open=true&limit={}", COUNT_MAX + 1);
            v.get_as::<ComplianceCaseList>(&path).await?.cases.len()
        }
        Kind::SecurityCases => v.get_as::<CaseList>("/v1/cases?open=true").await?.cases.len(),
        Kind::Reconciliation => {
            let list: ReconciliationList = v.get_as("/v1/reconciliations").await?;
            let differences = list.reconciliations.into_iter().map(|account| {
                let is_unexplained = account.balance.is_some_and(|it| it.unexplained_difference != 0);
                account.summary.open_breaks + usize::from(is_unexplained)
            });
            differences.sum::<usize>()
        }
        Kind::OverdueErasures => v.get("/v1/privacy").await?.number("overdue_erasures") as usize,
        Kind::FailingControls => {
            let report: Report = v.get_as("/v1/compliance/report").await?;
            report
                .controls
                .iter()
                .filter(|it| it.status == Status::Fail)
                .count()
        }
    })
}

/// `None` if nothing waits for the visitor. A queue that cannot be read is never taken for empty.
async fn row(v: &Visitor, queue: &Queue) -> Option<Html> {
    if !v.can(queue.operation) {
        return None;
    }
    let badge = match promptly(count(v, queue.kind)).await {
        Ok(0) => return None,
        Ok(waiting) if waiting > COUNT_MAX => ui::badge(Tone::Warn, &format!("{COUNT_MAX}+")),
        Ok(waiting) => ui::badge(Tone::Warn, &v.count(waiting)),
        Err(problem) if problem.is_forbidden() => return None,
        Err(_) => ui::badge(Tone::Neutral, &t!(v, "work-unknown")),
    };
    Some(html! { li { (badge) a href=(queue.href) { (t!(v, queue.label)) } } })
}

pub(super) async fn panel(v: &Visitor) -> Html {
    let reads: Vec<_> = QUEUES.iter().map(|queue| row(v, queue)).collect();
    let rows = join_all(reads).await;
    let shortcuts = html! {
        div.actions {
            @if v.can("createTransfers") { a.button href="/console/transfers/new" { (t!(v, "new-transfer")) } }
            @if v.can("createAccounts") { a.button href="/console/accounts/new" { (t!(v, "open-account")) } }
        }
    };
    let body = html! {
        @if rows.iter().all(Option::is_none) { p.muted { (t!(v, "work-none")) } } @else {
            ul.findings id="work" { @for item in rows.iter().flatten() { (item) } }
        }
    };
    ui::card_with(&t!(v, "work"), shortcuts, body)
}
