//! Decides which commands need a second person, and tracks what that decision depends on.

use crate::content::{access_difference, is_invitation, is_marker_setting};
use crate::contract::{Approval, ChangeKind};
use crate::proposals::key_item;
use crate::{APPROVER, Action, Command, Content, Controls, DAY_NS, Setting};
use access_state::{Access, Change, ChangeResult};
use ledger::envelope::{Envelope, Renewal, ciphertext, metadata_at};
use ledger::{
    ActorId, Amount, CreateTransferResult, DatedTransfer, Events, TimestampNs, Transfer, TransferFlags,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Which transfers need approval. Changes to access and to the controls always do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApprovalRules {
    /// The rules, by ledger. See [`Controls::amount_rule`] for the other ledgers.
    pub amounts: BTreeMap<u32, AmountRule>,
}

/// The limits in one ledger, in its smallest unit. A rule without any says that the ledger has no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AmountRule {
    /// A transfer of more than this needs approval, and so does a linked chain in which one account pays or receives
    /// more.
    pub amount_max: Option<u128>,
    /// A transfer needs approval if it would take its maker's total for the UTC day above this.
    pub daily_total_max: Option<u128>,
    /// The names of the users to whom the rule does not apply.
    pub exempt: BTreeSet<String>,
}

impl AmountRule {
    /// Whether one person may move any amount.
    #[must_use]
    pub fn is_unlimited(&self) -> bool {
        self.amount_max.is_none() && self.daily_total_max.is_none()
    }
}

/// What applies in a ledger without a rule.
static EVERY_TRANSFER: AmountRule = AmountRule {
    amount_max: Some(0),
    daily_total_max: None,
    exempt: BTreeSet::new(),
};

/// Why a request needs approval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// A transfer is above its ledger's limit.
    Amount,
    /// The maker's total for the day would be above the ledger's limit.
    DailyTotal,
    /// The request changes access, keys or settings.
    ProtectedChange,
    /// Only a hit stops the request, or the reason is not disclosed.
    Review,
}

/// A journaled command, as far as approval is concerned.
#[derive(Clone, Copy, Debug)]
pub enum GuardedCommand<'a> {
    /// A request for transfers.
    Transfers {
        /// The sender.
        actor: ActorId,
        /// The transfers.
        events: &'a Events<Transfer>,
        /// Whether they are refunds.
        is_refund: bool,
    },
    /// Access changes.
    Access(&'a access_state::Command),
    /// A command of this state machine.
    Controls(&'a Command),
    /// A change that cannot become a proposal. Its contract says why, or that it is approved beforehand.
    Other,
}

/// Permission for the next entry to be exactly one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Permit {
    /// The transfers of an approved proposal.
    Transfers {
        /// The proposal's number.
        proposal: u64,
        /// The maker.
        actor: ActorId,
        /// The transfers.
        events: Events<Transfer>,
        /// Whether they are refunds.
        is_refund: bool,
    },
    /// Access changes that were approved or are exempt.
    Access {
        /// The changes and their maker.
        command: access_state::Command,
        /// Whether the maker was shown only half of any new key.
        has_split_secret: bool,
    },
}

impl Permit {
    fn covers(&self, command: GuardedCommand<'_>) -> bool {
        match (self, command) {
            (
                Self::Access {
                    command: permitted, ..
                },
                GuardedCommand::Access(command),
            ) => permitted == command,
            (
                Self::Transfers {
                    actor: maker,
                    events: permitted,
                    is_refund: is_permitted_refund,
                    ..
                },
                GuardedCommand::Transfers {
                    actor,
                    events,
                    is_refund,
                },
            ) => *maker == actor && *is_permitted_refund == is_refund && permitted == events,
            _ => false,
        }
    }
}

impl GuardedCommand<'_> {
    /// The content of a proposal for this command.
    #[must_use]
    pub fn to_content(self, access: &Access) -> Option<Content> {
        match self {
            Self::Transfers {
                events, is_refund, ..
            } => Some(Content::Transfers {
                events: events.clone(),
                is_refund,
            }),
            Self::Access(command) => Some(Content::from_access_changes(access, &command.changes)),
            Self::Controls(Command {
                action: Action::Set(setting),
                ..
            }) => Some(Content::Setting(setting.clone())),
            Self::Controls(_) | Self::Other => None,
        }
    }
}

