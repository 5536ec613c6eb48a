//! The rules for captures, adjustments and refunds agree with the model of an order, on the real ledger.

use ledger::{ActorId, Command, CommandBody, Ledger, NoArchive, Outcome, TimestampNs};
use ledger_model::{OrderCounts, OrderWorkload, Submission};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const SECOND_NS: u64 = 1_000_000_000;

struct Bank {
    ledger: Ledger,
    workload: OrderWorkload,
    now: TimestampNs,
}

impl Bank {
    fn apply(&mut self, body: CommandBody, submission: Option<&Submission>) -> Result<(), String> {
        let (command, mut outcome) = (
            Command {
                actor: ActorId(0),
                body,
            },
            Outcome::default(),
        );
        self.ledger
            .apply(&NoArchive, self.now, &command, &mut outcome)
            .unwrap();
        self.workload.observe(submission, &outcome)?;
        self.workload
            .check_balances(|id| self.ledger.account(id).unwrap().1.balances)
    }

    /// Checks what the sequencer checks before it applies a request.
    fn submit(&mut self, submission: &Submission) -> Result<(), String> {
        let mut premises = submission.unused_ids.iter();
        let mut is_rejected = premises.any(|id| self.ledger.is_used(&NoArchive, *id).unwrap());
        if submission.is_refund
            && let CommandBody::CreateTransfers(refunds) = &submission.body
        {
            let refusal = self
                .workload
                .records
                .check_refunds(&self.ledger, &NoArchive, &refunds.events);
            is_rejected |= refusal.unwrap().is_some();
        }
        match is_rejected {
            true => self.workload.observe_rejection(submission, self.now),
            false => self.apply(submission.body.clone(), Some(submission)),
        }
    }
}

fn run(seed: u64) -> Result<OrderCounts, String> {
    let mut random = StdRng::seed_from_u64(!seed);
    let mut bank = Bank {
        ledger: Ledger::new(),
        workload: OrderWorkload::new(seed),
        now: TimestampNs(SECOND_NS),
    };
    bank.ledger.follow_rules(ledger::RULES_VERSION);
    for _ in 0..150 {
        // These are planned from one state, and applied in any order.
        let mut racing = Vec::new();
        for _ in 0..random.random_range(1..=3_u32) {
            racing.extend(bank.workload.next_submission(bank.now)?);
        }
        while !racing.is_empty() {
            bank.now.0 += random.random_range(0..SECOND_NS / 2);
            // The legs of an order expire one at a time, and a request can come between them.
            if random.random_range(0..3_u32) == 0 {
                bank.apply(CommandBody::ExpirePending { limit: 1 }, None)?;
            }
            let position = random.random_range(0..racing.len());
            bank.submit(&racing.swap_remove(position))?;
        }
    }
    let violations = bank.ledger.check_invariants();
    assert!(violations.is_empty(), "seed {seed}: {violations:?}");
    Ok(bank.workload.counts)
}

#[test]
fn racing_and_repeated_requests_do_what_the_model_allows() {
    let runs = (0..100).map(|seed| run(seed).unwrap_or_else(|problem| panic!("seed {seed}: {problem}")));
    let runs = Vec::from_iter(runs);
    let is_complete = |it: &OrderCounts| {
        let booked = [it.captures, it.voids, it.adjustments, it.refunds, it.expiries];
        !booked.contains(&0) && ![it.repeats, it.lost_races, it.refusals].contains(&0)
    };
    assert!(
        runs.iter().any(is_complete),
        "no run has had every kind of event: {runs:?}"
    );
}
