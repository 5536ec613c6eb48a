//! What counts against a limit, and what is given back.

use crate::rules::encoded_snapshot;
use controls_state::compliance::{Caps, ComplianceSetting, Counters, LimitSubject, Sides, Usage};
use controls_state::{Action, Setting};
use ledger::{
    Account, AccountFlags, AccountNumber, ActorId, Candidate, CommandBody, CreateTransferResult, Outcome,
    RULES_VERSION, Stage, TimestampNs, Transfer, TransferFlags as Flags, TransferId,
};
use ledger_model::MemoryArchive;
use state::{Command, State};

const DAY_NS: u64 = 86_400_000_000_000;

struct Bank {
    state: State,
    archive: MemoryArchive,
    day: u64,
}

use fixtures::events;

fn transfer(id: u128, amount: u128, flags: Flags) -> Transfer {
    Transfer {
        flags,
        ..fixtures::transfer(id, amount)
    }
}

fn pay(id: u128, amount: u128) -> Transfer {
    transfer(id, amount, Flags::empty())
}

fn void(id: u128, hold: u128) -> Transfer {
    Transfer {
        pending_id: TransferId(hold),
        ..transfer(id, 0, Flags::VOID_PENDING_TRANSFER)
    }
}

fn imported(id: u64, day: u64) -> Transfer {
    Transfer {
        timestamp: TimestampNs(day * DAY_NS + id),
        ..transfer(id.into(), 600, Flags::IMPORTED)
    }
}

impl Bank {
    /// Two accounts on day 100, and a daily limit of three payments and 1,000.
    fn new(subject: LimitSubject) -> Self {
        let mut bank = Self {
            state: State::with_hash_seed(1),
            archive: MemoryArchive::default(),
            day: 100,
        };
        bank.state.activate_rules(RULES_VERSION);
        let account = |id: u64| Account {
            flags: AccountFlags::IMPORTED,
            timestamp: TimestampNs(id),
            ..fixtures::account(id.into())
        };
        let body = CommandBody::CreateAccounts(events(vec![account(1), account(2)]));
        bank.apply(
            &ledger::Command {
                actor: ActorId(1),
                body,
            }
            .into(),
        );
        let caps = Some(Caps {
            daily_count: Some(3),
            daily_amount: Some(1_000),
            ..Caps::default()
        });
        let limit = ComplianceSetting::Limit {
            ledger: 1,
            subject,
            caps,
            calendar: None,
        };
        let action = Action::Set(Setting::Compliance(limit));
        bank.apply(&Command::Controls(controls_state::Command::new(0, action)));
        bank
    }

    /// The state passes through a snapshot after every command.
    fn apply(&mut self, command: &Command) -> Outcome {
        let (now, mut outcome) = (TimestampNs(self.day * DAY_NS), Outcome::default());
        self.state
            .apply(&self.archive, now, command, &mut outcome)
            .unwrap();
        self.archive.append(&outcome);
        self.state = State::restore_with_hash_seed(&encoded_snapshot(&mut self.state), 1).unwrap();
        outcome
    }

    /// Returns whether each transfer was booked.
    fn send(&mut self, actor: ActorId, transfers: &[Transfer]) -> Vec<bool> {
        let body = CommandBody::CreateTransfers(events(transfers.to_vec()));
        let outcome = self.apply(&ledger::Command { actor, body }.into());
        outcome
            .transfers
            .iter()
            .map(|it| it.result == CreateTransferResult::Created)
            .collect()
    }
}

#[test]
fn a_void_gives_back_only_to_the_user_and_the_day_that_were_charged() {
    let (mut bank, holder, other) = (Bank::new(LimitSubject::EveryUser), ActorId(1), ActorId(2));
    let hold = |id| transfer(id, 900, Flags::PENDING);
    assert_eq!(bank.send(holder, &[hold(1)]), [true]);
    assert_eq!(
        bank.send(other, &[pay(2, 900), void(3, 1), pay(4, 900)]),
        [true, true, false]
    );
    assert_eq!(bank.send(holder, &[hold(5), void(6, 5), hold(7)]), [true; 3]);
    bank.day += 1;
    assert_eq!(
        bank.send(holder, &[pay(8, 900), void(9, 7), pay(10, 900)]),
        [true, true, false]
    );
}

#[test]
fn history_counts_by_its_own_time_until_the_ledger_is_live() {
    let (mut bank, sender) = (Bank::new(LimitSubject::EveryAccount), ActorId(1));
    assert_eq!(
        bank.send(sender, &[imported(1, 10), imported(2, 11), imported(3, 11)]),
        [true, true, false]
    );
    assert_eq!(bank.send(sender, &[pay(4, 1_000)]), [true]);
    bank.day = 110;
    assert_eq!(
        bank.send(sender, &[imported(5, 101), imported(6, 102)]),
        [true, false]
    );
}

#[test]
fn a_prepared_chain_counts_once_and_its_abort_gives_back_exactly_that() {
    let mut bank = Bank::new(LimitSubject::EveryAccount);
    bank.send(ActorId(1), &[pay(1, 100)]);
    let (compliance, now) = (bank.state.controls().compliance(), bank.state.last_timestamp());
    let (debit, credit) = (AccountNumber(0), AccountNumber(1));
    let restore = |usage: &Usage| {
        Usage::new(
            Counters::decode(&usage.counters().encode(), 2).unwrap(),
            RULES_VERSION,
        )
    };
    let mut usage = restore(bank.state.usage());
    let legs = [transfer(2, 200, Flags::LINKED), pay(3, 300)];
    for transfer in &legs {
        let candidate = Candidate {
            stage: Stage::Immediate,
            transfer,
            debit,
            credit,
            now,
        };
        let sides = Sides {
            debit: true,
            credit: false,
            sender: false,
        };
        usage
            .admit(compliance, ActorId(1), candidate, None, sides)
            .unwrap();
    }
    usage.commit();
    let mut usage = restore(&usage);
    let counter = usage.counters().account(debit);
    assert_eq!((counter.daily_count, counter.daily_amount), (2, 600));
    for transfer in &legs {
        usage.release(compliance, transfer, debit, now);
    }
    assert_eq!(usage.counters().encode(), bank.state.usage().counters().encode());
}
