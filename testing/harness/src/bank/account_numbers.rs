//! Account numbers, which a restore must bring back and an erasure must hide.

use super::Bank;
use serde_json::json;

/// Has only letters, so that it cannot resemble a card number.
pub(super) fn number_of(account: u128) -> String {
    account
        .to_string()
        .bytes()
        .map(|digit| char::from(digit - b'0' + b'A'))
        .chain("-NUMBER".chars())
        .collect()
}

impl Bank {
    pub fn give_number(&self, account: u128) {
        self.put_with_approval(
            &format!("/v1/accounts/{account}/number"),
            &json!({ "account_number": number_of(account) }),
        );
    }

    pub fn check_account_numbers(&self) {
        let stored = |account: u128| self.get(&format!("/v1/accounts/{account}"))["account_number"].clone();
        for account in &self.model.customers {
            assert_eq!(
                stored(*account),
                number_of(*account),
                "an account lost its number"
            );
        }
        for customer in &self.model.erased {
            assert!(stored(customer.account).is_null(), "an erased number is readable");
        }
    }
}
