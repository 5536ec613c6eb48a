//! `shanraq privacy`: account keys, retention periods, legal holds and the rule for card numbers.

use super::person::PersonSelection;
use crate::output::{self, format_time, print_line};
use crate::terminal::confirm;
use anyhow::{Context as _, Result, ensure};
use api_types::privacy::{
    EnablePrivacy, PlaceLegalHold, PrivacyStatus, ReleaseLegalHold, RetentionPeriods, SetCardNumberRule,
};
use clap::{Args, Subcommand, ValueEnum};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use cli_client::response::Response;
use serde_json::{Value, json};

const PATH: &str = "/v1/privacy";

/// Export or erase a person's data, and manage retention periods and legal holds.
#[derive(Debug, Args)]
pub struct PrivacyArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Encrypt all new customer text with the keys of its accounts, so that it can be erased. The nodes need a key store.
    Enable {
        /// Create new keys, because the key store is lost for good. The text under the old keys stays unreadable.
        #[arg(long)]
        replace_lost_keys: bool,
        /// Do not ask for confirmation.
        #[arg(long, requires = "replace_lost_keys")]
        yes: bool,
    },
    /// Show the keys, erasures, retention periods and legal holds. Exits with 2 if something needs attention.
    Status {
        /// Also read the retention period of service logs from this topology's log store.
        #[arg(long, value_name = "FILE")]
        topology: Option<std::path::PathBuf>,
    },
    /// Let a restored ledger destroy keys. Do this only if it has replaced the original.
    Adopt {
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Change retention periods. Data cannot be erased during its period, and a daily job erases it afterwards.
    #[command(group = clap::ArgGroup::new("periods").required(true).multiple(true))]
    Retention {
        /// Days from the closing of an account to the erasure of its text, or `none`.
        #[arg(long, group = "periods", value_name = "DAYS", value_parser = parse_period)]
        customer_text: Option<Period>,
        /// Days from the closing of a compliance case to its removal, or `none`.
        #[arg(long, group = "periods", value_name = "DAYS", value_parser = parse_period)]
        closed_cases: Option<Period>,
        /// Days for which an erasure can be cancelled, up to 30.
        #[arg(long, group = "periods", value_name = "DAYS")]
        grace: Option<u32>,
    },
    /// Place a legal hold, which stops erasure and expiry.
    Hold {
        /// A name for the matter, of letters, digits and _.
        name: String,
        #[command(flatten)]
        person: PersonSelection,
        /// Cover the whole ledger, and stop the expiry of base backups.
        #[arg(long, conflicts_with_all = ["owner", "accounts"], required_unless_present_any = ["owner", "accounts"])]
        everything: bool,
        /// Why. It stays in the journal, so leave out personal data.
        #[arg(long)]
        reason: String,
    },
    /// Release a legal hold.
    Release {
        /// The hold's name.
        name: String,
    },
    /// Choose the fields in which what looks like a card number is stored instead of refused.
    CardNumbers {
        #[arg(value_enum, help = "The rule")]
        rule: CardNumberRule,
        /// reference, account_number, aliases, mapping, statement, or a path such as metadata.order.
        #[arg(value_name = "FIELD", required_if_eq("rule", "exempt"))]
        fields: Vec<String>,
    },
    Person(super::person::PersonArgs),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum CardNumberRule {
    /// Add these fields to the exempt ones.
    Exempt,
    /// End the exemption of these fields, or of all.
    Refuse,
}

impl CardNumberRule {
    fn applied_to(self, exempt: &[String], fields: &[String]) -> SetCardNumberRule {
        let changed: Vec<&String> = match self {
            Self::Exempt => exempt.iter().chain(fields).collect(),
            Self::Refuse => exempt
                .iter()
                .filter(|it| !fields.is_empty() && !fields.contains(it))
                .collect(),
        };
        SetCardNumberRule {
            refuse: Some(true),
            exempt_fields: (changed.len() != exempt.len())
                .then(|| changed.iter().map(|it| it.as_str().into()).collect()),
        }
    }
}

/// A retention period, or none.
#[derive(Clone, Copy, Debug)]
struct Period {
    days: Option<u32>,
}

fn parse_period(text: &str) -> Result<Period, String> {
    match text {
        "none" => Ok(Period { days: None }),
        days => days
            .parse()
            .map(|days| Period { days: Some(days) })
            .or(Err("must be a number of days, or `none`".to_owned())),
    }
}

/// Runs the command. Returns false if `status` finds a problem.
pub fn run(args: &PrivacyArgs) -> Result<bool> {
    let client = || AdminClient::new(&args.remote).map(AdminClient::for_long_work);
    let status: Response<PrivacyStatus> = match &args.action {
        Action::Person(args) => return super::person::run(args),
        Action::Status { .. } => client()?.get_as(PATH)?,
        Action::Enable {
            replace_lost_keys,
            yes,
        } => {
            if *replace_lost_keys {
                confirm(*yes, "Give up all text under the old account keys?")?;
            }
            eprintln!("Preparing the account keys in the key store. With Vault, this can take minutes.");
            let status = client()?.post_as::<PrivacyStatus>(
                &format!("{PATH}/enable"),
                &EnablePrivacy {
                    replace_lost_keys: Some(*replace_lost_keys),
                },
            )?;
            ensure!(
                status.keys_loaded,
                "privacy is on, but the node cannot load the keys; see `shanraq privacy status`"
            );
            eprintln!(
                "Without the key store, no customer text can be read. The archive has a copy of only the default one."
            );
            status
        }
        Action::Adopt { yes } => {
            confirm(
                *yes,
                "Let this ledger destroy keys that every other copy of it also uses?",
            )?;
            client()?.post_as(&format!("{PATH}/adopt"), &json!({}))?
        }
        Action::Retention {
            customer_text,
            closed_cases,
            grace,
        } => {
            let current = client()?.get_as::<PrivacyStatus>(PATH)?;
            let old = &current.retention;
            let periods = RetentionPeriods {
                customer_text_days: customer_text.map_or(old.customer_text_days, |it| it.days),
                closed_cases_days: closed_cases.map_or(old.closed_cases_days, |it| it.days),
                grace_days: grace.unwrap_or(old.grace_days),
            };
            let mut body = json!(periods);
            output::merge(&mut body, unknown_periods(&current));
            client()?.put_as(&format!("{PATH}/retention"), &body)?
        }
        Action::Hold {
            name,
            person,
            everything,
            reason,
        } => {
            let body = PlaceLegalHold {
                name: name.as_str().into(),
                reason: reason.as_str().into(),
                owner: person.owner(),
                account_ids: Some(person.account_ids(&args.remote)?),
                everything: Some(*everything),
            };
            client()?.post_as("/v1/legal-holds", &body)?
        }
        Action::Release { name } => client()?.post_as(
            "/v1/legal-holds/end",
            &ReleaseLegalHold {
                name: name.as_str().into(),
            },
        )?,
        Action::CardNumbers { rule, fields } => {
            let current = client()?
                .get_as::<PrivacyStatus>(PATH)?
                .body
                .card_number_exemptions;
            client()?.put_as(
                &format!("{PATH}/card-numbers"),
                &rule.applied_to(&current, fields),
            )?
        }
    };
    let log_retention = match &args.action {
        Action::Status { topology: Some(file) } => {
            Some(super::logs_prepare::describe_retention(file).context("--topology")?)
        }
        _ => None,
    };
    print_report(&status, log_retention, args.remote.json);
    for hold in &status.legal_holds {
        if let (Some(owner), Some(false)) = (hold.owner, hold.owner_has_accounts) {
            eprintln!(
                "warning: legal hold {} names owner {owner}, who has no accounts; check the id",
                hold.name
            );
        }
    }
    let is_healthy = status.key_store_error.is_none()
        && status.overdue_erasures == 0
        && status.keys_loaded == status.enabled;
    Ok(is_healthy || !matches!(args.action, Action::Status { .. }))
}

fn print_report(status: &Response<PrivacyStatus>, log_retention: Option<String>, is_json: bool) {
    if is_json {
        let mut report = status.json.clone();
        if let Some(text) = log_retention {
            report["log_retention"] = text.into();
        }
        println!("{report:#}");
    } else {
        print_status(status, log_retention);
    }
}

/// The periods that only a newer node knows. A request that omitted them would remove them.
fn unknown_periods(status: &Response<PrivacyStatus>) -> Value {
    let known = json!(status.retention);
    let mut periods = status.json["retention"].clone();
    if let Value::Object(periods) = &mut periods {
        periods.retain(|name, _| known.get(name).is_none());
    }
    periods
}

fn print_status(status: &PrivacyStatus, log_retention: Option<String>) {
    let row = |name: &str, value: String| print_line(&format!("{name:<15} {value}"));
    let privacy = match status.enabled {
        true => format!(
            "on since {}",
            status.enabled_since.map(format_time).unwrap_or_default()
        ),
        false => "off".to_owned(),
    };
    row("privacy", privacy);
    row(
        "key store",
        status.key_store.as_deref().unwrap_or("none").to_owned(),
    );
    if let Some(error) = status.key_store_error.as_deref() {
        row("PROBLEM", error.to_owned());
    }
    if status.keys_inherited {
        row(
            "restored copy",
            "it destroys no key until `shanraq privacy adopt`".to_owned(),
        );
    }
    row(
        "erased accounts",
        format!(
            "{} completed, {} pending, of which {} overdue",
            status.completed_erasures, status.pending_erasures, status.overdue_erasures
        ),
    );
    let period = |days: Option<u32>| match days {
        Some(days) => format!("{days} days"),
        None => "no retention period".to_owned(),
    };
    row("customer text", period(status.retention.customer_text_days));
    row("closed cases", period(status.retention.closed_cases_days));
    row("grace period", period(Some(status.retention.grace_days)));
    if let Some(text) = log_retention {
        row("service logs", text);
    }
    for sentence in &status.other_retention {
        row("other data", sentence.clone());
    }
    if let Some(run) = &status.last_retention_run {
        let (at, erased, removed) = (format_time(run.timestamp), run.erased_accounts, run.removed_cases);
        row(
            "retention job",
            format!(
                "{at}: {erased} accounts erased, {removed} cases removed, {} kept",
                run.kept
            ),
        );
    }
    row(
        "card numbers",
        match &status.card_number_exemptions[..] {
            _ if !status.refuses_card_numbers => {
                "counted, until the cluster activates its new rules".to_owned()
            }
            [] => "refused".to_owned(),
            exempt => format!("refused, except in {}", exempt.join(", ")),
        },
    );
    for hold in &status.legal_holds {
        let owner = hold.owner.map(|owner| format!("owner {owner}"));
        let accounts = hold.account_ids.iter().map(|id| format!("account {id}"));
        let everything = hold.everything.then(|| "everything".to_owned());
        let scope: Vec<String> = everything.into_iter().chain(owner).chain(accounts).collect();
        row(
            "legal hold",
            format!("{} on {}: {}", hold.name, scope.join(", "), hold.reason),
        );
    }
}
