//! Run one at a time, requests must get the reference model's results, apart from timestamps and
//! `not_across_shards`. The next request starts as soon as the client has its response.

use crate::simulation::controls::LIMITED_LEDGER;
use crate::simulation::fixtures::id_on;
use crate::simulation::node::Entry;
use crate::simulation::world::World;
use crate::simulation::{Checked, MILLISECOND_NS, ensure, expect_seed, seeds};
use controls_state::compliance::{Caps, ComplianceAction, ComplianceSetting, LimitSubject};
use controls_state::{Action, Setting};
use ledger::{
    Account, AccountFlags, AccountId, ActorId, CommandBody, CreateTransferResult as Code, EventMetadata,
    Events, Outcome, Row, TimestampNs, Transfer, TransferFlags as Flags, TransferId, TransferReply,
};
use ledger_model::{Generator, GeneratorConfig, Model};
use shards::{AMOUNT_MAX, Answer, Chain, Refusal, account_chains, home_of_accounts, transfer_chains};
use std::collections::{BTreeMap, BTreeSet};

const COMMANDS: usize = 120;

/// The model keeps the generator's small ids. The shards get the same ids with a prefix.
struct History {
    world: World,
    model: Model,
    generator: Generator,
    /// The shard of each transfer id, chosen at its first use.
    homes: BTreeMap<TransferId, usize>,
}

fn is_valid(id: u128) -> bool {
    id != 0 && id != u128::MAX
}

fn resolves(event: &Transfer) -> bool {
    event
        .flags
        .intersects(Flags::POST_PENDING_TRANSFER | Flags::VOID_PENDING_TRANSFER)
}

/// Makes each chain a request of its own.
fn requests<'a, E: Clone + 'a>(
    chains: impl Iterator<Item = &'a [E]>,
    metadata: &[EventMetadata],
) -> Vec<Events<E>> {
    let mut start = 0;
    let request = |chain: &[E]| {
        let range = start..start + chain.len() as u32;
        start = range.end;
        let own = metadata.iter().filter(|it| range.contains(&it.index));
        let rebase = |it: &EventMetadata| EventMetadata {
            index: it.index - range.start,
            sealed: it.sealed.clone(),
        };
        Events {
            events: chain.to_vec(),
            metadata: own.map(rebase).collect(),
        }
    };
    chains.map(request).collect()
}

impl History {
    fn new(seed: u64) -> Checked<Self> {
        let config = GeneratorConfig {
            events_max: 6,
            ..GeneratorConfig::default()
        };
        let mut history = Self {
            world: World::empty(2 + seed as usize % 3, None)?,
            model: Model {
                supports_scheduling: true,
                keeps_acceptance_order: true,
                ..Model::default()
            },
            generator: Generator::new(seed, config),
            homes: BTreeMap::new(),
        };
        for account in [1, 2] {
            let caps = Caps {
                daily_amount: Some(150),
                ..Caps::default()
            };
            let limit = ComplianceSetting::Limit {
                calendar: None,
                ledger: LIMITED_LEDGER.0,
                subject: LimitSubject::Account(account),
                caps: Some(caps),
            };
            history
                .model
                .controls
                .apply(&Action::Set(Setting::Compliance(limit)));
            let id = history.account(AccountId(account));
            history.local(history.world.owner(id.0), Entry::Cap(id, 150))?;
        }
        Ok(history)
    }

    fn shard_of_account(&self, id: AccountId) -> usize {
        (id.0 % self.world.nodes.len() as u128) as usize
    }

    fn account(&self, id: AccountId) -> AccountId {
        match is_valid(id.0) {
            true => AccountId(id_on(self.shard_of_account(id), id.0)),
            false => id,
        }
    }

    fn transfer_id(&mut self, id: TransferId, default_home: usize) -> TransferId {
        match is_valid(id.0) {
            true => TransferId(id_on(*self.homes.entry(id).or_insert(default_home), id.0)),
            false => id,
        }
    }

    fn local(&mut self, shard: usize, entry: Entry) -> Checked<Outcome> {
        let result = self.world.append(shard, entry)?;
        Ok(result
            .map_err(|refusal| format!("a serial command was refused: {refusal}"))?
            .outcome)
    }

