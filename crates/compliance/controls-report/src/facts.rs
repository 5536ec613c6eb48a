//! What the checks need to know about a ledger. Times are in nanoseconds since the epoch.
//!
//! A restart resets the counters of a process, so they decide no status. [`Facts::failures`] holds what they found.

use crate::Failure;
use std::collections::BTreeMap;

/// Everything that the writer knows about its controls. A part is `None` while its control is not configured.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// When the facts were gathered.
    pub now_ns: u64,
    /// The ledger's last block.
    pub height: u64,
    /// The failures that nobody has closed, each with its case once that is journaled.
    pub failures: BTreeMap<Failure, Option<u64>>,
    /// `None` while authentication is off.
    pub users: Option<Users>,
    /// The enabled users whose roles conflict.
    pub users_with_conflicting_roles: usize,
    /// The writer's listeners.
    pub transport: Transport,
    /// The writer's data keys.
    pub data_keys: DataKeys,
    /// The check for card numbers.
    pub card_numbers: CardNumbers,
    /// The audit trail.
    pub audit: Option<Audit>,
    /// Two-person approval.
    pub approval: Option<Approval>,
    /// The open cases that record a bypassed control.
    pub exception_cases: OpenCases,
    /// The open cases of suspected intrusions.
    pub intrusion_cases: OpenCases,
    /// The open sanctions and monitoring cases.
    pub compliance_cases: OpenCases,
    /// The continuous check of the books.
    pub integrity: Integrity,
    /// Reconciliation, once a statement has been imported.
    pub reconciliation: Option<Reconciliation>,
    /// The newest closed period.
    pub last_period: Option<Period>,
    /// The archive and its recovery drills.
    pub archive: Option<Archive>,
    /// Erasure, once privacy is enabled.
    pub erasure: Option<Erasure>,
    /// The retention job, once a period is set.
    pub retention: Option<Retention>,
    /// Sanctions screening.
    pub screening: Option<Screening>,
    /// Transaction monitoring.
    pub monitoring: Option<Monitoring>,
}

/// The enabled users.
#[derive(Clone, Debug, Default)]
pub struct Users {
    /// The number of people.
    pub people: usize,
    /// The number of service accounts.
    pub service_accounts: usize,
    /// The users with the role `administrator`.
    pub administrators: usize,
    /// The people who have a password but no second factor.
    pub people_with_password_only: usize,
    /// The people who have a valid API key.
    pub people_with_api_keys: usize,
}

/// How the writer's listeners are protected.
#[derive(Clone, Debug, Default)]
pub struct Transport {
    /// Whether the listeners are bound to a loopback address.
    pub is_loopback: bool,
    /// Whether clients must use TLS.
    pub clients_need_tls: bool,
    /// Whether the traffic between nodes must use TLS. `None` for a standalone node.
    pub members_need_tls: Option<bool>,
}

/// The data keys.
#[derive(Clone, Debug, Default)]
pub struct DataKeys {
    /// The number of keys.
    pub count: usize,
    /// The provider that wraps them, such as `vault`. `None` if the key file holds them in the clear.
    pub provider: Option<String>,
    /// Whether the last attempt to reload the key file failed.
    pub cannot_reload: bool,
}

/// The texts in which the writer has found a card number since it started.
#[derive(Clone, Debug, Default)]
pub struct CardNumbers {
    /// Whether such text is refused now.
    pub are_refused: bool,
    /// The fields in which they are stored nevertheless.
    pub exempt_fields: usize,
    /// The texts that were only counted.
    pub accepted: u64,
    /// The texts that were refused.
    pub refused: u64,
}

/// The writer's audit trail.
#[derive(Clone, Debug, Default)]
pub struct Audit {
    /// How long records have waited without any being committed.
    pub backlog_s: u64,
    /// The number of configured witnesses.
    pub witnesses: usize,
    /// The last checkpoint that the writer signed.
    pub checkpoint: Option<Checkpoint>,
}

/// A signed checkpoint of the transparency log.
#[derive(Clone, Debug, Default)]
pub struct Checkpoint {
    /// The last block that it covers.
    pub height: u64,
    /// When it was last known to cover the whole ledger.
    pub current_at_ns: u64,
    /// The configured witnesses that cosigned it.
    pub cosigned: usize,
    /// The configured witnesses that were asked and did not.
    pub failed: usize,
}

/// Two-person approval.
#[derive(Clone, Debug, Default)]
pub struct Approval {
    /// The enabled approvers who have set up their login.
    pub approvers: usize,
    /// The ledgers in which large transfers need approval.
    pub ledgers_with_limits: usize,
    /// The ledgers whose rule says that they have no limit.
    pub unlimited_ledgers: usize,
    /// The ledgers that have no limit because they had none before an upgrade.
    pub unconfirmed_ledgers: usize,
}

/// The open cases of one kind.
#[derive(Clone, Debug, Default)]
pub struct OpenCases {
    /// Their number.
    pub count: usize,
    /// When the oldest was opened.
    pub oldest_ns: Option<u64>,
    /// How many of them wait on disk, because they do not fit into memory.
    pub on_disk: usize,
}

