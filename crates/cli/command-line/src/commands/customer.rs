//! `shanraq compliance customer`: what applies to all of a customer's accounts.

use crate::output;
use anyhow::Result;
use api_types::accounts::{CorrectHolder, CustomerTotals, HolderCorrected};
use api_types::compliance::customers::{Customer, CustomerSettings, FrozenCustomerList};
use api_types::compliance::freezes::ChangeFreeze;
use api_types::values::Uint64;
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use cli_client::id;
use serde_json::{Value, json};

const SETTINGS_PATH: &str = "/v1/compliance/customers";

/// Show, correct or freeze a customer: all accounts that have the same owner.
#[derive(Debug, Args)]
pub struct CustomerArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show a customer's accounts and freeze.
    Show {
        /// The `user_data_128` of the customer's accounts.
        #[arg(value_parser = id::parse)]
        owner: u128,
    },
    /// Add up the accounts of a customer that you may read, for each currency.
    Totals {
        /// The `user_data_128` of the customer's accounts.
        #[arg(value_parser = id::parse)]
        owner: u128,
    },
    /// Correct a customer's name, address or date of birth on all of their accounts.
    Correct {
        /// The `user_data_128` of the customer's accounts.
        #[arg(value_parser = id::parse)]
        owner: u128,
        #[command(flatten)]
        correction: CorrectionArgs,
    },
    /// Freeze all of a customer's accounts, including those that are opened later.
    Freeze(FreezeArgs),
    /// End a customer's freeze. An account with a freeze of its own stays frozen.
    Unfreeze {
        #[command(flatten)]
        freeze: FreezeArgs,
        /// Lift only this order, as `shanraq compliance customer frozen` lists it. Default: all orders.
        #[arg(long)]
        order: Option<u64>,
    },
    /// List the frozen customers.
    Frozen,
    /// Show whether confirmed hits and monitoring cover all accounts of an owner.
    Status,
    /// Let confirmed hits and monitoring cover all accounts of an owner. This is the default of a new ledger.
    Enable,
    /// Judge each account alone, for example because the owner is a branch. This ends no freeze.
    Disable,
}

#[derive(Debug, Args)]
struct FreezeArgs {
    /// The `user_data_128` of the customer's accounts.
    #[arg(value_parser = id::parse)]
    owner: u128,
    /// Why. It stays in the journal, so leave out personal data.
    #[arg(long)]
    reason: String,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub(super) struct CorrectionArgs {
    /// The right name. It replaces the name of each account.
    #[arg(long)]
    name: Option<String>,
    /// The right postal address, on one line and ending in the country.
    #[arg(long)]
    postal_address: Option<String>,
    /// The right date of birth, as YYYY-MM-DD. While approval is on, changing it needs approval.
    #[arg(long)]
    date_of_birth: Option<String>,
}

impl CorrectionArgs {
    /// `subject` is the path of a customer or an account.
    pub(super) fn send(&self, client: &AdminClient, subject: &str) -> Result<Value> {
        let body = CorrectHolder {
            name: self.name.as_deref().map(Into::into),
            address: self.postal_address.as_deref().map(Into::into),
            date_of_birth: self.date_of_birth.as_deref().map(Into::into),
        };
        let path = format!("{subject}/corrections");
        Ok(client.post_as::<HolderCorrected>(&path, &body)?.json)
    }
}

/// Runs the command.
pub fn run(args: &CustomerArgs) -> Result<()> {
    let client = AdminClient::new(&args.remote)?;
    let change_freeze = |verb: &str, FreezeArgs { owner, reason }: &FreezeArgs, order: Option<u64>| {
        let body = ChangeFreeze {
            order: order.map(Uint64),
            ..ChangeFreeze::total(reason.as_str().into())
        };
        client.post_as::<Customer>(&format!("/v1/customers/{owner}/{verb}"), &body)
    };
    let set = |enabled| client.put_as::<CustomerSettings>(SETTINGS_PATH, &CustomerSettings { enabled });
    let rows = match &args.action {
        Action::Show { owner } => json!([client.get_as::<Customer>(&format!("/v1/customers/{owner}"))?.json]),
        Action::Totals { owner } => {
            let response = client.get_as::<CustomerTotals>(&format!("/v1/customers/{owner}/totals"))?;
            let totals = Vec::from_iter(response.totals.iter().map(|it| json!(it)));
            return output::print(&totals, args.remote.json);
        }
        Action::Correct { owner, correction } => {
            json!([correction.send(&client, &format!("/v1/customers/{owner}"))?])
        }
        Action::Freeze(freeze) => json!([change_freeze("freeze", freeze, None)?.json]),
        Action::Unfreeze { freeze, order } => json!([change_freeze("unfreeze", freeze, *order)?.json]),
        Action::Frozen => client
            .get_all::<FrozenCustomerList>("/v1/freezes/customers")?
            .json_items()
            .into(),
        Action::Status => json!([client.get_as::<CustomerSettings>(SETTINGS_PATH)?.json]),
        Action::Enable => json!([set(true)?.json]),
        Action::Disable => json!([set(false)?.json]),
    };
    output::print_with_times(&rows, &["since"], args.remote.json)
}
