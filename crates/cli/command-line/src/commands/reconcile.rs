//! `shanraq ledger reconcile`: matches bank statements with a clearing account, and works off the breaks.

mod proof;

use super::encoding::EncodingArgs;
use crate::output::{self, print_line};
use anyhow::{Context, Result};
use api_types::compliance::reconciliation::{
    ClearingAccount, ExplainOpening, Reconciliation, ReconciliationList, Report, ResolveBreak, Side,
    UndoMatch,
};
use api_types::values::{Note, Uint64};
use clap::{Args, Subcommand};
use cli_client::admin_client::{AdminClient, print_warnings};
use cli_client::grpc::RemoteArgs;
use cli_client::response::Response;
use reconciliation::{ReadLimits, pack_for_upload, read_statements_from};
use serde_json::json;
use std::fs::File;
use std::io::Cursor;
use std::path::{Path, PathBuf};
use text_input::NamedEncoding;

const PATH: &str = "/v1/reconciliations";
/// An import that leaves more open breaks prints only their number.
const PRINTED_BREAKS_MAX: usize = 10_000;
/// An upload of this size takes long enough to be announced.
const ANNOUNCED_BYTES: usize = 1 << 20;

/// Reconcile a clearing account with camt.053 or MT940 statements.
#[derive(Debug, Args)]
pub struct ReconcileArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Match statements with the account's transfers. A repeat is safe. Exits with 2 if a break or an unexplained difference remains.
    Import(ImportArgs),
    /// Read statements offline, and print one report per file with their entries and balances.
    Check {
        /// The statement files.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        text: EncodingArgs,
    },
    /// Show the state of every clearing account. Exits with 2 if a break is open or a difference is unexplained.
    Status,
    /// List an account's open breaks with their age. Exits with 2 if there are any, or if a difference is unexplained.
    Breaks(Account),
    /// Compare each statement's balance with the ledger's. Exits with 2 if the latest has an unexplained difference.
    Balances(Account),
    /// Explain why the ledger and the bank differed before the first statement.
    ExplainOpening {
        #[command(flatten)]
        account: Account,
        /// The explained part of the opening difference, such as -120.50. Zero withdraws the explanation.
        #[arg(long, allow_negative_numbers = true)]
        amount: String,
        /// The explanation.
        #[arg(long)]
        note: String,
    },
    /// List an account's matches and closed breaks.
    Matches {
        #[command(flatten)]
        account: Account,
        /// List only the match of this transfer.
        #[arg(long)]
        transfer: Option<String>,
    },
    /// Undo a match or the closing of a break. Its entries become breaks.
    Unmatch {
        #[command(flatten)]
        account: Account,
        /// The number that `matches` shows.
        id: u64,
        /// Why.
        #[arg(long)]
        note: Option<String>,
    },
    /// Close a break without a match.
    Resolve {
        #[command(flatten)]
        account: Account,
        /// The break's number.
        id: u64,
        /// Why it needs no match.
        #[arg(long)]
        note: String,
    },
    /// Discard an account's statements, matches and breaks, for example after an import into the wrong account.
    Reset {
        #[command(flatten)]
        account: Account,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Close breaks that belong together, at least one from a statement and one from the ledger.
    Match {
        #[command(flatten)]
        account: Account,
        /// The numbers of two or more breaks.
        #[arg(required = true, num_args = 2..)]
        ids: Vec<u64>,
        /// Why. It is required if the amounts differ.
        #[arg(long)]
        note: Option<String>,
    },
}

#[derive(Debug, Args)]
struct Account {
    /// The clearing account's id, or its name as in imports.
    #[arg(long)]
    account: String,
    /// Its currency, if the name has several.
    #[arg(long)]
    currency: Option<String>,
}

#[derive(Debug, Args)]
struct ImportArgs {
    #[command(flatten)]
    account: Account,
    /// The statement files, of at most 2 GiB each. They may be compressed with gzip or ZIP.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    text: EncodingArgs,
    /// The bank account to import, if a file has several.
    #[arg(long)]
    bank_account: Option<String>,
    /// How many days apart two entries may be to match by their amount.
    #[arg(long, default_value_t = 3)]
    window_days: u32,
    /// A credit on the statement is a credit of the clearing account. By default it is a debit, as for a nostro account.
    #[arg(long)]
    same_side: bool,
    /// The zone of the booking days, such as Asia/Almaty. Default: the bank's time zone.
    #[arg(long)]
    time_zone: Option<String>,
    /// Report the outcome without storing it.
    #[arg(long)]
    dry_run: bool,
}

