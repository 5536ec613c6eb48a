//! Random orders with every control on, compared with [`super::order_model`]. Requests are sent twice at once, interrupted by
//! kills, and repeated later.

use super::model::{Bank, items, number, text};
use super::order_model::{Change, Leg, Order, Part};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Clone, Debug)]
struct Call {
    path: String,
    header: String,
    body: Value,
}

struct Shop {
    bank: Bank,
    /// The overdraft limit of each payer. They have no funds of their own.
    limits: BTreeMap<u128, u64>,
    payees: Vec<u128>,
    orders: Vec<Order>,
    /// The views of each order after each of its changes.
    views: BTreeMap<u128, Vec<Value>>,
    booked: Vec<Call>,
    kills: usize,
}

impl Shop {
    fn open(shards: usize, seed: u64) -> Self {
        let mut bank = Bank::start(shards);
        bank.random = StdRng::seed_from_u64(seed);
        let anchors = bank.own_accounts();
        let mut open = |flags: &[&str]| {
            anchors.map(|anchor| {
                let id = bank.id_beside(anchor);
                bank.create_account(id, flags);
                id
            })
        };
        let (payers, payees) = (open(&["debits_must_not_exceed_credits"]), open(&[]));
        bank.mark();
        let mut shop = Self {
            bank,
            limits: payers.map(|id| (id, 0)).into(),
            payees: payees.into(),
            orders: Vec::new(),
            views: BTreeMap::new(),
            booked: Vec::new(),
            kills: 0,
        };
        payers.into_iter().for_each(|payer| shop.set_limit(payer, 1_500));
        shop
    }

    fn set_limit(&mut self, payer: u128, limit: u64) {
        let (path, body) = (
            format!("/v1/accounts/{payer}/overdraft"),
            json!({ "limit": limit }),
        );
        match self.limits.insert(payer, limit) < Some(limit) {
            true => self.bank.change("PUT", &path, &body),
            false => drop(self.bank.admin.call("PUT", &path, &body)),
        }
    }

    /// What an account pays or receives: held, captured and refunded.
    fn totals(&self, account: u128) -> [u64; 3] {
        let legs = self.orders.iter().flat_map(|order| {
            order
                .legs
                .iter()
                .filter(move |leg| [order.payer, leg.payee].contains(&account))
        });
        Order::totals(&Vec::from_iter(legs.cloned()))
    }

    fn owed(&self, payer: u128) -> u64 {
        let [held, captured, refunded] = self.totals(payer);
        held + captured - refunded
    }

    fn funds(&self, payer: u128) -> u64 {
        self.limits[&payer].saturating_sub(self.owed(payer))
    }

    /// Sends a request twice at once, sometimes kills the node meanwhile, and sends it again. Returns whether it was booked.
    fn send(&mut self, call: &Call) -> bool {
        let is_killed = self.bank.random.random_ratio(1, 25);
        let client = self.bank.admin.clone();
        let attempt = || client.try_request("POST", &call.path, &call.header, &call.body.to_string());
        let mut answers = std::thread::scope(|scope| {
            let attempts = [scope.spawn(attempt), scope.spawn(attempt)];
            if is_killed {
                // The kill follows the answer to another request, so that it finds these at any stage.
                client.get("/v1/ledgers");
                self.bank.environment.kill_and_restart();
                self.kills += 1;
            }
            Vec::from_iter(
                attempts
                    .into_iter()
                    .filter_map(|it| it.join().unwrap())
                    .filter(|it| it.0 < 500),
            )
        });
        answers.push(harness::wait::wait_for("an answer", || {
            attempt().filter(|it| it.0 < 500)
        }));
        let is_booked = |(status, body): &(u16, Value)| match body["result"].as_str() {
            Some(result) => result.ends_with("committed"),
            None => *status < 300,
        };
        let is_new = |(status, body): &&(u16, Value)| *status == 201 || body["result"] == "committed";
        let outcome = is_booked(&answers[0]);
        assert!(
            answers
                .iter()
                .all(|it| is_booked(it) == outcome && [200, 201, 422].contains(&it.0))
                && answers.iter().filter(is_new).count() <= 1,
            "{call:?}: {answers:?}"
        );
        outcome
    }

