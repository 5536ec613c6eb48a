//! The bank under test, and what its users have been told.

use crate::client::Client;
use crate::environment::{APPROVAL_THRESHOLD, Control, Environment, LISTED_NAME, Layout};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// What each customer starts with. Some run out of it, so the order of payments matters.
const OPENING_BALANCE: u64 = 1_500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Payment {
    pub id: u128,
    pub debit: u128,
    pub credit: u128,
    pub amount: u64,
}

impl Payment {
    pub fn json(&self) -> Value {
        json!({
            "id": self.id.to_string(), "debit_account_id": self.debit.to_string(), "credit_account_id": self.credit.to_string(),
            "amount": self.amount, "ledger": 1, "code": 1,
        })
    }

    pub fn with(&self, field: &str, value: Value) -> Value {
        let mut transfer = self.json();
        transfer[field] = value;
        transfer
    }

    pub fn from_json(transfer: &Value) -> Self {
        Self {
            id: number(&transfer["id"]),
            debit: number(&transfer["debit_account_id"]),
            credit: number(&transfer["credit_account_id"]),
            amount: number(&transfer["amount"]) as u64,
        }
    }
}

#[track_caller]
pub fn number(value: &Value) -> u128 {
    text(value).parse().unwrap()
}

#[track_caller]
pub fn text(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is not a string"))
}

