//! `shanraq ledger period`: closes accounting periods, and shows their trial balances.

use crate::output::{self, format_time, given_parameters, print_line};
use anyhow::{Context, Result};
use api_types::compliance::periods::{
    CloseChecklist, ClosePeriod, ClosedPeriod, CodeFigures, PeriodList, PeriodSummary,
};
use api_types::values::AccountName;
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use std::time::Duration;

const PATH: &str = "/v1/periods";

/// Close accounting periods, so that nothing can be backdated into them.
#[derive(Debug, Args)]
pub struct PeriodArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show what a close would seal, refuse and warn of. Exits with 2 if it would be refused.
    Check {
        /// The period's last month (2026-11), day (2026-11-30) or time (RFC 3339), or `now`.
        through: String,
    },
    /// Fix a cut-off and its trial balance, for all ledgers and for good. Exits with 2 if a ledger does not balance.
    Close {
        /// The period's last month (2026-11), day (2026-11-30) or time (RFC 3339), or `now`.
        through: String,
        /// The zone of a month or a day, such as Asia/Almaty. It must agree with the bank's time zone, which is the default.
        #[arg(long)]
        time_zone: Option<String>,
        /// A name for the period. Default: its last month, day or time.
        #[arg(long)]
        name: Option<String>,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// List the closed periods, newest first.
    List,
    /// Show a closed period's trial balance. Exits with 2 if it does not balance, or differs from its seal.
    Show {
        /// The period's name, or its cut-off in nanoseconds. Default: the newest.
        period: Option<String>,
    },
}

/// Runs the command. Returns false if the books need attention.
pub fn run(args: &PeriodArgs) -> Result<bool> {
    let (client, json) = (AdminClient::new(&args.remote)?.for_long_work(), args.remote.json);
    let cutoff = match &args.action {
        Action::List => {
            let list = client.get_as::<PeriodList>(PATH)?;
            return output::print_with_times(&list.json_items().into(), &["cutoff", "closed"], json)
                .map(|()| true);
        }
        Action::Check { through } => {
            let checklist = client.get_as::<CloseChecklist>(&checklist_path(through))?;
            if json {
                println!("{:#}", checklist.json);
            } else {
                print_line(&format!(
                    "through {} ({})",
                    checklist.last_day, checklist.time_zone
                ));
                print_figures(&checklist.figures, &args.remote)?;
                warnings(&checklist).iter().for_each(|line| print_line(line));
            }
            return Ok(!checklist.has_chart || checklist.unclassified_codes.is_empty());
        }
        Action::Show { period } => {
            let list = client.get_as::<PeriodList>(PATH)?;
            let is_wanted = |it: &&PeriodSummary| {
                period
                    .as_ref()
                    .is_none_or(|name| it.name == *name || it.cutoff.to_string() == *name)
            };
            let found = list.periods.iter().find(is_wanted);
            found
                .context("there is no such closed period; see `shanraq ledger period list`")?
                .cutoff
        }
        Action::Close {
            through,
            time_zone,
            name,
            yes,
        } => {
            // The close itself reports whatever is wrong with the request, also on a node that has no checklist.
            if let Ok(checklist) = client.get_as::<CloseChecklist>(&checklist_path(through)) {
                warnings(&checklist).iter().for_each(|line| eprintln!("{line}"));
            }
            crate::terminal::confirm(*yes, &format!("Close all ledgers through {through}, for good?"))?;
            let body = ClosePeriod {
                through: through.clone(),
                time_zone: time_zone.clone(),
                name: name.clone().map(AccountName),
            };
            client.post_as::<ClosedPeriod>(PATH, &body)?.summary.cutoff
        }
    };
    let path = format!("{PATH}/{cutoff}");
    let mut period = client.get_as::<ClosedPeriod>(&path)?;
    while period.summary.sha256.is_none() {
        eprintln!("computing the trial balance");
        std::thread::sleep(Duration::from_secs(2));
        period = client.get_as(&path)?;
    }
    match json {
        true => println!("{:#}", period.json),
        false => print_period(&period, &args.remote)?,
    }
    Ok(period.ledgers.iter().all(|ledger| ledger.balanced) && !period.differs_from_seal)
}

fn checklist_path(through: &str) -> String {
    let query = given_parameters(&[("through", Some(through))]);
    format!("/v1/close-checklist?{}", query.trim_end_matches('&'))
}

/// Prints what the maker of a proposed close saw.
pub(super) fn print_proposed_close(remote: &RemoteArgs, cutoff: u64) -> Result<()> {
    let through = jiff::Timestamp::from_nanosecond(i128::from(cutoff) - 1)?.to_string();
    let checklist = AdminClient::new(remote)?
        .for_long_work()
        .get_as::<CloseChecklist>(&checklist_path(&through))?;
    print_figures(&checklist.figures, remote)?;
    warnings(&checklist).iter().for_each(|line| print_line(line));
    Ok(())
}