    fn place(&mut self) {
        let payer = *Vec::from_iter(self.limits.keys().copied())
            .choose(&mut self.bank.random)
            .unwrap();
        let (id, random) = (self.bank.new_id(), &mut self.bank.random);
        let (is_held, count) = (random.random_ratio(5, 6), random.random_range(1..=3));
        let payees = Vec::from_iter(self.payees.sample(random, count).copied());
        let amounts = Vec::from_iter(
            payees
                .iter()
                .map(|_| *[1, 3, 10, 97, 250].choose(random).unwrap()),
        );
        let total: u64 = amounts.iter().sum();
        let posting = |account: &u128, side, amount: u64| json!({ "account_id": account.to_string(), "side": side, "amount": amount });
        let credits = payees
            .iter()
            .zip(&amounts)
            .map(|(payee, amount)| posting(payee, "credit", *amount));
        let postings = Vec::from_iter([posting(&payer, "debit", total)].into_iter().chain(credits));
        let body = json!({
            "id": id.to_string(), "code": 1, "currency": "KZT", "pending": is_held, "postings": postings,
            "reference": format!("order-{id}"), "metadata": { "payee": "Shop" },
        });
        let legs = payees.into_iter().zip(amounts).map(|(payee, amount)| Leg {
            payee,
            held: is_held.then_some(amount),
            captures: Vec::from_iter((!is_held).then_some([amount, 0])),
        });
        let order = (total <= self.funds(payer)).then(|| Order {
            id,
            payer,
            legs: legs.collect(),
        });
        self.expect(
            Call {
                path: "/v1/transactions".to_owned(),
                header: String::new(),
                body,
            },
            order,
        );
    }

    /// Sends a request, which must be refused unless it leads to an order.
    fn expect(&mut self, call: Call, order: Option<Order>) {
        assert_eq!(
            self.send(&call),
            order.is_some(),
            "{call:?} in {:?}",
            self.orders
                .iter()
                .find(|it| call.path.contains(&format!("/{}/", it.id)))
        );
        if let Some(order) = order {
            self.check_view(&order);
            self.views.entry(order.id).or_default().push(order.view());
            self.orders.retain(|it| it.id != order.id);
            self.orders.push(order);
            self.booked.push(call);
        }
    }

    /// Mostly less than `remaining` says of the legs, and sometimes more.
    fn part(&mut self, order: &Order, remaining: fn(&Leg) -> u64) -> Part {
        let random = &mut self.bank.random;
        let is_by_account: bool = random.random();
        let mut up_to =
            |most: u64| random.random_range(1..=most.max(1)) + most * u64::from(random.random_ratio(1, 12));
        if !is_by_account {
            return Part::Amount(up_to(order.legs.iter().map(remaining).sum()));
        }
        let mut listed = Vec::from_iter(order.legs.iter().map(|it| up_to(remaining(it))).enumerate());
        for (position, amount) in listed.iter_mut().skip(1) {
            *amount *= u64::from(remaining(&order.legs[*position]) > 0 && random.random());
        }
        Part::Accounts(listed)
    }

    fn change(&mut self) {
        let recent = &self.orders[self.orders.len().saturating_sub(4)..];
        let Some(order) = recent.choose(&mut self.bank.random).cloned() else {
            return;
        };
        let held: fn(&Leg) -> u64 = |it| it.held.unwrap_or(0);
        let change = match self.bank.random.random_range(0..20) {
            0..7 => Change::Capture {
                part: self.part(&order, held),
                is_final: false,
            },
            7 => Change::Capture {
                part: self.part(&order, held),
                is_final: true,
            },
            8 => Change::Capture {
                part: Part::All,
                is_final: true,
            },
            9 => Change::Void,
            10..13 => Change::Add(self.part(&order, held)),
            13 => Change::Extend,
            14 => Change::Refund(Part::All),
            _ => Change::Refund(self.part(&order, |it| it.captures.iter().map(|it| it[0] - it[1]).sum())),
        };
        let fields = |part: &Part, prefix: &str| match part {
            Part::All => json!({}),
            Part::Amount(amount) => json!({ format!("{prefix}amount"): amount }),
            Part::Accounts(listed) => {
                let item = |(leg, amount): &(usize, u64)| json!({ "account_id": order.legs[*leg].payee.to_string(), "amount": amount });
                json!({ format!("{prefix}accounts"): Vec::from_iter(listed.iter().map(item)) })
            }
        };
        let (route, mut body) = match &change {
            Change::Capture { part, .. } => ("capture", fields(part, "")),
            Change::Void => ("void", json!({})),
            Change::Add(part) => ("adjust", fields(part, "add_")),
            Change::Extend => ("adjust", json!({ "timeout": 7_200 })),
            Change::Refund(part) => ("refunds", fields(part, "")),
        };
        if let Change::Capture { is_final, .. } = change {
            body["final"] = json!(is_final);
        }
        let (id, mut header) = (self.bank.id_beside(order.id), String::new());
        match self.bank.random.random() {
            true => body["id"] = json!(id.to_string()),
            false => header = format!("idempotency-key: change-{id}"),
        }
        let path = format!("/v1/transactions/{}/{route}", order.id);
        self.expect(
            Call { path, header, body },
            order.after(&change, self.funds(order.payer)),
        );
    }

