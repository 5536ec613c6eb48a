//! The output of applying a command: replies for the client and rows for the history index.

use crate::{
    Account, AccountNumber, AccountingDay, Balances, CancelTransferResult, Control, CreateAccountResult,
    CreateTransferResult, DatedTransfer, DescribeLedgerResult, EncryptedMetadata, RowNumber, TimestampNs,
    Transfer, TransferId,
};

/// The results and effects of one command. Reusable between commands: [`Outcome::clear`] keeps the
/// allocations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// Timestamp of the request's first event. Event i gets this value plus i, unless it is imported.
    pub timestamp: TimestampNs,
    /// One per event of a `CreateAccounts`.
    pub accounts: Vec<AccountReply>,
    /// One per event of a `CreateTransfers` or `ApplyScheduled`.
    pub transfers: Vec<TransferReply>,
    /// The result of a `DescribeLedger`.
    pub described: Option<DescribeLedgerResult>,
    /// New history rows, in order, numbered from [`Outcome::first_row`].
    pub rows: Vec<Row>,
    /// Number of the first of `rows`.
    pub first_row: RowNumber,
    /// Metadata for the rows that have any, keyed by ascending index into `rows`.
    pub row_metadata: Vec<(u32, EncryptedMetadata)>,
    /// Accounts created, in order, numbered from [`Outcome::first_account`].
    pub new_accounts: Vec<Account>,
    /// Number of the first of `new_accounts`.
    pub first_account: AccountNumber,
    /// Metadata for the new accounts that have any, keyed by ascending index into `new_accounts`.
    pub account_metadata: Vec<(u32, EncryptedMetadata)>,
    /// Ids of the pending transfers that an `ExpirePending` released, in order.
    pub expired: Vec<TransferId>,
    /// One per id of a `CancelScheduled`.
    pub cancelled: Vec<CancelTransferResult>,
    /// The numeric result code of a command that was handled by a state machine other than the ledger.
    pub elsewhere: Option<u16>,
}

impl Outcome {
    /// Resets the outcome but keeps its allocations.
    pub fn clear(&mut self) {
        self.timestamp = TimestampNs(0);
        self.accounts.clear();
        self.transfers.clear();
        self.described = None;
        self.rows.clear();
        self.row_metadata.clear();
        self.new_accounts.clear();
        self.account_metadata.clear();
        self.expired.clear();
        self.cancelled.clear();
        self.elsewhere = None;
    }
}

/// The reply to one account event in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccountReply {
    /// The result code.
    pub result: CreateAccountResult,
    /// The account's timestamp for `created` and `exists`; otherwise the event's timestamp.
    pub timestamp: TimestampNs,
}

/// The reply to one transfer event in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransferReply {
    /// The result code.
    pub result: CreateTransferResult,
    /// The transfer's timestamp for `created` and `exists`; otherwise the event's timestamp.
    pub timestamp: TimestampNs,
    /// The debit account's balances: after the event for `created`, current for `exists`, otherwise zero.
    pub debit: Balances,
    /// The credit account's balances, as for `debit`.
    pub credit: Balances,
    /// For `id_already_failed`, the original failure. `None` if the id failed under rules version 1.
    pub reason: Option<CreateTransferResult>,
}

impl TransferReply {
    /// Whether a [`Control`] refused this transfer, now or at an earlier attempt.
    #[must_use]
    pub fn is_refused_by_control(&self) -> bool {
        self.reason == Some(CreateTransferResult::IdAlreadyFailed)
    }
}

/// The kind of a history row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum RowKind {
    /// A transfer that was created (plain, pending, post or void; `transfer.flags` says which).
    Applied = 0,
    /// The ledger released an expired pending transfer. `transfer` is a copy of the pending transfer with
    /// `id` 0, `pending_id` set to the original id, the released `amount` and the `timestamp` of the expiry.
    /// It uses no client id.
    Expired = 1,
    /// A failed transfer permanently consumed ("burnt") its id; see [`Row::burnt`]. Both accounts are `NONE`.
    Burnt = 2,
}

/// One history row, in commit order.
///
/// Transfer rows have strictly increasing timestamps, so a point in time maps to a row number. A burnt row
/// reuses the timestamp of the preceding transfer row (0 if there is none), so that timestamps stay ordered
/// if older transfers are imported later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// Whether the row records a transfer, an expiry or a failed id.
    pub kind: RowKind,
    /// The transfer as stored, with its amount resolved, fields inherited and timestamp assigned.
    pub transfer: Transfer,
    /// The debited account.
    pub debit: AccountNumber,
    /// The credited account.
    pub credit: AccountNumber,
    /// The debited account's totals after the row.
    pub debit_balances: Balances,
    /// The credited account's totals after the row.
    pub credit_balances: Balances,
    /// The day in the envelope of an applied transfer. Read it through [`Row::dated`].
    pub day_attribute: Option<AccountingDay>,
}

impl Row {
    /// The transfer with its accounting day.
    #[must_use]
    #[inline]
    pub fn dated(&self) -> DatedTransfer {
        DatedTransfer::new(self.transfer, self.day_attribute)
    }