impl Account {
    fn path(&self, remote: &RemoteArgs) -> Result<String> {
        let found = cli_client::account_lookup::find(
            &mut remote.connect()?,
            &self.account,
            self.currency.as_deref(),
            None,
        );
        Ok(format!("{PATH}/{}", found.context("--account")?.id))
    }
}

/// Runs the command. Returns false if it shows open breaks or an unexplained difference.
pub fn run(args: &ReconcileArgs) -> Result<bool> {
    let (remote, json) = (&args.remote, args.remote.json);
    let client = || AdminClient::new(remote);
    let resolve = |account: &Account, ids: &[u64], note: Option<&str>| {
        let body = ResolveBreak {
            break_id: Uint64(ids[0]),
            match_with: ids.get(1).copied().map(Uint64),
            group_with: (ids.len() > 2).then(|| ids[2..].iter().copied().map(Uint64).collect()),
            note: note.map(Note::from),
        };
        client()?.post_as::<Reconciliation>(&format!("{}/resolutions", account.path(remote)?), &body)
    };
    let book = match &args.action {
        Action::Import(import) => return import.run(remote),
        Action::Check { files, text } => {
            return files
                .iter()
                .try_for_each(|path| check(path, text.encoding, json))
                .map(|()| true);
        }
        Action::Status => {
            let list = client()?.get_as::<ReconciliationList>(PATH)?;
            output::print(list.json_items(), json)?;
            return Ok(list.reconciliations.iter().all(is_reconciled));
        }
        Action::Breaks(account) => return print_breaks(&client()?, &account.path(remote)?, json),
        Action::Balances(account) => return proof::print_balances(&client()?, &account.path(remote)?, json),
        Action::Matches { account, transfer } => {
            proof::print_matches(&client()?, &account.path(remote)?, transfer.as_deref(), json)?;
            return Ok(true);
        }
        Action::Unmatch { account, id, note } => {
            let body = UndoMatch {
                match_id: Uint64(*id),
                note: note.as_deref().map(Note::from),
            };
            client()?.post_as::<Reconciliation>(&format!("{}/unmatch", account.path(remote)?), &body)?
        }
        Action::ExplainOpening {
            account,
            amount,
            note,
        } => explain_opening(&client()?, &account.path(remote)?, amount, note)?,
        Action::Reset { account, yes } => {
            crate::terminal::confirm(*yes, "Discard the account's statements, matches and breaks?")?;
            client()?.post_as(&format!("{}/reset", account.path(remote)?), &json!({}))?
        }
        Action::Resolve { account, id, note } => resolve(account, &[*id], Some(note))?,
        Action::Match { account, ids, note } => resolve(account, ids, note.as_deref())?,
    };
    match json {
        true => println!("{:#}", book.json["summary"]),
        false => print_totals(&book.account),
    }
    Ok(true)
}

fn explain_opening(
    client: &AdminClient,
    path: &str,
    amount: &str,
    note: &str,
) -> Result<Response<Reconciliation>> {
    let book = client.get_as::<Reconciliation>(path)?;
    let body = ExplainOpening {
        amount: proof::parse_money(amount, &book.account.summary)?,
        note: Note::from(note),
    };
    client.post_as(&format!("{path}/opening"), &body)
}

fn is_reconciled(account: &ClearingAccount) -> bool {
    account.summary.open_breaks == 0 && proof::is_proven(account.balance.as_ref())
}

fn print_totals(account: &ClearingAccount) {
    proof::print_table(account.balance.as_slice(), &account.summary);
    println!("open breaks: {}", account.summary.open_breaks);
}

fn open(path: &Path) -> Result<File> {
    File::open(path).with_context(|| format!("cannot read {}", path.display()))
}

fn check(path: &Path, encoding: Option<NamedEncoding>, json: bool) -> Result<()> {
    let file = open(path)?;
    let parsed = if path.is_file() {
        read_statements_from(file, ReadLimits::STREAMED, encoding)
    } else {
        // A pipe cannot be read twice.
        pack_for_upload(file)
            .and_then(|bytes| read_statements_from(Cursor::new(bytes), ReadLimits::STREAMED, encoding))
    };
    let parsed = parsed.with_context(|| path.display().to_string())?;
    print_warnings(&json!({ "warnings": parsed.warnings }));
    let report = reconciliation::summarize(&parsed.statements);
    if json {
        let mut value = json!({ "file": path.display().to_string() });
        output::merge(&mut value, json!(report));
        println!("{value}");
    } else {
        format!("{}\n{report}", path.display())
            .lines()
            .for_each(print_line);
    }
    Ok(())
}

