//! A person's accounts, and what stands in the way of erasing them.

use crate::protection::Protection;
use crate::{PrivacyError, Service};
use boxed_async::boxed;
use controls_state::Controls;
use controls_state::privacy::{ACCOUNTS_PER_COMMAND_MAX, Erasure, ErasureStage, days_after};
use history::{Filter, Order};
use ledger::{Account, AccountFlags, AccountId, EVENTS_PER_REQUEST_MAX, Transfer, TransferFlags};
use node::{PlainText, ReadError, TextInventory, UnbookedText, Withheld};
use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::time::Duration;

const OWNER_LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Which accounts make up a person.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// All accounts with this `user_data_128`, which is not 0.
    pub owner: Option<u128>,
    /// Further accounts.
    pub accounts: BTreeSet<u128>,
}

/// A person's accounts as they are now.
#[derive(Debug)]
pub struct Person {
    /// In the order of their ids.
    pub accounts: Vec<PersonAccount>,
    /// The text that an erasure covers.
    pub inventory: TextInventory,
    /// The stored compliance cases whose evidence and notes it covers.
    pub cases: BTreeSet<u64>,
    /// The legal holds that the obstacles reflect.
    pub hold_revision: u64,
}

/// One account of a person.
#[derive(Debug)]
pub struct PersonAccount {
    /// The account.
    pub account: Account,
    /// Its erasure, if one was ordered.
    pub erasure: Option<Erasure>,
    /// Whether the key store says that it is erased. A restore may have lost the record of that.
    pub is_key_destroyed: bool,
    /// Whether it is older than privacy, and may therefore have text that no key destruction reaches.
    pub predates_privacy: bool,
    /// Why its key cannot be destroyed now.
    pub obstacle: Option<Obstacle>,
}

/// Why an account cannot be erased.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The legal hold with this name covers it.
    LegalHold(String),
    /// It shares text with this account, which is held, frozen or investigated.
    CoOwner(AccountId, Box<Obstacle>),
    /// The open compliance case with this number involves it.
    OpenCase(u64),
    /// The confirmed compliance case with this number involves it.
    ConfirmedCase(u64),
    /// It is frozen.
    Frozen,
    /// It is open, or closed only until a timeout.
    Open,
    /// The retention period of its text, or of one of its cases, ends at this time.
    Retained(u64),
}

impl fmt::Display for Obstacle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LegalHold(name) => write!(formatter, "is under legal hold {name}"),
            Self::CoOwner(account, reason) => write!(
                formatter,
                "shares transfers with account {account}, which {reason}"
            ),
            Self::ConfirmedCase(id) => {
                write!(formatter, "is part of compliance case {id}, which is confirmed")
            }
            Self::OpenCase(id) => write!(formatter, "is part of compliance case {id}, which is open"),
            Self::Frozen => formatter.write_str("is frozen"),
            Self::Open => formatter.write_str("is open; close it first"),
            Self::Retained(until) => {
                let until = jiff::Timestamp::from_nanosecond((*until).into()).or(Err(fmt::Error))?;
                write!(formatter, "must be retained until {until:.0}")
            }
        }
    }
}

/// The facts that decide whether accounts may be erased, as of one time.
pub(crate) struct Review {
    pub controls: std::sync::Arc<Controls>,
    /// When a transfer closed each account, or `None` if that transfer expires.
    closings: HashMap<AccountId, Option<u64>>,
    pub protection: Protection,
    /// A doubted clock ends no retention period.
    pub now_ns: u64,
    /// When each account's latest case was closed.
    cases_closed_at: HashMap<u128, u64>,
}

impl Review {
    fn new(controls: std::sync::Arc<Controls>, holds: Vec<Transfer>, now_ns: u64) -> Self {
        let mut closings = HashMap::new();
        for hold in holds {
            let sides = [
                (TransferFlags::CLOSING_DEBIT, hold.debit_account_id),
                (TransferFlags::CLOSING_CREDIT, hold.credit_account_id),
            ];
            let closed = sides.into_iter().filter(|(flag, _)| hold.flags.contains(*flag));
            closings.extend(closed.map(|(_, id)| (id, (hold.timeout == 0).then_some(hold.timestamp.0))));
        }
        let mut cases_closed_at = HashMap::new();
        for case in controls.compliance().case_outlines() {
            for account in case.subject_accounts {
                let latest = cases_closed_at.entry(account).or_insert(0);
                *latest = case.closed_at.unwrap_or(0).max(*latest);
            }
        }
        Self {
            protection: Protection::new(controls.clone()),
            controls,
            closings,
            now_ns,
            cases_closed_at,
        }
    }

    /// When the account was closed for good.
    pub(crate) fn closed_at(&self, account: &Account) -> Option<u64> {
        let closing = self.closings.get(&account.id).copied();
        let closed_at = closing.unwrap_or(Some(account.timestamp.0));
        closed_at.filter(|_| account.flags.contains(AccountFlags::CLOSED))
    }

