//! The financial reports against the reference model, with and without shards.

use harness::environment::add_shards;
use harness::node::Node;
use ledger::{
    Account, AccountId, ActorId, Code, Command, CommandBody, LedgerId, TimestampNs, Transfer, TransferFlags,
    TransferId,
};
use ledger_model::{Generator, GeneratorConfig, Model};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap};

const TYPES: [&str; 5] = ["asset", "liability", "equity", "income", "expense"];
const DAYS: [&str; 3] = ["2020-01-15", "2020-01-31", "2020-02-01"];

fn number(value: &Value) -> i128 {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value}"))
        .parse()
        .unwrap()
}

fn end_of(day: &str) -> i128 {
    format!("{day}T23:59:59.999999999Z")
        .parse::<jiff::Timestamp>()
        .unwrap()
        .as_nanosecond()
}

fn transaction(transfer: &Transfer, day: &str) -> Value {
    let posting = |id: AccountId, side: &str| json!({ "account_id": id.to_string(), "ledger": 1, "side": side, "amount": transfer.amount.0.to_string() });
    let postings = [
        posting(transfer.debit_account_id, "debit"),
        posting(transfer.credit_account_id, "credit"),
    ];
    json!({ "id": transfer.id.to_string(), "code": 1, "postings": postings, "accounting_date": day })
}

struct Bank {
    node: Node,
    model: Model,
    accounts: Vec<AccountId>,
    /// When each posted transfer should count.
    times: HashMap<TransferId, i128>,
}

impl Bank {
    fn open(shard_count: usize) -> Self {
        let node = Node::temporary();
        let first_ids = if shard_count > 1 {
            add_shards(&node, shard_count)
        } else {
            vec![0]
        };
        let mut bank = Self {
            node,
            model: Model::default(),
            accounts: Vec::new(),
            times: HashMap::new(),
        };
        for index in 0..7 {
            let id = AccountId(first_ids[index % shard_count] + 1 + index as u128);
            let code = Code(1 + index as u16 % 5);
            bank.node.call(
                "POST",
                "/v1/accounts",
                &json!({ "accounts": [{ "id": id.to_string(), "ledger": 1, "code": code.0 }] }),
            );
            let events = vec![Account {
                id,
                code,
                ledger: LedgerId(1),
                ..Account::default()
            }];
            bank.apply(CommandBody::CreateAccounts(fixtures::events(events)));
            bank.accounts.push(id);
        }
        let chart: Vec<_> = (1..)
            .zip(TYPES)
            .map(|(code, name)| json!({ "code": code, "name": name, "account_type": name }))
            .collect();
        bank.node
            .call("PUT", "/v1/chart-of-accounts", &json!({ "accounts": chart }));
        bank
    }

    fn apply(&mut self, body: CommandBody) {
        let now = TimestampNs(self.model.last_timestamp.0 + 1_000);
        let _ = self.model.apply(
            now,
            &Command {
                actor: ActorId(0),
                body,
            },
        );
    }

    fn transfer(&self, step: u128, debit: usize, credit: usize, amount: u64) -> Transfer {
        Transfer {
            debit_account_id: self.accounts[debit],
            credit_account_id: self.accounts[credit],
            ..fixtures::transfer(self.accounts[debit].0 + 100 * step, amount.into())
        }
    }

    fn book(&mut self, transfer: Transfer, day: Option<&str>) {
        self.apply(CommandBody::CreateTransfers(fixtures::events(vec![transfer])));
        let time = if let Some(day) = day {
            assert_eq!(
                self.node
                    .call("POST", "/v1/transactions", &transaction(&transfer, day))["result"],
                "committed"
            );
            end_of(day)
        } else {
            let flags: Vec<_> = transfer
                .flags
                .iter_names()
                .map(|(name, _)| name.to_lowercase())
                .collect();
            let body = json!({
                "id": transfer.id.to_string(), "pending_id": transfer.pending_id.to_string(), "ledger": 1, "code": 1,
                "debit_account_id": transfer.debit_account_id.to_string(), "credit_account_id": transfer.credit_account_id.to_string(),
                "amount": transfer.amount.0.to_string(), "flags": flags,
                "user_data_64": transfer.user_data_64.to_string(), "user_data_32": transfer.user_data_32,
            });
            self.node
                .call("POST", "/v1/transfers", &json!({ "transfers": [body] }));
            number(&self.node.get(&format!("/v1/transfers/{}", transfer.id))["timestamp"])
        };
        if !transfer
            .flags
            .intersects(TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER)
        {
            self.times.insert(transfer.id, time);
        }
    }

    fn report(&self, kind: &str, query: &str) -> Value {
        self.node
            .get(&format!("/v1/financial-reports/{kind}?ledger=1&{query}"))
    }

