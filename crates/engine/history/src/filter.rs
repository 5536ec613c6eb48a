//! Query filters and their validation.

use ledger::{AccountNumber, Code, EVENTS_PER_REQUEST_MAX, LedgerId, RowNumber, TimestampNs};

/// The sort order of results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// Descending by timestamp.
    #[default]
    NewestFirst,
    /// Ascending by timestamp.
    OldestFirst,
}

/// An account, and the sides of a transfer on which it must appear.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccountSide {
    pub account: AccountNumber,
    /// Match transfers that debit the account.
    pub include_debits: bool,
    /// Match transfers that credit the account.
    pub include_credits: bool,
}

/// Conditions that a transfer row or an account must all meet. A zero value matches anything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Restricts transfers to one account. Ignored in account queries.
    pub account: Option<AccountSide>,
    /// The value to match, or 0 for any.
    pub user_data_128: u128,
    /// The value to match, or 0 for any. A transfer with an accounting day also matches [its marker](ledger::AccountingDay::marker).
    pub user_data_64: u64,
    /// The value to match, or 0 for any.
    pub user_data_32: u32,
    /// The ledger to match, or 0 for any.
    pub ledger: LedgerId,
    /// The code to match, or 0 for any.
    pub code: Code,
    /// The inclusive lower bound, or 0 for none.
    pub timestamp_min: TimestampNs,
    /// The inclusive upper bound, or 0 for none.
    pub timestamp_max: TimestampNs,
    /// The maximum number of results, from 1 to [`EVENTS_PER_REQUEST_MAX`].
    pub limit: u32,
    /// Newest or oldest first.
    pub order: Order,
    /// Pagination cursor: resume after this row or account number, the last one on the previous page.
    pub after: Option<RowNumber>,
}

/// Why a filter is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
    /// The limit is out of range.
    #[error("limit must be from 1 to {EVENTS_PER_REQUEST_MAX}")]
    LimitOutOfRange,
    /// The time range is empty.
    #[error("timestamp_min must not be above timestamp_max")]
    EmptyTimeRange,
    /// Neither debits nor credits are selected.
    #[error("at least one of debits and credits must be selected")]
    NoSideSelected,
}

impl Filter {
    /// Checks that the filter is well-formed.
    ///
    /// # Errors
    /// The first problem found.
    pub fn validate(&self) -> Result<(), FilterError> {
        if self.limit == 0 || self.limit as usize > EVENTS_PER_REQUEST_MAX {
            return Err(FilterError::LimitOutOfRange);
        }
        if self.timestamp_max.0 != 0 && self.timestamp_min > self.timestamp_max {
            return Err(FilterError::EmptyTimeRange);
        }
        if self
            .account
            .is_some_and(|side| !side.include_debits && !side.include_credits)
        {
            return Err(FilterError::NoSideSelected);
        }
        Ok(())
    }
}
