//! The released structs and enums of `client`.

use client::*;

structs! {
    Block { height, epoch, timestamp, previous_hash, hash, entries }
    Entry { timestamp, actor, change }
    AppliedBlock { block, applied }
    Options { timeout, shared_requests, requests, tls, key }
    AccountRecord { account, metadata_json }
    TransferRecord { transfer, expired, debit_balances, credit_balances, metadata_json }
    Page<()> { items, next_page }
    Sides { account, debits, credits }
    Query {
        of, user_data_128, user_data_64, user_data_32, ledger, code, timestamp_min, timestamp_max, limit,
        oldest_first, page
    }
    TrialBalance { description, height, timestamp, totals, accounts, by_code }
    TrialBalanceLine { code, accounts, balances }
    ScheduledRecord { transfer, accepted, metadata_json }
    FeedPosition { shards }
    ShardEntry { shard, entry }
    money::Details { reference, metadata, idempotency_key }
    money::FollowUp { id, metadata, idempotency_key }
    money::LegAmount { leg, amount }
    money::NewTransaction { head, postings, hold_timeout_s, details }
    webhooks::WebhookSettings { url, types, batch_max }
}

enums! {
    Error { Unknown, NotDone(_), Invalid(_), Endpoint(_), Protocol(_), NotFound(_) }
    Change { Epoch, Accounts(_), Transfers(_), Expired(_), Described(_, _) }
    Freshness { Latest, Within(_), Any }
    webhooks::ReplayFrom<'static> { Cursor(_), Since(_) }
}
