//! Reads the figures of a balance sheet, an income statement or a trial balance, for its own period and the one before.

use super::fiscal::{self, Source, Statement};
use super::sections;
use super::settings::rate_view;
use super::translation::Rate;
use access_state::PROBE_LEDGER;
use api::error::ApiError;
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::reports::{ExchangeRate, FinancialReport, PriorPeriod, ReportKind, ReportSection};
use api_types::values::{SignedDecimal, Uint64};
use compliance_jobs::{AccountingCalendar, CodeTotals};
use gateway::{LedgerFigures, Movement, ReportScope};
use jiff::ToSpan;
use ledger::{LedgerDescription, LedgerId, TimestampNs};
use std::collections::BTreeMap;
use tokio::sync::Mutex;

/// The times after one, and up to another.
#[derive(Clone, Copy)]
pub(super) struct Span {
    pub after: TimestampNs,
    pub to: TimestampNs,
}

/// The figures of one span.
#[derive(Default)]
struct Column {
    sections: Vec<ReportSection>,
    result: Option<SignedDecimal>,
    is_restricted: bool,
    rates: Vec<ExchangeRate>,
}

/// What the columns of one report share.
pub(super) struct Columns<'a> {
    state: &'a ApiState,
    call: &'a Call,
    calendar: &'a AccountingCalendar,
    kind: ReportKind,
    is_fiscal: bool,
    is_consolidated: bool,
    /// What was read for the first column, by ledger. The prior period ends where that one begins.
    known_totals: Mutex<BTreeMap<LedgerId, BTreeMap<TimestampNs, CodeTotals>>>,
    pub ledgers: Vec<LedgerDescription>,
    pub currency: String,
    pub scale: u8,
}

impl<'a> Columns<'a> {
    pub async fn new(
        state: &'a ApiState,
        call: &'a Call,
        calendar: &'a AccountingCalendar,
        kind: ReportKind,
        scope: &ReportScope,
        is_fiscal: bool,
    ) -> Result<Self, ApiError> {
        let (gateway, request) = (&state.gateway, call.auth_request());
        let is_consolidated = scope.ledger == LedgerId(0);
        let (ledgers, currency, scale) = if is_consolidated {
            gateway.require_all_books(request)?;
            let settings = calendar.compliance().accounting_at(scope.to.0);
            let currency = settings.reporting_currency.clone().ok_or_else(|| {
                ApiError::ComplianceRefused(
                    "this period has no reporting currency; see `shanraq report settings`".to_owned(),
                )
            })?;
            let mut ledgers = gateway.reads.ledgers(request).await?.into_inner();
            // A ledger without a description may get a currency later, so it is refused instead of left out.
            ledgers.retain(|it| it.ledger != PROBE_LEDGER && (!it.currency.is_empty() || it.name.is_empty()));
            // The standard comes first, so that no later ledger can change a closed period's decimals.
            let standard = payments::iso_currency(&currency).map(|it| it.minor_units);
            let own = ledgers
                .iter()
                .find(|it| it.currency == currency)
                .map(|it| it.scale);
            (ledgers, currency, standard.or(own).unwrap_or(2))
        } else {
            let description = gateway.reads.report_ledger(request, scope.ledger).await?;
            let (currency, scale) = (description.currency.clone(), description.scale);
            (
                vec![LedgerDescription {
                    ledger: scope.ledger,
                    ..description
                }],
                currency,
                scale,
            )
        };
        Ok(Self {
            state,
            call,
            calendar,
            kind,
            is_fiscal,
            is_consolidated,
            known_totals: Mutex::default(),
            ledgers,
            currency,
            scale,
        })
    }

    pub async fn fill(
        &self,
        report: &mut FinancialReport,
        span: Span,
        has_prior: bool,
    ) -> Result<(), ApiError> {
        let column = self.read(span).await?;
        (report.sections, report.result) = (column.sections, column.result);
        (report.restricted, report.rates) = (column.is_restricted, column.rates);
        let Some(prior) = self.prior(span).filter(|it| has_prior && it.to.0 > 0) else {
            return Ok(());
        };
        for ledger in &self.ledgers {
            let (gateway, request) = (&self.state.gateway, self.call.auth_request());
            report.differs_from_seal |= gateway
                .reads
                .differs_from_seal(request, ledger.ledger, prior.to)
                .await?;
        }
        report.closed &= !report.differs_from_seal;
        let time_zone = crate::compliance::time_zone::name_at(self.state, self.calendar, prior.to)?;
        report.prior = match self.read(prior).await {
            // A rate is missing.
            Err(ApiError::ComplianceRefused(_)) => None,
            column => column.map(|it| {
                Some(PriorPeriod {
                    from: Uint64(prior.after.0 + 1),
                    to: Uint64(prior.to.0),
                    time_zone,
                    sections: it.sections,
                    result: it.result,
                })
            })?,
        };
        Ok(())
    }

    /// A period that starts with a month is compared with whole months.
    fn prior(&self, Span { after, to }: Span) -> Option<Span> {
        if self.kind == ReportKind::BalanceSheet {
            return Some(Span {
                after,
                to: self.calendar.before_fiscal_year(to, to),
            });
        }
        let [first, last] = [TimestampNs(after.0 + 1), to].map(|it| self.calendar.day_at(it));
        let months = 12 * i32::from(last.year() - first.year()) + i32::from(last.month() - first.month());
        let length = match first.day() {
            1 => (months + 1).months(),
            _ => ((last - first).get_days() + 1).days(),
        };
        Some(Span {
            after: self.calendar.before(first.checked_sub(length).ok()?).min(after),
            to: after,
        })
    }

