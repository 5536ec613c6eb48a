//! Reads what only REST says about accounts: the directory of their numbers, and their overdraft limits.

use crate::admin_client::AdminClient;
use crate::grpc::{GrpcClient, PermissionDenied, RETRY_TIMEOUT};
use anyhow::{Result, bail, ensure};
use api_types::account_numbers::{LookupAccountNumbers, NumberInCurrency, NumberRoutes};
use api_types::accounts::{AccountPage, StoredAccount};
use ledger::{AccountId, Amount};
use payments::{AccountNumber, NumberState};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::{Duration, Instant};

const RETRY_DELAY: Duration = Duration::from_millis(100);
/// REST counts as blocked after this many failures, each followed by an answer over gRPC.
const UNANSWERED_MAX: u32 = 3;

impl GrpcClient {
    fn wait_for_grpc(&mut self) -> Result<()> {
        let reply = self.call(wire::v1::ListLedgersRequest {}, async |client, request| {
            client.list_ledgers(request).await
        });
        match reply {
            Err(error) if !error.is::<PermissionDenied>() => Err(error),
            _ => Ok(()),
        }
    }

    /// Like [`Self::call`], it retries while the node is unavailable. Returns `None` if REST is blocked, or if the node is too
    /// old to have the operation and therefore has no such data.
    fn query_over_rest<T: DeserializeOwned>(
        &mut self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<Option<T>> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let mut unanswered = 0;
        while !self.is_grpc_only {
            let error = match self.rest.query_as::<T>(path, body) {
                Ok(response) => return Ok(Some(response.body)),
                Err(error) => error,
            };
            match AdminClient::problem(&error).and_then(|it| it["status"].as_u64()) {
                Some(404) => break,
                Some(403) => bail!(PermissionDenied(format!("{error:#}"))),
                None => {
                    self.wait_for_grpc()?;
                    unanswered += 1;
                    if unanswered == UNANSWERED_MAX {
                        eprintln!(
                            "warning: assigned account numbers and overdraft limits cannot be read: {error:#}"
                        );
                        self.is_grpc_only = true;
                    }
                    std::thread::sleep(RETRY_DELAY);
                }
                Some(429 | 502..=504) if Instant::now() < deadline => std::thread::sleep(RETRY_DELAY),
                _ => return Err(error),
            }
        }
        Ok(None)
    }

    /// Returns the accounts as REST shows them, with their names, numbers and overdraft limits.
    pub fn stored_accounts(&mut self, ids: &[AccountId]) -> Result<Vec<StoredAccount>> {
        let body = serde_json::json!({ "ids": Vec::from_iter(ids.iter().map(ToString::to_string)) });
        let page = self.query_over_rest::<AccountPage>("/v1/accounts/lookup", &body)?;
        Ok(page.map(|it| it.accounts).unwrap_or_default())
    }

    /// Returns the overdraft limits of those of the accounts that have one.
    pub fn overdraft_limits(&mut self, ids: &[AccountId]) -> Result<Vec<(AccountId, Amount)>> {
        let accounts = self.stored_accounts(ids)?.into_iter();
        Ok(accounts
            .filter_map(|it| Some((AccountId(it.id.0), Amount(it.overdraft_limit?.0))))
            .collect())
    }

    /// Returns which account each number names.
    pub(crate) fn number_states(&mut self, numbers: &[AccountNumber]) -> Result<Vec<NumberState>> {
        let items = numbers.iter().map(|it| NumberInCurrency {
            account_number: it.account.to_string().as_str().into(),
            currency: it.currency.as_str().into(),
        });
        let body = LookupAccountNumbers {
            payee: None,
            numbers: items.collect(),
        };
        let Some(NumberRoutes { routes, .. }) = self.query_over_rest("/v1/accounts/numbers/lookup", &body)?
        else {
            // The node refuses to open a derived account for a number in its directory.
            return Ok(vec![NumberState::Derived; numbers.len()]);
        };
        ensure!(
            routes.len() == numbers.len(),
            "the node did not answer for every account number"
        );
        let states = numbers
            .iter()
            .zip(routes)
            .map(|(number, route)| match route.account_id {
                Some(id) if id.0 == number.derived_id().0 => NumberState::Derived,
                Some(id) => NumberState::Assigned(AccountId(id.0)),
                None => NumberState::Reserved,
            });
        Ok(states.collect())
    }
}
