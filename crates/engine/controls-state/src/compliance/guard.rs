//! Enforces hits, freezes, limits and closed periods on each transfer, inside the ledger's own step.
//!
//! A transfer counts against its user's limit when it is submitted, and against its debit account's limit when it
//! moves or reserves money. From rules version 9, a chain counts once, a migration counts by its own time, and a
//! transfer gives back the amount that it ends up not moving.

mod renewals;

use super::charges::{Charge, ChargeKey};
use super::limits::Owner;
use super::{Caps, Compliance, Counter, Counters, Day, Finding, Freeze, LimitSubject, Target};
use ledger::{
    AccountId, AccountNumber, ActorId, Amount, Candidate, Control, Guard, RenewedHold, Row, RowKind, Stage,
    TimestampNs, Transfer, TransferFlags as Flags, TransferId,
};
use std::collections::{BTreeMap, BTreeSet};

/// The rules version from which limits count whole payments instead of transfers.
const COUNTS_PAYMENTS_SINCE: u32 = 9;

/// The part of the compliance state that changes with every transfer.
#[derive(Debug, Default)]
pub struct Usage {
    counters: Counters,
    /// The ids that screening refuses in the next ledger command, which is in the same block.
    refused: BTreeSet<u128>,
    /// The previous values of the counters that the current chain has changed.
    undo_log: Vec<(Owner, Counter)>,
    /// The previous values of the charges that the current chain has changed.
    charge_undo_log: Vec<(ChargeKey, Option<Charge>)>,
    /// The owners that the current chain has been counted for. The last leg's are kept apart, so that a single
    /// transfer never touches the set.
    chain_owners: BTreeSet<Owner>,
    last_leg_owners: Vec<Owner>,
    /// The charges of the holds that the current chain renews, if they are settled only once it is booked.
    unsettled: Vec<Charge>,
    counts_payments: bool,
    cache: AccountCache,
    /// Set while a replayed command is applied: when it was first booked.
    first_booked_at: Option<TimestampNs>,
}

/// What applies to each account, so that a transfer needs no search by id. It never affects a result.
#[derive(Debug, Default)]
struct AccountCache {
    account_revision: u64,
    has_frozen_amounts: bool,
    /// By account number.
    rules: Vec<Option<AccountRule>>,
    /// The distinct caps, and the index of each.
    caps: Vec<Caps>,
    caps_indexes: BTreeMap<Caps, u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AccountRule {
    Free,
    Frozen,
    DebitsFrozen,
    /// An index into [`AccountCache::caps`].
    Limited(u32),
}

/// The parts of a transfer whose controls a shard enforces. Without shards, that is all of them.
#[derive(Clone, Copy, Debug)]
pub struct Sides {
    /// The freeze and the limits of the debit account.
    pub debit: bool,
    /// The freeze of the credit account.
    pub credit: bool,
    /// Screening, and the sender's limits.
    pub sender: bool,
}

/// The guard of one ledger command.
struct CommandGuard<'a> {
    sides: Sides,
    compliance: &'a Compliance,
    usage: &'a mut Usage,
    refused: BTreeSet<u128>,
    actor: u64,
    /// The sender's limit in the ledger of the previous transfer.
    user_caps: Option<(u32, Option<&'a Caps>)>,
    local_day: Day,
}

/// A counter without and with a transfer, both in the windows in which the transfer counts.
struct Counted {
    owner: Owner,
    before: Counter,
    after: Counter,
}

impl Usage {
    /// Continues from the counters of a snapshot.
    #[must_use]
    pub fn new(counters: Counters, rules_version: u32) -> Self {
        let mut usage = Self {
            counters,
            ..Self::default()
        };
        usage.follow_rules(rules_version);
        usage
    }

    /// Counts by this rules version from now on.
    pub fn follow_rules(&mut self, version: u32) {
        self.counts_payments = version >= COUNTS_PAYMENTS_SINCE;
    }

    /// The counters of the limits.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Makes the next ledger command refuse the payments that these findings are about.
    pub fn refuse_next(&mut self, findings: &[Finding]) {
        self.refused
            .extend(findings.iter().filter_map(|it| match it.target {
                Target::Payment(id) => Some(id),
                _ => None,
            }));
    }

