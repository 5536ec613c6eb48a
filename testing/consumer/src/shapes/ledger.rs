//! The released structs and enums of `ledger`.

use ledger::*;

structs! {
    SignedAmount { is_negative, magnitude }
    Command { actor, body }
    Events<()> { events, metadata }
    EventMetadata { index, sealed }
    Candidate<'static> { stage, transfer, debit, credit, now }
    envelope::Envelope<'static> { transaction_id, reference_hash, ciphertext }
    NoGuard {}
    AccountId { 0 }
    TransferId { 0 }
    Amount { 0 }
    TimestampNs { 0 }
    LedgerId { 0 }
    Code { 0 }
    AccountNumber { 0 }
    RowNumber { 0 }
    Height { 0 }
    ActorId { 0 }
    Outcome {
        timestamp, accounts, transfers, described, rows, first_row, row_metadata, new_accounts, first_account,
        account_metadata, expired, cancelled, elsewhere
    }
    AccountReply { result, timestamp }
    TransferReply { result, timestamp, debit, credit, reason }
    Row { kind, transfer, debit, credit, debit_balances, credit_balances }
    ArchiveFault { 0 }
    NoArchive {}
    ScheduledTransfer { transfer, accepted, metadata }
    TransactionHead { id, code, user_data_128, user_data_64, user_data_32 }
    Posting { account, ledger, side, amount }
    Balances { debits_pending, debits_posted, credits_pending, credits_posted }
    Account { id, balances, user_data_128, user_data_64, user_data_32, ledger, code, flags, timestamp }
    Transfer {
        id, debit_account_id, credit_account_id, amount, pending_id, user_data_128, user_data_64,
        user_data_32, timeout, ledger, code, flags, timestamp
    }
    LedgerDescription { ledger, name, currency, scale }
}

enums! {
    CommandBody {
        CreateAccounts(_), CreateTransfers(_), ExpirePending { limit: _ }, DescribeLedger(_),
        ApplyScheduled(_), CancelScheduled(_)
    }
    Stage { Immediate, Scheduling, Due, Posting }
    Violation {
        PostedUnbalanced(_), PendingUnbalanced(_), LimitExceeded(_), PendingDiffers(_), PendingMisplaced(_),
        ClosedWithoutCause(_), TimestampOutOfOrder(_)
    }
    RowKind { Applied, Expired, Burnt }
    Used { Applied { transfer: _, metadata: _ }, Burnt(_) }
    Resolution { Posted, Voided, Expired }
    CreateAccountResult {
        Created, Exists, LinkedEventFailed, LinkedEventChainOpen, ImportedEventExpected,
        ImportedEventNotExpected, TimestampMustBeZero, ImportedEventTimestampOutOfRange,
        ImportedEventTimestampMustNotAdvance, ReservedFlag, IdMustNotBeZero, IdMustNotBeIntMax,
        ExistsWithDifferentFlags, ExistsWithDifferentUserData128, ExistsWithDifferentUserData64,
        ExistsWithDifferentUserData32, ExistsWithDifferentLedger, ExistsWithDifferentCode,
        ExistsWithDifferentMetadata, FlagsAreMutuallyExclusive, DebitsPendingMustBeZero,
        DebitsPostedMustBeZero, CreditsPendingMustBeZero, CreditsPostedMustBeZero, LedgerMustNotBeZero,
        CodeMustNotBeZero, ImportedEventTimestampMustNotRegress
    }
    CreateTransferResult {
        Created, Exists, LinkedEventFailed, LinkedEventChainOpen, ImportedEventExpected,
        ImportedEventNotExpected, TimestampMustBeZero, ImportedEventTimestampOutOfRange,
        ImportedEventTimestampMustNotAdvance, ReservedFlag, IdMustNotBeZero, IdMustNotBeIntMax,
        ExistsWithDifferentFlags, ExistsWithDifferentPendingId, ExistsWithDifferentTimeout,
        ExistsWithDifferentDebitAccountId, ExistsWithDifferentCreditAccountId, ExistsWithDifferentAmount,
        ExistsWithDifferentUserData128, ExistsWithDifferentUserData64, ExistsWithDifferentUserData32,
        ExistsWithDifferentLedger, ExistsWithDifferentCode, ExistsWithDifferentMetadata, IdAlreadyFailed,
        FlagsAreMutuallyExclusive, DebitAccountIdMustNotBeZero, DebitAccountIdMustNotBeIntMax,
        CreditAccountIdMustNotBeZero, CreditAccountIdMustNotBeIntMax, AccountsMustBeDifferent,
        PendingIdMustBeZero, PendingIdMustNotBeZero, PendingIdMustNotBeIntMax, PendingIdMustBeDifferent,
        TimeoutReservedForPendingTransfer, ClosingTransferMustBePending, LedgerMustNotBeZero,
        CodeMustNotBeZero, DebitAccountNotFound, CreditAccountNotFound, AccountsMustHaveTheSameLedger,
        TransferMustHaveTheSameLedgerAsAccounts, PendingTransferNotFound, PendingTransferNotPending,
        PendingTransferHasDifferentDebitAccountId, PendingTransferHasDifferentCreditAccountId,
        PendingTransferHasDifferentLedger, PendingTransferHasDifferentCode, ExceedsPendingTransferAmount,
        PendingTransferHasDifferentAmount, PendingTransferAlreadyPosted, PendingTransferAlreadyVoided,
        PendingTransferExpired, ImportedEventTimestampMustNotRegress,
        ImportedEventTimestampMustPostdateDebitAccount, ImportedEventTimestampMustPostdateCreditAccount,
        ImportedEventTimeoutMustBeZero, DebitAccountAlreadyClosed, CreditAccountAlreadyClosed,
        OverflowsDebitsPending, OverflowsCreditsPending, OverflowsDebitsPosted, OverflowsCreditsPosted,
        OverflowsDebits, OverflowsCredits, OverflowsTimeout, ExceedsCredits, ExceedsDebits,
        NotBeforeMustNotBeZero, NotBeforeOutOfRange, ExistsWithDifferentNotBefore, ScheduledTransferCancelled
    }
    DescribeLedgerResult {
        Described, Unchanged, LedgerMustNotBeZero, NameTooLong, CurrencyTooLong, ScaleOutOfRange,
        CurrencyMustNotChange, ScaleMustNotChange
    }
    CancelTransferResult {
        Cancelled, AlreadyCancelled, TransferNotFound, TransferNotScheduled, TransferAlreadyApplied,
        TransferAlreadyFailed
    }
    RestoreError { Magic, Version(_), Length, Contradiction(_) }
    Side { Debit, Credit }
    TransactionError {
        Empty, ZeroAmount { index: _ }, Unbalanced { ledger: _ }, Overflow { ledger: _ }, TooMany, NoId
    }
    TransactionOutcome { Committed, AlreadyCommitted, Refused { index: _, result: _ } }
}
