//! Lays a financial report out as rows, for the console, the command line and spreadsheets. This crate computes no figure.
//!
//! # File map
//!
//! - Financial reports: this file. Previewed files: `files.rs`. Labels: `labels.ftl`.

pub mod files;

use api_types::reports::{
    FinancialReport, LineRole, ReportAmounts, ReportEntry, ReportKind, ReportLine, ReportParty,
    ReportSection, UNCLASSIFIED,
};
use api_types::values::{Decimal, SignedDecimal, Uint64};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use table_export::{Cell, TableWriter, TooLarge};

/// The English labels, as Fluent messages without arguments.
pub const LABELS: &str = include_str!("labels.ftl");

/// The English label with a key.
pub fn english(key: &str) -> String {
    let label = LABELS
        .lines()
        .find_map(|line| line.strip_prefix(key)?.strip_prefix(" = "));
    label.unwrap_or(key).to_owned()
}

/// What a row shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowKind {
    /// One line of text above the table.
    Note,
    /// The column names, which start a table.
    Header,
    /// A section's name or a total.
    Summary,
    /// A line that leads nowhere, such as retained earnings.
    Derived,
    Code(u32),
    Account(Decimal),
    Transfer(Decimal),
    Transaction(Decimal),
}

pub struct Row {
    pub kind: RowKind,
    pub cells: Vec<Cell>,
}

impl Row {
    pub fn note(text: String) -> Self {
        Self {
            kind: RowKind::Note,
            cells: vec![Cell::Text(text)],
        }
    }

    pub fn write_to(&self, writer: &mut TableWriter) -> Result<(), TooLarge> {
        match self.kind {
            RowKind::Header | RowKind::Summary => writer.bold_row(&self.cells),
            _ => writer.row(&self.cells),
        }
    }
}

/// In characters.
pub fn column_widths(kind: ReportKind) -> &'static [u8] {
    match kind {
        ReportKind::GeneralLedger => &[16, 36, 36, 36, 20, 20, 42, 42, 42, 20, 20, 16, 16],
        _ => &[8, 42, 20, 20, 20, 20, 42],
    }
}

/// One page of a report.
pub struct Layout<'a> {
    pub kind: ReportKind,
    pub report: &'a FinancialReport,
    /// Translates a key of [`LABELS`].
    pub translate: &'a dyn Fn(&str) -> String,
    /// Whether to add the columns of ids, which are too wide for a screen.
    pub has_ids: bool,
    /// Whether a general ledger is that of one account.
    pub has_balance: bool,
}

