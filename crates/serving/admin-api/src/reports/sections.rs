//! Groups movements into a report's sections, and adds them up.

use api::error::ApiError;
use api_types::reports::{LineRole, ReportAmounts, ReportKind, ReportLine, ReportSection, UNCLASSIFIED};
use api_types::values::{Decimal, SignedDecimal};
use compliance_jobs::Posted;
use controls_state::compliance::default_codes::ReportChart;
use gateway::Movement;
use ledger::{AccountId, SignedAmount};

/// With totals up to this, no sum over all account codes overflows.
pub(super) const TOTAL_MAX: u128 = 1 << 108;
const EARNINGS: &str = "earnings";
/// The only section of a report that does not group by account type.
pub(super) const ALL: &str = "all";

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Sums {
    pub opening: i128,
    pub debits: i128,
    pub credits: i128,
}

/// A line before it is grouped.
#[derive(Clone, Default)]
pub(super) struct Line {
    pub section: String,
    pub code: u16,
    pub role: Option<LineRole>,
    pub account: Option<AccountId>,
    /// Empty if the chart names it.
    pub name: String,
    pub sums: Sums,
}

pub(super) fn too_large() -> ApiError {
    ApiError::invalid_parameter("ledger", "has totals above 2^108, which reports cannot add up")
}

pub(super) fn require_addable(totals: &Posted) -> Result<(), ApiError> {
    match totals.debits.max(totals.credits) <= TOTAL_MAX {
        true => Ok(()),
        false => Err(too_large()),
    }
}

pub(super) fn type_of(chart: ReportChart<'_>, code: u16) -> &str {
    chart.entry(code).map_or(UNCLASSIFIED, |it| &it.account_type)
}

pub(super) fn signed(value: i128) -> SignedDecimal {
    SignedDecimal(SignedAmount {
        is_negative: value < 0,
        magnitude: value.unsigned_abs(),
    })
}

impl Sums {
    fn of(Movement { opening, closing, .. }: &Movement) -> Result<Self, ApiError> {
        require_addable(closing)?;
        Ok(Self {
            opening: opening.debits as i128 - opening.credits as i128,
            debits: closing.debits as i128 - opening.debits as i128,
            credits: closing.credits as i128 - opening.credits as i128,
        })
    }

    fn view(self, section: &str) -> ReportAmounts {
        let change = self.debits - self.credits;
        let is_credit_side = matches!(section, "liability" | "equity" | "earnings" | "income");
        ReportAmounts {
            opening: signed(self.opening),
            debits: signed(self.debits),
            credits: signed(self.credits),
            closing: signed(self.opening + change),
            amount: signed(if is_credit_side { -change } else { change }),
        }
    }
}

/// One line for each movement that is not zero.
pub(super) fn classify(
    kind: ReportKind,
    chart: ReportChart<'_>,
    movements: &[Movement],
) -> Result<Vec<Line>, ApiError> {
    let mut lines = Vec::new();
    for movement in movements {
        let section = match type_of(chart, movement.code) {
            _ if !kind.is_statement() => ALL,
            "income" | "expense" if kind == ReportKind::BalanceSheet => EARNINGS,
            account_type => account_type,
        };
        lines.push(Line {
            section: section.to_owned(),
            code: movement.code,
            role: None,
            account: movement.account,
            name: movement.name.clone(),
            sums: Sums::of(movement)?,
        });
    }
    lines.retain(|it| it.sums != Sums::default());
    Ok(lines)
}

/// Removes the section that a fiscal balance sheet replaces with derived lines.
pub(super) fn remove_earnings(sections: &mut Vec<ReportSection>) {
    sections.retain(|it| it.name != EARNINGS);
}

/// The report's sections and its result.
pub(super) fn group(
    kind: ReportKind,
    chart: ReportChart<'_>,
    lines: &[Line],
    is_restricted: bool,
) -> (Vec<ReportSection>, Option<SignedDecimal>) {
    let names: &[&str] = match kind {
        ReportKind::BalanceSheet => &["asset", "liability", "equity", EARNINGS, UNCLASSIFIED],
        ReportKind::IncomeStatement => &["income", "expense", UNCLASSIFIED],
        ReportKind::TrialBalance | ReportKind::Accounts | ReportKind::GeneralLedger => &[ALL],
    };
    let has_totals = !is_restricted && (kind.is_statement() || kind == ReportKind::TrialBalance);
    let mut result = (has_totals && kind.is_statement()).then_some(0_i128);
    let mut sections = Vec::new();
    for &name in names {
        let (mut shown, mut total) = (Vec::new(), Sums::default());
        for line in lines.iter().filter(|it| it.section == name) {
            total.opening += line.sums.opening;
            total.debits += line.sums.debits;
            total.credits += line.sums.credits;
            let entry = chart.entry(line.code).filter(|_| line.name.is_empty());
            shown.push(ReportLine {
                code: line.code.into(),
                role: line.role,
                account_id: line.account.map(|id| Decimal(id.0)),
                name: entry.map_or(&line.name, |it| &it.name).clone(),
                amounts: line.sums.view(name),
            });
        }
        match name {
            UNCLASSIFIED if shown.is_empty() => continue,
            UNCLASSIFIED => result = None,
            "asset" => {}
            _ => result = result.map(|sum| sum + total.credits - total.debits),
        }
        sections.push(ReportSection {
            name: name.to_owned(),
            lines: shown,
            total: has_totals.then(|| total.view(name)),
        });
    }
    (sections, result.map(signed))
}
