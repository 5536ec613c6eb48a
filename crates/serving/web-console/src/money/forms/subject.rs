//! What a form acts on, as named by the id in its path.

use crate::money::chain::{TransferInChain, WholeTransaction};
use crate::money::schedule;
use crate::money::transfers::account_ids;
use crate::problem::Problem;
use crate::visitor::Visitor;
use api_types::accounts::StoredAccount;
use api_types::schedule::ScheduledTransfer;
use api_types::transfers::StoredTransfer;
use api_types::values::Decimal;

pub(super) trait Subject: Sized + Send + Sync {
    fn load(v: &Visitor, id: u128) -> impl Future<Output = Result<Self, Problem>> + Send;

    /// The accounts that the form shows.
    fn accounts(&self) -> Vec<Decimal>;
}

/// For a form that creates something new.
impl Subject for () {
    async fn load(_: &Visitor, _: u128) -> Result<Self, Problem> {
        Ok(())
    }

    fn accounts(&self) -> Vec<Decimal> {
        Vec::new()
    }
}

impl Subject for StoredAccount {
    async fn load(v: &Visitor, id: u128) -> Result<Self, Problem> {
        v.get_as(&format!("/v1/accounts/{id}")).await
    }

    fn accounts(&self) -> Vec<Decimal> {
        vec![self.id]
    }
}

impl Subject for StoredTransfer {
    async fn load(v: &Visitor, id: u128) -> Result<Self, Problem> {
        v.get_as(&format!("/v1/transfers/{id}")).await
    }

    fn accounts(&self) -> Vec<Decimal> {
        account_ids([self])
    }
}

impl Subject for TransferInChain {
    async fn load(v: &Visitor, id: u128) -> Result<Self, Problem> {
        Self::read(v, id).await
    }

    fn accounts(&self) -> Vec<Decimal> {
        account_ids(&self.chain.legs)
    }
}

impl Subject for WholeTransaction {
    async fn load(v: &Visitor, id: u128) -> Result<Self, Problem> {
        Self::read(v, id).await
    }

    fn accounts(&self) -> Vec<Decimal> {
        account_ids(&self.chain.legs)
    }
}

/// A scheduled transfer, which can be cancelled even if its details cannot be found.
pub(super) struct Scheduled {
    pub(super) id: u128,
    pub(super) details: Option<ScheduledTransfer>,
}

impl Subject for Scheduled {
    async fn load(v: &Visitor, id: u128) -> Result<Self, Problem> {
        let details = schedule::find(v, id).await?;
        Ok(Self { id, details })
    }

    fn accounts(&self) -> Vec<Decimal> {
        self.details
            .iter()
            .flat_map(|it| [it.debit_account_id, it.credit_account_id])
            .collect()
    }
}