impl Layout<'_> {
    /// The notes and column names that start a document, followed by [`Self::further_rows`].
    pub fn first_rows(&self) -> Vec<Row> {
        let report = self.report;
        let title = match report.ledger {
            0 => format!(
                "{}, {}, {}",
                self.label(self.kind.name()),
                self.label("consolidated"),
                report.currency
            ),
            ledger => format!(
                "{}, {} {ledger} {}",
                self.label(self.kind.name()),
                self.label("ledger"),
                report.currency
            ),
        };
        // A reader that ignores the byte order mark also ignores the first cell's quotes, so the name does not go there.
        let mut rows = vec![Row::note(title)];
        rows.extend(report.bank_name.clone().map(Row::note));
        rows.push(Row::note(format!(
            "{} ({})",
            span(report.from, report.to, &report.time_zone, "%F %R"),
            report.time_zone
        )));
        rows.push(Row::note(self.label(
            match (report.differs_from_seal, report.closed) {
                (true, _) => "differs",
                (false, true) => "closed",
                (false, false) => "open",
            },
        )));
        for it in &report.rates {
            rows.push(Row::note(format!(
                "1 {} = {} {} ({})",
                it.currency.0, it.rate.0, report.currency, it.day.0
            )));
        }
        if report.restricted {
            rows.push(Row::note(self.label("restricted")));
        }
        if report.sections.iter().any(|it| it.name == UNCLASSIFIED) {
            rows.push(Row::note(self.label("incomplete")));
        }
        if self.kind.is_statement() {
            let mut header = self.header(&["code", "name", "amount"], &[]);
            let prior = report.prior.as_ref();
            header.cells.extend(prior.map(|it| {
                Cell::Text(format!(
                    "{} {}",
                    self.label("prior"),
                    span(it.from, it.to, &it.time_zone, "%F")
                ))
            }));
            rows.push(header);
        } else if !report.sections.is_empty() {
            let ids: &[&str] = if self.kind == ReportKind::TrialBalance {
                &[]
            } else {
                &["account-id"]
            };
            rows.push(Row::note(self.label("signs")));
            rows.push(self.header(&["code", "name", "opening", "debit", "credit", "closing"], ids));
        }
        rows.extend(self.further_rows());
        if self.kind == ReportKind::GeneralLedger {
            let mut header = self.header(
                &["date", "description", "debit", "credit", "amount", "booked"],
                &["transfer-id", "debit-id", "credit-id"],
            );
            let further =
                self.has_balance
                    .then_some("balance")
                    .into_iter()
                    .chain(["reference", "maker", "approver"]);
            header
                .cells
                .extend(further.map(|key| Cell::Text(self.label(key))));
            rows.insert(rows.len() - report.entries.len(), header);
        }
        rows
    }

    /// The rows that continue a document.
    pub fn further_rows(&self) -> Vec<Row> {
        let mut rows: Vec<Row> = self
            .report
            .sections
            .iter()
            .flat_map(|it| self.section(it))
            .collect();
        let prior = self.report.prior.as_ref();
        if let Some(result) = self.report.result {
            let key = if self.kind == ReportKind::BalanceSheet {
                "funding"
            } else {
                "net-income"
            };
            let results = [result].into_iter().chain(prior.and_then(|it| it.result));
            rows.push(self.summary(key, results.map(|it| self.money(it)).collect()));
        }
        rows.extend(self.report.entries.iter().map(|it| self.entry(it)));
        rows
    }

    fn label(&self, key: &str) -> String {
        (self.translate)(&format!("financial-{key}"))
    }

    fn money(&self, amount: SignedDecimal) -> Cell {
        Cell::amount(amount, self.report.scale.into())
    }

    fn header(&self, columns: &[&str], ids: &[&str]) -> Row {
        let keys = columns.iter().chain(ids.iter().filter(|_| self.has_ids));
        Row {
            kind: RowKind::Header,
            cells: keys.map(|key| Cell::Text(self.label(key))).collect(),
        }
    }

    fn summary(&self, key: &str, figures: Vec<Cell>) -> Row {
        Row {
            kind: RowKind::Summary,
            cells: [vec![Cell::EMPTY, Cell::Text(self.label(key))], figures].concat(),
        }
    }

    fn figures(&self, amounts: &ReportAmounts) -> Vec<Cell> {
        match self.kind.is_statement() {
            true => vec![self.money(amounts.amount)],
            false => [amounts.opening, amounts.debits, amounts.credits, amounts.closing]
                .map(|it| self.money(it))
                .into(),
        }
    }

    fn line(&self, line: &ReportLine, figures: Vec<Cell>) -> Row {
        let id = line.account_id.map(Cell::text);
        let name = match line.role {
            None => id
                .clone()
                .filter(|_| line.name.is_empty())
                .unwrap_or_else(|| Cell::text(&line.name)),
            Some(LineRole::Opposite) => Cell::Text(format!("{} ({})", line.name, self.label("opposite"))),
            Some(derived) => Cell::Text(self.label(derived.name())),
        };
        let (kind, code) = match (line.account_id, line.code) {
            (_, 0) => (RowKind::Derived, Cell::EMPTY),
            (Some(id), code) => (RowKind::Account(id), Cell::text(code)),
            (None, code) => (RowKind::Code(code), Cell::text(code)),
        };
        let mut cells = [vec![code, name], figures].concat();
        cells.extend(id.filter(|_| self.has_ids));
        Row { kind, cells }
    }

    fn section(&self, section: &ReportSection) -> Vec<Row> {
        let mut rows = Vec::new();
        if self.kind.is_statement() {
            rows.push(self.summary(&section.name, vec![Cell::EMPTY]));
        }
        let mut prior_sections = self.report.prior.iter().flat_map(|it| &it.sections);
        let prior = prior_sections.find(|it| it.name == section.name);
        let mut prior_lines = Vec::from_iter(prior.into_iter().flat_map(|it| &it.lines));
        for line in &section.lines {
            let mut figures = self.figures(&line.amounts);
            if let Some(index) = prior_lines
                .iter()
                .position(|it| (it.code, it.role) == (line.code, line.role))
            {
                figures.push(self.money(prior_lines.remove(index).amounts.amount));
            }
            rows.push(self.line(line, figures));
        }
        for line in prior_lines {
            rows.push(self.line(line, vec![Cell::EMPTY, self.money(line.amounts.amount)]));
        }
        if let Some(total) = &section.total {
            let mut figures = self.figures(total);
            figures.extend(
                prior
                    .and_then(|it| it.total.as_ref())
                    .map(|it| self.money(it.amount)),
            );
            rows.push(self.summary("total", figures));
        }
        rows
    }

    fn entry(&self, entry: &ReportEntry) -> Row {
        let party = |party: &ReportParty| {
            let code = party.code.map(|code| format!("{code} · ")).unwrap_or_default();
            match party.name.as_str() {
                "" => Cell::Text(format!("{code}{}", party.account_id)),
                name => Cell::Text(code + name),
            }
        };
        let marks = [
            entry.refund_of.map(|_| "refund-mark"),
            entry.closing_entry.then_some("closing-mark"),
        ];
        let marks = String::from_iter(
            marks
                .into_iter()
                .flatten()
                .map(|key| format!("[{}] ", self.label(key))),
        );
        let mut cells = vec![
            Cell::Date(entry.accounting_date.clone()),
            Cell::Text(marks + &entry.description),
            party(&entry.debit),
            party(&entry.credit),
            Cell::amount(entry.amount, self.report.scale.into()),
            Cell::Date(time_in_zone(entry.timestamp, &self.report.time_zone, "%F %R")),
        ];
        if self.has_ids {
            cells
                .extend([entry.transfer_id, entry.debit.account_id, entry.credit.account_id].map(Cell::text));
        }
        if self.has_balance {
            cells.push(entry.balance.map_or(Cell::EMPTY, |it| self.money(it)));
        }
        let [maker, approver] = match &entry.authors {
            Some(authors) => [authors.maker.clone(), authors.approver.clone()],
            None => [Some(self.label("unknown")), Some(self.label("unknown"))],
        };
        cells.extend([entry.reference.clone(), maker, approver].map(|it| Cell::Text(it.unwrap_or_default())));
        Row {
            kind: RowKind::Transfer(entry.transfer_id),
            cells,
        }
    }
}

fn time_in_zone(time: Uint64, zone: &str, format: &str) -> String {
    let time = Timestamp::from_nanosecond(time.0.into()).unwrap_or_default();
    match TimeZone::get(zone) {
        Ok(zone) => time.to_zoned_datetime(zone).strftime(format).to_string(),
        Err(_) => format!("{time:.0}"),
    }
}

fn span(from: Uint64, to: Uint64, zone: &str, format: &str) -> String {
    let [first, last] = [from, to].map(|it| time_in_zone(it, zone, format));
    match from.0 > 1 {
        true => format!("{first} – {last}"),
        false => last,
    }
}
