//! Decides, for each part of the state, what of a lost change restricts and what is undone. This module does no I/O.
//!
//! It compares three states: `before` and `after` the lost entries, and the `current` one. Only what became stricter from
//! `before` to `after` is carried, and it never relaxes `current`.

mod freezes;
mod overdrafts;
mod periods;
mod reviews;

use super::{Governance, Tail};
use anyhow::{Context, Result};
use controls_state::compliance::{Caps, CaseStatus, ComplianceSetting, LimitSubject};
use controls_state::contract::{Carrier, ChangeKind, Restore};
use controls_state::recovery::{RecoveryAction, Restriction};
use controls_state::{Action, AmountRule, CaseKind, Controls, ProposalStatus, Setting};
use journal::Command;
use ledger::{ActorId, TimestampNs};
use node::MetadataCipher;
use records::{Collection, PutDocument, Webhook};
use regions::LedgerDurability;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

/// A command that keeps a restriction in force.
pub(super) struct Carried {
    /// The name by which an operator can leave it out.
    pub name: String,
    pub command: Command,
}

impl Carried {
    /// Identifies a restriction of the controls.
    pub(super) fn fingerprint(&self) -> Option<String> {
        let Command::Controls(command) = &self.command else {
            return None;
        };
        Some(storage::hex(
            &aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, &command.encode()).as_ref()[..16],
        ))
    }
}

/// The result of a comparison.
#[derive(Default)]
pub(super) struct Outcome {
    pub carried: Vec<Carried>,
    pub undone: Vec<String>,
}

pub(super) fn recovery_command(action: RecoveryAction) -> controls_state::Command {
    controls_state::Command::new(0, Action::Recovery(action))
}

impl Outcome {
    fn carry(&mut self, name: impl Into<String>, restriction: Restriction) {
        let command = Command::Controls(recovery_command(RecoveryAction::Carry(Box::new(restriction))));
        self.carried.push(Carried {
            name: name.into(),
            command,
        });
    }

    fn undo_if(&mut self, condition: bool, change: impl Into<String>) {
        self.undone.extend(condition.then(|| change.into()));
    }
}

/// The cap that is in force afterwards. `None` is unlimited.
fn stricter<T: Ord + Copy>(current: Option<T>, before: Option<T>, after: Option<T>) -> Option<T> {
    let lowered = after.filter(|after| before.is_none_or(|before| *after < before));
    current.into_iter().chain(lowered).min()
}

/// The rule that is in force after a lost change from `before` to `after`.
fn stricter_rule(current: &AmountRule, before: Option<&AmountRule>, after: &AmountRule) -> AmountRule {
    AmountRule {
        amount_max: stricter(
            current.amount_max,
            before.and_then(|it| it.amount_max),
            after.amount_max,
        ),
        daily_total_max: stricter(
            current.daily_total_max,
            before.and_then(|it| it.daily_total_max),
            after.daily_total_max,
        ),
        exempt: &current.exempt & &after.exempt,
    }
}

pub(super) struct Comparison<'a> {
    pub current: &'a Governance,
    pub tail: &'a Tail,
    /// The end of the tail, or an earlier state of it.
    pub after: &'a Governance,
    pub cipher: &'a MetadataCipher,
    /// Whether the ledger has served since the loss, so that its own changes are newer than the lost ones.
    pub has_continued: bool,
}

impl<'a> Comparison<'a> {
    /// Runs every carrier that a contract names.
    pub(super) fn run(&self) -> Result<Outcome> {
        let carriers = ChangeKind::ALL
            .iter()
            .filter_map(|kind| match kind.contract().restore {
                Restore::Carried(carrier) => Some(carrier),
                Restore::Replayed | Restore::Undone | Restore::Internal => None,
            });
        let mut outcome = Outcome::default();
        let out = &mut outcome;
        for carrier in carriers.collect::<BTreeSet<_>>() {
            match carrier {
                Carrier::Policies => self.policies(out),
                Carrier::ApprovalRules => self.approval_rules(out),
                Carrier::Rejections => self.rejections(out),
                Carrier::Reviews => self.reviews(out),
                Carrier::ControlCases => self.control_cases(out),
                Carrier::Audit => self.audit(out),
                Carrier::Lists => self.lists(out)?,
                Carrier::Screening => self.screening(out),
                Carrier::ComplianceCases => self.compliance_cases(out),
                Carrier::Freezes => {
                    self.freezes(out);
                    self.partial_freezes(out);
                    self.customer_freezes(out);
                }
                Carrier::Customers => self.customer_setting(out),
                Carrier::Limits => self.limits(out),
                Carrier::Overdrafts => self.overdrafts(out),
                Carrier::Monitoring => self.monitoring(out),
                Carrier::Periods => self.periods(out),
                Carrier::Webhooks => self.webhooks(out)?,
                Carrier::Durability => self.durability(out)?,
                // The plan merges these across all tails.
                Carrier::Schedule | Carrier::Access | Carrier::Privacy => {}
            }
        }
        Ok(outcome)
    }

