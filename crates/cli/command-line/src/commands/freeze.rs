//! `shanraq account freeze`, `unfreeze` and `frozen`.

use crate::output;
use anyhow::Result;
use api_types::compliance::freezes::{AccountFreeze, ChangeFreeze, FreezeList};
use api_types::values::{MinorUnits, Uint64};
use clap::Args;
use cli_client::account_lookup::AccountArg;
use cli_client::admin_client::AdminClient;
use cli_client::amount::AmountArg;
use cli_client::grpc::RemoteArgs;
use serde_json::Value;

#[derive(Debug, Args)]
pub(super) struct CommonArgs {
    /// Account id or IBAN.
    /// Digits alone are always an id; write :2 for the account number 2.
    pub id: AccountArg,
    /// Why. It stays in the journal, so leave out personal data.
    #[arg(long)]
    reason: String,
}

#[derive(Debug, Args)]
pub(super) struct FreezeArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Let credits through.
    #[arg(long, conflicts_with = "amount")]
    debits_only: bool,
    /// Freeze only this much of the available balance, on top of other orders.
    #[arg(long)]
    amount: Option<AmountArg>,
}

#[derive(Debug, Args)]
pub(super) struct UnfreezeArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Lift only this order, as `shanraq account frozen` lists it. Default: all orders.
    #[arg(long)]
    order: Option<u64>,
    /// Keep this much of the order frozen.
    #[arg(long, requires = "order")]
    amount: Option<AmountArg>,
}

impl FreezeArgs {
    pub fn run(&self, remote: &RemoteArgs, account: u128) -> Result<()> {
        let change = ChangeFreeze {
            debits_only: self.debits_only.then_some(true),
            amount: minor_units(remote, account, self.amount.as_ref())?,
            ..ChangeFreeze::total(self.common.reason.as_str().into())
        };
        send(remote, &format!("/v1/accounts/{account}/freeze"), &change)
    }
}

impl UnfreezeArgs {
    pub fn run(&self, remote: &RemoteArgs, account: u128) -> Result<()> {
        let change = ChangeFreeze {
            order: self.order.map(Uint64),
            amount: minor_units(remote, account, self.amount.as_ref())?,
            ..ChangeFreeze::total(self.common.reason.as_str().into())
        };
        send(remote, &format!("/v1/accounts/{account}/unfreeze"), &change)
    }
}

fn minor_units(remote: &RemoteArgs, account: u128, amount: Option<&AmountArg>) -> Result<Option<MinorUnits>> {
    amount
        .map(|it| super::account::minor_units(remote, account, it, "--amount"))
        .transpose()
}

fn send(remote: &RemoteArgs, path: &str, change: &ChangeFreeze) -> Result<()> {
    print(
        vec![
            AdminClient::new(remote)?
                .post_as::<AccountFreeze>(path, change)?
                .json,
        ],
        remote.json,
    )
}

pub(super) fn list(remote: &RemoteArgs) -> Result<()> {
    print(
        AdminClient::new(remote)?
            .get_all::<FreezeList>("/v1/freezes")?
            .json_items()
            .to_vec(),
        remote.json,
    )
}

fn print(freezes: Vec<Value>, json: bool) -> Result<()> {
    output::print_with_times(&freezes.into(), &["since"], json)
}
