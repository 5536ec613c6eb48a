//! `shanraq compliance customer`: freezes of all of a customer's accounts.

use crate::output;
use anyhow::Result;
use api_types::compliance::customers::{Customer, CustomerSettings, FrozenCustomerList};
use api_types::compliance::freezes::ChangeFreeze;
use api_types::values::Uint64;
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use cli_client::id;
use serde_json::json;

const SETTINGS_PATH: &str = "/v1/compliance/customers";

/// Show or freeze a customer: all accounts that have the same owner.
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
