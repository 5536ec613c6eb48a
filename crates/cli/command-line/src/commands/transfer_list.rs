//! `shanraq transfer list`: finds payments by time, amount, reference and state.

use super::time_zone;
use crate::output::{self, print_line};
use crate::time_arg::{DayBound, TimeArg};
use anyhow::{Context, Result};
use api_types::payments::{Party, Payment, PaymentPage, PaymentState, QueryPayments};
use api_types::transfers::{StoredTransfer, TransferKind};
use api_types::values::{Decimal, MinorUnits, Uint64};
use clap::Args;
use cli_client::admin_client::AdminClient;
use cli_client::amount::AmountArg;
use cli_client::books::{BooksClient, Currencies};
use cli_client::grpc::RemoteArgs;
use cli_client::ledger_lookup::{LedgerArg, ledger_of_currency};
use cli_client::response::Response;
use jiff::tz::TimeZone;
use serde_json::Value;
use std::time::{Duration, Instant};

const PAGE_PAYMENTS_MAX: usize = 100;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub struct ListArgs {
    /// Only this day, such as 2026-12-01.
    #[arg(long, value_name = "DATE", conflicts_with_all = ["from", "to"])]
    on: Option<jiff::civil::Date>,
    /// The first date or time.
    #[arg(long, value_name = "TIME")]
    from: Option<TimeArg>,
    /// The last date or time.
    #[arg(long, value_name = "TIME")]
    to: Option<TimeArg>,
    /// The exact amount, such as 12.50EUR.
    #[arg(long, conflicts_with_all = ["amount_min", "amount_max"])]
    amount: Option<AmountArg>,
    /// The smallest amount.
    #[arg(long, value_name = "AMOUNT")]
    amount_min: Option<AmountArg>,
    /// The largest amount.
    #[arg(long, value_name = "AMOUNT")]
    amount_max: Option<AmountArg>,
    /// The ledger's number or currency. Default: that of the amount's currency, or all.
    #[arg(long, value_parser = LedgerArg::parse_nonzero)]
    ledger: Option<LedgerArg>,
    /// The whole reference, such as an order number.
    #[arg(long)]
    reference: Option<String>,
    /// The payment's current state.
    #[arg(long, value_parser = clap::builder::PossibleValuesParser::new(PaymentState::NAMES))]
    state: Option<String>,
    /// Maximum number of payments.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    limit: u32,
}

impl ListArgs {
    fn to_query(&self, remote: &RemoteArgs) -> Result<QueryPayments> {
        let smallest = self.amount.as_ref().or(self.amount_min.as_ref());
        let largest = self.amount.as_ref().or(self.amount_max.as_ref());
        let currency = smallest.into_iter().chain(largest).find_map(AmountArg::currency);
        let ledger = match &self.ledger {
            Some(ledger) => Some(ledger.number(remote)?),
            None => currency.map(|it| ledger_of_currency(remote, it)).transpose()?,
        };
        let minor = |amount: &AmountArg| -> Result<u128> {
            if let AmountArg::Minor(minor) = amount {
                return Ok(*minor);
            }
            let ledger = ledger.context("add the currency, as in 12.50EUR, or give --ledger")?;
            amount.to_minor(ledger, remote.connect()?.ledger_descriptions()?.get(&ledger))
        };
        let limit = |amount: Option<&AmountArg>, flag: &'static str| {
            let flag = if self.amount.is_some() { "--amount" } else { flag };
            amount.map(minor).transpose().context(flag)
        };
        let time = |time: Option<TimeArg>, bound: DayBound| {
            self.on
                .map(TimeArg::Day)
                .or(time)
                .map(|it| it.nanoseconds(bound, remote))
                .transpose()
        };
        Ok(QueryPayments {
            reference: self.reference.clone(),
            ledger,
            timestamp_min: time(self.from, DayBound::Start)?.map(Uint64),
            timestamp_max: time(self.to, DayBound::End)?.map(Uint64),
            amount_min: limit(smallest, "--amount-min")?.map(MinorUnits),
            amount_max: limit(largest, "--amount-max")?.map(MinorUnits),
            state: self.state.clone(),
            ..QueryPayments::default()
        })
    }
}