    /// Builds the row that records a permanently failed id and the reason, if known. `timestamp` must be that
    /// of the preceding transfer row.
    #[must_use]
    pub fn burnt(id: TransferId, timestamp: TimestampNs, reason: Option<CreateTransferResult>) -> Self {
        Self {
            kind: RowKind::Burnt,
            transfer: Transfer {
                id,
                timestamp,
                user_data_32: reason.map_or(0, |reason| reason.code().into()),
                ..Transfer::default()
            },
            debit: AccountNumber::NONE,
            credit: AccountNumber::NONE,
            debit_balances: Balances::default(),
            credit_balances: Balances::default(),
            day_attribute: None,
        }
    }

    /// Like [`Row::burnt`], for a transfer that a control refused.
    #[must_use]
    pub fn refused(id: TransferId, timestamp: TimestampNs, control: Control) -> Self {
        let mut row = Self::burnt(id, timestamp, Some(CreateTransferResult::IdAlreadyFailed));
        row.transfer.user_data_64 = control as u64;
        row
    }

    /// The control that refused the transfer, if there is one.
    #[must_use]
    pub fn refused_by(&self) -> Option<Control> {
        let is_named = |control: &Control| *control as u64 == self.transfer.user_data_64;
        let mut controls = Control::ALL.iter().copied();
        controls.find(is_named).filter(|_| self.kind == RowKind::Burnt)
    }

    /// Why the id failed, in a row of kind `Burnt`.
    #[must_use]
    pub fn reason(&self) -> Option<CreateTransferResult> {
        decode_failure_reason(&self.transfer)
    }
}

/// Decodes the failure reason that [`Row::burnt`] stores in the row's transfer.
pub(crate) fn decode_failure_reason(row_transfer: &Transfer) -> Option<CreateTransferResult> {
    CreateTransferResult::from_code(u16::try_from(row_transfer.user_data_32).ok()?)
}

/// How a transfer id was used, according to history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Used {
    /// The id belongs to an applied transfer.
    Applied {
        /// The transfer as stored.
        transfer: Transfer,
        /// The transfer's encrypted metadata, if any.
        metadata: Option<EncryptedMetadata>,
    },
    /// A failed transfer consumed the id. Holds the failure, if known.
    Burnt(Option<CreateTransferResult>),
}

/// How a pending transfer was resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// Posted in full or in part.
    Posted,
    /// Voided.
    Voided,
    /// Released by the ledger after its timeout.
    Expired,
}

/// Looks up ids that the ledger no longer holds in memory.
///
/// Lookups ignore rows at or above `before`. Replay therefore gets the same results even when the archive is
/// ahead of it.
pub trait Archive {
    /// Returns how the id was used in rows below `before`.
    ///
    /// # Errors
    /// [`ArchiveFault`] if the lookup fails. The caller must stop instead of guessing.
    fn find(&self, id: TransferId, before: RowNumber) -> Result<Option<Used>, ArchiveFault>;

    /// Returns how the pending transfer was resolved in rows below `before`, or `None` if it was not.
    ///
    /// # Errors
    /// Same as [`Archive::find`].
    fn resolution(&self, pending: TransferId, before: RowNumber) -> Result<Option<Resolution>, ArchiveFault>;

    /// Whether a transfer or expiry row below `before` has exactly this timestamp. Called only when an
    /// imported account's timestamp falls among those of transfers, because no two events may share a
    /// timestamp.
    ///
    /// # Errors
    /// Same as [`Archive::find`].
    fn timestamp_taken(&self, timestamp: TimestampNs, before: RowNumber) -> Result<bool, ArchiveFault>;

    /// Announces ids that [`Archive::find`] will probably be called with. It must not affect any result.
    fn prefetch(&self, _ids: &mut dyn Iterator<Item = TransferId>) {}
}

/// An archive lookup failed.
#[derive(Debug, thiserror::Error)]
#[error("LGR-0001: the archive of used ids cannot be read")]
pub struct ArchiveFault(#[source] pub Box<dyn std::error::Error + Send + Sync>);

impl<A: Archive + ?Sized> Archive for &A {
    fn find(&self, id: TransferId, before: RowNumber) -> Result<Option<Used>, ArchiveFault> {
        (**self).find(id, before)
    }

    fn resolution(&self, pending: TransferId, before: RowNumber) -> Result<Option<Resolution>, ArchiveFault> {
        (**self).resolution(pending, before)
    }

    fn timestamp_taken(&self, timestamp: TimestampNs, before: RowNumber) -> Result<bool, ArchiveFault> {
        (**self).timestamp_taken(timestamp, before)
    }

    fn prefetch(&self, ids: &mut dyn Iterator<Item = TransferId>) {
        (**self).prefetch(ids);
    }
}

/// An empty archive, for a ledger that keeps every id in memory.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoArchive;

impl Archive for NoArchive {
    fn find(&self, _: TransferId, _: RowNumber) -> Result<Option<Used>, ArchiveFault> {
        Ok(None)
    }

    fn resolution(&self, _: TransferId, _: RowNumber) -> Result<Option<Resolution>, ArchiveFault> {
        Ok(None)
    }

    fn timestamp_taken(&self, _: TimestampNs, _: RowNumber) -> Result<bool, ArchiveFault> {
        Ok(false)
    }
}