/// What each account pays and receives within one chain of linked transfers, which is one payment.
#[derive(Default)]
struct ChainSums {
    /// The index of the last transfer that was added.
    last: usize,
    /// By account, and by whether it is debited.
    sums: BTreeMap<(ledger::AccountId, bool), u128>,
}

impl ChainSums {
    /// Adds the transfer at `index`, and returns the larger of its two accounts' sums. Indexes must ascend.
    fn add(&mut self, events: &Events<Transfer>, index: usize) -> u128 {
        let is_linked = |transfer: &Transfer| transfer.flags.contains(TransferFlags::LINKED);
        if !events.events[std::mem::replace(&mut self.last, index)..index]
            .iter()
            .all(is_linked)
        {
            self.sums.clear();
        }
        let transfer = &commitment(events, index);
        if self.sums.is_empty() && !is_linked(transfer) {
            return transfer.amount.0;
        }
        let [paid, received] = [
            (transfer.debit_account_id, true),
            (transfer.credit_account_id, false),
        ]
        .map(|side| {
            let sum = self.sums.entry(side).or_default();
            *sum = sum.saturating_add(transfer.amount.0);
            *sum
        });
        paid.max(received)
    }
}

/// Whether two transfers are equal, and so are the transfers to which they are linked. A part of an approved chain
/// must not pass for the whole.
fn is_in_same_chain(one: (&Events<Transfer>, usize), other: (&Events<Transfer>, usize)) -> bool {
    let neighbourhood = |(transfers, index): (&Events<Transfer>, usize)| {
        let is_linked = |at: usize| transfers.events[at].flags.contains(TransferFlags::LINKED);
        let previous = index.checked_sub(1).filter(|at| is_linked(*at));
        let next = Some(index + 1).filter(|at| *at < transfers.events.len() && is_linked(index));
        [previous, Some(index), next].map(|at| Some(transfers.dated(at?).without_marker()))
    };
    neighbourhood(one) == neighbourhood(other)
}

/// The transfer at `index`, with the most that it can newly commit as its amount. Posting or voiding commits nothing,
/// because the hold was judged, unless the post names another party. A renewal commits what it adds.
pub(crate) fn commitment(events: &Events<Transfer>, index: usize) -> Transfer {
    let resolves_hold = TransferFlags::POST_PENDING_TRANSFER | TransferFlags::VOID_PENDING_TRANSFER;
    let transfer = &events.events[index];
    if !transfer.flags.intersects(resolves_hold) {
        return Transfer {
            amount: renewal_at(events, index).map_or(transfer.amount, |it| it.added),
            ..*transfer
        };
    }
    match metadata_at(&events.metadata, index).and_then(|stored| Envelope::parse(stored).party_change) {
        Some(change) => change.resolve(transfer),
        None => Transfer {
            amount: Amount(0),
            ..*transfer
        },
    }
}

/// Whether the monitoring probe moves its own units between its own accounts.
fn is_probe_round(maker: &str, transfer: &Transfer) -> bool {
    maker == access_state::PROBE
        && transfer.ledger == access_state::PROBE_LEDGER
        && access_state::is_probe_account(transfer.debit_account_id)
        && access_state::is_probe_account(transfer.credit_account_id)
}

#[inline]
fn renewal_at(events: &Events<Transfer>, index: usize) -> Option<Renewal> {
    let is_hold = events.events[index].flags.contains(TransferFlags::PENDING);
    Renewal::of(is_hold.then(|| metadata_at(&events.metadata, index))?)
}

impl Controls {
    /// The permit that the last entry granted.
    #[must_use]
    pub fn permit(&self) -> Option<&Permit> {
        self.permit.as_deref()
    }

