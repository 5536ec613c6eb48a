//! What one surviving copy knows of the lost entries of one shard.

use super::Governance;
use super::steps::steps_of;
use access_state::ChangeResult;
use controls_state::compliance::{ComplianceAction, ListSummary, Stamp};
use controls_state::contract::{ChangeKind, Restore};
use controls_state::recovery::{Gap, PrivacyChange, Rebooking, RecoveryAction, Restriction, Stop};
use controls_state::{Action, Content, Setting};
use data_encoding::BASE64;
use journal::{Command, Entry, Results};
use ledger::TransferFlags;
use node::ShardId;
use node::replay::{Effect, Rebooked};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const BALANCING: TransferFlags =
    TransferFlags::BALANCING_DEBIT.union(TransferFlags::BALANCING_CREDIT);

/// A summary of lost entries. It grows with the changes to controls, holds and the schedule, but not with payments.
#[derive(Default, Serialize, Deserialize)]
pub struct Tail {
    /// The ledger and the timeline of the copy.
    pub timeline: String,
    pub(super) shard: u32,
    /// Whether the ledger continued from this copy, so that a replay list holds its entries.
    pub(super) is_own: bool,
    /// The state before the first lost entry, and after the last one. Only shard 0 has any.
    pub(super) before: Governance,
    pub(super) after: Governance,
    /// The gaps that this timeline has recorded itself, each with the state that followed.
    pub(super) gaps: Vec<(Gap, Governance)>,
    /// By time, so that a change that two timelines share counts once.
    pub(super) access_changes: BTreeMap<u64, access_state::Command>,
    pub(super) privacy_changes: BTreeMap<u64, PrivacyChange>,
    /// The newest sanctions list of each source, in Base64, and the hashes of all lists.
    pub(super) lists: BTreeMap<String, String>,
    pub(super) list_hashes: BTreeSet<String>,
    /// The stored figures of the closed periods, as JSON by cut-off.
    #[serde(default)]
    pub(super) trial_balances: BTreeMap<u64, String>,
    /// The time of the first lost entry. Every surviving entry of any shard is older.
    #[serde(default)]
    pub(super) first_lost_at: Option<u64>,
    /// The lost records of replayed transfers that may have survived, each with those transfers in Base64.
    #[serde(default)]
    pub(super) rebookings: Vec<(Rebooking, String)>,
    /// The changes whose contract is to be undone, each with its count.
    pub(super) undone: BTreeMap<String, u64>,
    pub(super) stops: BTreeMap<u128, Stop>,
    /// The holds and scheduled transfers that a lost entry has ended in any way, and the hashes or derived ids of lost account numbers.
    pub(super) decided: BTreeSet<u128>,
    /// When each account got its last label.
    pub(super) labeled_at: BTreeMap<u128, u64>,
    pub(super) has_balancing_transfers: bool,
    /// Why some of the lost blocks could not be read.
    pub(super) damage: Option<String>,
}

impl Tail {
    /// Starts the tail of the timeline that the ledger continued from.
    pub fn new(timeline: String, shard: u32, before: Governance) -> Self {
        Self {
            timeline,
            shard,
            is_own: true,
            after: before.clone(),
            before,
            ..Self::default()
        }
    }

    /// The numbers of the shards that were added in the lost entries.
    pub fn added_shards(&self) -> std::ops::RangeInclusive<u32> {
        self.before.added_shards as u32 + 1..=self.after.added_shards as u32
    }

    /// Whether this is another timeline whose entries an earlier restore has dealt with. Only one that reaches into the
    /// future can be later than such a restore.
    pub fn is_settled_in(&self, surviving: &Governance) -> bool {
        let mut gaps = surviving.controls.recovery().gaps();
        !self.is_own
            && gaps.any(|(_, gap)| {
                gap.timelines.contains(&self.timeline) && gap.known_until >= self.after.time.0
            })
            && self.damage.is_none()
    }

    /// This timeline, and those that it had lost itself.
    pub(super) fn lost_timelines(&self) -> impl Iterator<Item = &String> {
        self.gaps
            .iter()
            .flat_map(|(gap, _)| &gap.timelines)
            .chain([&self.timeline])
    }

    /// Takes the next lost entry into account.
    pub fn add(&mut self, entry: &Entry) {
        self.first_lost_at.get_or_insert(entry.timestamp.0);
        self.add_steps(entry);
        if self.shard > 0 {
            self.after.time = entry.last_event_timestamp();
            return;
        }
        match &entry.command {
            Command::Controls(command) => self.add_controls_command(entry.timestamp.0, command),
            Command::Access(command) if entry.results == Results::Access(ChangeResult::Done) => {
                self.access_changes.insert(entry.timestamp.0, command.clone());
            }
            other => other
                .kinds()
                .into_iter()
                .for_each(|kind| self.name_if_undone(kind, None)),
        }
        self.after.add(entry);
        if let Some(RecoveryAction::RecordGap(gap)) = entry.command.recovery_action() {
            self.gaps.push((Gap::clone(gap), self.after.clone()));
        }
    }

