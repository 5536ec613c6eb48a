//! Turns the tails of lost history into the commands that carry its restrictions over, and journals them.

use super::carriers::{Comparison, recovery_command};
use super::governance::apply_what_is_valid;
use super::resume_time::resume_time;
use super::revocations::{RevocationOptions, revocations};
use super::{Governance, Tail, outdated};
use crate::restore_target::random_writer_id;
use access_state::ChangeResult;
use anyhow::{Result, anyhow, bail};
use controls_state::compliance::Stamp;
use controls_state::privacy::{ErasureStage, LegalHold, PrivacyAction, PrivacySetting};
use controls_state::recovery::{
    Gap, GapCause, LEGAL_HOLD_PREFIX, PrivacyChange, RecoveryAction, Restriction, Stop,
};
use controls_state::{Action, Exception};
use journal::{Command, Draft, Entry, Journal, Results, WriterId};
use ledger::TimestampNs;
use node::MetadataCipher;
use std::collections::{BTreeMap, BTreeSet};
use storage::KeyRing;

/// The hold that stands in for those in blocks that could not be read.
const GAP_HOLD: &str = "incomplete_restore";
/// The most waiting transfers in one command. It bounds the size of a message between shards.
const IDS_PER_COMMAND: usize = 50_000;

/// The restrictions that an operator leaves out.
#[derive(Debug, clap::Args)]
pub struct LeaveOutArgs {
    /// Do not carry over this restriction of the lost history, such as `freeze:42`. It opens a case. Give it once for each.
    #[arg(long, value_name = "NAME")]
    pub leave_out: Vec<String>,
}

/// What was lost, and what the operator wants done about it.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Loss {
    pub cause: GapCause,
    /// The ledger's own timeline of shard 0 comes first.
    pub tails: Vec<Tail>,
    pub leave_out: Vec<String>,
    /// Whether a replay list is written, for which holds and scheduled transfers then wait.
    pub has_list: bool,
}

/// The commands that carry a loss over, and their description.
pub struct Plan {
    /// The writer id of the term on every shard, which is also the gap's id.
    writer: WriterId,
    /// The state after `commands`. Its time is later than every lost entry that is not in the future.
    pub(super) state: Governance,
    pub(super) commands: Vec<Command>,
    pub(super) stops: BTreeMap<u128, Stop>,
    leave_out: BTreeSet<String>,
    /// See [`Gap::fingerprints`].
    fingerprints: BTreeSet<String>,
    pub left_out: BTreeSet<String>,
    /// The names of the restrictions that stay in force.
    pub kept: BTreeSet<String>,
    pub undone: BTreeSet<String>,
    pub warnings: Vec<String>,
    /// The number of holds and scheduled transfers that wait for the replay.
    pub waiting: usize,
    /// The number of access changes that carry revocations over.
    pub access_changes: usize,
}

impl Loss {
    /// The state at the last surviving entry.
    pub fn surviving(&self) -> Governance {
        self.tails.first().map(|it| it.before.clone()).unwrap_or_default()
    }

