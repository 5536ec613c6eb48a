//! `shanraq privacy person`: answers a data subject's request for access or erasure.

use crate::output::{self, format_time, print_line};
use crate::terminal::confirm;
use anyhow::{Context, Result, ensure};
use api_types::privacy::{AccountIds, CancelErasure, ErasePerson, ErasureList, ErasureStatus, PersonStatus};
use api_types::values::{Id, List};
use clap::{Args, Subcommand};
use cli_client::account_lookup::AccountArg;
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use cli_client::id;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::path::PathBuf;

const PATH: &str = "/v1/persons";

/// Export or erase one person's data.
#[derive(Debug, Args)]
pub struct PersonArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

/// The accounts of a person.
#[derive(Debug, Args)]
pub struct PersonSelection {
    /// All accounts with this `user_data_128`.
    #[arg(long, value_parser = id::parse)]
    owner: Option<u128>,
    /// The id or IBAN of an account of the person. May be repeated.
    #[arg(long = "account", value_name = "ACCOUNT")]
    accounts: Vec<AccountArg>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show a person's accounts, what an erasure covers, and how far it has come. It changes nothing.
    Status(PersonSelection),
    /// Write a person's accounts and transfers as JSON.
    Export {
        #[command(flatten)]
        person: PersonSelection,
        /// A new file. Default: standard output.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Make the text of a person's closed accounts and their transfers unreadable. With --now, exits with 2 if a key
    /// is not destroyed yet.
    Erase {
        #[command(flatten)]
        person: PersonSelection,
        /// Your reference of the request. It stays in the journal, so leave out personal data.
        #[arg(long)]
        reference: String,
        /// Destroy the keys now, instead of after the grace period.
        #[arg(long)]
        now: bool,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Cancel an erasure whose keys are not destroyed yet.
    Cancel(PersonSelection),
    /// List the erased accounts.
    Erasures {
        /// List only those whose keys still exist.
        #[arg(long)]
        pending: bool,
    },
}

impl PersonSelection {
    pub fn owner(&self) -> Option<Id> {
        self.owner.map(Id)
    }

    pub fn account_ids(&self, remote: &RemoteArgs) -> Result<AccountIds> {
        let ids = self.accounts.iter().map(|it| it.id(remote, None).map(Id));
        Ok(List(ids.collect::<Result<_>>()?))
    }

    fn query(&self, remote: &RemoteArgs) -> Result<String> {
        let owner = self.owner.map(|owner| format!("owner={owner}"));
        let ids: Vec<String> = self
            .account_ids(remote)?
            .0
            .iter()
            .map(|id| id.0.to_string())
            .collect();
        let accounts = (!ids.is_empty()).then(|| format!("account_ids={}", ids.join(",")));
        let parameters: Vec<String> = owner.into_iter().chain(accounts).collect();
        ensure!(
            !parameters.is_empty(),
            "name the person with --owner or --account"
        );
        Ok(parameters.join("&"))
    }
}

/// Runs the command. Returns false if `erase --now` has not destroyed every key.
pub fn run(args: &PersonArgs) -> Result<bool> {
    let (client, json) = (AdminClient::new(&args.remote)?.for_long_work(), args.remote.json);
    let status_of = |person: &PersonSelection| {
        client.get_as::<PersonStatus>(&format!("{PATH}?{}", person.query(&args.remote)?))
    };
    let status = match &args.action {
        Action::Status(person) => status_of(person)?,
        Action::Cancel(person) => client.post_as(
            &format!("{PATH}/cancel"),
            &CancelErasure {
                owner: person.owner(),
                account_ids: Some(person.account_ids(&args.remote)?),
            },
        )?,
        Action::Export { person, out } => {
            return export(&client, &person.query(&args.remote)?, out.as_ref()).map(|()| true);
        }
        Action::Erasures { pending } => {
            let list = client.get_all::<ErasureList>(&format!("/v1/erasures?open={pending}"))?;
            let times = ["ordered", "due", "key_destroyed"];
            return output::print_with_times(&list.json_items().into(), &times, json).map(|()| true);
        }
        Action::Erase {
            person,
            reference,
            now,
            yes,
        } => {
            let plan = status_of(person)?;
            let accounts = &plan.accounts;
            if !yes && accounts.iter().all(|it| it.obstacle.is_none()) {
                describe(&plan)
                    .iter()
                    .for_each(|line| eprintln!("{}", logs::escape_for_terminal(line)));
                confirm(
                    false,
                    if *now {
                        "Erase these accounts' text for good?"
                    } else {
                        "Erase these accounts' text?"
                    },
                )?;
            }
            // Only the accounts that were shown are erased, even if the owner has opened another since.
            let ids = accounts.iter().map(|it| it.account_id.into()).collect();
            let body = ErasePerson {
                owner: None,
                account_ids: Some(List(ids)),
                reference: reference.as_str().into(),
                immediately: Some(*now),
            };
            client.post_as(&format!("{PATH}/erase"), &body)?
        }
    };
    match json {
        true => println!("{:#}", status.json),
        false => describe(&status).iter().for_each(|line| print_line(line)),
    }
    let is_unfinished = matches!(args.action, Action::Erase { now: true, .. })
        && matches!(status.status, ErasureStatus::Pending | ErasureStatus::Readable);
    if is_unfinished {
        eprintln!(
            "shanraq: the erasure is ordered, but its keys are not destroyed yet; see `shanraq privacy status`"
        );
    }
    Ok(!is_unfinished)
}

fn describe(status: &PersonStatus) -> Vec<String> {
    let mut lines = Vec::new();
    for account in &status.accounts {
        let state = match (account.status, account.erasure.as_ref()) {
            (ErasureStatus::Pending, erasure) => match erasure.and_then(|it| it.due).map(format_time) {
                None => "withheld; the key is being destroyed".to_owned(),
                Some(due) => format!("withheld; the key is due to be destroyed at {due}"),
            },
            (ErasureStatus::Readable, Some(_)) => "readable; its erasure is suspended".to_owned(),
            (ErasureStatus::Suppressed, _) => {
                "text from before privacy was enabled is only suppressed; later text is unreadable".to_owned()
            }
            (ErasureStatus::Destroyed, Some(erasure)) => {
                let time = erasure.key_destroyed.map(format_time).unwrap_or_default();
                format!("destroyed at {time}")
            }
            (other, _) => other.to_string(),
        };
        let name = account
            .name
            .as_deref()
            .map(|name| format!(" ({name})"))
            .unwrap_or_default();
        let balance = if account.has_balance {
            "; it has a balance"
        } else {
            ""
        };
        lines.push(format!("account {}{name}: {state}{balance}", account.account_id));
        lines.extend(
            account
                .obstacle
                .as_deref()
                .map(|obstacle| format!("  blocked: {obstacle}")),
        );
    }
    lines.push(format!(
        "{} transfers have text. {} of them are shared: an erasure makes their text unreadable for the counterparty too.",
        status.transfers_with_text,
        status.shared_transfers
    ));
    if status.suppressed_only.0 != 0 {
        lines.push(format!(
            "{} texts were stored before privacy was enabled. An erasure only suppresses them: the data key still opens them.",
            status.suppressed_only
        ));
    }
    if let Some(cases) = status.cases.filter(|it| it.0 != 0) {
        lines.push(format!(
            "An erasure covers the evidence and notes of {cases} compliance cases."
        ));
    }
    lines.extend(status.remains.iter().map(|it| format!("remains: {it}")));
    lines
}

/// Metadata is copied as it was stored, because parsing it could round its numbers.
#[derive(Deserialize, Serialize)]
struct Export {
    exported: String,
    accounts: Vec<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier_names: Vec<Box<RawValue>>,
    transfers: Vec<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unbooked_transfers: Vec<Box<RawValue>>,
    #[serde(skip_serializing)]
    next_page: Option<String>,
}

fn export(client: &AdminClient, query: &str, out: Option<&PathBuf>) -> Result<()> {
    let path = format!("{PATH}/export?{query}");
    let read = |path: &str| -> Result<Export> {
        serde_json::from_slice(&client.download(path)?).context("the node's response is not an export")
    };
    let mut export = read(&path)?;
    while let Some(token) = export.next_page.take() {
        eprintln!("read {} transfers", export.transfers.len());
        let page = read(&format!("{path}&page={token}"))?;
        export.transfers.extend(page.transfers);
        export.unbooked_transfers.extend(page.unbooked_transfers);
        export.next_page = page.next_page;
    }
    output::write_confidential(&serde_json::to_string_pretty(&export)?, out)
}