    fn on_model(&mut self, body: CommandBody) -> Outcome {
        let actor = ActorId(0);
        self.model
            .apply(TimestampNs(self.world.time_ns), &ledger::Command { actor, body })
    }

    fn step(&mut self) -> Checked {
        // No multiple of this step is near a timeout, so the shards' different nanoseconds never decide an expiry.
        self.world.time_ns += 373 * MILLISECOND_NS;
        self.run_timers()?;
        self.change_freeze()?;
        match self.generator.next_command(&self.model).1.body {
            CommandBody::CreateAccounts(mut request) => {
                // An import is checked against the timestamps of one shard, which the model cannot know.
                for account in request
                    .events
                    .iter_mut()
                    .filter(|it| it.flags.contains(AccountFlags::IMPORTED))
                {
                    (account.flags, account.timestamp) =
                        (account.flags - AccountFlags::IMPORTED, TimestampNs(0));
                }
                for request in requests(account_chains(&request.events), &request.metadata) {
                    self.create_accounts(request)?;
                }
            }
            CommandBody::CreateTransfers(mut request) => {
                for event in request
                    .events
                    .iter_mut()
                    .filter(|it| it.flags.contains(Flags::IMPORTED))
                {
                    (event.flags, event.timestamp) = (event.flags - Flags::IMPORTED, TimestampNs(0));
                }
                for request in requests(transfer_chains(&request.events), &request.metadata) {
                    self.create_transfers(request)?;
                    self.compare_accounts()?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn run_timers(&mut self) -> Checked {
        let now = TimestampNs(self.world.time_ns);
        self.on_model(CommandBody::ExpirePending { limit: 1_000 });
        for shard in 0..self.world.nodes.len() {
            self.world.run_timers(shard)?;
        }
        self.world.settle()?;
        let due = self.model.due_transfers(now, 1_000);
        if !due.events.is_empty() {
            self.on_model(CommandBody::ApplyScheduled(due));
        }
        for shard in 0..self.world.nodes.len() {
            let due = self.world.nodes[shard].ledger.due_transfers(now, 1_000);
            if !due.events.is_empty() {
                self.local(shard, Entry::Local(CommandBody::ApplyScheduled(due)))?;
            }
        }
        self.compare_accounts()
    }

    fn change_freeze(&mut self) -> Checked {
        let (account, reason) = (u128::from(self.generator.random_below(3) + 1), String::new());
        let is_frozen = self.generator.random_below(8) == 0;
        self.model.controls.apply(&match is_frozen {
            true => Action::Compliance(ComplianceAction::Freeze {
                account,
                reason,
                is_added: false,
            }),
            false => Action::Set(Setting::Compliance(ComplianceSetting::Unfreeze {
                account,
                reason,
            })),
        });
        let id = self.account(AccountId(account));
        self.local(self.world.owner(id.0), Entry::Freeze(id, is_frozen))
            .map(drop)
    }

    fn create_accounts(&mut self, request: Events<Account>) -> Checked {
        let mut placed = request.clone();
        for account in &mut placed.events {
            account.id = self.account(account.id);
        }
        let Ok(home) = home_of_accounts(self.world.nodes[0].shards.placement(), &placed.events) else {
            return Ok(());
        };
        let actual = self.local(home.0 as usize, Entry::Local(CommandBody::CreateAccounts(placed)))?;
        let expected = self.on_model(CommandBody::CreateAccounts(request));
        let results = |outcome: &Outcome| -> Vec<_> { outcome.accounts.iter().map(|it| it.result).collect() };
        ensure!(
            results(&actual) == results(&expected),
            "the results of new accounts differ"
        );
        Ok(())
    }

    /// Places the new ids of a chain as a client would: beside an id that it refers to, or else anywhere.
    fn place(&mut self, request: &Events<Transfer>) -> Events<Transfer> {
        let mut ids = request
            .events
            .iter()
            .flat_map(|event| [event.pending_id, event.id]);
        let known = ids.find_map(|id| self.homes.get(&id).copied());
        let home = known.unwrap_or(match self.generator.random_below(3) {
            0 => self.generator.random_below(self.world.nodes.len() as u64) as usize,
            _ => self.shard_of_account(request.events[0].debit_account_id),
        });
        let mut placed = request.clone();
        for event in &mut placed.events {
            event.id = self.transfer_id(event.id, home);
            event.pending_id = self.transfer_id(event.pending_id, home);
            event.debit_account_id = self.account(event.debit_account_id);
            event.credit_account_id = self.account(event.credit_account_id);
        }
        placed
    }

    /// Whether the documentation allows `not_across_shards` for the chain.
    fn may_be_refused(&self, events: &[Transfer]) -> bool {
        let holds = events.iter().filter(|it| resolves(it)).map(|it| it.pending_id);
        let ids = events.iter().map(|it| it.id).chain(holds.clone());
        let homes: BTreeSet<_> = ids.filter_map(|id| self.homes.get(&id).copied()).collect();
        let stored = holds.filter_map(|id| self.model.transfers.get(&id).map(|it| &it.transfer));
        let accounts = events
            .iter()
            .chain(stored)
            .flat_map(|it| [it.debit_account_id, it.credit_account_id]);
        let mut shards = accounts
            .filter(|id| is_valid(id.0))
            .map(|id| self.shard_of_account(id));
        let local_only = Flags::BALANCING_DEBIT
            | Flags::BALANCING_CREDIT
            | Flags::CLOSING_DEBIT
            | Flags::CLOSING_CREDIT
            | Flags::SCHEDULED;
        let is_local_only =
            |it: &Transfer| it.flags.intersects(local_only) || !resolves(it) && it.amount > AMOUNT_MAX;
        let home = homes.first().copied().unwrap_or(0);
        homes.len() > 1 || shards.any(|shard| shard != home) && events.iter().any(is_local_only)
    }

    fn create_transfers(&mut self, request: Events<Transfer>) -> Checked {
        let chain = Chain {
            origin: None,
            actor: ActorId(0),
            is_refund: false,
            events: self.place(&request),
            conditions: Default::default(),
        };
        let time_ns = self.world.time_ns;
        let (replies, refused_by) = match self.world.call(chain)? {
            Ok(Answer::Decided { replies, refused_by }) => (replies, refused_by),
            Err(Refusal::NotAcrossShards) if self.may_be_refused(&request.events) => return Ok(()),
            other => return Err(format!("{request:?} got {other:?}")),
        };
        ensure!(
            self.world.time_ns == time_ns,
            "a serial request had to be repeated: {request:?}"
        );
        let expected = self.on_model(CommandBody::CreateTransfers(request.clone()));
        let comparable = |replies: &[TransferReply]| -> Vec<_> {
            let totals = |it: &TransferReply| (it.result != Code::Exists).then_some((it.debit, it.credit));
            replies
                .iter()
                .map(|it| (it.result, it.reason, totals(it)))
                .collect()
        };
        ensure!(
            comparable(&replies) == comparable(&expected.transfers)
                && refused_by == expected.rows.iter().find_map(Row::refused_by),
            "{request:?}\ngot {replies:?}\nbut the model says {:?}",
            expected.transfers
        );
        Ok(())
    }

    fn compare_accounts(&self) -> Checked {
        for id in self.model.accounts.keys() {
            let ledger = &self.world.nodes[self.shard_of_account(*id)].ledger;
            let actual = ledger
                .account(self.account(*id))
                .map(|(_, it)| (it.flags, it.balances));
            let expected = self.model.account(*id).map(|it| (it.flags, it.balances));
            ensure!(
                actual == expected,
                "account {id} is {actual:?}, but the model says {expected:?}"
            );
        }
        Ok(())
    }
}

fn run(seed: u64) -> Checked<World> {
    let mut history = History::new(seed)?;
    for _ in 0..COMMANDS {
        history.step()?;
    }
    history.world.settle()?;
    history.world.check_settled()?;
    Ok(history.world)
}

#[test]
fn serial_histories_match_the_reference_model() {
    let mut totals = BTreeMap::<String, u64>::new();
    for seed in seeds(100) {
        for (event, count) in expect_seed(seed, run(seed)).statistics {
            *totals.entry(event).or_default() += count;
        }
    }
    println!("{totals:#?}");
}
