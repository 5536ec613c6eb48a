//! The operations that exist only in gRPC. The others are declared beside their REST handlers.

use crate::operations::RequiredNode::{AnyNode, Reader, Writer};
use crate::operations::{Operation, RequiredShard};
use gateway::{Permission, action};

#[rustfmt::skip]
pub(crate) fn all() -> Vec<Operation> {
    vec![
        Operation::new(Writer, Permission::Post, "lockImports", "Acquire, renew or release the locks that prevent two imports from making the same payments.")
            .with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
            .grpc("LockImports"),
        Operation::new(Reader, Permission::ReadBooks, "accountingDates", "Get the day on which each transfer counts in the financial reports.")
            .with_targets(action::TRANSFERS).equivalent_to(&action::LOOKUP_TRANSFERS)
            .grpc("AccountingDates"),
        // A stream may also create accounts and describe ledgers. Each request in it needs the same permission as
        // the standalone operation.
        Operation::from_action(Writer, action::SUBMIT, "Create accounts and transfers, with any number of requests in flight.")
            .on_shard(RequiredShard::Any).changes_state()
            .grpc("Submit"),
        Operation::from_action(AnyNode, action::FEED, "Stream all final blocks from a given height, then follow new ones.")
            .on_shard(RequiredShard::Named)
            .grpc("Feed"),
    ]
}