    /// Replaces the payments that the next guard refuses.
    pub fn set_refused(&mut self, payments: impl IntoIterator<Item = u128>) {
        self.refused = payments.into_iter().collect();
    }

    /// Until it is called with `None`, guards refuse nothing, and count transfers as of the time given.
    pub fn set_replayed(&mut self, first_booked_at: Option<TimestampNs>) {
        self.first_booked_at = first_booked_at;
    }

    /// See [`Guard::frozen_amount`]. No freeze stops a replay.
    #[must_use]
    pub fn frozen_amount(&self, compliance: &Compliance, account: AccountId) -> Amount {
        Amount(if self.first_booked_at.is_some() {
            0
        } else {
            compliance.frozen_amount(account.0)
        })
    }

    /// See [`Guard::overdraft_limit`]. A replay may draw on any limit that the account has had.
    #[must_use]
    pub fn overdraft_limit(&self, compliance: &Compliance, account: AccountId) -> Amount {
        let overdraft = compliance.overdraft(account.0);
        Amount(match self.first_booked_at {
            Some(_) => overdraft.highest,
            None => overdraft.limit,
        })
    }

    /// The guard for one command of `actor`, or `None` if no control could refuse anything.
    pub fn guard<'a>(&'a mut self, compliance: &'a Compliance, actor: ActorId) -> Option<impl Guard + 'a> {
        let sides = Sides {
            debit: true,
            credit: true,
            sender: true,
        };
        self.guard_for(sides, compliance, actor)
    }

    /// Admits one shard's part of a transfer. What it counts stays open until [`Usage::commit`] or
    /// [`Usage::roll_back`].
    ///
    /// # Errors
    /// The control that refuses the transfer.
    pub fn admit(
        &mut self,
        compliance: &Compliance,
        actor: ActorId,
        candidate: Candidate<'_>,
        renewed: Option<RenewedHold>,
        sides: Sides,
    ) -> Result<(), Control> {
        let Some(mut guard) = self.guard_for(sides, compliance, actor) else {
            return Ok(());
        };
        let result = match renewed {
            Some(renewed) => guard.admit_renewal(candidate, renewed),
            None => guard.admit(candidate),
        };
        guard.usage.refused = guard.refused;
        result
    }

    /// Keeps what the current chain has counted.
    #[inline]
    pub fn commit(&mut self) {
        self.undo_log.clear();
        self.charge_undo_log.clear();
        self.last_leg_owners.clear();
        self.unsettled.clear();
        if !self.chain_owners.is_empty() {
            self.chain_owners.clear();
        }
    }

    /// Discards what the current chain has counted.
    pub fn roll_back(&mut self) {
        while let Some((owner, previous)) = self.undo_log.pop() {
            *self.counters.get_mut(owner) = previous;
        }
        while let Some((key, previous)) = self.charge_undo_log.pop() {
            match previous {
                Some(charge) => self.counters.charges.insert_mut(key, charge),
                None => _ = self.counters.charges.remove_mut(&key),
            }
        }
        self.commit();
    }

    /// Settles the charges of the transfers that a command's rows have ended. Only a step of the cross-shard protocol
    /// books plain transfers that have charges.
    pub fn follow_rows(&mut self, rows: &[Row], is_shard_step: bool) {
        if self.counts_payments && !self.counters.is_live {
            let is_live =
                |row: &Row| row.kind == RowKind::Applied && !row.transfer.flags.contains(Flags::IMPORTED);
            self.counters.is_live = rows.iter().any(is_live);
        }
        if self.counters.charges.is_empty() {
            return;
        }
        for Row { kind, transfer, .. } in rows {
            let has = |flag: Flags| transfer.flags.contains(flag);
            if *kind == RowKind::Burnt {
                self.settle(transfer.id, 0);
            } else if *kind == RowKind::Expired || has(Flags::VOID_PENDING_TRANSFER) {
                self.settle(transfer.pending_id, 0);
            } else if has(Flags::POST_PENDING_TRANSFER) {
                self.settle(transfer.pending_id, transfer.amount.0);
            } else if !has(Flags::PENDING) && (is_shard_step || has(Flags::SCHEDULED)) {
                self.settle(transfer.id, transfer.amount.0);
            }
        }
        self.commit();
    }