/// Runs the command.
pub fn run(remote: &RemoteArgs, args: &ListArgs) -> Result<()> {
    let payments = search(
        &AdminClient::new(remote)?,
        args.to_query(remote)?,
        args.limit as usize,
    )?;
    let currencies = BooksClient::new(remote)?.currencies()?;
    let mut transfers = Vec::new();
    for payment in payments {
        for json in payment.legs.into_iter().chain(payment.follow_ups) {
            let transfer = Response::<StoredTransfer>::decode(json)?;
            transfers.push(Row {
                transfer,
                payment_state: payment.state,
            });
        }
    }
    if remote.json {
        let values: Vec<Value> = transfers.iter().map(|row| row.to_json(&currencies)).collect();
        return output::print(&values, true);
    }
    if transfers.is_empty() {
        eprintln!("no payment matches");
        return Ok(());
    }
    // Times are printed with their offset, so they are correct in any zone.
    let zone = time_zone::of_bank(remote).unwrap_or(TimeZone::UTC);
    let mut table = vec![COLUMNS.map(str::to_owned)];
    for row in &transfers {
        table.push(row.cells(&currencies, &zone)?);
    }
    print_table(&table);
    Ok(())
}

/// A page may be short or empty although more payments match.
fn search(client: &AdminClient, mut query: QueryPayments, limit: usize) -> Result<Vec<Payment<Value>>> {
    let mut payments: Vec<Payment<Value>> = Vec::new();
    let mut reported_at = Instant::now();
    loop {
        query.limit = Some((limit - payments.len()).min(PAGE_PAYMENTS_MAX) as u32);
        let page: PaymentPage<Value> = client.query_as("/v1/payments/query", &query)?.body;
        payments.extend(page.payments);
        query.page = page.next_page;
        if query.page.is_none() && payments.len() <= limit {
            return Ok(payments);
        }
        if payments.len() >= limit {
            eprintln!("shanraq: more payments may match; add a filter, or use a larger --limit");
            payments.truncate(limit);
            return Ok(payments);
        }
        if let Some(time) = page.searched_back_to
            && reported_at.elapsed() >= PROGRESS_INTERVAL
        {
            eprintln!("searched back to {}", output::format_time(time));
            reported_at = Instant::now();
        }
    }
}

const COLUMNS: [&str; 8] = ["time", "amount", "kind", "state", "from", "to", "reference", "id"];
type Cells = [String; COLUMNS.len()];

struct Row {
    transfer: Response<StoredTransfer>,
    payment_state: PaymentState,
}

impl Row {
    fn to_json(&self, currencies: &Currencies) -> Value {
        let mut value = currencies.annotate(&self.transfer.json, self.transfer.ledger);
        value["payment_state"] = self.payment_state.name().into();
        value
    }

    /// Tells the rows of one payment apart, so that a hold and its capture do not read as two payments.
    fn kind(&self) -> &str {
        let by_flag = self.transfer.flags.iter().find_map(|flag| match flag.as_str() {
            "pending" => Some("hold"),
            "post_pending_transfer" => Some("capture"),
            "void_pending_transfer" => Some("void"),
            _ => None,
        });
        match self.transfer.kind {
            TransferKind::Transfer if self.transfer.facts.refund_of.is_some() => "refund",
            TransferKind::Transfer => by_flag.unwrap_or("transfer"),
            other => other.name(),
        }
    }

    fn cells(&self, currencies: &Currencies, zone: &TimeZone) -> Result<Cells> {
        let transfer = &self.transfer.body;
        let time = jiff::Timestamp::from_nanosecond(i128::try_from(transfer.timestamp.0)?)?;
        let time = time
            .to_zoned_datetime(zone.clone())
            .strftime("%Y-%m-%dT%H:%M:%S%:z")
            .to_string();
        let amount = match currencies.get(transfer.ledger) {
            Some(it) => output::format_amount(transfer.amount.0, it.scale, &it.currency),
            None => format!("{} minor units", transfer.amount),
        };
        let name = |party: Option<&Party>, account: Decimal| {
            party
                .and_then(|it| it.name.clone())
                .unwrap_or_else(|| account.to_string())
        };
        Ok([
            time,
            amount,
            self.kind().to_owned(),
            self.payment_state.to_string(),
            name(transfer.facts.details.debtor.as_ref(), transfer.debit_account_id),
            name(
                transfer.facts.details.creditor.as_ref(),
                transfer.credit_account_id,
            ),
            transfer.facts.reference.clone().unwrap_or_default(),
            transfer.id.to_string(),
        ])
    }
}

fn print_table(table: &[Cells]) {
    let width_of = |column: usize| {
        table
            .iter()
            .map(|row| row[column].chars().count())
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = (0..COLUMNS.len()).map(width_of).collect();
    for row in table {
        let cells = row.iter().enumerate().map(|(column, cell)| {
            let width = widths[column];
            match COLUMNS[column] {
                "amount" => format!("{cell:>width$}"),
                _ => format!("{cell:<width$}"),
            }
        });
        print_line(cells.collect::<Vec<_>>().join("  ").trim_end());
    }
}