    /// Plans the carry-over into `current`. It fails if the operator leaves out a restriction that does not exist.
    pub fn plan(&self, current: Governance, keys: &KeyRing) -> Result<Plan> {
        let after = self.tails.first().map_or(current.time, |it| it.before.time).0;
        let last_lost = self.tails.iter().map(|it| it.after.time.0).fold(after, u64::max);
        // A salvage resumes shard 0's changes at this time, which an added shard's archive may have passed.
        let counted = self
            .tails
            .iter()
            .filter(|it| it.shard == 0 || self.cause != GapCause::ForcedFailover);
        let known_until = counted.map(|it| it.after.time.0).fold(after, u64::max);
        // A forced failover has carried over what the archive held, and people may have lifted some of it since.
        let earlier = current
            .controls
            .recovery()
            .gaps()
            .filter(|(at, gap)| **at > after && gap.after <= after);
        let earlier: Vec<&Gap> = earlier.map(|(_, gap)| gap).collect();
        let fingerprints = earlier.iter().flat_map(|gap| gap.fingerprints.clone()).collect();
        let covered_until = earlier.iter().map(|gap| gap.known_until).fold(after, u64::max);
        let (time, clock_warning) = resume_time(self.cause, current.time, TimestampNs(last_lost));
        let mut plan = Plan {
            writer: random_writer_id()?,
            state: Governance { time, ..current },
            commands: Vec::new(),
            stops: BTreeMap::new(),
            fingerprints,
            leave_out: self.leave_out.iter().cloned().collect(),
            left_out: BTreeSet::new(),
            kept: BTreeSet::new(),
            undone: BTreeSet::new(),
            warnings: Vec::from_iter(clock_warning),
            waiting: 0,
            access_changes: 0,
        };
        plan.carry_schedule(self);
        if known_until > covered_until {
            plan.carry_controls(self, &MetadataCipher::new(keys.clone(), None))?;
        }
        plan.carry_privacy(self, covered_until);
        plan.carry_access(self, covered_until)?;
        // The command that writes the replay list repeats the names of the restore, whose timeline has left them out already.
        let gaps = self.tails.iter().flat_map(|it| &it.gaps);
        let settled: BTreeSet<&String> = gaps.flat_map(|(gap, _)| &gap.left_out).collect();
        let mut unmatched = plan.leave_out.difference(&plan.left_out);
        if let Some(name) = unmatched.find(|name| !settled.contains(name)) {
            let names: Vec<&str> = plan.kept.iter().take(20).map(String::as_str).collect();
            bail!(
                "--leave-out: {name:?} is no restriction of the lost history that can be left out; the first are {names:?}"
            );
        }
        let last = |number: fn(&controls_state::Controls) -> u64| {
            self.tails
                .iter()
                .map(|it| number(&it.after.controls))
                .max()
                .unwrap_or(0)
        };
        plan.push_action(RecoveryAction::RecordGap(Box::new(Gap {
            id: plan.writer.0,
            cause: self.cause,
            after,
            known_until,
            timelines: self
                .tails
                .iter()
                .flat_map(Tail::lost_timelines)
                .cloned()
                .collect(),
            left_out: plan.left_out.clone(),
            fingerprints: if self.cause == GapCause::ForcedFailover {
                plan.fingerprints.clone()
            } else {
                BTreeSet::new()
            },
            last_proposal: last(controls_state::Controls::last_proposal_id),
            last_case: last(controls_state::Controls::last_case_id),
        })));
        Ok(plan)
    }

    /// The changes of all tails after a time, in the order of time.
    fn merged<'a, T>(
        &'a self,
        after: u64,
        changes: impl Fn(&'a Tail) -> &'a BTreeMap<u64, T>,
    ) -> BTreeMap<&'a u64, &'a T> {
        self.tails
            .iter()
            .flat_map(|tail| changes(tail).range(after + 1..))
            .collect()
    }

    /// The restrictions of a tail that a later timeline has taken over or left out. That timeline has their final state.
    fn superseded(&self, tail: &Tail, cipher: &MetadataCipher) -> Result<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        for later in &self.tails {
            for (gap, state) in later.gaps.iter().filter(|(gap, _)| {
                gap.timelines.contains(&tail.timeline) && gap.known_until >= tail.after.time.0
            }) {
                let taken_over = Comparison {
                    current: &later.before,
                    tail: later,
                    after: state,
                    cipher,
                    has_continued: false,
                }
                .run()?;
                names.extend(
                    taken_over
                        .carried
                        .into_iter()
                        .map(|it| it.name)
                        .chain(gap.left_out.clone()),
                );
            }
        }
        Ok(names)
    }
}

impl Plan {
    /// Notes a restriction, and returns whether it is to be carried over.
    fn keeps(&mut self, name: String) -> bool {
        let is_kept = !self.leave_out.contains(&name);
        if is_kept {
            &mut self.kept
        } else {
            &mut self.left_out
        }
        .insert(name);
        is_kept
    }

