//! Ties the bodies whose schemas are written by hand to those schemas.

use schemars::{JsonSchema, Schema, SchemaGenerator};
use std::borrow::Cow;

/// Makes each type's schema a reference to the schema of the same name.
macro_rules! references {
    ($($module:ident::$name:ident,)+) => {$(
        impl JsonSchema for crate::$module::$name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                Schema::new_ref(concat!("#/components/schemas/", stringify!($name)).to_owned())
            }
        }
    )+};
}

/// Declares types without values, for schemas that have no struct of their own.
macro_rules! markers {
    ($($name:ident),+) => {$(
        #[doc = concat!("Stands for a body with the schema `", stringify!($name), "`.")]
        pub enum $name {}

        references! { hand_written::$name, }
    )+};
}

markers!(
    Health,
    NodeStatus,
    QueryAccounts,
    QueryTransfers,
    Ready,
    Report,
    ReportList
);

// In tests, these types derive their schemas, for comparison with the specification.
#[cfg(not(test))]
references! {
    accounts::AccountPage,
    accounts::AccountResults,
    accounts::Balance,
    accounts::CreateAccounts,
    accounts::StoredAccount,
    ledgers::DescribeLedger,
    ledgers::DescribeLedgerResult,
    ledgers::LedgerList,
    ledgers::TrialBalance,
    queries::Lookup,
    schedule::CancelResults,
    schedule::ScheduledTransferPage,
    schedule::TransferStates,
    transactions::CreateTransaction,
    transactions::StoredTransaction,
    transactions::TransactionResult,
    transfers::CreateTransfers,
    transfers::NewTransfer,
    transfers::StoredTransfer,
    transfers::TransferPage,
    transfers::TransferResults,
}