    fn settle(&mut self, id: TransferId, moved: u128) {
        self.end_charges(id, |charge| charge.unused(moved));
    }

    /// Removes a transfer's charges, if it has any, and gives a part of each back.
    fn end_charges(&mut self, id: TransferId, part_of: impl Fn(&Charge) -> Counter) {
        for is_user in [false, true] {
            let key = ChargeKey {
                transfer: id.0,
                is_user,
            };
            let Some(charge) = self.counters.charges.get(&key).copied() else {
                continue;
            };
            self.counters.charges.remove_mut(&key);
            self.charge_undo_log.push((key, Some(charge)));
            let counter = self.counters.get_mut(charge.owner);
            self.undo_log.push((charge.owner, *counter));
            *counter = counter.without(part_of(&charge));
        }
    }

    /// The time of an imported transfer, if it counts by that time. Once the ledger is live, none does: a sender
    /// could otherwise claim the allowance of every window in which the ledger was idle.
    #[inline]
    fn historical_time(&self, owner: Owner, transfer: &Transfer) -> Option<TimestampNs> {
        let is_history = transfer.flags.contains(Flags::IMPORTED)
            && self.counts_payments
            && !self.counters.is_live
            && !self.counters.get(owner).is_past(transfer.timestamp);
        is_history.then_some(transfer.timestamp)
    }

    /// Gives back what a transfer counted against its debit account at `admitted_at`.
    pub fn release(
        &mut self,
        compliance: &Compliance,
        transfer: &Transfer,
        debit: AccountNumber,
        admitted_at: TimestampNs,
    ) {
        if self.counts_payments {
            self.end_charges(transfer.id, |charge| charge.added);
            self.commit();
        } else if self.counters.account(debit).daily_count > 0 {
            let counter = self.counters.get_mut(Owner::Account(debit));
            let subject = LimitSubject::Account(transfer.debit_account_id.0);
            let day = compliance.limit_day(transfer.ledger.0, subject, admitted_at);
            *counter = counter.minus(admitted_at, day, transfer.amount.0);
        }
    }

    fn guard_for<'a>(
        &'a mut self,
        sides: Sides,
        compliance: &'a Compliance,
        actor: ActorId,
    ) -> Option<CommandGuard<'a>> {
        let is_idle = self.refused.is_empty()
            && compliance.limits.is_empty()
            && compliance.freezes.is_empty()
            && compliance.blocked.is_empty()
            && compliance.periods.is_empty()
            && compliance.overdrafts.is_empty();
        if is_idle {
            return None;
        }
        if self.cache.account_revision != compliance.account_revision {
            self.cache = AccountCache {
                account_revision: compliance.account_revision,
                has_frozen_amounts: compliance.freezes.values().any(|it| it.amount() > 0),
                ..AccountCache::default()
            };
        }
        Some(CommandGuard {
            sides,
            compliance,
            refused: std::mem::take(&mut self.refused),
            usage: self,
            actor: u64::try_from(actor.0).unwrap_or(u64::MAX),
            user_caps: None,
            local_day: Day::default(),
        })
    }
}

impl AccountCache {
    #[inline]
    fn rule(
        &mut self,
        compliance: &Compliance,
        ledger: u32,
        number: AccountNumber,
        id: AccountId,
    ) -> AccountRule {
        match self.rules.get(number.0 as usize) {
            Some(Some(rule)) => *rule,
            _ => self.look_up(compliance, ledger, number, id),
        }
    }

    #[cold]
    fn look_up(
        &mut self,
        compliance: &Compliance,
        ledger: u32,
        number: AccountNumber,
        id: AccountId,
    ) -> AccountRule {
        let rule = match compliance.limit_for(ledger, LimitSubject::Account(id.0)) {
            _ if compliance.freeze(id.0).is_some_and(Freeze::is_total) => AccountRule::Frozen,
            _ if compliance.freeze(id.0).is_some_and(Freeze::stops_debits) => AccountRule::DebitsFrozen,
            None => AccountRule::Free,
            Some((_, caps)) => AccountRule::Limited(*self.caps_indexes.entry(*caps).or_insert_with(|| {
                self.caps.push(*caps);
                self.caps.len() as u32 - 1
            })),
        };
        let index = number.0 as usize;
        if self.rules.len() <= index {
            self.rules.resize(index + 1, None);
        }
        self.rules[index] = Some(rule);
        rule
    }
}

