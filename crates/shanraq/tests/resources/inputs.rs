//! A ledger whose records are as large as they may be, and the most expensive valid input of the operations that work in bulk.

use harness::environment::Environment;
use harness::load::post_with_retry;
use serde_json::{Value, json};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The load of payments uses ledger 1.
pub const LEDGER: u32 = 978;
pub const PAYER: u128 = 9;
const FIRST_PAYEE: u128 = 1_000;
/// The first of the transfers that each have their own text.
const FIRST_TRANSFER: u128 = 1 << 40;
const FIRST_SCHEDULED: u128 = 2 << 40;
/// Transactions whose legs all inherit one long text.
const PAYOUT: u128 = 3 << 40;
const HOLD: u128 = 4 << 40;
pub const MAPPING: &str = "[bank]\nname = 'Tulpar Bank'\n[[currency]]\ncode = 'EUR'\n[[own]]\niban_prefix = 'KZ??998'\ncode = 2010\nopened_by_payments = true\n";

pub fn longest_metadata() -> Value {
    json!({ "description": "d".repeat(4_000) })
}

pub fn sanctions_list(names: usize) -> String {
    let rows: String = (0..names)
        .map(|it| format!("Vantrek{it} Trading and Shipping {it}\n"))
        .collect();
    format!("name\n{rows}")
}

pub fn policies(count: usize, terms: usize) -> String {
    let policy = |number: usize| {
        let terms: Vec<_> = (0..terms)
            .map(|it| format!("context.amount == {}", 100 * number + it))
            .collect();
        format!(
            "forbid (principal in Role::\"teller\", action in Action::\"post\", resource) when {{ {} }};\n",
            terms.join(" || ")
        )
    };
    (0..count).map(policy).collect()
}

pub struct Inputs {
    /// The number of items in a request or a page.
    pub items: usize,
    next_id: AtomicU64,
    payout_leg: String,
}

fn list(ids: Range<u128>, item: impl Fn(u128) -> Value) -> Value {
    ids.map(item).collect()
}

fn account(id: u128) -> Value {
    json!({ "id": id.to_string(), "ledger": LEDGER, "code": 1, "user_data_128": "7", "metadata": longest_metadata() })
}

fn transfer(id: u128) -> Value {
    json!({ "id": id.to_string(), "debit_account_id": PAYER.to_string(), "credit_account_id": FIRST_PAYEE.to_string(),
        "amount": "1", "ledger": LEDGER, "code": 2, "metadata": longest_metadata() })
}

fn scheduled(id: u128) -> Value {
    let mut transfer = transfer(id);
    transfer["not_before"] = json!("4000000000000000000");
    transfer
}

impl Inputs {
    /// Fills the ledger.
    pub fn prepare(environment: &Environment, items: usize) -> Self {
        let mut inputs = Self {
            items,
            payout_leg: String::new(),
            next_id: AtomicU64::new(5 << 40),
        };
        environment.administer(
            "PUT",
            "/v1/ledgers/978",
            &json!({ "name": "Euro", "currency": "EUR", "scale": 2 }),
        );
        // The request is repeated once it is approved.
        for _ in 0..2 {
            environment.administer("PUT", "/v1/payment-mapping", &json!({ "mapping": MAPPING }));
        }
        let monitoring = json!({ "enabled": true, "rules": { "exempt_accounts": [], "structuring": { "enabled": false } } });
        environment.administer("PUT", "/v1/aml/rules", &monitoring);
        let post =
            |path: &str, body: Value| post_with_retry(std::slice::from_ref(&environment.admin), path, &body);
        let create = |kind: &str, ids: Range<u128>, item: fn(u128) -> Value| {
            for first in ids.clone().step_by(inputs.long_items()) {
                let batch = first..ids.end.min(first + inputs.long_items() as u128);
                let response = post(&format!("/v1/{kind}"), json!({ kind: list(batch, item) }));
                let result = response["results"][0]["result"].as_str().unwrap();
                assert!(
                    ["created", "scheduled", "exists"].contains(&result),
                    "{kind}: {result}"
                );
            }
        };
        create("accounts", PAYER..PAYER + 1, account);
        create("accounts", inputs.payees(), account);
        create("transfers", inputs.transfers(), transfer);
        create("transfers", inputs.scheduled(), scheduled);
        for id in [PAYOUT, PAYOUT + 1, HOLD, HOLD + 1, HOLD + 2] {
            let mut payout = inputs.payout(id);
            payout["pending"] = json!(id >= HOLD);
            let result = post("/v1/transactions", payout)["result"].to_string();
            assert!(result.contains("committed"), "{result}");
        }
        let mut adjustable = inputs.payout_to(HOLD + 3, items / 2 - 1);
        adjustable["pending"] = json!(true);
        post("/v1/transactions", adjustable);
        let query = json!({ "limit": 1, "code": 3 });
        inputs.payout_leg = post("/v1/transfers/query", query)["transfers"][0]["id"]
            .as_str()
            .unwrap()
            .to_owned();
        inputs
    }