    fn push(&mut self, command: Command) {
        self.state.time.0 += 1;
        self.state.apply(self.state.time, &command);
        self.commands.push(command);
    }

    fn push_action(&mut self, action: RecoveryAction) {
        self.push(Command::Controls(recovery_command(action)));
    }

    fn carry_schedule(&mut self, loss: &Loss) {
        let own = loss.tails.iter().filter(|it| it.is_own);
        let decided: BTreeSet<u128> = own.flat_map(|it| &it.decided).copied().collect();
        for tail in &loss.tails {
            // Where timelines disagree, the one that the ledger continues from is right.
            for stop in tail
                .stops
                .values()
                .filter(|it| tail.is_own || !decided.contains(&it.id))
            {
                if self.keeps(format!("scheduled:{}", stop.id)) {
                    self.stops.insert(stop.id, *stop);
                }
            }
        }
        for stopped in Vec::from_iter(self.stops.values().copied()).chunks(IDS_PER_COMMAND) {
            self.push_action(RecoveryAction::Suspend {
                timeline: loss.tails[0].timeline.clone(),
                waiting: Vec::new(),
                stopped: stopped.to_vec(),
            });
        }
        // This list takes over from an earlier one whose replay ended in the lost history.
        let inherited = loss.tails.iter().take(1).flat_map(|it| {
            it.before
                .controls
                .recovery()
                .waiting()
                .filter(|id| !it.after.controls.recovery().is_waiting(**id))
        });
        let waiting: Vec<u128> = (&decided | &inherited.copied().collect())
            .into_iter()
            .filter(|id| loss.has_list && !self.stops.contains_key(id))
            .collect();
        if let Some(own) = loss.tails.first() {
            // An earlier list may still be outstanding.
            let outstanding = own
                .after
                .controls
                .recovery()
                .waiting_by_timeline()
                .filter(|_| loss.cause != GapCause::Salvage);
            for (timeline, ids) in outstanding.chain([(&own.timeline, waiting)]) {
                for waiting in ids.chunks(IDS_PER_COMMAND) {
                    self.push_action(RecoveryAction::Suspend {
                        timeline: timeline.clone(),
                        waiting: waiting.to_vec(),
                        stopped: Vec::new(),
                    });
                }
            }
        }
        self.waiting = self.state.controls.recovery().waiting().len();
    }

    fn carry_controls(&mut self, loss: &Loss, cipher: &MetadataCipher) -> Result<()> {
        let mut tails: Vec<&Tail> = loss.tails.iter().filter(|it| it.shard == 0).collect();
        tails.sort_by_key(|it| it.after.time);
        for tail in tails {
            let has_continued = loss.cause == GapCause::Salvage;
            let outcome = Comparison {
                current: &self.state,
                tail,
                after: &tail.after,
                cipher,
                has_continued,
            }
            .run()?;
            let superseded = loss.superseded(tail, cipher)?;
            for carried in outcome
                .carried
                .into_iter()
                .filter(|it| !superseded.contains(&it.name))
            {
                let is_repeat = carried
                    .fingerprint()
                    .is_some_and(|it| !self.fingerprints.insert(it))
                    && has_continued;
                if !is_repeat && self.keeps(carried.name) {
                    self.push(carried.command);
                }
            }
            for (times, transfers) in &tail.rebookings {
                self.push(Command::Controls(controls_state::Command {
                    attachment: data_encoding::BASE64.decode(transfers.as_bytes())?.into(),
                    ..recovery_command(RecoveryAction::RecordRebooking(*times))
                }));
            }
            self.undone.extend(outcome.undone);
            self.undone
                .extend(tail.undone.iter().map(|(change, count)| match count {
                    1 => change.clone(),
                    _ => format!("{change} ({count} times)"),
                }));
        }
        Ok(())
    }