impl<'a> CommandGuard<'a> {
    /// Counts a transfer as it was counted the first time, so that a restore does not renew anybody's limit.
    #[cold]
    fn count_replayed(&mut self, candidate: Candidate<'_>, booked_at: TimestampNs) {
        let Candidate { stage, transfer, .. } = candidate;
        let ledger = transfer.ledger.0;
        let has_limit = |subject| self.compliance.limit_for(ledger, subject).is_some();
        let counts_for_user = self.sides.sender
            && matches!(stage, Stage::Immediate | Stage::Scheduling)
            && has_limit(LimitSubject::User(self.actor));
        let counts_for_account = self.sides.debit
            && matches!(stage, Stage::Immediate | Stage::Due)
            && has_limit(LimitSubject::Account(transfer.debit_account_id.0));
        let user = counts_for_user.then_some(Owner::User {
            ledger,
            actor: self.actor,
        });
        for owner in user
            .into_iter()
            .chain(counts_for_account.then_some(Owner::Account(candidate.debit)))
        {
            let subject = match owner {
                Owner::Account(_) => LimitSubject::Account(transfer.debit_account_id.0),
                Owner::User { actor, .. } => LimitSubject::User(actor),
            };
            let history = self.usage.historical_time(owner, transfer);
            let now = history.unwrap_or(candidate.now);
            let day = self.compliance.limit_day(ledger, subject, now);
            let before = self.usage.counters.get(owner).at(now, day);
            let count = u32::from(!self.usage.chain_owners.contains(&owner));
            if let Some(after) =
                before.plus_earlier(day, history.unwrap_or(booked_at), count, transfer.amount.0)
            {
                self.store(Counted { owner, before, after }, candidate);
            }
        }
    }

    /// Counts a transfer for one owner, without storing the result.
    #[inline]
    fn count(&mut self, owner: Owner, caps: &Caps, candidate: Candidate<'_>) -> Result<Counted, Control> {
        let Candidate { transfer, now, .. } = candidate;
        let time = self.usage.historical_time(owner, transfer).unwrap_or(now);
        let day = self.compliance.day_of(caps, time, &mut self.local_day);
        let before = self.usage.counters.get(owner).at(time, day);
        let mut others = before;
        // An earlier leg has counted the chain already, except in a window that has begun since and is empty.
        if self.usage.chain_owners.contains(&owner) {
            others.hourly_count = others.hourly_count.saturating_sub(1);
            others.daily_count = others.daily_count.saturating_sub(1);
        }
        let after = match self.usage.unsettled.is_empty() {
            true => others.plus(time, day, transfer.amount.0, caps),
            false => {
                let caps = self.usage.caps_before_settling(owner, before, *caps);
                others.plus(time, day, transfer.amount.0, &caps)
            }
        };
        let after = after.ok_or(Control::Limit)?;
        Ok(Counted { owner, before, after })
    }

    #[inline]
    fn store(&mut self, Counted { owner, before, after }: Counted, candidate: Candidate<'_>) {
        let usage = &mut *self.usage;
        let previous = std::mem::replace(usage.counters.get_mut(owner), after);
        usage.undo_log.push((owner, previous));
        if !usage.counts_payments {
            return;
        }
        usage.last_leg_owners.push(owner);
        let is_prepared = !self.sides.sender;
        if is_prepared
            || candidate.stage == Stage::Scheduling
            || candidate.transfer.flags.contains(Flags::PENDING)
        {
            let charge = Charge::between(owner, before, after);
            let key = charge.key(candidate.transfer.id.0);
            usage.counters.charges.insert_mut(key, charge);
            usage.charge_undo_log.push((key, None));
        }
    }

