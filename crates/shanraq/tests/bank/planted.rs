//! Plants a fault for each check, which must catch it. The faults are real: behind the model's back, a restore leaves a
//! restriction out, a replay loses a proof or a chain, or somebody books a second time.

use super::model::{Bank, send};
use std::panic::{AssertUnwindSafe, catch_unwind};

#[track_caller]
pub fn assert_caught(bank: &mut Bank, message: &str, check: impl FnOnce(&mut Bank)) {
    let panic = catch_unwind(AssertUnwindSafe(|| check(bank)))
        .err()
        .unwrap_or_else(|| panic!("nothing noticed that {message}"));
    let text = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or(panic.downcast_ref::<&str>().copied())
        .unwrap();
    assert!(text.contains(message), "{text}");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restriction_that_a_restore_drops_is_caught() {
    let bank = &mut Bank::start(1);
    let key = bank.key_id(&bank.teller);
    let customer = bank.former_customer();
    bank.erase(customer.account, false);
    let mut names = vec![format!("key:{key}"), format!("erasure:{}", customer.account)];
    bank.model.erased.push(customer);
    let never_erased = bank.former_customer();
    for step in [
        Bank::freeze,
        Bank::list_name,
        Bank::replace_teller,
        Bank::lower_approval_limit,
        Bank::forbid_code,
        Bank::hold_customer,
    ] {
        step(bank);
    }
    names.extend(
        bank.model
            .frozen
            .iter()
            .map(|account| format!("freeze:{account}")),
    );
    names.extend(["list:custom", "approval", "policies", "legal-hold:hold0"].map(str::to_owned));
    bank.restore(0, &format!("--leave-out {}", names.join(" --leave-out ")));
    assert_eq!(bank.replay().code, 0);
    let cases = bank.get("/v1/cases?open=true").to_string();
    assert!(names.iter().all(|name| cases.contains(name)), "{cases}");
    assert_caught(bank, "a frozen account paid", Bank::check_freezes);
    assert_caught(bank, "a listed party was paid", Bank::check_lists);
    assert_caught(bank, "a revoked credential paid", Bank::check_revocations);
    assert_caught(bank, "a prohibition was lifted", Bank::check_limits_and_policies);
    assert_caught(bank, "a single person committed", Bank::check_approval);
    assert_caught(bank, "erased text is readable", |it| it.check_erasures());
    bank.model.erased = vec![never_erased];
    assert_caught(bank, "erased text is readable", |it| {
        it.check_list_has_no_erased_text()
    });
    assert_caught(bank, "text under a legal hold is gone", |it| {
        it.check_legal_holds()
    });
}

#[test]
#[ignore = "slow: runs the binary"]
fn lost_and_repeated_payments_are_caught() {
    let bank = &mut Bank::start(1);
    bank.pay_with_key();
    let lost = bank.own_payment(9);
    bank.book(lost);
    bank.environment.webhook.wait_for_transfer(lost.id);
    bank.restore(0, "");
    bank.drop_from_list(lost.id);
    bank.admin
        .run_ok(&format!("{} --as-requests", bank.replay_command()));
    assert_caught(bank, "an acknowledged payment is missing", |it| {
        it.check_payments()
    });
    bank.book(lost);
    bank.check_payments();
    assert_caught(bank, "twice", Bank::check_webhook);
    assert_caught(bank, "was forgotten", Bank::check_repeats);
    let repeat = bank.own_payment(9);
    send(&bank.admin, &repeat.json());
    assert_caught(bank, "the balance of account 1 is wrong", |it| {
        it.check_payments()
    });
    assert_caught(bank, "the trial balance is wrong", |it| it.check_trial_balance());
    assert_caught(bank, "the statement of account 1 is wrong", |it| {
        it.check_statements()
    });
    assert_caught(bank, "the event feed has other payments", |it| it.check_events());
    assert_caught(bank, "the verifier rejects", |it| {
        it.check_audit_trail(|export| {
            let files = std::fs::read_dir(export).unwrap().map(|it| it.unwrap().path());
            let blocks = files.max_by_key(|it| it.metadata().unwrap().len()).unwrap();
            let mut bytes = std::fs::read(&blocks).unwrap();
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            std::fs::write(blocks, bytes).unwrap();
        });
    });
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_changed_payee_and_a_released_customer_are_caught() {
    let bank = &mut Bank::start(2);
    bank.lower_approval_limit();
    let (hold, approved) = bank.hold_for_supplier();
    bank.freeze_customer();
    let owner = *bank.model.frozen_customers.keys().next().unwrap();
    bank.mark();
    bank.restore(
        0,
        &format!("--leave-out approval --leave-out customer-freeze:{owner}"),
    );
    assert_eq!(bank.replay().code, 0);
    bank.capture_stating(hold, approved, &harness::bank::parties::other_payee());
    assert_caught(bank, "a payment that nobody approved", |it| it.check_parties());
    assert_caught(
        bank,
        "a frozen customer moved money",
        Bank::check_frozen_customers,
    );
}
