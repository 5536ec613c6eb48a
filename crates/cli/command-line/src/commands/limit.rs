//! `shanraq compliance limit`: caps the count and the sum of transfers per account or user.

use crate::output::{self, print_line};
use anyhow::{Context, Result, ensure};
use api_types::accounts::StoredAccount;
use api_types::compliance::limits::{LimitFigures, LimitInForce, LimitList, LimitOwner, SetLimit};
use api_types::values::{Decimal, Id, MinorUnits, ShortText};
use clap::{ArgGroup, Args, Subcommand};
use cli_client::account_lookup::AccountArg;
use cli_client::admin_client::AdminClient;
use cli_client::amount::AmountArg;
use cli_client::grpc::{Descriptions, RemoteArgs};
use cli_client::ledger_lookup::{LedgerArg, ledger_number};
use cli_client::response::Response;

const PATH: &str = "/v1/limits";

/// Limit the count and the sum of transfers per account or user, per hour and day.
#[derive(Debug, Args)]
pub struct LimitArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Set a limit, or replace it as a whole.
    #[command(group = ArgGroup::new("caps").required(true).multiple(true))]
    Set {
        #[command(flatten)]
        owner: Owner,
        /// The most transfers in an hour.
        #[arg(long, group = "caps")]
        hourly_count: Option<u32>,
        /// The largest sum in an hour: 12.50EUR, 12.50, or 1250 in minor units.
        #[arg(long, group = "caps")]
        hourly_amount: Option<AmountArg>,
        /// The most transfers in a day.
        #[arg(long, group = "caps")]
        daily_count: Option<u32>,
        /// The largest sum in a day.
        #[arg(long, group = "caps")]
        daily_amount: Option<AmountArg>,
        /// Exempt the account or user from the limit for everybody.
        #[arg(long, group = "caps", conflicts_with_all = ["hourly_count", "hourly_amount", "daily_count", "daily_amount"])]
        unlimited: bool,
    },
    /// Remove a limit. The one for everybody then applies, if there is one.
    Remove(Owner),
    /// List the limits, and what was used of them.
    List {
        /// Show only the limit that applies to the account with this id or IBAN.
        #[arg(long, conflicts_with = "user")]
        account: Option<AccountArg>,
        /// Show only the limits that apply to this user.
        #[arg(long)]
        user: Option<String>,
    },
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("whose").required(true))]
struct Owner {
    /// Limit the debits of the account with this id or IBAN.
    #[arg(long, group = "whose")]
    account: Option<AccountArg>,
    /// Limit the transfers that this user or service account submits.
    #[arg(long, group = "whose", requires = "ledger")]
    user: Option<String>,
    /// Limit each account of the ledger that has no limit of its own.
    #[arg(long, group = "whose", requires = "ledger")]
    every_account: bool,
    /// Limit each user who has no limit of their own in the ledger.
    #[arg(long, group = "whose", requires = "ledger")]
    every_user: bool,
    /// The number or currency of the ledger whose transfers count.
    #[arg(long)]
    ledger: Option<LedgerArg>,
}

impl Owner {
    fn to_request(&self, remote: &RemoteArgs) -> Result<LimitOwner> {
        let ledger = ledger_number(self.ledger.as_ref(), remote)?;
        let account = self.account.as_ref().map(|account| match ledger {
            Some(ledger) => account
                .id_in_ledger(&mut remote.connect()?, ledger)
                .map(|id| id.0),
            None => account.id(remote, None),
        });
        let every = self
            .every_account
            .then_some("account")
            .or(self.every_user.then_some("user"));
        Ok(LimitOwner {
            ledger,
            account_id: account.transpose()?.map(Id),
            user: self.user.clone().map(ShortText),
            every: every.map(str::to_owned),
        })
    }
}

fn ledger_of(owner: &LimitOwner, client: &AdminClient) -> Result<u32> {
    let Some(Id(account)) = owner.account_id else {
        return owner.ledger.context("--ledger: is required");
    };
    let account = client.get_as::<StoredAccount>(&format!("/v1/accounts/{account}"))?;
    Ok(account.ledger)
}

/// Runs the command.
pub fn run(args: &LimitArgs) -> Result<()> {
    let client = AdminClient::new(&args.remote)?;
    let descriptions = args.remote.connect()?.ledger_descriptions()?;
    let list: Response<LimitList> = match &args.action {
        Action::Set {
            owner,
            hourly_count,
            hourly_amount,
            daily_count,
            daily_amount,
            ..
        } => {
            let owner = owner.to_request(&args.remote)?;
            let ledger = ledger_of(&owner, &client)?;
            let minor = |flag: &'static str, amount: &Option<AmountArg>| {
                let minor = amount
                    .as_ref()
                    .map(|it| it.to_minor(ledger, descriptions.get(&ledger)))
                    .transpose();
                minor.map(|minor| minor.map(MinorUnits)).context(flag)
            };
            let body = SetLimit {
                owner,
                hourly_count: *hourly_count,
                hourly_amount: minor("--hourly-amount", hourly_amount)?,
                daily_count: *daily_count,
                daily_amount: minor("--daily-amount", daily_amount)?,
            };
            client.put_as(PATH, &body)?
        }
        Action::Remove(owner) => client.post_as(&format!("{PATH}/end"), &owner.to_request(&args.remote)?)?,
        Action::List { account, user } => {
            ensure!(user.as_deref() != Some(""), "--user: must not be empty");
            let account = account.as_ref().map(|it| it.id(&args.remote, None));
            let account = account.transpose()?.map(|id| id.to_string());
            let query =
                output::given_parameters(&[("account_id", account.as_deref()), ("user", user.as_deref())]);
            client.get_all(&format!("{PATH}?{query}"))?
        }
    };
    if args.remote.json {
        return output::print(list.json_items(), true);
    }
    if list.limits.is_empty() {
        eprintln!("no limit applies");
    }
    list.limits
        .iter()
        .for_each(|limit| print_line(&describe(limit, &descriptions)));
    Ok(())
}

fn describe(limit: &LimitInForce, descriptions: &Descriptions) -> String {
    let count = |count: u32| format!("{count} transfers");
    let amount = |minor: Decimal| match descriptions.get(&limit.ledger) {
        Some(it) => output::format_amount(minor.0, it.scale as u8, &it.currency),
        None => format!("{minor} minor units"),
    };
    let cap = |window: &str, figure: &dyn Fn(&LimitFigures) -> Option<String>| {
        let cap = figure(&limit.caps)?;
        Some(match limit.used.as_ref().and_then(figure) {
            Some(used) => format!("{cap} {window} (used: {used})"),
            None => format!("{cap} {window}"),
        })
    };
    let caps = [
        cap("an hour", &|it| it.hourly_count.map(count)),
        cap("an hour", &|it| it.hourly_amount.map(amount)),
        cap("a day", &|it| it.daily_count.map(count)),
        cap("a day", &|it| it.daily_amount.map(amount)),
    ];
    let caps = caps.into_iter().flatten().collect::<Vec<_>>().join(", ");
    let caps = if caps.is_empty() { "unlimited" } else { &caps };
    let mut owners = Vec::new();
    owners.extend(limit.account_id.map(|id| format!("account {id}")));
    owners.extend(limit.user.as_ref().map(|user| format!("user {user}")));
    owners.extend(limit.every.as_ref().map(|kind| format!("every {kind}")));
    let days = limit
        .time_zone
        .as_ref()
        .map_or_else(String::new, |zone| format!("; days in {zone}"));
    format!(
        "ledger {}, {}: {caps}{days}",
        limit.ledger,
        owners.join(", like ")
    )
}
