//! `shanraq report`: the financial reports and the chart of accounts.

mod files;

use super::encoding::EncodingArgs;
use crate::output::{given_parameters, print_line};
use anyhow::{Context, Result, bail, ensure};
use api_types::ledgers::LedgerList;
use api_types::reports::{AccountingSettings, ExchangeRate, ExchangeRates, FinancialReport, ReportKind};
use clap::{Args, Subcommand};
use cli_client::account_lookup::AccountArg;
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use durable_file::{Mode, PendingFile};
use report_tables::{Layout, Row, RowKind, column_widths};
use std::io::Write;
use std::path::{Path, PathBuf};
use table_export::{Cell, Format, TableWriter};

/// Produce financial reports, keep the chart of accounts, and book journals.
#[derive(Debug, Args)]
pub struct ReportArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show assets, liabilities and equity at the end of a day.
    BalanceSheet(Scope),
    /// Show the income and expenses of a period.
    IncomeStatement(Scope),
    /// Show the opening balance, debits, credits and closing balance of each account code.
    TrialBalance(Scope),
    /// Show the figures of the trial balance for each account.
    Accounts(Scope),
    /// List the entries of a period.
    GeneralLedger(Scope),
    /// Show or replace the chart of accounts.
    Chart {
        /// Replace it with this file, which is CSV with the columns code, name, type and opposite_code, or what --json prints.
        #[arg(long, value_name = "FILE")]
        set: Option<PathBuf>,
        #[command(flatten)]
        text: EncodingArgs,
        /// Only show what the file would change.
        #[arg(long, requires = "set")]
        dry_run: bool,
    },
    /// Book the journal entries of a CSV file, each at most once. Exits with 2 if any is refused.
    Journal {
        /// It has the columns entry, date, account, debit and credit, and optionally currency and description.
        file: PathBuf,
        #[command(flatten)]
        text: EncodingArgs,
        /// Only check the file, and show what it would book.
        #[arg(long)]
        dry_run: bool,
    },
    /// Show or change the fiscal year, the reporting currency and the bank's name.
    Settings {
        /// The month in which the fiscal year starts.
        #[arg(long, value_parser = clap::value_parser!(u32).range(1..=12))]
        first_month: Option<u32>,
        /// The currency of the reports on all ledgers.
        #[arg(long)]
        reporting_currency: Option<String>,
        /// The name that heads each report.
        #[arg(long)]
        bank_name: Option<String>,
    },
    /// Show the exchange rates into the reporting currency, or store those of a day.
    Rates {
        /// Such as 2026-11-30. Default: show the latest rates.
        #[arg(long)]
        day: Option<String>,
        /// The prices of one unit to store, such as USD=0.9214.
        #[arg(value_name = "CURRENCY=RATE", requires = "day")]
        rates: Vec<String>,
    },
}