    /// The items at a JSON pointer in all pages.
    fn list(&self, kind: &str, query: &str, pointer: &str) -> Vec<Value> {
        let (mut items, mut page) = (Vec::new(), String::new());
        loop {
            let report = self.report(kind, &format!("{query}&limit=4&page={page}"));
            items.extend(report.pointer(pointer).unwrap().as_array().unwrap().clone());
            let Some(next) = report["next_page"].as_str() else {
                return items;
            };
            page = next.to_owned();
        }
    }

    /// The opening balance, debits and credits by a key of the account.
    fn expected(&self, from: i128, to: i128, key: fn(&Account) -> String) -> BTreeMap<String, [i128; 3]> {
        let mut sums = BTreeMap::<String, [i128; 3]>::new();
        for (id, time) in self.times.iter().filter(|(_, time)| **time <= to) {
            let transfer = self.model.transfers[id].transfer;
            for (account, column, sign) in [
                (transfer.debit_account_id, 1, 1),
                (transfer.credit_account_id, 2, -1),
            ] {
                let line = sums
                    .entry(key(&self.model.accounts[&account].original))
                    .or_default();
                match *time < from {
                    true => line[0] += sign * transfer.amount.0 as i128,
                    false => line[column] += transfer.amount.0 as i128,
                }
            }
        }
        sums.retain(|_, line| *line != [0; 3]);
        sums
    }

