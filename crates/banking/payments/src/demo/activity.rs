//! The demo bank's activity apart from its files: a month of history, open holds and a scheduled transfer.

use super::OPENING_CSV;
use crate::booking::{InitialLabel, OpeningReport};
use ledger::{AccountId, Amount, Code, LedgerId, TimestampNs, Transfer, TransferFlags, TransferId};
use payment_model::calendar::to_ledger_time;
use payment_model::{AccountKind, AccountRef, Mapping, NewTransfer, account_id};
use serde_json::json;

const DAY_S: u32 = 86_400;
const DAY_NS: u64 = DAY_S as u64 * 1_000_000_000;
const HISTORY_DAYS: u64 = 30;
/// Far above the ids that the manual tells readers to use.
const FIRST_TRANSFER_ID: u128 = 9_000_000_001;
const CARD_CODE: Code = Code(13);
/// The name of the clearing account of each currency.
const CLEARING_ACCOUNTS: [(&str, &str); 4] = [
    ("EUR", "TARGET-EUR"),
    ("USD", "NEW-YORK"),
    ("JPY", "TOKYO"),
    ("KWD", "KUWAIT-CITY"),
];

/// A counterparty and the purpose of a payment.
type Purpose = (&'static str, &'static str);

const PERSONAL_EXPENSES: [Purpose; 6] = [
    ("Green Bazaar Grocers", "Groceries"),
    ("Apple City Cafe", "Lunch"),
    ("Steppe Fuel", "Fuel"),
    ("Alatau Pharmacy", "Medicine"),
    ("City Utilities", "Electricity and water"),
    ("Kitap Bookshop", "Books"),
];
const BUSINESS_EXPENSES: [Purpose; 3] = [
    ("Harbor Supplies", "Materials"),
    ("Port Services BV", "Freight"),
    ("Blue Ridge Parts", "Spare parts"),
];

/// A customer's account with an opening balance.
struct Customer {
    account: AccountId,
    clearing: AccountId,
    ledger: LedgerId,
    opening_balance: u128,
    is_business: bool,
}

/// The transfers that make the demo bank look alive. Their ids and amounts are the same on every run.
pub struct Activity {
    /// When the accounts are opened, before all of `history`.
    pub opened_at: TimestampNs,
    /// Imported transfers, oldest first. They leave every balance as it was opened, so they do not change
    /// which payments of the demo files are refused.
    pub history: Vec<NewTransfer>,
    /// Holds and a scheduled transfer.
    pub outstanding: Vec<NewTransfer>,
    /// An unused id for a refund, and the purchase in `history` that it refunds.
    pub refund: [TransferId; 2],
}

impl Activity {
    /// Builds the activity of the month before `now`. `mapping` must be the demo's.
    #[must_use]
    pub fn new(mapping: &Mapping, now: jiff::Timestamp) -> Self {
        let now = to_ledger_time(now).0;
        let start = now - HISTORY_DAYS * DAY_NS;
        let customers = customers(mapping);
        let people: Vec<&Customer> = customers.iter().filter(|it| !it.is_business).collect();
        let months = (0..)
            .zip(&customers)
            .map(|(seed, customer)| customer.month(seed, start));
        let mut history: Vec<NewTransfer> = months.flatten().collect();
        history.sort_by_key(|new| new.transfer.timestamp);
        let mut outstanding = outstanding_transfers(&people, now);
        let mut next_id = FIRST_TRANSFER_ID;
        for NewTransfer { transfer, .. } in history.iter_mut().chain(&mut outstanding) {
            transfer.id = TransferId(next_id);
            next_id += 1;
        }
        let purchase = history
            .iter()
            .rfind(|new| new.transfer.debit_account_id == people[0].account);
        Self {
            opened_at: TimestampNs(start - DAY_NS),
            refund: [
                TransferId(next_id),
                purchase.expect("every customer has purchases").transfer.id,
            ],
            history,
            outstanding,
        }
    }
}

fn customers(mapping: &Mapping) -> Vec<Customer> {
    let customer = |line: &str| {
        let [iban, code, amount, _name] = line.split(',').collect::<Vec<_>>().try_into().ok()?;
        let currency = mapping.currency(code)?;
        let account = mapping
            .own_account(&AccountRef::parse(iban).ok()?, None, currency)
            .ok()?;
        let (_, clearing) = CLEARING_ACCOUNTS.iter().find(|(known, _)| *known == code)?;
        Some(Customer {
            account: account.id(),
            clearing: mapping.clearing_by_name(clearing, currency).ok()?.id(),
            ledger: currency.ledger,
            // The file writes every decimal of the currency.
            opening_balance: amount.replace('.', "").parse().ok()?,
            is_business: account.definition.account.code == Code(2110),
        })
    };
    String::from_utf8_lossy(OPENING_CSV)
        .lines()
        .filter_map(customer)
        .collect()
}

