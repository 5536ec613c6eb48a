//! The idempotency keys of uploaded files across a restore.

use super::model::{Bank, number};
use harness::wait::wait_for;
use serde_json::json;

const MAPPING: &str = "overdraft = ['CFUND']\n[bank]\nname = 'Bank'\n[[currency]]\ncode = 'CHF'\n\
                       [[own]]\nid_prefix = 'C'\ncode = 2010\nopened_by_payments = true\n";

/// Uploads one payment, and returns its transfer id.
fn upload(bank: &Bank, key: &str, creditor: &str) -> u128 {
    bank.put_with_approval("/v1/payment-mapping", &json!({ "mapping": MAPPING }));
    let headers = format!("content-type: text/csv\nidempotency-key: {key}");
    let columns = "payment_id,debtor_account,creditor_account,amount,currency";
    let file = format!("{columns}\n{creditor},CFUND,{creditor},0.01,CHF\n");
    let (_, outcome) = wait_for("the upload is served", || {
        bank.admin
            .try_request("POST", "/v1/payment-files", &headers, &file)
            .filter(|(status, _)| *status != 503)
    });
    assert_eq!(outcome["payments"][0]["outcome"], "paid", "{outcome}");
    number(&outcome["payments"][0]["transfer_id"])
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_file_whose_key_another_file_has_used_since_is_not_replayed() {
    let mut bank = Bank::start(2);
    upload(&bank, "opening", "C0");
    bank.mark();
    let replaced = upload(&bank, "salaries", "C1");
    let unrelated = upload(&bank, "rent", "C2");
    bank.restore(bank.model.marks.len() - 1, "");
    let replacement = upload(&bank, "salaries", "C3");
    bank.replay().assert_fails(2, &["idempotency key"]);
    assert_eq!(
        [replaced, unrelated, replacement].map(|id| bank.state_of(id)),
        ["unused", "applied", "applied"]
    );
}
