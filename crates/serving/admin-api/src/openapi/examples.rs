//! Example requests and responses. `examples.json` is one scenario, in order: a customer's wallet is funded,
//! money is held, and a purchase is paid. A test sends the requests to a node and compares the responses.

use serde::Deserialize;
use serde_json::Value;
use std::sync::LazyLock;

pub(super) const LEDGER_ID: u32 = 1;
pub(super) const WALLET_ACCOUNT_ID: &str = "1001";
pub(super) const HOLD_TRANSFER_ID: &str = "5002";
pub(super) const TRANSACTION_ID: &str = "7001";

/// A request and its expected response.
#[derive(Deserialize)]
pub(super) struct Example {
    pub operation: String,
    /// The request body, if the operation has one.
    pub request: Option<Value>,
    pub answer: Value,
}

static EXAMPLES: LazyLock<Vec<Example>> = LazyLock::new(|| {
    serde_json::from_str(include_str!("examples.json")).expect("examples.json is a valid list of examples")
});

/// The example of an operation, if it has one.
pub(super) fn for_operation(operation: &str) -> Option<&'static Example> {
    EXAMPLES.iter().find(|example| example.operation == operation)
}
