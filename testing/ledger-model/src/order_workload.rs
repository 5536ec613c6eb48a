//! Generates held orders and their captures, adjustments, voids and refunds, and checks what becomes of them.
//!
//! It plans each request with the real `payment-rules`, from the outcomes that it has been shown, and judges the result by
//! the model in `orders.rs`. Submissions may be applied late, in any order, or never, so they race with each other.

mod planning;

use crate::orders::{Amounts, Effect, ModelOrder, Operation, require};
use ledger::envelope::Renewal;
use ledger::{
    Account, AccountFlags, AccountId, Amount, Balances, Code, CommandBody, CreateTransferResult, Events,
    LedgerId, Outcome, Row, RowKind, TimestampNs, Transfer, TransferFlags, TransferId,
};
use payment_rules::IdUsage;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use records::Records;
use std::collections::HashMap;

const PAYER: AccountId = AccountId(1);
const FUNDER: AccountId = AccountId(2);
/// The leg of an order at each position credits the seller at that position.
const SELLERS: [AccountId; 3] = [AccountId(3), AccountId(4), AccountId(5)];
const FUNDS: u128 = 1_000_000_000;
/// The id of a transfer is the number of its request, followed by this many bits for its index.
const INDEX_BITS: u32 = 32;

/// One attempt at a request.
#[derive(Clone, Debug)]
pub struct Submission {
    pub body: CommandBody,
    /// Whether it must be sent as a refund.
    pub is_refund: bool,
    /// It must be rejected unless these ids are unused.
    pub unused_ids: Vec<TransferId>,
    /// `None` if it opens the accounts, funds the payer or places an order.
    attempt: Option<Attempt>,
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    request: usize,
    planned_at: TimestampNs,
    /// The order's [`Order::version`] at that time.
    version: usize,
    /// Whether the request was known to be booked.
    is_repeat: bool,
}

struct Request {
    number: u128,
    order: usize,
    operation: Operation,
    /// The attempt that was booked.
    booked: Option<CommandBody>,
}

struct Order {
    model: ModelOrder,
    first_holds: Vec<Transfer>,
    /// The posts, voids, renewals and expiries, oldest first.
    hold_rows: Vec<Row>,
    /// Counts its changes.
    version: usize,
}

/// How often each thing has happened. A run proves nothing about one that has not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OrderCounts {
    pub captures: u64,
    pub voids: u64,
    pub adjustments: u64,
    pub refunds: u64,
    pub expiries: u64,
    /// Attempts at a request that was already booked.
    pub repeats: u64,
    /// Attempts that failed after their order had changed.
    pub lost_races: u64,
    pub refusals: u64,
}

/// An endless source of requests, and their checker. An error describes a violated invariant.
pub struct OrderWorkload {
    random: StdRng,
    has_accounts: bool,
    is_funded: bool,
    last_number: u128,
    orders: Vec<Order>,
    requests: Vec<Request>,
    /// The requests that have lost a race, and are planned again.
    outdated: Vec<usize>,
    used_ids: HashMap<TransferId, IdUsage>,
    pub records: Records,
    pub counts: OrderCounts,
}

fn transfer_id(number: u128, index: usize) -> TransferId {
    TransferId((number << INDEX_BITS) + index as u128)
}

fn leg_position(transfer: &Transfer) -> usize {
    let accounts = [transfer.debit_account_id, transfer.credit_account_id];
    let position = SELLERS.iter().position(|it| accounts.contains(it));
    position.expect("each transfer of an order has a seller")
}

fn without_metadata<E>(events: Vec<E>) -> Events<E> {
    Events {
        events,
        metadata: Vec::new(),
    }
}

fn payment(id: TransferId, debit: AccountId, credit: AccountId, amount: u128) -> Transfer {
    Transfer {
        id,
        debit_account_id: debit,
        credit_account_id: credit,
        amount: Amount(amount),
        ledger: LedgerId(1),
        code: Code(1),
        ..Transfer::default()
    }
}