    fn carry_privacy(&mut self, loss: &Loss, after: u64) {
        let before = self.state.controls.privacy().clone();
        for change in loss.merged(after, |tail| &tail.privacy_changes).into_values() {
            match outdated::privacy_change(loss, self.state.controls.privacy(), change) {
                None => self.push_privacy_change(|_| change.clone()),
                Some(what) => self.undone.extend([what]),
            }
        }
        let latest = self.state.controls.privacy().clone();
        let released = before
            .holds()
            .filter(|(name, _)| latest.holds().all(|(it, _)| it != *name));
        // A salvage reaches a ledger in which people may have placed or released holds since.
        for (name, (_, hold)) in released.filter(|_| loss.cause != GapCause::Salvage) {
            if self.keeps(format!("{LEGAL_HOLD_PREFIX}{name}")) {
                let (name, hold) = (name.clone(), hold.clone());
                self.push_privacy_change(|stamp| {
                    PrivacyChange::Action(stamp, PrivacyAction::PlaceHold { name, hold })
                });
            }
        }
        for (name, _) in latest.holds().filter(|hold| before.holds().all(|it| it != *hold)) {
            if !self.keeps(format!("{LEGAL_HOLD_PREFIX}{name}")) {
                self.push_privacy_change(|stamp| {
                    PrivacyChange::Setting(stamp, PrivacySetting::ReleaseHold(name.clone()))
                });
            }
        }
        for (account, erasure) in latest.erasures().filter(|(id, _)| before.erasure(*id).is_none()) {
            let name = format!("erasure:{account}");
            if !matches!(erasure.stage, ErasureStage::Pending(_)) {
                self.kept.insert(name);
            } else if !self.keeps(name) {
                self.push_privacy_change(|stamp| {
                    PrivacyChange::Action(stamp, PrivacyAction::CancelErasure(vec![account]))
                });
            }
        }
        if let Some(damage) = loss.tails.iter().find_map(|it| it.damage.as_ref()) {
            self.warnings.push(format!("restrictions in unreadable blocks are lost, and credentials that were revoked there are valid again: {damage}"));
            if !latest.is_unused() {
                self.hold_everything();
            }
        }
        if latest.keys().is_some() && loss.cause != GapCause::Salvage {
            self.warnings
                .push("the ledger destroys no account key until `shanraq privacy adopt`".to_owned());
        }
    }

    fn hold_everything(&mut self) {
        let reason = "The restore could not read later blocks. Repeat later legal holds and pending erasures, then release \
                      this hold";
        self.warnings
            .push(format!("legal hold {GAP_HOLD} now covers everything. {reason}"));
        let hold = LegalHold {
            reason: reason.to_owned(),
            owner: None,
            accounts: BTreeSet::new(),
        };
        self.push_privacy_change(|stamp| {
            PrivacyChange::Action(
                stamp,
                PrivacyAction::PlaceHold {
                    name: GAP_HOLD.to_owned(),
                    hold,
                },
            )
        });
    }

    fn push_privacy_change(&mut self, change: impl FnOnce(Stamp) -> PrivacyChange) {
        let change = change(Stamp {
            by: 0,
            at: self.state.time.0,
        });
        self.push_action(RecoveryAction::Carry(Box::new(Restriction::Privacy(change))));
    }

    fn carry_access(&mut self, loss: &Loss, after: u64) -> Result<()> {
        let current = &self.state.access;
        let mut latest = current.clone();
        for (at, command) in loss.merged(after, |tail| &tail.access_changes) {
            let mut command = command.clone();
            command.changes.retain(|change| {
                let outdated = outdated::access_change(loss, current, change);
                self.undone.extend(outdated.clone());
                outdated.is_none()
            });
            apply_what_is_valid(&mut latest, TimestampNs(*at), &command);
        }
        let lost_users = loss.tails.iter().map(|it| &it.after.access).flat_map(|it| {
            it.actors()
                .map(|user| (user.name.as_str(), user.number))
                .chain(it.reservations())
        });
        let (mut names, mut numbers) = (BTreeSet::new(), BTreeSet::new());
        let distinct = lost_users.filter(|(name, number)| names.insert(*name) && numbers.insert(*number));
        let options = RevocationOptions {
            first_changes: distinct
                .filter_map(|(name, number)| current.reserve_number(name, number))
                .collect(),
            left_out: self.leave_out.clone(),
            needs_approvers: self.state.controls.approval().is_some(),
        };
        let revocations = revocations(current, &latest, &options, self.state.time);
        let revocations =
            revocations.map_err(|result| anyhow!("later revocations cannot be applied: {result}"))?;
        for name in revocations.restrictions {
            self.keeps(name);
        }
        self.warnings.extend(revocations.warnings);
        self.undone.extend(revocations.undone);
        if let Some(command) = revocations.command {
            self.access_changes = command.changes.len() - options.first_changes.len();
            self.push(Command::Access(command));
        }
        Ok(())
    }

