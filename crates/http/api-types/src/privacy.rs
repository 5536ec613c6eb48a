//! Account keys, retention, legal holds and data subject requests.

use crate::values::{Decimal, Id, List, Name, Note, ShortText, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The accounts that one request may name.
pub type AccountIds = List<Id, 1_000>;

/// The state of data protection.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PrivacyStatus {
    /// Whether new customer text is encrypted with the keys of its accounts.
    pub enabled: bool,
    /// Since when, in nanoseconds since 1970. Older text can only be suppressed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled_since: Option<Uint64>,
    /// The writer's key store, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_store: Option<String>,
    /// Why the key store cannot be used at the moment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_store_error: Option<String>,
    /// Whether the writer has the account keys in memory.
    pub keys_loaded: bool,
    /// Whether this ledger is a restored copy, which destroys no key until it adopts them.
    pub keys_inherited: bool,
    /// The erased accounts whose keys still exist.
    pub pending_erasures: u32,
    /// Those of them that are more than a day late.
    pub overdue_erasures: u32,
    /// The erased accounts whose keys are destroyed.
    pub completed_erasures: u32,
    #[serde(deserialize_with = "known_periods")]
    pub retention: RetentionPeriods,
    /// Absent if the job has not run with the current periods and holds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_retention_run: Option<RetentionRun>,
    /// How long the data is kept that the job does not expire, such as audit records and logs: a sentence for each class.
    #[serde(default)]
    pub other_retention: Vec<String>,
    /// Ordered by name.
    pub legal_holds: Vec<StoredLegalHold>,
    /// Whether text with a card number is refused. It is false only until a cluster activates rules version 11.
    pub refuses_card_numbers: bool,
    /// The fields in which what looks like a card number is stored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub card_number_exemptions: Vec<String>,
}

/// How long each class of data is kept. Data cannot be erased during its period, and expires after it.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RetentionPeriods {
    /// For an account's text, from its closing. Without a period, it never expires and may be erased at any time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customer_text_days: Option<u32>,
    /// For a compliance case, from its closing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed_cases_days: Option<u32>,
    /// How long an erasure can be cancelled before its keys are destroyed: at most 30 days.
    pub grace_days: u32,
}

/// Ignores the periods that a newer server adds to a response. In a request, an unknown period is an error.
fn known_periods<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<RetentionPeriods, D::Error> {
    #[derive(Deserialize)]
    struct Periods {
        #[serde(flatten)]
        known: RetentionPeriods,
    }
    Periods::deserialize(deserializer).map(|periods| periods.known)
}

/// One run of the daily retention job.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RetentionRun {
    /// In nanoseconds since 1970.
    pub timestamp: Uint64,
    /// The accounts whose erasure it ordered.
    pub erased_accounts: u32,
    /// The closed cases that it removed.
    pub removed_cases: u32,
    /// The accounts and cases that were due, but had to be kept.
    pub kept: u32,
}

/// An order to keep data.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredLegalHold {
    /// Its name.
    pub name: String,
    /// Why it was placed.
    pub reason: String,
    /// Whether it covers the whole ledger.
    pub everything: bool,
    /// The `user_data_128` of the accounts that it covers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Decimal>,
    /// False warns that no account has this owner. Absent without an owner, or while a shard does not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner_has_accounts: Option<bool>,
    /// Further accounts that it covers.
    pub account_ids: Vec<Decimal>,
    /// When it was placed, in nanoseconds since 1970.
    pub placed: Uint64,
    /// Who placed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placed_by: Option<String>,
}

/// How to turn privacy on.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EnablePrivacy {
    /// Create new keys, because the key store is lost for good. The text under the old keys stays unreadable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace_lost_keys: Option<bool>,
}

