//! The requests that a confirmed form sends, and what their responses mean.

use super::close_account::keep_closed_if_empty;
use super::refused;
use crate::compliance::monitoring;
use crate::json::parse_outcome;
use crate::problem::Problem;
use crate::visitor::Visitor;
use api_types::accounts::{AccountResults, CreateAccounts, DIFFERENT_NAME};
use api_types::compliance::monitoring::{MonitoringStatus, SetMonitoring};
use api_types::ledgers::{DescribeLedger, DescribeLedgerResult};
use api_types::queries::Lookup;
use api_types::schedule::CancelResults;
use api_types::transactions::{CaptureTransaction, CreateTransaction, TransactionResult, VoidTransaction};
use api_types::transfers::{Booking, CreateRefund, CreateReversal, NewTransfer};
use api_types::values::Decimal;
use serde::Serialize;
use serde_json::Value;

/// A request that is safe to repeat. The number is the id or the ledger in its path.
pub(super) enum Change {
    Transfer(u128, NewTransfer),
    Refund(u128, CreateRefund),
    /// Always includes the transfers that are linked with it.
    ReverseTransfer(u128, CreateReversal),
    Transaction(CreateTransaction),
    ReverseTransaction(u128, CreateReversal),
    CaptureTransaction(u128, CaptureTransaction),
    VoidTransaction(u128, VoidTransaction),
    Cancel(Lookup),
    DescribeLedger(u32, DescribeLedger),
    SetMonitoring(Box<SetMonitoring>),
    CreateAccount(CreateAccounts),
    KeepClosedIfEmpty {
        account: Decimal,
        hold: u128,
    },
}

/// The form has shown the transfer, so it settles an ambiguous id. It does that only when asked, because during an upgrade
/// the writer may not know the parameter.
async fn post_to_transfer(
    v: &Visitor,
    id: u128,
    route: &str,
    body: &impl Serialize,
) -> Result<Value, Problem> {
    let path = format!("/v1/transfers/{id}/{route}");
    match v.post(&path, body).await {
        Err(problem) if problem.document["parameter"] == "id" => {
            v.post(&format!("{path}?kind=transfer"), body).await
        }
        response => response,
    }
}

impl Change {
    /// Succeeds only if the response says that the change is made, by this request or an earlier one.
    pub(super) async fn send(&self, v: &Visitor) -> Result<(), Problem> {
        let response = match self {
            Self::Transfer(id, body) => v.put(&format!("/v1/transfers/{id}"), body).await,
            Self::Refund(id, body) => post_to_transfer(v, *id, "refunds", body).await,
            Self::ReverseTransfer(id, body) => {
                let body = CreateReversal {
                    whole_transaction: Some(true),
                    ..body.clone()
                };
                match post_to_transfer(v, *id, "reversal", &body).await {
                    // The form has just read the transfer, so what is missing is another leg.
                    Err(problem) if problem.is_not_found() => Err(refused("hidden_legs", false)),
                    response => response,
                }
            }
            Self::Transaction(body) => v.post("/v1/transactions", body).await,
            Self::ReverseTransaction(id, body) => {
                v.post(&format!("/v1/transactions/{id}/reversal"), body).await
            }
            Self::CaptureTransaction(id, body) => {
                v.post(&format!("/v1/transactions/{id}/capture"), body).await
            }
            Self::VoidTransaction(id, body) => v.post(&format!("/v1/transactions/{id}/void"), body).await,
            Self::Cancel(body) => v.post("/v1/transfers/cancel", body).await,
            Self::DescribeLedger(ledger, body) => v.put(&format!("/v1/ledgers/{ledger}"), body).await,
            Self::SetMonitoring(body) => v.put(monitoring::API, body).await,
            Self::CreateAccount(body) => v.post("/v1/accounts", body).await,
            Self::KeepClosedIfEmpty { account, hold } => {
                return keep_closed_if_empty(v, *account, *hold).await;
            }
        };
        self.check(response?)
    }

    /// Batch operations answer 200 and put the outcome in the body.
    fn check(&self, response: Value) -> Result<(), Problem> {
        let result = match self {
            Self::Transfer(..)
            | Self::Refund(..)
            | Self::CaptureTransaction(..)
            | Self::VoidTransaction(..)
            | Self::ReverseTransfer(..)
            | Self::ReverseTransaction(..) => return parse_outcome::<Booking>(response).map(drop),
            Self::SetMonitoring(_) => return parse_outcome::<MonitoringStatus>(response).map(drop),
            Self::KeepClosedIfEmpty { .. } => None,
            Self::Transaction(_) => {
                let TransactionResult {
                    result, transfers, ..
                } = parse_outcome(response)?;
                transfers
                    .into_iter()
                    .find_map(|it| it.refused_by)
                    .or(Some(result))
            }
            Self::Cancel(_) => {
                let CancelResults { mut results } = parse_outcome(response)?;
                results.pop().map(|it| it.result)
            }
            Self::CreateAccount(_) => {
                let AccountResults { mut results } = parse_outcome(response)?;
                results.pop().map(|it| it.result)
            }
            Self::DescribeLedger(..) => Some(parse_outcome::<DescribeLedgerResult>(response)?.result),
        };
        match result.as_deref() {
            Some("created" | "exists" | "committed" | "already_committed") => Ok(()),
            Some("described" | "unchanged" | "cancelled" | "already_cancelled") => Ok(()),
            // The visitor went back to open the next customer's account.
            Some(DIFFERENT_NAME) => Err(refused(DIFFERENT_NAME, true)),
            Some(result) => Err(refused(result, !result.starts_with("exists_with_different"))),
            None => Err(Problem::unreadable_outcome()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_response_leaves_the_outcome_unknown_and_keeps_the_id() {
        for change in [
            Change::Transfer(1, NewTransfer::default()),
            Change::Transaction(CreateTransaction::default()),
            Change::Cancel(Lookup { ids: Vec::new() }),
        ] {
            let problem = change.check(serde_json::json!({ "results": [] })).unwrap_err();
            assert!(problem.is_outcome_unknown() && !problem.requires_new_id());
        }
    }
}