    fn add_steps(&mut self, entry: &Entry) {
        for step in steps_of(entry, ShardId(self.shard)) {
            self.stops.extend(step.to_stop().map(|stop| (stop.id, stop)));
            match step.effect {
                Effect::Stopped(id, _)
                | Effect::Executed(ledger::Transfer { id, .. })
                | Effect::Expired(id) => self.decided.extend([id.0]),
                Effect::Transfers { chain, .. } => self.decided.extend(
                    chain
                        .events
                        .iter()
                        .map(|it| it.pending_id.0)
                        .filter(|id| *id != 0),
                ),
                Effect::Labeled(account, _) => self.labeled_at.extend([(account.0, step.origin.at.0)]),
                Effect::Numbered { hash, .. } => self.decided.extend([hash]),
                Effect::Accounts(chain) => {
                    let numbered = chain
                        .events
                        .iter()
                        .filter(|it| payment_model::is_opened_by_import(it));
                    self.decided.extend(numbered.map(|it| it.id.0));
                }
                Effect::Described(_) | Effect::Failed(..) => {}
            }
        }
        if let Some(ledger::CommandBody::CreateTransfers(it) | ledger::CommandBody::ApplyScheduled(it)) =
            entry.command.ledger_body()
        {
            self.has_balancing_transfers |= it.events.iter().any(|it| it.flags.intersects(BALANCING));
        }
    }

    fn add_controls_command(&mut self, at: u64, command: &controls_state::Command) {
        let stamp = Stamp {
            by: command.actor,
            at,
        };
        match &command.action {
            Action::Set(setting) => self.add_setting(stamp, setting),
            Action::Approve { hash, .. } => {
                let proposal = self
                    .after
                    .controls
                    .proposals()
                    .rfind(|it| it.request.hash == *hash)
                    .cloned();
                if let Some(proposal) = proposal
                    && let Content::Setting(setting) = &proposal.request.content
                {
                    self.add_setting(
                        Stamp {
                            by: proposal.maker,
                            at,
                        },
                        setting,
                    );
                }
            }
            Action::Privacy(action) => self.add_privacy_change(PrivacyChange::Action(stamp, action.clone())),
            Action::Compliance(ComplianceAction::ImportList { list, .. }) => {
                self.add_list(list, &command.attachment)
            }
            Action::Compliance(ComplianceAction::RecordTrialBalance { cutoff, .. }) => {
                self.add_trial_balance(*cutoff, &command.attachment)
            }
            Action::Compliance(ComplianceAction::Reconcile { account, .. }) => {
                self.name_if_undone(command.action.kind(), Some(format!("account {account}")))
            }
            Action::Recovery(RecoveryAction::RecordRebooking(times)) => {
                self.add_rebooking(*times, &command.attachment)
            }
            Action::Recovery(RecoveryAction::Carry(restriction)) => match &**restriction {
                Restriction::List { list, .. } => self.add_list(&list.summary, &command.attachment),
                Restriction::Period(carried) => self.add_trial_balance(carried.cutoff, &command.attachment),
                Restriction::Privacy(change) => self.add_privacy_change(change.clone()),
                _ => {}
            },
            other => self.name_if_undone(other.kind(), None),
        }
    }

    fn add_setting(&mut self, stamp: Stamp, setting: &Setting) {
        match setting {
            Setting::Privacy(setting) => {
                self.add_privacy_change(PrivacyChange::Setting(stamp, setting.clone()))
            }
            other => self.name_if_undone(other.kind(), Some(other.item())),
        }
    }

    fn add_rebooking(&mut self, times: Rebooking, encoded: &[u8]) {
        let Some(mut list) = Rebooked::decode_list(encoded) else {
            let change =
                "recording the original days of replayed transfers, because the record is unreadable";
            *self.undone.entry(change.to_owned()).or_default() += 1;
            return;
        };
        list.retain(|it| Some(it.transfer.timestamp.0) < self.first_lost_at);
        if !list.is_empty() {
            let carried = Rebooking {
                is_carried: true,
                ..times
            };
            self.rebookings
                .push((carried, BASE64.encode(&Rebooked::encode_list(&list))));
        }
    }

    fn add_trial_balance(&mut self, cutoff: u64, json: &[u8]) {
        self.trial_balances
            .insert(cutoff, String::from_utf8_lossy(json).into_owned());
    }

    fn add_privacy_change(&mut self, change: PrivacyChange) {
        self.privacy_changes.insert(change.made_at(), change);
    }

    fn add_list(&mut self, list: &ListSummary, encoded: &[u8]) {
        self.lists.insert(list.source.clone(), BASE64.encode(encoded));
        self.list_hashes.insert(list.sha256.clone());
    }

    fn name_if_undone(&mut self, kind: ChangeKind, subject: Option<String>) {
        let contract = kind.contract();
        if contract.restore == Restore::Undone {
            let subject = subject.map(|it| format!(": {it}")).unwrap_or_default();
            *self
                .undone
                .entry(format!("{}{subject}", contract.title.to_lowercase()))
                .or_default() += 1;
        }
    }
}
