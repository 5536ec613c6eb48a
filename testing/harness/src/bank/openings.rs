//! Accounts that one call has opened with their parts, which a crash and a restore must keep together.

use super::account_numbers::number_of;
use super::model::Bank;
use serde_json::{Value, json};

fn name_of(account: u128) -> String {
    format!("Holder {}", number_of(account))
}

fn opening(account: u128) -> Value {
    json!({ "id": account.to_string(), "currency": "KZT", "name": name_of(account), "account_number": number_of(account) })
}

impl Bank {
    fn request_opening(&self, account: &Value) -> Value {
        let body = json!({ "accounts": [account] });
        self.admin.request_when_available("POST", "/v1/accounts", &body).1
    }

    /// The overdraft limit makes the opening need a second person.
    pub fn open_in_one_call(&mut self) {
        let id = self.new_id();
        let mut account = opening(id);
        account["overdraft_limit"] = json!(5);
        let proposal = self.propose("POST", "/v1/accounts", &json!({ "accounts": [account] }));
        let found = self.post("/v1/accounts/lookup", &json!({ "ids": [id.to_string()] }));
        assert_eq!(found["accounts"], json!([]), "a proposal left an account");

        self.environment.approve(&proposal);
        assert_eq!(self.request_opening(&account)["results"][0]["result"], "created");
        assert_eq!(self.get(&format!("/v1/accounts/{id}"))["overdraft_limit"], "5");
        self.model.opened_in_one_call.push(id);
    }

    pub fn check_openings(&self) {
        for &id in &self.model.opened_in_one_call {
            let retry = self.request_opening(&opening(id));
            assert_eq!(retry["results"][0]["result"], "exists", "{retry}");
            let stored = self.get(&format!("/v1/accounts/{id}"));
            assert_eq!(stored["name"], name_of(id), "an account lost its name");
        }
    }
}