/// What happens to text with a card number.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetCardNumberRule {
    /// Must be true, if it is given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refuse: Option<bool>,
    /// All fields in which what looks like a card number is stored, at most 64: `reference`, `account_number`, `aliases`,
    /// `mapping`, `statement`, `metadata`, or one of its members, such as `metadata.order`. Default: unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exempt_fields: Option<Vec<ShortText>>,
}

/// A legal hold. It needs an owner, accounts, or `everything`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PlaceLegalHold {
    /// A name for the matter, of letters, digits and `_`.
    pub name: Name,
    /// At most 1,000 characters. It stays in the journal, so leave out personal data.
    pub reason: Note,
    /// Cover all accounts with this `user_data_128`, including future ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Id>,
    /// Cover these accounts, at most 1,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_ids: Option<AccountIds>,
    /// Cover the whole ledger, and stop the expiry of base backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub everything: Option<bool>,
}

/// The legal hold to release.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReleaseLegalHold {
    /// Its name.
    pub name: Name,
}

/// A person's accounts, and what an erasure covers or has covered.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PersonStatus {
    /// The least advanced `status` of the accounts.
    #[schemars(with = "String")]
    pub status: ErasureStatus,
    /// Ordered by id.
    pub accounts: Vec<PersonAccountStatus>,
    /// The transfers of these accounts that have text, including refused, scheduled and proposed ones.
    pub transfers_with_text: Uint64,
    /// Those of them with other accounts. Their text becomes unreadable for the counterparty too.
    pub shared_transfers: Uint64,
    /// The accounts, names and transfers whose text was stored before privacy was enabled. An erasure only suppresses it.
    pub suppressed_only: Uint64,
    /// The compliance cases whose evidence and notes an erasure covers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cases: Option<Uint64>,
    /// What an erasure leaves: a sentence for each kind of data.
    #[serde(default)]
    pub remains: Vec<String>,
}

/// One account of a person.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PersonAccountStatus {
    /// The account.
    pub account_id: Decimal,
    /// Its ledger.
    pub ledger: u32,
    /// Its name, while that is readable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Whether its posted debits and credits differ.
    pub has_balance: bool,
    /// `readable`, also while an obstacle suspends its erasure;
    /// `pending` while the text is withheld and its key exists; `suppressed` if the key is destroyed but
    /// the account is older than privacy; or `destroyed`.
    #[schemars(with = "String")]
    pub status: ErasureStatus,
    /// Why it cannot be erased, or why its key cannot be destroyed yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// Present once an erasure was ordered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erasure: Option<StoredErasure>,
}

/// The erasure of one account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredErasure {
    /// The account.
    pub account_id: Decimal,
    /// The bank's reference of the request.
    pub reference: String,
    /// When it was ordered, in nanoseconds since 1970.
    pub ordered: Uint64,
    /// Who ordered it. Absent for the retention job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ordered_by: Option<String>,
    /// When its key is due to be destroyed. Present as long as the erasure can be cancelled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due: Option<Uint64>,
    /// When its key was destroyed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_destroyed: Option<Uint64>,
}

/// Erased accounts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ErasureList {
    /// Ordered by account id.
    pub erasures: Vec<StoredErasure>,
    /// The `offset` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<u32>,
}

/// A person to erase: an owner's accounts, the named accounts, or both.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ErasePerson {
    /// The `user_data_128` of the person's accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Id>,
    /// Further accounts, at most 1,000 in all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_ids: Option<AccountIds>,
    /// Your reference of the request. It stays in the journal, so leave out personal data.
    pub reference: Note,
    /// Destroy the keys now, instead of after the grace period.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub immediately: Option<bool>,
}

/// A person whose erasure is pending.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CancelErasure {
    /// The `user_data_128` of the person's accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Id>,
    /// Further accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_ids: Option<AccountIds>,
}

named_enum! {
    /// How far an erasure has come, from the least advanced.
    ErasureStatus {
        Readable = "readable",
        Pending = "pending",
        Suppressed = "suppressed",
        Destroyed = "destroyed",
    }
}