    /// The current state, and those before and after the lost entries.
    fn states(&self) -> [&'a Governance; 3] {
        [self.current, &self.tail.before, self.after]
    }

    fn controls(&self) -> [&'a Controls; 3] {
        self.states().map(|it| &it.controls)
    }

    /// The journal has no system actor for documents and access changes, so they carry an administrator's name.
    fn author(&self) -> u64 {
        let mut users = self.current.access.actors();
        users
            .find(|it| it.is_administrator() && !it.is_disabled)
            .map_or(0, |it| it.number)
    }

    fn carry_setting(&self, out: &mut Outcome, name: impl Into<String>, setting: Setting) {
        match setting
            .conflict_with_shards()
            .filter(|_| self.current.controls.is_sharded())
        {
            Some(conflict) => out
                .undone
                .push(format!("changing the {}, because {conflict}", setting.item())),
            None => out.carry(name, Restriction::Setting(setting)),
        }
    }

    fn policies(&self, out: &mut Outcome) {
        let [current, before, after] = self.states().map(|it| &**it.access.policies());
        let text = policy::with_restrictions(current, before, after);
        out.undo_if(
            before != after && !policy::have_same_effect(&text, after),
            "adding or editing a `permit`, or removing a `forbid`, in the policies",
        );
        if text != current {
            let changes = vec![access_state::Change::SetPolicies {
                instead_of: Some(current.to_owned()),
                text,
            }];
            out.carried.push(Carried {
                name: "policies".to_owned(),
                command: Command::Access(access_state::Command {
                    actor: self.author(),
                    changes,
                }),
            });
        }
    }

