//! Payment files and idempotency keys on added shards.

use super::writers::Processes;
use super::{Ids, with};
use harness::node::Node;
use harness::wait::wait_for;
use serde_json::{Value, json};
use wire::v1::{self, ledger_client::LedgerClient};

const MAPPING: &str = "overdraft = ['CFUND']\n[bank]\nname = 'Bank'\n[[currency]]\ncode = 'EUR'\n\
                       [[own]]\nid_prefix = 'C'\ncode = 1\nopened_by_payments = true\n\
                       flags = ['debits_must_not_exceed_credits']\n";
/// Each row spends what the previous one has paid from another shard.
const FILE: &str = "payment_id,debtor_account,creditor_account,amount,currency,execution_date\n\
                    a,CFUND,C2,9.00,EUR,\nb,C2,C1,8.00,EUR,\nc,C1,C0,6.00,EUR,\nd,C0,C2,3.00,EUR,\n";

#[test]
#[ignore = "slow: runs the binary"]
fn a_file_is_paid_once_and_in_order_on_its_debtors_shards() {
    let node = Node::temporary();
    let ids = Ids::grow(&node);
    node.run_ok("ledger describe --ledger 978 --currency EUR");
    node.call("PUT", "/v1/payment-mapping", &json!({ "mapping": MAPPING }));
    for shard in 0..3 {
        let id = ids.on(shard, 2);
        let account =
            json!({ "id": id, "ledger": 978, "code": 1, "flags": ["debits_must_not_exceed_credits"] });
        node.call("POST", "/v1/accounts", &json!({ "accounts": [account] }));
        node.call(
            "PUT",
            &format!("/v1/accounts/{id}/number"),
            &json!({ "account_number": format!("C{shard}") }),
        );
    }
    let headers = "content-type: text/csv\nidempotency-key: salaries";
    let (_, receipt) = node
        .try_request("POST", "/v1/payment-files", headers, FILE)
        .unwrap();
    for (row, shard) in [(1, 2), (2, 1)] {
        let payment = &receipt["payments"][row];
        assert_eq!(payment["outcome"], "paid", "{receipt}");
        let id: u128 = payment["transfer_id"].as_str().unwrap().parse().unwrap();
        assert_eq!(id >> 88, ids.0[shard] >> 88);
    }

    let directory = tempfile::tempdir().unwrap();
    let [mapping, file] = ["bank.toml", "file.csv"].map(|name| directory.path().join(name));
    let due = (jiff::Timestamp::now() + jiff::SignedDuration::from_hours(240)).strftime("%F");
    std::fs::write(&mapping, MAPPING).unwrap();
    std::fs::write(&file, format!("{FILE}e,C1,C2,1.00,EUR,{due}\n")).unwrap();
    let import = format!(
        "payment-file import --later schedule --mapping {} {}",
        mapping.display(),
        file.display()
    );
    node.run_ok(&import);
    node.run_ok("cluster shard add 3");
    node.run_ok(&import);
    let balances =
        [0, 1, 2].map(|shard| node.get(&format!("/v1/accounts/{}", ids.on(shard, 2)))["balance"].clone());
    assert_eq!(balances, ["300", "200", "400"]);
    assert_eq!(
        node.get("/v1/transfers/scheduled")["transfers"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restarted_shard_fences_an_import_on_every_shard_of_its_batch() {
    let bank = Processes::new();
    let (first, second, _third) = (bank.start(0, "0"), bank.start(1, "1"), bank.start(2, "2"));
    let ids = Ids::grow(&first);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = runtime
        .block_on(LedgerClient::connect(format!("http://{}", first.address)))
        .unwrap();
    let lock = |holder: u128, keys: &[u32]| {
        let request = v1::LockImportsRequest {
            holder: Some(holder.into()),
            keys: keys.to_vec(),
            renew: false,
        };
        runtime
            .block_on(client.clone().lock_imports(request))
            .unwrap()
            .into_inner()
            .held
    };
    let write = |holder: u128, number: u128| {
        let transfers = [1, 2].map(|shard: usize| {
            wire::convert::event_to_wire(&ledger::Transfer {
                debit_account_id: ledger::AccountId(ids.0[shard] + 1),
                credit_account_id: ledger::AccountId(1),
                ..fixtures::transfer(ids.0[shard] + number, 1)
            })
        });
        wait_for("both shards answer", || {
            let mut request = tonic::Request::new(v1::CreateTransfersRequest {
                transfers: transfers.to_vec(),
            });
            request
                .metadata_mut()
                .insert(wire::IMPORT_LOCK, holder.to_string().parse().unwrap());
            let failure = runtime
                .block_on(client.clone().create_transfers(request))
                .err()
                .map(|it| it.code());
            (failure != Some(tonic::Code::Unavailable)).then_some(failure.is_none())
        })
    };
    assert!(lock(1, &[7]) && !lock(2, &[7]));
    assert!(write(1, 10) && !write(2, 11));
    drop(second);
    let _second = bank.start(1, "1");
    assert!(!write(1, 12));
    assert!(lock(1, &[]) && lock(2, &[7]) && write(2, 13));
    assert_eq!(first.get("/v1/accounts/1")["credits_posted"], "4");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_key_binds_one_batch_whichever_shards_own_its_ids() {
    let node = Node::temporary();
    let ids = Ids::grow(&node);
    let pay = |transfers: &[Value]| {
        let body = json!({ "transfers": transfers }).to_string();
        node.try_request("POST", "/v1/transfers", "idempotency-key: order-17", &body)
            .unwrap()
            .1
    };
    let batch = [ids.transfer(10, [1, 0], 5), ids.transfer(10, [2, 0], 5)];
    let malformed = [with(batch[0].clone(), &json!({ "code": 0 }))];
    assert_eq!(pay(&malformed)["results"][0]["result"], "code_must_not_be_zero");
    for expected in ["created", "exists"] {
        assert_eq!(pay(&batch)["results"][1]["result"], expected);
    }
    assert_eq!(pay(&malformed)["code"], "API-0015");
    for shards in [[0, 1], [1, 0], [2, 0]] {
        assert_eq!(pay(&[ids.transfer(11, shards, 5)])["code"], "API-0015");
    }
    assert_eq!(node.get("/v1/accounts/1")["credits_posted"], "10");
}