#[derive(Debug, Args)]
struct Scope {
    /// The ledger's currency or number, or `all` for a balance sheet or an income statement in the reporting currency.
    #[arg(long)]
    ledger: String,
    /// The first day, such as 2026-11-01. A balance sheet has none. Default: the beginning.
    #[arg(long)]
    from: Option<String>,
    /// The last day. Default: now.
    #[arg(long)]
    to: Option<String>,
    /// For `accounts`: only this account code.
    #[arg(long)]
    code: Option<String>,
    /// For `accounts` and `general-ledger`: only the account with this id or IBAN.
    #[arg(long)]
    account: Option<AccountArg>,
    /// `fiscal` derives retained earnings, leaves out closing entries, nets nothing and adds the prior period. Default: `fiscal`,
    /// but `cumulative` with --json.
    #[arg(long, value_parser = ["fiscal", "cumulative"])]
    presentation: Option<String>,
    /// Write a file for Excel, whose name ends in .xlsx or .csv.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// Runs the command. Returns false if a journal entry was refused.
pub fn run(args: &ReportArgs) -> Result<bool> {
    let (kind, scope) = match &args.action {
        Action::BalanceSheet(scope) => (ReportKind::BalanceSheet, scope),
        Action::IncomeStatement(scope) => (ReportKind::IncomeStatement, scope),
        Action::TrialBalance(scope) => (ReportKind::TrialBalance, scope),
        Action::Accounts(scope) => (ReportKind::Accounts, scope),
        Action::GeneralLedger(scope) => (ReportKind::GeneralLedger, scope),
        Action::Settings {
            first_month,
            reporting_currency,
            bank_name,
        } => {
            let change = |it: &mut AccountingSettings| {
                it.first_month = first_month.unwrap_or(it.first_month);
                it.reporting_currency = reporting_currency
                    .as_deref()
                    .map(Into::into)
                    .or(it.reporting_currency.take());
                it.bank_name = bank_name.as_deref().map(Into::into).or(it.bank_name.take());
            };
            let is_change = first_month.is_some() || reporting_currency.is_some() || bank_name.is_some();
            return settings(&args.remote, is_change.then_some(change)).map(|()| true);
        }
        Action::Rates { day, rates } => {
            return exchange_rates(&args.remote, day.as_deref(), rates).map(|()| true);
        }
        Action::Chart { set, text, dry_run } => {
            return files::chart(&args.remote, set.as_deref(), text.encoding, *dry_run).map(|()| true);
        }
        Action::Journal { file, text, dry_run } => {
            return files::journal(&args.remote, file, text.encoding, *dry_run);
        }
    };
    if let Some(path) = &scope.out {
        return export(&args.remote, kind, scope, path)
            .map(|()| true)
            .with_context(|| format!("{} was not written", path.display()));
    }
    for_each_page(&args.remote, kind, scope, |report, rows| {
        match args.remote.json {
            true => println!("{}", serde_json::to_string(report)?),
            false => print_rows(rows),
        }
        Ok(())
    })?;
    Ok(true)
}

fn settings(remote: &RemoteArgs, change: Option<impl FnOnce(&mut AccountingSettings)>) -> Result<()> {
    const PATH: &str = "/v1/accounting-settings";
    let client = AdminClient::new(remote)?;
    let mut settings = client.get_as::<AccountingSettings>(PATH)?;
    if let Some(change) = change {
        change(&mut settings.body);
        settings = client.put_as(PATH, &settings.body)?;
    }
    if remote.json {
        println!("{:#}", settings.json);
        return Ok(());
    }
    let AccountingSettings {
        first_month,
        reporting_currency,
        bank_name,
    } = settings.body;
    print_line(&format!("first month         {first_month}"));
    print_line(&format!(
        "reporting currency  {}",
        reporting_currency.map_or("none".to_owned(), |it| it.0)
    ));
    print_line(&format!(
        "bank name           {}",
        bank_name.map_or("none".to_owned(), |it| it.0)
    ));
    Ok(())
}

fn exchange_rates(remote: &RemoteArgs, day: Option<&str>, pairs: &[String]) -> Result<()> {
    const PATH: &str = "/v1/exchange-rates";
    let client = AdminClient::new(remote)?;
    let mut rates = Vec::new();
    for pair in pairs {
        let (currency, rate) = pair
            .split_once('=')
            .with_context(|| format!("{pair:?}: write a rate as USD=0.9214"))?;
        rates.push(ExchangeRate {
            currency: currency.into(),
            day: day.unwrap_or_default().into(),
            rate: rate.into(),
        });
    }
    let shown = match rates.is_empty() {
        true => client.get_as::<ExchangeRates>(
            format!("{PATH}?{}", given_parameters(&[("day", day)])).trim_end_matches(['&', '?']),
        )?,
        false => client.post_as(PATH, &ExchangeRates { rates })?,
    };
    match remote.json {
        true => println!("{:#}", shown.json),
        false => shown
            .rates
            .iter()
            .for_each(|it| print_line(&format!("{}  {}  {}", it.day.0, it.currency.0, it.rate.0))),
    }
    Ok(())
}

fn ledger_number(client: &AdminClient, name: &str) -> Result<u32> {
    let mut ledgers = client.get_as::<LedgerList>("/v1/ledgers")?.body.ledgers;
    ledgers.retain(|it| it.currency.eq_ignore_ascii_case(name) || name.parse() == Ok(it.ledger));
    match ledgers.as_slice() {
        [only] => Ok(only.ledger),
        [] => bail!("there is no ledger {name:?}"),
        _ => bail!("several ledgers hold {name:?}; give the number of one"),
    }
}

fn for_each_page(
    remote: &RemoteArgs,
    kind: ReportKind,
    scope: &Scope,
    mut emit: impl FnMut(&FinancialReport, &[Row]) -> Result<()>,
) -> Result<()> {
    let client = AdminClient::new(remote)?.for_long_work();
    let ledger = match scope.ledger.as_str() {
        "all" => None,
        name => Some(ledger_number(&client, name)?),
    };
    let account = match &scope.account {
        Some(account) => {
            let ledger = ledger.context("--account needs one ledger")?;
            Some(
                account
                    .id_in_ledger(&mut remote.connect()?, ledger)?
                    .0
                    .to_string(),
            )
        }
        None => None,
    };
    // Scripts that read the JSON of a release keep its lines.
    let is_fiscal = scope
        .presentation
        .as_ref()
        .map_or(!remote.json || ledger.is_none(), |it| it == "fiscal");
    let subject = ledger.map_or("consolidated=true".to_owned(), |it| format!("ledger={it}"));
    let mut to = scope.to.clone();
    let mut page: Option<String> = None;
    let mut is_restricted = None;
    loop {
        let query = given_parameters(&[
            ("from", scope.from.as_deref()),
            ("to", to.as_deref()),
            ("code", scope.code.as_deref()),
            ("account_id", account.as_deref()),
            ("page", page.as_deref()),
            (
                "presentation",
                is_fiscal
                    .then_some("fiscal")
                    .or(ledger.is_none().then_some("cumulative")),
            ),
            (
                "author",
                (kind == ReportKind::GeneralLedger && (is_fiscal || !remote.json)).then_some("true"),
            ),
            ("prior", (is_fiscal && kind.is_statement()).then_some("true")),
        ]);
        let path = format!(
            "/v1/financial-reports/{}?{query}{subject}&limit=1000",
            kind.name()
        );
        let report = client.get_as::<FinancialReport>(&path)?.body;
        ensure!(
            *is_restricted.get_or_insert(report.restricted) || !report.restricted,
            "your permissions have changed; run the report again"
        );
        let layout = Layout {
            kind,
            report: &report,
            translate: &report_tables::english,
            has_ids: true,
            has_balance: is_fiscal && account.is_some(),
        };
        let rows = if page.is_none() {
            layout.first_rows()
        } else {
            layout.further_rows()
        };
        emit(&report, &rows)?;
        to = Some(report.to.to_string());
        page = report.next_page;
        if page.is_none() {
            return Ok(());
        }
    }
}

fn export(remote: &RemoteArgs, kind: ReportKind, scope: &Scope, path: &Path) -> Result<()> {
    let extension = path.extension().unwrap_or_default();
    let format = [Format::Xlsx, Format::Csv]
        .into_iter()
        .find(|it| extension.eq_ignore_ascii_case(it.extension()));
    let mut writer = TableWriter::new(
        format.context("--out must end in .xlsx or .csv")?,
        column_widths(kind),
    );
    let mut file = PendingFile::new_in(durable_file::directory_of(path), Mode::PRIVATE)?;
    for_each_page(remote, kind, scope, |_, rows| {
        rows.iter().try_for_each(|row| row.write_to(&mut writer))?;
        Ok(file.write_all(&writer.take())?)
    })?;
    file.write_all(&writer.finish()?)?;
    Ok(file.replace(path)?)
}

fn print_rows(rows: &[Row]) {
    for table in rows.chunk_by(|_, next| next.kind != RowKind::Header) {
        let mut lines = vec![String::new(); table.len()];
        for column in 0..table[0].cells.len() {
            let cells = || table.iter().filter_map(|row| row.cells.get(column));
            let width = cells()
                .map(|cell| cell.as_str().chars().count())
                .max()
                .unwrap_or_default();
            let is_numeric = cells().any(|cell| matches!(cell, Cell::Number(_)));
            for (line, row) in lines.iter_mut().zip(table) {
                let text = row.cells.get(column).map_or("", Cell::as_str);
                *line += &if is_numeric {
                    format!("{text:>width$}  ")
                } else {
                    format!("{text:width$}  ")
                };
            }
        }
        lines.iter().for_each(|line| print_line(line.trim_end()));
        println!();
    }
}
