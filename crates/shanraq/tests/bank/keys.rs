//! Idempotency keys and held transactions across approval, shards, a restart and a restore.

use super::model::{Bank, Payment, items, number, send, text};
use harness::wait::wait_for;
use serde_json::{Value, json};

const KEY_CONFLICT: &str = "API-0015";

fn request_with_key(bank: &Bank, method: &str, path: &str, body: &Value, key: &str) -> (u16, Value) {
    let (header, body) = (format!("idempotency-key: {key}"), body.to_string());
    wait_for("the request is served", || {
        bank.admin
            .try_request(method, path, &header, &body)
            .filter(|(status, _)| *status != 503)
    })
}

fn put(bank: &Bank, payment: Payment, key: &str) -> (u16, Value) {
    let path = format!("/v1/transfers/{}", payment.id);
    request_with_key(bank, "PUT", &path, &payment.with("reference", json!(key)), key)
}

/// The same payment under several ids of the last shard.
fn attempts<const N: usize>(bank: &mut Bank, amount: u64) -> [Payment; N] {
    let credit = bank.own_accounts()[2];
    [(); N].map(|()| Payment {
        id: bank.id_beside(credit),
        debit: 1,
        credit,
        amount,
    })
}

/// Holds 90 for an account of the last shard and 10 for one of the first. Returns the ids of the transaction and its legs.
fn hold_sale(bank: &mut Bank, payee: &str) -> (u128, [u128; 2]) {
    let seller = bank.own_accounts()[2];
    let id = bank.id_beside(seller);
    let postings = [(1, "debit", 100), (seller, "credit", 90), (2, "credit", 10)].map(|(account, side, amount)| {
        json!({ "account_id": account.to_string(), "ledger": 1, "side": side, "amount": amount })
    });
    let sale = json!({
        "id": id.to_string(), "code": 1, "postings": postings, "pending": true, "reference": "sale",
        "metadata": { "payee": payee },
    });
    let held = bank.post("/v1/transactions", &sale);
    assert_eq!(held["result"], "committed", "{held}");
    (id, [0_usize, 1].map(|leg| number(&held["transfers"][leg]["id"])))
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_proposal_binds_its_key_and_shows_its_reference() {
    for shards in [1, 2] {
        let mut bank = Bank::start(shards);
        let amount = bank.model.approval_limit + 1;
        let [approved, rejected, other] = attempts(&mut bank, amount);
        let proposal = put(&bank, approved, "order").1["proposal"].clone();
        let view = bank.get(&format!("/v1/proposals/{}", text(&proposal)));
        assert_eq!(view["transfers"][0]["reference"], "order");
        assert_eq!(put(&bank, approved, "order").1["proposal"], proposal);
        assert_eq!(put(&bank, other, "order").1["code"], KEY_CONFLICT);
        bank.environment.approve(text(&proposal));
        bank.model.posted.insert(approved.id, approved);

        let proposal = put(&bank, rejected, "invoice").1["proposal"].clone();
        let rejection = format!("/v1/proposals/{}/rejection", text(&proposal));
        bank.environment.approvers[0].call("POST", &rejection, &json!({ "reason": "forged" }));
        let check = |bank: &Bank| {
            assert_eq!(put(bank, other, "order").1["code"], KEY_CONFLICT);
            assert_eq!(put(bank, other, "invoice").1["code"], KEY_CONFLICT);
            assert_eq!(put(bank, approved, "order").0, 200);
            let (_, problem) = put(bank, rejected, "invoice");
            assert!(problem.to_string().contains("forged"), "{problem}");
        };
        check(&bank);
        bank.restore_and_replay();
        check(&bank);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_claimed_key_survives_two_restores_and_passes_every_check() {
    let mut bank = Bank::start(2);
    let [original, other] = attempts(&mut bank, 7);
    assert_eq!(put(&bank, original, "order").0, 201);
    bank.model.posted.insert(original.id, original);
    for _ in 0..2 {
        bank.restore(0, "");
        assert_eq!(bank.replay().code, 0);
        assert_eq!(put(&bank, other, "order").1["code"], KEY_CONFLICT);
        assert_eq!(put(&bank, original, "order").0, 200);
    }
    bank.check_everything();
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_request_whose_claimed_key_was_used_since_is_not_replayed() {
    for shards in [1, 2] {
        let mut bank = Bank::start(shards);
        let amounts = [7, bank.model.approval_limit + 1];
        let pairs = amounts.map(|amount| attempts::<2>(&mut bank, amount));
        let pay = |bank: &Bank, attempt: usize| {
            assert_eq!(put(bank, pairs[0][attempt], "small").0, 201);
            let (_, problem) = put(bank, pairs[1][attempt], "large");
            bank.environment.approve(text(&problem["proposal"]));
        };
        pay(&bank, 0);
        bank.restore(0, "");
        pay(&bank, 1);
        bank.replay().assert_fails(2, &["idempotency key"]);
        for pair in pairs {
            assert_eq!(pair.map(|it| bank.state_of(it.id)), ["unused", "applied"]);
        }
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_new_hit_blocks_every_leg_of_a_replayed_hold() {
    let mut bank = Bank::start(2);
    let (_, legs) = hold_sale(&mut bank, "Ixa Quorvane");
    bank.restore(0, "");
    bank.admin.run_ok(&bank.list_import("Ixa Quorvane\n"));
    assert_eq!(bank.replay().code, 0);
    for leg in legs {
        let id = bank.id_beside(leg);
        let post = json!({ "id": id.to_string(), "pending_id": leg.to_string(), "amount": 1, "flags": ["post_pending_transfer"] });
        let result = send(&bank.admin, &post);
        assert_eq!(
            [leg, id].map(|id| bank.state_of(id)),
            ["applied", "failed"],
            "{result}"
        );
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_payment_across_shards_is_found_whole_after_a_restart_and_a_replay() {
    let mut bank = Bank::start(2);
    let (sale, legs) = hold_sale(&mut bank, "Shop");
    let [capture, refund, other] = [(); 3].map(|()| bank.id_beside(sale));
    let path = format!("/v1/transactions/{sale}");
    let body = json!({ "id": capture.to_string() });
    let (status, response) = request_with_key(&bank, "POST", &format!("{path}/capture"), &body, "sale");
    assert_eq!(status, 201, "{response}");
    let send_refund = |bank: &Bank, id: u128| {
        let amounts = legs.map(|leg| json!({ "transfer_id": leg.to_string(), "amount": 4 }));
        let body = json!({ "id": id.to_string(), "transfers": amounts });
        request_with_key(bank, "POST", &format!("{path}/refunds"), &body, "sale")
    };
    assert_eq!(send_refund(&bank, refund).0, 201);
    let check = |bank: &Bank| {
        assert_eq!(send_refund(bank, other).1["code"], KEY_CONFLICT);
        assert_eq!(send_refund(bank, refund).0, 200);
        let page = bank.post("/v1/payments/query", &json!({ "reference": "sale" }));
        let [payment] = items(&page["payments"]) else {
            panic!("expected one payment: {page}");
        };
        assert_eq!(payment["state"], "partly_refunded");
        let transfers = [items(&payment["legs"]), items(&payment["follow_ups"])].concat();
        assert!(transfers.iter().all(|it| it["reference"] == "sale"), "{page}");
        let ids: Vec<u128> = transfers.iter().map(|it| number(&it["transaction_id"])).collect();
        assert_eq!(ids, [sale, sale, capture, capture, refund, refund]);
    };
    check(&bank);
    bank.check_audit_trail(|_| ());
    bank.environment.kill_and_restart();
    check(&bank);
    bank.restore(0, "");
    assert_eq!(bank.replay().code, 0);
    check(&bank);
}

#[test]
#[ignore = "slow: runs the binary"]
fn keys_and_amounts_settle_an_order_across_shards_once_despite_a_restart_and_a_replay() {
    let mut bank = Bank::start(2);
    let (sale, legs) = hold_sale(&mut bank, "Shop");
    let steps = [
        ("capture", "shipment", json!({ "amount": 99 })),
        ("refunds", "first return", json!({ "amount": 33 })),
        (
            "refunds",
            "fee",
            json!({ "accounts": [{ "account_id": "2", "amount": 7 }] }),
        ),
        ("reversal", "rest", json!({})),
    ];
    let run = |bank: &Bank, expected: u16| {
        let ids = steps.each_ref().map(|(route, key, body)| {
            let path = format!("/v1/transactions/{sale}/{route}");
            let (status, response) = request_with_key(bank, "POST", &path, body, key);
            assert_eq!(status, expected, "{key}: {response}");
            number(&response["id"])
        });
        let other_route = format!("/v1/transfers/{}/refunds", legs[0]);
        let reused_id = json!({ "id": ids[1].to_string(), "amount": 1 });
        assert_eq!(
            request_with_key(bank, "POST", &other_route, &reused_id, "again").0,
            409
        );
        let order = bank.get(&format!("/v1/transactions/{sale}"));
        assert_eq!(order["state"], "refunded");
        assert_eq!(order["totals"][0]["refunded"], "99");
        ids
    };
    let ids = run(&bank, 201);
    bank.environment.kill_and_restart();
    assert_eq!(run(&bank, 200), ids);
    bank.restore(0, "");
    assert_eq!(bank.replay().code, 0);
    assert_eq!(run(&bank, 200), ids);
}

#[test]
#[ignore = "slow: runs the binary"]
fn no_shard_replays_its_part_of_a_batch_whose_key_was_reused() {
    let mut bank = Bank::start(2);
    let [on_last, replacement] = attempts::<2>(&mut bank, 7);
    let on_first = Payment {
        id: bank.id_beside(1),
        ..on_last
    };
    let batch = json!({ "transfers": [on_first.json(), on_last.json()] });
    let (_, response) = request_with_key(&bank, "POST", "/v1/transfers", &batch, "batch");
    assert_eq!(response["results"][1]["result"], "created", "{response}");
    bank.restore(0, "");
    assert_eq!(put(&bank, replacement, "batch").0, 201);
    bank.replay().assert_fails(2, &["idempotency key"]);
    assert_eq!(
        [on_first, on_last, replacement].map(|it| bank.state_of(it.id)),
        ["unused", "unused", "applied"]
    );
}
