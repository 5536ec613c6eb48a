//! The daily retention job: it orders the erasure of accounts, and removes cases, whose period has ended.

use crate::person::Review;
use crate::{Obstacle, PrivacyError, Service};
use controls_state::privacy::{ACCOUNTS_PER_COMMAND_MAX, ExpiryCounts, PrivacyAction, days_after};
use ledger::{Account, AccountId};
use node::ReadError;

/// Limits how long one command occupies the sequencer.
const CASES_PER_COMMAND_MAX: usize = 1_000;

impl Review {
    /// The closed accounts that have passed their retention period and are not erased yet.
    fn expired_accounts<'a>(&self, accounts: impl Iterator<Item = &'a Account>) -> Vec<Account> {
        let (privacy, now) = (self.controls.privacy(), self.now_ns);
        let Some(days) = privacy.retention().customer_text_days else {
            return Vec::new();
        };
        let has_expired = |account: &&Account| {
            self.closed_at(account)
                .is_some_and(|at| days_after(at, days) <= now)
                && privacy.erasure(account.id.0).is_none()
        };
        accounts.filter(has_expired).copied().collect()
    }
}

impl Service {
    /// Runs once a day, and again after a change to the periods or the release of a hold.
    pub(crate) async fn expire_if_due(&self) -> Result<(), PrivacyError> {
        let controls = self.node.controls();
        let (privacy, retention) = (controls.privacy(), controls.privacy().retention());
        if retention
            .customer_text_days
            .or(retention.closed_cases_days)
            .is_none()
            || privacy
                .last_expiry()
                .is_some_and(|(at, _)| self.node.now().0 < days_after(at, 1))
            || !self.node.is_first_writer()
            || self.node.clock().is_in_doubt()
        {
            return Ok(());
        }
        // The holds are read last, so that they include the one that closed an account.
        let (view, of_all_shards) = (
            self.node.ledger_view().await?,
            self.node.accounts_of_all_shards(None).await?,
        );
        let review = self.review().await?;
        let find_expired = move || {
            let expired = match of_all_shards {
                Some(accounts) => review.expired_accounts(accounts.iter()),
                None => review.expired_accounts(view.snapshot.accounts()),
            };
            Ok((expired, review))
        };
        let (expired, review) = node::run_query(find_expired).await?;
        let (mut accounts, mut kept) = (Vec::new(), 0);
        for account in expired {
            // The bank must still know to whom it owes a balance.
            let has_balance = account.balances.debits_posted != account.balances.credits_posted;
            match has_balance || self.obstacle(&review, &account).await?.is_some() {
                true => kept += 1,
                false => accounts.push(account.id.0),
            }
        }
        let (cases, held_cases) = self.expired_cases(&review).await?;
        let counts = ExpiryCounts {
            accounts: accounts.len() as u32,
            cases: cases.len() as u32,
            kept: kept + held_cases,
        };
        let hold_revision = review.controls.privacy().hold_revision();
        let of_accounts = accounts
            .chunks(ACCOUNTS_PER_COMMAND_MAX)
            .map(|ids| (ids.to_vec(), Vec::new()));
        let of_cases = cases
            .chunks(CASES_PER_COMMAND_MAX)
            .map(|ids| (Vec::new(), ids.to_vec()));
        for (accounts, cases) in of_accounts.chain(of_cases).collect::<Vec<_>>() {
            self.submit(PrivacyAction::Expire {
                accounts,
                cases,
                hold_revision,
            })
            .await?;
        }
        Ok(self.submit(PrivacyAction::FinishExpiry(counts)).await?)
    }

    /// The closed cases that have passed their retention period, and the number of further ones that are protected.
    async fn expired_cases(&self, review: &Review) -> Result<(Vec<u64>, u32), ReadError> {
        let (privacy, compliance) = (review.controls.privacy(), review.controls.compliance());
        let (days, mut expired, mut held) = (privacy.retention().closed_cases_days, Vec::new(), 0);
        let now = review.now_ns;
        let due: Vec<u64> = compliance
            .case_outlines()
            .filter(|it| {
                it.closed_at
                    .zip(days)
                    .is_some_and(|(at, days)| days_after(at, days) <= now)
            })
            .map(|it| it.id)
            .collect();
        for id in due {
            let case = compliance.case(id).expect("an outline has a case");
            let ids = case.observations.iter().flat_map(|it| &it.accounts);
            let ids: Vec<AccountId> = ids.copied().map(AccountId).collect();
            let accounts = self.accounts(ids.into_iter()).await?;

            // A confirmed case protects only for its own period, or it would keep itself for good.
            let is_held = accounts
                .iter()
                .filter_map(|it| review.protection.of_co_owner(it))
                .any(|it| !matches!(it, Obstacle::ConfirmedCase(_)));
            match is_held || privacy.holds_everything() {
                true => held += 1,
                false => expired.push(case.id),
            }
        }
        Ok((expired, held))
    }
}