    /// The first obstacle that does not need the account's history.
    pub(crate) fn own_obstacle(&self, account: &Account) -> Option<Obstacle> {
        let (privacy, id) = (self.controls.privacy(), account.id.0);
        if let Some(obstacle) = self.protection.of_account(account) {
            return Some(obstacle);
        }
        let Some(closed_at) = self.closed_at(account) else {
            return Some(Obstacle::Open);
        };
        let retention = privacy.retention();
        let periods = [
            (Some(closed_at), retention.customer_text_days),
            (
                self.cases_closed_at.get(&id).copied(),
                retention.closed_cases_days,
            ),
        ];
        let ends = periods
            .into_iter()
            .filter_map(|(start, days)| Some(days_after(start?, days?)));
        ends.max()
            .filter(|end| *end > self.now_ns)
            .map(Obstacle::Retained)
    }
}

impl Service {
    pub(crate) async fn review(&self) -> Result<Review, ReadError> {
        let (controls, holds) = (self.node.controls(), self.node.all_open_holds().await?);
        let now_ns = self.node.clock().trusted_now().0;
        node::run_query(move || Ok(Review::new(controls, holds, now_ns))).await
    }

    pub(crate) async fn accounts(
        &self,
        ids: impl Iterator<Item = AccountId>,
    ) -> Result<Vec<Account>, ReadError> {
        let mut accounts = Vec::new();
        for ids in ids.collect::<Vec<_>>().chunks(EVENTS_PER_REQUEST_MAX) {
            accounts.extend(
                self.node
                    .accounts(ids.to_vec())
                    .await?
                    .into_iter()
                    .map(|it| it.account),
            );
        }
        Ok(accounts)
    }

    pub(crate) async fn obstacle(
        &self,
        review: &Review,
        account: &Account,
    ) -> Result<Option<Obstacle>, ReadError> {
        let own = review.own_obstacle(account);
        if own.is_some() || review.protection.is_empty() {
            return Ok(own);
        }
        let text = self.shared_text(&review.protection, *account).await?;
        Ok(review.protection.of_text(&text))
    }

    /// Whether any account has this owner, or `None` if a shard does not answer.
    #[boxed]
    pub async fn has_accounts(&self, owner: u128) -> Option<bool> {
        let filter = Filter {
            user_data_128: owner,
            limit: 1,
            ..Filter::default()
        };
        let page = tokio::time::timeout(OWNER_LOOKUP_TIMEOUT, self.node.query_accounts(filter)).await;
        Some(!page.ok()?.ok()?.items.is_empty())
    }

    /// Decrypts the text of an unbooked transfer, or says why it is withheld.
    ///
    /// # Errors
    /// [`ReadError::HistoryUnreadable`] if it is damaged.
    pub fn read_unbooked(&self, text: &UnbookedText) -> Result<(PlainText, Option<Withheld>), ReadError> {
        let accounts = [text.transfer.debit_account_id, text.transfer.credit_account_id];
        self.node.read_plain_text(accounts, Some(&text.encrypted[..]))
    }

    /// Finds the selected accounts, and reads their whole history.
    ///
    /// # Errors
    /// [`PrivacyError`], also if a named account does not exist.
    #[boxed]
    pub async fn person(&self, selection: &Selection) -> Result<Person, PrivacyError> {
        let mut ids: BTreeSet<AccountId> = selection.accounts.iter().copied().map(AccountId).collect();
        if let Some(owner) = selection.owner.filter(|owner| *owner != 0) {
            let filter = Filter {
                user_data_128: owner,
                limit: ACCOUNTS_PER_COMMAND_MAX as u32 + 1,
                order: Order::OldestFirst,
                ..Filter::default()
            };
            ids.extend(
                self.node
                    .query_accounts(filter)
                    .await?
                    .items
                    .iter()
                    .map(|it| it.account.id),
            );
        }
        if ids.len() > ACCOUNTS_PER_COMMAND_MAX {
            return Err(PrivacyError::TooManyAccounts);
        }
        let (inventory, review) = (self.node.text_inventory(&ids).await?, self.review().await?);
        let cases = ids
            .iter()
            .flat_map(|id| review.protection.cases_under_key(*id))
            .collect();
        let (privacy, mut accounts) = (review.controls.privacy(), Vec::new());
        for account in self.accounts(ids.into_iter()).await? {
            let erasure = privacy.erasure(account.id.0);
            let can_be_stopped = erasure
                .as_ref()
                .is_none_or(|it| matches!(it.stage, ErasureStage::Pending(_)));
            accounts.push(PersonAccount {
                is_key_destroyed: erasure.is_none() && self.node.is_erased(account.id),
                erasure,
                predates_privacy: privacy.keys().is_none_or(|keys| account.timestamp.0 < keys.since),
                obstacle: self.obstacle(&review, &account).await?.filter(|_| can_be_stopped),
                account,
            });
        }
        Ok(Person {
            accounts,
            inventory,
            cases,
            hold_revision: privacy.hold_revision(),
        })
    }
}