impl FromIterator<u64> for OpenCases {
    /// Collects the times at which the cases were opened.
    fn from_iter<I: IntoIterator<Item = u64>>(times: I) -> Self {
        times.into_iter().fold(Self::default(), |cases, time| Self {
            count: cases.count + 1,
            oldest_ns: Some(cases.oldest_ns.map_or(time, |oldest| oldest.min(time))),
            ..cases
        })
    }
}

/// The continuous check of the books.
#[derive(Clone, Debug, Default)]
pub struct Integrity {
    /// Whether it has found a difference.
    pub is_violated: bool,
    /// The time of the newest state that it has covered.
    pub checked_until_ns: Option<u64>,
}

/// The reconciliation of clearing accounts.
#[derive(Clone, Debug, Default)]
pub struct Reconciliation {
    /// The number of clearing accounts.
    pub accounts: usize,
    /// `None` until the breaks have been counted after the last change.
    pub breaks: Option<Breaks>,
}

/// The breaks of all clearing accounts.
#[derive(Clone, Debug, Default)]
pub struct Breaks {
    /// The number of open breaks.
    pub open: u64,
    /// The age of the oldest, from its booking date.
    pub oldest_days: u64,
    /// The last import of the account that has gone longest without one.
    pub oldest_import_ns: u64,
    /// The number of accounts whose latest statement has an unexplained difference.
    pub unexplained_accounts: u64,
}

/// A closed period.
#[derive(Clone, Debug, Default)]
pub struct Period {
    /// Its cut-off.
    pub cutoff_ns: u64,
    /// Whether its trial balance is in the journal.
    pub has_trial_balance: bool,
    /// How many closed periods differ from their seals, unless a comparison is outstanding.
    pub broken_seals: Option<usize>,
}

/// The archive.
#[derive(Clone, Debug, Default)]
pub struct Archive {
    /// The last block up to which it has no known gap.
    pub height: u64,
    /// The age of the oldest block that it lacks.
    pub lag_s: u64,
    /// The data keys that the newest recovery bundle lacks.
    pub bundle_missing_keys: u32,
    /// The last drill on the writer's node. `None` if there was none, or if the results cannot be read.
    pub last_drill: Option<Drill>,
}

/// A recovery drill.
#[derive(Clone, Debug, Default)]
pub struct Drill {
    /// When it started.
    pub started_ns: u64,
    /// Whether the restored ledger matched the live one.
    pub passed: bool,
    /// Whether the ledger has other shards, which the drill did not restore.
    pub omits_shards: bool,
}

/// Erasure by the destruction of account keys.
#[derive(Clone, Debug, Default)]
pub struct Erasure {
    /// When privacy was enabled.
    pub since_ns: u64,
    /// Whether the writer has loaded the account keys.
    pub has_keys: bool,
    /// Whether the last attempt to use the key store failed.
    pub is_store_failing: bool,
    /// Whether the ledger is a restored copy that may not destroy keys.
    pub are_keys_inherited: bool,
    /// The erased accounts whose keys still exist.
    pub pending: u32,
    /// Those of them that are more than a day late.
    pub overdue: u32,
    /// The erased accounts whose keys are destroyed.
    pub destroyed: u32,
}

/// The retention periods and their daily job.
#[derive(Clone, Debug, Default)]
pub struct Retention {
    /// The period for customer text.
    pub customer_text_days: Option<u32>,
    /// The period for closed compliance cases.
    pub closed_cases_days: Option<u32>,
    /// When the job last ran with these periods.
    pub last_run_ns: Option<u64>,
    /// The accounts and cases that were due in that run, but had to be kept.
    pub kept: u32,
}

/// Sanctions screening.
#[derive(Clone, Debug, Default)]
pub struct Screening {
    /// The lists in force.
    pub lists: Vec<SanctionsList>,
    /// Whether the writer failed to load them.
    pub cannot_load: bool,
    /// The fields that are screened besides names, account numbers and addresses.
    pub fields: Vec<String>,
    /// The default fields that the bank has removed.
    pub removed_fields: Vec<String>,
    /// Whether account holders still have to be screened against a change.
    pub is_rescreen_due: bool,
}

/// A sanctions list.
#[derive(Clone, Debug, Default)]
pub struct SanctionsList {
    /// Whether it is the bank's own list, as opposed to an authority's.
    pub is_custom: bool,
    /// The number of listed parties.
    pub entries: u32,
    /// When it was published or, if the file does not say, imported.
    pub dated_ns: u64,
}

/// Transaction monitoring.
#[derive(Clone, Debug, Default)]
pub struct Monitoring {
    /// The time up to which it has seen all transfers.
    pub monitored_until_ns: Option<u64>,
    /// Whether the ledgers could not be listed, so that `undecided_ledgers` may be too low.
    pub has_unread_ledgers: bool,
    /// The ledgers that have no decision about structuring.
    pub undecided_ledgers: usize,
    /// The names of the rules that are off, in all ledgers or in some.
    pub rules_off: Vec<&'static str>,
    /// The names of the settings that turn an enabled rule off in effect.
    pub disabling_settings: Vec<String>,
    /// Whether the bank has not added the optional rule on sums.
    pub lacks_sum_rule: bool,
    /// The payments that the current rules forgot before their window ended.
    pub forgotten_payments: u64,
}