    fn approval_rules(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::approval);
        let after = match after {
            _ if before == after => return,
            None => return out.undo_if(current.is_some(), "turning approval off"),
            Some(_) if !self.current.access.requires_authentication() => {
                return out.undo_if(true, "turning approval on, which needs authentication");
            }
            Some(after) => after,
        };
        let mut rules = current.cloned().unwrap_or_default();
        let stated = [before, Some(after)].into_iter().flatten();
        let mut is_relaxed = false;
        for &ledger in stated.flat_map(|it| it.amounts.keys()).collect::<BTreeSet<_>>() {
            let [now, earlier, later] = self.controls().map(|it| it.amount_rule(ledger));
            let kept = match later {
                _ if earlier == later => continue,
                None => now.cloned(),
                Some(later) => Some(stricter_rule(now.unwrap_or(later), earlier, later)),
            };
            is_relaxed |= kept.as_ref() != later;
            if let Some(kept) = kept.filter(|it| Some(it) != now) {
                rules.amounts.insert(ledger, kept);
            }
        }
        out.undo_if(is_relaxed, "relaxing the approval rules");
        if current != Some(&rules) {
            self.carry_setting(out, "approval", Setting::Approval(Some(rules)));
        }
    }

    fn rejections(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls();
        for proposal in after.proposals().filter(|it| !it.is_review()) {
            let is_known_in = |controls: &Controls| {
                controls
                    .proposals()
                    .any(|it| it.created_at == proposal.created_at && it.rejection().is_some())
            };
            if proposal.rejection().is_some() && !is_known_in(before) && !is_known_in(current) {
                out.carry(
                    format!("rejection:{}", proposal.id),
                    Restriction::Rejection(Box::new((**proposal).clone())),
                );
            }
            let is_open = proposal.status(self.after.time) == ProposalStatus::Pending
                || proposal.is_payable(self.after.time);
            let survives = self.has_continued && before.proposal(proposal.id).is_some();
            out.undo_if(
                is_open && !survives,
                format!(
                    "the open proposal {}; its maker must propose it again",
                    proposal.id
                ),
            );
        }
    }

    fn control_cases(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls();
        for case in after.cases().filter(|it| before.case(it.id) != Some(it)) {
            let same = current
                .cases()
                .find(|it| (it.opened_at, &it.subject) == (case.opened_at, &case.subject));
            match (same, &case.closure) {
                (None, None) if case.kind != CaseKind::Restore => out.carry(
                    format!("case:{}", case.id),
                    Restriction::ControlCase((**case).clone()),
                ),
                (Some(same), None) if same.closure.is_none() => {
                    for lost in case
                        .suspensions_at(self.after.time)
                        .filter(|it| !same.suspensions.contains(it))
                    {
                        let restriction = Restriction::Suspension {
                            kind: case.kind,
                            subject: case.subject.clone(),
                            suspension: lost.clone(),
                        };
                        out.carry(format!("suspension:{}:{}", case.id, lost.target), restriction);
                    }
                }
                (_, None) => {}
                (same, Some(_)) => out.undo_if(
                    same.is_some_and(|it| it.closure.is_none()),
                    format!("closing case {}", case.id),
                ),
            }
        }
    }

    fn audit(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::audit_settings);
        let mut settings = current.clone();
        settings.enabled |= after.enabled && !before.enabled;
        if after.suspend_credential_s > before.suspend_credential_s {
            settings.suspend_credential_s = current.suspend_credential_s.max(after.suspend_credential_s);
        }
        if after.suspend_network_s > before.suspend_network_s {
            settings.suspend_network_s = current.suspend_network_s.max(after.suspend_network_s);
        }
        settings.durable_reads |= after.durable_reads && !before.durable_reads;
        let reach = |it: &controls_state::AuditSettings| {
            if it.search_days == 0 {
                u32::MAX
            } else {
                it.search_days
            }
        };
        if reach(after) > reach(before).max(reach(current)) {
            settings.search_days = after.search_days;
        }
        let is_new = |witness: &&controls_state::Witness| {
            !before
                .witnesses
                .iter()
                .chain(&current.witnesses)
                .any(|it| it.key == witness.key)
        };
        settings
            .witnesses
            .extend(after.witnesses.iter().filter(is_new).cloned());
        out.undo_if(
            before != after && settings != *after,
            "turning the audit trail or durable reads off, shortening suspensions or the search, or removing a witness",
        );
        if settings != *current {
            self.carry_setting(
                out,
                "audit",
                Setting::Audit {
                    settings,
                    restarts_log: false,
                },
            );
        }
    }

    fn lists(&self, out: &mut Outcome) -> Result<()> {
        let [current, before, after] = self.controls().map(|it| it.compliance().screening());
        for source in before.lists.keys().filter(|it| !after.lists.contains_key(*it)) {
            out.undo_if(
                current.lists.contains_key(source),
                format!("removing the sanctions list {source}"),
            );
        }
        for (source, list) in &after.lists {
            let [in_force, earlier] = [current, before].map(|it| it.lists.get(source).map(|it| &it.summary));
            let Some(encoded) = self
                .tail
                .lists
                .get(source)
                .filter(|_| ![in_force, earlier].contains(&Some(&list.summary)))
            else {
                continue;
            };
            if self.has_continued
                && in_force != earlier
                && in_force.is_some_and(|it| !self.tail.list_hashes.contains(&it.sha256))
            {
                out.undone.push(format!(
                    "importing the sanctions list {source}, which was imported again since"
                ));
                continue;
            }
            let restriction = Restriction::List {
                list: list.clone(),
                salt: after.salt.clone(),
            };
            let command = controls_state::Command {
                attachment: data_encoding::BASE64.decode(encoded.as_bytes())?.into(),
                ..recovery_command(RecoveryAction::Carry(Box::new(restriction)))
            };
            out.carried.push(Carried {
                name: format!("list:{source}"),
                command: Command::Controls(command),
            });
        }
        Ok(())
    }

    fn screening(&self, out: &mut Outcome) {
        let all @ [current, before, after] = self.controls().map(|it| &it.compliance().screening().settings);
        let default = controls_state::compliance::DEFAULT_THRESHOLD_PERCENT;
        let [in_force, earlier, later] = all.map(|it| it.threshold_percent.unwrap_or(default));
        let mut settings = current.clone();
        if later < earlier.min(in_force) {
            settings.threshold_percent = after.threshold_percent;
        }
        settings.fields.extend(&after.fields - &before.fields);
        settings.removed_fields =
            &settings.removed_fields - &(&before.removed_fields - &after.removed_fields);
        settings.dismisses_by_birth_date &= after.dismisses_by_birth_date || !before.dismisses_by_birth_date;
        for (place, &action) in &after.countries {
            if [before, current]
                .iter()
                .all(|it| it.countries.get(place) < Some(&action))
            {
                settings.countries.insert(place.clone(), action);
            }
        }
        out.undo_if(
            before != after && settings != *after,
            "relaxing the screening settings",
        );
        if settings != *current {
            self.carry_setting(
                out,
                "screening",
                Setting::Compliance(ComplianceSetting::Screening(settings)),
            );
        }
    }

    fn compliance_cases(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls().map(Controls::compliance);
        for (id, carried) in after.cases_to_carry() {
            match carried.case.status {
                _ if [before, current]
                    .iter()
                    .any(|it| it.case(id).as_deref() == Some(&carried.case)) => {}
                CaseStatus::Cleared => out.undone.push(format!("clearing case {id}")),
                CaseStatus::Escalated
                    if before
                        .case(id)
                        .is_some_and(|it| it.status == CaseStatus::Confirmed) =>
                {
                    out.undone.push(format!("reopening case {id}"))
                }
                CaseStatus::Open | CaseStatus::Escalated | CaseStatus::Confirmed => {
                    out.carry(format!("case:{id}"), Restriction::ComplianceCase(carried))
                }
            }
        }
        for it in after.confirmations() {
            if after.case(it.case).is_none() && !before.keeps(&it) && !current.keeps(&it) {
                out.carry(format!("case:{}", it.case), Restriction::Confirmation(it));
            }
        }
        for (&id, revocation) in after.revocations() {
            let is_known = [before, current]
                .iter()
                .any(|it| it.revocation(id) == Some(revocation));
            if !is_known && revocation.matches.iter().any(|it| current.is_cleared(it)) {
                out.carry(
                    format!("revoked-clearance:{id}"),
                    Restriction::Revocation(revocation.clone()),
                );
            }
        }
    }

    fn limits(&self, out: &mut Outcome) {
        let states @ [restored, earlier, later] = self.controls().map(Controls::compliance);
        let lost_calendar = later.calendar().filter(|_| restored.calendar().is_none());
        let [earlier, later]: [BTreeSet<_>; 2] = [earlier, later].map(|it| it.limits().collect());
        let changed: BTreeSet<_> = earlier
            .symmetric_difference(&later)
            .map(|(key, _)| **key)
            .collect();
        for &(ledger, subject) in &changed {
            let [current, before, after] = states.map(|it| {
                it.limit_for(ledger, subject)
                    .map_or_else(Caps::default, |(_, caps)| *caps)
            });
            let caps = Caps {
                hourly_count: stricter(current.hourly_count, before.hourly_count, after.hourly_count),
                hourly_amount: stricter(current.hourly_amount, before.hourly_amount, after.hourly_amount),
                daily_count: stricter(current.daily_count, before.daily_count, after.daily_count),
                daily_amount: stricter(current.daily_amount, before.daily_amount, after.daily_amount),
                has_local_days: current.has_local_days || after.has_local_days,
            };
            out.undo_if(
                caps != after,
                format!("relaxing the limit of {subject} in ledger {ledger}"),
            );
            let (name, default) = match subject {
                LimitSubject::EveryAccount => ("every-account".to_owned(), None),
                LimitSubject::EveryUser => ("every-user".to_owned(), None),
                LimitSubject::Account(id) => (format!("account-{id}"), Some(LimitSubject::EveryAccount)),
                LimitSubject::User(number) => (format!("user-{number}"), Some(LimitSubject::EveryUser)),
            };
            // A new limit for everybody must not catch a subject that has its own.
            if caps != current || default.is_some_and(|it| changed.contains(&(ledger, it))) {
                let limit = ComplianceSetting::Limit {
                    ledger,
                    subject,
                    caps: Some(caps),
                    calendar: lost_calendar.filter(|_| caps.has_local_days).cloned(),
                };
                self.carry_setting(out, format!("limit:{ledger}:{name}"), Setting::Compliance(limit));
            }
        }
    }

    fn monitoring(&self, out: &mut Outcome) {
        match self.controls().map(|it| it.compliance().monitoring()) {
            [None, None, Some(rules)] => self.carry_setting(
                out,
                "monitoring",
                Setting::Compliance(ComplianceSetting::Monitoring(Some(rules.to_owned()))),
            ),
            [current, before, after] => out.undo_if(
                after != before && after != current,
                "changing the monitoring rules",
            ),
        }
    }

    fn webhooks(&self, out: &mut Outcome) -> Result<()> {
        for id in self.changed_documents(Collection::Webhooks) {
            let kept = match self.documents::<Webhook>(Collection::Webhooks, id)? {
                [Some(current), Some(before), after] if current.created_at == before.created_at => {
                    match after {
                        None => None,
                        Some(after) => {
                            // The cursor of a later start may name a lost block.
                            out.undo_if(
                                after.start != before.start,
                                format!("replaying the events of webhook {id}"),
                            );
                            let is_superseded = self.has_continued
                                && current.secret != before.secret
                                && after.previous_secrets.iter().all(|(it, _)| *it != current.secret);
                            let is_rotated = after.secret != before.secret && after.secret != current.secret;
                            out.undo_if(
                                is_rotated && is_superseded,
                                format!("rotating the secret of webhook {id}; rotate it again"),
                            );
                            // Undoing an edit would send events to a URL that its owner has given up.
                            let is_edited =
                                !after.has_settings_of(&before) && !after.has_settings_of(&current);
                            let keeps_edit = is_edited && current.has_settings_of(&before);
                            out.undo_if(is_edited && !keeps_edit, format!("editing webhook {id}"));
                            let mut merged = current;
                            if is_rotated && !is_superseded {
                                merged.secret = after.secret;
                                merged.previous_secrets = after.previous_secrets;
                            } else if !keeps_edit {
                                continue;
                            }
                            if keeps_edit {
                                merged.url = after.url;
                                merged.types = after.types;
                                merged.batch_max = after.batch_max;
                            }
                            Some(merged)
                        }
                    }
                }
                [_, before, after] => {
                    out.undo_if(
                        before.is_none() && after.is_some(),
                        format!("adding webhook {id}"),
                    );
                    continue;
                }
            };
            out.carried.push(Carried {
                name: format!("webhook:{id}"),
                command: self.put(Collection::Webhooks, id, &kept)?,
            });
        }
        Ok(())
    }

    fn durability(&self, out: &mut Outcome) -> Result<()> {
        for ledger in self.changed_documents(Collection::LedgerDurability) {
            let [current, before, after] =
                self.documents::<LedgerDurability>(Collection::LedgerDurability, ledger)?;
            out.undo_if(
                current
                    .unwrap_or(LedgerDurability::DEFAULT)
                    .is_stronger_than(after),
                format!("lowering the durability of ledger {ledger}"),
            );
            if after.is_some_and(|it| it.is_stronger_than(before) && it.is_stronger_than(current)) {
                out.carried.push(Carried {
                    name: format!("durability:{ledger}"),
                    command: self.put(Collection::LedgerDurability, ledger, &after)?,
                });
            }
        }
        Ok(())
    }

    fn changed_documents(&self, collection: Collection) -> impl Iterator<Item = u128> {
        let documents = self.after.records.documents_after(collection, TimestampNs(0));
        documents
            .filter(move |(key, it)| self.tail.before.records.document(collection, *key) != Some(it))
            .map(|(key, _)| key)
    }

    /// A document in each of [`Self::states`].
    fn documents<T: DeserializeOwned>(&self, collection: Collection, key: u128) -> Result<[Option<T>; 3]> {
        let [current, before, after] = self.states().map(|state| -> Result<Option<T>> {
            let Some(document) = state.records.document(collection, key) else {
                return Ok(None);
            };
            let json = self
                .cipher
                .decrypt(&document.value)?
                .ok()
                .context("a document is unreadable")?;
            Ok(serde_json::from_slice(&json)?)
        });
        Ok([current?, before?, after?])
    }

    fn put(&self, collection: Collection, key: u128, value: &impl Serialize) -> Result<Command> {
        let document = PutDocument {
            collection,
            key,
            value: self.cipher.encrypt(&serde_json::to_vec(value)?),
            attachment: Default::default(),
        };
        Ok(Command::Documents(records::Command {
            actor: ActorId(self.author().into()),
            documents: vec![document],
        }))
    }
}