    pub fn body_bytes(&self) -> usize {
        self.items << 10
    }

    /// How many items with the longest text fit into a body.
    pub fn long_items(&self) -> usize {
        self.body_bytes() / 4_200
    }

    pub fn new_ids(&self, count: usize) -> Range<u128> {
        let first = u128::from(self.next_id.fetch_add(count as u64, Relaxed));
        first..first + count as u128
    }

    pub fn payees(&self) -> Range<u128> {
        FIRST_PAYEE..FIRST_PAYEE + self.items as u128 - 1
    }

    pub fn transfers(&self) -> Range<u128> {
        FIRST_TRANSFER..FIRST_TRANSFER + self.items as u128
    }

    pub fn scheduled(&self) -> Range<u128> {
        FIRST_SCHEDULED..FIRST_SCHEDULED + self.items as u128
    }

    fn payout(&self, id: u128) -> Value {
        self.payout_to(id, self.items - 1)
    }

    pub fn payout_to(&self, id: u128, payees: usize) -> Value {
        let posting = |account: u128, side: &str, amount: usize| json!({ "account_id": account.to_string(), "ledger": LEDGER, "side": side, "amount": amount.to_string() });
        let postings = [posting(PAYER, "debit", payees)]
            .into_iter()
            .chain(self.payees().take(payees).map(|id| posting(id, "credit", 1)));
        json!({ "id": id.to_string(), "code": 3, "postings": Value::from_iter(postings), "metadata": longest_metadata() })
    }

    /// The value of the path's parameter.
    pub fn path_value(&self, operation: &str) -> String {
        match operation {
            "getFinancialReport" => "general-ledger".to_owned(),
            "getPayment" | "getTransfer" | "proveTransfer" | "refundTransfer" | "reverseTransfer" => {
                self.payout_leg.clone()
            }
            "getCustomer" | "getCustomerTotals" | "correctCustomer" | "freezeCustomer"
            | "unfreezeCustomer" => "7".to_owned(),
            "getTransaction" | "reverseTransaction" => PAYOUT.to_string(),
            "refundTransaction" => (PAYOUT + 1).to_string(),
            "captureTransaction" => HOLD.to_string(),
            "voidTransaction" => (HOLD + 1).to_string(),
            "adjustTransaction" => (HOLD + 3).to_string(),
            "trialBalance" => LEDGER.to_string(),
            _ => PAYER.to_string(),
        }
    }