fn warnings(checklist: &CloseChecklist) -> Vec<String> {
    fn listing(text: &str, items: &[impl ToString]) -> Option<String> {
        let items: Vec<String> = items.iter().map(ToString::to_string).collect();
        (!items.is_empty()).then(|| format!("{text}: {}", items.join(", ")))
    }
    let unclassified = match checklist.has_chart {
        true => "error: the chart of accounts lacks the codes",
        false => "warning: without a chart of accounts, the period will never classify the codes",
    };
    let lines = [
        listing(unclassified, &checklist.unclassified_codes),
        listing(
            "warning: the close outdates these proposals, which are dated in the period",
            &checklist.dated_proposals,
        ),
        listing(
            "warning: breaks are open on the accounts",
            &checklist.accounts_with_breaks,
        ),
        listing(
            "warning: the last day has no exchange rate for",
            &checklist.currencies_without_rate,
        ),
        listing(
            "warning: these closed periods differ from their seals",
            &checklist.differing_periods,
        ),
        checklist.awaits_replay.then(|| {
            "warning: history was lost, and no complete replay is recorded; entries may be missing".to_owned()
        }),
    ];
    lines.into_iter().flatten().collect()
}

fn print_figures(figures: &[CodeFigures], remote: &RemoteArgs) -> Result<()> {
    let descriptions = remote.connect()?.ledger_descriptions()?;
    for lines in figures.chunk_by(|one, next| one.ledger == next.ledger) {
        let description = descriptions.get(&lines[0].ledger);
        let (scale, currency) = description.map_or((0, ""), |it| (it.scale as u8, &it.currency));
        print_line(&format!("ledger {}, by accounting date", lines[0].ledger));
        println!("  {:>6} {:>24} {:>24}", "code", "debits", "credits");
        for line in lines {
            let [debits, credits] =
                [line.debits, line.credits].map(|it| output::format_amount(it.0, scale, currency));
            print_line(&format!("  {:>6} {debits:>24} {credits:>24}", line.code));
        }
    }
    Ok(())
}

fn print_period(period: &ClosedPeriod, remote: &RemoteArgs) -> Result<()> {
    let descriptions = remote.connect()?.ledger_descriptions()?;
    print_line(
        format!(
            "closed before {}  {}",
            format_time(period.summary.cutoff),
            period.summary.name
        )
        .trim_end(),
    );
    if let Some(seal) = &period.summary.seal {
        println!("seal {seal}");
        if period.differs_from_seal {
            println!(
                "THE BOOKS DIFFER FROM THE SEAL: lost history is missing, or was replayed after the close"
            );
        }
        print_figures(&period.figures, remote)?;
        println!("\nby booking time");
    }
    if let Some(sha256) = &period.summary.sha256 {
        println!("sha256 {sha256}");
    }
    for ledger in &period.ledgers {
        let description = descriptions.get(&ledger.ledger);
        let (scale, currency) = description.map_or((0, ""), |it| (it.scale as u8, &it.currency));
        let verdict = if ledger.balanced {
            "balances"
        } else {
            "DOES NOT BALANCE"
        };
        print_line(&format!("ledger {} {verdict}", ledger.ledger));
        println!(
            "  {:>6} {:>10} {:>24} {:>24}",
            "code", "accounts", "debits", "credits"
        );
        for line in ledger.by_code.iter().chain([&ledger.totals]) {
            let code = line.code.map_or("total".to_owned(), |code| code.to_string());
            let accounts = line.accounts;
            let debits = output::format_amount(line.debits_posted.0, scale, currency);
            let credits = output::format_amount(line.credits_posted.0, scale, currency);
            print_line(&format!("  {code:>6} {accounts:>10} {debits:>24} {credits:>24}"));
        }
    }
    Ok(())
}

/// The value of `--opening-date` in the bank's calendar.
pub(super) fn opening_date(remote: &RemoteArgs, day: jiff::civil::Date) -> Result<payments::OpeningDate> {
    let client = AdminClient::new(remote)?;
    let start = day.in_tz(&super::time_zone::in_force(remote)?.time_zone)?;
    let last_second = u32::try_from(start.end_of_day()?.timestamp().as_second()).ok();
    let last_second = last_second
        .filter(|_| start.timestamp() <= jiff::Timestamp::now())
        .context("--opening-date must be a day from 1970 until today")?;
    let mut is_closed = false;
    if let Some(newest) = client.get_as::<PeriodList>("/v1/periods")?.periods.first() {
        let end = match &newest.time_zone {
            Some(zone) => day.in_tz(zone)?.end_of_day()?,
            None => start.end_of_day()?,
        };
        is_closed = end.timestamp().as_nanosecond() < newest.cutoff.0.into();
    }
    Ok(payments::OpeningDate {
        user_data_64: ledger::AccountingDay::DATE_MARKER,
        user_data_32: last_second,
        is_closed,
    })
}
