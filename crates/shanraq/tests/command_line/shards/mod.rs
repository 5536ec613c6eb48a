//! Tests that the shards of a standalone node act as one ledger. `cargo xtask shards` injects the faults.

mod controls;
mod cuts;
mod events;
mod health;
mod imports;
mod isolation;
mod money;
mod openings;
mod outages;
mod pins;
mod recovery;
mod verifier;
mod writers;

use harness::environment::add_shards;
use harness::node::Node;
use serde_json::{Value, json};

const SHARDS: usize = 3;

/// The first id of each shard.
#[derive(Clone, Copy)]
struct Ids([u128; SHARDS]);

impl Ids {
    /// Adds two shards, and account 1 of each shard.
    fn grow(node: &Node) -> Self {
        let ids = Self(add_shards(node, SHARDS).try_into().unwrap());
        let accounts = [0, 1, 2].map(|shard| json!({ "id": ids.on(shard, 1), "ledger": 1, "code": 1 }));
        node.post("/v1/accounts", &json!({ "accounts": accounts }).to_string());
        ids
    }

    fn on(self, shard: usize, number: u128) -> String {
        (self.0[shard] + number).to_string()
    }

    /// A transfer between the accounts 1 of two shards, whose home is that of the debit account.
    fn transfer(self, number: u128, [debit, credit]: [usize; 2], amount: u64) -> Value {
        json!({
            "id": self.on(debit, number), "debit_account_id": self.on(debit, 1), "credit_account_id": self.on(credit, 1),
            "amount": amount, "ledger": 1, "code": 1,
        })
    }
}

fn with(mut object: Value, fields: &Value) -> Value {
    let fields = fields.as_object().unwrap().clone();
    object.as_object_mut().unwrap().extend(fields);
    object
}

/// The result of each transfer, the control that refused it, or the code of the request's error.
fn send(node: &Node, key: &str, transfers: &[Value]) -> Vec<String> {
    let (_, reply) = node.request(key, "POST", "/v1/transfers", &json!({ "transfers": transfers }));
    let name = |it: &Value| {
        ["refused_by", "result", "code"]
            .iter()
            .find_map(|name| it[name].as_str())
            .map(str::to_owned)
    };
    let results = reply["results"]
        .as_array()
        .cloned()
        .unwrap_or_else(|| vec![reply.clone()]);
    results
        .iter()
        .map(|it| name(it).unwrap_or_else(|| panic!("{reply}")))
        .collect()
}
