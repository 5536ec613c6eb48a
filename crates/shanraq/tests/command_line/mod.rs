//! Tests the real binary as users run it, including their typos and the files that they save.

mod addresses;
mod administration;
mod agreement;
mod amounts;
mod auditing;
mod backups;
use harness::certificates;
use harness::user_agent as browser;
mod base_backup_starts;
mod base_backups;
mod compaction;
mod compliance;
#[path = "../../../cluster/archive/tests/support/damage.rs"]
mod damage;
mod damaged_archives;
mod data_keys;
mod directories;
mod discarded;
mod doctor;
mod drills;
mod encrypted;
mod exports;
mod files;
mod health;
mod imports;
mod lists;
mod login;
mod lost_responses;
mod outbound;
use harness::provider;
mod performance;
mod privacy;
mod refunds;
mod scrubbing;
mod shards;
mod sign_on;
mod webhooks;
