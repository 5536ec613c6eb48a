//! `shanraq approval`: the rules of two-person approval, and the proposals that wait for it.

use crate::output::{self, format_time, print_line};
use anyhow::{Context, Result, bail, ensure};
use api_types::accounts::AccountPage;
use api_types::approvals::ProposalStatus;
use api_types::approvals::{
    ApprovalRulesInForce, ApproveProposal, ChangeSubject, NewAmountRule, ProposalList, ProposeChange,
    RejectProposal, StoredProposal,
};
use api_types::values::{Decimal, MinorUnits, ShortText};
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use cli_client::admin_client::AdminClient;
use cli_client::amount::AmountArg;
use cli_client::grpc::{Descriptions, RemoteArgs};
use cli_client::ledger_lookup::LedgerArg;
use cli_client::response::Response;
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashMap};
use std::io::IsTerminal;

const RULES: &str = "/v1/approval-rules";

/// Require a second person for large transfers and for changes to access, keys and settings.
#[derive(Debug, Args)]
pub struct ApprovalArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Turn approval on or off, or set the limits of a ledger. Without a subcommand, show the rules.
    Rule {
        #[command(subcommand)]
        change: Option<RuleChange>,
    },
    /// List the pending proposals, newest first.
    List {
        /// Include finished proposals.
        #[arg(long)]
        all: bool,
    },
    /// Show a proposal with its changes or transfers.
    Show {
        /// The proposal's number.
        id: u64,
    },
    /// Approve another person's proposal. You must have logged in with a second factor in the last 5 minutes.
    Approve {
        /// The proposal's number.
        id: u64,
        /// The hash that `approval show` printed. Without it, the command shows the proposal and asks.
        #[arg(long)]
        hash: Option<String>,
    },
    /// Reject a proposal, withdraw your own, or stop an approved payment file.
    Reject {
        /// The proposal's number.
        id: u64,
        /// Why. It stays in the journal, so leave out personal data.
        #[arg(long)]
        reason: String,
    },
    /// Propose the live settings or the data key that wait for approval.
    Propose {
        /// What to propose.
        subject: Subject,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Subject {
    LiveSettings,
    DataKey,
}

#[derive(Debug, Subcommand)]
enum RuleChange {
    /// Turn approval on. Every transfer then needs it until its ledger has a rule. Two approvers must have set up their login.
    Enable,
    /// Turn approval off, and remove all limits.
    Disable,
    /// Replace the rule of a ledger. This also turns approval on.
    #[command(group = ArgGroup::new("limits").required(true).multiple(true))]
    Set {
        /// The ledger's number or currency.
        #[arg(long)]
        ledger: LedgerArg,
        /// A transfer of more than this needs approval: 12.50EUR, 12.50, or 1250 in minor units.
        #[arg(long, value_name = "AMOUNT", group = "limits")]
        above: Option<AmountArg>,
        /// A transfer needs approval if it would take its maker's total for the UTC day above this.
        #[arg(long, value_name = "AMOUNT", group = "limits")]
        daily_total: Option<AmountArg>,
        /// A service account to which the limits do not apply. Can be repeated.
        #[arg(long, value_name = "NAME")]
        exempt: Vec<String>,
        /// Let one person move any amount.
        #[arg(long, group = "limits", conflicts_with_all = ["above", "daily_total", "exempt"])]
        unlimited: bool,
    },
    /// Remove the rule of a ledger. Every transfer in it then needs approval.
    Remove {
        /// The ledger's number or currency.
        #[arg(long)]
        ledger: LedgerArg,
    },
}

/// Runs the command. Returns `false` if the ledger refused transfers that were approved.
pub fn run(args: &ApprovalArgs) -> Result<bool> {
    let (client, json) = (AdminClient::new(&args.remote)?, args.remote.json);
    // A security officer may not read the ledgers, and then sees minor units.
    let descriptions = || {
        args.remote
            .connect()
            .and_then(|mut grpc| grpc.ledger_descriptions())
    };
    let proposal = match &args.action {
        Action::Rule { change } => {
            let rules: Response<ApprovalRulesInForce> = match change {
                Some(change) => client.put_as(
                    RULES,
                    &changed_rules(&client.get_as(RULES)?, change, &args.remote)?,
                )?,
                None => client.get_as(RULES)?,
            };
            return output::print(&[rules.json], json).map(|()| true);
        }
        Action::List { all } => {
            let list = client.get_as::<ProposalList>(&format!("/v1/proposals?pending={}", !all))?;
            let (proposals, descriptions) = (&list.proposals, descriptions().unwrap_or_default());
            match json {
                true => output::print(list.json_items(), true)?,
                false if proposals.is_empty() => eprintln!("no proposals"),
                false => proposals
                    .iter()
                    .for_each(|it| print_line(&summary(it, &descriptions))),
            }
            return Ok(true);
        }
        Action::Show { id } => read_proposal(&client, *id)?,
        Action::Approve { id, hash } => {
            let hash = match hash {
                Some(hash) => hash.trim().into(),
                None => confirm(
                    &args.remote,
                    &client,
                    &read_proposal(&client, *id)?.body,
                    &descriptions().unwrap_or_default(),
                )?,
            };
            client.post_as(&format!("/v1/proposals/{id}/approval"), &ApproveProposal { hash })?
        }
        Action::Reject { id, reason } => client.post_as(
            &format!("/v1/proposals/{id}/rejection"),
            &RejectProposal {
                reason: reason.as_str().into(),
            },
        )?,
        Action::Propose { subject } => {
            let subject = match subject {
                Subject::LiveSettings => ChangeSubject::LiveSettings,
                Subject::DataKey => ChangeSubject::DataKey,
            };
            client.post_as("/v1/proposals", &ProposeChange { subject })?
        }
    };
    match json {
        true => output::print(std::slice::from_ref(&proposal.json), true)?,
        false => print_proposal(
            &args.remote,
            &client,
            &proposal,
            &descriptions().unwrap_or_default(),
        ),
    }
    Ok(!matches!(args.action, Action::Approve { .. }) || proposal.refused.is_empty())
}

/// The rules of other ledgers are sent back as they came, so that they keep limits that only a newer node knows.
fn changed_rules(
    current: &Response<ApprovalRulesInForce>,
    change: &RuleChange,
    remote: &RemoteArgs,
) -> Result<Value> {
    let mut rules = current.json_items().to_vec();
    let position_of = |ledger: u32| current.rules.iter().position(|rule| rule.ledger == ledger);
    match change {
        RuleChange::Enable => {}
        RuleChange::Disable => return Ok(json!({ "enabled": false })),
        RuleChange::Remove { ledger } => {
            let ledger = ledger.number(remote)?;
            let position = position_of(ledger);
            rules.remove(position.with_context(|| format!("--ledger: ledger {ledger} has no rule"))?);
        }
        RuleChange::Set {
            ledger,
            above,
            daily_total,
            exempt,
            unlimited,
        } => {
            let ledger = ledger.number(remote)?;
            let minor = |amount: &AmountArg| match amount {
                AmountArg::Minor(minor) => Ok(MinorUnits(*minor)),
                decimal => decimal
                    .to_minor(ledger, remote.connect()?.ledger_descriptions()?.get(&ledger))
                    .map(MinorUnits),
            };
            let rule = NewAmountRule {
                ledger,
                amount_max: above.as_ref().map(minor).transpose().context("--above")?,
                daily_total_max: daily_total
                    .as_ref()
                    .map(minor)
                    .transpose()
                    .context("--daily-total")?,
                exempt: Some(exempt.iter().cloned().map(ShortText).collect()),
                unlimited: unlimited.then_some(true),
            };
            if let Some(position) = position_of(ledger) {
                rules.remove(position);
            }
            rules.push(json!(rule));
        }
    }
    Ok(json!({ "enabled": true, "rules": rules }))
}

/// Reads a proposal with all of its transfers.
fn read_proposal(client: &AdminClient, id: u64) -> Result<Response<StoredProposal>> {
    let mut proposal = client.get_as::<StoredProposal>(&format!("/v1/proposals/{id}"))?;
    while proposal.transfer_count as usize > proposal.transfers.len() {
        let path = format!("/v1/proposals/{id}?offset={}", proposal.transfers.len());
        let mut page = client.get_as::<StoredProposal>(&path)?;
        if page.transfers.is_empty() {
            break;
        }
        proposal.append(&mut page);
    }
    Ok(proposal)
}

/// Shows the proposal, and returns its hash if the user agrees.
fn confirm(
    remote: &RemoteArgs,
    client: &AdminClient,
    proposal: &StoredProposal,
    descriptions: &Descriptions,
) -> Result<ShortText> {
    if let Some(obstacle) = &proposal.obstacle {
        bail!("{obstacle}");
    }
    ensure!(
        std::io::stdin().is_terminal(),
        "--hash: is required without a terminal; `shanraq approval show` prints it"
    );
    print_proposal(remote, client, proposal, descriptions);
    ensure!(
        crate::terminal::prompt_line("Type yes to approve")? == "yes",
        "the proposal was not approved"
    );
    let hash = proposal.hash.clone().map(ShortText);
    hash.context("the node's response has no hash of the proposal")
}

fn amount_text(amount: Decimal, ledger: u32, descriptions: &Descriptions) -> String {
    match descriptions.get(&ledger).filter(|it| !it.currency.is_empty()) {
        Some(it) => output::format_amount(amount.0, it.scale as u8, &it.currency),
        None => format!("{amount} in ledger {ledger}"),
    }
}

fn summary(proposal: &StoredProposal, descriptions: &Descriptions) -> String {
    let totals = proposal
        .totals
        .iter()
        .map(|total| amount_text(total.amount, total.ledger, descriptions));
    let changes = proposal.changes.iter().map(|change| change.item.clone());
    let content = totals.chain(changes).collect::<Vec<_>>().join(", ");
    let created = format_time(proposal.created);
    format!(
        "{}  {}  {created}  {}  {}: {content}",
        proposal.id,
        proposal.status.name(),
        proposal.maker,
        proposal.kind
    )
}

/// The names of the proposal's accounts, as far as the user may read them.
fn account_names(client: &AdminClient, proposal: &StoredProposal) -> Result<HashMap<u128, String>> {
    let ids: BTreeSet<u128> = proposal
        .transfers
        .iter()
        .flat_map(|it| [it.debit_account_id.0, it.credit_account_id.0])
        .collect();
    let ids: Vec<Decimal> = ids.into_iter().filter(|id| *id != 0).map(Decimal).collect();
    let mut names = HashMap::new();
    for ids in ids.chunks(ledger::EVENTS_PER_REQUEST_MAX) {
        let page = client.query_as::<AccountPage>("/v1/accounts/lookup", &json!({ "ids": ids }))?;
        names.extend(
            page.body
                .accounts
                .into_iter()
                .filter_map(|it| Some((it.id.0, it.name?))),
        );
    }
    Ok(names)
}

fn print_proposal(
    remote: &RemoteArgs,
    client: &AdminClient,
    proposal: &StoredProposal,
    descriptions: &Descriptions,
) {
    print_line(&summary(proposal, descriptions));
    print_line(&format!("expires {}", format_time(proposal.expires)));
    print_line(&format!("reason {}", proposal.reason));
    for (name, value) in [
        ("hash", &proposal.hash),
        ("file_sha256", &proposal.file_sha256),
        ("decided_by", &proposal.decided_by),
        ("note", &proposal.note),
    ] {
        if let Some(value) = value {
            print_line(&format!("{name} {value}"));
        }
    }
    for change in &proposal.changes {
        print_line(&format!("@@ {}", change.item));
        print_difference(&change.before, &change.after);
    }
    if let Some(cutoff) = proposal
        .cutoff
        .filter(|_| proposal.status == ProposalStatus::Pending)
        && let Err(error) = super::period::print_proposed_close(remote, cutoff.0)
    {
        print_line(&format!("the checklist of this close cannot be shown: {error:#}"));
    }
    let names = account_names(client, proposal).unwrap_or_default();
    let account = |id: Decimal| match names.get(&id.0) {
        Some(name) => format!("{id} ({name:?})"),
        None => id.to_string(),
    };
    for transfer in &proposal.transfers {
        let mut details = transfer.flags.clone();
        details.extend(transfer.pending_id.map(|id| format!("of hold {id}")));
        details.extend(transfer.added_amount.zip(transfer.new_total).map(|amounts| {
            let [added, total] =
                <[Decimal; 2]>::from(amounts).map(|it| amount_text(it, transfer.ledger, descriptions));
            format!("adds {added} to a new total of {total}")
        }));
        details.extend(transfer.refund_of.map(|id| format!("refund of {id}")));
        details.extend(
            transfer
                .accounting_time
                .map(|it| format!("accounting date ends {}", format_time(it))),
        );
        details.extend(transfer.closing_entry.then(|| "closing entry".to_owned()));
        details.extend(transfer.timestamp.map(format_time));
        details.extend(transfer.reference.as_ref().map(|it| format!("reference {it:?}")));
        details.extend(transfer.metadata.clone().filter(|it| !it.is_empty()));
        print_line(&format!(
            "transfer {}: {} from {} to {}  {}",
            transfer.id,
            amount_text(transfer.amount, transfer.ledger, descriptions),
            account(transfer.debit_account_id),
            account(transfer.credit_account_id),
            details.join(" ")
        ));
    }
    if proposal.awaits_repeat == Some(true) {
        print_line("the change is made when its maker repeats the request after the approval");
    }
    if proposal.awaits_booking == Some(true) {
        print_line(
            "the transfers are not booked yet; the ledger retries until the proposal expires, and after a restore they need a replay",
        );
    }
    for (result, count) in &proposal.refused {
        print_line(&format!(
            "the ledger refused {count} of the transfers with {result}"
        ));
    }
    for control in &proposal.refused_by {
        print_line(&format!("refused by: {control}"));
    }
    if proposal.status == ProposalStatus::Approved
        && proposal.kind == "payment_file"
        && proposal.note.is_none()
    {
        print_line("the maker pays the file by uploading it again before it expires");
    }
    if let Some(part) = &proposal.key_part {
        print_line(&format!(
            "give this second part to the credential's owner, and to nobody else: {part}"
        ));
    }
}

/// Prints the lines between the first and the last difference as removed and added, and the others as they are.
fn print_difference(before: &str, after: &str) {
    let (before, after): (Vec<&str>, Vec<&str>) = (before.lines().collect(), after.lines().collect());
    let same_start = before
        .iter()
        .zip(&after)
        .take_while(|(old, new)| old == new)
        .count();
    let (old, new) = (&before[same_start..], &after[same_start..]);
    let same_end = old
        .iter()
        .rev()
        .zip(new.iter().rev())
        .take_while(|(old, new)| old == new)
        .count();
    let ((removed, end), added) = (old.split_at(old.len() - same_end), &new[..new.len() - same_end]);
    for (sign, lines) in [
        (' ', &before[..same_start]),
        ('-', removed),
        ('+', added),
        (' ', end),
    ] {
        lines
            .iter()
            .for_each(|line| print_line(&format!("{sign} {line}")));
    }
}