    /// The id of the gap.
    pub fn gap_id(&self) -> u128 {
        self.writer.0
    }

    /// The id of the ledger's account keys, if it has any.
    pub fn key_set(&self) -> Option<u32> {
        self.state.controls.privacy().keys().map(|it| it.id)
    }

    /// Describes the plan for the operator, one change per line.
    pub fn describe(&self) -> Vec<String> {
        let mut lines: Vec<String> = self
            .kept
            .iter()
            .map(|name| format!("kept: {}", name.escape_debug()))
            .collect();
        lines.extend(
            self.left_out
                .iter()
                .map(|name| format!("left out: {}", name.escape_debug())),
        );
        lines.extend(self.undone.iter().map(|change| format!("undone: {change}")));
        lines.extend(self.warnings.iter().map(|warning| format!("warning: {warning}")));
        if self.waiting > 0 {
            lines.push(format!(
                "note: {} holds, scheduled transfers and account numbers wait for `shanraq transfer replay`",
                self.waiting
            ));
        }
        lines
    }

    /// Makes the gap later than a block that is known to be lost, whatever this machine's clock says.
    pub fn postdate(&mut self, time: TimestampNs) {
        self.state.time = self.state.time.max(TimestampNs(time.0 + 1));
    }

    /// Journals the commands on shard 0. The journal must end with the state that the plan was made for.
    pub fn append_to(&self, journal: &mut dyn Journal) -> Result<()> {
        let with_exemption = |command: &Command| match command {
            Command::Access(changes) => {
                let exemption = Action::Exempt {
                    exception: Exception::LostHistory,
                    command: Some(changes.clone()),
                };
                vec![
                    Command::Controls(controls_state::Command::new(0, exemption)),
                    command.clone(),
                ]
            }
            _ => vec![command.clone()],
        };
        self.append(journal, self.commands.iter().flat_map(with_exemption).collect())
    }

    /// Makes an added shard wait until it has received the commands from shard 0.
    pub fn pause_shard(&self, journal: &mut dyn Journal) -> Result<()> {
        self.append(
            journal,
            vec![Command::Controls(recovery_command(RecoveryAction::AwaitGap(
                self.writer.0,
            )))],
        )
    }

    /// Begins a term, and appends the commands as one block, so that an interruption cannot leave half of them.
    fn append(&self, journal: &mut dyn Journal, commands: Vec<Command>) -> Result<()> {
        let term = journal.begin_term(self.writer, self.state.time)?;
        let epoch_block = journal.reader().read(journal.head().height)?;
        let needed_rules = commands
            .iter()
            .map(Command::first_rules_version)
            .fold(epoch_block.rules_version, u32::max);
        let activation = (epoch_block.rules_version < needed_rules).then(|| vec![Command::BeginEpoch]);
        let mut timestamp = epoch_block.last_event_timestamp();
        for commands in activation.into_iter().chain([commands]) {
            let mut draft = Draft::new();
            draft.set_rules_version(needed_rules);
            for command in commands {
                timestamp.0 += 1;
                let results = match command {
                    Command::Access(_) => Results::Access(ChangeResult::Done),
                    Command::Documents(_) => Results::Documents(1),
                    _ => Results::None,
                };
                draft.push_entry(&Entry {
                    timestamp,
                    command,
                    results,
                });
            }
            journal.append(term, &mut draft)?;
        }
        Ok(())
    }
}