    /// Why the command needs approval, or `None` if it may be applied. `is_new` says whether the id of the transfer
    /// at an index is still unused, so that a retry of an approved request gets its result.
    ///
    /// # Errors
    /// Any error from `is_new`.
    pub fn requirement<E>(
        &self,
        access: &Access,
        now: TimestampNs,
        command: GuardedCommand<'_>,
        is_new: impl FnMut(usize) -> Result<bool, E>,
    ) -> Result<Option<Reason>, E> {
        if self.approval.is_none() || self.permit().is_some_and(|permit| permit.covers(command)) {
            return Ok(None);
        }
        let is_protected = match command {
            GuardedCommand::Transfers { actor, events, .. } => {
                // Ids are looked up only for a request that is above a limit, which is rare.
                return match self.exceeded_limit(access, now, actor, events, |_| Ok(true))? {
                    Some(_) => self.exceeded_limit(access, now, actor, events, is_new),
                    None => Ok(None),
                };
            }
            // A command that fails changes nothing, and its sender should learn why at once.
            GuardedCommand::Access(command) => {
                command.changes.iter().any(|change| {
                    is_protected_kind(change.into(), || is_protected(access, command.actor, change))
                }) && access.clone().apply(now, command) == ChangeResult::Done
            }
            GuardedCommand::Controls(command) => is_protected_kind(command.action.kind(), || {
                self.has_effect(&command.action) && !self.adds_default_account_keys(command)
            }),
            GuardedCommand::Other => false,
        };
        Ok(is_protected.then_some(Reason::ProtectedChange))
    }

    /// A node gives a ledger its first account keys without asking anybody.
    fn adds_default_account_keys(&self, command: &crate::Command) -> bool {
        let is_enabling = matches!(
            command.action,
            Action::Set(Setting::Privacy(crate::privacy::PrivacySetting::Enable { .. }))
        );
        is_enabling && command.actor == 0 && self.has_safe_defaults() && self.privacy().keys().is_none()
    }

    fn has_effect(&self, action: &Action) -> bool {
        match action {
            Action::Set(Setting::Approval(rules)) => rules.as_ref() != self.approval(),
            Action::Set(Setting::Audit {
                settings,
                restarts_log,
            }) => *restarts_log || settings != self.audit_settings(),
            _ => true,
        }
    }

    fn exceeded_limit<E>(
        &self,
        access: &Access,
        now: TimestampNs,
        actor: ActorId,
        events: &Events<Transfer>,
        mut is_new: impl FnMut(usize) -> Result<bool, E>,
    ) -> Result<Option<Reason>, E> {
        let (mut totals, mut reason, mut chain) = (BTreeMap::new(), None, ChainSums::default());
        for (index, rule) in self.limited_transfers(access, now, actor, events) {
            if !is_new(index)? {
                continue;
            }
            let Transfer { amount, ledger, .. } = commitment(events, index);
            let renewed_total = renewal_at(events, index).map_or(0, |it| it.total.0);
            if rule
                .amount_max
                .is_some_and(|limit| chain.add(events, index).max(renewed_total) > limit)
            {
                return Ok(Some(Reason::Amount));
            }
            let total = totals
                .entry(ledger.0)
                .or_insert_with(|| self.daily_total(actor, ledger.0, now));
            *total = total.saturating_add(amount.0);
            if rule.daily_total_max.is_some_and(|limit| *total > limit) {
                reason = Some(Reason::DailyTotal);
            }
        }
        Ok(reason)
    }

    /// The rule in force in a ledger. One that has no rule needs approval for every transfer, unless it is
    /// [unconfirmed](Self::unconfirmed_ledgers). Ledger 0 cannot have accounts.
    #[must_use]
    pub fn amount_rule(&self, ledger: u32) -> Option<&AmountRule> {
        let is_closed = self.has_safe_defaults && ledger != 0 && !self.unconfirmed_ledgers.contains(&ledger);
        let stated = self.approval()?.amounts.get(&ledger);
        stated.or(is_closed.then_some(&EVERY_TRANSFER))
    }

    /// Whether any transfers can need approval.
    #[must_use]
    pub fn has_amount_rules(&self) -> bool {
        self.approval()
            .is_some_and(|rules| self.has_safe_defaults || !rules.amounts.is_empty())
    }

