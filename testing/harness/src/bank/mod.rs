//! The model, the steps and the checks of the whole-bank test. `crates/shanraq/tests/bank` runs them on a standalone
//! node, and `cargo xtask reference` in two regions.

mod account_numbers;
mod base_backups;
mod changes;
mod checks;
mod clearances;
mod defaults;
mod evidence;
mod faults;
mod limits;
mod mishaps;
pub mod model;
pub mod money;
mod monitoring;
mod openings;
mod overdrafts;
pub mod parties;
mod periods;
mod reconciling;
mod restrictions;
pub mod reviews;
mod trail;

use model::Bank;

/// A step or a check. It panics if the bank disagrees with the model.
#[derive(Clone, Copy)]
pub struct Step {
    pub name: &'static str,
    pub run: fn(&mut Bank),
    pub weight: u32,
    /// Each step has its own randomness, so that the others can be removed.
    pub seed: u64,
}

macro_rules! steps {
    ($($name:ident: $weight:literal),+ $(,)?) => {
        &[$(Step { name: stringify!($name), run: |bank| bank.$name(), weight: $weight, seed: 0 }),+]
    };
    ($($name:ident),+ $(,)?) => {
        steps!($($name: 1),+)
    };
}

pub const STEPS: &[Step] = steps! {
    open_account: 3, pay: 8, pay_through_grpc: 1, pay_with_key: 3, pay_two: 3, pay_with_approval: 2, sweep: 1, refund: 3,
    hold: 4, let_hold_expire: 1, schedule: 3, schedule_and_cancel: 2, upload_payment_file: 1,
    freeze: 3, unfreeze: 2, list_name: 1, confirm_hit: 1, replace_teller: 2, disable_teller: 1, lower_approval_limit: 1,
    clear_and_revoke: 1, begin_review: 3, decide_review: 3, freeze_amount: 1, freeze_twice: 1,
    lower_account_limit: 1, forbid_code: 1, reject_payment: 2, erase_customer: 2, hold_customer: 1, rotate_secret: 1,
    erase_payee_of_suspect: 1,
    add_and_remove_webhook: 1, change_screening: 1, change_privacy: 1, change_staff: 1, keep_the_books: 1,
    structure_deposits: 1, redirect_capture: 2, redirect_by_settings: 1, freeze_customer: 2, release_customer: 1,
    use_up_limit: 1, capture_in_parts: 2, raise_overdraft: 3, lower_overdraft: 2, reconcile: 2,
    add_ledger: 1, send_card_number: 1, open_in_one_call: 2,
    kill: 2, restore_and_replay: 4, start_from_base_backup: 1,
    step_clock: 1, remove_journal: 1, start_abandoned_directory: 1,
};

/// The steps that need a node's process or directory.
pub const LOCAL_STEPS: &[Step] = steps! {
    structure_deposits, kill, restore_and_replay, start_from_base_backup, step_clock, remove_journal,
    start_abandoned_directory,
};

/// A short selection to repeat after each fault.
pub const ROUTINE_STEPS: &[Step] = steps! { pay, refund, hold, schedule, pay_with_approval, replace_teller };

/// The checks that other clients' traffic does not affect.
pub const STATE_CHECKS: &[Step] = steps! {
    check_payments, check_repeats, check_freezes, check_lists, check_revocations, check_limits_and_policies,
    check_approval, check_account_numbers, check_reconciliations, check_parties, check_frozen_customers,
    check_reviews, check_frozen_amounts, check_overdrafts, check_added_ledgers, check_openings,
};

/// The checks that read the whole history. Other clients must have stopped.
pub const HISTORY_CHECKS: &[Step] = steps! {
    check_erasures, check_legal_holds, check_trial_balance, check_statements, check_events, check_webhook,
    check_audit_exports, check_closed_periods,
};
