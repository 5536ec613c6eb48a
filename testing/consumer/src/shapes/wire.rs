//! The released structs and enums of `wire`.

use wire::*;

structs! {
    v1::CreateTransfersRequest { transfers }
    v1::CreateTransfersReply { results }
    convert::ConvertError { field, detail }
    reference::Parts<'static> { reference, json }
    keys::Marks { key, request }
    v1::Uint128 { high, low }
    v1::Balances {
        debits_pending, debits_posted, credits_pending, credits_posted, debits_pending_high,
        debits_posted_high, credits_pending_high, credits_posted_high
    }
    v1::Account {
        id, id_high, ledger, code, flags, timestamp, balances, user_data_128, user_data_128_high,
        user_data_64, user_data_32, metadata_json
    }
    v1::Transfer {
        id, id_high, debit_account_id, debit_account_id_high, credit_account_id, credit_account_id_high,
        amount, amount_high, ledger, code, flags, timeout, pending_id, pending_id_high, timestamp,
        metadata_json, user_data_128, user_data_128_high, user_data_64, user_data_32, not_before
    }
    v1::CreateAccountsRequest { accounts }
    v1::AccountResult { result, timestamp }
    v1::CreateAccountsReply { results }
    v1::TransferResult {
        result, timestamp, debit_debits_pending, debit_debits_posted, debit_credits_pending,
        debit_credits_posted, credit_debits_pending, credit_debits_posted, credit_credits_pending,
        credit_credits_posted, high, reason, debit_hidden, credit_hidden, refused_by
    }
    v1::TransferResultHigh {
        debit_debits_pending, debit_debits_posted, debit_credits_pending, debit_credits_posted,
        credit_debits_pending, credit_debits_posted, credit_credits_pending, credit_credits_posted
    }
    v1::CancelTransfersRequest { ids }
    v1::CancelTransfersReply { results }
    v1::Posting { account_id, side, amount, ledger }
    v1::CreateTransactionRequest {
        id, postings, code, user_data_128, user_data_64, user_data_32, metadata_json
    }
    v1::CreateTransactionReply { committed, repeated, id, transfer_ids, results }
    v1::LedgerDescription { ledger, name, currency, scale }
    v1::DescribeLedgerRequest { description }
    v1::DescribeLedgerReply { result }
    v1::SubmitRequest { sequence, timeout_ms, traceparent, tracestate, body }
    v1::SubmitReply { sequence, durability, body }
    v1::Failure { grpc_code, code, message, field, retry_after_ms, outcome_unknown }
    v1::LookupRequest { ids }
    v1::QueryRequest {
        user_data_128, user_data_64, user_data_32, ledger, code, timestamp_min, timestamp_max, limit, order,
        page, of
    }
    v1::AccountSides { account_id, debits, credits }
    v1::AccountPage { accounts, next_page }
    v1::StoredTransfer { transfer, expired, debit_balances, credit_balances }
    v1::TransferPage { transfers, next_page }
    v1::TransferState { id, state, reason, not_before, timestamp, refused_by }
    v1::LockImportsRequest { holder, keys, renew }
    v1::LockImportsReply { held }
    v1::TransferStatesReply { states }
    v1::ScheduledTransfersRequest { account_id, limit, page }
    v1::ScheduledTransfer { transfer, accepted, author }
    v1::ScheduledTransferPage { transfers, next_page }
    v1::AccountBalanceRequest { account_id, at }
    v1::AccountBalanceReply { timestamp, balances }
    v1::TrialBalanceRequest { ledger }
    v1::TrialBalanceReply { description, height, timestamp, totals, accounts, by_code, restricted }
    v1::TrialBalanceLine { code, accounts, balances }
    v1::ListLedgersRequest {}
    v1::ListLedgersReply { ledgers }
    v1::PlacementRequest {}
    v1::ShardPlacement { prefix, weight }
    v1::PlacementReply { shards, height }
    v1::StatusRequest {}
    v1::StatusReply { writable, reason, height, indexed, epoch, rules_version, rules_known }
    v1::FeedRequest { from_height, resolved, metadata }
    v1::FeedBlock { shard, height, epoch, writer, timestamp, rules_version, previous_hash, hash, entries }
    v1::FeedEntry { timestamp, actor, body }
    v1::FeedEpoch {}
    v1::FeedAccounts { accounts, results }
    v1::FeedTransfers { transfers, results, applied }
    v1::FeedExpiries { pending_ids, applied }
    v1::FeedDescription { description, result }
    members::BlocksRequest { from }
    members::SealedBlock { sealed }
    members::ConfirmRequest {}
    members::ConfirmReply { height, hash, publishable_height }
    members::ClockRequest {}
    members::ClockReply {
        name, clock_ns, ledger_ns, height, primary, reports, lease_left_ms, can_write, reads
    }
    members::ReportsRequest {}
    members::ReportsReply { name, reports }
}

enums! {
    keys::RequestKind { Accounts, Transfers, Transaction }
    v1::posting::Side { Unspecified, Debit, Credit }
    v1::submit_request::Body { Accounts(_), Transfers(_), Ledger(_) }
    v1::submit_reply::Body { Failure(_), Accounts(_), Transfers(_), Ledger(_) }
    v1::transfer_state::State { Unspecified, Scheduled, Applied, Failed }
    v1::feed_entry::Body { Epoch(_), Accounts(_), Transfers(_), Expiries(_), Described(_) }
    v1::Control { Unspecified, Limit, Compliance, CardNumber }
    v1::Order { Unspecified, NewestFirst, OldestFirst }
    v1::CreateAccountResult {
        Unspecified, Created, Exists, LinkedEventFailed, LinkedEventChainOpen, ImportedEventExpected,
        ImportedEventNotExpected, TimestampMustBeZero, ImportedEventTimestampOutOfRange,
        ImportedEventTimestampMustNotAdvance, ReservedFlag, IdMustNotBeZero, IdMustNotBeIntMax,
        ExistsWithDifferentFlags, ExistsWithDifferentUserData128, ExistsWithDifferentUserData64,
        ExistsWithDifferentUserData32, ExistsWithDifferentLedger, ExistsWithDifferentCode,
        ExistsWithDifferentMetadata, FlagsAreMutuallyExclusive, DebitsPendingMustBeZero,
        DebitsPostedMustBeZero, CreditsPendingMustBeZero, CreditsPostedMustBeZero, LedgerMustNotBeZero,
        CodeMustNotBeZero, ImportedEventTimestampMustNotRegress
    }
    v1::CreateTransferResult {
        Unspecified, Created, Exists, LinkedEventFailed, LinkedEventChainOpen, ImportedEventExpected,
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
    v1::CancelTransferResult {
        Unspecified, Cancelled, AlreadyCancelled, TransferNotFound, TransferNotScheduled,
        TransferAlreadyApplied, TransferAlreadyFailed
    }
    v1::DescribeLedgerResult {
        Unspecified, Described, Unchanged, LedgerMustNotBeZero, NameTooLong, CurrencyTooLong, ScaleOutOfRange,
        CurrencyMustNotChange, ScaleMustNotChange
    }
}