    /// The indexes of the transfers to which a rule applies, each with its rule.
    fn limited_transfers<'a>(
        &'a self,
        access: &'a Access,
        now: TimestampNs,
        actor: ActorId,
        events: &'a Events<Transfer>,
    ) -> impl Iterator<Item = (usize, &'a AmountRule)> {
        let name = access.actor(actor).map_or("", |user| &user.name);
        (0..events.events.len()).filter_map(move |index| {
            let transfer = commitment(events, index);
            let rule = self.amount_rule(transfer.ledger.0)?;
            let is_limited = transfer.amount.0 > 0
                && !rule.is_unlimited()
                && !(self.has_safe_defaults && is_probe_round(name, &transfer))
                && !rule.exempt.contains(name)
                && !self.is_approved_payment(now, actor, events, index);
            is_limited.then_some((index, rule))
        })
    }

    /// Whether the transfer is in a payment file that was approved for this maker. Its due time is not compared,
    /// because the execution date may arrive between the plan and the payment.
    fn is_approved_payment(
        &self,
        now: TimestampNs,
        actor: ActorId,
        events: &Events<Transfer>,
        index: usize,
    ) -> bool {
        let unscheduled = |mut it: DatedTransfer| {
            it.transfer.flags -= TransferFlags::SCHEDULED;
            it.transfer.timestamp = TimestampNs(0);
            it
        };
        let transfer = &events.events[index];
        let matches_plan = |&(id, position): &(u64, usize)| {
            let proposal = self
                .proposal(id)
                .filter(|it| it.is_payable(now) && u128::from(it.maker) == actor.0)?;
            let plan = proposal.request.content.transfers()?;
            let is_same = match proposal.is_deferred {
                true => is_in_same_chain((plan, position), (events, index)),
                false => unscheduled(plan.dated(position)) == unscheduled(events.dated(index)),
            };
            Some(
                is_same
                    && ciphertext(metadata_at(&plan.metadata, position))
                        == ciphertext(metadata_at(&events.metadata, index)),
            )
        };
        self.approved_payments.get(&transfer.id).and_then(matches_plan) == Some(true)
    }

    fn daily_total(&self, actor: ActorId, ledger: u32, now: TimestampNs) -> u128 {
        let stored = self.daily_totals.get(&(actor.0 as u64, ledger));
        stored
            .filter(|(day, _)| *day == now.0 / DAY_NS)
            .map_or(0, |(_, total)| *total)
    }

    /// Takes the permit, which is only for the next entry.
    fn take_permit(&mut self, command: GuardedCommand<'_>) -> Option<std::sync::Arc<Permit>> {
        self.permit.take().filter(|permit| permit.covers(command))
    }

    /// Records any applied command that is not of this state machine, with its results if it creates transfers.
    pub fn record_command(
        &mut self,
        access: &Access,
        now: TimestampNs,
        command: GuardedCommand<'_>,
        result_at: impl Fn(usize) -> CreateTransferResult,
    ) {
        let permit = self.take_permit(command);
        let (GuardedCommand::Transfers { actor, events, .. }, Some(_)) = (command, &self.approval) else {
            return;
        };
        if let Some(&Permit::Transfers { proposal, .. }) = permit.as_deref() {
            let results = (0..events.events.len()).map(result_at);
            let refused = results
                .filter(|it| !matches!(it, CreateTransferResult::Created | CreateTransferResult::Exists));
            return self.edit_proposal(proposal, |proposal| {
                refused
                    .for_each(|result| *proposal.refused.entry(result.name().to_owned()).or_default() += 1);
            });
        }
        let mut totals = BTreeMap::new();
        for (index, _) in self.limited_transfers(access, now, actor, events) {
            if result_at(index) == CreateTransferResult::Created {
                let Transfer { amount, ledger, .. } = commitment(events, index);
                let total = totals
                    .entry(ledger.0)
                    .or_insert_with(|| self.daily_total(actor, ledger.0, now));
                *total = total.saturating_add(amount.0);
            }
        }
        for (ledger, total) in totals {
            self.daily_totals
                .insert_mut((actor.0 as u64, ledger), (now.0 / DAY_NS, total));
        }
    }

    /// Records access changes, which have turned `before` into `after`.
    pub fn record_access(
        &mut self,
        before: &Access,
        after: &Access,
        now: TimestampNs,
        command: &access_state::Command,
        result: ChangeResult,
    ) {
        self.start_audit_trail_if_secured(after);
        let permit = self.take_permit(GuardedCommand::Access(command));
        let has_split_secret = matches!(
            permit.as_deref(),
            Some(Permit::Access {
                has_split_secret: true,
                ..
            })
        );
        for change in command.changes.iter().filter(|_| result == ChangeResult::Done) {
            let user = change.user_name().and_then(|name| before.actor_by_name(name));
            match (change, user) {
                (Change::EndKey { id, .. }, _) => self.outdate_proposals(now, &key_item(id)),
                (Change::ResetCredentials { .. }, Some(user)) => {
                    self.revision += u64::from(self.key_holders.remove_mut(&user.number))
                }
                (Change::AddKey { key, .. }, Some(user))
                    if user.number != command.actor && !is_invitation(key) && !has_split_secret =>
                {
                    let mut holders = self.key_holders.get(&user.number).cloned().unwrap_or_default();
                    holders.insert(command.actor);
                    self.key_holders.insert_mut(user.number, holders);
                    self.revision += 1;
                }
                // Logins change credentials all the time, and several keys may be proposed at once.
                (Change::SetCredential { .. } | Change::AddKey { .. }, _) => {}
                _ => {
                    if let Some(difference) = access_difference(before, change) {
                        self.outdate_proposals(now, &difference.item);
                    }
                }
            }
        }
    }
}