fn account(id: AccountId) -> Account {
    Account {
        id,
        ledger: LedgerId(1),
        code: Code(1),
        flags: match id == PAYER {
            true => AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS,
            false => AccountFlags::empty(),
        },
        ..Account::default()
    }
}

/// What an applied chain did to each leg.
fn effects(outcome: &Outcome, leg_count: usize) -> Vec<Effect> {
    let mut effects = vec![Effect::default(); leg_count];
    for (index, Row { transfer, .. }) in outcome.rows.iter().enumerate() {
        let effect = &mut effects[leg_position(transfer)];
        let metadata = outcome.row_metadata.iter().find(|(at, _)| *at as usize == index);
        if let Some(mark) = Renewal::of(metadata.map(|(_, stored)| stored)) {
            effect.renewal = Some(*transfer);
            (effect.added, effect.stated_total) = (mark.added.0, mark.total.0);
        } else if transfer.credit_account_id == PAYER {
            effect.refunded += transfer.amount.0;
        } else {
            effect.is_resolved = true;
            if transfer.flags.contains(TransferFlags::POST_PENDING_TRANSFER) {
                effect.posted += transfer.amount.0;
            }
        }
    }
    effects
}

impl OrderWorkload {
    /// The workload of an empty ledger.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
            has_accounts: false,
            is_funded: false,
            last_number: 0,
            orders: Vec::new(),
            requests: Vec::new(),
            outdated: Vec::new(),
            used_ids: HashMap::new(),
            records: Records::default(),
            counts: OrderCounts::default(),
        }
    }

    /// The next submission, or `None` if the rules have refused a request without one.
    pub fn next_submission(&mut self, now: TimestampNs) -> Result<Option<Submission>, String> {
        let body = if !self.has_accounts {
            let ids = [PAYER, FUNDER].into_iter().chain(SELLERS);
            CommandBody::CreateAccounts(without_metadata(ids.map(account).collect()))
        } else if !self.is_funded {
            CommandBody::CreateTransfers(without_metadata(vec![payment(
                TransferId(1),
                FUNDER,
                PAYER,
                FUNDS,
            )]))
        } else if self.orders.is_empty() || self.one_in(12) {
            CommandBody::CreateTransfers(without_metadata(self.draw_holds()))
        } else {
            let request = self.draw_request();
            return self.attempt(request, now);
        };
        Ok(Some(Submission {
            body,
            is_refund: false,
            unused_ids: Vec::new(),
            attempt: None,
        }))
    }

    fn attempt(&mut self, index: usize, now: TimestampNs) -> Result<Option<Submission>, String> {
        let request = &self.requests[index];
        let attempt = Attempt {
            request: index,
            planned_at: now,
            version: self.orders[request.order].version,
            is_repeat: request.booked.is_some(),
        };
        let submission = self.plan(attempt);
        if submission.is_none() {
            self.check_unbooked(attempt, now, false)?;
        }
        Ok(submission)
    }

    fn one_in(&mut self, odds: u32) -> bool {
        self.random.random_range(0..odds) == 0
    }

    fn draw_timeout(&mut self) -> u32 {
        [0, 3, 30, 1_000][self.random.random_range(0..4_usize)]
    }

    fn draw_holds(&mut self) -> Vec<Transfer> {
        self.last_number += 1;
        let (leg_count, timeout) = (self.random.random_range(1..=SELLERS.len()), self.draw_timeout());
        let mut holds = Vec::new();
        for (index, seller) in SELLERS.into_iter().enumerate().take(leg_count) {
            let amount = self.random.random_range(1..=100_u128);
            let mut hold = payment(transfer_id(self.last_number, index), PAYER, seller, amount);
            hold.flags = TransferFlags::PENDING;
            hold.flags.set(TransferFlags::LINKED, index + 1 < leg_count);
            // Its renewals and its expiry inherit this, and so name the order.
            (hold.user_data_128, hold.timeout) = (self.last_number, timeout);
            holds.push(hold);
        }
        holds
    }

    /// Mostly a small part of what remains, and sometimes all of it or a little more.
    fn draw_amount(&mut self, remaining: u128) -> u128 {
        match self.random.random_range(0..10_u32) {
            0 => remaining,
            1 => remaining + 1,
            2 => 1,
            _ => self.random.random_range(1..=remaining / 3 + 1),
        }
    }

    fn draw_parts(&mut self, remaining: &[u128]) -> Amounts {
        if self.one_in(2) {
            return Amounts::Total(self.draw_amount(remaining.iter().sum()));
        }
        let listed = remaining
            .iter()
            .map(|it| (!self.one_in(3)).then(|| self.draw_amount(*it)));
        Amounts::BySeller(listed.collect())
    }

    fn draw_operation(&mut self, order: usize) -> Operation {
        let model = &self.orders[order].model;
        let (held, refundable) = (model.held(), model.refundable());
        match self.random.random_range(0..32_u32) {
            0 => Operation::Void,
            1 => Operation::Capture {
                amounts: Amounts::All,
                is_final: self.one_in(2),
            },
            2..16 => Operation::Capture {
                amounts: self.draw_parts(&held),
                is_final: self.one_in(8),
            },
            16..20 => Operation::Adjust {
                added: Some(self.draw_parts(&held)),
                timeout: self.one_in(3).then(|| self.draw_timeout()),
            },
            20 => Operation::Adjust {
                added: None,
                timeout: Some(self.draw_timeout()),
            },
            // Its refusal uses up an id.
            21 => Operation::Adjust {
                added: Some(Amounts::Total(2 * FUNDS)),
                timeout: None,
            },
            22..24 => Operation::Refund(Amounts::All),
            _ => Operation::Refund(self.draw_parts(&refundable)),
        }
    }

    /// A position among the last few of `count`.
    fn draw_recent(&mut self, count: usize, few: usize) -> usize {
        self.random.random_range(count.saturating_sub(few)..count)
    }

    fn draw_request(&mut self) -> usize {
        if let Some(request) = self.outdated.pop() {
            return request;
        }
        if !self.requests.is_empty() && self.one_in(4) {
            let few = if self.one_in(2) { 1 } else { 12 };
            return self.draw_recent(self.requests.len(), few);
        }
        let order = self.draw_recent(self.orders.len(), 2);
        let operation = self.draw_operation(order);
        self.last_number += 1;
        self.requests.push(Request {
            number: self.last_number,
            order,
            operation,
            booked: None,
        });
        self.requests.len() - 1
    }

    /// Checks the outcome of a command. It must see every outcome, in order. An expiry has no submission.
    pub fn observe(&mut self, submission: Option<&Submission>, outcome: &Outcome) -> Result<(), String> {
        self.has_accounts |= !outcome.new_accounts.is_empty();
        let mut applied = Vec::new();
        for row in &outcome.rows {
            match row.kind {
                RowKind::Applied => {
                    self.used_ids
                        .insert(row.transfer.id, IdUsage::Stored(row.transfer));
                    applied.push(row.transfer);
                }
                RowKind::Burnt => {
                    self.used_ids
                        .insert(row.transfer.id, IdUsage::Failed(row.reason()));
                }
                RowKind::Expired => self.observe_expiry(row)?,
            }
        }
        match submission.and_then(|it| Some((it, it.attempt?))) {
            Some((submission, attempt)) if applied.is_empty() => {
                let is_recognized = self.requests[attempt.request].booked.as_ref() == Some(&submission.body)
                    && outcome.transfers[0].result == CreateTransferResult::Exists;
                self.check_unbooked(attempt, outcome.timestamp, is_recognized)
            }
            Some((submission, attempt)) => self.observe_booking(submission, attempt, outcome),
            None if applied.is_empty() => Ok(()),
            None if applied[0].debit_account_id == FUNDER => {
                self.is_funded = true;
                Ok(())
            }
            None => {
                self.orders.push(Order {
                    model: ModelOrder::new(&applied),
                    first_holds: applied,
                    hold_rows: Vec::new(),
                    version: 0,
                });
                Ok(())
            }
        }
    }

    /// Checks a submission that its [`Submission::unused_ids`] or the refund cap has kept from the ledger.
    pub fn observe_rejection(&mut self, submission: &Submission, now: TimestampNs) -> Result<(), String> {
        let attempt = submission
            .attempt
            .ok_or("a request without conditions was rejected")?;
        self.check_unbooked(attempt, now, false)
    }

    fn observe_expiry(&mut self, row: &Row) -> Result<(), String> {
        let expiry = &row.transfer;
        let mut orders = self.orders.iter_mut();
        let order = orders
            .find(|it| it.first_holds[0].user_data_128 == expiry.user_data_128)
            .ok_or("a hold of no order has expired")?;
        order.hold_rows.push(*row);
        order.version += 1;
        self.counts.expiries += 1;
        order.model.legs[leg_position(expiry)].expire(expiry.amount.0, expiry.timestamp)
    }

    fn observe_booking(
        &mut self,
        submission: &Submission,
        attempt: Attempt,
        outcome: &Outcome,
    ) -> Result<(), String> {
        let request = &mut self.requests[attempt.request];
        let order = &mut self.orders[request.order];
        let (operation, before) = (&request.operation, order.model.clone());
        let effects = effects(outcome, before.legs.len());
        let is_current = order.version == attempt.version;
        require(request.booked.is_none(), "a retry was booked")
            .and_then(|()| {
                order
                    .model
                    .book(operation, &effects, attempt.planned_at, is_current)
            })
            .map_err(|problem| format!("{problem}: {operation:?} of {before:?} had {effects:?}"))?;
        match operation {
            Operation::Capture { .. } => self.counts.captures += 1,
            Operation::Void => self.counts.voids += 1,
            Operation::Adjust { .. } => self.counts.adjustments += 1,
            Operation::Refund(_) => self.counts.refunds += 1,
        }
        match submission.is_refund {
            true => self.records.record_refunds(outcome),
            false => order.hold_rows.extend_from_slice(&outcome.rows),
        }
        order.version += 1;
        request.booked = Some(submission.body.clone());
        Ok(())
    }

    /// Checks an attempt that has booked nothing. `is_recognized` says that the ledger has found its very transfers.
    fn check_unbooked(
        &mut self,
        attempt: Attempt,
        at: TimestampNs,
        is_recognized: bool,
    ) -> Result<(), String> {
        let Request { order, operation, .. } = &self.requests[attempt.request];
        let Order { model, version, .. } = &self.orders[*order];
        let checked = if attempt.is_repeat {
            self.counts.repeats += 1;
            require(is_recognized, "a repeat was not recognized")
        } else if *version != attempt.version {
            self.counts.lost_races += 1;
            self.outdated.push(attempt.request);
            Ok(())
        } else {
            self.counts.refusals += 1;
            require(!model.must_book(operation, at), "a valid request was refused")
        };
        checked.map_err(|problem| format!("{problem}: {operation:?} of {model:?}"))
    }

    /// Checks that the totals of the payer and the sellers are the sums of the model's orders.
    pub fn check_balances(&self, balances_of: impl Fn(AccountId) -> Balances) -> Result<(), String> {
        if !self.is_funded {
            return Ok(());
        }
        let mut payer = Balances {
            credits_posted: Amount(FUNDS),
            ..Balances::default()
        };
        let mut sellers = [Balances::default(); SELLERS.len()];
        for order in &self.orders {
            for (leg, seller) in order.model.legs.iter().zip(&mut sellers) {
                payer.debits_pending.0 += leg.held;
                seller.credits_pending.0 += leg.held;
                payer.debits_posted.0 += leg.captured;
                seller.credits_posted.0 += leg.captured;
                payer.credits_posted.0 += leg.refunded;
                seller.debits_posted.0 += leg.refunded;
            }
        }
        for (id, expected) in SELLERS.into_iter().zip(sellers).chain([(PAYER, payer)]) {
            let found = balances_of(id);
            if found != expected {
                return Err(format!(
                    "account {id} has {found:?}, but its orders add up to {expected:?}"
                ));
            }
        }
        Ok(())
    }
}