    pub fn query(&self, operation: &str) -> Option<&'static str> {
        Some(match operation {
            "getPerson" | "exportPerson" => "account_ids=9",
            "getFinancialReport" => "ledger=978&limit=1000&presentation=fiscal&author=true",
            "getCloseChecklist" => "through=now",
            "exportBlocks" => "first=1&last=50",
            "importSanctionsList" | "reconcileStatements" => "dry_run=true",
            "uploadPaymentFile" => "status_report=true",
            _ => return None,
        })
    }

    /// A body that the node must accept when it is not busy.
    pub fn body(&self, operation: &str) -> Option<String> {
        let ids = |ids| json!({ "ids": list(ids, |id| json!(id.to_string())) });
        let follow_up =
            |number: u128| json!({ "id": (HOLD + 100 + number).to_string(), "metadata": longest_metadata() });
        let body = match operation {
            "createAccounts" => json!({ "accounts": list(self.new_ids(self.long_items()), account) }),
            "createTransfers" => json!({ "transfers": list(self.new_ids(self.long_items()), transfer) }),
            "createTransaction" | "previewTransaction" => self.payout(self.new_ids(1).start),
            "lookupAccounts" => ids(self.payees()),
            "lookupTransfers" | "cancelTransfers" => ids(self.transfers()),
            "transferStates" => ids(self.scheduled()),
            "queryAccounts" => json!({ "limit": self.items }),
            "queryTransfers" => json!({ "limit": self.items, "code": 3 }),
            "queryPayments" => json!({ "limit": 100, "ledger": LEDGER }),
            "reverseTransaction" => follow_up(1),
            "refundTransaction" => follow_up(2),
            "captureTransaction" => follow_up(3),
            "voidTransaction" => follow_up(4),
            "adjustTransaction" => json!({ "id": (HOLD + 105).to_string(), "add_amount": 1_000 }),
            "describeAccounts" => {
                let label = |id: u128| json!({ "id": id.to_string(), "name": "n".repeat(128), "aliases": list(0..8, |it| json!(format!("{id:a>60}{it}"))) });
                json!({ "accounts": Value::from_iter(self.payees().take(self.items / 9).map(label)) })
            }
            "lookupAccountNumbers" => {
                json!({ "numbers": vec![json!({ "account_number": "KZ059980000000000101", "currency": "EUR" }); self.items.min(4_000)] })
            }
            "searchAccounts" => json!({ "query": "n", "limit": 100 }),
            "screenName" => json!({ "name": "Orlo Vantrek ".repeat(self.items / 26) }),
            "previewTransfer" => transfer(self.new_ids(1).start),
            "runBacktest" => json!({}),
            "setPolicies" => json!({ "policies": policies(self.items / 9, 40) }),
            "setChartOfAccounts" => {
                let account = |code: u128| json!({ "code": code as u16, "name": "n".repeat(128), "account_type": "asset" });
                json!({ "accounts": list(1..1 + self.items.min(1_000) as u128, account) })
            }
            "setAccountingSettings" => {
                json!({ "first_month": 4, "reporting_currency": "EUR", "bank_name": "n".repeat(128) })
            }
            "setPaymentMapping" => {
                let own = |it: usize| format!("[[own]]\niban_prefix = 'DE??{it:08}'\ncode = 2010\n");
                json!({ "mapping": MAPPING.to_owned() + &String::from_iter((0..2 * self.items).map(own)) })
            }
            "placeLegalHold" => {
                let accounts = Value::from_iter(self.payees().take(1_000).map(|id| id.to_string()));
                json!({ "name": format!("hold_{}", self.new_ids(1).start), "reason": "r".repeat(1_000), "account_ids": accounts })
            }
            "explainPolicy" => {
                json!({ "name": "admin", "operation": "createTransfers", "policies": policies(self.items / 9, 40) })
            }
            _ => return self.file(operation),
        };
        Some(body.to_string())
    }

    fn file(&self, operation: &str) -> Option<String> {
        let rows = |row: fn(usize) -> String| (0..12 * self.items).map(row).collect::<String>();
        Some(match operation {
            "previewJournalFile" | "bookJournalFile" => {
                let mut payees = self.payees();
                let entries = self.new_ids((self.items / 8).min(1_000)).map(|number| {
                    let credits =
                        String::from_iter(payees.by_ref().take(7).map(|id| format!(",,#{id},,0.01\n")));
                    format!(
                        "J{number},{},#{PAYER},0.07,,{}\n{credits}",
                        jiff::Timestamp::now().strftime("%F"),
                        "d".repeat(1_000)
                    )
                });
                "entry,date,account,debit,credit,description\n".to_owned() + &String::from_iter(entries)
            }
            "planPaymentFile" | "uploadPaymentFile" => {
                "payment_id,debtor_account,creditor_account,amount,currency\n".to_owned()
                    + &rows(|it| {
                        format!(
                            "{it},KZ059980000000000101,KZ219980000000000201,{}.{:02},EUR\n",
                            1 + it / 100,
                            it % 100
                        )
                    })
            }
            "importSanctionsList" => sanctions_list(12 * self.items),
            "reconcileStatements" => format!(
                ":20:D\n:25:KZ989980000000009000\n:28C:1/1\n:60F:C260105EUR0,00\n{}:62F:C260105EUR{},00\n-\n",
                rows(|it| format!(":61:260105C1,00NTRFNONREF\n:86:/EREF/E2E-{it}/\n")),
                12 * self.items
            ),
            _ => return None,
        })
    }
}