impl ImportArgs {
    fn run(&self, remote: &RemoteArgs) -> Result<bool> {
        let (client, path) = (AdminClient::new(remote)?, self.account.path(remote)?);
        let optional = output::given_parameters(&[
            ("bank_account", self.bank_account.as_deref()),
            ("time_zone", self.time_zone.as_deref()),
            ("encoding", self.text.encoding.map(NamedEncoding::name)),
        ]);
        let Self {
            window_days,
            same_side,
            dry_run,
            ..
        } = self;
        let target = format!(
            "{path}/statements?{optional}window_days={window_days}&same_side={same_side}&dry_run={dry_run}"
        );
        let mut reports = Vec::new();
        let (mut is_reconciled, mut open_breaks) = (false, 0);
        for file in &self.files {
            let bytes = pack_for_upload(open(file)?).with_context(|| file.display().to_string())?;
            if bytes.len() > ANNOUNCED_BYTES {
                eprintln!("sending {} MiB; matching may take minutes", bytes.len() >> 20);
            }
            let report = match dry_run {
                true => client.post_file(&target, &bytes).and_then(Response::decode),
                false => client.post_file_as::<Report>(&target, &bytes),
            };
            let report = report.with_context(|| file.display().to_string())?;
            print_warnings(&report.json);
            open_breaks = report.open_breaks;
            if !remote.json {
                print_line(&describe_report(file, &report));
            }
            is_reconciled = report.open_breaks == 0 && proof::is_proven(report.balance.as_ref());
            let mut value = json!({ "file": file.display().to_string() });
            output::merge(&mut value, report.json);
            reports.push(value);
        }
        match (remote.json, dry_run) {
            (true, _) => output::print(&reports, true)?,
            (false, true) => eprintln!("this was a dry run; nothing was stored"),
            (false, false) if open_breaks > PRINTED_BREAKS_MAX => {
                print_totals(&client.get_as::<Reconciliation>(&path)?.account);
                eprintln!("`shanraq ledger reconcile breaks` lists the breaks");
            }
            (false, false) => drop(print_breaks(&client, &path, false)?),
        }
        Ok(is_reconciled)
    }
}

fn describe_report(file: &Path, report: &Report) -> String {
    let mut text = format!(
        "{}: statements {} new and {} known, entries {}, matches {}, breaks {} opened and {} cleared",
        file.display(),
        report.statements_imported,
        report.statements_already_imported,
        report.entries,
        report.matched_by_reference + report.matched_by_batch + report.matched_by_amount,
        report.breaks_opened,
        report.breaks_cleared,
    );
    for (label, count) in [
        ("superseded statements", report.statements_superseded),
        ("skipped statements", report.statements_skipped),
        ("notifications", report.notifications_imported),
    ] {
        if count > 0 {
            text += &format!(", {label} {count}");
        }
    }
    if !proof::is_proven(report.balance.as_ref()) {
        text += ", and the balances have an unexplained difference";
    }
    text
}

/// Returns whether the account is reconciled.
fn print_breaks(client: &AdminClient, path: &str, json: bool) -> Result<bool> {
    let book = client.get_all::<Reconciliation>(path)?;
    let (breaks, summary) = (&book.breaks, &book.account.summary);
    if json {
        return output::print(book.json_items(), true).map(|()| is_reconciled(&book.account));
    }
    for item in breaks {
        let scale = summary
            .exponent
            .context("the node's response has breaks, but no exponent")?;
        let currency = summary.currency.as_deref().unwrap_or_default();
        let amount = output::format_amount(item.amount, scale, currency);
        let side = match item.side {
            Side::Debit => "debit",
            Side::Credit => "credit",
        };
        let transfer = item
            .transfer_id
            .as_ref()
            .map(|id| format!("transfer {id} "))
            .unwrap_or_default();
        let reference = item.reference.as_deref().unwrap_or_default();
        print_line(&format!(
            "{:>5}  {:<20} {} {:>4} d  {side:<6} {amount:>18}  {transfer}{reference} {}",
            item.id,
            item.kind.name(),
            item.date,
            item.age_days,
            item.description
        ));
    }
    print_totals(&book.account);
    Ok(is_reconciled(&book.account))
}
