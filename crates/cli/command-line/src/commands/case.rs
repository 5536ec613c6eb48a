//! `shanraq compliance case`: works on cases. Compliance staff see sanctions hits and suspicious patterns, and reviewers see
//! exceptions to the controls and suspected intrusions. Both kinds share one sequence of numbers.

use super::screening::print_hit;
use crate::output::{self, format_time, print_line};
use anyhow::Result;
use api_types::accounts::AccountPage;
use api_types::cases::{CaseList, CloseCase, StoredCase};
use api_types::compliance::cases::{
    CaseDetails, CaseObservation, CasePayment, CaseSummary, Clearance, ClearanceList, ComplianceCaseList,
    RevokeClearance, TakeCaseStep,
};
use api_types::payments::Party;
use api_types::queries::Lookup;
use api_types::values::{Decimal, Id, Uint64};
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::books::{BooksClient, Currencies};
use cli_client::grpc::RemoteArgs;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

const CLEARANCES_PATH: &str = "/v1/compliance/clearances";
const COMPLIANCE_PATH: &str = "/v1/compliance/cases";

/// Work on sanctions hits, suspicious patterns, exceptions to the controls and suspected intrusions.
#[derive(Debug, Args)]
pub struct CaseArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the open cases that you may see, newest first.
    List {
        /// Include closed cases.
        #[arg(long)]
        all: bool,
        /// List only the compliance cases that are assigned to this user.
        #[arg(long)]
        assignee: Option<String>,
    },
    /// Close an exception or a suspected intrusion.
    Close {
        /// The case's number.
        id: u64,
        /// What you found. It stays in the journal, so leave out personal data.
        #[arg(long)]
        note: String,
    },
    /// Show a compliance case with its evidence and history.
    Show {
        /// The case's number.
        id: u64,
    },
    /// Give a compliance case to a colleague.
    Assign {
        /// The case's number.
        id: u64,
        /// The colleague's user name.
        user: String,
    },
    /// Add a comment to a compliance case.
    Comment(Step),
    /// Pass a compliance case on for a decision or a report.
    Escalate(Step),
    /// Close a compliance case as a false alarm. Its freezes end, and the hit no longer alerts for this party.
    Clear(Decision),
    /// Close an escalated compliance case as a true hit or as reported. Its freezes remain.
    Confirm(Decision),
    /// Withdraw the confirmation of a sanctions hit. Its freezes remain until the case is cleared.
    Reopen(Step),
    /// List the cleared sanctions hits, including revoked ones.
    Clearances,
    /// Revoke the clearance of a sanctions hit, and screen account holders and waiting payments again.
    Revoke {
        /// The cleared case's number.
        id: u64,
        /// Why. It stays in the journal, so leave out personal data.
        #[arg(long)]
        reason: String,
    },
    /// Write a compliance case with its accounts and transfers as JSON.
    Export {
        /// The case's number.
        id: u64,
        /// A new file, which only you can read. Default: standard output.
        #[arg(long)]
        out: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
struct Step {
    /// The case's number.
    id: u64,
    /// The comment or the reason. It is stored encrypted.
    #[arg(long)]
    note: String,
}

#[derive(Debug, Args)]
struct Decision {
    #[command(flatten)]
    step: Step,
    /// The number of observations that `show` printed. It is needed if an alert has joined the case since its last step.
    #[arg(long, value_name = "N")]
    observation_count: Option<u64>,
}

/// Runs the command.
pub fn run(args: &CaseArgs) -> Result<()> {
    let (client, json) = (AdminClient::new(&args.remote)?, args.remote.json);
    let take = |name: &str, Step { id, note }: &Step, observation_count: Option<u64>| {
        let step = TakeCaseStep {
            step: name.to_owned(),
            assignee: None,
            note: Some(note.as_str().into()),
            observation_count: observation_count.map(Uint64),
        };
        client.post_as::<CaseDetails>(&format!("{COMPLIANCE_PATH}/{id}/steps"), &step)
    };
    let case = match &args.action {
        Action::List { all, assignee } => {
            return print_list(list(&client, *all, assignee.as_deref())?, json);
        }
        Action::Close { id, note } => {
            let note = note.as_str().into();
            let closed =
                client.post_as::<StoredCase>(&format!("/v1/cases/{id}/closure"), &CloseCase { note });
            let is_compliance_case =
                closed.is_err() && client.get(&format!("{COMPLIANCE_PATH}/{id}")).is_ok();
            anyhow::ensure!(
                !is_compliance_case,
                "close a compliance case with `shanraq compliance case clear` or `shanraq compliance case confirm`"
            );
            return print_list(vec![closed?.json], json);
        }
        Action::Clearances => {
            let list = client.get_all::<ClearanceList>(&format!("{CLEARANCES_PATH}?limit=1000"))?;
            return print_clearances(list.json_items().to_vec(), json);
        }
        Action::Revoke { id, reason } => {
            let body = RevokeClearance {
                reason: reason.as_str().into(),
            };
            let revoked =
                client.post_as::<Clearance>(&format!("{CLEARANCES_PATH}/{id}/revocation"), &body)?;
            return print_clearances(vec![revoked.json], json);
        }
        Action::Export { id, out } => {
            let evidence = client.get(&format!("{COMPLIANCE_PATH}/{id}/evidence"))?;
            return output::write_confidential(&format!("{evidence:#}"), out.as_ref());
        }
        Action::Show { id } => client.get_as(&format!("{COMPLIANCE_PATH}/{id}"))?,
        Action::Assign { id, user } => client.post_as(
            &format!("{COMPLIANCE_PATH}/{id}/steps"),
            &TakeCaseStep {
                step: "assign".to_owned(),
                assignee: Some(user.as_str().into()),
                note: None,
                observation_count: None,
            },
        )?,
        Action::Comment(step) => take("comment", step, None)?,
        Action::Escalate(step) => take("escalate", step, None)?,
        Action::Clear(it) => take("clear", &it.step, it.observation_count)?,
        Action::Confirm(it) => take("confirm", &it.step, it.observation_count)?,
        Action::Reopen(step) => take("reopen", step, None)?,
    };
    match (json, &args.action) {
        (true, _) => println!("{:#}", case.json),
        (false, Action::Show { .. }) => {
            print_case(&case, &PaymentPrinter::load(&args.remote, &client, &case)?)
        }
        (false, _) => print_line(&headline(&case.summary)),
    }
    Ok(())
}

/// The cases of both kinds. It fails only if the caller may see neither.
fn list(client: &AdminClient, all: bool, assignee: Option<&str>) -> Result<Vec<Value>> {
    let query = output::given_parameters(&[("assignee", assignee)]);
    let path = format!("{COMPLIANCE_PATH}?{query}open={}&limit=1000", !all);
    let compliance_cases = client.get_all::<ComplianceCaseList>(&path);
    if assignee.is_some() {
        return Ok(compliance_cases?.json_items().to_vec());
    }
    let compliance_cases =
        compliance_cases.map(|page| with_ids(page.cases.iter().map(|case| case.id), page.json_items()));
    let other_cases = client
        .get_as::<CaseList>(&format!("/v1/cases?open={}", !all))
        .map(|page| with_ids(page.cases.iter().map(|case| case.id), page.json_items()));
    let is_forbidden =
        |error: &anyhow::Error| AdminClient::problem(error).is_some_and(|it| it["status"] == 403);
    let mut cases = match (compliance_cases, other_cases) {
        (Ok(first), Ok(second)) => [first, second].concat(),
        (Ok(cases), Err(error)) | (Err(error), Ok(cases)) if is_forbidden(&error) => cases,
        (_, Err(error)) | (Err(error), _) => return Err(error),
    };
    cases.sort_by_key(|(id, _)| std::cmp::Reverse(*id));
    Ok(cases.into_iter().map(|(_, case)| case).collect())
}

fn with_ids(ids: impl Iterator<Item = Uint64>, cases: &[Value]) -> Vec<(Uint64, Value)> {
    ids.zip(cases.iter().cloned()).collect()
}

fn print_list(cases: Vec<Value>, json: bool) -> Result<()> {
    if cases.is_empty() && !json {
        eprintln!("no cases");
    }
    output::print_with_times(&cases.into(), &["opened", "closed"], json)
}

fn print_clearances(clearances: Vec<Value>, json: bool) -> Result<()> {
    if clearances.is_empty() && !json {
        eprintln!("no clearances");
    }
    output::print_with_times(&clearances.into(), &["cleared", "revoked"], json)
}

fn headline(case: &CaseSummary) -> String {
    let assignee = case
        .assignee
        .as_deref()
        .map(|name| format!(", assigned to {name}"))
        .unwrap_or_default();
    format!(
        "case {}: {}, {}{assignee}",
        case.id,
        case.kind,
        case.status.name()
    )
}

/// Prints the payments of a case with the currencies and account names that the caller may read.
struct PaymentPrinter {
    currencies: Currencies,
    account_names: BTreeMap<Decimal, String>,
    account_ledgers: BTreeMap<Decimal, u32>,
}

impl PaymentPrinter {
    fn load(remote: &RemoteArgs, client: &AdminClient, case: &CaseDetails) -> Result<Self> {
        let payments = case.observations.iter().flat_map(|it| &it.payments);
        let subjects = case
            .observations
            .iter()
            .filter_map(|it| it.account_ids.first().copied());
        let ids: BTreeSet<Decimal> = payments
            .flat_map(|it| [it.debit_account_id, it.credit_account_id])
            .chain(subjects)
            .collect();
        let lookup = Lookup {
            ids: ids.into_iter().map(|id| Id(id.0)).collect(),
        };
        let accounts = match lookup.ids.is_empty() {
            true => Vec::new(),
            false => {
                let found = client.query_as::<AccountPage>("/v1/accounts/lookup", &lookup);
                found.map(|it| it.body.accounts).unwrap_or_default()
            }
        };
        Ok(Self {
            currencies: BooksClient::new(remote)?.currencies()?,
            account_ledgers: accounts.iter().map(|it| (it.id, it.ledger)).collect(),
            account_names: accounts
                .into_iter()
                .filter_map(|it| Some((it.id, it.name?)))
                .collect(),
        })
    }

    fn amount(&self, minor: u128, ledger: u32) -> Option<String> {
        let ledger = self.currencies.get(ledger)?;
        Some(output::format_amount(minor, ledger.scale, &ledger.currency))
    }

    fn detail(&self, observation: &CaseObservation) -> String {
        let subject_ledger = || {
            self.account_ledgers
                .get(observation.account_ids.first()?)
                .copied()
        };
        let ledger = observation
            .payments
            .first()
            .map(|it| it.ledger)
            .or_else(subject_ledger);
        with_currencies(&observation.detail, ledger, |minor, ledger| {
            self.amount(minor, ledger)
        })
    }

    fn side(&self, account: Decimal, party: Option<&Party>) -> String {
        let name = party
            .and_then(|it| it.name.as_ref())
            .or(self.account_names.get(&account));
        let number = party.and_then(|it| it.account_number.as_ref());
        let details: Vec<&str> = name.into_iter().chain(number).map(String::as_str).collect();
        match details.is_empty() {
            true => format!("account {account}"),
            false => format!("account {account} ({})", details.join(", ")),
        }
    }

    fn print(&self, payment: &CasePayment) {
        let amount = self
            .amount(payment.amount.0, payment.ledger)
            .unwrap_or_else(|| format!("{} minor units", payment.amount));
        print_line(&format!(
            "  {}  {amount} from {} to {}, transfer {}",
            format_time(payment.timestamp),
            self.side(payment.debit_account_id, payment.debtor.as_ref()),
            self.side(payment.credit_account_id, payment.creditor.as_ref()),
            payment.id
        ));
    }
}

/// Rewrites the amounts that a stored sentence gives in minor units. `ledger` applies to an amount that names none.
fn with_currencies(text: &str, ledger: Option<u32>, format: impl Fn(u128, u32) -> Option<String>) -> String {
    const UNIT: &str = " minor units";
    let is_digit = |it: char| it.is_ascii_digit();
    let (mut shown, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once(UNIT) {
        let (words, digits) = before.split_at(before.trim_end_matches(is_digit).len());
        let named: Option<u32> = after
            .strip_prefix(" in ledger ")
            .and_then(|it| it.split(|it| !is_digit(it)).next()?.parse().ok());
        let minor: Option<u128> = digits.parse().ok();
        match minor
            .zip(named.or(ledger))
            .and_then(|(minor, ledger)| format(minor, ledger))
        {
            Some(amount) => shown.extend([words, amount.as_str()]),
            None => shown.extend([before, UNIT]),
        }
        rest = after;
    }
    shown + rest
}

fn print_case(case: &CaseDetails, payments: &PaymentPrinter) {
    print_line(&headline(&case.summary));
    print_line(&format!("observation count: {}", case.summary.observation_count));
    if let Some(name) = case.summary.name.as_deref() {
        print_line(&format!(
            "name: {name}, in the field {} of {}",
            case.field.as_deref().unwrap_or_default(),
            case.metadata.as_deref().unwrap_or_default()
        ));
    }
    if let Some(number) = &case.account_number {
        print_line(&format!("a decision applies to the account number {number}"));
    }
    for id in &case.confirmed_cases {
        print_line(&format!("case {id} confirmed the same name or list entry"));
    }
    for customer in &case.customers {
        let effect = if customer.frozen {
            "is frozen"
        } else {
            "will be frozen by a confirmation"
        };
        print_line(&format!(
            "customer {} {effect}, with all of their accounts",
            customer.owner
        ));
        for id in &customer.account_ids {
            print_line(&format!("  account {id}"));
        }
        if customer.incomplete {
            print_line("  the list is incomplete, because a shard is down or there are too many accounts");
        }
    }
    case.hits.iter().for_each(print_hit);
    for observation in &case.observations {
        let rule = observation.rule.as_ref().unwrap_or(&case.summary.kind);
        print_line(&format!(
            "{}  {rule}: {}",
            format_time(observation.timestamp),
            payments.detail(observation)
        ));
        for payment in &observation.payments {
            payments.print(payment);
        }
        if case.summary.name.is_none() && observation.payments.len() < observation.transfer_ids.len() {
            let ids: Vec<String> = observation.transfer_ids.iter().map(ToString::to_string).collect();
            print_line(&format!("  transfers: {}", ids.join(" ")));
        }
    }
    for event in &case.history {
        let step = &event.step;
        let [user, assignee, note] =
            [&event.user, &event.assignee, &event.note].map(|it| it.as_deref().unwrap_or_default());
        print_line(
            format!(
                "{}  {user} {step}: {assignee}{note}",
                format_time(event.timestamp)
            )
            .trim_end(),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_in_a_sentence_are_shown_in_their_currency() {
        let euros =
            |minor: u128, ledger: u32| (ledger == 978).then(|| output::format_amount(minor, 2, "EUR"));
        for (text, ledger, expected) in [
            ("under 90000 minor units.", Some(978), "under 900.00 EUR."),
            (
                "of 100 minor units in ledger 978,",
                None,
                "of 1.00 EUR in ledger 978,",
            ),
            (
                "of 100 minor units in ledger 1,",
                Some(978),
                "of 100 minor units in ledger 1,",
            ),
            ("under 100 minor units.", None, "under 100 minor units."),
        ] {
            assert_eq!(with_currencies(text, ledger, euros), expected);
        }
    }
}