/// Whether the key lets its holder set a new password and second factor without presenting the old ones.
pub(crate) fn can_reset_login(owner: &access_state::Actor, key: &access_state::Key) -> bool {
    is_invitation(key) || key.session.is_none() && !owner.credentials.values().any(|it| it.proves_alone)
}

/// Whether a change of this kind must become a proposal. `applies` judges the change itself.
fn is_protected_kind(kind: ChangeKind, applies: impl FnOnce() -> bool) -> bool {
    match kind.contract().approval {
        Approval::Always | Approval::If(_) => applies(),
        Approval::Beforehand(_) | Approval::Never(_) | Approval::System => false,
    }
}

/// Everything is protected except revocations and changes to one's own credentials.
fn is_protected(access: &Access, actor: u64, change: &Change) -> bool {
    let user = change.user_name().and_then(|name| access.actor_by_name(name));
    let is_own = user.is_some_and(|user| user.number == actor);
    match change {
        Change::EndKey { .. } => false,
        Change::Set { name, value } => value.is_none() || !is_marker_setting(name),
        Change::AddKey { key, .. } => {
            !is_own || user.is_some_and(|user| user.roles.contains(APPROVER) && can_reset_login(user, key))
        }
        Change::SetCredential { kind, credential, .. } if access_state::is_link_kind(kind) => {
            credential.is_some() && (!is_own || user.is_some_and(|user| user.roles.contains(APPROVER)))
        }
        Change::SetCredential { .. } => !is_own,
        Change::ChangeActor {
            roles,
            attributes,
            is_disabled,
            ..
        } => user.is_none_or(|user| {
            roles.as_ref().is_some_and(|roles| *roles != user.roles)
                || attributes
                    .as_ref()
                    .is_some_and(|attributes| *attributes != user.attributes)
                || user.is_disabled && *is_disabled == Some(false)
        }),
        Change::SetPolicies { text, .. } => **text != **access.policies(),
        Change::AddActor { .. } | Change::ResetCredentials { .. } => true,
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Amount => "the amount is above the ledger's approval limit, or the ledger has no rule",
            Self::DailyTotal => "the maker's total for the day would be above the ledger's approval limit",
            Self::Review => "the bank's controls require it",
            Self::ProtectedChange => "changes to access, keys and settings are protected",
        })
    }
}

impl fmt::Display for ApprovalRules {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("on")?;
        for (ledger, rule) in &self.amounts {
            for (name, limit) in [
                ("transfers", rule.amount_max),
                ("daily totals", rule.daily_total_max),
            ] {
                if let Some(limit) = limit {
                    write!(formatter, "\nledger {ledger}: {name} above {limit} minor units")?;
                }
            }
            if rule.is_unlimited() {
                write!(
                    formatter,
                    "\nledger {ledger}: no limit, so one person moves any amount"
                )?;
            }
            for name in &rule.exempt {
                write!(formatter, "\nledger {ledger}: {name} is exempt")?;
            }
        }
        Ok(())
    }
}