impl Customer {
    fn expense(&self, amount: u128, (creditor, remittance): Purpose) -> NewTransfer {
        NewTransfer {
            transfer: Transfer {
                debit_account_id: self.account,
                credit_account_id: self.clearing,
                amount: Amount(amount),
                ledger: self.ledger,
                code: if self.is_business { Code(12) } else { CARD_CODE },
                ..Transfer::default()
            },
            metadata: Some(json!({ "creditor_name": creditor, "remittance": remittance }).to_string()),
        }
    }

    fn income(&self, amount: u128) -> NewTransfer {
        let remittance = if self.is_business {
            "Sales proceeds"
        } else {
            "Transfer from savings"
        };
        NewTransfer {
            transfer: Transfer {
                debit_account_id: self.clearing,
                credit_account_id: self.account,
                amount: Amount(amount),
                ledger: self.ledger,
                code: Code(1),
                ..Transfer::default()
            },
            metadata: Some(json!({ "remittance": remittance }).to_string()),
        }
    }

    /// One transfer in each of ten equal parts of the month: eight expenses of up to 10 % of the opening
    /// balance, and two incomes that make up for them.
    fn month(&self, seed: u64, start: u64) -> Vec<NewTransfer> {
        const PART_NS: u64 = HISTORY_DAYS * DAY_NS / 10;
        let purposes: &[Purpose] = if self.is_business {
            &BUSINESS_EXPENSES
        } else {
            &PERSONAL_EXPENSES
        };
        let mut transfers: Vec<NewTransfer> = (0..8)
            .map(|step| {
                let random = scramble(seed * 32 + step);
                let amount = self.opening_balance * u128::from(100 + random % 900) / 10_000;
                self.expense(amount, purposes[(random >> 32) as usize % purposes.len()])
            })
            .collect();
        let spent: u128 = transfers.iter().map(|new| new.transfer.amount.0).sum();
        transfers.insert(6 + seed as usize % 2, self.income(spent / 3));
        transfers.insert(1 + seed as usize % 3, self.income(spent - spent / 3));
        for (part, NewTransfer { transfer, .. }) in (0..).zip(&mut transfers) {
            transfer.flags = TransferFlags::IMPORTED;
            let offset = scramble(seed * 32 + 16 + part) % PART_NS;
            transfer.timestamp = TimestampNs(start + part * PART_NS + offset);
        }
        transfers
    }
}

fn outstanding_transfers(people: &[&Customer], now: u64) -> Vec<NewTransfer> {
    let holds = [
        (people[0], 24_000, ("Hotel Medeu", "Room deposit")),
        (people[0], 6_000, ("Steppe Fuel", "Fuel pre-authorization")),
        (people[1], 35_000, ("Nomad Car Hire", "Rental deposit")),
        (people[2], 8_990, ("Kitap Bookshop", "Order awaiting shipment")),
    ];
    let mut transfers = Vec::from(holds.map(|(person, amount, purpose)| {
        let mut hold = person.expense(amount, purpose);
        (hold.transfer.flags, hold.transfer.timeout) = (TransferFlags::PENDING, 14 * DAY_S);
        hold
    }));
    let mut scheduled = people[0].expense(12_500, ("Shield Insurance", "Home insurance"));
    scheduled.transfer.flags = TransferFlags::SCHEDULED;
    scheduled.transfer.timestamp = TimestampNs(now + 7 * DAY_NS);
    transfers.push(scheduled);
    transfers
}

/// The SplitMix64 mixing function.
fn scramble(seed: u64) -> u64 {
    let mut mixed = seed.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// The labels of all accounts that the demo may open. Payments open customers' accounts in further
/// currencies, so each customer's label is repeated for every currency.
#[must_use]
pub fn labels(mapping: &Mapping, openings: &[OpeningReport]) -> Vec<InitialLabel> {
    let mut labels = Vec::new();
    for label in openings.iter().filter_map(|report| report.label.as_ref()) {
        match label.alias.as_deref().map(AccountRef::parse) {
            Some(Ok(iban)) => labels.extend(mapping.currencies().map(|currency| InitialLabel {
                account: account_id(AccountKind::Own, &iban, &currency.code),
                ..label.clone()
            })),
            _ => labels.push(label.clone()),
        }
    }
    labels.extend(mapping.currencies().map(|currency| InitialLabel {
        account: mapping.opening_account(currency).id(),
        name: "Opening equity".to_owned(),
        alias: None,
    }));
    labels.sort_by_key(|label| label.account);
    labels.dedup();
    labels
}