    #[inline]
    fn is_hit(&self, Candidate { stage, transfer, .. }: Candidate<'_>) -> bool {
        let is_blocked = |id: u128| self.compliance.blocked.contains_key(&id);
        match stage {
            Stage::Immediate | Stage::Scheduling => self.refused.contains(&transfer.id.0),
            Stage::Due => is_blocked(transfer.id.0),
            Stage::Posting => self.refused.contains(&transfer.id.0) || is_blocked(transfer.pending_id.0),
        }
    }

    /// The limit of the debit account, unless either account is frozen.
    #[inline]
    fn account_caps(&mut self, candidate: Candidate<'_>) -> Result<Option<u32>, Control> {
        let (compliance, transfer) = (self.compliance, candidate.transfer);
        let mut rule = |number, id| self.usage.cache.rule(compliance, transfer.ledger.0, number, id);
        if !compliance.freezes.is_empty()
            && self.sides.credit
            && rule(candidate.credit, transfer.credit_account_id) == AccountRule::Frozen
        {
            return Err(Control::Compliance);
        }
        if !self.sides.debit {
            return Ok(None);
        }
        match rule(candidate.debit, transfer.debit_account_id) {
            AccountRule::Free => Ok(None),
            AccountRule::Frozen | AccountRule::DebitsFrozen => Err(Control::Compliance),
            AccountRule::Limited(index) => Ok(Some(index)),
        }
    }

    #[inline]
    fn user_caps(&mut self, ledger: u32) -> Option<&'a Caps> {
        if self.user_caps.is_none_or(|(cached, _)| cached != ledger) {
            let limit = self.compliance.limit_for(ledger, LimitSubject::User(self.actor));
            self.user_caps = Some((ledger, limit.map(|(_, caps)| caps)));
        }
        self.user_caps.and_then(|(_, caps)| caps)
    }
}

impl Guard for CommandGuard<'_> {
    fn closed_before(&self) -> TimestampNs {
        TimestampNs(match self.usage.first_booked_at {
            Some(_) => self.compliance.closed_to_replay_before(),
            None => self.compliance.closed_before(),
        })
    }

    #[inline]
    fn admit(&mut self, candidate: Candidate<'_>) -> Result<(), Control> {
        let Candidate { stage, transfer, .. } = candidate;
        while let Some(owner) = self.usage.last_leg_owners.pop() {
            self.usage.chain_owners.insert(owner);
        }
        if let Some(booked_at) = self.usage.first_booked_at {
            // Only a restore that discarded future time has an origin that is later.
            self.count_replayed(candidate, booked_at.min(candidate.now));
            return Ok(());
        }
        let (ledger, actor) = (transfer.ledger.0, self.actor);
        if self.sides.sender && self.is_hit(candidate) {
            return Err(Control::Compliance);
        }
        let account_caps = self.account_caps(candidate)?;
        let mut user_counter = None;
        if matches!(stage, Stage::Immediate | Stage::Scheduling)
            && self.sides.sender
            && let Some(caps) = self.user_caps(ledger)
        {
            user_counter = Some(self.count(Owner::User { ledger, actor }, caps, candidate)?);
        }
        if let (Some(index), Stage::Immediate | Stage::Due) = (account_caps, stage) {
            let caps = self.usage.cache.caps[index as usize];
            let counted = self.count(Owner::Account(candidate.debit), &caps, candidate)?;
            self.store(counted, candidate);
        }
        if let Some(counted) = user_counter {
            self.store(counted, candidate);
        }
        Ok(())
    }

    fn admit_renewal(&mut self, candidate: Candidate<'_>, renewed: RenewedHold) -> Result<(), Control> {
        self.renew(candidate, renewed)
    }

    fn overdraft_limit(&self, account: AccountId) -> Amount {
        self.usage.overdraft_limit(self.compliance, account)
    }

    #[inline]
    fn frozen_amount(&self, account: AccountId) -> Amount {
        match self.usage.cache.has_frozen_amounts {
            true => self.usage.frozen_amount(self.compliance, account),
            false => Amount(0),
        }
    }

    fn hold_resolved(&mut self, hold: TransferId, posted: Amount) {
        self.usage.settle(hold, posted.0);
    }

    #[inline]
    fn commit(&mut self) {
        self.usage.commit();
    }

    fn roll_back(&mut self) {
        self.usage.roll_back();
    }
}
