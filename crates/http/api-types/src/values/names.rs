//! Schemas for fields that hold the name of a flag or a result. The fields are strings, so that a client can read a
//! name that a later release adds.

use super::Id;
use super::schemas::field_schemas;
use crate::accounts::{DIFFERENT_NAME, DIFFERENT_NUMBER, DIFFERENT_OVERDRAFT_LIMIT};
use ledger::{AccountFlags, CancelTransferResult, CreateAccountResult, CreateTransferResult, TransferFlags};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use std::borrow::Cow;

pub(crate) enum AccountFlag {}
pub(crate) enum TransferFlag {}
pub(crate) enum AccountResult {}
pub(crate) enum TransferResult {}
pub(crate) enum TransactionResult {}
pub(crate) enum CancelResult {}
pub(crate) enum DescribeLedgerResult {}

fn one_of<'a>(names: impl Iterator<Item = &'a str>) -> Schema {
    json_schema!({ "type": "string", "enum": Vec::from_iter(names.map(str::to_lowercase)) })
}

fn account_results() -> impl Iterator<Item = &'static str> {
    let of_ledger = CreateAccountResult::ALL.iter().map(|it| it.name());
    of_ledger.chain([DIFFERENT_NAME, DIFFERENT_NUMBER, DIFFERENT_OVERDRAFT_LIMIT])
}

fn transfer_results() -> impl Iterator<Item = &'static str> {
    CreateTransferResult::ALL.iter().map(|it| it.name())
}

field_schemas! {
    [] AccountFlag => one_of(AccountFlags::all().iter_names().map(|(name, _)| name));
    [] TransferFlag => one_of(TransferFlags::all().iter_names().map(|(name, _)| name));
    [] AccountResult => one_of(account_results());
    [] TransferResult => one_of(transfer_results());
    [] TransactionResult => one_of(["committed", "already_committed"].into_iter().chain(transfer_results()));
    [] CancelResult => one_of(CancelTransferResult::ALL.iter().map(|it| it.name()));
    [] DescribeLedgerResult => one_of(ledger::DescribeLedgerResult::ALL.iter().map(|it| it.name()));
}

/// An id.
// Generated clients have this name.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "only its schema is used")]
pub(crate) struct Uint128(Id);