#[track_caller]
pub fn items(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

/// A point to which the bank can be restored.
pub struct Mark {
    pub transfer: u128,
    /// A restore brings these freezes back, because it undoes their lifting.
    pub frozen: BTreeSet<u128>,
    /// A restore undoes every later increase of these limits.
    pub overdrafts: BTreeMap<u128, u64>,
}

/// A customer whose name is in a label and in the text of a transaction.
pub struct NamedCustomer {
    pub account: u128,
    pub payer: u128,
    pub transaction: u128,
    pub name: String,
}

#[derive(Default)]
pub struct Model {
    pub customers: Vec<u128>,
    /// Accounts without money, each with a name and a number.
    pub opened_in_one_call: Vec<u128>,
    /// Every acknowledged posting, by id.
    pub posted: BTreeMap<u128, Payment>,
    pub open_holds: Vec<Payment>,
    /// The overdraft limit in force for each customer who has ever had one.
    pub overdrafts: BTreeMap<u128, u64>,
    pub refundable: Vec<Payment>,
    pub refunded: Vec<u128>,
    /// The ids that were refused or cancelled.
    pub failed: Vec<u128>,
    pub used_keys: Vec<String>,
    pub payment_files: Vec<String>,
    /// The commands that booked them.
    pub journal_files: Vec<String>,
    pub statements: Vec<super::reconciling::ImportedStatement>,
    pub frozen: BTreeSet<u128>,
    /// The accounts of each frozen customer, by owner.
    pub frozen_customers: BTreeMap<u128, Vec<u128>>,
    /// What an approver last saw of each payment to a named party, by the id of the transfer that moved its money.
    pub approved_payees: BTreeMap<u128, super::parties::Payout>,
    pub listed_names: Vec<String>,
    /// The cleared cases of reviews.
    pub releasing_cases: Vec<String>,
    pub confirmed_cases: Vec<u128>,
    pub revoked: Vec<Client>,
    pub approval_limit: u64,
    /// The ledgers without an approval rule, each with its accounts.
    pub added_ledgers: Vec<(u32, [u128; 2])>,
    /// Accounts that may pay at most 1 a day.
    pub limited: Vec<u128>,
    pub forbidden_codes: Vec<u16>,
    pub rejected: Vec<Payment>,
    pub in_review: Vec<super::reviews::Review>,
    /// The reviews that were confirmed, withdrawn or outdated.
    pub ended_reviews: Vec<super::reviews::Review>,
    /// Accounts whose whole balance of 10 is frozen.
    pub garnished: Vec<u128>,
    pub erased: Vec<NamedCustomer>,
    pub held: Vec<NamedCustomer>,
    /// The path and the content of reports on closed periods.
    pub closed_reports: Vec<(String, Value)>,
    pub webhook_secret: Option<String>,
    pub marks: Vec<Mark>,
    pub restores: usize,
    /// The accounts from which other clients pay in the bank's ledger.
    pub other_payers: Vec<u128>,
    /// How many of those clients' transfers a region's rejoin has salvaged, if there was one.
    pub salvaged_transfers: Option<u128>,
}

pub struct Teller {
    pub name: String,
    pub client: Client,
}

pub struct Bank {
    pub environment: Environment,
    pub admin: Client,
    pub teller: Teller,
    pub model: Model,
    pub random: StdRng,
    last_number: u128,
}

impl Bank {
    pub fn start(shards: usize) -> Self {
        let environment = Environment::start(
            if shards == 1 {
                Layout::Node
            } else {
                Layout::Shards(shards)
            },
            Control::ALL,
        );
        Self::open(environment)
    }

    /// Opens the bank on a new ledger. The steps need every control to be on.
    pub fn open(environment: Environment) -> Self {
        let mut bank = Self {
            admin: environment.admin.clone(),
            teller: Teller {
                name: "till".to_owned(),
                client: environment.add_service_account("till", "teller"),
            },
            environment,
            model: Model {
                listed_names: vec![LISTED_NAME.to_owned()],
                approval_limit: APPROVAL_THRESHOLD,
                ..Model::default()
            },
            random: StdRng::seed_from_u64(0),
            last_number: 100,
        };
        bank.admin.call(
            "PUT",
            "/v1/ledgers/1",
            &json!({ "name": "Tenge", "currency": "KZT", "scale": 2 }),
        );
        for id in bank.own_accounts() {
            bank.create_account(id, &[]);
        }
        (0..4).for_each(|_| bank.open_account());
        bank.mark();
        bank
    }

    /// Sends every user's further requests to another address of the same ledger.
    pub fn connect_to(&mut self, address: &str) {
        let clients = [
            &mut self.admin,
            &mut self.environment.admin,
            &mut self.teller.client,
        ]
        .into_iter()
        .chain(&mut self.environment.approvers)
        .chain(&mut self.model.revoked);
        for client in clients {
            address.clone_into(&mut client.address);
        }
    }

    /// The bank's own accounts, which nothing restricts: 1 and 2, and one on the last shard.
    pub fn own_accounts(&self) -> [u128; 3] {
        [1, 2, self.environment.id_on_last_shard(3)]
    }

    /// An unused id on the same shard as another one.
    pub fn id_beside(&mut self, other: u128) -> u128 {
        self.last_number += 1;
        let base = self.environment.id_on_last_shard(0);
        self.last_number + if other >> 88 == base >> 88 { base } else { 0 }
    }

    pub fn new_id(&mut self) -> u128 {
        let other = *self.own_accounts()[1..].choose(&mut self.random).unwrap();
        self.id_beside(other)
    }

    /// A payment to the bank that stays on the account's shard.
    pub fn local_payment(&mut self, debit: u128, amount: u64) -> Payment {
        let credit = if debit >> 88 == 0 {
            2
        } else {
            self.own_accounts()[2]
        };
        Payment {
            id: self.id_beside(debit),
            debit,
            credit,
            amount,
        }
    }

    /// A payment between the bank's own accounts.
    pub fn own_payment(&mut self, amount: u64) -> Payment {
        Payment {
            id: self.new_id(),
            debit: 1,
            credit: self.own_accounts()[2],
            amount,
        }
    }

    pub fn any_payment(&mut self) -> Payment {
        let [debit, credit] = self.model.customers.sample_array(&mut self.random).unwrap();
        Payment {
            id: self.new_id(),
            debit,
            credit,
            amount: self.random.random_range(2..=900),
        }
    }

    pub fn create_account(&self, id: u128, flags: &[&str]) {
        let account = json!({ "id": id.to_string(), "ledger": 1, "code": 1, "flags": flags });
        assert_eq!(
            self.post("/v1/accounts", &json!({ "accounts": [account] }))["results"][0]["result"],
            "created"
        );
    }

    pub fn open_account(&mut self) {
        let credit = self.new_id();
        self.create_account(credit, &["debits_must_not_exceed_credits"]);
        self.give_number(credit);
        self.model.customers.push(credit);
        let deposit = Payment {
            credit,
            ..self.own_payment(OPENING_BALANCE)
        };
        self.book(deposit);
    }

    pub fn mark(&mut self) {
        let payment = self.local_payment(1, 1);
        self.book(payment);
        self.model.marks.push(Mark {
            transfer: payment.id,
            frozen: self.model.frozen.clone(),
            overdrafts: self.model.overdrafts.clone(),
        });
    }

    /// Books a payment that must succeed.
    #[track_caller]
    pub fn book(&mut self, payment: Payment) {
        assert_eq!(send(&self.admin, &payment.json())["result"], "created");
        self.model.posted.insert(payment.id, payment);
    }

    /// The posted debits and credits of an account.
    pub fn totals(&self, account: u128) -> [u64; 2] {
        let sum = |side: fn(&Payment) -> u128| {
            self.model
                .posted
                .values()
                .filter(|it| side(it) == account)
                .map(|it| it.amount)
                .sum()
        };
        [sum(|it| it.debit), sum(|it| it.credit)]
    }

    pub fn reserved(&self, account: u128) -> u64 {
        self.model
            .open_holds
            .iter()
            .filter(|it| it.debit == account)
            .map(|it| it.amount)
            .sum()
    }

    /// What a customer can pay without the overdraft.
    pub fn available(&self, customer: u128) -> u64 {
        let [debits, credits] = self.totals(customer);
        credits.saturating_sub(debits + self.reserved(customer))
    }

    pub fn available_with_overdraft(&self, customer: u128) -> u64 {
        let [debits, credits] = self.totals(customer);
        let limit = self.model.overdrafts.get(&customer).unwrap_or(&0);
        (credits + limit).saturating_sub(debits + self.reserved(customer))
    }

    /// Whether the ledger must accept a customer's payment now. Otherwise it must refuse it.
    pub fn may_pay(&self, payment: &Payment) -> bool {
        payment.amount <= self.available_with_overdraft(payment.debit)
            && !self.model.frozen.contains(&payment.debit)
            && !self.model.frozen.contains(&payment.credit)
    }

    /// Compares the outcome of a customer's payment with the model, and records it.
    #[track_caller]
    pub fn record(&mut self, payment: Payment, is_booked: bool, response: &impl std::fmt::Debug) {
        assert_eq!(
            is_booked,
            self.may_pay(&payment),
            "{payment:?} has the wrong outcome: {response:?}"
        );
        match is_booked {
            true => self.model.posted.extend([(payment.id, payment)]),
            false => self.model.failed.push(payment.id),
        }
    }

    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        self.admin.call("GET", path, &Value::Null)
    }

    #[track_caller]
    pub fn post(&self, path: &str, body: &Value) -> Value {
        self.admin.call("POST", path, body)
    }

    pub fn state_of(&self, id: u128) -> Value {
        self.post("/v1/transfers/states", &json!({ "ids": [id.to_string()] }))["states"][0]["state"].clone()
    }

    /// Makes a protected request, and returns its proposal.
    #[track_caller]
    pub fn propose(&self, method: &str, path: &str, body: &Value) -> String {
        let (status, response) = self.admin.request_when_available(method, path, body);
        assert!(status != 200, "a single person committed {method} {path}");
        response["proposal"]
            .as_str()
            .unwrap_or_else(|| panic!("{path}: {response}"))
            .to_owned()
    }

    /// Makes a protected change with a second person.
    #[track_caller]
    pub fn change(&self, method: &str, path: &str, body: &Value) {
        self.environment.approve(&self.propose(method, path, body));
    }

    /// Makes a change that may need approval beforehand, and then a repeat.
    #[track_caller]
    pub fn put_with_approval(&self, path: &str, body: &Value) {
        if self.environment.administer("PUT", path, body)["proposal"].is_string() {
            self.admin.call("PUT", path, body);
        }
    }

    /// Runs a command that needs approval beforehand, and approves it.
    #[track_caller]
    pub fn get_approval_for(&self, line: &str) {
        let output = self.admin.run(line);
        assert!(
            output.stderr.contains("waits as proposal"),
            "a single person ran {line}: {output:?}"
        );
        self.environment
            .approve(text(&self.get("/v1/proposals")["proposals"][0]["id"]));
    }

    /// Writes a file, and returns its path.
    pub fn write(&self, name: &str, content: &str) -> String {
        std::fs::write(self.environment.path(name), content).unwrap();
        self.environment.path(name).display().to_string()
    }
}

/// Sends one transfer, and returns its result or the error.
pub fn send(client: &Client, transfer: &Value) -> Value {
    match client.request_when_available("POST", "/v1/transfers", &json!({ "transfers": [transfer] })) {
        (200, response) => response["results"][0].clone(),
        (_, problem) => problem,
    }
}