    async fn figures(&self, ledger: LedgerId, mut cuts: Vec<TimestampNs>) -> Result<LedgerFigures, ApiError> {
        let mut known_totals = self.known_totals.lock().await;
        let known = known_totals.entry(ledger).or_default();
        cuts.retain(|it| !known.contains_key(it));
        let figures = self
            .state
            .gateway
            .reads
            .ledger_figures(self.call.auth_request(), ledger, cuts);
        let mut figures = figures.await?.into_inner();
        known.append(&mut figures.totals);
        figures.totals.clone_from(known);
        figures
            .totals
            .values()
            .flat_map(BTreeMap::values)
            .try_for_each(sections::require_addable)?;
        Ok(figures)
    }

    async fn read(&self, span: Span) -> Result<Column, ApiError> {
        let mut column = Column::default();
        let is_fiscal_statement = self.is_fiscal && self.kind.is_statement();
        let lines = match is_fiscal_statement {
            true => self.statement(span, &mut column).await?.into_lines(),
            false => self.movements(span, &mut column).await?,
        };
        let chart = self.calendar.compliance().report_chart(span.to.0);
        (column.sections, column.result) = sections::group(self.kind, chart, &lines, column.is_restricted);
        if is_fiscal_statement {
            sections::remove_earnings(&mut column.sections);
        }
        Ok(column)
    }

    async fn movements(&self, span: Span, column: &mut Column) -> Result<Vec<sections::Line>, ApiError> {
        let before_year = self.is_fiscal.then(|| {
            self.calendar
                .before_fiscal_year(TimestampNs(span.after.0 + 1), span.to)
        });
        let cuts = [span.after, span.to].into_iter().chain(before_year).collect();
        let figures = self.figures(self.ledgers[0].ledger, cuts).await?;
        column.is_restricted = figures.is_restricted;
        let movements = figures.totals[&span.to].iter().map(|(&code, &closing)| Movement {
            code,
            opening: figures.totals[&span.after]
                .get(&code)
                .copied()
                .unwrap_or_default(),
            closing,
            ..Movement::default()
        });
        let chart = self.calendar.compliance().report_chart(span.to.0);
        let mut lines = sections::classify(self.kind, chart, &Vec::from_iter(movements))?;
        if let Some(before_year) = before_year {
            fiscal::carry_forward(&mut lines, chart, &figures.totals[&before_year]);
        }
        Ok(lines)
    }

    async fn statement(&self, span: Span, column: &mut Column) -> Result<Statement, ApiError> {
        let is_balance_sheet = self.kind == ReportKind::BalanceSheet;
        let start = match is_balance_sheet {
            true => self.calendar.before_fiscal_year(span.to, span.to),
            false => span.after,
        };
        let mut statement = Statement::default();
        for ledger in &self.ledgers {
            let rates = self.rates(ledger, span);
            let cuts = [span.after, start, span.to]
                .into_iter()
                .chain(rates.keys().copied());
            let figures = self.figures(ledger.ledger, cuts.collect()).await?;
            column.is_restricted |= figures.is_restricted;
            if figures.totals[&span.to].is_empty() {
                continue;
            }
            if self.is_translated(ledger) && ledger.currency.is_empty() {
                return Err(ApiError::ComplianceRefused(format!(
                    "ledger {} has entries but no description; see `shanraq ledger describe`",
                    ledger.ledger.0
                )));
            }
            if self.is_translated(ledger) {
                let day = self.calendar.day_at(span.to).to_string();
                let last = self
                    .calendar
                    .compliance()
                    .rate_on(&self.currency, &ledger.currency, &day);
                let missing = || {
                    format!(
                        "{} has no rate into {} on or before {day}; see `shanraq report rates`",
                        ledger.currency, self.currency
                    )
                };
                column.rates.push(rate_view(
                    &last.ok_or_else(|| ApiError::ComplianceRefused(missing()))?,
                ));
            }
            let source = Source {
                chart: self.calendar.compliance().report_chart(span.to.0),
                figures: &figures,
                rates: &rates,
            };
            match is_balance_sheet {
                true => statement.add_balances(
                    &source,
                    Span {
                        after: start,
                        to: span.to,
                    },
                )?,
                false => statement.add_income(&source, span)?,
            }
        }
        if self.is_consolidated && is_balance_sheet {
            statement.add_translation_difference();
        }
        Ok(statement)
    }

    fn is_translated(&self, ledger: &LedgerDescription) -> bool {
        ledger.currency != self.currency
    }

    /// The rates at the end of the span, and at the end of each sealed period in it, as far as they are known.
    fn rates(&self, ledger: &LedgerDescription, span: Span) -> BTreeMap<TimestampNs, Rate> {
        if !self.is_translated(ledger) {
            return BTreeMap::from([(span.to, Rate::ONE.between(ledger.scale, self.scale))]);
        }
        let compliance = self.calendar.compliance();
        let sealed = compliance
            .periods_from(span.after.0 + 1)
            .filter(|(_, it)| it.days.is_some());
        let ends = sealed
            .map(|(cutoff, _)| TimestampNs(cutoff - 1))
            .take_while(|it| *it < span.to);
        let rate_at = |end: TimestampNs| {
            let stored = compliance.rate_on(
                &self.currency,
                &ledger.currency,
                &self.calendar.day_at(end).to_string(),
            )?;
            Some((end, Rate::parse(&stored.rate)?.between(ledger.scale, self.scale)))
        };
        ends.chain([span.to]).filter_map(rate_at).collect()
    }
}
