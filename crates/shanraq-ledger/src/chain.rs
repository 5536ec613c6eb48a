//! Logic shared by all batch requests: linked chains, batch-level checks and per-event metadata lookup.
//!
//! Implements checks 1 to 3 of the validation order in `docs/reference/ledger.md`, for both accounts and transfers.

use crate::{
    AccountNumber, ArchiveFault, CreateAccountResult, CreateTransferResult, EncryptedMetadata, EventMetadata,
    Ledger, Outcome, TimestampNs,
};

/// Why an event was not applied: a business result code, or an archive fault that stops all processing.
pub(crate) enum Rejection<C> {
    Code(C),
    Archive(ArchiveFault),
}

impl From<CreateTransferResult> for Rejection<CreateTransferResult> {
    fn from(code: CreateTransferResult) -> Self {
        Self::Code(code)
    }
}

impl From<CreateAccountResult> for Rejection<CreateAccountResult> {
    fn from(code: CreateAccountResult) -> Self {
        Self::Code(code)
    }
}

impl<C> From<ArchiveFault> for Rejection<C> {
    fn from(error: ArchiveFault) -> Self {
        Self::Archive(error)
    }
}

/// Returns early with `$code` if the condition holds. Each use is one step of the validation order.
macro_rules! refuse_if {
    ($condition:expr, $code:expr) => {
        if $condition {
            return Err($code.into());
        }
    };
}
pub(crate) use refuse_if;

/// The probable numbers of a transfer's debit and credit account. They only save a lookup.
pub(crate) type AccountGuesses = [Option<AccountNumber>; 2];

/// Request-level information needed to validate one event.
#[derive(Clone, Copy)]
pub(crate) struct EventContext {
    /// The event's own timestamp, unless it is imported.
    pub(crate) now: TimestampNs,
    /// The request's timestamp, which is that of its first event.
    pub(crate) request_timestamp: TimestampNs,
    /// Whether the request consists of imported events.
    pub(crate) is_import: bool,
    pub(crate) account_guesses: AccountGuesses,
}

/// A failed batch-level check. These checks apply to both accounts and transfers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BatchError {
    ImportedEventExpected,
    ImportedEventNotExpected,
    TimestampMustBeZero,
    TimestampOutOfRange,
    TimestampMustNotAdvance,
}

impl EventContext {
    /// Runs checks 2 and 3: the imported flag must match the request's, and the timestamp must be valid.
    #[inline]
    pub(crate) fn check(&self, imported: bool, timestamp: TimestampNs) -> Result<(), BatchError> {
        if imported != self.is_import {
            return Err(if imported {
                BatchError::ImportedEventNotExpected
            } else {
                BatchError::ImportedEventExpected
            });
        }
        if !imported {
            return if timestamp.0 == 0 {
                Ok(())
            } else {
                Err(BatchError::TimestampMustBeZero)
            };
        }
        if timestamp.0 == 0 || timestamp > TimestampNs::MAX {
            return Err(BatchError::TimestampOutOfRange);
        }
        if timestamp >= self.request_timestamp {
            return Err(BatchError::TimestampMustNotAdvance);
        }
        Ok(())
    }
}

macro_rules! batch_check_codes {
    ($($codes:ident),+) => {
        $(impl From<BatchError> for Rejection<$codes> {
            fn from(check: BatchError) -> Self {
                Self::Code(match check {
                    BatchError::ImportedEventExpected => $codes::ImportedEventExpected,
                    BatchError::ImportedEventNotExpected => $codes::ImportedEventNotExpected,
                    BatchError::TimestampMustBeZero => $codes::TimestampMustBeZero,
                    BatchError::TimestampOutOfRange => $codes::ImportedEventTimestampOutOfRange,
                    BatchError::TimestampMustNotAdvance => $codes::ImportedEventTimestampMustNotAdvance,
                })
            }
        })+
    };
}
batch_check_codes!(CreateAccountResult, CreateTransferResult);

/// Tracks the current linked chain while a request is processed.
#[derive(Default)]
pub(crate) struct Chain {
    start_index: Option<usize>,
    is_broken: bool,
}

/// The result of the chain check (check 1), which runs before all other checks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChainCheck {
    /// Continue with the remaining checks.
    Pass,
    /// The request ends without closing the chain.
    Open,
    /// An earlier event broke the chain.
    Failed,
}

impl Chain {
    #[inline]
    pub(crate) fn before_event(
        &mut self,
        ledger: &mut Ledger,
        index: usize,
        linked: bool,
        is_last_event: bool,
        outcome: &Outcome,
    ) -> ChainCheck {
        if linked {
            if self.start_index.is_none() {
                self.start_index = Some(index);
                ledger.begin_chain(outcome);
            }
            if is_last_event {
                return ChainCheck::Open;
            }
        }
        if self.is_broken {
            ChainCheck::Failed
        } else {
            ChainCheck::Pass
        }
    }

    /// Called after each event is evaluated. Returns `Some(start)` if the event broke its chain. The chain
    /// has then been rolled back, and the caller must rewrite the replies from `start_index` up to this event.
    #[inline]
    pub(crate) fn after_event(
        &mut self,
        ledger: &mut Ledger,
        linked: bool,
        applied: bool,
        outcome: &mut Outcome,
    ) -> Option<usize> {
        let start = self.start_index?;
        let mut rewrite_from = None;
        if !applied && !self.is_broken {
            self.is_broken = true;
            ledger.roll_back_chain(outcome);
            rewrite_from = Some(start);
        }
        if !linked {
            if !self.is_broken {
                ledger.commit_chain();
            }
            *self = Self::default();
        }
        rewrite_from
    }
}

/// Iterates over a request's sparse metadata in step with its events.
pub(crate) struct MetadataCursor<'a> {
    remaining: &'a [EventMetadata],
}

impl<'a> MetadataCursor<'a> {
    pub(crate) fn new(metadata: &'a [EventMetadata]) -> Self {
        Self { remaining: metadata }
    }

    /// Returns the metadata of the event at `index`. Calls must use increasing indexes.
    #[inline]
    pub(crate) fn advance_to(&mut self, index: usize) -> Option<&'a EncryptedMetadata> {
        while let Some((first, rest)) = self.remaining.split_first() {
            if first.index as usize > index {
                return None;
            }
            self.remaining = rest;
            if first.index as usize == index {
                return Some(&first.sealed);
            }
        }
        None
    }
}
