//! The fiscal presentation: earlier years are retained earnings, closing entries leave the result alone, and nothing is netted.
//!
//! Assets and liabilities are translated at the last rate. Equity, income and expenses keep the rate of the closed period in which
//! they arose, and what remains is the translation difference. This module does no I/O.

use super::columns::Span;
use super::sections::{ALL, Line, Sums, too_large, type_of};
use super::translation::Rate;
use api::error::ApiError;
use api_types::reports::{LineRole, UNCLASSIFIED};
use compliance_jobs::Posted;
use controls_state::compliance::default_codes::ReportChart;
use gateway::LedgerFigures;
use ledger::TimestampNs;
use std::collections::BTreeMap;

/// Debits minus credits, by account code.
type Balances = BTreeMap<u16, i128>;

fn net(totals: &Posted) -> i128 {
    totals.debits as i128 - totals.credits as i128
}

fn is_result(account_type: &str) -> bool {
    matches!(account_type, "income" | "expense")
}

/// One ledger's part of a report.
pub(super) struct Source<'a> {
    pub chart: ReportChart<'a>,
    /// It has the totals at every time in `rates`, and at the bounds that are asked for.
    pub figures: &'a LedgerFigures,
    /// Each applies up to its time. The last is at the report's end.
    pub rates: &'a BTreeMap<TimestampNs, Rate>,
}

impl Source<'_> {
    fn translate(&self, amount: i128, time: TimestampNs) -> Result<i128, ApiError> {
        let (_, rate) = self.rates.range(time..).next().ok_or(ApiError::Internal)?;
        rate.apply(amount).ok_or_else(too_large)
    }

    fn change(&self, Span { after, to }: Span, has_closing_entries: bool) -> Balances {
        let mut change = Balances::new();
        for (time, sign) in [(to, 1), (after, -1)] {
            for (code, totals) in &self.figures.totals[&time] {
                *change.entry(*code).or_default() += sign * net(totals);
            }
        }
        // The mark counts only between income, expenses and equity, so it cannot hide a payment.
        let may_close = |code: &u16| matches!(type_of(self.chart, *code), "income" | "expense" | "equity");
        let left_out = self.figures.closing_entries.iter().filter(|it| {
            !has_closing_entries
                && after < it.accounting_time
                && it.accounting_time <= to
                && it.codes.iter().all(may_close)
        });
        for entry in left_out {
            for (side, sign) in [(0, -1), (1, 1)]
                .into_iter()
                .filter(|(side, _)| entry.is_shown[*side])
            {
                *change.entry(entry.codes[side]).or_default() += sign * entry.amount as i128;
            }
        }
        change
    }

    /// The change of each code, with every part of the span at its own rate.
    fn translated_change(&self, span: Span, has_closing_entries: bool) -> Result<Balances, ApiError> {
        let inner = self
            .rates
            .keys()
            .copied()
            .filter(|it| span.after < *it && *it < span.to);
        let (mut total, mut after) = (Balances::new(), span.after);
        for to in inner.chain([span.to]) {
            for (code, amount) in self.change(Span { after, to }, has_closing_entries) {
                *total.entry(code).or_default() += self.translate(amount, to)?;
            }
            after = to;
        }
        Ok(total)
    }
}

/// The lines of a balance sheet or an income statement, added up over ledgers.
#[derive(Default)]
pub(super) struct Statement {
    /// Debits minus credits, by section, place among the section's kinds of line, and code.
    balances: BTreeMap<(String, usize, u16), i128>,
}

/// The kinds of line, in the order in which a section shows them.
const ROLES: [Option<LineRole>; 5] = [
    None,
    Some(LineRole::Opposite),
    Some(LineRole::RetainedEarnings),
    Some(LineRole::YearResult),
    Some(LineRole::TranslationDifference),
];

impl Statement {
    fn add(&mut self, section: &str, role: Option<LineRole>, code: u16, amount: i128) {
        let place = ROLES.iter().position(|it| *it == role).unwrap_or_default();
        let balance = self
            .balances
            .entry((section.to_owned(), place, code))
            .or_default();
        *balance = balance.saturating_add(amount);
    }

    pub fn add_income(&mut self, source: &Source<'_>, span: Span) -> Result<(), ApiError> {
        for (code, amount) in source.translated_change(span, false)? {
            self.add(type_of(source.chart, code), None, code, amount);
        }
        Ok(())
    }

    /// `year` is the part of the fiscal year up to the balance sheet's time.
    pub fn add_balances(&mut self, source: &Source<'_>, year: Span) -> Result<(), ApiError> {
        let chart = source.chart;
        for (&code, totals) in &source.figures.totals[&year.to] {
            let section = type_of(chart, code);
            let debit_side = totals.debit_balances as i128;
            let (opposite, other_section) = match section {
                "asset" => (net(totals) - debit_side, "liability"),
                "liability" => (debit_side, "asset"),
                UNCLASSIFIED => (0, UNCLASSIFIED),
                _ => continue,
            };
            self.add(
                section,
                None,
                code,
                source.translate(net(totals) - opposite, year.to)?,
            );
            let opposite = source.translate(opposite, year.to)?;
            match chart.entry(code).and_then(|it| it.opposite_code) {
                Some(line) => self.add(type_of(chart, line), None, line, opposite),
                None => self.add(other_section, Some(LineRole::Opposite), code, opposite),
            }
        }
        let earlier_years = Span {
            after: TimestampNs(0),
            to: year.after,
        };
        for (span, role) in [
            (earlier_years, LineRole::RetainedEarnings),
            (year, LineRole::YearResult),
        ] {
            for (code, amount) in source.translated_change(span, role == LineRole::RetainedEarnings)? {
                match type_of(chart, code) {
                    "equity" => self.add("equity", None, code, amount),
                    other if is_result(other) => self.add("equity", Some(role), 0, amount),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Every ledger balances in its own currency, so only the rates can leave a difference.
    pub fn add_translation_difference(&mut self) {
        let sum: i128 = self.balances.values().sum();
        self.add("equity", Some(LineRole::TranslationDifference), 0, -sum);
    }

    pub fn into_lines(self) -> Vec<Line> {
        let balances = self.balances.into_iter().filter(|(_, amount)| *amount != 0);
        let lines = balances.map(|((section, place, code), amount)| Line {
            section,
            code,
            role: ROLES[place],
            sums: Sums {
                opening: 0,
                debits: amount.max(0),
                credits: (-amount).max(0),
            },
            ..Line::default()
        });
        lines.collect()
    }
}

/// Moves the income and expenses of earlier years from the lines of a trial balance to a line of their own.
pub(super) fn carry_forward(
    lines: &mut Vec<Line>,
    chart: ReportChart<'_>,
    earlier_years: &BTreeMap<u16, Posted>,
) {
    let mut retained = Sums::default();
    for (&code, totals) in earlier_years
        .iter()
        .filter(|(code, _)| is_result(type_of(chart, **code)))
    {
        // A later closing entry may have left the code without a line.
        let index = lines
            .binary_search_by_key(&code, |it| it.code)
            .unwrap_or_else(|index| {
                lines.insert(
                    index,
                    Line {
                        section: ALL.to_owned(),
                        code,
                        ..Line::default()
                    },
                );
                index
            });
        lines[index].sums.opening -= net(totals);
        retained.opening += net(totals);
    }
    lines.push(Line {
        section: ALL.to_owned(),
        role: Some(LineRole::RetainedEarnings),
        sums: retained,
        ..Line::default()
    });
    lines.retain(|it| it.sums != Sums::default());
}