    fn check(&self, from: i128, to: i128) {
        let period = format!("from={from}&to={to}");
        let lines = |kind: &str, key: &str| -> BTreeMap<_, _> {
            let figures =
                |line: &Value| ["opening", "debits", "credits"].map(|name| number(&line["amounts"][name]));
            let lines = self.list(kind, &period, "/sections/0/lines");
            lines
                .iter()
                .map(|line| (line[key].as_str().unwrap().to_owned(), figures(line)))
                .collect()
        };
        let by_type = self.expected(from, to, |it| TYPES[usize::from(it.code.0) - 1].to_owned());
        let by_account = self.expected(from, to, |it| it.id.to_string());
        assert_eq!(lines("trial-balance", "name"), by_type, "{period}");
        assert_eq!(lines("accounts", "account_id"), by_account, "{period}");
        let net = |name: &str| {
            by_type
                .get(name)
                .map_or(0, |[_, debits, credits]| credits - debits)
        };
        assert_eq!(
            number(&self.report("income-statement", &period)["result"]),
            net("income") + net("expense")
        );
        let sheet = self.report("balance-sheet", &format!("to={to}"));
        assert_eq!(
            number(&sheet["result"]),
            by_type.get("asset").map_or(0, |line| line[0]) - net("asset")
        );
        assert_eq!(sheet["result"], sheet["sections"][0]["total"]["amount"]);
        let turnover = |account: &str| -> i128 {
            let entries = self.list(
                "general-ledger",
                &format!("{period}&account_id={account}"),
                "/entries",
            );
            entries.iter().map(|it| number(&it["amount"])).sum()
        };
        assert_eq!(
            turnover(""),
            by_type.values().map(|[_, debits, _]| debits).sum::<i128>()
        );
        for (account, [_, debits, credits]) in &by_account {
            assert_eq!(turnover(account), debits + credits, "{account} {period}");
        }
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn reports_equal_the_model_on_random_histories() {
    for (seed, shard_count) in [(1, 1), (2, 3)] {
        println!("seed {seed}, {shard_count} shards");
        let mut random = Generator::new(seed, GeneratorConfig::default());
        let mut bank = Bank::open(shard_count);
        for step in 1..50 {
            let debit = random.random_below(7) as usize;
            let credit = (debit + 1 + random.random_below(6) as usize) % 7;
            let transfer = bank.transfer(step, debit, credit, 1 + random.random_below(1_000_000));
            match random.random_below(9) as usize {
                choice @ 6.. => {
                    bank.book(
                        Transfer {
                            flags: TransferFlags::PENDING,
                            ..transfer
                        },
                        None,
                    );
                    if let Some(&flags) = [
                        TransferFlags::POST_PENDING_TRANSFER,
                        TransferFlags::VOID_PENDING_TRANSFER,
                    ]
                    .get(choice - 6)
                    {
                        bank.book(
                            Transfer {
                                id: TransferId(transfer.id.0 + 50),
                                pending_id: transfer.id,
                                flags,
                                ..transfer
                            },
                            None,
                        );
                    }
                }
                choice => bank.book(transfer, DAYS.get(choice).copied()),
            }
        }
        // A bound at a transfer's own time falls between it and its copy on another shard.
        let mut times: Vec<i128> = bank.times.values().copied().collect();
        times.sort_unstable();
        times.dedup();
        let [middle, last] = [times[times.len() / 2], times[times.len() - 1]];
        bank.check(1, last);
        bank.check(end_of(DAYS[0]) + 1, end_of(DAYS[1]));
        bank.check(end_of(DAYS[1]) + 1, middle);
        bank.check(middle + 1, last);
        let through = jiff::Timestamp::from_nanosecond(middle).unwrap().to_string();
        bank.node
            .call("POST", "/v1/periods", &json!({ "through": through }));
        bank.check(middle + 1, last);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_closed_period_keeps_its_amounts_and_its_chart() {
    let mut bank = Bank::open(1);
    let accrual = bank.transfer(1, 0, 3, 500);
    bank.book(accrual, Some(DAYS[0]));
    bank.node
        .call("POST", "/v1/periods", &json!({ "through": "2020-01" }));
    let closed = bank.report("income-statement", "to=2020-01-31");
    assert_eq!(
        (&closed["result"], &closed["closed"]),
        (&json!("500"), &json!(true))
    );

    let late = bank.transfer(2, 0, 3, 7);
    for (transfer, day, status) in [
        (accrual, DAYS[0], 200),
        (late, DAYS[1], 400),
        (late, "2100-01-01", 400),
    ] {
        assert_eq!(
            bank.node
                .request("", "POST", "/v1/transactions", &transaction(&transfer, day))
                .0,
            status,
            "{day}"
        );
    }
    let stored = bank.node.get(&format!("/v1/transactions/{}", accrual.id));
    assert_eq!(
        (&stored["user_data_64"], &stored["user_data_32"]),
        (&json!("0"), &json!(0))
    );
    // A client's own marker passes the gateway, and still cannot change the closed period.
    let user_data_64 = ledger::AccountingDay::DATE_MARKER;
    let user_data_32 = (end_of(DAYS[0]) / 1_000_000_000) as u32;
    bank.book(
        Transfer {
            user_data_64,
            user_data_32,
            ..late
        },
        None,
    );
    assert_eq!(bank.report("income-statement", "from=2020-02-01")["result"], "7");
    for arguments in [
        "--id 901 --debit 1 --credit 4 --amount 30 --flag pending --accounting-date 2020-02-01",
        "--id 902 --pending-id 901 --amount 20 --flag post_pending_transfer --accounting-date 2020-02-02",
    ] {
        let output = bank.node.run_ok(&format!("transfer create --json {arguments}"));
        assert!(output.stdout.contains("created"), "{output:?}");
    }
    assert_eq!(
        bank.report("income-statement", "from=2020-02-01&to=2020-02-02")["result"],
        "20"
    );
    bank.node
        .call("PUT", "/v1/chart-of-accounts", &json!({ "accounts": [] }));
    assert_eq!(bank.report("income-statement", "to=2020-01-31"), closed);
    assert!(bank.report("income-statement", "from=2020-02-01")["result"].is_null());

    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("january.csv");
    bank.node.run_ok(&format!(
        "report income-statement --ledger 1 --to 2020-01-31 --out {}",
        file.display()
    ));
    assert!(
        std::fs::read_to_string(file)
            .unwrap()
            .contains("\"Net income\",500")
    );
    for path in [
        "reports?kind=general-ledger&ledger=1",
        "reports?kind=general-ledger&ledger=1&format=excel-csv",
        "reports?kind=income-statement&ledger=1&to=2020-01-31&format=html",
        "accounts/1/statement?format=excel-csv",
        "accounts/1/statement?format=html",
    ] {
        let text = bank.node.get_text(&format!("/console/{path}"));
        assert!(
            (text.contains(">500<") || text.contains(",500,")) && !text.contains('⟦'),
            "{path}: {text}"
        );
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_general_ledger_calls_a_refund_a_refund() {
    let node = Node::temporary();
    node.run_ok("ledger describe --ledger 978 --currency EUR");
    let accounts = [1, 2].map(|id| json!({ "id": id, "ledger": 978, "code": 1 }));
    node.post("/v1/accounts", &json!({ "accounts": accounts }).to_string());
    let payment = json!({ "id": 1, "debit_account_id": 1, "credit_account_id": 2, "amount": 900, "ledger": 978, "code": 1 });
    node.post("/v1/transfers", &json!({ "transfers": [payment] }).to_string());
    let refund = json!({ "id": "2", "amount": "400" });
    let (status, response) = node.request("", "POST", "/v1/transfers/1/refunds", &refund);
    assert_eq!(status, 201, "{response}");
    let report = node.run_ok("report general-ledger --ledger EUR").stdout;
    assert_eq!(report.matches("[Refund]").count(), 1, "{report}");
}