    /// A repeat succeeds and changes nothing, whatever has happened since.
    fn repeat(&self, call: &Call) {
        let answer = self
            .bank
            .admin
            .try_request("POST", &call.path, &call.header, &call.body.to_string());
        let (status, body) = answer.unwrap();
        assert!(
            status == 200 && (body["repeated"] == true || body["result"] == "already_committed"),
            "{call:?}: {body}"
        );
    }

    fn check_view(&self, order: &Order) {
        let shown = self.bank.get(&format!("/v1/transactions/{}", order.id));
        assert_eq!(
            json!([shown["state"], shown["totals"]]),
            order.view(),
            "{order:?}"
        );
    }

    fn check_balances(&self) {
        for account in self.limits.keys().chain(&self.payees) {
            let fields = match self.limits.contains_key(account) {
                true => ["debits_pending", "debits_posted", "credits_posted"],
                false => ["credits_pending", "credits_posted", "debits_posted"],
            };
            let shown = self.bank.get(&format!("/v1/accounts/{account}"));
            assert_eq!(
                fields.map(|it| number(&shown[it]) as u64),
                self.totals(*account),
                "account {account}"
            );
        }
    }

    /// Small pages also end between a transfer's event and that of its order.
    fn check_events(&self) {
        let (mut seen, mut position) = (BTreeMap::<u128, Vec<Value>>::new(), "since=1".to_owned());
        loop {
            let page = self.bank.get(&format!(
                "/v1/events?types=transaction.updated,hold.placed,hold.posted&limit=7&{position}"
            ));
            for order in items(&page["events"])
                .iter()
                .filter_map(|it| it["data"].get("transaction"))
            {
                assert_eq!(order["reference"], format!("order-{}", text(&order["id"])));
                seen.entry(number(&order["id"]))
                    .or_default()
                    .push(json!([order["state"], order["totals"]]));
            }
            if page["has_more"] == false {
                return assert_eq!(seen, self.views);
            }
            position = format!("cursor={}", text(&page["cursor"]));
        }
    }
}

fn run(shards: usize) {
    let mut shop = Shop::open(
        shards,
        super::number_from("BANK_FIRST_SEED").unwrap_or(0) + shards as u64,
    );
    let steps = super::number_from("ORDER_STEPS").unwrap_or(150);
    for _ in 0..steps {
        match shop.bank.random.random_range(0..20) {
            0..3 => shop.place(),
            3 => {
                let payer = *Vec::from_iter(shop.limits.keys().copied())
                    .choose(&mut shop.bank.random)
                    .unwrap();
                let limit = shop.owed(payer) + shop.bank.random.random_range(0..1_500);
                shop.set_limit(payer, limit.saturating_sub(300));
            }
            _ => shop.change(),
        }
    }
    shop.booked.iter().for_each(|call| shop.repeat(call));
    shop.orders.iter().for_each(|order| shop.check_view(order));
    shop.check_balances();
    shop.check_events();
    shop.bank.mark();
    shop.bank.restore(1, "");
    assert_eq!(shop.bank.replay().code, 0);
    shop.orders.iter().for_each(|order| shop.check_view(order));
    shop.check_balances();
    println!(
        "{steps} steps, {} orders, {} changes, {} kills",
        shop.orders.len(),
        shop.booked.len(),
        shop.kills
    );
    assert!(shop.kills > 0 && shop.booked.len() > 2 * shop.orders.len());
}

#[test]
#[ignore = "slow: runs the binary"]
fn random_orders_agree_with_the_model_on_one_shard() {
    run(1);
}

#[test]
#[ignore = "slow: runs the binary"]
fn random_orders_agree_with_the_model_on_two_shards() {
    run(2);
}
